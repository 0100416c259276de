"""Consensus pruning: a party drops the prefixes that its predecessor and a sample of its own users both find rare.

Source: after TAPS in Zhang et al. (2025), from its abstract and summaries; our thresholds.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import torch

from ...core.round_state import RoundContext
from ...core.types import Cohort

HANDED_OVER = "rare prefixes"


def prune(part: Any, cohort: Cohort, ctx: RoundContext) -> Cohort:
    """Visit the parties from the largest down. Each gets a mask [E] of its candidates and the validation group's size.

    The chain is sequential, so it runs before local training, which computes the same reports again from the same keys.
    Validation users are left out there: every user still reports once.
    """
    if part.common(cohort.round) or not len(cohort):
        return cohort
    plan, world, inputs = ctx.plan, ctx.world, {}
    levels = world.net.get_parameter("bits").shape[-1] // part.step
    rare = torch.empty(0, dtype=torch.int64, device=world.device)
    sent = torch.zeros_like(cohort.ids)
    order = cohort.sizes.argsort(descending=True, stable=True).tolist()
    for i in order:
        party = cohort[i:i + 1]
        found = part.next_candidates(world, plan.start_models(ctx.run_state, party.ids),
                                     ctx.state.memory.of(party.ids), cohort.round)
        asked, proposed, tamper = found.prefix >= 0, torch.isin(found.prefix, rare), plan.tamper(party)
        validators = int(part.validation * int(party.sizes) / levels) if proposed.any() else 0
        if validators:
            estimate, variance, _ = part.answers(world, party, found, tamper, proposed, end=validators)
            remaining = asked & ~(proposed & (estimate <= part.tau * variance.sqrt()))
            if remaining.sum() >= part.k:
                asked = remaining
        inputs[int(party.ids)] = asked[0], validators
        if i != order[-1]:
            estimate = part.answers(world, party, found, tamper, asked, begin=validators)[0]
            rare = found.prefix[(found.prefix >= 0) & (estimate <= 0)]   # this includes what the party pruned
            sent[i] = len(rare) * -(-part.due(cohort.round) // 8)
    ctx.transfers.record(HANDED_OVER, sent)
    return replace(cohort, inputs=inputs)
