"""The exchange before training: clients answer the fairness parts, and the server replies."""

from __future__ import annotations

from dataclasses import replace

import torch
from torch import Tensor

from ...core.accounting.budget import Timing
from ...core.events import Warned
from ...core.round_state import Question, Round
from ...core.types import Cohort, PartState, ServerReply, payload_bytes
from ...core.world import World
from ...parts.fairness.base import PARTIAL, VARIANT, Fairness, message_kinds
from ...parts.fairness.releases import Release, release_for
from ...parts.private_release import all_clients, released, reply_to_total

STORED = "server statistic"   # the state that holds the answers of a statistic which is released once


def initial_state(world: World) -> PartState:
    """The state of all fairness parts before the first round."""
    memory = PartState()
    for i, part in enumerate(world.fairness):
        own = part.init(world)
        if (release := release_for(part, world)) and release.demand.timing is Timing.FIRST:
            rows = len(world.eligible) if release.per_client else 1
            own |= PartState(shared={STORED: torch.zeros(rows, part.asks(world), dtype=world.dtype)})
        memory |= own.prefixed(str(i))
    return memory


def query_fairness(round: Round) -> None:
    """Clients answer all fairness parts; the replies tell each client something and change its weight.

    Each part finds its `ServerReply` and the answers in its scratch space. Attackers do not alter these messages.
    """
    plan, world, cohort = round.plan, round.plan.world, round.cohort
    asking = {str(i): f for i, f in enumerate(plan.experiment.fairness) if f.asks(world)}
    if not asking or round.on_clients is None:
        return
    exact = _exact_answers(round, {i: f for i, f in asking.items() if not release_for(f, world)})
    told, factor = [], torch.ones_like(cohort.weights)
    for i, part in asking.items():
        release = release_for(part, world)
        answers = _released_answers(round, i, release) if release else exact.get(i)
        if answers is None:
            continue
        reply = _reply(round, i, part, answers)
        if reply.warning and not (round.remote and part.stays):   # such a part gets only zeros from a real site
            round.warnings.append(Warned(cohort.round, reply.warning, mark=PARTIAL))
        if release and release.unit and (variant := part.private_variant(release.unit)):
            round.warnings.append(Warned(cohort.round, variant, mark=VARIANT, note=getattr(variant, "subject", "")))
        told.append(reply.told.expand(len(cohort), -1).to(world.device, world.dtype))
        factor = factor * reply.factor
        round.update("fairness", reply.memory.prefixed(i))
        round.scratch.setdefault(("fairness", f"{i}."), {}).update(answers=answers, reply=reply)
        if not part.stays:
            round.transfers.record(message_kinds(part)[1], payload_bytes(part.tells(world), world.dtype), cohort.ids)
    if len(cohort):
        round.cohort = replace(cohort, weights=cohort.weights * factor, told=torch.cat(told, dim=1))


def _exact_answers(round: Round, parts: dict[str, Fairness]) -> dict[str, Tensor]:
    world, cohort = round.plan.world, round.cohort
    if not parts or not len(cohort):
        return {}
    if round.remote:
        joined = torch.cat([round.remote.answers(round, part, cohort.ids) for part in parts.values()], dim=1)
    else:
        joined = round.ask(_answer_exactly)
    for part in parts.values():
        if not part.stays:
            round.transfers.record(message_kinds(part)[0], payload_bytes(part.asks(world), world.dtype), cohort.ids)
    return dict(zip(parts, joined.split([part.asks(world) for part in parts.values()], dim=1), strict=True))


def _answer_exactly(world: World, start: Tensor, ids: Tensor) -> Tensor:
    return torch.cat([part.answer(world, start, ids) for part in world.fairness
                      if part.asks(world) and not release_for(part, world)], dim=1)


def _released_answers(round: Round, i: str, release: Release) -> Tensor | None:
    """None for an empty round, unless the guarantee needs it to look like any other."""
    plan, cohort, name = round.plan, round.cohort, f"{i}.{STORED}"
    if release.demand.timing is Timing.FIRST and cohort.round == 1:
        everyone = all_clients(plan, round.state)
        answers = _released(round, release, everyone)
        round.update("fairness", PartState(shared={name: answers.cpu()}))
    if not len(cohort) and release.unit != "client":
        return None
    if release.demand.timing is Timing.EACH:
        return _released(round, release, cohort)
    stored = round.state.memory["fairness"].shared[name].cpu()
    if release.per_client:
        stored = stored[torch.searchsorted(torch.tensor(plan.world.eligible), cohort.ids)]
    return stored.to(plan.world.device, copy=True)


def _released(round: Round, release: Release, cohort: Cohort) -> Tensor:
    def ask(question: Question) -> Tensor:
        if round.remote:
            return round.remote.answers(round, release.part, cohort.ids)
        return replace(round, cohort=cohort).ask(question)

    return released(release, round.plan, cohort, ask, round.transfers)


def _reply(round: Round, i: str, part: Fairness, answers: Tensor) -> ServerReply:
    plan, cohort, memory = round.plan, round.cohort, round.state.memory["fairness"].under(i)
    with plan.seeded("reply", cohort.round, int(i), part):
        if (release := release_for(part, plan.world)) and not release.per_client:
            return reply_to_total(release, plan.world, answers, memory.shared)
        shares = round.weights / round.weights.sum().clamp(min=1e-300)
        return part.reply(plan.world, answers, shares, memory.of(cohort.ids))
