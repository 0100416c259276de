"""A sweep reuses a stored run only if the user's code and every value that it reaches are unchanged."""

import json
import subprocess
import sys
import threading
import types
import warnings

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.user_code import captured_values as captured
from fedlab_widgets.runs.store.stale import VALUES
from fedlab_widgets.studies.sweep import Grid

HEAD = """
import argparse, collections, dataclasses, enum, functools, logging, os, threading, types
import numpy as np, pandas as pd, pydantic, torch
from typing import ClassVar
from torch import nn
import fedlab_widgets as fl

def layer(weight):
    made = nn.Linear(1, 1, bias=False)
    nn.init.constant_(made.weight, weight)
    return made

X = np.random.default_rng(0).normal(size=(40, 2)).astype("float32")
Y = (X[:, 0] > 0).astype(int)
BASE = fl.Experiment(task=fl.from_arrays(X, Y), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=1,
                     evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
"""
USERS = {   # each reads the expression READ while it trains
    "method": """
class Ours(fl.Method):
    def train(self, model, loader, client):
        return self.sgd(model, loader, lambda x, y: (READ) * client.loss(model, x, y))
E = BASE.changed(local=Ours())""",
    "function": """
def ours(model, loader, client):
    for parameter in model.parameters():
        parameter.data += (READ) * torch.arange(parameter.numel()).view_as(parameter)
E = BASE.changed(local=ours)""",
    "model": """
class Net(nn.Linear):
    def forward(self, x):
        return super().forward(x) * (READ)
E = BASE.changed(net=lambda: Net(2, 2))""",
    "loss": """
def loss(outputs, targets):
    return (READ) * nn.functional.cross_entropy(outputs, targets)
E = BASE.changed(task=fl.from_arrays(X, Y, loss=loss))""",
    "aggregator": """
def scaled(updates, weights):
    return (READ) * updates.mean(0)
E = BASE.changed(aggregate=scaled)"""}
EDITS = {   # a definition with the value VALUE, and the expression that reads it
    "number": ("S = VALUE", "S"),
    "dict": ("S = {'w': VALUE}", "S['w']"),
    "nested dict": ("S = {'a': {'b': [0, {'w': VALUE}]}}", "S['a']['b'][1]['w']"),
    "dict with other keys": ("S = {(0, 1): VALUE}", "S[0, 1]"),
    "large dict": ("S = dict.fromkeys(range(1000), 1.0) | {500: VALUE}", "S[500]"),
    "list": ("S = [1.0] * 5000; S[2500] = VALUE", "S[2500]"),
    "list in a tuple": ("S = ([VALUE],)", "S[0][0]"),
    "set": ("S = {VALUE}", "max(S)"),
    "deque": ("S = collections.deque([VALUE])", "S[0]"),
    "tensor": ("S = torch.ones(20_000); S[7777] = VALUE", "S[7777]"),
    "sparse tensor": ("S = torch.sparse_coo_tensor([[5], [5]], [VALUE], (10**6, 10**6), check_invariants=True)",
                      "S.coalesce().values()[0]"),
    "array": ("S = np.array([VALUE])", "float(S[0])"),
    "data frame": ("S = pd.DataFrame({'name': ['a'], 'w': [VALUE]})", "float(S.w[0])"),
    "series": ("S = pd.Series({'w': VALUE})", "float(S['w'])"),
    "dataclass": ("@dataclasses.dataclass\nclass C:\n    w: float\nS = C(VALUE)", "S.w"),
    "slots": ("@dataclasses.dataclass(slots=True)\nclass C:\n    w: float\nS = C(VALUE)", "S.w"),
    "pydantic": ("class C(pydantic.BaseModel):\n    w: float\nS = C(w=VALUE)", "S.w"),
    "namespace": ("S = argparse.Namespace(w=VALUE)", "S.w"),
    "named tuple": ("S = collections.namedtuple('C', 'w')([VALUE])", "S.w[0]"),
    "enum": ("class C(enum.Enum):\n    W = VALUE", "C.W.value"),
    "class attribute": ("class C:\n    table = {'w': VALUE}", "C.table['w']"),
    "inherited attribute": ("class B:\n    table = [VALUE]\nclass C(B): pass", "C.table[0]"),
    "property": ("T = [VALUE]\nclass C:\n    w = property(lambda self: T[0])", "C().w"),
    "static method": ("T = [VALUE]\nclass C:\n    @staticmethod\n    def w(): return T[0]", "C.w()"),
    "callable object": ("T = [VALUE]\nclass C:\n    def __call__(self): return T[0]\nf = C()", "f()"),
    "bound method": ("f = {'w': VALUE}.get", "f('w')"),
    "closure": ("def make(table): return lambda: table[0]\nf = make([VALUE])", "f()"),
    "default": ("def f(table=[VALUE]): return table[0]", "f()"),
    "keyword default": ("def f(*, table={'w': VALUE}): return table['w']", "f()"),
    "function attribute": ("def f(): return f.w\nf.w = VALUE", "f()"),
    "partial": ("f = functools.partial(lambda table: table[0], table=[VALUE])", "f()"),
    "helper in a list": ("S = [lambda: VALUE]", "S[0]()"),
    "own decorator": ("def times(by): return lambda g: lambda: by[0] * g()\n@times([VALUE])\ndef f(): return 1", "f()"),
    "library decorator": ("T = [VALUE]\n@torch.no_grad()\ndef f(): return T[0]", "f()"),
    "cached function": ("T = [VALUE]\n@functools.cache\ndef f(): return T[0]", "f()"),
    "teacher": ("S = nn.Sequential(layer(VALUE))", "S(torch.ones(1)).item()"),
    "buffer": ("S = nn.BatchNorm1d(1); S.running_var *= VALUE", "S.running_var.item()"),
    "library object": ("S = torch.distributions.Normal(VALUE, 1.0)", "S.mean"),
    "compiled function": ("S = [np.random.default_rng, VALUE, np.exp, torch.relu]", "S[1]"),
    "seed": ("S = np.random.default_rng(int(100 * VALUE))", "S.bit_generator.seed_seq.entropy / 100"),
    "generator": ("S = torch.Generator().manual_seed(int(100 * VALUE))", "S.initial_seed() / 100"),
    "module": ("import helpers", "helpers.TABLE['w']"),
    "module that is passed on": ("import helpers", "helpers.ONE * (lambda m: m.TABLE['w'])(helpers)"),
    "name from a module": ("from helpers import weight", "weight()"),
    "import in a function": ("def f():\n    import helpers as h\n    return h.weight()", "f()"),
    "from-import in a function": ("def f():\n    from helpers import weight\n    return weight()", "f()")}
