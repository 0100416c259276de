"""Federated k-means."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, ClassVar

import torch
from pydantic import Field

import fedlab_widgets as fl

UNIT = 1024   # sums are sent in this unit, so that they fit the fixed-point numbers of secure aggregation


class KMeans(fl.Method):
    """Cluster the clients' samples with Lloyd's algorithm, one iteration per round.

    For each centre, a client sends the number of its nearest samples and the sum of their offsets from it. With all
    clients and no noise, the result is that of the pooled data.

    A cluster with a noisy count below 0.5 is empty, and `empty_clusters` records their number. After two failed
    attempts, `reseed` tries other clusters and smaller offsets.

    Raises BadInput unless net is `Centres`. Source: Lloyd (1982).
    """

    from_setting, holds_setting = (), ""
    method_parts = {"net": "fl.centres", "aggregate": {"part": "fl.mean", "weights": "uniform"}}
    label = "k-means"
    catalogue_name = "k_means"
    when = "with centres, to cluster samples without using labels"
    sends_messages = False
    sends_answers = True   # the server optimiser has nothing to apply
    lr: ClassVar[None] = None   # type: ignore[misc, assignment]  # these three are not settings here
    epochs: ClassVar[int] = 1   # type: ignore[misc]
    batch: ClassVar[None] = None   # type: ignore[misc]

    reseed: bool = Field(True, title="reseed empty clusters",
                         description="move the centre of an empty cluster next to that of the largest, to split it")

    @property
    def fits(self) -> type:
        return fl.Centres

    def transmitted(self, model: Any, head: frozenset[str]) -> list[str]:
        return []   # clients do not upload centres

    def summed(self, model: Any) -> dict[str, tuple[int, ...]]:
        return {"offsets": model.centres.shape, "counts": model.centres.shape[:1]}

    def before(self, server: Any) -> None:
        server.send(centres=server.model.centres)

    @torch.no_grad()
    def train(self, model: Any, loader: Any, client: fl.Client) -> torch.Tensor:
        centres = model.centres.copy_(client.received["centres"])
        x = next(loader.pairs())[0].flatten(1)
        distances, nearest = (scores := model(x)).min(1)
        members = scores.zero_().scatter_(1, nearest[:, None], 1).to(centres)   # `index_add_` would vary on a GPU
        client.send(offsets=members.T @ (x - centres.index_select(0, nearest)) / UNIT, counts=members.sum(0) / UNIT)
        return distances.mean()

    @torch.no_grad()
    def after(self, server: Any, replies: Any) -> None:
        centres, counts = server.model.centres, UNIT * server.sums["counts"]
        empty = counts < 0.5   # a noisy count may be fractional or negative
        centres[~empty] += UNIT * server.sums["offsets"][~empty] / counts[~empty, None]
        if self.reseed and not empty.all():
            jitter = 0.001 * centres.abs().max() * torch.randn(centres.shape, dtype=centres.dtype).to(centres)
            seeds = centres[counts.argmax()] + jitter
            waiting = server.state["waiting"] = (server.state.get("waiting", 0) + 1) * empty
            if (stuck := waiting > 2).any():   # the largest is one repeated sample, or the jitter exceeds its spread
                donors = centres[counts.where(~empty, 0).cpu().multinomial(len(counts), True).to(counts.device)]
                factors = 1 + torch.randn(centres.shape) * 10**(-2 - 4 * torch.rand(len(counts), 1))
                seeds[stuck] = (donors * factors.to(centres))[stuck]
            centres[empty] = seeds[empty]
        server.log(empty_clusters=empty.sum())

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        yield fl.Message("update", "up", "each cluster's sample count and summed offsets")
        yield fl.Message("server message: centres", "down", "the cluster centres", expected=lambda run: (
            run.invited * run.plan.world.net.get_parameter("centres").nbytes))

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        if not isinstance(e.net, self.fits):
            yield fl.Problem(f"local = {type(self).__name__} fits cluster centres, which net = {type(e.net).__name__} "
                             "does not have",
                             "set net to 'centres'", "net local")

    def example(self) -> dict[str, Any]:
        return {"net": "centres"}

    def phrase(self) -> str:
        reseeding = ", where an empty cluster is reseeded next to the largest" if self.reseed else ""
        return f"one iteration of k-means{reseeding}; an update held each cluster's sample count and summed offsets"
