"""Every metric by which runs can be compared: its values by round, its label, format and direction."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import accumulate
from statistics import fmean
from typing import Any, Never

from ...core.data.headline import Headline
from ...core.data.metrics import direction_of
from ...core.errors import BadInput
from ...core.events import Event
from ...core.language import translate
from ...disparity.criteria import CRITERIA
from ...disparity.gap_metrics import OVERALL, GapMetric, gap_named, stem
from ...drawing.chart import last_of
from ...drawing.numbers import significant
from ...experiments.labels import capitalised
from ...parts.evaluate.accuracy import ACROSS_CLIENTS, CLIENT_GAINS
from ..privacy.privacy_guarantees import Guarantee, guarantees_of
from ..store.stored_run import StoredRun
from .gap_curves import gap_curves, listed_gaps
from .headline_metric import PERSONAL, headlines_of, last_evaluation, personalises
from .predictions import favourable_of
from .primary_metric import PrimaryMetric

OF_PRIMARY = {"mean_client": "Mean client {}", "worst_client": "Worst client {}", "best_client": "Best client {}",
              "worst_group": "Worst group {}", "shared_accuracy": "Global model {}",
              "unseen_zero_shot": "Unseen client {} before adaptation", "unseen_client": "Unseen client {}",
              "unseen_personalised": "Unseen client {} with the method's personalisation"}
ON_OWN_DATA = ("Each client's model, personalised if the method has one, is scored on that client's validation "
               "samples.")
ON_TEST_SET = "Personalised models are scored on the global test set here, not on their own clients' data."
WHY_BALANCED = ("Balanced accuracy is the mean recall of the classes, on {}. "
                "It is added because the main metric can favour a model that ignores a class.")
ONE_RUN = "Each ε holds for one run alone: several runs on the same data reveal more."
GAPS = ("parity_gap", "opportunity_gap", "odds_gap")   # those of the history
COSTS = {"loss": "Test loss", "epsilon": "Privacy spent (ε)", "megabytes": "Communication (MB)",
         "bytes_up": "Bytes up", "bytes_down": "Bytes down",
         "upload_mb": "Upload (MB)", "download_mb": "Download (MB)", "seconds": "Training time (s)",
         "simulated": "Simulated time (s)", "time": "Virtual time", "trips": "Client updates",
         "group_gap": "Largest gap between groups",
         **{f"{kind}_disparity": f"{kind.capitalize()} disparity (bits)" for kind in ("global", "local")},
         **{atom + suffix: f"{atom.capitalize()} disparity{note} (bits)" for atom in ("unique", "redundant", "masked")
            for suffix, note in (("", ""), ("_corrected", ", bias-corrected"))}}
BYTE_COLUMNS = {"megabytes": ("bytes_up", "bytes_down"), "upload_mb": ("bytes_up",), "download_mb": ("bytes_down",)}
TOTALS = {"round", "epsilon", "site_epsilon", "tables_epsilon", "megabytes", "upload_mb", "download_mb", "seconds",
          "simulated", "time", "trips"}
TEST_BALANCED, HELD_OUT_BALANCED = "test_balanced_accuracy", "held_out_balanced_accuracy"
# Comparisons derive them from counts, and use the first that both runs have.
BALANCED = {TEST_BALANCED: "the test set", HELD_OUT_BALANCED: "the validation samples or those of the gaps"}
IN_BITS = ("global_disparity", "local_disparity", "unique", "redundant", "masked", "unique_corrected",
           "redundant_corrected", "masked_corrected")
DISPARITIES = {*OVERALL, "group_gap", *IN_BITS}   # a constant prediction can minimise these
# These depend on which samples form a client.
OF_CLIENTS = {*ACROSS_CLIENTS, *CLIENT_GAINS, "unseen_zero_shot", "unseen_client", "unseen_personalised"}
NO_METRICS = {"round", "bytes_up", "bytes_down",
              *(f"{atom}_{end}" for atom in ("unique", "redundant", "masked") for end in ("lo", "hi"))}


@dataclass(frozen=True)
class Metric:
    """How a metric is shown. `higher_is_better` is None where neither direction is, as for a signed gap.

    `unit` is "%" or "points" for fractions that are shown times 100, and otherwise empty. `about` says what is
    measured, where the label would leave that open.
    """

    name: str
    label: str
    unit: str = ""
    higher_is_better: bool | None = None
    signed: bool = False
    about: str = ""

    @property
    def title(self) -> str:
        return f"{self.label} ({self.unit})" if self.unit else self.label

    @property
    def factor(self) -> int:
        return 100 if self.unit else 1

    def format(self, value: float, change: bool = False) -> str:
        """A value, or a change of it, without the unit.

        >>> describe("parity_gap(men - women)").format(-0.212), describe("loss").format(0.25, change=True)
        ('−21.2', '+0.25')
        """
        if math.isnan(value):
            return "–"
        text = "∞" if math.isinf(value) else f"{100 * abs(value):.1f}" if self.unit else significant(abs(value))
        return ("" if not text.strip("0.") else "−" if value < 0 else "+" * (self.signed or change)) + text


def describe(name: str, primary: PrimaryMetric = PrimaryMetric(), headlines: Sequence[Headline] = (),
             signed: bool = True) -> Metric:
    """The metric of a column, given the task's primary metric, the runs' headlines and whether gaps are `signed`.

    >>> describe("worst_client").title, describe("parity_gap(men - women)").title
    ('Worst client accuracy (%)', 'Demographic parity difference, men − women (points)')
    """
    about = ""
    if personalises(headlines):
        about = {PERSONAL: ON_OWN_DATA, primary.name: ON_TEST_SET, "loss": ON_TEST_SET}.get(name, "")
    if name == primary.name or name in OF_PRIMARY:
        return Metric(name, OF_PRIMARY.get(name, "Test {}").format(primary.label), "%" * primary.in_percent,
                      primary.higher_is_better, about=about)
    if name == f"attacker_{primary.name}":  # a defence should leave attackers with a poor model
        return Metric(name, f"Attackers' {primary.label}", "%" * primary.in_percent, not primary.higher_is_better)
    if stem(name) in OVERALL:
        return _gap_metric(name, OVERALL[stem(name)], signed)
    if name in BALANCED:
        return Metric(name, "Balanced accuracy", "%", True, about=WHY_BALANCED.format(BALANCED[name]))
    if name == "group_gap" and primary.in_percent:
        return Metric(name, "Accuracy gap between groups", "points", False)
    if name == "forgetting":
        return Metric(name, "Forgetting", "points", False)
    if name in COSTS:
        return Metric(name, COSTS[name], "", False, about=ONE_RUN if name == "epsilon" else about)
    if declared := next((each for each in headlines if column_of(each) == name), None):
        return Metric(name, declared.label, "%" * (declared.scale == "percent"), declared.higher_is_better)
    if name in ("accuracy", "attack_success"):
        return Metric(name, PrimaryMetric(name).title, "%", name == "accuracy")
    return Metric(name, primary.other(name).title, "", False if name.endswith("_gap") else direction_of(name))


def _gap_metric(name: str, kind: GapMetric, signed: bool) -> Metric:
    label = f"{CRITERIA[kind.criterion].name} {'ratio' if kind.is_ratio else 'difference'}"
    label += " on the test set" * kind.on_test_set
    unit, pair = "%" if kind.is_ratio else "points", name[len(kind.name) + 1:-1]
    if not pair:
        return Metric(name, label if kind.is_ratio else f"{label}, absolute", unit, kind.is_ratio)
    groups = pair.split(kind.operator)   # as the user typed them; more than two if a group's name has the operator
    if signed and len(kind.among) == 1:
        shown = " − ".join(groups) if len(groups) == 2 and not kind.is_ratio else pair
        return Metric(name, f"{label}, {shown}", unit, signed=not kind.is_ratio)
    shown = f"between {' and '.join(groups)}" if len(groups) == 2 else f"absolute, {pair}"
    return Metric(name, f"{label}, {shown}", unit, kind.is_ratio)


def claimed_headline(claim: str, usual: Headline, events: Sequence[Event]) -> Headline:
    """The headline for the metric that a demonstration claims, with the `usual` one beside it if their scales agree.

    It stays the usual one if the events lack that metric, or if that is a disparity or a cost, which have own plots.
    """
    primary = PrimaryMetric.of(events)
    last = last_evaluation(events, primary.name)
    if claim in ("", column_of(usual), *DISPARITIES, *TOTALS) or (last and claim not in last.metrics):
        return usual
    metric = describe(claim, primary, [usual.beside] if usual.beside else [])
    name = translate(primary.label)
    labels = {primary.name: name, "mean_client": translate("mean client {metric}", metric=name),
              "worst_client": translate("worst client {metric}", metric=name),
              "worst_group": translate("worst group {metric}", metric=name),
              f"attacker_{primary.name}": translate("attackers' {metric}", metric=name)}
    claimed = Headline(claim, capitalised(labels.get(claim, metric.label)), "",
                       metric.higher_is_better is not False, "percent" if metric.unit else "number",
                       view=usual.view, predicts=usual.predicts)
    return replace(claimed, beside=replace(usual, beside=None)) if claimed.scale == usual.scale else claimed


def column_of(headline: Headline) -> str:
    """The name of a headline among the metrics: "perplexity" is one beside "loss"."""
    return headline.label.lower() if headline.scale == "exp" else headline.column


def headlines(run: StoredRun) -> list[Headline]:
    """The run's headline and then the method's own, or its primary metric if its parts are not defined here."""
    try:
        return headlines_of(run.experiment, run.events)
    except BadInput:
        return [Headline(run.metric, run.metric)]


def guarantee(run: StoredRun) -> Guarantee | None:
    """The differential privacy guarantee of the training, if there is one."""
    with suppress(BadInput):   # a part that is not defined in this process
        return next((each for each in guarantees_of(run) if each.slot != "evaluate" and each.epsilon is not None),
                    None)
    return None


def curve(run: StoredRun, name: str) -> list[float]:
    """A metric in each round of `run.rows`; NaN where it was not evaluated. Costs are cumulative."""
    if name == "epsilon" and (spent := guarantee(run)):   # apart, since it may take an accountant's call per round
        return list(spent.by_round[:len(run.rows)])
    return _curves(run).get(name) or derived_gaps(run, name).get(name, [math.nan] * len(run.rows))


def reported_value(run: StoredRun, name: str, values: Sequence[float]) -> float:
    """A curve's value in the round of `run.reported`. Costs cover all rounds, as selecting a model needed them all."""
    if name not in TOTALS and (run.selected_round or name in run._reported_row):
        return next((value for row, value in zip(run.rows, values, strict=False) if row is run._reported_row), math.nan)
    return last_of(values)