LOGS = {   # a definition, and an expression that changes it
    "list": ("LOG = []", "LOG.append(len(LOG))"),
    "counter": ("N = 0\ndef count():\n    global N\n    N += 1", "count() or N * 0"),
    "dict": ("LOG = {}", "LOG.update({len(LOG): 0})"),
    "beside the setting": ("S['calls'] = 0", "S.update(calls=S['calls'] + 1)"),
    "class attribute": ("class C:\n    calls = 0", "setattr(C, 'calls', C.calls + 1)"),
    "teacher's mode": ("T = layer(1.0)", "T.eval() is None")}
pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore:.*changed while")]


def source(definition, read, value=1.0, user="method"):
    return f"{HEAD}\n{definition}\n{USERS[user]}".replace("VALUE", str(value)).replace("READ", read)


@pytest.fixture
def define(tmp_path, monkeypatch):
    """Runs a notebook's cell in a new namespace, beside a file helpers.py that has not been imported."""
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def run(definition, read, value=1.0, user="method"):
        (tmp_path / "helpers.py").write_text(f"ONE = 1\nTABLE = {{'w': {value}}}\ndef weight(): return TABLE['w']")
        sys.modules.pop("helpers", None)
        monkeypatch.setitem(sys.modules, "cell", cell := types.ModuleType("cell"))
        exec(source(definition, read, value, user), vars(cell))
        return cell

    yield run
    sys.modules.pop("helpers", None)


