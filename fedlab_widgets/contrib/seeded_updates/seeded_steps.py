from dataclasses import replace

import torch
from pydantic import Field
from torch import Tensor

from ...core.activity import track
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Block, Interrupted, Kind, PartState, TrainResult, UpdateLayout, View
from ...parts.local.base import POLL, Local
from ...parts.local.batches import batches
from ...parts.net.random_start import has_random_start
from .random_directions import Pool, is_large, two_point

WALK = -1      # what is folded into a client's key for its directions; its epochs are 0, 1, …
FAR = 1000.0   # a slope counts for no more than this in the history
SHOWN = 8      # directions whose sums are drawn


def chances(size: Tensor) -> Tensor:
    """The chances [K] of directions whose slopes had the mean size [K]: softmax of the sizes, stretched to 0 .. 1. So
    none is more than e times as likely as another.

    >>> chances(torch.tensor([0.0, 2.0, 2.0])).tolist()
    [0.15536..., 0.4223..., 0.4223...]
    """
    low, high = size.min(), size.max()
    return torch.softmax((size - low) / (high - low) if high > low else torch.zeros_like(size), 0)


def draw_directions(keys: Tensor, steps: int, K: int, chance: Tensor | None) -> Tensor:
    """The numbers [C, steps] of the directions that clients with keys [C] walk along, with replacement, evenly or with
    chances [K] or [C, K]. Each client's depend on its key and chances alone."""
    if chance is None:
        return seeds.integers(keys, steps, K)
    u = seeds.uniforms(keys, steps, torch.float64)
    upto = chance.double().cumsum(-1).expand(len(keys), K).contiguous()
    return torch.searchsorted(upto, u * upto[:, -1:], right=True).clamp(max=K - 1)


def updated_history(mine: PartState, size: Tensor, visited: Tensor, count: float) -> PartState:
    """The history after a round: from the means over `count` clients of the size [K] of their slopes along a direction
    (0 where they did not visit it), and of whether they did [K].

    A history begins with one slope of 0, as in the released code: a direction that nobody has visited is as likely as
    one that leads nowhere, and one visit does not make it the most likely.
    """
    sizes = mine.shared["server sizes"] + count * size
    visits = mine.shared["server visits"] + count * visited
    return PartState(mine.own, mine.shared | {"server sizes": sizes, "server visits": visits,
                                           "chances": chances(sizes / (1 + visits))})


class SeededWalk:
    """C clients between two steps: weights w [C, P], sums by direction H, size, visits [C, K], losses and steps [C]."""

    def __init__(self, part, world, w, overwrite=False):
        """With `overwrite`, all clients take every step, and each direction's memory becomes the next weights."""
        self.part, self.world, self.w, self.pool, self.overwrite = part, world, w, part.pool(world), overwrite
        self.H, self.size, self.visits = (w.new_zeros(len(w), part.directions if i == 0 or part.adaptive else 0)
                                          for i in range(3))
        self.loss, self.taken = (w.new_zeros(len(w)) for _ in range(2))

    def step(self, k, x, y, share, alive):
        """A step of the first A clients along directions k [A], on x [A, B, ...], y and share [A, B]."""
        a, z, part = len(k), self.pool.rows(k), self.part
        slope, loss = two_point(self.world, self.w[:a], z, part.epsilon, x, y, share, self.overwrite)
        good = slope.isfinite() & (alive > 0)
        if part.skip is not None:
            good &= slope.abs() * 2 * part.epsilon <= part.skip
        g, good = slope.where(good, 0), good.to(slope)
        if self.overwrite:   # z holds w - epsilon z
            self.w = torch.lerp(self.w, z, g[:, None] * (part.lr / part.epsilon), out=z)
        else:
            self.w[:a].addcmul_(z, g[:, None], value=-part.lr)
        self.H[:a].scatter_add_(1, k[:, None], g[:, None])
        if part.adaptive:
            self.size[:a].scatter_add_(1, k[:, None], g.abs().clamp(max=FAR)[:, None])
            self.visits[:a].scatter_add_(1, k[:, None], good[:, None])
        self.loss[:a] += loss.where(good > 0, 0)
        self.taken[:a] += good


