"""A recommendation task from the user's own table of interactions."""

from __future__ import annotations

import json
import os
import warnings
from dataclasses import dataclass
from functools import partial
from numbers import Integral
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import alike, in_order, spell
from ...core.spec.keywords import keyword_hints
from ...core.spec.part import part
from ...core.text import listed
from ...readers import splits
from ...readers.report import REPORTS, Report
from ...readers.tables.read_table import load_table
from ...readers.tables.split_column import split_column, validation_column
from ...readers.tables.table import Table
from .arrays import UNTITLED, Arrays, earlier_read_as, rows_of, task_of
from .origin import read_from
from .recommendation import Pairs, Recommendation, held_out_per_user

if TYPE_CHECKING:
    import pandas as pd  # slow to import

MOST_USERS = 2**24   # a user's index is stored as a float32
SOME = 12            # column names in a message


@part
class Interactions(Recommendation, Arrays):
    """Your own interactions between users and items, created by `fl.from_interactions`.

    Do not construct it directly. Inputs [n, 1] are user indices and targets [n] are item indices.

    Raises BadInput if the data with this fingerprint are neither in this process nor in the run folder. Source: the
    user.
    """

    label = "Your interactions"

    def pairs(self) -> Pairs:
        rows = rows_of(self)
        users, items = json.loads(rows["ids"].tobytes())
        return Pairs(rows["x"][:, 0], rows["y"], rows["test"], users, items, rows.get("validation"))

    def phrase(self) -> str:
        return f"the interactions “{self.title}” (SHA-256 {self.sha256[:12]}…), with rankings of {self.k} items"


@dataclass(frozen=True)
class InteractionReport(Report):
    """What became of a table of interactions. `notes` are warnings, in sentences."""

    rows_read: int
    interactions: int
    tested: int
    users: int
    items: int
    unused: tuple[str, ...]
    notes: tuple[str, ...]

    def text(self) -> str:
        said = [f"{self.rows_read:,} rows were read: {self.interactions:,} distinct interactions of {self.users:,} "
                f"users with {self.items:,} items, of which {self.tested:,} are the test set"]
        if self.unused:
            said.append(f"Every row counts as a positive; not used: {listed(self.unused[:SOME])}")
        return " ".join(f"{line[:1].upper()}{line[1:]}." for line in (*said, *self.notes))


