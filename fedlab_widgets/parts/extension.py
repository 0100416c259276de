"""Functions that give a user's part its clients' batches, and call their models."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from itertools import chain, islice, repeat
from typing import Any

import torch
from torch import Tensor, nn

from ..core.activity import track
from ..core.data.model_io import arguments
from ..core.types import (
    Stop,
    Tamper,
    never,
)
from ..core.world import World
from .correct.contrastive import features
from .local.client_batches import ClientBatches


def client_batches(world: World, client: int, size: int = 256) -> Iterator[tuple[Any, Tensor]]:
    """Iterate once, in order, over the training samples of one client.

    Args:
        world: The run's data and model.
        client: The client's ID.
        size: The largest batch. Batches are of nearly equal size.

    Yields:
        Inputs [1, B, ...] and targets [1, B, ...]: the first dimension is the client, as in all other functions.

    Example:
        A stage counts a client's samples with `sum(y.shape[1] for _, y in fl.client_batches(ctx.world, client))`.
    """
    first, count = int(world.shards.offsets[client]), int(world.shards.train[client])
    for indices in torch.arange(first, first + count).tensor_split(math.ceil(count / size)) if count else ():
        yield world.shards.gather(indices[None].to(world.device))


def training_batches(world: World, client: int, key: Tensor, size: int | None, *, epochs: int | None = 1,
                     steps: int | None = None, tamper: Tamper | None = None, stop: Stop = never,
                     order: Callable[[], Tensor] | None = None) -> Iterator[tuple[Any, Tensor]]:
    """Iterate over the shuffled mini-batches that `fl.SGD` would train one client on, for a custom `Local.train`.

    Args:
        world: The run's data and model.
        client: The client's ID.
        key: The client's random key, as given to `train`, like `tamper` and `stop`.
        size: The batch size; None for all of the client's samples.
        epochs: The number of passes over its samples.
        steps: The number of batches, instead of `epochs`.
        order: Replaces the shuffle. Called before each epoch, it returns n positions among the client's n samples.

    Yields:
        Inputs [B, ...] for `fl.call_model` and targets [B, ...], poisoned if the client is malicious.

    Raises:
        Interrupted: If the run is stopped.

    Example:
        `for x, y in fl.training_batches(world, int(cohort.ids[0]), keys[0], 32, tamper=tamper, stop=stop): ...`
    """
    batches = ClientBatches(world, client, key, size, tamper, stop)
    total = steps if steps and batches.count else (epochs or 1) * batches.count

    def epoch() -> Iterator[tuple[Any, ...]]:
        if order is None:
            return iter(batches)
        return map(batches.load, (batches.first + order()).to(world.device).split(batches.batch)[:batches.count])

    for *_, x, y in track(islice(chain.from_iterable(epoch() for _ in repeat(None)), total), "training", total):
        yield x, y


def call_model(model: nn.Module, x: Any, tensors: Mapping[str, Tensor] | None = None) -> Any:
    """Call a model on a batch of the task, whether its inputs are a tensor, a tuple or a dict.

    Args:
        model: The module.
        x: The inputs of one batch.
        tensors: Parameters or buffers by name to use instead of the model's own. Gradients flow to them.

    Returns:
        Whatever the model returns; `world.task.batch_loss` and `world.task.prediction` take it.

    Example:
        >>> call_model(nn.Linear(1, 1, bias=False), torch.ones(1, 1), {"weight": torch.full((1, 1), 3.0)})
        tensor([[3.]])
    """
    args, kwargs = arguments(model, x)
    return torch.func.functional_call(model, dict(tensors), args, kwargs) if tensors else model(*args, **kwargs)


def hidden_features(world: World, weights: Tensor, x: Any) -> Tensor:
    """Compute the inputs of the model's last layer, in train mode and differentiable in `weights`.

    Args:
        world: The run's data and model.
        weights: The flat weights of C clients, shape [C, P].
        x: Each client's batch, shape [C, B, ...].

    Returns:
        The features, shape [C, B, F].

    Example:
        In `Correct.step_gradient`: `fl.hidden_features(step.world, step.weights, step.x)`.
    """
    return features(world, world.layout.views(weights), x)
