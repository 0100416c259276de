"""Makes the task of a table of samples whose inputs are one array, as those of arrays, frames and images are."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...readers import splits
from ...readers.samples.sample_keys import with_keys
from ...readers.samples.sample_table import SampleTable
from ...readers.samples.splitting import Split, Splitting, split, with_named_validation_set
from ...readers.unlabelled import links
from . import array_fields, array_store
from .arrays import Arrays, earlier_read_as, rows_of, task_of
from .objective import Options
from .table_encoding import Encoded, encode, encode_validation

FEWEST_SAMPLES = 10


@dataclass(frozen=True, eq=False)
class Arguments:
    """What a reader was told, apart from where the samples are.

    Attributes:
        scale_targets: None standardises the targets of a regression unless there is a loss.
        as_stored: Gives the encoded samples the form that this reader's stored runs have in their fingerprints.
    """

    name: str
    keep_rows: bool | None
    splitting: Splitting
    options: Options
    favourable: Any = None
    scale_targets: bool | None = None
    as_stored: Callable[[Encoded], Encoded] | None = None

    def splitting_with(self, **changes: Any) -> Arguments:
        return replace(self, splitting=replace(self.splitting, **changes))


class TableTask(NamedTuple):
    """A task, the split of the table's rows, the names of its codes, and what the user must be told."""

    task: Arrays
    split: Split
    names: dict[str, tuple[str, ...]]
    notes: list[str]


def table_task(table: SampleTable, arguments: Arguments) -> TableTask:
    """Split, encode and check the samples, and keep them for a task. Raises BadInput.

    Args:
        table: The samples. Their times and IDs are taken from the arguments.
        arguments: The reader's.
    """
    by_time, by_id = arguments.splitting.by_time, arguments.splitting.by_id
    keyed = with_keys(table, by_time, by_id)
    marked = with_named_validation_set(keyed, arguments.splitting)
    try:
        made = _task(marked, arguments)
    except BadInput:
        if keyed.id is not None:  # keep the samples of any stored run whose sets shared IDs
            _task(keyed, arguments.splitting_with(checks_ids=False))
        raise

    def read_as_earlier(**changes: Any) -> None:
        def read() -> str:
            return _task(
                with_keys(table, by_time, by_id, as_earlier=True), arguments.splitting_with(**changes)
            ).task.sha256

        earlier_read_as(made.task, read)

    if marked is not keyed:  # up to 0.9, these samples were trained on
        unmarked = arguments.splitting_with(validation=0, checks_ids=False)
        earlier_read_as(made.task, lambda: table_task(table, unmarked).task.sha256)
    if made.split.has_named_test_set:
        read_as_earlier(test=splits.TEST_SHARE)
    if made.split.is_cut_within_classes or keyed.id is not None:
        read_as_earlier(follows_blocks=False)
    return made


def with_unlabelled(task: Arrays, x: np.ndarray, linked: dict[str, np.ndarray]) -> Arrays:
    """The task that also holds these unlabelled samples, with their `links`. It splits the others in the same way."""
    rows = {f"unlabelled_{name}": values for name, values in {"x": x, **linked}.items()}
    extended = task.model_copy(update={"sha256": array_store.extended(task.sha256, rows, {})})
    rows_of(extended).positions = rows_of(task).positions
    earlier_read_as(extended, lambda: task.sha256)
    return extended


def _task(table: SampleTable, arguments: Arguments) -> TableTask:
    splitting, name, keep_rows = arguments.splitting, arguments.name, arguments.keep_rows
    parts = split(table, splitting)
    count = int(parts.used.sum())
    if table.input.ndim < 2 or count < FEWEST_SAMPLES:
        shape = (count, *table.input.shape[1:])
        raise BadInput(f"X has shape {shape}; pass at least {FEWEST_SAMPLES} samples, as [samples, features]")
    encoded = encode(parts, splitting, arguments.options, arguments.favourable)
    if arguments.as_stored:
        encoded = arguments.as_stored(encoded)
    positions = table.columns["index"] if table.source_size else np.arange(len(table))
    in_source = np.isin(np.arange(table.source_size or len(table)), positions[parts.used])
    used = "" if in_source.all() else splits.packed(in_source)
    appended = len(parts.samples) - count
    task = task_of(encoded.rows, encoded.names, name, keep_rows, appended=appended, used=used, **encoded.fields)
    if untidy := encoded.untidy:
        earlier_read_as(task, lambda: array_store.kept(*untidy, name))
    if parts.spare.any():
        linked = links(parts.used, parts.spare, table.columns | table.keys, encoded.rows)
        task = with_unlabelled(task, table.input[parts.spare], linked | {"index": positions[parts.spare]})
    notes = encoded.notes
    if parts.validation is not None:
        task, more = _with_validation(task, parts.validation, encoded)
        notes = [*notes, *more]
    separate = {"test": splitting.test, "validation": splitting.validation}
    rows_of(task).positions = {
        name: given.row for name, given in separate.items() if isinstance(given, SampleTable) and given.row is not None
    }
    scale_targets = arguments.scale_targets
    if task.kind == "regression" and (arguments.options.loss is None if scale_targets is None else scale_targets):
        task = task.with_scaled_targets().model_copy(update={"scaling_follows_model": scale_targets is None})
    return TableTask(task, parts, encoded.names, notes)


def _with_validation(task: Arrays, samples: SampleTable, trained: Encoded) -> tuple[Arrays, list[str]]:
    rows, new_groups, notes = encode_validation(samples, trained)
    if task.kind == "segmentation" and not task.channel_masks:
        counted = rows["y"][rows["y"] != task.ignore_index]
        array_fields.check_classes(task.kind, counted.min(initial=0), counted.max(initial=0), task.outputs)
    rows = {f"validation_{name}": values for name, values in rows.items()}
    fields = {
        "sha256": array_store.extended(task.sha256, rows, {"group": new_groups}),
        "validation_samples": len(samples),
        "groups": (*task.groups, *new_groups),
    }
    return task.model_copy(update=fields), notes
