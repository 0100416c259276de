"""Divides a table of samples into training, validation, test and unlabelled samples."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import numpy as np
import torch

from ...core.advice import advice
from ...core.data.client_data import held_out_together
from ...core.errors import BadInput
from .. import splits
from ..unlabelled import is_unlabelled
from . import own_hashes
from .sample_keys import with_keys
from .sample_table import SampleTable, gap_note, gaps_in

SHORTEST_BLOCK = 10  # consecutive samples of a class, on average, from which the classes come in blocks
WITHIN_CLASSES = "the classes come in blocks, so the latest samples would lack some; each class's latest are held out"


@dataclass(frozen=True, eq=False)
class Splitting:
    """The arguments that all readers have for the split.

    Attributes:
        test: A fraction, None for the default, a mask of the table's rows, or a separate `SampleTable`.
        validation: Likewise.
        by_time: The user's `split_by_time`, with any columns replaced by their values for the table's rows.
        by_id: Likewise `split_by_id`.
        unlabelled: The label of samples that have none.
        follows_blocks: False cuts by time whatever the classes are, as versions up to 0.8 did.
        checks_ids: False lets the user's sets share IDs, as versions up to 0.9 did.
        by_own_hash: Whether each sample's `hash` decides its set and its client, even without secret noise.
        other_form: How else the reader takes a test set, for an error message.
    """

    test: Any = None
    validation: Any = 0.2
    by_time: Any = None
    by_id: Any = None
    unlabelled: Any = None
    follows_blocks: bool = True
    checks_ids: bool = True
    by_own_hash: bool = False
    other_form: str = ""

    @property
    def test_share(self) -> float:
        return splits.share_of(self.test)


class Split(NamedTuple):
    """What has become of a table's rows.

    Attributes:
        samples: The training and test samples, with any separate test set at the end. Their `is_test` is None if the
            test set is still to be drawn at random. Their clients, times and IDs cover only the table's own rows.
        validation: The user's validation set, if any.
        used: The mask of the table's rows that are in `samples`.
        spare: The mask of its unlabelled rows that may be trained on.
        has_named_test_set: Whether values of the client column, such as "test", have defined the test set.
        is_cut_within_classes: Whether the split by time was made within each class.
        has_own_test_set: Whether the user or the data have defined the test set, so that none is drawn.
    """

    samples: SampleTable
    validation: SampleTable | None
    used: np.ndarray
    spare: np.ndarray
    has_named_test_set: bool = False
    is_cut_within_classes: bool = False
    has_own_test_set: bool = False


def without_gaps(table: SampleTable, splitting: Splitting, needs_group: bool = False) -> tuple[SampleTable, Splitting]:
    """Leave out the samples that lack a target, client, time or ID, also from the arguments. 0.9 needed a group."""
    import pandas as pd

    keys = {"by_time": splitting.by_time, "by_id": splitting.by_id}
    keys = {name: values for name, values in keys.items() if np.shape(values)[:1] == (len(table),)}
    columns = {name: values for name, values in table.columns.items() if name in ("target", "group", "client")}
    if table.group is not None and not needs_group and 0 < (lacks := gaps_in([table.group], len(table))).mean() < 1:
        table = replace(table, group=np.where(lacks, np.array(None), columns.pop("group")))
    columns |= {f"split_{name}": values for name, values in keys.items()}
    gaps = gaps_in(columns.values(), len(table))
    if not gaps.any():
        return table, splitting
    if gaps.all():
        lacking = [name for name, values in columns.items() if gaps_in([values], len(table)).any()]
        raise BadInput(f"every sample lacks a value for {' or '.join(lacking)}; fill them in")
    table = replace(_with_masks(table, splitting), index=np.arange(len(table)), source_size=len(table))
    changes: dict[str, Any] = {name: pd.DataFrame(values)[~gaps] for name, values in keys.items()}
    masks = {"test": table.is_test, "validation": table.is_validation}
    changes |= {name: mask[~gaps] for name, mask in masks.items() if mask is not None}
    return table.only(~gaps).noting(gap_note(int(gaps.sum()))), replace(splitting, **changes)


def split(table: SampleTable, splitting: Splitting) -> Split:
    """Apply the arguments to a table. Raises BadInput for an invalid mask, shared IDs, or an empty test set."""
    table = _with_masks(table, splitting)
    labelled = np.ones(len(table), dtype=bool)
    if table.target is not None:
        labelled = ~is_unlabelled(table.target, splitting.unlabelled)
    validation = splitting.validation if isinstance(splitting.validation, SampleTable) else None
    validated = np.zeros(len(table), dtype=bool)
    if table.is_validation is not None:
        validated = table.is_validation
        validation = replace(table, index=table.columns.get("index", np.arange(len(table)))).only(validated & labelled)
    table, has_named_test_set = _with_named_test_set(table, splitting, labelled & ~validated)
    used, spare = labelled & ~validated, ~labelled & ~validated
    if table.is_test is not None:
        spare &= ~table.is_test
    samples, is_cut_within_classes = table.only(used), False
    if splitting.checks_ids and samples.id_name is not None:
        _check_ids(samples, validation, splitting)
    has_own_test_set = samples.is_test is not None or isinstance(splitting.test, SampleTable)
    if isinstance(splitting.test, SampleTable):
        samples = _with_separate_test_set(samples, splitting.test)
    elif samples.is_test is None and splitting.by_own_hash and samples.time is None:
        samples = replace(samples, is_test=own_hashes.uniforms(samples.columns["hash"]) < splitting.test_share)
    elif samples.is_test is None and samples.keys:
        samples, is_cut_within_classes = with_test_set_by_keys(samples, splitting)
    return Split(samples, validation, used, spare, has_named_test_set, is_cut_within_classes, has_own_test_set)


def training_mask(table: SampleTable, splitting: Splitting, classes: np.ndarray | None = None) -> np.ndarray:
    """The rows of a table that will be in neither the test set nor the user's validation set.

    Args:
        table: The samples, without times and IDs. Their inputs count only if the split keeps equal ones together.
        splitting: The arguments.
        classes: Those by which a random test set is stratified.
    """
    table = with_keys(table, splitting.by_time, splitting.by_id)
    parts = split(with_named_validation_set(table, splitting), splitting)
    count, is_test = int(parts.used.sum()), parts.samples.is_test
    if is_test is None:
        is_test = drawn_test_set(count, splitting.test_share, classes, None)
    trained = parts.used.copy()
    trained[parts.used] = ~is_test[:count]
    return trained


def with_named_validation_set(table: SampleTable, splitting: Splitting) -> SampleTable:
    """A client such as "val" is the validation set, unless there is another or it serves as the test set."""
    if table.client is None or table.is_validation is not None:
        return table
    is_test = _with_masks(table, splitting).is_test
    names = dict.fromkeys(table.client[slice(None) if is_test is None else ~is_test].tolist())
    marks, notes = splits.marked_as_validation(names, splitting.test, splitting.validation)
    if not marks:
        return table
    is_validation = np.isin(table.client, marks) & (True if is_test is None else ~is_test)
    has_clients = splitting.test is None or not all(map(splits.is_split, names))
    return replace(table, is_validation=is_validation, client=table.client if has_clients else None).noting(*notes)


def drawn_test_set(count: int, share: float, classes: np.ndarray | None, client: np.ndarray | None) -> np.ndarray:
    """The mask of a random test set. A client whose samples were all drawn trains on its last."""
    is_test = splits.random_mask(0, count, share, classes).numpy()
    if client is not None:
        emptied = np.flatnonzero(~np.isin(client, client[~is_test]))[::-1]
        is_test[emptied[np.unique(client[emptied], return_index=True)[1]]] = False
    return is_test


def with_test_set_by_keys(samples: SampleTable, splitting: Splitting) -> tuple[SampleTable, bool]:
    """Draw a test set of whole IDs, or of the latest times. Also returns whether that was done within each class."""
    import pandas as pd

    share = splitting.test_share
    client, names = pd.factorize(np.zeros(len(samples), int) if samples.client is None else samples.client, sort=True)
    is_test = _drawn_together(samples, client * (splitting.by_time is True), share)
    recut = _cut_within_classes(samples, client, is_test) if splitting.follows_blocks else None
    if recut is not None:
        samples, is_test = recut, _drawn_together(recut, client, share)
    if share and not is_test.any():
        argument = "split_by_id" if samples.time is None else "split_by_time"
        raise BadInput(f"{argument} leaves no test samples; it needs at least two distinct values")
    if lost := [str(names[i]) for i in np.setdiff1d(client[is_test], client[~is_test])]:
        samples = samples.noting(f"clients with only test samples do not train: {splits.some(lost)}")
    return replace(samples, is_test=is_test), recut is not None


def _cut_within_classes(samples: SampleTable, client: np.ndarray, is_test: np.ndarray) -> SampleTable | None:
    """The samples with times that run within each client's classes, if the cut `is_test` by plain times needs that."""
    if not (is_test.any() and _needs_cut_by_class(samples, client, is_test)):
        return None
    note = WITHIN_CLASSES + advice("no control", ". For one cutoff, pass a mask as test=")
    return replace(samples, time=_times_within_classes(samples, client)).noting(note)


