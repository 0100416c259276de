"""How many clients are stacked by default."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from ...core.machine import free, processors
from ...core.world import World
from ...parts.local.clipped_gradients import samples_at_once
from ...parts.local.poisson_batches import wide

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

CACHE = 4 * 2**20   # bytes of stacked weights that stay in a core's cache
GPU_SHARE = 32      # the weights' share of a GPU's free memory is 1 / 32: gradients and updates need more
STEP_SHARE = 4      # a step's activations get 1 / 4: their gradients and cuDNN's workspace need room too
PRODUCTS = 2**20    # per sample of a stack, from which its operators outlast Python's calls
PER_CORE = 5        # small convolutional models, beyond which stacking gains no more
MOST = 4096         # more clients would not make a GPU busier
MOST_LANES = 16     # each takes time to record, and more do not run at the same time
MOST_OF_TEXT = 5    # steps on tokens are long, so that ten clients keep two cores busy


def default_chunk(world: World) -> int:
    """The number of clients to train at once."""
    room = CACHE if world.device.type == "cpu" else free(world.device) // GPU_SHARE
    most = MOST_OF_TEXT if world.device.type == "cpu" and world.reads_tokens else MOST
    most = min(most, world.max_chunk or most)
    return min(max(1, room // (world.layout.total * world.dtype.itemsize)), most)


def max_chunk_on_cpu(world: World, e: Experiment) -> int | None:
    """The most clients to stack if the model has convolutions: as many as pay, but so that every core gets some."""
    chain = world.plain_passes.layers if world.plain_passes else world.chain
    if chain is None or not chain.convolves:
        return None
    if chain.products > PRODUCTS:
        return 1
    per_core = math.ceil(e.participation(world.clients).sampled / processors())
    return max(PRODUCTS // chain.products, min(PER_CORE, per_core))


def max_chunk(world: World, e: Experiment, batch: int, activations: int) -> int:
    """The most clients to stack on a GPU, if a client's step on `batch` samples computes so many activations."""
    if e.local.protected_unit and not world.is_mlp:   # per-sample gradients, each with a copy of the weights
        samples = samples_at_once(world, wide(batch, world.shards.largest))
        activations = samples * (activations // batch + 2 * world.layout.total)
    known = e.participation(world.clients)
    cohort = known.sampled if known.exact else known.sampled + 4 * math.sqrt(known.sampled)   # four deviations
    room = free(world.device) // (STEP_SHARE * activations * world.dtype.itemsize)
    return max(1, min(room, math.ceil(cohort - 1e-6), len(known.eligible)))
