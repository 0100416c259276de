"""What a remedy moved and what it cost: a run with one beside the run without, and what is possible at best.

Between groups of people the gap lies across and accuracy up; between clients the mean client lies across and the worst
up. All is read on held-out rows, which are the same people in both runs. Intervals are of 95 %. Whether a change
is real is decided by the common rule for single runs, in `runs.comparison`.
"""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...core.events import Started
from ...core.language import translate
from ...disparity.gap_limits import best_within
from ...disparity.group_gaps import Rate, criterion_gaps, exact_limits, wilson
from ...experiments.remedies import remedies
from ..comparison.rule import binomial_error, over_samples, quantile
from ..store.run_folder import SPEC
from ..store.run_list import _read, _settings, began
from ..store.stored_run import StoredRun
from .differences import settings
from .predictions import favourable_of, reported_honest_counts
from .run_metrics import OF_CLIENTS, describe

GAPS = 60   # places along the lines of what is possible


class Read(NamedTuple):
    """A share in percent, or a difference in points, with the ends of its interval."""

    value: float
    low: float
    high: float


class Place(NamedTuple):
    """Where a run lies in the picture."""

    across: Read
    up: Read


@dataclass(frozen=True)
class Effect:
    """`before` is the run without a remedy, None where there is none. Above the line `possible` [n, 2] nobody can be;
    `corrected` [n, 2] is reached without training, by changing answers of the run before at random, group by group; a
    remedy should lie above it. None where that is not defined. `taken`: how many of 100 people got the good answer
    before and after, where every group gets it less often.
    `clear`: whether the changes across and up are beyond chance."""

    whom: str
    after: Place
    before: Place | None
    possible: np.ndarray | None
    corrected: np.ndarray | None
    taken: tuple[float, float] | None = None
    clear: tuple[bool, bool] = False, False

    @property
    def names(self) -> tuple[str, str]:
        """What lies across and what lies up."""
        if self.whom == "clients":
            return translate("Mean client accuracy (%)"), translate("Worst client accuracy (%)")
        return translate("Parity gap (points)"), translate("Accuracy (%)")

    @property
    def keys(self) -> tuple[str, str, str, str]:
        """What the marks and lines are called: before, after, at random, and where nobody can be."""
        return (translate("without mitigation"), translate("with mitigation"),
                translate("randomised predicted labels"), translate("unattainable"))

    @property
    def frame(self) -> tuple[tuple[float, float], tuple[float, float]]:
        """The ends of both axes, with room around the runs and a part of what is impossible in sight."""
        places = [self.after, *([self.before] if self.before else [])]
        left, right = min(p.across.low for p in places), max(p.across.high for p in places)
        low, high = min(p.up.low for p in places), max(p.up.high for p in places)
        if self.whom == "clients":
            return (max(left - 5, 0), min(right + 5, 100)), (max(low - 5, 0), min(right + 5, 100))
        return (0, max(1.15 * right, 5)), (max(low - 3, 0), 100 if self.possible is not None else min(high + 3, 100))

    @property
    def sentences(self) -> list[str]:
        """What the remedy moved, what it cost, and what is possible."""
        if self.before is None:
            return []
        (across, up), (x, y) = self.after, self.before
        if self.whom == "clients":
            return [_change_text(WORST, y, up, self.clear[1]), _change_text(MEAN, x, across, self.clear[0])]
        said, closed = [_change_text(GAP, x, across, self.clear[0])], across.value < x.value
        if self.taken and closed:
            said.append(translate("But the selection rate fell in every group: {after:.1f}% overall instead of "
                                  "{before:.1f}%.", before=self.taken[0], after=self.taken[1]))
        said.append(_change_text(RIGHT, y, up, self.clear[1]))
        if self.possible is not None:
            best = float(np.interp(across.value, *self.possible.T))
            said.append(translate("At this gap, even a classifier that knows every label reaches at most "
                                  "{best:.1f}% on these samples.", best=best))
        if self.corrected is not None and closed:
            other = float(np.interp(across.value, *self.corrected.T))
            said.append(translate(RANDOM[(up.low > other) - (up.high < other) + 1], other=other))
        return said


# Less, the same, more.
GAP = ("The gap fell from {before:.1f} to {after:.1f} points.", "The gap stayed at {after:.1f} points.",
       "The gap grew from {before:.1f} to {after:.1f} points.")
RIGHT = ("Validation accuracy fell from {before:.1f}% to {after:.1f}%.", "Validation accuracy stayed at {after:.1f}%.",
         "Validation accuracy rose from {before:.1f}% to {after:.1f}%.")
