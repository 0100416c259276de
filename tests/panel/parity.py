"""Print what each mitigation does to the demographic parity gap, beside Fairlearn: `python -m tests.panel.parity`.

All run at their defaults. Fairlearn fits a logistic regression to the pooled training rows. Figures are in points, on a
test set of 30%. The lab's Fairness menu follows the first table.
"""

import argparse
import sys
import tempfile
import warnings
from contextlib import chdir, suppress
from itertools import product

import numpy as np
import pandas as pd
from fairlearn.metrics import demographic_parity_difference
from fairlearn.postprocessing import ThresholdOptimizer
from fairlearn.reductions import DemographicParity, ExponentiatedGradient
from sklearn.linear_model import LogisticRegression

import fedlab_widgets as fl

from .group_tables import FURTHER, SMALL_GAPS, TUNING
from .scores import evaluated_once

TABLES = {"tuning": TUNING, "further": FURTHER, "small": SMALL_GAPS}
MITIGATIONS = {
    "thresholds": fl.FairThresholds(),
    "prices": fl.ParityPrices(),
    "FedFB": fl.FairBatch(),
    "reweighing": fl.Reweigh(),
    "steering": fl.Steer(),
    "penalty": fl.ParityPenalty(),
    "FairFed": fl.FairWeights(),
    "FedMinMax": fl.WorstGroup(),
}
NEARLY_ALL = 98  # a model that gives this percentage of people the same prediction is of little use


def federated(frame, is_test, seed, mitigations):
    """Yield each name with the test predictions, first without a mitigation."""
    task = fl.from_frame(frame, "y", sensitive="group", favourable=1, test=is_test)
    e = evaluated_once(fl.Experiment(task=task, seed=seed))
    for name in ("none", *mitigations):
        with suppress(fl.BadInput):  # some need two groups; the column `runs` shows that
            run = fl.run(e.changed(fairness=MITIGATIONS.get(name, ())), progress=False, workers=1)
            yield name, run.predict(frame[is_test])


def pooled(frame, is_test):
    """The same for Fairlearn."""
    x = pd.get_dummies(frame.drop(columns=["y", "group"])).astype(float)
    x = ((x - x[~is_test].mean()) / x[~is_test].std().replace(0, 1)).fillna(0)
    train, groups = (x[~is_test], frame.y[~is_test]), frame.group[~is_test]
    plain = LogisticRegression().fit(*train)
    yield "Fairlearn: none", plain.predict(x[is_test])
    thresholds = ThresholdOptimizer(estimator=plain, prefit=True).fit(*train, sensitive_features=groups)
    yield (
        "Fairlearn: thresholds",
        thresholds.predict(x[is_test], sensitive_features=frame.group[is_test], random_state=0),
    )
    reduction = ExponentiatedGradient(LogisticRegression(), DemographicParity()).fit(*train, sensitive_features=groups)
    yield "Fairlearn: reduction", reduction.predict(x[is_test], random_state=0)


def scored(test, predictions):
    """One row per model, compared with the first."""
    rows = {}
    for name, predicted in predictions:
        predicted = np.asarray(predicted).astype(int)
        gap = demographic_parity_difference(test.y, predicted, sensitive_features=test.group)
        rows[name] = {"gap": gap, "accuracy": (predicted == test.y).mean(), "selected": predicted.mean()}
    found = 100 * pd.DataFrame(rows).T.rename_axis("mitigation")
    plain = found.iloc[0]
    return found.assign(plain_gap=plain.gap, cost=plain.accuracy - found.accuracy).reset_index()


def measure(tables, seeds, mitigations):
    rows = []
    for (name, table), seed in product(tables.items(), seeds):
        print(f"{name}, seed {seed}", file=sys.stderr)
        frame = table.frame()
        is_test = np.random.default_rng(seed).random(len(frame)) < 0.3
        for predictions in (federated(frame, is_test, seed, mitigations), pooled(frame, is_test)):
            rows.append(scored(frame[is_test], predictions).assign(table=name, seed=seed))
    return pd.concat(rows, ignore_index=True)


def report(runs):
    runs = runs.assign(
        halved=runs.gap <= runs.plain_gap / 2,
        widened=runs.gap > runs.plain_gap,
        constant=runs.selected.clip(lower=100 - runs.selected) > NEARLY_ALL,
    )
    summary = runs.groupby("mitigation", sort=False).agg(
        runs=("gap", "size"),
        median_gap_without=("plain_gap", "median"),
        median_gap=("gap", "median"),
        median_cost=("cost", "median"),
        worst_cost=("cost", "max"),
        halved=("halved", "sum"),
        widened=("widened", "sum"),
        nearly_constant=("constant", "sum"),
    )
    print(summary.round(1).to_string())
    for column in ("gap", "cost"):
        print(f"\nMean {column}")
        print(runs.pivot_table(column, "mitigation", "table", sort=False).round(1).to_string(na_rep="–"), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tables", nargs="+", choices=TABLES, default=TABLES)
    parser.add_argument("--seeds", nargs="+", type=int, default=[11, 12, 13, 14, 15])
    parser.add_argument("--mitigations", nargs="*", choices=MITIGATIONS, default=MITIGATIONS)
    options = parser.parse_args()
    for name in options.tables:
        print(f"\n{name}")
        report(measure(TABLES[name], options.seeds, options.mitigations))


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        main()
