"""The client side of the engine's round, for one experiment on one site's samples."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any, cast

import torch
from torch import Tensor

from ..core.client_table import Table
from ..core.types import Memory, State, never
from ..engine.build_world import cpu_world
from ..engine.client_side import train_chunk
from ..engine.evaluation import measure
from ..engine.plan import SITE_UPDATES, begin, prepare
from ..experiments.experiment import Experiment
from ..parts.task.site_tables import SiteTables
from ..readers.tables.declared_schema import SiteTable
from .ledger import Spending
from .messages import Refusal, Tensors, downloads, prefixed, under


class SiteClient:
    """Computes what `evaluate`, `answer` and `train` return, which is all that leaves a site during a run."""

    def __init__(self, e: Experiment, name: str, table: SiteTable) -> None:
        task, plan = cast(SiteTables, e.task), prepare(e, cpu_world(e))
        self.ids, world, shards = torch.tensor([task.clients.index(name)]), plan.world, plan.world.shards
        columns: dict[str, Any] = {"x": torch.from_numpy(table.features(task.scales)).to(world.dtype),
                                   "y": torch.from_numpy(table.y), "group": torch.from_numpy(table.group)}
        first = int(shards.offsets[self.ids])
        order = cast(Tensor, shards.source)[first:first + table.size] - first   # as in the simulation
        own = {name: values[order] for name, values in columns.items()}
        data = replace(world.data, **own, **{f"test_{name}": values[table.size:] for name, values in columns.items()})
        shards = replace(shards, **own, offsets=torch.zeros_like(shards.offsets), source=None)
        self.plan = replace(plan, panel=self.ids, world=replace(world, data=data, shards=shards))

    @property
    def spending(self) -> Spending:
        """The privacy cost of one round."""
        local, world = cast(Any, self.plan.experiment.local), self.plan.world
        if not local.protected_unit:
            return Spending(1.0, 0.0, 1)
        size = world.shards.train[self.ids]
        return Spending(min(1.0, local.batch / int(size)),
                        local.calibrated(world.shards.train, world.rounds).noise_multiplier,
                        int(local.steps_of(size, world.shards.largest)))

    def state(self, round: int, received: Tensors, own: Tensors) -> State:
        """The run's state as the site sees it: what the server sent, and its `own` from `train`."""
        state = begin(self.plan)
        for name, like in downloads(state).items():
            if name not in received or (received[name].shape, received[name].dtype) != (like.shape, like.dtype):
                raise Refusal("unsupported", f"the tensor {name} is missing, or has another shape or type")
        for name, rows in own.items():
            _tables(state)[name].scatter(self.ids, rows)
        sent = {name: received[name] for name in downloads(state)}
        memory = {place: each | Memory(shared=under(place, sent)) for place, each in state.memory.items()}
        return replace(state, model=sent["model"], memory=memory, round=round)

    def evaluate(self, state: State) -> Tensors:
        tables = measure(self.plan, state)
        found = {"counts": tables.counts[0], "loss": tables.losses[0], "test_counts": tables.test_counts,
                 "test_loss": torch.tensor(tables.test_loss, dtype=torch.float64)}
        if tables.shared is not None:
            correct = round(tables.shared_test * int(tables.test_counts.sum()))
            found |= {"shared": tables.shared[0], "shared_test": torch.tensor(correct)}
        return found

    def answer(self, state: State) -> Tensors:
        world, start = self.plan.world, self.plan.start_models(state, self.ids)
        each = [start.new_zeros(1, f.asks(world)) if f.stays else f.answer(world, start, self.ids)
                for f in world.fairness if f.asks(world)]
        return {"answers": torch.cat(each, dim=1)}

    def train(self, state: State, received: Tensors) -> tuple[Tensors, Tensors]:
        """The reply, and the client state after it."""
        cohort = replace(self.plan.cohort_of(state, self.ids), round=state.round + 1,
                         versions=torch.tensor([state.round]), told=self._told(state, received))
        done = train_chunk(self.plan, state, never, cohort)
        tables = _tables(state)
        tables["/".join(SITE_UPDATES)].scatter(self.ids, self.ids[:, None])   # marks the site as trained
        for write in sorted(done.writes, key=lambda write: write.by_stage):
            tables[f"{write.place}/{write.name}"].scatter(write.ids, write.rows)
        if done.kept is not None and state.own is not None:
            state.own.scatter(self.ids, done.kept)
        loss = torch.full_like(done.loss, math.nan) if self.plan.experiment.is_private else done.loss
        reply = {"bytes": done.payload.bytes, "loss": loss, **prefixed("payload", done.payload.tensors),
                 **prefixed("sent", {kind: values for kind, (values,) in done.sent.items()})}
        return reply, {name: table.gather(self.ids) for name, table in tables.items() if len(table.ids)}

    def _told(self, state: State, received: Tensors) -> Tensor | None:
        """The fairness parts' replies. Those whose statistics stay at the site reply here."""
        world, start = self.plan.world, self.plan.start_models(state, self.ids)
        if not (asking := [f for f in world.fairness if f.asks(world)]):
            return None
        given = received["told"].split([f.tells(world) for f in asking], dim=1)
        return torch.cat([f.reply(world, f.answer(world, start, self.ids), torch.ones(1), Memory()).told
                          if f.stays else told for f, told in zip(asking, given, strict=True)], dim=1)

    def weights(self, state: State) -> Tensors:
        """The `state_dict` of the model that this site predicts with."""
        world, rows = self.plan.predictors(state, self.ids)
        return {name: tensor.clone() for name, tensor in world.module(rows[0]).state_dict().items()}


def _tables(state: State) -> dict[str, Table]:
    found = {f"{place}/{name}": table for place, each in state.memory.items() for name, table in each.own.items()}
    return found if state.own is None else found | {"layers": state.own}
