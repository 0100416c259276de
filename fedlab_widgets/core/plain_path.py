"""Outputs, losses and gradients in plain PyTorch: one client, an unpadded batch, its own copy of the module.

This path defines the correct result. `engine.model.model_probe` compares the faster ones with it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn

from . import mixed_precision
from .data.model_io import arguments, call, map_tensors
from .types import Beside
from .user_code.module_copy import copy_all

if TYPE_CHECKING:
    from .world import World


def objective(world: World, model: nn.Module, x: Any, y: Tensor, share: Tensor | None = None,
              beside: Beside | None = None) -> tuple[Tensor, Tensor]:
    """The value to minimise on one batch, and the task's loss, which excludes fairness penalties.

    Args:
        world: The task and fairness parts.
        model: The client's module.
        x: Inputs [B, ...].
        y: Targets [B, ...].
        share: Weight of each sample [B], or None for the criterion's own reduction.
        beside: Groups [1, B] and the server's message, if a fairness part adds a penalty.
    """
    outputs = training_outputs(world, model, x)
    if share is None:
        loss = world.task.batch_loss(outputs, y, world.data)
    else:
        loss = (sample_losses(world, scores(world, outputs), y) * share).sum()
    if beside is None:
        return loss, loss
    share = loss.new_full((len(y),), 1 / len(y)) if share is None else share
    return loss + world.penalty(y[None], share[None], beside, scores(world, outputs)[None]).sum(), loss


def training_outputs(world: World, model: nn.Module, x: Any) -> Any:
    """What the model returns for a batch, computed in the run's precision."""
    if not world.mixed:
        return call(model, x)
    with mixed_precision.autocast(world):
        outputs = call(model, x)
    return map_tensors(lambda t: t.to(world.dtype) if t.is_floating_point() else t, outputs)


def backward(world: World, model: nn.Module, x: Any, y: Tensor, share: Tensor | None, beside: Beside | None) -> Tensor:
    """Add the gradient of `objective` to the model's, in micro-batches if the task has them. Returns the loss."""
    losses = []
    for inputs, targets, weight in world.task.micro_batches(x, y) if share is None and beside is None else [(x, y, 1)]:
        total, loss = objective(world, model, inputs, targets, share, beside)
        mixed_precision.backward(world, total if weight == 1 else weight * total, model.parameters())
        losses.append(loss.detach() if weight == 1 else weight * loss.detach())
    return sum(losses[1:], losses[0])


def scores(world: World, outputs: Any) -> Tensor:
    """The prediction as methods expect it, one column per class: a single logit z becomes (0, z)."""
    prediction = world.task.prediction(outputs, world.data)
    if not world.logit_shape:
        return prediction
    logit = prediction.logit(1e-7) if world.data.probabilities else prediction
    return nn.functional.pad(logit.reshape(-1, 1), (1, 0))


def sample_losses(world: World, scores: Tensor, y: Tensor) -> Tensor:
    """The loss [B] of each sample, also for a criterion that reduces over the batch."""
    if world.logit_shape:
        scores = (scores[:, 1] - scores[:, 0]).view(world.logit_shape)
        scores = scores.sigmoid() if world.data.probabilities else scores
    if (each := world.task.loss(scores, y)).shape == y.shape[:1]:
        return each
    pairs = zip(scores.split(1), y.split(1), strict=True)
    return torch.stack([world.task.loss(score, target).mean() for score, target in pairs])


def forward(world: World, w: Tensor, x: Any) -> Tensor:
    """Scores [B, ...] under the weights w [P]: in eval mode, or in train mode if w requires a gradient."""
    model = world.module(w, train=w.requires_grad)
    x = map_tensors(torch.clone, x)   # a model may change its inputs in place
    if not w.requires_grad:
        return scores(world, call(model.requires_grad_(False), x))
    outputs = torch.func.functional_call(model, world.layout.views(w), *arguments(model, x))
    _keep_buffers(world, model)
    return scores(world, outputs)


@torch.enable_grad()
def gradient(world: World, w: Tensor, x: Any, y: Tensor, share: Tensor,
             beside: Beside | None = None) -> tuple[Tensor, Tensor]:
    """The gradient [P] and loss of one client at w [P]. Samples whose share [B] is 0 are padding and are dropped."""
    real = share.nonzero()[:, 0]
    if len(real) < world.min_batch:
        return torch.zeros_like(w), w.new_zeros(())
    model, share = world.module(w, train=True), share[real]
    uniform = torch.allclose(share, torch.full_like(share, 1 / len(share)), rtol=1e-6, atol=0)
    loss = backward(world, model, x[real], y[real], None if uniform else share,
                    beside and Beside(beside.group[:, real], beside.told))
    _keep_buffers(world, model)
    return flat_gradient(world, model), loss.to(w)


def flat_gradient(world: World, model: nn.Module) -> Tensor:
    """The module's gradients as one vector [P], with zeros for unused parameters."""
    flat = torch.zeros(world.layout.total, dtype=world.dtype, device=world.device)
    weights = dict(model.named_parameters())
    views = world.layout.views(flat)
    grads = {name: grad.to_dense() for name in views if (grad := weights[name].grad) is not None}
    copy_all([views[name] for name in grads], [*grads.values()])
    return flat


def _keep_buffers(world: World, model: nn.Module) -> None:
    if world.buffers is not None:
        world.buffers.update(world.layout.buffers_of(model))
