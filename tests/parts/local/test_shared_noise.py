"""Shared noise: the sum over the clients is one Gaussian mechanism, and whatever would break that is refused."""

import math
from itertools import product

import numpy as np
import pytest
import torch
from prv_accountant import GaussianMechanism, PRVAccountant
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.core.spec.guarantee import DISTRIBUTED
from fedlab_widgets.engine.plan import examined
from fedlab_widgets.parts.encode.secure_protocol import Session
from fedlab_widgets.parts.local.noise_level import tolerable_shared_noise
from fedlab_widgets.parts.local.private_sgd import PrivateSGD
from tests.marks import slow_except
from tests.runs.test_save_page import content

pytestmark = pytest.mark.filterwarnings("ignore")

SIZES = np.array([8, 20, 60, 160, 12])  # persons at each client
CLIP, RATE = 0.5, 2.0
CLIENT = np.arange(len(SIZES)).repeat(SIZES)
VISITS = 1 + np.arange(SIZES.sum()) % (2 + CLIENT)  # so that persons and samples weight the clients differently
CLASS_WEIGHTS = nn.CrossEntropyLoss(weight=torch.tensor([1.0, 3.0]))


def hospitals(x, unit="sample", loss=None, schedule=None, rounds=1, **privacy):
    """A linear model that starts at zero, on one row of `x` per person. A row of zeros has no gradient."""
    ids = np.arange(len(x)).repeat(VISITS if unit == "person" else 1)
    y = np.arange(len(x)) % 2
    test = np.ones((2, x.shape[1]), np.float32), y[:2]
    task = fl.from_arrays(x[ids], y[ids], client=CLIENT[ids], test=test, validation=0, split_by_id=ids, loss=loss)
    model = nn.Linear(x.shape[1], 2, bias=False)
    nn.init.zeros_(model.weight)
    local = fl.SGD(lr=RATE).private(clip=CLIP, unit=unit, **privacy)
    e = fl.Experiment(task=task, net=model, local=local, schedule=schedule or fl.Synchronous(), rounds=rounds)
    return e.changed(encode=fl.SecureAggregation(), seed=4)  # with this seed, a client drops out of the first round


def zeros(features):
    return np.zeros((SIZES.sum(), features), np.float32)


def cohorts(run):
    return [list(event.cohort) for event in run.events if isinstance(event, RoundEnded)]


def first_sum(e):
    """The sum of gradients and noise that the first round applied, and the clients that took part."""
    run = fl.run(e, progress=False, workers=1)
    (cohort,) = cohorts(run)
    (weights,) = run.model().parameters()
    return weights.detach().double() * SIZES[cohort].sum() / RATE, cohort


SETTINGS = {
    "samples": {},
    "persons": {"unit": "person"},
    "class weights": {"loss": CLASS_WEIGHTS},
    "persons with class weights": {"unit": "person", "loss": CLASS_WEIGHTS},
    "sampling": {"schedule": fl.Synchronous(sampler=fl.UniformSampler(m=4))},
    "dropouts": {"unit": "person", "schedule": fl.Synchronous(dropout=0.3)},
}


def largest_weight(setting):
    return 3 / 1.5 if "loss" in setting else 1  # divided by the weights' harmonic mean


@pytest.mark.parametrize("setting", SETTINGS.values(), ids=SETTINGS)
def test_a_unit_moves_the_sum_by_the_clipping_norm_at_every_client(setting):
    x = zeros(len(SIZES))
    x[SIZES.cumsum() - 1, np.arange(len(SIZES))] = 1000  # one extreme unit per client, with a feature of its own
    total, cohort = first_sum(hospitals(x, shared_by=3, noise_multiplier=0, **setting))
    expected = torch.zeros(len(SIZES), dtype=torch.float64)
    expected[cohort] = CLIP * largest_weight(setting)
    torch.testing.assert_close(total.norm(dim=0), expected, atol=2e-3, rtol=0)
    assert (len(cohort) < len(SIZES)) == ("schedule" in setting)


@pytest.mark.parametrize(
    "name, secret_noise", slow_except(product(SETTINGS, [False, True]), ("class weights", False), ("sampling", True))
)
def test_the_sum_has_one_share_of_the_noise_for_each_client(name, secret_noise):
    setting = SETTINGS[name]
    e = hospitals(zeros(10_000), shared_by=3, noise_multiplier=2, secret_noise=secret_noise, **setting)
    total, cohort = first_sum(e)
    expected = 2 * CLIP * largest_weight(setting) * math.sqrt(len(cohort) / 3)
    assert total.std() == pytest.approx(expected, rel=0.04)  # eight standard errors; a share is a tenth or more


