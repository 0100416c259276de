"""Simulated clients with several architectures. Those of one architecture form a group with a round of its own."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, cast

import torch
from torch import Tensor

from ...core.events import Warned
from ...core.messages import SELECTION
from ...core.net_kinds import named_for
from ...core.round_state import Round
from ...core.stages import Point
from ...core.types import AggregationResult
from ..client_side import ClientResults, train_chunk
from ..execution.retries import irreversible
from ..server_side import Aggregated, commit, server_seed
from .simulation import Simulation

if TYPE_CHECKING:
    from ..architectures.plans import Architecture, MixedPlan


class MixedSimulation(Simulation):
    """All groups aggregate, then all update their models, and then all commit."""

    _groups: list[Round]

    @contextmanager
    def training(self, round: Round) -> Iterator[Iterable[Round]]:
        architectures = cast("MixedPlan", self.plan).each(round.state)
        self._groups = [architecture.round_in(round) for architecture, _ in architectures]
        with self._executor.shrinking(len(round.cohort)):  # no guard: each group trains with a plan of its own
            yield map(_consulted, self._groups)

    def train(self, group: Round) -> Iterator[ClientResults]:
        assert group.on_clients is not None
        return group.on_clients(train_chunk, group.state, group.cohort)

    @contextmanager
    def updating(self, round: Round) -> Iterator[Iterable[Round]]:
        groups = self._groups
        # A method's server hook may read the other groups' models, as they were before this step.
        peers = [replace(group, scratch=dict(group.scratch)) for group in groups]
        for group in groups:
            if group.aggregated is not None:
                group.scratch["peers", ""] = {"rounds": peers}

        with server_seed(round):  # a block of their own, so that the rest of the round draws as if there were no steps
            yield groups

        for group in groups:
            with irreversible():
                commit(group)
        _merge(round, groups)


def _consulted(group: Round) -> Round:
    """The group after its stages at `Point.COHORT`, which belong to its own plan and not to the whole run's."""
    group.run(Point.COHORT, group.cohort)
    return group


def _kind(group: Round) -> int:
    return cast("Architecture", group.plan).kind


def _merge(round: Round, groups: list[Round]) -> None:
    """Make the round of the whole cohort describe the committed rounds of its groups."""
    ids = torch.cat([group.cohort.ids for group in groups])
    round.cohort = round.cohort.narrowed(ids)
    round.answered = any(group.answered for group in groups)
    round.transfers.record(SELECTION, round.cohort.overhead)
    for group in groups:
        round.metrics |= {named_for(name, _kind(group)): value for name, value in group.metrics.items()}
        _merge_warnings(round, group)
        _merge_transfers(round, group)

    states = {_kind(group): group.state for group in groups}
    round.state = cast("MixedPlan", round.plan).joined(round.state, states)
    round.results = _with_ordered_losses([result for group in groups for result in group.results], ids)
    updates = [group.aggregated.blocks["update"] for group in groups if group.aggregated is not None]
    if updates:
        update = torch.cat([round.state.model[:0], *updates])
        round.aggregated = Aggregated(AggregationResult(update), {"update": update})


def _merge_warnings(round: Round, group: Round) -> None:
    round.warnings += [warning for warning in group.warnings if warning not in round.warnings]
    participants = len(group.cohort)
    if participants and (text := round.plan.experiment.aggregate.warning(participants)):
        round.warnings.append(Warned(group.cohort.round, f"model {_kind(group)}: {text}"))


def _merge_transfers(round: Round, group: Round) -> None:
    log = round.transfers
    log.messages = {**log.messages, **group.transfers.messages}
    members = torch.isin(round.cohort.ids, group.cohort.ids)
    for kind, size in (*group.transfers.sizes("up"), *group.transfers.sizes("down")):
        if isinstance(size, Tensor):
            size = size.new_zeros(len(members)).masked_scatter(members, size)
        log.record(kind, size)


def _with_ordered_losses(results: list[ClientResults], ids: Tensor) -> list[ClientResults]:
    """The results of the clients `ids`, with their losses in cohort order."""
    if not results:
        return []
    losses = torch.cat([result.loss for result in results])[ids.argsort()]
    chunks = losses.split([len(result.loss) for result in results])
    return [replace(result, loss=loss) for result, loss in zip(results, chunks, strict=True)]
