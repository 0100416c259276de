from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from torch import Tensor

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Kind, PartState, RunState
from ...core.world import World
from ...parts.server.base import Server
from .text_prompt import TextPrompt, prompted, turn
from .token_vote import TokenVote


@part
class AppendToken(Server):
    """Append the token with the most votes to the prompt.

    Maps vote counts [V] to the model [P] with one more token; ties go to the first. Nothing is appended if there is no
    winner or the prompt is full. With several candidate prompts, the last round selects one, or keeps the first if
    there is no winner.

    Raises BadInput without `TokenVote`. Source: Hong et al. (2024a).
    """

    when = "with local = TokenVote"
    takes = frozenset({Kind.COUNTS})

    def step(self, world: World, state: RunState, value: dict[str, Tensor],
             memory: PartState) -> tuple[Tensor, PartState]:
        model, now = state.model.clone(), turn(world, state.round)
        held, spec = world.layout.views(model), prompted(world).spec
        most, winner = value["votes"][:spec.candidates if now is None else None].max(0)
        if most > 0 and now is None:
            held["chosen"][0] = winner
        elif most > 0 and (end := int(held["tokens"][now].count_nonzero())) < spec.length:
            held["tokens"][now, end] = winner + 1
        return model, memory

    def misfits(self, e: Any) -> Iterator[str]:
        if not isinstance(e.local, TokenVote):
            yield Problem(f"server = AppendToken counts votes for tokens, but local = {e.local._title} sends none",
                          "set local to 'token_vote' and net to 'text_prompt'", "local")

    def example(self) -> dict[str, Any]:
        return TextPrompt().example()

    def phrase(self) -> str:
        return "appended the winning token to the prompt"
