"""Exporting a model to a folder that predicts without this package."""

from __future__ import annotations

import io
import json
import os
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import torch
from safetensors import SafetensorError
from torch import Tensor, nn

from ...core.data.model_io import Inputs, map_tensors
from ...core.errors import BadInput, DiskProblem
from ...core.files import write_new
from ...core.random.rng import seeded
from ...engine.privacy.published import privacy_facts
from ...parts.net.language_model import language_model
from ...parts.net.special_modules import TextReader
from ...parts.task.arrays import Arrays
from ...parts.task.datasets import Datasets
from ...parts.task.language import is_tokenised
from ...readers.text.tokenizer import tokenizer_of
from ..report.primary_metric import PrimaryMetric
from ..report.run_metrics import guarantee
from ..report.shortfalls import partial_mitigations
from ..store.data_origin import located_call
from ..store.folder_lock import whole_folder
from ..store.stored_run import StoredRun
from . import portable_reader
from .backbone import write_backbone
from .final_model import EMULATOR, FinalModel
from .predict import Predictor, as_model_input, new_samples
from .save_language_model import write_pretrained, write_tokenizer
from .undeclared import refuse_undeclared

FIXED_BATCH = 16   # samples per batch, for a model that cannot be traced for any batch size


def save_model(model: FinalModel, folder: Path, run: StoredRun) -> Path:
    """See `Run.save_model`."""
    task = model.task
    if isinstance(task, Arrays):   # the refusal shows a call to run
        task = task.model_copy(update={"made_by": located_call(task, run.path)})
    refuse_undeclared(replace(model, task=task), run.experiment)
    about: dict[str, Any] = {}
    if positives := PrimaryMetric.of(run.events).positives:
        about["positive_class"] = dict(positives)
    if shortfalls := [*partial_mitigations(run)]:
        about["fairness"] = shortfalls
    if spent := guarantee(run):
        about["privacy"] = privacy_facts(spent, run.experiment, model.fitted_locally)
    return write_model(model, folder, about)


def write_model(model: FinalModel, folder: Path, facts: dict[str, Any]) -> Path:
    """Write the new folder of an export, with further `facts` in its `model.json`."""
    about = {"model": model.description, "round": model.round, "kind": model.kind, "labels": model.labels} | facts
    if model.kind == "classification":
        about["classes"] = model.classes

    def fill(draft: Path) -> None:
        if (found := _write_language_model(model, draft)) is None:
            found = model.net.export(draft) if isinstance(model.net, TextReader) else _write_graph(model, draft)
        if "format" not in found or model.input["input"] == "tokenised texts":
            found |= _write_reader(model, draft)
        write_new(draft / "model.json", [json.dumps(about | found, ensure_ascii=False, indent=1).encode()])

    try:
        return whole_folder(folder, fill=fill)
    except (OSError, SafetensorError) as error:
        if os.path.lexists(folder):
            raise BadInput(f"path = {str(folder)!r} already exists; choose a new folder") from None
        raise DiskProblem(f"{folder} cannot be written ({getattr(error, 'strerror', None) or error}); free up space or "
                          "choose another folder") from None


def _write_language_model(model: FinalModel, folder: Path) -> dict[str, Any] | None:
    """Write a text task's tokenizer, and its model unless that needs a graph: then the result is None."""
    if not is_tokenised(model.task):
        return None
    if (inner := language_model(model.net)) is None:
        tokenizer_of("task.tokenizer", dict(model.task)["tokenizer"]).save_pretrained(folder)
        return None
    write_tokenizer(inner, folder)
    if model.offsets is not None or model.description == EMULATOR:
        return None
    found = write_pretrained(model.net, inner, folder)
    if found is None or inner.kind != "classifier":
        return found
    scale = {name: value for name, value in model.task if name in ("target_mean", "target_std") and value}
    return found | scale | {name: getattr(inner.model.config, name) for name in ("pad_token_id", "num_labels")}


def _write_reader(model: FinalModel, folder: Path) -> dict[str, Any]:
    """Write the script and all that turns new samples into inputs, and return the description of these."""
    for path, source in portable_reader.files().items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        write_new(folder / path, [source])
    write_new(folder / "new_rows.py", [Path(__file__).with_name("new_rows.py").read_bytes()])
    if model.backbone:
        write_backbone(model.backbone, model.input["input"] == "images", folder)
    return model.input


