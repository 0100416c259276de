from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.messages import Message
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, PartState, RunState, UpdateLayout, View
from ...core.world import World
from ...parts.aggregate.base import Aggregate
from ...parts.aggregate.row_math import gathered
from ...parts.server.apply import ServerSGD

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment


@part
class VotedLabels(Aggregate):
    """Pseudo-label the server's samples by a vote of the client models, then fine-tune their mean on them (FedKA).

    Maps whole models [C, D] to one model [D]. Each model predicts a label for the n samples of the client `target`. The
    majority label wins, with ties broken by mean predicted probability. The mean model is then trained on these labels
    by SGD with learning rate `lr (2 / (1 + exp(-5 t / T)) - 1)` in round t of T, so early votes have little effect.
    True labels are used only for two metrics: `vote_accuracy` (of the vote) and `voter_accuracy` (of a single model, on
    average). Cost: C × n forward passes and C × D values.

    Raises BadInput if the target client trains or holds none or all of the samples, with fewer than two voters, if
    layers stay local, or for a server optimiser other than `ServerSGD()`.

    Source: Sun et al. (2022), following their released code. Differs: the tie-breaking rule, SGD instead of Adam, and
    clients continue from the fine-tuned model, which there is only evaluated.
    """

    in_menu = "no"
    label = "Pseudo-label voting (FedKA)"
    needs_classes = True
    tag = "taught by the server"
    of_models = True
    phase_epochs = ("epochs",)

    target: int = Field(0, ge=0, description="ID of the client whose samples the server holds, without labels")
    lr: float = Field(0.05, gt=0, le=100,
                      description="learning rate on the pseudo-labels, reached near the end of the run")
    epochs: int = Field(1, ge=1, le=100, description="passes over the server's samples per round")
    batch: int = Field(16, ge=1, le=1_000_000, description="batch size")

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield target_samples(self.target)

    def init(self, world: World, space: UpdateLayout) -> PartState:
        none = torch.zeros(len(held(world, self.target)[1]), len(world.data.labels), dtype=world.dtype)
        return PartState(shared={"votes": none.to(world.device)})

    def combine(self, world: World, total: list[Tensor], weights: Tensor, expected: float, cohort: Cohort,
                mine: PartState) -> tuple[Tensor, PartState]:
        rows, width, x = gathered(total), world.sent.width, held(world, self.target)[0]
        value = (weights / weights.sum().clamp(min=1e-300)).to(rows) @ rows
        votes = poll(torch.stack([world.read(w, x) for w in world.sent.put(rows[:, :width])]))
        model = self._taught(world, world.sent.put(value[:width]), x, votes.argmax(1), cohort.round)
        return torch.cat([world.sent.take(model), value[width:]]), PartState(mine.own, {"votes": votes})

    def _taught(self, world: World, w: Tensor, x: Tensor, y: Tensor, round: int) -> Tensor:
        """The model w [P] after SGD on rows x [n, ...] with voted labels y [n]."""
        lr, key = self.lr * (2 / (1 + math.exp(-5 * round / world.rounds)) - 1), world.keys("aggregate", round, 0)
        for epoch in range(self.epochs):
            for some in seeds.permutations(seeds.fold(key, epoch), len(y)).to(y.device).split(self.batch):
                share = torch.full((1, len(some)), 1 / len(some), dtype=w.dtype, device=w.device)
                w = w - lr * world.gradient(w[None], x[some][None], y[some][None], share)[0][0]
        return w

    def figures(self, plan: Plan, state: RunState) -> dict[str, float]:
        votes = state.memory["aggregate"].shared["votes"]
        y, each = held(plan.world, self.target)[1], votes.floor()
        if not each.any():   # nobody voted yet
            return {}
        return {"vote_accuracy": float((votes.argmax(1) == y).cpu().double().mean()),
                "voter_accuracy": float(each.gather(1, y[:, None]).sum() / each.sum())}

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        right = self.figures(plan, state)
        return {"vote": View(
            "lines", "Pseudo-label accuracy",
            "Accuracy on the server's samples of the majority vote, and of a single client model on average.",
            ("majority vote", "single model"), tuple(right.values()))} if right else {}

    def misfits(self, e: Experiment) -> Iterator[str]:
        if e.server != ServerSGD():
            yield Problem(f"aggregate = {self._title} produces the new global model itself, and server = "
                          f"{e.server._title} would change it again", "set server to 'ServerSGD' with lr = 1", "server")
        if not e.task.by_cross_entropy:
            yield Problem(f"aggregate = {self._title} votes on classes, but task = {e.task._title} has a custom loss",
                          "choose a classification task, such as digits", "task")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        yield from unfit_target("aggregate.target", self.target, plan)
        if len(plan.world.eligible) < 2:
            yield Problem(f"aggregate: {self._title} needs at least two voters, but only one client participates",
                          "add clients to schedule.clients")
        if plan.world.sent.width < plan.world.layout.real.width:
            yield Problem(f"aggregate: {self._title} evaluates the clients' whole models, but distribute = "
                          f"{plan.experiment.distribute._title} keeps some layers local",
                          "set distribute to 'broadcast'",
                          "distribute")

    def depends_on_rounds(self) -> str:
        return "its learning rate follows the fraction of rounds completed"

    def example(self) -> dict[str, Any]:
        return {"schedule": {"part": "synchronous", "clients": tuple(range(1, 10))},   # client 0 has the target samples
                "net": {"part": "mlp", "hidden": (6,)}}

    def phrase(self) -> str:
        return ("the server averaged the models and fine-tuned the mean on the unlabelled samples of client "
                f"{self.target}, pseudo-labelled by their majority vote (FedKA, Sun et al., 2022)")


def poll(outputs: Tensor) -> Tensor:
    """How many of C models name each label [n, K], from their outputs [C, n, K]; the fraction, below 1, settles ties.

    >>> poll(torch.tensor([[[2.0, 0.0]], [[0.0, 9.0]]])).argmax(1)   # one vote each, and the second is surer
    tensor([1])
    """
    votes = nn.functional.one_hot(outputs.argmax(-1), outputs.shape[-1]).sum(0)
    return votes + outputs.softmax(-1).mean(0) / 2


def target_samples(client: int) -> Message:
    """The server has these samples before the run, so they take no bytes."""
    return Message("target samples", "up", f"the unlabelled samples of client {client}", lambda run: 0, public=True)


def held(world: World, client: int) -> tuple[Tensor, Tensor]:
    """The rows [n, ...] and labels [n] that a client would learn from; none for one that is not there."""
    shards = world.shards
    first, count = (int(of[client]) if client < world.clients else 0 for of in (shards.offsets, shards.train))
    return shards.x[first:first + count], shards.y[first:first + count]


def unfit_target(field: str, target: int, plan: Plan) -> Iterator[str]:
    """Why the rows of a client cannot stand for rows that the server holds without labels."""
    train = plan.world.shards.train
    if target >= len(train):
        yield Problem(f"{field} = {target} is not a valid client ID", f"valid IDs are 0 to {len(train) - 1}")
    elif target in plan.world.eligible:
        yield Problem(f"{field} = {target} trains on its labels, which should be unknown",
                      "list only the other clients in schedule.clients")
    elif not train[target]:
        yield Problem(f"{field} = {target} has no samples", "choose another client or another partition")
    elif train[target] == train.sum():
        yield Problem(f"{field} = {target} holds all the samples, leaving none for the other clients",
                      "choose another partition")
