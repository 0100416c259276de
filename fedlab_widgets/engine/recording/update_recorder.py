"""Records the geometry of a round's updates from a bounded sample of clients, and a sketch of all coordinates.

The record stays on the run's device until the round has ended, and is then copied to the CPU once.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from typing import TYPE_CHECKING, Any

import numpy as np
import torch
from torch import Tensor

from ...core.federation import MAX_CLIENTS
from ...core.geometry import EXACT, SKETCH, Geometry, is_recorded, packed
from ...core.round_state import Round, RoundContext
from ...core.types import Kind
from .effective_weights import SPARE, TOLERANCE, effective_weights, middle_counts, sum_weights

if TYPE_CHECKING:
    from ..client_side import ClientResults
    from ..plan import Plan
    from ..server_side import Aggregated

CLIENTS = 64         # whose updates are recorded, at most
SKETCHED = 12        # of these, whose endpoints the path of the model shows
BUCKETS = 8191       # of the sketch of a larger update; a prime, so that a column of a matrix spreads over all
FOLDS = 64           # times as many coordinates are sketched at a time
SAMPLED = 2048       # coordinates, about, that are also read as they are: a sketch of a median tells no weights
KEPT = 8             # coordinates that a median must keep of the average update, to tell who has less than half
LARGEST = 1e30       # beyond which a value counts as infinite, so that no square overflows
MODERATE = 1e12      # norms between its inverse and it have inner products that float32 can hold


def records(plan: Plan, round: int) -> bool:
    """Whether a round is recorded. Ranks, counts and predictions are no directions in the space of the weights."""
    e, update = plan.experiment, plan.meant.blocks[0]
    return (e.evaluate.record_updates and is_recorded(round) and not plan.architectures and update.kind is Kind.VALUES
            and 0 < update.width == plan.world.sent.width and not e.local.sends_answers)


def keep_unmasked(updates: Tensor, ctx: RoundContext) -> Tensor:
    """A stage on the clients, for runs whose server receives only the sum."""
    if records(ctx.plan, ctx.round) and ctx.plan.space == ctx.plan.meant:
        update = updates[:, :ctx.world.sent.width]
        ctx.scratch["unmasked"] = torch.cat([_read(update), update.norm(dim=1, keepdim=True)], dim=1)
    return updates


class UpdateRecorder:
    """Collects a sample of the updates of one round as they pass, in cohort order."""

    def __init__(self, round: Round) -> None:
        world, e = round.plan.world, round.plan.experiment
        self._round, self._width, self._before = round, world.sent.width, round.state.model
        self._malicious = round.plan.lying(round.cohort.ids).numpy()
        self._places = _chosen(self._malicious)
        self._shares = round.weights.numpy() / max(float(round.weights.sum()), 1e-300)
        self._clips = e.privatise is not None and e.privatise.central and not e.encode.sums
        honest = self._shares * ~self._malicious
        means = np.stack([honest / max(honest.sum(), 1e-300), self._shares])
        self._coefficients = torch.from_numpy(means).to(world.dtype).to(world.device)
        self._rows = torch.from_numpy(self._places).to(world.device)
        self._means: Tensor | None = None   # of the honest updates and of all, over the whole cohort
        self._sample: Tensor   # the chosen updates, then room for what `geometry` adds
        self._norms: list[Tensor] = []
        self._unclipped: list[Tensor] = []
        self._stepped: Tensor | None = None
        self._count = 0
        # An aggregator that holds all updates may reject some, which takes a digest of each to tell.
        self._digests_all = CLIENTS < len(round.cohort) <= MAX_CLIENTS and not (
            e.aggregate.folds or e.aggregate.returns_rows)
        self._digests: list[Tensor] = []
        self._buckets = 5 * len(round.cohort) // 4 + 4 * SPARE | 1
        self.verdicts: dict[str, np.ndarray] = {}   # for `exchange_record`; set by `geometry`

    def add(self, decoded: Tensor, contributed: Tensor) -> None:
        """Record the next updates [b, D], given before and after the stages at `Point.CONTRIBUTION`."""
        updates = (contributed if self._clips else decoded)[:, :self._width]
        if self._clips:
            self._unclipped.append(decoded[:, :self._width].norm(dim=1))
        self._add(_read(updates), updates.norm(dim=1) if self._width > EXACT else None)

    def unmasked(self, chunks: Iterable[ClientResults]) -> Iterator[ClientResults]:
        """Pass the clients' results on, without the samples that `keep_unmasked` has added."""
        for result in chunks:
            if result.unmasked is not None:
                sample = result.unmasked.to(self._rows.device)
                self._add(sample[:, :-1], sample[:, -1].clone())
            yield result if result.unmasked is None else replace(result, unmasked=None)

    def _add(self, values: Tensor, norms: Tensor | None) -> None:
        """Take in what was read of the next clients' updates, and their norms unless they were read whole."""
        if self._means is None:
            self._sample = values.new_empty(len(self._places) + 6, values.shape[1])
        first, last = self._places.searchsorted([self._count, self._count + len(values)]).tolist()
        chosen = self._rows[first:last] - self._count if self._count else self._rows[:last]   # saves a GPU a launch
        torch.index_select(values.detach(), 0, chosen, out=self._sample[first:last])
        if self._digests_all:
            self._digests.append(self._digest(values))
        span = slice(self._count, self._count + len(values))
        if self._malicious[span].any():   # their NaN must not reach the honest mean
            values = values.nan_to_num(0.0, 0.0, 0.0)
        part = self._coefficients[:, span].to(values.dtype) @ values
        self._means = part if self._means is None else self._means.add_(part)
        self._norms += [] if norms is None else [norms]
        self._count = span.stop

    def _digest(self, values: Tensor) -> Tensor:
        """Of what was read of updates [b, R], the sums in a few more buckets than clients, then single coordinates."""
        padded = torch.nn.functional.pad(values, (0, -values.shape[1] % self._buckets))
        single = values[:, BUCKETS:] if self._width > EXACT else values
        step = single.shape[1] * len(self._malicious) // (2 * CLIENTS * SAMPLED) | 1
        return torch.cat([padded.unflatten(1, (-1, self._buckets)).sum(1), single[:, ::step]], dim=1)

    def stepped(self, model: Tensor) -> None:
        """Note the model that the server optimiser made, which a method's stages may still change."""
        self._stepped = _read(self._round.plan.world.sent.take(model)).clone()

    def geometry(self, result: Aggregated | None) -> dict[str, Any] | None:
        """The fields of the round's `Geometry`, once the model has been updated; None without updates or a result."""
        if result is None or self._means is None or self._stepped is None or self._count != len(self._malicious):
            return None
        round, n, read = self._round, len(self._places), len(self._stepped)
        e, ids = round.plan.experiment, round.cohort.ids.numpy()[self._places]
        before, after = map(round.plan.world.sent.take, (self._before, round.state.model))
        end, step = _read(after), _read(after - before)   # a difference of two sketches would lose a small step
        noisy = e.privatise is not None and (e.privatise.central or e.encode.sums)
        update = _read(result.blocks["update"][:self._width])
        results = [update, _read(result.combined.value[:self._width]) if noisy else update]
        if not (noisy or e.encode.sums):   # a method that sets the model itself has replaced the aggregate
            results[0] = torch.where((end != self._stepped).any(), step, results[0])
        honest, mean_of_all = self._means
        torch.stack([row.detach() for row in (honest, *results, mean_of_all, end - step, step)], out=self._sample[n:])
        digests = [*self._digests, self._digest(results[0][None])] if self._digests else []
        lengths = self._norms or [self._sample[:n].norm(dim=1)]
        vectors, norms, unclipped, digested = _on_host(self._sample, [lengths, self._unclipped, digests])
        norms = norms[self._places] if self._norms else norms
        finite = norms < LARGEST
        vectors[:n][~finite], norms[~finite] = 0, math.nan
        if not (largest := float(np.abs(vectors[n:]).max())) < LARGEST:
            return None
        malicious = self._malicious[self._places]
        # float64 would double the cost of a large cohort. Fitted weights and the attackers' small offset need it.
        if n == self._count or malicious.any() or not 1 / MODERATE < norms.min() <= max(*norms, largest) < MODERATE:
            vectors = vectors.astype(float)
        vectors, sampled = np.hsplit(vectors, [BUCKETS if self._width > EXACT else read])
        updates, noise, (_, aggregate, _, mean, model, moved) = vectors[:n], vectors[n + 2], vectors[n:].astype(float)

        factor = self._multiple_of_mean(mean, aggregate, noisy or e.encode.sums)
        weights = None if factor is None else factor * self._shares[self._places]
        if weights is None and n == self._count and finite.all():
            weights = effective_weights(updates, aggregate)
            if weights is None and sampled[n + 1].any():
                weights = effective_weights(sampled[:n], sampled[n + 1])
        if result.combined.rows is None and aggregate.any():   # otherwise no update has one weight that can be told
            if factor is not None:
                self._judge(self._shares, round.cohort.sizes.numpy() > 0)
            elif weights is not None:
                error = _norm(np.einsum("c,cd->d", weights, updates) - aggregate)
                self._judge(weights, norms > 0, whole=error <= 10 * TOLERANCE * _norm(aggregate))
            elif digests and np.abs(digested).max() < LARGEST:
                self._judge_digests(digested.reshape(self._count + 1, -1))
        if noisy and factor is not None:
            noise -= factor * mean   # it was the aggregator's result
        table, variance = _projected(vectors[:n + 3], malicious)
        table[:n, 2] = norms
        rows = [[*map(_rounded, row)] for row in table.tolist()]
        sketches = _sketch([model, moved, *updates[:SKETCHED]])
        unit = float(np.abs(sketches[1:]).max()) or 1.0
        return vars(Geometry(
            participants=self._count, ids=ids.tolist(), updates=rows[:n], malicious=ids[malicious].tolist(),
            weights=None if weights is None else [_rounded(weight) or 0.0 for weight in weights.tolist()],
            reduced=ids[self._reduced(weights, self._places)].tolist(), mean=rows[n], aggregate=rows[n + 1],
            variance=_rounded(variance) or 0.0, coordinates=[self._width] * 2, start=packed(sketches[0], "<f4"),
            steps=packed(sketches[1:] / unit, "<f2"), step_scale=unit, clip=self._clip(),
            unclipped=[*map(_rounded, unclipped[self._places].tolist())] if self._clips else None,
            noise=rows[n + 2] if noisy else None, masked=e.encode.sums))

    def _multiple_of_mean(self, mean: np.ndarray, aggregate: np.ndarray, must_be: bool) -> float | None:
        """The factor between the mean of all updates and the aggregate, or None if that is no multiple of the mean.

        Central noise and secure aggregation require a mean, so it `must_be` one although noise or rounding hide that.
        """
        if must_be:
            plan, came = self._round.plan, float(self._round.weights.sum())
            return came / max(plan.experiment.aggregate.stands_for(came, plan.expected), 1e-300)
        factor = float((aggregate * mean).sum() / max((mean * mean).sum(), 1e-300))
        return factor if _norm(aggregate - factor * mean) <= TOLERANCE * _norm(aggregate) else None

    def _judge_digests(self, digests: np.ndarray) -> None:
        """Set the verdicts from the digests of all updates and, last, of the aggregate."""
        sums, single = np.hsplit(digests, [self._buckets])
        if (counts := middle_counts(single[:-1], single[-1])) is not None:
            if counts.mean() >= KEPT:
                self._judge(counts, np.asarray(single[:-1].any(1)), whole=False)
        elif (weights := sum_weights(sums[:-1], sums[-1])) is not None:
            self._judge(weights, np.asarray(sums[:-1].any(1)))

    def _judge(self, weights: np.ndarray, nonzero: np.ndarray, whole: bool = True) -> None:
        """Set the verdicts from all weights [C]. An update of zeros has any weight, and gets none.

        Unless the weights apply to `whole` updates, a zero only says that none of the sampled coordinates was kept.
        """
        rejected, reduced = (weights == 0) & nonzero, self._reduced(weights, slice(None)) & nonzero
        if whole or not rejected.any():
            self.verdicts["rejected"], reduced = rejected, reduced & ~rejected
        if reduced.any():
            self.verdicts["reduced"] = reduced

    def _reduced(self, weights: np.ndarray | None, places: np.ndarray | slice) -> np.ndarray:
        """Which updates have less than half of their usual share. A smaller step for all reduces nobody's share."""
        if weights is None:
            return np.zeros(len(self._places), bool)
        usual = self._round.plan.experiment.aggregate.weigh(self._round.cohort.sizes).numpy()[places]
        return (weights * usual.sum() < 0.5 * usual * weights.sum()) | (weights == 0)

    def _clip(self) -> float | None:
        mechanism = self._round.plan.experiment.privatise
        clip = None if mechanism is None else self._round.metrics.get("clip", dict(mechanism).get("clip"))
        return float(clip) if isinstance(clip, (int, float)) else None


