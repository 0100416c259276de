"""The settings in a run's `Started` event: what resuming must repeat, and what reports need without the data."""

from __future__ import annotations

import platform
import re
from contextlib import suppress
from functools import cache
from pathlib import Path

import torch

from ..core.threads import float32_convolutions, float32_products, is_deterministic
from ..core.user_code.user_objects import code_versions
from ..core.version import REVISION, __version__
from ..engine.execution.executors import Executor, fitting
from ..engine.metrics.held_out import repeats
from ..engine.plan import Plan
from ..engine.recording.scoring_record import scoring_record
from ..parts.net.language_model import language_model
from .store.placement import Settings

ACCOUNTING = 2  # `stored/privacy_corrections.py` checks the epsilon of runs that have not recorded it


def settings(plan: Plan, executor: Executor) -> Settings:
    """The settings of a run with this plan and settled executor, as JSON values."""
    return {
        **_placement(plan, executor),
        **_environment(),
        **_privacy(plan),
        **_model_size(plan),
        **_metrics(plan),
        **_inputs_and_outputs(plan),
        "code": code_versions(plan.experiment),
        "privacy_accounting": ACCOUNTING,
        "revision": REVISION,
    }


def _placement(plan: Plan, executor: Executor) -> Settings:
    device = plan.world.device
    _, reason = fitting(plan.world, executor)
    placement = {**executor.describe(), "why": reason, "threads": 1, "device": str(device)}
    if placement.get("num_gpus"):  # a cluster's workers do not share this process's switch
        placement["deterministic"] = plan.experiment.deterministic
    elif device.type != "cpu":
        placement["deterministic"] = plan.experiment.deterministic or is_deterministic()
    if device.type == "cuda":
        placement["gpu"] = torch.cuda.get_device_name(device)
        placement["products"] = float32_products()
        placement["convolutions"] = float32_convolutions()
    return placement


def _environment() -> Settings:
    return {
        "fedlab_widgets": __version__,
        "torch": torch.__version__,
        "python": platform.python_version(),
        "machine": platform.machine(),
        "processor": _processor(),
    }


@cache
def _processor() -> str:
    """The CPU's maker and the widest instructions that torch uses on it: kernels are chosen by both."""
    maker = "" if platform.system() == "Linux" else platform.processor()
    with suppress(OSError):
        if vendor := re.search(r"vendor_id\s*: (\w+)", Path("/proc/cpuinfo").read_text("utf-8")):
            maker = vendor[1]
    return f"{maker} {torch.backends.cpu.get_cpu_capability()}".strip()


def _privacy(plan: Plan) -> Settings:
    world = plan.world
    privacy: Settings = {}
    if plan.ledger:
        privacy["delta"] = plan.ledger.delta
        privacy["noise_multiplier"] = plan.ledger.noise_multiplier
    if world.asks_for_secrecy:
        privacy["secret_noise"] = True
    if world.protects_persons:
        privacy["persons"] = world.protected_counts.tolist()
    if world.shards.ids is not None:
        privacy |= {"samples_per_id": repeats(plan), "permutes_ids": True}
    return privacy


def _model_size(plan: Plan) -> Settings:
    """The size of a whole language model, of which often only a part is trained."""
    world = plan.world
    if world.data.kind != "language" and language_model(world.net) is None:
        return {}
    count = sum(parameter.numel() for parameter in world.net.parameters())
    return {"model_bytes": count * world.dtype.itemsize}


def _metrics(plan: Plan) -> Settings:
    metrics = plan.world.task.scoring(plan.world.data)
    is_raised = plan.evaluation_interval > plan.experiment.evaluate.every
    return {
        "directions": {metric.name: metric.higher_is_better for metric in metrics if metric.function is None},
        "metrics": [metric.name for metric in metrics],
        **scoring_record(plan),
        **({"automatic_interval": plan.evaluation_interval} if is_raised else {}),
    }


def _inputs_and_outputs(plan: Plan) -> Settings:
    data = plan.world.data
    description: Settings = {}
    if plan.experiment.net.cached_backbone:
        description["features"] = data.x.shape[1]
    if loss := plan.world.task._own_loss_name:
        description["loss"] = loss
    if data.activation:
        description["activation"] = data.activation
    if data.target_std:
        description["targets"] = [data.target_mean, data.target_std]
    return description
