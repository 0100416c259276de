"""The values beside texts that are not names: numeric targets, times and IDs. They follow the rules for tables."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ..samples.target_kind import CLASSES_IF_ONE
from ..tables import role_columns
from ..tables.table import Table
from ..unlabelled import is_unlabelled
from .text_corpus import Corpus, structured

if TYPE_CHECKING:
    import pandas as pd  # slow to import


def settle_numbers(corpus: Corpus, kind: str | None, unlabelled: Any) -> None:
    """If the labels are no classes, turn them into numbers, and drop the texts that lack one. Raises BadInput."""
    if "labels" not in corpus.values or kind == "classification":
        return
    cells = [structured(value) for value in corpus.values["labels"]]
    table = _table(cells)
    if table is None:  # lists of unequal lengths, which are reported as classes
        return
    targets = table.frame
    has_several = targets.shape[1] > 1
    if has_several and kind in (None, CLASSES_IF_ONE) and not corpus.target_names[1:] and _are_class_lists(targets):
        return
    kind = role_columns.kind_of_targets(targets, "labels", kind, unlabelled)
    if kind == "classification":
        return
    try:
        numbers = role_columns.as_numbers(targets)
    except (TypeError, ValueError) as error:
        raise BadInput(
            f"labels must hold numbers for kind = {kind!r} ({error}); correct or clear such values"
        ) from None
    corpus.kind, corpus.values["labels"] = kind, [*(numbers if has_several else numbers[:, 0])]
    corpus.notes += table.column_notes.values()
    lacks_label = ~np.isfinite(numbers).all(1) | is_unlabelled(numbers[:, 0], None if has_several else unlabelled)
    corpus.drop(np.flatnonzero(lacks_label).tolist(), "as their label is missing")


def settle_keys(corpus: Corpus) -> None:
    """Turn times and IDs into rows of comparable values, and drop the texts that lack one. Raises BadInput."""
    import pandas as pd

    for argument, cells in corpus.keys.items():
        if (table := _table(cells)) is None:
            raise BadInput(f"{argument} has lists of unequal lengths; give one value per text")
        values = role_columns.key_columns(table, argument, [*table.frame.columns])
        corpus.keys[argument] = [*values.itertuples(index=False, name=None)]
        corpus.drop(np.flatnonzero(pd.isna(values).any(axis=1)).tolist(), f"as they have no value for {argument}")


def _table(cells: list[Any]) -> Table | None:
    """One column for single values, or several for lists of one length; None for other lists."""
    import pandas as pd

    widths = {len(cell) if isinstance(cell, list) else 1 for cell in cells if cell is not None}
    if len(widths) != 1 or any(isinstance(cell, dict) for cell in cells):
        return None if widths else Table.of(pd.DataFrame({"value": cells}))
    (width,) = widths
    rows = [cell if isinstance(cell, list) else [cell] * width for cell in cells]
    return Table.of(pd.DataFrame(rows).add_prefix("value ")) if width else None


def _are_class_lists(targets: pd.DataFrame) -> bool:
    """Whether lists such as [3, 7] name classes, and are neither flags nor scores."""
    values = targets.dropna()
    is_numeric = all(column.dtype.kind in "biuf" for _, column in values.items())
    return not is_numeric or not values.isin([0, 1]).all(axis=None) and not (values % 1).any(axis=None)
