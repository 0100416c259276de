"""Tokenises a corpus into the samples of a text task."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator
from itertools import groupby
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ..tables.table_limits import require_memory
from .chat import conversation_tokens, fitted, is_target
from .text_corpus import Corpus, Tokens
from .text_tokens import PIECE, WORKING_BYTES, encoded, head
from .tokenizer import tokenizer_of

TOKEN_BYTES, SAMPLE_BYTES = 10, 400   # while samples are collected and joined
FORMS = {str: "a string", tuple: "a pair", list: "a conversation", Tokens: "a list of token IDs"}
Samples = Iterator[tuple[int, np.ndarray, Any]]   # the text's position, its tokens, and a flag for each token or None


class TokenSamples(NamedTuple):
    """The samples of a corpus.

    Attributes:
        rows: Their tokens, as `joined` gives them.
        origin: The position of each sample's text in the corpus.
        samples: Each on its own.
        are_conversations: Whether only responses are targets.
        encoder: The tokenizer.
    """

    rows: dict[str, np.ndarray]
    origin: np.ndarray
    samples: list[tuple[int, np.ndarray, Any]]
    are_conversations: bool
    encoder: Any

    def hashes(self) -> np.ndarray:
        """One number [n, 1] per sample, which stands for it in the table of samples."""
        digests = (hashlib.blake2b(ids.tobytes(), digest_size=8).digest() for _, ids, _ in self.samples)
        return np.frombuffer(b"".join(digests), np.int64).reshape(-1, 1).copy()

    def text(self, sample: int) -> str:
        """A sample as the model reads it."""
        return self.encoder.decode(self.samples[sample][1].tolist())

    def targets(self, sample: int) -> tuple[str, ...]:
        """The stretches of a sample that have a loss in language modelling. The first token never has."""
        _, ids, responses = self.samples[sample]
        stretches = groupby(range(1, len(ids)), lambda i: responses is None or responses[i])
        return tuple(self.encoder.decode(ids[list(places)].tolist()) for counted, places in stretches if counted)


def token_samples(corpus: Corpus, tokenizer: str, context: int, end_token: bool = False, prefix: str = "",
                  conversation: Callable[..., Any] = conversation_tokens) -> TokenSamples:
    """Tokenise a corpus into samples of which a model reads at most `context` tokens. Raises BadInput.

    `prefix` precedes the names of arguments in errors. `conversation` finds the responses in a conversation.
    """
    encoder, notes = tokenizer_of(f"{prefix}tokenizer", tokenizer), corpus.notes
    kept = [i for i, text in enumerate(corpus.texts) if not is_empty(text)]
    texts, classifies = [corpus.texts[i] for i in kept], "labels" in corpus.values
    check_texts(encoder, texts, kept, classifies, context)
    chat = any(isinstance(text, list) or isinstance(text, Tokens) and text.targets for text in texts)
    if end_token and (classifies or chat or encoder.eos_token_id is None):
        raise BadInput(f"{prefix}end_token needs plain texts without labels, and a tokenizer with an end-of-text "
                       "token; leave it out")
    if chat:
        cut = _conversations(encoder, texts, context, notes, conversation)
    else:
        cut = truncated(encoder, texts, context, notes) if classifies else _windows(encoder, texts, context, end_token)
    samples = list(cut)
    origin = np.array([kept[i] for i, _, _ in samples], dtype=np.int64)
    why = "or without a response within the context" if chat else "" if classifies else "or a single token"
    corpus.drop(np.setdiff1d(np.arange(len(corpus.texts)), origin).tolist(), f"as empty {why}".strip())
    if len(samples) < 2:
        raise BadInput(f"texts must give at least 2 samples, and give {len(samples)}"
                       + (f" ({'; '.join(notes[-3:])})" if notes else "")
                       + ("; add more text, or increase context" if chat else "; add more text"))
    rows = joined(samples, "responses" if chat else "segments")
    if isinstance(texts[0], list) and not encoder.chat_template:
        notes.append(f"{prefix}tokenizer = {tokenizer!r} has no chat template, so conversations are written as "
                     '"User: ..." and "Assistant: ..."')
    if encoder.unk_token_id not in (None, encoder.eos_token_id) and (
            unknown := float((rows["tokens"] == encoder.unk_token_id).mean())) > 0.5:
        raise BadInput(f"{prefix}tokenizer = {tokenizer!r} maps {unknown:.0%} of the text to the unknown token; "
                       "choose a model that supports its language")
    return TokenSamples(rows, origin, samples, chat, encoder)


def joined(samples: list[tuple[int, np.ndarray, Any]], flags: str) -> dict[str, np.ndarray]:
    """The tokens of all samples in one array, their lengths, and under the name `flags` their flags, if any."""
    rows: dict[str, np.ndarray] = {
        "tokens": np.concatenate([ids for _, ids, _ in samples], dtype=np.int32),
        "lengths": np.array([len(ids) for _, ids, _ in samples], dtype=np.int64)}
    return rows if samples[0][2] is None else rows | {flags: np.concatenate([each for _, _, each in samples])}


def is_empty(text: Any) -> bool:
    if isinstance(text, tuple):
        return all(map(is_empty, text))
    return not text or isinstance(text, str) and text.isspace()


def check_texts(encoder: Any, texts: list[Any], places: list[int], classifies: bool, context: int) -> None:
    """Raises BadInput for entries that cannot be tokenised together, or not in the free memory."""
    tokens, known = 0, len(encoder)
    for i, text in zip(places, texts, strict=True):
        if type(text) is not type(texts[0]) and not (isinstance(text, str) and isinstance(texts[0], str)):
            raise BadInput(f"texts[{i}] is {FORMS.get(type(text))}, but texts[{places[0]}] is "
                           f"{FORMS.get(type(texts[0]))}; use one form for all")
        if classifies and isinstance(text, list):
            raise BadInput(f"texts[{i}] is a conversation, but labels are given; classify strings")
        if isinstance(text, Tokens) and not 0 <= min(text.ids, default=0) <= max(text.ids, default=0) < known:
            raise BadInput(f"texts[{i}] has token IDs outside the tokenizer's range, 0 to {known - 1:,}; give the "
                           "tokenizer that produced them")
        # At worst each byte is a token.
        size = len(text.ids) if isinstance(text, Tokens) else len(str(text).encode(errors="replace"))
        tokens += min(size, context) if classifies or isinstance(text, list) else size
    require_memory(TOKEN_BYTES * tokens + SAMPLE_BYTES * (len(texts) + tokens / context)
                   + WORKING_BYTES * min(tokens, PIECE), f"tokenising {len(texts):,} texts", "use less text")


def _windows(encoder: Any, texts: list[Any], context: int, end_token: bool) -> Samples:
    """Windows share one token, so that every token of a text but its first is predicted exactly once."""
    given = any(isinstance(text, Tokens) for text in texts[:1])
    for i, ids in enumerate((np.array(text.ids, np.int32) for text in texts) if given else encoded(encoder, texts)):
        if end_token and encoder.eos_token_id not in ids[-1:]:
            ids = np.append(ids, np.int32(encoder.eos_token_id))
        yield from ((i, ids[start:start + context + 1], None) for start in range(0, len(ids) - 1, context))


def truncated(encoder: Any, texts: list[Any], context: int, notes: list[str]) -> Samples:
    """One sample per text or pair, truncated by the tokenizer, which keeps its end mark. Flags mark a second text."""
    long = 0
    for i, text in enumerate(texts):
        if isinstance(text, Tokens):
            found, length = {"input_ids": text.ids[:context]}, len(text.ids)
        else:
            parts = [head(encoder, part, context) if len(part) > PIECE and encoder.truncation_side == "right" else part
                     for part in (text if isinstance(text, tuple) else (text,))]
            found = encoder(*parts, verbose=False)
            if (length := len(found["input_ids"])) > context:
                found = encoder(*parts, truncation=True, max_length=context)
        long += length > context
        segments = found.get("token_type_ids") if isinstance(text, tuple) else None
        if length:
            yield i, np.array(found["input_ids"], np.int32), None if segments is None else np.array(segments, np.int8)
    notes += _truncation(long, len(texts), context)


def _conversations(encoder: Any, texts: list[Any], context: int, notes: list[str],
                   tokens: Callable[..., Any]) -> Samples:
    long, trailing, lost = 0, 0, set[str]()
    for i, text in enumerate(texts if isinstance(texts[0], Tokens) else fitted(encoder, texts, notes)):
        if isinstance(text, Tokens):
            ids, responses = np.array(text.ids, np.int32), np.array(text.targets or [True] * len(text.ids), bool)
        else:
            ids, responses = tokens(encoder, text, context + 1, lost)
        if responses[1:context + 1].any():
            long += bool(responses[context + 1:].any())
            trailing += not (responses[-1] if isinstance(text, Tokens) else is_target(text[-1]))
            end = int(np.flatnonzero(responses[:context + 1])[-1]) + 1
            yield i, ids[:end].copy(), responses[:end].copy()
    notes += (f"the chat template leaves out or rewrites {role} messages" for role in sorted(lost))
    if trailing:
        notes.append(f"in {trailing:,} of {len(texts):,} conversations, what follows the last target is not used")
    notes += _truncation(long, len(texts), context)


def _truncation(long: int, texts: int, context: int) -> list[str]:
    if not long:
        return []
    return [f"{long:,} of {texts:,} texts were truncated to context = {context} tokens; increase it to keep their ends"]
