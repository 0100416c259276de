"""Distributed discrete Gaussian noise: its law, its account, and what it needs beside it."""

import json
import math
from pathlib import Path

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of
from fedlab_widgets.core.accounting.zcdp_ledger import ZCDPLedger
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.core.random import seeds
from fedlab_widgets.parts.privatise.discrete_gaussian import discrete_gaussian

ORACLE = json.loads((Path(__file__).parents[2] / "oracles/privacy.json").read_text("utf-8"))["zcdp_to_approx_dp_table"]
KEYS = seeds.keys(1, "noise", 0, torch.arange(20))
SUM = fl.Experiment(name="sum", task=fl.Digits(), partition=fl.IID(clients=20), rounds=3, encode=fl.SecureAggregation(),
                    aggregate=fl.Mean(weights="uniform", denominator="expected"),
                    privatise=fl.DistributedDP(clip=0.5, noise_multiplier=1.0))


def test_noise_has_the_chances_of_the_formula():
    drawn = discrete_gaussian(KEYS, 50_000, 30.0).flatten()
    due = torch.exp(-torch.arange(-200, 201) ** 2 / (2 * 30.0**2))
    found = torch.bincount(drawn + 200, minlength=401)
    due *= len(drawn) / due.sum()
    seen = due > 20
    squares = ((found - due) ** 2 / due)[seen]   # chi-squared: as many as there are numbers, and sqrt(2) times that
    assert abs(float(squares.sum()) - len(squares)) < 4 * math.sqrt(2 * len(squares))


@pytest.mark.parametrize("deviation", [30.0, 1e5])
def test_the_deviation_is_as_asked(deviation):
    drawn = discrete_gaussian(KEYS, 5_000, deviation).double()
    assert drawn.std() / deviation == pytest.approx(1, abs=0.015) and abs(drawn.mean() / deviation) < 0.016


def test_the_sum_holds_the_noise_that_the_account_counts_on():
    """Clients whose updates are nothing: what the server opens is noise alone, of deviation clip."""
    plan = plan_of(SUM)
    step, width = 2.0**-20, 4810
    zeros = torch.zeros(20, width, dtype=torch.int32)
    noise = SUM.privatise._with_noise(zeros, KEYS, plan.ledger, step, 20).double().sum(0) * step
    assert noise.std() == pytest.approx(0.5, rel=0.05)


@pytest.mark.parametrize("row", ORACLE, ids=lambda row: f"rho {row['rho']}")
def test_the_account_is_that_of_the_oracle(row):
    found = ZCDPLedger(math.sqrt(0.5 / row["rho"]), row["delta"]).epsilon(1)
    assert found == pytest.approx(row["epsilon_numeric_conversion"], rel=1e-3)
    assert found > row["epsilon_exact_if_gaussian"]


def test_epsilon_grows_by_the_round_and_a_target_is_met():
    spent = [e.epsilon for e in fl.stream(SUM) if isinstance(e, RoundEnded)]
    assert spent == [plan_of(SUM).ledger.epsilon(n) for n in (1, 2, 3)] and spent[0] < spent[1] < spent[2]
    aimed = SUM.changed(**{"privatise.epsilon": 4.0})
    assert [e.epsilon for e in fl.stream(aimed) if isinstance(e, RoundEnded)][-1] == pytest.approx(4, rel=0.01)


@pytest.mark.parametrize("change, said", [
    ({"encode": "uncompressed"}, "set encode to 'SecureAggregation'"), ({"schedule.dropout": 0.1}, "set it to 0"),
    ({"encode.bits": 16, "encode.fraction": 2}, "set it to 9 or more")])
def test_what_it_needs(change, said):
    with pytest.raises(fl.BadInput, match=said):
        plan_of(SUM.changed(**change))


@pytest.mark.slow
def test_an_audit_finds_the_noise():
    e = SUM.changed(**{"partition.clients": 300, "privatise.clip": 0.1})
    private, bare = fl.audit_privacy(e), fl.audit_privacy(e.changed(**{"privatise.noise_multiplier": 0}))
    assert private.epsilon_lower < private.epsilon and bare.epsilon_lower > 1
