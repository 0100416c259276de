"""Matching the objects that a user passes to `Run.model` and `Run.resume` with those of the recorded run."""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import torch
from safetensors import SafetensorError
from torch import Tensor, nn

from ...core import tensor_file
from ...core.errors import BadInput
from ...core.layout import named_tensors
from ...core.spec.part import parts_in
from ...core.user_code.fingerprint import code_fingerprint, fingerprint
from ...core.user_code.user_objects import UserObject, map_objects
from ...experiments.experiment import Experiment
from ...parts.net.base import Net
from ...parts.net.torch_module import TorchModule
from ...parts.task.arrays import same_samples
from .external_files import check_unchanged, with_recorded_revisions
from .named_weights import referenced, references
from .run_folder import INITIAL, RunFolder

SLOTS = ("net", "task", "local", "aggregate", "partition")
BY_NAME = ".by_name"   # the JSON of a module's `references`, as a tensor so that the file's digest covers it


def keep_initial_weights(folder: RunFolder, experiment: Experiment, near: Path | None = None) -> None:
    """Save the initial weights of module instances: unlike a factory's, the seed cannot reproduce them."""
    if (folder.path / INITIAL).exists():
        return
    frozen = [part.tuned_base for part in parts_in(experiment) if isinstance(part, Net)]
    tensors: dict[str, Tensor] = {}
    for part in parts_in(experiment):
        if isinstance(part, TorchModule) and isinstance(part.value, nn.Module):
            by_name = references(part.value) if part in frozen else {}
            own = {name: tensor for name, tensor in _unfrozen(part.value).items() if name not in by_name}
            if by_name:
                own[BY_NAME] = torch.tensor(list(json.dumps(by_name).encode()), dtype=torch.uint8)
            tensors |= {f"{part.sha256}/{name}": tensor.detach().contiguous() for name, tensor in own.items()}
    if tensors:
        folder.write_tensors(INITIAL, tensors, fingerprint(sorted(tensors.items())), near)


def check_slots(given: Mapping[str, Any]) -> None:
    """Raise BadInput for a keyword argument that names no slot."""
    if unknown := given.keys() - SLOTS:
        raise BadInput(f"{min(unknown)} is not a valid argument; check its spelling (objects are passed as "
                       f"{', '.join(SLOTS)})")


def supplied(folder: RunFolder, experiment: Experiment, given: Mapping[str, Any], strict: bool | None,
             used: tuple[str, ...] = SLOTS) -> Experiment:
    """The recorded experiment with the user's objects in it.

    Args:
        folder: The run folder.
        experiment: The recorded experiment.
        given: Objects by slot. A slot that holds several takes a list.
        strict: Whether a mismatch raises BadInput or warns. With None, only a model's other code is a warning.
        used: The slots whose code will run. Functions still in memory are checked too, as their globals may differ.
    """
    check_slots(given)
    experiment = with_recorded_revisions(folder.path, experiment)
    is_same_task = same_samples(given.get("task"), experiment.task)   # first, so that no other file is looked for
    check_unchanged(folder.path, experiment if "task" in used else experiment.net, strict is not False)
    waiting = {slot: list(value) if isinstance(value, (list, tuple)) and slot != "task" else [value]
               for slot, value in given.items() if value is not None}

    def restore(part: UserObject) -> UserObject:
        is_strict = part.slot != "net" if strict is None else strict
        if waiting.get(part.slot):
            value = waiting[part.slot].pop(0)
            if isinstance(part, TorchModule):
                value = _with_initial_weights(folder, part, value.value if isinstance(value, TorchModule) else value)
            return part.restored(value, is_strict)
        is_function = part.available and callable(part.value) and not isinstance(part.value, nn.Module)
        if part.slot in used and is_function and (code := code_fingerprint(part.value)) != part.code_sha256:
            if not is_strict and code == part._link.substitute:   # it was accepted, with a warning
                return part
            return part.restored(part.value, is_strict)
        return part

    experiment = map_objects(experiment, restore)
    for slot, values in waiting.items():
        recorded = getattr(experiment, slot)
        wanted = getattr(recorded, "sha256", recorded)
        is_found = slot == "task" and is_same_task
        if not is_found and any(getattr(value, "sha256", value) != wanted for value in values):
            raise BadInput(f"{slot} does not match this run, which used {getattr(recorded, 'title', recorded._title)}; "
                           "pass the original, or omit the argument")
    return experiment


def _unfrozen(module: nn.Module) -> dict[str, Tensor]:
    return {name: tensor for name, tensor in named_tensors(module).items()
            if (tensor.requires_grad or not isinstance(tensor, nn.Parameter)) and not nn.parameter.is_lazy(tensor)
            and not tensor.is_sparse and tensor.dtype in tensor_file.KINDS}


def _with_initial_weights(folder: RunFolder, part: TorchModule, model: Any) -> Any:
    """A copy of `model` with the recorded initial weights, so that any instance of the same architecture matches."""
    initial = {name.partition("/")[2]: tensor for name, tensor in _read(folder).items() if name.startswith(part.sha256)}
    if not isinstance(model, nn.Module):
        if initial:
            raise BadInput(f"net = {model!r:.60} is not a module, but this run was given an instance of {part.title}; "
                           "pass an instance")
        return model
    model = TorchModule.snapshot(model)
    if BY_NAME in initial:
        by_name = json.loads(bytes(initial.pop(BY_NAME).tolist()))
        initial |= referenced(by_name, _unfrozen(model))
    shapes = [{name: list(t.shape) for name, t in tensors.items()} for tensors in (_unfrozen(model), initial)]
    if shapes[0] and not initial:
        raise BadInput(f"net = {type(model).__name__} is a module, but this run has no {INITIAL} for one; pass the "
                       f"function or class {part.title} that it was given")
    for name in (*shapes[0], *shapes[1]):
        if shapes[0].get(name) != shapes[1].get(name):
            here, there = (f"has shape {found[name]}" if name in found else "is missing or frozen" for found in shapes)
            raise BadInput(f"net = {type(model).__name__} does not match this run: {name} {here}, and in the run it "
                           f"{there}; pass a model with the original architecture")
    with torch.no_grad():
        for name, tensor in _unfrozen(model).items():
            tensor.copy_(initial[name])
    return model


def _read(folder: RunFolder) -> dict[str, Tensor]:
    path = folder.path / INITIAL
    if not path.is_file():
        return {}
    with suppress(SafetensorError, OSError):
        tensors, about = tensor_file.read(path)
        if (about or {}).get("digest") == fingerprint(sorted(tensors.items())):
            return tensors
    raise BadInput(f"{path} is damaged or unreadable; restore it from a copy")
