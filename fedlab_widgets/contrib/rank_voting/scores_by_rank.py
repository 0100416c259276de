from typing import Any, ClassVar

import torch

from ...core.ranking import at_places, ballot, kept, names, places
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Kind, PartState, View
from ...parts.server.base import Server
from . import EXAMPLE
from .super_mask import Masked


@part
class ScoresByRank(Server):
    """Rank the weights by the clients' votes and assign them the initial scores in that order (FRL).

    In each tensor, the weight with the i-th smallest aggregated rank gets the i-th smallest initial score, so the set
    of scores never changes. Ties go to the lower index. State: the sorted scores [D], and each tensor's agreement and
    mask overlap.

    With the mean as aggregator this is the Borda count, and `agreement` is Kendall's coefficient of concordance W: 12
    times the variance of the aggregated ranks divided by n² - 1. It is 1 if all rankings are equal and averages 1 / C
    for C random rankings. With other aggregators it may exceed 1.

    Raises BadInput unless the model is a `SuperMask`.

    Source: Mozaffari et al. (2023), its majority vote; Kendall and Babington Smith (1939), for W (textbook).
    """

    label = "Scores by rank (FRL)"
    when = "with local = RankSGD, whose clients send rankings"

    takes: ClassVar = frozenset({Kind.RANKS})

    def problems_with_data(self, plan):
        if not isinstance(plan.world.net, Masked):
            yield Problem("server = ScoresByRank sorts the scores of a supermask, but net = "
                          f"{plan.experiment.net._title} has none", "set net to 'super_mask', or server to 'ServerSGD'",
                          "net")

    def init(self, world):
        scores = world.sent.take(world.layout.flatten(world.net, world.dtype, world.device))
        sizes = ballot(world.layout, world.sent).sizes
        none = scores.new_zeros(len(sizes))
        return PartState(shared={"sorted": torch.cat([s.sort().values for s in scores.split(sizes)]), "agreement": none,
                              "overlap": none})

    def step(self, world, state, value, memory):
        votes, sizes = value["update"], ballot(world.layout, world.sent).sizes
        before = world.sent.take(state.model)
        then, now = places(torch.stack([before, votes]), sizes)
        agreement, overlap = [], []
        for n, vote, a, b in zip(sizes, *(t.split(sizes) for t in (votes, then, now)), strict=True):
            agreement.append(12 * vote.var(correction=0) / max(n * n - 1, 1))
            k = kept(world.net.keep, n)
            overlap.append(((a >= n - k) & (b >= n - k)).sum() / k)
        scores = at_places(memory.shared["sorted"], now, sizes)
        figures = {"agreement": torch.stack(agreement), "overlap": torch.stack(overlap).to(votes)}
        return world.sent.put(scores, into=state.model), PartState(shared=memory.shared | figures)

    def views(self, plan, state, cohort):
        layers = tuple(name.removeprefix("net.") for name in names(plan.world.layout, plan.world.sent))
        stayed, agreed = (tuple(state.memory["server"].shared[name].tolist()) for name in ("overlap", "agreement"))
        return {"overlap": View(
            "lines", "Rank overlap",
            "Fraction of the weights kept by this vote that the previous vote also kept, by layer", layers, stayed),
                "agreement": View(
                    "lines", "Agreement of rankings",
                    "12 times the variance of the aggregated ranks divided by n² - 1, by layer. For averaged rankings "
                    "this is Kendall's W: 1 if all are equal, and 1 / C for C random rankings", layers, agreed)}

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self):
        return ("sorted the weights of each layer by the result and gave each the initial score of its rank")
