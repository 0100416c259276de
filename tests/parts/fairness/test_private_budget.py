"""For every accepted pair: the noise that is drawn, and epsilon recomputed from it without the project's accountants.

`test_sensitivity.py` checks the bound on what the noise is added to.
"""

import math
from functools import cache
from unittest.mock import patch

import dp_accounting as dp
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.parts.local.private_loop import PrivateRound

from .private_settings import EPSILON, PAIRS, ROUNDS, TIMES, drawn, experiment, planned

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
DELTA, RATE = 1e-5, 0.7


@pytest.mark.parametrize("mechanism, fairness", PAIRS)
def test_the_noise_is_gaussian_fresh_and_as_large_as_claimed(mechanism, fairness):
    with drawn() as releases:
        run(planned(experiment(mechanism, fairness)), ROUNDS)
    rounds = {"first": [1], "last": [4], "each": [1, 2, 3, 4]}
    assert [cohort.round for cohort, *_ in releases] == rounds[TIMES[fairness]]
    for cohort, claimed, noise in releases:
        contributors = len(cohort) / len(noise) if mechanism == "dp-sgd" else 1   # there, each adds all the noise
        standard = noise / (claimed * math.sqrt(contributors))
        assert standard.std(1).tolist() == pytest.approx([1] * len(noise), abs=0.07)
        assert float(standard.mean()) == pytest.approx(0, abs=0.1)
        assert float((standard.abs() < 1).double().mean()) == pytest.approx(0.683, abs=0.04)
    every = torch.cat([noise for *_, noise in releases])
    assert float((every.corrcoef() - torch.eye(len(every))).abs().max()) < 0.11


@cache
def by_pld(rate, noise, steps, others):
    accountant = dp.pld.PLDAccountant(value_discretization_interval=2e-3)
    if steps:
        accountant.compose(dp.PoissonSampledDpEvent(rate, dp.GaussianDpEvent(noise)), steps)
    return accountant.compose(dp.ComposedDpEvent([*map(dp.GaussianDpEvent, others)])).get_epsilon(DELTA)


def by_rdp(events, relation=dp.NeighboringRelation.ADD_OR_REMOVE_ONE):
    return dp.rdp.RdpAccountant(None, relation).compose(dp.ComposedDpEvent(events)).get_epsilon(DELTA)


def resumed(e, folder):
    for result in fl.steps(e, out=folder):
        if result.round == 2:
            break
    stopped = fl.open_run(folder)
    assert len(stopped.history) == 2
    return stopped.resume(progress=False)


def each_clients_epsilon(done, releases, multipliers):
    cohorts = [event.cohort for event in done.events if isinstance(event, RoundEnded)]
    return [by_pld(16 / size, multipliers.get(client), 3 * sum(client in cohort for cohort in cohorts),
                   tuple(z for cohort, z, _ in releases if client in cohort.ids))
            for client, size in enumerate(done.clients.train)]


@pytest.fixture
def multipliers():
    """Each client's noise in DP-SGD's steps, relative to the clipping norm times its largest sample weight."""
    found, train = {}, PrivateRound.train

    def recorded(self):
        each = self.noise[:, 0] / self.clip / (1 if self.table is None else self.table.amax(1))
        for client, z in zip(self.cohort.ids.tolist(), each.tolist(), strict=True):
            assert found.setdefault(client, round(z, 5)) == pytest.approx(z, rel=1e-4)
        return train(self)

    with patch.object(PrivateRound, "train", recorded):
        yield found


def check_epsilon_after_a_resume(mechanism, fairness, multipliers, folder):
    e = experiment(mechanism, fairness, schedule=fl.Synchronous(sampler=fl.PoissonSampler(q=RATE)))
    with drawn() as releases:
        done = resumed(e, folder)
    plan, others = planned(e), tuple(z for _, z, _ in releases)
    if mechanism == "dp-sgd":
        each = each_clients_epsilon(done, releases, multipliers)
        assert fl.client_epsilons(done).epsilon.tolist() == pytest.approx(each, rel=5e-3)
        expected = max(each)
    elif mechanism == "distributed":
        expected = by_rdp([*map(dp.GaussianDpEvent, (*others, *[plan.ledger.noise_multiplier] * ROUNDS))])
    elif TIMES[fairness] == "each":   # one cohort sends both messages
        expected = by_pld(RATE, (plan.ledger.noise_multiplier**-2 + others[0]**-2) ** -0.5, ROUNDS, ())
    else:
        expected = by_pld(RATE, plan.ledger.noise_multiplier, ROUNDS, others)
    guarantee = done.privacy_report().guarantees[0]
    assert guarantee.epsilon == done.history.epsilon.iloc[-1] == pytest.approx(expected, rel=5e-3)
    assert max(guarantee.breakdown.values()) < guarantee.epsilon <= min(EPSILON, sum(guarantee.breakdown.values()))
    assert fl.privacy_guarantees(e)[0].epsilon == pytest.approx(EPSILON, rel=2e-3)
    assert done.history.epsilon.is_monotonic_increasing
    assert torch.equal(done.tensor("model"), run(plan, ROUNDS)[0].model)


