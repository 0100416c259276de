"""FedEx-LoRA: what averaging LoRA's factors separately loses is kept in a frozen residual."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import Tensor, nn
from torch.nn.functional import linear

from ...core.messages import Message, RunInfo
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.stages import ModelState, Point, RoundPart, Stage, StageOrder
from ...core.types import ClientTable, Cohort, PartState, payload_bytes
from ...core.world import World
from ..aggregate.mean import Mean
from ..local.adamw import AdamW
from ..local.sgd import SGD
from ..server.apply import ServerSGD
from .base import Adapter, Layers, Shapes, layers_phrase, linear_layers
from .lora import LowRank

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

RESIDUAL = "LoRA residual"


class Residual(nn.Module):
    """A layer's accumulated residual b a, with a [capacity, in] and b [out, capacity]. Unused ranks are zero."""

    a: Tensor
    b: Tensor

    def __init__(self, inputs: int, outputs: int, capacity: int):
        super().__init__()
        capacity = min(capacity, inputs, outputs)
        self.register_buffer("a", torch.zeros(capacity, inputs))
        self.register_buffer("b", torch.zeros(outputs, capacity))

    def server_buffers(self) -> Iterator[Tensor]:
        return self.buffers()


class WithResidual(LowRank):
    """LoRA plus the residual at each layer. The frozen weights stay as they are, so all clients share one copy."""

    def __init__(self, shapes: Shapes, rank: int, scale: float, capacity: int):
        super().__init__(shapes, rank, scale)
        self.residual: Any = nn.ModuleList(Residual(n, m, capacity) for n, m in shapes.values())

    def forward(self, i: int, x: Tensor, out: Tensor) -> Tensor:
        residual = self.residual[i]
        return super().forward(i, x, out) + linear(linear(x, residual.a), residual.b)

    def factors(self, i: int) -> tuple[Tensor, Tensor]:
        residual = self.residual[i]
        used = residual.b.any(0)
        return (torch.cat([self.lora_A[i], residual.a[used]]),
                torch.cat([self.scale * self.lora_B[i], residual.b[:, used]], 1))


