"""Whose gradients DP-SGD clips."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pandas as pd
import torch
from torch import Tensor

from ...core.errors import BadInput
from ...core.random import seeds
from ...core.threads import one_thread
from ...core.types import RunState
from ...core.user_code.cpu_only import cpu_only
from ...drawing.chart import Axis, Chart, Label, Mark, Segments
from ...drawing.short_names import shortened
from ...drawing.theme import COLOURS
from ...engine.plan import Plan
from ...parts.local.class_weights import KeepClassWeights
from ...parts.local.private_weights import private_class_weights
from ..store.stored_run import StoredRun
from ..store.trained_model import restored

SAMPLES = 2000  # gradients that are computed at most, divided equally among the pairs of class and group
MOST_ROWS = 40


def clipping(run: StoredRun, _: str) -> tuple[Chart, dict[str, Any]]:
    """The fraction of training samples whose gradient exceeds the clip at the last model, by class and group."""
    e = run.experiment
    clip = dict(e.local.optimiser_in_force).get("clip")
    if e.local.protected_unit != "sample" or clip is None:
        raise BadInput(f"figure = 'clipping' needs DP-SGD, but local = {e.local._title}; use local=fl.SGD().private()")
    if e.local.protects_persons:
        raise BadInput(
            "figure = 'clipping' shows samples' gradients, but local.unit = 'person' clips their mean; "
            "draw it for a run with unit='sample'"
        )
    if e.task.at_sites:
        raise BadInput("the gradients of this run stay at the sites; draw figure = 'clipping' for a simulation")
    with cpu_only(run.events), one_thread():
        plan, state = restored(run._folder, e)
        with plan.world.seeded("clipped gradients", 0, 0):
            table = pd.DataFrame(_rows(plan, state, clip))
    shown = table.nlargest(MOST_ROWS, "clipped").sort_index()
    names = [", ".join(filter(None, pair)) or "all" for pair in zip(shown["class"], shown["group"], strict=True)]
    ends = [(100 * share, row) for row, share in enumerate(shown["clipped"])]
    marks: list[Mark] = [Segments([((0, row), (percent, row)) for percent, row in ends], 14, colour=COLOURS[0])]
    marks += [Label(end, f"{end[0]:.0f}%", "start", (10, 0)) for end in ends]
    across = Axis((0, 110), f"Gradients above the clip of {clip:g} (%)", [(at, str(at)) for at in range(0, 101, 25)])
    up = Axis.rows(shortened(names, 32), "" if len(shown) == len(table) else f"The {MOST_ROWS} most clipped")
    note = f"{table['samples'].sum():,} training samples, round {state.round}; not covered by ε."
    return Chart(across, up, marks, height=28 * len(shown) + 20, note=note), table.to_dict("list")


def _rows(plan: Plan, state: RunState, clip: float) -> Iterator[dict[str, Any]]:
    world, shards = plan.world, plan.world.shards
    clients = torch.repeat_interleave(shards.train)
    indices = shards.offsets[clients] + torch.arange(len(clients)) - (shards.train.cumsum(0) - shards.train)[clients]
    has_classes = world.data.kind == "classification"
    labels = shards.y[indices].long().flatten() if has_classes else torch.zeros_like(indices)
    cells, cell_of = torch.stack([labels, shards.group[indices]], 1).unique(dim=0, return_inverse=True)
    for cell, (label, group) in enumerate(cells.tolist()):
        members = (cell_of == cell).nonzero()[:, 0]
        count = min(len(members), max(SAMPLES // len(cells), 1))
        drawn = members[seeds.subset(world.keys("clipped gradients", 0, cell), len(members), count)]
        norms = torch.stack([_gradient_norm(plan, state, clients[i], indices[i]) for i in drawn])
        yield {
            "class": world.data.labels[label] if has_classes else "",
            "group": world.data.groups[group] if len(world.data.groups) > 1 and group >= 0 else "",
            "samples": count,
            "clipped": (norms > clip).double().mean().item(),
            "median norm": norms.quantile(0.5).item(),
        }


def _gradient_norm(plan: Plan, state: RunState, client: Tensor, index: Tensor) -> Tensor:
    """Of the task's loss on one sample, without the class weights that follow clipping."""
    world, classes = replace(plan.world, fairness=()), private_class_weights(plan.world)
    weights = plan.start_models(state, client[None])
    x, y = world.shards.gather(index.view(1, 1))
    with KeepClassWeights(classes), torch.enable_grad():
        norm = world.gradient(weights, x, y, weights.new_ones(1, 1))[0].norm()
    return norm if classes is None else norm / classes.per_sample[int(world.shards.y[index])]
