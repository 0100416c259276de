"""Epsilon from below: the formula, that an attack finds missing noise and else stays below, and what is refused."""

import json
import math
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.studies.audit_privacy import epsilon_lower_bound

ORACLE = json.loads((Path(__file__).parents[1] / "oracles" / "privacy.json").read_text())["one_run_audit_table"]
PRIVATE = [name for name, entry in BOOK.items() if entry.experiment.privatise and entry.experiment.privatise.central
           and "values" in entry.experiment.privatise.takes]   # counts cannot be audited


class Forgetful(fl.Gaussian):
    """Promises noise and adds none."""

    def noise(self, total, ledger, sensitivity, key, mine):
        return total, mine


@pytest.fixture(scope="module")
def private():
    return fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=400), net=fl.Logistic(), rounds=3,
                         privatise=fl.Gaussian(noise_multiplier=4.0),
                         aggregate=fl.Mean(weights="uniform", denominator="expected"))


@pytest.mark.parametrize("row", ORACLE["rows"], ids=lambda row: f"{row['correct']} of {row['guesses']}")
def test_the_bound_is_that_of_another_program(row):
    found = epsilon_lower_bound(row["canaries"], row["guesses"], row["correct"], row["delta"])
    assert found == pytest.approx(row["epsilon_lower"], abs=1e-6)


def test_no_right_guess_refutes_nothing():
    assert epsilon_lower_bound(canaries=400, guesses=200, correct=0, delta=1e-5) == 0


def test_the_bound_is_below_what_is_reported_and_above_it_where_noise_is_missing(private):
    kept = fl.audit_privacy(private)
    assert 0 < kept.epsilon_lower < kept.epsilon < 2 and kept == fl.audit_privacy(private)
    broken = fl.audit_privacy(private.changed(privatise=Forgetful(noise_multiplier=4.0)))
    assert broken.epsilon_lower > broken.epsilon == kept.epsilon


@pytest.mark.parametrize("without", [{"privatise": None}, {"privatise.noise_multiplier": 0}], ids=str)
def test_without_noise_the_bound_exceeds_1_and_epsilon_is_infinite(private, without):
    found = fl.audit_privacy(private.changed(**without))
    assert found.epsilon_lower > 1 and found.epsilon == math.inf and found.correct == found.guesses == 200
    assert str(found) in found._repr_html_() and "infinite, because no noise is added" in str(found)


@pytest.mark.parametrize(("change", "words"), [
    ({"partition.clients": 199}, ("partition = iid", "199", "200", "partition.clients")),
    ({"net": fl.MLP(hidden=(1,)), "schedule.clients": (3, 4)}, ("2 eligible clients",)),
    ({"net": fl.MLP(hidden=(1,))}, ("net = mlp", "85 transmitted", "larger model")),
    ({"privatise": fl.LocalNoise()}, ("privatise = local_noise", "'gaussian'")),
    ({"privatise": None, "local": fl.PrivateSGD()}, ("local = private_sgd", "'sgd'")),
    ({"privatise": None, "evaluate.readings": fl.Decomposition(epsilon=1.0)}, ("epsilon = 1", "tables", "'gaussian'")),
], ids=lambda value: next(iter(value)) if isinstance(value, dict) else "")
def test_what_canaries_say_nothing_of_is_refused(private, refused, change, words):
    refused(lambda: fl.audit_privacy(private.changed(**change)), *words)


def test_only_experiments_are_audited(refused):
    refused(lambda: fl.audit_privacy("dp-fedavg"), "experiment = 'dp-fedavg'", "fl.recipe")


@pytest.mark.slow
@pytest.mark.parametrize("name", PRIVATE)
def test_no_private_recipe_tells_more_than_it_reports(name):
    """-s prints the table."""
    e = fl.recipe(name)
    if e.partition.clients < 200:
        e = e.changed(**{"partition.clients": 400})
    for seed in range(3):
        kept, off = (fl.audit_privacy(e.changed(seed=seed, **change)) for change in (
            {}, {"privatise.noise_multiplier": 0}))
        print(f"\n{name}, seed {seed}: reported {kept.epsilon:.2f}, at least {kept.epsilon_lower:.2f}; "
              f"without noise at least {off.epsilon_lower:.2f}", end="")
        assert kept.epsilon_lower <= kept.epsilon and off.epsilon_lower > 1


@pytest.mark.long
def test_the_reported_epsilon_comes_with_its_caveats(private):
    frame = pd.DataFrame(np.random.default_rng(0).normal(size=(1000, 3))).assign(y=np.arange(1000) % 2)
    own = private.changed(task=fl.from_frame(frame, "y"), net=fl.MLP(), **{"partition.clients": 200})
    (guarantee,), found = fl.privacy_guarantees(own), fl.audit_privacy(own)
    assert guarantee.caveats and guarantee.qualification in str(found)