def swept(cell, out, **more):
    """The first run's folder and loss, and the sweep's doubts."""
    with warnings.catch_warnings(record=True, action="always") as seen:
        data = fl.sweep(cell.E, {"rounds": [1]}, out=out / "sweep", progress=False, workers=1,
                        **{"seeds": 1} | more).data
    assert set(data.status) == {"finished"}
    return data.folder[0], data.loss[0], [str(w.message) for w in seen if "reused" in str(w.message)]


@pytest.mark.parametrize("kind, user", [*((kind, "method") for kind in EDITS), *(
    (kind, user) for kind in ("dict", "data frame", "import in a function") for user in [*USERS][1:])])
def test_an_edit_gets_another_folder_and_undoing_it_the_first(define, tmp_path, kind, user):
    swept(define(*EDITS[kind], 1.0, user), tmp_path)
    for value, folder in ((0.5, "1@2"), (1.0, "1")):
        grid = Grid.of(define(*EDITS[kind], value, user).E, {"rounds": [1]}, 1, tmp_path / "sweep")
        assert grid.folder(*grid.runs[0]).parent.name == folder


@pytest.mark.parametrize("kind, user", [*(pytest.param(kind, "method", marks=pytest.mark.slow) for kind in EDITS
                                          if kind != "dict"), *(("dict", user) for user in USERS)])
def test_an_edit_trains_again_and_undoing_it_finds_the_first_runs(define, tmp_path, kind, user):
    first, edited, undone = (swept(define(*EDITS[kind], value, user), tmp_path) for value in (1.0, 0.5, 1.0))
    assert first == undone == ("1/seed-0", first[1], [])
    assert edited[0] == "1@2/seed-0" and edited[1] != first[1] and not edited[2]


def test_edits_in_place_and_of_a_method_s_own_attributes(define, tmp_path):
    cell = define("S = torch.ones(1)", "S[0]")
    exec("class Sub(Ours):\n    table: ClassVar = {}\n    _own = [1]\nE = BASE.changed(local=Sub())", vars(cell))
    for version, change in enumerate(["", "S.data *= 2", "Sub.table['new'] = 1", "Sub.other = 1",
                                      "class Sub(Sub):\n    _own = [2]\nE = BASE.changed(local=Sub())"], 1):
        exec(change, vars(cell))
        assert swept(cell, tmp_path)[0] == f"1@{version}/seed-0".replace("@1", "")


def test_what_the_code_does_not_use_may_change(define, tmp_path):
    cell = define("import helpers\nOTHER = [1]\nlog = logging.getLogger('ours')\nT = nn.LSTM(1, 1)",
                  "log.debug(T) or helpers.ONE")
    first = swept(cell, tmp_path)
    cell.OTHER[0] = cell.helpers.TABLE["w"] = 2
    assert swept(cell, tmp_path) == first


@pytest.mark.parametrize("kind, user", [
    ("beside the setting", "method"), ("list", "function"), ("counter", "function"),
    *(pytest.param(kind, "method", marks=pytest.mark.slow) for kind in LOGS if kind != "beside the setting")])
def test_a_log_is_no_edit_and_hides_none(define, tmp_path, kind, user):
    code = f"S = {{'w': VALUE}}\n{LOGS[kind][0]}", f"({LOGS[kind][1]}) or S['w']"
    cell = define(*code, user=user)
    first = swept(cell, tmp_path)
    assert swept(cell, tmp_path) == swept(cell, tmp_path, seeds=2) == swept(cell, tmp_path) == first
    cell.S["w"] = 0.5
    assert swept(cell, tmp_path)[0] == "1@2/seed-0"
    assert swept(define(*code, user=user), tmp_path) == first


@pytest.mark.parametrize("user", ["model", "loss"])
def test_a_model_or_loss_that_logs_is_reused(define, tmp_path, user):
    cell = define("LOG = []", "LOG.append(0) or 1", user=user)
    assert swept(cell, tmp_path)[:2] == swept(cell, tmp_path)[:2]


