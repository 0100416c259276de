"""A user's module as the backbone of `fl.Pretrained`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple, Self

import numpy as np
import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.model_io import Inputs, call
from ...core.errors import BadInput
from ...core.user_code.fingerprint import fingerprint
from ...core.user_code.inner_object import InnerObject
from ...core.user_code.module_copy import own_copy
from ...readers.features.saved_backbone import pooled


class ModuleBackbone(NamedTuple):
    """Like `SavedBackbone`, for a module and the function, if any, that turns a PIL image into its input."""

    module: nn.Module
    transform: Any = None

    def prepared(self, samples: Iterable[Any]) -> Tensor:
        return torch.stack([*map(self._transformed, samples)])

    def signature(self) -> Tensor | None:
        """What the transform makes of a fixed image. A fingerprint of code misses the settings of library objects."""
        from PIL import Image

        if self.transform is None:
            return None
        noise = np.random.RandomState(0).randint(256, size=(300, 400, 3), dtype=np.uint8)
        return self._transformed(Image.fromarray(noise)).half()  # machines round the last digits differently

    def _transformed(self, image: Any) -> Tensor:
        x = self.transform(image.copy())
        if not isinstance(x, Tensor):
            raise BadInput(f"transform returned a {type(x).__name__}; return a tensor [channels, height, width]")
        if not x.equal(self.transform(image)):
            raise BadInput(
                "transform is random, so the features cannot be computed once; remove its augmentation, or pass the "
                "whole model as net"
            )
        return x

    def __call__(self, inputs: Any) -> Tensor:
        outputs = call(self.module, inputs if isinstance(inputs, Tensor) else Inputs(inputs))
        if not (isinstance(outputs, Tensor) or isinstance(outputs, Mapping) and "last_hidden_state" in outputs):
            fix = "pass a module without its head, which returns a tensor of features"
            raise BadInput(f"the backbone returned a {type(outputs).__name__}; {fix}")
        return pooled(outputs, inputs.get("attention_mask") if isinstance(inputs, Mapping) else None)


class OwnBackbone(InnerObject):
    """Holds a `ModuleBackbone`. It lives inside `fl.Pretrained`, and appears in no menu."""

    slot = "net"
    name = "own_backbone"

    has_transform: bool = Field(False, description="whether it reads original images")

    @classmethod
    def of(cls, module: nn.Module, transform: Any = None) -> Self:
        if transform is not None and not callable(transform):
            raise BadInput(f"transform = {transform!r:.60} must be a function from a PIL image to a tensor")
        title = type(module).__name__
        return cls.holding(ModuleBackbone(module, transform), title=title, has_transform=transform is not None)

    @classmethod
    def holding(cls, value: ModuleBackbone, /, **fields: Any) -> Self:
        return super().holding(value, **fields, sha256=fingerprint((cls.snapshot(value), value.signature())))

    @classmethod
    def snapshot(cls, value: ModuleBackbone) -> ModuleBackbone:
        return value._replace(module=own_copy(value.module).float().eval().requires_grad_(False))

    def restored(self, given: Any, strict: bool = True) -> Self:
        other = self.of(given) if isinstance(given, nn.Module) else getattr(given, "module", None)
        if not isinstance(other, OwnBackbone) or other.has_transform != self.has_transform:
            raise BadInput(f"net is not the backbone {self.title}; pass net=fl.Pretrained(...), as for this run")
        if other.sha256 != self.sha256:  # its features would be cached as those of the recorded one
            raise BadInput(f"net = {other.title} has other weights or code than this run's backbone; pass the original")
        return self.linked_like(other)

    def phrase(self) -> str:
        return self.title
