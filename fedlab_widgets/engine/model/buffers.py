"""Buffers that change during training, such as BatchNorm's running statistics.

They occupy the end of the flat model but are not part of an update: a codec, noise or server momentum could make a
variance negative. Clients send them uncompressed and the server takes their weighted mean. Buffers of layers that stay
local (FedBN), and all buffers of clients with models of their own, are never sent.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import torch
from torch import Tensor

from ...core.layout import Coordinates
from ...core.notes import Note
from ...core.round_state import Round
from ...core.spec.problem import PrivacyProblem, Problem
from ...core.stages import Point
from ...core.types import ClientTable, PartState, RunState, payload_bytes
from ...core.user_code.user_objects import runs_user_code
from ...core.world import World
from .fixed_statistics import pretrained_norms
from .model_probe import written_frozen_weight

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from ..plan import Plan


def initial(plan: Plan, model: Tensor) -> PartState:
    """The table of buffers that stay with clients, from the initial model [P]."""
    local = plan.local_buffers
    return PartState({"local": ClientTable(plan.world.clients, local.take(model))} if local.width else {})


def start_models(plan: Plan, state: RunState, ids: Tensor) -> Tensor:
    """The flat models [C, P] that clients `ids` start from, with their buffers."""
    models = plan.experiment.distribute.start(plan.world, state, ids)
    if plan.shared_buffers.width:
        models = plan.shared_buffers.put(plan.shared_buffers.take(state.model).expand(len(ids), -1), into=models)
    if plan.local_buffers.width:
        models = plan.local_buffers.put(state.memory["buffers"].own["local"].gather(ids), into=models)
    return models


def size(plan: Plan) -> int:
    """Bytes of buffers that a client downloads, and uploads, in a round."""
    return payload_bytes(plan.shared_buffers.width, plan.world.dtype)


def after_training(round: Round, end: Tensor) -> Tensor | None:
    """On clients with the trained models [C, P]: keep the local buffers, and return all buffers [C, Q]."""
    plan, layout = round.plan, round.plan.world.layout
    if plan.local_buffers.width:
        round.update("buffers", PartState({"local": plan.local_buffers.take(end).clone()}))
    return layout.buffer_columns(("*",)).take(end).clone() if layout.buffers else None


def averaged(round: Round, model: Tensor) -> Tensor:
    """The new global model [P] with the mean of the clients' buffers.

    Where clients have models of their own, their mean model is evaluated for comparison and gets mean buffers too.
    """
    plan, state, e = round.plan, round.state, round.plan.experiment
    every, weights = plan.world.layout.buffer_columns(("*",)), round.weights * (round.cohort.sizes > 0)
    mean = every.take(state.model)
    if weights.sum():
        mean = (weights / weights.sum()).to(model) @ torch.stack(round.buffers)
    model = round.run(Point.BUFFERS, every.put(mean, into=model))
    if e.distribute.keeps_models and not _protection(plan):
        return model
    return plan.local_buffers.put(plan.local_buffers.take(state.model), into=model)


def columns(e: Experiment, world: World, shared: bool) -> Coordinates:
    """The buffers that are sent, or those that stay local."""
    local = ("*",) if e.distribute.keeps_models else e.distribute.kept(world.layout)
    return world.layout.buffer_columns(local, outside=shared)


def incompatibilities(plan: Plan) -> Iterator[str]:
    """Settings that cannot work with the model's buffers, each with its fix."""
    e, world = plan.experiment, plan.world
    # All copies of the model share their frozen parameters, so a write would reach the global model without noise.
    if e.local.protected_unit and runs_user_code(e.net) and (name := written_frozen_weight(world)):
        yield PrivacyProblem(f"the model's forward pass writes to the frozen parameter {name}, which the privacy "
                             f"guarantee of local = {e.local._title} does not cover",
                             "leave it unchanged in forward; for an embedding, remove max_norm and scale its rows once "
                             "with weight.renorm_(2, 0, max_norm)", "local")
        return
    if not world.layout.buffers:
        return
    model = f"net = {getattr(e.net, 'title', e.net._title)} has running statistics ({world.layout.buffer_names[0]})"
    fix = "replace its untrained BatchNorm layers with GroupNorm, as fl.replace_batch_norm(model) does"
    if pretrained := pretrained_norms(world):   # GroupNorm would discard what the weights rely on
        fix = "freeze the pretrained BatchNorm layers with .requires_grad_(False).eval()"
    if e.local.protected_unit:
        yield Problem(f"{model}, which the privacy guarantee of local = {e.local._title} does not cover", fix,
                      "local")
    elif not e.local.updates_buffers:
        yield Problem(f"{model}, which local = {e.local._title} does not update",
                      fix if pretrained else f"{fix}, or freeze these layers in eval mode", "local")
    elif plan.shared_buffers.width and (protection := _protection(plan)):
        yield Problem(f"{model}, which would reach the server unprotected by {protection}",
                      f"{fix}, or keep them local with distribute=fl.LocalLayers(layers=['@norm'])")


def notices(plan: Plan) -> Iterator[str]:
    """What a user should know about the buffers before the run."""
    if plan.shared_buffers.width and plan.experiment.attack is not None:
        yield Note(
            "running statistics are averaged separately from the updates: model poisoning does not alter them, and "
            "a robust aggregator does not filter them")


def _protection(plan: Plan) -> str:
    e = plan.experiment
    if e.privatise:
        return f"privatise = {e.privatise._title}"
    return f"encode = {e.encode._title}" if e.encode.sums else ""
