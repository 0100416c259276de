"""Checking and encoding the arguments of `from_arrays`: features, targets, groups and clients."""

from __future__ import annotations

import math
import warnings
from collections.abc import Sequence
from typing import Any

import numpy as np

from ...core.data.favourable import evident_favourable
from ...core.errors import BadInput
from ...core.identifiers import clean, match
from ...readers.user_arrays import as_array, require_room
from .criteria import BINARY, CATEGORICAL, is_standard
from .objective import Options

LARGE_TARGET = 10   # regression targets beyond this make training with squared error unstable


def features(field: str, values: Any) -> tuple[np.ndarray, bool]:
    """The inputs as float32, and whether they were integers."""
    try:
        given = values if hasattr(values, "toarray") else as_array(values)
        if hasattr(given, "toarray") or given.dtype != np.float32 or not given.flags.c_contiguous:
            require_room(field, given.shape, 4)
        x = np.ascontiguousarray(as_array(given.astype(np.float32)) if hasattr(given, "toarray") else given, np.float32)
    except BadInput:
        raise
    except (TypeError, ValueError) as error:
        raise BadInput(f"{field} contains non-numeric values ({error}); pass an array [samples, features], a data "
                       "frame with text to fl.from_frame, or a Dataset to fl.from_datasets") from None
    if not np.isfinite([x.min(initial=0), x.max(initial=0)]).all():
        raise BadInput(f"{field} has missing or infinite values; impute them or drop these samples")
    return x, given.dtype.kind in "iu"


def per_sample(field: str, values: Any, samples: int, scalar: bool = True, gaps: bool = False) -> np.ndarray:
    """One value per sample, or one array unless `scalar`. Values may be missing only with `gaps`."""
    import pandas as pd

    try:
        array = as_array(values)
    except ValueError:
        raise BadInput(f"{field} has entries of different lengths. Pad them, or use fl.from_datasets.") from None
    if (array.shape if scalar else array.shape[:1]) != (samples,):
        raise BadInput(f"{field} has shape {array.shape}, but X has {samples} samples; pass one value per sample")
    if not gaps and pd.isna(array).any():
        raise BadInput(f"{field} has missing values; drop these samples or assign them a separate value")
    return array


def encoded(values: np.ndarray) -> tuple[np.ndarray, tuple[str, ...]]:
    """Codes [n], and the sorted names that they index."""
    if values.dtype == object:
        import pandas as pd

        if pd.api.types.infer_dtype(values.reshape(-1), skipna=False) == "string":   # sort each text once
            places, distinct = pd.factorize(values.reshape(-1))
            codes, names = encoded(distinct.astype(str))
            return codes[places], names
    found, codes = np.unique(values.astype(str) if values.dtype == object else values, return_inverse=True)
    return codes.astype(np.int64).reshape(-1), tuple(map(str, found))


def tidied(codes: np.ndarray, names: tuple[str, ...],
           declared: Sequence[Any] | None) -> tuple[np.ndarray, tuple[str, ...]]:
    """Codes and names after merging names that look identical, in the `declared` order if there is one.

    The code -1 stays as it is.
    """
    cleaned = [clean(name) for name in names]
    order = sorted(set(cleaned)) if cleaned != list(names) else cleaned
    if declared is not None:
        spelled = (clean(str(name)) for name in declared)
        order = list(dict.fromkeys([*filter(set(cleaned).__contains__, spelled), *order]))
    if order == list(names):
        return codes, names
    place = {name: i for i, name in enumerate(order)}
    return np.array([*(place[name] for name in cleaned), -1], dtype=np.int64)[codes], tuple(order)


def targets(y: np.ndarray, options: Options) -> tuple[np.ndarray, tuple[str, ...], dict[str, Any]]:
    """The targets as they are stored, the class names, and the task's fields that describe them."""
    floating, shape = y.dtype.kind == "f", y.shape[1:]
    binary = y.dtype.kind in "biuf" and bool(np.isin(y, (0, 1, options.ignore_index)).all())
    scalar = shape in ((), (1,))
    padded = binary and len(shape) == 1 and not scalar and bool((y == options.ignore_index).any())
    kind = options.kind_for((-1,) if padded else shape, floating, binary, y)
    check_kind(kind, shape, binary)
    if kind == "classification":
        codes, names = encoded(y)
        if len(names) < 2:
            raise BadInput(f"y contains only one class, {names[0]}; a task needs at least two")
        if options.loss is not None and str(options.ignore_index) in names:
            raise BadInput(f"y contains the loss's ignore_index, {options.ignore_index}. Drop these samples.")
        if options.loss is not None and not is_standard(options.loss) and y.dtype.kind in "iuf" and (
                codes != y.reshape(-1)).any():
            warnings.warn(f"loss gets the class indices 0 to {len(names) - 1}, not the labels {', '.join(names[:5])}. "
                          "To pass the labels unchanged, set kind=\"other\".", stacklevel=4)
        return codes, names, options.fields(kind, 0) | {"float_labels": floating, "column_labels": bool(shape)}
    try:
        y = y.astype(np.float64 if kind == "regression" else np.float32 if floating else np.int64, order="C")
    except (TypeError, ValueError) as error:
        raise BadInput(f"y must hold numbers for kind = {kind!r} ({error}).") from None
    if not np.isfinite(y).all():
        raise BadInput("y has infinite values. Drop these samples.")
    counted = y[y != options.ignore_index]
    check_classes(kind, counted.min(initial=0), counted.max(initial=0), None)
    return y, (), options.fields(kind, len(shape)) | outputs_for(kind, shape, floating, counted.max(initial=0), options)


