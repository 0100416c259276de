"""Rebuilding a trained module from a run's checkpoint."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn

from ...core.advice import advice
from ...core.data.model_io import main_output
from ...core.errors import BadInput
from ...core.events import Event
from ...core.layout import Layout, converted, named_tensors
from ...core.net_kinds import net_of
from ...core.spec.part import parts_in
from ...core.types import RunState
from ...core.user_code.cpu_only import cpu_only
from ...core.user_code.module_copy import move
from ...core.user_code.user_objects import implements, user_defines
from ...core.version import REVISION, revision_of
from ...engine.build_world import cpu_world, initialising
from ...engine.metrics.evaluation import have_trained
from ...engine.plan import Plan, begin, plan_for_reading
from ...experiments.experiment import Experiment
from ...parts.net.torch_module import TorchModule
from ...parts.partition.changing import in_round
from ...parts.task.arrays import has_rows
from ...parts.task.supervised import Supervised
from .external_files import with_recorded_revisions
from .placement import last_settings
from .run_folder import SNAPSHOT, RunFolder


def restored(folder: RunFolder, e: Experiment, checkpoint: str = SNAPSHOT,
             with_blocks: bool = True) -> tuple[Plan, RunState]:
    """A run's plan and its state in the file `checkpoint`, on the CPU. Call it, and use them, inside `cpu_only`."""
    e, events = with_recorded_revisions(folder.path, e), []
    with suppress(BadInput):   # the revision decides which state there is, but a damaged event log need not matter
        events = folder.events()
    plan = plan_for_reading(e, cpu_world(e, events))
    blank = begin(plan)
    if events and (revision := revision_of(last_settings(events))) < REVISION:
        from ...stored.earlier_runs import earlier_blank

        blank = earlier_blank(blank, revision)
    state = folder.snapshot(blank, checkpoint, with_blocks)
    if state is None:
        raise folder.lack_of(checkpoint)
    return in_round(plan, state.round), state


def trained_model(folder: RunFolder, e: Experiment, client: int | None, checkpoint: str,
                  events: Iterable[Event]) -> nn.Module:
    """The global model, or a client's, from the file `checkpoint`; see `Run.model`."""
    _refuse_models_at_sites(e, client)
    if client is not None:
        with cpu_only(events):
            return _with_data(*restored(folder, e, checkpoint), client)
    needs_warming = bool(_warming_parts(e))
    if not has_rows(e.task) and _has_one_model(e) and (not needs_warming or _warms_without_data(e)):
        return _without_data(folder, e, checkpoint, needs_warming)
    if _skips_trials(e):
        return _without_data(folder, e, checkpoint)
    with cpu_only(events):
        return _with_data(*restored(folder, e, checkpoint, with_blocks=_is_client_state(e)), None)


def _refuse_models_at_sites(e: Experiment, client: int | None) -> None:
    is_global = client is None and e.personalised and e.local.has_global_model
    if e.task.at_sites and e.own_models and not is_global:
        raise BadInput("the personalised models of this run stay at the sites; each has its own in exports/, and as a "
                       "state_dict in models/, inside the folder of fedlab site")


def _skips_trials(e: Experiment) -> bool:
    """Whether the global model is a user's, which may be large, and is whole without trial batches or client state."""
    is_costly = isinstance(e.net, TorchModule) or e.net.cached_backbone is not None
    return is_costly and isinstance(e.task, Supervised) and not (e.own_models or _warming_parts(e))


def _is_client_state(e: Experiment) -> bool:
    """Whether some of the run's model is stored with a client."""
    return _is_pooled(e) or not _has_one_model(e)


def with_target_units(model: nn.Module, e: Experiment, events: Sequence[Event]) -> nn.Module:
    """A run's model, changed so that a regression's outputs are in the target's units."""
    task: Any = e.task
    if e.net.own_task or not getattr(task, "target_std", ()):
        return model
    from ...core.user_code.target_units import in_target_units

    settings = last_settings(events)
    source = task if settings else cpu_world(e).data   # private training and bounded models have scales of their own
    mean, std = settings.get("targets", (source.target_mean, source.target_std))
    if not any(mean) and set(std) == {1}:
        return model
    # The hook of a pickled model should not hold the task and its data.
    has_own_output = task.output_spec.selected or user_defines(task, "prediction")
    select = task.prediction if has_own_output else partial(main_output, classes=len(std))
    shape = [settings["features"]] if "features" in settings else task._sizes().shape
    x = torch.randn(8, *shape, generator=torch.Generator().manual_seed(0))
    trials = x.to(next(model.parameters(), x).dtype), (x > 0).long()
    return in_target_units(model, torch.tensor([mean, std], dtype=torch.float64), select, trials)


