"""Gaps and thresholds as fairlearn has them, which takes rows and not tables of clients."""

import numpy as np
import pytest
import torch
from sklearn.base import BaseEstimator

import fedlab_widgets as fl
from fedlab_widgets.core.types import Tables

metrics = pytest.importorskip("fairlearn.metrics")


@pytest.fixture
def people():
    """2000 people of three groups: (group, label, score of the favourable one)."""
    draw = np.random.default_rng(2)
    group = draw.integers(0, 3, 2000)
    score = draw.beta(2 + group, 3)
    return group, (draw.random(2000) < score).astype(int), score


@pytest.mark.slow
def test_gaps_are_those_of_fairlearn(people):
    group, label, score = people
    said = (score > 0.45).astype(int)
    counts = np.zeros((5, 3, 2, 2), dtype=int)   # of five clients
    np.add.at(counts, (np.arange(2000) % 5, group, label, said), 1)
    counts = torch.from_numpy(counts)
    read = fl.Gaps().read(Tables(torch.arange(5), counts, torch.zeros(5), counts.sum(0), 0.0, ("a", "b", "c"), 1))
    theirs = {"parity_gap": metrics.demographic_parity_difference, "odds_gap": metrics.equalized_odds_difference,
              "opportunity_gap": metrics.equal_opportunity_difference}
    assert read == pytest.approx({name: gap(label, said, sensitive_features=group) for name, gap in theirs.items()})


class Scores(BaseEstimator):
    """A trained model whose answer is its input."""

    def fit(self, x, y):
        return self

    def __sklearn_is_fitted__(self):
        return True

    def predict(self, x):
        return x[:, 0]


def test_thresholds_are_right_as_often_as_those_of_fairlearn(people):
    """Theirs draw lots between two thresholds, ours do not: both close the gap, and are right equally often."""
    from fairlearn.postprocessing import ThresholdOptimizer

    group, label, score = people
    theirs = ThresholdOptimizer(estimator=Scores(), constraints="demographic_parity", objective="accuracy_score",
                                prefit=True, predict_method="predict", grid_size=2000)
    said = theirs.fit(score[:, None], label, sensitive_features=group).predict(
        score[:, None], sensitive_features=group, random_state=0)
    counts = np.zeros((1, 3, 2, 200))
    np.add.at(counts, (0, group, label, (score * 200).astype(int)), 1)
    ours = score >= fl.FairThresholds(bins=200).cuts(torch.from_numpy(counts))[0].numpy()[group]
    assert metrics.demographic_parity_difference(label, ours, sensitive_features=group) < 0.01
    assert (ours == label).mean() == pytest.approx((said == label).mean(), abs=0.01)
