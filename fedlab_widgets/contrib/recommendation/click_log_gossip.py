from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any, ClassVar

import numpy as np
import torch
from pydantic import Field
from torch import Tensor

import fedlab_widgets as fl

LOGS = "click logs"
ID_BYTES = 4         # of an item, a user or a query
MOST_PEERS = 10_000  # each has a flag for every other


@fl.part
class ClickLogGossip(fl.Recommender):
    """Peers gossip their click logs and rank items by the clicks of similar peers, without training (G-Rank).

    In a round, each participant asks one random peer that it knows, and receives the logs that it lacks, including
    those that the peer got from others. At first it knows one neighbour in a random ring. It then scores item i as
    `sum_j clicked_ji (S_j + isolation)` over the peers j whose logs it holds. For its own items A and a peer's items B,
    `S = |A ∩ B|^2 / |A ∪ B|`, divided by the largest such value. The scores [items] are the peer's local model, and the
    training loss is 0. `central_recall` and `central_ndcg` are those of the same formula on all logs, and
    `log_coverage` is the mean fraction of the other peers' logs that a peer holds.

    Raises BadInput without a recommendation task, `ItemScores` and `LocalLayers`, for more than 10,000 users, and with
    differential privacy or an attack. Source: Gold and Pouwelse (2023), section III-D. `ClickLogSearch` adds its
    queries.
    """

    label = "Click-log gossip (G-Rank)"
    needs_net = "item_scores"
    when = "to recommend items without a server, if users may see each other's clicks"
    entry: ClassVar[tuple[str, ...]] = ("user ID",)   # what a log holds beside each item

    isolation: float = Field(0.0, ge=0, le=1, title="isolation constant",
                             description="added to every peer's similarity; 0 ignores peers without a common item")

    def init(self, world: fl.World) -> fl.PartState:
        nobody = torch.zeros(world.clients, dtype=torch.uint8, device=world.device)
        return fl.PartState(own={"logs": fl.ClientTable(world.clients, nobody)})

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        yield fl.Message("update", peer=True)   # empty, and there is no server
        yield fl.Message(LOGS, "up", f"every training interaction with its {' and '.join(self.entry)}, in the clear. "
                                     "Peers forward the logs of others, so in time every peer holds every log",
                         peer=True, exact=False, expected=lambda run: _all_bytes(self, run.plan.world) / e.rounds)

    def stages(self, e: fl.Experiment) -> Iterator[fl.Stage]:
        yield fl.Stage(fl.Point.COHORT, partial(_pull, self), fl.StageOrder.LAST)

    def train(self, world: fl.World, start: Tensor, cohort: fl.Cohort, mine: fl.PartState, keys: Tensor,
              tamper: Any, stop: Callable[[], bool]) -> fl.TrainResult:
        if stop():
            raise fl.Interrupted
        end, held = start.clone(), mine.own["logs"] if cohort.told is None else cohort.told
        world.layout.views(end)["scores"].copy_(self._scores(world, cohort.ids, held, cohort.round).to(end))
        return fl.TrainResult(end, start.new_zeros(len(start)), own=mine.own)

    def shares(self) -> int:
        """The number of equal shares in which a log is written, one per round. State "logs" counts those held."""
        return 1

    def _logs(self, world: fl.World) -> list[tuple[Any, Any]]:
        """The clicks [peers, items] and the new queries [peers, words] of each share, as sparse matrices."""
        clicks = fl.Recommendation.matrix(world, torch.arange(world.clients))
        return [(clicks, clicks[:, :0])]

    def _scores(self, world: fl.World, users: Tensor, held: Tensor, round: int) -> Tensor:
        """The scores [K, items] of users who hold `held` [K, peers] shares of each log."""
        logs, own, known = self._logs(world)[:round], users.numpy(), held.cpu().numpy().copy()
        known[np.arange(len(own)), own] = 0
        own_clicks, own_queries = (sum(kind[1:], kind[0])[own] for kind in zip(*logs, strict=True))
        overlaps = ([(own_log @ log[kind].T).multiply(known > i) for i, log in enumerate(logs)]
                    for kind, own_log in enumerate((own_clicks, own_queries)))
        common, queries = (sum(each[1:], each[0]).toarray() for each in overlaps)
        union = own_clicks.sum(1)[:, None] + _entries(world, known, self.shares()) - common
        similarity = (queries + common**2) / np.maximum(union, 1)
        similarity /= np.maximum(similarity.max(1, keepdims=True), np.finfo(float).tiny)
        return torch.as_tensor(sum(((similarity + self.isolation) * (known > i)) @ clicks
                                   for i, (clicks, _) in enumerate(logs)))

    def item_scores(self, plan: fl.Plan, state: fl.RunState, users: Tensor) -> Tensor:
        return plan.world.layout.views(plan.models(state, users))["scores"]

    def figures(self, plan: fl.Plan, state: fl.RunState) -> dict[str, float]:
        world, task, peers = plan.world, plan.experiment.task, torch.tensor(plan.world.eligible)
        written = min(max(state.round, 1), self.shares())
        everyone = written * torch.isin(torch.arange(world.clients), peers)
        central = task.test_metrics(
            world, lambda users: self._scores(world, users, everyone.expand(len(users), -1), written).to(world.dtype))
        held = int(state.memory["local"].own["logs"].gather(peers).sum())
        return {f"central_{name}": value for name, value in central.items()} | {
            "log_coverage": held / max(written * len(peers) * (len(peers) - 1), 1)}

    def headline(self) -> fl.Headline:
        return fl.Headline("ndcg", "NDCG", "Each peer's ranking from the logs that it holds, on its test items.",
                           beside=fl.Headline("central_ndcg", "Central log"))

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        if getattr(e.distribute, "layers", ()) != ("*",) or e.distribute.keeps_models:
            yield fl.Problem(f"local = {type(self).__name__} keeps each peer's ranking local, which distribute = "
                             f"{type(e.distribute).__name__} does not with these settings",
                             "set distribute to 'LocalLayers' with all layers", "distribute")
        if e.attack is not None:
            yield fl.Problem(f"attack = {type(e.attack).__name__} alters updates, and local = {type(self).__name__} "
                             "sends none",
                             "remove attack", "attack")

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        if plan.world.clients > MOST_PEERS:
            yield fl.Problem(f"local = {type(self).__name__} simulates at most {MOST_PEERS:,} peers, but the task has "
                             f"{plan.world.clients:,} users", "use a sample of them, or the recipe 'federated-mf'")

    def example(self) -> dict[str, Any]:
        return {"task": {"part": "web_visits", "min_visits": 22}, "partition": "natural",
                "net": "item_scores", "local": self.name, "distribute": "local_layers"}

    def phrase(self) -> str:
        return ("one pull of click logs from a random known peer, and a ranking by the clicks of similar peers "
                f"(G-Rank, Gold and Pouwelse, 2023; isolation constant {self.isolation:g})")


