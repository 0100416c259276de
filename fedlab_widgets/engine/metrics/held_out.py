"""The outputs of the clients' models on the held-out samples, and each sample's result, on which runs are paired."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.metrics import Metric
from ...core.data.persons import samples_per_id
from ...core.evaluation.blocks import Batch
from ...core.sample_results import Columns, pack_columns
from ...core.spec.secrecy import chosen_secrecy
from ...core.types import Interrupted, RunState, Tables
from ...core.user_code.user_objects import implements
from ...disparity.persons import PersonTable
from ...parts.partition.changing import in_round
from ..plan import Plan
from .batch_results import Results, batch_results, can_record
from .evaluation import predict_alike
from .scoring import Samples, Series, batches_of, in_threads, recorded_metrics

OUTPUTS = Metric("outputs", higher_is_better=True)  # it has no running totals, so batches keep their outputs and order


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


def sample_results(plan: Plan, state: RunState, tables: Tables | None) -> dict[str, Any] | None:
    """The field `Stopped.samples` for the models of `state`; None if the run may not or cannot record it."""
    if chosen_secrecy(plan.experiment):
        return None
    sets = {on: _columns(plan, state, on, tables) for on in ("validation", "test")}
    found = {on: pack_columns(columns) for on, columns in sets.items() if columns}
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
        columns = _columns(plan, state, "validation", tables)
    return PersonTable.of(tables.counts.numpy(), size, [columns])


@torch.no_grad()
def _columns(plan: Plan, state: RunState, on: str, tables: Tables | None) -> Columns:
    """Each sample's result; empty if they are unavailable, as on the test set for clients with their own models.

    The samples are predicted only if `tables`, from the evaluation of this state, lack some of them.
    """
    plan = in_round(plan, state.round)
    task, world = plan.experiment.task, plan.world
    if task.at_sites or task.has_noisy_counts or implements(world.task, "evaluate_models"):
        return {}
    offsets = plan.logit_offsets(state)
    alike = predict_alike(plan, offsets)
    included = plan.scored_clients
    samples = Samples.test_set(world) if on == "test" else Samples.held_out(world, plan.panel, included)
    if (on == "test" and not alike) or not can_record(world, len(samples.rows)):
        return {}
    each = tables._results.get(on, []) if tables else []
    if sum(len(results["group"]) for results in each) != len(samples.rows):
        batches = held_out_batches(plan, state, on, included, alike, [OUTPUTS])
        each = [batch_results(world, batch, None if offsets is None else offsets[at].cpu()) for at, batch in batches]
    columns = _in_order({name: torch.cat([results[name] for results in each]) for name in each[0]}, samples)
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


def _in_order(columns: Results, samples: Samples) -> Results:
    """The results in the order of `samples`. An evaluation may have sorted each owner's samples by group."""
    wanted = np.lexsort((samples.group.cpu()[samples.rows], samples.owner))
    present = np.lexsort((columns["group"], samples.owner))
    return {name: values[present[wanted.argsort()]] for name, values in columns.items()}
