"""A run as the history of a lab holds it."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from ...core.events import Branched, Event, RoundEnded, Started
from ...core.user_code.user_objects import edited_parts
from ...experiments.experiment import Experiment
from ...runs.run import Run
from ...runs.store.lineage import branchings
from .phase import AT_WORK, Phase
from .runner import Runner
from .settings.derivation import Choices


@dataclass(eq=False)
class RunEntry:
    """A run that is in progress or has ended.

    Attributes:
        place: Orders and identifies it in the history.
        choices: Those with which the user started it; None for a baseline or a stored run.
        label: Its name until the user gives it a title.
        stem: The label without the number of a repetition; "" if the label came from the run's folder.
        style: Its colour, and its dash pattern while another run is selected.
        baseline: The run that was trained for it to be compared with, or its parent.
    """

    runner: Runner
    place: int
    choices: Choices | None = None
    label: str = ""
    stem: str = ""
    title: str = ""
    style: int = 0
    baseline: RunEntry | None = None

    @property
    def name(self) -> str:
        return self.title or self.label

    @property
    def experiment(self) -> Experiment:
        return self.runner.experiment

    @property
    def events(self) -> list[Event]:
        """They only grow. If the run is read again, this is another list."""
        return self.runner.events

    @property
    def path(self) -> Path | None:
        return self.runner.path

    @property
    def run(self) -> Run | None:
        """Its record, once it has ended."""
        return None if self.runner.phase in AT_WORK else self.runner.run

    @property
    def last_round(self) -> int:
        return next((event.round for event in reversed(self.events) if isinstance(event, RoundEnded)), 0)

    @property
    def is_finished(self) -> bool:
        return self.runner.phase is Phase.DONE

    @property
    def branch_points(self) -> list[Branched]:
        """Where its settings changed."""
        return branchings(self.events)

    def edited_code(self, e: Experiment) -> list[str]:
        """The names of the user's classes and objects in an experiment that have changed since this run started."""
        recorded = next((event.settings for event in self.events if isinstance(event, Started)), {})
        return edited_parts(e, recorded)
