"""Error feedback: what did not arrive of one row is added to the next, so that nothing is lost, only late."""

import torch
from torch import Tensor

from ...core.types import ClientTable, PartState


def residual(world, space) -> PartState:
    """An empty residual [D] for every client, own "residual" [N, D]."""
    return PartState(own={"residual": ClientTable(world.clients, torch.zeros(space.width, dtype=world.dtype,
                                                                    device=world.device))})


def kept(rows: Tensor, arrived: Tensor, mine: PartState) -> PartState:
    """The memory after rows [C, D], the old residual included, of which `arrived` [C, D] is what the server decodes."""
    return PartState(mine.own | {"residual": rows - arrived}, mine.shared)
