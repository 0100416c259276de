"""Nothing is spent before all have accepted, and what is spent is what the operator saw."""

import math
import re

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.accounting.budget import epsilon_of_cost
from fedlab_widgets.core.random import secret, seeds
from fedlab_widgets.engine.site_counts.count_noise import nearest_counts
from fedlab_widgets.parts.task.site_parts import ALLOWED
from fedlab_widgets.sites.ledger import SiteLedger, Spending
from fedlab_widgets.sites.messages import experiment_id

from .test_worker import ask, small

pytestmark = [pytest.mark.filterwarnings("ignore"), pytest.mark.slow]
# Several tests use full batches, whose epsilon has a formula and is quick.
LOCAL = fl.Reweigh(scope="local")
ODDS = fl.FairThresholds(gap="odds")
MITIGATIONS = ["reweigh", LOCAL, ODDS]
OTHERS = sorted(ALLOWED["fairness"] - {"reweigh", "prop_fair"})   # DP-SGD refuses the last


def constant_noise(monkeypatch, value):
    monkeypatch.setattr(secret, "normals", lambda keys, n, like: like.new_full((*keys.shape, n), value))


@pytest.mark.parametrize("obstacle", ["budget", "declined", "offline"])
def test_a_run_that_one_site_does_not_accept_costs_nobody(obstacle, direct, declared):
    sites = direct(schema=declared, approve_all=False, epsilon=4).approve(["va"] if obstacle == "declined" else [])
    if obstacle == "budget":
        sites.sites["va"].ledger.charge(Spending(1.0, 1.2, 1))
    if obstacle == "offline":
        sites.online.remove("va")
    e = small(sites, local=fl.PrivateSGD(epochs=1, batch=1000), fairness="reweigh")
    run = fl.run(e, executor=sites.executor(0.2, approval=600), progress=False)
    assert run.status == "failed" and "va " in run.reason and ("va" in sites.screens) == (obstacle == "declined")
    assert not sites.sites["cleveland"].ledger.entries()
    assert not any((site.folder / "replies").exists() for site in sites.sites.values())


def test_the_screen_has_the_cost_the_changed_settings_and_one_id(direct, declared):
    sites = direct(schema=declared, approve_all=False).approve()
    local = fl.PrivateSGD(epsilon=2, lr=0.25, epochs=1, batch=1000, budget_rounds=3)
    run = sites.run(local=local, fairness="parity_penalty")
    for rounds in (2, 3):
        run = run.resume(rounds=rounds, executor=sites.executor(approval=600), progress=False)
        assert run.status == "finished"
        for name, screen in sites.screens.items():
            spent = sites.sites[name].ledger.epsilon()
            assert float(re.search(r"from \S+ to ([\d.]+)", screen)[1]) == pytest.approx(spent, abs=0.005)
            assert spent == pytest.approx(run.history.epsilon.iloc[-1], rel=0.03)
            assert experiment_id(run.experiment) in screen and "lr=0.25" in screen and "clip" not in screen
            assert "parity_penalty statistics" in screen


def test_a_server_cannot_make_a_run_look_cheap(direct):
    sites, screens = direct(approve_all=False), []
    for round in (0, 9):
        ask(sites, small(sites, rounds=10, local=fl.PrivateSGD(noise_multiplier=2)), steps=("consent",), round=round)
        screens += [request.read_text("utf-8") for request in sites.sites["va"].requests()]
    assert screens[0] == screens[1]


@pytest.mark.parametrize("fairness", [
    *MITIGATIONS, *(pytest.param(name, marks=pytest.mark.release) for name in OTHERS)], ids=str)
def test_mitigations_under_dp_sgd_equal_the_simulation_given_its_noise(fairness, direct, files, declared, monkeypatch):
    constant_noise(monkeypatch, 0.5)
    monkeypatch.setattr("fedlab_widgets.parts.local.private_loop.step_normals", secret.normals)
    monkeypatch.setattr(seeds, "normals", lambda keys, n, dtype: torch.full((*keys.shape, n), 0.5, dtype=dtype))
    sites = direct(schema=declared, epsilon=8)
    real = sites.run(local=fl.PrivateSGD(epsilon=8, batch=1000, steps=2, lr=1), fairness=fairness, net=fl.Logistic())
    assert real.status == "finished", sites.said[-1]
    folders = {name: site.folder for name, site in sites.sites.items()}   # with their secret splits
    simulated = fl.run(real.experiment.changed(task=fl.Sites.simulated(folders, declared)), progress=False)
    torch.testing.assert_close(real.tensor("model"), simulated.tensor("model"))
    assert (real.counts() == simulated.counts()).all() and real.history.bytes_up.equals(simulated.history.bytes_up)
    assert [site.ledger.epsilon() for site in sites.sites.values()] == pytest.approx([8] * 3, rel=0.005)


