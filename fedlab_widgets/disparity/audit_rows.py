"""The rows of an audit's frame as numbers: which can be used, and their counts."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ..core.errors import BadInput
from ..core.identifiers import alike, identifiers
from .audit_labels import Labels, labels_of
from .persons import LABEL, PersonTable

if TYPE_CHECKING:
    import pandas as pd  # slow to import

Roles = Sequence[tuple[str, Any]]  # each column after its argument of `audit`


class KnownRows(NamedTuple):
    """The rows with a prediction, with the class of their outcome (-1 if unknown) and of their prediction."""

    frame: pd.DataFrame
    outcomes: np.ndarray
    predictions: np.ndarray
    labels: Labels
    notes: list[str]


def check_frame(frame: Any, roles: Roles) -> None:
    """Raise BadInput unless it is a data frame with rows and with these columns."""
    import pandas as pd

    if not isinstance(frame, pd.DataFrame):
        raise BadInput(f"frame is a {type(frame).__name__}; expected a pandas DataFrame with one row per prediction")
    if not len(frame):
        raise BadInput("frame has no rows; expected one row per prediction")
    for role, name in roles:
        _check_column(frame, role, name)


def known_rows(frame: pd.DataFrame, truth: Any, prediction: Any, favourable: Any, needed: Roles) -> KnownRows:
    """Match predictions with the column `truth`, and leave out the rows that lack one or a `needed` value.

    No note states the number of all rows, from which a saved report's smallest group would follow.
    """
    (y, outcomes), (p, answers) = codes_of(frame[truth], "outcome"), codes_of(frame[prediction], "prediction")
    labels = labels_of(outcomes, answers, favourable, bool(getattr(frame[truth].dtype, "ordered", False)))
    y, p = np.array([*labels.outcomes, -1])[y], np.array([*labels.predictions, -1])[p]
    known, notes = p >= 0, [*labels.notes]
    for role, name in needed:
        codes, values = codes_of(frame[name], role)
        known &= codes >= 0
        notes += alike(name, (value for value in values if isinstance(value, str)))
    notes += alike(truth, (value for value in outcomes if isinstance(value, str)))
    if not known.any():
        raise BadInput("all rows have an unknown prediction, group or client; fill these in, or choose other columns")
    if not known.all():
        notes.append(f"rows with an unknown prediction, group or client are left out: {(~known).sum():,}")
    if unlabelled := (y[known] < 0).sum():
        notes.append(f"rows without a true label count only for selection rates: {unlabelled:,}")
    return KnownRows(frame[known], y[known], p[known], labels, notes)


def counted(cells: np.ndarray, ids: np.ndarray, shape: tuple[int, ...]) -> Mapping[str, Any]:
    """The `counts` and `persons` of the labelled rows, given each row's place [4, R] in counts of this shape."""
    cells, ids = cells[:, cells[LABEL] >= 0], ids[cells[LABEL] >= 0]
    counts = np.bincount(np.ravel_multi_index(tuple(cells), shape), minlength=math.prod(shape))
    return {"counts": counts.reshape(shape), "persons": PersonTable.of_ids(cells, ids, shape)}


def ids_of(frame: pd.DataFrame, column: Any) -> np.ndarray:
    """A number for each row's person. A row without an ID is a person of its own."""
    own = len(frame) + np.arange(len(frame))
    if column is None:
        return own
    codes = codes_of(frame[column], "id")[0]
    return np.where(codes < 0, own + codes.max(), codes)


def codes_of(column: pd.Series, role: str) -> tuple[np.ndarray, list[Any]]:
    """A number for each row (-1 for a blank), and the values that they stand for, in order; see `identifiers`."""
    import pandas as pd

    try:
        column = identifiers(column, merge=role not in ("client", "id"))
        if isinstance(column.dtype, pd.CategoricalDtype):
            return column.cat.codes.to_numpy(dtype=np.int64), column.cat.categories.tolist()
        codes, found = pd.factorize(column)
    except TypeError as error:
        raise BadInput(f"{role} contains values that cannot be compared ({error}); use strings or numbers") from None
    found = found.tolist()
    try:
        order = sorted(range(len(found)), key=found.__getitem__)
    except TypeError:
        order = sorted(range(len(found)), key=lambda i: (type(found[i]).__name__, str(found[i])))
    place = np.full(len(found) + 1, -1)
    place[order] = np.arange(len(found))
    return place[codes], [found[i] for i in order]


def _check_column(frame: pd.DataFrame, role: str, name: Any) -> None:
    try:
        known = name in frame.columns
    except TypeError:
        known = False
    if not known:
        there = ", ".join(repr(c) for c in frame.columns[:12]) + (", …" if frame.shape[1] > 12 else "")
        raise BadInput(f"{role} = {name!r} is not a column of the frame; its columns are {there}")
    if frame[name].ndim != 1:
        raise BadInput(f"{role} = {name!r} matches several columns of the frame; give them distinct names")
    gaps = int(frame[name].isna().sum())
    if gaps and role not in ("outcome", "id"):
        raise BadInput(f"{role} = {name!r} has {gaps:,} missing values; drop these rows or fill in a placeholder value")
