from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import torch

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.text import listed
from ...core.types import PartState, Seen, View
from ...core.user_code.model_head import head_of
from ...core.world import World
from .base import Probe
from .truth import own_rows


def _bias_name(world: World) -> str | None:
    """The head's last trainable tensor with one value per class."""
    head = head_of(world)
    shapes = dict(zip(world.layout.names, world.layout.shapes, strict=True))
    return next((name for name in reversed(shapes) if name in head and shapes[name] == (len(world.data.labels),)), None)


@part
class LabelInference(Probe):
    """Label inference: infer which classes a client has from the update of the last layer's bias.

    Assumes only one client's update. Samples of a class increase its bias [K] and all other samples decrease it, so a
    class whose bias falls at least half as much as the lowest is inferred to be absent. With two classes, one always
    falls and is inferred to be absent. Records `labels_right`, the fraction of classes that are inferred correctly, and
    `labels_right_if_all`, the baseline that assumes all classes are present.

    Raises BadInput if the last layer has no bias. Source: Zhao et al. (2020), which uses the sign of this gradient for
    a single sample.
    """

    needs_classes = True
    when = "when clients have different classes"

    def learn(self, plan: Any, seen: Seen) -> PartState:
        world, client = plan.world, seen.cohort.ids[:1]
        bias = world.layout.views(seen.way[0])[_bias_name(world) or ""]
        held = torch.bincount(world.shards.y[own_rows(world, int(client))], minlength=len(bias)) > 0
        return PartState(shared={"client": client, "guessed": (bias > bias.min() / 2).long(), "true": held.long()})

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        world, e = plan.world, plan.experiment
        if _bias_name(world) is None:
            yield Problem("probe = LabelInference needs a last layer with a bias and one output per class, but net = "
                          f"{e.net._title} has none", "choose net=mlp, or remove the probe", "net")

    def remarks(self, plan: Any) -> Iterator[str]:
        if len(plan.world.data.labels) == 2:
            yield ("probe = LabelInference always infers that one of two classes is absent; property_inference with "
                   "of = 'label' estimates their proportions")

    def scores(self, known: PartState) -> dict[str, float]:
        guessed, true = known.shared["guessed"], known.shared["true"]
        return {"labels_right": float((guessed == true).cpu().double().mean()),
                "labels_right_if_all": float(true.cpu().double().mean())}

    def draw(self, plan: Any, round: int, known: PartState) -> dict[str, View]:
        def named(has: str) -> str:
            labels = [n for n, there in zip(plan.world.data.labels, known.shared[has].tolist(), strict=True) if there]
            return listed(labels) if labels else "none"

        return {"label_inference": View(
            "text", "Which labels the client has",
            f"inferred from the update of client {int(known.shared['client'])}, beside the true labels",
            values=((f"after round {round}: inferred", named("guessed")), ("true", named("true"))))}

    def phrase(self) -> str:
        return ("an honest-but-curious server inferred the labels of the first client in each round from the update of "
                "the last layer's bias")
