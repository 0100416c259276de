"""What adapters and offsite tuning share: a new head trains, and the pretrained statistics stay as they are."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Self

from pydantic import Field, ValidationInfo, model_serializer, model_validator
from torch import nn

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.spec.part import OMIT_DEFAULT, slot
from ...core.spec.saved_spec import SavedSpec
from ...core.user_code.user_objects import runs_user_code
from ..net.base import Net
from ..net.language_model import language_model
from ..net.warm_start import WarmStart
from .own_head import found_head, named_head


class FineTuning(Net):
    """Base class of the models that freeze most or all of another one."""

    needs_rows = True

    of: slot(Net) = Field(WarmStart(), description="the pretrained model, which is frozen")  # type: ignore[valid-type]
    head: tuple[str, ...] | None = Field(
        None,
        json_schema_extra=OMIT_DEFAULT,
        description="names of further layers to train in full; by default, the head of your own module",
    )

    @property
    def tuned_base(self) -> Net:
        return self.of

    @property
    def _finds_head(self) -> bool:
        """Whether the head may be new. A built-in model's head is as trained as its other layers."""
        return self.head is None and runs_user_code(self.of) and not self.of.pretrained

    @model_serializer(mode="wrap")
    def _with_name(self, inner: Any) -> dict:  # pydantic 2.10 resolves this type in the module of each subclass
        return super()._with_name(inner) | ({"head": None} if self._finds_head else {})

    @model_validator(mode="after")
    def _as_saved(self, info: ValidationInfo) -> Self:
        """A spec from before version 0.8 has no such field, and trained no head."""
        if isinstance(info.context, SavedSpec) and self._finds_head and "head" not in self.model_fields_set:
            vars(self)["head"] = ()
        return self

    def _own_head(self, net: nn.Module, data: Data) -> list[nn.Parameter]:
        if self.head and language_model(net):
            raise BadInput(
                f"net.head = {self.head} is not supported with net.of = {self.of._title}, whose new layers are always "
                "trained; set it to None"
            )
        if self._finds_head:
            return [weight for weight in found_head(net, data) if weight.requires_grad]
        return named_head(net, self.head or ())


@contextmanager
def restored_statistics(net: nn.Module) -> Iterator[None]:
    """A context after which the running statistics are as before, whatever has passed through the model."""
    layers = [layer for layer in net.modules() if getattr(layer, "track_running_stats", False)]
    saved = [(layer, {name: buffer.clone() for name, buffer in layer.named_buffers()}) for layer in layers]
    yield
    for layer, buffers in saved:
        layer.load_state_dict(buffers, strict=False)
