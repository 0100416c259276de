"""The events of a run that belong to no single round: its start, its standing warnings and its divergence."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ...core.events import Event, Shown, Started, Warned
from ...core.notes import Note
from ...core.types import View
from ..metrics.evaluation import started
from ..privacy.planned_caveats import planned_caveats
from .federation_record import federation_record

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from ..driver import Driver


class RunEvents:
    """Words the start of a run, and keeps its warnings from repeating.

    Args:
        driver: The run's driver, before its first round.
        settings: The settings to record in `Started`.
        known: The events that were recorded before the driver took over.

    Attributes:
        start: The run's first event.
    """

    def __init__(self, driver: Driver, settings: dict[str, Any], known: Sequence[Event]) -> None:
        self._driver = driver
        self._topics = {
            event.topic for event in known if isinstance(event, Warned) and event.round <= driver.state.round
        }
        with driver.seeded("start"):
            start = started(driver.plan, driver.state, settings)
            self.start: Started = replace(start, federation=federation_record(driver.plan))

    def initial_warnings(self) -> Iterator[Event]:
        """The plan's notes."""
        plan = self._driver.plan
        kinds = {text: kind for kind, text in planned_caveats(plan.experiment)}
        for text in plan.notes:
            subject = text.subject if isinstance(text, Note) else ""
            yield Warned(0, text, caveat=kinds.get(text, ""), note=subject)

    def fallback(self) -> Iterator[Event]:
        """A warning and the new settings, if the latest round has left an optimised path.

        Ask after the round: if plain PyTorch raises too, the path was not the cause.
        """
        driver = self._driver
        reason = driver.fallback_reason
        if reason and driver.state.round == driver.first_round:
            yield Warned(driver.state.round, f"{reason}; the run continues in plain PyTorch, which may be slower")
            settings = self.start.settings | driver.executor.describe() | {"why": reason}
            yield replace(self.start, settings=settings)

    def latest_round(self) -> list[Event]:
        """The events of the driver's latest round, without warnings on a topic that the run has had."""
        events = []
        for event in self._driver.events():
            topic = event.topic if isinstance(event, Warned) else ""
            if not (topic and topic in self._topics):
                self._topics.add(topic)
                events.append(event)
        return events


def with_views(events: list[Event], number: int, views: dict[str, View]) -> list[Event]:
    """The events of round `number` with further views. A resumed run expects one `Shown` per round."""
    if not views:
        return events
    shown = next((event.views for event in events if isinstance(event, Shown)), {})
    added = {name: view.plain() for name, view in views.items()}
    others = [event for event in events if not isinstance(event, Shown)]
    return [Shown(number, shown | added), *others]


def divergence_message(experiment: Experiment, number: int) -> str:
    """What to tell the user if the weights are no longer finite after round `number`."""
    settings = dict(experiment.local)
    if "lr" in settings or not experiment.local.needs_plain:
        fix = f"Reduce local.lr (currently {settings.get('lr', 'not set')})"
    else:
        fix = "Reduce the learning rate in your training function, or clip its gradients"
    if "clip" in settings and settings["clip"] is None:
        fix += " or enable gradient clipping with local.clip"
    return (
        f"Training diverged in round {number}: the model contains NaN or infinite values. {fix}. "
        "Earlier rounds have been saved"
    )
