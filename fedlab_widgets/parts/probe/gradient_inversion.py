from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field
from torch import Tensor
from torch.func import functional_call, grad
from torch.nn.functional import cosine_similarity

from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import PartState, Seen, View
from ...core.world import World
from .base import Probe
from .drawn_rows import WITHHELD, person, picture
from .truth import own_rows

STARTS = 4        # of a search, side by side; the best one counts
SHARPEST = 60.0   # dB: what is closer than a thousandth of the range is the same picture


@part
class GradientInversion(Probe):
    """Gradient inversion: reconstruct a training sample from one client's update.

    If the first layer is linear with a bias, its weight update is the input times the bias update, so one division
    recovers the input: exactly for one step on one sample, and as a mixture otherwise. For other models, `steps` Adam
    steps search for the input [F] whose gradient is aligned with the update, by minimising 1 - cosine + `smooth` times
    the total variation. Records `rebuilt_psnr`, the PSNR in dB against the client's nearest sample; above 20 dB the
    sample is recognisable.

    Raises BadInput for fields out of range and for text models. Source: Geiping et al. (2020).
    """

    needs_raw_inputs = True
    needs_classes = True
    when = "to test whether an update reveals a training sample"
    score = "rebuilt_psnr"
    score_words = ("PSNR (dB)", "Above 20 dB the sample is recognisable; below 10 dB it is noise.")

    steps: int = Field(200, ge=8, le=24_000, description="optimisation steps, if the first layer is not linear")
    lr: float = Field(0.3, gt=0, le=10, description="learning rate of the reconstruction, decayed three times")
    smooth: float = Field(0.001, ge=0, le=10, description="weight of the total variation prior")

    def learn(self, plan: Any, seen: Seen) -> PartState:
        world, way = plan.world, seen.way[0]
        x = _divided(world, way)
        if x is None:
            x = self._searched(world, seen.start[0], way, world.keys("gradient inversion", seen.cohort.round, 0))
        low, high = float(world.data.x.min()), float(world.data.x.max())
        x = x.clamp(low, high)
        rows = world.shards.x[own_rows(world, int(seen.cohort.ids[0]))]
        true = rows[int((rows - x).flatten(1).pow(2).sum(1).argmin())].clone()
        error = float((x - true).cpu().double().pow(2).mean())
        psnr = min(10 * math.log10((high - low) ** 2 / error), SHARPEST) if error else SHARPEST
        samples = {"true": true, "rebuilt": x} if plan.experiment.task._may_record_samples else {}
        return PartState(shared={"client": seen.cohort.ids[:1], **samples, "psnr": torch.tensor(psnr).to(x)})

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        world = plan.world
        recurrent = any(isinstance(layer, torch.nn.RNNBase) for layer in world.net.modules())   # no second derivative
        if not world.data.x.is_floating_point() or recurrent or world.layout.shapes[-1] != (len(world.data.labels),):
            yield Problem("probe = GradientInversion needs numeric features and a model that ends in a linear layer "
                          f"with a bias, which task = {plan.experiment.task._title} with net = "
                          f"{plan.experiment.net._title} does not have", "choose net=mlp, or remove the probe",
                          "task net")

    def scores(self, known: PartState) -> dict[str, float]:
        return {"rebuilt_psnr": float(known.shared["psnr"])}

    def draw(self, plan: Any, round: int, known: PartState) -> dict[str, View]:
        k = known.shared
        client, psnr = int(k["client"]), float(k["psnr"])
        title = "What the server sees"
        said = (f"reconstructed from the update of client {client}, beside its nearest sample: PSNR {psnr:.0f} dB "
                "(recognisable above 20, noise below 10)")
        if "true" not in k:
            return {"gradient_inversion": View("text", title, said, values=WITHHELD)}
        names = ("original", "reconstruction")
        if k["true"].dim() == 3:
            data = plan.world.data.x
            low, high = float(data.min()), float(data.max())
            values = tuple(picture((k[n] - low) / (high - low)) for n in ("true", "rebuilt"))
            return {"gradient_inversion": View("images", title, said, names, values)}
        texts = tuple((f"after round {round}: {name}", person(k[n], plan.world.data.features))
                      for name, n in zip(names, ("true", "rebuilt"), strict=True))
        return {"gradient_inversion": View("text", title, said, values=texts)}

    def _searched(self, world: World, start: Tensor, way: Tensor, key: Tensor) -> Tensor:
        """The row whose gradient at `start` [P] points as `way` [P] does, of the label that the last bias tells."""
        weights = {n: t.clone() for n, t in world.layout.views(start).items()}
        due = torch.cat([-t.reshape(-1) for t in world.layout.views(way).values()])
        y = world.layout.views(way)[world.layout.names[-1]].argmax()
        net = world.module(start)

        def miss(x: Tensor) -> Tensor:
            def loss(weights: dict) -> Tensor:
                return world.task.batch_loss(functional_call(net, weights, (x[None].clone(),)), y[None], world.data)

            found = torch.cat([g.reshape(-1) for g in grad(loss)(weights).values()])
            return 1 - cosine_similarity(found, due, dim=0) + self.smooth * _variation(x)

        x = seeds.normals(seeds.fold(key, torch.arange(STARTS)), world.data.x[0].numel()).to(start)
        x = x.view(STARTS, *world.data.x.shape[1:])
        low, high = float(world.data.x.min()), float(world.data.x.max())
        search = torch.optim.Adam([x], lr=self.lr)
        slower = torch.optim.lr_scheduler.MultiStepLR(search, [self.steps * k // 8 for k in (3, 5, 7)], 0.3)
        for _ in range(self.steps):
            x.grad = world.map_batched(grad(miss), x)
            search.step()
            slower.step()
            x.clamp_(low, high)
        return x[world.map_batched(miss, x).argmin()]

    def phrase(self) -> str:
        return ("an honest-but-curious server tried to reconstruct a sample from the update of the first client in "
                "each round (gradient inversion)")


def _divided(world: World, way: Tensor) -> Tensor | None:
    """The first layer's update over that of its bias, in the unit whose bias moved most; None where the first layer is
    not linear or has no bias."""
    layout, width = world.layout, world.data.x[0].numel()
    names = layout.names[:2]
    if len(names) < 2 or layout.shapes[0][1:] != (width,) or layout.shapes[1] != layout.shapes[0][:1]:
        return None
    weight, bias = (layout.views(way)[n] for n in names)
    unit = int(bias.abs().argmax())
    return (weight[unit] / bias[unit]).nan_to_num(0, 0, 0).view(world.data.x.shape[1:])


def _variation(x: Tensor) -> Tensor:
    """How much neighbours in a picture [c, H, W] differ; zero for other rows."""
    if x.dim() < 3:
        return x.new_zeros(())
    return x.diff(dim=-1).abs().mean() + x.diff(dim=-2).abs().mean()
