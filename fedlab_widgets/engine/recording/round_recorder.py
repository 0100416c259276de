"""Observes the steps of a round, and describes them in its events."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core import large_tensors
from ...core.events import Event, RoundEnded, Shown, Warned
from ...core.federation import MAX_CLIENTS
from ...core.machine import free
from ...core.round_state import Round
from ...core.stages import Upload
from ...core.types import View
from ...parts.partition.changing import begins_phase
from ..completed import Uploads
from ..metrics.answers import answered
from .federation_record import exchange_record, federation_record
from .update_recorder import UpdateRecorder, records

if TYPE_CHECKING:
    from ..client_side import ClientResults


class RoundRecorder:
    """Records one attempt at a round. The steps call its methods in the order in which they are defined.

    Args:
        keeps_uploads: Whether to keep the clients' updates, for the user's callbacks.

    Attributes:
        uploads: With `keeps_uploads`, the cohort and its updates, once the model has been updated.
    """

    def __init__(self, keeps_uploads: bool = False) -> None:
        self.uploads: Uploads | None = None
        self._keeps_uploads = keeps_uploads
        self._copies_updates = False
        self._start = time.perf_counter()
        self._clock_before = 0.0
        self._sampler: UpdateRecorder | None = None
        self._geometry: dict[str, Any] | None = None
        self._updates: Tensor | None = None

    def begin(self, round: Round) -> None:
        """Start on a round whose cohort is final."""
        self._clock_before = round.state.time
        self._copies_updates = self._keeps_uploads and _can_keep_updates(round)
        if records(round.plan, round.cohort.round):
            self._sampler = UpdateRecorder(round)

    def results(self, results: Iterable[ClientResults]) -> Iterable[ClientResults]:
        """Pass the clients' results on, without what they added only for the record."""
        return results if self._sampler is None else self._sampler.unmasked(results)

    def decoded(self, round: Round, uploads: Iterator[Upload]) -> Iterator[Upload]:
        """Pass the decoded uploads on, and keep a copy if that was requested and is possible."""
        if not self._copies_updates:
            yield from uploads
            return
        chunks = []
        for upload in uploads:
            chunks.append(upload.updates.clone())
            yield upload
        self._updates = _parameter_updates(round, chunks)

    def contributed(self, decoded: Tensor, contribution: Tensor) -> None:
        """Note a block of updates [b, D], before and after the stages at `Point.CONTRIBUTION`."""
        if self._sampler is not None:
            self._sampler.add(decoded, contribution)

    def stepped(self, weights: Tensor) -> None:
        """Note the weights [P] that the server optimiser made, which a method's stages may still change."""
        if self._sampler is not None:
            self._sampler.stepped(weights)

    def updated(self, round: Round) -> None:
        """Note the new global model."""
        if self._sampler is not None:
            self._geometry = self._sampler.geometry(round.aggregated)
        if self._keeps_uploads:
            self.uploads = Uploads(round.cohort, self._updates)

    def events(self, round: Round) -> list[Event]:
        """The events of the committed round, with `RoundEnded` last."""
        plan = round.plan
        events = [*_warnings(round), *_views(round), *answered(plan, round.state, round.results)]
        ended = _summary(round, self._clock_before, time.perf_counter() - self._start)
        exchange = exchange_record(round, {} if self._sampler is None else self._sampler.verdicts)
        if begins_phase(plan.experiment.partition, round.cohort.round):
            exchange["federation"] = federation_record(plan)
        return [*events, replace(ended, geometry=self._geometry, exchange=exchange)]


def _can_keep_updates(round: Round) -> bool:
    """Whether the server sees each client's update of the same parameters, and has the memory to hold them all."""
    plan = round.plan
    world = plan.world
    if plan.architectures or plan.experiment.encode.sums or plan.experiment.local.sends_answers:
        return False
    if plan.meant.blocks[0].width != world.sent.width:
        return False
    size = len(round.cohort) * plan.meant.width * world.dtype.itemsize
    return 3 * size < free(world.device)


def _parameter_updates(round: Round, chunks: list[Tensor]) -> Tensor:
    """The cohort's updates of the parameters [C, D], from the chunks as they were transmitted."""
    world = round.plan.world
    if not chunks:
        return round.state.model.new_zeros(0, world.sent.width)
    updates = round.plan.experiment.local.replay(world, torch.cat(chunks), round.cohort, round.state.memory["local"])
    return updates[:, : world.sent.width]


def _warnings(round: Round) -> Iterator[Warned]:
    experiment = round.plan.experiment
    cohort = round.cohort
    yield from round.warnings
    if round.aggregated is not None:
        if text := experiment.aggregate.warning(len(cohort)):
            yield Warned(cohort.round, text)
    elif not (len(cohort) or experiment.schedule.idles or round.answered):
        yield Warned(cohort.round, "no client participated in this round: the model is unchanged")


def _views(round: Round) -> Iterator[Shown]:
    """The parts' plots of their state, in the rounds that are evaluated."""
    plan = round.plan
    if not plan.read_after(round.cohort.round):
        return
    views: dict[str, View] = {}
    for part in plan.diagnosed():
        views |= type(part).views(part, plan, round.state, round.cohort)  # a user's part may have a field `views`
    if views:
        yield Shown(round.cohort.round, {name: view.plain() for name, view in views.items()})


def _summary(round: Round, clock_before: float, seconds: float) -> RoundEnded:
    plan = round.plan
    cohort = round.cohort
    traffic = plan.world.traffic
    bytes_by_kind = round.transfers.by_kind()
    # Under secret DP-SGD, the training loss would tell which samples were in the batches.
    reports_training = not (plan.world.asks_for_secrecy and plan.experiment.local.protected_unit)
    ledger = plan.ledger if plan.space.width else None  # without an update, nothing gets noise
    ended = RoundEnded(
        cohort.round,
        cohort.time,
        round.state.trips,
        seconds,
        sum(bytes_by_kind["up"].values()),
        sum(bytes_by_kind["down"].values()),
        bytes_by_kind=bytes_by_kind,
        epsilon=None if ledger is None else ledger.so_far(cohort.round, plan.experiment.rounds),
        train_loss=_training_loss(round) if reports_training else None,
        update_norm=None if round.aggregated is None else large_tensors.norm(round.aggregated.blocks["update"]),
        cohort=cohort.ids.tolist() if len(cohort) <= MAX_CLIENTS else None,
        simulated=None if traffic is None else (cohort.time - clock_before) * traffic.unit,
        training=_training_metrics(round) if reports_training else None,
    )
    return ended.with_metrics(round.metrics)


def _training_loss(round: Round) -> float | None:
    """The mean loss of the clients that have samples."""
    if not round.results:
        return None
    # Averaged on the CPU: a mask would make a GPU synchronise again, and Apple's have no float64.
    losses = torch.cat([result.loss for result in round.results]).cpu()
    losses = losses[round.cohort.sizes > 0]
    return float(losses.double().mean()) if len(losses) else None


def _training_metrics(round: Round) -> dict[str, float | None] | None:
    """The metrics of training functions, each averaged over the clients that report it."""
    chunks_by_name: dict[str, list[Tensor]] = {}
    for result in round.results:
        for name, values in result.metrics.items():
            column = f"train_{name.removeprefix('train_')}"
            chunks_by_name.setdefault(column, []).append(values)
    means: dict[str, float | None] = {}
    for name, chunks in chunks_by_name.items():
        values = torch.cat(chunks).cpu().double()
        means[name] = float(values[~values.isnan()].mean())
    return means or None
