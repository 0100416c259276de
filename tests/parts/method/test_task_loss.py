"""The default loss of `self.sgd`, and the training loss that it records."""

from copy import deepcopy
from functools import partial

import pytest
import torch

import fedlab_widgets as fl

SETTING = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=2), rounds=1)


@pytest.fixture(autouse=True)
def in_temporary_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("base", [fl.Method, fl.FedProx])
@pytest.mark.parametrize("local", [fl.SGD(steps=2), fl.PrivateSGD(steps=2, batch=8, noise_multiplier=1.0)])
def test_default_equals_the_returned_task_loss(base, local):
    class Short(base):
        def train(self, model, loader, client):
            self.sgd(model, loader)

    class Explicit(base):
        def train(self, model, loader, client):
            return self.sgd(model, loader, partial(client.loss, model))

    short, explicit = (fl.run(SETTING.changed(local=local, method=method())) for method in (Short, Explicit))
    assert short.tensor("model").equal(explicit.tensor("model"))
    assert short.reported["train_loss"] == explicit.reported["train_loss"] > 0


@pytest.mark.slow
def test_default_applies_in_every_hook():
    class Everywhere(fl.Method):
        explicit: bool = False

        def fit_to(self, model, batches, side):
            return self.sgd(model, batches, partial(side.loss, model) if self.explicit else None)

        def before(self, server):
            server.log(asked_loss=sum(server.ask(self.fit_to)))

        def after(self, server, replies):
            self.fit_to(server.model, [(torch.ones(1, 1, 8, 8), torch.tensor([3]))], server)

        def personal(self, model, loader, client):
            self.fit_to(model, [*loader], client)
            return model

    short, explicit = (fl.run(SETTING.changed(method=Everywhere(explicit=flag))) for flag in (False, True))
    assert short.tensor("model").equal(explicit.tensor("model"))
    assert short.history[["loss", "asked_loss"]].equals(explicit.history[["loss", "asked_loss"]])


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*SeveralCalls.train ignores")
@pytest.mark.parametrize(("returned", "expected"), [({"other": 1}, 4), (7, 7), (None, 4)])
def test_recorded_loss_is_the_mean_over_steps_on_the_model(returned, expected):
    def constant(module, value):
        return lambda x, y: 0 * module(x).sum() + value

    class SeveralCalls(fl.Method):
        def train(self, model, loader, client):
            other = deepcopy(model)
            self.sgd(other, loader, constant(other, 100))
            self.sgd(model, loader, constant(model, 1))
            self.sgd(model, loader, constant(model, 5), epochs=3)
            return returned

    assert fl.run(SETTING.changed(method=SeveralCalls())).reported["train_loss"] == pytest.approx(expected)


def test_default_needs_a_module_and_a_run():
    model = torch.nn.Linear(1, 1)
    for parameters in (model, model.parameters()):
        with pytest.raises(fl.BadInput, match="loss"):
            fl.FedLC().sgd(parameters, [])
