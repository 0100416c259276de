"""The forecast times the execution path that the run takes."""

import fedlab_widgets as fl
from fedlab_widgets.engine import forecast


def test_a_convolutional_model_is_timed_without_vmap(monkeypatch):
    stacked, train = [], forecast.train_chunk
    monkeypatch.setattr(forecast, "train_chunk", lambda plan, *rest: (stacked.append(plan.world.stacks),
                                                                      train(plan, *rest))[1])
    e = fl.Experiment(task=fl.Digits(), net=fl.CNN(), partition=fl.IID(clients=3), rounds=1)
    assert e.forecast().seconds > 0 and stacked and not any(stacked)
    assert next(fl.stream(e)).settings["path"] == "fused"
