"""Among the thresholds that close the gap, the chosen ones are best by the task's own metric and class weights."""

import numpy as np
import pytest
import torch
from sklearn import metrics

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.parts.fairness.threshold_objective import Objective

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
WEIGHTED = torch.nn.CrossEntropyLoss(torch.tensor([1.0, 19.0]))
RNG = np.random.default_rng(0)
GROUP = RNG.integers(3, size=6000)
Y = (RNG.random(len(GROUP)) < 0.04 + 0.01 * GROUP).astype(int)
X = RNG.normal(size=(len(Y), 2)) + (1.2 * Y + 0.3 * GROUP)[:, None]


def weighted_accuracy(y, predictions):
    return metrics.accuracy_score(y, predictions, sample_weight=1 + 18 * y)


def experiment(y=Y, **options):
    task = fl.from_arrays(X, y, GROUP, test=(X[:90] + 1, y[:90], GROUP[:90]), validation=0, **options)
    return fl.Experiment(
        task=task, net=fl.Logistic(), partition=fl.IID(clients=2), rounds=2, fairness=fl.FairThresholds()
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    "options, score, changes",
    [
        ({"loss": WEIGHTED, "metrics": "recall"}, weighted_accuracy, {}),
        ({"loss": WEIGHTED, "favourable": 0}, weighted_accuracy, {}),
        ({"metrics": "f1", "favourable": 0, "positive": 1}, metrics.f1_score, {}),
        ({"loss": WEIGHTED}, weighted_accuracy, {"local": fl.PrivateSGD(epsilon=8)}),
        ({"metrics": "balanced_accuracy"}, metrics.balanced_accuracy_score, {}),
        pytest.param({"loss": WEIGHTED, "metrics": "f1"}, metrics.f1_score, {}, marks=pytest.mark.release),
    ],
)
def test_no_common_selection_rate_scores_much_better(options, score, changes, tmp_path):
    run = fl.run(experiment(**options).changed(**changes), tmp_path / "run")
    predictions = run.predict(X, group=GROUP).astype(int)
    risks = run.model()(torch.tensor(X).float()).softmax(1)[:, 1].detach().numpy()
    thresholds = np.stack([np.quantile(risks[np.equal(GROUP, g)], np.arange(0.5, 1, 0.01)) for g in range(3)], 1)
    best = max(score(Y, risks > each[GROUP]) for each in thresholds)
    assert score(Y, predictions) > best - 0.02
    assert np.ptp(np.bincount(GROUP, predictions) / np.bincount(GROUP)) < 0.02


def test_a_group_without_positives_keeps_its_predictions(tmp_path):
    e = experiment(Y * (GROUP > 0), loss=WEIGHTED, metrics="f1")
    run = fl.run(e.changed(fairness=fl.FairThresholds(gap="opportunity")), tmp_path / "run")
    changed = run.predict(X, group=GROUP) != run.predict(X, thresholds=False)
    assert (np.bincount(GROUP, changed) > 0).tolist() == [False, True, True]


def test_the_objective_has_the_weights_of_the_loss():
    e = experiment(loss=WEIGHTED)
    assert Objective.of(world_of(e, torch.device("cpu"))).weights.tolist() == pytest.approx([10 / 19, 10])
