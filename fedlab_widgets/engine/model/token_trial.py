"""Finds a token beyond the vocabulary before it reaches a GPU's kernel."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor, nn

from ...core.data.model_io import call
from ...core.random.rng import seeded
from ...core.user_code.module_copy import copy_module
from ...core.user_code.token_check import UnknownToken, set_token_hooks
from ...core.world import World

MOST_FEATURES = 1024  # whose extremes are tried one by one; of more, only those of all


def guard_tokens(world: World) -> None:
    """Raise UnknownToken for a tensor of samples now. Samples that are loaded later are checked in every pass."""
    data = world.data
    if not isinstance(data.x, Tensor):
        set_token_hooks(world.net, True)
        return
    if not set_token_hooks(world.net, False):
        return
    model = copy_module(world.net, share_frozen=True).eval()
    set_token_hooks(model, True)
    with seeded(0, world.device), torch.no_grad():
        for batch in torch.cat([_extremes(data.x), _extremes(data.test_x)]).split(world.trial_size):
            # Integer arrays are stored as floats until the probe has shown which the model takes.
            for x in (batch.long(), batch) if data.integer_inputs else (batch,):
                if _runs(model, x):
                    break


def _extremes(x: Any) -> Tensor:
    """The samples that have the largest or the smallest value of a feature. Each may have an embedding of its own."""
    if not len(x):
        return x
    features = x.reshape(len(x), -1)
    if features.shape[1] > MOST_FEATURES:
        features = torch.stack(features.aminmax(dim=1), dim=1)
    return x[torch.cat([features.argmax(0), features.argmin(0)]).unique()]


def _runs(model: nn.Module, x: Tensor) -> bool:
    try:
        call(model, x)
    except UnknownToken:
        raise
    except Exception:  # the probe explains all other errors
        return False
    return True
