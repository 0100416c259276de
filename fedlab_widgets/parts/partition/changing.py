"""Data that depend on the round. Nothing is stored, so a resumed run, a branch and a worker all see the same."""

from __future__ import annotations

import math
from abc import abstractmethod
from collections.abc import Iterator, Mapping
from dataclasses import replace
from statistics import fmean
from typing import TYPE_CHECKING, Any, ClassVar, Literal

import torch
from pydantic import Field
from torch import Tensor
from torch.nn.functional import affine_grid, grid_sample

from ...core.data.client_data import Data, Shards, relabelled
from ...core.data.lazy_inputs import transformed
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.auto import auto_field
from ...core.spec.part import part, parts_in
from ...core.spec.problem import Problem
from ...core.types import Tables, View
from .base import Inner, Partition, Wrapper, nested
from .iid import IID
from .strata import require_classes

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment


class Changing(Wrapper):
    """Base class of partitions whose data change between phases of a run."""

    tag = "changing data"
    changes_over_rounds: ClassVar[bool] = True
    private_units: ClassVar[tuple[str, ...]] = ("client", "update")   # whose privacy guarantees survive the changes
    selects_by_label: ClassVar[bool] = False   # then samples that have no label belong to every phase

    def phase(self, round: int) -> int:
        """Return the phase, from 0, of a round, from 1. Each subclass has the field `every`, a phase's length."""
        return (round - 1) // dict(self)["every"]

    @abstractmethod
    def shards_in(self, phase: int, shards: Shards, data: Data, seed: int) -> Shards:
        """Return the clients' samples in a phase. It is called for the unlabelled samples too."""

    def test_set_in(self, phase: int, data: Data, seed: int) -> Data:
        """Return the data with the test set of a phase."""
        return data

    @property
    def changes_test_set(self) -> bool:
        return type(self).test_set_in is not Changing.test_set_in

    def metrics(self, tables: Tables, history: Mapping[int, Any]) -> tuple[dict[str, float], dict[str, View]]:
        """Return the metrics of an evaluation that depend on those of earlier rounds, and their plots."""
        return {}, {}

    def misfits(self, e: Experiment) -> Iterator[str]:
        if inner := changing(self.of):
            yield Problem(f"partition = {self._title} contains {inner._title}, and both change the data over rounds",
                          "remove one of them", "partition")
        for each in parts_in(e):
            if each.protected_unit not in ("", *self.private_units):
                yield Problem(f"partition = {self._title} changes the clients' samples, but {each.slot} = "
                              f"{each._title} accounts for privacy with fixed ones",
                              "use client-level privacy, or another partition",
                              ("partition", each.slot))


def changing(partition: Partition) -> Changing | None:
    """The part of a partition that changes the data, if it has one."""
    return next((each for each in nested(partition) if isinstance(each, Changing)), None)


def begins_phase(partition: Partition, round: int) -> bool:
    part = changing(partition)
    return part is not None and (round == 1 or part.phase(round) != part.phase(round - 1))


def in_round(plan: Plan, round: int) -> Plan:
    """The plan with the data of a round; the same object if it has them already."""
    e, world = plan.experiment, plan.world
    if (part := changing(e.partition)) is None or (phase := part.phase(max(round, 1))) == world.phase:
        return plan
    data, shards = original = world.original or (world.data, world.shards)
    hidden = shards.unlabelled and part.shards_in(phase, shards.unlabelled, data, world.seed)
    shards = replace(part.shards_in(phase, shards, data, world.seed), unlabelled=hidden)
    if shards.never_labelled and not part.selects_by_label:
        shards = replace(shards, never_labelled=part.shards_in(phase, shards.never_labelled, data, world.seed))
    data = replace(part.test_set_in(phase, data, world.seed), x=shards.x, y=shards.y, group=shards.group)
    world = replace(world, data=data, shards=shards, phase=phase, original=original)
    return replace(plan, world=world, expected=plan.participation.total_weight(world, e.aggregate))


