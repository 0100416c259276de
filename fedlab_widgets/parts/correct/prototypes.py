from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl


@fl.part
class Prototypes(fl.Correct):
    """Exchange the mean features of each class, and pull each sample's features to those of its class (FedProto).

    step_gradient: adds that of mu times the mean squared error between a batch's features [C, B, F] and the global
    prototypes of their labels. After training a client sends [K, F + 1]: its mean features of each class, and whether
    it has the class. The server averages each class over the clients that have it, and all download the result.
    Raises BadInput for mu out of range, without classes or a hidden layer, and with differential privacy.
    Source: Tan et al. (2022), as in their code. Differs: prototypes are computed after the last epoch, not during it;
    clients predict with their last layer. With `net=[a, b]`, wider features are average-pooled to the narrowest
    model's width. Attacks do not alter prototypes.
    """

    label = "Class prototypes (FedProto)"
    tag = "nothing remembered"

    mu: float = Field(1.0, ge=0, le=100, description="weight of the prototype loss")

    def init(self, world: fl.World) -> fl.PartState:
        shape = len(world.data.labels), _trial(world).shape[-1] + 1   # the last column: whether the class is known
        return fl.PartState(shared={"prototypes": torch.zeros(shape, dtype=world.dtype, device=world.device)})

    @torch.enable_grad()
    def step_gradient(self, g: Tensor, step: fl.LocalStep) -> Tensor:
        weights, known = step.weights.detach().requires_grad_(), step.state.shared["prototypes"]
        known = known.expand(len(weights), -1, -1)   # asynchronous clients each have those that they last received
        target = known.gather(1, step.y[..., None].expand(-1, -1, known.shape[-1]))
        errors = (fl.hidden_features(step.world, weights, step.x) - target[..., :-1]).square().mean(-1)
        return g + torch.autograd.grad(self.mu * (errors * target[..., -1] * step.share).sum(), weights)[0]

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        yield fl.Message("shared state", "down", "the global prototypes")
        yield fl.Message("prototypes", "up", "the mean features of each class, and which classes the client has",
                         expected=lambda run: run.participants * self.init(run.plan.world).shared["prototypes"].nbytes)

    def stages(self, e: fl.Experiment) -> Iterator[fl.Stage]:
        yield fl.Stage(fl.Point.UPDATE, self._send)
        yield fl.Stage(fl.Point.AGGREGATE, self._average)

    @torch.no_grad()
    def _send(self, updates: Tensor, ctx: fl.RoundContext) -> Tensor:
        sums = updates.new_zeros(len(updates), *ctx.state["prototypes"].shape)
        for own, weights, client in zip(sums, ctx.trained.end, ctx.cohort.ids.tolist(), strict=True):
            for x, y in fl.client_batches(ctx.world, client):
                features = fl.hidden_features(ctx.world, weights[None], x)[0]
                own += nn.functional.one_hot(y[0], len(own)).to(own).T @ nn.functional.pad(features, (0, 1), value=1)
        ctx.send("prototypes", sums / sums[..., -1:].clamp(min=1))
        return updates

    def _average(self, blocks: dict[str, Tensor], ctx: fl.RoundContext) -> dict[str, Tensor]:
        sums = ctx.received("prototypes").sum(0)
        ctx.state["prototypes"] = torch.where(sums[:, -1:] > 0, sums / sums[:, -1:], ctx.state["prototypes"])
        return blocks

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        models = plan.feature_worlds
        if plan.world.data.kind != "classification" or plan.world.data.y.is_floating_point():
            yield fl.Problem("local.correct = Prototypes needs one class label per sample",
                             "choose a classification task")
        elif not all(_trial(world).requires_grad for world in models):
            yield fl.Problem("local.correct = Prototypes needs a hidden layer that is trained, in every model",
                             "choose a model such as mlp or cnn")

    def example(self) -> dict[str, Any]:
        return {"net": {"part": "mlp", "hidden": (6,)}}

    def phrase(self) -> str:
        return f"a pull of features to global class prototypes, mu = {self.mu:g} (FedProto, Tan et al., 2022)"


@torch.enable_grad()
def _trial(world: fl.World) -> Tensor:
    """The initial model's features [1, B, F] of one batch."""
    with world.seeded("trial", 0, 0):
        weights = world.layout.flatten(world.net, world.dtype, world.device)[None].requires_grad_()
        return fl.hidden_features(world, weights, world.trial_batch()[0][None])
