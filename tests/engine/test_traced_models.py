"""Every optimisation of a user's model equals plain PyTorch, or is not used."""

from dataclasses import replace

import pytest
import torch
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.fast import client_masks
from fedlab_widgets.engine.metrics.evaluation import measure
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.runs.preparation import ready
from fedlab_widgets.runs.store.placement import as_described

from .relatives import PRIVATE, RELATIVES, SHAPE

SGD = fl.SGD(lr=0.05, batch=8, momentum=0.5, weight_decay=0.01)


def seeded_dp_sgd(**settings):
    return fl.PrivateSGD(noise_multiplier=1.0, secret_noise=False, **settings)


def experiment(name, sizes=(22, 13, 7), loss=None, **changes):
    torch.manual_seed(0)
    *clients, test = (TensorDataset(torch.randn(n, *SHAPE), torch.arange(n) % 3) for n in (*sizes, 12))
    e = fl.Experiment(task=fl.from_datasets(clients, test=test, validation=0, loss=loss), local=SGD, rounds=2,
                      net=(RELATIVES | PRIVATE)[name][1](), precision="float64")
    return e.changed(**changes)


def way(world):
    if world.stacking:
        return "stacked"
    if world.traced:
        return "traced"
    if world.plain:
        return "plain" if world.channels_last is None else "channels last"
    return "fused" if world.is_mlp else "conv" if world.chain else "vmap"


def one_round(plan, executor):
    """The weights, training loss and test loss after one round."""
    state, (*_, ended) = run_round(plan, begin(plan), executor, lambda: False)
    return state.model, ended.train_loss, measure(plan, state).test_loss


def trained(e, executor=None):
    plan, executor = ready(e, executor, "cpu")
    return way(plan.world), one_round(plan, executor)


def assert_equals_plain(e, expected):
    plan, executor = ready(e, None, "cpu")
    assert way(replace(plan.world, stacking="")) == expected
    if way(plan.world) != "plain":
        reference = replace(plan, world=plan.world.as_plain("as the reference"))
        assert way(reference.world) == "plain"
        torch.testing.assert_close(one_round(plan, executor), one_round(reference, fl.OneByOne(plain=True)),
                                   rtol=0, atol=1e-11)


# One model for each path and kind of layer, and for each reason to refuse a trace.
DISTINCT = [
    "mlp", "mlp, dropout", "mlp, dropout on inputs and before relu", "mlp, dropout after tanh", "mlp, gelu",
    "mlp, dropout in eval mode", "mlp, hook", "mlp, branch in a try block", "mlp, branch on the batch size",
    "mlp, branch on a coin", "mlp, weights changed in forward", "mlp, custom backward", "mlp, layer used twice",
    "mlp, frozen layer", "lenet", "lenet, channel dropout", "lenet, average pools", "lenet, no dropout", "resnet",
    "resnet, view", "resnet, writing through a view", "resnet, view in a rare branch", "lstm"]


@pytest.mark.slow
@pytest.mark.parametrize("name", DISTINCT)
def test_sgd(name):
    assert_equals_plain(experiment(name), RELATIVES[name][0])


@pytest.mark.release
@pytest.mark.parametrize("name", [name for name in RELATIVES if name not in DISTINCT])
def test_sgd_on_other_models(name):
    assert_equals_plain(experiment(name), RELATIVES[name][0])


@pytest.mark.slow
@pytest.mark.parametrize("name", PRIVATE)
def test_dp_sgd(name):
    assert_equals_plain(experiment(name, (9, 5), local=seeded_dp_sgd(batch=4, clip=0.9)), PRIVATE[name][0])


METHODS = {
    "bare": {"local": fl.SGD(batch=8)},
    "full batch": {"local": fl.SGD(batch=None, epochs=2), "sizes": (70, 3)},
    "fedprox": {"local": fl.SGD(batch=8, correct=[fl.Proximal(mu=1)])},
    "clip": {"local.clip": 0.2},
    "moon": {"local.correct": [fl.Contrastive()]},
    "adam": {"local": fl.Adam(batch=8, epochs=1, eps=1e-4)},
    "fedrep": {"local": fl.HeadThenBody(head_epochs=1, batch=8), "distribute": fl.LocalLayers(layers=["*.bias"])},
    "ditto": {"personalise": fl.OwnModel()},
    "poisoned": {"attack": fl.LabelFlip(malicious=(1,))},
}


