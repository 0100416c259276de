"""The images or texts in a Dataset that a model is to predict."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from .dataset_reader import Reader
from .originals import OriginalField, sample_fields


def originals_in(dataset: Any) -> Iterator[Any]:
    """PIL images or strings, one at a time."""
    reader = Reader(dataset, "x", None)
    first = sample_fields(reader.stored[int(reader.indices[0])])
    field = OriginalField.find([first], None, ())
    key = field.key if field else next(iter(first))
    return (reader.original(row, key) for row in range(len(reader)))
