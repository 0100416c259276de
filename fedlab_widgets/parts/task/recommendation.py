"""Recommendation as a task: each user is a client, and a model is judged by how it ranks the user's held-out items."""

from __future__ import annotations

import math
from abc import abstractmethod
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar, Literal, NamedTuple

import numpy as np
import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.activity import track
from ...core.data.client_data import Data
from ...core.data.headline import Headline
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.problem import Problem
from ...core.types import RunState
from ...core.world import World
from .base import Task
from .ranking_metrics import recall_and_ndcg, top_items

if TYPE_CHECKING:
    from scipy.sparse import csr_array  # slow to import

    from ...engine.plan import Plan

Split = Literal["train", "validation", "test"]
Scorer = Callable[[Tensor], Tensor]   # user indices [K] -> scores [K, items]
METRICS = {"recall": "Recall", "ndcg": "NDCG"}
BLOCK = 2**21      # scores that are ranked at once
BLOCK_USERS = 256  # and users, each of whom may have a model


class Pairs(NamedTuple):
    """Distinct interactions: indices `user` and `item` [n] into the IDs `users` and `items`, and a mask `test` [n]."""

    user: np.ndarray
    item: np.ndarray
    test: np.ndarray
    users: list[Any]
    items: list[Any]
    validation: np.ndarray | None = None   # a mask [n], if the validation samples are not drawn for each run


