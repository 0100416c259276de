"""Whether a run's clients train in lanes: where that pays, and a trial shows that it equals plain PyTorch."""

from __future__ import annotations

import math
from dataclasses import replace
from textwrap import shorten
from typing import TYPE_CHECKING

import torch
from torch import Tensor, nn

from ...core import plain_path
from ...core.fast.cuda_graphs import HostCalls
from ...core.fast.lanes import HALF_TOLERANCE, TOLERANCE, lanes_for, release
from ...core.layout import named_tensors
from ...core.machine import short_of_memory
from ...core.random.rng import seeded
from ...core.threads import full_precision
from ...core.world import World
from ...parts.local.task_gradients import keeps_values

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

SMALL_STEP = 2**20  # activations of a client's step, up to which one launch can serve many stacked clients
TRIAL_STEPS = 3  # a call, a recording and a replay


def with_lanes(world: World, e: Experiment, activations: int) -> World:
    """The world with `lanes`, or else with the `obstacle`. A client's step computes so many `activations`."""
    if not _pays(world, e, activations):
        return world
    obstacle = _trial(world)
    return replace(world, lanes=not obstacle, obstacle=obstacle)


def _pays(world: World, e: Experiment, activations: int) -> bool:
    """Stacking takes launches for each step, and lanes take them for each client."""
    chain = world.plain_passes.layers if world.plain_passes else world.chain
    if chain is None and not world.stacks:
        return True
    if chain is not None and not chain.convolves:  # batched matrix products are as fast as separate ones
        return False
    size = math.ceil(world.shards.train.double().mean())
    steps = int(e.local.steps_of(torch.tensor([size]), size))
    return activations > SMALL_STEP or steps >= e.participation(world.clients).sampled


def _trial(world: World) -> str:
    """Why lanes cannot train the world's model, or ""."""
    if any(isinstance(layer, nn.RNNBase) and layer.dropout and layer.num_layers > 1 for layer in world.net.modules()):
        return "cuDNN's recurrent dropout has one state for all clients"
    w = world.layout.flatten(world.net, world.dtype, world.device)
    try:
        with seeded(0, world.device, world.shared_random), torch.enable_grad(), full_precision(world.device):
            return _work_on_host(world, w) or _difference(world, w)
    except Exception as error:
        if short_of_memory(error):  # the path must not depend on the free memory
            raise
        return f"CUDA graphs fail on a trial batch ({shorten(f'{type(error).__name__}: {error}', 120)})"
    finally:
        release(world.device)


def _work_on_host(world: World, w: Tensor) -> str:
    """What a pass does outside the GPU, which a replay would leave out."""
    model, (x, y) = world.module(w, train=True), world.trial_batch()
    random_state = torch.get_rng_state()
    with HostCalls() as calls:
        plain_path.backward(world, model, x, y, None, None)
    if calls.found:
        return f"a step waits for the GPU (in {calls.found})"
    if not torch.equal(random_state, torch.get_rng_state()):
        return "the model draws random numbers on the CPU"
    if named_tensors(model).keys() != named_tensors(world.net).keys():
        return "the model adds buffers while it trains"
    if keeps_values(world, lambda x, y: plain_path.backward(world, model, x, y, None, None), len(y)):
        return "the model or the loss changes a variable"
    return ""


def _difference(world: World, w: Tensor) -> str:
    """Compare two lanes with plain PyTorch, each on its own random numbers."""
    x, y = world.trial_batch()
    with lanes_for(world, 2, len(y)) as lanes:
        found = lanes.begin(w.expand(2, -1), [0, 1])
        for _ in range(TRIAL_STEPS):
            g, losses = lanes.gradient(x[None], y[None], [len(y)] * 2)
        if lanes.failure:
            return lanes.failure
        limit = HALF_TOLERANCE if world.mixed else TOLERANCE
        for seed in range(2):
            pairs = zip((found[seed], g[seed], losses[seed]), _plain_steps(world, w, seed), strict=True)
            if not all((mine - plain).norm() <= limit * plain.norm() for mine, plain in pairs):
                return "clients side by side differ from plain PyTorch on a trial batch"
    return ""


def _plain_steps(world: World, w: Tensor, seed: int) -> tuple[Tensor, Tensor, Tensor]:
    """The flat model, the gradient and the loss after the trial's passes."""
    model = world.module(w, train=True)
    with seeded(seed, world.device, shared=False):
        for _ in range(TRIAL_STEPS):
            model.zero_grad()
            loss = plain_path.backward(world, model, *world.trial_batch(), None, None)
    return world.layout.flatten(model, world.dtype, world.device), plain_path.flat_gradient(world, model), loss
