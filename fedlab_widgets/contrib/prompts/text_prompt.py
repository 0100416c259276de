from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.notes import Note
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, RunState, View
from ...core.world import World
from ...parts.net.base import Net
from ...parts.net.special_modules import TextReader
from ...parts.task.texts import from_texts
from ...readers.text.byte_texts import as_texts
from .frozen_models import frozen_model
from .label_scores import FrozenModel, Tokens, question


class Prompted(TextReader):
    """Texts [B, bytes] -> log-chances of labels [B, K], by a frozen model that reads a prompt first. The weights are
    candidates for it, `tokens` [candidates, length] counted from 1, with 0 for none, and which of them is `chosen`."""

    labels: tuple[str, ...]

    def __init__(self, spec: TextPrompt):
        super().__init__()
        self.spec = spec   # and not the models, which every copy of this module would copy
        self.tokens = nn.Parameter(torch.zeros(spec.candidates, spec.length))
        self.chosen = nn.Parameter(torch.zeros(1))

    @property
    def writer(self) -> FrozenModel:
        return frozen_model("net.writer", self.spec.writer)

    @property
    def reader(self) -> FrozenModel:
        return frozen_model("net.reader", self.spec.reader) if self.spec.reader else self.writer

    def written(self, tokens: Tensor) -> list[Tokens]:
        """The writer's tokens of each candidate [candidates, length]."""
        held = tokens.detach().round().long().clamp(max=self.writer.tokens)
        return [tuple(token - 1 for token in row if token > 0) for row in held.tolist()]

    def prompt(self, tokens: Tensor, chosen: Tensor) -> str:
        return self.writer.decode(self.written(tokens)[int(chosen.detach().round()) % len(tokens)])

    def answers(self, model: FrozenModel, asked: Sequence[tuple[str, str]]) -> Tensor:
        """Log-chances [asked, K] for pairs of a prompt and a text; equal ones are read once."""
        texts = [question(prompt, text) for prompt, text in asked]
        place = {text: i for i, text in enumerate(sorted({*texts}))}
        return model.answers([*place], self.labels, self.spec.copying)[[place[text] for text in texts]]

    def forward(self, x: Tensor) -> Tensor:
        return _Read.apply(self, self.tokens, self.chosen, x)

    def export(self, folder: Path) -> dict[str, Any]:
        from .export import write_prompt  # which imports this

        return write_prompt(self, folder)


class _Read(torch.autograd.Function):
    """Texts are no tensors, so vmap is told how to batch them: else clients could not vote side by side."""

    @staticmethod
    def forward(net: Prompted, tokens: Tensor, chosen: Tensor, x: Tensor) -> Tensor:
        prompt = net.prompt(tokens, chosen)
        return net.answers(net.reader, [(prompt, text) for text in as_texts(x)]).to(x)

    @staticmethod
    def setup_context(ctx: Any, inputs: Any, output: Tensor) -> None:
        ctx.mark_non_differentiable(output)

    @staticmethod
    def vmap(info: Any, in_dims: Any, net: Prompted, *tensors: Tensor) -> tuple[Tensor, int]:
        each = ([t] * info.batch_size if dim is None else t.unbind(dim)
                for t, dim in zip(tensors, in_dims[1:], strict=True))
        return torch.stack([_Read.forward(net, *some) for some in zip(*each, strict=True)]), 0


def prompted(world: World) -> Prompted:
    """The net of a world whose model is a prompt."""
    assert isinstance(world.net, Prompted)   # `misfits` sees to it
    return world.net


def turn(world: World, round: int) -> int | None:
    """The candidate that is written in a round; None for the last round, in which one of several is chosen."""
    candidates = prompted(world).spec.candidates
    if candidates == 1:
        return 0
    return (round - 1) * candidates // (world.rounds - 1) if round < world.rounds else None