def _with_masks(table: SampleTable, splitting: Splitting) -> SampleTable:
    masks: dict[str, Any] = {}
    for argument in ("validation", "test"):
        given = getattr(splitting, argument)
        if not splits.is_share(given) and not isinstance(given, SampleTable):
            masks[f"is_{argument}"] = splits.mask_of(given, len(table), splitting.other_form, argument)
    table = replace(table, **masks)
    if table.is_test is not None:
        validated = np.zeros_like(table.is_test) if table.is_validation is None else table.is_validation
        splits.check_disjoint(table.is_test, validated)
    return table


def _check_ids(samples: SampleTable, validation: SampleTable | None, splitting: Splitting) -> None:
    """Raise BadInput if a test or validation set that the user has chosen has IDs of the training samples."""
    ids = samples.columns["id_name"]
    is_test = samples.columns.get("is_test", np.zeros(len(ids), dtype=bool))
    tested = splitting.test.id_name if isinstance(splitting.test, SampleTable) else ids[is_test]
    validated = None if validation is None else validation.id_name
    for argument, held_out in (("test", tested), ("validation", validated)):
        is_separate = samples.has_separate_test_set or isinstance(getattr(splitting, argument), SampleTable)
        key = own_hashes.plain_id if is_separate else str  # another file may write 7 as 007 or 7.0
        names = [] if held_out is None else [*filter(None, dict.fromkeys(held_out))]
        trained = {*map(key, {*ids[~is_test]})} if names else ()
        if shared := [name for name in names if key(name) in trained]:
            raise BadInput(
                f"{len(shared):,} IDs in {_source_of_ids(splitting.by_id)} are in both the training and the {argument} "
                f"data ({splits.some(shared)}), so the {argument} metrics would be too good. Remove them from one of "
                "the sets, or pass split_by_id=False to evaluate on known IDs."
            )


