from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

import fedlab_widgets as fl

from .graph_hash import frequency_buckets, graph_buckets

GRAPH = "interaction graph"
ID_BYTES = 4
FROM_DATA = {"graph": graph_buckets, "frequency": frequency_buckets}   # hashing that needs the interactions


@fl.part
class ImplicitMF(fl.Recommender):
    """Matrix factorisation in which each client solves for its user embedding and sends the item gradient.

    With item embeddings v [items, dim], a user's loss is `sum_i c_i (p_i - u . v_i)^2 + regularisation |u|^2`, where
    p_i = 1 and c_i = 1 + `confidence` for the user's items, and p_i = 0 and c_i = 1 for all others. The client computes
    the exact minimiser u [dim], and takes one gradient step on the item table, whose penalty `regularisation |v|^2` is
    shared among all users. u is recomputed whenever it is needed, so it is neither stored nor sent, and users who never
    participated get recommendations too. An unprotected update still reveals the user's items and the direction of u.
    By default, `regularisation` is `(1 + confidence) sqrt(n / users + n / items)` for n training interactions.

    Raises BadInput for fields out of range, without a recommendation task, or with a model other than
    `ItemEmbeddings`. Source: Ammad-ud-din et al. (2019).
    """

    label = "Implicit matrix factorisation"
    catalogue_name = "implicit_mf"
    needs_net = "item_embeddings"
    when = "to recommend items from users' interactions"

    lr: float = Field(0.5, gt=0, le=100, description="learning rate")
    confidence: float = Field(5.0, ge=0, le=1000, description="extra weight in the loss of the items that a user has")
    regularisation: float | None = Field(None, ge=1e-4, le=10_000,
                                         description="L2 penalty on the embeddings; empty scales it to the data")

    def penalty(self, world: fl.World) -> float:
        """The regularisation in effect.

        It acts as a threshold on singular values, so the default is of the order of those of a random matrix that is
        as sparse as the data. A fixed value would shrink the embeddings of small datasets to zero.
        """
        per_user, per_item = (int(world.shards.train.sum()) / n for n in (world.clients, world.data.outputs))
        return self.regularisation or (1 + self.confidence) * math.sqrt(per_user + per_item)

    def init(self, world: fl.World) -> fl.PartState:
        if world.net.hashing not in FROM_DATA:
            return fl.PartState()
        graph = fl.Recommendation.matrix(world, torch.tensor(world.eligible))
        buckets = torch.from_numpy(FROM_DATA[str(world.net.hashing)](graph, world.layout.shapes[0][0]))
        return fl.PartState(shared={"buckets": buckets.to(world.device, torch.int32)})

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        yield fl.Message("update", "up", "the gradient of the item table. The user embedding is not sent, but a single "
                                         "update without noise reveals its direction and the user's items")
        if getattr(e.net, "hashing", "") in FROM_DATA:
            yield fl.Message("shared state", "down", "the row of each item in the hashed table")
            yield fl.Message(GRAPH, "up", "all training interactions of every user, sent once so that the server can "
                                          "decide which items share a row",
                             expected=lambda run: _graph_bytes(run.plan.world) / e.rounds)

    def stages(self, e: fl.Experiment) -> Iterator[fl.Stage]:
        if getattr(e.net, "hashing", "") in FROM_DATA:
            yield fl.Stage(fl.Point.COHORT, _record_graph)

    def train(self, world: fl.World, start: Tensor, cohort: fl.Cohort, mine: fl.PartState, keys: Tensor,
              tamper: Any, stop: Callable[[], bool]) -> fl.TrainResult:
        buckets, end, losses = _buckets(world, mine), start.clone(), []
        penalty = self.penalty(world)
        decay = 1 - 2 * self.lr * penalty / len(world.eligible)
        for table, items in zip(world.layout.views(end)["weight"], _items(world, cohort.ids), strict=True):
            if stop():
                raise fl.Interrupted
            v = table[buckets]
            u = self._user_embedding(v, v.T @ v, items, penalty)
            liked = v.new_zeros(len(v)).index_fill_(0, items, 1)
            error = liked - v @ u
            weighted = (1 + self.confidence * liked) * error
            losses.append(weighted @ error + penalty * u @ u)
            by_row = table.new_zeros(len(table)).index_add_(0, buckets, weighted)
            table.addr_(by_row, u, beta=decay, alpha=2 * self.lr)
        return fl.TrainResult(end, torch.stack(losses))

    def item_scores(self, plan: fl.Plan, state: fl.RunState, users: Tensor) -> Tensor:
        histories = _items(plan.world, users)
        models = plan.models(state, users)
        if len(models) == 1:
            return self._scores(plan, state, models[0], histories)
        return torch.cat([self._scores(plan, state, *own) for own in zip(models, zip(histories), strict=True)])

    def history_scores(self, plan: fl.Plan, state: fl.RunState, items: Tensor) -> Tensor:
        return self._scores(plan, state, state.model, (items,))[0]

    def _scores(self, plan: fl.Plan, state: fl.RunState, model: Tensor, histories: tuple[Tensor, ...]) -> Tensor:
        table, buckets = plan.world.layout.views(model)["weight"], _buckets(plan.world, state.memory["local"])
        v = table[buckets]
        gram, penalty = v.T @ v, self.penalty(plan.world)
        u = torch.stack([self._user_embedding(v, gram, items, penalty) for items in histories])
        return (u @ table.T)[:, buckets]   # by row first, so that items of one bucket tie exactly

    def _user_embedding(self, v: Tensor, gram: Tensor, items: Tensor, penalty: float) -> Tensor:
        liked = v[items]
        matrix = torch.addmm(gram, liked.T, liked, alpha=self.confidence)
        matrix.diagonal().add_(penalty)
        return torch.linalg.solve_ex(matrix, (1 + self.confidence) * liked.sum(0))[0]   # divergence is reported later

    def example(self) -> dict[str, Any]:
        return {"task": {"part": "web_visits", "min_visits": 22}, "partition": "natural",
                "net": {"part": "item_embeddings", "dim": 4}, "local": "implicit_mf"}

    def phrase(self) -> str:
        penalty = f"{self.regularisation:g}" if self.regularisation else "scaled to the density of the data"
        return (f"an exact solve for the local user embedding and one gradient step on the item table "
                f"(Ammad-ud-din et al., 2019; learning rate {self.lr:g}, confidence {self.confidence:g}, "
                f"regularisation {penalty})")


def _items(world: fl.World, users: Tensor) -> tuple[Tensor, ...]:
    """The indices of each user's training items."""
    matrix = fl.Recommendation.matrix(world, users)
    return torch.from_numpy(matrix.indices).to(world.device, torch.int64).split(world.shards.train[users].tolist())


def _buckets(world: fl.World, state: fl.PartState) -> Tensor:
    """The row [items] of each item in the table."""
    if "buckets" in state.shared:
        return state.shared["buckets"].long()
    order = torch.arange(world.data.outputs)
    if world.net.hashing == "random":   # clients derive it from the seed, so it takes no bytes
        order = world.keys("item hash", 0, order).argsort() % world.layout.shapes[0][0]
    return order.to(world.device)


def _graph_bytes(world: fl.World) -> int:
    return ID_BYTES * int(world.shards.train[torch.tensor(world.eligible)].sum())


def _record_graph(cohort: fl.Cohort, ctx: fl.RoundContext) -> fl.Cohort:
    if ctx.round == 1:
        ids = torch.tensor(ctx.world.eligible)
        ctx.transfers.record(GRAPH, ID_BYTES * ctx.world.shards.train[ids], ids)
    return cohort
