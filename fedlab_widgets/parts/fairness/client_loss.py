"""What parts have in common that ask clients how large the loss of the model is on their rows, and weigh them by it."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.messages import Message
from ...core.spec.problem import Problem
from ...core.types import PartState, ServerReply
from ...core.world import World
from . import noisy_counts
from .base import Fairness, message_kinds
from .forward_pass import mean_losses
from .statistic import Statistic

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


class ClientLoss(Fairness):
    """Base class of methods where each client reports the training loss [C, 1] of the model it received.

    The server sends no reply. Under DP-SGD, each sample's loss is capped and their mean is noised.
    """

    fair_between = "clients"
    _weights_clients = True

    @abstractmethod
    def due(self, losses: Tensor, shares: Tensor, mine: PartState) -> tuple[Tensor, PartState]:
        """Return the unnormalised aggregation weights [C] and the new state, given the clients' losses [C].

        `shares` [C] are the normalised weights that they would have without this part.
        """

    def misfits(self, e: Any) -> Iterator[str]:
        if e.encode.sums:
            yield Problem(f"fairness = {self._title} needs the server to weight each client by its loss, but encode = "
                          f"{e.encode._title} hides individual clients from it",
                          "set encode to 'Uncompressed', or fairness to 'prop_fair'", "encode")

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(message_kinds(self)[0], content="the mean training loss")

    def asks(self, world: World) -> int:
        return 1

    def declare_statistic(self, unit: str) -> Statistic:
        return Statistic(noisy_counts.loss_term, per_client=True, estimate=noisy_counts.mean_loss)

    def answer(self, world: World, start: Tensor, ids: Tensor) -> Tensor:
        return mean_losses(world, start, ids)[:, None].to(start)

    def reply(self, world: World, answers: Tensor, shares: Tensor, mine: PartState) -> ServerReply:
        losses, shares = answers[:, 0].cpu().double(), shares.cpu()
        if not losses.isfinite().all():
            raise FloatingPointError(
                f"fairness = {self._title} received a non-finite loss from {int((~losses.isfinite()).sum()):,} of "
                f"{len(losses):,} clients: training diverged; lower local.lr. Earlier rounds have been saved")
        due, memory = self.due(losses, shares, mine)
        factor = torch.where(shares > 0, due / due.sum() / shares, 0.0)
        return ServerReply(answers[:, :0], factor if due.sum() > 0 else torch.ones_like(shares), memory)
