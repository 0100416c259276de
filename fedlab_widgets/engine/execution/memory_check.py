"""What a run needs at least, held against the memory that is free: said before it starts, not when it dies."""

from __future__ import annotations

import math
import shutil
from tempfile import gettempdir
from typing import TYPE_CHECKING

import torch

from ...core import client_table
from ...core.data.model_io import tensors_in
from ...core.errors import BadInput
from ...core.layout import Layout
from ...core.machine import free
from ...core.text import size
from ...core.types import RunState
from ...core.world import World
from ...parts.net.base import Net
from ...readers.text.token_source import token_source, tokens_at_once
from ..metrics.scoring import has_confusion_matrix
from ..model.model_probe import values_per_sample
from ..plan import Plan, begin
from .executors import Executor

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

COPIES = 4   # of the trained weights in any round: the model of all, a client's, its gradient, its update


def for_weights(net: Net, layout: Layout, dtype: torch.dtype, device: torch.device) -> None:
    """Raises BadInput where not even one client could train the net."""
    need, there = COPIES * layout.total * dtype.itemsize, free(device)
    if need > there:
        raise BadInput(f"net = {net._title} does not fit: training {layout.real.width:,} parameters takes at least "
                       f"{size(need)}, but only {size(there)} of memory is free on {device}; choose a smaller model, "
                       "or freeze it and train adapters with net=lora")


def for_run(plan: Plan, executor: Executor) -> None:
    """Raises BadInput where a step of the largest client cannot fit, or what clients remember."""
    _for_a_step(plan, executor)
    if plan.experiment.aggregate._keeps_updates:
        _for_updates(plan)
    if has_confusion_matrix(plan.world.data, len(plan.evaluation_clients)):
        _for_a_reading(plan)
    e, clients, tables = plan.experiment, plan.world.clients, tables_of(begin(plan))
    need = touched(e, clients)[0] * sum(t.width for t in tables)
    held = client_table.held_bytes(plan.world.device)
    if need > held and need > (there := shutil.disk_usage(gettempdir()).free):
        raise BadInput(f"rounds = {e.rounds}: the client state will grow to about {size(need)} on disk, but only "
                       f"{size(there)} is free in {gettempdir()}; set the environment variable TMPDIR to a folder with "
                       "more space, or use fewer rounds or fewer clients per round")


def touched(e: Experiment, clients: int) -> tuple[float, int]:
    """How many clients take part at least once: expected, and at most.

    >>> from fedlab_widgets import Experiment, Synchronous, UniformSampler
    >>> touched(Experiment(rounds=2, schedule=Synchronous(sampler=UniformSampler(m=5))), 10)  # 10 (1 - 0.5 ** 2), 2 x 5
    (7.5, 10)
    """
    known = e.participation(clients)
    eligible = len(known.eligible)
    most = math.ceil(e.rounds * known.sampled - 1e-6) if known.exact else eligible
    return eligible * (1 - (1 - known.rate) ** e.rounds), min(eligible, most)


def tables_of(state: RunState) -> list[client_table.ClientTable]:
    """All rows that clients remember between rounds."""
    own = [t for memory in state.memory.values() for t in memory.own.values()]
    return [*own, state.own] if state.own is not None else own


def _for_a_step(plan: Plan, executor: Executor) -> None:
    """Counted is what every step must hold: a batch of rows, and what each layer makes of it."""
    e, world = plan.experiment, plan.world
    largest, batch = max(1, world.shards.largest), e.local.batch_of(world)
    rows = min(batch or largest, largest)
    each = world.dtype.itemsize * values_per_sample(world)
    together = 1
    if world.device.type == "cpu":   # a GPU takes fewer at a time when its memory is short
        come = max(1, math.ceil(plan.participation.rate * len(world.eligible)))
        chunk = min(executor.chunk, come)
        together = chunk * min(getattr(executor, "workers", None) or 1, math.ceil(come / chunk))
    if source := token_source(world.data):
        _for_tokens(world, source.longest, rows, each, together)
        return
    need, there = together * rows * each, free(world.device)
    if need > there:
        who = f"{together:,} stacked clients" if together > 1 else "one client"
        less = [f"local.batch={there // (2 * together * each):,} or less"] if "batch" in dict(e.local) else []
        raise BadInput(f"local.batch = {batch or 'full batch'} does not fit: a step of {who} on {rows:,} samples "
                       f"needs at least {size(need)}, but only {size(there)} of memory is free on {world.device}; use "
                       f"{', '.join([*less, *['executor=fl.OneByOne()'] * (together > 1)])} or a smaller model")


def _for_updates(plan: Plan) -> None:
    world, count = plan.world, math.ceil(plan.participation.sampled)
    each = world.dtype.itemsize * plan.meant.width
    need, there = (count + COPIES) * each, free(world.device)
    if need > there:
        raise BadInput(f"aggregate = {plan.experiment.aggregate._title} does not fit: it holds all {count:,} updates "
                       f"of a round, which take {size(need)}, but only {size(there)} of memory is free on "
                       f"{world.device}; use fewer clients per round, a smaller model or aggregate=fl.Mean()")


def _for_tokens(world: World, longest: int, rows: int, trial_bytes: int, together: int) -> None:
    """Text is trained in micro-batches, so the longest sample decides. `trial_bytes` are those of the trial sample."""
    per_token = trial_bytes // next(tensors_in(world.trial_batch(1)[0])).shape[1]
    tokens = max(longest, min(rows * longest, tokens_at_once(world.device)))
    need, there = together * tokens * per_token, free(world.device)
    if need > there:
        raise BadInput(f"task.context = {longest} does not fit: a step on {tokens:,} tokens needs at least "
                       f"{size(need)}, but only {size(there)} of memory is free on {world.device}; use "
                       f"{'workers=1, ' * (together > 1)}a shorter context or a smaller model")


def _for_a_reading(plan: Plan) -> None:
    """The counts [client, group, label, prediction] grow with the square of the labels, and tokens are many."""
    data = plan.world.data
    need = 8 * len(plan.evaluation_clients) * len(data.groups) * len(data.labels) ** 2
    there = free(torch.device("cpu"))
    if need > there:
        raise BadInput(f"evaluate.clients = {plan.experiment.evaluate.clients} does not fit: their confusion matrices "
                       f"for {len(data.labels):,} classes take {size(need)}, but only {size(there)} of memory is free; "
                       "use fewer evaluation clients or fewer classes")