@keyword_hints()
def from_interactions(source: Any, user: Any, item: Any, *, time: Any = None, test: Any = None,
                      validation: Any = 0.2, k: int = 10, primary_metric: Literal["recall", "ndcg"] = "recall",
                      name: str | None = None, keep_rows: bool = False, names: list[str] | None = None,
                      encoding: str | None = None, sheet: str | None = None) -> Interactions:
    """Create a recommendation task from a table with one row per click, purchase or other interaction.

    Each user becomes a client. Every row counts as a positive and repeated pairs count once, so filter out low ratings
    first. IDs may be numbers or text, and `run.recommend` returns them. `task.report` summarises what was read.

    Args:
        source: A pandas DataFrame, or the path of a CSV, Excel or Parquet file.
        user: The column of user IDs.
        item: The column of item IDs.
        time: A column of dates or numbers. If given, the test set holds the items that each user met last.
        test: The fraction of each user's items that is the test set, 1 for one item per user (leave-one-out), or a
            frame or file with the test interactions. By default the rows that a column marks as test, else 0.2.
        validation: The fraction of each user's other items that is held out at random (may be 0); or 1, a frame or a
            file, as for `test`. Rows that a column marks as validation take the place of a fraction above 0.
        k: The length of the ranking that recall and NDCG are computed on.
        primary_metric: The metric that leads reports, "recall" or "ndcg". Both are recorded.
        name: Display name of the dataset; by default the file's.
        keep_rows: Save a copy of the data in run folders. Without a copy, resuming and
            recommending in another process need this call again.
        names: The column names of a file without a header. Like `encoding` and `sheet`, as in `fl.from_file`.

    Returns:
        The task, for `fl.recipe("federated-mf").changed(task=...)`.

    Raises:
        BadInput: For an unreadable file, an unknown column, a user without interactions, fewer than two users or
            items, or an empty test set.

    Example:
        >>> import pandas as pd
        >>> clicks = pd.DataFrame({"who": list("aaabbb"), "page": [1, 2, 3, 2, 3, 4]})
        >>> print(from_interactions(clicks, user="who", item="page", k=2).report)
        6 rows were read: 6 distinct interactions of 2 users with 4 items, of which 2 are the test set.
    """
    reading: dict[str, Any] = {"names": names, "encoding": encoding, "sheet": sheet}
    roles = {"user": user, "item": item} | ({} if time is None else {"time": time})
    if not splits.is_share(test) and time is not None:
        raise BadInput(f"time = {time!r} selects the test set, but test is already a table; give only one of them")
    notes = list[str]()
    read = _read(source, roles, test, validation, reading, notes)
    log, users, items = _distinct_pairs(read.log, roles)
    x, y = (log[role].to_numpy(np.int64, copy=True) for role in ("user", "item"))
    held = _held_out(log, x, test, validation)
    validated = int(held["validation"].sum()) if "validation" in held else 0

    title = name or (Path(source).name if _is_path(source) else UNTITLED)
    ids_json = np.frombuffer(json.dumps([users, items]).encode(), np.uint8).copy()
    stored = task_of({"x": x[:, None], "y": y, "ids": ids_json, **held}, {"y": ()}, title, keep_rows)
    arguments = roles | {"test": test, "validation": validation, "name": name} | reading
    fields: dict[str, Any] = dict(stored) | {
        "kind": "other", "metrics": ("loss",), "width": len(items), "k": k,
        "validation": 0 if validated else validation, "validation_samples": validated,
        "primary_metric": primary_metric, "made_by": _call(source, arguments)}
    task = Interactions(**fields)
    read_from(task, source, test=test, validation=validation)
    again = partial(from_interactions, source, user, item, time=time, name=title, **reading)
    if read.validation_column is not None:   # 0.9 trained on the marked rows
        earlier_read_as(task, lambda: again(test=test, validation=0).sha256)
    if read.test_column is not None and not validated:
        earlier_read_as(task, lambda: again(test=splits.TEST_SHARE).sha256)
    REPORTS[task.sha256] = InteractionReport(read.rows, len(x), int(held["test"].sum()), len(users), len(items),
                                             read.unused, tuple(notes))
    if notes:
        warnings.warn(f"{title}: {'; '.join(notes)}", stacklevel=3)
    return task


class _Read(NamedTuple):
    """The interactions of all tables. `log` has the columns "test" and "validation" where the user gave these sets."""

    log: pd.DataFrame
    rows: int
    test_column: Any
    validation_column: Any
    unused: tuple[str, ...]


def _read(source: Any, roles: dict[str, Any], test: Any, validation: Any, reading: dict[str, Any],
          notes: list[str]) -> _Read:
    table = _table("source", source, reading)
    log, rows = _log(table, roles, notes), len(table.frame)
    used = [table.column(column) for column in roles.values()]
    marking, is_marked, marking_notes = validation_column(table, used, test, 0 if _is_one(validation) else validation)
    split, mask, split_notes = split_column(table, used, test, validated=is_marked)
    notes += [*marking_notes, *split_notes]
    if marking is not None and is_marked is not None:
        log, pairs = log[~is_marked[log.index]], log.loc[is_marked[log.index], ["user", "item"]]
    if not splits.is_share(test):
        other = _table("test", test, reading)
        log, rows = _with_test_set(log, _log(other, roles, notes), notes), rows + len(other.frame)
    elif mask is not None:
        if (marked := mask[log.index]).all():
            raise BadInput(f"column {split!r} marks all complete rows as test data; give training rows too")
        log = _with_test_set(log[~marked], log[marked], notes)
        notes += [f"time = {roles['time']!r} is not used"] if "time" in roles else []
    if not splits.is_share(validation):
        other = _table("validation", validation, reading)
        pairs = _log(other, {role: roles[role] for role in ("user", "item")}, notes)
        log, rows = _with_test_set(log, pairs, notes, "validation"), rows + len(other.frame)
    elif marking is not None:
        log = _with_test_set(log, pairs, notes, "validation")
    unused = tuple(str(column) for column in table.frame.columns if column not in (*used, split, marking))
    return _Read(log, rows, split, marking, unused)


