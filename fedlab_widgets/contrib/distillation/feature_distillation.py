from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import lru_cache
from typing import TYPE_CHECKING

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.client_table import ClientTable
from ...core.messages import UPDATE, Message
from ...core.net_kinds import nets_in
from ...core.notes import PrivacyNote
from ...core.random import seeds
from ...core.round_state import RoundContext
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.stages import ModelState, Point, Stage, StageOrder, Upload
from ...core.types import (
    Block,
    Cohort,
    PartState,
    RunState,
    Stop,
    Tamper,
    TrainResult,
    UpdateLayout,
    View,
    never,
    payload_bytes,
)
from ...core.world import World
from ...parts.correct.base import Correct
from ...parts.local.sgd import SGD
from .base import Distillation, beyond_epsilon
from .cuts import before, cuts, pooled, standardised
from .soft_labels import divergence, fitted, with_loss

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

HIDDEN = 64   # units of the server's head
REPLY = "server reply"


class Taught(Correct):
    """Pull the first `depth` hidden layers, read through the fixed matrix "exit" [F, K], to give the answers "reply"
    [C, n, K] to rows "x" [C, n, ...], each of which counts "share" [C, n].

    Not through the layers that have left: these learn labels alone, and would undo what the first ones are taught.
    """

    depth: int
    temperature: float

    def batch(self, world: World, w: Tensor, x: Tensor, y: Tensor, share: Tensor, start: Tensor,
              mine: PartState) -> Tensor:
        def loss(seen: Tensor, reply: Tensor) -> Tensor:
            matrix = mine.shared["exit"]
            features = pooled(seen, len(matrix), start_dim=reply.dim() - 1)   # plain PyTorch has no client dimension
            return divergence(standardised(features) @ matrix, reply, self.temperature)

        body = with_loss(before(world, self.depth), loss)
        g = body.gradient(w[:, :body.layout.total], mine.own["x"], mine.own["reply"], mine.own["share"])[0]
        return nn.functional.pad(g, (0, w.shape[1] - g.shape[1]))


