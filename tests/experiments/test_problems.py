"""One call lists all problems of an experiment, each with the settings at fault and its fix."""

import copy
import pickle
import pydoc

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.paths import value_at
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.runs.preparation import ready

pytestmark = pytest.mark.slow

BASE = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=6), rounds=2)


def slots(problems):
    return [{path.split(".")[0] for path in problem.paths} for problem in problems]


def test_all_problems_are_listed_with_and_without_the_data(monkeypatch):
    monkeypatch.setattr(fl.SGD, "train", None)   # nothing is trained
    assert BASE.problems() == []
    found = BASE.problems(aggregate=fl.Krum(f=3), privatise=fl.CentralDP(), attack=fl.Backdoor(target=77))
    assert slots(found) == [{"privatise", "aggregate"}, {"attack"}, {"aggregate", "partition", "schedule"}]
    assert all(problem.fix and problem == f"{problem.text}; {problem.fix}" for problem in found)


def test_invalid_values_and_unknown_paths():
    assert [problem.paths for problem in BASE.problems(rounds=0, **{"local.lr": -1})] == [("local.lr",), ("rounds",)]
    assert len(BASE.problems(**{"local.nothing.here": 1})) == len(BASE.problems(partition=fl.IID(clients=10**5))) == 1


def test_a_refusal_carries_its_problems():
    with pytest.raises(fl.BadInput) as spec:
        BASE.changed(aggregate="krum", privatise="central_dp", fairness="qffl")
    with pytest.raises(fl.BadInput) as data:
        ready(BASE.changed(aggregate=fl.Krum(f=3), attack=fl.Backdoor(target=77)), None, "cpu")
    assert len(spec.value.problems) == 3
    assert slots(data.value.problems) == [{"attack"}, {"aggregate", "partition", "schedule"}]
    problem = data.value.problems[0]
    for same in (pickle.loads(pickle.dumps(problem)), copy.deepcopy(problem)):
        assert (same, same.fix, same.paths) == (problem, problem.fix, problem.paths)


def test_a_users_message_is_a_problem_of_its_part_and_a_broken_check_is_not_hidden():
    class Picky(fl.Proximal):
        def problems_with_data(self, plan):
            yield "too few samples"

    class Broken(fl.Median):
        def problems_with_data(self, plan):
            raise ZeroDivisionError

    problem, = BASE.problems(local=fl.SGD(correct=Picky()))
    assert (problem, problem.paths) == ("too few samples", ("local.correct.0",))
    with pytest.raises(ZeroDivisionError):
        BASE.problems(aggregate=Broken())


@pytest.mark.filterwarnings("ignore:.* was removed, because it cannot be kept")
@pytest.mark.parametrize("pairs", [32, pytest.param(120, marks=pytest.mark.release)])
def test_conflicts_between_recipes_name_settings_that_exist(pairs):
    draw, recipes, refused = np.random.default_rng(0), [entry.experiment for entry in BOOK.values()], 0
    default = fl.Experiment()
    for one, other in draw.integers(len(recipes), size=(pairs, 2)):
        changes = {slot: value for slot, value in recipes[other] if value != getattr(default, slot)}
        try:
            recipes[one].changed(**changes)
        except fl.BadInput as error:
            refused += 1
            for problem in error.problems:
                assert problem.paths, problem
                for path in problem.paths:
                    value_at(recipes[one], path.split(".")[0])
    assert refused > pairs // 8


@pytest.mark.parametrize("parent", [cls for shelf in fl.catalogue().values() for cls in shelf.values()
                                    if cls.needs_classes and cls.slot in ("fairness", "attack", "probe")])
def test_a_subclass_needs_what_its_parent_needs(parent):
    x = np.random.default_rng(0).normal(size=(80, 3))
    task = fl.from_arrays(x, x[:, 0], group=np.arange(80) % 2, kind="regression")
    child = fl.part(type("Variant", (parent,), {"__module__": __name__}))
    assert {"task", parent.slot} in slots(BASE.problems(task=task, **{parent.slot: child()}))


def test_fields_that_share_a_name_with_what_parts_state(tmp_path, refused):
    with pytest.warns(UserWarning, match="shadows"):
        @fl.part
        class Named(fl.Median):
            name: str = "ours"
            example: int = 3
            guarantees: bool = True

        class Slotted(fl.Median):
            slot: int = 1

    assert fl.open_run(fl.run(BASE.changed(aggregate=Named()), tmp_path / "run").path).experiment.aggregate == Named()
    refused(lambda: fl.part(Slotted), "Slotted", "'slot'")


def test_help_shows_our_interface():
    text = pydoc.plain(pydoc.render_doc(fl.Aggregate))
    assert all(name in text for name in ("problems_with_data", "finish", "guarantees"))
    assert "select" in pydoc.render_doc(fl.Krum)
    assert not any(name in text for name in ("model_dump", "model_fields", "sends_back", "__pydantic"))
