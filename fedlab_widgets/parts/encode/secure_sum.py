from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Literal

import torch
from pydantic import Field
from torch import Tensor

from ...core.float64 import double
from ...core.messages import Message
from ...core.notes import PrivacyNote
from ...core.spec.guarantee import Guarantee
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.spec.scenario import Scenario
from ...core.stages import Stage
from ...core.text import listed
from ...core.types import VALUES, PartState, UpdateLayout
from ..contributions import side_messages
from ..local.base import Local
from ..shared_scenarios import DIGITS
from . import secure_aggregation
from .base import Encode

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

POISONED = 100.0   # the magnitude to leave room for under attack
TYPES = {16: torch.int16, 32: torch.int32}


@part
class SecureAggregation(Encode):
    """Secure aggregation: hide each update under masks that cancel in the sum, so the server learns only the sum.

    Updates [C, D] are converted to fixed point with `bits` bits, of which `fraction` are fractional. Each client adds,
    modulo 2^bits, a pairwise mask for each of its `neighbours` and a self-mask that is secret-shared among them.
    Dropouts are tolerated as long as more than half of each client's neighbours remain. Keys are derived from the run's
    seed, so this demonstrates the protocol but gives no real protection.

    Raises BadInput with parts that need individual updates, and for values that could overflow.

    Source: Bonawitz et al. (2017); neighbours: Bell et al. (2020).
    """

    tag = "hidden"
    takes = VALUES
    sums = True
    scenario = Scenario(
        "From the sum, the server reconstructs nothing recognisable, at the same accuracy. Untick secure aggregation "
        "to see what a single update reveals.",
        "No privacy", expect={"rebuilt_psnr": "lower", "accuracy": "similar"},
        shared=DIGITS | {"local.steps": 1, "local.batch": 1, "probe": "fl.gradient_inversion"})

    bits: Literal[16, 32] = Field(32, description="bits per transmitted value")
    fraction: int | None = Field(
        None, ge=1, le=30,
        description="fractional bits: more are more precise but overflow sooner; if empty, 5/8 of the bits")
    neighbours: int = Field(20, ge=2, le=1000, description="number of clients with which each client shares masks")

    def aimed_metric(self) -> str:
        return ""

    @property
    def point(self) -> int:
        """The number of fractional bits."""
        return self.bits * 5 // 8 if self.fraction is None else self.fraction

    def wire(self, space: UpdateLayout, dtype: torch.dtype) -> dict[str, tuple[int, torch.dtype]]:
        return {"sum": (space.width, TYPES[self.bits]), "type": (0, dtype)}

    def encode(self, rows: Tensor, space: UpdateLayout, keys: Tensor,
               mine: PartState) -> tuple[dict[str, Tensor], PartState]:
        most = 2 ** (self.bits - 1) - 2 ** max(self.bits - 25, 0)   # the largest that float32 has below an overflow
        whole = (rows * 2**self.point).round_().clamp_(-most, most)
        return {"sum": whole.to(TYPES[self.bits]), "type": rows[:, :0]}, mine

    def decode(self, arrays: dict[str, Tensor], space: UpdateLayout) -> Tensor:
        return (double(arrays["sum"]) * 2.0**-self.point).to(arrays["type"])

    def stages(self, e: Experiment) -> Iterator[Stage]:
        return secure_aggregation.stages(self)

    def messages(self, e: Experiment) -> Iterator[Message]:
        return secure_aggregation.messages(self)

    def largest(self, clients: int) -> float:
        """Return the largest magnitude that each of `clients` clients may send without overflowing the sum."""
        return ((2 ** (self.bits - 1) - 1) // max(clients, 1)) * 2.0**-self.point

    @property
    def protected_unit(self) -> str:
        return "update"

    def guarantees(self, record: Any) -> Iterator[Guarantee]:
        yield Guarantee("secure aggregation", "update", self.slot, "none: this is not differential privacy",
                        "individual updates; their sum and all other messages are visible",
                        "the server follows the protocol and colludes with less than half of any client's neighbours")

    def misfits(self, e: Any) -> Iterator[str]:
        if self.point > self.bits - 4:
            yield Problem(f"encode.fraction = {self.point} leaves too few integer bits with encode.bits = {self.bits}",
                          f"set it to {self.bits - 4} or less", "encode.fraction encode.bits")
        server = "the server sees only the sum with encode = SecureAggregation, and "
        if not e.aggregate.folds or e.aggregate.of_models:
            yield Problem(f"{server}aggregate = {e.aggregate._title} needs individual updates",
                          "set aggregate to 'mean'",
                          "aggregate")
        if not e.schedule.in_step:
            yield Problem(f"{server}with schedule = {e.schedule._title} updates arrive asynchronously",
                          "set schedule to 'Synchronous'", "schedule")
        if e.attack is not None and e.attack.needs_all:
            yield Problem(f"{server}attack = {e.attack._title} needs to see other clients' updates",
                          "choose another attack", "attack")
        if type(e.local).replay is not Local.replay:
            yield Problem(f"{server}local = {e.local._title} needs the server to reconstruct each client's update",
                          "set local to 'sgd'", "local")
        if e.privatise is not None and e.privatise._reads_updates:
            yield Problem(f"{server}privatise = {e.privatise._title} counts the clipped updates",
                          "set privatise to 'CentralDP'", "privatise")

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        e, clients = plan.experiment, len(plan.world.eligible)
        if clients < 2:
            yield Problem("encode = SecureAggregation needs at least two clients, since the sum of one client is its "
                          "update",
                          "add clients, or set encode to 'Uncompressed'")
        if not plan.space.width:
            yield Problem(f"encode = SecureAggregation has nothing to hide: with distribute = {e.distribute._title} no "
                          "layer is transmitted", "set encode to 'Uncompressed'", "distribute")
        adapted = {block.name for each in e.local.corrections if each.follows_weights
                   for block in each.blocks(plan.world)}
        if any(block.name not in adapted for block in plan.meant.blocks[1:]) and not e.aggregate.equal_weights:
            yield Problem(f"encode = SecureAggregation computes one weighted sum, but local = {e.local._title} also "
                          "needs an unweighted one", "set aggregate.weights to 'uniform'", "local aggregate.weights")

    def remarks(self, plan: Any) -> Iterator[str]:
        privatise = plan.experiment.privatise
        if len(plan.liars) and not (privatise and privatise.central):   # nothing clips the attackers' updates
            yield from self._overflow(plan, POISONED, "poisoned updates")
        if privatise:
            yield from self._overflow(plan, privatise.largest_value(plan.ledger), "the local noise")
        masked = {release.demand.name for release in plan.world.releases if release.masked}
        also = [f"{m.content or m.kind} ({m.declared_by})" for m in side_messages(plan.experiment)
                if m.kind not in masked]
        sums = f"sums of the updates and of the {listed(sorted(masked))}" if masked else "sum of the updates"
        learns = (f"the server learns only the {sums}" if not also else
                  f"secure aggregation hides the updates, but each client also reveals to the server {listed(also)}")
        text = f"{learns}; per-client metrics are known to the simulation, not to the server"
        yield text if also else PrivacyNote(text)   # other messages may defeat the masks' purpose

    def _overflow(self, plan: Any, magnitude: float, cause: str) -> Iterator[Problem]:
        """Yield a warning if values of this magnitude from every client would overflow the sum."""
        if magnitude and (excess := magnitude / self.largest(len(plan.world.eligible))) > 1:
            fraction = max(1, self.point - math.ceil(math.log2(excess)))
            yield Problem(f"{cause} may overflow secure aggregation", f"set encode.fraction to {fraction}",
                          "encode.fraction", [{"encode.fraction": fraction}])

    def phrase(self) -> str:
        return (f"updates were hidden by secure aggregation (masks modulo 2^{self.bits} with up to {self.neighbours} "
                f"neighbours, {self.point} fractional bits)")
