"""An experiment as Python: what it says, that it is short, and that it makes the same experiment again."""

import json

import numpy as np
import pytest
from hypothesis import given, settings
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import parts_in
from fedlab_widgets.experiments.python_code import _needs_variable, _variable, as_python, expression
from fedlab_widgets.experiments.recipes import BOOK

from . import test_generated_specs as generator


def made(e, **names):
    return eval(expression(e), {"fl": fl, "task": e.task, **names})


@pytest.mark.slow
@pytest.mark.parametrize("stride", [4, pytest.param(1, marks=pytest.mark.release)])
def test_a_recipe_is_its_name(stride):
    for name, entry in [*BOOK.items()][::stride]:
        short = "fl.Experiment()" if name == "fedavg" else f'fl.recipe("{name}")'
        assert expression(entry.experiment) == short


@pytest.mark.parametrize("e, source", [
    (fl.Experiment(rounds=3), "fl.Experiment(rounds=3)"),
    (fl.Experiment(local=fl.SGD(steps=5)), "fl.Experiment(local=fl.SGD(steps=5))"),
    (fl.Experiment(method=fl.FedAdam()).changed(rounds=3), "fl.Experiment(rounds=3, method=fl.FedAdam())"),
    (fl.recipe("dp-fedavg").changed(**{"privatise.epsilon": 3}),
     'fl.recipe("dp-fedavg").changed(privatise__epsilon=3.0)'),
    (fl.recipe("dp-fedavg").changed(**{"partition.clients": 500, "seed": 1}),
     'fl.recipe("dp-fedavg").changed(partition__clients=500, seed=1)'),
    (fl.Experiment(name="mine", distribute=fl.LocalLayers(layers=("1.*",))),
     'fl.Experiment(name="mine", method=fl.FedPer(layers=("1.*",)))'),
])
def test_only_what_differs_is_said(e, source):
    assert expression(e) == source and made(e) == e


def test_a_cell_can_be_run(tmp_path, monkeypatch):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=1)
    monkeypatch.chdir(tmp_path)
    space = {}
    exec(as_python(e), space)
    assert space["experiment"] == e and space["run"].status == "finished" and space["run"].code() == as_python(e)


@pytest.mark.slow
@settings(generator.GENERATED, max_examples=25)
@given(generator.experiments())
def test_generated_experiments_come_back(fields):
    try:
        e = fl.Experiment.from_json(json.dumps(fields))
    except fl.BadInput:
        return
    # The user's own objects, which the code only names.
    space = {_variable(part): part for part in parts_in(e) if _needs_variable(part) and part is not e.task}
    assert made(e, **space) == e
    exec(e.to_python(), space)
    assert space["experiment"] == e


def test_own_rows_are_a_fingerprint_that_says_so():
    task = fl.from_arrays(np.eye(20), np.arange(20) % 2, group=np.arange(20) % 3, name="it's mine")
    e = fl.Experiment(task=task, partition=fl.IID(clients=2))
    source = as_python(e)
    assert "cannot be written as code" in source and 'fl.from_arrays(X, y, group=…, name="it\'s mine")' in source
    assert task.sha256 in source and "task=task" in source
    space = {}
    exec(e.to_python(), space)
    assert space["experiment"] == e


def test_own_parts_are_named_before_they_are_used():
    @fl.part
    class Halves(fl.Aggregate):
        """Half of the mean."""

        share: float = 0.5

        def finish(self, total, weights, expected):
            return total[0].mean(0) * self.share

    e = fl.Experiment(aggregate=Halves(share=0.25))
    assert "# Halves is a custom part: run the cell that defines it first." in as_python(e).splitlines()
    assert "aggregate=Halves(share=0.25)" in expression(e) and made(e, Halves=Halves) == e


def test_different_modules_get_different_variables():
    first, second = nn.Linear(4, 2), nn.Linear(4, 2)
    e, space = fl.Experiment(net=[first, second, first]), {"model": first, "model_2": second}
    exec(e.to_python(), space)
    assert space["experiment"] == e
