"""Regression targets for a user's model that has bounded outputs, or that was trained on targets as given."""

from __future__ import annotations

import math
from contextlib import suppress
from functools import partial

import torch
from torch import Tensor

from ...core.data.model_io import call, map_tensors
from ...core.user_code.model_head import head_names
from ...core.user_code.module_copy import copy_module
from ...core.user_code.target_units import standardise_head
from ...core.world import World
from ...parts.task.array_fields import LARGE_TARGET
from ...parts.task.base import Task

REACH = 2.5   # standard deviations on either side of the mean that a model must be able to predict
SCALES = (1e12, -1e12, 10, -10)   # of the head's weights; the small ones are for heads that overflow
NEAR = 1.5   # standard deviations from the mean within which a trained model predicts, as a root mean square


def continue_in_target_units(task: Task, world: World, is_private: bool) -> Task:
    """Standardise the world's model if it already predicts in the target's units; failing that, leave the targets."""
    if not dict(task).get("scaling_follows_model"):
        return task
    scale = torch.tensor([world.data.target_mean, world.data.target_std], dtype=torch.float64)
    select = partial(world.task.prediction, data=world.data)
    with world.seeded("trial", 0, 0), torch.no_grad(), suppress(Exception):   # a model may reject random inputs
        x = world.trial_batch(64)[0]
        if is_private:   # the initial weights must not depend on the samples
            x = map_tensors(_random_like, x)
        model = copy_module(world.net, share_frozen=True).eval()
        predictions = select(call(model, map_tensors(torch.clone, x))).reshape(-1, scale.shape[1]).cpu()
        is_far = predictions.square().mean() > REACH**2
        is_near = ((predictions - scale[0]) / scale[1]).square().mean() < NEAR**2
        if is_far and is_near and not standardise_head(world.net, scale, select, x):
            means, stds = (0.0,) * scale.shape[1], (1.0,) * scale.shape[1]
            task = task.model_copy(update={"target_mean": means, "target_std": stds})
    return task


def _random_like(x: Tensor) -> Tensor:
    return torch.randn_like(x) if x.is_floating_point() else torch.zeros_like(x)


def within_reach(task: Task, world: World) -> tuple[Task, str]:
    """The task with targets that the world's model can predict, and a warning if there is no such task.

    Where the model cannot predict standardised targets, they stay as given, unless the user asked for the scaling.
    """
    scales, notice = [*zip(world.data.target_mean, world.data.target_std, strict=True)], ""
    adapted = scales.copy()
    for i, ((mean, std), (low, high)) in enumerate(zip(scales, _output_ranges(world), strict=False)):
        if low >= high or (low <= -REACH and high >= REACH):
            continue
        size = math.hypot(mean, std)
        if not (dict(task).get("scaling_follows_model") and low < mean < high and 2 * std <= high - low):
            notice = (f"net = {type(world.net).__name__} has bounded outputs, which cannot reach all standardised "
                      "targets. Remove its last activation, or scale the targets to its range and make the task with "
                      "scale_targets=False")
        elif size > LARGE_TARGET and low < 0.1 and high > 100 * size:
            adapted[i] = 0.0, size   # large targets diverge as given, and dividing them keeps their sign
        else:
            adapted[i] = 0.0, 1.0
    if adapted == scales:
        return task, notice
    means, stds = zip(*adapted, strict=True)
    return task.model_copy(update={"target_mean": means, "target_std": stds}), notice


def _output_ranges(world: World) -> list[tuple[float, float]]:
    """The lowest and highest prediction of each target under large random weights of the head; [] if unknown."""
    named = dict(world.net.named_parameters())
    copy = partial(copy_module, world.net, share_frozen=True)   # `forward` may write to the trained weights
    select, generator = partial(world.task.prediction, data=world.data), torch.Generator().manual_seed(0)
    with world.seeded("trial", 0, 0), suppress(Exception):   # a model may reject such weights
        x = world.trial_batch()[0]
        head = head_names(copy().eval(), map_tensors(torch.clone, x), select)
        noise = {name: torch.randn(named[name].shape, generator=generator).to(named[name])
                 for name in sorted(head & named.keys())}
        outputs = []
        for scale in SCALES if noise else ():
            model = copy({name: scale * each for name, each in noise.items()}).eval()
            with torch.no_grad():
                outputs.append(select(call(model, map_tensors(torch.clone, x))).reshape(-1, len(world.data.target_std)))
        if outputs:
            values = torch.cat(outputs)
            lows, highs = values.nan_to_num(math.inf).amin(0), values.nan_to_num(-math.inf).amax(0)
            return [*zip(lows.tolist(), highs.tolist(), strict=True)]
    return []