@part
class FeatureDistillation(Distillation):
    """Send hidden features and distil from a server-side head, dropping deep layers first (after FedD2S).

    In round t, the first `max(1, L - (t - 1) // drop_every)` of a model's L hidden layers take part. For each of its
    first n samples (repeated if it has fewer), a client sends F features of the last such layer, its K logits and the
    one-hot label: n (F + 2K) values, whatever the model. For each client the server trains a copy of its head (F → 64 →
    K) with cross-entropy plus `mu T^2 KL` from the client's logits, and the aggregator combines the copies. The new
    head's logits [n, K] are returned to the client. In its next round, each step adds `mu T^2 KL` between these and its
    features times a fixed random matrix [F, K], which all clients draw from the run's seed.

    Raises BadInput for a model without a hidden layer, with secure aggregation, and with parts that need weights.

    Source: a reconstruction from the abstract of Atapour et al. (2024). Distillation without public data and
    deep-to-shallow layer dropping are theirs; all formulas are ours. On digits it is no better than local training.
    Superseded by `fl.DeepToShallow`, and kept so that stored runs open.
    """

    in_menu = "no"
    label = "Feature distillation"
    _server_trains_on_uploads = True
    needs_classes = True
    when = "when clients have different architectures and no public data, and the server may see labels"

    mu: float = Field(0.3, ge=0, le=100, description="weight of the distillation loss; with 0, clients train alone")
    drop_every: int | None = Field(
        5, ge=1, le=100_000,
        description="rounds after which the deepest remaining layer is dropped from distillation; never if empty")
    rows: int = Field(32, ge=1, le=10_000, description="samples per client whose features, logits and labels are sent")
    width: int = Field(32, ge=2, le=8192, description="features sent per sample")
    head_steps: int = Field(5, ge=1, le=1000, description="server training steps on each client's upload")
    head_lr: float = Field(0.5, gt=0, le=100, description="learning rate of the server's head")

    def depth(self, net: nn.Module, round: int) -> int:
        """Return the number of hidden layers of `net` that take part in a round. Rounds count from 1."""
        return max(1, len(cuts(net)) - ((round - 1) // self.drop_every if self.drop_every else 0))

    def gives(self, world: World) -> UpdateLayout:
        K = len(world.data.labels)
        return UpdateLayout(tuple(Block(name, self.rows * each, shapes=((self.rows, each),))
                           for name, each in (("update", self.width), ("answers", K), ("labels", K))))

    def meant(self, world: World) -> UpdateLayout:
        layout = self._head(world).layout
        return UpdateLayout((Block("update", layout.real.width, shapes=layout.shapes_in(layout.real)),))

    def stages(self, e: Experiment) -> Iterator[Stage]:
        """Keep the uploads, and after the server's step store its reply to each as that client's state "reply"."""
        def keep(uploads: Iterator[Upload], ctx: RoundContext) -> Iterator[Upload]:
            ctx.transfers.record(REPLY, self._reply_bytes(ctx.world), ctx.cohort.ids)
            for upload in uploads:
                ctx.scratch.setdefault("uploads", []).append(upload.updates.clone())
                yield upload

        def reply(stepped: ModelState, ctx: RoundContext) -> ModelState:
            if "uploads" in ctx.scratch:
                ctx.state["reply"] = self._logits(ctx.world, torch.cat(ctx.scratch["uploads"]), ctx.state.memory)
            return stepped

        yield Stage(Point.RECEIVE, keep, StageOrder.OBSERVE,
                    dp_safe=True)   # an upload affects only the reply to its sender
        yield Stage(Point.MODEL, reply)

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(UPDATE, content=f"hidden features, logits and labels of {self.rows:,} samples")
        yield Message(REPLY, "down", "the server's predictions for the client's samples",
                      lambda run: run.participants * self._reply_bytes(run.plan.world))

    def _reply_width(self, world: World) -> int:
        return self.rows * len(world.data.labels)

    def _reply_bytes(self, world: World) -> int:
        return payload_bytes(self._reply_width(world), world.dtype)

    def init(self, world: World) -> PartState:
        layout = self._head(world).layout
        first = layout.columns(("0.weight",))   # the others are 0: a head that has learnt nothing answers zeros
        head = first.put(self._drawn(world, "server head", HIDDEN).flatten())
        return PartState({"reply": ClientTable(world.clients, head.new_zeros(self._reply_width(world)))},
                         {"server head": head})

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        return self.sgd.steps_of(sizes, largest)

    def train_kind(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor,
                   tamper: Tamper | None, stop: Stop) -> TrainResult:
        depth, (x, y) = self.depth(world.net, cohort.round), self._rows(world, cohort.ids)
        x, y = (x, y) if tamper is None else tamper(x, y, torch.arange(len(x), device=world.device))
        reply = mine.own["reply"].unflatten(1, (self.rows, -1))
        lesson = PartState({"x": x, "reply": reply, "share": reply.any(-1).to(reply) * self.mu / self.rows},
                        {"exit": self._drawn(world, "exit", reply.shape[-1])})
        taught = (Taught(depth=depth, temperature=self.temperature),) if self.mu else ()
        trained = self.sgd.model_copy(update={"correct": taught}).train(
            world, start, cohort, lesson.prefixed("0"), keys, tamper, stop)
        said = {"update": pooled(before(world, depth).forward(trained.end, x), self.width),
                "answers": world.forward(trained.end, x),
                "labels": y[..., None] == torch.arange(reply.shape[-1], device=y.device)}
        has_rows = (cohort.sizes > 0).to(start)[:, None]
        return replace(trained, extras={name: t.flatten(1) * has_rows for name, t in said.items()}, own=mine.own)

    def replay(self, world: World, rows: Tensor, cohort: Cohort, memory: PartState) -> Tensor:
        head, (z, answers, labels) = self._head(world), self._opened(world, rows)
        answers, y = answers.flatten(0, 1), labels.argmax(-1).flatten()

        def loss(outputs: Tensor, row: Tensor) -> Tensor:
            return world.task.loss(outputs, y[row]) + self.mu * divergence(outputs, answers[row], self.temperature)

        start = memory.shared["server head"].expand(len(rows), -1)
        end = fitted(SGD(lr=self.head_lr, steps=self.head_steps, batch=None), head, start, z, loss, cohort,
                     world.keys("server head", cohort.round, cohort.ids), never)
        return head.layout.real.take(end - start) * (cohort.sizes > 0).to(rows)[:, None]

    def fold(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> PartState:
        step = self._head(world).layout.real.put(value["update"])
        return replace(memory, shared={"server head": memory.shared["server head"] + step})

    def _logits(self, world: World, rows: Tensor, memory: PartState) -> Tensor:
        z = self._opened(world, rows)[0]
        answers = self._head(world).read(memory.shared["server head"], z.flatten(0, 1)).view(len(rows), -1)
        if bool(rows.isfinite().all()) and not bool(answers.isfinite().all()):
            raise FloatingPointError("training diverged: the server's logits contain NaN or infinite values; reduce "
                                     f"local.head_lr (currently {self.head_lr:g}). Earlier rounds have been saved")
        return answers

    def _drawn(self, world: World, purpose: str, outputs: int) -> Tensor:
        """Random weights [F, outputs] from the run's seed."""
        drawn = seeds.normals(world.keys(purpose, 0, 0), self.width * outputs).view(self.width, outputs)
        return drawn.to(world.device, world.dtype) / self.width**0.5

    def _rows(self, world: World, ids: Tensor) -> tuple[Tensor, Tensor]:
        """The rows [C, n, ...] and labels [C, n] of which clients tell the server; row 0 for those that have none."""
        first, sizes = world.shards.offsets[ids, None], world.shards.train[ids, None]
        at = (first + torch.arange(self.rows) % sizes.clamp(min=1)) * (sizes > 0)
        return world.shards.gather(at.to(world.device))

    def _opened(self, world: World, rows: Tensor) -> list[Tensor]:
        """rows [C, D] as they arrive -> features [C, n, F], answers and labels [C, n, K]."""
        z, *rest = (block.unflatten(1, (self.rows, -1)) for block in self.gives(world).split(rows).values())
        return [standardised(z), *rest]   # one step size then suits all nets, and liars

    def _head(self, world: World) -> World:
        return world.with_net(_head(self.width, len(world.data.labels), world.dtype)).vectorised()

    def figures(self, plan: Plan, state: RunState) -> dict[str, float]:
        table, ids = state.memory["local"].own["reply"], plan.panel
        ids = ids[(table.place[ids] >= 0) & (plan.world.shards.train[ids] > 0)]
        if not len(ids):
            return {}
        said = table.gather(ids).unflatten(1, (self.rows, -1)).argmax(-1)
        return {"head_accuracy": float((said == self._rows(plan.world, ids)[1]).cpu().double().mean())}

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        nets = nets_in(plan.world.net)
        found = {"layers": View(
            "lines", "Distilled layers",
            "Number of hidden layers that still learn from the server. The deepest are dropped first, and then learn "
            "only from the client's own labels.",
            tuple(f"model {k} ({len(cuts(net))} hidden layers)" for k, net in enumerate(nets)),
            tuple(float(self.depth(net, cohort.round)) for net in nets))}
        if right := tuple(self.figures(plan, state).values()):
            found["head"] = View(
                "lines", "Accuracy of the server's head",
                "Accuracy of its predictions for the uploaded samples, whose labels clients sent to it.", ("server",),
                right)
        return found

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        nets = nets_in(plan.world.net)
        for k in (k for k, net in enumerate(nets) if not cuts(net)):
            which = f"net.nets.{k}" if len(nets) > 1 else f"net = {plan.experiment.net._title}"
            yield Problem(f"local = {self._title} sends the features of a hidden layer, but {which} has none to split "
                          "at",
                          "choose mlp, cnn or your own nn.Sequential")

    def remarks(self, plan: Plan) -> Iterator[str]:
        yield from beyond_epsilon(plan)
        if plan.experiment.privatise is None or plan.experiment.privatise.central:
            yield PrivacyNote(
                f"the server sees the labels and features of up to {self.rows:,} samples of each client: these "
                "samples are not private")

    def phrase(self) -> str:
        drop = (f"the deepest layer was dropped every {self.drop_every:,} rounds, down to the "
                "first" if self.drop_every else
                "no layer was dropped")
        return (f"{self.sgd.phrase()}, with distillation from the logits of a server-side head (mu = {self.mu:g}, "
                f"temperature {self.temperature:g}; {drop}); their updates were {self.width:,} features, the logits "
                f"and the label of each of {self.rows:,} samples, on which the server trained its head for "
                f"{self.head_steps:,} steps with a learning rate of {self.head_lr:g} (a reconstruction of FedD2S, "
                "Atapour et al., 2024)")


@lru_cache(maxsize=4)
def _head(features: int, labels: int, dtype: torch.dtype) -> nn.Module:
    """The shape of the server's head; its weights lie in the state."""
    return nn.Sequential(nn.Linear(features, HIDDEN, device="meta"), nn.ReLU(),
                         nn.Linear(HIDDEN, labels, device="meta")).to(dtype)
