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

Source = Path | bytes  # an image file, or its content
SIDE = 64  # default size of images that differ in size or are larger
CHUNK = 64  # images per task of a decoding thread
WAY_OUT = "use a smaller size or fewer images"
ORIENTATION = 0x0112  # EXIF tag; its values 5 to 8 swap height and width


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
    if options.size:  # before any file is opened
        check_room(folder, len(sources), (3 if options.colour else 1, *options.size), WAY_OUT)
    with warnings.catch_warnings(action="ignore"):  # Pillow warns about unusual metadata
        headers, failed = _headers(sources)
        shape = _shape([*headers.values()], options)
        check_room(folder, len(headers), shape, WAY_OUT)
        deep = [sources[i] for i, header in headers.items() if header.sixteen_bits]
        bits = options.bits or _bits_in_use(deep)
        x, broken = _pixels({i: sources[i] for i in headers}, shape, bits)
    used = [i for i in headers if i not in broken]
    notes = [*_notes([headers[i] for i in used], None if options.bits else bits)]
    how = advice("no control", "; set size= to choose another. fl.Pretrained reads the originals")
    facts = [f"They were resized to that size{how}."] * any(header.size != shape[1:] for header in headers.values())
    return Decoded(x, used, failed | broken, bits, facts, notes, [Photo.of(sources[i]) for i in used])


def fill(x: np.ndarray, sources: Sequence[Source], bits: int = 16) -> Iterator[dict[int, str]]:
    """Decode each source into its row of x. Yields, for each CHUNK of rows, those that failed and why."""

    def chunk(first: int) -> dict[int, str]:
        broken = {}
        for i in range(first, min(first + CHUNK, len(sources))):
            try:
                x[i] = pixels(sources[i], x.shape[1:], bits)
            except Exception as error:  # Pillow raises many types for a broken file
                broken[i] = _why(error)
        return broken

    threads = ThreadPoolExecutor(processors())  # Pillow releases the GIL while decoding
    try:
        yield from threads.map(chunk, range(0, len(sources), CHUNK))
    finally:
        threads.shutdown(cancel_futures=True)


def _headers(sources: Sequence[Source]) -> tuple[dict[int, Header], dict[int, str]]:
    """The headers of the usable images, and why the others are not, each by position."""
    found = [*enumerate(map(_header, watched(sources, "Checking images", len(sources))))]
    headers = {i: header for i, header in found if isinstance(header, Header)}
    return headers, {i: why for i, why in found if isinstance(why, str)}


def _shape(headers: Sequence[Header], options: ReadOptions) -> tuple[int, ...]:
    """The channels, height and width that all images get."""
    sizes = {header.size for header in headers}
    own = [*sizes][0] if len(sizes) == 1 and max(max(sizes)) <= SIDE else (SIDE, SIDE)
    colour = not all(header.grey for header in headers) if options.colour is None else options.colour
    return 3 if colour else 1, *(options.size or own)


def _pixels(sources: dict[int, Source], shape: Sequence[int], bits: int | None) -> tuple[np.ndarray, dict[int, str]]:
    """The images that can be decoded, and why the others cannot, by their keys."""
    x, keys = np.empty((len(sources), *shape), dtype=np.uint8), [*sources]
    chunks = watched(fill(x, [*sources.values()], bits or 16), "Reading images", len(sources) / CHUNK)
    broken = {row: why for chunk in chunks for row, why in chunk.items()}
    return np.delete(x, [*broken], axis=0) if broken else x, {keys[row]: why for row, why in broken.items()}


def _notes(headers: Sequence[Header], measured_bits: int | None) -> Iterator[str]:
    if animated := sum(header.animated for header in headers):
        yield f"{_images_have(animated)} several frames, and the first is used."
    if bits := measured_bits:
        deep = _images_have(sum(header.sixteen_bits for header in headers))
        fix = advice("no control", " Set bits= to choose another range.")
        yield f"{deep} 16-bit values, of which {bits} bits are in use: {2**bits - 1:,} is white.{fix}"


def _header(source: Source) -> Header | str:
    """The header of an image, or why the image cannot be used."""
    from PIL import Image

    if isinstance(source, Path) and not source.is_file():  # a pipe would never end
        return "a broken link or not a regular file"
    try:
        with opened(source) as image:
            if image.width * image.height > (Image.MAX_IMAGE_PIXELS or float("inf")):
                return f"more than {Image.MAX_IMAGE_PIXELS:,} pixels"
            if image.mode == "F" or image.mode == "I" and image.format == "TIFF":
                return "32-bit values, whose white level is unknown; save with 8 or 16 bits"
            # Pillow reports a TIFF upright already. Only small images keep their size, and a PNG is decoded for EXIF.
            turned = (
                image.format != "TIFF" and max(image.size) <= SIDE and image.getexif().get(ORIENTATION) in (5, 6, 7, 8)
            )
            size = image.size if turned else (image.height, image.width)
            animated = image.format != "MPO" and getattr(image, "is_animated", False)
            return Header(size, _is_grey(image), animated, image.mode.startswith("I"))
    except Exception as error:
        return _why(error)


def _bits_in_use(sources: Sequence[Source]) -> int | None:
    """The bit depth of any 16-bit images. One depth serves all, so that their brightness stays comparable."""
    if not sources:
        return None
    seen = 0
    for source in watched(sources, "Measuring the bit depth", len(sources)):
        try:
            with opened(source) as image:
                seen |= int(np.bitwise_or.reduce(np.asarray(image), axis=None))
        except Exception:  # reported when the image is decoded
            continue
    return min(max(seen.bit_length(), 8), 16) if seen & 0xFF else 16  # else 8-bit values are in the upper byte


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
