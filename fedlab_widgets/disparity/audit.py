"""Predictions from elsewhere, read as the lab reads its own: no training, no model, one frame of rows."""

from __future__ import annotations

import warnings
from collections.abc import Generator
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from ..core.advice import advice
from ..core.errors import BadInput
from ..core.identifiers import clean, combinations
from ..core.watched import finished
from ..readers.user_arrays import without_tensors
from .audit_rows import check_frame, codes_of, counted, ids_of, known_rows
from .criteria import RATES, criterion_key
from .names import capital, people
from .pid import MOST_GROUPS, Disparity
from .predictions import Predictions
from .reading import Reading, html, percent, read, signed, worst_first

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and who audits has it already

    from ..drawing.figure import Figure
    from .slices import Columns, Slices

MOST_LINES = 40   # clients in the text

MOST_BINS = 10


@dataclass(frozen=True, eq=False, repr=False)
class Audit(Predictions):
    """A fairness audit of a model's predictions, as `fl.audit` returns it.

    Attributes:
        clients: The values of the client column, in order.
        source: The name of the data file, shown in the printable report.
        notes: The warnings that `audit` issued.
        attributes: The audited rows without their predictions and outcomes, for `slices`.
        errors: Whether each row's prediction is wrong or, without outcomes, unfavourable.
        counterpart: If some rows lack a true label, demographic parity counts all rows and the other criteria only
            the labelled ones. Each of these audits then holds the other.
    """

    source: str = ""
    notes: tuple[str, ...] = ()
    attributes: pd.DataFrame | None = None
    errors: np.ndarray | None = None
    counterpart: Audit | None = None

    @property
    def labelled(self) -> Audit:
        """The audit of the rows that have a true label, if there are any."""
        return self if self.truth_known else self.counterpart or self

    @cached_property
    def criteria(self) -> tuple[str, ...]:
        """The criteria that the labelled rows support."""
        return super().criteria if self.labelled is self else self.labelled.criteria

    def under(self, criterion: str) -> Audit:
        """The same predictions, judged by another fairness criterion; see `Predictions.under`."""
        key = criterion_key(criterion)
        if self.counterpart is None or key == self.criterion:
            return super().under(key)
        if self.criterion != "parity":
            return self.counterpart.under(key)
        return self._under.setdefault(key, replace(self.counterpart, criterion=key, counterpart=self, notes=self.notes))

    @property
    def table(self) -> np.ndarray:
        """A copy of the counts [group, prediction, client], summed over the true labels."""
        return self.joint.copy()

    @property
    def disparity(self) -> Disparity:
        """The decomposition in bits under the audit's criterion; for demographic parity, `fl.decompose(table)`."""
        return self.decomposition

    @cached_property
    def reading(self) -> Reading:
        """The fairness report: selection rates, gaps, components and text. With many clients it takes seconds."""
        finished(self.chance_in_steps(), "Computing null ranges")   # `read` finds them drawn
        return self._with_error_rates(read(self))

    def _with_error_rates(self, reading: Reading) -> Reading:
        return reading if self.labelled is self else replace(reading, errors=read(self.labelled, draws=0).errors)

    def text(self) -> str:
        """The report as plain text, with one line per client, largest gap first."""
        r = self.reading
        shown = worst_first(r.clients, MOST_LINES)
        left = len(r.clients) - len(shown)
        pair = f"{people(r.gap.first.group)} − {people(r.gap.second.group)}"
        lines = [*r.sentences, "", f"{capital(r.place)}: {pair} in points (simultaneous 95% CI); {RATES[r.among]}s"]
        for c in shown:
            rates = ", ".join(f"{people(p.group)} {p.positives:,} of {p.n:,} ({percent(p.rate)})" for p in c.rates)
            gap = "one group only" if c.gap is None else (f"{signed(c.gap.points)} ({signed(c.gap.low)} to "
                                                          f"{signed(c.gap.high)})")
            lines.append(f"{r.called(c)}: {gap}; {rates}")
        return "\n".join(lines + [f"… and {r.places(left)} with less certain gaps: see reading.clients"] * bool(left))

    def slices(self, by: Columns | None = None, *, exclude: Columns = (), depth: int = 3, top: int = 5,
               min_size: int = 20, alpha: float = 0.05, seed: int = 0) -> Slices:
        """Find the subgroups in which the predictions are wrong most often, as `Run.slices` does for a run.

        A prediction is wrong if exactly one of it and the outcome is the favourable label. Without outcomes, the search
        is for the subgroups with the most unfavourable predictions.

        Args:
            by: The columns to search. By default all but the prediction and the outcome.
            exclude: Columns to leave out, such as the model's score.
            depth: As in `Run.slices`, like `top`, `min_size`, `alpha` and `seed`.

        Returns:
            The confirmed slices. Example: `frame.loc[report.slices()[0].index]` are the rows of the worst.

        Raises:
            BadInput: For unknown columns, arguments out of range, or too few rows.
        """
        return finished(self.slices_in_steps(by=by, exclude=exclude, depth=depth, top=top, min_size=min_size,
                                             alpha=alpha, seed=seed), "Searching for slices")

    def slices_in_steps(self, **search: Any) -> Generator[float, None, Slices]:
        """`slices` as a generator that yields the fraction done."""
        from .slices import SampleErrors, discover

        if self.attributes is None or self.errors is None:
            raise BadInput("this audit has counts but no rows; create it with fl.audit(frame, ...)")
        metric = "error rate" if self.labelled.truth_known else "rate of unfavourable predictions"
        return discover(SampleErrors(self.attributes, self.errors, metric, "rows"), **search)

    def figure(self, name: str = "hull") -> Figure:
        """Plot what the predictions reveal about the group beyond what the client reveals.

        Args:
            name: "hull", the only figure: the ROC curves of prediction and client, and their convex hull.

        Returns:
            The figure. Its `data` and saved CSV contain every client's counts; use `Audit.save` for a report that
            suppresses small counts. Example: `report.figure().save("hull.pdf")`.

        Raises:
            BadInput: For another name.
        """
        from ..drawing.figure import Figure
        from .roc_hull_figure import hull_data, hull_figure  # plotly comes with it

        if name != "hull":
            raise BadInput(f'figure = {name!r} is not available for an audit; the only figure is "hull"')
        return Figure("hull", hull_figure(self.under("parity")), hull_data(self.under("parity")))

    def save(self, path: str | Path) -> Path:
        """Write a printable two-page report that suppresses every count that may be of fewer than ten persons.

        It contains the findings, selection rates by group and client, the decomposition, the ROC hull, fairness
        criteria and limitations. Its rates by client and its decomposition are always for demographic parity.

        Args:
            path: A file ending in .html or .pdf, which is replaced if it exists. PDF needs a local Chrome or Chromium.

        Returns:
            The path. Example: `report.save("audit.html")`.

        Raises:
            BadInput: For another suffix, a missing folder, a small group it cannot hide, or a PDF without Chrome.
        """
        from .audit_summary import save

        return save(self.under("parity"), path)

    def __repr__(self) -> str:
        return (f"<Audit of {self.counts.sum():,} predictions, {len(self.clients):,} clients, "
                f"groups {', '.join(self.groups)}>")

    def _repr_html_(self) -> str:
        return html(self.reading)


