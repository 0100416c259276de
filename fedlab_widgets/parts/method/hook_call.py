"""The setting's optimiser as a `Method`'s hooks see it, and the record of which of its settings they use."""

from __future__ import annotations

from collections.abc import Iterable
from contextvars import ContextVar
from typing import Any

from torch import Tensor

from ..local.optimiser import Loss
from ..local.plain_loop import ClientRound
from ..local.unshared import without_noise
from .private_training import minimise_privately

CURRENT: ContextVar[HookCall | None] = ContextVar("hook call", default=None)
OPTIMISER = "the optimiser"


class HookCall:
    """While it is entered, `self.lr` and `self.epochs` have its `values`, and `used` collects the settings in use.

    In `train` it has the client and its round. In other hooks `sgd` starts afresh, without corrections or DP-SGD.
    """

    def __init__(self, method: Any, round: int = 1, rounds: int = 1, context: ClientRound | None = None,
                 client: Any = None):
        self.method, self.base, self.context, self.client = method, method.base_optimiser, context, client
        self.used, self.overridden = set[str](), False
        self.values: dict[str, Any] = {"lr": self.base.rate(round, rounds)} if self.base else {}
        if context and self.base and self.base.epochs:
            self.values["epochs"] = int(self.base._work(context.world, context.cohort))   # fewer for a straggler

    def __enter__(self) -> None:
        self._token = CURRENT.set(self)

    def __exit__(self, *_: Any) -> None:
        CURRENT.reset(self._token)

    def sgd(self, groups: list[Any], loader: Iterable[Any], loss: Loss, epochs: int | None, **options: Any) -> Tensor:
        if (context := self.context) is None:
            self.used |= {"lr", "epochs"}
            held = self.method.optimiser_in_force.with_settings(correct=(), **self.values)
            if held.protected_unit:   # only `train` and `personal` have samples, and the latter sends nothing
                held = without_noise(held)
            return held.minimise(groups, loader, loss, epochs, **options)
        self.used |= {OPTIMISER, *{"lr"} - options.keys()}
        if epochs in (None, self.values.get("epochs", context.optimiser.epochs)):
            self.used.add("steps" if context.optimiser.steps else "epochs")
        self.overridden |= any(getattr(self.base, key, 0) not in (0, options[key]) for key in options.keys() - {"lr"})
        mean = (minimise_privately(context, self.client, groups, loader, loss, epochs, options) if self.method._private
                else context.optimiser.minimise(groups, loader, loss, epochs, context=context, **options))
        self.client.steps = context.taken
        return mean

    def ignored(self) -> set[str]:
        """The settings that `train` has not used, apart from those of plain SGD that are at their defaults."""
        if not self.base:
            return {name for name, field in type(self.method).model_fields.items()
                    if name in ("lr", "epochs") and vars(self.method)[name] != field.default} - self.used
        if self.overridden or OPTIMISER not in self.used:
            return {OPTIMISER}
        if self.base.steps and "epochs" in self.used:   # it counts in epochs, which the setting lacks
            return {"steps"}
        return {"lr", "steps" if self.base.steps else "epochs"} - self.used
