"""A small experiment around one part: 220 samples, two groups, ten clients, a logistic model, four rounds."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cached_property, lru_cache
from typing import Any

import numpy as np
import torch
from pydantic import Field

from ..core.data.client_data import Data
from ..core.errors import BadInput
from ..core.spec.part import Part, lookup, slot
from ..core.spec.secrecy import with_seeded_noise
from ..core.threads import one_thread
from ..core.types import RunState
from ..engine.build_world import world_of
from ..engine.driver import Driver
from ..engine.execution.executors import Executor, Stacked
from ..engine.plan import Plan, begin, prepare
from ..experiments.experiment import Evaluation, Experiment, Unchecked
from ..parts.aggregate import Gossip, Mean
from ..parts.evaluate import Accuracy
from ..parts.local import SGD
from ..parts.net import Logistic
from ..parts.partition import IID
from ..parts.schedule import Synchronous
from ..parts.task.array_reader import from_arrays
from ..parts.task.arrays import Arrays
from ..parts.task.base import Task

ROWS, CLIENTS, ROUNDS, WARM = 220, 10, 4, 2
CARD = "cuda:0" if torch.cuda.is_available() else None   # what the contracts of a GPU are held to on
BASE: dict[str, Any] = {"name": "contract", "rounds": ROUNDS, "seed": 3}


class Excerpt(Task):
    """The first 176 training and 44 test samples of another task, so that checking it is quick."""

    name = "excerpt"

    of: slot(Task) = Field(..., description="the task that provides the samples")   # type: ignore[valid-type]

    def load(self) -> Data:
        data = _loaded(self.of)
        cut = {k: v[:176] for k, v in vars(data).items() if k in ("x", "y", "group")}
        cut |= {k: v[:44] for k, v in vars(data).items() if k in ("test_x", "test_y", "test_group")}
        return replace(data, **cut, client=None, test_client=None, is_validation=None)

    def loss(self, outputs: torch.Tensor, y: torch.Tensor) -> torch.Tensor:
        return self.of.loss(outputs, y)


@lru_cache(maxsize=1)
def _loaded(task: Task) -> Data:
    return task.load()


def _rows(shape: tuple[int, ...]) -> Arrays:
    draw = np.random.default_rng(0)
    x = draw.normal(size=(ROWS, *shape))
    group = draw.integers(0, 2, ROWS)
    y = (x.reshape(ROWS, -1)[:, :3].sum(1) + group + draw.normal(size=ROWS) > 0.5).astype(int)
    return from_arrays(x, y, group=group, client=np.arange(ROWS) % CLIENTS, favourable=1,
                       name="contract rows")


@lru_cache(maxsize=1)
def table() -> Arrays:
    """Five features, two labels, two groups, and each sample's client."""
    return _rows((5,))


@lru_cache(maxsize=1)
def images() -> Arrays:
    """The same as grey images of 8 x 8."""
    return _rows((1, 8, 8))


@lru_cache(maxsize=1)
def tokens() -> Arrays:
    """Six tokens in a row, of seven; the last one is the label."""
    x = np.random.default_rng(0).integers(0, 7, (ROWS, 6))
    return from_arrays(x, x[:, -1], client=np.arange(ROWS) % CLIENTS, name="contract tokens")


def _net(net: Part) -> dict:
    """A net, with the first of the toy tasks that it can read, unless it has one of its own."""
    if "task" in beside(net):
        return {"net": net}
    for task in (table(), images(), tokens()):
        e = Experiment(**BASE, **beside(net) | {"net": net, "task": task})
        try:
            plan_of(e)
            return {"net": net, "task": task}
        except BadInput as error:
            reason = error
    raise reason


def _oracle(oracle: Part) -> dict:
    """An oracle runs only inside the search for heavy hitters."""
    return {"local": lookup("local", "fl.prefix_extension").model_validate({"shared": 2, "k": 3, "oracle": oracle})}


def beside(part: Part) -> dict:
    """The settings of a part's `example`, as parts."""
    settings = type(part).example(part)
    made = Unchecked(**settings)
    return {name: getattr(made, name) for name in settings}


