"""Finding, before training, what DP-SGD would take out of a loss: terms that compare samples, and class weights."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import replace
from itertools import chain
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional as F
from torch.overrides import TorchFunctionMode

from ...core import plain_path
from ...core.context import set_to
from ...core.data.model_io import map_tensors
from ...core.fast.recurrent_steps import CELLS
from ...core.fast.seeded_dropout import SeededDropout
from ...core.random.rng import seeded
from ...core.spec.problem import Problem
from ...core.user_code.module_copy import copy_all
from ...core.user_code.module_snapshot import ModuleSnapshot
from ...core.user_code.user_objects import is_custom_class
from ...core.world import World
from .base import Local
from .class_weights import KeepClassWeights
from .private_weights import private_class_weights

BATCH = 16  # enough for pairs of one class, and for events in survival data
CANDIDATES = 4096  # samples from which that batch is drawn
TARGET_COLUMNS = 4  # in which rare values are preferred
FEW = 3  # samples whose gradients cannot span all directions, even in a tiny model
COORDINATES = 2**14  # of each weight's gradient, which are compared
TOLERANCE = 1e-4  # relative to the gradient's norm
MIXED_TOLERANCE = 0.05

Function = Callable[[Any, Any], Tensor]  # of inputs and targets
Findings = list[list[Problem]]  # of each loss that was tried
_FINDINGS: ContextVar[Findings | None] = ContextVar("the findings of a method's trial", default=None)

COUPLED = Problem(
    "the loss compares the samples of a batch, as Cox, contrastive and decorrelation losses do, but DP-SGD "
    "computes it for each sample alone, so that term vanishes or changes its meaning",
    "use a loss that is a mean over samples, or keep this one with an ordinary optimiser and client-level "
    "privacy, as in the recipe 'dp-fedavg'",
    "local",
)
CLIPPED_WEIGHTS = Problem(
    "the class weights of this loss apply before DP-SGD clips each gradient, which can erase them",
    "give the task loss=nn.CrossEntropyLoss(weight=...) or nn.BCEWithLogitsLoss(pos_weight=...), with positive "
    "weights and no other arguments, so that they apply after clipping",
    "local",
)


@contextmanager
def closure_findings() -> Iterator[Findings]:
    """Collect the results of `examine_closure` during a method's trial. Its loss exists only while `train` runs."""
    findings: Findings = []
    with set_to(_FINDINGS, findings):
        yield findings


def examine_closure(world: World, loss: Function, weights: list[Tensor]) -> None:
    """Try a method's loss, if this is its trial."""
    if (findings := _FINDINGS.get()) is not None:
        findings.append(_problems(world, loss, weights))


def loss_warnings(local: Local, world: World, findings: Findings) -> Iterator[Problem]:
    """Yield the warnings about the method's loss, or about the task's if no method's was tried."""
    if not local.protected_unit:
        return
    from .private_sgd import PrivateSGD  # other runs do not need it

    if not isinstance(local.optimiser_in_force, PrivateSGD):
        return
    yield from dict.fromkeys(chain(*findings)) if findings else _task_problems(world)


def _task_problems(world: World) -> list[Problem]:
    functions = getattr(world.task, "functions", None)
    if not (is_custom_class(world.task) or functions and functions.loss is not None):
        return []
    world = replace(world, mixed=False)
    model = world.module(world.flattened(world.net), train=True)
    snapshot = ModuleSnapshot(model)

    def loss(x: Any, y: Any) -> Tensor:
        snapshot.restore()
        return plain_path.objective(world, model, x, y)[0]

    return _problems(world, loss, [*model.parameters()])


def _problems(world: World, loss: Function, weights: list[Tensor]) -> list[Problem]:
    with _ClassWeightObserver() as observer:
        problems = [COUPLED] if _couples_samples(world, loss, weights) else []
    if observer.has_weights and world.data.kind == "classification" and private_class_weights(world) is None:
        problems.append(CLIPPED_WEIGHTS)
    return problems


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
        x, y = world.shards.batch(_varied_indices(world.shards.y, size).to(world.device))
        if not _halves_interact(gradient, x, y, tolerance):
            return False
        with _WithoutDropout(()):
            return not _is_weighted_mean(gradient, x, y, tolerance)
    return False


def _varied_indices(targets: Tensor, size: int) -> Tensor:
    """Random samples with a preference for rare targets, since a term may be zero without a rare class or event."""
    candidates = torch.randint(len(targets), (CANDIDATES,))
    columns = targets.reshape(len(targets), -1)[:, :TARGET_COLUMNS].cpu()[candidates].T
    chances = torch.zeros(CANDIDATES)
    for column in columns:
        _, positions, counts = column.unique(return_inverse=True, return_counts=True)
        chances += 1 / (counts[positions] * len(counts))
    return candidates[chances.multinomial(size, replacement=True)]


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


class _ClassWeightObserver(TorchFunctionMode):
    """Notices whether one of PyTorch's criteria is given unequal class weights."""

    has_weights = False

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func in (F.cross_entropy, F.nll_loss) and kwargs["weight"] is not None:
            self.has_weights |= len(kwargs["weight"].unique()) > 1
        if func is F.binary_cross_entropy_with_logits and kwargs["pos_weight"] is not None:
            self.has_weights |= bool((kwargs["pos_weight"] != 1).any())
        return func(*args, **kwargs or {})


class _WithoutDropout(SeededDropout):
    """Unlike eval mode, this reaches every module that the loss calls, and changes nothing else."""

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func in CELLS:  # the rate is their only float
            args = [0.0 if isinstance(value, float) else value for value in args]
        return super().__torch_function__(func, types, args, kwargs)

    def dropout(self, axes: int, x: Tensor, p: float, training: bool = True, inplace: bool = False) -> Tensor:
        return x
