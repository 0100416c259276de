"""On the user's data, every mechanism draws secret noise, protects persons, and keeps to its budget."""

import json
import os

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.core.random import secret
from tests.marks import slow_except

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

X = np.random.default_rng(0).normal(size=(240, 3))
Y = (X[:, 0] > 0).astype(int)
GROUP = (X[:, 1] > 0).astype(int)
NOISE = {"noise_multiplier": 1.0}


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def own(reader=None, **changes):
    task = fl.from_arrays(X, Y, group=GROUP, **reader or {})
    setting = fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=4), rounds=2)
    return setting.changed(**{"local": fl.SGD(lr=0.1, epochs=1, batch=None)} | changes)


def train(e):
    return fl.run(e, progress=False)


def exported(run, **options):
    folder = run.save_model(run.path.with_name(f"{run.path.name}-model{len(options)}"), **options)
    return json.loads((folder / "model.json").read_bytes())["privacy"]


class OwnNoise(fl.CentralDP):
    """Draws as the manual's example does."""

    def noise(self, total, ledger, sensitivity, key, state):
        return total + torch.randn_like(total) + float(np.random.normal()), state


MECHANISMS = {
    "DP-SGD": lambda **secrecy: {"local": fl.SGD(lr=0.1, epochs=1, batch=None).private(**NOISE, **secrecy)},
    "shared noise": lambda **secrecy: {"local": fl.SGD(lr=0.1).private(shared_by=4, **NOISE, **secrecy)},
    "central": lambda **secrecy: {"privatise": fl.CentralDP(**NOISE, **secrecy)},
    "adaptive": lambda **secrecy: {"privatise": fl.AdaptiveClip(**NOISE, **secrecy)},
    "correlated": lambda **secrecy: {"privatise": fl.CorrelatedNoise(**NOISE, **secrecy)},
    "local": lambda **secrecy: {"privatise": fl.LocalDP(**NOISE, **secrecy)},
    "laplace": lambda **secrecy: {"privatise": fl.LocalDP(mechanism="laplace", **NOISE, **secrecy)},
    "distributed": lambda **secrecy: {
        "privatise": fl.DistributedDP(**NOISE, **secrecy),
        "encode": "secure_aggregation",
    },
    "labels": lambda **secrecy: {"local": fl.BagSGD(epsilon=1, batch=100, **secrecy)},
    "the user's": lambda **secrecy: {"privatise": OwnNoise(**NOISE, **secrecy)},
}


@pytest.mark.parametrize("name", MECHANISMS)
def test_no_seed_gives_the_noise_unless_a_simulation_is_asked_for(name):
    """With full batches, only the noise can move the weights by more than rounding."""
    for secrecy, is_seeded in (({}, False), ({"secret_noise": False}, True)):
        first, second = (train(own(**MECHANISMS[name](**secrecy))) for _ in range(2))
        distance = float((first.tensor("model") - second.tensor("model")).abs().max())
        assert distance == 0 if is_seeded else distance > 1e-3
        assert first.privacy_report().guarantees[0].seeded == is_seeded


@pytest.mark.parametrize("name", ["DP-SGD", "central"])
def test_built_in_data_stay_seeded(name):
    first, second = (train(own(task=fl.Digits(), **MECHANISMS[name]())) for _ in range(2))
    assert first.tensor("model").equal(second.tensor("model"))
    assert exported(first)["seeded"]


@pytest.mark.parametrize("name", ["central", "adaptive", "local", "distributed"])
def test_noise_that_is_drawn_once_is_cryptographic(name, monkeypatch):
    monkeypatch.setattr(secret, "normals", lambda keys, n, like: like.new_zeros(*keys.shape, n))
    first, second = (train(own(**MECHANISMS[name]())).tensor("model") for _ in range(2))
    assert first.tolist() == pytest.approx(second.tolist(), abs=1e-3)


def test_the_secrets_come_from_the_operating_system(monkeypatch):
    monkeypatch.undo()
    assert secret.urandom is os.urandom


