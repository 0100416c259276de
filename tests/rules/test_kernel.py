"""The user's kernel is left as it was, random numbers in hooks repeat, and a bug shows the user's frames."""

import inspect
import os
import random
import sys
import threading
import traceback
import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import wraps
from types import ModuleType

import numpy as np
import pytest
import torch
from sklearn.utils import shuffle
from torch import nn
from torch.utils.data import DataLoader, WeightedRandomSampler, random_split

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.core.threads import torch_switches
from fedlab_widgets.core.user_code.user_objects import UserObject

pytestmark = pytest.mark.slow
X = np.random.default_rng(0).normal(size=(40, 3))


def draws():
    loaders = DataLoader(range(9), 9, shuffle=True), WeightedRandomSampler([1] * 9, 9)
    return (random_split(range(9), [5, 4])[0].indices, str([[*loader] for loader in loaders]),
            torch.poisson(torch.full((3,), 99.0), torch.default_generator).tolist(),
            torch.empty(()).random_(generator=torch.random.default_generator).item(),   # as MONAI's loader does
            np.random.rand(), random.random(), shuffle([*range(9)]))


def kernel():
    assert type(torch.random) is ModuleType and torch.random.default_generator is torch.default_generator
    return {"torch": torch.get_rng_state().tolist(), "numpy": [*map(np.sum, np.random.get_state()[1:])],
            "python": random.getstate(), "threads": torch.get_num_threads(), "grad": torch.is_grad_enabled(),
            "dtype": torch.get_default_dtype(), "deterministic": torch.are_deterministic_algorithms_enabled(),
            "denormals": float(torch.tensor(1e-30) * 1e-10), "hooks": (sys.excepthook, threading.excepthook),
            **torch_switches()}


@contextmanager
def untouched(seed):
    threads = torch.get_num_threads()
    torch.set_num_threads(3)
    for set_seed in (torch.manual_seed, np.random.seed, random.seed):
        set_seed(seed)
    try:
        before = kernel()
        yield before
        assert kernel() == before
    finally:
        torch.set_num_threads(threads)


def own_hooks(cls):
    base = next(base for base in reversed(cls.__mro__) if "slot" in vars(base))
    return [name for name in dir(base) if not name.startswith(("_", "model_"))
            and inspect.isfunction(inspect.getattr_static(cls, name, None))
            and getattr(cls, name) is not getattr(base, name)]


def with_part(slot, act):
    """An experiment with a user's subclass of the slot's part that has the most hooks. Each calls `act` first."""
    def calling(name, hook):
        @wraps(hook)
        def call(*args, **kwargs):
            if any(".engine." in frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_stack(None)):
                act(name)
            return hook(*args, **kwargs)

        return call

    parts = [fl.Digits] if slot == "task" else fl.catalogue()[slot].values()   # the others need files
    for cls in sorted(parts, key=lambda cls: (".parts." not in cls.__module__, -len(own_hooks(cls)), cls.name)):
        if issubclass(cls, UserObject):
            continue
        hooks = {name: calling(name, getattr(cls, name)) for name in own_hooks(cls)}
        try:
            mine = type(cls)("Mine", (cls,), {"__module__": __name__, **hooks})
            e = toy.Case(mine()).experiment(rounds=1)
            toy.plan_of(e)   # also fills the caches, so that every run calls the same hooks
            return e
        except fl.BadInput:   # it needs files, or a part that asks for the built-in by name
            continue
    raise AssertionError(f"no part of {slot} can be tried")


def with_function(place, act):
    """An experiment whose function in this place calls `act`."""
    class Net(nn.Linear):
        def forward(self, x):
            act(place)
            return super().forward(x)

    class Hooks(fl.Method):
        def before(self, server):
            server.ask(lambda model, loader, client: act("ask"))

        def train(self, model, loader, client):
            self.sgd(model, loader, lambda x, y: act("train") or client.loss(model, x, y))

        def after(self, server, replies):
            act("after")

        def personal(self, model, loader, client):
            return act("personal") or model

    class Slow(fl.Accuracy):
        def later(self, tables, round):
            return act(place) or {}

    task = {"loss": {"loss": lambda outputs, y: act(place) or nn.functional.cross_entropy(outputs, y)},
            "metric": {"metrics": ["accuracy", {"mine": lambda y_true, y_pred: act(place) or 0.0}]}}
    others = {"forward": {"net": Net(3, 2)}, "method": {"method": Hooks()},
              "later": {"evaluate": fl.Evaluation(readings=(Slow(),))}}
    return fl.Experiment(task=fl.from_arrays(X, np.arange(40) % 2, **task.get(place, {})), partition=fl.IID(clients=2),
                         local=fl.SGD(epochs=1), rounds=1, **others.get(place, {}))