@part
class ExactLoRA(Adapter, RoundPart):
    """FedEx-LoRA: LoRA whose global update is exactly the average of the clients' products B A.

    Maps inputs [B, *inputs] to outputs [B, K]. Clients train and upload A [rank, in] and B [out, rank] as with `LoRA`.
    The server averages both, and adds mean(B A) - mean(B) mean(A) to a residual that clients do not train. With C
    participants the residual's rank grows by (C - 1) rank in each round. A client downloads the ranks that it lacks, at
    in + out values each, or the dense matrix if that is smaller.

    A layer stores at most `residual_rank` ranks, in memory and in checkpoints. Beyond that it keeps the best
    approximation of that rank, and the history's `residual_error`, the relative Frobenius norm of what the round
    discarded, rises above 0.

    A run that will exceed that rank warns first. The residual also enlarges AdamW's moments, unless `local.keep=False`.

    Raises BadInput for names that match no linear layer, and unless the server takes the plain mean of individual,
    synchronous updates. Source: Singhal et al. (2025), from its code, which adds the residual to the frozen weights and
    weights clients equally.
    """

    catalogue_name = "exact_lora"
    label = "LoRA with exact aggregation"

    rank: int = Field(2, ge=1, le=256, description="rank of the factors that clients train")
    alpha: int = Field(4, ge=1, le=1024, description="scaling factor: the update is multiplied by alpha / rank")
    residual_rank: int = Field(
        128, ge=1, le=65_536,
        description="maximum rank of a layer's residual; rounds x (clients per round - 1) x rank keeps it exact")
    layers: Layers = ("*",)

    def adapter(self, net: nn.Module) -> WithResidual:
        return WithResidual(linear_layers(net, self.layers), self.rank, self.alpha / self.rank, self.residual_rank)

    def misfits(self, e: Experiment) -> Iterator[str]:
        plain_mean = isinstance(e.aggregate, Mean) and e.aggregate.denominator == "cohort"
        needs = [
            (e.net == self, f"must not be wrapped in net = {e.net._title}", "use it directly"),
            (not (e.encode.sums or e.privatise and e.privatise.central),
             "needs each client's factors, which secure aggregation and central DP hide", "remove them"),
            (isinstance(e.local, (SGD, AdamW)) or e.local.needs_plain, f"does not support local = {e.local._title}",
             "set local to 'adam_w' or 'sgd'"),
            (e.schedule.in_step, f"needs synchronous rounds, not schedule = {e.schedule._title}",
             "set schedule to 'Synchronous'"),
            (not e.own_models, "needs one global model", "set distribute to 'broadcast' and personalise to None"),
            (plain_mean, "needs the mean over the participants", "set aggregate to 'mean' with denominator 'cohort'"),
            (e.server == ServerSGD(), "needs the mean to be applied unchanged", "set server to 'ServerSGD' with lr 1"),
        ]
        for met, problem, fix in needs:
            if not met:
                yield Problem(f"net = {self._title} {problem}",
                              f"{fix}, or use net = LoRA with freeze_a, which is also exact")

    def remarks(self, plan: Plan) -> Iterator[str]:
        yield from super().remarks(plan)
        world = plan.world
        growth = (math.ceil(plan.participants - 1e-6) - 1) * self.rank
        needed = min(growth * world.rounds, max(min(shape) for shape in _shapes(world)))
        if needed > self.residual_rank:
            yield Problem(f"net.residual_rank = {self.residual_rank} keeps aggregation exact for about "
                          f"{self.residual_rank // growth} of {world.rounds} rounds, after which the residual is "
                          "truncated", f"set it to {needed}, or watch residual_error")

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(RESIDUAL, "down", "the residual of averaging LoRA's factors", self._expected, exact=False)

    def stages(self, e: Experiment) -> Iterator[Stage]:
        yield Stage(Point.COHORT, self._download, StageOrder.LAST, init=_initial_state)
        yield Stage(Point.CONTRIBUTION, _collect, StageOrder.LAST)
        yield Stage(Point.MODEL, self._add_residual, StageOrder.FIRST)

    def _bytes(self, world: World, missing: int) -> int:
        """The download of a client that lacks so many ranks. After a truncation it can repeat that itself."""
        ranks = min(missing, self.residual_rank)
        return payload_bytes(sum(min(ranks * (n + m), n * m) for n, m in _shapes(world)), world.dtype)

    def _expected(self, run: RunInfo) -> float:
        """A client was last there k rounds ago with a geometric probability, or has missed all earlier rounds."""
        world, growth = run.plan.world, max(run.participants - 1, 0) * self.rank
        away = 1 - min(run.participants / len(world.eligible), 1)
        total = returning = 0.0
        for k in range(1, world.rounds):
            size, last_there = self._bytes(world, round(k * growth)), away ** (k - 1)
            total += returning + last_there * size
            returning += last_there * (1 - away) * size
        return run.invited * total / world.rounds

    def _download(self, cohort: Cohort, ctx: RoundContext) -> Cohort:
        total, asked = ctx.state["server ranks"], cohort.sampled
        missing, which = (total - ctx.state.memory.own["ranks"].gather(asked)).cpu().unique(return_inverse=True)
        sizes = torch.tensor([self._bytes(ctx.world, ranks) for ranks in missing.tolist()], dtype=torch.int64)
        ctx.transfers.record(RESIDUAL, sizes[which.flatten()], asked)
        ctx.state["ranks"] = total.expand(len(cohort), 1)
        return cohort

    def _add_residual(self, new: ModelState, ctx: RoundContext) -> ModelState:
        world, used, model = ctx.world, int(ctx.state["server ranks"]), new.weights.clone()
        weights = ctx.weights.to(model)
        shapes = dict(zip(world.layout.names, world.layout.shapes, strict=True))
        pieces = torch.cat(ctx.scratch["updates"]).split([shape.numel() for shape in shapes.values()], 1)
        updates = {name: piece.unflatten(1, shapes[name]) for name, piece in zip(shapes, pieces, strict=True)}
        residuals = world.layout.buffer_views(model)
        squares = model.new_zeros(2)
        for i in range(len(_shapes(world))):
            a, b = averaging_residual(updates[f"adapter.lora_A.{i}"], updates[f"adapter.lora_B.{i}"], weights)
            squares += append(residuals[f"adapter.residual.{i}.a"], residuals[f"adapter.residual.{i}.b"], used,
                              a, self.alpha / self.rank * b)
        ctx.state["server ranks"] = ctx.state["server ranks"] + (len(weights) - 1) * self.rank
        ctx.log(residual_error=(squares[0] / squares[1].clamp(min=1e-30)).sqrt())
        return new._replace(weights=model)

    def example(self) -> dict[str, Any]:
        return {"aggregate": "mean"}

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, frozen, with LoRA of rank {self.rank} (alpha {self.alpha}) at "
                f"{layers_phrase(self.layers)}, and the error of averaging its factors kept in a residual of rank at "
                f"most {self.residual_rank} (FedEx-LoRA, Singhal et al., 2025)")


