"""Small grey pictures inside a page."""

from base64 import b64encode
from collections.abc import Sequence
from io import BytesIO

import numpy as np


def png(grey: Sequence[Sequence[int]]) -> str:
    """A picture, rows of numbers from 0 to 255, as the address of a PNG that needs no file."""
    from PIL import Image

    file = BytesIO()
    Image.fromarray(np.array(grey, dtype=np.uint8)).save(file, "PNG")
    return "data:image/png;base64," + b64encode(file.getvalue()).decode()
