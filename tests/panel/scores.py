"""The share of a constant's test loss that a model removes: 1 is perfect, 0 is a constant, and below 0 is worse.

The loss is the squared error, or the log loss with the task's class weights. scikit-learn computes it.
"""

import numpy as np
import torch
from sklearn.dummy import DummyClassifier, DummyRegressor
from sklearn.linear_model import LogisticRegressionCV, RidgeCV
from sklearn.metrics import log_loss, mean_squared_error

import fedlab_widgets as fl
from fedlab_widgets.core.fast.weighted import class_weights_of
from fedlab_widgets.engine.build_world import cpu_world

PRIVACY = {
    "default": None,
    "ε = 3": {"epsilon": 3},
    "ε = 1": {"epsilon": 1},
    "shared 3": {"epsilon": 3, "shared_by": "auto"},
    "shared 1": {"epsilon": 1, "shared_by": "auto"},
}
MAX_LINEAR_VALUES = 3_000_000  # of the features; cross-validation on more takes minutes


def pooled_training_samples(world):
    shards = world.shards
    rows = torch.cat([first + torch.arange(size) for first, size in zip(shards.offsets, shards.train, strict=False)])
    return shards.x[rows], shards.y[rows].numpy(), np.array(world.data.groups)[shards.group[rows]]


def evaluated_once(e):
    return e.changed(evaluate=fl.Evaluation(every=e.rounds, record_updates=False, readings=[fl.Accuracy()]))


class Scorer:
    """Scores runs of an experiment, and estimators that get its clients' pooled training samples."""

    def __init__(self, e):
        world = cpu_world(e)
        self.data = world.data
        self.x, self.y, _ = pooled_training_samples(world)
        self.classifies = self.data.kind == "classification"
        weights = class_weights_of(world)
        self.class_weights = weights.values.numpy() if weights else np.ones(self.data.outputs)
        self.constant_loss = self.loss_of(DummyClassifier() if self.classifies else DummyRegressor())

    def log_loss(self, probabilities):
        y = self.data.test_y.numpy()
        return log_loss(y, probabilities, sample_weight=self.class_weights[y], labels=range(self.data.outputs))

    def loss_of(self, estimator):
        x, test_x = self.x.flatten(1).numpy(), self.data.test_x.flatten(1).numpy()
        if not self.classifies:
            predictions = estimator.fit(x, self.y).predict(test_x)
            return mean_squared_error(self.data.test_y, predictions) * self.data.target_std[0] ** 2
        estimator.fit(x, self.y, sample_weight=self.class_weights[self.y])
        probabilities = np.zeros((len(test_x), self.data.outputs))
        probabilities[:, estimator.classes_] = estimator.predict_proba(test_x)
        return self.log_loss(probabilities)

    def linear(self):
        """The score of a cross-validated linear model; NaN for tokens and very large data."""
        if self.x.numel() > MAX_LINEAR_VALUES or len(np.unique(self.y)) < self.data.outputs:
            return np.nan
        if self.classifies:
            estimator = LogisticRegressionCV(Cs=np.logspace(-3, 2, 6), cv=3, scoring="neg_log_loss", max_iter=300)
        else:
            estimator = RidgeCV(np.logspace(-1, 3, 5))
        return 1 - self.loss_of(estimator) / self.constant_loss

    def federated(self, run):
        if run.status != "finished":
            return -np.inf
        test = run.predict(on="test")
        loss = (
            self.log_loss(test.probabilities) if self.classifies else mean_squared_error(test.targets, test.predictions)
        )
        return 1 - loss / self.constant_loss


def scores(e):
    """The scores of the linear model and of the defaults, followed by the task's own metric for each run."""
    e = evaluated_once(e)
    scorer = Scorer(e)
    found = {("score", "linear"): scorer.linear()}
    metrics = {}
    for name, privacy in PRIVACY.items():
        changes = {"local": e.local.private(**privacy)} if privacy else {}
        if name.startswith("shared"):
            changes["encode"] = fl.SecureAggregation()
            if e.problems(**changes):  # as with Adam
                found["score", name] = metrics["metric", name] = np.nan
                continue
        run = fl.run(e.changed(**changes), progress=False, workers=1)
        found["score", name] = scorer.federated(run)
        metrics["metric", name] = run.reported[run.metric] if run.status == "finished" else np.nan
    return found | metrics
