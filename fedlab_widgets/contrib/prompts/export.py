"""The prompt of a run, as text and as an exported model."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import torch

from ...core.errors import BadInput
from ...core.user_code.cpu_only import cpu_only
from ...parts.task.benchmarks.austen import CHARACTERS
from ...runs.export.save_model import save_graph
from ...runs.store.run_folder import RunFolder
from ...runs.store.stored_run import StoredRun
from ...runs.store.trained_model import restored
from .frozen_models import OnDisk, Shipped
from .text_prompt import Prompted, TextPrompt, prompted


def prompt(run: StoredRun) -> str:
    """See `Run.prompt`."""
    if not isinstance(run.experiment.net, TextPrompt):
        raise BadInput(f"net = {run.experiment.net._title} of this run is not a prompt; run the recipe 'dp-opt'")
    if run.status == "finished":   # the record has it, also where rows and language model are not at hand
        return run.views["prompt"][-1][1].values[0][1]
    with cpu_only(run.events):
        plan, state = restored(RunFolder.open(run.path), run.experiment)
        return prompted(plan.world).prompt(**plan.world.layout.views(state.model))


def write_prompt(net: Prompted, folder: Path) -> dict[str, Any]:
    """Write the frozen model that reads the prompt, and return the prompt and how to tokenise it."""
    reader = net.reader
    about: dict[str, Any] = {"text": net.prompt(net.tokens, net.chosen),
                             "copying": reader.copying if net.spec.copying is None else net.spec.copying}
    if isinstance(reader, Shipped):
        save_graph(reader.net, (torch.tensor([reader.opening] * 2),), folder)
        about |= {"characters": CHARACTERS, "opening": reader.opening}
    elif isinstance(reader, OnDisk):
        reader.net.model.save_pretrained(folder / "reader")
        reader.tokenizer.save_pretrained(folder / "reader")
        about |= {"longest": reader.longest}
    return {"prompt": about}
