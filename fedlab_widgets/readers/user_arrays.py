"""Converts the arrays that a user passes to NumPy, whatever their library or device. It does not import torch."""

import math
from typing import Any

import numpy as np

from .tables.table_limits import require_memory


def without_tensors(value: Any) -> Any:
    """An argument with NumPy's arrays in place of tensors, also in a list, tuple or dict. Other values are kept."""
    if hasattr(type(value), "detach"):
        tensor = value.detach().cpu().to_dense()
        lacks_numpy_type = str(tensor.dtype) == "torch.bfloat16"
        return (tensor.float() if lacks_numpy_type else tensor).numpy()[()]  # a single number becomes hashable
    if type(value) is dict:
        return {key: without_tensors(item) for key, item in value.items()}
    if type(value) in (list, tuple) and value and hasattr(type(value[0]), "detach"):
        return type(value)(map(without_tensors, value))
    return value


def as_array(values: Any) -> np.ndarray:
    if hasattr(values, "toarray"):  # sparse, from scikit-learn
        require_room("a sparse matrix", values.shape, values.dtype.itemsize)
        return values.toarray()
    array = np.asarray(without_tensors(values))
    may_hide_gaps = array.dtype.kind == "U" and isinstance(values, (list, tuple)) and "nan" in array
    return np.array(values, dtype=object) if may_hide_gaps else array


def require_room(what: str, shape: tuple[int, ...], itemsize: int) -> None:
    fix = "use fewer samples or features, or give fl.from_datasets a Dataset that loads them one by one"
    require_memory(itemsize * math.prod(shape), f"{what} of shape {list(shape)}, stored densely,", fix)
