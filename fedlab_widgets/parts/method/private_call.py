"""`Method.train` under DP-SGD, where the client's samples may affect nothing but one call's noised gradients.

These checks catch mistakes. They are no sandbox: code that writes a file or reads private attributes gets past them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from types import CodeType
from typing import Any, NoReturn

import torch
from torch import Tensor, nn

from ...core.data.model_io import tensors_in
from ...core.errors import BadInput
from ...core.user_code.state_sample import Sampler
from ..local.client_batches import ClientLoader
from ..local.plain_loop import packed
from .hook_call import TrainCall

MAX_OBJECTS = 50_000   # that are compared around a loss, nearest first


class SamplesExposed(BadInput):
    """A use of a client's samples that DP-SGD does not account for."""


def refuse(use: str = "reading the client's loader") -> NoReturn:
    raise SamplesExposed(f"{use} is not protected by DP-SGD, so epsilon would not hold; use the samples only in the "
                         "loss of one self.sgd(parameters, loader, loss) in `train`, or choose another optimiser")


class SealedLoss(Tensor):
    """Stands for the loss, which has no noise. `train` can only return it, to the simulation's history."""

    @classmethod
    def __torch_function__(cls, *_: Any, **__: Any) -> NoReturn:   # type: ignore[override]
        refuse("computing with or sending the loss that self.sgd returns")


class _Untrained(Sampler):
    """Samples all that a loss can change, with gradients and the attributes of modules, but for the trained tensors."""

    def __init__(self, trained: list[Tensor]):
        super().__init__()
        self.trained = {*map(id, trained)}

    def contents(self, value: Any) -> Iterator[Any]:
        if isinstance(value, Tensor) and value.is_leaf:
            yield value.grad
        found = self.module(value) if isinstance(value, nn.Module) else super().contents(value)
        yield from (item for item in found if id(item) not in self.trained)


class PrivateCall(TrainCall):
    """A call of `train` under DP-SGD."""

    def sgd(self, parameters: nn.Module | Iterable[Tensor], loader: Iterable[Any], loss: Callable[[Any, Any], Tensor],
            epochs: int | None, options: dict[str, Any]) -> Tensor:
        if self.context.spent:
            refuse("a second self.sgd in a round")
        if not isinstance(loader, ClientLoader) or epochs not in (None, self.base.epochs):
            refuse("self.sgd with other batches or epochs than the setting's")
        groups = [*(parameters.parameters() if isinstance(parameters, nn.Module) else parameters)]
        trained, client = [*tensors_in(groups)], self.client
        sampler = _Untrained(trained)
        scope = (loss, self.context.model, client.state, client.received, client._sent), MAX_OBJECTS, (CodeType,)
        layers = [item for item in sampler.reachable(*scope) if isinstance(item, nn.Module)]
        attributes = [(vars(layer), {**vars(layer)}) for layer in layers]

        def isolated(x: Any, y: Any) -> Tensor:
            weights, value = packed(weight.detach() for weight in trained), loss(x, y)
            if not torch.allclose(weights, packed(weight.detach() for weight in trained), 0, 0, equal_nan=True):
                refuse("a loss that changes the weights")
            for now, earlier in attributes:   # a layer may keep activations for the loss, but for nothing later
                now.clear()
                now.update(earlier)
            return value

        before = sampler.sample(*scope)
        self.loss = super().sgd(groups, loader, isolated, None, options)
        if sampler.sample(*scope) != before:
            refuse("a loss that leaves values behind, in a variable, list, dict, buffer or client.state,")
        return torch.zeros(()).as_subclass(SealedLoss)

    def unsealed(self, returned: Any) -> Any:
        if isinstance(returned, Mapping):
            return {name: self.unsealed(value) for name, value in returned.items()}
        return self.loss if isinstance(returned, SealedLoss) else returned
