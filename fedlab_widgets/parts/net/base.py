"""What a net must do."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable
from functools import wraps
from typing import TYPE_CHECKING, Any, ClassVar

import torch
from torch import nn

from ...core.data.client_data import Data
from ...core.imports import is_built_in
from ...core.spec.part import Part, parts_in
from ...core.user_code.module_copy import own_copy

if TYPE_CHECKING:
    from .pretrained import Pretrained


def _copying(build: Callable[..., Any]) -> Callable[..., Any]:
    """A user's `build` may return an existing module, which wrappers such as LoRA would otherwise modify."""
    @wraps(build)
    def copied(*args: Any, **kwargs: Any) -> Any:
        module = build(*args, **kwargs)
        return own_copy(module) if isinstance(module, nn.Module) else module

    return copied


class Net(Part):
    """Base class of models: builds the `nn.Module` that is trained."""

    slot = "net"
    _for_users: ClassVar[tuple[str, ...]] = ("build",)
    client_nets: ClassVar[Any] = ()   # the models that clients get in turn, if they do not all have this one
    needs_rows: ClassVar[bool] = False   # whether the trained weights are unusable without `warm`
    _warms_on_any_samples: ClassVar[bool] = False   # whether `warm` reads only their form and the names of labels
    pretrained: ClassVar[bool] = False   # whether the initial weights have been trained already
    takes_adapters: ClassVar[bool] = False   # whether it may hold pretrained layers that an adapter can fine-tune
    makes: ClassVar[tuple[str, ...]] = ()   # the views that are the run's result, which the lab always shows
    undoes_feature_scaling: ClassVar[Any] = False   # whether it works in a table's own units, not its scaled ones
    own_task: ClassVar[Any] = None   # a task whose loss and metrics replace the experiment's, if targets play no part

    @classmethod
    def __pydantic_init_subclass__(cls, **kwargs: Any) -> None:
        super().__pydantic_init_subclass__(**kwargs)
        if "build" in vars(cls) and not is_built_in(cls):
            type.__setattr__(cls, "build", _copying(cls.build))

    @classmethod
    def coerce(cls, value: Any) -> Part | None:
        from .torch_module import TorchModule  # a subclass of this class

        return TorchModule.of(value) if callable(value) else None

    @abstractmethod
    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        """Build the module. Torch is already seeded, so the initial weights are reproducible.

        Args:
            inputs: The shape of one sample.
            outputs: The number of outputs.

        Returns:
            A module that maps [B, *inputs] to [B, outputs].
        """

    def build_for(self, data: Data) -> nn.Module:
        """Build the module for a task's data. Override it if the module depends on more than their shapes."""
        return self.build(data.x.shape[1:], data.outputs)

    def adapt_to_loss(self, module: nn.Module, task: Any, data: Data) -> None:
        """Set whatever the built module must know of the task's loss. It is on the device of the data."""

    @property
    def public_rows(self) -> int:
        """Return the number of training samples set aside for pretraining. They are public and belong to no client."""
        return 0

    @property
    def _fitted_to_clients(self) -> str:
        """What `warm` computes from the clients' samples, if anything. No noise protects it."""
        return ""

    def _was_trained_on(self, task: Any) -> bool:
        """Whether it is known to be the model of another run on the task's data."""
        return False

    @property
    def frozen_base(self) -> Net | None:
        """Return the model inside this one whose weights are never trained, if there is one."""
        return None

    @property
    def tuned_base(self) -> Net | None:
        """Return the model inside this one that is mostly or wholly frozen, if there is one."""
        return self.frozen_base

    @property
    def cached_backbone(self) -> Pretrained | None:
        """Return the frozen model whose features this one gets in place of the task's inputs, if there is one."""
        backbones = (inner.cached_backbone for inner in parts_in(self) if isinstance(inner, Net))
        return next(filter(None, backbones), None)

    @property
    def _is_dense(self) -> bool:
        """Whether each unit of its first layer is known to sum all of a sample's inputs, even those of an image."""
        return any(inner._is_dense for inner in parts_in(self) if isinstance(inner, Net))

    def warm(self, module: nn.Module, data: Data) -> None:
        """Modify the module's weights in place before the first round. Torch is already seeded.

        Args:
            module: The module returned by `build`.
            data: The public samples, or the task's data if `public_rows` is 0.
        """
