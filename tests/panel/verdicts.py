"""How often `fl.difference` is wrong or misses an effect on real data: `python -m tests.panel.verdicts FOLDER`.

Each change is trained with 23 seeds. A verdict from one or three of them is judged by twenty others.
Runs that the folder has already are reused.
"""

import argparse
import warnings
from pathlib import Path

import numpy as np
import pandas as pd
from scipy import stats

import fedlab_widgets as fl
from fedlab_widgets.runs.comparison.contrast import Contrast
from fedlab_widgets.runs.comparison.record import Record
from fedlab_widgets.runs.report.run_metrics import TOTALS

SEEDS, TRUTH = 23, 20
LARGE = 0.03  # of the main metric; for an error, of its value

SETTINGS = {
    "Digits": fl.Experiment(task=fl.Digits(), partition=fl.Dirichlet(clients=10, alpha=0.1), rounds=15),
    "HeartDisease": fl.Experiment(task=fl.HeartDisease(), net=fl.Logistic(), rounds=10),
    "Adult": fl.Experiment(task=fl.Adult(), net=fl.Logistic(), local=fl.SGD(steps=10), rounds=10),
    "Counties": fl.Experiment(task=fl.Counties(), rounds=12),
    "Parkinsons": fl.Experiment(task=fl.Parkinsons(), rounds=10),
    "MNIST": fl.Experiment(
        task=fl.MNIST(), net=fl.Logistic(), partition=fl.Dirichlet(alpha=0.3), local=fl.SGD(steps=5), rounds=10
    ),
    "FedHeartDisease": fl.Experiment(task=fl.FedHeartDisease(), rounds=10),
    "AdultAllColumns": fl.Experiment(
        task=fl.AdultAllColumns(), partition=fl.Dirichlet(alpha=0.5), local=fl.SGD(steps=5), rounds=8
    ),
    "Digits, shards": fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.Shards(clients=10), rounds=20),
}
CHANGES = {
    "reference": lambda e: {},
    "FedProx": lambda e: {"method": fl.FedProx()},
    "FedAvgM": lambda e: {"method": fl.FedAvgM()},
    "batch 33": lambda e: {"local.batch": 33},
    "lower rate": lambda e: {"local.lr": e.local.lr / 4},
    "sampling": lambda e: {"schedule.sampler": fl.UniformSampler(m=2)},
    "quantisation": lambda e: {"encode": fl.Quantise()},
    "top-k": lambda e: {"encode": fl.TopK(fraction=0.02)},
    "median": lambda e: {"aggregate": fl.Median()},
    "attack": lambda e: {"attack": fl.SignFlip(malicious_count=1, scale=5)},
    "DP-SGD": lambda e: {"local": e.local.private(epsilon=1)},
}


def records(e, folder):
    found = []
    for seed in range(SEEDS):
        path = folder / str(seed)
        run = fl.open_run(path) if path.exists() else fl.run(e.changed(seed=seed), path, progress=False, workers=1)
        found.append(Record.of(run))
    return found


def true_direction(differences):
    """By Wilcoxon's signed-rank test, since a t test cannot confirm a loss that explodes with every seed."""
    if not differences.any() or stats.wilcoxon(differences).pvalue > 0.05:
        return 0
    return np.sign(stats.rankdata(abs(differences)) @ np.sign(differences))


def is_false(effect, differences):
    """Equality is false beyond the tolerance, and a direction unless the twenty seeds confirm it."""
    if effect.verdict == "equal":
        return abs(differences.mean()) > effect.tolerance
    return effect.direction != true_direction(differences)


def judged(before, after, singles, seeds):
    """One entry for each metric of each group of so many seeds, given the comparison of each single seed."""
    usable = [seed for seed, single in enumerate(singles) if not single.obstacle]
    for first in range(0, len(usable) - seeds + 1, seeds):
        chosen = usable[first : first + seeds]
        others = [singles[seed].effects for seed in usable if seed not in chosen][:TRUTH]
        found = singles[chosen[0]]
        if seeds > 1:
            found = Contrast([before[seed] for seed in chosen], [after[seed] for seed in chosen]).at()
        for name, effect in found.effects.items():
            differences = np.array([effects[name].difference for effects in others if name in effects])
            if name in (*TOTALS, "epsilon", *found.withheld) or np.isfinite(differences).sum() < TRUTH - 2:
                continue
            differences = differences[np.isfinite(differences)]
            is_decided = effect.verdict != "undecided"
            scale = 1 if effect.metric.unit else effect.before
            is_large = name == found.quality and abs(differences.mean()) > LARGE * scale
            truth = true_direction(differences)
            yield {
                "metric": name,
                "decided": is_decided,
                "false": is_false(effect, differences) if is_decided else np.nan,
                "reversed": effect.direction * truth < 0 if is_decided else np.nan,
                "found": effect.direction == truth if is_large and truth else np.nan,
            }


def entries(folder, settings):
    for name in settings:
        e = SETTINGS[name]
        runs = {title: records(e.changed(**change(e)), folder / name / title) for title, change in CHANGES.items()}
        reference = runs.pop("reference")
        for title, changed in runs.items():
            singles = [Contrast([first], [second]).at() for first, second in zip(reference, changed, strict=True)]
            for seeds in (1, 3, 5):
                for entry in judged(reference, changed, singles, seeds):
                    yield {"data": name, "change": title, "seeds": seeds, **entry}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--settings", nargs="+", choices=SETTINGS, default=SETTINGS)
    options = parser.parse_args()
    table = pd.DataFrame(entries(options.folder, options.settings))
    rates = ["decided", "false", "reversed", "found"]
    table[rates] = table[rates].astype(float)
    table["false of all"] = table["false"].fillna(0)
    rates.append("false of all")
    print(table.groupby(["seeds", "data"])[rates].mean().round(3))
    print(table.groupby("seeds")[rates].agg(["mean", "count"]).round(3))


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    main()
