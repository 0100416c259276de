"""What local training must add to serve as a recommender."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterator
from typing import ClassVar

import torch
from torch import Tensor

import fedlab_widgets as fl

from ...core.spec.problem import Problem
from ...core.user_code.user_objects import implements


class Recommender(fl.Local):
    """Base class of local training that ranks items for the users of a `fl.Recommendation` task.

    Implement `train`, which finds the clients' interactions in `fl.Recommendation.matrix`, and `item_scores`.
    """

    needs_net: ClassVar[str] = ""   # the catalogue name of the only model that it works with, if there is one

    def gives(self, world: fl.World) -> fl.UpdateLayout:
        return fl.UpdateLayout((fl.Block("update", world.sent.width),))

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        return torch.ones_like(sizes)

    @abstractmethod
    def item_scores(self, plan: fl.Plan, state: fl.RunState, users: Tensor) -> Tensor:
        """Score all items as each user's client would. Higher is better; known items are removed afterwards.

        Args:
            plan: The experiment with its data.
            state: The run's state. `plan.models(state, users)` gives the weights.
            users: User indices, which are also client IDs, shape [K].

        Returns:
            Scores of shape [K, items].
        """

    def history_scores(self, plan: fl.Plan, state: fl.RunState, items: Tensor) -> Tensor | None:
        """Score all items [items] for a new user with these item indices; None if the method cannot."""
        return None

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        if not isinstance(e.task, fl.Recommendation):
            yield fl.Problem(f"local = {type(self).__name__} needs interactions between users and items, but task = "
                             f"{type(e.task).__name__}", "set task to 'web_visits', or load your own interactions",
                             "task")
        if self.needs_net not in ("", e.net.name):
            yield Problem(f"local = {type(self).__name__} cannot train net = {type(e.net).__name__}",
                          f"set net to {self.needs_net!r}",
                          "net")
        poisons = e.attack if e.attack is not None and implements(e.attack, "poison") else None
        for part in filter(None, (poisons, e.personalise, *e.fairness, *e.probe)):
            yield fl.Problem(f"{part.slot} = {type(part).__name__} works on a model's predictions for samples, which "
                             f"local = {type(self).__name__} does not make", f"remove {part.slot}")
