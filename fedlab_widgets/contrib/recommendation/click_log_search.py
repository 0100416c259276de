import math
import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, ClassVar

import numpy as np
import torch
from pydantic import Field
from torch import Tensor

import fedlab_widgets as fl

from ...core.random import seeds
from .click_log_gossip import ClickLogGossip


@fl.part
class ClickLogSearch(ClickLogGossip):
    """Peers search for items by keyword, and rank the results by the gossiped clicks of similar peers (G-Rank).

    Each interaction is a click after a simulated query, a random word of the item's ID. A peer's log grows for `growth`
    rounds, and a pull brings the entries that are new to the peer that asks. The scores [items] are those of
    `ClickLogGossip`, with the similarity `(queries in common + |A ∩ B|^2) / |A ∪ B|`. `search_mrr` is the mean
    reciprocal rank of a test click among the unknown items that match its query, if there are several.
    `popularity_mrr` is the same for a ranking by all training clicks.

    Raises BadInput as `ClickLogGossip` does. Source: Gold and Pouwelse (2023), section III.
    """

    label = "Click-log search (G-Rank)"
    when = "to rank search results without a server, if users may see each other's queries and clicks"
    entry: ClassVar[tuple[str, ...]] = ("user ID", "search query")

    growth: int = Field(10, ge=1, le=255, title="rounds of log growth",
                        description="rounds over which a peer's clicks arrive; 1 gives it all from the start")

    def shares(self) -> int:
        return self.growth

    def _logs(self, world: fl.World) -> list[tuple[Any, Any]]:
        from scipy.sparse import csr_array

        count = world.shards.train
        peer = torch.repeat_interleave(count)
        place = torch.arange(len(peer)) - (count.cumsum(0) - count)[peer]
        item = world.shards.y.cpu()[world.shards.offsets[peer] + place]
        (query, matches), share = _queries(world, peer, item), place * self.growth // count[peer]
        first = torch.zeros(len(peer), dtype=torch.bool)   # a peer's repeated query counts once
        first[torch.as_tensor(np.unique(peer * len(matches) + query, return_index=True)[1])] = True

        def matrix(column: Tensor, width: int, chosen: Tensor) -> csr_array:
            return csr_array((np.ones(int(chosen.sum())), (peer[chosen], column[chosen])), (world.clients, width))

        return [(matrix(item, world.data.outputs, share == i), matrix(query, len(matches), first & (share == i)))
                for i in range(self.growth)]

    def figures(self, plan: fl.Plan, state: fl.RunState) -> dict[str, float]:
        world, counts = plan.world, fl.Recommendation.popularity(plan.world)
        return super().figures(plan, state) | {
            "search_mrr": reciprocal_rank(world, partial(self.item_scores, plan, state)),
            "popularity_mrr": reciprocal_rank(world, lambda users: counts.expand(len(users), -1))}

    def headline(self) -> fl.Headline:
        return replace(super().headline(), note=fl.Headline("search_mrr", "search MRR"))

    def phrase(self) -> str:
        return f"{super().phrase()}, with simulated queries and logs that grew for {self.growth} rounds"


def _queries(world: fl.World, user: Tensor, item: Tensor) -> tuple[Tensor, list[list[int]]]:
    """The word [n] that each user searched for to find an item, and the items that match each word."""
    titles = [sorted({*re.findall(r"[^\W_]+", label.lower())}) or [label] for label in world.data.labels]
    matches = dict[str, list[int]]()
    for i, title in enumerate(titles):
        for word in title:
            matches.setdefault(word, []).append(i)
    index = {word: i for i, word in enumerate(matches)}
    words, count = torch.tensor([index[word] for title in titles for word in title]), torch.tensor([*map(len, titles)])
    draw = seeds.uniforms(world.keys("query", 0, user * len(titles) + item), 1, torch.float64)[:, 0]
    return words[(count.cumsum(0) - count)[item] + (draw * count[item]).long()], [*matches.values()]


def reciprocal_rank(world: fl.World, scorer: Callable[[Tensor], Tensor]) -> float:
    """The mean over the test clicks whose query has several results. Equal scores are in random order."""
    found = []
    for users in fl.Recommendation.blocks(world, torch.arange(world.clients)):
        scores, known = scorer(users).cpu().numpy(), fl.Recommendation.mask(world, users, ("train", "validation"))
        rows, items = fl.Recommendation.mask(world, users, ("test",)).nonzero().T
        queries, matches = _queries(world, users[rows], items)
        for row, item, query in torch.stack([rows, items, queries], 1).tolist():
            results = scores[row, matches[query]][~known.numpy()[row, matches[query]]]
            if len(results) > 1:
                ranks = np.arange((results > scores[row, item]).sum(), (results >= scores[row, item]).sum()) + 1
                found.append(np.mean(1 / ranks))
    return float(np.mean(found)) if found else math.nan
