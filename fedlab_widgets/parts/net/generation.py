"""Sampling text from a causal `transformers` model, through whatever is built around it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import torch
from torch import Tensor, nn

from ...core.activity import track
from ...core.errors import BadInput
from ...core.layout import shallow_copy
from ...core.random import seeds
from ...core.types import View
from ...readers.text.chat import Messages, messages_of, rendered
from ...readers.text.tokenizer import token_ids
from .hugging_face import longest_row
from .language_model import Decoding, language_model

SAMPLE_TOKENS = 32


def decodes(net: nn.Module) -> bool:
    """Whether a net is a causal model of transformers that was trained on its whole vocabulary."""
    return (model := language_model(net)) is not None and model.kind == "causal" and not model.other


def sample_view(plan: Any, state: Any, prompt: str, sample: Callable[[Tensor], str]) -> dict[str, View]:
    """The view `writing`: the `sample` of the global weights [P], and at the first evaluation of the initial ones."""
    world, samples = plan.world, [(f"after round {state.round}", sample(state.model))]
    if state.round <= plan.experiment.evaluate.every:
        samples.insert(0, ("before training", sample(world.layout.flatten(world.net, world.dtype, world.device))))
    what = "responses to" if getattr(language_model(world.net), "chats", False) else "continuations of"
    return {"writing": View("text", "Generated text", f"{what} “{prompt.strip()}” with the same random draws, so only "
                            "the model differs", values=tuple(samples))}


def default_sample(plan: Any, state: Any) -> dict[str, View]:
    """That view at the first and last evaluation of a language task, unless `fl.Writing` provides it."""
    e, model = plan.experiment, language_model(plan.world.net)
    if (model is None or not model.every_position or e.evaluate.every < state.round < e.rounds
            or any(reading.name == "writing" for reading in e.evaluate.readings)):
        return {}
    prompt = "What can you help me with?" if model.chats else "The"   # fixed, so that no client's text enters the log
    return sample_view(plan, state, prompt, lambda w: generated(plan.world.module(w), prompt, SAMPLE_TOKENS, 0.7))


def generated(net: nn.Module, prompt: str | Messages, length: int, temperature: float, seed: int = 0) -> str:
    """The prompt and its continuation, or the response alone if the model chats or the prompt is a conversation."""
    model = language_model(net)
    assert model is not None
    tokenizer, chats = model.tokenizer, model.chats or not isinstance(prompt, str)
    if chats:
        ids = token_ids(tokenizer, rendered(tokenizer, messages_of(prompt, "prompt"), ask=True))
    else:
        ids = tokenizer(prompt, verbose=False)["input_ids"]
        ids = ids[:-1] if ids[1:] and ids[-1] == tokenizer.eos_token_id and tokenizer.eos_token not in prompt else ids
    ids = ids or [token for token in (tokenizer.bos_token_id, tokenizer.eos_token_id) if token is not None][:1]
    if not ids:
        raise BadInput(f"prompt = {prompt!r} has no tokens, and the tokenizer has none to begin a text; give a prompt")
    written = continuation(net, ids, length, temperature, seed)
    return written.strip() if chats else f"{prompt}{written}"


@torch.no_grad()
def continuation(net: nn.Module, prompt: list[int], length: int, temperature: float = 0.0, seed: int = 0) -> str:
    """The text of at most `length` tokens that follow the token IDs `prompt`; greedy at temperature 0."""
    net, ids = shallow_copy(net).eval(), list(prompt)
    model = language_model(net)
    assert model is not None
    given, ends, device = len(ids), _end_tokens(model), next(net.parameters()).device
    window = longest_row(model.model, model.kind) - _virtual_tokens(model.model)
    model.decoding = decoding = Decoding()
    draws = seeds.uniforms(seeds.keys(seed, "text", 0, 0), length, torch.float64).tolist()
    for draw in track(draws, "generating", length):
        if len(ids) > window:   # positions shift, so nothing can be reused
            decoding.cache = None
        new = ids[-1:] if decoding.cache is not None else ids[-int(min(window, len(ids))):]
        scores = net(torch.tensor([new], device=device))[0].cpu().double()
        if temperature:
            chances = ((scores - scores.max()) / temperature).softmax(0).cumsum(0)
            token = min(int((chances <= draw).sum()), len(scores) - 1)
        else:
            token = int(scores.argmax())
        if token in ends:
            break
        ids.append(token)
    return text_after(model.tokenizer, ids, given)


def text_after(tokenizer: Any, ids: list[int], given: int) -> str:
    """The text of all but the first `given` tokens. Decoded alone, the first of them could lose its space."""
    whole, start = (tokenizer.decode(some, skip_special_tokens=True) for some in (ids, ids[:given]))
    return whole[len(start):]


def _end_tokens(model: Any) -> set[int | None]:
    ends = getattr(getattr(model.model, "generation_config", None), "eos_token_id", None)
    return {model.tokenizer.eos_token_id, *(ends if isinstance(ends, list) else [ends])}


def _virtual_tokens(model: Any) -> int:
    return getattr(getattr(model, "active_peft_config", None), "num_virtual_tokens", None) or 0
