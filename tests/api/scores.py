"""Stored measurements as the catalogue shows them: in their units, with trivial predictors and a verdict."""

from __future__ import annotations

import math
from typing import NamedTuple

import numpy as np

import fedlab_widgets as fl
from fedlab_widgets.experiments.demonstrations.record import Demonstration, fingerprint
from fedlab_widgets.experiments.demonstrations.rivals import UNTUNED
from fedlab_widgets.runs.comparison.rule import Effect, over_seeds
from fedlab_widgets.runs.report import run_metrics

from .measurements import QUICK_SEEDS, SEEDS, Metrics, Store


class Metric(NamedTuple):
    label: str
    scale: float = 1
    decimals: int | None = 3   # None for a cost: three significant digits, without the spread
    higher_is_better: bool = True
    trivial: tuple[str, str] | None = None   # a predictor that needs no training, and its stored metric


MAJORITY = ("Majority class", "majority")
METRICS = {
    "accuracy": Metric("Accuracy, %", 100, 1, trivial=MAJORITY),
    "mean_client": Metric("Mean client accuracy, %", 100, 1, trivial=("Best constant per client", "client_majority")),
    "worst_client": Metric("Worst client's accuracy, %", 100, 1),
    "worst_group": Metric("Worst group's accuracy, %", 100, 1),
    "attacker_accuracy": Metric("Accuracy of the free rider's model, %", 100, 1, False),
    "on_device_accuracy": Metric("On-device accuracy, %", 100, 1, trivial=MAJORITY),
    "accuracy_width_1": Metric("Full-model accuracy, %", 100, 1, trivial=MAJORITY),
    "parity_gap": Metric("Parity gap, points", 100, 1, False),
    **{part: Metric(f"{part.capitalize()} disparity, bits") for part in ("unique", "redundant", "masked")},
    **dict.fromkeys(("attack_success", "attack_score"), Metric("Attack success, %", 100, 1, False)),
    "perplexity": Metric("Perplexity", 1, 2, False),
    "f1": Metric("F1", 1, 2),
    "regret": Metric("Regret per user", 1, 3, False),
    "count_error": Metric("Mean marginal error", 1, 4, False),
    "worst_count_error": Metric("Largest marginal error", 1, 3, False),
    "sample_precision": Metric("Sample precision, %", 100, 1),
    "inertia": Metric("Inertia", 1, 1, False),
    "adjusted_rand": Metric("Adjusted Rand index", 1, 2),
    "recall": Metric("Recall@10", trivial=("Most popular items", "popularity_recall")),
    "ndcg": Metric("NDCG@10", trivial=("Most popular items", "popularity_ndcg")),
    "server_utility": Metric("Server utility"),
    "simulated": Metric("Simulated seconds per round", 1, 3, False),
    "time": Metric("Simulated time", 1, None),
    "upload": Metric("Upload, MB", 1e-6, None),
    "download": Metric("Download, MB", 1e-6, None),
    "epsilon": Metric("ε", 1, None),
}


class Row(NamedTuple):
    """A run or a trivial predictor, with each metric's values by seed."""

    label: str
    values: dict[str, np.ndarray]
    experiment: fl.Experiment | None = None

    def text(self, metric: str, spread: bool = True) -> str:
        if metric not in self.values:
            return ""
        values, decimals = self.values[metric], METRICS[metric].decimals
        if decimals is None:
            return np.format_float_positional(values.mean(), 3, fractional=False, trim="-").replace("inf", "∞")
        mean = f"{values.mean():.{decimals}f}"
        return f"{mean} ± {values.std(ddof=1):.{decimals}f}" if spread and len(values) > 1 else mean


def value(stored: Metrics, metric: str) -> float:
    if metric == "perplexity":   # Offsite-Tuning's own loss is that of its emulator
        return math.exp(stored.get("plugged_in_loss", stored["loss"]))
    if metric in ("on_device_accuracy", "accuracy_width_1"):   # a baseline has one model for all devices
        return stored.get(metric, stored["accuracy"])
    if metric == "epsilon":
        return stored.get(metric, math.inf)
    return stored[metric]


def seeds(demonstration: Demonstration, store: Store) -> tuple[int, ...]:
    """Those that the demonstration asks for, or else the largest set that every run has."""
    if demonstration.seeds:
        return tuple(range(1, demonstration.seeds + 1))
    for chosen in (QUICK_SEEDS, SEEDS):
        if all(str(seed) in store[fingerprint(run)] for run in demonstration.runs for seed in chosen):
            return chosen
    return SEEDS[:1]


def effect(demonstration: Demonstration, own: Row, other: Row) -> Effect:
    """How the recipe differs from another row in the demonstration's first metric."""
    name = demonstration.metric_names[0]
    shown = METRICS[name]
    metric = run_metrics.Metric(name, shown.label, "%" if shown.scale == 100 else "", shown.higher_is_better)
    return over_seeds(metric, other.values[name] / shown.scale, own.values[name] / shown.scale)


def rows(demonstration: Demonstration, store: Store) -> list[Row]:
    """The recipe, its baselines, and the trivial predictor if a metric has one."""
    def by_seed(run: fl.Experiment, metric: str, stored_as: str = "") -> np.ndarray:
        stored = [store[fingerprint(run)][str(seed)] for seed in seeds(demonstration, store)]
        return METRICS[metric].scale * np.array([value(each, stored_as or metric) for each in stored])

    runs = {f"`{demonstration.name}`": demonstration.experiment} | demonstration.baselines
    found = {label: Row(label, {metric: by_seed(run, metric) for metric in demonstration.metric_names}, run)
             for label, run in runs.items()}
    if UNTUNED in found:   # its one round only serves to evaluate it, so it has no costs
        for cost in demonstration.metric_names[1:]:
            del found[UNTUNED].values[cost]
    for metric in demonstration.metric_names:
        if trivial := METRICS[metric].trivial:
            label, stored_as = trivial
            values = by_seed(demonstration.experiment, metric, stored_as)
            found.setdefault(label, Row(label, {})).values[metric] = values
    return list(found.values())
