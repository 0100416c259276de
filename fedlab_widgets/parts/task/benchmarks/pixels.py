"""The images that a built-in dataset's `normalise` accepts."""

from typing import Any

import torch
from torch import Tensor

from ....core.errors import BadInput
from ....readers.user_arrays import as_array

ROUNDING = 1e-4


def unit_pixels(images: Any) -> Tensor:
    """Return images as float32. Raises BadInput unless all values are between 0 and 1."""
    if not isinstance(images, Tensor):
        images = torch.from_numpy(as_array(images).copy())
    pixels = images.float()
    in_range = (pixels >= -ROUNDING) & (pixels <= 1 + ROUNDING)
    if not in_range.all():
        raise BadInput(
            f"images has values from {pixels.min():g} to {pixels.max():g}, but normalise takes pixels from 0 to 1; "
            "divide raw pixels by their largest possible value, which is usually 255"
        )
    return pixels