@pytest.mark.parametrize("encode", [fl.SecureAggregation(), "uncompressed"])
def test_a_sum_of_too_few_updates_is_neither_opened_nor_applied(encode, monkeypatch):
    e = hospitals(zeros(3), schedule=fl.Synchronous(dropout=0.15), rounds=12, shared_by=5, epsilon=3)
    opened, unmask = set(), Session.opened

    def spy(session, total, ids):
        opened.add(len(ids))
        return unmask(session, total, ids)

    monkeypatch.setattr(Session, "opened", spy)
    e = e.changed(encode=encode, **{"local.secret_noise": False})  # so that each run continues the one before
    states = [fl.run(e.changed(**{"local.budget_rounds": 12}, rounds=r), progress=False) for r in (1, 2, 3, 4, 5, 6)]
    models = [torch.zeros(2, 3), *(next(run.model().parameters()) for run in states)]
    has_moved = [not torch.equal(before, after) for before, after in zip(models, models[1:], strict=False)]
    assert has_moved == [len(cohort) == 5 for cohort in cohorts(states[-1])]
    assert set(has_moved) == {True, False}
    assert opened == ({5} if e.encode.sums else set())


def exact_epsilon(multiplier, rounds):
    accountant = PRVAccountant([GaussianMechanism(multiplier)], 1e-3, 1e-9, [rounds])
    return accountant.compute_epsilon(1e-5, [rounds])[1]


@pytest.mark.parametrize(
    "sampler, others", [pytest.param("all_clients", 4, marks=pytest.mark.slow), (fl.UniformSampler(m=4), 3)]
)
def test_every_stated_epsilon_is_that_of_an_independent_accountant(sampler, others):
    e = hospitals(zeros(3), schedule=fl.Synchronous(sampler=sampler), rounds=10, shared_by="auto", epsilon=2)
    run = fl.run(e, progress=False)
    report, shares = run.privacy_report(), others + 1
    (multiplier,) = set(report.by_client().noise_multiplier)
    rounds = int(np.bincount(np.concatenate(cohorts(run))).max())
    fractions = [1, others / shares, 1, 1 / shares]
    expected = [exact_epsilon(multiplier * math.sqrt(fraction), rounds) for fraction in fractions]
    guarantee = report.guarantees[0]
    assert list(guarantee.epsilon_against.values()) == pytest.approx(expected, rel=0.01)
    assert expected[0] - 1e-3 <= guarantee.epsilon <= 2
    assert guarantee.terms in run.methods_text()


@pytest.fixture(scope="module")
def shared():
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=10))
    return e.changed(local=e.local.private(epsilon=3, shared_by=10), encode=fl.SecureAggregation())


def test_without_a_secure_sum_the_updates_are_only_partly_covered(shared):
    masked, plain = (fl.privacy_report(e) for e in (shared, shared.changed(encode="uncompressed")))
    assert (masked["update"].covered, plain["update"].covered) == ("yes", "partly")
    assert len(masked.guarantees[0].epsilon_against) == len(plain.guarantees[0].epsilon_against) + 1


@pytest.mark.parametrize(
    "changes",
    [
        {"local.epochs": 2},
        {"local.steps": 2},
        {"local.batch": 20},
        {"local.momentum": 0.9},
        {"local.rule": "adam"},
        {"local.correct": fl.Proximal()},
        {"aggregate": "median"},
        {"aggregate.weights": "uniform"},
        {"encode": "top_k"},
        {"attack": "sign_flip"},
        {"privatise": "local_dp"},
        {"method": fl.FedBuff()},
        {"method": fl.FedPer()},
        {"method": fl.FairFed()},
    ],
    ids=str,
)
def test_what_breaks_the_argument_is_refused_and_runs_with_own_noise(shared, changes):
    unmasked = shared.changed(encode="uncompressed", task=fl.Adult(), partition=fl.IID(clients=10))
    with pytest.raises(fl.BadInput, match="shared_by"):
        unmasked.changed(**changes)
    unmasked.changed(**{"local.shared_by": None}).changed(**changes)


@pytest.mark.parametrize(
    "changes", [{"local.shared_by": 11}, {"schedule.sampler": fl.UniformSampler(m=9)}, {"local.lr": 1e-7}]
)
def test_too_few_clients_and_a_coarse_grid_are_refused_before_training(shared, changes):
    with pytest.raises(fl.BadInput, match="shared_by|encode.fraction"):
        fl.run(shared.changed(**changes))


def test_the_centralised_baseline_adds_all_the_noise():
    e = hospitals(zeros(10_000), shared_by=5, noise_multiplier=2).changed(
        encode="uncompressed", method=fl.Centralised()
    )
    (weights,) = fl.run(e, progress=False).model().parameters()
    assert weights.std().item() * SIZES.sum() / RATE == pytest.approx(2 * CLIP, rel=0.04)


@pytest.mark.slow
def test_an_interrupted_run_with_a_server_optimiser_continues_alike(shared):
    e = shared.changed(method=fl.FedAdam(), rounds=4, **{"local.budget_rounds": 4})
    whole = fl.run(e, progress=False)
    resumed = fl.run(e.changed(rounds=2), progress=False).resume(rounds=4, progress=False)
    assert resumed.history.loss.tolist() == whole.history.loss.tolist()
    assert resumed.privacy_report().guarantees[0].epsilon == pytest.approx(3, rel=0.01)


