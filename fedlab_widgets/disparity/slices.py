"""Slice discovery: subgroups with a high error, found in one half of the samples and confirmed in the other."""

from __future__ import annotations

import math
from collections.abc import Generator, Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from html import escape
from numbers import Integral, Real
from typing import TYPE_CHECKING, Any

import numpy as np

from ..core.errors import BadInput
from ..drawing.html_table import html_table
from ..drawing.numbers import significant
from .group_gaps import LEVEL, exact_limits, lower_tail
from .slice_attributes import Attribute, attribute
from .slice_search import SliceSearch

if TYPE_CHECKING:
    import pandas as pd

Columns = Hashable | Sequence[Hashable]
NOT_PRIVATE = "Computed from individual samples without noise: no ε of the run covers it."
STYLE = (".fl-slices{line-height:1.4;overflow-x:auto}.fl-slices p{margin:.4em 0;max-width:46rem}"
         ".fl-slices table{border-collapse:collapse;table-layout:auto;font-variant-numeric:tabular-nums}"
         ".fl-slices :is(td,th){padding:.25em .6em;text-align:right;border-bottom:1px solid #8886}"
         ".fl-slices :is(td,thead th){white-space:nowrap}.fl-slices tbody th{font-weight:400}"
         ".fl-slices th:first-child{text-align:left!important}")


@dataclass(frozen=True, eq=False)
class SampleErrors:
    """What slice discovery reads: a frame of attributes, and each row's error as a boolean or a number.

    `metric` names the mean error and `samples` the rows. Columns in `optional` are searched only on request.
    """

    attributes: pd.DataFrame
    errors: np.ndarray
    metric: str
    samples: str = "samples"
    optional: tuple[Hashable, ...] = ()
    note: str = ""


@dataclass(frozen=True, eq=False)
class Slice:
    """A subgroup with a high error. All statistics but the size are from the half that the search did not see.

    Attributes:
        conditions: What its samples have in common, such as ("age ≥ 60", "client = Bern").
        size: Its number of samples in both halves.
        share: The same as a fraction of all samples.
        error: Its error rate or mean error.
        interval: The 95% confidence interval of `error`, which holds for all candidates at once.
        rest: The error of all other samples.
        p_value: Of the one-sided test that its error is higher, adjusted for the number of candidates.
        index: Its rows in `Slices.samples`. For an audit these are the labels of your frame's index.
    """

    conditions: tuple[str, ...]
    size: int
    share: float
    error: float
    interval: tuple[float, float]
    rest: float
    p_value: float
    index: pd.Index = field(repr=False)

    def __str__(self) -> str:
        return " and ".join(self.conditions)


