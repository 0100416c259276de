"""The model that `Run.predict` and `Run.save_model` share: the one that was evaluated, with its thresholds."""

from __future__ import annotations

import warnings
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.events import Started
from ...core.spec.guarantee import LOCAL_THRESHOLDS, PERSONALISED_MODELS
from ...core.user_code.user_objects import runs_user_code
from ...engine.build_world import cpu_world, rows_of
from ...experiments.experiment import Experiment
from ...parts.net.special_modules import Proxy, TextReader
from ...parts.task.base import Task
from ...parts.task.recommendation import Recommendation
from ...parts.task.supervised import Supervised
from ..store.run_folder import SNAPSHOT, RunFolder
from ..store.stored_run import StoredRun
from .backbone import WholeModel, transformed_shape

if TYPE_CHECKING:
    from ...parts.net.pretrained import Pretrained

EMULATOR = "clients' emulator"


@dataclass(frozen=True)
class FinalModel:
    """Everything that turns new samples into predictions, and nothing else of the run."""

    net: nn.Module
    task: Task
    kind: str
    labels: list[str]
    groups: list[str]
    row_shape: list[int]               # of one sample; empty if it varies
    select: Callable[[Any], Tensor]    # finds the prediction among the outputs of `net`
    schema: dict[str, Any] | None      # of the training table, or None
    offsets: Tensor | None             # for `with_thresholds`: those of each group, then zeros for samples in none
    description: str
    round: int
    custom: bool = False               # whether the model is the user's, and so may return probabilities
    is_personalised: bool = False
    backbone: Pretrained | None = None   # a named one, if `net` is only its head, and `row_shape` that of its features
    transform: Any = None                # that of the user's own backbone, which is part of `net`

    @property
    def input(self) -> dict[str, Any]:
        """The description that `model_inputs` follows."""
        if self.schema:
            return {"input": "table", "schema": self.schema}
        about = self.task._input_description([] if isinstance(self.net, TextReader) else self.row_shape)
        if (self.backbone or self.transform) and (images := self.task._original_images):
            about = {"input": "images", "images": images}
        if self.backbone:
            about["backbone"] = {"pooling": [*self.backbone.pooling], "norm": self.backbone.norm_for(self.kind)}
        return about | ({"needs_transform": True} if self.transform else {})

    @property
    def classes(self) -> list[Any]:
        """The value of the user's target for each of the `labels`."""
        return self.task._class_values(self.labels)

    @property
    def fitted_locally(self) -> list[str]:
        """What it holds if the run fits that on each client, as `Guarantee.not_covered` names it."""
        return [PERSONALISED_MODELS] * self.is_personalised + [LOCAL_THRESHOLDS] * (self.offsets is not None)


def final_model(run: StoredRun, client: int | str | None, best: bool, thresholds: bool, plugged_in: bool) -> FinalModel:
    """Load a run's model for prediction; the arguments are those of `Run.predict`."""
    if isinstance(run.experiment.task, Recommendation):
        raise BadInput("this run ranks items for users, so it has no per-sample predictor; use run.recommend() for "
                       "rankings, or run.model() for the weights")
    client = run._client_id(client)
    net, e = run._model_as_trained(client, best=best), run.experiment
    start = next((event for event in run.events if isinstance(event, Started)), None)
    if start is None:
        raise BadInput(f"{run.path} has a checkpoint but no recorded events; restore events.jsonl from a copy")
    folder, checkpoint = RunFolder(run.path), run._checkpoint(best)
    is_global = client is None or not e.own_models or start.pooled
    description = "global model" if is_global else f"personalised model of client {client}"
    if isinstance(net, Proxy):   # it holds the withheld blocks too
        net = net.plugged_in() if plugged_in else net.net
        description = "owner's full model" if plugged_in else EMULATOR
    elif plugged_in:
        raise BadInput(f"plugged_in = True needs net = Offsite, and this run has net = {e.net._title}; leave it out")
    # The full model of an offsite run is evaluated without the emulator's thresholds.
    offsets = _offsets(folder, checkpoint, e, start, client) if thresholds and not plugged_in else None
    if client is None and (e.distribute.keeps_models or e.personalised):
        warnings.warn(f"this run's {start.metric} is that of each client's personalised model. Without client= you get "
                      f"the {'average of their weights' if e.distribute.keeps_models else 'global model'}, which is "
                      f"reported as shared_{start.metric}", stacklevel=3)
    round = folder.checkpoint_round(checkpoint)
    warn_if_behind(run, checkpoint, round)
    task = e.task
    if isinstance(task, Supervised) and (scale := start.settings.get("targets")):   # private training has its own
        task = task.model_copy(update={"target_mean": tuple(scale[0]), "target_std": tuple(scale[1])})
    backbone, transform = e.net.cached_backbone, None
    if backbone and backbone.module:
        transform = backbone.module.value.transform
        shape = transformed_shape(backbone, task) if transform else row_shape(e)
        net, backbone = WholeModel(backbone, net, start.kind), None
    else:
        shape = [start.settings["features"]] if backbone else row_shape(e)
    return FinalModel(net, task, start.kind, start.labels, start.groups, shape, _selector(e), folder.schema(),
                      offsets, description, round, runs_user_code(e.net), client is not None, backbone, transform)


def warn_if_behind(run: StoredRun, checkpoint: str, round: int) -> None:
    if checkpoint == SNAPSHOT and round < len(run.rows):
        warnings.warn(f"the last checkpoint is of round {round}, but {len(run.rows)} rounds are recorded; resume the "
                      "run to get its latest model", stacklevel=4)


def row_shape(e: Experiment) -> list[int]:
    """The shape of one sample's features; empty if it varies."""
    declared = e.task.shape if isinstance(e.task, Supervised) else ()   # other tasks may mean anything by `shape`
    return list((declared or (rows_of(e.task) if e.net.cached_backbone else cpu_world(e).data).x.shape)[1:])


def _selector(e: Experiment) -> Callable[[Any], Tensor]:
    if e.net.own_task or isinstance(e.task, Supervised):
        return (e.net.own_task or e.task).prediction
    data = cpu_world(e).data
    return partial(e.task.prediction, data=data)


def _offsets(folder: RunFolder, checkpoint: str, e: Experiment, start: Started, client: int | None) -> Tensor | None:
    """The thresholds that were chosen after training, of this client alone; None if there are none."""
    place = next((i for i, part in enumerate(e.fairness) if part.post_processes), None)
    if place is None:
        return None
    each = folder.tensor(f"memory/fairness/shared/{place}.server answers", checkpoint=checkpoint)
    if not torch.any(each != 0):   # the run has not reached its last round
        return None
    ids = [one["client"] for one in start.clients]
    alike = bool((each == each[0]).all())
    if not alike and client not in ids:
        raise BadInput(f"client = {client}: each evaluation client has its own thresholds; "
                       + advice("client", f"choose one, as in client={ids[0]}"))
    by_group = each[0 if alike else ids.index(client)].view(len(start.groups), -1)
    return torch.cat([by_group, torch.zeros_like(by_group[:1])])
