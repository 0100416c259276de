"""Every private experiment and run states its epsilon, delta and protected unit."""

import math

import pytest
import torch
from dp_accounting import get_epsilon_gaussian

import fedlab_widgets as fl
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.runs.privacy.privacy_guarantees import privacy_guarantees

DIGITS = fl.Experiment(task="digits", net="logistic", partition=fl.IID(clients=6), rounds=3, local=fl.SGD(steps=1),
                       aggregate=fl.Mean(weights="uniform", denominator="expected"))


def run(e, tmp_path):
    return fl.run(e, out=tmp_path / "run", progress=False, workers=1)


@pytest.mark.slow
@pytest.mark.parametrize("name, mechanism, unit", [
    ("dp-fedavg", "central DP", "client"), ("dp-fedavg-adaptive", "central DP", "client"),
    ("dp-ftrl", "central DP", "client"), ("dp-opt", "central DP", "client"), ("private-gsd", "central DP", "sample"),
    ("local-dp", "local DP", "client"), ("heavy-hitters", "local DP", "user"), ("bag-labels", "label DP", "label"),
    ("distributed-dp", "distributed DP", "client"), ("dp-sgd-local", "DP-SGD", "sample"),
    ("private-bandits", "distributed DP", "user"), ("taps", "local DP", "user")])
def test_private_recipes(name, mechanism, unit, shortened):
    guarantee = privacy_guarantees(shortened(name))[0]
    assert (guarantee.mechanism, guarantee.unit) == (mechanism, unit) and guarantee.delta <= 1e-5
    assert 0 < guarantee.by_round[0] <= guarantee.by_round[1] == guarantee.epsilon < math.inf


def test_no_recipe_has_a_weak_delta():
    assert all(entry.experiment.privatise.delta <= 1e-5 for entry in BOOK.values() if entry.experiment.privatise)


def test_protection_without_epsilon():
    assert privacy_guarantees(DIGITS) == privacy_guarantees(DIGITS.changed(local=fl.BagSGD())) == ()
    (secure,) = privacy_guarantees(fl.recipe("secure-aggregation"))
    assert (secure.epsilon, secure.delta, secure.by_round) == (None, None, ())
    assert str(secure) == "secure aggregation (no ε)"


def test_a_saved_spec_keeps_its_delta():
    saved = DIGITS.changed(privatise=fl.CentralDP(noise_multiplier=1.0)).to_json().replace('"delta": 1e-05',
                                                                                          '"delta": null')
    assert privacy_guarantees(fl.Experiment.from_json(saved))[0].delta == pytest.approx(6**-1.1)


@pytest.mark.parametrize("changes", [
    {"privatise": fl.CentralDP(epsilon=3.0)}, {"privatise": fl.LocalDP(noise_multiplier=1.0)},
    {"privatise": fl.CentralDP(noise_multiplier=0)}, {"local": fl.PrivateSGD(steps=2, batch=500, noise_multiplier=1.0)},
    {"privatise": fl.DistributedDP(noise_multiplier=1.0), "encode": "secure_aggregation"},
    {"evaluate": fl.Evaluation(every=2, readings=(fl.Decomposition(epsilon=0.5),))}])
@pytest.mark.filterwarnings("ignore:privatise.noise_multiplier = 0 adds no noise")
def test_a_finished_run_spends_what_was_planned(changes, tmp_path):
    e = DIGITS.changed(**changes)
    done = run(e, tmp_path)
    planned, spent = privacy_guarantees(e)[0], privacy_guarantees(fl.open_run(done.path))[0]
    assert spent.by_round == planned.by_round and str(spent) == str(planned) and not spent.warning
    assert privacy_guarantees(e, done.events[:1])[0].epsilon == 0


def test_dp_sgd_on_full_batches_is_composed_gaussians():
    (guarantee,) = privacy_guarantees(DIGITS.changed(local=fl.PrivateSGD(steps=3, batch=500, noise_multiplier=6)))
    assert guarantee.epsilon == pytest.approx(get_epsilon_gaussian(6 / math.sqrt(9), 1e-5))


def test_dp_sgd_reports_the_worst_client(tmp_path):
    done = run(DIGITS.changed(partition=fl.Quantity(clients=6), local=fl.PrivateSGD(batch=64, noise_multiplier=2),
                              schedule=fl.Synchronous(sampler=fl.UniformSampler(m=3))), tmp_path)
    assert privacy_guarantees(done)[0].epsilon == pytest.approx(fl.client_epsilons(done).epsilon.max())
    assert privacy_guarantees(done)[0].terms in done.methods_text()


def test_private_thresholds_spend_after_the_last_round():
    (guarantee,) = privacy_guarantees(fl.recipe("fair-thresholds").changed(rounds=3, **{"fairness.0.epsilon": 0.5}))
    assert guarantee.by_round == (0, 0, 0.5) and "not the model" in guarantee.covers


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:ε covers this branch", "ignore:local.epsilon = 2 is the budget for 3 rounds")
def test_dp_sgd_meets_a_target_epsilon_for_every_client(tmp_path):
    e = DIGITS.changed(partition=fl.Quantity(clients=6), local=fl.PrivateSGD(batch=64, epsilon=2.0))
    done = run(e, tmp_path)
    assert 1.95 < fl.client_epsilons(done).epsilon.max() == pytest.approx(privacy_guarantees(done)[0].epsilon)
    assert privacy_guarantees(e)[0].epsilon <= 2
    table, common = fl.client_epsilons(done), e.local.calibrated(torch.tensor(done.clients.train.tolist()), e.rounds)
    assert table.epsilon.min() > 1.9
    assert table.noise_multiplier.max() == pytest.approx(common.noise_multiplier, rel=0.01)
    shorter = done.branch(1, rounds=e.rounds - 1, progress=False, **{"local.clip": 0.5})
    assert fl.client_epsilons(shorter).noise_multiplier.equals(table.noise_multiplier)
    assert shorter.history.epsilon.iloc[-1] == pytest.approx(done.history.epsilon.iloc[-2])


class Promising(fl.SGD):
    """A user's local training with a guarantee of its own."""

    def guarantees(self, record):
        yield fl.Guarantee("my DP", "sample", delta=1e-6, spent=lambda round: 0.25 * round)


@pytest.mark.slow
@pytest.mark.parametrize("local", [Promising, fl.PrivateSGD(epsilon=2), fl.BagSGD(bag=2, epsilon=1.0)])
def test_history_forecast_callbacks_and_report_show_the_same_epsilon(local, tmp_path):
    e = DIGITS.changed(local=fl.part(local)(steps=1) if local is Promising else local)
    seen = []
    done = fl.run(e, tmp_path / "run", progress=False, on_round=lambda result: seen.append(result.metrics["epsilon"]))
    guarantee, = privacy_guarantees(done)
    forecast = e.forecast()
    assert list(guarantee.by_round) == fl.open_run(done.path).history.epsilon.tolist() == seen
    assert (forecast.epsilon, forecast.delta) == (guarantee.epsilon, guarantee.delta) and 0 < guarantee.epsilon <= 2
    assert done.privacy_report()["update"].covered == "yes"
    asking = fl.Election(size=2)   # it sends unprotected messages
    assert e.problems(schedule=asking) and not DIGITS.problems(schedule=asking)
