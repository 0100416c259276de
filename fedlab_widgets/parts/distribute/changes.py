from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import torch

from ...core.messages import MODEL, Message, RunInfo, for_sampled
from ...core.spec.part import part
from ...core.types import Cohort, payload_bytes
from .base import GlobalStart

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


@part
class Changes(GlobalStart):
    """Send clients only the part of the global model that changed in the last round.

    All clients start from the global model [P]. They download all of it in the first round, and afterwards only the
    coordinates transmitted in the previous round. It is meant for full participation with local training that sends
    fragments in turn; otherwise the whole model changes every round.

    Raises no errors of its own.

    Source: Douillard et al. (2025), where workers receive only the synchronised fragment. We also count the initial
    download.
    """

    label = "Changes only"
    when = "with local = Streaming, which updates one fragment of the model at a time"
    certain = False   # `price` is that of the whole model: an upper bound

    def aimed_metric(self) -> str:
        return "download_mb"

    def messages(self, e: Experiment) -> Iterator[Message]:
        def expected(run: RunInfo) -> float:
            one = Cohort(1, *[torch.zeros(1, dtype=torch.int64)] * 4, invited=1, time=0.0)
            sizes = [self.downloads(run.plan, replace(run.state, round=r), one) for r in range(e.rounds)]
            return run.invited * sum(sizes) / e.rounds

        yield Message(MODEL, "down", "the part of the global model that has changed", expected=expected)

    def downloads(self, plan, state, cohort):
        world, local = plan.world, plan.experiment.local
        moved = None
        if state.round and local._trains_in_turn:
            moved = local.travels(world, replace(state, round=state.round - 1))
        return for_sampled(cohort, payload_bytes((moved or world.sent).width, world.dtype))

    def example(self) -> dict[str, Any]:
        return {"net": {"part": "mlp", "hidden": (6, 5)}, "distribute": "changes",
                "local": {"part": "streaming", "steps": 3, "batch": 8}}

    def phrase(self):
        return "clients received the part of the global model that had changed"
