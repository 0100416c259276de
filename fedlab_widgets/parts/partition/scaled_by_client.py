"""Features that each client standardises with its own statistics."""

from __future__ import annotations

from dataclasses import replace

import torch
from torch import Tensor

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.spec.auto import auto_field
from ...core.spec.part import part
from .base import Inner, OtherFeatures
from .iid import IID


@part
class ScaledByClient(OtherFeatures):
    """Let each client standardise its features with its own mean and standard deviation, as separate sites would.

    The inner partition assigns the samples [n, ...]. The statistics are the sample mean and standard deviation of each
    feature over all of a client's samples, including those for validation. A feature that is constant at a client
    becomes 0. The test set keeps the task's scale.

    Raises BadInput unless the inputs are floating-point features in memory. Source: the per-centre normalisation of
    FLamby (Ogier du Terrail et al., 2022).
    """

    label = "Per-client scaling"
    needs_raw_inputs = True

    of: Inner = auto_field(IID(clients=10))

    def seen(self, data: Data, owner: Tensor, key: Tensor) -> Data:
        data = self.of.seen(data, owner, key)
        if not isinstance(data.x, Tensor) or not data.x.is_floating_point() or data.integer_inputs:
            raise BadInput("partition = ScaledByClient needs floating-point features in memory, not tokens or a "
                           f"dataset that is loaded batch by batch; choose partition={self.of._title}")
        x = data.x.clone()
        for samples in owner.argsort(stable=True).split(owner.unique(return_counts=True)[1].tolist()):
            own = x[samples].double()
            centred = own - own.mean(0)
            std = (centred.square().sum(0) / max(len(own) - 1, 1)).sqrt()
            x[samples] = torch.where((own != own[0]).any(0), centred / std, 0).to(x)
        return replace(data, x=x)

    def phrase(self) -> str:
        return f"{self.of.phrase()}, and each client standardised its own features"
