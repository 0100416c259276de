"""Which groups an audit compares: one column or several that are crossed, and ranges of those that hold numbers."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

import ipywidgets as w

from ...core.errors import BadInput
from ...disparity.audit import MOST_BINS, _numbers
from ..data.data_texts import WORDS
from ..data.file_chooser import choice, chosen, offer
from ..kit.explain import explained
from ..kit.field_texts import Word

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and whoever has no file of their own does without

MOST_COLUMNS = 3   # that are crossed
RANGES = "4"       # to begin with
CUT = Word(
    f"This column has more than {MOST_BINS} distinct numbers, so it is binned. Enter the number of equally populated "
    "bins, or their edges. A bin includes its lower edge and excludes the upper one, except for the last bin.",
    "4, or 18, 25, 40, 65 for the bins 18 to 24, 25 to 39 and 40 to 65.",
    "Move an edge: does the gap depend on the bins?")


class Groups(w.VBox):
    """A menu for each column of groups, the next one open once this one is chosen, and ranges where they are needed.

    `chosen()` says what is chosen.
    """

    def __init__(self, called: str, layout: w.Layout):
        self.frame: pd.DataFrame | None = None
        names = [called, *["Intersect with"] * (MOST_COLUMNS - 1)]
        own = {"width": "auto", "min_width": "0"}   # one each, since they come and go one by one
        self.columns = [choice(name, own) for name in names]
        self.ranges = [w.Text(description="Bins", continuous_update=False, layout=own,
                              style={"description_width": ""}) for _ in names]
        words = ["sensitive attribute", *["intersect with"] * (MOST_COLUMNS - 1)]
        self._columns = [explained(column, WORDS[name]).add_class("fl-field")
                         for column, name in zip(self.columns, words, strict=True)]
        self._ranges = [explained(box, CUT).add_class("fl-field") for box in self.ranges]
        for column in self.columns:
            column.observe(self._follow, "value")
        super().__init__([row for pair in zip(self._columns, self._ranges, strict=True) for row in pair], layout=layout)

    def offer(self, frame: pd.DataFrame, found) -> None:
        """Offer the columns of a new table; `found` is chosen, if any."""
        self.frame = None
        for box in self.ranges:
            box.value = RANGES
        for i, column in enumerate(self.columns):
            offer(column, frame.columns, None if i else found, none=True, called="none" if i else "choose a column")
        self.frame = frame
        self._follow()

    def chosen(self) -> tuple[object, dict | None]:
        """The column, or a list of those that are crossed, and {column: ranges} or None, as `audit` takes them.

        Raises BadInput without a column, and for ranges that are no numbers.
        """
        if not (held := self._held()):
            raise BadInput("no sensitive attribute is selected; choose it above")
        cut = {column: _ranges(box.value, column) for column, box in zip(held, self.ranges, strict=False)
               if many_numbers(self.frame[column])}
        return (held if len(held) > 1 else held[0]), cut or None

    def _held(self) -> list:
        """The columns that are chosen, up to the first menu that says none."""
        held = [chosen(column) for column in self.columns]
        return held[:held.index(None)] if None in held else held

    def _follow(self, _=None) -> None:
        """Show the next menu, and the ranges of the columns that need them."""
        if self.frame is None:
            return
        held = self._held()
        for i, (column, box) in enumerate(zip(self._columns, self._ranges, strict=True)):
            column.layout.display = None if i <= len(held) else "none"
            cut = i < len(held) and many_numbers(self.frame[held[i]])
            box.layout.display = None if cut else "none"
            if cut:
                self.ranges[i].description = f"Bins of {held[i]}"


def many_numbers(column: pd.Series) -> bool:
    """Whether a column holds nothing but numbers, and more different ones than there may be groups.

    >>> import pandas as pd
    >>> many_numbers(pd.Series(range(20))), many_numbers(pd.Series([0, 1] * 10)), many_numbers(pd.Series(list("abc")))
    (True, False, False)
    """
    held = column.dropna() if column.ndim == 1 else column.iloc[:0, 0]
    return _numbers(held.astype(object)) is not None and held.nunique() > MOST_BINS


def _ranges(text: str, name) -> int | list[float]:
    """"4" as a number of ranges, "18, 25, 40" as limits."""
    try:
        found = [float(word) for word in text.replace(";", " ").replace(",", " ").split()]
    except ValueError:
        found = []
    if not found or not all(map(math.isfinite, found)):
        raise BadInput(f"bins of {name} = {text!r}: enter a number from 2 to {MOST_BINS}, or three or more "
                       "increasing edges, e.g. 18, 25, 40, 65")
    return int(found[0]) if len(found) == 1 and found[0] == int(found[0]) else found
