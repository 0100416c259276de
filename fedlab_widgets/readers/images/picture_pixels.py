"""Decoding image files into one array of bytes."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from ...core.advice import advice
from ...core.machine import processors
from ...core.watched import watched
from .image_files import opened, pixels
from .photos import Photo
from .pictures import ReadOptions, check_room

if TYPE_CHECKING:
    from PIL import Image

Source = Path | bytes   # an image file, or its content
SIDE = 64       # default size of images that differ in size or are larger
CHUNK = 64      # images per task of a decoding thread
ORIENTATION = 0x0112   # EXIF tag; its values 5 to 8 swap height and width


@dataclass(frozen=True)
class Decoded:
    """x: uint8 [n, channels, height, width] of the sources `used`. failed: why the others were not, by position."""

    x: np.ndarray
    used: list[int]
    failed: dict[int, str]
    bits: int | None
    facts: list[str]
    notes: list[str]
    photos: list[Photo]


@dataclass(frozen=True)
class Header:
    """What is known of an image before decoding it. size: (height, width) when upright."""

    size: tuple[int, int]
    grey: bool
    animated: bool
    sixteen_bits: bool


def decode(folder: Path, sources: Sequence[Source], options: ReadOptions) -> Decoded:
    """Decode all readable images at one size. Raises BadInput, before allocating, if they do not fit into memory."""
    size, colour, way_out = options.size, options.colour, "use a smaller size or fewer images"
    if size:   # before any file is opened
        check_room(folder, len(sources), (3 if colour else 1, *size), way_out)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")   # Pillow warns about unusual metadata
        found = [_header(source) for source in watched(sources, "Checking images", len(sources))]
        failed = {i: why for i, why in enumerate(found) if isinstance(why, str)}
        headers = {i: header for i, header in enumerate(found) if isinstance(header, Header)}
        sizes = {header.size for header in headers.values()}
        if not size:
            own = next(iter(sizes)) if len(sizes) == 1 else (SIDE, SIDE)
            size = own if max(own) <= SIDE else (SIDE, SIDE)
        channels = 3 if colour or colour is None and not all(header.grey for header in headers.values()) else 1
        check_room(folder, len(headers), (channels, *size), way_out)
        deep = [sources[i] for i, header in headers.items() if header.sixteen_bits]
        bits = options.bits or (_bits_in_use(deep) if deep else None)
        used, x = list(headers), np.empty((len(headers), channels, *size), dtype=np.uint8)
        chunks = watched(fill(x, [sources[i] for i in used], bits or 16), "Reading images", len(used) / CHUNK)
        broken = {row: why for chunk in chunks for row, why in chunk.items()}
    if broken:
        failed |= {used[row]: why for row, why in broken.items()}
        x, used = np.delete(x, list(broken), axis=0), [i for i in used if i not in failed]
    notes = []
    if animated := sum(headers[i].animated for i in used):
        notes.append(f"{_images_have(animated)} several frames, and the first is used.")
    if deep and bits and not options.bits:
        notes.append(f"{_images_have(len(deep))} 16-bit values, of which {bits} bits are in use: {2 ** bits - 1:,} is "
                     "white." + advice("no control", " Set bits= to choose another range."))
    how = advice("no control", "; set size= to choose another. fl.Pretrained reads the originals")
    facts = [f"They were resized to that size{how}."] if sizes - {size} else []
    return Decoded(x, used, failed, bits, facts, notes, [Photo.of(sources[i]) for i in used])


def fill(x: np.ndarray, sources: Sequence[Source], bits: int = 16) -> Iterator[dict[int, str]]:
    """Decode each source into its row of x. Yields, for each CHUNK of rows, those that failed and why."""
    def chunk(first: int) -> dict[int, str]:
        broken = {}
        for i in range(first, min(first + CHUNK, len(sources))):
            try:
                x[i] = pixels(sources[i], x.shape[1:], bits)
            except Exception as error:   # Pillow raises many types for a broken file
                broken[i] = _why(error)
        return broken

    threads = ThreadPoolExecutor(processors())   # Pillow releases the GIL while decoding
    try:
        yield from threads.map(chunk, range(0, len(sources), CHUNK))
    finally:
        threads.shutdown(cancel_futures=True)


def _header(source: Source) -> Header | str:
    """The header of an image, or why the image cannot be used."""
    from PIL import Image

    if isinstance(source, Path) and not source.is_file():   # a pipe would never end
        return "a broken link or not a regular file"
    try:
        with opened(source) as image:
            if image.width * image.height > (Image.MAX_IMAGE_PIXELS or float("inf")):
                return f"more than {Image.MAX_IMAGE_PIXELS:,} pixels"
            if image.mode == "F" or image.mode == "I" and image.format == "TIFF":
                return "32-bit values, whose white level is unknown; save with 8 or 16 bits"
            # Pillow reports a TIFF upright already. Only small images keep their size, and a PNG is decoded for EXIF.
            turned = image.format != "TIFF" and max(image.size) <= SIDE and image.getexif().get(ORIENTATION) in (
                5, 6, 7, 8)
            size = image.size if turned else (image.height, image.width)
            animated = image.format != "MPO" and getattr(image, "is_animated", False)
            return Header(size, _is_grey(image), animated, image.mode.startswith("I"))
    except Exception as error:
        return _why(error)


def _bits_in_use(sources: Sequence[Source]) -> int:
    """The bit depth of 16-bit images. One depth serves all, so that their brightness stays comparable."""
    seen = 0
    for source in watched(sources, "Measuring the bit depth", len(sources)):
        try:
            with opened(source) as image:
                seen |= int(np.bitwise_or.reduce(np.asarray(image), axis=None))
        except Exception:   # reported when the image is decoded
            continue
    return min(max(seen.bit_length(), 8), 16) if seen & 0xFF else 16   # else 8-bit values are in the upper byte


def _images_have(count: int) -> str:
    return f"{count:,} {'image has' if count == 1 else 'images have'}"


def _is_grey(picture: Image.Image) -> bool:
    if picture.mode == "P":
        colours = np.array(picture.getpalette("RGB")).reshape(-1, 3)
        return bool((colours == colours[:, :1]).all())
    return picture.mode in ("1", "L", "LA", "La") or picture.mode.startswith("I")


def _why(error: Exception) -> str:
    from PIL import Image

    if isinstance(error, Image.DecompressionBombError):
        return f"more than {Image.MAX_IMAGE_PIXELS:,} pixels"
    if isinstance(error, OSError) and error.strerror:
        return f"cannot be opened ({error.strerror})"
    return "damaged or not an image"
