"""Pretrained BatchNorm statistics stay fixed under adapters, differential privacy and secure aggregation."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from torch import nn

from ...core.layout import Layout
from ...core.notes import Note
from ...core.spec.part import parts_in
from ...core.user_code.module_copy import copy_module
from ...core.world import World
from ...parts.net.base import Net
from .fast_path_checks import for_stacking
from .model_probe import smallest_batch

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

FEWEST_BATCHES = 10  # fewer are a check of the model's shapes rather than pretraining


def pretrained_norms(world: World) -> list[str]:
    """The names of the layers whose running statistics were trained before the run, and would change in it."""
    changing = world.layout.buffer_names
    layers = world.net.named_modules()
    return [name for name, layer in layers if f"{name}.running_var" in changing and _is_pretrained(layer)]


def _is_pretrained(layer: nn.Module) -> bool:
    buffers = dict(layer.named_buffers())
    batches = int(buffers.get("num_batches_tracked", 0))  # 0 in checkpoints without the counter
    return not 0 < batches < FEWEST_BATCHES and bool((buffers["running_var"] != 1).any())


def with_fixed_statistics(e: Experiment, world: World) -> World:
    """The world in which the layers whose statistics stay fixed are in eval mode, and their buffers are not sent."""
    names = _layers_to_fix(e, world)
    if not names:
        return world
    net = copy_module(world.net, share_frozen=True)
    for name in names:
        layer = net.get_submodule(name).eval()
        vars(layer)["train"] = partial(_keep_mode, layer)  # a training function may call `model.train()`
    layout = _without_buffers(world.layout, names)
    note = Note(f"the pretrained running statistics stay fixed, as in eval mode (first layer: {names[0]})")
    world = replace(
        world,
        net=net,
        layout=layout,
        sent=replace(world.sent, total=layout.total),
        channels_last=None if world.channels_last is None else net,
        notices=(*world.notices, note),
        why="the model has running statistics",
    )
    with world.seeded("trial", 0, 0):
        min_batch = smallest_batch(world, copy_module(net, share_frozen=True))
    world = replace(world, min_batch=min_batch)
    if world.stacking or world.lanes:  # it was verified in train mode
        return for_stacking(replace(world, stacking="", lanes=False, obstacle=""), e)
    return world


def _layers_to_fix(e: Experiment, world: World) -> list[str]:
    if not world.layout.buffers or world.trains_all_statistics:
        return []
    has_adapter = any(isinstance(part, Net) and part.tuned_base for part in parts_in(e))
    if not (has_adapter or e.is_private):
        return []
    names = pretrained_norms(world)
    if e.local.protected_unit or e.distribute.keeps_models:
        return names
    # A method such as FedBN asks for each client's own statistics, and never sends them.
    sent = world.layout.buffer_columns(e.distribute.kept(world.layout), outside=True)
    offsets = {buffer.name: buffer.offset for buffer in world.layout.buffers}
    return [name for name in names if any(offsets[f"{name}.running_var"] in range(*span) for span in sent.ranges)]


def _keep_mode(layer: nn.Module, mode: bool = True) -> nn.Module:
    for child in layer.children():
        child.train(mode)
    return layer


def _without_buffers(layout: Layout, layers: list[str]) -> Layout:
    total = layout.buffers[0].offset
    buffers = {}
    for buffer in layout.buffers:
        if buffer.name.rpartition(".")[0] not in layers:
            buffers[buffer.name] = buffer._replace(offset=total)
            total += buffer.shape.numel()
    read_only = tuple(name for name in layout.server_buffers if name in buffers)
    return replace(layout, total=total, buffers=tuple(buffers.values()), server_buffers=read_only)
