from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pydantic import Field
from torch import Tensor

from ...core.layout import Layout
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import ClientTable, PartState, RunState
from ...core.world import World
from .base import Distribute

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


@part
class OwnModelsKeepLayers(Distribute):
    """Give every client its own model and keep some of its layers local, combining `OwnModels` and `LocalLayers`.

    A client's weights [P] combine its local layers, as last trained, with the other layers as the aggregator returned
    them; an absent client keeps its weights. Local layers have no communication cost. Nothing is downloaded before
    training: the aggregator accounts for what it returns. State: P values per client.

    Raises BadInput if a pattern matches no layer, or if the aggregator returns no per-client results.

    Source: the treatment of masks in Baek et al. (2023).
    """

    label = "Per-client models with local layers"
    when = "with an aggregator that returns a model to each client, when some layers should stay local"
    keeps_models = True
    takes_rows = True

    layers: tuple[str, ...] = Field(("mask.*",), min_length=1,
                                    description="names of the tensors that stay local, with * as a wildcard: \"3.*\"")

    def misfits(self, e: Experiment) -> Iterator[str]:
        if not e.aggregate.may_return_rows:
            yield Problem("distribute = OwnModelsKeepLayers gives each client its own model, but aggregate = "
                          f"{e.aggregate._title} produces one update for all",
                          "set distribute to 'LocalLayers', or choose an aggregator that returns per-client results",
                          "aggregate")
        elif hasattr(e.aggregate, "topology"):
            yield Problem(f"aggregate = {e.aggregate._title} mixes whole models, but distribute = "
                          "OwnModelsKeepLayers keeps some layers local", "set distribute to 'own_models'",
                          "aggregate")

    def kept(self, layout: Layout) -> tuple[str, ...]:
        return self.layers

    def init(self, world: World, shared: dict[str, Tensor]) -> PartState:
        first = world.sent.take(world.layout.flatten(world.net, world.dtype, world.device))
        return PartState({"given back": ClientTable(world.clients, first)})

    def start(self, world: World, state: RunState, ids: Tensor) -> Tensor:
        kept, given = world.layout.columns(self.layers), state.memory["distribute"].own["given back"]
        assert state.own is not None
        return kept.put(state.own.gather(ids), into=world.sent.put(given.gather(ids)))

    def end_round(self, world: World, state: RunState, ids: Tensor, model: Tensor, rows: Tensor | None,
                  shared: dict[str, Tensor], sent: Tensor) -> tuple[None, PartState]:
        return None, PartState() if rows is None else PartState({"given back": world.sent.take(rows)})

    def price(self, world: World) -> int:
        return 0

    def example(self) -> dict[str, Any]:
        return {"aggregate": "functional_similarity", "net": {"part": "soft_mask", "of": "logistic"}}

    def phrase(self) -> str:
        return f"clients started from their own models, of which {', '.join(self.layers)} stayed local,"
