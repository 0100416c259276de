"""What models answer all over the plane, where the rows of a task are points in it: a picture of what each has learnt.

A picture has SIDE x SIDE points, row by row from the upper left. At each the chance of the second label is a letter,
one of LEVELS: a for the lowest sixteenth, p for the highest. A number behind a letter says how often it stands.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

import torch
from torch import Tensor

from ...core.data.targets import class_scores
from ...core.events import Answered
from ...core.types import Cohort, RunState
from ...core.world import World

if TYPE_CHECKING:
    from ..client_side import ClientResults
    from ..plan import Plan

SIDE = 40
LEVELS = "abcdefghijklmnop"
CLIENTS = 8    # of the panel whose models are drawn, at most
POINTS = 60    # rows of each of them that are drawn, at most


def drawn_clients(plan: Plan) -> list[int]:
    """The clients whose models are drawn: the first of the panel that may take part; none for most tasks."""
    if plan.world.data.window is None or plan.experiment.net.makes:
        return []
    eligible = plan.world.eligible
    able = eligible if isinstance(eligible, range) else {*eligible}
    return [i for i in plan.panel.tolist() if i in able][:CLIENTS]


def points(plan: Plan, client: int) -> list[list[float]]:
    """Some of the rows that a client learns from: [across, down, label], places from 0 to 1 within the picture."""
    shards, window = plan.world.shards, plan.world.data.window
    assert window is not None   # of the clients drawn
    if not plan.experiment.task._may_record_samples:
        return []
    first = int(shards.offsets[client])
    some = slice(first, first + min(int(shards.train[client]), POINTS))
    place = 0.5 + shards.x[some].cpu().double() * torch.tensor([0.5, -0.5]) / window
    return [[round(across, 3), round(down, 3), label]
            for (across, down), label in zip(place.tolist(), shards.y[some].tolist(), strict=True)]


def client_answers(plan: Plan, cohort: Cohort, models: Tensor) -> dict[int, str]:
    """The pictures of clients that are drawn, from their models [C, P], in rounds that are read."""
    if plan.world.data.window is None or not plan.read_after(cohort.round):
        return {}
    drawn = drawn_clients(plan)
    return {i: picture(plan.world, model) for i, model in zip(cohort.ids.tolist(), models, strict=True) if i in drawn}


def answered(plan: Plan, state: RunState, results: Sequence[ClientResults]) -> Iterator[Answered]:
    """The event of a round that is read, for tasks in the plane."""
    world = plan.world
    if world.data.window is not None and not plan.experiment.net.makes and plan.read_after(state.round):
        each = {i: text for result in results for i, text in result.answers.items()}
        # Where layers stay local there is no global model.
        alone = plan.architectures or world.layout.columns(plan.experiment.distribute.kept(world.layout)).width
        yield Answered(state.round, None if alone else picture(world, state.model), [*each], [*each.values()])


@torch.no_grad()
def picture(world: World, model: Tensor) -> str:
    """What one model [P] answers. Each is asked alone: products of several may come out in other bits."""
    window = world.data.window
    assert window is not None
    step = (torch.arange(SIDE, dtype=torch.float64) + 0.5) * 2 / SIDE - 1
    down, across = torch.meshgrid(-step, step, indexing="ij")
    grid = (window * torch.stack([across, down], -1)).view(1, -1, 2).to(model)
    if world.plain:
        with world.seeded("evaluation", 0, 0):
            outputs = world.read(model, grid[0])
    else:
        outputs = world.forward(model[None], grid)[0]
    chance = class_scores(outputs, 2).softmax(-1)[:, 1]
    return packed("".join(LEVELS[i] for i in (chance * len(LEVELS)).long().clamp(max=len(LEVELS) - 1).tolist()))


def packed(letters: str) -> str:
    """
    >>> packed("aaaabccc")
    'a4bc3'
    """
    return re.sub(r"(.)\1+", lambda run: f"{run[1]}{len(run[0])}", letters)
