from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from math import gcd
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.client_table import ClientTable
from ...core.messages import SHARED_STATE, UPDATE, Itemised, Message, RunInfo, itemised, nbytes
from ...core.random import seeds
from ...core.round_state import RoundContext
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.stages import Point, Stage, StageOrder
from ...core.text import listed
from ...core.types import Block, Cohort, Interrupted, PartState, RunState, Stop, Tamper, TrainResult, UpdateLayout, View
from ...core.world import World
from ...parts.local.base import POLL, Local
from ...parts.local.batches import batches
from ...parts.server.apply import ServerSGD

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

SEEN = 20   # clients, at most, that a live reading names


@part
class AnchorSampling(Local):
    """Anchor clients compute gradients, and miner clients take steps along the mean of those gradients (FedAMD).

    An anchor computes its gradient v_i [D] at the global model on a large batch and takes no step. A miner starts with
    g = v, the mean of all known v_i, and takes `steps` steps `w -= lr g`. Before every step but the first it sets `g +=
    grad(w) - grad(w_previous)`, with both gradients on the same batch. Only miners' updates move the model. Either all
    clients are anchors once in `every` rounds, or each is an anchor with probability `anchors`; in round 1 all are.
    Clients that drop out change nothing. If anchors are rare, stale gradients can make training diverge.

    Miners upload their update and anchors the change of their gradient, so uploads are as large as in FedAvg. Miners
    also download v. Client state: v_i and the round in which it was computed.

    Raises BadInput with parts that would confuse gradients with updates, such as error feedback or differential
    privacy.

    Source: Wu et al. (2023a), following their released code. Differs: there all clients compute a gradient before the
    first round; here v is the mean over those that have done so.
    """

    label = "Anchor sampling (FedAMD)"
    needs_one_model = "keeps the gradients of all clients at one model"
    when = "when data are highly non-IID, few clients participate per round, and precise convergence matters"
    alternatives = (("every", "anchors"),)

    lr: float = Field(0.1, gt=0, le=100, description="learning rate")
    steps: int = Field(10, ge=1, le=100_000, description="local steps of a miner per round, regardless of its size")
    batch: int | None = Field(32, ge=1, le=1_000_000, description="batch size; if empty, all of the client's samples")
    every: int | None = Field(2, ge=2, le=1000,
                              description="interval in rounds between anchor rounds; the other rounds are for miners")
    anchors: float | None = Field(
        None, gt=0, lt=1, description="probability that a client is an anchor in a round, instead of a fixed interval")
    anchor_batch: int | None = Field(
        None, ge=1, le=1_000_000,
        description="batch size of an anchor's gradient; if empty, all of the client's samples")

    def meant(self, world: World) -> UpdateLayout:
        update, = self.gives(world).blocks
        return UpdateLayout((update, replace(update, name="change of slope"), Block("miners", 1, weighted=True),
                      Block("new anchors", 1)))

    def init(self, world: World) -> PartState:
        zero = torch.zeros(world.sent.width, dtype=world.dtype, device=world.device)
        return PartState({"slope": ClientTable(world.clients, zero), "measured": ClientTable(world.clients, zero[:1])},
                      {"slope": zero, "server known": zero[:1]})   # known: the share of all clients that v is a mean of

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        return torch.where(sizes > 0, self.steps, 0)

    def are_anchors(self, world: World, round: int, ids: Tensor) -> Tensor:
        """Return a mask [C] of the clients `ids` [C] that are anchors in a round. Server and clients both know it."""
        if self.anchors is None or round == 1:
            return torch.full(ids.shape, round == 1 or (round - 1) % (self.every or 1) == 0)
        return seeds.uniforms(world.keys("anchors", round, ids), 1)[:, 0] < self.anchors

    def stages(self, e: Experiment) -> Iterator[Stage]:
        yield Stage(Point.COHORT, self._record_downloads, StageOrder.LAST)

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(UPDATE, content="the model update, or the change of the client's gradient")
        yield Message(SHARED_STATE, "down", "the mean gradient", self._expected_downloads, exact=False)

    def _record_downloads(self, cohort: Cohort, ctx: RoundContext) -> Cohort:
        count, size = self._miners(ctx.world, cohort), nbytes(ctx.state.memory.sent)
        total = itemised(count.ids, count.sizes * size) if isinstance(count, Itemised) else count * size
        ctx.transfers.record(SHARED_STATE, total)
        return cohort

    def _expected_downloads(self, run: RunInfo) -> float:
        world, ids = run.plan.world, torch.tensor(run.plan.world.eligible)
        miners = sum(self._miners(world, Cohort(r + 1, ids, ids, ids.double(), ids, len(ids), 0.0))
                     for r in range(world.rounds))
        return run.invited * miners / (world.rounds * len(ids)) * nbytes(run.state.memory["local"].sent)

    def _miners(self, world: World, cohort: Cohort) -> int:
        """How many of the sampled clients are miners, who download the mean gradient."""
        return min(itemised(cohort.sampled, ~self.are_anchors(world, cohort.round, cohort.sampled)), cohort.invited)

    def train(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor, tamper: Tamper | None,
              stop: Stop) -> TrainResult:
        anchor, there = self.are_anchors(world, cohort.round, cohort.ids), cohort.sizes > 0
        end, loss = start.clone(memory_format=torch.contiguous_format), start.new_zeros(len(start))
        slope, measured = mine.own["slope"].clone(), mine.own["measured"].clone()

        # Anchors, in one step.
        who = _with_company(anchor & there).to(world.device)
        for x, y, share, alive in self._batches(world, cohort, who, anchor & there, 1, self.anchor_batch, keys, tamper,
                                                stop):
            g, losses = world.gradient(start[who], x, y, share)
            slope[who] = torch.where(alive > 0, world.sent.take(g), slope[who])
            measured[who] = torch.where(alive > 0, float(cohort.round), measured[who])
            loss[who] += losses * alive[:, 0]

        # Miners. From the second step on they measure two slopes on one batch: here, and where they stood before.
        who = _with_company(~anchor & there).to(world.device)
        w, g, before = end[who], world.sent.put(mine.shared["slope"]).expand(len(who), -1), None
        for x, y, share, alive in self._batches(world, cohort, who, ~anchor & there, self.steps, self.batch, keys,
                                                tamper, stop):
            if before is None:
                losses = (world.losses(world.forward(w, x), y) * share).sum(1)
            else:
                here, losses = world.gradient(w, x, y, share)
                g = g + here - world.gradient(before, x, y, share)[0]
            before, w = w, w - self.lr * alive * g
            loss[who] += losses * alive[:, 0] / self.steps
        end[who] = w

        changed = torch.where(anchor[:, None].to(world.device), slope - mine.own["slope"], world.sent.take(end - start))
        return TrainResult(end, loss, {"update": changed}, {"slope": slope, "measured": measured})

    def _batches(self, world: World, cohort: Cohort, who: Tensor, at_work: Tensor, steps: int, batch: int | None,
                 keys: Tensor, tamper: Tamper | None, stop: Stop) -> Iterator[tuple[Tensor, ...]]:
        """x, y, share and alive [A, 1] of each step of the clients at places who [A], as `batches` has them."""
        some, shards = who.cpu(), world.shards
        if not len(some):
            return
        batch = min(batch or shards.largest, max(shards.largest, 1))
        for found in batches(shards, cohort.ids[some], keys.cpu()[some], batch, at_work[some] * steps, world.dtype,
                             POLL):
            if stop():
                raise Interrupted
            for rows, share, alive, _ in zip(*found, strict=True):
                x, y = shards.gather(rows)
                yield *((x, y) if tamper is None else tamper(x, y, who)), share, alive[:, None]

    def replay(self, world: World, rows: Tensor, cohort: Cohort, memory: PartState) -> Tensor:
        there = (cohort.sizes > 0).to(world.device)[:, None]
        anchor = self.are_anchors(world, cohort.round, cohort.ids).to(world.device)[:, None]
        new = memory.own["measured"].gather(cohort.ids) == 0
        return torch.cat([torch.where(anchor, 0, rows), torch.where(anchor, rows, 0), (there & ~anchor).to(rows),
                          (there & anchor & new).to(rows)], dim=1)

    def settle(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> dict[str, Tensor]:
        miners = value["miners"]   # their share of those who came; without any the model stays where it is
        return value | {"update": torch.where(miners > 0, value["update"] / miners, 0)}

    def fold(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> PartState:
        old = memory.shared["server known"]
        known = old + share * value["new anchors"]
        total = memory.shared["slope"] * old + share * value["change of slope"]
        return PartState(memory.own, {"slope": torch.where(known > 0, total / known, 0), "server known": known})

    def misfits(self, e: Any) -> Iterator[str]:
        says = "local = AnchorSampling "
        if not e.schedule.in_step:
            yield Problem(f"{says}needs all clients of a round to start from the same model, but schedule = "
                          f"{e.schedule._title} is asynchronous", "set schedule to 'Synchronous'", "schedule")
        if e.own_models:
            other = e.personalise or e.distribute
            yield Problem(f"{says}computes gradients at the global model, but {other.slot} = {other._title} gives "
                          "clients their own models", "remove it, or set local to 'sgd'")
        if not e.aggregate.equal_weights:
            yield Problem(f"{says}needs an unweighted mean of the gradients, but aggregate = {e.aggregate._title} "
                          "weights the clients", "set aggregate to 'mean' and aggregate.weights to 'uniform'",
                          "aggregate")
        elif self.anchors is not None and not e.aggregate.folds:
            yield Problem(f"{says}with anchors = {self.anchors:g} sends gradients and updates in the same round, and "
                          f"aggregate = {e.aggregate._title} would compare them",
                          "set aggregate to 'mean', or set local.every instead of local.anchors", "aggregate")
        if not isinstance(e.server, ServerSGD):
            yield Problem(f"{says}leaves the model unchanged in rounds without miners, but server = {e.server._title} "
                          "would keep moving it", "set server to 'ServerSGD'", "server")
        if e.privatise is not None:
            yield Problem(f"{says}sends gradients and updates, but privatise = {e.privatise._title} has one clipping "
                          "norm for both", "remove one of them", "privatise")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        encode, sampler = plan.experiment.encode, getattr(plan.experiment.schedule, "sampler", None)
        again = 1   # rounds until a client comes again, where that is certain
        if sampler is not None and sampler.name == "round_robin":
            again = -(-len(plan.world.eligible) // sampler.size)
        if self.every and gcd(self.every, again) > 1:
            yield Problem(f"local = AnchorSampling has anchors once in {self.every} rounds, so with schedule.sampler "
                          "= RoundRobin some clients would never be anchors",
                          f"set schedule.sampler to 'UniformSampler', or local.every to a number coprime to {again}, "
                          "the length of the sampler's cycle", "schedule.sampler")
        if "residual" in encode.init(plan.world, plan.space).own:
            yield Problem("local = AnchorSampling alternates between sending gradients and updates, and the error "
                          f"feedback of encode = {encode._title} would mix them", "set encode.feedback to false",
                          "encode.feedback")

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        """Show each client's role in the round and the age of the stored gradients."""
        table, anchor = state.memory["local"].own["measured"], self.are_anchors(plan.world, state.round, cohort.ids)
        found = {"anchors and miners": View(
            "text", "Anchors and miners",
            "Anchors computed their gradient. Miners took steps along the mean of all gradients and moved the model.",
            values=(("anchors", _named(cohort.ids[anchor])), ("miners", _named(cohort.ids[~anchor]))))}
        if len(table.ids):
            measured = table.touched[:, 0].cpu().double()
            age = state.round - measured[measured > 0]
            if len(age):
                found["age of slopes"] = View(
                    "lines", "Age of gradients",
                    f"Rounds since each stored gradient was computed, over the {len(age):,} clients that have one.",
                    ("newest", "median", "oldest"), (float(age.min()), float(age.quantile(0.5)), float(age.max())))
        return found

    def phrase(self) -> str:
        rows = f"batches of {self.batch:,}" if self.batch else "full batches"
        who = (f"all clients once in {self.every} rounds" if self.anchors is None else
               f"each with probability {self.anchors:g}, and all in the first round")
        return (f"anchor sampling (FedAMD, Wu et al., 2023a): anchors, {who}, measured the gradient of their loss "
                "on " + (f"{self.anchor_batch:,} samples" if self.anchor_batch else "all their samples")
                + f"; the others took {self.steps} step{'s' * (self.steps != 1)} on {rows}, with a learning rate of "
                  f"{self.lr:g}, along the mean of these gradients, corrected by the change of their own")


def _with_company(at_work: Tensor) -> Tensor:
    """The places of clients at work [C], and of another where there is but one: products of one take other kernels.

    >>> _with_company(torch.tensor([False, True, False])).tolist(), _with_company(torch.tensor([False, False])).tolist()
    ([1, 0], [])
    """
    count = int(at_work.sum())
    return at_work.int().argsort(descending=True, stable=True)[:max(count, min(2, len(at_work))) if count else 0]


def _named(ids: Tensor) -> str:
    names = [str(i) for i in ids[:SEEN].tolist()]
    more = len(ids) - len(names)
    return listed([*names, f"{more:,} more"] if more else names) if names else "none"
