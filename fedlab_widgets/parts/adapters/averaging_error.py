from collections.abc import Iterator
from typing import Any

import torch
from torch import Tensor

from ...core.float64 import double
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import PartState, Seen, View
from ..probe.base import Probe, sends_updates


@part
class AveragingError(Probe):
    """Measure the error from averaging LoRA's matrices A and B separately instead of their product.

    From the received factors [C, rank, in] and [C, out, rank], it records `averaging_error` = |mean(B) mean(A) - mean(B
    A)| / |mean(B A)| in the Frobenius norm over all layers. Means use the aggregation weights and the first 100 clients
    of a round. It records nothing, and warns, without LoRA, if factors stay local, under secure aggregation, or if
    clients send no updates.

    Raises nothing. Source: the discordance of Sun et al. (2024).
    """

    label = "LoRA averaging error"
    when = "with net = LoRA"
    curious, reads = False, 100

    def remarks(self, plan: Any) -> Iterator[str]:
        world, nothing = plan.world, f"probe = {self._title} measures nothing"
        if not any("lora_B" in name for name in world.layout.names):
            yield Problem(f"{nothing}: the model has no matrices A and B", "set net to 'lora'")
        elif world.sent.width < world.layout.real.width:
            yield Problem(f"{nothing}: some matrices stay local", "set distribute to 'broadcast'")
        elif not sends_updates(local := plan.experiment.local):
            yield Problem(f"{nothing}: local = {local._title} sends no updates", "set local to 'adam_w'")
        elif plan.experiment.encode.sums:
            yield Problem(f"{nothing}: secure aggregation hides individual updates", "set encode to 'Uncompressed'")

    def learn(self, plan: Any, seen: Seen) -> PartState:
        weights = plan.experiment.aggregate.weigh(seen.cohort.sizes) * seen.cohort.weights
        if any(self.remarks(plan)) or not weights.sum():
            return PartState()
        ends = dict(plan.world.net.named_parameters()) | plan.world.layout.views(seen.start + seen.way)
        factors = [(ends[name.replace("lora_B", "lora_A")].expand(len(b), -1, -1), b)
                   for name, b in ends.items() if "lora_B" in name]
        return PartState(shared={"error": averaging_error(factors, weights).to(seen.way)})

    def scores(self, known: PartState) -> dict[str, float]:
        return {"averaging_error": float(known.shared["error"])}

    def draw(self, plan: Any, round: int, known: PartState) -> dict[str, View]:
        return {"averaging error": View(
            "lines", "Error of averaging A and B separately",
                     "distance of mean(B) mean(A) from the exact average mean(B "
                                                         "A), in % of the latter",
                                                         ("error",), (100 * float(known.shared["error"]),))}

    def example(self) -> dict[str, Any]:
        return {"net": {"part": "lora", "of": "logistic"}}

    def phrase(self) -> str:
        return "the product of the averaged LoRA factors was compared with the average of their products"


def averaging_error(factors: list[tuple[Tensor, Tensor]], weights: Tensor) -> Tensor:
    """Of each layer's A [C, rank, in] and B [C, out, rank], and what clients count [C]."""
    squares = []
    for a, b in ((double(a), double(b)) for a, b in factors):
        share = (weights / weights.sum()).to(a)[:, None, None]
        meant = torch.einsum("cor,cri->oi", share * b, a)
        a = a - a[0]   # the error is a covariance, so that this changes nothing; equal A then give exactly 0
        lost = (share * b).sum(0) @ (share * a).sum(0) - torch.einsum("cor,cri->oi", share * b, a)
        squares.append(torch.stack([lost.square().sum(), meant.square().sum()]))
    lost, meant = torch.stack(squares).sum(0)
    return (lost / meant.clamp(min=1e-300)).sqrt()