@pytest.mark.slow
@pytest.mark.parametrize("mechanism, fairness", [
    ("dp-sgd", "reweigh"),
    ("dp-sgd", "fair_batch"),
    ("central", "fair_thresholds"),
    ("adaptive", "reweigh"),
    ("distributed", "fair_batch"),
])
def test_epsilon_with_client_sampling_after_a_resume(mechanism, fairness, multipliers, tmp_path):
    """These release their statistics in the first round, in the last, and in each."""
    check_epsilon_after_a_resume(mechanism, fairness, multipliers, tmp_path / "run")


@pytest.mark.release
@pytest.mark.parametrize("mechanism, fairness", PAIRS)
def test_epsilon_of_every_pair(mechanism, fairness, multipliers, tmp_path):
    check_epsilon_after_a_resume(mechanism, fairness, multipliers, tmp_path / "run")


@pytest.mark.slow
@pytest.mark.parametrize("mechanism", ["central", "distributed"])
def test_a_fixed_cohort_doubles_the_sensitivity_of_all_statistics(mechanism):
    e = experiment(mechanism, ("reweigh", "fair_batch"), schedule=fl.Synchronous(sampler=fl.UniformSampler(m=3)),
                   **{"privatise.noise_multiplier": 6.0})
    with drawn() as releases:
        run(plan := planned(e), 1)
    once, each = (z for _, z, _ in releases)
    round = dp.GaussianDpEvent((6**-2 + each**-2) ** -0.5 / 2)
    if mechanism == "central":
        round = dp.SampledWithoutReplacementDpEvent(6, 3, round)
    expected = by_rdp([dp.GaussianDpEvent(once / 2), dp.SelfComposedDpEvent(round, ROUNDS)],
                      dp.NeighboringRelation.REPLACE_ONE)
    assert plan.ledger.noise_multiplier == 6
    assert plan.ledger.epsilon(ROUNDS) == pytest.approx(expected, rel=2e-3)


@pytest.mark.slow
def test_under_central_dp_an_empty_round_releases_noise_too():
    e = experiment("central", "fair_batch", schedule=fl.Synchronous(sampler=fl.PoissonSampler(q=0.01)),
                   **{"privatise.noise_multiplier": 5.0})
    with drawn() as releases:
        state = run(planned(e), ROUNDS)[0]
    assert 0 in [len(cohort) for cohort, *_ in releases]
    assert len(releases) == state.memory["fairness"].shared["0.server rounds"] == ROUNDS


def test_every_client_spends_its_own_budget(multipliers, tmp_path):
    done = fl.run(experiment("dp-sgd", ()), out=tmp_path / "run", progress=False)
    assert each_clients_epsilon(done, [], multipliers) == pytest.approx([EPSILON] * 6, rel=5e-3)
    assert multipliers[0] > 2 * multipliers[5]


@pytest.mark.slow
@pytest.mark.parametrize("noise", [{"local.budget_rounds": 6}, {"local.noise_multiplier": 2.0}])
def test_an_extended_run_keeps_its_noise_and_reports_the_larger_epsilon(noise, multipliers, tmp_path):
    with drawn() as releases:
        first = fl.run(experiment("dp-sgd", "fair_batch", **noise), out=tmp_path / "run", progress=False)
        before = first.history.epsilon.tolist()
        done = first.resume(rounds=6, progress=False)
    assert len({z for _, z, _ in releases}) == 1
    assert "local.budget_rounds" in noise or {*multipliers.values()} == {2.0}
    assert done.history.epsilon.tolist()[:ROUNDS] == before
    expected = max(each_clients_epsilon(done, releases, multipliers))
    assert done.history.epsilon.iloc[-1] == pytest.approx(expected, rel=5e-3) and expected > before[-1]


@pytest.mark.slow
def test_a_divided_budget_cannot_be_divided_again(tmp_path):
    done = fl.run(experiment("central", "reweigh", **{"privatise.noise_multiplier": 5.0}), out=tmp_path / "run",
                  progress=False)
    with pytest.raises(fl.BadInput):
        done.resume(rounds=6)
    for changes in ({"fairness": ()}, {"fairness": "fair_batch"}, {"rounds": 6}):
        with pytest.raises(fl.BadInput):
            done.branch(2, **changes)
    branch = done.branch(2, progress=False, **{"local.lr": 0.2})
    assert branch.history.epsilon.tolist() == done.history.epsilon.tolist()
