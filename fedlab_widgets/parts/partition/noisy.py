from dataclasses import replace

import torch
from pydantic import Field

from ...core.data.lazy_inputs import transformed
from ...core.random import seeds
from ...core.spec.auto import auto_field
from ...core.spec.part import part
from .base import Inner, OtherFeatures
from .iid import IID

AT_ONCE = 2**22   # numbers that are drawn together: the noise of a large data set need not lie beside it


@part
class Noisy(OtherFeatures):
    """Feature skew: add Gaussian noise to the features, increasing from client to client.

    The inner partition assigns the samples to K clients. Client i = 0 .. K - 1 gets noise with standard deviation sigma
    (i + 1) / K on all features [n, ...], in the task's units, including its validation samples. The test set stays
    clean. Noise is drawn once per sample from a counter-based generator, so it is the same on every machine.

    Raises BadInput if `sigma` is out of range. Source: the noise-based feature imbalance of Li et al. (2022a), where
    the variance grows linearly; here the standard deviation does.
    """

    label = "Feature noise"
    needs_raw_inputs = True

    sigma: float = Field(1.0, ge=0, le=100, description="standard deviation of the last client's noise")
    of: Inner = auto_field(IID(clients=10))

    def seen(self, data, owner, key):
        data = self.of.seen(data, owner, key)
        key, size = seeds.fold(key, -1), (self.sigma * (owner + 1) / self.holdings(data))[:, None]

        def noisy(inputs, rows):
            x = inputs.flatten(1).clone()
            for at in torch.arange(len(x)).split(max(1, AT_ONCE // x.shape[1])):
                x[at] += size[rows[at]].to(x) * seeds.normals(seeds.fold(key, rows[at]), x.shape[1]).to(x)
            return x.view_as(inputs)

        return replace(data, x=transformed(data.x, noisy))

    def phrase(self):
        return (f"{self.of.phrase()}, and Gaussian noise was added to their features, with a standard deviation that "
                f"increased across clients up to {self.sigma:g} (following Li et al., 2022a)")
