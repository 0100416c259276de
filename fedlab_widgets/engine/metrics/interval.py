"""What `evaluate.every = "auto"` means. It reads only counts, so it is the same on every machine and device."""

from __future__ import annotations

import math
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import torch
from torch import nn

from ...core.data.model_io import call, tensors_in
from ...core.spec.auto import auto_names
from ...core.user_code.module_copy import copy_module
from ...core.user_code.user_objects import implements

if TYPE_CHECKING:
    from ...core.world import World
    from ...experiments.experiment import Experiment
    from ..plan import Plan

CHEAP = 3 * 10**9  # multiplications of an evaluation that nobody waits for; the default model on MNIST needs a third
FREE = 10**9  # those that an average round may spend on a costlier one, however little it trains
LAYERS = (nn.Linear, nn.modules.conv._ConvNd, nn.RNNBase)


def evaluation_interval(plan: Plan) -> int:
    """The rounds between evaluations.

    Under "auto", an average round predicts no more samples than it trains on, unless predicting them is cheap. The
    interval is a power of two, so that of any two runs, one has all the evaluations of the other.
    """
    e, shards = plan.experiment, plan.world.shards
    if "every" not in auto_names(e.evaluate) or _needs_every_round(e):
        return e.evaluate.every
    predicted = len(plan.world.data.test_y) + int((shards.rows - shards.train)[plan.panel].sum())
    trained = max(_trained_per_round(plan), 1)
    if predicted <= trained:
        return 1
    cost = predicted * max(map(multiplications, plan.feature_worlds))
    if cost <= CHEAP:
        return 1
    return 2 ** math.ceil(math.log2(min(predicted / trained, cost / FREE)))


def _needs_every_round(e: Experiment) -> bool:
    """Whether the evaluated rounds decide more than the points of a curve, or the cost of one is unknown."""
    selects = e.evaluate.monitored or e.evaluate.monitor
    has_budget = e.task.at_sites or e.task.has_noisy_counts or any(part.protected_unit for part in e.evaluate.readings)
    is_used_by_parts = e.probe or e.partition.changes_over_rounds
    return bool(selects or has_budget or is_used_by_parts or implements(e.task, "evaluate_models"))


def _trained_per_round(plan: Plan) -> float:
    local = plan.experiment.local
    size = math.ceil(plan.world.shards.train.double().mean())
    steps = int(local.steps_of(torch.tensor([size]), size))
    return plan.participants * steps * min(local.batch_of(plan.world) or size, size)


def multiplications(world: World) -> float:
    """Those of one prediction: a layer uses each weight once per position. Of other models, the number of weights."""
    counts = []

    def count(layer: nn.Module, _: Any, result: Any) -> None:
        outputs = next(tensors_in(result))
        positions = outputs.numel() // getattr(layer, "out_channels", outputs.shape[-1])
        counts.append(positions * sum(weight.numel() for weight in layer.parameters()))

    with suppress(Exception), torch.no_grad(), world.seeded("trial", 0, 0):  # evaluation reports the model's errors
        model = copy_module(world.net, share_frozen=True).eval()
        for layer in model.modules():
            if isinstance(layer, LAYERS):
                layer.register_forward_hook(count)
        call(model, world.trial_batch()[0])
    return sum(counts) / world.trial_size or sum(weight.numel() for weight in world.net.parameters())
