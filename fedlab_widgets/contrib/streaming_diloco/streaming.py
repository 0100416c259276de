from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any, ClassVar

import torch
from pydantic import Field

from ...core import large_tensors
from ...core.float64 import double
from ...core.messages import UPDATE, Message
from ...core.round_state import RoundContext
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.stages import ModelState, Point, Stage
from ...core.types import ClientTable, PartState, TrainResult, View
from ...parts.distribute.broadcast import Broadcast
from ...parts.distribute.changes import Changes
from ...parts.local.adam_loop import Adam
from ...parts.local.plain_loop import ClientRound, client_by_client
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import AllClients
from .fragments import fragment_tensors, layer_names, sent_columns

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

SEEN = 64   # clients, at most, whose weights are looked at for a live reading


@part
class Streaming(Adam):
    """Synchronise one fragment of the model per round, overlapping communication with training (Streaming DiLoCo).

    The layers are split into F = `fragments` groups. In round r each client continues from its own weights w [P], takes
    `steps` AdamW steps and sends fragment `(r - 1) mod F` of `w - global`. The server updates only that fragment, and
    only its momentum. The result reaches the clients `overlap` steps into the next round, and they set `w = mix w + (1
    - mix) global` on that fragment. Each layer is thus synchronised every F × `steps` steps, and a round sends about 1
    / F of the model. With `flush`, the last round sends all of it. Client state: w, Adam's moments and the step count.
    On a simulated network, the transfers run during the overlapped steps.

    A layer is a numbered block at any depth, such as `transformer.h.0` or `encoder.layer.3`, or a module outside the
    blocks, such as an embedding. A block is never divided, and only trained tensors count.

    Raises BadInput if `overlap` is not below `steps`, there are more fragments than layers, clients may be absent, or
    clients do not start from the global model.

    Source: Douillard et al. (2025). Differs: each round is one fragment's turn, so fragments are sent at regular
    intervals, and the learning rate is constant within a round. `flush` is our addition, after public code that
    synchronises everything before evaluation.
    """

    label = "Streaming DiLoCo"
    when = "with distribute = Changes, when bandwidth is low and all workers are always available"
    _trains_in_turn = True
    heeds_fairness = True
    earlier_defaults: ClassVar[dict[str, Any]] = {"nested": False}

    fragments: int = Field(3, ge=1, le=1000, description="number of groups of layers; one is transmitted per round")
    strided: bool = Field(True, description="assign layers to fragments round-robin instead of in contiguous runs")
    overlap: int = Field(1, ge=0, le=100_000, description="local steps taken while a fragment is in transit")
    mix: float = Field(0.5, ge=0, le=1,
                       description="weight of the client's own copy when a fragment arrives; 0 overwrites it")
    flush: bool = Field(True, description="send all fragments in the last round")
    nested: bool = Field(True, description="find blocks inside nested modules; if off, layers are top-level modules")

    def misfits(self, e):
        if self.overlap >= self.steps:
            yield Problem(f"local.overlap = {self.overlap} must be less than local.steps = {self.steps}, because only "
                          "one fragment may be in transit", f"set it to at most {self.steps - 1}",
                          "local.overlap local.steps")
        if (not isinstance(e.schedule, Synchronous) or not isinstance(e.schedule.sampler, AllClients)
                or e.schedule.dropout):
            yield Problem("local = Streaming needs every client in every round, or it would miss fragments",
                          "set schedule to 'synchronous', with all clients and no dropout", "schedule")
        if not isinstance(e.distribute, (Broadcast, Changes)):
            yield Problem("local = Streaming sends differences from the global model, but distribute = "
                          f"{e.distribute._title} starts clients from another model",
                          "set distribute to 'changes' or 'broadcast'", "distribute")

    def problems_with_data(self, plan):
        found = len(set(layer_names(plan.world.layout.names, self.nested)))
        if self.fragments > found:
            yield Problem(f"local.fragments = {self.fragments} is more than the {found} layers of net = "
                          f"{plan.experiment.net._title}", f"set it to at most {found}, or choose a deeper model",
                          "local.fragments net")

    def fragments_sent(self, world, round: int) -> tuple[int, ...]:
        """Return the indices of the fragments sent in a round. Rounds count from 1."""
        if self.flush and round == world.rounds:
            return tuple(range(self.fragments))
        return ((round - 1) % self.fragments,) if round > 0 else ()

    def depends_on_rounds(self):
        return "it sends all fragments in the last round" if self.flush else super().depends_on_rounds()

    def _fragments(self, world):
        return fragment_tensors(world.layout, self.fragments, self.strided, self.nested)

    def _names(self, world, round):
        found = self._fragments(world)
        return tuple(name for i in self.fragments_sent(world, round) for name in found[i])

    def travels(self, world, state):
        return sent_columns(world.layout, world.sent, self._names(world, state.round + 1))

    def stages(self, e: Experiment) -> Iterator[Stage]:
        yield Stage(Point.MODEL, _keep_unsent)

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(UPDATE, content="the update of one fragment of the model", exact=e.encode.certain,
                      overlap=min(self.overlap / self.steps, 1.0))

    def init(self, world):
        first = world.layout.flatten(world.net, world.dtype, world.device)
        return self.moments(world) | PartState({"w": ClientTable(world.clients, first)})

    def train(self, world, start, cohort, mine, keys, tamper, stop):
        if world.plain and not world.layout.buffers and type(self).step is Adam.step:
            return client_by_client(self._train_plain, world, start, cohort, mine, keys, tamper, stop)
        arrived = world.layout.columns(self._names(world, cohort.round - 1)).ranges

        def merge(t, w, who):
            for a, b in arrived if t == self.overlap else ():
                w[:, a:b].lerp_(start[who, a:b], 1 - self.mix)

        w, loss, own = self.walk(world, mine.own["w"], mine.own, cohort, keys, tamper, stop, merge)
        if not (here := cohort.sizes > 0).all():   # a client without samples sends no update
            w = torch.where(here.to(world.device)[:, None], w, start)
        return TrainResult(w, loss, own=own | {"w": w})

    def _train_plain(self, world, start, cohort, mine, keys, tamper, stop):
        """One client with torch's optimiser on one module, so that a step copies neither weights nor gradients."""
        client = ClientRound(world.module(mine.own["w"][0], train=True), self, world, start, cohort, mine, keys, tamper,
                             stop)

        def merging(batches):
            for t, batch in enumerate(batches):
                for name in self._names(world, cohort.round - 1) if t == self.overlap else ():
                    client.weights[name].detach().lerp_(received[name], 1 - self.mix)
                yield batch

        received = world.layout.views(start[0])
        done = client.train(merging)
        w = done.end if cohort.sizes[0] else start
        return TrainResult(w, done.loss, own=done.own | {"w": w})

    def views(self, plan, state, cohort):
        """Plot each fragment's drift from the global model and its age."""
        world, found = plan.world, self._fragments(plan.world)
        columns, norms = [world.layout.columns(names) for names in found], []
        for ids in cohort.ids[:SEEN].split(max(1, large_tensors.LARGE // world.layout.total)):
            away = state.memory["local"].own["w"].gather(ids) - state.model
            norms.append(torch.stack([double(each.take(away)).norm(dim=1) for each in columns]))
        far = torch.cat(norms, 1).mean(1).tolist()
        rounds = range(max(state.round - self.fragments, 0) + 1, state.round + 1)
        last = [max((r for r in rounds if i in self.fragments_sent(world, r)), default=0)
                for i in range(self.fragments)]
        flying = ", ".join(str(i + 1) for i in self.fragments_sent(world, state.round))
        flying = f"; now in transit: {flying}" if state.round < world.rounds else ""
        labels = tuple(f"fragment {i + 1}" for i in range(self.fragments))
        return {"fragments in flight": View(
            "lines", "Fragments in flight",
            f"Mean distance between the clients' copies of each fragment and the global model{flying}", labels,
            tuple(far)),
                "age of fragments": View(
                    "lines", "Age of fragments", "Rounds since each fragment was last sent", labels,
                    tuple(float(state.round - r) for r in last))}

    def example(self) -> dict[str, Any]:
        return {"net": {"part": "mlp", "hidden": (6, 5)}, "distribute": "changes",
                "local": {"part": "streaming", "steps": 3, "batch": 8}}

    def phrase(self):
        return (
            f"{self.phrase_of_steps()}, on their own weights; one of {self.fragments} "
            f"fragment{'s' * (self.fragments > 1)} was sent per round in turn, and returned {self.overlap} "
            f"step{'s' * (self.overlap != 1)} into the next round to be mixed with the client's copy, which had weight "
            f"{self.mix:g} (Streaming DiLoCo, Douillard et al., 2025)"
        )


def _keep_unsent(stepped: ModelState, ctx: RoundContext) -> ModelState:
    """Undo the server's step outside the coordinates that were sent, in the model and in the optimiser's state."""
    world, before = ctx.world, ctx.run_state
    if (sent := ctx.plan.experiment.local.travels(world, before)) is None:
        return stepped
    new = sent.put(torch.ones(sent.width, dtype=torch.bool, device=world.device))
    masks = {mask.numel(): mask for mask in (new, world.sent.put(new))}
    shared = {name: torch.where(masks[t.numel()], t, before.memory["server"].shared[name]) if t.numel() in masks else t
              for name, t in stepped.state.shared.items()}
    return ModelState(torch.where(masks[before.model.numel()], stepped.weights, before.model),
                      replace(stepped.state, shared=shared))
