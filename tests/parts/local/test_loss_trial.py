"""A loss gets a warning before DP-SGD trains with it, if it compares samples or would lose its class weights."""

import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core.spec.problem import Problem
from fedlab_widgets.parts.local import loss_trial
from fedlab_widgets.runs.preparation import ready

X = torch.randn(60, 8, generator=torch.Generator().manual_seed(0))
Y = (X[:, 0] > 0.3).long()
PRIVATE = fl.PrivateSGD(lr=0.1, steps=1, batch=8, noise_multiplier=1.0)


def cox(outputs, y):
    risk = outputs[:, 0]
    return ((risk.logcumsumexp(0) - risk) * y).sum() / y.sum().clamp(min=1)


def contrastive(outputs, y):
    return -((outputs @ outputs.T).log_softmax(1) * (y[:, None] == y)).mean()


def decorrelated(outputs, y):
    loss = F.cross_entropy(outputs, y)
    return loss if len(y) == 1 else loss + 0.01 * torch.corrcoef(outputs.T).square().mean()


def masked_mean(values, mask):
    return (values * mask).sum() / mask.sum().clamp(min=1)


def padded_tokens(outputs, y):
    targets = torch.stack([y, y.masked_fill(y == 0, -100)], 1)
    return F.cross_entropy(torch.stack([outputs, -outputs], 2), targets) + outputs.square().mean()


COUPLED = {"cox": cox, "contrastive": contrastive, "decorrelated": decorrelated}
SEPARATE = {
    "class weights": lambda outputs, y: F.cross_entropy(outputs, y, torch.tensor([1.0, 9.0])),
    "sum": lambda outputs, y: F.cross_entropy(outputs, y, reduction="sum"),
    "padded tokens": padded_tokens,
    "mask from the inputs": lambda outputs, y: masked_mean(outputs.exp(), (100 * outputs).sin() > -0.9),
}


def method_with(loss):
    class Proximal(fl.Method):
        def train(self, model, loader, client):
            self.sgd(model, loader, lambda x, y: loss(model(x), y) + 0.01 * model[0].weight.square().sum())

    return Proximal()


def experiment(loss, place="task", local=PRIVATE):
    torch.manual_seed(0)
    net = nn.Sequential(nn.Linear(8, 12), nn.Tanh(), nn.Dropout(0.3), nn.Linear(12, 2))
    task = fl.from_arrays(X, Y, loss=loss if place == "task" else None)
    e = fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), local=local, rounds=1)
    return e if place == "task" else e.changed(method=method_with(loss))


def warnings_of(e):
    return [note for note in ready(e, None, "cpu")[0].notes if isinstance(note, Problem) and "local" in note.paths]


@pytest.mark.slow
@pytest.mark.parametrize("place", ["task", "method"])
@pytest.mark.parametrize("name", COUPLED | SEPARATE)
def test_each_loss_gets_its_warning(name, place):
    expected = dict.fromkeys(COUPLED, [loss_trial.COUPLED]) | {"class weights": [loss_trial.CLIPPED_WEIGHTS]}
    assert warnings_of(experiment((COUPLED | SEPARATE)[name], place)) == expected.get(name, [])


@pytest.mark.slow
def test_only_class_weights_that_precede_clipping_get_a_warning():
    weight = torch.tensor([1.0, 9.0])
    binary = nn.BCEWithLogitsLoss(pos_weight=weight[1])
    for loss in (nn.CrossEntropyLoss(weight, label_smoothing=0.1), lambda outputs, y: binary(outputs[:, 1], y.float())):
        assert warnings_of(experiment(loss)) == [loss_trial.CLIPPED_WEIGHTS]
    for loss in (nn.CrossEntropyLoss(weight), nn.CrossEntropyLoss(torch.ones(2))):
        assert not warnings_of(experiment(loss))


@pytest.mark.slow
def test_a_term_that_needs_a_rare_class_is_found_on_every_seed():
    x = torch.randn(1000, 8, generator=torch.Generator().manual_seed(0))
    task = fl.from_arrays(x, (torch.arange(1000) < 10).long(), loss=cox)
    for seed in range(5):
        assert warnings_of(fl.Experiment(task=task, local=PRIVATE, seed=seed)) == [loss_trial.COUPLED]


@pytest.mark.parametrize("factor", [1e-4, 1])
def test_a_term_for_each_sample_does_not_hide_the_coupling_in_a_model_with_one_output(factor):
    torch.manual_seed(0)
    task = fl.from_arrays(X[:, :3], Y, kind="other", loss=lambda out, y: cox(out, y) + factor * out.square().mean())
    assert len(warnings_of(fl.Experiment(task=task, net=nn.Linear(3, 1), local=PRIVATE))) == 1


def test_the_suggested_fix_gets_none():
    e = experiment(cox, local=fl.SGD(lr=0.1, epochs=1))
    central = fl.Experiment(**dict(fl.recipe("dp-fedavg"))).changed(**{"privatise.noise_multiplier": 1.0})
    assert not warnings_of(central.changed(task=e.task, net=e.net, partition=e.partition))


@pytest.mark.slow
def test_the_run_warns_and_still_trains(tmp_path):
    e = experiment(decorrelated, "method")
    [expected] = warnings_of(e)
    with pytest.warns(UserWarning) as raised:
        run = fl.run(e, tmp_path / "run", progress=False)
    assert any(expected in str(warning.message) for warning in raised)
    assert len(run.history) == 1
