"""How many clients are stacked by default."""

from __future__ import annotations

from ..core.machine import free
from ..core.world import World

CACHE = 4 * 2**20   # bytes of stacked weights that stay in a core's cache
GPU_SHARE = 32      # the weights' share of a GPU's free memory is 1 / 32: gradients and activations need more
MOST = 4096         # more clients would not make a GPU busier
MOST_OF_TEXT = 5    # steps on tokens are long, so that ten clients keep two cores busy


def default_chunk(world: World) -> int:
    """The number of clients to train at once."""
    room = CACHE if world.device.type == "cpu" else free(world.device) // GPU_SHARE
    most = MOST_OF_TEXT if world.device.type == "cpu" and world.reads_tokens else MOST
    return min(max(1, room // (world.layout.total * world.dtype.itemsize)), most)
