"""The setting's optimiser as a `Method`'s hooks see it, and the record of which of its settings they use."""

from __future__ import annotations

from collections.abc import Iterable
from contextvars import ContextVar
from typing import Any

import torch
from torch import Tensor

from ...core.spec.auto import auto_names
from ..local.corrected import effective_steps
from ..local.observed_steps import ObservedSteps, groups_of
from ..local.optimiser import Loss
from ..local.plain_loop import ClientRound
from ..local.private_settings import without_noise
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
        self.used = set[str]()
        self._losses: list[tuple[Tensor, int]] = []   # of each `sgd` in `train`, with its steps on the model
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
        mean = (minimise_privately(context, self.client, groups, loader, loss, epochs, options) if self.method._private
                else context.optimiser.minimise(groups, loader, loss, epochs, context=context, **options))
        if steps := context.taken - self.client.steps:   # none if it trained another module
            rate, momentum = options.get("lr", context.lr), options.get("momentum", context.optimiser._momentum)
            first = 0 if "momentum" in options else self.client.steps   # otherwise momentum carries over
            counted = effective_steps(torch.tensor([first, first + steps], dtype=torch.float64), momentum)
            self.client.total_lr += rate * float(counted[1] - counted[0])
        self.client.steps = context.taken
        self._losses.append((getattr(mean, "_loss", mean).detach().clone(), steps))   # see `SealedLoss`
        return mean

    def mean_loss(self) -> Tensor | None:
        """The mean loss of the steps that `sgd` took on the model, or else that of its first call, on a copy."""
        if total := sum(steps for _, steps in self._losses):
            return torch.stack([loss * (steps / total) for loss, steps in self._losses if steps]).sum()
        return self._losses[0][0] if self._losses else None

    def departures(self, context: ClientRound, steps: ObservedSteps, passes: int) -> tuple[set[str], set[str]]:
        """The settings that `train` has not used, and those for which it has used other values.

        Args:
            context: The client's round.
            steps: The steps of torch optimisers in `train`.
            passes: How often it went through the loader.
        """
        optimiser, unit = context.optimiser, "steps" if context.optimiser.steps else "epochs"
        if not self.method.holds_setting:   # it has no optimiser, as k-means has none
            return set(), set()
        groups, is_own = steps.groups, OPTIMISER not in self.used
        is_plain = self.method._own_steps_suffice(optimiser)
        if is_own and not is_plain and (not groups or _exceeds_torch(optimiser, context)):
            return {"correct" if optimiser.corrections else OPTIMISER}, set()
        unused, replaced = {"lr", unit} - self.used, set[str]()
        if self.method.has_own_steps:   # a sweep marks its row anyway, so only values that were set in vain count
            fields = type(self.method).model_fields
            given = {name for name in unused - auto_names(optimiser)
                     if getattr(optimiser, name) != fields[name].default}
            return given | (unused & {"lr"} if context.lr != optimiser.lr else set()), replaced
        if groups:
            rule = groups_of(optimiser._torch([context.start.detach()], lr=context.lr))[0].rule
            if any(group.rule != rule for group in groups):
                return ({OPTIMISER}, set()) if is_own else (set(), {OPTIMISER})
            if any(group.lr == context.lr for group in groups):
                unused.discard("lr")
            else:
                replaced.add("lr")
        expected = int(optimiser._steps_taken(context.world, context.cohort, context.cohort.sizes))
        counts_epochs = optimiser.steps and "epochs" in self.used   # which the setting lacks
        # Steps by hand show only as passes, of which one before training and one after it may merely read.
        longer = steps.count > expected if groups else passes > (optimiser.epochs or 1) + 2
        if longer or counts_epochs:
            replaced.add(unit)
        elif 0 < steps.count == expected or passes == optimiser.epochs:
            unused.discard(unit)
        return unused, replaced


def _exceeds_torch(optimiser: Any, context: ClientRound) -> bool:
    """Whether a setting does more than a new torch optimiser with its arguments would."""
    return bool(optimiser.corrections or optimiser.clip or optimiser.init(context.world).own)
