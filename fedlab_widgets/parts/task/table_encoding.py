"""Turns a table of samples into numbers, and finds the task's kind, loss and metrics. It serves every reader."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import clean, matcher
from ...readers import splits
from ...readers.held_out_clients import NO_CLIENT, TEST_CLIENT, client_codes
from ...readers.samples.leaks import leak_notes
from ...readers.samples.own_hashes import HASHES, row_hashes
from ...readers.samples.sample_table import SampleTable
from ...readers.samples.splitting import Split, Splitting
from ...readers.unlabelled import marker_notes
from . import array_fields
from .objective import Options
from .supervised import NO_TARGETS

COLUMNS = {"y": "target", "group": "group", "client": "client"}  # of the table, by the names of their arrays


class Encoded(NamedTuple):
    """The training and test samples as numbers.

    Attributes:
        rows: The arrays "x", "y" and "group" and, if there are any, "client", "test", "times", "ids" and hashes.
        names: What the codes in "y", "group" and "client" stand for.
        fields: Those of the task that follow from the samples and the arguments.
        notes: What the user must be told.
        untidy: The rows and names before spellings were merged and ordered, if that changed them.
    """

    rows: dict[str, np.ndarray]
    names: dict[str, tuple[str, ...]]
    fields: dict[str, Any]
    notes: list[str]
    untidy: tuple[dict[str, np.ndarray], dict[str, tuple[str, ...]]] | None


def encode(split: Split, splitting: Splitting, options: Options, favourable: Any = None) -> Encoded:
    """Encode and check the samples of a split. Raises BadInput for targets that do not suit the options."""
    samples = split.samples
    rows, names, fields = _sorted_codes(samples, options)
    notes = [*samples.notes]
    if "client" in names and splitting.test is not None:
        notes += splits.marked(names["client"], splitting.test)[1]
    if split.has_named_test_set and all(map(splits.is_split, names["client"])):
        del rows["client"], names["client"]
    untidy = dict(rows), dict(names)
    for name, column in COLUMNS.items():
        if names.get(name):
            rows[name], names[name] = array_fields.tidied(rows[name], names[name], samples.order.get(column))
    for name, declared in {"y": samples.classes, "group": samples.groups}.items():
        if declared:
            rows[name], names[name] = _among(names[name], declared)[rows[name]], declared
    if "client" in rows and "test" in rows:
        test = splitting.test
        owners = test.client_names if isinstance(test, SampleTable) else samples.client_names[rows["test"]]
        rows[TEST_CLIENT], unknown = client_codes(owners, names["client"], "test")
        notes += unknown if samples.has_separate_test_set else []
    if len(names["y"]) == 1:
        raise BadInput(f"y contains only one class, {names['y'][0]}; a task needs at least two")
    if names["y"] and "test" in rows:
        notes += array_fields.unseen_classes(rows["y"], rows["test"], names["y"])
    if ungrouped := int((rows["group"] < 0).sum()):
        notes.append(ungrouped_note(ungrouped))
    notes += leak_notes(samples, splitting, rows["y"], split.validation is not None)
    notes += marker_notes(names["y"], splitting.unlabelled)
    fields |= array_fields.named_classes(favourable, options.positive, names["y"])
    fields |= {
        "groups": ("all",) if samples.group is None else names["group"],
        "validation": splitting.validation if split.validation is None else 0,
        "test_share": splitting.test_share,
        "stratified": True,
        "ids_of_copies": splitting.by_id is True,
        "whole_persons": samples.id is not None and splitting.by_id is not True,
        "own_test_set": split.has_own_test_set,
    }
    if _allows_own_hashes(split, splitting, rows):
        rows[HASHES] = _hashes(split, rows).view(np.int64)
        fields["own_hashes"] = "always" if splitting.by_own_hash else "if secret"
    return Encoded(rows, names, fields, notes, untidy if names != untidy[1] else None)


def encode_validation(
    samples: SampleTable, trained: Encoded
) -> tuple[dict[str, np.ndarray], tuple[str, ...], list[str]]:
    """Encode the user's validation set like the other samples. Raises BadInput for a label that those lack.

    Returns:
        The arrays, the names of the groups that only these samples have, and notes.
    """
    if not len(samples):
        raise BadInput("validation selects no labelled sample. Give at least one, or validation=0.")
    rows, names, zeros = trained.rows, trained.names, np.zeros(len(samples), dtype=np.int64)
    group, new_groups = (zeros, ()) if samples.group is None else _known_codes(samples.group, names["group"])
    y = _known_targets(zeros if samples.target is None else samples.target, rows["y"], names["y"])
    stored = {"x": samples.input, "y": y, "group": group, "index": samples.columns.get("index", zeros - 1)}
    notes: list[str] = []
    if "client" in rows:
        stored["client"], notes = client_codes(samples.client_names, names["client"], "validation")
    if new_groups:
        notes.append(f"validation has groups that the training data lack: {splits.some(new_groups)}")
    known = splits.sample_hashes(rows["x"], rows["y"])[~rows["test"] if "test" in rows else slice(None)]
    notes += splits.overlap(known, splits.sample_hashes(samples.input, y), "validation")
    return {name: np.ascontiguousarray(values) for name, values in stored.items()}, new_groups, notes


def _sorted_codes(
    samples: SampleTable, options: Options
) -> tuple[dict[str, np.ndarray], dict[str, tuple[str, ...]], dict[str, Any]]:
    """The rows, names and fields, with each name as it was given. Clients are those that have training samples."""
    rows, names = {"x": samples.input, **samples.keys}, dict[str, tuple[str, ...]]()
    if samples.target is None:
        rows["y"], names["y"], fields = np.zeros(len(samples)), (), dict(NO_TARGETS)
    else:
        rows["y"], names["y"], fields = array_fields.targets(samples.target, options)
    rows["group"], names["group"] = _group_codes(samples.columns.get("group", np.zeros(len(samples), int)))
    if samples.is_test is not None:
        rows["test"] = samples.is_test
    if samples.client is not None:
        trained = slice(None) if samples.is_test is None else np.flatnonzero(~samples.is_test)
        rows["client"] = np.full(len(samples), -1, dtype=np.int64)
        rows["client"][trained], names["client"] = array_fields.encoded(samples.client[trained])
    return rows, names, fields


def ungrouped_note(count: int) -> str:
    return f"samples without a group ({count:,}) train unless they are held out, and count in no metric or mitigation"


def _group_codes(values: np.ndarray) -> tuple[np.ndarray, tuple[str, ...]]:
    """Like `encoded`, with -1 for None."""
    if values.dtype != object or (known := np.array([value is not None for value in values])).all():
        return array_fields.encoded(values)
    codes = np.full(len(values), -1)
    codes[known], names = array_fields.encoded(np.array(values[known].tolist()))
    return codes, names


def _allows_own_hashes(split: Split, splitting: Splitting, rows: Mapping[str, np.ndarray]) -> bool:
    """A cut by time depends on all samples. So do the clients, if a test set of whole IDs has left some out."""
    if split.has_own_test_set:
        return split.samples.time is None or split.validation is not None or not splitting.validation
    has_lost_clients = TEST_CLIENT in rows and (rows[TEST_CLIENT] == NO_CLIENT).any()
    return split.samples.time is None and (splitting.by_own_hash or not has_lost_clients)


def _hashes(split: Split, rows: Mapping[str, np.ndarray]) -> np.ndarray:
    """One for each sample. Those of a separate test set are never used."""
    if (given := split.samples.hash) is not None:
        return np.pad(given, (0, len(split.samples) - len(given)))
    owners = rows.get("client", np.zeros(len(split.samples), dtype=np.int64))
    contents = np.column_stack([splits.sample_hashes(rows["x"], rows["y"]).view(np.int64), rows["group"]])
    return row_hashes(contents, owners=np.where(rows.get("test", False), NO_CLIENT, owners))


def _among(names: Sequence[str], classes: Sequence[str]) -> np.ndarray:
    places = {clean(name): place for place, name in enumerate(classes)}
    return np.array([*(places[name] for name in names), -1], dtype=np.int64)


def _known_targets(y: np.ndarray, trained: np.ndarray, labels: tuple[str, ...]) -> np.ndarray:
    if labels:
        codes, unseen = _known_codes(y, labels)
        if unseen:
            raise BadInput(
                f"validation has labels that the training data lack: {splits.some(unseen)}. Spell them as in "
                f"training, for example {labels[0]!r}, or drop these samples."
            )
        return codes
    try:
        y = y.astype(trained.dtype)
    except (TypeError, ValueError) as error:
        raise BadInput(f"validation y must hold numbers, as the training targets do ({error}).") from None
    if not np.isfinite(y).all():
        raise BadInput("validation y has infinite values. Drop these samples.")
    return y


def _known_codes(values: np.ndarray, names: tuple[str, ...]) -> tuple[np.ndarray, tuple[str, ...]]:
    """The index of each value among the names and then the new names, and those."""
    import pandas as pd

    places, distinct = pd.factorize(values.reshape(-1))
    find = matcher(names)
    spelled = [find(value) or clean(str(value)) for value in distinct]
    new = tuple(sorted(set(spelled) - set(names)))
    index = {name: i for i, name in enumerate((*names, *new))}
    return np.array([*(index[name] for name in spelled), -1], dtype=np.int64)[places], new
