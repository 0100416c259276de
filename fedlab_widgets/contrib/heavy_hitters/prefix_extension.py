from collections.abc import Iterator
from functools import partial
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.layout import Coordinates
from ...core.messages import Message, Protection
from ...core.random import seeds
from ...core.spec.guarantee import Guarantee
from ...core.spec.part import OMIT_DEFAULT, part, slot
from ...core.spec.problem import Problem
from ...core.spec.secrecy import secret_noise_field
from ...core.stages import Point, Stage
from ...core.types import Block, ClientTable, Interrupted, Kind, PartState, TrainResult, UpdateLayout
from ...parts.local.base import Local
from ...parts.server.apply import ServerSGD
from ..oracle.base import EXAMPLE, Oracle
from ..oracle.least_variance import LeastVariance
from . import consensus, tree_views
from .prefix_tree import PrefixTree
from .prefixes import NONE, Candidates, as_bits, as_weights, extended, listed, numbers
from .sum_by_item import SumByItem


@part
class PrefixExtension(Local):
    """Find heavy hitters under local differential privacy by extending frequent prefixes.

    Each round is one level of a prefix tree and adds `step` bits. Each party splits its users at random into one group
    per level. A user reports once, with the full epsilon, which candidate their item starts with, if any. Candidates
    are all extensions of the prefixes kept so far. A prefix is kept if its estimate exceeds `tau` standard deviations,
    keeping at least the top k and at most net.width. Estimates are scaled to the users of all groups.

    In the first `shared` levels, the parties' estimates are summed and all continue from one list. After that each
    party continues alone and sends nothing until the last level, where the server sums the estimates per item and keeps
    the top k. shared = 0 is FedPEM, sharing all levels gives a single tree, and net.width = k keeps a fixed number of
    prefixes. A party that missed levels extends its best prefixes by several at once, within E = net.width 2^step
    candidates.

    With `validation`, the later levels use consensus pruning (TAPS). Parties take turns from the largest down, and each
    tells the next which prefixes it pruned or estimated at 0 or less. That fraction of the next party's users reports
    on these alone, and those below the `tau` threshold are dropped before the other users report.

    Local training leaves the weights [C, P] unchanged. It sends estimates [E], their variance and items [E, M] (see
    `prefix_rows`). The loss [C] is the estimated fraction of users whose item matches no candidate.

    Raises BadInput for other models, aggregators and server optimisers, non-binary items, and a step that does not
    divide the item length. Source: Zhang et al. (2025): shared trie, adaptive extension and consensus pruning. The
    thresholds, the defaults and catching up are original.
    """

    when = "to find heavy hitters from one private report per user"

    epsilon: float = Field(2.0, gt=0, le=50, description="local epsilon of each user's single report")
    k: int = Field(10, ge=1, le=1000, description="number of heavy hitters to find")
    step: int = Field(2, ge=1, le=8, description="bits added to the prefixes per round")
    shared: int = Field(4, ge=0, le=30,
                        description="rounds in which all parties share one tree, before each continues alone")
    tau: float = Field(2.0, ge=0, le=100,
                       description="a prefix is kept if its estimate exceeds this many standard deviations of the "
                                   "noise")
    oracle: slot(Oracle) = Field(LeastVariance(), description="the frequency oracle by which users report")
    validation: float = Field(0.0, ge=0, le=0.5, title="validation fraction", json_schema_extra=OMIT_DEFAULT,
                              description="fraction of users who check the previous party's rare prefixes; 0 turns "
                                          "consensus pruning off")
    secret_noise: bool | None = secret_noise_field()

    @property
    def own_account(self):
        return (f"each user reports once, with local differential privacy of epsilon = {self.epsilon:g}, whatever "
                "parties and the server do with it")

    @property
    def protected_unit(self) -> str:
        return "user"

    def guarantees(self, record: Any) -> Iterator[Guarantee]:
        yield Guarantee("local DP", "user", self.slot, "replace one user's item", "each user's single report",
                        "neither the parties nor the server are trusted; the number of users is public", 0.0,
                        lambda round: self.epsilon)

    def due(self, round: int) -> int:
        """Return the length in bits of the prefixes after a round."""
        return round * self.step

    def common(self, round: int) -> bool:
        """Return whether all parties share one tree in this round."""
        return round <= self.shared

    def candidates(self, world, prefix, length, round: int) -> Candidates:
        return Candidates.of(prefix, (self.due(round) - length).clamp(min=0), prefix.shape[1] << self.step)

    def next_candidates(self, world, start, mine, round: int) -> Candidates:
        prefix, length = listed(world, start)
        ahead = mine.own["length"][:, 0] > length   # who has gone on alone goes on from its own list
        prefix = torch.where(ahead[:, None], mine.own["list"], prefix)
        return self.candidates(world, prefix, torch.where(ahead, mine.own["length"][:, 0], length), round)

    def stages(self, e: Any) -> Iterator[Stage]:
        if self.validation:
            yield Stage(Point.COHORT, partial(consensus.prune, self))

    def messages(self, e: Any) -> Iterator[Message]:
        yield Message("update", content="frequency estimates of prefixes, from the users' randomised reports")
        if self.validation:
            yield Message(consensus.HANDED_OVER, content="prefixes found rare in the randomised reports", peer=True,
                          protection=frozenset({Protection.PRIVATE_TRAINING}))

    def gives(self, world):
        """Return the layout of an update: E = W 2^s estimates, three values about them, and E items of M bits.

        The three values are the variance and, added on arrival, the prefix length and 1, so that a sum over parties
        gives both. In shared levels all parties know the candidates, so only estimates are transmitted and the server
        adds the prefixes.
        """
        width, bits = world.net.bits.shape
        most = width << self.step
        return UpdateLayout((Block("update", most), Block("about", 3), Block("items", most * bits, Kind.BITS)))

    def travels(self, world, state):
        """Return what is transmitted: estimates and their variance in shared levels, then nothing, and finally the
        items.
        """
        round, (width, bits), total = state.round + 1, world.net.bits.shape, self.gives(world).width
        most = width << self.step
        if self.common(round):
            found = self.candidates(world, *listed(world, state.model[None]), round)
            return Coordinates(((0, int(found.count[0])), (most, most + 1)), total)
        last = ((0, width), (most + 3, most + 3 + width * bits))
        return Coordinates(last if self.due(round) == bits else (), total)

    def replay(self, world, rows, cohort, memory):
        """Add to the updates [C, D] what is not transmitted: the prefix length and, in shared levels, the prefixes."""
        estimate, about, items = self.gives(world).split(rows).values()
        due, bits = self.due(cohort.round), world.net.bits.shape[-1]
        known = torch.tensor([due, 1], dtype=rows.dtype, device=rows.device).expand(len(rows), -1)
        if self.common(cohort.round):
            found = self.candidates(world, *listed(world, memory.shared["server list"][None]), cohort.round)
            items = as_bits(found.prefix.clamp(min=0), bits, rows).flatten(1).expand(len(rows), -1)
        return torch.cat([estimate, about[:, :1], known, items], dim=1)

    def init(self, world):
        model = world.layout.flatten(world.net, world.dtype, world.device)
        known, _ = listed(world, model[None])
        own = {"list": known[0], "length": known.new_zeros(1), "asked": known.new_zeros(1)}
        return PartState({name: ClientTable(world.clients, fill) for name, fill in own.items()}, {"server list": model})

    def steps_of(self, sizes, largest):
        return (sizes > 0).long()

    def reporters(self, world, cohort, tamper) -> tuple[Tensor, Tensor, Tensor]:
        """Return the users who report in this round: int64 items [C, m], a validity mask [C, m] and keys [C, m].

        The assignment of users to levels is fixed, so each user reports only once and can spend the full epsilon.
        """
        levels, shards = world.net.bits.shape[-1] // self.step, world.shards
        order = seeds.permutations(world.keys("groups", 0, cohort.ids), shards.largest, cohort.sizes)
        place = torch.arange(cohort.round - 1, max(shards.largest, cohort.round), levels)
        there = place < cohort.sizes[:, None]
        user = torch.where(there, order[:, place.clamp(max=shards.largest - 1)], 0)
        x, y = shards.gather(torch.where(there, shards.offsets[cohort.ids, None] + user, 0).to(world.device))
        if tamper is not None:
            x, _ = tamper(x, y, torch.arange(len(x), device=x.device))
        keys = seeds.fold(world.private_keys("reports", 0, cohort.ids)[:, None], user)
        return numbers(x.flatten(2)), there.to(world.device), keys

    def answers(self, world, cohort, found: Candidates, tamper, asked: Tensor, begin: Tensor | int = 0,
                end: int | None = None) -> tuple[Tensor, Tensor, Tensor]:
        """Estimate the candidates' counts among all users of each party from this round's reports.

        Only the candidates in the mask `asked` [C, E] are offered, to the round's users from `begin` [C, 1] to `end`.

        Returns:
            The estimates [C, E], the variance [C] of an estimate whose true count is 0, and the fraction of users [C]
            who match no candidate.
        """
        bits, most, eps = world.net.bits.shape[-1], found.prefix.shape[1], self.epsilon
        items, there, keys = (values[:, :end] for values in self.reporters(world, cohort, tamper))
        there = there & (torch.arange(there.shape[1], device=there.device) >= begin)
        d, n = asked.sum(1) + 1, there.sum(1)   # one more: none of these
        value = torch.where(torch.nn.functional.pad(asked, (0, 1)), torch.nn.functional.pad(asked.cumsum(1), (0, 1)),
                            d[:, None]) - 1   # [C, E + 1]: what the holder of each candidate reports
        place = value.gather(1, found.place(items >> (bits - self.due(cohort.round))))
        counts = self.oracle.ask(place, there, d, eps, keys, int(d.max()))
        counts = torch.nn.functional.pad(counts, (0, most + 1 - counts.shape[1]))
        users = cohort.sizes.to(n.device)
        scale = users / n.clamp(min=1)
        estimate = self.oracle.estimate(counts, n, d, eps).gather(1, value) * scale[:, None]
        unlisted = estimate[:, most] / users.clamp(min=1)
        variance = self.oracle.variance(n, d, eps) * scale**2
        return torch.where(asked, estimate[:, :most], 0), variance, unlisted

    def train(self, world, start, cohort, mine, keys, tamper, stop):
        if stop():
            raise Interrupted
        round, (width, bits) = cohort.round, world.net.bits.shape
        found = self.next_candidates(world, start, mine, round)
        asked, validators = found.prefix >= 0, torch.zeros_like(found.count)[:, None]
        for i, client in enumerate(cohort.ids.tolist() if cohort.inputs else ()):
            asked[i], validators[i] = cohort.inputs[client]
        estimate, variance, unlisted = self.answers(world, cohort, found, tamper, asked, validators)
        about, sent = variance[:, None] * torch.tensor([1, 0, 0], device=start.device), torch.zeros_like(found.prefix)
        own = mine.own | {"asked": asked.sum(1, keepdim=True)}
        if not self.common(round):
            prefix = torch.where(asked, found.prefix, NONE)
            best, theirs = extended(prefix, estimate, self.tau * variance.sqrt(), self.k, width)
            own |= {"list": best, "length": torch.full_like(own["length"], self.due(round))}
            estimate, about = torch.zeros_like(estimate), 0 * about
            if self.due(round) == bits:
                estimate[:, :width], sent[:, :width] = theirs, best.clamp(min=0)
        extras = {"update": estimate, "about": about, "items": as_bits(sent, bits, estimate).flatten(1)}
        return TrainResult(start, unlisted.to(world.dtype), {name: t.to(world.dtype) for name, t in extras.items()},
                           own)

    def new_list(self, world, value, memory):
        """Return the new list as weights [P] from the aggregated blocks, or the previous list if nothing arrived."""
        (width, bits), estimate = world.net.bits.shape, value["update"][None]
        if not bool((estimate != 0).any()):
            return memory.shared["server list"]
        variance, due, parties = value["about"].tolist()
        due = min(max(round(due / parties), self.step), bits) if parties else self.step
        prefix = numbers(value["items"].view(1, -1, bits))
        above = torch.full_like(estimate[:, 0], torch.inf if due == bits else self.tau * max(variance, 0)**0.5)
        kept = extended(torch.where(estimate != 0, prefix, NONE), estimate, above, self.k, width)
        return as_weights(world, kept[0][0], due, kept[1][0])

    def settle(self, world, value, memory, share):
        new = self.new_list(world, value, memory)
        return value | {"update": world.sent.take(new - memory.shared["server list"])}

    def fold(self, world, value, memory, share):
        return PartState(memory.own, {"server list": self.new_list(world, value, memory)})

    def misfits(self, e):
        if not isinstance(e.net, PrefixTree):
            yield Problem(f"local = PrefixExtension needs a prefix list, but net = {e.net._title} is not one",
                          "set net to 'prefix_tree'", "net")
        if not isinstance(e.aggregate, SumByItem):
            yield Problem(f"local = PrefixExtension sends lists of items, which aggregate = {e.aggregate._title} "
                          "cannot sum", "set aggregate to 'sum_by_item'", "aggregate")
        if e.server != ServerSGD():
            yield Problem(f"local = PrefixExtension computes the new list itself, which server = {e.server._title} "
                          "would change", "set server to 'ServerSGD' with lr 1", "server")
        if e.personalise is not None or e.own_models:
            part = e.distribute if e.personalise is None else e.personalise
            yield Problem(f"local = PrefixExtension builds one shared list, but {part.slot} = {part._title} gives "
                          "clients personalised models", "set personalise to none and distribute to 'survivors'",
                          "personalise")

    def problems_with_data(self, plan):
        world = plan.world
        (width, bits), x = world.net.bits.shape, world.data.x
        levels = bits // self.step
        if bits > 48 or not bool(((x == 0) | (x == 1)).all()):
            has = f"{bits} features" if bits > 48 else "values other than 0 and 1"
            yield Problem(f"local = PrefixExtension needs items of up to 48 bits, but the task's samples have {has}",
                          "set task to 'items'", "task")
        elif bits % self.step:
            yield Problem(f"local.step = {self.step} does not divide the {bits} bits of an item",
                          "set local.step to 1, 2 or another divisor", "local.step")
        elif plan.experiment.rounds > levels:
            yield Problem(f"rounds = {plan.experiment.rounds} exceeds the {levels} levels of {bits} bits in steps of "
                          f"{self.step}, and each user reports only once", f"set rounds to {levels}", "rounds")
        if getattr(plan.experiment.encode, "feedback", False):
            yield Problem(f"encode = {plan.experiment.encode._title} carries its error into the next round, whose "
                          "candidates are other prefixes", "set encode.feedback to False, or encode to 'Uncompressed'",
                          "encode.feedback")
        if self.k > width:
            yield Problem(f"local.k = {self.k} exceeds the list size, net.width = {width}",
                          f"set net.width to {self.k} or more", "local.k net.width")

    def figures(self, plan, state):
        return tree_views.figures(self, plan, state)

    def views(self, plan, state, cohort):
        return tree_views.views(self, plan, state)

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self):
        pruning = f", after consensus pruning by {100 * self.validation:g}% of the users" if self.validation else ""
        return (
            f"heavy-hitter discovery in which each user reported one prefix of their item ({self.oracle.phrase()}, "
            f"local epsilon = {self.epsilon:g}); prefixes grew by {self.step} bits per round, on a list shared by all "
            f"parties for the first {self.shared} rounds, and were kept if their estimate exceeded {self.tau:g} "
            f"standard deviations, with at least {self.k} kept{pruning} (following Zhang et al., 2025)"
        )
