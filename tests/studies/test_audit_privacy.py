"""Epsilon from below: the formula, that an attack finds missing noise and else stays below, and what is refused."""

import math
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
import torch
from dp_accounting import get_epsilon_gaussian

import fedlab_widgets as fl
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.studies.audit.evidence import Evidence

PRIVATE = [name for name, entry in BOOK.items() if entry.experiment.privatise and entry.experiment.privatise.central
           and "values" in entry.experiment.privatise.takes]   # counts cannot be audited


def weakened(kind, factor):
    """A mechanism that adds only a fraction of the noise that it accounts for."""
    class Central(fl.CentralDP):
        def noise(self, total, ledger, sensitivity, key, mine):
            return super().noise(total, ledger, sensitivity * factor, key, mine)

    class OnClients(fl.LocalDP):
        def _with_noise(self, rows, keys, ledger):
            return super()._with_noise(rows, keys, replace(ledger, noise_multiplier=ledger.noise_multiplier * factor))

    class InSteps(fl.PrivateSGD):
        def _noise(self, world, ids, sizes):
            return super()._noise(world, ids, sizes) * factor

    if kind in ("sample", "person"):
        x = np.random.default_rng(0).normal(size=(600, 2))
        return {"task": fl.from_arrays(x, x[:, 0] > 0, split_by_id=np.arange(600) // 2), "privatise": None,
                "partition": fl.IID(clients=1), "local": InSteps(epsilon=3, unit=kind, epochs=1)}
    return {"privatise": Central(epsilon=3) if kind == "central" else OnClients(epsilon=3, mechanism=kind)}


@pytest.fixture(scope="module")
def private():
    return fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=400), net=fl.Logistic(), rounds=3,
                         privatise=fl.CentralDP(noise_multiplier=4.0),
                         aggregate=fl.Mean(weights="uniform", denominator="expected"))


@pytest.mark.parametrize("noise", ["normal", "laplace"])
def test_the_bound_stays_below_the_true_epsilon_and_the_estimate_near_it(noise):
    draw = getattr(np.random.default_rng(0), noise)
    true = get_epsilon_gaussian(1, 1e-5) if noise == "normal" else 1.0
    found = [Evidence(draw(1, size=1500), draw(0, size=10_000), 1e-5) for _ in range(20)]
    assert all(true / 4 < each.best_attack().epsilon < true for each in found)
    assert np.mean([each.estimate() for each in found]) == pytest.approx(true, rel=0.05)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["central", "gaussian", "laplace", "sample", "person"])
def test_a_quarter_of_the_noise_is_caught_and_all_of_it_passes(private, kind):
    for factor, verdict in ((1, "consistent"), (0.25, "contradicted")):
        found = fl.audit_privacy(private.changed(**weakened(kind, factor)))
        assert found.verdict == verdict and found.epsilon == pytest.approx(3, rel=0.01)
        assert found.epsilon_lower <= found.epsilon_estimate


@pytest.mark.slow
def test_an_audit_knows_when_it_is_too_weak(private):
    assert fl.audit_privacy(private.changed(**weakened("central", 0))).verdict == "contradicted"
    for change in (weakened("central", 0.7), {"privatise.epsilon": 30}):
        assert fl.audit_privacy(private.changed(**change)).verdict == "inconclusive"
    found = fl.audit_privacy(private.changed(privatise=None))
    assert found.epsilon_lower > 5 and found.epsilon == math.inf and found.correct == found.guesses


@pytest.mark.parametrize(("change", "words"), [
    ({"local": fl.PrivateSGD()}, ("local = PrivateSGD", "privatise = CentralDP")),
    ({"privatise": None, "evaluate.readings": fl.Decomposition(epsilon=1.0)}, ("epsilon", "tables", "'CentralDP'")),
], ids=lambda value: next(iter(value)) if isinstance(value, dict) else "")
def test_what_canaries_say_nothing_of_is_refused(private, refused, change, words):
    refused(lambda: fl.audit_privacy(private.changed(**change)), *words)


def test_only_experiments_are_audited(refused):
    refused(lambda: fl.audit_privacy("dp-fedavg"), "experiment = 'dp-fedavg'", "fl.recipe")


@pytest.mark.release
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


@pytest.mark.slow
def test_the_reported_epsilon_comes_with_its_caveats(private):
    frame = pd.DataFrame(np.random.default_rng(0).normal(size=(1000, 3))).assign(y=np.arange(1000) % 2)
    own = private.changed(task=fl.from_frame(frame, "y"), net=fl.MLP(), **{"partition.clients": 200})
    (guarantee,), found = fl.privacy_guarantees(own), fl.audit_privacy(own)
    assert guarantee.caveats and guarantee.qualification in str(found)


@pytest.mark.slow
def test_noise_that_skips_coordinates_or_repeats_is_caught(private):
    class Half(fl.CentralDP):
        def noise(self, total, ledger, sensitivity, key, mine):
            noisy, mine = super().noise(total, ledger, sensitivity, key, mine)
            noisy[::2] = total[::2]
            return noisy, mine

    class Repeated(fl.CentralDP):
        def noise(self, total, ledger, sensitivity, key, mine):
            return super().noise(total, ledger, sensitivity, 0 * key, mine)

    sampled = private.changed(rounds=10, **{"schedule.sampler": fl.PoissonSampler(q=0.2)})
    for e, mechanism in ((private, Half), (sampled, Half), (sampled, Repeated)):
        assert fl.audit_privacy(e.changed(privatise=mechanism(epsilon=3))).verdict == "contradicted"


@pytest.mark.release
def test_a_few_coordinates_without_noise_are_not_consistent():
    class WithoutBias(fl.CentralDP):
        def noise(self, total, *arguments):
            bias = total[-2:].clone()
            noisy, state = super().noise(total, *arguments)
            return torch.cat([noisy[:-2], bias]), state

    e = fl.recipe("dp-fedavg")
    assert fl.audit_privacy(e.changed(privatise=WithoutBias(**dict(e.privatise)))).verdict != "consistent"