# How a part of each slot is put into an experiment, and where its fields are found in it.
PLACES: dict[str, tuple[str, Callable[[Any], dict]]] = {
    "task": ("task.of", lambda p: {"task": Excerpt(of=p)}),
    "net": ("net", _net),
    "partition": ("partition", lambda p: {"partition": p, "task": images()}),   # some turn them
    "topology": ("aggregate.topology", lambda p: {"aggregate": Gossip(topology=p)}),
    "oracle": ("local.oracle", _oracle),
    "sampler": ("schedule.sampler", lambda p: {"schedule": Synchronous(sampler=p)}),
    "schedule": ("schedule", lambda p: {"schedule": p}),
    "distribute": ("distribute", lambda p: {"distribute": p}),
    "fairness": ("fairness.0", lambda p: {"fairness": p}),
    "local": ("local", lambda p: {"local": p}),
    "personalise": ("personalise", lambda p: {"personalise": p}),
    "correct": ("local.correct.0", lambda p: {"local": SGD(steps=3, batch=8, correct=(p,))}),
    "encode": ("encode", lambda p: {"encode": p}),
    "network": ("network", lambda p: {"network": p}),
    "attack": ("attack", lambda p: {"attack": p}),
    "privatise": ("privatise", lambda p: {"privatise": p,
                                          "aggregate": Mean(weights="uniform", denominator="expected")}),
    "probe": ("probe.0", lambda p: {"probe": p}),
    "aggregate": ("aggregate", lambda p: {"aggregate": p}),
    "server": ("server", lambda p: {"server": p}),
    "evaluate": ("evaluate.readings.0", lambda p: {"evaluate": Evaluation(readings=(p,), clients=CLIENTS)}),
}


def _rest() -> dict:
    return {"task": table(), "net": Logistic(), "partition": IID(clients=CLIENTS), "schedule": Synchronous(),
            "local": SGD(steps=3, batch=8), "aggregate": Mean(weights="uniform"),
            "evaluate": Evaluation(readings=(Accuracy(),), clients=CLIENTS)}


class Case:
    """One part, in the experiments that contracts look at it in."""

    def __init__(self, part: Part):
        self.part = with_seeded_noise(part)
        self.path, self.place = PLACES[part.slot]

    @cached_property
    def _fields(self) -> dict:
        return _rest() | beside(self.part) | self.place(self.part)

    def experiment(self, **changes: Any) -> Experiment:
        fields = BASE | self._fields | changes
        e = Experiment(**{name: with_seeded_noise(value) for name, value in fields.items()})
        return e.changed(**{"local.epochs": 1}) if "local.epochs" in e.automatic else e   # the toy table would get 20

    def plan(self, device: str = "cpu", **changes: Any) -> Plan:
        return plan_of(self.experiment(**changes), device)

    @cached_property
    def state(self) -> RunState:
        """The state after two rounds, in float32: memories and personal rows have something in them."""
        return warm(self.experiment())

    def other(self, **fields: Any) -> Case:
        """The same part with other fields."""
        return Case(type(self.part)(**({n: getattr(self.part, n) for n in type(self.part).model_fields} | fields)))


def plan_of(experiment: Experiment, device: str = "cpu") -> Plan:
    return prepare(experiment, world_of(experiment, torch.device(device)))


@lru_cache(maxsize=8)
def warm(experiment: Experiment) -> RunState:
    """The state after two rounds. Kept, because each contract that is asked for by name makes a case of its own."""
    return run(plan_of(experiment), WARM)[0]


def run(plan: Plan, rounds: int, state: RunState | None = None, executor: Executor | None = None) -> tuple[RunState,
                                                                                                           list]:
    """The state after some rounds of the real engine, and what it said."""
    state, said = state or begin(plan), list[dict]()
    for after, events in each_round(plan, rounds, state, executor):
        state, said = after, [*said, *(event.fixed() for event in events)]
    return state, said


def each_round(plan: Plan, rounds: int, state: RunState | None = None,
               executor: Executor | None = None) -> Iterator[tuple[RunState, list]]:
    """The state after each of some rounds, on one thread, and the events of that round."""
    driver = Driver(plan, state or begin(plan), (executor or Stacked()).settled(plan.world))
    for _ in range(rounds):
        with one_thread():
            events = list(driver.advance())
        yield driver.state, events