@pytest.mark.slow
@pytest.mark.parametrize("name, method", [
    ("mlp, dropout", "bare"), ("mlp, dropout", "full batch"), ("mlp, dropout", "fedprox"), ("mlp, dropout", "adam"),
    ("mlp, dropout", "moon"), ("mlp, dropout", "ditto"), ("lenet", "bare"), ("lenet", "fedprox"), ("lenet", "clip"),
    ("lenet", "fedrep"), ("lenet", "poisoned")])
def test_other_methods(name, method):
    assert_equals_plain(experiment(name, **METHODS[method]), RELATIVES[name][0])


@pytest.mark.slow
@pytest.mark.parametrize("fairness", [[fl.Reweigh()], [fl.Reweigh(), fl.ParityPenalty()]], ids=["weights", "penalty"])
def test_fairness(fairness):
    e = fl.Experiment(task=fl.TwoGaussians(rows=200), partition=fl.Quantity(clients=2), precision="float64",
                      net=lambda shape, outputs: nn.Sequential(nn.Linear(shape[0], 4), nn.Dropout(), nn.Linear(4, 2)),
                      fairness=fairness, local=SGD)
    assert_equals_plain(e, "traced")


@pytest.mark.slow
def test_negative_log_likelihood_is_cross_entropy_only_after_a_log_softmax():
    assert_equals_plain(experiment("lenet, channel dropout", loss=nn.NLLLoss()), "traced")
    assert_equals_plain(experiment("mlp, log-softmax", loss=nn.NLLLoss()), "fused")
    assert_equals_plain(experiment("lenet", loss=nn.NLLLoss()), "channels last")


@pytest.mark.parametrize("at_once", [0, client_masks.AT_ONCE])
@pytest.mark.parametrize("local", [SGD, fl.Adam(batch=8, epochs=2)], ids=["sgd", "adam"])
def test_stacked_clients_get_the_masks_of_their_modules(local, at_once, monkeypatch):
    monkeypatch.setattr(client_masks, "AT_ONCE", at_once)
    e = experiment("mlp, dropout", local=local)
    assert ready(e, None, "cpu")[1].chunk > 2
    assert_equals_plain(e, "traced")


@pytest.mark.slow
@pytest.mark.parametrize("name, changes", [
    ("mlp, dropout", {}), ("lenet", {}), ("resnet", {}),
    ("opacus, dropout", {"sizes": (200,), "local": seeded_dp_sgd(batch=170, steps=2)})])
def test_threads_change_no_bit(name, changes):
    e = experiment(name, precision="float32", **changes)
    torch.testing.assert_close(*(trained(e, fl.Stacked(2, workers=count))[1] for count in (1, 3)), rtol=0, atol=0)


@pytest.mark.slow
def test_blocks_of_a_large_batch_are_clipped_like_single_samples():
    e = experiment("opacus, dropout", (120,), local=seeded_dp_sgd(batch=100, steps=1, clip=0.9))
    assert_equals_plain(e, "traced")


@pytest.mark.slow
@pytest.mark.parametrize("channels", [3, 12])
@pytest.mark.parametrize("expected, norm", [("conv", nn.Identity()), ("vmap", nn.GroupNorm(2, 4)),
                                            ("plain", nn.BatchNorm2d(4))], ids=["conv", "vmap", "plain"])
def test_a_narrow_strided_projection_in_float32(channels, expected, norm):
    """Channels-last, oneDNN corrupts memory when it computes the gradient of this weight."""
    torch.manual_seed(0)
    net = nn.Sequential(nn.Conv2d(1, channels, 3, padding=1), nn.Tanh(), nn.Conv2d(channels, 4, 1, stride=2), norm,
                        nn.Conv2d(4, 4, 3, stride=8), nn.Flatten(), nn.Linear(64, 3))
    # With AVX-512, small images do not show the fault.
    *clients, test = (TensorDataset(torch.randn(16, 1, 64, 64), torch.arange(16) % 3) for _ in range(3))
    e = experiment("lenet", precision="float32", net=net, task=fl.from_datasets(clients, test=test, validation=0))
    plan, executor = ready(e, fl.OneByOne(), "cpu")
    assert way(plan.world) == expected
    reference = replace(plan, world=plan.world.as_plain("as the reference"))
    torch.testing.assert_close(one_round(plan, executor), one_round(reference, fl.OneByOne(plain=True)),
                               rtol=0, atol=1e-5)


def test_a_run_that_began_on_the_plain_path_resumes_on_it():
    assert trained(experiment("lenet"), as_described({"executor": "one by one", "path": "plain"}))[0] == "plain"


def test_a_training_function_gets_the_module_as_it_was_written():
    def train(model, loader, client):
        assert all(weight.is_contiguous() for weight in model.parameters())

    assert trained(experiment("resnet", local=train))[0] == "plain"
