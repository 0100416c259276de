"""Whether two runs were scored on the same test set, and on the same clients."""

from __future__ import annotations

from typing import Any

from ...core.language import translate
from ...engine.build_world import split_task
from ...engine.recording.sample_signatures import same_samples
from ...parts.partition.changing import changing
from .record import Record


def mismatch_of_test_sets(first: Record, second: Record, rounds: tuple[int, int]) -> str:
    """Why two runs' test results in these rounds cannot be compared, as a sentence; empty if they can."""
    sizes = first.start.test_rows, second.start.test_rows
    if _only_hashes_differ(first, second):
        return translate(
            "The runs were scored on different test data, because only one splits by the samples' hashes. Train the "
            "other with evaluate__hash_split=True."
        )
    if sizes[0] != sizes[1]:
        return translate(
            "The runs were scored on different test data ({first:,} and {second:,} samples).",
            first=sizes[0],
            second=sizes[1],
        )
    if first.start.labels != second.start.labels or not _same_signature(first, second, "test"):
        return translate(
            "The runs were scored on different test data: the samples, their order or their labels differ."
        )
    if _phase(first, rounds[0], of_test_set=True) != _phase(second, rounds[1], of_test_set=True):
        return translate("The runs were scored on different test data, because the data change over the rounds.")
    return ""


def same_clients(first: Record, second: Record, rounds: tuple[int, int]) -> bool:
    """Whether two runs' evaluation clients have the same validation samples in these rounds."""
    return (
        _clients(first) == _clients(second)
        and _same_signature(first, second, "validation")
        and _phase(first, rounds[0]) == _phase(second, rounds[1])
    )


def _only_hashes_differ(first: Record, second: Record) -> bool:
    one, other = first.experiment, second.experiment
    if one is None or other is None or one.task != other.task or _same_signature(first, second, "test"):
        return False
    return split_task(one) != split_task(other)


def _clients(record: Record) -> list[tuple[int, int]]:
    return [(client["client"], client["held_out"]) for client in record.start.clients]


def _same_signature(first: Record, second: Record, split: str) -> bool:
    signatures = [record.start.settings.get("held_out", {}).get(split) for record in (first, second)]
    if all(signatures):
        return same_samples(*signatures)
    # Real sites and earlier releases record no signature, so the settings that choose the samples must agree.
    one, other = first.experiment, second.experiment
    if one is None or other is None:
        slots = ("task",) if split == "test" else ("partition", "seed")
        return all(first.stored_spec.get(slot) == second.stored_spec.get(slot) for slot in slots)
    if split == "test":
        return one.task.model_dump_json(exclude={"withhold"}) == other.task.model_dump_json(exclude={"withhold"})
    return (one.seed, one.partition.model_dump_json()) == (other.seed, other.partition.model_dump_json())


def _phase(record: Record, round: int, of_test_set: bool = False) -> Any:
    """What decides how the samples have changed by a round; None if they do not change."""
    e = record.experiment
    part = changing(e.partition) if e else None
    if e is None or part is None or (of_test_set and not part.changes_test_set):
        return None
    return part.model_dump_json(exclude={"of"}), e.seed, part.phase(max(round, 1))
