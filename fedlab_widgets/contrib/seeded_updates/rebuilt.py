from typing import Any

import torch
from pydantic import Field

from ...core.client_table import ClientTable
from ...core.messages import itemised
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import PartState, payload_bytes
from ...parts.distribute.base import GlobalStart
from ...parts.server.apply import ServerSGD

SEED = 8   # bytes of the number that all shared directions are drawn from


@part
class Rebuilt(GlobalStart):
    """Let clients rebuild the global model from the initial model and the coefficients of shared random directions.

    Clients start from `w_0 - lr sum_k A_k z_k` [P]. The model itself is not transmitted, and the coefficients A count
    as shared state of the local training. On first participation a client downloads the 8-byte seed of the directions,
    and w_0 unless `known`; if it drops out of that round, this is counted in its next. The forecast omits these first
    downloads. The simulation rebuilds the model once for all clients, whereas each would need K × P multiplications.
    State: one value per client.

    Raises BadInput unless clients send coefficients of shared directions and the server applies updates unchanged.

    Source: Qin et al. (2024). Counting the first downloads is our addition.
    """

    label = "Seed coefficients"
    when = "with local = SeededSteps, from whose coefficients clients can rebuild the model"
    certain = False

    known: bool = Field(True, description="whether clients already have the initial (pretrained) model")

    def init(self, world, shared):
        return PartState({"seen": ClientTable(world.clients, torch.zeros(1, dtype=torch.float64))})

    def price(self, world):
        return 0

    def downloads(self, plan, state, cohort):
        new = (state.memory["distribute"].own["seen"].gather(cohort.ids) == 0).flatten()
        first = 0 if self.known else payload_bytes(plan.world.sent.width, plan.world.dtype)
        return itemised(cohort.ids, new * (SEED + first))

    def end_round(self, world, state, ids, model, rows, shared, sent):
        return None, PartState({"seen": torch.ones(len(ids), 1, dtype=torch.float64)})

    def misfits(self, e):
        if not e.local.rebuilds:
            yield Problem(f"distribute = {self._title} rebuilds the model from coefficients of shared directions, "
                          f"which local = {e.local._title} does not send",
                          "set local to 'seeded_steps', or distribute to 'broadcast'", "local")
        if e.server != ServerSGD():
            yield Problem(f"distribute = {self._title} needs updates to be applied unchanged, but server = "
                          f"{e.server._title} transforms them",
                          "set server to 'ServerSGD' with lr = 1, or distribute to 'broadcast'", "server")

    def example(self) -> dict[str, Any]:
        return {"local": {"part": "seeded_steps", "directions": 32, "steps": 8}}

    def phrase(self):
        return ("clients rebuilt the global model from the initial model"
                + ("" if self.known else ", which they received once,")
                + " and the coefficients of the shared directions")
