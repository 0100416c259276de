from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ...core.messages import for_sampled
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, RunState
from ...core.world import World
from ...parts.distribute.base import GlobalStart
from .text_prompt import TextPrompt, prompted, turn


@part
class PromptSoFar(GlobalStart):
    """Send clients only the current prompt; they already have the language model.

    Clients start from the model [P], viewed as [C, P] without a copy. Each token of the current candidate, and an end
    marker, costs ceil(log2 (V + 1)) bits. All candidates are sent in the round that selects one.

    Raises BadInput without `TextPrompt`. Source: none; this is the shortest fixed-length code.
    """

    label = "Current prompt"
    when = "with net = TextPrompt"
    certain = False

    def price(self, world: World) -> int:
        """Return the mean communication cost per round, assuming that every vote has a winner."""
        spec = prompted(world).spec
        each = max((world.rounds - (spec.candidates > 1)) // spec.candidates, 1)
        written = sum(_bytes(world, min(n, spec.length) + 1) for n in range(each)) * spec.candidates
        chosen = _bytes(world, spec.candidates * (min(each, spec.length) + 1)) * (spec.candidates > 1)
        return round((written + chosen) / world.rounds)

    def downloads(self, plan: Any, state: RunState, cohort: Cohort) -> int:
        tokens, now = plan.world.layout.views(state.model)["tokens"], turn(plan.world, cohort.round)
        sent = tokens if now is None else tokens[now:now + 1]
        return for_sampled(cohort, _bytes(plan.world, int(sent.count_nonzero()) + len(sent)))

    def misfits(self, e: Any) -> Iterator[str]:
        if not isinstance(e.net, TextPrompt):
            yield Problem(f"distribute = PromptSoFar sends a prompt, but net = {e.net._title} is not one",
                          "set distribute to 'broadcast'", "net")

    def example(self) -> dict[str, Any]:
        return TextPrompt().example()

    def phrase(self) -> str:
        return "clients received the current prompt"


def _bytes(world: World, tokens: int) -> int:
    return -(-tokens * prompted(world).writer.tokens.bit_length() // 8)
