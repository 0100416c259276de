"""A resumed run computes the rounds after its checkpoint again. Here they are matched with the recorded ones."""

from __future__ import annotations

import platform
from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import TYPE_CHECKING, Any, NamedTuple

from ...core.events import Checkpointed, Evaluated, Event, Failed, RoundEnded, Started, Stopped, Warned
from ...core.notes import Note
from ...core.text import listed
from ...core.user_code.user_objects import edited_parts
from ...engine.completed import Completed
from .placement import Settings, last_settings, moved

if TYPE_CHECKING:
    from ...engine.execution.executors import Executor
    from ...engine.plan import Plan

NOT_REPEATED = (
    "the recomputed round differs from the recorded one, as is usual on a GPU without deterministic=True; "
    "the recorded results are kept, and training continues from the recomputed model"
)
OTHER_SITES = (
    "the round was repeated with other replies from the sites; the recorded results are kept, and training "
    "continues from the recomputed model"
)


class Mismatch(RuntimeError):
    """A round that was recomputed on the CPU differs from the recorded one."""


class Repeat(NamedTuple):
    """An event that is recorded already, and the warning to record if it came out differently."""

    event: Event
    warning: Warned | None = None


class Replay:
    """The recorded events of a run that continues.

    A recomputed event must equal the recorded one if the same version, code and arithmetic made both. Otherwise the
    recorded one is kept without a check.

    Args:
        known: The recorded events.
        settings: The settings that the run continues with.
        plan: The plan that it continues with.
        executor: The executor that it continues with.
    """

    def __init__(self, known: Sequence[Event], settings: Settings, plan: Plan, executor: Executor) -> None:
        self._known = known
        self._settings = settings
        self._experiment = plan.experiment
        boundary = _first_comparable(known, settings)
        self._earlier = known[:boundary]
        self._unchecked = _by_key(self._earlier)
        self._checked = _by_key(known[boundary:])

        on_gpu = plan.world.device.type != "cpu" or bool(settings.get("num_gpus"))
        self._may_differ = on_gpu or plan.world.has_secret_noise
        self._warning = NOT_REPEATED if on_gpu else OTHER_SITES if executor.remote else ""

    def notes(self, checkpoint_round: int) -> Iterator[str]:
        """What the user should know about continuing after `checkpoint_round` under the present settings."""
        yield from self._version_notes()
        yield from self._arithmetic_notes(checkpoint_round)
        yield from self._code_notes(checkpoint_round)

    def repeat_of(self, event: Event) -> Repeat | None:
        """Match a computed event with the recorded ones, and return None if it is new.

        Raises:
            Mismatch: If it differs from the recorded one, although the run is reproducible.
        """
        if recorded := _find(event, self._unchecked):
            return Repeat(recorded)
        recorded = _find(event, self._checked)
        if recorded is None:
            return None
        try:
            _check_equal(event, recorded.fixed())
        except Mismatch:
            if not self._may_differ:
                raise
            warning = Warned(_round_of(event), self._warning) if self._warning else None
            self._warning = ""  # once is enough
            return Repeat(recorded, warning)
        return Repeat(event)

    def _version_notes(self) -> Iterator[str]:
        starts = (event for event in self._earlier if isinstance(event, Started))
        versions = [start.settings.get("fedlab_widgets", "0.1.0") for start in starts]
        first, *later = (version for version, _ in groupby([*versions, self._settings["fedlab_widgets"]]))
        if later:
            yield (
                f"version {first} of FedLab Widgets began this run, and version {', then '.join(later)} resumed it: "
                "the last digits of recomputed rounds may differ"
            )

    def _arithmetic_notes(self, checkpoint_round: int) -> Iterator[str]:
        changes = moved(last_settings(self._known), self._settings)
        if not changes:
            return
        note = (
            f"from round {checkpoint_round + 1} the run continued with {listed(changes)}, "
            "which may change floating-point rounding"
        )
        last_round = max((event.round for event in self._known if isinstance(event, RoundEnded)), default=0)
        if last_round > checkpoint_round:
            note += f"; the results up to round {last_round} are kept and not checked again"
        yield Note(note)

    def _code_notes(self, checkpoint_round: int) -> Iterator[str]:
        before = last_settings(self._known)
        python = before.get("python", "")
        has_other_bytecode = python and python.split(".")[:2] != [*platform.python_version_tuple()[:2]]
        first = checkpoint_round + 1
        for name in edited_parts(self._experiment, before):
            if has_other_bytecode:
                yield (
                    f"this run began under Python {python}, whose bytecode differs, so edits of {name} cannot be "
                    f"detected; its current code was used from round {first}"
                )
            else:
                yield f"the code of {name} was changed during this run; the new code was used from round {first}"


def once(events: Iterable[Event], known: Iterable[Event] = ()) -> Iterator[Event]:
    """Drop the repetitions that resuming causes, so that a reader sees one start and each round once.

    Args:
        events: The events of a run.
        known: The events that the reader has seen already.
    """

    def keys_of(event: Event) -> list[Hashable]:
        return ["Started"] if isinstance(event, Started) else _keys(event)

    seen = {key for event in known for key in keys_of(event)}
    for event in events:
        keys = keys_of(event)
        if not (keys and seen.issuperset(keys)):
            yield event
        seen.update(keys)


def _first_comparable(known: Sequence[Event], settings: Settings) -> int:
    """The position from which all `known` events were made with the version, code and arithmetic of `settings`."""
    starts = {position: event.settings for position, event in enumerate(known) if isinstance(event, Started)}
    different = [position for position, recorded in starts.items() if not _is_comparable(recorded, settings)]
    if not different:
        return 0
    return next((position for position in starts if position > different[-1]), len(known))


def _is_comparable(recorded: Settings, settings: Settings) -> bool:
    same_version = recorded.get("fedlab_widgets") == settings["fedlab_widgets"]
    same_code = recorded.get("code", settings["code"]) == settings["code"]
    return same_version and same_code and not moved(recorded, settings)


def _keys(event: Event) -> list[Hashable]:
    """Two events are the same if they share a key. Each metric is one, as versions differ in their metrics."""
    if isinstance(event, Evaluated):
        return [("Evaluated", event.round, metric) for metric in event.metrics or [event.counts is None]]
    if isinstance(event, Warned):
        return [("Warned", event.round, event.text)]
    if isinstance(event, (Started, Stopped, Failed, Checkpointed, Completed)):
        return []  # new each time
    return [(type(event).__name__, _round_of(event))]


def _round_of(event: Any) -> int:
    return event.round


def _by_key(events: Iterable[Event]) -> dict[Hashable, Event]:
    return {key: event for event in events for key in _keys(event)}


def _find(event: Event, recorded: dict[Hashable, Event]) -> Event | None:
    return next((recorded[key] for key in _keys(event) if key in recorded), None)


def _check_equal(event: Event, recorded: dict[str, Any]) -> None:
    computed = event.fixed()
    for field, value in recorded.items():
        if value is not None and computed.get(field) != value:  # a later release may record more
            raise Mismatch(
                f"round {_round_of(event)} came out differently from what was recorded: {field} is "
                f"{str(computed.get(field))[:80]} and was {str(value)[:80]}; possible causes are different "
                "hardware, PyTorch version or thread count. The recorded results are kept"
            )
