"""A model that is changed between rounds behaves as in plain PyTorch, or the user is warned."""

import os
import tempfile
import warnings
from unittest import mock

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl

X = np.random.default_rng(0).normal(size=(60, 4))
SWITCHES = {}


class Chain(nn.Module):
    """It is traced."""

    def __init__(self, rate=0.0, options=None):
        super().__init__()
        self.body, self.drop, self.head, self.options = nn.Linear(4, 4), nn.Dropout(rate), nn.Linear(4, 2), options

    def forward(self, x):
        features = self.drop(self.body(x).relu())
        frozen = SWITCHES.get("on") or "FREEZE_BODY" in os.environ
        return self.head(features.detach() if frozen else features)


class Residual(Chain):
    """It is stacked with vmap, on padded batches."""

    def forward(self, x):
        features = x + self.body(x)
        return self.head(features - features.mean(0) if SWITCHES.get("on") else features)


def train(net, change=lambda result: None, loss=None, method=None, **how):
    """The final weights, and the run's warnings about changes."""
    task = fl.from_arrays(X, (X[:, 0] > 0).astype(int), loss=loss)
    e = fl.Experiment(task=task, partition=fl.IID(clients=2), net=net, local=fl.SGD(batch=8), rounds=2,
                      precision="float64", evaluate=fl.Evaluation(readings=("accuracy",)))
    with (tempfile.TemporaryDirectory() as folder, mock.patch.dict(SWITCHES), mock.patch.dict(os.environ),
          warnings.catch_warnings(record=True, action="always") as caught):
        run = fl.run(e.changed(method=method) if method else e, f"{folder}/run", on_round=change, **how)
        return run.tensor("model"), [str(each.message) for each in caught if "changed" in str(each.message)]


def check_changed_model():
    """Raise AssertionError if a change is lost in silence, or if harmless code gets a warning."""
    class Switches(fl.Method):
        def before(self, server):
            SWITCHES["on"] = server.round == 2

    class Freezes(fl.Method):
        def after(self, server, replies):
            server.model.body.requires_grad_(False)

    def switch(result):
        SWITCHES["on"] = True

    criterion = nn.CrossEntropyLoss(torch.tensor([1.0, 2.0]))
    for net, how in [(Chain, {"change": switch}), (lambda: Chain(0.5), {"change": switch}),
                     (Residual, {"change": switch}), (Chain, {"change": switch, "loss": criterion}),
                     (Chain, {"change": lambda result: os.environ.update(FREEZE_BODY="1")}),
                     (Chain, {"method": Switches()})]:
        expected = train(net, executor=fl.OneByOne(plain=True), **how)[0]
        torch.testing.assert_close(train(net, **how)[0], expected, rtol=0, atol=1e-12)

    edits = {"drop.p": lambda net: setattr(net.drop, "p", 0.5), "drop.training": lambda net: net.train().drop.eval(),
             "body.weight.requires_grad": lambda net: net.body.requires_grad_(False),
             "head.bias": lambda net: nn.init.ones_(net.head.bias)}
    for name, edit in edits.items():
        own = Chain()
        told = train(own, lambda result, edit=edit, own=own: [edit(own), edit(result.model)])[1]
        assert [name in text for text in told] == [True, True], name
    options, own = {"scale": 1}, Chain()
    assert train(lambda: Chain(options=options), lambda result: options.update(scale=2))[1]
    assert train(Chain, lambda result: criterion.weight.fill_(1), criterion)[1]
    with pytest.raises(fl.BadInput, match="body.weight.requires_grad"):
        train(Chain, method=Freezes())

    def evaluate(result):
        own.load_state_dict(result.model.train().state_dict())
        own.eval()(torch.zeros(1, 4))
        SWITCHES["round"] = result.round

    assert not train(own, evaluate)[1]
