"""Counting predictions in joined batches changes no result."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated
from fedlab_widgets.engine.metrics import scoring


@pytest.mark.slow
def test_the_size_of_joined_batches_changes_no_evaluation(monkeypatch):
    data = fl.Digits().load()
    task = fl.from_arrays(data.x, data.y, group=data.y % 2, metrics=["f1_macro", "accuracy"])
    experiment = fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=2), rounds=1)

    def evaluation():
        return repr(next(event for event in fl.stream(experiment) if isinstance(event, Evaluated)))

    joined = evaluation()
    monkeypatch.setattr(scoring, "JOINED_VALUES", 1000)
    in_pairs = evaluation()
    monkeypatch.setattr(scoring, "_joined", iter)
    assert joined == in_pairs == evaluation()
