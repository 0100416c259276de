"""What a run has told its user. Every report reads this, and none filters the events itself."""

from __future__ import annotations

import re
from collections.abc import Iterable

from ..core.events import Event, Warned
from ..core.notes import PrivacyNote
from ..parts.privatise.clipping import OUTSIDE

# Runs of earlier versions record only the text of a note, so these are recognised by how they begin.
FORMER_NOTES = (OUTSIDE, "the noise on the averaged update is", "the noise in each update is", "epsilon applies to")
# Events do not say which setting they concern, but a warning names its path.
PRIVACY_SETTINGS = ("privatise.", "local.delta", "local.epsilon", "local.noise_multiplier", "local.shared_by")
# The advice of a warning that does not record it separately, as none of an earlier version does.
ADVICE = re.compile(r"; (add|choose|give|lower|pass|raise|remove|sample|set|try|use) .*", re.DOTALL)


class Notices:
    """The warnings and notes among some events. Each text counts once, with the first round in which it was given.

    Example:
        >>> notices = Notices([Warned(0, OUTSIDE), Warned(1, "no client is malicious"), Warned(2, OUTSIDE)])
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
        return [each.text for each in self.all if is_note(each)]

    @property
    def privacy_notes(self) -> list[str]:
        """Those on the size of the noise, and on what epsilon covers."""
        return [
            each.text for each in self.all if each.note == PrivacyNote.subject or each.text.startswith(FORMER_NOTES)
        ]

    @property
    def warnings(self) -> list[Warned]:
        """Everything but the notes."""
        return [each for each in self.all if not is_note(each)]

    @property
    def privacy_warnings(self) -> list[str]:
        """The warnings about a privacy setting, apart from the caveats that a guarantee states itself."""
        return [
            each.text
            for each in self.warnings
            if not each.caveat and any(path in each.problem.text for path in PRIVACY_SETTINGS)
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
        first: dict[str, str] = {}
        for each in relevant:
            finding = ADVICE.sub("", each.problem.text).rstrip(".")
            first.setdefault(topic(finding), finding)
        return list(first.values())


def topic(warning: str) -> str:
    """A warning without its numbers, in which rounds and seeds may differ."""
    return re.sub(r"\d+([.,] ?\d+)*", "", warning)


def is_note(notice: Warned) -> bool:
    """Whether a notice needs no action."""
    return bool(notice.note) or notice.text.startswith(FORMER_NOTES)
