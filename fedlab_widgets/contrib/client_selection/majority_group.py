"""Clients by group, where rows and not clients have one."""

import torch
from torch import Tensor
from torch.nn.functional import one_hot

from ...core.messages import Message
from ...core.world import World

# The server is assumed to know it from registration, so it takes no bytes.
GROUP = Message("client group", "up", "the most frequent group among the samples", lambda run: 0)


def majority_group(world: World) -> Tensor:
    """The group [N] that most training rows of each client are of; of equal ones the first."""
    shards = world.shards
    count = one_hot(shards.group.cpu() + 1, len(world.data.groups) + 1)[:, 1:].cumsum(0)
    count = torch.cat([count.new_zeros(1, count.shape[1]), count])
    return (count[shards.offsets + shards.train] - count[shards.offsets]).argmax(1)
