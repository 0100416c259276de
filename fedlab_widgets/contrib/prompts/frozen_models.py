"""Language models that nobody trains: texts to tokens and back, and the chances of the next token. On the CPU."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from itertools import groupby

import torch
from torch import Tensor

from ...core.activity import track
from ...core.errors import BadInput
from ...parts.net.austen_transformer import CONTEXT, AustenTransformer
from ...parts.net.hugging_face import HuggingFace, longest_row
from ...parts.task.benchmarks.austen import CHARACTERS, encoded
from ...parts.task.benchmarks.austen_text import OPENING
from ...readers.text.tokenizer import folder_of, token_ids
from .label_scores import FrozenModel, Tokens

BATCH_TOKENS = 512   # per forward pass of a transformers model


class Shipped(FrozenModel):
    """The Austen transformer. It reads 32 characters, too few to learn from examples as large models do."""

    tokens, copying = len(CHARACTERS), 0.8

    def __init__(self) -> None:
        # In float64, so that who else is in a batch changes no vote.
        self.net = net = AustenTransformer().build(torch.Size([CONTEXT]), self.tokens).double().requires_grad_(False)
        self.read = lru_cache(256)(lambda windows: net(torch.tensor(windows)))
        self.opening = self.encode(OPENING)[-CONTEXT - 1:-1]

    def encode(self, text: str) -> Tokens:
        return tuple(encoded(text).tolist())

    def decode(self, tokens: Sequence[int]) -> str:
        return "".join(CHARACTERS[token] for token in tokens)

    def scores(self, texts: Sequence[Tokens]) -> Tensor:
        windows: dict[Tokens, int] = {}
        which = [windows.setdefault((self.opening + text)[-CONTEXT:], len(windows)) for text in texts]
        return self.read(tuple(windows))[which]


class OnDisk(FrozenModel):
    """A causal model of transformers. Texts of equal length share a batch, so that none needs padding."""

    copying = 0.0

    def __init__(self, path: str):
        net = HuggingFace(path=path).build(torch.Size([1]), 0).requires_grad_(False)
        if net.kind != "causal" or net.untrained:
            why = f"lacks {net.untrained[0]}" if net.kind == "causal" else "is not a causal language model"
            raise BadInput(f"net.path = {path!r} contains a model that {why}; use a complete causal model, such as "
                           "GPT-2")
        self.net, self.tokenizer, self.tokens = net, net.tokenizer, net.vocabulary
        self.longest = 2048 if (longest := longest_row(net.model, net.kind)) == torch.inf else int(longest)

    def encode(self, text: str) -> Tokens:
        return tuple(token_ids(self.tokenizer, text))

    def decode(self, tokens: Sequence[int]) -> str:
        return self.tokenizer.decode(list(tokens))

    def scores(self, texts: Sequence[Tokens]) -> Tensor:
        texts = [text[-self.longest:] for text in texts]
        found: dict[Tokens, Tensor] = {}
        for length, group in groupby(sorted({*texts}, key=lambda text: (len(text), text)), len):
            equal, step = list(group), max(1, BATCH_TOKENS // length)
            for batch in track([equal[at:at + step] for at in range(0, len(equal), step)], "generating"):
                found.update(zip(batch, self.net.next_token(torch.tensor(batch)).clone(), strict=True))
        return torch.stack([found[text] for text in texts])


def frozen_model(field: str, path: str) -> FrozenModel:
    """The model at a path; the shipped one for "". Raises BadInput, in the name of the field."""
    files = folder_of(field, path).iterdir() if path else ()
    try:
        return _loaded(path, max((file.lstat().st_mtime_ns for file in files), default=0))
    except BadInput as error:
        raise BadInput(str(error).replace("net.path", field)) from None


@lru_cache(maxsize=2)
def _loaded(path: str, _changed: int) -> FrozenModel:
    with torch.random.fork_rng(devices=[]):
        return OnDisk(path) if path else Shipped()