def test_a_statistic_has_secret_noise_of_the_size_that_is_charged(direct, monkeypatch):
    def answers(run, **changes):
        return ask(sites, e.changed(**changes), steps=("initial",), run=run)[1]["initial/answers"]

    sites = direct()
    e = small(sites, local=fl.PrivateSGD(), fairness="reweigh")
    assert answers("a").equal(answers("a")) and not answers("a").equal(answers("b"))
    constant_noise(monkeypatch, 1.0)
    assert float(answers("c").sum() - 120) / 4 == pytest.approx(sites.sites["va"].ledger.entries()[0].noise_multiplier)
    assert sites.sites["va"].ledger.entries()[0].steps == 3 and not answers("a", fairness=LOCAL).any()
    for step, round in (("answer", 0), ("final", 2), ("initial", 1)):
        assert ask(sites, e, steps=(step,), round=round) == ({"refused": "unsupported"}, {})


@pytest.mark.parametrize("metrics", ["accuracy", "auc"])
def test_the_noise_on_counts_adds_up_to_the_runs_epsilon(metrics, direct, declared, monkeypatch):
    def evaluation(e, round):
        return ask(sites, e, steps=("evaluate",), round=round)[1]

    sites, cost = direct(schema=fl.Schema(**dict(declared) | {"metrics": metrics})), 0.0
    e = small(sites, local=fl.PrivateSGD(epsilon=2), rounds=5, **{"evaluate.every": 2, "task.noisy_counts": True})
    constant_noise(monkeypatch, 1e6)
    for round in (2, 4, 5):
        reply = evaluation(e, round)
        assert reply.pop("evaluate/loss").isnan() and reply.pop("evaluate/test_loss").isnan()
        cost += sum((1e6 / float(values.min())) ** 2 for values in reply.values()) / 2   # a sample is in one split
    assert 1.95 < epsilon_of_cost(cost, 1e-5) == pytest.approx(sites.sites["va"].ledger.epsilon(), rel=1e-4)
    assert sites.sites["va"].ledger.epsilon() <= 2


def test_a_site_with_noisy_counts_sends_no_exact_ones(direct, files, declared, refused):
    refused(lambda: direct(schema=declared, noisy_counts=True), "--epsilon")
    exact, sites = direct(schema=declared, epsilon=3).task, direct(schema=declared, noisy_counts=True)
    assert sites.task.counts != exact.counts and [*map(sum, sites.task.counts)] == [*map(sum, exact.counts)]
    assert direct(schema=declared).task == sites.task and len(sites.sites["va"].ledger.entries()) == 1   # drawn once
    private = fl.PrivateSGD(epsilon=2.9, epochs=1, batch=1000)
    assert ask(sites, small(sites, local=private, **{"task.noisy_counts": False})) == ({"refused": "exact"}, {})
    refused(sites.run, "private_sgd")
    run = sites.run(local=private)
    assert run.status == "finished" and 2.9 < run.history.site_epsilon.iloc[-1] <= 3
    assert run.counts().min() >= 0 and run.counts().sum((1, 2, 3)).tolist() == [*exact.validation_sizes]
    assert run.privacy_report()["evaluation"].covered == "yes" and math.isnan(run.history.loss.iloc[-1])
    refused(lambda: direct(schema=declared.model_copy(update={"test": 0.3})), "--epsilon")   # the samples would mix


def test_training_and_held_out_samples_have_separate_totals_until_they_mix(tmp_path):
    ledger = SiteLedger(tmp_path / "ledger.json", 1e-5)
    ledger.write([Spending(1.0, 2.0, 1), Spending(1.0, 2.0, 2, "held out"), Spending(1.0, 2.0, 4, "all")])
    assert ledger.epsilon() == epsilon_of_cost(6 / 4, 1e-5)
    assert ledger.alone(*ledger.entries(split_anew=True)) == epsilon_of_cost(7 / 4, 1e-5)


def test_noisy_counts_become_counts():
    for noisy in torch.randint(-20, 30, (100, 2, 4), generator=torch.Generator().manual_seed(0)):
        for total in (0, 1, 57):
            counts = nearest_counts(noisy, total)
            assert counts.min() >= 0 and counts.sum() == total and nearest_counts(counts, total).equal(counts)


def test_sites_refuse_shared_noise_before_anything_is_sent(direct):
    sites = direct()
    sent = len(sites.sent)
    with pytest.raises(fl.BadInput, match="shared_by"):
        sites.run(local=fl.SGD().private(shared_by=2))
    assert len(sites.sent) == sent
