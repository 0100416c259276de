"""What remedies between groups ask clients first: how many rows each group has, and what the model costs them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import torch
from torch import Tensor

from ...core.data.client_data import code_counts
from ...core.data.favourable import ask_for_favourable
from ...core.spec.part import Part
from ...core.spec.problem import Problem
from ...core.world import World
from .forward_pass import by_group, looks

if TYPE_CHECKING:
    from ...engine.plan import Plan


def group_losses(world: World, start: Tensor, ids: Tensor, by_label: bool = False) -> Tensor:
    """(rows, sum of losses) [C, G, 2] of clients ids [C] by group, or [C, G L, 2] by group and label, under weights
    start [C, P]."""
    labels = len(world.data.labels) if by_label else 1
    cells = len(world.data.groups) * labels
    table = torch.zeros(len(ids), cells, 2, dtype=world.dtype, device=world.device)
    for look in looks(world, start, ids):
        cell = look.group * labels + (look.y if by_label else 0)
        loss = world.losses(look.outputs, look.y)
        table[look.who] += by_group(look._replace(group=cell), torch.stack([torch.ones_like(loss), loss], -1), cells)
    return table


def good_label(world: World) -> int:
    """The favourable one of two labels, where `problems_with_groups` found it there."""
    assert world.data.favourable is not None
    return world.data.favourable


def problems_with_groups(part: Part, plan: Plan, favourable: bool = False) -> Iterator[str]:
    """What keeps a part from comparing groups; `favourable`: it also needs two labels, one of them good to get."""
    data, who = plan.world.data, f"{part.slot} = {part._title}"
    task = plan.world.task.name
    rows = code_counts(plan.world.shards.group.cpu(), len(data.groups)).tolist()
    empty = [name for name, n in zip(data.groups, rows, strict=True) if not n]
    if len(data.groups) < 2:
        yield Problem(f"{who} compares groups, but task = {task} has {'one' if data.groups else 'none'}",
                      "set a sensitive attribute in the task, or remove this part", "task")
    elif len(data.groups) - len(empty) < 2 and not plan.world.privacy_unit:   # a refusal would reveal the counts
        yield Problem(f"{who} compares groups, but the training set has no samples of group {empty[0]!r}",
                      "add samples of that group, or remove this part")
    if not favourable:
        return
    if len(data.labels) != 2:
        yield Problem(f"{who} needs two classes, but task = {task} has {len(data.labels)}",
                      "compare the favourable label with all others, or use fairness = ParityPrices", "task")
    elif data.favourable is None:
        yield Problem(f"{who} needs a favourable label, but task = {task} has none",
                      f"{ask_for_favourable(data.labels)}, or use fairness = ParityPrices", "task")