@pytest.mark.slow
@pytest.mark.parametrize("epsilon, least", [(3, 0.9), (1, 0.8)])
def test_the_defaults_learn_digits(shared, epsilon, least):
    runs = [fl.run(shared.changed(seed=seed, **{"local.epsilon": epsilon}), progress=False) for seed in (11, 12, 13)]
    assert np.mean([run.reported["accuracy"] for run in runs]) >= least


@pytest.mark.slow
def test_the_audit_catches_one_missing_share_of_ten(shared, monkeypatch):
    e, noise = shared.changed(rounds=3), PrivateSGD._noise
    assert fl.audit_privacy(e).verdict == "consistent"

    def without_first_share(local, world, ids, sizes):
        return noise(local, world, ids, sizes) * (torch.arange(len(sizes)) > 0)

    monkeypatch.setattr(PrivateSGD, "_noise", without_first_share)
    assert fl.audit_privacy(e.changed(encode="uncompressed")).verdict == "contradicted"


def test_central_dp_brings_its_mean():
    e = fl.Experiment(privatise=fl.CentralDP())
    assert e.aggregate == fl.Mean(weights="uniform", denominator="expected")
    assert fl.Experiment().changed(privatise="central_dp") == e


def test_a_person_at_two_clients_is_refused_since_the_sum_would_move_twice_as_far():
    x = np.random.default_rng(0).normal(size=(200, 3))
    rows = np.arange(200)
    task = fl.from_arrays(x, x[:, 0] > 0, client=rows % 2, split_by_id=rows // 2)
    e = fl.Experiment(task=task, local=fl.SGD().private(unit="person", shared_by=2), rounds=1)
    with pytest.raises(fl.BadInput, match="shared_by"):
        fl.run(e)
    assert fl.run(e.changed(**{"local.shared_by": None}), progress=False).status == "finished"


@pytest.mark.parametrize(
    "schedule, expected",
    [(fl.Synchronous(), 10), (fl.Synchronous(sampler=fl.UniformSampler(m=4)), 4), (fl.Synchronous(dropout=0.2), 6)],
)
def test_automatic_shares_count_the_clients_of_nineteen_rounds_in_twenty(shared, schedule, expected):
    assert shared.changed(**{"local.shared_by": "auto"}).changed(schedule=schedule).local.shared_by == expected


def test_automatic_shares_are_not_below_the_threshold_of_a_secure_sum(shared):
    e = shared.changed(**{"local.shared_by": "auto"}, schedule=fl.Synchronous(dropout=0.5))
    assert (e.local.shared_by, e.changed(encode="uncompressed").local.shared_by) == (6, 2)


def test_the_automatic_values_follow_the_method(shared):
    e = shared.changed(**{"local.shared_by": "auto", "local.epsilon": 1})
    for with_momentum in (e.changed(method=fl.FedAvgM()), e.changed(server=fl.ServerMomentum(beta=0.9))):
        assert with_momentum.local.lr == pytest.approx(e.local.lr / 10)
    assert e.changed(method=fl.LocalOnly()).local.batch == 32
    assert e.changed(method=fl.Centralised()).local.shared_by == 1


@pytest.mark.parametrize("shared_by, factor", [("auto", 5), (None, 5**0.5)])
def test_the_automatic_rate_counts_only_the_clients_that_may_take_part(shared, shared_by, factor):
    e = shared.changed(**{"local.shared_by": shared_by, "local.epsilon": 1})
    assert e.changed(schedule=fl.Synchronous(clients=[0, 1])).local.lr == pytest.approx(e.local.lr / factor, rel=0.05)


@pytest.mark.slow
@pytest.mark.parametrize("clients, is_too_high", [(None, False), ([2, 3], False), ([0, 4], True)])
def test_an_automatic_rate_that_small_clients_cannot_bear_is_corrected_in_a_warning(clients, is_too_high):
    e = hospitals(zeros(2500), schedule=fl.Synchronous(clients=clients), rounds=5, shared_by="auto", epsilon=1)
    e = e.changed(encode="uncompressed", **{"local.lr": "auto"})
    _, plan = examined(e)
    remarks = [each for each in e.local.remarks(plan) if getattr(each, "paths", ()) == ("local.lr",)]
    assert len(remarks) == is_too_high
    for changes in (each for remark in remarks for each in remark.changes):
        e = e.changed(**changes)
    (weights,) = fl.run(e, progress=False).model().parameters()
    assert weights.std() < 1.1 * tolerable_shared_noise(e)


@pytest.mark.slow
def test_comparisons_say_when_equal_epsilons_trust_different_parties(shared, tmp_path):
    noise = {"own": {"local.shared_by": None}, "shared": {}}
    results = fl.sweep(shared.changed(rounds=2), {"Noise": noise}, seeds=1, out=tmp_path, progress=False)
    assert fl.difference(results.runs("own"), results.runs("shared")).verdicts["epsilon"] is None
    for sweep in (results, fl.open_sweep(tmp_path)):
        assert DISTRIBUTED in sweep.to_latex()
    (run,) = results.runs("shared")
    against_a_client = run.privacy_report().guarantees[0].epsilon_against["another client"]
    messages = content(run.save_page(tmp_path / "page.html"))["messages"]
    assert any(f" = {against_a_client:.3g} " in message for message in messages)
