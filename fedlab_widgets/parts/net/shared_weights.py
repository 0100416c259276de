import math
from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data
from ...core.data.model_io import arguments
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.random.rng import seeded
from ...core.spec.part import part, slot
from ...core.types import Cohort, RunState, View
from .base import Net
from .mlp import MLP

SHOWN = 6   # matrices, the first of them, in the live reading


class Folded(nn.Module):
    """A net whose matrices, d weights in a line, are laps around one array `shared` [m], each from another start.

    `scales` has lambda of each matrix by its name.
    """

    factors: Tensor   # [d]: a weight is this times its entry of the array

    def __init__(self, net: nn.Module, scales: dict[str, float]):
        super().__init__()
        self.net, self.scales = net, scales

    @torch.no_grad()
    def fold(self, ratio: float, stable: bool, seed: int) -> None:
        """Freeze the matrices that the net trains, and make the array of them."""
        matrices = {name: p for name, p in self.net.named_parameters() if p.requires_grad and name in self.scales}
        if not matrices:
            raise BadInput("net.of has no trainable, randomly initialised weight matrix, so net = SharedWeights has "
                           "nothing to share; set net.of to mlp, cnn or char_transformer")
        self.shapes = {name: p.shape for name, p in matrices.items()}
        weights = torch.cat([p.requires_grad_(False).flatten() for p in matrices.values()])
        scale = torch.cat([p.new_full((p.numel(),), self.scales[name]) for name, p in matrices.items()])
        d, m = len(weights), math.ceil(len(weights) / ratio)
        starts = seeds.integers(seeds.keys(seed, "laps of shared weights", 0, 0), math.ceil(d / m), m)
        signs = 2 * seeds.integers(seeds.keys(seed, "signs of shared weights", 0, 0), d, 2) - 1
        places = (starts[:, None] + torch.arange(m)).flatten()[:d] % m
        count, scales, summed = (weights.new_zeros(m).index_add_(0, places, values)
                                 for values in (torch.ones_like(scale), scale, signs * weights / scale))
        # SGD on psi sqrt(Gamma) is SGD on psi with its gradient divided by Gamma, and needs no hook in any training.
        root = scales / count.sqrt() if stable else torch.ones_like(count)
        self.starts = starts.tolist()
        self.shared = nn.Parameter(root * summed / count.sqrt())   # a mean would shrink random weights
        self.register_buffer("factors", signs * scale / root[places])

    def matrices(self, shared: Tensor) -> dict[str, Tensor]:
        """The net's matrices by name, of an array [m]."""
        # Rolls, since a GPU adds the gradient of an index in any order.
        line = torch.cat([shared.roll(-start) for start in self.starts])[:len(self.factors)] * self.factors
        pieces = line.split([shape.numel() for shape in self.shapes.values()])
        return {name: piece.view(shape) for (name, shape), piece in zip(self.shapes.items(), pieces, strict=True)}

    def forward(self, x: Tensor) -> Tensor:
        return torch.func.functional_call(self.net, self.matrices(self.shared), *arguments(self.net, x))

    def unsent(self) -> Iterator[nn.Parameter]:
        return map(self.net.get_parameter, self.shapes)


@part
class SharedWeights(Net):
    """Parameter sharing (STABLE-RPS): many weights share a few parameters, and only those are trained and transmitted.

    Maps inputs [B, *inputs] to outputs [B, K] with the model `of`. Weight j of the d weights in its matrices is
    `lambda_j g_j psi[k]`, where the shared array psi [m] has m = ceil(d / ratio) entries. The index is k = (h(j // m) +
    j) mod m with random offsets h, so each entry serves the same number of weights, to within one. The g are random
    signs, and lambda is the matrix's initial standard deviation divided by `deviation`.

    With `stable`, SGD divides an entry's gradient by (sum of its lambdas)^2 / their number. Then `deviation` has no
    effect, and ratio 1 is equivalent to the original model. Biases, normalisation layers and matrices with constant
    initialisation are not shared. The seed is part of the architecture and is not transmitted. This reduces
    communication, but not computation or memory.

    Raises BadInput for fields out of range, or for a model without such matrices. Source: Desai and Shrivastava (2024).
    Differs: the array is initialised by projecting the model's initial weights onto it, which discards most of a
    pretrained model.
    """

    label = "Parameter sharing (STABLE-RPS)"

    of: slot(Net) = Field(   # type: ignore[valid-type]
        MLP(), description="the model whose weights are shared")
    ratio: float = Field(4.0, ge=1, le=1000,
                         description="compression ratio: the number of weights per shared parameter")
    stable: bool = Field(True, description="scale the gradients so that the original model's learning rate still works")
    deviation: float = Field(0.05, ge=1e-4, le=100,
                             description="initial standard deviation of the shared parameters; matters only without "
                                         "gradient scaling")
    seed: int = Field(0, ge=0, le=2**31 - 1, description="seed of the mapping from weights to shared parameters")

    def build(self, inputs: torch.Size, outputs: int) -> Folded:
        with seeded(self.seed, shared=False):   # an array must mean the same, whatever first weights were drawn
            usual = dict(self.of.build(inputs, outputs).named_parameters())
        if any(map(nn.parameter.is_lazy, usual.values())):
            raise BadInput(f"net.of = {self.of._title} has lazy layers, whose weights cannot be counted yet; specify "
                           "each layer's input size")
        scales = {name: deviation / self.deviation for name, p in usual.items()
                  if p.dim() > 1 and (deviation := float(p.detach().std(correction=0))) > 0}
        module = Folded(self.of.build(inputs, outputs), scales)
        module.fold(self.ratio, self.stable, self.seed)
        return module

    @property
    def public_rows(self) -> int:
        return self.of.public_rows

    def warm(self, module: Any, data: Data) -> None:
        for matrix in module.unsent():
            matrix.requires_grad_()
        self.of.warm(module.net, data)
        module.fold(self.ratio, self.stable, self.seed)

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        net = plan.world.net
        if not isinstance(net, Folded):
            return {}
        now, first = plan.world.layout.views(state.model)["shared"], net.shared.detach()
        moved, begun = net.matrices(now - first), net.matrices(first)
        names = list(begun)[:SHOWN]
        return {"shared weights": View(
            "lines", "Shared weights", f"{len(net.factors):,} weights share {len(now):,} parameters: the change of "
                                       "each matrix, relative to its initial size",
                                       tuple(f"matrix {i + 1}" for i in range(len(names))),
            tuple(float(moved[name].norm() / begun[name].norm()) for name in names))}

    def phrase(self) -> str:
        steps = "scaled gradients" if self.stable else ("unscaled gradients and an initial standard deviation of "
                                                        f"{self.deviation:g}")
        return (f"{self.of.phrase()}, whose matrices shared one parameter among every {self.ratio:g} weights, with "
                f"{steps} (STABLE-RPS, Desai and Shrivastava, 2024)")
