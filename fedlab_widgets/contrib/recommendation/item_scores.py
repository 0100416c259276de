from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import torch
from torch import Tensor, nn

import fedlab_widgets as fl


class Ranking(nn.Module):
    """The same `scores` [items] for every input."""

    def __init__(self, items: int):
        super().__init__()
        self.scores = nn.Parameter(torch.zeros(items))

    def forward(self, users: Tensor) -> Tensor:
        return self.scores.expand(len(users), -1)


@fl.part
class ItemScores(fl.Net):
    """One score per item: a ranking, which each peer of G-Rank computes for itself.

    Maps any input [B, ...] to the parameter `scores` [B, items], which starts at zero.

    Raises BadInput without a recommendation task. Source: none; it stores the result of `ClickLogGossip`.
    """

    from_setting = ()

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        return Ranking(outputs)

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        if not isinstance(e.task, fl.Recommendation):
            yield fl.Problem(f"net = {type(self).__name__} ranks items, but task = {type(e.task).__name__} has none",
                             "set task to 'web_visits', or load your own interactions", "task")

    def example(self) -> dict[str, Any]:
        return {"task": {"part": "web_visits", "min_visits": 22}, "partition": "natural",
                "net": "item_scores", "local": "click_log_gossip", "distribute": "local_layers"}

    def phrase(self) -> str:
        return "one score per item"
