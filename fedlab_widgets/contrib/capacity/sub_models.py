"""HeteroFL and FedRolex."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from pydantic import Field
from torch import Tensor

import fedlab_widgets as fl

from .base import Batches, Device, PartialTraining


@fl.part
class SubModels(PartialTraining):
    """Train on each client the widest sub-model it can afford: a fixed slice (HeteroFL) or a rolling one (FedRolex).

    Maps weights [C, P] to trained weights [C, P]. A client of width p holds ceil(p n) of the n units of each hidden
    layer, from unit `shift * (round - 1)` on, and only these are transmitted. The server averages each parameter over
    the clients that hold it. BatchNorm statistics are recomputed for each width. With all widths 1 this is FedAvg.

    A rolling window needs about n / `shift` rounds to reach all units, so raise `shift` in short runs. The scaler
    enlarges gradients: set `clip`, or without normalisation layers try `scale=False`.

    Linear, convolutional, embedding and normalisation layers are narrowed, and layers whose outputs are added keep the
    same units. GroupNorm's groups become their greatest common divisor with the channels. Attention, RNNs, grouped
    convolutions other than depthwise, `chunk` and `weight_norm` keep their width, as does the layer before them.
    BatchNorm statistics come from 512 pooled training samples, and their bytes are counted at full width. A simulated
    network times each client's own upload but the mean download, and compute time does not depend on the width.

    Raises BadInput for a model that cannot be narrowed, and with parts that need updates of equal length.

    Source: Diao et al. (2021); Alam et al. (2022).
    """

    label = "Sub-models (HeteroFL, FedRolex)"
    when = "when some clients cannot train the whole model"

    shift: int = Field(0, ge=0, le=100_000, description="units by which the sub-models advance each round: 0 for "
                                                        "HeteroFL, 1 for FedRolex")
    scale: bool = Field(True, description="divide the outputs of narrowed layers by the width (HeteroFL's scaler)")

    @property
    def scaled(self) -> bool:
        return self.scale

    def offset(self, round: int) -> int:
        return self.shift * (round - 1)

    def fit(self, device: Device, batches: Batches, step: Callable[[Tensor], Tensor], round: int, key: Tensor,
            own: dict[str, Tensor]) -> list[Tensor]:
        losses = []
        for x, y in batches:
            step(loss := device.loss(device.outputs(x, device.capacity), y))
            losses.append(loss.detach())
        return losses

    def headline(self) -> fl.Headline:
        on_device = super().headline()
        if not self.shift or on_device.beside is None:
            return on_device
        return replace(on_device.beside, about="The global model at full width, on the test set.", view=on_device.view,
                       beside=replace(on_device, beside=None))

    def phrase(self) -> str:
        window = (f"the sub-models advanced by {self.shift} unit{'s' * (self.shift > 1)} per round (FedRolex, "
                  "Alam et al., 2022)" if self.shift else
                  "the sub-models were the first units of each layer (HeteroFL, Diao et al., 2021)")
        return f"{self._sgd_phrase()}; {window}{', and their outputs were divided by the width' * self.scale}"
