"""Text to be learned one character at a time: Jane Austen's novels, a client a chapter."""

from __future__ import annotations

import string
from dataclasses import replace
from typing import Any, ClassVar

import numpy as np
import torch
from numpy.lib.stride_tricks import sliding_window_view
from pydantic import Field

from ....core.data.client_data import Data
from ....core.data.headline import Headline
from ....core.errors import BadInput
from ....core.spec.part import part
from ....core.spec.problem import Problem
from ....readers.shipped import read_austen
from ....readers.text.model_folder import fingerprint
from ....readers.text.token_source import TokenSource
from ....readers.text.tokenizer import OTHER, token_ids, tokenizer_of
from ..base import WINDOW
from ..language import TextTask

RARE = "\N{REPLACEMENT CHARACTER}"   # stands for digits, & * [ ] £, and whatever else somebody may write
CHARACTERS = RARE + "\n !\"'(),-.:;?_" + string.ascii_uppercase + string.ascii_lowercase
NAMES = ("rare", "line break", "space", *CHARACTERS[3:])   # of the labels, where people read them
TEST_SHARE = 0.1
_CODES = np.zeros(256, dtype=np.uint8)
_CODES[[ord(c) for c in CHARACTERS[1:]]] = np.arange(1, len(CHARACTERS))


def encoded(text: str) -> np.ndarray:
    """The characters of a text as their places [length] uint8 in CHARACTERS; 0 for those that are not there.

    >>> encoded("Emma?").tolist(), CHARACTERS[19]
    ([19, 53, 53, 41, 13], 'E')
    """
    points = np.frombuffer(text.encode("utf-32-le"), dtype=np.uint32)
    return _CODES[np.where(points < len(_CODES), points, 0)]


