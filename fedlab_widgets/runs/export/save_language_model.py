"""Exporting a model of a text task in the formats of `peft` and `transformers`."""

from __future__ import annotations

import copy
from pathlib import Path
from typing import Any

from torch import nn

from ...parts.adapters.base import Tuned
from ...parts.net.language_model import LanguageModel
from ...readers.text.chat import PLAIN_TEMPLATE
from ...readers.text.tokenizer import pad_id, quietly


def write_pretrained(net: nn.Module, model: LanguageModel, folder: Path) -> dict[str, Any] | None:
    """Write the adapter, or the whole model if it has none. Returns what `model.json` says of it.

    Returns None, and writes nothing, if neither library can express `net`, which contains `model`.
    """
    exported: Any = model.model if net is model else net.exported() if isinstance(net, Tuned) else None
    if exported is None:
        return None
    is_adapter = hasattr(exported, "peft_config")
    for config in exported.peft_config.values() if is_adapter else ():
        config.base_model_name_or_path = model.name
    with quietly():   # left to itself, peft asks the Hub whether the embeddings have changed
        exported.save_pretrained(folder, **({"save_embedding_layers": False} if is_adapter else {}))
    quantised = {"quantization_config": model.quantisation} if model.quantisation else {}
    return {"format": "peft" if is_adapter else "transformers", "base_model": model.name, **quantised}


def write_tokenizer(model: LanguageModel, folder: Path) -> None:
    """Write the tokenizer, with the pad token and chat template that stood in for those it lacks."""
    tokenizer = copy.deepcopy(model.tokenizer)
    if model.kind == "classifier":
        tokenizer.pad_token_id = pad_id(tokenizer)
    if model.chats:
        tokenizer.chat_template = tokenizer.chat_template or PLAIN_TEMPLATE
    tokenizer.save_pretrained(folder)
