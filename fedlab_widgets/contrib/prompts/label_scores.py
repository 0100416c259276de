"""How a frozen language model scores labels after a prompt and a text.

`run.save_model` copies this file beside the model, so it imports nothing of FedLab Widgets.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

Tokens = tuple[int, ...]
AT_ONCE = 256   # texts


class FrozenModel(ABC):
    """`tokens` is the size of the vocabulary, `copying` how much help with copying it gets unless somebody says."""

    tokens: int
    copying: float

    @abstractmethod
    def encode(self, text: str) -> Tokens: ...

    @abstractmethod
    def decode(self, tokens: Sequence[int]) -> str: ...

    @abstractmethod
    def scores(self, texts: Sequence[Tokens]) -> Tensor:
        """Outputs [texts, V] for the token after each text."""

    def chances(self, texts: Sequence[Tokens], copying: float | None) -> Tensor:
        """Chances [texts, V] of the next token. Where the last n tokens of a text stood in it before, what followed
        them then gets a share of 1 - (1 - copying)^n: a cache, as in Kuhn and De Mori (1990)."""
        copying = self.copying if copying is None else copying
        chances = self.scores(texts).double().softmax(1)
        for row, text in zip(chances.numpy(), texts, strict=True) if copying else ():
            n, followed = repeated(text)
            row *= (1 - copying)**n
            for token, times in followed.items():
                row[token] += (1 - (1 - copying)**n) * times / followed.total()
        return chances

    def answers(self, texts: Sequence[str], labels: Sequence[str], copying: float | None) -> Tensor:
        """Log-chances [texts, labels] of going on with ": label" and a line break, if nothing else may be written."""
        words, begun = self.endings(labels), [self.encode(text) for text in texts]
        found = torch.zeros(len(texts), len(labels), dtype=torch.float64)
        for stem in sorted({word[:n] for word in words for n in range(len(word))}):
            after = {i: word[len(stem)] for i, word in enumerate(words) if word[:len(stem)] == stem and word != stem}
            ways = sorted({*after.values()})
            for at in range(0, len(texts), AT_ONCE) if len(ways) > 1 else ():
                p = self.chances([text + stem for text in begun[at:at + AT_ONCE]], copying).clamp(min=1e-30)
                found[at:at + AT_ONCE, [*after]] += (p[:, [*after.values()]] / p[:, ways].sum(1, keepdim=True)).log()
        return found

    def endings(self, labels: Sequence[str]) -> list[Tokens]:
        return [self.encode(f": {label}\n") for label in labels]


def repeated(text: Tokens) -> tuple[int, Counter[int]]:
    """The length of the longest end of a text that stood in it before, and what followed it there.

    >>> repeated((1, 2, 3, 9, 2, 4, 1, 2))
    (2, Counter({3: 1}))
    """
    n, places = 0, [*range(1, len(text))]
    while longer := [at for at in places if at > n and text[at - n - 1] == text[-n - 1]]:
        n, places = n + 1, longer
    return n, Counter(text[at] for at in places if n)


def question(prompt: str, text: str) -> str:
    """What the model reads before it answers with a label."""
    return "\n" + f"{prompt.strip()}\n{text}".lstrip("\n")


class SavedCharacterModel(FrozenModel):
    """The exported character model. The first of `characters` stands for all that are not listed."""

    def __init__(self, folder: Path, about: dict[str, Any]):
        with (folder / "model.pt2").open("rb") as file:   # on Windows, torch opens only ASCII paths
            self.net = torch.export.load(file).module()
        self.characters, self.opening = about["characters"], tuple(about["opening"])

    def encode(self, text: str) -> Tokens:
        return tuple(max(self.characters.find(character), 0) for character in text)

    def decode(self, tokens: Sequence[int]) -> str:
        return "".join(self.characters[token] for token in tokens)

    def scores(self, texts: Sequence[Tokens]) -> Tensor:
        return self.net(torch.tensor([(self.opening + text)[-len(self.opening):] for text in texts]))


class SavedTransformer(FrozenModel):
    """The exported causal model of the transformers library."""

    def __init__(self, folder: Path, about: dict[str, Any]):
        from transformers import AutoModelForCausalLM, AutoTokenizer

        self.net = AutoModelForCausalLM.from_pretrained(folder / "reader", attn_implementation="eager")
        self.tokenizer: Any = AutoTokenizer.from_pretrained(folder / "reader")
        self.longest = about["longest"]

    def encode(self, text: str) -> Tokens:
        return tuple(self.tokenizer(text, add_special_tokens=False, verbose=False)["input_ids"])

    def decode(self, tokens: Sequence[int]) -> str:
        return self.tokenizer.decode(list(tokens))

    def scores(self, texts: Sequence[Tokens]) -> Tensor:
        each = (self.net(input_ids=torch.tensor([text[-self.longest:]])).logits for text in texts)
        return torch.stack([logits[0, -1, :len(self.tokenizer)] for logits in each])


@torch.no_grad()
def saved_scores(texts: Sequence[str], labels: Sequence[str], folder: Path, about: dict[str, Any]) -> Tensor:
    """Log-probabilities [texts, labels] from an exported prompt; `about` is the entry "prompt" of model.json."""
    model = SavedCharacterModel(folder, about) if "characters" in about else SavedTransformer(folder, about)
    return model.answers([question(about["text"], " ".join(text.split())) for text in texts], labels, about["copying"])
