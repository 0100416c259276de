"""What a run has told its user. Every report reads this, and none filters the events itself."""

from __future__ import annotations

from collections.abc import Hashable, Iterable

from ..core.events import Event, Warned
from ..core.notes import PrivacyNote
from ..core.spec.problem import Problem

PRIVACY_SETTINGS = ("privatise.", "local.delta", "local.epsilon", "local.noise_multiplier", "local.shared_by")


class Notices:
    """The warnings and notes among some events. Each text counts once, with the first round in which it was given.

    Example:
        >>> note = Warned(0, "the thresholds maximise accuracy", note="results")
        >>> notices = Notices([note, Warned(1, "no client is malicious"), note])
        >>> len(notices.notes), notices.findings()
        (1, ['no client is malicious'])
    """

    def __init__(self, events: Iterable[Event]) -> None:
        first: dict[str, Warned] = {}
        for event in events:
            if isinstance(event, Warned):
                first.setdefault(event.text, event)
        self.all = list(first.values())

    @property
    def notes(self) -> list[str]:
        """The facts that need no action."""
        return [each.text for each in self.all if each.note]

    @property
    def privacy_notes(self) -> list[str]:
        """Those on the size of the noise, and on what epsilon covers."""
        return [each.text for each in self.all if each.note == PrivacyNote.subject]

    @property
    def warnings(self) -> list[Warned]:
        """Everything but the notes."""
        return [each for each in self.all if not each.note]

    @property
    def privacy_warnings(self) -> list[str]:
        """The warnings about a privacy setting, apart from the caveats that a guarantee states itself."""
        return [
            each.text
            for each in self.warnings
            if not each.caveat and any(path.startswith(PRIVACY_SETTINGS) for path in each.paths)
        ]

    @property
    def marks(self) -> list[str]:
        """The clauses that mark a run in a comparison, such as "ignores the optimiser"; one for each topic."""
        return list({each.topic: each.mark for each in self.all if each.mark}.values())

    def findings(self, mark: str = "") -> list[str]:
        """What the warnings with this mark have found, without their advice; one for each topic.

        A guarantee states its caveats itself, and a smaller chunk of clients changes no result.
        """
        relevant = (each for each in self.warnings if each.mark == mark and not (each.caveat or each.chunk))
        first: dict[Hashable, str] = {}
        for each in relevant:
            first.setdefault(topic(each.problem), each.problem.text.rstrip("."))
        return list(first.values())


def topic(warning: str) -> Hashable:
    """What a warning shares with its repetitions, whose figures may differ: its fix and settings, if it has a fix.

    >>> topic(Problem("2 clients are empty", "use fewer")) == topic(Problem("3 clients are empty", "use fewer"))
    True
    """
    problem = Problem.of(warning)
    return (problem.paths, problem.fix) if problem.fix else warning
