"""Chooses what an open client shows: some training samples, its mistakes, and a backdoor's trigger."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.scores import Scores, unscaled
from ...core.language import translate
from ...core.threads import one_thread
from ...core.types import RunState
from ...core.user_code.cpu_only import cpu_only
from ...core.world import World
from ...engine.build_world import rows_of, split_task, world_of
from ...engine.metrics.evaluation import predict_alike
from ...engine.metrics.held_out import held_out_batches
from ...engine.plan import Plan
from ...experiments.experiment import Experiment
from ...runs.report.headline_metric import headlines_of
from ...runs.run import Run
from .common_test_set import reported_state
from .sample_display import IMAGES, displayed, load

Section = dict[str, Any]


def sample_sections(e: Experiment, run: Run | None, client: int) -> list[Section]:
    """The sections of the client's panel that show samples. Mistakes need a finished run."""
    if reason := _obstacle(e):
        return [{"key": "samples", "note": reason}]
    with one_thread(), cpu_only(run.events if run else ()):
        if run and run.status == "finished":
            plan, state = reported_state(run)
            world = plan.world
            predicts = headlines_of(e, run.events)[1].predicts
            is_scored = client in plan.evaluation_clients[plan.scored_clients]
            trained = (plan, state) if predicts and is_scored else None
        else:
            world = world_of(e, torch.device("cpu"), warm=False)
            trained = None
        if client >= world.clients:  # the page may still show earlier settings
            return []
        with torch.no_grad():
            shown = _with_inputs(e, world) if e.net.cached_backbone else world
            samples = _training_samples(shown, client)
            mistakes = _mistakes(*trained, client, shown) if trained else None
            trigger = _trigger(e, world, client, trained)
    if trained and client in plan.liars:
        samples["about"] = translate("before this attacker alters anything")
    return [section for section in (samples, mistakes, trigger) if section]


def _obstacle(e: Experiment) -> str:
    if e.task.at_sites:
        return translate("Its samples stay at the site.")
    if e.partition.splits_columns:
        return translate("It holds some columns of every sample, and no samples of its own.")
    if e.distribute.pools:
        return translate("In centralised training, all clients' samples are pooled.")
    return ""


def _with_inputs(e: Experiment, world: World) -> World:
    """The world with the task's images or texts in the place of their features."""
    x = rows_of(split_task(e)).x[world.shards.source]
    return replace(world, data=replace(world.data, x=x), shards=replace(world.shards, x=x))


def _training_samples(world: World, client: int) -> Section:
    count = int(world.shards.train[client])
    rows = world.shards.offsets[client] + torch.arange(count)  # their order is random already
    if world.data.kind == "classification":  # the first of each class leads, so that a rare one is shown too
        labels = world.shards.y[rows].flatten().numpy()
        is_first = torch.as_tensor(np.isin(np.arange(count), np.unique(labels, return_index=True)[1]))
        rows = torch.cat([rows[is_first], rows[~is_first]])
    inputs, targets = load(world, rows[:IMAGES])
    if world.data.target_std:
        targets = [unscaled(y[None], world.data.target_mean, world.data.target_std)[0] for y in targets]
    shown = displayed(world, inputs, targets) or {"note": translate("They cannot be shown as images, rows or text.")}
    return {"key": "samples", "title": translate("Some of its {n:,} training samples", n=count)} | shown


def _mistakes(plan: Plan, state: RunState, client: int, shown: World) -> Section | None:
    """Predicted as in the run's evaluation, with the client's own model and thresholds."""
    world = plan.world
    if world.data.kind not in ("classification", "regression"):
        return None
    offsets = plan.logit_offsets(state)
    scores = Scores([], world.data)
    included = plan.evaluation_clients == client
    batches = []
    for place, batch in held_out_batches(plan, state, "validation", included, predict_alike(plan, offsets)):
        added = None if offsets is None else offsets[place, batch.group]
        batches.append((batch.rows, *scores.per_sample(batch.outputs, batch.y, added)[:2]))
    if not batches:
        return None
    rows, targets, predictions = map(torch.cat, zip(*batches, strict=True))
    errors = (predictions - targets).abs().reshape(len(rows), -1).sum(1)
    if world.data.kind == "classification":
        wrong = errors.nonzero()[:, 0]
        title = translate("Mistakes: {wrong:,} of {n:,} validation samples", wrong=len(wrong), n=len(rows))
    else:
        wrong = errors.argsort(descending=True)
        title = translate("Largest errors among {n:,} validation samples", n=len(rows))
    wrong = wrong[:IMAGES]
    inputs, _ = load(shown, rows[wrong])
    return {"key": "mistakes", "title": title} | displayed(shown, inputs, [*targets[wrong]], [*predictions[wrong]])


def _trigger(e: Experiment, world: World, client: int, trained: tuple[Plan, RunState] | None) -> Section | None:
    attack = e.active_attack
    if attack is None or world.shards.x.dim() < 2:  # a trigger needs samples of one shape
        return None
    example = attack.trigger_example(load(world, torch.tensor([0]))[0][0][None])
    if example is None:
        return None
    target = example[1]
    rows, _ = world.shards.held_out(torch.tensor([client]))
    if not len(rows):
        rows = world.shards.offsets[client] + torch.arange(int(world.shards.train[client]))
    rows = rows[world.shards.y[rows].flatten() != target][:IMAGES]  # on the others, success would not show
    title = translate("With the backdoor's trigger for “{label}”", label=world.data.labels[target])
    section = {"key": "trigger", "title": title}
    if not len(rows):
        return section | {"note": translate("Its samples have that label already.")}
    clean, targets = load(world, rows)
    triggered, _ = attack.trigger_example(torch.stack(clean)) or example
    predictions = [*_predicted(*trained, client, triggered, rows)] if trained else None
    changed = (triggered != torch.stack(clean)).any(0)
    return section | displayed(world, [*triggered], targets, predictions, changed)


def _predicted(plan: Plan, state: RunState, client: int, x: Tensor, rows: Tensor) -> Tensor:
    """The client's predictions for `x`, which are altered inputs of the samples `rows`."""
    world = plan.world
    reader, models = plan.predictors(state, torch.tensor([client]))
    offsets = plan.logit_offsets(state)
    if offsets is not None:
        offsets = offsets[plan.evaluation_clients == client][0, world.shards.group[rows]]
    with world.seeded("evaluation", state.round, 0):
        outputs = reader.read(models[0], torch.cat([x] * world.min_batch))[: len(x)]
    return Scores([], world.data).per_sample(outputs, world.shards.y[rows], offsets)[1]
