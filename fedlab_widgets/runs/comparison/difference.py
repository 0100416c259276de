"""The result of `fl.difference`, as a table and as text."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from textwrap import fill
from typing import TYPE_CHECKING

from ...core.spec.guarantee import Guarantee, with_trust
from ...drawing.html_table import html_table, tag
from ..report.run_metrics import TOTALS
from .rule import SEEDS_FOR_INTERVAL, Effect, Verdict

if TYPE_CHECKING:
    import pandas as pd

COLUMNS = ("metric", "before", "after", "difference", "low", "high", "verdict", "note")
ONE_SEED = "To see what other seeds change, train both with seeds=5."
WIDTH = 110  # of printed sentences


@dataclass(frozen=True, eq=False, repr=False)
class Difference:
    """How one result differs from another. Pairs of values are ordered (before, after).

    Attributes:
        changes: The settings that differ, as text by dotted path.
        effects: By metric, its two values, their difference and its interval.
        withheld: For each metric without a verdict, the reason.
        leading: The first metrics: those that the change aims at, and `quality`.
        quality: The metric that says how good the models are.
        seeds: The number of pairs of runs.
        rounds: For each pair, the rounds that are compared.
        obstacle: Why no metric has a verdict, or "".
        constant: For each side, how its model resembles a constant prediction, or "".
        guarantees: The differential privacy of each side, or None.
        notes: Sentences that qualify the verdicts.
        findings: Clauses on what no single metric shows, such as a changed kind of disparity.
    """

    changes: Mapping[str, tuple[str, str]]
    effects: Mapping[str, Effect]
    withheld: Mapping[str, str]
    leading: tuple[str, ...]
    quality: str
    seeds: int
    rounds: tuple[tuple[int, int], ...]
    obstacle: str
    constant: tuple[str, str]
    guarantees: tuple[Guarantee | None, Guarantee | None]
    notes: tuple[str, ...]
    findings: tuple[str, ...] = ()

    @property
    def verdicts(self) -> dict[str, Verdict | None]:
        """By metric, "better", "worse", "equal" or "undecided"; None if it cannot be compared."""
        return {name: None if name in self.withheld else effect.verdict for name, effect in self.effects.items()}

    def table(self, formatted: bool = False) -> pd.DataFrame:
        """One row for each metric, beginning with the one that the change aims at. Printing shows only some.

        Args:
            formatted: Return text as it is printed, with fractions in percent.

        Returns:
            A data frame, indexed by metric, with `before`, `after`, their `difference`, the `low` and `high` ends of
            its interval, and the `verdict`. With two to four seeds, these ends are the seeds' lowest and highest
            difference. An end is NaN if it would exceed the metric's possible values, which leaves the interval open.
            Where there is no verdict, `note` says why. Example:
            `fl.difference(plain, protected).table().loc["accuracy", "verdict"]`.
        """
        import pandas as pd

        if formatted:
            return pd.DataFrame(self._cells(self.effects), columns=self._headers)
        verdicts = self.verdicts
        rows = [
            (name, e.before, e.after, e.difference, *e.ends, verdicts[name], self.withheld.get(name, ""))
            for name, e in self.effects.items()
        ]
        return pd.DataFrame(rows, columns=COLUMNS).set_index("metric")

    def __repr__(self) -> str:
        rows = [self._headers, *self._cells(self._printed)] if self.effects else []
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        lines = []
        for label, *numbers, verdict in rows:
            cells = [label.ljust(widths[0]), *map(str.rjust, numbers, widths[1:]), verdict]
            lines.append("  ".join(cells))
        above, below = ([fill(text, WIDTH) for text in texts] for texts in (self._heading(), self._footnotes()))
        return "\n".join([*above, "", *lines, "", *below]).rstrip()

    def _repr_html_(self) -> str:
        above = [tag("p", text) for text in self._heading()]
        below = tag("p", tag("small", " ".join(self._footnotes())))
        table = html_table(self._headers, self._cells(self._printed))
        return str(tag("div", *above, table, below, style="max-width:52rem"))

    @property
    def _headers(self) -> tuple[str, ...]:
        spread = "By seed" if 1 < self.seeds < SEEDS_FOR_INTERVAL else "95% interval"
        return "Metric", "Before", "After", "Difference", spread, "Verdict"

    def _heading(self) -> list[str]:
        changes = [f"Changed {path}: {old} → {new}" for path, (old, new) in self.changes.items()]
        texts = changes or ["No setting was found to differ."]
        if self.obstacle:
            return [*texts, f"No verdict. {self.obstacle}"]
        sides = zip(("first", "second"), self.constant, strict=True)
        texts += [f"The {side} model {finding}." for side, finding in sides if finding]
        return [*texts, *(f"With this change, {finding}." for finding in self.findings)]

    def _footnotes(self) -> list[str]:
        if self.obstacle:
            return list(self.notes)
        first, second = (_span(rounds) for rounds in zip(*self.rounds, strict=True))
        when = f"after round {first}" if first == second else f"after round {first} and after round {second}"
        if self.seeds == 1:
            basis = f"Compared {when}. The intervals cover only the choice of held-out samples. {ONE_SEED}"
        else:
            basis = f"Compared {when}, as means over {self.seeds} paired seeds. These share one test set."
        terms = [f"per {each.unit}, δ = {each.delta or 0:.2g}{each.qualification}" for each in self.guarantees if each]
        privacy = [f"ε is {', and then '.join(dict.fromkeys(terms))}."] if terms else []
        mechanisms = dict.fromkeys(with_trust(each.mechanism) for each in self.guarantees if each)
        if len(mechanisms) > 1 and len({each.unit for each in self.guarantees if each}) == 1:
            privacy.append(f"The mechanism is {', and then '.join(mechanisms)}.")
        omitted = len(self.effects) - len(self._printed)
        others = [f"No other metric has clearly changed; .table() has all {len(self.effects)}."] if omitted else []
        return [*others, basis, *privacy, *self.notes]

    @property
    def _printed(self) -> list[str]:
        return printed_metrics(self.effects, self.leading)

    def _cells(self, names: Iterable[str]) -> list[tuple[str, ...]]:
        verdicts = self.verdicts
        return [(*_texts(self.effects[name]), verdicts[name] or "–") for name in names]


def printed_metrics(effects: Mapping[str, Effect], leading: Iterable[str]) -> list[str]:
    """The leading metrics, the costs, and whatever else has clearly changed."""
    always = {*leading, *TOTALS}
    return [name for name, effect in effects.items() if name in always or effect.direction]


def _texts(effect: Effect) -> tuple[str, ...]:
    """The label, the two values, their difference and its interval. Changes get no more decimals than the values."""
    metric = effect.metric
    sizes = [abs(value) for value in (effect.before, effect.after) if 0 < abs(value) < math.inf]
    decimals = 6 if metric.unit else 3 - math.floor(math.log10(max(sizes, default=1)))
    changes = effect.difference, effect.low, effect.high, *effect.by_seed
    difference, low, high, *by_seed = (metric.format(round(change, decimals), change=True) for change in changes)
    if effect.direction and not any(digit in "123456789" for digit in (low if effect.direction > 0 else high)):
        low, high = (">0", high) if effect.direction > 0 else (low, "<0")  # an end that is rounded to zero
    interval = ", ".join(by_seed) or effect.interval_text(low, high)
    if math.isnan(effect.margin):
        interval = "–"
    elif effect.is_exact:
        interval = "same for all" if by_seed else "exact"
    label = metric.title.replace(", absolute", "")
    return label, metric.format(effect.before), metric.format(effect.after), difference, interval


def _span(rounds: tuple[int, ...]) -> str:
    return f"{min(rounds)}" if min(rounds) == max(rounds) else f"{min(rounds)}–{max(rounds)}"
