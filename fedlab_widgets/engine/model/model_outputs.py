"""What a trial batch shows about the end of a model: which tensors are its head, and what its outputs are."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import torch

from ...core.data.activation import activation_of
from ...core.data.model_io import call
from ...core.data.targets import elementwise
from ...core.user_code.model_head import head_of
from ...core.user_code.module_copy import copy_module
from ...core.world import World


def with_head(world: World) -> World:
    """The world with a layout in which "@head" matches the model's head."""
    return replace(world, layout=replace(world.layout, head=head_of(world)))


def with_activation(world: World) -> World:
    """The world with data that say whether the model returns probabilities, so that metrics read them as such."""
    data = world.data
    if data.kind not in ("classification", "multilabel", "segmentation"):
        return world
    with world.seeded("trial", 0, 0):
        (x, y), select = world.trial_batch(), partial(world.task.prediction, data=data)
        activation = activation_of(world.net, x, select)
        if not activation:
            return world
        with torch.no_grad():
            thresholded = elementwise(select(call(copy_module(world.net, share_frozen=True).eval(), x)), y)
        if activation.startswith("log") and not thresholded:   # these are valid logits
            return world
        # Some models apply their activation in eval mode only.
        in_training = not activation.startswith("log") and activation_of(world.net, x, select, train=True) == activation
    # The default loss follows where outputs are thresholded. Cross-entropy trains on probabilities too, if slowly.
    data = replace(data, activation=activation, probabilities=data.probabilities or in_training and thresholded)
    notices = world.notices
    if in_training and world.task.adapted_to(data).output_spec.logits:
        notices += (f"net = {type(world.net).__name__} returns probabilities, but the loss expects logits, which slows "
                    "training. Remove the last activation, or make the task with probabilities=True and no loss",)
    return replace(world, data=data, notices=notices)