@part
class Drift(Changing):
    """Drift: the meaning of the labels, or the inputs, change at regular intervals.

    The changes accumulate. With kind "labels", a random fraction `strength` of the classes, and at least two, exchange
    their labels y [n]. With "rotation", images turn anticlockwise by `strength` quarter turns. With "features", each
    feature moves by a Gaussian offset of standard deviation `strength`. Client i lags i mod (lag + 1) changes behind.
    Validation samples follow their client, and the test set follows the first. For gradual drift, use `every=1`.

    Raises BadInput if the kind does not fit the data. Source: drift that is staggered across clients, as in
    Jothimurugesan et al. (2023).
    """

    label = "Drift over rounds"
    private_units = (*Changing.private_units, "sample")   # each sample changes alone, and their number stays

    strength: float = Field(0.5, gt=0, le=1, title="drift strength", description="size of each change")
    every: int = Field(10, ge=1, le=100_000, title="rounds between changes",
                       description="rounds before the data change again")
    kind: Literal["labels", "rotation", "features"] = Field("labels", title="kind of drift", description="what changes")
    lag: int = Field(0, ge=0, le=100, title="largest lag", description="changes by which the last clients lag behind")
    of: Inner = auto_field(IID(clients=10))

    @property
    def needs_raw_inputs(self) -> bool:
        return self.kind != "labels"

    def shards_in(self, phase: int, shards: Shards, data: Data, seed: int) -> Shards:
        owner = shards.owners()[0] if shards.holder is None else shards.holder
        changes = (phase - owner % (self.lag + 1)).clamp(min=0)
        x, y = self._after(changes, shards.x, shards.y, data, seed)
        if self.kind == "labels" and shards.true_y is not None:
            shards = replace(shards, true_y=self._after(changes, None, shards.true_y, data, seed)[1])
        return replace(shards, x=x, y=y)

    def test_set_in(self, phase: int, data: Data, seed: int) -> Data:
        x, y = self._after(torch.full((len(data.test_y),), phase), data.test_x, data.test_y, data, seed)
        return replace(data, test_x=x, test_y=y)

    def _after(self, changes: Tensor, x: Any, y: Tensor, data: Data, seed: int) -> tuple[Any, Tensor]:
        """Inputs and targets after each sample's number of changes [n]."""
        if not changes.any():
            return x, y
        keys = seeds.keys(seed, "drift", 0, torch.arange(int(changes.max())))
        if self.kind == "rotation":
            angles = changes.double() * self.strength * math.pi / 2
            return transformed(x, lambda images, at: _rotated(images, angles[at])), y
        if self.kind == "features":
            steps = self.strength * seeds.normals(keys, x.shape[1:].numel())
            offsets = torch.cat([torch.zeros_like(steps[:1]), steps.cumsum(0)])
            return transformed(x, lambda inputs, at: inputs + offsets[changes[at]].to(inputs).view_as(inputs)), y
        classes = len(data.labels)
        labels = [torch.arange(classes)]
        for chosen in seeds.permutations(keys, classes)[:, :max(2, round(self.strength * classes))]:
            labels.append(labels[-1].index_put((chosen,), labels[-1][chosen.roll(1)]))
        return relabelled(x, y, torch.stack(labels)[changes, y.cpu().long()])

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        data, x = plan.world.data, plan.world.shards.x
        numeric = x.dim() > 1 and x.dtype.is_floating_point and not plan.world.reads_tokens
        needs = {"labels": ("one class label per sample", data.kind == "classification"),
                 "rotation": ("square images without masks",
                              numeric and x.dim() > 2 and x.shape[-1] == x.shape[-2] and data.kind != "segmentation"),
                 "features": ("floating-point inputs of one shape", numeric)}
        if self.kind not in (possible := [kind for kind, (_, fits) in needs.items() if fits]):
            yield Problem(f"partition.kind = {self.kind!r} needs {needs[self.kind][0]}",
                          f"choose {' or '.join(map(repr, possible)) or 'another partition'}", "partition task",
                          [{".kind": kind} for kind in possible])

    def remarks(self, plan: Plan) -> Iterator[str]:
        if not self.phase(plan.experiment.rounds):
            yield Problem(f"partition = Drift has no effect before round {self.every + 1}",
                          "raise rounds, or lower partition.every")

    def phrase(self) -> str:
        lag = f", which reached some clients up to {self.lag * self.every:,} rounds late" if self.lag else ""
        return (f"{self.of.phrase()}, with a drift ({self.kind}, strength {self.strength:g}) every {self.every:,} "
                f"rounds{lag}")