@part
class TextPrompt(Net):
    """A discrete prompt: a few lines of text that a frozen language model reads before every input.

    Maps texts [B, bytes] to the log-probabilities [B, K] that the reader model continues the prompt and the text with
    ": label". The weights are the prompt's tokens. Language models run on the CPU, and inputs that exceed their context
    are truncated at the start. Records `prompt_bytes`, the prompt's length in UTF-8.

    Raises BadInput for samples that are not text, for labels that a model cannot distinguish, and as `HuggingFace`
    does. Source: Hong et al. (2024a); the copy mechanism is an addition.
    """

    from_setting = ()
    needs_classes = True
    makes = ("prompt", "vote")
    needs_rows = True   # for the names of labels

    writer: str = Field("", max_length=1000,
                        description="folder of the transformers model that clients vote with; empty means the Austen "
                                    "transformer")
    reader: str = Field("", max_length=1000,
                        description="folder of the model that reads the prompt; empty means the writer")
    length: int = Field(200, ge=1, le=5000, description="maximum number of tokens in a prompt")
    candidates: int = Field(1, ge=1, le=40,
                            description="number of prompts that are written in turn; a final vote selects one")
    copying: float | None = Field(None, ge=0, le=1,
                                  description="strength of a cache that helps small models copy from their context; "
                                              "empty means 0.8 for the Austen transformer, otherwise 0")

    def build(self, inputs: torch.Size, outputs: int) -> Prompted:
        return Prompted(self)

    def warm(self, module: Any, data: Data) -> None:
        raw, module.labels = 256 * data.x[:1000], data.labels
        if raw.dim() != 2 or bool(((raw != raw.round()) | (raw < 0) | (raw > 255)).any()):
            raise BadInput("net = TextPrompt needs text, but the samples are not text; choose task=notes or create a "
                           "task with fl.from_texts, and use a partition that does not transform samples")
        for field, model in (("writer", module.writer), ("reader", module.reader)):
            words = model.endings(data.labels)
            for i, label in enumerate(data.labels):
                if sum(word[:len(words[i])] == words[i] for word in words) > 1:
                    raise BadInput(f"net.{field} = {getattr(self, field)!r} cannot distinguish the label {label!r} "
                                   "from another; use labels that are different words, or another model")
        if self.candidates > module.writer.tokens:
            raise BadInput(f"net.candidates = {self.candidates} exceeds the vocabulary that a vote can encode; use 1 "
                           f"to {module.writer.tokens}")

    def figures(self, plan: Any, state: RunState) -> dict[str, float]:
        prompt = prompted(plan.world).prompt(**plan.world.layout.views(state.model))
        return {"prompt_bytes": float(len(prompt.encode()))}

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        net, held, now = prompted(plan.world), plan.world.layout.views(state.model), turn(plan.world, state.round)
        text = net.prompt(**held) if now is None else net.writer.decode(net.written(held["tokens"])[now])
        about = ("one vote per token; this text is all that is learned" if self.candidates == 1 else
                 f"the selected one of {self.candidates} candidates" if now is None else
                 f"candidate {now + 1} of {self.candidates}")
        return {"prompt": View("text", "The prompt", about, values=(("", text),))}

    def misfits(self, e: Any) -> Iterator[str]:
        from .token_vote import TokenVote  # which imports this

        if not isinstance(e.local, TokenVote):
            yield Problem(f"net = TextPrompt has no gradient, but local = {e.local._title} does not vote for tokens",
                          "set local to 'token_vote' and server to 'append_token', or net to 'mlp'", "local")
        if self.candidates > 1 and e.rounds <= self.candidates:
            yield Problem(f"rounds = {e.rounds} is too few to write net.candidates = {self.candidates} prompts and "
                          "select one", f"use at least {self.candidates + 1}", "rounds net.candidates")

    def remarks(self, plan: Any) -> Iterator[str]:
        if not self.writer and self.copying != 0:
            yield Note("the Austen transformer is too small for in-context learning, so a cache helps it copy from its "
                       "context (net.copying): the gain in accuracy comes from that")
        if plan.world.rounds > (room := self.candidates * self.length + (self.candidates > 1)):
            yield Problem(f"net.length = {self.length} has room for {room:,} votes",
                          "raise it, or later votes are lost")

    def depends_on_rounds(self) -> str:
        return "the planned rounds are divided among its candidate prompts"

    def example(self) -> dict[str, Any]:
        return {"task": from_texts(["so good", "so poor"] * 110, ["yes", "no"] * 110, name="contract texts"),
                "net": TextPrompt(length=8), "local": {"part": "token_vote", "examples": 1}, "server": "append_token"}

    def phrase(self) -> str:
        writer = self.writer or "the pretrained Austen transformer"
        helped = bool(self.copying) or self.copying is None and not self.writer
        return (f"a prompt of at most {self.length:,} tokens, written with {writer} and read by "
                f"{self.reader or 'the same model'}" + ", with a cache that copies from the context" * helped)