def _entries(world: fl.World, held: np.ndarray, shares: int) -> np.ndarray:
    """The number of entries [K, peers] in `held` [K, peers] shares of each log."""
    return (held * world.shards.train.numpy() + shares - 1) // shares


def _all_bytes(local: ClickLogGossip, world: fl.World) -> int:
    """What is sent until every peer holds every log."""
    peers = torch.tensor(world.eligible)
    return ID_BYTES * (1 + len(local.entry)) * (len(peers) - 1) * int(world.shards.train[peers].sum())


def _pull(local: ClickLogGossip, cohort: fl.Cohort, ctx: fl.RoundContext) -> fl.Cohort:
    """Each participant gets what one contact held before this round. `told` carries the result to `train`."""
    world, rows, peers = ctx.world, torch.arange(len(cohort)), torch.tensor(ctx.world.eligible)
    ring = peers[world.keys("gossip ring", 0, peers).argsort()]
    neighbour = torch.arange(world.clients).index_put_((ring,), ring.roll(1))
    before = ctx.state["logs"].cpu()
    contacts = before.clamp(max=1)
    contacts[rows, neighbour[cohort.ids]] = 1
    passed = contacts.cumsum(1, dtype=torch.int16)
    source = (passed > (ctx.keys("gossip") % passed[:, -1])[:, None]).byte().argmax(1)
    after = before.maximum(ctx.state.memory.own["logs"].gather(source).cpu())
    after[rows, source] = min(cohort.round, local.shares())
    after[rows, cohort.ids] = 0
    now, earlier = (np.concatenate([_entries(world, some.numpy(), local.shares()).sum(1) for some in held.split(256)])
                    for held in (after, before))
    sizes = torch.from_numpy(ID_BYTES * (1 + len(local.entry)) * (now - earlier))
    ctx.transfers.record(LOGS, sizes, source)
    ctx.transfers.link(source, cohort.ids, sizes)
    ctx.state["logs"] = after
    return replace(cohort, told=after.to(world.device))
