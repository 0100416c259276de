"""The samples of the frames and files in `test=` and `validation=`, prepared as the training rows are."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ..held_out_clients import named_sets
from ..report import warn_user
from ..samples.sample_keys import id_names
from ..samples.sample_table import SampleTable
from ..tables import party_tables
from ..tables.frame_columns import Values, gaps_of, values_of
from ..tables.preparation import Preparation, find_columns
from ..unlabelled import is_unlabelled
from .report import total_row
from .roles import tables_in

if TYPE_CHECKING:
    import pandas as pd  # slow to import

RARE = 0.02  # a test table may have this share of rows in categories that training did not have


@dataclass(frozen=True)
class HeldOutReader:
    """Reads further tables like the training table.

    Attributes:
        preparation: That of the training rows.
        outcomes: The names of those columns.
        classes: The outcome's values in training, or None if it holds numbers.
        groups: Likewise those of the sensitive attribute, if there is one.
        clients: The names of those that train.
        by_id: The training rows' IDs as a frame, if they have any.
        unlabelled: As in `from_frame`, like `missing`.
    """

    preparation: Preparation
    outcomes: list[str]
    classes: np.ndarray | None
    groups: np.ndarray | None
    clients: Sequence[str]
    by_id: Any
    unlabelled: Any = None
    missing: str = "category"

    def tables(self, given: Any) -> list[tuple[Any, Any]]:
        """The tables in `test=` or `validation=`, each after the client that its key, position or path names."""
        if not (tables := tables_in(given)):
            return []
        named = given if isinstance(given, Mapping) else tables
        if self.preparation.join and len(tables) > 1:
            return [(None, party_tables.read(named, self.preparation, keep_all=False))]
        return named_sets(named, self.clients)

    def samples(self, argument: str, tables: list[tuple[Any, Any]]) -> SampleTable:
        """The usable rows of `tables`. Raises BadInput."""
        frames = [(client, self.preparation.read(table)) for client, table in tables]
        return SampleTable.joined([self.samples_of(argument, frame, client) for client, frame in frames])

    def samples_of(self, argument: str, frame: pd.DataFrame, client: Any = None, is_own: bool = False) -> SampleTable:
        """The usable rows of one frame.

        Args:
            argument: "test" or "validation".
            frame: The rows.
            client: Whose they are, unless the frame has the client column.
            is_own: Whether they are rows of the training table, indexed by their positions there.
        """
        import pandas as pd

        self._check_columns(argument, frame)
        try:
            x = self.preparation.transform(frame, rare=1.0 if is_own else RARE)
            targets = self._targets(frame)
            groups = [] if self.groups is None else [self._as_in_training(frame, "sensitive", self.groups)]
        except BadInput as error:
            raise BadInput(f"{argument}: {error}") from None
        usable = self._usable(argument, frame, [*targets, *groups])
        y, *others = (values_of(pd.Series(column.array[usable])) for column in (*targets, *groups))
        warn_user(argument, [f"{note}." for note in total_row(self.preparation.roles.get("outcome"), y)])
        if column := self.preparation.spelled(frame, self.preparation.roles.get("client"), self.clients):
            client = np.array(column, dtype=object)[usable]
        return SampleTable(
            x[usable],
            group=others.pop().each if groups else None,
            target=_stacked([y, *others]) if self.outcomes else None,
            id_name=self._ids(frame, is_own)[usable],
            row=None if is_own else usable.nonzero()[0],
            index=np.array(frame.index[usable], np.int64) if is_own else None,
        ).of_client(client)

    @property
    def _role_names(self) -> list[str]:
        sensitive = self.preparation.roles.get("sensitive") or []
        return [*self.outcomes, *([sensitive] if isinstance(sensitive, str) else sensitive)]

    def _check_columns(self, argument: str, frame: pd.DataFrame) -> None:
        needed = [*dict.fromkeys([*self._role_names, *self.preparation.names])]
        found = find_columns(frame.columns, needed)
        if lost := [name for name in needed if name not in found]:
            fix = "Name the training data's columns in its first row."
            if lost == self.outcomes:
                fix = "Without it, pass these rows to run.predict instead."
            raise BadInput(
                f"{argument} lacks the columns {', '.join(map(repr, lost))}; its header has "
                f"{list(frame.columns)!r:.80}. {fix}"
            )

    def _targets(self, frame: pd.DataFrame) -> list[pd.Series]:
        """The column of each outcome, or one of zeros if there is none."""
        import pandas as pd

        if self.classes is not None:
            return [self._as_in_training(frame, "outcome", self.classes)]
        found = find_columns(frame.columns, self.outcomes)
        columns = [self.preparation.typed(frame.iloc[:, found[name]], name) for name in self.outcomes]
        return columns or [pd.Series(np.zeros(len(frame)))]

    def _as_in_training(self, frame: pd.DataFrame, role: str, trained: np.ndarray) -> pd.Series:
        """The classes or groups of a frame, as the same objects as in training."""
        import pandas as pd

        known: dict[Any, Any] = dict(zip(map(str, trained), trained.tolist(), strict=True))
        whole = trained.dtype.kind == "i"
        names = self.preparation.spelled(frame, self.preparation.roles.get(role), known) or []
        known |= {f"{name}.": value for name, value in known.items() if f"{name}." not in known}  # as in adult.test
        new = (name for name in names if name and name not in known)
        known |= {name: int(name) if whole and name.isdecimal() else name for name in new}
        return pd.Series([known.get(name) for name in names], dtype=object)

    def _usable(self, argument: str, frame: pd.DataFrame, columns: list[pd.Series]) -> np.ndarray:
        """The mask of the rows that have a value in these columns, of which the first is the outcome."""
        gaps = np.any([*map(gaps_of, columns), is_unlabelled(columns[0], self.unlabelled)], axis=0)
        if self.missing == "drop":
            gaps |= self.preparation.incomplete(frame)
        if gaps.all():
            needed = " and ".join(map(repr, self._role_names))
            raise BadInput(f"{argument} has no usable rows. Each needs a value in {needed}.")
        if gaps.any():
            warn_user(argument, [f"{gaps.sum():,} rows with missing values are left out."])
        return ~gaps

    def _ids(self, frame: pd.DataFrame, is_own: bool) -> np.ndarray:
        """The ID of each row, or None for each if the frame lacks those columns."""
        names = [*map(str, getattr(self.by_id, "columns", ()))]
        if is_own and names:
            return id_names(self.by_id.iloc[frame.index])
        found = find_columns(frame.columns, names)
        if not names or len(found) < len(names):
            return np.full(len(frame), None)
        return id_names(frame.iloc[:, [found[name] for name in names]])


def _stacked(targets: list[Values]) -> np.ndarray:
    return np.column_stack([each.each for each in targets]).astype(float) if targets[1:] else targets[0].each