@dataclass(frozen=True, eq=False, repr=False)
class Slices:
    """The confirmed slices, worst first by the lower end of their intervals. Prints as text and displays as a table.

    Index it or iterate over it to get each `Slice`.

    A beam search in one half of the samples proposes each candidate among the samples that earlier ones leave. The
    other half tests whether it is worse than the rest, both overall and outside the earlier candidates: error rates by
    Fisher's exact test, other errors by the Mann-Whitney test. Errors and simultaneous intervals are from that half.

    Attributes:
        found: The confirmed slices.
        unconfirmed: The candidates that the second half did not confirm.
        metric: What `Slice.error` measures.
        overall: The error of all samples.
        alpha: The bound on the probability that any reported slice is a false finding.
        samples: The attributes that were searched, one row per sample.
        errors: Each sample's error.
    """

    found: tuple[Slice, ...]
    unconfirmed: tuple[Slice, ...]
    metric: str
    overall: float
    alpha: float
    samples: pd.DataFrame
    errors: np.ndarray
    called: str = "samples"
    note: str = ""

    def __len__(self) -> int:
        return len(self.found)

    def __getitem__(self, rank: int) -> Slice:
        return self.found[rank]

    def __iter__(self) -> Iterator[Slice]:
        return iter(self.found)

    def to_frame(self) -> pd.DataFrame:
        """The confirmed slices, one per row."""
        import pandas as pd

        return pd.DataFrame([(str(s), s.size, s.share, s.error, *s.interval, s.rest, s.p_value) for s in self],
                            columns=["slice", "size", "share", "error", "low", "high", "rest", "p_value"])

    def __repr__(self) -> str:
        lines = [f"{rank}. {name}: {error} (95% CI {interval}) against {rest} elsewhere; {size} samples"
                 for rank, (name, size, error, interval, rest, _) in enumerate(map(self._cells, self), 1)]
        return "\n".join([self._summary(), *lines, self._method()])

    def _repr_html_(self) -> str:
        names = ("Slice", "Samples", self.metric.capitalize(), "95% CI", "Elsewhere", "Adjusted p")
        table = html_table(names, map(self._cells, self)) if len(self) else ""
        # The classes keep MathJax away from dollar signs in the user's values.
        return (f'<style>{STYLE}</style><div class="fl-slices tex2jax_ignore mathjax_ignore"><p>'
                f"{escape(self._summary())}</p>{table}<p>{escape(self._method())}</p></div>")

    def _cells(self, s: Slice) -> tuple[str, ...]:
        return (str(s), f"{s.size:,} ({s.share:.1%})", self._shown(s.error), " to ".join(map(self._shown, s.interval)),
                self._shown(s.rest), "< 0.001" if s.p_value < 0.001 else f"{s.p_value:.3f}")

    def _shown(self, value: float) -> str:
        return f"{value:.1%}" if self.errors.dtype == bool else significant(value)

    def _summary(self) -> str:
        whole = f"The {self.metric} is {self._shown(self.overall)} on {len(self.errors):,} {self.called}."
        if not self.found:
            return f"{whole} No slice is confirmed to be worse; a small slice or a small difference can be missed."
        return f"{whole} It is higher in {len(self)} slice{'s' * (len(self) > 1)}."

    def _method(self) -> str:
        count = len(self.found) + len(self.unconfirmed)
        return (f"The search proposed {count} candidate{'s' * (count != 1)} from a random half of the samples. "
                f"Errors and tests are from the other half, with at most a {100 * self.alpha:g}% chance of any false "
                f"finding. {self.note}").strip()


def discover(data: SampleErrors, by: Columns | None = None, exclude: Columns = (), depth: int = 3, top: int = 5,
             min_size: int = 20, alpha: float = 0.05, seed: int = 0) -> Generator[float, None, Slices]:
    """Search and confirm slices; see `Run.slices` for the arguments. Yields the fraction done."""
    import pandas as pd

    _check(depth=(depth, 1, 5), top=(top, 1, 100), min_size=(min_size, 2, math.inf), seed=(seed, 0, math.inf))
    if not isinstance(alpha, Real) or not 0 < alpha < 1:
        raise BadInput(f"alpha = {alpha!r:.40} is not allowed: expected a probability between 0 and 1, such as 0.05")
    errors, n = data.errors, len(data.errors)
    if n < 2 * min_size:
        raise BadInput(f"there are {n:,} {data.samples}, too few for slices of min_size = {min_size}; lower min_size, "
                       "or use more samples")
    frame = data.attributes.iloc[:, _positions(data, by, exclude)]
    attributes: list[Attribute] = []
    for name, column in frame.items():
        yield 0.0
        attributes += filter(None, [attribute(str(name), column, min_size)])
    if not attributes:
        raise BadInput(f"none of the columns {list(frame.columns)!r:.120} selects a subgroup of min_size = {min_size} "
                       "samples; choose other columns with by=, or lower min_size")
    first = np.random.default_rng(seed).permutation(n) < n // 2
    # Ranks keep the search from chasing a few outliers.
    seen = errors[first] if errors.dtype == bool else pd.Series(errors[first]).rank(pct=True).to_numpy()
    search = SliceSearch(attributes, seen, np.flatnonzero(first), min_size / 2)
    rules = yield from search.candidates(top, depth)
    masks = {rule: mask for rule in rules if (mask := search.mask(rule)).sum() >= min_size
             and 2 <= mask[~first].sum() < (~first).sum()}
    held = errors[~first]
    slices = []
    for (rule, mask), p in zip(masks.items(), _confirm(held, [mask[~first] for mask in masks.values()]), strict=True):
        inside, outside = held[mask[~first]], held[~mask[~first]]
        slices.append(Slice(search.texts(rule), int(mask.sum()), float(mask.mean()), float(inside.mean()),
                            _interval(inside, len(masks)), float(outside.mean()), p, frame.index[mask]))
    slices.sort(key=lambda s: -s.interval[0])
    return Slices(tuple(s for s in slices if s.p_value <= alpha), tuple(s for s in slices if s.p_value > alpha),
                  data.metric, float(errors.mean()), alpha, frame, errors, data.samples, data.note)


