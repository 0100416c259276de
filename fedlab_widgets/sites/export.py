"""A site's model as the folder that `run.save_model` writes."""

from __future__ import annotations

import shutil
from functools import partial
from pathlib import Path
from typing import Any

from ..core.types import RunState
from ..core.user_code.user_objects import runs_user_code
from ..engine.metrics.scoring import positive_classes
from ..engine.plan import Plan
from ..engine.privacy.published import privacy_facts
from ..readers.tables.declared_schema import SiteTable
from ..runs.export.final_model import FinalModel
from ..runs.export.save_model import write_model
from ..runs.export.undeclared import refuse_undeclared
from ..runs.privacy.privacy_guarantees import privacy_guarantees
from .messages import experiment_id, task_of


def export(plan: Plan, state: RunState, table: SiteTable, folder: Path) -> None:
    """Write the model that the one site in `plan.panel` was evaluated with. It replaces that of an earlier round."""
    e, task, data = plan.experiment, task_of(plan.experiment), plan.world.data
    (world, rows), offsets = plan.predictors(state, plan.panel), plan.logit_offsets(state)
    model = FinalModel(
        world.module(rows[0], share_frozen=False), task, data.kind, [*task.labels], [*data.groups], [*data.x.shape[1:]],
        partial(task.prediction, data=data), table.stored(task.scales), None if offsets is None else offsets[0].clone(),
        f"personalised model of {task.clients[int(plan.panel)]}" if e.own_models else "global model", state.round,
        runs_user_code(e.net), e.own_models)
    refuse_undeclared(model, e)
    facts: dict[str, Any] = {"experiment": experiment_id(e)}
    if positives := positive_classes(task, data):
        facts["positive_class"] = positives
    for planned in privacy_guarantees(e):   # of all rounds, so it also bounds an earlier round's
        facts["privacy"] = privacy_facts(planned, e, model.fitted_locally)
    draft = folder.with_name(".draft")
    shutil.rmtree(draft, ignore_errors=True)
    write_model(model, draft, facts)
    shutil.copytree(draft, folder, dirs_exist_ok=True)   # the operator may have put files of their own there
    shutil.rmtree(draft)
