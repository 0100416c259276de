"""Tokenizers of `transformers`, by hub name or folder. No code in a model's folder is run."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path
from typing import Any

from ...core.errors import BadInput
from ..features.saved_backbone import LOCAL
from .model_folder import folder_of

OTHER = "any other token"   # the label of all tokens that have none of their own


def portable_name(field: str, path: Any) -> str:
    """A hub name as it is, and a folder as an absolute path."""
    if not isinstance(path, (str, os.PathLike)) or not os.fspath(path):
        raise BadInput(f"{field} = {path!r:.40} is not a model's hub name or folder; give one, such as "
                       "distilbert/distilgpt2 (save_pretrained writes a folder)")
    return os.path.abspath(folder) if os.path.isdir(folder := os.path.expanduser(path)) else os.fspath(path)


@contextmanager
def quietly() -> Iterator[None]:
    """`transformers` draws no bars into the lab and prints no reports; the run's notes name missing weights."""
    from transformers.utils import logging

    bars, verbosity = logging.is_progress_bar_enabled(), logging.get_verbosity()
    logging.disable_progress_bar()
    logging.set_verbosity_error()
    try:
        yield
    finally:
        logging.set_verbosity(verbosity)
        if bars:
            logging.enable_progress_bar()


@contextmanager
def reading(field: str, path: str, what: str) -> Iterator[None]:
    """Whatever `transformers` raises over somebody's files becomes a sentence."""
    try:
        with quietly():
            yield
    except BadInput:
        raise
    except Exception as error:
        why = str(error).strip().partition("\n")[0].partition(". ")[0].rstrip(".: ") or type(error).__name__
        raise BadInput(f"{field} = {path!r} contains no readable {what} ({why:.200}); save it there again with "
                       "save_pretrained, or give another folder") from None


def tokenizer_of(field: str, path: str) -> Any:
    """The tokenizer in a folder. Raises BadInput, in the name of the field."""
    folder = folder_of(field, path, "tokenizer")
    with reading(field, path, "tokenizer"):
        return _tokenizer(folder, max((file.lstat().st_mtime_ns for file in folder.iterdir()), default=0))


@lru_cache(maxsize=4)
def _tokenizer(folder: Path, _changed: int) -> Any:
    from transformers import AutoTokenizer

    tokenizer = AutoTokenizer.from_pretrained(folder, **LOCAL)
    if len(tokenizer) <= len(tokenizer.all_special_ids):   # what is made of a model's configuration alone
        raise ValueError("its vocabulary is missing")
    return tokenizer


def pad_id(tokenizer: Any) -> int:
    """The token that pads a batch. Many tokenizers of causal models have none, so another special one stands in."""
    return next((token for token in (tokenizer.pad_token_id, tokenizer.eos_token_id, tokenizer.unk_token_id)
                 if token is not None), 0)


def token_ids(tokenizer: Any, text: str) -> list[int]:
    """A text of any length as tokens, without marks of its beginning and end."""
    return tokenizer(text, add_special_tokens=False, verbose=False)["input_ids"]
