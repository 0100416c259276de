from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field, field_validator
from torch import Tensor

from ...core.messages import Message
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Block, Cohort, Interrupted, Kind, PartState, Stop, Tamper, TrainResult, UpdateLayout
from ...core.world import World
from ...parts.distribute.broadcast import Broadcast
from ...parts.local.base import Local
from ...parts.local.batches import batches
from ...readers.text.byte_texts import as_texts
from ..heavy_hitters.prefixes import as_bits, numbers
from .frozen_models import FrozenModel, Tokens
from .prompt_so_far import PromptSoFar
from .text_prompt import TextPrompt, prompted, turn


def finished(writer: FrozenModel, prompt: Tokens) -> tuple[str, Tokens]:
    """The whole lines of a prompt, and the tokens of the line that is begun."""
    end = next((n for n in range(len(prompt), 0, -1) if "\n" in writer.decode(prompt[n - 1:n])), 0)
    return writer.decode(prompt[:end]), prompt[end:]


@part
class TokenVote(Local):
    """Show the language model a few of a client's samples and vote for the next token of the prompt.

    The weights [C, P] are not trained. A client evaluates the prompt's complete lines on some of its samples, and shows
    the writer model those that were misclassified (or all, if none were) as lines "text: label". The writer's next
    token for the current line is the client's `vote`, of ceil(log2 V) bits. With several candidate prompts, clients
    vote in the last round for the one with the lowest loss. The server expands each vote to one-hot counts [V]; clients
    without samples do not vote.

    Raises BadInput without `TextPrompt` and `AppendToken`, and for asynchronous schedules. Source: Hong et al. (2024a),
    where voters are subsets of one owner's data.
    """

    label = "Token vote (DP-OPT)"
    when = "to write a prompt, with net = TextPrompt"
    kind = Kind.BITS

    examples: int = Field(5, ge=1, le=100, description="number of samples that a client uses per vote")
    temperature: float = Field(0.7, ge=0, le=10,
                               description="sampling temperature: 1 uses the writer's probabilities, 0 is greedy")
    template: str = Field("{examples}", max_length=2000, repr=False,
                          description="the writer's input: {examples} is replaced by the client's samples, {prompt} by "
                                      "the prompt so far")

    @field_validator("template")
    @classmethod
    def _shows_examples(cls, template: str) -> str:
        if "{examples}" not in template:
            raise ValueError("shows the writer no samples; include {examples} in it")
        return template

    def messages(self, e: Any) -> Iterator[Message]:
        yield Message("update", content="a vote for the next token")

    def gives(self, world: World) -> UpdateLayout:
        bits = (prompted(world).writer.tokens - 1).bit_length()
        return UpdateLayout((Block("update", 0, Kind.BITS), Block("vote", bits, Kind.BITS)))

    def meant(self, world: World) -> UpdateLayout:
        return UpdateLayout((Block("update", 0, Kind.COUNTS),
                      Block("votes", prompted(world).writer.tokens, Kind.COUNTS, weighted=True)))

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        return (sizes > 0).long()

    def train(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor, tamper: Tamper | None,
              stop: Stop) -> TrainResult:
        if stop():
            raise Interrupted
        net, now, keys = prompted(world), turn(world, cohort.round), keys.cpu()
        writer, tokens = net.writer, world.layout.views(start.cpu())["tokens"]
        step = next(batches(world.shards, cohort.ids, keys, self.examples, torch.ones_like(keys), torch.float64, 1))
        x, y = world.shards.gather(step.rows[0])
        x, y = (x, y) if tamper is None else tamper(x, y, torch.arange(len(x), device=world.device))
        texts, y, share = as_texts(x.flatten(0, 1)), y.cpu(), step.share[0].cpu()

        def tried(prompts: list[str]) -> tuple[Tensor, Tensor]:
            """Each client's loss [C] with its prompt, and which of its rows [C, B] are answered wrongly."""
            said = net.answers(writer, [(prompts[i // self.examples], text) for i, text in enumerate(texts)])
            said = said.view(*y.shape, -1)
            return (world.task.loss(said, y) * share).sum(1), (said.argmax(2) != y) & (share > 0)

        if now is None:
            loss, vote = torch.stack([tried([*map(writer.decode, net.written(candidate))])[0].float()
                                      for candidate in tokens.unbind(1)]).min(0)
        else:
            prompts = net.written(tokens[:, now])
            known = {prompt: finished(writer, prompt) for prompt in {*prompts}}
            loss, wrong = tried([known[prompt][0] for prompt in prompts])
            shown = torch.where(wrong.any(1, keepdim=True), wrong, share > 0).flatten().tolist()
            lines = [f"{text}: {net.labels[label]}\n" * on
                     for text, label, on in zip(texts, y.flatten().tolist(), shown, strict=True)]
            read = [self._read(writer, "".join(lines[i * self.examples:(i + 1) * self.examples]), *known[prompt])
                    for i, prompt in enumerate(prompts)]
            vote = self._drawn(writer.chances(read, net.spec.copying), seeds.fold(keys, -1))
        bits = as_bits(vote.to(world.device), self.gives(world).width, start)
        return TrainResult(start, loss.to(start), {"update": start[:, :0], "vote": bits})

    def _read(self, writer: FrozenModel, examples: str, lines: str, begun: Tokens) -> Tokens:
        text = examples.join(piece.replace("{prompt}", lines) for piece in self.template.split("{examples}"))
        return writer.encode("\n" + text) + begun

    def _drawn(self, chances: Tensor, keys: Tensor) -> Tensor:
        """A token [C] by chances [C, V]."""
        if not self.temperature:
            return chances.argmax(1)
        ends = ((chances / chances.amax(1, keepdim=True)).log() / self.temperature).softmax(1).cumsum(1)
        return (ends[:, :-1] <= seeds.uniforms(keys, 1, torch.float64)).sum(1)

    def replay(self, world: World, rows: Tensor, cohort: Cohort, memory: PartState) -> Tensor:
        named = numbers(rows)[:, None] == torch.arange(self.meant(world).width, device=rows.device)
        return named * (cohort.sizes[:, None] > 0).to(rows)

    def settle(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> dict[str, Tensor]:
        return {"update": value["votes"].new_zeros(world.sent.width), "votes": value["votes"]}

    def misfits(self, e: Any) -> Iterator[str]:
        from .append_token import AppendToken  # which imports this

        if not isinstance(e.net, TextPrompt) or not isinstance(e.server, AppendToken):
            yield Problem(f"local = TokenVote votes for the tokens of a prompt, but net = {e.net._title} with server = "
                          f"{e.server._title} writes none", "set net to 'text_prompt' and server to 'append_token'",
                          "net server")
        if not e.schedule.in_step:
            yield Problem(f"schedule = {e.schedule._title} delivers votes after their token has been written",
                          "set schedule to 'Synchronous'", "schedule")
        if e.own_models or not isinstance(e.distribute, (PromptSoFar, Broadcast)):
            yield Problem("local = TokenVote writes one global prompt, which clients must receive unchanged",
                          "set distribute to 'prompt_so_far', and remove personalise", "distribute")

    def example(self) -> dict[str, Any]:
        return TextPrompt().example()

    def phrase(self) -> str:
        return (f"a vote for the prompt's next token, sampled at temperature {self.temperature:g} given up to "
                f"{self.examples} of their samples (DP-OPT, Hong et al., 2024a)")
