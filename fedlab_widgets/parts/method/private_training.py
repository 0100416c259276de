"""`Method.train` under DP-SGD, where the client's samples may affect nothing but one call's noised gradients.

These checks catch mistakes. They are no sandbox: code that writes a file or reads private attributes gets past them.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import CodeType
from typing import Any, NoReturn

import torch
from torch import Tensor, nn

from ...core.data.model_io import tensors_in
from ...core.errors import BadInput
from ...core.user_code.state_sample import Sampler
from ..local.client import Client
from ..local.client_batches import ClientLoader
from ..local.loss_trial import examine_closure
from ..local.optimiser import Loss
from ..local.plain_loop import ClientRound
from ..local.private_closure import GuardedLoss


class SamplesExposed(BadInput):
    """A use of a client's samples that DP-SGD does not account for."""


def refuse(use: str = "reading the client's loader") -> NoReturn:
    raise SamplesExposed(f"{use} is not protected by DP-SGD, so epsilon would not hold; use the samples only in the "
                         "loss of one self.sgd(parameters, loader, loss) in `train`, without overriding `sgd`, or "
                         "choose another optimiser")


class SealedLoss(Tensor):
    """Stands for the loss, which has no noise. `train` can only return it, to the simulation's history."""

    _loss: Tensor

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


def minimise_privately(context: ClientRound, client: Client, groups: list[Any], loader: Iterable[Any], loss: Loss,
                       epochs: int | None, options: dict[str, Any]) -> Tensor:
    """DP-SGD's `minimise`, with a loss that may do nothing but return its value."""
    if context.spent or not isinstance(loader, ClientLoader) or epochs not in (None, context.optimiser.epochs):
        refuse("a second self.sgd in a round, or one with other batches or epochs than the setting's,")
    sampler = _Untrained(trained := [*tensors_in(groups)])
    scope = (loss, context.model, client.state, client.received, client._sent), 50_000, (CodeType,)
    attributes = [(vars(item), {**vars(item)}) for item in sampler.reachable(*scope) if isinstance(item, nn.Module)]

    @contextmanager
    def guard() -> Iterator[None]:
        weights = _joined(trained)
        try:
            yield
        finally:
            for now, earlier in attributes:   # a layer may keep activations for the loss, but for nothing later
                now.clear()
                now.update(earlier)
        if not _is_unchanged(_joined(trained), weights):
            refuse("a loss that changes the weights, as an embedding with max_norm does,")

    def check_state() -> None:
        if sampler.sample(*scope) != before:
            refuse("a loss that leaves values behind, in a variable, list, dict, buffer or client.state,")

    before, sealed = sampler.sample(*scope), torch.zeros(()).as_subclass(SealedLoss)
    guarded = GuardedLoss(loss, guard)
    try:
        sealed._loss = context.optimiser.minimise(groups, loader, guarded, context=context, **options)
    except RuntimeError:   # a value that was left behind under vmap fails when it is used again
        check_state()
        raise
    check_state()
    examine_closure(context.world, guarded, trained)
    return sealed


@torch.no_grad()
def _joined(tensors: list[Tensor]) -> Tensor:
    return torch.cat([tensor.flatten() for tensor in tensors])


def _is_unchanged(tensor: Tensor, saved: Tensor) -> bool:
    return torch.equal(tensor, saved) or torch.allclose(tensor, saved, 0, 0, equal_nan=True)   # the first is faster
