"""Characters drawn one after another from what a model takes to be likely."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

import torch

from ....core.random import seeds
from ....core.threads import one_thread
from ....readers.text.tokenizer import token_ids
from .austen import CHARACTERS, encoded

# A net knows windows that are full: a prompt stands after these words, as often as it takes.
OPENING = ("It is a truth universally acknowledged, that a single man in possession of a good fortune, must be in want "
           "of a wife.\n")


@torch.no_grad()
def written(net: Callable[[torch.Tensor], torch.Tensor], context: int, like: torch.Tensor, prompt: str, length: int,
            temperature: float, seed: int = 0, tokenizer: Any = None) -> str:
    """The same by a function from rows [B, context], of the type and in the place of `like`, to outputs [B, K]; with a
    tokenizer of transformers, its tokens in place of characters."""
    text = OPENING * math.ceil(context / len(OPENING.split())) + prompt
    read = (encoded(text).tolist() if tokenizer is None else token_ids(tokenizer, text))[-context:]
    never = [0] if tokenizer is None else tokenizer.all_special_ids   # rare characters; marks that are no text
    draws = seeds.uniforms(seeds.keys(seed, "text", 0, 0), length, torch.float64).tolist()
    with one_thread():   # two are five times as slow with so little to do
        for draw in draws:
            scores = net(torch.tensor([read[-context:]], dtype=like.dtype, device=like.device))[0].cpu().double()
            scores[never] = -torch.inf
            if temperature:
                chances = ((scores - scores.max()) / temperature).softmax(0).cumsum(0)
                read.append(min(int((chances <= draw).sum()), len(scores) - 1))
            else:
                read.append(int(scores.argmax()))
    if tokenizer is None:
        return prompt + "".join(CHARACTERS[place] for place in read[context:])
    return prompt + tokenizer.decode(read)[len(tokenizer.decode(read[:context])):]   # alone, a token may lose its space
