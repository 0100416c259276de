"""Under DP-SGD, each client may have its own target epsilon."""

import numpy as np
import pytest
from prv_accountant import GaussianMechanism, PoissonSubsampledGaussianMechanism, PRVAccountant
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.parts.private_release import deviation
from fedlab_widgets.runs.preparation import ready
from tests.marks import slow_except

pytestmark = pytest.mark.filterwarnings("ignore")

SIZES, TARGETS = np.array([60, 60, 90, 60]), (4.0, 0.5, 4.0, 2.0)  # equal sizes must not share their noise
BATCH, CLIP, WIDTH = 30, 0.5, 1500


def hospitals(epsilon=TARGETS, **settings):
    """A linear model that starts at zero, on rows of zeros: its weights receive only noise."""
    client = np.arange(len(SIZES)).repeat(SIZES)
    x, y, group = np.zeros((len(client), WIDTH), "float32"), np.arange(len(client)) % 2, np.arange(len(client)) % 3 > 0
    net = nn.Linear(WIDTH, 2, bias=False)
    nn.init.zeros_(net.weight)
    task = fl.from_arrays(x, y, group, client=client, test=(x[:8] + 1, y[:8], group[:8]), validation=0)
    local = fl.SGD(lr=1, steps=1, batch=BATCH, weight_decay=0).private(epsilon, clip=CLIP, secret_noise=False)
    evaluate = fl.Evaluation(readings=[fl.Accuracy()])
    return fl.Experiment(task=task, net=net, local=local, rounds=2, evaluate=evaluate).changed(**settings)


def oracle(size, multiplier, statistics):
    """The epsilon of two rounds."""
    mechanisms = [PoissonSubsampledGaussianMechanism(BATCH / size, multiplier), *map(GaussianMechanism, statistics)]
    counts = [2] * len(mechanisms)
    accountant = PRVAccountant(mechanisms, max_self_compositions=counts, eps_error=0.01, delta_error=1e-8)
    return accountant.compute_epsilon(1e-5, counts)[1]


@pytest.mark.parametrize("fairness", slow_except([None, "parity_prices"], None))
def test_each_client_adds_the_noise_for_its_own_epsilon(fairness, tmp_path):
    noise = []

    def mean(updates, weights):
        noise.append(updates.std(1) * BATCH / CLIP)
        return updates.mean(0)

    e = hospitals(fairness=fairness, aggregate=mean)
    run = fl.run(e, tmp_path / "run", progress=False)
    report, plan = run.privacy_report(), ready(e, None, "cpu")[0]
    table = report.by_client()
    statistics = [deviation(release, plan) / release.statistic.bound for release in plan.world.releases]
    expected = [oracle(size, z, statistics) for size, z in zip(SIZES, table.noise_multiplier, strict=True)]
    assert noise[-1].tolist() == pytest.approx(table.noise_multiplier.tolist(), rel=0.05)
    assert table.epsilon.tolist() == pytest.approx(expected, rel=0.01)
    assert table.epsilon.tolist() == pytest.approx(TARGETS, rel=0.02) and (table.epsilon <= TARGETS).all()
    assert run.history.epsilon.iloc[-1] == report.guarantees[0].epsilon == pytest.approx(table.epsilon.max())


@pytest.mark.parametrize(
    "changes",
    [
        {"local.shared_by": "auto", "local.batch": "auto"},
        {"local.epsilon": [1, 2, 3]},
        {"local.epsilon": [1, 2, 3, 4, 5]},
        {"local.epsilon": [1, 2, 3, 0]},
        {"local.epsilon": []},
        {"method": fl.Centralised()},
    ],
    ids=str,
)
def test_what_cannot_meet_every_target_is_refused(changes):
    with pytest.raises(fl.BadInput, match="epsilon"):
        ready(hospitals(**changes), None, "cpu")


def test_the_targets_survive_json_code_and_edits():
    e = fl.Experiment(partition=fl.IID(clients=4), local=fl.SGD().private(epsilon=np.array(TARGETS)))
    names = {}
    exec(e.to_python(), names)
    assert fl.Experiment.from_json(e.to_json()) == names["experiment"] == e
    assert e.changed(method=fl.FedProx(), rounds=5).local.epsilon == TARGETS
    assert e.changed(local__epsilon=2).local.epsilon == 2 and e.changed(local__noise_multiplier=1).local.epsilon is None


@pytest.mark.slow
def test_the_lab_keeps_the_targets_and_gives_another_mechanism_the_smallest():
    lab = fl.Lab(fl.Experiment(partition=fl.IID(clients=4), local=fl.SGD().private(epsilon=TARGETS)))
    for key, value in ("method", "fedprox"), ("fairness", "parity_prices"), ("rounds", 5):
        lab.setup.handle({"op": "set", "key": key, "value": value})
    assert lab.experiment.local.epsilon == TARGETS and lab.experiment.fairness and lab.experiment.local.correct
    field = lab.form.field("local.epsilon").control
    field.value = field.value.replace("2", "3")
    assert lab.experiment.local.epsilon == (4, 0.5, 4, 3)
    lab.setup.handle({"op": "set", "key": "privatise", "value": "central_dp"})
    assert lab.experiment.privatise.epsilon == 0.5


@pytest.mark.slow
def test_equal_largest_epsilons_are_not_called_equal_privacy(tmp_path):
    own, shared = (fl.run(hospitals(each), tmp_path / str(i), progress=False) for i, each in enumerate([TARGETS, 4.0]))
    assert fl.difference(own, shared).verdicts["epsilon"] is None