def audit(frame: pd.DataFrame, *, prediction, group, client, outcome=None, id=None, favourable=None, bins=None,
          source: str = "", criterion: str = "parity") -> Audit:
    """Audit a model's predictions for group fairness, overall and by client. The data never leave this process.

    Predictions and outcomes are matched even if they are spelled differently (1, "1.0", "Yes"). A row whose outcome is
    missing or marked as unknown counts only for the selection rates. One with an unknown prediction is left out.

    A single gap has Newcombe's interval. Several use its construction with Clopper-Pearson limits, as does one that
    only expected counts below 5 would make significant. All pairs with a group of fewer than 20 samples share a tenth
    of the 5% error rate, so small groups cannot hide a gap. The pair whose interval has the highest lower end leads.
    Under equalised odds the larger gap is shown, unless only the other is significant or has enough samples.

    Args:
        frame: A data frame with one row per prediction. Its columns may contain any hashable values.
        prediction: The column of predicted labels (not scores).
        group: The column of the sensitive attribute. A list of columns gives intersectional groups such as "f, black".
        client: The column that identifies clients.
        outcome: The column of true labels. Without it, only selection rates are compared.
        id: The column that identifies persons, if some have several rows. Intervals and null ranges then resample
            persons. By default, each row is a person.
        favourable: The favourable label. It is required unless the labels are 0 and 1, Boolean, or no and yes. All
            other labels count as unfavourable.
        bins: For a numeric group column, the number of quantile bins or the bin edges. For several columns, `{column:
            bins}`.
        source: The name of the data file, for the printable report.
        criterion: The fairness criterion of the gaps and the decomposition: "parity" (demographic parity),
            "opportunity" (equal opportunity) or "odds" (equalised odds). The last two need `outcome`. With outcomes,
            the report always states the true and false positive rates. `Audit.under` switches the criterion.

    Returns:
        An `Audit`, which displays the report in a notebook.

    Raises:
        BadInput: For missing columns or values, predictions that do not match the outcomes, fewer than two or more than
            50 groups, values outside the bins, an unknown favourable label, or a criterion that does not apply.

    Example:
        >>> import pandas as pd
        >>> rows = pd.DataFrame({"hired": [0, 1, 1, 0] * 25, "model": [0, 1, 0, 0] * 25,
        ...                      "sex": ["f", "m"] * 50, "site": ["Bonn"] * 40 + ["Kiel"] * 60})
        >>> told = audit(rows, outcome="hired", prediction="model", group="sex", client="site")
        >>> told, told.counts.shape, round(told.reading.gap.points)
        (<Audit of 100 predictions, 2 clients, groups f, m>, (2, 2, 2, 2), 50)
    """
    import pandas as pd

    optional = {role: name for role, name in (("outcome", outcome), ("id", id)) if name is not None}
    crossed = group if isinstance(group, list) else [group]
    needed = [("client", client), *(("group", name) for name in crossed)]
    check_frame(frame, [*optional.items(), ("prediction", prediction), *needed])
    truth = optional.get("outcome", prediction)
    frame, y, p, labels, notes = known_rows(frame, truth, prediction, favourable, needed)
    group_codes, groups = _groups(frame, group, without_tensors(bins))
    client_codes, clients = codes_of(frame[client], "client")
    for note in notes:
        warnings.warn(note, stacklevel=2)

    count = partial(counted, ids=ids_of(frame, id), shape=(len(clients), len(groups), 2, 2))
    roles = optional | {"prediction": prediction, "client": client, "group": ", ".join(map(str, crossed))}
    called = {role: str(name) for role, name in roles.items()}
    attributes = frame.loc[:, [name not in (prediction, truth, id) for name in frame.columns]].copy()
    attributes[client] = pd.Categorical.from_codes(client_codes, _names(clients))   # numbers too are names here
    labelled, good = y >= 0, labels.favourable
    found = Audit(**count(np.array([client_codes, group_codes, y, p])), groups=groups, labels=labels.names,
                  favourable=good, clients=_names(clients), columns=called, source=source, notes=tuple(notes),
                  attributes=attributes[labelled], errors=(p != (good if outcome is None else y))[labelled])
    if labelled.all():
        return found.under(criterion)
    counterpart = found if len(np.unique(group_codes[labelled])) > 1 else None
    found = replace(found, **count(np.array([client_codes, group_codes, p, p])), counterpart=counterpart,
                    columns={role: name for role, name in called.items() if role != "outcome"})
    if counterpart is None:
        found = replace(found, attributes=attributes, errors=p != good)
    return found.under(criterion)