def _check(**integers: tuple[Any, int, float]) -> None:
    for name, (value, low, high) in integers.items():
        if not isinstance(value, Integral) or isinstance(value, bool) or not low <= int(value) <= high:
            allowed = f"from {low} to {high}" if high < math.inf else f"of at least {low}"
            raise BadInput(f"{name} = {value!r:.40} is not allowed: expected an integer {allowed}")


def _positions(data: SampleErrors, by: Columns | None, exclude: Columns) -> list[int]:
    """The columns to search."""
    columns = list(data.attributes.columns)

    def named(argument: str, given: Any) -> list[Hashable]:
        several = np.iterable(given) and not isinstance(given, str) and not (type(given) is tuple and given in columns)
        names = list(given) if several else [given]
        for name in names:
            if name not in columns:
                raise BadInput(f"{argument} = {name!r:.60} is not an attribute of the samples; choose from "
                               f"{', '.join(map(repr, columns[:30]))}{', …' * (len(columns) > 30)}")
        return names

    wanted = [name for name in columns if name not in data.optional] if by is None else named("by", by)
    excluded = named("exclude", exclude)
    return [i for i, name in enumerate(columns) if name in wanted and name not in excluded]


def _confirm(errors: np.ndarray, masks: list[np.ndarray]) -> list[float]:
    """Holm-adjusted p-values of the candidates, in the order in which they were found.

    A candidate must also be worse outside the earlier ones. Otherwise any superset of a bad slice would be a finding.
    """
    left, values = np.ones(len(errors), dtype=bool), []
    for mask in masks:
        values.append(max(_p_value(errors[mask], errors[~mask]), _p_value(errors[mask & left], errors[~mask & left])))
        left &= ~mask
    order, adjusted = np.argsort(values), np.ones(len(values))
    adjusted[order] = np.maximum.accumulate(np.sort(values) * np.arange(len(values), 0, -1)).clip(max=1)
    return adjusted.tolist()


def _p_value(inside: np.ndarray, outside: np.ndarray) -> float:
    """One-sided: Fisher's exact test for booleans, the Mann-Whitney test for numbers."""
    if not len(inside) or not len(outside) or inside.mean() <= outside.mean():
        return 1.0
    if inside.dtype == bool:
        correct = int((~inside).sum())
        return lower_tail(len(inside), correct, len(inside) + len(outside), correct + int((~outside).sum()))
    from scipy.stats import mannwhitneyu

    return float(mannwhitneyu(inside, outside, alternative="greater").pvalue)


def _interval(errors: np.ndarray, candidates: int) -> tuple[float, float]:
    if errors.dtype == bool:
        return exact_limits(len(errors), int(errors.sum()), candidates)
    from scipy.special import stdtrit

    mean = errors.mean()
    half = stdtrit(len(errors) - 1, 1 - LEVEL / 2 / candidates) * errors.std(ddof=1) / math.sqrt(len(errors))
    return float(max(mean - half, 0) if errors.min() >= 0 else mean - half), float(mean + half)
