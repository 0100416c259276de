"""The setting's optimiser as a `Method`'s hooks see it, and the record of which of its settings they use."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cached_property
from typing import TYPE_CHECKING, Any

from torch import Tensor, nn

from ..local.client import Client
from ..local.plain_loop import ClientRound
from ..local.sgd import SGD

if TYPE_CHECKING:
    from .base import Method

CURRENT: ContextVar[HookCall | None] = ContextVar("hook call", default=None)
OPTIMISER = "the optimiser"


def current_call(method: Method) -> HookCall | None:
    """The running hook of this method. Another method that the hook calls keeps its own settings."""
    call = CURRENT.get()
    return call if call is not None and call.method is method else None


class HookCall:
    """A call of a hook other than `train`. Each `sgd` starts afresh, without corrections or DP-SGD.

    Attributes:
        values: What `self.lr` and `self.epochs` are meanwhile, where the optimiser varies them.
        used: The settings that the hook has read or trained with.
    """

    def __init__(self, method: Method, round: int = 1, rounds: int = 1):
        self.method, self.base, self.used = method, method.base_optimiser, set[str]()
        self.values: dict[str, Any] = {"lr": self.base.rate(round, rounds)} if self.base else {}

    @contextmanager
    def active(self) -> Iterator[None]:
        token = CURRENT.set(self)
        try:
            yield
        finally:
            CURRENT.reset(token)

    def sgd(self, parameters: nn.Module | Iterable[Tensor], loader: Iterable[Any], loss: Callable[[Any, Any], Tensor],
            epochs: int | None, options: dict[str, Any]) -> Tensor:
        self.used |= {"lr", "epochs"}
        return self._afresh.minimise(parameters, loader, loss, epochs, **options)

    @cached_property
    def _afresh(self) -> Any:
        held = self.method.optimiser_in_force.with_settings(correct=(), **self.values)
        if held.protected_unit:   # only `train` and `personal` have samples, and the latter sends nothing
            return SGD().with_settings(lr=held.lr, epochs=held.epochs, steps=held.steps)
        return held


class TrainCall(HookCall):
    """A call of `train`, in which `sgd` takes the steps of the client's round."""

    def __init__(self, method: Method, context: ClientRound, client: Client):
        super().__init__(method, context.cohort.round, context.world.rounds)
        self.context, self.client, self.overridden = context, client, False
        if self.base and self.base.epochs:
            self.values["epochs"] = int(self.base._work(context.world, context.cohort))   # fewer for a straggler

    def sgd(self, parameters: nn.Module | Iterable[Tensor], loader: Iterable[Any], loss: Callable[[Any, Any], Tensor],
            epochs: int | None, options: dict[str, Any]) -> Tensor:
        optimiser = self.context.optimiser
        self.used |= {OPTIMISER, *{"lr"} - options.keys()}
        if epochs in (None, self.values.get("epochs", optimiser.epochs)):
            self.used.add("steps" if optimiser.steps else "epochs")
        self.overridden |= any(getattr(self.base, key, 0) not in (0, options[key]) for key in options.keys() - {"lr"})
        mean = optimiser.minimise(parameters, loader, loss, epochs, context=self.context, **options)
        self.client.steps = self.context.taken
        return mean

    def unsealed(self, returned: Any) -> Any:
        """What `train` has returned, as the history records it."""
        return returned

    def ignored(self) -> set[str]:
        """The settings that are not at their defaults, and that `train` has not used."""
        if self.base and (self.overridden or OPTIMISER not in self.used):
            return {OPTIMISER}
        if self.base and self.base.steps and "epochs" in self.used:   # it counts in epochs, which the setting lacks
            return {"steps"}
        if self.base:
            return {"lr", "steps" if self.base.steps else "epochs"} - self.used
        return {name for name, field in type(self.method).model_fields.items()
                if name in ("lr", "epochs") and vars(self.method)[name] != field.default} - self.used
