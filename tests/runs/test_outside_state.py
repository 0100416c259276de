"""A variable that the user's training code changes gives one warning, which the run records."""

import asyncio
import sys
import warnings
from types import ModuleType

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Warned
from fedlab_widgets.core.spec import part
from fedlab_widgets.core.user_code import state_sample

BASE = fl.Experiment(task=fl.Points(rows=100), partition=fl.IID(clients=2), net="logistic", rounds=3)
IMPORTS = """import collections, dataclasses, functools, io, logging, math, types, typing
import numpy as np, torch
from torch import nn
import fedlab_widgets as fl
"""
FUNCTION = "{}\ndef mine(model, loader, client):\n    {}"
PART = """@fl.part
class Mine(fl.Aggregate):
    {}
    def finish(self, total, weights, expected):
        {}
        return torch.cat(total).mean(0)
mine = Mine()"""
CALLABLE = "class Mine:\n    {}\n    def __call__(self, model, loader, client): {}\nmine = Mine()"
METHOD = "{}\nclass Mine(fl.Method):\n    {}\nmine = Mine()"
CHANGING = {
    "before": METHOD.format("STATE = []", "def before(self, server): STATE.append(1)"),
    "ask": METHOD.format("STATE = []\ndef asked(model, loader, client): STATE.append(1); return 1",
                         "def before(self, server): server.ask(asked)"),
    "train": METHOD.format("", "_STATE: dict = {}\n    def train(self, model, loader, client): self._STATE[0] = 1"),
    "after": METHOD.format("", "STATE: list = []\n    def after(self, server, replies): self.STATE.append(1)"),
    "personal": METHOD.format("STATE = []", "def personal(self, model, *_): return STATE.append(1) or model"),
    "dict": FUNCTION.format("STATE = {'v': 0.0}", "STATE['v'] += 1"),
    "list": FUNCTION.format("STATE = []", "STATE.append(1)"),
    "set": FUNCTION.format("STATE = set()", "STATE.add(client.id)"),
    "deque": FUNCTION.format("STATE = collections.deque([0], 1)", "STATE.append(client.round)"),
    "long list": FUNCTION.format("STATE = [0] * 100_000", "STATE[-1] += 1"),
    "tensor": FUNCTION.format("STATE = torch.zeros(3, dtype=torch.bfloat16)", "STATE.add_(1)"),
    "tensor's data": FUNCTION.format("STATE = torch.zeros(100_000)", "STATE.data += 1"),
    "one element": FUNCTION.format("STATE = torch.zeros(1000, 1000).T", "STATE[0, 1] += 1"),
    "array": FUNCTION.format("STATE = np.zeros(3)", "STATE[1] += 1"),
    "global": FUNCTION.format("STATE = 0", "global STATE; STATE += 1"),
    "new global": FUNCTION.format("", "global STATE; STATE = client.round"),
    "namespace": FUNCTION.format("STATE = types.SimpleNamespace(n=0)", "STATE.n += 1"),
    "slots": FUNCTION.format("@dataclasses.dataclass(slots=True)\nclass S: n: int = 0\nSTATE = S()", "STATE.n += 1"),
    "module": FUNCTION.format("STATE = nn.Linear(2, 2)", "STATE.bias.data.add_(1)"),
    "teacher in train mode": FUNCTION.format("STATE = nn.BatchNorm1d(2)", "STATE(torch.rand(4, 2))"),
    "optimiser": FUNCTION.format("p = torch.zeros(1); p.grad = p + 1; STATE = torch.optim.Adam([p], lr=0)\ndel p",
                                 "STATE.step()"),
    "helper": FUNCTION.format("STATE = 0\ndef count():\n    global STATE; STATE += 1", "count(); return STATE"),
    "imported": FUNCTION.format("import cells; STATE = 0", "cells.STATE += 1"),
    "class attribute": FUNCTION.format("class Shared: STATE = 0", "Shared.STATE += 1"),
    "function attribute": FUNCTION.format("", "mine.STATE = client.round"),
    "default": "def mine(model, loader, client, STATE=[]): STATE.append(1)",
    "partial": "mine = functools.partial(lambda model, loader, client, STATE: STATE.append(1), STATE=[])",
    "closure": "mine = (lambda STATE: lambda model, loader, client: STATE.append(1))([])",
    "nonlocal": "def make(STATE):\n    def f(model, loader, client): nonlocal STATE; STATE += 1\n    return f\n"
                "mine = make(0)",
    "callable": CALLABLE.format("", "self.STATE = client.round"),
    "callable's class": CALLABLE.format("STATE = []", "self.STATE.append(1)"),
    "bound method": CALLABLE.format("", "self.STATE = client.round") + ".__call__",
    "part's global": "STATE = []\n" + PART.format("", "STATE.append(1)"),
    "part's class": PART.format("STATE: typing.ClassVar = []", "self.STATE.append(1)"),
    "part's private": PART.format("_STATE: int = 0", "self._STATE += 1")}
