from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.accounting.accountant import Everyone, PoissonSampling
from ...core.accounting.zcdp_ledger import least_noise
from ...core.errors import BadInput
from ...core.notes import PrivacyNote
from ...core.random import noise
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, Kind, PartState, RunState, View
from ...core.world import World
from ...parts.privatise.base import Privatise
from ...parts.privatise.clipping import OUTSIDE, weak_settings
from .text_prompt import TextPrompt
from .token_vote import TokenVote
from .vote_ledger import VoteLedger

FOR_THE_BAR = 0.1   # share of delta


@part
class LimitedDomain(Privatise):
    """Private voting: release only the winner of a noisy vote, if it passes a threshold, until the budget is spent.

    Maps counts [V] to a one-hot winner, or to all zeros. The top `finalists` compete with a threshold at the next
    highest count + 1 + ln(1 / d) / e, and all get Gumbel noise of scale 1 / e, where e = vote_epsilon. Each vote is (e,
    d)-differentially private for adding or removing one client, and d is chosen so that all votes together use a tenth
    of delta. Each client has one vote, and the server is trusted with the votes.

    Raises BadInput without `TokenVote`, for samplers other than poisson and full, and for a budget that is too small
    for one vote. Source: Durfee and Rogers (2019), as used by Hong et al. (2024a).
    """

    in_menu = "no"
    label = "Private vote"
    tag = "at the server"
    takes = frozenset({Kind.COUNTS})
    covers = "what the prompt reveals about any one client and all its samples"

    epsilon: float = Field(8.0, ge=0.001, le=100,
                           description="total privacy budget: votes that would exceed it are not counted")
    vote_epsilon: float | None = Field(1.8, ge=0.001, le=20,
                                       description="epsilon of one vote; empty means the largest that lasts for all "
                                                   "rounds")
    delta: float = Field(1e-5, ge=1e-12, lt=1, description="delta of the guarantee; keep it well below 1 / clients")
    finalists: int = Field(10, ge=1, le=1000, description="number of top-voted tokens that can win")

    def init(self, world: World, expected: float, width: int) -> PartState:
        zero = torch.zeros(2, dtype=world.dtype, device=world.device)
        return PartState(shared={"votes held": zero[0].clone(), "leader and bar": zero})

    def ledger(self, sampling: Any, clients: int, rounds: int) -> Any:
        if not (isinstance(sampling, Everyone) or isinstance(sampling, PoissonSampling) and sampling.cap is None):
            raise BadInput("privatise = LimitedDomain cannot account for this schedule.sampler, where one client may "
                           "take the place of another; choose PoissonSampler without a cap, or AllClients")
        q = getattr(sampling, "q", 1.0)

        def with_noise(scale: float) -> VoteLedger:
            return VoteLedger(q, scale, FOR_THE_BAR * self.delta / max(q * rounds, 1), self.delta)

        ledger = with_noise(1 / self.vote_epsilon if self.vote_epsilon else
                            least_noise(with_noise, self.epsilon, rounds))
        if ledger.epsilon(1) > self.epsilon:
            raise BadInput(f"privatise.epsilon = {self.epsilon:g} is too small for one vote, which costs "
                           f"{ledger.epsilon(1):.3g}; raise it above that, or lower privatise.vote_epsilon")
        return ledger.within(self.epsilon, rounds)

    def bound(self, rows: Tensor, mine: PartState) -> Tensor:
        most, token = rows.max(1, keepdim=True)
        return torch.zeros_like(rows).scatter(1, token, most.clamp(0, 1))

    def contest(self, counts: Tensor, ledger: VoteLedger) -> tuple[Tensor, Tensor]:
        """Return the finalists [k] of the counts [V], and their counts followed by the threshold [k + 1]."""
        ranked, tokens = counts.double().sort(descending=True, stable=True)
        k = min(self.finalists, len(counts) - 1)
        return tokens[:k], torch.cat([ranked[:k], ranked[k:k + 1] + _margin(ledger)])

    def noise(self, total: Tensor, ledger: Any, sensitivity: float, key: Tensor,
              mine: PartState) -> tuple[Tensor, PartState]:
        tokens, counts = self.contest(total, ledger)
        gumbel = -(-noise.precise_uniforms(key.to(total.device), len(counts)).log()).log()
        won = torch.arange(len(tokens), device=total.device) == (counts + ledger.noise_multiplier * gumbel).argmax()
        held = mine.shared["votes held"] + 1
        return (torch.zeros_like(total).scatter(0, tokens, (won & (held <= ledger.votes)).to(total)),
                PartState(shared={"votes held": held, "leader and bar": counts[::len(tokens)].to(total).contiguous()}))

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        if state.round > plan.ledger.votes:
            return {}
        return {"vote": View("lines", "Votes for the leading token",
                             f"it must pass the threshold. Spent: epsilon {plan.ledger.epsilon(state.round):.2f} of "
                             f"{self.epsilon:g}", ("leader", "bar"),
                             tuple(state.memory["privatise"].shared["leader and bar"].tolist()))}

    def misfits(self, e: Any) -> Iterator[str]:
        if not isinstance(e.local, TokenVote):
            yield Problem(f"privatise = LimitedDomain releases the winner of a vote, but local = {e.local._title} does "
                          "not vote", "set local to 'token_vote', or privatise to 'CentralDP'", "local")

    def notes(self, ledger: Any, clients: int, width: int, expected: float) -> Iterator[str]:
        if expected < 2 * _margin(ledger):
            yield Problem(f"a token needs about {_margin(ledger):,.0f} votes, but a round has about {expected:,.0f}: "
                          "many votes will have no winner", "sample more clients, or raise privatise.vote_epsilon")
        yield from weak_settings(ledger, clients)
        yield PrivacyNote(f"{OUTSIDE}, nor the vote counts")

    def remarks(self, plan: Any) -> Iterator[str]:
        if (votes := plan.ledger.votes) < plan.world.rounds:
            kept = ", so the first candidate is kept" * (plan.experiment.net.candidates > 1)
            yield Problem(f"privatise.epsilon = {self.epsilon:g} is spent after round {votes:,}, and no later vote is "
                          f"counted{kept}", "use fewer rounds, or leave privatise.vote_epsilon empty to make it last",
                          "privatise.epsilon")

    def depends_on_rounds(self) -> str:
        return "its privacy budget is divided among the planned votes"

    def example(self) -> dict[str, Any]:
        return TextPrompt().example()

    def phrase(self) -> str:
        return (f"for client-level differential privacy only the winner among {self.finalists} finalists and a "
                "threshold was released, under Gumbel noise (Durfee and Rogers, 2019) and a budget of "
                f"{self.epsilon:g}")


def _margin(ledger: VoteLedger) -> float:
    """By how many votes the bar stands above the best token that is no finalist."""
    return 1 - math.log(ledger.vote_delta) * ledger.noise_multiplier
