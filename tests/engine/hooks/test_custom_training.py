"""The public pieces from which a part builds its own training loop, metrics and plots."""

import math

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.drawing.view_figure import view_data, view_figure
from fedlab_widgets.drawing.view_html import page
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.parts.extension import call_model, training_batches


def experiment(**changes):
    return fl.Experiment(**{"task": toy.table(), "partition": fl.IID(clients=3), "net": fl.MLP(hidden=(4,)),
                            "precision": "float64"} | changes)


@pytest.mark.parametrize("length", [{"epochs": 2}, {"steps": 9}])
def test_a_loop_over_training_batches_equals_sgd(length):
    plan = toy.plan_of(experiment(local=fl.SGD(batch=8, **length), schedule=fl.Synchronous(clients=(1,))))
    world = plan.world
    model = world.module(world.layout.flatten(world.net, world.dtype, world.device), train=True)
    for x, y in training_batches(world, 1, world.keys("training", 1, 1), 8, **length):
        grads = torch.autograd.grad(world.task.batch_loss(call_model(model, x), y, world.data), [*model.parameters()])
        for weight, grad in zip(model.parameters(), grads, strict=True):
            weight.data -= 0.1 * grad
    torch.testing.assert_close(world.flattened(model), toy.run(plan, 1)[0].model, rtol=0, atol=1e-12)


def test_test_metric_of_the_global_model_is_its_accuracy():
    plan = toy.plan_of(experiment())
    state = toy.run(plan, 1)[0]
    accuracy = readings(plan.experiment, measure(plan, state), 1).metrics["accuracy"]
    assert plan.test_metric(plan.world.module(state.model)) == pytest.approx(accuracy)
    other, data = nn.Linear(5, 2).double(), plan.world.data
    correct = other(data.test_x).argmax(1) == data.test_y
    assert plan.test_metric(other) == pytest.approx(float(correct.double().mean()))


@pytest.mark.slow
def test_a_stage_replaces_the_averaged_running_statistics():
    @fl.part
    class Doubled(fl.ServerSGD):
        def stages(self, e):
            yield fl.Stage(fl.Point.BUFFERS, self.double)

        def double(self, weights, ctx):
            buffers = ctx.world.layout.buffer_columns(("*",))
            return buffers.put(2 * buffers.take(weights), into=weights)

    e = experiment(net=nn.Sequential(nn.BatchNorm1d(5), nn.Linear(5, 2)))
    plans = [toy.plan_of(each) for each in (e, e.changed(server=Doubled()))]
    usual, doubled = (plan.world.layout.state(toy.run(plan, 1)[0].model) for plan in plans)
    assert torch.equal(doubled["0.running_var"], 2 * usual["0.running_var"])
    assert torch.equal(doubled["1.weight"], usual["1.weight"])


def test_a_curve_is_drawn_described_and_exported():
    read = [(n, fl.View("curve", "Accuracy by width", "", ("Width", "<Accuracy>"), ((0.5, n), (0.7, math.nan), (1, 9))))
            for n in (1, 2)]
    html = page({"curve": read}, numbers=True)
    assert "is 2 at width 0.5 and 9 at width 1" in html and "earlier rounds" in html and "<Accuracy>" not in html
    assert view_data(read).dropna().values.tolist() == [[1, 0.5, 1], [1, 1, 9], [2, 0.5, 2], [2, 1, 9]]
    assert view_figure(read).layout.xaxis.title.text == "Width"
