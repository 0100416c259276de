"""The settings that a branch had in each round, and its parent's later rounds."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from textwrap import shorten
from typing import Any

from ...core.events import Branched, Event
from ...core.language import translate, translate_label
from ...core.spec.part import Part
from ...experiments.experiment import Experiment
from ...experiments.labels import part_label, path_label
from ...experiments.labels.setting_texts import setting_text
from ...experiments.paths import differences, shown_at
from ...experiments.supplied import is_supplied
from ...stored.migration import migrated_path
from . import event_log
from .run_folder import PARENT, RunFolder

LONGEST = 48   # characters of a marker's label


def branchings(events: Iterable[Event]) -> list[Branched]:
    """The points at which a run was branched, in order; empty for a run that is not a branch."""
    return [event for event in events if isinstance(event, Branched)]


def experiment_in(round: int, latest: Experiment, events: Iterable[Event]) -> Experiment:
    """The settings with which a round is trained, in a run whose last settings are `latest`."""
    later = next((event for event in branchings(events) if event.round >= round), None)
    if later is None:
        return latest
    earlier = Experiment.from_json(later.before, custom_parts=())
    # Equal parts are taken from `latest`, where they hold the user's objects.
    return earlier.model_copy(update={slot: part for slot, part in latest if part == getattr(earlier, slot)})


def changes_between(old: Experiment, new: Experiment) -> dict[str, str]:
    """What differs, apart from the name: the new value as short text, by dotted path."""
    found: dict[str, str] = {}
    for slot, now in new:
        was = getattr(old, slot)
        whole = is_supplied(now) and getattr(was, "sha256", None) != getattr(now, "sha256", None)
        found |= {slot: now} if whole else dict(differences(was, now, slot))
    return {path: _text(shown_at(new, path, value)) for path, value in found.items() if path != "name"}


def _text(value: Any) -> str:
    if isinstance(value, tuple):
        return ", ".join(map(_text, value)) or "none"
    if isinstance(value, Part):
        return part_label(value)
    return "none" if value is None else str(value)


def marker(point: Branched, e: Experiment) -> str:
    """A short label for the changes of a branch, in the words of the lab's menus."""
    changes = {migrated_path(path): new for path, new in point.changes.items()}
    said = [f"{translate_label(path_label(e, path))}: {translate_label(new)}" for path, new in changes.items()]
    included = dict(e.schedule).get("clients")
    if changes.get("schedule.clients") == _text(included):   # unless a later branch has changed them again
        said[[*changes].index("schedule.clients")] = setting_text("schedule.clients", "", included, e.stated_clients)
    return shorten(", ".join(said) or translate("no change"), LONGEST, placeholder="…")


def described(events: Iterable[Event]) -> str:
    """All changes in one line, such as "aggregate = Median after round 15"; empty if the settings never changed."""
    return "; ".join(f"{event.label} after round {event.round}" for event in branchings(events) if event.changes)


def with_branches(name: str, events: Iterable[Event]) -> str:
    """A run's name, which follows from its last settings, and for a branch the rounds after which they changed."""
    rounds = [str(event.round) for event in branchings(events)]
    return translate("{name} (branch at {rounds})", name=name, rounds=", ".join(rounds)) if rounds else name


def parent_events(folder: RunFolder, events: Sequence[Event]) -> list[Event]:
    """The parent's events, from the branch's own folder. Empty for other runs, and if the copy is lost or damaged."""
    if not (points := branchings(events)):
        return []
    try:
        return [*events[:events.index(points[-1])], *event_log.parse((folder.path / PARENT).read_bytes())]
    except (OSError, ValueError):
        return []
