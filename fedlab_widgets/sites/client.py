"""The client side of the engine's round, for one experiment on one site's samples."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any, cast

import torch
from torch import Tensor

from ..core.client_table import ClientTable
from ..core.data.persons import Persons
from ..core.types import PartState, RunState, never
from ..engine.build_world import world_of
from ..engine.client_side import train_chunk
from ..engine.plan import SITE_UPDATES, begin, prepare
from ..engine.site_counts.named_tensors import Tensors, prefixed, under
from ..engine.site_counts.totals import evaluation
from ..experiments.experiment import Experiment
from ..parts.fairness.base import Fairness
from ..parts.fairness.releases import release_for
from ..parts.fairness.sample_sums import width
from ..parts.fairness.statistic import Sums
from ..parts.private_release import deviation, secret_sums
from ..readers.tables.declared_schema import SiteTable
from .messages import Refusal, Step, downloads, task_of, thresholds
from .questions import asked


class SiteClient:
    """With the `totals` of an evaluation, the replies of `answer` and `train` are all that leaves in a run."""

    def __init__(self, e: Experiment, name: str, table: SiteTable) -> None:
        task, plan = task_of(e), prepare(e, world_of(e, torch.device("cpu")))
        self.ids, world, shards = torch.tensor([task.clients.index(name)]), plan.world, plan.world.shards
        columns: dict[str, Any] = {"x": torch.from_numpy(table.features(task.scales)).to(world.dtype),
                                   "y": torch.from_numpy(table.y), "group": torch.from_numpy(table.group)}
        if not task.labels:   # rounded as in the simulation
            columns["y"] = task.stand_in().scaled(columns["y"]).float().to(world.dtype)
        first = int(shards.offsets[self.ids])
        order = cast(Tensor, shards.source)[first:first + table.size] - first   # as in the simulation
        own = {name: values[order] for name, values in columns.items()}
        data = replace(world.data, **own, **{f"test_{name}": values[table.size:] for name, values in columns.items()})
        shards = replace(shards, **own, offsets=torch.zeros_like(shards.offsets), source=None)
        self._test_ids = None
        if table.persons is not None:
            ids = torch.from_numpy(table.persons)
            persons = Persons.of(ids[order], shards.offsets[self.ids], shards.train[self.ids])
            persons = replace(persons, counts=task.site_sizes(in_persons=True)[0], first=shards.offsets)
            shards, self._test_ids = replace(shards, ids=ids[order], site_persons=persons), ids[table.size:]
        self.plan = replace(plan, panel=self.ids, world=replace(world, data=data, shards=shards))

    def state(self, round: int, received: Tensors, own: Tensors) -> RunState:
        """The run's state as the site sees it: what the server sent, and its `own` from `train`."""
        state = begin(self.plan)
        expected = downloads(state) | (thresholds(state, 0) if under("fairness", received) else {})
        for name, like in expected.items():
            if name not in received or (received[name].shape, received[name].dtype) != (like.shape, like.dtype):
                raise Refusal("unsupported", f"the tensor {name} is missing, or has another shape or type")
        for name, rows in own.items():
            _tables(state)[name].scatter(self.ids, rows)
        sent = {name: received[name] for name in expected}
        memory = {place: each | PartState(shared=under(place, sent)) for place, each in state.memory.items()}
        return replace(state, model=sent["model"], memory=memory, round=round)

    def totals(self, state: RunState) -> Tensors:
        """An evaluation, before any noise."""
        return evaluation(self.plan, state, self.plan.logit_offsets(state), self._test_ids)

    def answer(self, step: Step, state: RunState) -> tuple[Tensors, Tensors]:
        """The reply to the fairness parts of a step, and the noisy statistics that stay at the site."""
        plan, each, kept = self.plan, [], Tensors()
        if not (parts := asked(plan, step)):
            raise Refusal("unsupported", f"the experiment has no step {step}")
        start = (plan.models if step == "final" else plan.start_models)(state, self.ids)
        for part, release in parts:
            with plan.seeded("answer", state.round + 1, int(self.ids), part):
                if release:
                    values = secret_sums(release, plan, start, self.ids)
                else:
                    values = part.answer(plan.world, start, self.ids)
            if release and part.stays:
                kept[part.name] = values
            each.append(torch.zeros_like(values) if part.stays else values)
        return {"answers": torch.cat(each, dim=1)}, kept

    def train(self, state: RunState, received: Tensors, kept: Tensors) -> tuple[Tensors, Tensors]:
        """The reply, and the client state after it. `kept` is from `answer`."""
        cohort = replace(self.plan.cohort_of(state, self.ids), round=state.round + 1,
                         versions=torch.tensor([state.round]), told=self._told(state, received, kept))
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
        if done.buffers is not None:   # without those of local layers
            whole = self.plan.world.layout.buffer_columns(("*",)).put(done.buffers)
            reply["buffers"] = self.plan.shared_buffers.take(whole)
        return reply, {name: table.gather(self.ids) for name, table in tables.items() if len(table.ids)}

    def _told(self, state: RunState, received: Tensors, kept: Tensors) -> Tensor | None:
        """The fairness parts' replies. Those whose statistics stay at the site reply here."""
        world = self.plan.world
        if not (asking := [f for f in world.fairness if f.asks(world)]):
            return None
        given = received["told"].split([f.tells(world) for f in asking], dim=1)
        return torch.cat([f.reply(world, self._local_answer(f, state, kept), torch.ones(1), PartState()).told
                          if f.stays else told for f, told in zip(asking, given, strict=True)], dim=1)

    def _local_answer(self, part: Fairness, state: RunState, kept: Tensors) -> Tensor:
        plan, world = self.plan, self.plan.world
        if (release := release_for(part, world)) is None:
            return part.answer(world, plan.start_models(state, self.ids), self.ids)
        # A site that missed the start of the run has measured nothing.
        values = kept.get(part.name, torch.zeros(1, width(release.statistic, world), dtype=torch.float64))
        sums = Sums(values, deviation(release, plan), world.protected_counts[self.ids].double())
        return release.statistic.answers(world, sums)

    def weights(self, state: RunState) -> Tensors:
        """The `state_dict` of the model that this site predicts with."""
        world, rows = self.plan.predictors(state, self.ids)
        return {name: tensor.clone() for name, tensor in world.module(rows[0]).state_dict().items()}


def _tables(state: RunState) -> dict[str, ClientTable]:
    found = {f"{place}/{name}": table for place, each in state.memory.items() for name, table in each.own.items()}
    return found if state.own is None else found | {"layers": state.own}