def _on_host(matrix: Tensor, groups: list[list[Tensor]]) -> list[np.ndarray]:
    """The matrix, and each group joined into a float64 vector. A GPU is waited for only once."""
    moved = [] if matrix.is_cpu else [matrix]
    flat = torch.cat([piece.detach().flatten() for group in (moved, *groups) for piece in group]).cpu()
    first, *rest = flat.split([sum(map(torch.numel, group)) for group in (moved, *groups)])
    return [(first.view(matrix.shape) if moved else matrix).numpy(), *(values.double().numpy() for values in rest)]


def _chosen(malicious: np.ndarray) -> np.ndarray:
    """The places of the recorded clients: evenly spaced among the honest ones and among the attackers."""
    if len(malicious) <= CLIENTS:
        return np.arange(len(malicious))
    attackers = min(math.ceil(CLIENTS * malicious.mean()), CLIENTS - int(not malicious.all()))
    kinds = (np.flatnonzero(malicious), attackers), (np.flatnonzero(~malicious), CLIENTS - attackers)
    return np.sort(np.concatenate([places[np.arange(count) * len(places) // max(count, 1)] for places, count in kinds]))


def _read(vectors: Tensor) -> Tensor:
    """Short vectors [..., D] as they are. Of longer ones a count sketch [..., BUCKETS], followed by some coordinates.

    Each coordinate is added to a bucket with a random sign, which keeps inner products however sparse the vectors are.
    """
    if (width := vectors.shape[-1]) <= EXACT:
        return vectors
    inner, outer = _bucket_signs(width, vectors.dtype, vectors.device)
    total = vectors.new_zeros(*vectors.shape[:-1], BUCKETS)
    for piece, signs in zip(vectors.split(len(inner), -1), outer, strict=True):
        signed, whole = piece * inner[:piece.shape[-1]], piece.shape[-1] // BUCKETS * BUCKETS
        folded = signed[..., :whole].unflatten(-1, (whole // BUCKETS, BUCKETS)).sum(-2)
        folded[..., :piece.shape[-1] - whole] += signed[..., whole:]
        total.addcmul_(folded, signs)
    return torch.cat([total, vectors[..., ::width // SAMPLED | 1]], -1)


@lru_cache(4)
def _bucket_signs(width: int, dtype: torch.dtype, device: torch.device) -> tuple[Tensor, Tensor]:
    """A coordinate's sign is that of its place in a piece times that of its piece and bucket, which saves memory."""
    size = min(width, FOLDS * BUCKETS)
    signs = torch.from_numpy(_signs(size + math.ceil(width / size) * BUCKETS, 2)).to(dtype).to(device)
    return signs[:size], signs[size:].view(-1, BUCKETS)


def _projected(vectors: np.ndarray, malicious: np.ndarray) -> tuple[np.ndarray, float]:
    """[x, y, norm, cosine] of the updates and of the honest mean, aggregate and noise, and the variance shown.

    The plane is that of a PCA about the global model. Updates enter with unit length, so that a large one does not
    decide it. The offset of the attackers from the honest mean enters as much as half of the updates together.
    """
    # In torch, which is limited to one thread during a run. NumPy's threads would keep the other cores busy waiting.
    n, whole = len(malicious), torch.from_numpy(vectors)
    gram, rounding = (whole @ whole.T).double(), max(1e-9, 10 * n * torch.finfo(whole.dtype).eps)
    norms = gram.diagonal().sqrt()
    mixes = torch.eye(n + 2, n + 3, dtype=gram.dtype, device=gram.device)
    mixes[-1] = 0
    if malicious.any():
        mixes[-1, :n + 1] = torch.from_numpy(np.append(malicious / malicious.sum(), -1))
    mixes /= ((mixes @ gram) * mixes).sum(1, keepdim=True).clip(min=1e-200).sqrt()
    mixes[-1] *= math.sqrt(n / 2)
    values, axes = torch.linalg.eigh(mixes @ gram @ mixes.T)
    values, axes = values[-2:].flip(0), axes[:, -2:].flip(1)
    points = gram @ (mixes.T @ (axes * (values > rounding) / values.clip(min=1e-9).sqrt()))
    lengths = norms * norms[n]
    cosines = gram[n] / torch.where(lengths > 0, lengths, math.nan)
    variance = float(points[:n].square().sum()) / max(float(norms[:n].square().sum()), 1e-300)
    return torch.column_stack([points, norms, cosines]).numpy(), variance


@lru_cache(4)
def _signs(width: int, seed: int = 1) -> np.ndarray:
    return 2.0 * np.random.RandomState(seed).randint(2, size=width) - 1


def _sketch(vectors: list[np.ndarray]) -> np.ndarray:
    """A count sketch [n, SKETCH] of n vectors: the same linear map in every round, which keeps lengths roughly."""
    width = len(vectors[0])
    signed = np.zeros((len(vectors), width + -width % SKETCH))
    for vector, row in zip(vectors, signed, strict=True):
        np.multiply(vector, _signs(width), out=row[:width])
    return signed.reshape(len(vectors), -1, SKETCH).sum(1)


def _norm(vector: np.ndarray) -> float:
    return math.sqrt((vector * vector).sum())


def _rounded(value: float) -> float | None:
    return float(f"{value:.4g}") if math.isfinite(value) else None