CONSTANT = {
    "server state": METHOD.format("", "def after(self, server, replies): server.state['n'] = server.round"),
    "data": FUNCTION.format("DATA = [(torch.ones(2), math.nan)] * 999, np.ones((300, 300)), torch.eye(3).to_sparse()",
                            "DATA[0][client.id]"),
    "teacher": FUNCTION.format("T = nn.Sequential(nn.Linear(2, 2), nn.BatchNorm1d(2))",
                               "T.eval().to(client.device)(torch.rand(4, 2)).sum().backward()"),
    "output": FUNCTION.format("from rich.progress import Progress\nlog, file, bar = logging.getLogger('mine'), "
                              "io.StringIO(), Progress(); task = bar.add_task('')",
                              "log.info('x'); file.write('x'); bar.advance(task)"),
    "rare types": FUNCTION.format("T = torch.zeros(5000, dtype=torch.uint16), nn.LazyLinear(2)", "T[0]"),
    "client state": FUNCTION.format("", "client.state['n'] = client.round"),
    "same value": FUNCTION.format("N = 1", "global N; N = 1"),
    "odd attributes": FUNCTION.format("class C:\n    def __getattr__(self, name): return {}[name]\nc = C()", "c"),
    "cached property": PART.format("@functools.cached_property\n    def one(self): return 1", "self.one")}


@pytest.fixture
def cell(monkeypatch):
    """cell(code) runs code as a notebook does, and returns an experiment with its variable `mine`."""
    fl.catalogue()
    for slot in ("local", "aggregate"):
        monkeypatch.setitem(part._CATALOGUE, slot, dict(part._CATALOGUE[slot]))
    monkeypatch.setitem(sys.modules, "cells", module := ModuleType("cells"))

    def run(code):
        exec(IMPORTS + code, vars(module))
        return BASE.changed(**{getattr(type(module.mine), "slot", "local"): module.mine})

    return run


def recorded(events):
    return [event for event in events if isinstance(event, Warned) and "server.state" in event.text]


def shown(work):
    with warnings.catch_warnings(record=True) as seen:
        warnings.simplefilter("always")
        result = work()
    return result, [str(each.message) for each in seen if "server.state" in str(each.message)]


@pytest.mark.slow
@pytest.mark.parametrize("kind", CHANGING)
def test_one_warning_after_the_first_round(kind, cell):
    events, texts = shown(lambda: [*fl.stream(cell(CHANGING[kind]))])
    [warning] = recorded(events)
    assert warning.round == 1 and "STATE" in warning.text and texts == [warning.text]


@pytest.mark.slow
@pytest.mark.parametrize("kind", CONSTANT)
def test_no_false_alarm(kind, cell):
    assert not recorded(fl.stream(cell(CONSTANT[kind])))


def test_a_late_change_is_found_at_the_end(cell, tmp_path):
    e = cell(FUNCTION.format("A, B = [], []", "A.append(1); client.round == 3 and B.append(1)"))
    run, texts = shown(lambda: fl.run(e, tmp_path / "run"))
    assert [event.round for event in recorded(run.events)] == [1, 3] and len(texts) == 2 and run.status == "finished"
    run, _ = shown(lambda: run.resume(rounds=4))
    assert len(recorded(run.events)) == 2


@pytest.mark.slow
def test_changes_between_rounds_are_the_callers(cell, tmp_path):
    e = cell(FUNCTION.format("CONFIG, LR, A = {'lr': 1}, 1, []", "CONFIG, LR, client.round == 3 and A.append(1)"))
    names = vars(sys.modules["cells"])

    def decay(_):
        names["CONFIG"]["lr"] /= 2
        names["LR"] /= 2

    _, in_run = shown(lambda: fl.run(e, tmp_path / "run", on_round=decay))
    _, in_steps = shown(lambda: [*map(decay, fl.steps(e, tmp_path / "steps"))])
    assert len(in_run) == len(in_steps) == 1 and " A " in in_run[0] and " A " in in_steps[0]


def test_a_name_that_another_cell_assigns_during_a_round(cell, tmp_path):
    e, names = cell(FUNCTION.format("LR = 1", "return LR")), vars(sys.modules["cells"])
    run = fl.run(e, tmp_path / "run", stop=lambda: names.update(LR=names["LR"] + 1))
    assert run.history.train_loss.nunique() == 3 and not recorded(run.events)


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.release)])
def test_sweeps_show_it(workers, cell, tmp_path):
    e = cell(CHANGING["dict"])
    found, texts = shown(lambda: fl.sweep(e, {"rounds": [1]}, seeds=2, out=tmp_path, workers=workers))
    assert texts and all(len(recorded(fl.open_run(tmp_path / at).events)) == 1 for at in found.data.folder)


@pytest.mark.slow
def test_the_lab_records_it(cell, tmp_path):
    lab = fl.Lab(cell(CHANGING["list"]), tmp_path, name=str(tmp_path))
    try:
        lab.bar.speed.value = 0.0
        lab.start()
        assert len(recorded(asyncio.run(lab.wait(120)).events)) == 1
    finally:
        lab.retire()


@pytest.mark.slow
def test_the_work_is_bounded(cell, tmp_path, monkeypatch):
    read, digest = [], state_sample._array_digest
    monkeypatch.setattr(state_sample, "_array_digest", lambda array: read.append(len(array)) or digest(array))
    e = cell(FUNCTION.format("DATA = torch.zeros(1_000_000)", "DATA[0]")).changed(rounds=16)
    fl.run(e, tmp_path / "run")
    assert len(read) == 7 and max(read) <= state_sample.MAX_ELEMENTS   # the start, rounds 1 to 16, and the end