@part
class SeededSteps(Local):
    """Zeroth-order training along K shared random directions, sending one scalar per direction (FedKSeed).

    All clients share K standard normal directions z_k [P], generated from a seed. Each step samples k (with
    replacement) and a batch, computes `g = (L(w + eps z_k) - L(w - eps z_k)) / (2 eps)` with two forward passes, and
    sets `w -= lr g z_k` and `H_k += g`. A step is skipped if its two losses are not finite or differ by more than
    `skip`. Clients send H [K], and the server's update is `-lr sum_k H_k z_k` for the aggregated H. Clients download A,
    the sum of the aggregated H over all rounds (4K bytes). If the server applies updates unchanged, they can rebuild
    the model as `w_0 - lr sum_k A_k z_k` (`distribute = Rebuilt`). This is why the learning rate is constant and there
    is no weight decay.

    With `adaptive`, k is sampled with probabilities `softmax(minmax(a))`, where a_k is the mean of `|g|` (capped at
    1000) over the clients that used direction k and one initial zero. Clients then also send their mean `|g|` [K] and a
    bit mask [K] of the directions used, and download the probabilities: 4K + K / 8 more bytes up and 4K down. With the
    codec `nonzero`, a step costs at most 8 bytes, or 16 with `adaptive`.

    Memory: 2 × P values per client for large models (small ones take more), and up to 3 × K. Losses use the run's
    precision, since bfloat16 cannot resolve their difference.

    Raises BadInput for aggregators that mix whole models or return per-client results.

    Source: Qin et al. (2024) and its released code. Differs: directions are numbered, so the pool has no duplicates;
    and each client sends the mean of its own steps for the history.
    """

    label = "Seeded zeroth-order steps (FedKSeed)"
    updates_buffers = False
    when = "with a large pretrained model, when communication is costly and gradients do not fit in memory"
    rebuilds = True

    directions: int = Field(4096, ge=1, le=1_000_000, description="number K of shared random directions")
    steps: int = Field(200, ge=1, le=100_000, description="local steps per round, regardless of client size")
    lr: float = Field(1e-3, gt=0, le=100, description="learning rate, constant over the rounds")
    epsilon: float = Field(5e-4, gt=0, le=1, description="perturbation size of the finite difference")
    batch: int | None = Field(16, ge=1, le=1_000_000, description="batch size; if empty, all of the client's samples")
    skip: float | None = Field(None, gt=0,
                               description="skip a step if its two losses differ by more than this; never if empty")
    adaptive: bool = Field(False, description="sample directions with large past derivatives more often (FedKSeed-Pro)")

    def gives(self, world):
        K, history = self.directions, [Block("size", self.directions), Block("visited", self.directions, Kind.BITS)]
        return UpdateLayout((Block("update", K), *(history if self.adaptive else ())))

    def steps_of(self, sizes, largest):
        return torch.where(sizes > 0, self.steps, 0)

    def init(self, world):
        zero = torch.zeros(self.directions, dtype=world.dtype, device=world.device)
        if not self.adaptive:
            return PartState(shared={"total": zero})
        return PartState(shared={"total": zero, "chances": zero + 1 / self.directions, "server sizes": zero,
                              "server visits": zero})

    def pool(self, world) -> Pool:
        return Pool(world.seed, self.directions, world)

    def train(self, world, start, cohort, mine, keys, tamper, stop):
        total = self.steps_of(cohort.sizes, world.shards.largest)
        order = total.argsort(descending=True, stable=True)   # clients without rows stand last, and rest
        who, back = order.to(world.device), order.argsort().to(world.device)
        keys, chance = keys.cpu()[order], mine.shared.get("chances")
        chance = None if chance is None else chance.cpu() if chance.dim() == 1 else chance.cpu()[order]
        numbers = draw_directions(seeds.fold(keys, WALK), self.steps, self.directions, chance).to(world.device)
        overwrite = is_large(world) and bool((total > 0).all())
        walk = SeededWalk(self, world, start if overwrite else start[who].contiguous(), overwrite)
        batch = min(self.batch or world.shards.largest, max(world.shards.largest, 1))
        pieces = batches(world.shards, cohort.ids[order], keys, batch, total[order], world.dtype, POLL)
        steps = (step for piece in pieces for step in zip(*piece, strict=True))
        for t, (rows, share, alive, a) in enumerate(track(steps, "training", self.steps)):
            if stop():
                raise Interrupted
            x, y = world.shards.gather(rows[:a])
            x, y = tamper(x, y, who[:a]) if tamper else (x, y)
            walk.step(numbers[:a, t], x, y, share[:a], alive[:a])
        extras = {"update": walk.H}
        if self.adaptive:
            extras |= {"size": walk.size / walk.visits.clamp(min=1), "visited": (walk.visits > 0).to(world.dtype)}
        return TrainResult(walk.w if overwrite else walk.w[back], (walk.loss / walk.taken.clamp(min=1))[back],
                       {name: rows[back] for name, rows in extras.items()})

    def settle(self, world, value, memory, share):
        return value | {"update": world.sent.take(self.pool(world).combine(-self.lr * value["update"].cpu().double()))}

    def fold(self, world, value, memory, share):
        memory = replace(memory, shared=memory.shared | {"total": memory.shared["total"] + value["update"]})
        if not self.adaptive:
            return memory
        return updated_history(memory, value["size"], value["visited"], share * len(world.eligible))

    def views(self, plan, state, cohort):
        """Plot the accumulated coefficients A [K] and how the directions are used."""
        known = state.memory["local"].shared
        total, chance = known["total"], known.get("chances")
        some, shares = total[:SHOWN].tolist(), {"used so far": float((total != 0).cpu().double().mean())}
        if chance is not None:
            shares["least likely to most likely"] = float(chance.min() / chance.max())
        return {
            "sums of slopes": View(
                "lines", "Accumulated coefficients",
                "Summed directional derivatives along some of the shared directions. The initial model and all "
                f"{len(total):,} coefficients determine the current model.",
                tuple(f"direction {k}" for k in range(len(some))), tuple(some)),
            "directions used": View(
                "lines", "Fraction of directions used", "Fraction of the shared directions that any client has used"
                + (", and the ratio of the smallest to the largest sampling probability (at least 1/e)."
                   if "least likely to most likely" in shares else "."), tuple(shares), tuple(shares.values()))}

    def misfits(self, e):
        if e.aggregate.of_models or e.aggregate.returns_rows:
            yield Problem(f"aggregate = {e.aggregate._title} mixes whole models or returns per-client results, but "
                          f"local = {self._title} sends coefficients of directions",
                          "set aggregate to 'mean' or 'trimmed_mean'", "aggregate")

    def remarks(self, plan):
        e, K = plan.experiment, self.directions
        if has_random_start(e.net):
            yield Problem(f"net = {e.net._title} starts from random weights, from which zeroth-order training "
                          "converges very slowly", "use a pretrained model, or wrap it in net = 'warm_start'")
        came = plan.participation.rate * len(plan.world.eligible)
        along = came * (1 - (1 - 1 / K) ** self.steps)
        if not e.aggregate.folds and along < came / 2:
            yield Problem(f"of {came:.3g} clients per round, only {along:.2g} use any given direction, so most values "
                          f"that aggregate = {e.aggregate._title} compares are 0",
                          "reduce local.directions or increase local.steps")

    def phrase(self):
        return (
            f"{self.steps:,} zeroth-order steps on "
            + (f"batches of {self.batch:,}" if self.batch else "full batches")
            + f", each along one of {self.directions:,} shared random directions, with a perturbation of "
              f"{self.epsilon:g} and a learning rate of {self.lr:g}; the summed derivatives per direction were sent "
              "(FedKSeed"
            + ("-Pro, with directions sampled by their past derivatives" if self.adaptive else "")
            + ", Qin et al., 2024)"
            + (f"; steps whose losses differed by more than {self.skip:g} were skipped" if self.skip else "")
        )