class Recommendation(Task):
    """Base class of tasks whose samples are interactions between users and items (implicit feedback).

    A sample's input [1] is the index of its user, and its target is the index of its item. Client i is user i.
    Evaluation ranks all items that a user is not known to have, and averages recall and NDCG over users. The ranking
    comes from `local.item_scores` of a `fl.Recommender`; with any other local training, the model maps user indices
    [B, 1] to item scores [B, items] and is trained with cross-entropy.
    """

    apart = True
    names_clients: ClassVar[bool] = True

    k: int = Field(10, ge=1, le=10_000, description="length of the ranking that recall and NDCG are computed on")
    primary_metric: Literal["recall", "ndcg"] = Field(
        "recall", description="the metric that leads reports and compares clients; both are recorded")
    validation: float = Field(0.2, ge=0, lt=1, description="fraction of each client's samples held out for validation")

    @abstractmethod
    def pairs(self) -> Pairs:
        """Return the interactions. Every user needs one outside the test set."""

    def load(self) -> Data:
        pairs = self.pairs()
        user, item, test = map(torch.from_numpy, pairs[:3])
        x, group = user.float()[:, None], torch.zeros_like(item)
        return Data(x[~test], item[~test], group[~test], x[test], item[test], group[test], groups=("all",),
                    labels=tuple(map(str, pairs.items)), features=("user",), client=user[~test], kind="other",
                    client_names=tuple(map(str, pairs.users)), validation=self.validation, integer_inputs=True,
                    test_client=user[test],
                    is_validation=None if pairs.validation is None else torch.from_numpy(pairs.validation)[~test])

    def loss(self, outputs: Tensor, y: Tensor) -> Tensor:
        return nn.functional.cross_entropy(outputs.flatten(0, -2), y.flatten(), reduction="none").view(y.shape)

    def check_outputs(self, outputs: Any, y: Tensor, data: Data) -> None:
        if (shape := list(self.prediction(outputs, data).shape)) != [len(y), data.outputs]:
            raise BadInput(f"net returns outputs of shape {shape} for {len(y)} user indices of shape [{len(y)}, 1], "
                           f"but the task has {data.outputs:,} items; return one score per item, [batch, "
                           f"{data.outputs}]")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        yield from Task.problems_with_data(self, plan)
        e = plan.experiment
        if e.task == self and e.partition.name != "natural":
            yield Problem(f"partition = {e.partition._title} would spread a user's interactions over several clients",
                          "in recommendation each user is one client, so set partition to 'natural'", "partition")

    def remarks(self, plan: Plan) -> Iterator[str]:
        e, items = plan.experiment, plan.world.data.outputs
        if e.task == self and not hasattr(e.local, "item_scores") and not plan.world.reads_tokens:
            yield Problem(f"net = {e.net._title} reads the user's index as a number and cannot learn preferences from "
                          "it", "choose the method federated-mf, graphhash or g-rank")
        if self.k >= items:
            yield Problem(f"task.k = {self.k} covers all {items:,} items, so recall is always 1", "lower it")

    def primary(self, data: Data) -> tuple[str, bool]:
        return self.primary_metric, True

    def headline(self) -> Headline:
        name = self.primary_metric
        return Headline(name, f"{METRICS[name]}@{self.k}",
                        "On each user's test items, averaged over users. Known items are not ranked.",
                        beside=Headline(f"popularity_{name}", "Most popular items"))

    def evaluate_models(self, plan: Plan, state: RunState) -> tuple[dict[str, float], list[float]]:
        world, scorer = plan.world, partial(self.scores, plan, state)
        counts = self.popularity(world)
        popular = self.test_metrics(world, lambda users: counts.expand(len(users), -1))
        by_client = self._measured(world, scorer, plan.panel, "validation", ("train",))
        return (self.test_metrics(world, scorer) | {f"popularity_{name}": value for name, value in popular.items()},
                by_client[:, list(METRICS).index(self.primary_metric)].tolist())

    def evaluate_client_tests(self, plan: Plan, state: RunState) -> list[float]:
        scorer = partial(self.scores, plan, state)
        by_client = self._measured(plan.world, scorer, plan.panel, "test", ("train", "validation"))
        return by_client[:, list(METRICS).index(self.primary_metric)].tolist()

    @torch.no_grad()
    def scores(self, plan: Plan, state: RunState, users: Tensor) -> Tensor:
        """Compute the run's scores [K, items] of all items for the user indices [K], on the CPU."""
        world, local = plan.world, plan.experiment.local
        if hasattr(local, "item_scores"):
            return torch.cat([local.item_scores(plan, state, users[some]).cpu() for some in plan.chunks(len(users))])
        models, x = plan.each_model(state, users), users[:, None].to(world.shards.x)
        with world.seeded("evaluation", state.round, int(users[0])):
            return torch.cat([self.prediction(world.module(weights)(some), world.data).cpu() for weights, some
                              in zip(models, x.split(1 if plan.experiment.own_models else len(x)), strict=True)])

    def test_metrics(self, world: World, scorer: Scorer) -> dict[str, float]:
        """Evaluate any ranking on the test set, such as a baseline's.

        Args:
            world: The run's data.
            scorer: A function from user indices [K] to scores [K, items].

        Returns:
            "recall" and "ndcg", averaged over the users with test items. Training and validation items are not ranked.

        Example:
            In `Part.figures`: `task.test_metrics(world, lambda users: torch.rand(len(users), world.data.outputs))`.
        """
        users = world.data.test_x[:, 0].cpu().long().unique()
        each = self._measured(world, scorer, users, "test", ("train", "validation"))
        return dict(zip(METRICS, each.mean(0).tolist() if len(each) else (math.nan, math.nan), strict=True))

    def _measured(self, world: World, scorer: Scorer, users: Tensor, on: Split, known: tuple[Split, ...]) -> Tensor:
        """Recall and NDCG [K, 2] of each user."""
        found = [recall_and_ndcg(top_items(scorer(some).cpu(), self.mask(world, some, known), self.k),
                                 self.mask(world, some, (on,)))
                 for some in track(self.blocks(world, users), "evaluating")]
        return torch.cat([torch.empty(0, 2, dtype=torch.float64), *found])

    @staticmethod
    def blocks(world: World, users: Tensor) -> tuple[Tensor, ...]:
        """Split user indices into blocks whose scores fit into memory."""
        return users.split(max(1, min(BLOCK_USERS, BLOCK // world.data.outputs))) if len(users) else ()

    @staticmethod
    def matrix(world: World, users: Tensor, split: Split = "train") -> csr_array:
        """Return the interactions of some users.

        Args:
            world: The run's data.
            users: Distinct user indices, shape [K], on the CPU.
            split: "train", "validation" or "test".

        Returns:
            A SciPy CSR matrix [K, items] of float64 ones, with ascending indices in each row.

        Example:
            In `Local.train`: `fl.Recommendation.matrix(world, cohort.ids)`.
        """
        from scipy.sparse import csr_array

        shards, data = world.shards, world.data
        if split == "test":
            places = torch.full((world.clients,), -1).index_put_((users,), torch.arange(len(users)))
            place = places[data.test_x[:, 0].cpu().long()]
            place, items = place[place >= 0], data.test_y.cpu()[place >= 0]
        elif split == "validation":
            rows, place = shards.held_out(users)
            items = shards.y[rows].cpu()
        else:
            count = shards.train[users]
            place = torch.repeat_interleave(count)
            rows = torch.arange(len(place)) + (shards.offsets[users] - count.cumsum(0) + count)[place]
            items = shards.y[rows.to(shards.y.device)].cpu()
        return csr_array((np.ones(len(items)), (place.numpy(), items.numpy())), shape=(len(users), data.outputs))

    @classmethod
    def mask(cls, world: World, users: Tensor, splits: Iterable[Split]) -> Tensor:
        """Return a boolean mask [K, items] of the users' items in these splits."""
        found = np.zeros((len(users), world.data.outputs), dtype=bool)
        for split in splits:
            found[cls.matrix(world, users, split).nonzero()] = True
        return torch.from_numpy(found)

    @classmethod
    def popularity(cls, world: World) -> Tensor:
        """Count the training interactions [items] of each item, over all users."""
        return torch.from_numpy(cls.matrix(world, torch.arange(world.clients)).sum(0))


def held_out_per_user(user: np.ndarray, share: float, seed: int, time: np.ndarray | None = None) -> np.ndarray:
    """A mask [n] of `share` of each user's interactions, rounded to the nearest number but never all of them.

    A share of 1 is one per user. They are the latest by `time`; equal or missing times are ordered at random.

    >>> held_out_per_user(np.array([0, 0, 0, 1]), 0.4, 0, time=np.array([5, 9, 7, 1])).tolist()
    [False, True, False, False]
    """
    draw = seeds.bits(seeds.keys(seed, "test interactions", 0, 0), len(user)).numpy()
    order = np.lexsort((draw, user) if time is None else (draw, time, user))
    count = np.bincount(user)
    wanted = np.minimum(1 if share == 1 else np.floor(share * count + 0.5), count - 1)
    test = np.empty(len(user), dtype=bool)
    test[order] = np.arange(len(user)) >= (count.cumsum() - wanted)[user[order]]
    return test
