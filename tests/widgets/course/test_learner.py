"""A student's classes carry over between lessons, and together they train like the built-in ones."""

import linecache
from pathlib import Path
from uuid import uuid4

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import Warned
from fedlab_widgets.core.user_code.redefinitions import outdated
from fedlab_widgets.course.learner import BUILT_IN, QUESTIONS
from fedlab_widgets.course.questions import find

IMPORTS = "import copy\nimport torch\nimport fedlab_widgets as fl\nlearner = fl.Learner()"
HELPERS = [find(name).solution for name in ("weighted-mean", "implement-krum", "implement-parity-penalty")]
MEAN = "sum(n * update for n, update in zip(weights, updates)) / sum(weights)"


@pytest.fixture
def learner(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return fl.Learner()


def written(name, old="", new="", cell=""):
    """The solution's class with one replacement, from a new notebook that keeps its cells as IPython does."""
    solution, namespace = find(QUESTIONS[name]).solution, {"__name__": "__main__"}
    assert old in solution
    for code in (IMPORTS, *HELPERS, cell, solution.replace(old, new)):
        file = f"<cell {uuid4()}>"
        linecache.cache[file] = (len(code), None, code.splitlines(keepends=True), file)
        exec(compile(code, file, "exec"), namespace)
    return namespace[f"My{name}"]


def chains(source):
    """Experiments that together use every class of `source`, which is the package or a learner."""
    x = torch.randn(400, 6, generator=torch.Generator().manual_seed(0))  # unlike pixels, these give top-k no ties
    task = fl.from_arrays(x, x.argmax(1))
    small = fl.Experiment(task=task, partition=fl.Dirichlet(clients=5), local=fl.SGD(batch=32), rounds=2)
    census = fl.Experiment(partition=fl.IID(clients=2), local=fl.SGD(steps=3), rounds=2)
    uniform = fl.Mean(weights="uniform", denominator="expected")
    gaussian, scaffold = (fl.CentralDP, fl.SCAFFOLD) if source is fl else (source.Gaussian, source.Scaffold)
    clipping = gaussian(clip=0.05, noise_multiplier=0)
    return [
        small.changed(method=scaffold(), aggregate=source.Mean()),
        small.changed(method=source.FedAvg(), privatise=clipping, aggregate=uniform),
        census.changed(fairness=source.ParityPenalty(weight=50), aggregate=source.Mean()),
        small.changed(
            method=source.Ditto(), local=fl.SGD(batch=None), encode=source.TopK(), aggregate=source.Krum(f=1, select=3)
        ),
    ]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*adds no noise")
def test_the_chained_solutions_equal_the_built_in_methods(learner):
    for name in QUESTIONS:
        assert getattr(learner, name) is getattr(fl, BUILT_IN.get(name, name))
        learner.add(written(name))
        assert getattr(fl.Learner(), name).__name__ == f"My{name}"
    for pair in zip(chains(learner), chains(fl), strict=True):
        own, reference = map(fl.run, pair)
        torch.testing.assert_close(own.tensor("model"), reference.tensor("model"))
        assert own.history.bytes_up.tolist() == reference.history.bytes_up.tolist()
        assert own.history.loss.iloc[-1] == pytest.approx(reference.history.loss.iloc[-1], rel=1e-4)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["TopK"])
def test_a_solution_keeps_the_contracts_of_its_slot(learner, name):
    assert "repeat" in fl.check_part(written(name)).kept


@pytest.mark.release
@pytest.mark.parametrize("name", ["Mean", "ParityPenalty"])
def test_the_other_solutions_keep_the_contracts_of_their_slots(learner, name):
    test_a_solution_keeps_the_contracts_of_its_slot(learner, name)


@pytest.mark.slow
def test_a_missed_week_joins_the_later_ones(learner):
    learner.add(written("Ditto"))
    assert learner.Ditto.__base__ is fl.FedAvg
    learner.add(written("FedAvg"))
    assert Path(learner.Ditto.sgd.__code__.co_filename).name == "MyFedAvg.py"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "old", "new", "local"),
    [
        ("TopK", "(self.k(space), dtype)", "(self.k(space), torch.float16)", fl.SGD()),
        ("TopK", '"values": values}', '"values": values.half()}', fl.SGD()),
    ],
    ids=["declared only", "cast only"],
)
def test_reports_say_when_a_class_does_not_do_what_the_settings_state(learner, name, old, new, local):
    setting = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), local=local, rounds=2)
    with pytest.warns(UserWarning, match=f"My{name}"):
        run = fl.run(setting.changed(method=written(name, old, new)()))
    [mark] = [event.mark for event in run.events if isinstance(event, Warned)]
    assert mark and mark in run.methods_text()
    assert sum(mark in note for note in fl.difference(fl.run(setting), run).notes) == 1


@pytest.mark.slow
def test_the_students_loop_is_refused_with_adam(learner):
    setting = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), local=fl.Adam(), rounds=1)
    with pytest.raises(fl.BadInput, match="MyFedAvg"):
        fl.run(setting.changed(method=written("FedAvg", "", "")()))


@pytest.mark.slow
def test_a_notebooks_class_of_the_same_name_does_not_outdate_the_saved_one(learner, monkeypatch):
    learner.add(written("Mean"))
    monkeypatch.setattr("__main__.MyMean", written("Mean", MEAN, "updates.mean(0)"), raising=False)
    assert outdated(learner.Mean) == []


@pytest.mark.slow
def test_what_other_cells_define_is_saved_too(learner):
    cell = "from torch import mul as times\nONE = 1\nupdates = object()"
    learner.add(written("Mean", MEAN, "times(weighted_mean(weights, updates), ONE)", cell))
    assert learner.Mean().finish([torch.tensor([[2.0], [7.0]])], torch.tensor([1, 4]), 5) == 6
    assert not Path("answers.json").exists()


@pytest.mark.slow
@pytest.mark.parametrize("result", ["updates.sum(0)", "...", f"one * {MEAN}"], ids=["wrong", "unwritten", "unsaveable"])
def test_a_refused_class_leaves_the_saved_one(learner, capsys, result):
    learner.add(written("Mean"))
    saved = Path("my_learner/MyMean.py").read_bytes()
    assert not capsys.readouterr().out
    learner.add(written("Mean", MEAN, result, "one = torch.ones(())"))
    assert capsys.readouterr().out and Path("my_learner/MyMean.py").read_bytes() == saved


def test_bad_input(learner):
    with pytest.raises(fl.BadInput, match="MyKrum"):
        learner.add(fl.Krum)
    Path("my_learner").mkdir()
    Path("my_learner/MyKrum.py").write_text("class MyKrum(")
    with pytest.raises(fl.BadInput, match=r"MyKrum\.py"):
        learner.Krum()
    assert not hasattr(learner, "Median")
