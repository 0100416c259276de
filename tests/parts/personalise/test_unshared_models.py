"""A model that stays on its client is trained without DP noise, and no epsilon is claimed for it."""

import json

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.parts.local.unshared import unshared_training

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

PRIVATE = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=2), rounds=1,
                        local=fl.PrivateSGD(lr=0.3, batch=2000, clip=0.01, noise_multiplier=50))


class OneMoreEpoch(fl.Method):
    def personal(self, model, loader, client):
        self.sgd(model, loader, lambda x, y: client.loss(model, x, y))
        return model


def weights(model):
    return torch.nn.utils.parameters_to_vector(model.parameters())


@pytest.mark.slow
@pytest.mark.parametrize(("changes", "from_global"), [
    ({"personalise": fl.FineTune()}, True), ({"method": OneMoreEpoch()}, True),
    ({"personalise": fl.OwnModel()}, False), ({"personalise": fl.Mixture(alpha=1)}, False)])
def test_it_takes_a_plain_gradient_step_and_the_global_model_keeps_its_noise(changes, from_global, tmp_path):
    run, world = fl.run(PRIVATE.changed(**changes), out=tmp_path / "personalised"), cpu_world(PRIVATE)
    model = run.model() if from_global else world.module(world.flattened(world.net).clone())
    size = int(world.shards.train[0])
    torch.nn.functional.cross_entropy(model(world.shards.x[:size]), world.shards.y[:size]).backward()
    torch.optim.SGD(model.parameters(), lr=0.3).step()
    torch.testing.assert_close(weights(run.model(0)), weights(model))
    assert run.tensor("model").equal(fl.run(PRIVATE, out=tmp_path / "global").tensor("model"))
    assert run.privacy_report()["personalised models"].covered == "no"


def test_the_settings_are_kept():
    settings = {"lr": 0.3, "steps": 4, "batch": 7, "schedule": "cosine", "correct": fl.Proximal()}
    private = fl.PrivateSGD(**settings)
    for local in (private, fl.FedLC(base_optimiser=private)):
        assert unshared_training(local).optimiser_in_force == fl.SGD(**settings)


@pytest.mark.slow
def test_only_the_global_model_is_exported_with_an_epsilon(tmp_path):
    run = fl.run(PRIVATE.changed(personalise=fl.FineTune()), out=tmp_path / "run")
    shared, personal = (json.loads((run.save_model(tmp_path / str(client), client) / "model.json").read_bytes())
                        for client in (None, 0))
    assert shared["privacy"]["guarantee"] == str(fl.privacy_guarantees(PRIVATE)[0])
    assert personal["privacy"].keys() == {"guarantee"} and personal["privacy"]["guarantee"].startswith("none")