@part
class Austen(TextTask):
    """Next-character prediction on six novels by Jane Austen, with one client for each of the 269 chapters.

    Inputs are float32 [n, context] indices into a vocabulary of 67 characters (case-sensitive letters, line break,
    space, punctuation and one index for all rare characters). The target is the index of the next character and the
    group is the novel. Clients have names such as "Emma 12", numbered across volumes; use `partition=fl.Natural()`.

    Windows start `stride` characters apart. The last tenth of each chapter is the test set, and no test window shares a
    character with a training window. With stride <= context, windows overlap within the first nine tenths, so a
    client's validation samples share text with its training samples and validation metrics are optimistic.

    With a `tokenizer`, it is causal language modelling for `fl.HuggingFace`: windows are tokens [B, context], and the
    loss covers every position and the whole vocabulary. `common_tokens` selects the reduced objective of runs that were
    saved with it: the last position only, with one class for all but the most frequent tokens.

    Raises BadInput if a file is missing or damaged, or if the tokenizer does not cover English. Source: public-domain
    text from the R package janeaustenr; one client per chapter follows the split of Shakespeare by role in
    McMahan et al. (2017).
    """

    has_groups: ClassVar[bool] = True
    _is_corpus: ClassVar[bool] = True
    label = "Jane Austen"
    _hub_fields = ("tokenizer",)

    context: int = Field(32, ge=8, le=128,
                         description="context length: the number of characters before the one to predict")
    stride: int | None = Field(None, ge=8, le=1000,
                               description="characters between the starts of consecutive windows; empty means no "
                                           "overlap")
    tokenizer: str = Field("", max_length=1000,
                           description="hub name or folder of the model whose tokenizer is used; empty means "
                                       "characters")
    common_tokens: int | None = Field(None, ge=1, le=4095,
                                      description="with a tokenizer: score only the last position and this many "
                                                  "frequent tokens; empty means the true language modelling loss")

    def decoded(self, x: Any) -> str:
        indices = x.long().tolist()
        if self.tokenizer:
            return tokenizer_of("task.tokenizer", self.tokenizer).decode(indices, skip_special_tokens=True)
        return "".join(CHARACTERS[i] for i in indices)

    @property
    def suggested_settings(self) -> dict[str, Any]:
        # An MLP learns nothing from character indices. Few, short windows keep the transformer quick.
        return {"net": "char_transformer", "local.lr": 0.5, "task.context": 8, "task.stride": 400}

    @property
    def models_language(self) -> bool:
        return bool(self.tokenizer) and self.common_tokens is None

    def external_files(self) -> dict[str, str]:
        """Fingerprints of what is read from outside the run folder; see `file_fingerprints`."""
        return fingerprint("task.tokenizer", self.tokenizer, "tokenizer")

    def headline(self) -> Headline | None:
        if self.models_language:
            return super().headline()
        about = ("Over the most common tokens and one class for all others, so not comparable with published values."
                 if self.tokenizer else "Per character, on the test set.")
        return Headline("loss", "Perplexity (reduced vocabulary)" if self.tokenizer else "Perplexity", about,
                        higher_is_better=False, scale="exp", view="writing")

    def privacy_unit(self, load):
        return WINDOW, "a chapter has many windows, which overlap if stride <= context"

    def moot(self, e):
        return {} if self.tokenizer else {"common_tokens": None}

    def load(self):
        if not self.tokenizer:
            return self._windows(encoded)
        tokenizer = tokenizer_of("task.tokenizer", self.tokenizer)
        data = self._windows(lambda text: np.array(token_ids(tokenizer, text), dtype=np.int32))
        counts = torch.bincount(data.y, minlength=len(tokenizer))
        if tokenizer.unk_token_id is not None and (unknown := counts[tokenizer.unk_token_id] / len(data.y)) > 0.5:
            raise BadInput(f"task.tokenizer = {self.tokenizer!r} maps {100 * unknown:.0f}% of the novels to the "
                           "unknown token; choose a model that supports English")
        if self.common_tokens is None:
            return self._every_position(data)
        common = counts.argsort(descending=True, stable=True)[:min(self.common_tokens, len(counts) - 1)]
        label = torch.zeros_like(counts).index_copy(0, common, torch.arange(1, len(common) + 1))
        return replace(data, y=label[data.y], test_y=label[data.test_y],
                       labels=(OTHER, *tokenizer.convert_ids_to_tokens(common.tolist())))

    def _every_position(self, data: Data) -> Data:
        windows = torch.column_stack([torch.cat([data.x, data.test_x]).int(), torch.cat([data.y, data.test_y]).int()])
        count, length = windows.shape
        source = TokenSource(windows.flatten().numpy(), np.arange(count) * length, np.full(count, length),
                             self.tokenizer)
        group, test = torch.cat([data.group, data.test_group]).numpy(), np.arange(count) >= len(data.y)
        return source.data(test, group, np.resize(np.asarray(data.client), count), labels=(), groups=data.groups,
                           client_names=data.client_names, test_client=data.test_client)

    def _windows(self, encode) -> Data:
        held, clients, novels = {False: [], True: []}, [], read_austen()
        for novel, (title, chapters) in enumerate(novels.items()):
            for number, text in enumerate(chapters, 1):
                codes = encode(text)
                cut = len(codes) - round(TEST_SHARE * len(codes))
                for test, piece in ((False, codes[:cut]), (True, codes[cut:])):
                    if len(piece) <= self.context:   # the end of a short chapter, in long tokens
                        continue
                    windows = sliding_window_view(piece, self.context + 1)[::self.stride or self.context + 1]
                    held[test].append((windows, novel, len(clients)))
                clients.append(f"{title} {number}")
        if not held[True]:
            raise BadInput(f"task.tokenizer = {self.tokenizer!r} yields too few tokens from the novels to fill a "
                           "window; choose a model that supports English")
        (x, y, group, client), (test_x, test_y, test_group, test_client) = map(_joined, held.values())
        return Data(x, y, group, test_x, test_y, test_group, labels=NAMES, groups=tuple(novels), client=client,
                    client_names=tuple(clients), test_client=test_client)

    def remarks(self, plan):
        if self.tokenizer and self.common_tokens:
            data = plan.world.data
            yield Problem(f"accuracy and loss distinguish only the {len(data.labels) - 1:,} most frequent tokens; all "
                          f"others, {100 * float((data.test_y == 0).float().mean()):.0f}% of the test samples, share "
                          "one class. This is a reduced objective",
                          "clear task.common_tokens for the true loss and perplexity")

    def phrase(self):
        if self.models_language:
            return (f"six novels of Jane Austen, to predict every next token of {self.tokenizer} in windows of "
                    f"{self.context}; the last tenth of every chapter was the test set")
        what = (f"token of {self.tokenizer} (one of the {self.common_tokens:,} most frequent, or any other)"
                if self.tokenizer else "of 67 characters")
        return (
            f"six novels of Jane Austen, to predict the next {what} from the {self.context} before it; the"
            " last tenth of every chapter was the test set"
        )


def _joined(pieces: list) -> tuple[torch.Tensor, ...]:
    """x, y, group and client of the windows [n, context + 1] of each piece, with its novel and its chapter."""
    windows = torch.from_numpy(np.concatenate([w for w, _, _ in pieces]))
    counts = torch.tensor([len(w) for w, _, _ in pieces])
    novel, chapter = (torch.tensor([p[i] for p in pieces]).repeat_interleave(counts) for i in (1, 2))
    return windows[:, :-1].float(), windows[:, -1].long(), novel, chapter
