"""The model of k-means."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Any

import numpy as np
import torch
from pydantic import BeforeValidator, Field
from torch import Tensor, nn

from ...core.data.headline import Headline
from ...core.errors import BadInput
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, RunState, View
from ...parts.net.fitted import FittedNet, features_where, is_cpu_inference
from ...parts.task.clustering import Clustering

SHOWN = 400   # test samples behind the centres
BLOCK = 2**18   # features and distances that are computed at a time; they stay in the cache
Points = Annotated[tuple[tuple[float, ...], ...], BeforeValidator(lambda v: v.tolist() if hasattr(v, "tolist") else v)]


class SquaredDistances(nn.Module):
    """Maps samples [B, ...] to their squared distances [B, clusters] from `centres` [clusters, features]."""

    def __init__(self, centres: Tensor):
        super().__init__()
        self.centres = nn.Parameter(centres)

    def forward(self, x: Tensor) -> Tensor:
        x, cpu = x.flatten(1).to(self.centres), getattr(torch.backends.mkldnn, "matmul", None)
        coarse = torch.is_autocast_enabled("cpu") or getattr(cpu, "fp32_precision", "") in ("bf16", "tf32")
        if coarse or not is_cpu_inference(x) or min(len(x), *self.centres.shape) < 8:
            return _exact(x, self.centres)
        return torch.cat([*map(self._by_product, x.split(max(256, BLOCK // sum(self.centres.shape))))])

    def _by_product(self, x: Tensor) -> Tensor:
        """A matrix product, and then exactly: each distance that may be the smallest, or that has lost digits."""
        mean, real = self.centres.mean(0), torch.finfo(x.dtype)
        samples, centres = x - mean, self.centres - mean
        norms, others = samples.norm(dim=1, keepdim=True)**2, centres.norm(dim=1)**2
        distances, scale = (norms + others).addmm_(samples, centres.T, alpha=-2), norms + others.max()
        error = 2 * (x.shape[1] + 8) * (real.eps * scale + real.tiny)   # bounds the rounding of both ways together
        limit = torch.maximum(distances.amin(1, keepdim=True) + 2 * error, 0.01 * scale)
        unsure = torch.from_numpy(np.flatnonzero(~(distances.numpy() > limit.numpy())))   # NaN too
        if len(unsure) > len(x) * min(16, len(centres) // 3):
            return _exact(x, self.centres)
        pairs = x.index_select(0, unsure // len(centres)), self.centres.index_select(0, unsure % len(centres))
        distances.view(-1)[unsure] = _exact(*(side[:, None] for side in pairs)).flatten()
        return distances


def _exact(x: Tensor, centres: Tensor) -> Tensor:
    return torch.cdist(x, centres, compute_mode="donot_use_mm_for_euclid_dist")**2


@part
class Centres(FittedNet):
    """Cluster centres, which `KMeans` fits. A sample belongs to the nearest.

    The initial centres are `init`, or random points near the origin, and never a client's samples. Runs record
    `inertia`, the mean squared distance to the nearest centre, and `adjusted_rand` if the samples have classes.

    Raises BadInput with another method, and if `init` has the wrong shape. Source: textbook.
    """

    label = "Cluster centres"
    fitted_by = "k_means"
    own_task = Clustering()
    makes = ("centres",)

    clusters: int = Field(10, ge=1, le=1000, title="clusters", description="number of clusters, k")
    init: Points = Field((), title="initial centres", repr=False,
                         description="one list of features per cluster; random if empty")

    def build(self, inputs: torch.Size, outputs: int) -> SquaredDistances:
        if not self.init:
            return SquaredDistances(0.01 * torch.randn(self.clusters, inputs.numel()))
        if [*map(len, self.init)] != [inputs.numel()] * self.clusters:
            raise BadInput(f"net.init has {len(self.init)} centres of {len(self.init[0])} features; give "
                           f"net.clusters = {self.clusters} centres of {inputs.numel()} features each")
        return SquaredDistances(torch.tensor(self.init, dtype=torch.float64))

    def remarks(self, plan: Any) -> Iterator[str]:
        def dominated(_: int, values: Tensor) -> bool:
            low, high = values.unique().quantile(values.new_tensor([0.25, 0.75]), interpolation="lower")
            return bool(values.std() > 5 * (high - low) > 0)

        if plan.world.data.x.dim() == 2 and (names := features_where(plan.world.data, dominated)):
            yield Problem(f"extreme values of {names} dominate the distances, and the other values hardly affect the "
                          "clusters",
                          "replace codes such as 9999 by missing values, or take logarithms of skewed columns")

    def headline(self) -> Headline:
        return Headline("inertia", "Inertia per sample", "Mean squared distance of the test samples to their nearest "
                        "centre.", higher_is_better=False, view="centres", predicts=False,
                        note=Headline("adjusted_rand", "Adjusted Rand index"))

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        centres, x = plan.world.module(state.model).centres.detach().cpu(), plan.world.data.test_x
        if x.dim() < 4:
            is_shown = isinstance(x, Tensor) and plan.experiment.task._may_record_samples
            samples = x[:SHOWN].flatten(1) if is_shown else centres[:0]
            points = tuple([(at[0], at[-1]) for at in each[:, :2].tolist()] for each in (samples, centres))
            return {"centres": View("points", "Cluster centres", "The first two features.",
                                    ("test", "centres"), points)}
        images = centres.view(len(centres), -1, *x.shape[-2:]).mean(1)[:20]
        images = 99 * (images - images.min()) / (images.max() - images.min()).clamp(min=1e-12)
        framed = nn.functional.pad(images, (0, 1, 0, 1, 0, -len(images) % 5)).round().long()
        sheet = framed.unflatten(0, (-1, 5)).transpose(1, 2).flatten(2).flatten(0, 1)   # five to a row
        return {"centres": View("sheets", "Cluster centres", "Each centre is the mean of its cluster's images.",
                                (f"{len(images)} centres",), (sheet.tolist(),))}

    def phrase(self) -> str:
        return f"a set of {self.clusters} cluster centres, initialised {'as given' if self.init else 'at random'}"
