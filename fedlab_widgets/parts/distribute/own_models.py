from typing import Any, Literal

import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import ClientTable, PartState
from .base import Distribute


@part
class OwnModels(Distribute):
    """Give every client its own model, which the aggregator's result for that client replaces after each round.

    Each client starts from its own weights [P]; an absent client keeps them. With `begin="common"` all clients have the
    same initialisation; with "independent" each draws its own from the seed. Nothing is downloaded before training: the
    aggregator accounts for what it returns. State: P values per client.

    Raises BadInput if the aggregator returns no per-client results.

    Source: peers with their own models, as in Lian et al. (2017) (D-PSGD).
    """

    label = "Per-client models"
    when = "with an aggregator that returns a model to each client, such as gossip"
    keeps_models = True
    takes_rows = True

    begin: Literal["common", "independent"] = Field(
        "common", description="whether clients share one initialisation or are initialised independently")

    def misfits(self, e):
        if not e.aggregate.may_return_rows:
            yield Problem("distribute = OwnModels gives each client its own model, but aggregate = "
                          f"{e.aggregate._title} produces one update for all",
                          "set distribute to 'broadcast', or choose an aggregator that returns per-client results",
                          "aggregate")

    def own(self, world, model, fresh):
        table = ClientTable(world.clients, model)
        if self.begin == "independent":
            ids = torch.arange(world.clients)
            table.scatter(ids, torch.stack([fresh(i) for i in ids.tolist()]))
        return table

    def start(self, world, state, ids):
        return state.own.gather(ids)

    def kept_at_client(self, world, end):
        return None

    def end_round(self, world, state, ids, model, rows, shared, sent):
        return rows, PartState()

    def price(self, world):
        return 0

    def example(self) -> dict[str, Any]:
        return {"aggregate": {"part": "gossip", "topology": "ring"}, "distribute": "own_models"}

    def phrase(self):
        return ("clients started from their own models"
                + (", initialised independently," if self.begin == "independent" else ""))
