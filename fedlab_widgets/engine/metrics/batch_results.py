"""Each sample's result in a batch of predictions."""

from __future__ import annotations

import torch
from torch import Tensor

from ...core.data.activation import without_logarithm
from ...core.data.metrics import FROM_COUNTS
from ...core.data.scores import Scores
from ...core.data.targets import class_scores
from ...core.data.thresholds import with_thresholds
from ...core.evaluation.blocks import Batch
from ...core.sample_results import MAX_SAMPLES
from ...core.world import World

MAX_CLASSES = 2**16
MAX_SCORED_ALONE = 2_000  # samples whose metric is computed one by one

Results = dict[str, Tensor]  # by column


def can_record(world: World, samples: int) -> bool:
    if world.data.kind in ("classification", "regression", "language"):
        return 0 < samples <= MAX_SAMPLES and len(world.data.labels) <= MAX_CLASSES
    return 0 < samples <= MAX_SCORED_ALONE and world.task.scoring(world.data)[0].key in FROM_COUNTS


def batch_results(world: World, batch: Batch, offsets: Tensor | None) -> Results:
    """The losses are the textbook ones, whatever the task's. A comparison uses them only if their mean agrees."""
    data, outputs, y = world.data, batch.outputs, batch.y
    columns = {"group": batch.group}
    if data.kind == "classification":
        are_probabilities = data.probabilities or bool(data.activation)
        scores = class_scores(without_logarithm(outputs.float(), data.activation), len(data.labels), are_probabilities)
        scores, targets = scores.flatten(1), y.long().flatten()
        logarithms = scores.clamp(min=1e-30).log() if are_probabilities else scores.log_softmax(1)
        return columns | {
            "target": targets,
            "prediction": with_thresholds(scores, None if offsets is None else offsets[batch.group]).argmax(1),
            "loss": -logarithms.gather(1, targets[:, None])[:, 0],
        }
    if data.kind == "regression":
        errors = outputs.float().reshape(len(y), -1) - y.reshape(len(y), -1)
        return columns | {"loss": errors.square().mean(1)}
    if data.kind == "language":
        losses = torch.nn.functional.cross_entropy(
            outputs.float().flatten(0, -2), y.flatten(), ignore_index=data.ignore_index, reduction="none"
        )
        return columns | {"loss": losses.view(len(y), -1).mean(1)}
    samples = zip(outputs.split(1), y.split(1), strict=True)
    return columns | {"score": torch.tensor([_score_alone(world, *sample) for sample in samples])}


def _score_alone(world: World, outputs: Tensor, y: Tensor) -> float:
    metric = world.task.scoring(world.data)[0]
    scores = Scores([metric], world.data)
    scores.add(outputs, y)
    return scores.values()[metric.name]