def _groups(frame: pd.DataFrame, group, bins) -> tuple[np.ndarray, tuple[str, ...]]:
    """A number a row and the names of the groups that somebody is in, in order; several columns are crossed."""
    import pandas as pd

    several = isinstance(group, list)
    chosen = group if several else [group]
    if not chosen:
        raise BadInput("group = [] names no column; pass one, or several for intersectional groups")
    if len(set(map(repr, chosen))) < len(chosen):
        raise BadInput(f"group = {group!r} names a column twice; name each once")
    each = [frame[name] for name in chosen]
    read = [codes_of(c, "group") if b is None else _ranges(c, n, b)
            for c, n, b in zip(each, chosen, _bins(bins, chosen, each), strict=True)]
    codes, names = read[0][0], _names(read[0][1])
    if several:
        crossed = combinations(pd.Categorical.from_codes(own, _names(found), ordered=True) for own, found in read).cat
        codes, names = crossed.codes.to_numpy(np.int64), tuple(crossed.categories)
    if not 2 <= len(names) <= MOST_GROUPS:
        raise BadInput(_wrong_groups(group, [found for _, found in read], len(names), several))
    return codes, names


def _bins(bins, chosen: list, each: list) -> list:
    """The bins of each column of groups, None where it is left as it is."""
    if isinstance(bins, dict):
        strange = [name for name in bins if name not in chosen]
        if strange:
            raise BadInput(f"bins names {strange[0]!r}, which is not among the group columns {chosen!r}")
        return [bins.get(name) for name in chosen]
    if bins is None or len(chosen) == 1:
        return [bins] * len(chosen)
    numeric = [_numbers(c) is not None for c in each]
    if sum(numeric) != 1:
        raise BadInput(f"bins = {bins!r} does not say which column of {chosen!r} to bin; write "
                       f"{{{chosen[0]!r}: {bins!r}}}")
    return [bins if number else None for number in numeric]