def _warming_parts(e: Experiment) -> list[Any]:
    """The parts without whose preparation the checkpoint is not a whole model."""
    return [part for part in parts_in(e) if getattr(part, "needs_rows", False)]


def _has_one_model(e: Experiment) -> bool:
    """Whether the model is whole without choosing a client."""
    is_shared = e.local.has_global_model and not implements(e.distribute, "kept")
    return not e.per_architecture and (_is_pooled(e) or is_shared)


def _is_pooled(e: Experiment) -> bool:
    """Whether a single client holds all weights, as in centralised training."""
    return e.distribute.pools and not e.distribute.shares_weights and not e.personalised and not e.task.at_sites


def _warms_without_data(e: Experiment) -> bool:
    """Whether the weights that the checkpoint lacks, such as those beneath an adapter, follow from the settings."""
    if not e.task._has_placeholders or e.net.public_rows or e.net.cached_backbone:
        return False
    is_custom = any(user_defines(part, "build_for", "warm", "prepare") for part in parts_in(e) if part.slot == "net")
    return not is_custom and all(part.slot == "net" and part._warms_on_any_samples for part in _warming_parts(e))


def _with_data(plan: Plan, state: RunState, client: int | None) -> nn.Module:
    e, world = plan.experiment, plan.world
    clients = world.shards.before_pooling.clients
    if client is not None and not 0 <= client < clients:
        raise BadInput(f"client = {client} is not a valid client ID: valid IDs are 0 to {clients - 1}")
    if client is not None and world.pooled_panel is not None:   # they all use the one model
        client = 0
    if client is None and plan.architectures:
        raise BadInput("this run has no global model, but one for each architecture; "
                       + advice("client", "choose a client, as in client=0"))
    local_statistics = plan.local_buffers.width and not e.distribute.keeps_models
    local_layers = world.layout.columns(e.distribute.kept(world.layout)).width or not e.local.has_global_model
    if client is None and (local_layers or local_statistics):
        if len(world.eligible) > 1:
            raise BadInput("every client of this run has local layers, so there is no global model; "
                           + advice("client", f"choose a client, as in client={world.eligible[0]}"))
        client = world.eligible[0]
    if client is not None and not have_trained(plan, state, torch.tensor([client])).all():
        raise BadInput(f"client = {client} has a personalised model but never participated, so it is untrained; choose "
                       "a client with trips above 0 in run.clients")
    world, rows = (world, state.model[None]) if client is None else plan.predictors(state, torch.tensor([client]))
    return net_of(world.module(rows[0], share_frozen=False), client or 0)


def _without_data(folder: RunFolder, e: Experiment, checkpoint: str, warm: bool = False) -> nn.Module:
    task: Any = e.task
    flat, saved = folder.global_model(checkpoint)
    shape = [last_settings(folder.events())["features"]] if e.net.cached_backbone else task.shape[1:]
    with initialising(e.net, e.seed):
        model = e.net.build(torch.Size(shape), getattr(task, "outputs", None) or len(task.labels))
        if warm:
            e.net.warm(model, task._placeholders())
    move(model, flat.device, flat.dtype)
    _load(model, saved or Layout.of(model).views(flat))   # the oldest checkpoints do not name their tensors
    if _is_pooled(e):
        plain = Layout.of(model)
        buffers = tuple(name for name in saved if name not in (*plain.names, *plain.server_buffers))
        _load(model, _of_single_client(folder, checkpoint, Layout.of(model, buffers), flat))
    model.eval()
    return model


def _of_single_client(folder: RunFolder, checkpoint: str, layout: Layout, flat: Tensor) -> dict[str, Tensor]:
    """The weights and running statistics of client 0, by name."""
    tables = {"own/rows": layout.columns(("*",)), "memory/buffers/own/local/rows": layout.buffer_columns(("*",))}
    for name, columns in tables.items():
        if columns.width:
            flat = columns.put(folder.tensor(name, 0, checkpoint)[None], into=flat)[0]
    return layout.state(flat)


@torch.no_grad()
def _load(model: nn.Module, saved: dict[str, Tensor]) -> None:
    tensors = named_tensors(model)
    for name in (*saved, *(name for name, tensor in tensors.items() if tensor.requires_grad and name not in saved)):
        tensor: Any = tensors.get(name)
        if name in saved and nn.parameter.is_lazy(tensor):
            tensor.materialize(saved[name].shape)
        if name not in saved or tensor is None or tensor.shape != saved[name].shape:
            raise BadInput(f"net = {type(model).__name__} does not match this run: {name} is missing or has another "
                           "shape; pass a model with the original architecture")
        tensor.copy_(converted(saved[name], tensor))
