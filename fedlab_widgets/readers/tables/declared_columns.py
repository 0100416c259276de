"""Reads the columns that a schema declares, at a site or in a simulation."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ...core.text import listed
from . import table_schema
from .cell_formats import is_number
from .scale_check import FIX, MIN_SAMPLES, Moments, described, is_far

if TYPE_CHECKING:
    import pandas as pd  # slow to import

    from .declared_schema import Schema

SHOWN = 5  # wrong values of a column that a message lists


class DeclaredColumns:
    """A frame's columns as numbers, or as positions among the declared values, with NaN for an empty cell.

    Attributes:
        y: The outcome.
        group: The sensitive attribute; zeros if the schema has none.
        features: The other columns by name.
        problems: Why the frame does not fit the schema. A column with a problem holds zeros.
    """

    def __init__(self, frame: pd.DataFrame, schema: Schema, stored: table_schema.Schema) -> None:
        """`stored` is the form of the schema that `table_schema` applies."""
        self._frame, self._schema, self._stored = frame, schema, stored
        self._learnt = {column["name"]: column for column in stored["columns"]}
        self.places = table_schema.find_columns(frame.columns, schema.columns)
        spare = [name for i, name in enumerate(frame.columns) if i not in self.places.values()]
        fix = f"add it, or rename one of {spare!r:.200}" if spare else "add it"
        self.problems = [
            f"the file has no column {name!r}; {fix}" for name in schema.columns if name not in self.places
        ]
        self.y = self._column(schema.outcome, schema.labels)
        self.group = self._column(schema.sensitive, schema.groups) if schema.sensitive else np.zeros(len(frame))
        self.features = {name: self._column(name, ()) for name, _ in schema.numbers}
        self.features |= {name: self._column(name, values, is_feature=True) for name, values in schema.categories}

    @property
    def values(self) -> np.ndarray:
        """All of them side by side [rows, columns]."""
        return np.column_stack([self.y, self.group, *self.features.values()])

    @property
    def roles(self) -> dict[str, np.ndarray]:
        """The outcome and any sensitive attribute by the names of their columns."""
        columns = {self._schema.outcome: self.y, ", ".join(self._schema.group_columns): self.group}
        return {name: values for name, values in columns.items() if name}

    @property
    def numbers(self) -> dict[str, np.ndarray]:
        """The numeric features, and the outcome of a regression."""
        numbers = {name: self.features[name] for name, _ in self._schema.numbers}
        return numbers if self._schema.labels else numbers | {self._schema.outcome: self.y}

    def encoded(self, stored: table_schema.Schema) -> np.ndarray:
        """The model's inputs [rows, features], under a stored schema that has all scales."""
        return table_schema.features(self._frame, stored)

    def far_from_scale(self) -> dict[str, str]:
        """A sentence for each column that is far from its declared scale."""
        scales: dict[str, tuple[float, float] | None] = {self._schema.outcome: self._schema.outcome_scale}
        for name, is_declared in self._schema.numbers:  # the stored form has dates as days
            scales[name] = is_declared and (self._learnt[name]["mean"], self._learnt[name]["deviation"])
        sentences = {}
        for name, values in self.numbers.items():
            if (scale := scales[name]) and (own := moments_of(values)):
                declared = (own[0], scale[0], scale[1] ** 2)
                if is_far(own, declared):
                    sentences[name] = (
                        f"column {name!r} is {described(own)}, but is declared as {described(declared)}; {FIX}"
                    )
        return sentences

    def refuse_problems(self, source: str = "") -> None:
        """Raise BadInput with all problems, if there are any."""
        problems = [*dict.fromkeys(self.problems)]
        if len(problems) > 1:
            problems.insert(0, f"the file has {len(problems)} problems:")
        if problems:
            raise BadInput(source + "\n- ".join(problems))

    def cells(self, name: str, allowed: Sequence[str] = ()) -> list[str | None]:
        """A column as text, spelled as in `allowed` where it matches."""
        return table_schema.role(self._frame, {**self._stored, "roles": {"any": name}}, "any", allowed) or []

    def _column(self, name: Any, allowed: Sequence[str], is_feature: bool = False) -> np.ndarray:
        try:
            if self.places.keys() >= ({name} if isinstance(name, str) else {*name}):
                return self._codes(name, allowed, is_feature) if allowed else self._numbers(name)
        except BadInput as error:
            self.problems.append(str(error))
        return np.zeros(len(self._frame))

    def _numbers(self, name: str) -> np.ndarray:
        column = self._frame.iloc[:, self.places[name]]
        if name in self._learnt and self._learnt[name]["sort"] == "date":
            return table_schema.numbers(table_schema.converted(column, name, "date", self._stored), "date")
        try:
            return table_schema.numbers(table_schema.converted(column, name, "number", self._stored), "number")
        except BadInput:  # which names only the first
            cells = self.cells(name)
            if not (words := [cell for cell in dict.fromkeys(cells) if cell and not is_number(cell)]):
                raise
            raise BadInput(
                f"column {name!r} contains {_located(words, cells)}; write a number, or leave the cell empty"
            ) from None

    def _codes(self, name: str, allowed: Sequence[str], is_feature: bool) -> np.ndarray:
        cells = self.cells(name, allowed)
        codes = {None: math.nan} | {value: i for i, value in enumerate(allowed)}
        unknown = [cell for cell in dict.fromkeys(cells) if cell not in codes]
        if is_feature and table_schema.OTHER in allowed:
            codes |= dict.fromkeys(unknown, codes[table_schema.OTHER])
        elif unknown:
            self.problems.append(f"column {name!r} contains {_located(unknown, cells)}; use only {[*allowed]!r:.200}")
        return np.array([codes.get(cell, 0) for cell in cells], dtype=float)


def moments_of(values: np.ndarray) -> Moments | None:
    """Those of the values that are not missing; None if these are too few."""
    known = values[~np.isnan(values)]
    return (len(known), float(known.mean()), float(known.var())) if len(known) >= MIN_SAMPLES else None


def rows_in_words(mask: np.ndarray) -> str:
    first, more = int(mask.argmax()) + 1, int(mask.sum()) - 1
    return f"row {first} and {more:,} more" if more else f"row {first}"


def _located(wrong: Sequence[str | None], cells: Sequence[str | None]) -> str:
    found = [f"{value!r:.40} ({rows_in_words(np.array(cells, dtype=object) == value)})" for value in wrong[:SHOWN]]
    if len(wrong) > SHOWN:
        found.append(f"{len(wrong) - SHOWN:,} other values")
    return listed(found)
