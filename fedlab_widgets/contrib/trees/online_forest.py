from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.data.favourable import ask_for_favourable
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Block, Cohort, Interrupted, PartState, RunState, Stop, Tamper, TrainResult, UpdateLayout, View
from ...core.world import World
from ...parts.local.adamw import AdamW
from ...parts.local.base import POLL, Local
from .oblique_forest import ObliqueForest, gates, vote, with_one

if TYPE_CHECKING:
    from ...engine.plan import Plan

DELTA = 0.01   # gap of a node below which its penalty is quadratic, as published


@part
class OnlineForest(Local):
    """Online learning of an oblique forest with a demographic parity penalty at every node (Aranyani).

    In round r each client receives the r-th of `stretches` equal parts of its samples; an absent client misses that
    part. Each batch is first predicted and then used for one Adam step on the mean loss plus `weight sum_j H(F_j)`. H
    is the Huber loss, and F_j the difference between the two groups in node j's mean probability of routing left, over
    all samples that any client has seen. No sample is stored: each node needs only per-group sums of its gate values
    and of their gradients at the time, which add up across clients.

    Besides the update [D], clients send a block "nodes" [2, J, F + 2] with these sums for J nodes and F features, and a
    block "answers" [2, 3] with each group's counts of samples, correct predictions and favourable predictions. The
    server accumulates both, and clients download the totals. Client state: Adam's moments and step count.

    Raises BadInput for another model, for parts that would alter the sums, and without two groups or a favourable
    label.

    Source: Basu Roy Chowdhury et al. (2024), and its released code. Summing over clients is our addition.
    """

    label = "Online fair forest (Aranyani)"
    needs_classes = True
    when = "with oblique_forest, when samples arrive as a stream, cannot be stored, and group fairness matters"

    weight: float = Field(0.1, ge=0, le=1000,
                          description="weight of the fairness penalty, relative to the loss in nats")
    lr: float = Field(0.05, gt=0, le=10, description="learning rate")
    batch: int = Field(8, ge=1, le=1_000_000, description="batch size; each batch is predicted before it is trained on")
    stretches: int = Field(50, ge=1, le=100_000, description="number of rounds over which a client's samples arrive")

    @property
    def adam(self) -> AdamW:
        return AdamW(lr=self.lr, weight_decay=0.0)

    def gives(self, world: World) -> UpdateLayout:
        return UpdateLayout((Block("update", world.sent.width, shapes=world.layout.shapes_in(world.sent)),
                      *(Block(name, total.numel()) for name, total in self.init(world).shared.items())))

    def init(self, world: World) -> PartState:
        trees, nodes, columns = world.layout.shapes[world.layout.names.index("node")]
        shapes = {"nodes": (2, trees * nodes, columns + 1), "answers": (2, 3)}
        return self.adam.moments(world) | PartState(shared={
            name: torch.zeros(shape, dtype=world.dtype, device=world.device) for name, shape in shapes.items()})

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        return -(-sizes // (self.batch * self.stretches))

    def train(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor, tamper: Tamper | None,
              stop: Stop) -> TrainResult:
        adam, layout, device, good = self.adam, world.layout, world.device, world.data.favourable
        assert good is not None   # `problems_with_data` refuses it
        w, m, v, age = (t.clone(memory_format=torch.contiguous_format) for t in (start, *(
            mine.own[name] for name in ("m", "v", "age"))))
        known, answered = mine.shared["nodes"], mine.shared["answers"]   # of all clients, as each was last told
        nodes, answers = w.new_zeros(len(w), *known.shape[-3:]), w.new_zeros(len(w), *answered.shape[-2:])
        first, last = (cohort.sizes * min(cohort.round - before, self.stretches) // self.stretches for before in (1, 0))
        steps, total = -((first - last) // self.batch), w.new_zeros(len(w))
        for t in range(int(steps.max())):
            if t % POLL == 0 and stop():
                raise Interrupted
            at = first[:, None] + t * self.batch + torch.arange(self.batch)
            there = (at < last[:, None]).to(device, world.dtype)
            rows = (world.shards.offsets[cohort.ids][:, None] + at).clamp(max=len(world.shards.y) - 1).to(device)
            x, y = world.shards.gather(rows)
            x, y = (x, y) if tamper is None else tamper(x, y, torch.arange(len(w), device=device))
            x = with_one(x.flatten(2))

            tensors = {name: tensor.detach().requires_grad_() for name, tensor in layout.views(w).items()}
            gate = gates(tensors["node"], x)
            outputs = vote(gate, tensors["leaf"])
            share = there / there.sum(1, keepdim=True).clamp(min=1)
            losses = (world.task.loss(outputs, y) * share).sum(1)
            g = layout.rows(dict(zip(tensors, torch.autograd.grad(losses.sum(), tuple(tensors.values())), strict=True)))

            said, gate = outputs.argmax(-1), gate.detach().flatten(2)
            marks = torch.stack([torch.ones_like(said), said.eq(y), said.eq(good)], 2)
            group = torch.stack([there * (world.shards.group[rows] == z) for z in (0, 1)], 1)   # [C, 2, B]
            answers += group @ marks.to(group)
            slopes = group[:, :, None] * (gate * (1 - gate)).transpose(1, 2)[:, None]            # [C, 2, J, B]
            nodes += torch.cat([slopes @ x[:, None], (group @ gate)[..., None]], -1)
            if self.weight:
                layout.views(g)["node"].add_(pull(known + nodes, answered + answers).view_as(tensors["node"]),
                                             alpha=self.weight)
            adam.step(w, g, m, v, age, there[:, :1], self.lr)
            total += losses.detach()
        return TrainResult(w, total / steps.clamp(min=1).to(total),
                       {"nodes": nodes.flatten(1), "answers": answers.flatten(1)}, {"m": m, "v": v, "age": age})

    def fold(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> PartState:
        came = share * len(world.eligible)
        return PartState(memory.own, {name: total + came * value[name].view_as(total)
                                   for name, total in memory.shared.items()})

    def misfits(self, e: Any) -> Iterator[str]:
        if not isinstance(e.net, ObliqueForest):
            yield Problem(f"local = OnlineForest penalises the nodes of a forest, but net = {e.net._title} has none",
                          "set net to 'oblique_forest', or local to 'sgd'", "net")
        if e.own_models:
            other = e.personalise or e.distribute
            yield Problem(f"local = OnlineForest accumulates the statistics of one global forest, but {other.slot} = "
                          f"{other._title} gives clients their own models", "remove it")
        if e.privatise is not None:
            yield Problem("local = OnlineForest sends statistics with its update, but privatise = "
                          f"{e.privatise._title} has one clipping norm for both", "remove it, or set local to 'sgd'",
                          "privatise")
        if not (e.encode.lossless or e.encode.sums):
            yield Problem(f"local = OnlineForest sends counts, which encode = {e.encode._title} would distort",
                          "set encode to 'Uncompressed'", "encode")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        data, task = plan.world.data, plan.world.task.name
        if len(data.groups) != 2:
            yield Problem(f"local = OnlineForest needs two groups, and task = {task} has {len(data.groups)}",
                          "name a column with two values in the task, or set local to 'sgd'", "task")
        if data.favourable is None:
            yield Problem("local = OnlineForest compares the groups' rates of favourable predictions, but task = "
                          f"{task} has no favourable label", ask_for_favourable(data.labels), "task")

    def remarks(self, plan: Plan) -> Iterator[str]:
        if (rounds := plan.experiment.rounds) != self.stretches:
            lost = "the later rounds have no data" if rounds > self.stretches else "the last samples are never used"
            yield Problem(f"local.stretches = {self.stretches:,} spreads the samples over that many rounds, but the "
                          f"run has {rounds:,}, so {lost}", "set both to the same number")

    def figures(self, plan: Plan, state: RunState) -> dict[str, float]:
        """Return the running accuracy and parity difference of all predictions so far, each made before training."""
        count, right, favourable = state.memory["local"].shared["answers"].cpu().double().T
        rates = favourable / count   # NaN until both groups came
        return {"running_accuracy": float(right.sum() / count.sum()),
                "running_parity": float((rates[1] - rates[0]).abs())}

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        now = self.figures(plan, state)
        return {"stream": View(
            "lines", "Online evaluation",
            "Every sample is predicted before it is trained on. Accuracy and demographic parity difference of all "
            "predictions so far.", ("accuracy", "demographic parity difference"),
            (now["running_accuracy"], now["running_parity"]))}

    def example(self) -> dict[str, Any]:
        return {"task": {"part": "two_gaussians", "rows": 4000},
                "net": {"part": "oblique_forest", "trees": 2, "depth": 2}}

    def phrase(self) -> str:
        return (f"one online pass over samples that arrived over {self.stretches:,} "
                f"round{'s' * (self.stretches != 1)}, in batches of {self.batch:,}, each predicted before a step of "
                f"Adam with a learning rate of {self.lr:g}, and a penalty of weight {self.weight:g} on the difference "
                "between two groups at every node, computed over all clients (after Aranyani, "
                "Basu Roy Chowdhury et al., 2024)")


def pull(nodes: Tensor, answers: Tensor) -> Tensor:
    """The gradient [C, J, F + 1] of sum_j H(F_j) from sums [C, 2, J, F + 2] over the rows of two groups, of which there
    are answers[..., 0]; zero until both came."""
    count = answers[..., :1]
    apart = (nodes / count.clamp(min=1)[..., None]).diff(dim=1)[:, 0]
    gap = apart[..., -1:]
    return torch.where(gap.abs() < DELTA, gap, gap.sign()) * apart[..., :-1] * (count > 0).all(1)[..., None]