def _distinct_pairs(log: pd.DataFrame, roles: dict[str, Any]) -> tuple[pd.DataFrame, list[Any], list[Any]]:
    """The log with indices for IDs and each pair once, and the IDs of the users and of the items."""
    (user_index, users), (item_index, items) = _indexed(log["user"]), _indexed(log["item"])
    for role, ids in (("user", users), ("item", items)):
        if len(ids) < 2:
            raise BadInput(f"{role} = {roles[role]!r} has only the value {ids[0]!r}; recommendation needs at least two "
                           f"{role}s, so choose another column")
    if len(users) > MOST_USERS:
        raise BadInput(f"user = {roles['user']!r} has {len(users):,} values, above the limit of {MOST_USERS:,}; use a "
                       "sample")
    # Sorted, so that neither the split nor the fingerprint depends on the order of the rows.
    return log.assign(user=user_index, item=item_index).groupby(["user", "item"], as_index=False).min(), users, items


def _held_out(log: pd.DataFrame, users: np.ndarray, test: Any, validation: Any) -> dict[str, np.ndarray]:
    """The mask "test", and "validation" unless that is a fraction, which a run draws."""
    import pandas as pd

    times = pd.factorize(log["time"], sort=True)[0] if "time" in log else None

    def drawn(among: np.ndarray, share: float) -> np.ndarray:
        mask = np.zeros_like(among)
        mask[among] = held_out_per_user(users[among], share, 0, None if times is None else times[among])
        return mask

    share = 1 if _is_one(test) else splits.share_of(test)
    validated = log["validation"].to_numpy(bool, copy=True) if "validation" in log else np.zeros(len(log), dtype=bool)
    tested = log["test"].eq(True).to_numpy(bool, copy=True) if "test" in log else drawn(~validated, share)
    if not tested.any():
        raise BadInput(("test has no interaction that is not in the training table" if "test" in log else
                        f"test = {share} leaves the test set empty, because no user has more than "
                        f"{np.bincount(users).max()} items") + "; raise the test fraction or check the columns")
    if _is_one(validation):
        validated = drawn(~tested, 1)
    elif "validation" not in log:
        return {"test": tested}
    if not validated.any():
        raise BadInput("validation has no interaction besides the training and test data; give others, or 0")
    return {"test": tested, "validation": validated}


def _is_one(share: Any) -> bool:
    return isinstance(share, Integral) and share == 1


def _is_path(value: Any) -> bool:
    return isinstance(value, (str, os.PathLike))


def _table(field: str, source: Any, reading: dict[str, Any]) -> Table:
    if isinstance(source, Table):
        return source
    if _is_path(source):
        return load_table(Path(source), **reading)
    if not hasattr(source, "columns"):
        raise BadInput(f"{field} = {source!r:.60} must be {'a fraction, ' * (field != 'source')}a pandas DataFrame or "
                       "the path of a file, with one row per interaction")
    return Table.of(source)


def _log(table: Table, roles: dict[str, Any], notes: list[str]) -> pd.DataFrame:
    """The complete rows of a table, with one column per role. Adds what the user should know to `notes`."""
    import pandas as pd

    columns = {role: table.column(name) for role, name in roles.items()}
    for role, column in columns.items():
        if column is None:
            raise BadInput(f"{role} = {roles[role]!r} is not a column; choose from "
                           f"{', '.join(map(repr, table.frame.columns[:SOME]))}")
    if len(set(columns.values())) < len(columns):
        raise BadInput(f"{listed(f'{role} = {name!r}' for role, name in roles.items())} must be different columns")
    table.written([columns["user"], columns["item"]])   # in one pass over a file
    notes += table.notes
    log = pd.DataFrame({role: _ids(table, columns[role], notes) for role in ("user", "item")})
    complete = log.notna().all(axis=1).to_numpy()
    if not complete.any():
        raise BadInput(f"no row has both user = {roles['user']!r} and item = {roles['item']!r}; give one row per "
                       "interaction" + "".join(f"; {note}" for note in table.notes))
    idle = log["user"][~complete].dropna()
    if len(idle := idle[~idle.isin(log["user"][complete])]):
        raise _without_interactions(idle, f"column {roles['item']!r} is empty in all of their rows")
    if dropped := int((~complete).sum()):
        notes.append(f"rows without a user or an item are left out: {dropped:,}")
    if "time" in roles:
        log["time"] = _times(table, columns["time"], complete, notes)
    return log[complete]


