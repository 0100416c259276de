"""What the columns of somebody's table probably are, by their names and values: only a place to begin."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...disparity.pid import FEW_GROUPS
from ...readers.samples.target_kind import target_kind
from ...readers.tables.frame_columns import counts_rows, kind_of, values_of, words_in
from ...readers.tables.person_columns import identifies_persons
from ...readers.tables.table import Table

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and whoever has no file of their own does without

MOST_LABELS = 50   # in a column that is guessed to hold labels, or whose values a menu offers
NAMES = {   # words that names of columns are made of
    "prediction": {"prediction", "predictions", "predicted", "pred", "decision", "yhat", "hat", "guess", "answer"},
    "outcome": {"outcome", "label", "target", "truth", "true", "actual", "y", "class", "result", "income", "default",
                "approved", "hired", "admitted", "passed", "diagnosis", "readmitted", "recidivism"},
    "group": {"sex", "gender", "race", "ethnicity", "ethnic", "group", "religion", "nationality", "disability"},
    "client": {"client", "site", "hospital", "clinic", "bank", "branch", "school", "centre", "center", "region",
               "state", "city", "company", "office", "ward", "district", "university", "user", "subject"}}
IDENTIFYING = {"id", "name", "code", "number", "no"}
USERS = {"user", "customer", "visitor", "member"}
ITEMS = {"item", "product", "movie", "book", "song", "article", "page"}


def guess(frame: pd.DataFrame, role: str, taken: tuple = ()) -> object | None:
    """The column that is probably the outcome, prediction, group or client; None where none looks like it."""
    fits = {"outcome": lambda n: 2 <= n <= MOST_LABELS, "prediction": lambda n: 1 <= n <= MOST_LABELS,
            "group": lambda n: 2 <= n <= FEW_GROUPS, "client": lambda n: 2 <= n <= max(2, len(frame) // 10)}[role]
    free = {c: _different(frame[c]) for c in frame.columns if c not in taken}
    rivals = NAMES["prediction"] if role == "outcome" else set()   # "predicted income" is no outcome
    if role == "client":   # "hours per school day" names no school
        free = {name: n for name, n in free.items() if words_in(name) <= NAMES["client"] | IDENTIFYING}
    for name, n in free.items():
        if words_in(name) & NAMES[role] and not words_in(name) & rivals and fits(n):
            return name
    if role == "outcome":   # tables mostly end in it
        return next((c for c in reversed(free) if free[c] == 2 and not words_in(c) & (rivals | NAMES["group"])), None)
    return None


def user_column(frame: pd.DataFrame) -> object | None:
    """The users of a table that looks like a log of interactions: users, items, and at most a rating and a time."""
    user, item = (next((c for c in frame.columns if words_in(c) & names), None) for names in (USERS, ITEMS))
    labelled = any(words_in(c) & NAMES["outcome"] for c in frame.columns)
    return None if user is None or item in (None, user) or labelled or frame.shape[1] > 4 else user


def task_kind(frame: pd.DataFrame, name: object) -> str:
    """What the readers make of an outcome. If they refuse it, the plan says why."""
    try:
        return target_kind(frame[name], str(name))
    except (BadInput, TypeError):   # lists and the like
        return "classification"


def outcomes(table: Table, name) -> list:
    """The values of an outcome in order, as plain Python values; none of a column with too many."""
    if not 1 <= _different(table.frame[name]) <= MOST_LABELS:
        return []
    return values_of(table.identifiers(name).dropna()).different.tolist()


def to_leave_out(frame: pd.DataFrame) -> list:
    """Columns that look like names or IDs, and those that cannot become features."""
    return [c for c in frame.columns if identifies_persons(frame[c]) or _is_id(frame[c])]


def _is_id(column: pd.Series) -> bool:
    try:
        sort = kind_of(column).sort
    except BadInput:
        return True
    if sort != "number" or column.dtype.kind not in "iu" or not column.is_unique:
        return False
    return counts_rows(column) or column.is_monotonic_increasing and \
        int(column.iloc[-1]) - int(column.iloc[0]) == len(column) - 1


def _different(column: pd.Series) -> int:
    try:
        return column.nunique()
    except TypeError:   # lists and the like
        return 0