def _source_of_ids(by_id: Any) -> str:
    names = getattr(by_id, "columns", [getattr(by_id, "name", by_id)])
    return f"column {splits.some(names)}" if all(isinstance(name, str) for name in names) else "split_by_id"


def _with_named_test_set(table: SampleTable, splitting: Splitting, used: np.ndarray) -> tuple[SampleTable, bool]:
    """A client such as "test" is the test set, unless there is another."""
    if table.client is None or table.is_test is not None or splitting.test is not None:
        return table, False
    marks, notes = splits.marked(dict.fromkeys(table.client[used].tolist()), None)
    if marks:
        table = replace(table, is_test=np.isin(table.client, marks))
    return table.noting(*notes), bool(marks)


def _with_separate_test_set(samples: SampleTable, test: SampleTable) -> SampleTable:
    joined = SampleTable.joined([replace(samples, client=None), test])
    is_test = np.arange(len(joined)) >= len(samples)
    own_columns: dict[str, Any] = {name: getattr(samples, name) for name in ("client", "id", "id_name", "time", "hash")}
    return replace(joined, **own_columns, is_test=is_test, has_separate_test_set=True)


def _drawn_together(samples: SampleTable, owner: np.ndarray, share: float) -> np.ndarray:
    keys = {name: torch.from_numpy(ranks) for name, ranks in samples.keys.items()}
    return held_out_together(torch.from_numpy(owner.astype(np.int64)), share, 0, **keys).numpy()


def _needs_cut_by_class(samples: SampleTable, client: np.ndarray, is_test: np.ndarray) -> bool:
    """Whether the classes were recorded one after the other, so that a class is on only one side of the cut."""
    import pandas as pd

    if samples.time is None or samples.target is None or samples.target.ndim > 1:
        return False
    classes = pd.factorize(samples.target)[0]
    if not len(np.setxor1d(classes[is_test], classes[~is_test])):
        return False
    order = np.lexsort((samples.time, client))
    starts_block = (np.diff(classes[order], prepend=-1) != 0) | (np.diff(client[order], prepend=-1) != 0)
    blocks = np.bincount(classes[order][starts_block])
    return bool((np.bincount(classes) >= SHORTEST_BLOCK * blocks).all())


def _times_within_classes(samples: SampleTable, client: np.ndarray) -> np.ndarray:
    """Ranks in which all classes of a client begin and end together. The validation samples follow them too."""
    import pandas as pd

    progress = pd.Series(samples.time).groupby([client, samples.target]).rank(method="max", pct=True)
    return np.unique(progress, return_inverse=True)[1].astype(np.int64)
