"""What `device="auto"` means: the first GPU that works, unless the run is so small that a CPU is faster.

It reads only counts, so an experiment gets the same device every time.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

import torch
from torch import Tensor

from ..core.mixed_precision import HALF
from ..core.spec.part import parts_in
from ..core.user_code.user_objects import is_custom_class, runs_user_code
from ..core.world import World
from .build_world import build, rows_of, trained_task, world_of
from .metrics.interval import multiplications

if TYPE_CHECKING:
    from ..experiments.experiment import Experiment

# Multiplications of forward passes, as a CPU does them in linear layers.
SMALL_STEP = 2 * 10**6  # in one step of all clients, while the host would launch a GPU's kernels
SMALL_ROUND = 7 * 10**8  # in a round, if some thirty rounds are to make up for starting the GPU
# How much longer each takes a CPU in convolutions, and in a model whose clients it cannot stack.
CONVOLVED, UNSTACKED = 6, 30
MOST_WEIGHTS = 10**6  # beyond which a model is not even tried on the CPU


def is_small(e: Experiment) -> bool:
    """Whether the experiment runs on a CPU, and has too little arithmetic to keep a GPU busy."""
    if _may_need_gpu(e):
        return False
    try:
        data = rows_of(trained_task(e))
        if not isinstance(data.x, Tensor):
            return False
        if sum(weight.numel() for weight in build(e.net, data, e.seed, warm=False).parameters()) > MOST_WEIGHTS:
            return False
        world = world_of(e, torch.device("cpu"), warm=False)
    except Exception:  # the model or the loss may name a GPU; any other error recurs there
        return False
    step, steps = _step_of(e, world)
    step *= _slowness(world)
    return step < SMALL_STEP or step * steps < SMALL_ROUND


def _may_need_gpu(e: Experiment) -> bool:
    """Only a model and a loss are tried before a run, so any other code of the user's may name a GPU."""
    untried = (part for part in parts_in(e) if part.slot not in ("net", "task") or is_custom_class(part))
    return e.precision in HALF or bool(e.net.cached_backbone) or runs_user_code(*untried)


def _slowness(world: World) -> int:
    if world.plain and not world.plain_passes:
        return UNSTACKED
    return 1 if world.chain and not world.chain.convolves else CONVOLVED


def _step_of(e: Experiment, world: World) -> tuple[float, int]:
    """The multiplications in one step of a round's clients, and the number of such steps."""
    size = math.ceil(world.shards.train.double().mean())
    samples = e.participation(world.clients).sampled * min(e.local.batch_of(world) or size, size)
    return samples * multiplications(world), int(e.local.steps_of(torch.tensor([size]), size))
