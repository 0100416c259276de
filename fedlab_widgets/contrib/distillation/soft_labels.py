"""Learning from answers, by the steps that learn from labels: only the world's rows and its loss are others."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import cast

import torch
from torch import Tensor

from ...core.data.client_data import Shards
from ...core.types import Cohort, PartState, Stop
from ...core.world import World
from ...parts.local.sgd import SGD
from ...parts.task.base import Batching, Task

Loss = Callable[[Tensor, Tensor], Tensor]


def divergence(student: Tensor, teacher: Tensor, temperature: float) -> Tensor:
    """T^2 KL(softmax(teacher / T) || softmax(student / T)) [...] of outputs [..., K] (Hinton et al., 2015).

    >>> round(float(divergence(torch.zeros(2), torch.tensor([99.0, 0.0]), 2.0)), 4)   # 4 ln 2
    2.7726
    """
    logs, wanted = ((t / temperature).log_softmax(-1) for t in (student, teacher))
    return temperature**2 * (wanted.exp() * (wanted - logs)).sum(-1)


@dataclass(frozen=True)
class _Lesson:
    """All that a step asks of a task."""

    loss: Loss
    by_cross_entropy = False
    batching = Batching()
    prediction, batch_loss, micro_batches = Task.prediction, Task.batch_loss, Task.micro_batches


def with_loss(world: World, loss: Loss) -> World:
    """The world in which steps minimise loss(outputs, y) alone, without fairness terms."""
    return replace(world.with_task(cast(Task, _Lesson(loss))), fairness=())


def fitted(sgd: SGD, world: World, start: Tensor, x: Tensor, loss: Loss, cohort: Cohort, keys: Tensor,
           stop: Stop) -> Tensor:
    """Weights [C, P] after SGD on rows x [C, n, ...], or [1, n, ...] for all. In place of labels `loss` is given the
    numbers of the rows, counted through all of x."""
    (sets, n), ids = x.shape[:2], torch.arange(len(start))
    numbers, sizes = torch.arange(sets * n, device=x.device), torch.full_like(ids, n)
    rows = Shards(x.flatten(0, 1), numbers, torch.zeros_like(numbers), ids % sets * n, sizes, sizes)
    return sgd.train(replace(with_loss(world, loss), shards=rows), start,
                     replace(cohort, ids=ids, sizes=sizes, told=None), PartState(), keys, None, stop).end