WORST = ("The worst client's accuracy fell from {before:.1f}% to {after:.1f}%.",
         "The worst client's accuracy stayed at {after:.1f}%.",
         "The worst client's accuracy rose from {before:.1f}% to {after:.1f}%.")
MEAN = ("Mean client accuracy fell from {before:.1f}% to {after:.1f}%.", "Mean client accuracy stayed at {after:.1f}%.",
        "Mean client accuracy rose from {before:.1f}% to {after:.1f}%.")
# What the same gap costs without any training: less, about as much, more.
RANDOM = ("Randomising the predicted labels would do better, with {other:.1f}% accuracy.",
          "Randomising the predicted labels does about as well, with {other:.1f}% accuracy.",
          "That beats randomising the predicted labels, which reaches {other:.1f}% accuracy.")


def effect(run: StoredRun, before: StoredRun | None = None) -> Effect:
    """What the remedy of a run did. before: the run without it, looked for beside the run's folder if not given.

    Raises BadInput for a run without a remedy, and for one whose record does not say who was answered how.
    """
    used = remedies(run.experiment)
    if not used:
        raise BadInput(f"{run.path} has no fairness mitigation whose effect could be shown; choose one, as in "
                       'fairness="parity_prices"')
    table, before = _counts(run), before or without_remedy(run)
    whom = next(iter(used.values())).fair_between
    if whom == "clients":
        line = np.array([[0.0, 0.0], [100.0, 100.0]])
        return Effect(whom, _clients(_honest(run)), _clients(_honest(before)) if before else None, line, None,
                      clear=(_is_clear("mean_client", before, run, lambda each: _estimate(_clients(each).across)),
                             _is_clear("worst_client", before, run, _worst_client)))
    start = next(e for e in run.events if isinstance(e, Started))
    good = favourable_of(run.experiment.task, start.groups)
    old = _counts(before) if before else None
    place = _groups(table, start.groups, good)
    possible = corrected = taken = None
    if good is not None:
        gaps = np.linspace(0, 1, GAPS + 1) ** 2
        if old is not None:   # the line bends where the run before lies, so that point must be on the grid
            gaps = np.union1d(gaps, [_groups(old, start.groups, good).across.value / 100])
        possible = 100 * np.stack([gaps, best_within(_favoured(table, good), gaps)], 1)
        if old is not None and len(start.labels) == 2:
            corrected = 100 * np.stack([gaps, best_within(_favoured(old, good), gaps, corrected=True)], 1)
        taken = None if old is None else _taken(old, table, good)

    def place_of(counts: np.ndarray) -> Place:
        return _groups(counts, start.groups, good)

    clear = (_is_clear("parity_gap", before, run, lambda each: _estimate(place_of(each).across)),
             _is_clear("accuracy", before, run, lambda each: _estimate(place_of(each).up)))
    return Effect(whom, place, None if old is None else _groups(old, start.groups, good), possible, corrected, taken,
                  clear)


def without_remedy(run: StoredRun) -> StoredRun | None:
    """The newest finished run beside a run's folder that has no remedy, and else the same settings and people."""
    free = {path.split(".")[0] for path in remedies(run.experiment)} | {"name"}
    mine, people = _but(settings(json.loads(run.experiment.to_json())), free), _counts(run).sum(3)
    beside = [path for path in run.path.parent.iterdir() if path != run.path and (path / SPEC).is_file()]
    for path in sorted(beside, key=began, reverse=True):
        if _but(_read(path / SPEC, _settings) or {}, free) != mine:
            continue
        try:
            other = StoredRun(path)
            if (other.status == "finished" and not remedies(other.experiment)
                    and not any(remedies(other.experiment_at(point.round)) for point in other.branch_points)
                    and other.experiment.task == run.experiment.task and _same_code(other, run)
                    and _changes(other, free) == _changes(run, free)
                    and np.array_equal(_counts(other).sum(3), people)):
                return other
        except BadInput:   # damaged, or with a part that is not defined here
            continue
    return None


def _changes(run: StoredRun, free: set[str]) -> list[tuple[int, dict[str, Any]]]:
    """The earlier settings of a branch outside the slots `free`, each with the last round in which they applied."""
    return [(point.round, _but(_settings(point.before.encode()), free)) for point in run.branch_points
            if _but(point.changes, free)]


def _same_code(one: StoredRun, other: StoredRun) -> bool:
    """Whether the user code that both runs share was the same."""
    first, second = (next(e.settings.get("code", {}) for e in run.events if isinstance(e, Started))
                     for run in (one, other))
    return all(first[name] == second[name] for name in first.keys() & second.keys())


def _but(found: dict[str, Any], free: set[str]) -> dict[str, Any]:
    return {path: value for path, value in found.items() if path.split(".")[0] not in free}


