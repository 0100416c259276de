"""Tries a control's values exactly as the first screen would set them, but on a copy of its state."""

from __future__ import annotations

import copy
import threading
from typing import Any, cast

from ....core.errors import BadInput
from ....experiments.experiment import Experiment
from ...form.form import Form
from ...form.main_choices import MainChoices
from ...form.main_controls import controls


class _DraftForm:
    """A form without controls."""

    task_field = None
    submit = Form.submit
    choose_method = Form.choose_method

    def __init__(self, form: Form) -> None:
        self.before = form.before
        self.host = copy.copy(form.host)
        self.host.waiting = {}
        self.host.accept = lambda: None
        self.host.locked = False
        self.host.mutex = threading.RLock()


class DraftChoices(MainChoices):
    """The choices that have been made so far. Later ones in the lab do not change it."""

    def __init__(self, choices: MainChoices) -> None:
        super().__init__(cast(Form, _DraftForm(choices.form)))
        self.clients = choices.clients
        self._brought = dict(choices._brought)
        self.checks._followed = dict(choices.checks._followed)

    def outcome(self, key: str, value: Any) -> Experiment:
        """The experiment after setting a control. Raises BadInput if it could not start."""
        trial = DraftChoices(self)
        trial.set(key, value)
        reasons = [reason for _, reason in trial.host.waiting.values()] or trial.checks.verdict.problems
        if reasons:
            raise BadInput(str(reasons[0]))
        own, new = self.host.experiment, trial.host.experiment
        is_chosen_already = key in _entries(own) and _entries(own) == _entries(new)
        return own if is_chosen_already else new  # choosing it again would reset the values that the screen shows


def _entries(e: Experiment) -> dict[str, Any]:
    return {key: control.value for key, control in controls(e, None).items() if control.kind == "menu"}
