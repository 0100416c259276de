"""What group thresholds of each scope would do to a trained model."""

from __future__ import annotations

import math
import warnings
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.scores import Scores
from ...core.errors import BadInput
from ...core.evaluation.blocks import Batch
from ...core.round_state import Round
from ...core.spec.problem import collected, refuse
from ...core.threads import one_thread
from ...core.types import RunState
from ...core.user_code.cpu_only import cpu_only
from ...disparity.criteria import criterion_key
from ...disparity.gap_metrics import GapMetric, selection_rates
from ...engine.metrics.evaluation import predict_alike
from ...engine.metrics.held_out import held_out_batches
from ...engine.plan import Plan, plan_for_reading
from ...engine.privacy.release_checks import release_problems
from ...experiments.experiment import Experiment
from ...parts.fairness.base import Fairness
from ...parts.fairness.fair_thresholds import FairThresholds
from ...parts.fairness.group_losses import good_label
from ...parts.fairness.post_processing import final_reply
from ...parts.fairness.releases import releases_of
from ...parts.fairness.threshold_objective import Objective
from ...parts.privacy_conflicts import privacy_conflicts
from ..store.stored_run import StoredRun
from ..store.trained_model import restored

if TYPE_CHECKING:
    import pandas as pd

SCOPES = ("global", "local", "both")
WITHOUT_SELECTION = {"evaluate.patience": None, "evaluate.target": None, "evaluate.keep_best": False}


def with_scope(e: Experiment, scope: str, gap: str) -> tuple[Fairness, ...]:
    """The experiment's mitigations with default thresholds of this scope in the place of its own, or with "none"."""
    others = tuple(part for part in e.fairness if not part.post_processes)
    return others if scope == "none" else (*others, FairThresholds.model_validate({"scope": scope, "gap": gap}))


def threshold_choices(run: StoredRun, gap: str, objects: Mapping[str, Any]) -> pd.DataFrame:
    """Compare the scopes of thresholds on the model that a run reports; see `Run.threshold_choices`.

    Args:
        run: The run.
        gap: The fairness criterion.
        objects: The user's own objects by slot, such as `net`. It may be empty.
    """
    run._supply(objects)
    with cpu_only(run.events):
        checkpoint = run._checkpoint(best=run.selected_round is not None)
        table = _table(run, gap, checkpoint)
    for text in table.attrs["warnings"]:
        warnings.warn(text, stacklevel=3)
    return table


def _table(run: StoredRun, gap: str, checkpoint: str) -> pd.DataFrame:
    """The result of `threshold_choices` for the model in the file `checkpoint`. Call it inside `cpu_only`."""
    import pandas as pd  # slow to import, and the lab needs this module after every run

    e, gap = run.experiment, criterion_key(gap)
    if e.task.at_sites:
        raise BadInput("the samples of this run stay at the sites; compare the thresholds in a simulation")
    with one_thread(), torch.no_grad():
        plan, state = restored(run._folder, e, checkpoint)
        offsets: dict[str, Tensor | None] = {"none": None}
        refusals, notes = [], {}
        scopes = SCOPES[:1] if e.distribute.pools else SCOPES  # pooled samples have only one client
        for scope in scopes:
            try:
                offsets[scope], notes[scope] = _offsets(plan, state, scope, gap)
            except BadInput as refusal:
                refusals.append(refusal)
        if len(refusals) == len(scopes):
            raise refusals[0]
        batches = [*held_out_batches(plan, state, "validation", plan.scored_clients, predict_alike(plan, None))]
        if not batches:
            raise BadInput("local gaps need the clients' validation samples; create the task with validation=0.2")
        counts = {scope: _counts(plan, batches, each) for scope, each in offsets.items()}
    rows = {scope: _results(plan, table, gap) for scope, table in counts.items()}
    frame = pd.DataFrame(rows).T.rename_axis("thresholds")
    frame.attrs["samples"] = int(counts["none"].sum())
    frame.attrs["warnings"] = [*dict.fromkeys(filter(None, notes.values()))]
    return frame


def _offsets(plan: Plan, state: RunState, scope: str, gap: str) -> tuple[Tensor, str]:
    """The thresholds [K, groups, ...] that a run would choose for this model, and its warning."""
    e = plan.experiment.changed(fairness=with_scope(plan.experiment, scope, gap), **WITHOUT_SELECTION)
    mitigated = plan_for_reading(e, replace(plan.world, fairness=e.fairness, releases=releases_of(e)))
    # Only the thresholds are new, so only they are checked.
    refuse(collected([("fairness", partial(e.fairness[-1].problems_with_data, mitigated))]))
    refuse(release_problems(mitigated))
    refuse(problem for problem in privacy_conflicts(e) if "fairness" in problem.paths)
    transfers = Round(mitigated, state, plan.cohort_of(state, plan.panel)).transfers
    reply = final_reply(e.fairness[-1], mitigated, state, transfers)
    offsets = reply.told.reshape(len(reply.told), len(plan.world.data.groups), -1)
    return offsets.expand(len(plan.evaluation_clients), -1, -1), reply.warning


def _counts(plan: Plan, batches: list[tuple[int, Batch]], offsets: Tensor | None) -> np.ndarray:
    """By client, group, label and prediction."""
    data = plan.world.data
    counts = np.zeros((len(plan.evaluation_clients), len(data.groups), 2, 2), dtype=np.int64)
    for place, batch in batches:
        added = None if offsets is None else offsets[place, batch.group]
        targets, predictions, _ = Scores([], data).per_sample(batch.outputs, batch.y, added)
        np.add.at(counts[place], (batch.group.numpy(), targets.long().numpy(), predictions.numpy()), 1)
    return counts


def _results(plan: Plan, counts: np.ndarray, gap: str) -> dict[str, float]:
    confusion = counts.sum((0, 1))
    found = {"accuracy": confusion.trace() / confusion.sum()}
    objective = Objective.of(plan.world)
    if objective and objective.metric:
        found[objective.metric.name] = Scores.of_confusion(objective.metric, plan.world.data, confusion)
    groups, favourable = plan.world.data.groups, good_label(plan.world)
    found["global_gap"] = float(GapMetric(gap).values(selection_rates(counts.sum(0), favourable), groups))
    local = GapMetric(gap).values(selection_rates(counts, favourable), groups)
    weights = counts.sum((1, 2, 3)) * np.isfinite(local)
    found["local_gap"] = np.nansum(local * weights) / weights.sum() if weights.any() else math.nan
    return found