def _counts(run: StoredRun) -> np.ndarray:
    table = run.counts()
    kind = next((e.kind for e in run.events if isinstance(e, Started)), "classification")
    if kind != "classification" or table is not None and not table.any():
        raise BadInput("This comparison needs a classification task with validation samples. Compare the runs with "
                       "and without mitigation under Runs, or by their histories.")
    if table is None:
        raise BadInput(f"{run.path} has no prediction counts (no round was evaluated, or there were too many clients); "
                       "resume it, or reduce evaluate.clients")
    return table


def _honest(run: StoredRun) -> np.ndarray:
    return _counts(run) if (counts := reported_honest_counts(run)) is None else counts


def _favoured(table: np.ndarray, good: int) -> np.ndarray:
    """[group, label, answer] of clients' counts: 1 is the favourable label, 0 all others."""
    whole = table.sum(0)
    for axis in (1, 2):
        some = np.take(whole, [good], axis)
        whole = np.concatenate([whole.sum(axis, keepdims=True) - some, some], axis)
    return whole


def _taken(old: np.ndarray, new: np.ndarray, good: int) -> tuple[float, float] | None:
    """How many of 100 people got the good answer before and after; None unless every group clearly gets it less."""
    n = old.sum((0, 2, 3))
    before, after = (table[..., good].sum((0, 2)) for table in (old, new))
    shares = [_share(int(n.sum()), int(got.sum())) for got in (before, after)]
    (first, second), errors = zip(*map(_estimate, shares), strict=True)
    fell = over_samples(describe("selection_rate"), first, second, math.hypot(*errors)).direction < 0
    return (shares[0].value, shares[1].value) if (after < before)[n > 0].all() and fell else None


def _groups(table: np.ndarray, groups: Sequence[str], good: int | None) -> Place:
    _, gaps = criterion_gaps(table, groups, good)
    if not gaps:
        raise BadInput("this dataset has no sensitive groups, so there is no gap to reduce; choose another dataset, or "
                       "a method for fairness among clients")
    # Simultaneous intervals bound the largest gap, whichever pair has it.
    return Place(Read(max(g.points for g in gaps), max(0.0, *(g.low for g in gaps)), max(g.high for g in gaps)),
                 _share(int(table.sum()), int(np.einsum("kgll->", table))))


def _clients(table: np.ndarray) -> Place:
    rows, right = table.sum((1, 2, 3)), np.einsum("kgll->k", table)
    rows, right = rows[rows > 0], right[rows > 0]
    rates = right / rows
    mean = float(rates.mean())
    spread = 1.96 * math.sqrt(float((rates * (1 - rates) / rows).sum())) / len(rows)
    # Of many clients the lowest is that by luck as well: its interval allows for their number.
    low, high = 100 * np.min([exact_limits(n, k, len(rows)) for n, k in zip(rows, right, strict=True)], 0)
    return Place(Read(100 * mean, 100 * max(mean - spread, 0), 100 * min(mean + spread, 1)),
                 Read(100 * float(rates.min()), float(low), float(high)))


def _share(n: int, right: int) -> Read:
    return Read(100 * right / n, *(100 * end for end in wilson(Rate("", n, right))))


def _estimate(read: Read) -> tuple[float, float]:
    """A value and its standard error, as fractions."""
    margin = max(read.high - read.value, read.value - read.low)
    return read.value / 100, margin / 100 / quantile()


def _worst_client(table: np.ndarray) -> tuple[float, float]:
    """The lowest accuracy of a client, and its standard error."""
    clients = zip(table.sum((1, 2, 3)), np.einsum("kgll->k", table), strict=True)
    return min((correct / n, binomial_error(correct / n, n)) for n, correct in clients if n)


def _is_clear(metric: str, before: StoredRun | None, after: StoredRun,
              estimate: Callable[[np.ndarray], tuple[float, float]]) -> bool:
    """Whether a metric clearly changed. `estimate` gives it, with its standard error, from an evaluation's counts."""
    if before is None:
        return False
    counts = _honest if metric in OF_CLIENTS else _counts
    (first, second), errors = zip(*(estimate(counts(run)) for run in (before, after)), strict=True)
    return bool(over_samples(describe(metric), first, second, math.hypot(*errors)).direction)


def _change_text(sentences: tuple[str, str, str], before: Read, after: Read, is_clear: bool) -> str:
    change = round(after.value, 1) - round(before.value, 1)
    text = translate(sentences[(change > 0) - (change < 0) + 1], before=before.value, after=after.value)
    return f"{text} {translate('That could be chance.')}" if change and not is_clear else text
