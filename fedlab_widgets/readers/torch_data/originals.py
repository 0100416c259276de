"""The images or texts in a Dataset's samples, as a pretrained backbone reads them."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

import torch
from torch import Tensor

from ...core.errors import BadInput
from ..images.image_files import scaled, upright
from ..text.byte_texts import MAX_BYTES, as_rows
from .batch_format import ID_KEYS, TARGET_KEYS

SIDE = 64  # of the images that a model without its own preprocessing gets, as from `from_folder`
TEXT_KEYS = ("text", "sentence", "content")


@dataclass(frozen=True)
class OriginalField:
    """A field whose values cannot be batched as they are.

    Attributes:
        key: Its key or position.
        shape: For images, the [channels, height, width] that they are resized to.
    """

    key: Any
    kind: Literal["images", "texts"]
    shape: tuple[int, ...] = ()

    @classmethod
    def find(cls, samples: Sequence[Any], inputs: Any, taken: Collection[Any]) -> OriginalField | None:
        """The one field of images, or else of texts, among those that `inputs` names or that are not `taken`."""
        from PIL import Image

        fields = sample_fields(samples[0])
        if inputs is None:
            keys = [key for key in fields if key not in (*taken, *TARGET_KEYS, *ID_KEYS)]
        else:
            keys = [key for key in fields if key == inputs or [key] == inputs]
        images = [key for key in keys if isinstance(fields[key], Image.Image)]
        texts = [key for key in keys if isinstance(fields[key], str)]
        if any(hasattr(fields[key], "shape") and fields[key].shape for key in keys):  # then a string is only a name
            texts = []
        elif isinstance(samples[0], Mapping):
            texts = [key for key in texts if key in TEXT_KEYS] or texts
        else:
            texts = texts[:1]
        if len(found := images or texts) > 1:
            raise BadInput(f"data has several fields with images or texts: {found}. Choose one with inputs=.")
        if not images:
            return cls(texts[0], "texts") if texts else None
        return cls(images[0], "images", _common_shape([sample_fields(sample)[images[0]] for sample in samples]))

    def converted(self, sample: Any) -> Any:
        """The sample with a tensor in this field: a resized image in [0, 1], or a text's first bytes."""
        fields = sample_fields(sample)
        value = fields[self.key]
        if not (isinstance(value, str) and value.strip() if self.kind == "texts" else hasattr(value, "getbands")):
            raise BadInput(f"data has {value!r:.40} among the {self.kind} in field {self.key!r}. Drop such samples.")
        if self.kind == "texts":
            row = as_rows([value])[0, :MAX_BYTES]
            fields[self.key] = torch.nn.functional.pad(row, (0, MAX_BYTES - len(row)))
        else:
            fields[self.key] = torch.from_numpy(scaled([value], image_format(self.shape))[0])
        return fields if isinstance(sample, Mapping) else tuple(fields.values())


def sample_fields(sample: Any) -> dict[Any, Any]:
    """By key or position. A sample may also be its inputs alone."""
    if isinstance(sample, Mapping):
        return dict(sample)
    return dict(enumerate(sample if isinstance(sample, (tuple, list)) else [sample]))


def image_format(shape: Sequence[int]) -> dict[str, Any]:
    """As `Task.image_file_schema`, for images in [0, 1]."""
    return {"shape": [*shape], "bits": 0, "range": [0, 1]}


def are_pixels(x: Any) -> bool:
    """Whether a batch holds greyscale or colour images in [0, 1], as torchvision's `ToTensor` gives them."""
    if not (isinstance(x, Tensor) and x.dim() == 4 and x.shape[1] in (1, 3) and x.is_floating_point()):
        return False
    lowest, highest = x.aminmax()
    return bool(lowest >= 0 and highest <= 1)


def as_original(value: Any) -> Any:
    """A text as it is, and a PIL image or a tensor [channels, height, width] as an RGB image."""
    from PIL import Image

    if isinstance(value, str):
        return value
    if isinstance(value, Image.Image):
        return upright(value, bits=0)
    pixels = torch.as_tensor(value).cpu()
    if pixels.is_floating_point() and are_pixels(pixels[None]):
        pixels = (255 * pixels).round().byte()
    if pixels.dtype != torch.uint8 or pixels.dim() != 3 or len(pixels) not in (1, 3):
        raise BadInput(
            f"a sample of shape {[*pixels.shape]} is not an image with values from 0 to 1; leave out any Normalize, "
            "since the backbone applies its own"
        )
    return Image.fromarray(pixels.expand(3, -1, -1).permute(1, 2, 0).numpy())


def _common_shape(images: Sequence[Any]) -> tuple[int, ...]:
    """Their own size, if they share a small one."""
    images = [image for image in images if hasattr(image, "getbands")]
    channels = 1 if all(image.mode in ("1", "L") for image in images) else 3
    (width, height), *others = {image.size for image in images}
    return (channels, SIDE, SIDE) if others or max(width, height) > SIDE else (channels, height, width)
