"""The table of `Run.groups`."""

from __future__ import annotations

import json

import numpy as np
import pandas as pd
from pydantic import TypeAdapter, ValidationError

from ...core.errors import BadInput
from ...core.events import Evaluated, Started
from ...core.spec.part import slot
from ...disparity.criteria import NEGATIVES, POSITIVES
from ...disparity.gap_metrics import selection_rates
from ...disparity.group_gaps import group_rates
from ...parts.task.base import Task
from ..store.run_folder import SPEC
from ..store.stored_run import StoredRun
from .predictions import favourable_of, group_counts, last_of_groups

COLUMNS = {"": "selection_rate", POSITIVES: "tpr", NEGATIVES: "fpr"}


def group_table(run: StoredRun) -> pd.DataFrame:
    """The primary metric of each group, followed by whatever the recorded counts give."""
    last = last_of_groups(run._table_events) or Evaluated(0, {})
    primary = last.by_group or {}
    columns = {run.metric: pd.Series(primary, dtype=float)}
    groups = [*primary]
    heading = f"({last.gap_source})" if last.gap_source else None  # a longer one would make pandas hide columns

    counts = group_counts(last)
    if counts is not None:
        start = next(event for event in run.events if isinstance(event, Started))
        groups = groups or start.groups
        positive = _favourable_label(run, start)
        rates = _rates(counts, start.groups, positive)
        if positive is not None:  # it need not be the positive class of recall and precision
            heading = " ".join(filter(None, (f"rates of {start.labels[positive]}", heading)))
        for name in rates:
            if name != run.metric or not primary:  # a user's metric may have the name of a rate
                columns[name] = rates[name]
    elif primary and last.group_sizes:
        columns["samples"] = pd.Series(last.group_sizes, index=groups)
    return pd.DataFrame(columns, index=pd.Index(groups, name="group")).rename_axis(columns=heading)


def _rates(total: np.ndarray, groups: list[str], positive: int | None) -> pd.DataFrame:
    """The rates of counts [group, label, prediction]. A rate among no samples is NaN."""
    table = pd.DataFrame(index=groups)
    table["accuracy"] = [each.rate for each in group_rates(total, groups, None)]
    table["samples"] = total.sum((1, 2))
    if positive is None:
        return table

    table["base_rate"] = total[:, positive].sum(1) / table["samples"]
    return table.assign(**{COLUMNS[among]: rates for among, rates in selection_rates(total, positive).items()})


def _favourable_label(run: StoredRun, start: Started) -> int | None:
    """The positive label of the rates, which the gaps in the history use too."""
    # Only the task is read, because this process may lack the user's other parts.
    fields = json.loads((run.path / SPEC).read_bytes())["task"]
    try:
        task = TypeAdapter(slot(Task)).validate_python(fields)
        return favourable_of(task, start.groups)
    except (BadInput, ValidationError):  # it lacks the task's class or data too
        return fields.get("favourable")