def test_users_code_draws_from_more_than_a_seed(monkeypatch):
    monkeypatch.setattr(secret, "seed", lambda: 0)
    before, draws = torch.get_rng_state(), []
    for _ in range(2):
        with secret.generators(torch.device("cpu")):
            draws.append((torch.randn(20_000), np.random.normal()))
    (first, one), (second, other) = draws
    assert abs(float(first @ second)) < 600 and one != other
    assert (float(first.mean()), float(first.std())) == pytest.approx((0, 1), abs=0.03)
    assert torch.get_rng_state().equal(before)


def test_the_sampling_that_amplifies_privacy_is_secret():
    e = own(partition=fl.IID(clients=24), clients_per_round=6, **MECHANISMS["central"]())
    first, second = ([event.cohort for event in fl.stream(e) if isinstance(event, RoundEnded)] for _ in range(2))
    assert first != second


def test_the_noise_of_fairness_statistics_is_secret(monkeypatch):
    widths, draw = [], secret.normals
    monkeypatch.setattr(secret, "normals", lambda keys, n, like: widths.append(n) or draw(keys, n, like))
    train(own(rounds=1, fairness="reweigh", **MECHANISMS["central"]()))
    assert widths == [4, 8]


def test_a_private_evaluation_is_secret_and_its_report_repeats_it():
    e = own(evaluate__readings=(fl.Accuracy(), fl.Decomposition(epsilon=1)))
    first, second = train(e), train(e)
    assert first.reported["global_disparity"] != second.reported["global_disparity"]
    told = fl.open_run(first.path).predictions()
    assert told.private.release(told.counts.sum(2).transpose(1, 2, 0)).parts["global_disparity"] == pytest.approx(
        first.reported["global_disparity"]
    )


def test_private_thresholds_are_secret():
    first, second = (train(own(fairness=fl.FairThresholds(epsilon=0.1))) for _ in range(2))
    thresholds = "memory/fairness/shared/0.server answers"
    assert not first.tensor(thresholds).equal(second.tensor(thresholds))


@pytest.mark.parametrize("name", slow_except(["DP-SGD", "central", "correlated", "labels"], "correlated"))
def test_a_stopped_run_resumes_with_the_same_secrets(name):
    steps = fl.steps(own(**MECHANISMS[name](), rounds=3))
    run = fl.open_run(next(steps).path)
    steps.close()
    key = {"correlated": "memory/privatise/shared/key", "labels": "memory/local/shared/key"}.get(name)
    before = key and run.tensor(key)
    run = run.resume(progress=False, on_round=lambda result: result.round == 2)
    assert len(run.history) == 2 and (key is None or run.tensor(key) == before)
    run = run.resume(progress=False)
    assert run.status == "finished" and (key is None or run.tensor(key) == (before if name == "labels" else 0))


@pytest.mark.parametrize("name", ["DP-SGD", "central"])
def test_a_plain_twin_has_the_same_test_set(name):
    plain = own()
    assert not fl.difference(train(plain), train(own(**MECHANISMS[name]()))).obstacle
    protected = train(own(**MECHANISMS[name](secret_noise=True)))
    assert "hash_split" in fl.difference(train(plain), protected).obstacle
    assert not fl.difference(train(plain.changed(evaluate__hash_split=True)), protected).obstacle