def _rotated(images: Tensor, angles: Tensor) -> Tensor:
    cos, sin, zero = angles.cos(), angles.sin(), torch.zeros_like(angles)
    matrices = torch.stack([cos, -sin, zero, sin, cos, zero], 1).view(-1, 2, 3).to(images)
    planes = images.reshape(len(images), -1, *images.shape[-2:])
    grid = affine_grid(matrices, [*planes.shape], align_corners=False)
    return grid_sample(planes, grid, padding_mode="border", align_corners=False).view_as(images)


@part
class ClassIncremental(Changing):
    """Class-incremental learning: the classes arrive in tasks, and the samples of earlier tasks are gone.

    During a task, clients train only on the samples whose labels y [n] belong to it. The last task lasts until the run
    ends. `accuracy` always covers all classes. The history also has the test accuracy of each task so far
    (`task_0_accuracy`, ...), their mean (`seen_accuracy`) and `forgetting`: how far a finished task's accuracy lies
    below its best at the end of any finished task, on average.

    Raises BadInput for more tasks than classes, and with sample-level privacy. Source: the forgetting measure of
    Chaudhry et al. (2018).
    """

    label = "Class-incremental tasks"
    selects_by_label = True

    tasks: int = Field(2, ge=2, le=100, title="number of tasks", description="they divide the classes evenly")
    every: int = Field(10, ge=1, le=100_000, title="rounds per task", description="rounds before the next task begins")
    shuffle: bool = Field(False, title="shuffle classes", description="draw the order of the classes by the seed")
    of: Inner = auto_field(IID(clients=10))

    def phase(self, round: int) -> int:
        return min(super().phase(round), self.tasks - 1)

    def _task_of(self, classes: int, seed: int) -> Tensor:
        order = seeds.permutations(seeds.keys(seed, "class order", 0, 0), classes)
        return (order if self.shuffle else torch.arange(classes)) * self.tasks // classes

    def shards_in(self, phase: int, shards: Shards, data: Data, seed: int) -> Shards:
        current = self._task_of(len(data.labels), seed)[shards.true_labels.long()] == phase
        return shards.only(current | ~shards.owners()[1])

    def metrics(self, tables: Tables, history: Mapping[int, Any]) -> tuple[dict[str, float], dict[str, View]]:
        confusion, now = tables.test_counts.sum(0).double(), self.phase(tables.round)
        if not confusion.numel():
            raise BadInput("partition = ClassIncremental needs a confusion matrix, which this run does not record; "
                           "give the model one output per class, and with hundreds of classes lower evaluate.clients")
        task = self._task_of(len(confusion), tables.seed)
        accuracies = task.bincount(confusion.diagonal()) / task.bincount(confusion.sum(1))
        found = {f"task_{i}_accuracy": float(accuracies[i]) for i in range(now + 1)}
        ends = [{name: value for name, value in history.get(self.every * (i + 1), {}).items() if value is not None}
                for i in range(now)]
        drops = [max(end.get(name, math.nan) for end in ends[i:]) - found[name]
                 for i, name in enumerate([*found][:now]) if not math.isnan(found[name])]
        view = View("lines", "Accuracy by task", "Test accuracy on each task's classes. A falling line is forgetting.",
                    tuple(f"task {i}" for i in range(now + 1)),
                    tuple(None if math.isnan(value) else value for value in found.values()))
        means = {"forgetting": fmean(drops or [math.nan]), "seen_accuracy": float(accuracies[:now + 1].nanmean())}
        return means | found, {"tasks": view}

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        require_classes(plan.world.data, self.name)
        if self.tasks > (classes := len(plan.world.data.labels)):
            yield Problem(f"partition.tasks = {self.tasks} exceeds the {classes} classes", f"use at most {classes}",
                          "partition task", [{".tasks": classes}])

    def remarks(self, plan: Plan) -> Iterator[str]:
        if self.every % (interval := plan.experiment.evaluate.every):
            yield Problem(f"forgetting is not recorded, because evaluate.every = {interval} misses the ends of tasks",
                          f"set it to a divisor of {self.every}")
        if (reached := self.phase(plan.experiment.rounds) + 1) < self.tasks:
            yield Problem(f"the run ends after {reached} of its {self.tasks} tasks",
                          f"set rounds to {self.tasks * self.every}, or lower partition.every")

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, and the classes arrived in {'random' if self.shuffle else 'ascending'} order, in "
                f"{self.tasks} tasks of {self.every:,} rounds")