def test_a_cache_that_the_trials_filled_is_no_edit(define, tmp_path):
    found = [swept(define("CACHE = {}", "CACHE.setdefault('w', 1.0)"), tmp_path, tune={"local.lr": [0.1]},
                   tune_seeds=1) for _ in range(2)]
    assert found[0] == found[1]


@pytest.mark.parametrize("definition, read, between, named", [
    ("S = [1.0]", "S.append(0) or S[0]", "S[0] = 0.5", "variable S"),
    ("S = threading.Lock()", "1 + S.locked()", "", "variable S"),
    ("", "float(os.environ.get('NO_SUCH_WEIGHT', 1))", "", "environ"),
    ("S = np.ones(5000)", "float(S[1])", "", "variable S")])
def test_what_cannot_be_known_is_said(define, tmp_path, monkeypatch, definition, read, between, named):
    monkeypatch.setattr(captured, "MAX_ELEMENTS", 4000)
    cell = define(definition, read)
    first = swept(cell, tmp_path)
    exec(between, vars(cell))
    *again, (doubt,) = swept(cell, tmp_path)
    assert (*again, []) == first and named in doubt


@pytest.mark.parametrize("kind, doubts", [("number", 0), ("dict", 1), ("from-import in a function", 1)])
@pytest.mark.parametrize("damaged", [False, True])
def test_runs_without_a_record_stay_usable(define, tmp_path, kind, doubts, damaged):
    first, record = swept(define(*EDITS[kind]), tmp_path), tmp_path / "sweep/1" / VALUES
    record.write_text("[1") if damaged else record.unlink()
    for seeds in (1, 2, 2):   # a record that is written later cannot vouch for the first run
        again = swept(define(*EDITS[kind]), tmp_path, seeds=seeds)
        assert again[:2] == first[:2] and len(again[2]) == doubts
    assert swept(define(*EDITS[kind], 0.5), tmp_path)[0] == "1@2/seed-0"


def test_the_record_holds_only_digests(define, tmp_path):
    swept(define("S = {'patient 17': 'secret'}", "len(S)"), tmp_path)
    digests = json.loads((tmp_path / "sweep/1" / VALUES).read_text())["digests"]
    assert digests and all(int(key + digest, 16) for key, digest in digests.items())


def test_shared_code_is_read_once(define, monkeypatch):
    cell, reads = define("S = np.ones(10)", "S[0]"), []
    contents = captured._Reader.contents
    monkeypatch.setattr(captured._Reader, "contents", lambda self, value: reads.append(value) or contents(self, value))
    captured.captured_values({n: cell.E.changed(rounds=n) for n in range(1, 5)})
    assert sum(isinstance(value, np.ndarray) for value in reads) == 1


@pytest.mark.parametrize("change, folder, doubts", [("S = {'w': 0.5}", "1@2", 0), ("S['w'] = 0.5", "1", 1)])
def test_a_cell_that_runs_while_a_panel_trains_is_not_taken_for_training(define, tmp_path, change, folder, doubts):
    cell = define(*EDITS["dict"])
    grid = Grid.of(cell.E, {"rounds": [1]}, 1, tmp_path / "sweep", workers=1)

    def here(job, workers):
        exec(change, vars(cell))
        list(grid.events(*job.name))

    thread = threading.Thread(target=grid.train, args=(grid.runs, here, print))
    thread.start()
    thread.join()
    found = swept(cell, tmp_path)
    assert found[0] == f"{folder}/seed-0" and len(found[2]) == doubts


@pytest.mark.slow
def test_a_new_process_reuses_the_runs(tmp_path):
    (tmp_path / "script.py").write_text(source(
        "S = {'w': VALUE, 'names': {'a', 'b', 'c'}, 'frame': pd.DataFrame({'a': ['x']}), 'net': layer(1.0)}\nLOG = []",
        "LOG.append(os.getpid()) or S['w']") + "\nprint(fl.sweep(E, {'rounds': [1]}, 1, 'sweep').data.folder[0])")
    for _ in range(2):
        done = subprocess.run([sys.executable, "script.py"], cwd=tmp_path, capture_output=True, text=True, check=True)
        assert done.stdout.split() == ["1/seed-0"] and "reused" not in done.stderr