class Actions(threading.Event):   # runs neither fingerprint nor watch a library's object
    __module__ = "threading"
    drawn, error = None, None

    def __call__(self, name):
        if self.error and name == [*self.drawn][-1]:
            raise self.error
        if self.drawn is not None and not self.error and name not in self.drawn:
            self.drawn[name] = draws()
        elif self.drawn is not None:
            torch.rand(()), np.random.rand(), random.random()


def package_frames(error):
    return [frame.f_code.co_name for frame, _ in traceback.walk_tb(error.__traceback__)
            if frame.f_globals["__name__"].startswith("fedlab_widgets")]


def check_user_code(place, tmp_path):
    act, drawn = Actions(), []
    e = (with_part if place in fl.catalogue() else with_function)(place, act)
    toy.plan_of(e)
    for seed in (1, 2):
        act.drawn = {}
        with untouched(seed):
            fl.run(e, tmp_path / str(seed), workers=1)
        drawn.append(act.drawn)
    assert drawn[0] and drawn[0] == drawn[1]
    act.error = ZeroDivisionError()
    with untouched(3), pytest.raises((ZeroDivisionError, fl.BadInput)) as caught:   # BadInput on a trial batch
        fl.run(e, tmp_path / "failed", workers=1)
    assert act.error in (caught.value, caught.value.__cause__)
    assert len(package_frames(caught.value)) <= 1 and len(package_frames(act.error)) <= 1
    assert [*traceback.walk_tb(act.error.__traceback__)][-1][0].f_locals["self"] is act   # for debuggers


@pytest.mark.parametrize("place", ["task", "local", "aggregate", "forward", "loss", "metric", "later", "method"])
def test_user_code_in_the_usual_places(place, tmp_path):
    check_user_code(place, tmp_path)


@pytest.mark.release
@pytest.mark.parametrize("slot", [*fl.catalogue()])
def test_user_code_in_every_slot(slot, tmp_path):
    check_user_code(slot, tmp_path)


def test_every_way_to_run(tmp_path, monkeypatch):
    act = Actions()
    e, act.drawn = with_function("method", act).changed(rounds=2), {}
    fl.sweep(e, {"rounds": [1]}, seeds=1, out=tmp_path / "first")   # libraries add filters and variables on import
    process = [*warnings.filters], dict(os.environ)
    with untouched(0) as before:
        for steps in (fl.steps(e, tmp_path / "steps"), fl.stream(e)):
            torch.set_num_threads(2)
            next(steps)
            torch.set_num_threads(torch.get_num_threads() + 1)
            assert all(kernel() == before for _ in steps)
        act.error = KeyboardInterrupt()
        with pytest.raises(KeyboardInterrupt):
            fl.run(e, tmp_path / "interrupted")
        act.error = ZeroDivisionError()
        with pytest.raises(ZeroDivisionError) as caught:
            fl.sweep(e, {"rounds": [1]}, seeds=1, out=tmp_path / "sweep")
        assert len(package_frames(caught.value)) <= 4
        act.error = None
        monkeypatch.delattr("fedlab_widgets.core.plain_path.call")
        with pytest.raises(NameError) as caught:   # a bug in the package, below the user's hook
            fl.run(e, tmp_path / "package")
        assert "run_round" in package_frames(caught.value)
    assert (warnings.filters, os.environ) == process


def test_a_cell_uses_torchs_generator_while_a_hook_runs_in_another_thread(tmp_path):
    turns = threading.Barrier(2, timeout=120)
    e = with_function("method", lambda name: [turns.wait(), turns.wait()] if name == "after" else None)
    with ThreadPoolExecutor(1) as lab:
        run = lab.submit(fl.run, e, tmp_path / "run")
        turns.wait()
        try:
            torch.manual_seed(5)
            found = torch.cat([torch.rand(1, generator=torch.random.default_generator), torch.rand(1)])
        finally:
            turns.wait()
        assert run.result().status == "finished"
    assert torch.equal(found, torch.rand(2, generator=torch.Generator().manual_seed(5)))
