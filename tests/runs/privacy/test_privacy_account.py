"""What several seeds of one private run cost together."""

import math

import pytest
from dp_accounting import get_epsilon_gaussian

import fedlab_widgets as fl
from fedlab_widgets.core.accounting.accountant import InTurnSampling, Ledger, PoissonSampling
from fedlab_widgets.core.accounting.local_ledger import LocalLedger
from fedlab_widgets.parts.privatise.correlated_ledger import RunLedger
from fedlab_widgets.runs.privacy.privacy_account import joint_epsilon

pytestmark = pytest.mark.slow


def gaussian(z, times):
    """Of so many releases, each with noise z."""
    return pytest.approx(get_epsilon_gaussian(z / math.sqrt(times), 1e-5), rel=1e-9)


def test_several_runs_by_hand():
    assert Ledger(InTurnSampling(3), 2.0, 1e-5).several(4, 10) == gaussian(2.0, 4 * 4)   # ceil(10 / 3) = 4 turns a run
    assert RunLedger("tree", 10, 5, 2.0, 1e-5).several(4, 10) == gaussian(2.0, 4)        # a run costs as one release
    assert LocalLedger("gaussian", 6.0, 1e-5).several(2, 5) == gaussian(3.0, 10)         # replacing moves 2 C
    poisson = Ledger(PoissonSampling(0.2), 1.0, 1e-5)
    assert poisson.several(3, 5) == poisson.epsilon(15) > poisson.epsilon(5)


def test_three_seeds_cost_more_than_one_and_the_text_says_so(tmp_path):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=20), net=fl.Logistic(), rounds=2,
                      local=fl.SGD(steps=1), privatise=fl.CentralDP(noise_multiplier=3.0, delta=1e-5),
                      aggregate=fl.Mean(weights="uniform", denominator="expected"))
    run = fl.run(e, out=tmp_path / "private", seeds=3, progress=False)
    assert run.history.epsilon.iloc[-1] == gaussian(3.0, 2) and joint_epsilon(run) == gaussian(3.0, 6)
    assert f"together have epsilon {joint_epsilon(run):.3g}." in (
        run.methods_text())
    assert joint_epsilon(fl.open_run(run.path)) is None   # one alone
