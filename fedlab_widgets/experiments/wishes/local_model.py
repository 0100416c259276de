"""Text from a causal language model on this machine. Only safetensors are read, and no code of the model's runs."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import torch

from ...core.errors import BadInput
from ...core.machine import memory
from ...core.random.rng import seeded
from ...core.text import size
from ...readers.text.chat import rendered
from ...readers.text.model_folder import folder_of
from ...readers.text.tokenizer import LOCAL, pad_id, reading, token_ids, tokenizer_of
from .endpoint import Messages


def is_adapter(name: str | Path) -> bool:
    """Whether a folder holds a peft adapter without its base model."""
    config, weights, base = (os.path.isfile(os.path.join(os.path.expanduser(name), file))
                             for file in ("adapter_config.json", "adapter_model.safetensors", "config.json"))
    return config and weights and not base


class LocalModel:
    """A model by its folder or hub name, or a LoRA adapter's folder. Errors are BadInput in the name of `field`."""

    def __init__(self, field: str, name: str):
        self.called, given, base = f"{field} = {name!r}", Path(name).expanduser(), name
        if is_adapter(name):
            folder_of(field, name)   # checks that the libraries are installed
            with reading(field, name, "adapter"):
                base = str(json.loads((given / "adapter_config.json").read_bytes())["base_model_name_or_path"])
        folder = folder_of(field, base, "weights")
        needed = 2 * sum(file.stat().st_size for file in folder.glob("*.safetensors"))   # stored in 16 bits, used in 32
        if needed > memory()[0]:
            raise BadInput(f"{self.called} needs up to {size(needed)} of memory, but only {size(memory()[0])} is free; "
                           "choose a smaller one.")
        from transformers import AutoModelForCausalLM

        self.tokenizer = tokenizer_of(field, base)
        with reading(field, name, "causal language model"), seeded(0):
            self.net: Any = AutoModelForCausalLM.from_pretrained(folder, **LOCAL, use_safetensors=True,
                                                                 dtype=torch.float32)
            if base != name:
                from peft import PeftModel

                self.net = PeftModel.from_pretrained(self.net, given, torch_device="cpu").merge_and_unload()

    def reply(self, messages: Messages, begun: str, tokens: int, timeout: float, **options: Any) -> str:
        """The next message of a conversation. Small models keep to a form that is `begun` for them."""
        prompt = "".join(f"{message['content']}\n" for message in messages)
        if self.tokenizer.chat_template:
            prompt = rendered(self.tokenizer, messages, ask=True)
        return begun + self.continued([prompt + begun], tokens, timeout, **options)[0]

    def continued(self, prompts: Sequence[str], tokens: int, timeout: float, end: str = "",
                  seed: int | None = None, among: Sequence[str] = ()) -> list[str]:
        """What follows each prompt, up to a token that contains `end`. Sampled if there is a seed, and else greedy.

        With `among`, only tokens that lead to one of these texts can be chosen. Each must finish with `end`.
        """
        options = [token_ids(self.tokenizer, text) for text in among]
        tokens = max(map(len, options), default=tokens)
        rows, pad = [token_ids(self.tokenizer, prompt) for prompt in prompts], pad_id(self.tokenizer)
        known, length = self.net.get_input_embeddings().num_embeddings, max(map(len, rows))
        if not all(rows) or max(map(max, rows)) >= known:
            raise BadInput(f"{self.called} has a vocabulary of {known:,} tokens, but its tokenizer has "
                           f"{len(self.tokenizer):,}; save the model's own tokenizer there.")
        if length + tokens > (context := getattr(self.net.config.get_text_config(), "max_position_embeddings", 2**63)):
            raise BadInput(f"{self.called} has a context of {context:,} tokens, but {length + tokens:,} are needed; "
                           "choose one with a longer context.")

        def ended(ids: torch.Tensor, *_: Any, **__: Any) -> torch.Tensor:
            return torch.tensor([bool(end) and end in self.tokenizer.decode(row[-1:]) for row in ids])

        def allowed(_: int, row: torch.Tensor) -> list[int]:
            begun = row[length:].tolist()
            return [*{each[len(begun)] for each in options if each[:-1][:len(begun)] == begun}] or [pad]

        ids = torch.tensor([[pad] * (length - len(row)) + row for row in rows])
        mask = torch.tensor([[0] * (length - len(row)) + [1] * len(row) for row in rows])
        began = time.monotonic()
        with seeded(seed or 0):
            out = self.net.generate(ids, attention_mask=mask, max_new_tokens=tokens, do_sample=seed is not None,
                                    max_time=timeout, pad_token_id=pad, stopping_criteria=[ended],
                                    prefix_allowed_tokens_fn=allowed if among else None)
        if time.monotonic() - began > timeout:
            raise BadInput(f"{self.called} did not respond within {timeout:g} s; choose a smaller one.")
        return [self.tokenizer.decode(row[length:], skip_special_tokens=True) for row in out]