def scaling(y: np.ndarray) -> dict[str, tuple[float, ...]]:
    """The task's fields that standardise these training targets: per column if y is a matrix."""
    y = (y if y.ndim == 2 else y.reshape(-1, 1)).astype(np.float64)
    return {"target_mean": tuple(y.mean(0).tolist()),
            "target_std": tuple(np.where(np.ptp(y, axis=0) > 0, y.std(0), 1).tolist())}


def named_classes(favourable: Any, positive: Any, labels: tuple[str, ...]) -> dict[str, Any]:
    """The task's fields `favourable` and `positive`, as indices of the labels."""
    fields = {"favourable": class_index("favourable", favourable, labels),
              "positive": class_index("positive", positive, labels)}
    if len(labels) == 2:   # with more classes, naming a favourable one must not replace the macro average
        if favourable is None:
            fields["favourable"] = evident_favourable(labels)
        if positive is None and (favourable is not None or fields["favourable"] == 0):   # else None means the second
            fields["positive"] = fields["favourable"]
    return fields


def class_index(argument: str, value: Any, labels: tuple[str, ...]) -> int | None:
    if value is None:
        return None
    if (label := match(value, labels)) is None:
        raise BadInput(f"{argument} = {value!r} is not a valid label; " + (
            f"the labels are {', '.join(labels[:10])}" if labels else "it applies to classification only"))
    return labels.index(label)


def check_kind(kind: str, shape: tuple[int, ...], binary: bool) -> None:
    """Raise BadInput if targets of this shape cannot be of this kind."""
    needs = {"classification": (shape in ((), (1,)), "one class index per sample (use argmax on one-hot labels)"),
             "multilabel": (binary and len(shape) > 0, "a vector of 0s and 1s per sample"),
             "segmentation": (len(shape) > 0, "a class index per pixel or token")}
    if kind in needs and not needs[kind][0]:
        raise BadInput(f"kind = {kind!r} needs {needs[kind][1]}, but the targets of shape {list(shape)} do not have "
                       "that form. Convert them or choose another kind.")


def check_classes(kind: str, lowest: float, highest: float, classes: int | None) -> None:
    """Raise BadInput for class indices out of range."""
    if kind in ("classification", "segmentation") and (lowest < 0 or classes and highest >= classes):
        raise BadInput(f"The targets contain {lowest if lowest < 0 else highest:g}, which is not a valid "
                       f"class index (0 to {classes - 1 if classes else 'classes - 1'}). Renumber the classes, mark "
                       "samples with unlabelled=, or set kind=\"regression\" or \"other\".")


def outputs_for(kind: str, shape: tuple[int, ...], floating: bool, highest: float, options: Options) -> dict[str, Any]:
    """The task's fields that say which outputs a model needs: classes, mask channels or target values."""
    channels = kind == "segmentation" and len(shape) > 2 and highest <= 1 and (
        isinstance(options.loss, BINARY) or floating and not isinstance(options.loss, CATEGORICAL))
    classes = kind in ("classification", "segmentation") and not channels
    return {"width": max(round(highest) + 1, 2) if classes else max(math.prod(shape[:1]), 1), "channel_masks": channels}


def unseen_classes(y: np.ndarray, test: np.ndarray, names: tuple[str, ...]) -> list[str]:
    """A note on classes that only the given test set has. Raises BadInput if it has no other: they are misspelt."""
    unseen = np.setdiff1d(y[test], y[~test])
    problem = f"test has labels that the training data lack: {', '.join(repr(names[i]) for i in unseen[:5])}."
    if len(unseen) and np.isin(y[test], unseen).all():
        raise BadInput(f"{problem} Spell them as in training, for example {names[y[~test][0]]!r}.")
    return [f"{problem} The model cannot learn them."] if len(unseen) else []
