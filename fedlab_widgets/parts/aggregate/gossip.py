from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import accumulate, pairwise
from math import prod
from typing import TYPE_CHECKING, ClassVar, Literal

import torch
from pydantic import Field
from torch import Tensor

from ...core.data.headline import PEERS_ON_TEST_SET, Headline
from ...core.federation import MAX_CLIENTS, MAX_EDGES, Federation, described
from ...core.float64 import double
from ...core.messages import CLIENT_MODEL, UPDATE, Message, RunInfo, itemised
from ...core.notes import Note
from ...core.random import seeds
from ...core.spec.part import part, slot
from ...core.spec.problem import Problem
from ...core.stages import Point, Stage
from ...core.types import AggregationResult, ClientTable, Cohort, PartState, View
from ...core.world import World
from ..server.apply import ServerSGD
from ..topology.base import Topology, among, mixing, pieces
from ..topology.regular import Regular
from .base import Aggregate

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from ...experiments.experiment import Experiment

SHOWN = 64
Spans = list[tuple[int, int]]
EPSILON = 1e-12   # wide layers have variances near 1e-3, beside which the 1e-4 of the released code would count


@part
class Gossip(Aggregate):
    """Decentralised averaging: each client mixes its model with those of its neighbours, without a server.

    Maps models x [C, D] to mixed models m [C, D]. Their mean [D] is computed for evaluation only. Client i gets `m_i =
    keep x_i + (1 - keep) mean_j x_j` over its participating neighbours j; without `keep`, all of these models have
    equal weight. If degrees differ or neighbours are absent, the mixing weights are adjusted to preserve the mean of
    all models. An absent client keeps its model. Aggregation weights are ignored.

    Unless `variance` is "as mixed", each tensor of m_i with two or more dimensions is then rescaled about its mean to
    the variance `keep Var(x_i) + (1 - keep) mean_j Var(x_j)` ("all"), `mean_j Var(x_j)` ("others") or `Var(x_i)`
    ("self"). This preserves the magnitude of a poisoned model instead of diluting it.

    Communication is counted once per link, at the sender, even if the receiver is absent. With a learned topology,
    clients request models only from participants. With a fixed topology, the codec encodes the difference from the
    model last sent (initially the model drawn from the run's seed), and the sender also continues from the decoded
    model, so it shares the compression error. Memory: three copies of the models.

    Raises BadInput unless clients keep their own models, and for a server optimiser other than `ServerSGD()`, a
    correction that sends extra data, or an infeasible topology.

    Source: Tian et al. (2024), following their released code. Differs: there epsilon is 1e-4 (here 1e-12) and biases
    are rescaled too. Without variance correction this resembles D-PSGD (Lian et al., 2017), which trains and mixes
    concurrently.
    """

    label = "Gossip averaging"
    tag = "without a server"
    heeds_weights = False
    returns_rows = True
    of_models = True
    heeds_scores: ClassVar[bool] = True   # whether links may be those that clients choose by scores
    _has_exact_forecast: ClassVar[bool] = True   # of `_forwarded_bytes`

    topology: slot(Topology) = Field(Regular(), description="communication graph between clients")
    keep: float | None = Field(
        None, ge=0, le=1, description="mixing weight of a client's own model; if empty, the same as each neighbour's")
    variance: Literal["as mixed", "all", "others", "self"] = Field(
        "as mixed",
        description="variance correction: the models whose mean variance each weight matrix is rescaled to after "
                    "mixing, if any")

    def init(self, world, space):
        known = {"public": begun(world)}
        if self.topology.learns:
            scores = torch.zeros(world.clients, dtype=torch.float64)
            known |= {"scores": scores, "heard": scores.bool()}
        return PartState({name: ClientTable(world.clients, fill) for name, fill in known.items()},
                      {"variance": torch.ones(2, dtype=world.dtype)})

    def combine(self, world, total, weights, expected, cohort, mine):
        models, sent, known = torch.cat(total), None, PartState()
        if self.topology.learns:
            edges, known = self._chosen(world, models, cohort, mine.own["scores"])
            sent = torch.bincount(edges[0], minlength=len(models))
        else:
            edges = among(self._edges(world, cohort.round), world.clients, cohort.ids)
        combined, memory = self._mixed(world, models, mine,
                                       *(mixing(edges, len(models), k, models) for k in (self.keep, 0.0)))
        return replace(combined, links=sent, edges=self._used(world, cohort, edges)), memory | known

    def _used(self, world: World, cohort: Cohort, edges: Tensor) -> Tensor | None:
        """The round's links by ID, given by place in the cohort; None if `describe_federation` has them."""
        fixed = not (self.topology.changes or self.topology.learns) and world.clients <= MAX_CLIENTS
        return None if fixed else cohort.ids[edges]

    def _chosen(self, world: World, models: Tensor, cohort: Cohort, scores: Tensor) -> tuple[Tensor, PartState]:
        """Links [2, E] that the clients of the cohort chose by their scores [C, N], and what they remember of it."""
        ids = cohort.ids
        edges = self.topology.choose(scores[:, ids], world.keys("topology", cohort.round, ids))
        judged = self.topology.judge(scores[:, ids], edges, models - begun(world))
        heard = torch.zeros_like(scores, dtype=torch.bool).index_put((edges[1], ids[edges[0]]), torch.tensor(True))
        return edges, PartState({"scores": scores.index_copy(1, ids, judged), "heard": heard})

    def _mixed(self, world: World, models: Tensor, mine: PartState, mix: Tensor,
               others: Tensor) -> tuple[AggregationResult, PartState]:
        """What becomes of models [C, D]: `mix` [C, C] is what each client takes of each, `others` without its own."""
        mixed, where = mix @ models, spans(world)
        before, after = (variances(rows, where) for rows in (models, mixed))
        due = {"all": mix @ before, "others": others @ before, "self": before}.get(self.variance, after)
        if self.variance != "as mixed":
            mixed = stretched(mixed, where, due)
        told = torch.stack([share(v, mix @ before).mean() for v in (after, due)]).nan_to_num(1.0).cpu()
        public = mine.own["public"] if self.topology.changes else models
        return AggregationResult(mixed.mean(0), mixed), PartState({"public": public}, {"variance": told})

    def stages(self, e: Experiment) -> Iterator[Stage]:
        yield from super().stages(e)
        yield Stage(Point.AGGREGATE, self._record_traffic)

    def _record_traffic(self, blocks: dict[str, Tensor], ctx: RoundContext) -> dict[str, Tensor]:
        """What `combine` has returned takes precedence."""
        log, ids = ctx.transfers, ctx.cohort.ids
        if UPDATE not in log.copies:
            log.copies[UPDATE] = self._degrees(ctx.world, ctx.round)[ids]
        log.record_default(CLIENT_MODEL, itemised(ids, self._forwarded_bytes(ctx.world)))
        return blocks

    def messages(self, e: Experiment) -> Iterator[Message]:
        def uploads(run: RunInfo) -> float:
            return run.participants * run.update_bytes * float(self._degrees(run.plan.world, 1).double().mean())

        yield Message(UPDATE, expected=uploads, peer=True)
        yield Message(CLIENT_MODEL, "down", peer=True, exact=self._has_exact_forecast,
                      expected=lambda run: run.participants * self._forwarded_bytes(run.plan.world))

    def describe_federation(self, federation: Federation, e: Experiment, eligible: Sequence[int]) -> Federation:
        known = 1 < len(eligible) <= federation.count <= MAX_CLIENTS and not self.topology.learns
        if not known or any(self.topology.unfit(len(eligible))):
            return replace(federation, form="peers")
        edges = self._between(eligible, e.seed, 1)
        pairs = zip(*edges[:, ::described(edges.shape[1], MAX_EDGES).step].tolist(), strict=True)
        ids = set(federation.ids)
        return replace(federation, form="peers", edges=[*filter(ids.issuperset, pairs)] or ())

    def _degrees(self, world: World, round: int) -> Tensor:
        """The number of peers [N] that each client sends its update to."""
        return torch.bincount(self._edges(world, round)[0], minlength=world.clients)

    def _forwarded_bytes(self, world: World) -> int:
        return 0   # what a client receives is counted where it is sent

    def _edges(self, world: World, round: int) -> Tensor:
        return self._between(world.eligible, world.seed, round)

    def _between(self, eligible: Sequence[int], seed: int, round: int) -> Tensor:
        """Links [2, E] between the clients that may take part: to link others would cut these off from each other."""
        edges = self.topology.edges(len(eligible), round, seeds.keys(seed, "topology", 0, 0))
        return edges if isinstance(eligible, range) else torch.tensor(eligible)[edges]

    def misfits(self, e):
        if not e.distribute.takes_rows:
            yield Problem(f"aggregate = {self._title} keeps one model per client, but distribute = "
                          f"{e.distribute._title} starts all clients from the same model",
                          "set distribute to 'own_models'", "distribute")
        if e.server != ServerSGD():
            yield Problem(f"aggregate = {self._title} has no server, so server = {e.server._title} would change a "
                          "model that no client uses", "set server to 'ServerSGD' with lr = 1", "server")

    def problems_with_data(self, plan):
        clients = len(plan.world.eligible)
        if clients < 2:
            yield Problem(f"aggregate = {self._title} needs neighbours, but only one client participates",
                          "use at least 2 clients")
        elif unfit := [*self.topology.unfit(clients)]:
            yield from unfit
        if plan.space.width != plan.world.sent.width:
            more = ", ".join(block.name for block in plan.space.blocks[1:])
            yield Problem(f"aggregate = {self._title} mixes only models, but local = {plan.experiment.local._title} "
                          f"also sends {more} for a server to average", "remove the correction that sends it", "local")

    def remarks(self, plan):
        e, clients = plan.experiment, len(plan.world.eligible)
        if not self.topology.changes:
            edges = self.topology.edges(clients, 1, plan.world.keys("topology", 0, 0))
            if (count := pieces(edges, clients)) > 1:
                yield Problem(f"aggregate.topology = {self.topology._title} splits {clients} clients into {count} "
                              "disconnected components", "add more links")
        if e.encode.tag == "fewer entries" and getattr(e.distribute, "begin", "") == "independent":
            yield Note(
                f"neighbours fill in the coordinates that encode = {e.encode._title} drops from the first models with "
                "those of the model drawn from the run's seed, so initialisations are not fully independent")

    def views(self, plan, state, cohort):
        count = min(plan.world.clients, SHOWN)
        ids = torch.arange(count)
        edges = (state.memory["aggregate"].own["heard"].gather(ids).nonzero().T if self.topology.learns else
                 self._edges(plan.world, cohort.round))
        apart = [distance for some in plan.chunks(count)
                 for distance in double(state.own.gather(ids[some]) - state.model).norm(dim=1).tolist()]
        pairs = edges[:, (edges < count).all(0)].sort(0).values.unique(dim=1).T.tolist()
        mixed, kept = state.memory["aggregate"].shared["variance"].tolist()
        lines = {"after mixing": mixed} | ({} if self.variance == "as mixed" else {"after correction": kept})
        return {
            "topology": View(
                "graph", "Topology", "Communication graph, with each model's distance from the mean model",
                tuple(map(str, range(count))), tuple(apart), tuple(map(tuple, pairs))),
            "consensus": View(
                "lines", "Consensus distance", "Average distance of the clients' models from their mean", ("distance",),
                (sum(apart) / count,)),
            "variance": View(
                "lines", "Retained weight variance",
                "Variance within weight matrices, as a fraction of the average variance of the models that were mixed",
                tuple(lines), tuple(lines.values()))}

    def headline(self) -> Headline:
        return PEERS_ON_TEST_SET

    def phrase(self):
        return (
            f"there was no server: {self.topology.phrase()}, and every client mixed its model with those of its"
            " neighbours"
            + ("" if self.keep is None else f", with a weight of {self.keep:g} on its own")
            + (
                ""
                if self.variance == "as mixed"
                else ", with each layer's weights rescaled to the variance of "
                + {"all": "the mixed "
                          "models", "others": "its neighbours' models", "self": "its own model"}[self.variance]
                + " (after Tian et al., 2024)"
            )
        )


