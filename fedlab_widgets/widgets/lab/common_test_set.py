"""How well each client's final model does on everyone's data, which is the common test set."""

from __future__ import annotations

import math

import torch

from ...core.errors import BadInput
from ...core.language import translate
from ...core.threads import one_thread
from ...core.types import RunState
from ...core.user_code.cpu_only import cpu_only
from ...core.user_code.user_objects import implements
from ...engine.metrics.evaluation import predict_alike
from ...engine.metrics.scoring import Samples, recorded_metrics, score
from ...engine.plan import Plan
from ...runs.comparison.record import Record
from ...runs.run import Run
from ...runs.store.run_folder import BEST, SNAPSHOT, RunFolder
from ...runs.store.trained_model import restored


def reported_state(run: Run) -> tuple[Plan, RunState]:
    """A run's plan, and the state of its reported round. Raises BadInput if the model has been edited since."""
    try:
        run._supply({})
    except BadInput:
        raise BadInput(translate("The model's code or files have changed since this run was trained.")) from None
    return restored(RunFolder(run.path), run.experiment, BEST if run.selected_round else SNAPSHOT)


def scores_on_test_set(run: Run, only: int | None = None) -> dict[int, float]:
    """Score the reported models of a finished run. A run records only their mean.

    Args:
        run: The run, whose checkpoint is read.
        only: The one client to score. By default, all evaluation clients are scored.

    Returns:
        The primary metric by client ID, where it is defined. It is empty without a common test set.
    """
    experiment = run.experiment
    record = Record.of(run)
    if not record.start.test_rows or implements(experiment.task, "evaluate_models"):
        return {}

    with one_thread(), cpu_only(run.events), torch.no_grad():
        plan, state = reported_state(run)
        offsets = plan.logit_offsets(state)
        has_one_model = predict_alike(plan, offsets)
        metric = recorded_metrics(plan.world)[0]
        samples = Samples.test_set(plan.world)

        scores = {}
        for place, client in enumerate(plan.evaluation_clients.tolist()):
            if only not in (None, client):
                continue
            if has_one_model:
                scores[client] = record.value(record.metric.name, record.reported_round)
                continue
            own = slice(place, place + 1)
            world, model = plan.predictors(state, plan.panel[own])
            own_offsets = None if offsets is None else offsets[own]
            scored = score(world, model, samples, [metric], state.round, confusion=False, added=own_offsets)
            scores[client] = float(scored.values[metric.name][0])
    return {client: value for client, value in scores.items() if math.isfinite(value)}
