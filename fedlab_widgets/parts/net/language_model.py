"""The module around a model of transformers. Every run asks whether it has one, so this does not load any model."""

from __future__ import annotations

import inspect
from dataclasses import dataclass
from typing import Any, Self

import torch
from torch import Tensor, nn

from ...core.data.model_io import Inputs
from ...core.data.targets import AllTokens
from ...readers.text.tokenizer import tokenizer_of
from .gradient_checkpointing import checkpointable, checkpointed


@dataclass
class Decoding:
    """The keys and values of the tokens so far, while a model generates; None where it must read them all again."""

    cache: Any = None


class LanguageModel(nn.Module):
    """A `model` of transformers, with the outputs that the task needs.

    - Language modelling (`every_position`): tokens [B, T] -> logits [B, T, V].
    - Sequence classification (kind "classifier"): `input_ids` and `attention_mask` -> logits [B, K].
    - Tasks whose labels are tokens: tokens [B, T] -> logits of the next token, those of the labels first.
    """

    labels: Tensor | None  # the tokens that are scored, but for OTHER; None for the vocabulary in its own order
    checkpointing = False
    quantisation: dict[str, Any] | None = None  # the arguments of BitsAndBytesConfig that it was loaded with

    def __init__(
        self,
        model: Any,
        kind: str,
        path: str,
        context: int,
        untrained: tuple[str, ...] = (),
        name: str = "",
        every_position: bool = False,
    ):
        super().__init__()
        self.model, self.kind, self.path, self.context, self.untrained = model.eval(), kind, path, context, untrained
        self.name, self.every_position = name or path, every_position
        tokenizer = self.tokenizer
        self.vocabulary = len(tokenizer)
        # A masked model fills in a gap at the end; one with a decoder of its own begins its answer.
        self.first = tokenizer.cls_token_id
        start = getattr(model.config, "decoder_start_token_id", None)
        self.ask = tokenizer.mask_token_id if kind == "masked" else start
        if kind == "seq2seq" and self.ask is None:  # as in `generate`
            start = model.generation_config.decoder_start_token_id
            self.ask = model.generation_config.bos_token_id if start is None else start
        known = inspect.signature(model.forward).parameters
        self.options = {k: v for k, v in {"use_cache": False, "logits_to_keep": 1}.items() if k in known}
        self.cache_name = "cache" if "cache" in known else "past_key_values"  # renamed within transformers 5
        self.other = False  # whether the first label is OTHER
        self.all_tokens = False  # whether the tokens that are no labels follow the labels
        self.chats = False  # whether it is tuned on conversations
        self.caches = True  # False where blocks are repeated, which would share one layer of the cache
        self.decoding: Decoding | None = None
        self.register_buffer("labels", None)

    @property
    def tokenizer(self) -> Any:
        return tokenizer_of("net.path", self.path)

    def train(self, mode: bool = True) -> Self:
        return super().train(False)  # with dropout no run could be repeated

    def next_token(self, x: Tensor) -> Tensor:
        """Tokens [B, T], any T that the model takes -> scores of the tokenizer's vocabulary [B, V]."""
        return self._last_position(x)[:, : self.vocabulary]

    def checkpointed_blocks(self) -> list[nn.Module]:
        return checkpointable(self.model) if self.checkpointing else []

    def forward(self, x: Any) -> Any:
        if self.decoding is not None:
            return self._decode(x, self.decoding)
        with checkpointed(self.checkpointed_blocks()):
            return self._logits(x)

    def _logits(self, x: Any) -> Any:
        options = {name: value for name, value in self.options.items() if name != "logits_to_keep"}
        if self.kind == "classifier":
            inputs = x.value if isinstance(x, Inputs) else x
            return self.model(**({"input_ids": inputs} if isinstance(inputs, Tensor) else inputs), **options).logits
        if self.every_position:
            logits = self.model(input_ids=x, **options).logits
            # A learned prompt has positions too. Without one, a slice would cost a copy of the logits' gradient.
            return logits if logits.shape[1] == x.shape[1] else logits[:, -x.shape[1] :]
        if self.labels is None:
            return self.next_token(x)
        if self.all_tokens:
            return AllTokens(self._last_position(x).index_select(1, self.labels))
        scores = self.next_token(x)
        named = scores.index_select(1, self.labels)
        if not self.other:
            return named
        rest = scores.index_fill(1, self.labels, -torch.inf).logsumexp(1, keepdim=True)
        return torch.cat([rest, named], 1)

    def _last_position(self, x: Tensor) -> Tensor:
        ids, more = x.long().clamp(0, self.vocabulary - 1), {}  # a place outside the table would end a GPU
        if self.kind == "masked":
            ids = nn.functional.pad(ids, (0, 1), value=self.ask)
            ids = ids if self.first is None else nn.functional.pad(ids, (1, 0), value=self.first)
        elif self.kind == "seq2seq":
            more = {"decoder_input_ids": torch.full_like(ids[:, :1], self.ask or 0)}
        return self.model(input_ids=ids, **more, **self.options).logits[:, -1]

    def _decode(self, x: Tensor, decoding: Decoding) -> Tensor:
        """Scores [B, V] of the token after those in the cache and x."""
        if "use_cache" not in self.options or not self.caches:
            return self.next_token(x)
        past = {} if decoding.cache is None else {self.cache_name: decoding.cache}
        out = self.model(input_ids=x, **past, **self.options | {"use_cache": True})
        if decoding.cache is None:
            # Learned prompts, and blocks that are dropped or repeated, leave a cache that does not match the tokens.
            cache = getattr(out, self.cache_name, None)
            if {getattr(layer, "get_seq_length", int)() for layer in getattr(cache, "layers", ())} == {x.shape[1]}:
                decoding.cache = cache
        return out.logits[:, -1, : self.vocabulary]


def language_model(net: nn.Module) -> LanguageModel | None:
    """The model of transformers in a net, whatever is built around it."""
    return next((module for module in net.modules() if isinstance(module, LanguageModel)), None)
