"""One client's samples, for `Experiment.client_data`."""

from __future__ import annotations

from numbers import Integral
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.errors import BadInput
from ...parts.partition.natural import client_names
from ..build_world import world_of

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


def client_samples(e: Experiment, client: int | str, split: str) -> tuple[Any, Tensor]:
    """The inputs and targets that a run of the experiment gives to a client."""
    if e.task.at_sites:
        raise BadInput("the samples of real sites stay at the sites; read the site's table there")
    if split not in ("train", "validation"):
        raise BadInput(f"split = {split!r:.60} must be 'train' or 'validation'")
    world = world_of(e, torch.device("cpu"), warm=e.net.cached_backbone is not None)
    shards = world.shards
    if isinstance(client, str) and client in (names := client_names(e.partition, world.data)):
        client = names.index(client)
    if isinstance(client, str) or not isinstance(client, Integral) or not 0 <= client < shards.clients:
        raise BadInput(f"client = {client!r:.60} is not a valid client ID; valid IDs are 0 to {shards.clients - 1}")
    positions = shards.offsets[client] + torch.arange(int(shards.rows[client]))
    training = int(shards.train[client])
    return shards.batch(positions[:training] if split == "train" else positions[training:])
