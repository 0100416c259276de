"""FedKA's domain classifier and Group Effect against plain PyTorch."""

import math
from copy import deepcopy

import pytest
import torch
import torch.nn.functional as F
from torch import nn
from torch.nn.utils import parameters_to_vector, vector_to_parameters

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
X = torch.randn(124, 4, generator=torch.Generator().manual_seed(0), dtype=torch.float64)
Y = X[:, :3].argmax(1)
MEASURED = fl.Evaluation(readings=(fl.Accuracy(), fl.GroupEffect()))


def setting(y=Y, **changes):
    task = fl.from_arrays(X[:24], y[:24], client=torch.arange(24) // 8, validation=0, test=(X[24:], y[24:]))
    return fl.Experiment(**{"task": task, "partition": fl.Natural(), "net": fl.MLP(hidden=(5,)), "rounds": 2,
                            "local": fl.SGD(lr=0.5, epochs=2, batch=None), "precision": "float64",
                            "schedule": fl.Synchronous(clients=(1, 2))} | changes)


def test_the_classifier_descends_and_the_features_ascend(tmp_path):
    e = setting(rounds=3).changed(method=fl.DomainAdversarial(mu=0.7, hidden=6))
    run = fl.run(e, tmp_path / "run", progress=False, on_round=lambda result: result.stop())
    both = nn.ModuleList([run.model(), nn.Sequential(nn.Linear(5, 6), nn.ReLU(), nn.Linear(6, 2)).double()])
    vector_to_parameters(run.state()["classifier"].clone(), both[1].parameters())
    for round in (2, 3):
        ends = []
        for x, y in zip(X[8:24].split(8), Y[8:24].split(8), strict=True):
            model, classifier = own = deepcopy(both)
            for _ in range(2):
                own.zero_grad()
                domain = 2 * F.cross_entropy(classifier(model[:-1](torch.cat([x, X[:8]]))), torch.arange(16) // 8)
                domain.backward(inputs=[*classifier.parameters()], retain_graph=True)
                loss = F.cross_entropy(model(x), y) - 0.7 * math.tanh(2.5 * round / 3) * domain
                loss.backward(inputs=[*model.parameters()])
                torch.optim.SGD(own.parameters(), 0.5).step()
            ends.append(parameters_to_vector(own.parameters()).detach())
        vector_to_parameters(sum(ends) / 2, both.parameters())
    run = run.resume(progress=False)
    torch.testing.assert_close(run.model().state_dict(), both[0].state_dict())
    torch.testing.assert_close(run.state()["classifier"], parameters_to_vector(both[1].parameters()))
    assert {*run.history.bytes_up} == {2 * 8 * len(ends[0])}


def test_without_reversal_it_leaves_feature_matching_and_voting_unchanged():
    sgd = fl.SGD(epochs=1, batch=4, correct=(fl.MatchFeatures(),))
    models = [toy.run(toy.plan_of(setting(local=local, aggregate=fl.VotedLabels())), 2)[0].model
              for local in (sgd, fl.DomainAdversarial(mu=0, base_optimiser=sgd))]
    torch.testing.assert_close(*models)


@pytest.mark.parametrize("y, aggregate", [(Y, fl.VotedLabels(lr=1)), (X[:, 0], fl.Mean())], ids=["votes", "error"])
def test_group_effect_is_what_the_new_model_loses_against_the_clients(y, aggregate, tmp_path):
    e = setting(y, aggregate=aggregate, evaluate=MEASURED, local=fl.SGD(lr=0.2, epochs=30, batch=None))
    plan = toy.plan_of(e)
    model, sign = plan.world.net, 1 if plan.world.task.primary(plan.world.data)[1] else -1
    for result in fl.steps(e, tmp_path / "run"):
        clients = [deepcopy(model), deepcopy(model)]
        for i, own in enumerate(clients):
            own.load_state_dict({name: w + result.updates[name][i] for name, w in model.state_dict().items()})
        expected = sum(map(plan.test_metric, clients)) / 2 - plan.test_metric(model := result.model)
        assert expected and result.metrics["group_effect"] == pytest.approx(sign * expected)


@pytest.mark.parametrize("changes", [
    {"method": fl.DomainAdversarial(target=1)}, {"method": fl.DomainAdversarial(), "net": fl.Logistic()},
    {"method": fl.DomainAdversarial(), "privatise": fl.CentralDP()}, {"evaluate": MEASURED, "method": fl.FedPer()},
    {"evaluate": MEASURED, "encode": fl.SecureAggregation()}, {"evaluate": MEASURED, "privatise": fl.CentralDP()}])
def test_refused(changes):
    assert {*setting().problems(**changes)} - {*setting().problems(**dict([*changes.items()][1:]))}
