"""The small PNGs of the manual and the notebooks.

A figure's file also holds its plotted values, so that a test can check it without a browser.
"""

import io
from pathlib import Path

from PIL import Image, PngImagePlugin

WIDTH = 1400   # pixels: twice the width of the site's text


def small_png(image: Image.Image, width: int = WIDTH, colours: int = 128, values: str | None = None) -> bytes:
    """Encode an image with a palette, scaled down to `width` if it is wider."""
    image, file, metadata = image.convert("RGB"), io.BytesIO(), PngImagePlugin.PngInfo()
    image.thumbnail((width, image.height))
    if values is not None:
        metadata.add_text("values", values, zip=True)
    image.quantize(colours, Image.Quantize.MAXCOVERAGE, kmeans=1).save(file, "png", pnginfo=metadata, optimize=True)
    return file.getvalue()


def decoded(png: bytes) -> Image.Image:
    return Image.open(io.BytesIO(png)).convert("RGB")


def store_figure(path: Path, png: bytes, values: str) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(small_png(decoded(png), values=values))


def stored_values(path: Path) -> str:
    """The values that `store_figure` saved, or "" if there are none."""
    if not path.exists():
        return ""
    with Image.open(path) as image:
        return image.info.get("values", "")