def _numbers(column: pd.Series) -> np.ndarray | None:
    """The column as floats; None where it holds anything but numbers (yes and no are none)."""
    try:
        others = column.astype(object).map(type).isin([bool, np.bool_, str]).any() or column.dtype.kind in "mM"
        return None if others else column.to_numpy(dtype=float)
    except (TypeError, ValueError):
        return None


def _ranges(column: pd.Series, name, bins) -> tuple[np.ndarray, list[str]]:
    """A number a row and the names of the ranges: each from its lower limit to below the next, the last with both."""
    x = _numbers(column)
    if x is None or not np.isfinite(x).all():
        raise BadInput(f"bins requires a numeric column, but group = {name!r} is not numeric; omit bins, or correct "
                       "the column")
    if isinstance(bins, (int, np.integer)) and not isinstance(bins, bool):
        if not 2 <= bins <= MOST_BINS:
            raise BadInput(f"bins = {bins!r}: from 2 to {MOST_BINS} bins can be compared")
        held = np.unique(x)
        limits = np.unique([*np.quantile(x, np.linspace(0, 1, bins + 1), method="higher"), held[-1]])
        if len(limits) < 3 <= len(held) + 1:   # nearly all alike: those, and the others
            limits = held[[0, 1, -1]]
    else:
        try:
            limits = np.asarray(bins, dtype=float)
            fine = limits.ndim == 1 and len(limits) > 2 and np.isfinite(limits).all() and (np.diff(limits) > 0).all()
        except (TypeError, ValueError):
            fine = False
        if not fine:
            raise BadInput(f"bins = {bins!r}: expected the number of bins, or at least three increasing edges, e.g. "
                           "[18, 25, 40, 65]")
    out = int(((x < limits[0]) | (x > limits[-1])).sum())
    if out:
        raise BadInput(f"group = {name!r} has {out:,} values outside the bin edges {limits[0]:g} to {limits[-1]:g}; it "
                       f"ranges from {x.min():g} to {x.max():g}; widen bins, or leave these rows out")
    codes = np.clip(np.searchsorted(limits, x, "right") - 1, 0, len(limits) - 2)
    whole = (x == x.round()).all() and (limits == limits.round()).all()
    last = len(limits) - 2   # of whole numbers the range ends one before the next begins: nobody is in two

    digits = next(n for n in range(6, 18) if len({f"{v:.{n}g}" for v in limits}) == len(set(limits)))

    def named(i):
        ends = limits[i], limits[i + 1] - (whole and i < last)
        low, high = (f"{v:.0f}" if whole else f"{v:.{digits}g}" for v in ends)
        return low if low == high else f"{low} to {'' if whole or i == last else 'below '}{high}"

    some, codes = np.unique(codes, return_inverse=True)
    return codes, [named(i) for i in some]


def _names(values: list) -> tuple[str, ...]:
    """Values as texts; where two would read alike, the way Python writes them."""
    texts = [clean(str(v)) for v in values]
    return tuple(texts if len(set(texts)) == len(texts) else map(repr, values))


def _wrong_groups(name, found: list, n: int, several: bool) -> str:
    if n == 1:
        value = ", ".join(str(f[0]) for f in found) if several else repr(found[0][0])
        return f"group = {name!r} has only the value {value}; with a single group there is nothing to compare"
    what = "combinations" if several else "values"
    way = "name fewer columns, or merge some values" if several else "merge some"
    other = advice("bins", "bin a numeric column, e.g. bins=4 or bins=[18, 25, 40, 65]")
    return f"group = {name!r} has {n:,} different {what}; from 2 to {MOST_GROUPS} can be compared; {way}, or {other}"
