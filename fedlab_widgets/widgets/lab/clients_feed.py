"""Keeps a table of clients on the subject of a lab's state."""

from __future__ import annotations

from functools import partial
from typing import Any

from ...core.language import speaking
from ...experiments.experiment import Experiment
from ...runs.report.primary_metric import PrimaryMetric
from ..state.lab_state import LabState
from ..state.settings.first_screen import change_clients
from ..state.settings.menu_words import in_menu_words
from ..state.settings.partition_preview import preview_of
from .client_table import ClientTable


def client_table_of(state: LabState) -> ClientTable:
    """A table that follows the state, and changes its settings."""
    table = ClientTable(partial(_change, state))
    follow = partial(_show, state, table)
    state.is_shown = True
    state.observe(follow, ["subject", "run"])
    state.settings.observe(follow, "is_locked")
    follow()
    return table


def _change(state: LabState, changes: dict[str, Any]) -> str:
    with state.changing():
        return in_menu_words(change_clients(state.settings, changes), state.settings.experiment)


def _show(state: LabState, table: ClientTable, _: object = None) -> None:
    """The selected run's results stay while the settings have the same clients."""
    with state.mutex, speaking(state.language):
        e, run = state.subject.experiment, state.run
        preview, problem = preview_of(e)
        if preview is None:
            table.refuse(in_menu_words(problem, e))
            return
        values, metric = None, PrimaryMetric.of(run.events if run else ())
        if run and run.rows and not preview.by_columns and _clients_of(run.experiment) == _clients_of(e):
            known = run.clients.get(metric.name)  # NaN for those that were not evaluated
            values = None if known is None else known.reindex(range(len(preview.sizes))).tolist()
        table.show(e, preview, values, locked=state.settings.is_locked, metric=metric)


def _clients_of(e: Experiment) -> tuple[object, ...]:
    """What decides who the clients are."""
    return e.task, e.partition, e.seed
