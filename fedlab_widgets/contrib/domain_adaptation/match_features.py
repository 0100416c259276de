from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.messages import SHARED_STATE, Message
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import PartState
from ...core.world import World
from ...parts.correct.base import Correct
from ...parts.correct.contrastive import features
from .voted_labels import held, target_samples, unfit_target

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

KERNELS = 5


@part
class MatchFeatures(Correct):
    """Match the distribution of a client's features to that of the server's unlabelled samples (FedKA).

    Adds `mu MMD^2` to each batch's loss: the squared maximum mean discrepancy between the features [C, B, F] (the input
    of the last layer) of the batch and of the server's samples. These are the first `rows` training samples of the
    client `target`, which clients download without labels in every round. Each step needs one more forward and backward
    pass.

    Raises BadInput if the target client trains or holds none or all of the samples, or if the model has no hidden
    layer.

    Source: Sun et al. (2022), following their released code, which also trains a domain classifier. Differs: there the
    frozen global model embeds the server's samples; here the client's model embeds both sets and gets gradients from
    both. mu is constant over the rounds.
    """

    label = "Feature matching (FedKA)"
    tag = "nothing remembered"

    mu: float = Field(0.3, ge=0, le=100, description="weight of the feature-matching loss")
    target: int = Field(0, ge=0, description="ID of the client whose samples the server holds, without labels")
    rows: int = Field(32, ge=2, le=10_000, description="number of the server's samples sent to clients")

    def init(self, world: World) -> PartState:
        return PartState(shared={"rows": held(world, self.target)[0][:self.rows].clone()})

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield target_samples(self.target)
        yield Message(SHARED_STATE, "down", "unlabelled samples of the target client")

    def batch(self, world: World, w: Tensor, x: Tensor, y: Tensor, share: Tensor, start: Tensor,
              mine: PartState) -> Tensor:
        there = mine.shared["rows"].expand(len(x), -1, *x.shape[2:])   # asynchronous clients have a copy each
        tensors = {name: t.detach().requires_grad_() for name, t in world.layout.views(w).items()}
        with torch.enable_grad():
            apart = discrepancy(features(world, tensors, x), features(world, tensors, there), share)
            found = torch.autograd.grad(self.mu * apart.sum(), tuple(tensors.values()), allow_unused=True,
                                        materialize_grads=True)
        return world.layout.rows({name: g.detach() for name, g in zip(tensors, found, strict=True)})

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        yield from unfit_target("local.correct.target", self.target, plan)
        net = plan.world.net
        if not isinstance(net, nn.Sequential) or not [*net[:-1].parameters()]:
            yield Problem("local.correct = MatchFeatures compares hidden features, but net = "
                          f"{plan.experiment.net._title} has no trainable hidden layer", "choose net = MLP or cnn",
                          "net")

    def example(self) -> dict[str, Any]:
        return {"schedule": {"part": "synchronous", "clients": tuple(range(1, 10))},   # client 0 has the target samples
                "net": {"part": "mlp", "hidden": (6,)}}

    def phrase(self) -> str:
        return (f"feature matching against {self.rows:,} unlabelled samples of client {self.target}, mu = {self.mu:g} "
                "(after FedKA, Sun et al., 2022)")


def discrepancy(a: Tensor, b: Tensor, share: Tensor) -> Tensor:
    """MMD^2 [C] between features a [C, A, F], of which each counts share [C, A], and b [C, B, F], which count alike.

    The kernel is the sum of five Gaussians exp(-d^2 / s), s from 4 to 1/4 times the mean squared distance of all pairs.

    >>> x = torch.tensor([[[0.0], [1.0]]])
    >>> [round(float(discrepancy(x, x + by, torch.full((1, 2), 0.5))), 3) for by in (0, 1, 9)]
    [0.0, 2.126, 6.943]
    """
    both = torch.cat([a, b], dim=1)
    size = both.square().sum(-1)
    apart = (size[:, :, None] + size[:, None] - 2 * both @ both.mT).clamp(min=0)   # squared distances
    counts = torch.cat([share, share.new_full(b.shape[:2], -1 / b.shape[1])], dim=1)
    there = (counts != 0).to(apart)   # a batch that is not full ends in rows that count nothing
    pairs = there[:, :, None] * there[:, None]
    wide = 4 * (apart.detach() * pairs).sum((1, 2)) / (pairs.sum((1, 2)) - there.sum(1)).clamp(min=1)
    near = [(-apart / wide.clamp(min=1e-12)[:, None, None]).exp()]
    while len(near) < KERNELS:
        near.append(near[-1].square())   # half as wide
    return (counts[:, None] @ sum(near[1:], near[0]) @ counts[:, :, None]).flatten()