def begun(world: World) -> Tensor:
    """The first model as it travels [D], which the run's seed draws and everybody knows."""
    return world.sent.take(world.layout.flatten(world.net, world.dtype, world.device))


def spans(world) -> Spans:
    """Where the tensors of two and more dimensions, T of them, lie in the columns that travel."""
    shapes = world.layout.shapes_in(world.sent)
    ends = pairwise(accumulate(map(prod, shapes), initial=0))
    return [span for span, shape in zip(ends, shapes, strict=True) if len(shape) > 1]


def variances(rows: Tensor, where: Spans) -> Tensor:
    """rows [C, D] -> the variance [C, T] of the numbers of each tensor.

    >>> variances(torch.tensor([[0.0, 2.0, 7.0]]), [(0, 2)]).tolist()
    [[1.0]]
    """
    found = [rows[:, a:b].var(1, correction=0) for a, b in where]
    return torch.stack(found, dim=1) if found else rows[:, :0]


def stretched(rows: Tensor, where: Spans, due: Tensor) -> Tensor:
    """rows [C, D] whose tensors have the variances `due` [C, T], about the means they had.

    >>> stretched(torch.tensor([[0.0, 2.0, 7.0]]), [(0, 2)], torch.tensor([[9.0]])).tolist()
    [[-2.0, 4.0, 7.0]]
    """
    factors, rows = share(due, variances(rows, where)).sqrt(), rows.clone()
    for (a, b), factor in zip(where, factors.unbind(1), strict=True):
        mean = rows[:, a:b].mean(1, keepdim=True)
        rows[:, a:b] = (rows[:, a:b] - mean) * factor[:, None] + mean
    return rows


def share(some: Tensor, whole: Tensor) -> Tensor:
    """some / whole, and 1 where both are nothing."""
    return (some + EPSILON) / (whole + EPSILON)
