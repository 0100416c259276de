"""The centralised baseline is a method: it pools whatever clients the setting has, and leaves with them intact."""

import copy

import pytest
import torch
from torch import nn

import fedlab_widgets as fl

SETTING = fl.Experiment(task=fl.Digits(), partition=fl.Dirichlet(clients=3), local=fl.SGD(batch=None), rounds=3)


@pytest.mark.slow
def test_it_equals_plain_pytorch_on_the_samples_of_all_clients(tmp_path):
    torch.manual_seed(0)
    model = nn.Sequential(nn.Flatten(), nn.Linear(64, 10))
    run = fl.run(SETTING.changed(net=copy.deepcopy(model), method=fl.Centralised()), tmp_path / "run", progress=False)
    x, y = (torch.cat(each) for each in zip(*map(SETTING.client_data, range(3)), strict=True))
    optimiser = torch.optim.SGD(model.parameters(), lr=0.1)
    for _ in range(3):
        optimiser.zero_grad()
        nn.functional.cross_entropy(model(x), y).backward()
        optimiser.step()
    torch.testing.assert_close(run.model()(x), model(x))
    assert run.history.bytes_up.sum() == 0


@pytest.mark.parametrize(
    "changes", [{"partition": fl.Shards()}, {"partition.alpha": 0.1}, {"partition": fl.NoisyLabels()}], ids=str
)
def test_edits_of_the_partition_reach_the_clients_that_are_pooled(changes):
    federated = SETTING.changed(**changes)
    pooled = SETTING.changed(method="centralised").changed(**changes)
    assert pooled.partition == fl.Pooled(of=federated.partition)
    assert pooled == SETTING.changed(method=fl.Centralised(), **changes)
    assert pooled.changed(method=fl.FedAvg()) == federated


def test_the_recipe_pools_another_partition():
    assert fl.recipe("centralised").changed(partition=fl.IID()).partition == fl.Pooled(of=fl.IID())


@pytest.mark.slow
@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("who", [{"malicious_count": 2}, {"malicious": (0, 2)}, {"malicious": 0.6}])
def test_it_has_no_malicious_clients(who, tmp_path):
    clean = fl.run(SETTING.changed(method=fl.Centralised()), tmp_path / "clean", progress=False)
    attacked = fl.run(clean.experiment.changed(attack=fl.LabelFlip(**who)), tmp_path / "attacked", progress=False)
    assert [*attacked.history.loss] == pytest.approx([*clean.history.loss])
    assert len(attacked.notes) == len(clean.notes) + 1


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_local_training_warns_if_sampling_keeps_it_from_training(tmp_path):
    with pytest.warns(UserWarning, match="schedule"):
        fl.run(
            SETTING.changed(method=fl.LocalOnly(), schedule=fl.Synchronous(sampler=fl.PoissonSampler(q=0.2))),
            tmp_path / "run",
        )


def test_pooled_training_keeps_the_schedule_of_a_method(tmp_path):
    e = fl.Experiment(task=fl.Digits(), rounds=1, schedule="election", distribute="pooled_training")
    assert fl.run(e, tmp_path / "run", progress=False).status == "finished"
