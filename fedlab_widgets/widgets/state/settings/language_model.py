"""Settings that follow photos or texts in the form, so that the model's name is typed once."""

from __future__ import annotations

from typing import Any

from ....core.spec.part import parts_in
from ....experiments.experiment import Experiment
from ....experiments.supplied import is_supplied, supplied_in
from ....parts.task.base import Task

LORA = {"part": "lora", "rank": 8, "alpha": 16}
ADAMW = {"part": "adam_w", "lr": 1e-3, "steps": 8, "batch": 4, "keep": True}


def following(e: Experiment, changes: dict[str, Any]) -> dict[str, Any]:
    """The further changes that these bring: a pretrained model for the data, and one name for it and its tokenizer."""
    task, tokenizer = changes.get("task"), changes.get("task.tokenizer")
    chosen = task.get("part") if isinstance(task, dict) else getattr(task, "name", task)
    path, model = _model_path(e)
    in_use = getattr(e.task, "tokenizer", None)
    more: dict[str, Any] = {}
    backbone = task.default_backbone if isinstance(task, Task) else ""
    keeps_fine_tuning = path and isinstance(task, Task) and not task.image_file_schema
    if backbone and not keeps_fine_tuning and not supplied_in(e.net):
        keeps_choice = e.net.cached_backbone and backbone == e.task.default_backbone
        more = {} if keeps_choice else {"net": {"part": "pretrained", "path": backbone}}
    elif tokenizer and in_use and dict(e.net).get("path") == in_use:
        more = {"net.path": tokenizer}
    elif chosen in ("text_files", "texts") or tokenizer:
        name = tokenizer or getattr(task, "tokenizer", "")
        if not path and not supplied_in(e.net):
            more = {"net": LORA | {"of": {"part": "hugging_face", "path": name}}, "local": ADAMW}
        elif path and name and model in ("", in_use):
            more = {path: name}
    elif task and e.net.cached_backbone and e.task.default_backbone and not supplied_in(e.net):
        more = {"net": Experiment.model_fields["net"].default}   # it leaves with its data
    elif path in changes and not is_supplied(e.task) and in_use == model:
        more = {"task.tokenizer": changes[path]}
    slots = {name.partition(".")[0] for name in changes}
    return {name: value for name, value in more.items() if name.partition(".")[0] not in slots}


def _model_path(e: Experiment) -> tuple[str, str]:
    """Where the experiment names its Hugging Face model, such as "net.of.path", and that name; "" if it has none."""
    net: Any = e.net
    where = "net"
    while net.name != "hugging_face" and any(parts_in(net)) and hasattr(net, "of"):
        net, where = net.of, f"{where}.of"
    return (f"{where}.path", net.path) if net.name == "hugging_face" else ("", "")