def final_values(run: StoredRun) -> dict[str, float]:
    """The `reported_value` of each metric that has one."""
    values = {name: reported_value(run, name, values) for name, values in _curves(run).items()}
    if (spent := guarantee(run)) and spent.epsilon is not None:
        values["epsilon"] = spent.epsilon
    return {name: value for name, value in values.items() if not math.isnan(value)}


class Reported(dict[str, Any]):
    """A run's metrics by name, whose error for a missing gap says where to find it."""

    def __missing__(self, name: str) -> Never:
        if isinstance(name, str) and stem(name) in OVERALL:
            raise KeyError(f"{name} is not reported: a run has each group against evaluate.reference_group, if the "
                           f'gap is defined; for any two groups, use fl.compare([run], "{name}").data')
        raise KeyError(name)


def mean_row(rows: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Each number's mean over the seeds that have it. A mean epsilon would not hold for every seed."""
    found = Reported()
    for name in dict.fromkeys(name for row in rows for name in row):
        values = [row[name] for row in rows if row.get(name) is not None] or [None]
        if values.count(values[0]) == len(values):
            found[name] = values[0]
        else:
            found[name] = max(values) if name.endswith("epsilon") else fmean(values)
    return found


def in_order(names: Iterable[str], primary: str) -> list[str]:
    """Metric names for a menu: quality, fairness, the method's own metrics, then privacy and costs."""
    order = [primary, "loss", *OF_PRIMARY, *GAPS, "", *COSTS, *OVERALL]
    return sorted(dict.fromkeys(names), key=lambda name: (
        order.index(stem(name) if stem(name) in order else ""), "(" not in name))


def cumulative_costs(rows: Sequence[Mapping[str, Any]]) -> dict[str, list[float]]:
    """The communication and the times up to each round, from the rounds' entries in a history."""
    found = {name: [sent / 1e6 for sent in accumulate(sum(row[column] for column in columns) for row in rows)]
             for name, columns in BYTE_COLUMNS.items()}
    for name in ("seconds", "simulated"):
        if any(name in row for row in rows):
            found[name] = list(accumulate(math.nan if row.get(name) is None else row[name] for row in rows))
    return found


def _curves(run: StoredRun) -> dict[str, list[float]]:
    rows, names = run.rows, dict.fromkeys(name for row in run.rows for name in row if name not in NO_METRICS)
    found = {name: [math.nan if row.get(name) is None else float(row[name]) for row in rows] for name in names
             if all(isinstance(row.get(name), (int, float, type(None))) for row in rows)}
    found |= cumulative_costs(rows)
    if (leading := headlines(run)[0]).scale == "exp":
        found[column_of(leading)] = [leading.value(row) for row in rows]
    return found | derived_gaps(run)


def derived_gaps(run: StoredRun, name: str = "") -> dict[str, list[float]]:
    """In each round of `run.rows`, the gap with this name, or else the `listed_gaps`, unless the history has them."""
    start = run._first_start()
    if start is None or len(start.groups) < 2:
        return {}
    gaps = [gap_named(name, start.groups)] if name else listed_gaps(run.events)
    try:
        favourable = favourable_of(run.experiment.task, start.groups)
    except BadInput:   # a part that is not defined in this process
        return {}
    curves = gap_curves(run.events, favourable, [gap for gap in gaps if gap and gap.name not in GAPS])
    return {name: [curve.get(row["round"], math.nan) for row in run.rows] for name, curve in curves.items()
            if curve and name not in run._reported_row}
