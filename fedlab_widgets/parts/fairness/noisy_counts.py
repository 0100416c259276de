"""The terms and estimates that several mitigations share. An estimate uses only released values."""

from __future__ import annotations

import math

import torch
from torch import Tensor

from ...core.spec.problem import Problem
from ...core.text import listed
from ...core.world import World
from .statistic import Sample, Sums, in_cell

CLEAR = 2.0   # standard deviations by which a group's total must exceed zero to count as measured
MAX_WEIGHT = 4.0   # of a sample; the noise of DP-SGD grows with the largest weight


def by_group(world: World, sums: Sums) -> Tensor:
    """The values as tables [R, groups, cells], with zeros for a group that cannot be told from an empty one."""
    return _measured(sums.values.view(len(sums.values), len(world.data.groups), -1), sums.deviation)


def _measured(cells: Tensor, deviation: float) -> Tensor:
    return cells * (cells.sum(-1, keepdim=True) > CLEAR * deviation * math.sqrt(cells.shape[-1]))


def hidden_groups(world: World, answers: Tensor) -> str:
    """A warning about the groups that `by_group` has emptied in all rows [R, A], or ""."""
    measured = answers.reshape(len(answers), len(world.data.groups), -1).abs().sum((0, 2)).tolist()
    names = [repr(name) for name, total in zip(world.data.groups, measured, strict=True) if not total]
    if not names:
        return ""
    return Problem(f"the privacy noise hides the counts of {listed(names)}, so the mitigation leaves them as they are",
                   "use a larger epsilon or more data, or merge small groups")


def label_term(world: World, sample: Sample) -> Tensor:
    """Counts by group and label."""
    labels = len(world.data.labels)
    return in_cell(sample.group * labels + sample.y, len(world.data.groups) * labels)


def prediction_term(world: World, sample: Sample) -> Tensor:
    """Counts by group and predicted class."""
    labels = len(world.data.labels)
    return in_cell(sample.group * labels + sample.outputs.argmax(), len(world.data.groups) * labels)


def confusion_term(world: World, sample: Sample) -> Tensor:
    """Counts by group, label and predicted class."""
    labels = len(world.data.labels)
    cell = (sample.group * labels + sample.y) * labels + sample.outputs.argmax()
    return in_cell(cell, len(world.data.groups) * labels**2)


def outcomes(world: World, sums: Sums) -> Tensor:
    """From `confusion_term`: the samples, favourable and correct predictions by group and label, [R, G L 3]."""
    labels = len(world.data.labels)
    tables = _measured(sums.values.view(len(sums.values), -1, labels, labels), sums.deviation).clamp(min=0)
    return torch.stack([tables.sum(3), tables[..., world.data.favourable], tables.diagonal(0, 2, 3)], 3).flatten(1)


def probability_term(world: World, sample: Sample) -> Tensor:
    """Summed softmax outputs by group."""
    return in_cell(sample.group, len(world.data.groups), sample.outputs.softmax(-1))


def counts(world: World, sums: Sums) -> Tensor:
    """Tables by group [R, A]. Negative cells stay, since cutting them off would bias a sum over rounds."""
    return by_group(world, sums).flatten(1)


def positive_counts(world: World, sums: Sums) -> Tensor:
    """Tables by group [R, A] that are safe to divide by: no cell of a measured group is smaller than its noise."""
    tables = by_group(world, sums)
    return torch.where(tables.any(2, keepdim=True), tables.clamp(min=sums.deviation), 0.0).flatten(1)


def independence_weights(tables: Tensor) -> Tensor:
    """P(group) P(label) / P(group, label) from `positive_counts` [R, G, L], and 1 where nothing is known."""
    expected = tables.sum(2, keepdim=True) * tables.sum(1, keepdim=True) / tables.sum((1, 2), keepdim=True)
    return torch.where(tables > 0, expected / tables, 1.0).clamp(max=MAX_WEIGHT)


def loss_cap(world: World) -> float:
    """The largest loss that counts in full: a few nats above that of a uniform prediction."""
    return math.log(max(len(world.data.labels), 2)) + 3


def loss_term(world: World, sample: Sample) -> Tensor:
    """The capped loss, scaled to lie between -1 and 1. Centring it halves the noise."""
    return 2 * (sample.loss / loss_cap(world)).clamp(0, 1)[None] - 1


def mean_loss(world: World, sums: Sums) -> Tensor:
    """The mean losses [R, 1] from sums of `loss_term`, not smaller than their noise."""
    sizes = sums.sizes.clamp(min=1)[:, None]
    return loss_cap(world) * ((sums.values + sizes).clamp(min=sums.deviation) / (2 * sizes)).clamp(max=1)
