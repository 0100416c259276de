"""At a site: what an evaluation reports of its samples. `pooled` computes the metrics from these totals."""

from __future__ import annotations

import math

import torch
from torch import Tensor

from ...core.data.metrics import positive_class
from ...core.data.persons import person_shares
from ...core.data.scores import Scores
from ...core.types import RunState
from ...core.world import World
from ..metrics.evaluation import correct
from ..metrics.scoring import Samples, Series, batches_of, in_threads, recorded_metrics
from ..plan import Plan
from .count_plan import BINS, NOISY_BINS, CountPlan
from .named_tensors import Tensors, prefixed

TEMPERATURE = 4.0             # bins are equal in sigmoid(logit / TEMPERATURE), which keeps rare outcomes' scores apart
SPLITS = ("", "test_")        # the prefixes of the validation and the test samples' totals
GLOBAL = "global"             # the prefix of the global model's totals, beside those of a personalised one


def ranked_classes(world: World) -> list[int]:
    """The classes whose scores the AUC needs."""
    positive = positive_class(world.data)
    return [*range(len(world.data.labels))] if positive is None else [positive]


def shapes(plan: Plan) -> dict[str, tuple[int, ...]]:
    """The totals of one set of samples.

    `counts` are by group, label and prediction. `scores` are histograms by group, ranked class, and whether a sample
    is of that class. `errors` holds each group's count, absolute and squared error, mean outcome and its variance.
    """
    e, data = plan.experiment, plan.world.data
    groups, labels = len(data.groups), len(data.labels)
    if data.kind != "classification":
        return {"loss": (), "errors": (groups, 5)}
    found: dict[str, tuple[int, ...]] = {"loss": (), "counts": (groups, labels, labels)}
    if CountPlan.of(e).has_scores:
        found["scores"] = (groups, len(ranked_classes(plan.world)), 2, NOISY_BINS if e.task.has_noisy_counts else BINS)
    return found


def reply_shapes(plan: Plan) -> dict[str, tuple[int, ...]]:
    """Everything that `evaluation` returns."""
    own = {split + name: shape for split in SPLITS for name, shape in shapes(plan).items()}
    if not _compares_with_global(plan):
        return own
    if needs_only_accuracy(plan.world):
        return own | {"shared": (), "shared_test": ()}
    return own | {f"{GLOBAL}/{name}": shape for name, shape in own.items()}


def needs_only_accuracy(world: World) -> bool:
    return [metric.name for metric in world.task.scoring(world.data)] == ["accuracy"]


def _compares_with_global(plan: Plan) -> bool:
    e = plan.experiment
    return e.local.has_global_model and e.personalised and not e.task.has_noisy_counts


@torch.no_grad()
def evaluation(plan: Plan, state: RunState, offsets: Tensor | None, test_ids: Tensor | None) -> Tensors:
    """The exact totals of the one site in `plan.panel`, given its logit `offsets` and any IDs of its test samples."""
    splits = Samples.held_out(plan.world, plan.panel, plan.scored_clients), Samples.test_set(plan.world)
    weights = [torch.ones(len(samples.rows), dtype=torch.int64) for samples in splits]
    if plan.experiment.task.has_noisy_counts and plan.world.protects_persons:
        assert plan.world.shards.ids is not None and test_ids is not None
        weights = [person_shares(plan.world.shards.ids[splits[0].rows]), person_shares(test_ids)]

    def of_model(world: World, model: Tensor, offsets: Tensor | None) -> Tensors:
        return {split + name: values for split, samples, its in zip(SPLITS, splits, weights, strict=True)
                for name, values in _totals(plan, world, model, samples, its, state.round, offsets).items()}

    found = of_model(*plan.predictors(state, plan.panel), offsets)
    if not _compares_with_global(plan):
        return found
    shared = of_model(plan.world, state.model[None], None)
    if needs_only_accuracy(plan.world):
        return found | {"shared": correct(shared["counts"]), "shared_test": correct(shared["test_counts"])}
    return found | prefixed(GLOBAL, shared)


def _totals(plan: Plan, world: World, model: Tensor, samples: Samples, weights: Tensor, round: int,
            offsets: Tensor | None) -> Tensors:
    found = {name: torch.zeros(shape, dtype=torch.float64 if name in ("loss", "errors") else weights.dtype)
             for name, shape in shapes(plan).items()}
    # Noise hides one sample only if that cannot change the predictions for the others in its batch.
    if alone := plan.experiment.task.has_noisy_counts and not world.separates_samples:
        samples = samples._replace(owner=torch.arange(len(samples.rows)))
    batches = [*batches_of(world, model, samples, recorded_metrics(world), round, in_threads, Series(alone))]
    if not batches:
        return found
    group, outputs, y = (torch.cat([getattr(batch, name) for batch in batches]) for name in ("group", "outputs", "y"))
    y, predicted, scores = Scores((), world.data).per_sample(outputs, y, None if offsets is None else offsets[0, group])
    found["loss"] += math.fsum(batch.loss for batch in batches)
    if scores is None:
        for g in group.unique():
            found["errors"][g] = _errors(predicted[group == g], y[group == g])
        return found
    found["counts"].index_put_((group, y, predicted), weights, accumulate=True)
    for i, label in enumerate(ranked_classes(world) if "scores" in found else ()):
        bins = found["scores"].shape[-1]
        position = (scores[:, label].logit() / TEMPERATURE).sigmoid().nan_to_num(0.5)
        cell = group, (y == label).long(), (position * bins).long().clamp(max=bins - 1)
        found["scores"][:, i].index_put_(cell, weights, accumulate=True)
    return found


def _errors(predicted: Tensor, y: Tensor) -> Tensor:
    error = predicted - y
    return torch.stack([y.new_tensor(len(y)), error.abs().sum(), error.square().sum(), y.mean(), y.var(correction=0)])