def _ids(table: Table, column: Any, notes: list[str]) -> np.ndarray:
    """A column as Python integers or text, with None for missing values. Text in a frame stays text."""
    import pandas as pd

    values = table.identifiers(column, merge=False)
    if values.dtype.kind == "f" and values.abs().max() >= 2.0 ** (24 if values.dtype.itemsize == 4 else 53):
        raise BadInput(f"column {column!r} contains long IDs as floats, which may have merged some; read it as text, "
                       f"for example with dtype={{{column!r}: str}}")
    codes, distinct = pd.factorize(values)
    texts = [spell(value) for value in distinct]
    typed_as_text = "delimiter" not in table.files[0] and any(
        isinstance(value, str) for value in table.written([column])[0].unique())
    if not typed_as_text and all(text.endswith(".0") for text in texts):   # as pandas writes integers beside a gap
        texts = [text.removesuffix(".0") for text in texts]
    whole = not typed_as_text and all(text.removeprefix("-").isdecimal() and str(int(text)) == text for text in texts)
    notes += () if whole else alike(column, texts)
    return np.array([*(map(int, texts) if whole else texts), None], dtype=object)[codes]


def _times(table: Table, column: Any, complete: np.ndarray, notes: list[str]) -> pd.api.extensions.ExtensionArray:
    values = table.frame[column]
    if values.dtype.kind not in "iufM":
        raise BadInput(f"time = {column!r} must hold dates or numbers, but has values such as "
                       f"{next(iter(values.dropna()), None)!r:.40}; convert it with pandas.to_datetime")
    if missing := int(values.isna().to_numpy()[complete].sum()):
        raise BadInput(f"time = {column!r} is missing in {missing:,} rows; fill or remove them, or leave out time for "
                       "a random test set")
    notes += [table.column_notes[column]] if column in table.column_notes else []
    return values.array


def _with_test_set(train: pd.DataFrame, test: pd.DataFrame, notes: list[str], argument: str = "test") -> pd.DataFrame:
    """Both logs, with a column named `argument` that marks the second. An ID is text if it is in either table."""
    import pandas as pd

    log = pd.concat([train.assign(**{argument: False}), test.assign(**{argument: True})], ignore_index=True)
    for role in ("user", "item"):
        if len(test) and type(train[role].iloc[0]) is not type(test[role].iloc[0]):
            log[role] = log[role].map(str)
    known, tested = log[~log[argument]], log[log[argument]]
    idle = tested["user"][~tested["user"].isin(known["user"])]
    if len(idle) == len(tested) > 0:
        raise _without_interactions(idle, f"they occur only in {argument}")
    if len(idle):
        log = log.drop(idle.index)
        notes.append(f"users who occur only in {argument} are left out: {idle.nunique():,}, with {len(idle):,} rows")
    if both := len(known.drop_duplicates().merge(tested.drop_duplicates(), on=["user", "item"])):
        others = "training or test" if "test" in train else "training"
        notes.append(f"{argument} interactions that also occur in {others} count as {others}: {both:,}")
    return log


def _without_interactions(users: pd.Series, why: str) -> BadInput:
    return BadInput(f"user {users.iloc[0]!r} has no interactions to train on (users affected: {users.nunique():,}): "
                    f"{why}. Remove these users; after training, run.recommend(history=[]) gives them the most popular "
                    "items")


def _indexed(column: pd.Series) -> tuple[np.ndarray, list[Any]]:
    """The index [n] of each ID among the distinct ones in order, and those."""
    import pandas as pd

    distinct = column.unique().tolist()
    ids = in_order(distinct) if isinstance(distinct[0], str) else sorted(distinct)
    return pd.Index(ids, dtype=object).get_indexer(column), ids


def _call(source: Any, arguments: dict[str, Any]) -> str:
    """The call that recreates the task, for whoever opens a run without its data."""
    def written(value: Any, variable: str) -> str:
        return repr(Path(value).name) if _is_path(value) else repr(value) if splits.is_share(value) else variable

    given = [f"{key}={written(value, key) if key in ('test', 'validation') else repr(value)}"
             for key, value in arguments.items()
             if value is not None and not (isinstance(value, float) and value == splits.TEST_SHARE)]
    return f"fl.from_interactions({written(source, 'frame')}, {', '.join(given)})"