def _write_graph(model: FinalModel, folder: Path) -> dict[str, Any]:
    """Write `model.pt2`, and return what `new_rows.py` must know to call it."""
    net = model.net
    if (inner := language_model(net)) and inner.quantisation:
        raise BadInput("a model with net.of.quantisation can be exported only as a peft adapter, which this one is "
                       "not; use run.model(), or train fl.LoRA on a text task")
    x = _example(model) if is_tokenised(model.task) and not model.backbone else as_model_input(net, _example(model))
    predictor, x = Predictor(model, x), x.value if isinstance(x, Inputs) else x
    about = {"dtype": map_tensors(lambda t: str(t.dtype).removeprefix("torch."), x)}
    if predictor.returns_probabilities:
        about["returns_probabilities"] = True
    if model.offsets is not None:   # part of the graph, so that it cannot be run without them by mistake
        group = torch.zeros(len(Inputs(x)), dtype=torch.int64)
        return about | {"groups": model.groups, "batch": save_graph(predictor, (x, group), folder, not model.row_shape)}
    with torch.no_grad():   # a plain classifier is exported as it is, with its own parameter names
        bare = model.kind == "classification" and isinstance(x, Tensor) and (
            isinstance(raw := net(x), Tensor) and torch.equal(raw, predictor(x)))
    return about | {"batch": save_graph(net if bare else predictor, (x,), folder, not model.row_shape)}


def _example(model: FinalModel) -> Any:
    """A batch to trace the model with."""
    if is_tokenised(model.task) and not model.backbone:   # not a client's text
        if model.kind == "language":
            return torch.arange(8).view(2, 4)
        texts = [("a b c", "d"), ("a", "b")] if model.input["pairs"] else ["a b c d", "a"]
        return Inputs(next(new_samples(model, {"text": texts}).batches))
    if model.row_shape or not isinstance(model.task, Datasets):
        return torch.zeros(2, *model.row_shape)
    source = model.task.value.source
    with seeded(0):
        return source.read(np.arange(4) % len(source))[0]


def save_graph(module: nn.Module, example: tuple[Any, ...], folder: Path, any_length: bool = False) -> int | None:
    """Write `model.pt2`. Returns the only batch size that it takes, or None if it takes any."""
    lengths = {1: torch.export.Dim.AUTO} if any_length and hasattr(torch.export.Dim, "AUTO") else {}

    def trace(inputs: tuple[Any, ...], rows: dict[int, Any]) -> Any:
        dynamic = map_tensors(lambda t: rows | (lengths if t.dim() > 1 else {}), inputs)
        return torch.export.export(module, inputs, dynamic_shapes=dynamic, strict=False)

    try:
        try:
            program, batch = trace(example, {0: torch.export.Dim("rows")}), None
        except Exception:   # code such as x.view(len(x), -1) fixes the batch size
            batch = FIXED_BATCH
            program = trace(map_tensors(lambda t: t[torch.arange(FIXED_BATCH) % len(t)], example), {})
    except Exception as error:   # the tracer passes on whatever a user's model raises
        net = module.net if isinstance(module, Predictor) else module
        raise BadInput(f"the model {type(net).__name__} cannot be exported as a graph ({str(error).strip():.300}); "
                       "save its weights with torch.save(run.model().state_dict(), path)".replace("\n", " ")) from None
    _remove_private(program)
    content = io.BytesIO()   # torch aborts the process if a file that it writes cannot grow
    torch.export.save(program, content)
    write_new(folder / "model.pt2", [content.getbuffer()])
    return batch


def _remove_private(program: Any) -> None:
    """Drop what torch would save beside the model: the samples it was traced with, source paths and lines, and the
    rest of any storage that a weight is a view of, such as other clients' weights."""
    program._example_inputs = map_tensors(lambda t: t.new_zeros(t.shape), program.example_inputs)
    for module in program.graph_module.modules():
        for node in module.graph.nodes if isinstance(module, torch.fx.GraphModule) else ():
            node.meta.pop("stack_trace", None)
    copies: dict[int, tuple[Tensor, Tensor]] = {}   # tied weights stay tied
    for tensors in (program.state_dict, program.constants):
        for name, tensor in tensors.items():
            is_dense = isinstance(tensor, Tensor) and not tensor.is_sparse
            if is_dense and tensor.untyped_storage().nbytes() > tensor.nbytes:
                copy = tensor.detach().clone()
                copy = nn.Parameter(copy, tensor.requires_grad) if isinstance(tensor, nn.Parameter) else copy
                tensors[name] = copies.setdefault(id(tensor), (tensor, copy))[1]
