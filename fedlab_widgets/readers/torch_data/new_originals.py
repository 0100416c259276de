"""The images or texts in a Dataset that a model with a backbone is to predict."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from .dataset_reader import Reader, is_dataset
from .originals import OriginalField, are_pixels, as_original, sample_fields


def in_dataset(x: Any, image_format: Mapping[str, Any] | None) -> tuple[Iterator[Any], int] | None:
    """They and their number, also for a batch of images in [0, 1] if the task had such; None for anything else."""
    if image_format and image_format["range"] == [0, 1] and are_pixels(x):
        return map(as_original, x), len(x)
    if not is_dataset(x) or isinstance(x, list) and all(map(_is_pair_of_texts, x)):
        return None
    reader = Reader(x, "x", None)
    first = sample_fields(reader.stored[int(reader.indices[0])])
    field = OriginalField.find([first], None, ())
    key = field.key if field else next(iter(first))
    return (reader.original(row, key) for row in range(len(reader))), len(reader)


def _is_pair_of_texts(sample: Any) -> bool:
    return isinstance(sample, tuple) and all(isinstance(part, str) for part in sample)