def test_the_unit_follows_the_ids():
    rows = own(**MECHANISMS["DP-SGD"]())
    persons = rows.changed(task=own({"split_by_id": np.arange(len(Y)) // 4}).task)
    copies = rows.changed(task=own({"split_by_id": True}).task)
    chosen = persons.changed(local__unit="sample")
    units = {"person": [persons, persons.changed(method=fl.FedProx())], "sample": [rows, copies, chosen]}
    for unit, experiments in units.items():
        for e in experiments:
            assert fl.Experiment.from_json(e.to_json()) == e
            assert fl.privacy_guarantees(e)[0].unit == unit
    assert persons.changed(task=rows.task) == rows


@pytest.mark.parametrize("change", [{"local": fl.SGD().private(epsilon=2)}, {"privatise": fl.CentralDP(epsilon=2)}])
def test_training_past_the_budget_is_refused(change, refused):
    run = train(own(task=fl.Digits(), **change))
    refused(lambda: run.resume(rounds=3), "rounds = 3", "budget")
    refused(lambda: run.branch(rounds=3), "rounds")
    assert len(fl.open_run(run.path).history) == 2


def test_a_budget_for_more_rounds_can_be_used_up(refused):
    e = own(local=fl.SGD().private(epsilon=2, budget_rounds=3))
    run = train(e).resume(rounds=3, progress=False)
    assert run.history.epsilon.iloc[-1] == pytest.approx(2, abs=0.01)
    refused(lambda: run.resume(rounds=4), "budget")
    refused(lambda: train(e.changed(rounds=4)), "budget")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["DP-SGD", "central", "local"])
def test_an_export_states_epsilon_only_if_it_holds_for_the_file(name):
    def states_epsilon(secrecy, reader=None, **changes):
        facts = exported(train(own(reader, **MECHANISMS[name](**secrecy), **changes)))
        assert ("ε = " in str(facts)) == facts["guarantee"].startswith("ε = ")
        return facts["guarantee"].startswith("ε = ")

    assert not states_epsilon({})
    assert not states_epsilon({"secret_noise": False}, evaluate__hash_split=True)
    assert states_epsilon({"secret_noise": True})
    assert not states_epsilon({"secret_noise": True}, partition=fl.Dirichlet(clients=4))
    assert not states_epsilon({"secret_noise": True}, evaluate__keep_best=True)
    nothing_drawn = {"client": np.arange(len(Y)) % 4, "test": (X[:20] + 1, Y[:20], GROUP[:20]), "validation": 0}
    assert states_epsilon({}, nothing_drawn, partition=fl.Natural())


class Centred(nn.modules.lazy.LazyModuleMixin, nn.Module):
    """Initialises itself from its first input, as ActNorm does."""

    def __init__(self):
        super().__init__()
        self.mean = nn.UninitializedParameter()

    def initialize_parameters(self, x):
        self.mean.materialize(x.shape[1:])
        self.mean.data.copy_(x.mean(0))

    def forward(self, x):
        return x - self.mean


@pytest.mark.parametrize("name", ["DP-SGD", "central"])
def test_no_sample_initialises_a_lazy_layer(name):
    e = own(task=fl.from_arrays(X + 100, Y), net=lambda: nn.Sequential(Centred(), nn.Linear(3, 2)))
    assert train(e.changed(**MECHANISMS[name]())).model()[0].mean.abs().max() < 10
    assert train(e.changed(lr=1e-6)).model()[0].mean.min() > 90


@pytest.mark.slow
def test_a_warm_start_on_the_same_data_exports_no_epsilon():
    private = {"local": fl.SGD(lr=0.01).private(epsilon=0.1, secret_noise=True), "rounds": 1}
    public = own().changed(task=fl.from_arrays(X + 1, Y))
    for source, states_epsilon in ((own(), False), (public, True)):
        run = train(own(net=train(source).model(), **private))
        assert bool(fl.privacy_guarantees(run)[0].caveats) != states_epsilon
        assert ("ε = " in str(exported(run))) == states_epsilon


@pytest.mark.slow
def test_a_twin_that_splits_by_hash_differs_only_in_its_privacy():
    plain, private = own(evaluate__hash_split=True), own(local=own().local.private(secret_noise=True))
    assert "hash_split" not in str(fl.difference(train(plain), train(private)))


@pytest.mark.slow
def test_a_sweep_marks_the_cells_whose_epsilon_has_a_caveat():
    private = own(local=own().local.private(), personalise="fine_tune")
    latex = fl.sweep(private, {"epsilon": [1, 8]}, seeds=1, workers=1, progress=False).to_latex()
    assert latex.partition("midrule")[2].count("*") == 2
