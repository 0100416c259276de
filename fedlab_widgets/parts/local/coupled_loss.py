"""Finding, before training, a loss that compares samples. DP-SGD gives it one at a time, so that term is lost."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import replace
from typing import Any

import torch
from torch import Tensor

from ...core import plain_path
from ...core.data.model_io import map_tensors
from ...core.fast.recurrent_steps import CELLS
from ...core.fast.stacked_module import SeededDropout
from ...core.random.rng import seeded
from ...core.spec.problem import Problem
from ...core.user_code.module_copy import copy_all
from ...core.user_code.module_snapshot import ModuleSnapshot
from ...core.user_code.user_objects import is_custom_class
from ...core.world import World
from .base import Local
from .class_weights import KeepClassWeights

BATCH = 16  # enough for pairs of one class, and for events in survival data
FEW = 3  # samples whose gradients cannot span all directions, even in a tiny model
COORDINATES = 2**14  # of each weight's gradient, which are compared
TOLERANCE = 1e-4  # relative to the gradient's norm
MIXED_TOLERANCE = 0.05

Function = Callable[[Any, Any], Tensor]  # of inputs and targets
_FINDINGS: ContextVar[list[bool] | None] = ContextVar("whether the losses of a trial couple samples", default=None)


@contextmanager
def closure_findings() -> Iterator[list[bool]]:
    """Collect the results of `examine_closure` during a method's trial. Its loss exists only while `train` runs."""
    findings: list[bool] = []
    token = _FINDINGS.set(findings)
    try:
        yield findings
    finally:
        _FINDINGS.reset(token)


def examine_closure(world: World, loss: Function, weights: list[Tensor]) -> None:
    """Try a method's loss, if this is its trial."""
    if (findings := _FINDINGS.get()) is not None:
        findings.append(_couples_samples(world, loss, weights))


def coupling_warnings(local: Local, world: World, findings: list[bool]) -> Iterator[Problem]:
    """Yield a warning if the method's loss couples samples, or else the task's if no method's was tried."""
    if not local.protected_unit:
        return
    from .private_sgd import PrivateSGD  # other runs do not need it

    if not isinstance(local.optimiser_in_force, PrivateSGD):
        return
    is_coupled = any(findings) if findings else _task_couples_samples(world)
    if is_coupled:
        yield Problem(
            "the loss compares the samples of a batch, as Cox, contrastive and decorrelation losses do, but DP-SGD "
            "computes it for each sample alone, so that term vanishes or changes its meaning",
            "use a loss that is a mean over samples, or keep this one with an ordinary optimiser and client-level "
            "privacy, as in the recipe 'dp-fedavg'",
            "local",
        )


def _task_couples_samples(world: World) -> bool:
    if not (is_custom_class(world.task) or getattr(world.task, "_own_loss", False)):
        return False
    world = replace(world, mixed=False)
    model = world.module(world.flattened(world.net), train=True)
    snapshot = ModuleSnapshot(model)

    def loss(x: Any, y: Any) -> Tensor:
        snapshot.restore()
        return plain_path.objective(world, model, x, y)[0]

    return _couples_samples(world, loss, [*model.parameters()])


@torch.enable_grad()
def _couples_samples(world: World, loss: Function, weights: list[Tensor]) -> bool:
    """Either test alone would report some weighted means, so both must agree."""
    if world.task.at_sites:  # a trial has no real samples there
        return False
    weights = [weight for weight in weights if weight.requires_grad]
    tolerance = MIXED_TOLERANCE if world.mixed else TOLERANCE

    def gradient(x: Any, y: Any) -> Tensor:
        with seeded(0, world.device), KeepClassWeights():  # every call gets the same dropout masks
            value = loss(*map_tensors(torch.clone, (x, y)))
        value = value + 0 * weights[0].sum()  # for a single sample it may be a constant
        found = torch.autograd.grad(value, weights, materialize_grads=True)
        return torch.cat([_thinned(each) for each in found]).cpu().double()

    # Under DP-SGD, neither the data nor the loss need to support batches.
    with suppress(Exception), seeded(0, world.device), _perturbed(weights):
        size = max(2, world.task.batching.trial_size or BATCH)
        x, y = world.shards.batch(torch.randint(len(world.shards.y), (size,)).to(world.device))
        if not _halves_interact(gradient, x, y, tolerance):
            return False
        with _WithoutDropout(()):
            return not _is_weighted_mean(gradient, x, y, tolerance)
    return False


def _halves_interact(gradient: Function, x: Any, y: Tensor, tolerance: float) -> bool:
    """Whether the effect of other inputs in one half of a batch depends on the inputs in the other half.

    The targets and the batch size stay, so class weights, reductions and penalties on the weights cancel.
    """
    first, second = torch.arange(len(y), device=y.device).chunk(2)
    other_first, other_second = len(y) - 1 - first, len(y) - 1 - second

    def with_inputs(*halves: Tensor) -> Tensor:
        return gradient(x[torch.cat(halves)], y)

    original = with_inputs(first, second)
    effect = with_inputs(other_first, second) - original
    other_effect = with_inputs(other_first, other_second) - with_inputs(first, other_second)
    return bool((effect - other_effect).norm() > tolerance * original.norm())


def _is_weighted_mean(gradient: Function, x: Any, y: Tensor, tolerance: float) -> bool:
    """Whether the gradients of a batch and its parts are weighted means of their samples', as over unpadded tokens.

    With a single output, every gradient is some combination of the samples', so the factors must be those of a mean.
    """
    from scipy.optimize import nnls  # slow to import

    singles = torch.stack([gradient(x[i : i + 1], y[i : i + 1]) for i in range(len(y))], 1)
    singles = singles.nan_to_num(0.0, 0.0, 0.0)

    def fits(some: slice) -> bool:
        whole = gradient(x[some], y[some]).nan_to_num(0.0, 0.0, 0.0)
        system = torch.column_stack([singles[:, some], whole]) / (whole.norm() or 1.0)
        equations = torch.cat([system, torch.ones_like(system[:1])]).numpy()  # the last makes the factors sum to 1
        _, residual = nnls(equations[:, :-1], equations[:, -1])
        return bool(residual <= tolerance)

    return fits(slice(None)) and all(fits(slice(start, start + FEW)) for start in range(0, len(y), FEW))


def _thinned(gradient: Tensor) -> Tensor:
    return gradient.detach().to_dense().flatten()[:: gradient.numel() // COORDINATES + 1]


@contextmanager
def _perturbed(weights: list[Tensor]) -> Iterator[None]:
    """A layer that is initialised to zero would hide how samples interact."""
    saved = [weight.detach().clone() for weight in weights]
    copy_all(weights, [value + 0.01 * torch.randn_like(value) for value in saved])
    try:
        yield
    finally:
        copy_all(weights, saved)


class _WithoutDropout(SeededDropout):
    """Unlike eval mode, this reaches every module that the loss calls, and changes nothing else."""

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func in CELLS:  # the rate is their only float
            args = [0.0 if isinstance(value, float) else value for value in args]
        return super().__torch_function__(func, types, args, kwargs)

    def dropout(self, axes: int, x: Tensor, p: float, training: bool = True, inplace: bool = False) -> Tensor:
        return x