def _shapes(world: World) -> list[tuple[int, int]]:
    adapter: Any = world.net.adapter
    return list(adapter.shapes.values())


def _initial_state(plan: Plan) -> PartState:
    """How many ranks the rounds have added to the residual, and how many of them each client has."""
    none = torch.zeros(1, dtype=torch.int64)
    return PartState({"ranks": ClientTable(plan.world.clients, none)}, {"server ranks": none.clone()})


def _collect(updates: Tensor, ctx: RoundContext) -> Tensor:
    ctx.scratch.setdefault("updates", []).append(ctx.blocks(updates)["update"].clone())
    return updates


def averaging_residual(a: Tensor, b: Tensor, weights: Tensor) -> tuple[Tensor, Tensor]:
    """Factorise mean(B A) - mean(B) mean(A).

    This is a covariance, so the clients' updates give the same result as their factors, and subtracting the first
    client's A removes its term.

    Args:
        a: The clients' A or their updates, shape [C, rank, in].
        b: Likewise for B, shape [C, out, rank].
        weights: Aggregation weights that sum to 1, shape [C].

    Returns:
        Factors of shapes [(C - 1) rank, in] and [out, (C - 1) rank].

    Example:
        >>> a, b = torch.tensor([[1.0, 5.0], [2.0, 6.0]])[..., None, None]
        >>> a, b = averaging_residual(a, b, torch.tensor([0.75, 0.25]))
        >>> float(b @ a)   # 9 - 3 x 2
        3.0
    """
    share = weights[:, None, None]
    centred = share * (b - (share * b).sum(0))
    return (a[1:] - a[0]).flatten(0, 1), centred[1:].transpose(0, 1).flatten(1)


def append(a: Tensor, b: Tensor, used: int, more_a: Tensor, more_b: Tensor) -> Tensor:
    """Add more_b more_a to the product b a in place, of whose ranks the first `used` are taken.

    Returns:
        The squared norms [2] of what did not fit and of the whole sum; zeros if there was room.
    """
    capacity, end = len(a), used + len(more_a)
    if end <= capacity:
        a[used:end], b[:, used:end] = more_a, more_b
    if end <= capacity or not len(more_a):
        return a.new_zeros(2)
    all_a, all_b = torch.cat([a[:used], more_a]), torch.cat([b[:, :used], more_b], 1)
    (q_a, r_a), (q_b, r_b) = torch.linalg.qr(all_a.T), torch.linalg.qr(all_b)
    if not (core := r_b @ r_a.T).isfinite().all():
        raise FloatingPointError   # the engine reports it as divergence
    u, s, vh = torch.linalg.svd(core, full_matrices=False)
    a.copy_(vh[:capacity] @ q_a.T)
    b.copy_(q_b @ (u[:, :capacity] * s[:capacity]))
    return torch.stack([s[capacity:].square().sum(), s.square().sum()])
