"""What a value that was typed or picked on the first screen means as a choice."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

from ....core.errors import BadInput
from ....core.language import numerals, translate
from ....core.spec.auto import AUTO
from ....experiments.experiment import Experiment
from ....experiments.privacy_choice import are_few
from .choices import Choice
from .client_roles import client_count
from .lesson_controls import value_of
from .main_controls import CONTROLS, controls, target_epsilon
from .menu_entries import entry_of
from .privacy_questions import ANSWERS, answers_of, entry_for

Privacy = tuple[str, float | None]  # the Privacy menu's entry, and epsilon


def choice_for(e: Experiment, key: str, value: Any) -> Choice:
    """The choice for a control other than Privacy and ε. Raises BadInput for an invalid number."""
    if key not in CONTROLS:
        return Choice(key, value_of(e, key, value), is_edit=True)
    control = controls(e, None)[key]
    if control.kind == "menu":
        return Choice(key, value)
    if key == "epochs" and value in (None, "", AUTO):
        return Choice(control.path, AUTO, is_edit=True)
    number = _parsed(key, value)
    if key == "participation" or key == "malicious" and number:
        return Choice(key, _share(key, number))
    if key in ("clients", "malicious"):
        return Choice(key, number)
    return Choice(control.path, number, is_edit=True)


def privacy_choice(
    e: Experiment, key: str, value: Any, waiting: Privacy | None, runs: Callable[[Choice], bool]
) -> Choice:
    """The choice for the Privacy menu or for ε, which keeps the other of the two.

    Args:
        e: The experiment.
        key: "privatise" or "epsilon".
        value: The entry or the number.
        waiting: The earlier choice, if it conflicts with another.
        runs: Whether the experiment can run with a choice.
    """
    entry, epsilon = waiting or (controls(e, None)["privatise"].value, target_epsilon(e))
    if key == "privatise":
        return Choice(key, (value, epsilon))
    epsilon = _parsed(key, value)
    if not 0 < epsilon < math.inf:
        raise BadInput(translate("ε must be a positive number, not {value}.", value=f"{epsilon:g}"))
    if waiting or entry not in ("", "secure_aggregation"):
        return Choice("privatise", (entry, epsilon))
    # Typing ε turns on DP-SGD for few clients and else central DP, unless only the other runs.
    entries = ("private_sgd",) if are_few(client_count(e)) else ("central_dp", "private_sgd")
    choices = (Choice("privatise", (entry, epsilon)) for entry in entries)
    return next(filter(runs, choices), Choice("privatise", ("central_dp", epsilon)))


def answer_choice(e: Experiment, key: str, answer: Any) -> Choice:
    """The mechanism for an answer in the menu Protect or Trust, which keeps the other answer and ε."""
    if not isinstance(answer, str) or answer not in ANSWERS[key]:
        raise BadInput(f"{key} = {answer!r:.40} is unknown; use one of {', '.join(map(repr, ANSWERS[key]))}")
    protected, trusted = answers_of(e) or ("", "")
    if key == "protect":
        protected = answer
        trusted = trusted or ("secure_aggregation" if e.encode.sums else "")
    else:
        protected, trusted = protected or ("sample" if are_few(client_count(e)) else "client"), answer
    return Choice("privatise", (entry_for(protected, trusted), target_epsilon(e)))


def epsilon_of(privacy: Privacy) -> float | None:
    """The ε that a choice of privacy would have: its own, or the default of its mechanism."""
    entry, epsilon = privacy
    cls = entry_of("privatise", entry)
    field = cls.model_fields.get("epsilon") if isinstance(cls, type) else None
    return epsilon or (field.default if field and not field.is_required() else None)


def _parsed(key: str, value: Any) -> float:
    try:
        number = float(value)
    except (TypeError, ValueError):
        raise BadInput(translate("{setting} must be a number.", setting=translate(CONTROLS[key][0]))) from None
    return int(number) if number.is_integer() and key != "epsilon" else number


def _share(key: str, percent: float) -> float:
    if not 0 < percent <= 100:
        raise BadInput(
            translate(
                "{setting} must be above 0% and at most 100%, not {value}%.",
                setting=translate(CONTROLS[key][0]),
                value=numerals(f"{percent:g}"),
            )
        )
    return percent / 100
