"""Print how the defaults of fairness mitigations do on real tables: `python -m tests.panel.mitigations`.

All figures are means over seeds, computed by scikit-learn and Fairlearn from the predictions for the test set.
"""

import argparse
import tempfile
import warnings
from contextlib import chdir

import numpy as np
import pandas as pd
from fairlearn.metrics import demographic_parity_difference, equalized_odds_difference, true_positive_rate_difference
from fairlearn.postprocessing import ThresholdOptimizer
from sklearn import metrics
from sklearn.base import BaseEstimator

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.runs.export.held_out import held_out_indices

from .cases import case
from .scores import evaluated_once, pooled_training_samples
from .tables import WEIGHTED

TABLES = {table.name: table.experiment for table in WEIGHTED if table.sensitive} | {
    "HeartDisease": case(fl.HeartDisease)
}
PRIVATE = fl.SGD().private(epsilon=8)
CONSTRAINTS = {"parity": "demographic_parity", "opportunity": "true_positive_rate_parity", "odds": "equalized_odds"}
MITIGATIONS = {
    "thresholds": fl.FairThresholds(),
    "opportunity thresholds": fl.FairThresholds(gap="opportunity"),
    "odds thresholds": fl.FairThresholds(gap="odds"),
    "reweighing": fl.Reweigh(),
    "FedFB": fl.FairBatch(),
    "FedFB on losses": fl.FairBatch(signal="loss"),
    "prices": fl.ParityPrices(),
    "steering": fl.Steer(),
}


class GivenScores(BaseEstimator):
    """Hands Fairlearn the scores of a trained model."""

    def fit(self, x, y):
        return self

    def __sklearn_is_fitted__(self):
        return True

    def predict(self, x):
        return x[:, 0]


def tested(run):
    """The predictions for the test set, with classes as indices."""
    return held_out_indices(run, "test", None, run._checkpoint(run.selected_round is not None), thresholds=True)


def scores(metric, test, predictions=None):
    """The task's metric, recall and any gaps. Log loss is the model's own, before thresholds."""
    y, is_own = test.targets, predictions is None
    predictions = test.predictions if is_own else predictions
    found = {metric: getattr(metrics, f"{metric}_score")(y, predictions)}
    found["recall"] = metrics.recall_score(y, predictions, average="binary" if len(test.labels) == 2 else "macro")
    found["log loss"] = metrics.log_loss(y, test.probabilities) if is_own else np.nan
    if len(set(test.groups)) > 1:
        found["parity gap"] = demographic_parity_difference(y, predictions, sensitive_features=test.groups)
        found["opportunity gap"] = true_positive_rate_difference(y, predictions, sensitive_features=test.groups)
        found["odds gap"] = equalized_odds_difference(y, predictions, sensitive_features=test.groups)
    return found


def pooled_thresholds(run, test, gap):
    """Fairlearn's predictions with the same model and training samples. It cannot maximise F1."""
    x, y, groups = pooled_training_samples(cpu_world(run.experiment))
    objective = "balanced_accuracy_score" if run.metric == "balanced_accuracy" else "accuracy_score"
    optimiser = ThresholdOptimizer(
        estimator=GivenScores(), constraints=CONSTRAINTS[gap], objective=objective, prefit=True
    )
    optimiser.fit(run.model()(x).softmax(1)[:, 1:].detach().double().numpy(), y, sensitive_features=groups)
    return optimiser.predict(test.probabilities[:, 1:].astype(float), sensitive_features=test.groups, random_state=0)


def results(e, mitigations):
    """Yield the name and the scores of each row for one seed."""

    def trained(**changes):
        try:
            run = fl.run(e.changed(**changes), progress=False, workers=1)
        except fl.BadInput:
            return {"refused": 1}
        return scores(run.metric, tested(run)) if run.status == "finished" else {"failed": 1}

    plain = fl.run(e, progress=False, workers=1)
    test = tested(plain)
    yield "default", scores(plain.metric, test)
    yield "majority class", scores(plain.metric, test, np.full_like(test.targets, np.bincount(test.targets).argmax()))
    yield "ε = 8", trained(local=PRIVATE)
    for name in mitigations:
        yield f"ε = 8, {name}", trained(local=PRIVATE, fairness=MITIGATIONS[name])
    for gap in CONSTRAINTS:
        yield f"{gap}: thresholds", trained(fairness=fl.FairThresholds(gap=gap))
        yield f"{gap}: Fairlearn", scores(plain.metric, test, pooled_thresholds(plain, test, gap))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tables", nargs="+", choices=TABLES, default=TABLES)
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2, 3])
    parser.add_argument("--mitigations", nargs="*", choices=MITIGATIONS, default=MITIGATIONS)
    options = parser.parse_args()
    for name in options.tables:
        rows = [
            row for seed in options.seeds for row in results(evaluated_once(TABLES[name](seed)), options.mitigations)
        ]
        labels, values = zip(*rows, strict=True)
        means = pd.DataFrame(values, index=labels).groupby(level=0, sort=False).mean()
        print(f"\n{name}")
        print(means.round(3).to_string(na_rep="–"), flush=True)


if __name__ == "__main__":
    warnings.simplefilter("ignore", UserWarning)
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        main()
