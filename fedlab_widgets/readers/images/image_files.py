"""Opens images in the same way for training and for prediction.

Exports contain a copy of this file, so it imports nothing of FedLab Widgets.
"""

from __future__ import annotations

import io
import os
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

if TYPE_CHECKING:
    from PIL import Image

FORMATS = ("BMP", "GIF", "JPEG", "PNG", "PPM", "TIFF", "WEBP")  # for some others Pillow starts programs
KINDS = frozenset(".bmp .gif .jfif .jpe .jpeg .jpg .pbm .pgm .png .pnm .ppm .tif .tiff .webp".split())


def opened(source: Any) -> Image.Image:
    """The image in a file or in its bytes, or a copy of a PIL image."""
    from PIL import Image

    if isinstance(source, Image.Image):
        return source.copy()
    return Image.open(io.BytesIO(source) if isinstance(source, bytes) else source, formats=FORMATS)


def upright(source: Any, bits: int, mode: str = "RGB", least_side: int = 0) -> Image.Image:
    """The first frame, turned as its EXIF data say, and white where it is transparent.

    Args:
        source: As `opened` takes it.
        bits: Those in use in a 16-bit image; 0 refuses such an image.
        mode: "RGB" or "L".
        least_side: If given, a JPEG may be decoded at a lower resolution, down to this many pixels.
    """
    from PIL import Image, ImageOps

    with opened(source) as image:
        if image.mode == "F" or image.mode.startswith("I") and not bits:
            raise ValueError("it has over 8 bits per value, and the run recorded no white level; save it with 8 bits")
        if least_side:
            image.draft(None, (least_side, least_side))
        ImageOps.exif_transpose(image, in_place=True)
        whole = image
        if image.mode.startswith("I"):
            whole = Image.fromarray(np.minimum(np.asarray(image) >> (bits - 8), 255).astype(np.uint8))
        elif image.has_transparency_data:
            whole = Image.alpha_composite(Image.new("RGBA", image.size, "white"), image.convert("RGBA"))
        return whole.convert(mode)


def pixels(source: Any, shape: Sequence[int], bits: int) -> np.ndarray:
    """The `upright` image as uint8 of the shape [channels, height, width]."""
    from PIL import Image

    channels, height, width = shape
    image = upright(source, bits, "L" if channels == 1 else "RGB", 2 * max(height, width))
    if image.size != (width, height):
        image = image.resize((width, height), Image.Resampling.BILINEAR)
    return np.asarray(image).reshape(height, width, channels).transpose(2, 0, 1)


def sources_in(x: Any) -> list[Any] | None:
    """The images in a file, folder, PIL image or list of these; None for anything else, such as an array.

    A folder gives its images and those of its subfolders, sorted by path.
    """
    from PIL import Image

    kinds = (str, os.PathLike, bytes, Image.Image)
    given = [x] if isinstance(x, kinds) else [*x] if isinstance(x, Iterator) else x
    if not isinstance(given, Collection) or isinstance(given, Mapping) or getattr(given, "ndim", 1) != 1:
        return None
    if not len(given) or not all(isinstance(each, kinds) for each in given):
        return None
    return [source for each in given for source in (_files(each) if isinstance(each, kinds[:2]) else [each])]


def _files(name: Any) -> list[Path]:
    path = Path(name).expanduser()
    if os.path.isfile(path):
        return [path]
    found = sorted(path.rglob("*")) if os.path.isdir(path) else []
    visible = [file for file in found if not any(step.startswith(".") for step in file.relative_to(path).parts)]
    images = [file for file in visible if file.suffix.lower() in KINDS and file.is_file()]
    if not images:
        raise ValueError(f"x = {str(name)!r:.200} is neither an image file nor a folder with images; check the path")
    return images


def scaled(sources: Sequence[Any], form: Mapping[str, Any]) -> np.ndarray:
    """New images as float32, in the "shape" and the "range" from black to white of a task's images."""
    black, white = form["range"]
    x = np.empty((len(sources), *form["shape"]), np.float32)
    for i, source in enumerate(sources):
        with _naming(source, i):
            x[i] = pixels(source, form["shape"], form["bits"])
    x /= 255 / (white - black)
    x += black
    return x


def originals(sources: Iterable[Any], bits: int) -> Iterator[Image.Image]:
    """New images at their own size, one at a time."""
    for i, source in enumerate(sources):
        with _naming(source, i):
            image = upright(source, bits)
        yield image


@contextmanager
def _naming(source: Any, position: int) -> Iterator[None]:
    try:
        yield
    except Exception as error:  # Pillow raises many types for a broken file
        name = repr(str(source)) if isinstance(source, Path) else f"x[{position}]"
        raise ValueError(f"{name} cannot be read as an image ({error}); replace it, or leave it out") from None
