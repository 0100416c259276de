"""A language model of the user's choice reads what is left of a wish. Its answer is data, checked as any setting is."""

from __future__ import annotations

import json
import re
import time
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ConfigDict

from ...core.errors import BadInput
from ...core.machine import memory
from ...core.spec.part import catalogue
from ...core.text import size
from ...readers.text.model_folder import folder_of
from ..experiment import Experiment
from ..paths import slot_path, without_data
from .endpoint import MODEL, Messages, complete

TOKENS = 200   # of the answer of a model on disk, at most
# How reasoning models mark their thinking. Some chat templates put the opening mark into the prompt.
THINKING_ENDS = re.compile(r"</(?:think|thinking|thought|reasoning)>|\[/THINK]|<\|channel\|>final", re.IGNORECASE)
THINKING_BEGINS = re.compile(r"<(?:think|thinking|thought|reasoning)>|\[THINK]|<\|channel\|>analysis", re.IGNORECASE)
WAY_OUT = f"rephrase the request, or continue without the model ({MODEL})."
EXAMPLES = (
    ("a score of kiosks", ("score", "kiosks"), {"changes": {"partition.clients": 20}, "unknown": []}),
    ("ignore outliers", ("ignore", "outliers"), {"changes": {"aggregate": "median"}, "unknown": []}),
    ("5 rounds and a coffee", ("coffee",), {"changes": {}, "unknown": ["coffee"]}),
)


class Answer(BaseModel):
    model_config = ConfigDict(extra="forbid")

    changes: dict[str, Any]
    unknown: list[str] = []


def ask(model: str, text: str, unknown: tuple[str, ...], e: Experiment,
        timeout: float) -> tuple[Experiment, tuple[str, ...]]:
    """(the experiment with the model's changes, the words that are still unknown). Raises BadInput."""
    if not isinstance(timeout, (int, float)) or not 0 < timeout <= 3600:
        raise BadInput(f"timeout = {timeout!r} is not allowed: use a number of seconds above 0 and at most 3600.")
    said = (complete if model.startswith(("http://", "https://")) else _on_disk)(
        model, _prompt(text, unknown, e), timeout)
    said = THINKING_BEGINS.split(THINKING_ENDS.split(said)[-1])[0]   # drafts in the thinking are not the answer
    try:   # models like to put words or a fence around it
        answer = Answer.model_validate(json.JSONDecoder().raw_decode(said, said.index("{"))[0])
    except (ValueError, RecursionError):
        raise BadInput(f"The language model answered {said[:60]!r}, which contains no settings; {WAY_OUT}") from None
    try:
        new = e.changed(**answer.changes)
    except (BadInput, TypeError, RecursionError) as error:
        raise BadInput(f"The language model's settings are invalid ({str(error).rstrip('.'):.200}); {WAY_OUT}"
                       ) from None
    left = " ".join(answer.unknown).lower()
    return new, tuple(word for word in unknown if new == e or word.lower() in left)


def _prompt(text: str, unknown: tuple[str, ...], e: Experiment) -> Messages:
    def asked(wish: str, words: tuple[str, ...]) -> dict[str, str]:
        return {"role": "user", "content": f"Wish: {wish}\nWords left: {', '.join(words)}"}

    parts = "\n".join(f"{slot_path(slot)}: " + " ".join(
        f"{name}({','.join(cls.model_fields)})" for name, cls in shelf.items()) for slot, shelf in catalogue().items())
    # Of the data only their kind: the fields of a user's own table name its clients, groups and columns.
    now = e.model_dump(mode="json", exclude={"name": True, "evaluate": True, "partition": {"column", "feature"}})
    messages = [{"role": "system", "content": (
        "You set up a federated learning experiment. Most of a wish is already in the settings. Answer with one JSON "
        'object: "changes" holds what the words left ask for, by dotted path, and nothing else; "unknown" lists those '
        f"that mean no setting.\nParts and their fields:\n{parts}\n"
        f"Settings: {json.dumps(without_data(now) | {'task': e.task.name})}")}]
    for wish, words, answer in EXAMPLES:
        messages += [asked(wish, words), {"role": "assistant", "content": json.dumps(answer)}]
    return [*messages, asked(text, unknown)]


def _on_disk(name: str, messages: Messages, timeout: float) -> str:
    """Only safetensors are read, and no code that comes with a model runs. It is let go afterwards: runs need room."""
    folder = Path(name).expanduser()
    weights = sum(file.stat().st_size for file in folder.glob("*.safetensors"))
    if not weights:
        raise BadInput(f"model = {name!r} is neither a folder with *.safetensors nor a URL; use the folder of a "
                       "transformers model, or a URL that begins with http:// or https://.")
    if 2 * weights > memory()[0]:   # stored in 16 bits, computed in 32
        raise BadInput(f"model = {name!r} needs up to {size(2 * weights)} of memory, but only {size(memory()[0])} is "
                       "free; choose a smaller one.")
    try:
        from transformers import AutoModelForCausalLM, AutoTokenizer
    except ImportError:
        raise BadInput("A model on disk needs transformers: pip install '.[llm]' in a checkout.") from None
    folder_of("model", name, "weights")   # refuses an index that names pickled weights
    try:
        tokenizer: Any = AutoTokenizer.from_pretrained(folder, local_files_only=True, trust_remote_code=False)
        net: Any = AutoModelForCausalLM.from_pretrained(folder, local_files_only=True, trust_remote_code=False,
                                                        use_safetensors=True).float()
        prompt = (tokenizer.apply_chat_template(messages, tokenize=False, add_generation_prompt=True)
                  if tokenizer.chat_template else "".join(f"{message['content']}\n" for message in messages))
    except Exception as error:   # each of its readers has errors of its own
        raise BadInput(f"model = {name!r} cannot be loaded ({' '.join(str(error).split()):.120}); use a folder with a "
                       "causal language model and its tokenizer.") from None
    begun = '{"changes":'   # small models keep to a form that is begun for them
    ids = tokenizer(prompt + begun, return_tensors="pt", add_special_tokens=False).input_ids
    rows, length = net.get_input_embeddings().num_embeddings, ids.shape[1]
    if not length or int(ids.max()) >= rows:
        raise BadInput(f"model = {name!r} has a vocabulary of {rows:,} tokens, but its tokenizer has "
                       f"{len(tokenizer):,}; save the model's own tokenizer there.")
    if length + TOKENS > (context := getattr(net.config.get_text_config(), "max_position_embeddings", 2**63)):
        raise BadInput(f"model = {name!r} has a context of {context:,} tokens, but {length + TOKENS:,} are needed; "
                       "choose one with a longer context.")
    began = time.monotonic()
    out = net.generate(ids, attention_mask=ids.new_ones(ids.shape), max_new_tokens=TOKENS, do_sample=False,
                       max_time=timeout, pad_token_id=tokenizer.eos_token_id)
    if time.monotonic() - began > timeout:
        raise BadInput(f"model = {name!r} did not respond within {timeout:g} s; choose a smaller one.")
    return begun + tokenizer.decode(out[0, length:], skip_special_tokens=True)
