"""The outputs of the clients' models on the held-out samples, and each sample's result, on which runs are paired."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.activation import without_logarithm
from ...core.data.metrics import FROM_COUNTS, Metric
from ...core.data.persons import samples_per_id
from ...core.data.scores import Scores
from ...core.data.targets import class_scores
from ...core.data.thresholds import with_thresholds
from ...core.evaluation.blocks import Batch
from ...core.sample_results import MAX_SAMPLES, Columns, pack_columns
from ...core.spec.secrecy import chosen_secrecy
from ...core.types import Interrupted, RunState, Tables
from ...core.user_code.user_objects import implements
from ...core.world import World
from ...disparity.persons import PersonTable
from ...parts.partition.changing import in_round
from ..plan import Plan
from .evaluation import predict_alike
from .scoring import Samples, Series, batches_of, in_threads, recorded_metrics

OUTPUTS = Metric("outputs", higher_is_better=True)  # it has no running totals, so batches keep their outputs and order
MAX_CLASSES = 2**16
MAX_SCORED_ALONE = 2_000  # samples whose metric is computed one by one


def held_out_batches(
    plan: Plan, state: RunState, on: str, included: Tensor, alike: bool, metrics: Sequence[Metric] = ()
) -> Iterator[tuple[int, Batch]]:
    """The outputs for the `included` clients [K], each batch with its client's position among all K.

    The batches are those that `metrics` need; by default, those of the run's evaluation.
    """
    world = plan.world
    metrics = metrics or recorded_metrics(world)
    series = Series(not alike and (plan.experiment.own_models or on == "test"))
    for some in [slice(None)] if alike else plan.chunks(len(plan.panel)):
        if not (alike or included[some].any()):
            continue
        reader, models = plan.predictors(state, plan.panel[some])
        places = torch.arange(len(included))[some]
        if on == "validation":
            samples = Samples.held_out(world, plan.panel[some], included[some])
        elif alike:
            samples = Samples.test_set(world)
        else:
            places = places[included[some]]
            models = models if len(models) == 1 else models[included[some]]
            samples = Samples.test_set(world, len(places))
        for batch in batches_of(reader, models, samples, metrics, state.round, in_threads, series):
            yield int(places[batch.owner]), batch


def sample_results(plan: Plan, state: RunState) -> dict[str, Any] | None:
    """The field `Stopped.samples` for the models of `state`; None if the run may not or cannot record it."""
    if chosen_secrecy(plan.experiment):
        return None
    found = {on: pack_columns(columns) for on in ("validation", "test") if (columns := _columns(plan, state, on))}
    return {"round": state.round, **found} if found else None


def repeats(plan: Plan) -> float:
    """The `samples_per_id` of the training samples; 1 without IDs, and if evaluations count each person once."""
    shards = plan.world.shards
    if shards.ids is None or plan.experiment.task.has_noisy_counts:
        return 1.0
    return round(samples_per_id(shards.ids[shards.owners()[1]]), 1)


def person_table(plan: Plan, state: RunState, tables: Tables) -> PersonTable | None:
    """The persons behind an evaluation's counts, if groups are compared and persons repeat."""
    if len(tables.groups) < 2 or not tables.counts.any() or (size := repeats(plan)) == 1:
        return None
    columns = {}
    with suppress(Interrupted, RuntimeError, MemoryError):  # the round is complete, and must not be lost
        columns = _columns(plan, state, "validation")
    return PersonTable.of(tables.counts.numpy(), size, [columns])


@torch.no_grad()
def _columns(plan: Plan, state: RunState, on: str) -> Columns:
    """Each sample's result; empty if they are unavailable, as on the test set for clients with their own models."""
    plan = in_round(plan, state.round)
    task, world = plan.experiment.task, plan.world
    if task.at_sites or task.has_noisy_counts or implements(world.task, "evaluate_models"):
        return {}
    offsets = plan.logit_offsets(state)
    alike = predict_alike(plan, offsets)
    included = plan.scored_clients
    samples = Samples.test_set(world) if on == "test" else Samples.held_out(world, plan.panel, included)
    if (on == "test" and not alike) or not _can_record(world, len(samples.rows)):
        return {}
    batches = held_out_batches(plan, state, on, included, alike, [OUTPUTS])
    each = [_results(world, batch, None if offsets is None else offsets[place].cpu()) for place, batch in batches]
    columns = {name: torch.cat([results[name] for results in each]) for name in each[0]}
    ids = world.data.test_ids
    if on == "validation":
        columns["client"] = plan.evaluation_clients[samples.owner]
        order = samples.original_order(world.shards)
        columns = {name: values[order] for name, values in columns.items()}
        known = world.shards.ids if world.data.is_validation is None else None
        ids = None if known is None else known[samples.rows[order]]
    found = {name: values.numpy() for name, values in columns.items()}
    if ids is not None and len(ids) == len(samples.rows):  # the user's own sets have none
        _, first, person = np.unique(ids.cpu().numpy(), return_index=True, return_inverse=True)
        found["person"] = first[person]
    return found


def _can_record(world: World, samples: int) -> bool:
    if world.data.kind in ("classification", "regression", "language"):
        return 0 < samples <= MAX_SAMPLES and len(world.data.labels) <= MAX_CLASSES
    return 0 < samples <= MAX_SCORED_ALONE and recorded_metrics(world)[0].key in FROM_COUNTS


def _results(world: World, batch: Batch, offsets: Tensor | None) -> dict[str, Tensor]:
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
    metric = recorded_metrics(world)[0]
    scores = Scores([metric], world.data)
    scores.add(outputs, y)
    return scores.values()[metric.name]
