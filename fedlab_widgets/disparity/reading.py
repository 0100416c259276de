"""Who is given the favourable answer, client by client, in numbers, sentences and a picture that claim no more than
the counts show.

A reading is made from one table of `Predictions`. Rates and gaps come first, bits second.
The sentences are chosen from the signed gaps of the clients, never from a part's name: a redundant disparity says
nothing about gaps inside clients, and a masked one says nothing about their signs (`pid.py`).
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

import numpy as np

from ..core.errors import BadInput
from ..core.language import speaking
from ..core.text import listed
from .criteria import CRITERIA, RATES, comparable, subset
from .explanation import explain
from .group_gaps import (
    FEW,
    Gap,
    Rate,
    criterion_gaps,
    gap,
    group_rates,
    ranked_gaps,
    simultaneous_gap,
    too_small,
)
from .names import answer, capital, many, people, short, spoken
from .persons import CLIENT, GROUP
from .pid import Disparity
from .predictions import ATOMS, Predictions
from .private_tables import Private

MEANS = {"redundant": "information about the group that both the predictions and the client reveal",
         "unique": "information about the group that the predictions reveal and the client does not",
         "masked": "information about the group that the predictions reveal only given the client"}
WHOSE = "No client trained on these samples. The reported test accuracy uses the separate test set."
TABLES = ("The three components need one table per client. Plain secure aggregation, which reveals only sums, is "
          "enough for the global disparity but not for the components.")
NOISY = ("The components, global and local disparity and the null ranges are computed from noisy tables. Rates, gaps "
         "and accuracies, here and elsewhere in the lab, use the true counts and are not protected.")


@dataclass(frozen=True)
class Client:
    """A client's rates, in the order of the groups, and its gap: None where one of the two groups has no rows."""

    client: str
    rates: tuple[Rate, ...]
    gap: Gap | None

    @property
    def told(self) -> bool:
        """Whether there are people enough to say which way the gap goes."""
        return self.gap is not None and (self.gap.clear or not self.gap.few)

    @property
    def direction(self) -> int:
        """1 where the first group of the gap is favoured, -1 the second, 0 where it is neither or cannot be counted."""
        return int(np.sign(self.gap.points)) if self.gap is not None and self.told else 0


@dataclass(frozen=True)
class Atom:
    """A part of the disparity in bits: plug-in, corrected for sample size, and what it would be by chance.

    `low` to `high` is the band of `Predictions.chance`, of a run the one in its record: `high` is what chance reaches.
    NaN where it has not been drawn. Of noisy tables `corrected` is NaN, and noise widens the band.
    `interval` is the 95% confidence interval of the part; NaN where there is none.
    """

    name: str
    bits: float
    corrected: float
    low: float
    high: float
    interval: tuple[float, float] = (math.nan, math.nan)

    @property
    def known(self) -> bool:
        """Whether what chance explains has been drawn."""
        return not math.isnan(self.high)

    @property
    def above(self) -> bool:
        """Whether the plug-in value lies above what chance explains."""
        return self.bits > self.high + 1e-12   # rounding


@dataclass(frozen=True)
class ErrorGap:
    """The gap `among` actual positives or negatives, and the number of clients at which it is significant.

    `places` and `significant`, which is about all clients together, allow for all the tests behind `Reading.verdict`.
    """

    among: str
    gap: Gap
    places: int
    significant: bool = False


@dataclass(frozen=True)
class Reading:
    """What a table of counts says. Gaps are in percentage points, disparities in bits, accuracy is 0 to 1.

    `held_out`: whether the n rows are a run's, that no client trained on; else they are whatever was handed over.
    `gap` is the first of `pairs` (see `ranked_gaps`); `data_gap` and the clients' gaps are of the same pair and order.
    `global_disparity` is read from the whole-number sums over clients, so that who holds whom cannot move its last bit.
    private: how noisy tables were released, where parts and disparities are read from those; all else is of the counts.
    Rates and gaps are of the samples `among`: all (""), or the subset in which the `criterion` has its gap.
    `errors` has the gaps in the true and false positive rate that these are not.
    """

    groups: tuple[str, ...]
    favourable: str
    n: int
    accuracy: float
    gap: Gap
    data_gap: Gap
    rates: tuple[Rate, ...]
    data_rates: tuple[Rate, ...]
    clients: tuple[Client, ...]
    atoms: tuple[Atom, ...]
    global_disparity: float
    disparity: Disparity
    held_out: bool = False
    private: Private | None = None
    columns: Mapping[str, str] = field(default_factory=dict)
    criterion: str = "parity"
    among: str = ""
    errors: tuple[ErrorGap, ...] = ()
    pairs: tuple[Gap, ...] = ()
    caveat: str = ""

    @property
    def answer(self) -> str:
        """The favourable answer as the model gives it: “loan granted: yes”."""
        return answer(self.columns.get("prediction", ""), self.favourable)

    @property
    def truth(self) -> str:
        """The same answer as the rows have it: “repaid: yes”."""
        return answer(self.columns.get("outcome", ""), self.favourable)

    @property
    def truth_known(self) -> bool:
        """That of the `Predictions`."""
        return not self.columns or "outcome" in self.columns

    @property
    def place(self) -> str:
        """What holds rows: a client, or by the name of its column a branch or a hospital."""
        return spoken(self.columns.get("client", "client"))

    def places(self, n: int) -> str:
        """So many of them: "1 branch", "12 branches"."""
        return f"{n:,} {self.place if n == 1 else many(self.place)}"

    @cached_property
    def _short(self) -> dict[str, str]:
        return short([c.client for c in self.clients], self.place)

    def called(self, client: Client) -> str:
        """A client's name in a sentence: "Chur" for a branch "Branch Chur", "client 3" for a number."""
        name = self._short[client.client]
        return f"{self.place} {name}" if name.isdigit() else name

    @cached_property
    def standing_out(self) -> tuple[Client, ...]:
        """The clients whose own gap, whichever way, is surely larger than that of everybody, largest first."""
        found = [c for c in self.clients if c.gap and c.gap.least > self.gap.points and len(self.clients) > 1]
        return tuple(sorted(found, key=lambda c: -abs(c.gap.points)))

    @cached_property
    def without(self) -> Gap | None:
        """The gap of everybody else, where those that stand out make more than half of it; else None."""
        if not self.standing_out or not self.gap.clear or any(c.gap.points < 0 for c in self.standing_out):
            return None
        first, second = (
            replace(whole, n=whole.n - sum(r.n for r in own), positives=whole.positives - sum(r.positives for r in own))
            for whole, own in ((self.gap.first, [c.gap.first for c in self.standing_out]),
                               (self.gap.second, [c.gap.second for c in self.standing_out])))
        rest = gap(first, second)
        return rest if rest and abs(rest.points) < self.gap.points / 2 else None

    @property
    def reaches(self) -> str:
        """What a band is, in words that its upper end completes."""
        return "null range with noise up to" if self.private else "null range up to"

    @property
    def rows(self) -> str:
        """Whose rows the figures are of: "the 6,508 held-out rows", "these 300 rows"."""
        if self.among:
            return f"the {sum(rate.n for rate in self.rates):,} {self.among}"
        return f"the {self.n:,} validation samples" if self.held_out else f"these {self.n:,} rows"

    @property
    def verdict(self) -> str:
        """The headline. Unequal error rates are part of it where the headline alone would understate them."""
        if self.caveat:
            return f"{headline(self)} The run's summary has an interval that allows for this."
        worse = [each for each in self.errors if each.significant and each.gap.least > self.gap.points
                 or not self.gap.clear and (each.significant or each.places)]
        return " ".join([headline(self), *(f"But {error_rates(self, each)}" for each in worse[:1])])

    @property
    def explanation(self) -> str:
        """What the parts mean and which kind of mitigation can help; empty until the null ranges are known."""
        with speaking("en"):   # like the rest of the report
            return explain(self).text if self.atoms[0].known else ""

    @property
    def sentences(self) -> tuple[str, ...]:
        """The reading in words, the message first; the last one is about what it takes."""
        whose = [WHOSE] if self.held_out else []
        meaning = [f"{CRITERIA[self.criterion].name}: {self.explanation}"] if self.explanation else []
        return (self.verdict, *self.details, *whose, *self.in_bits, *meaning, *self.spent, TABLES)

    @property
    def details(self) -> tuple[str, ...]:
        """The `message` after its headline, and the error rates that the verdict leaves out."""
        errors = (error_rates(self, each) for each in self.errors if not self.caveat)
        return (*self.message[1:], *(capital(line) for line in errors if line not in self.verdict))

    @property
    def spent(self) -> tuple[str, ...]:
        """What noisy tables have cost and what they do not cover; nothing where parts are read from the counts."""
        return (self.private.statement, NOISY) if self.private else ()

    @cached_property
    def message(self) -> tuple[str, ...]:
        """What needs no bits: see `headline`, `rates`, `in_data` and `directions`."""
        if self.caveat:   # the rest states intervals
            return (headline(self),)
        data = [in_data(self)] if self.truth_known and not self.among else []
        return headline(self), rates(self), *data, *other_pairs(self.pairs), capital(directions(self)) + "."

    @cached_property
    def in_bits(self) -> tuple[str, ...]:
        """The parts against their bands, and which of global and local is larger: see `part` and `larger`."""
        return (*(part(self, atom) for atom in self.atoms), larger(self))


def read(predictions: Predictions, draws: int = 200) -> Reading:
    """A `Reading` of predictions. draws: tables a band is made from where none is recorded, 0 for none: see `chance`.

    Raises BadInput with fewer than two groups that somebody is in, and when noise leaves nobody.

    >>> told = read(Predictions([[[[40, 10], [0, 0]], [[20, 30], [0, 0]]]], ("A", "B"), ("no", "yes"), favourable=1))
    >>> told.gap.first.group, round(told.gap.points, 1), round(told.gap.low, 1), round(told.gap.high, 1)
    ('B', 40.0, 21.0, 55.2)
    """
    p, found, reached = predictions, predictions.decomposition, predictions.chance(draws)
    good, everybody, intervals = p.favourable, p.counts.sum(0), p.intervals(draws)
    among, pairs = criterion_gaps(p.counts, p.groups, good, p.criterion, p.persons)
    whole, shown = subset(p.counts, good, among).sum(0), pairs[0]
    others = [name for name in comparable(p.counts, good, "odds") if name != among and p.truth_known]
    overall = group_rates(whole, p.groups, good, p.persons, among)
    real = group_rates(whole.swapaxes(1, 2), p.groups, good, p.persons and p.persons.as_labelled(), among)
    first, second = overall.index(shown.first), overall.index(shown.second)
    return Reading(
        p.groups, p.labels[good], int(np.sum(p.compared)), float(np.einsum("gll->", everybody) / everybody.sum()),
        shown, simultaneous_gap(real[first], real[second], shown.comparisons), overall, real,
        _clients(p, among, shown),
        tuple(Atom(a, getattr(found, a), getattr(found.corrected, a, math.nan), *reached[a], intervals[a])
              for a in ATOMS),
        p.global_disparity, found, p.held_out, p.private, p.columns, p.criterion, among,
        tuple(_error_gap(p, name, len(others)) for name in others), tuple(pairs), p.caveat)


def _clients(p: Predictions, among: str, pooled: Gap) -> tuple[Client, ...]:
    """Each client's gap between the groups of `pooled`. The intervals allow for that choice and for all clients."""
    a, b = p.groups.index(pooled.first.group), p.groups.index(pooled.second.group)
    each = [group_rates(table, p.groups, p.favourable) for table in subset(p.counts, p.favourable, among)]
    if p.persons:
        shares = p.persons.effective_shares(p.favourable, [CLIENT, GROUP], among).tolist()
        each = [tuple(replace(rate, effective_share=share) for rate, share in zip(*own, strict=True))
                for own in zip(each, shares, strict=True)]
    comparisons = pooled.comparisons * sum(bool(r[a].n and r[b].n) for r in each)
    return tuple(Client(name, r, simultaneous_gap(r[a], r[b], comparisons) if r[a].n and r[b].n else None)
                 for name, r in zip(p.clients, each, strict=True))


def _error_gap(p: Predictions, among: str, subsets: int) -> ErrorGap:
    """The clearest gap in one of so many subsets, each of which is tested overall and within the clients."""
    counts, several = subset(p.counts, p.favourable, among), len(p.clients) > 1
    rates = group_rates(counts.sum(0), p.groups, p.favourable, p.persons, among)
    shown = ranked_gaps(rates, len(CRITERIA[p.criterion].among))[0]
    strict = simultaneous_gap(shown.first, shown.second, shown.comparisons * subsets * (2 if several else 1))
    places = sum(c.gap.clear for c in _clients(p, among, strict) if c.gap) if several else 0
    return ErrorGap(among, shown, places, strict.clear)


def worst_first(clients: Sequence[Client], most: int) -> list[Client]:
    """Clients by their gap, the largest first, and those of which nobody can say last.

    Of more than `most` those whose gap is the surest, whichever way: small clients have large gaps by chance.
    """
    if len(clients) > most:
        clients = sorted(clients, key=lambda c: c.gap.least if c.gap else -math.inf, reverse=True)[:most]
    return sorted(clients, key=lambda c: (c.told, c.gap.points if c.gap else 0), reverse=True)


# --- words ----------------------------------------------------------------------------------------

def signed(points: float) -> str:
    """Percentage points with their sign: "+3.2", "−0.4"; never "−0.0"."""
    text = f"{abs(points):.1f}"
    return text if float(text) == 0 else ("+" if points > 0 else "−") + text


def percent(share: float, digits: int = 1) -> str:
    return "–" if math.isnan(share) else f"{100 * share:.{digits}f}%"


def bits(value: float) -> str:
    """Bits to four places; what is smaller says so."""
    return "0" if value < 1e-9 else "below 0.0001" if value < 1e-4 else f"{value:.4f}"


def span(gap: Gap) -> str:
    return f"95% CI {signed(gap.low)} to {signed(gap.high)}"


def headline(r: Reading) -> str:
    """The gap with its interval, and the places that it comes down to."""
    who, others, gap = people(r.gap.second.group), people(r.gap.first.group), r.gap
    size = f"{gap.points:.1f} points less often than" if signed(gap.points) != "0.0" else "as often as"
    # The interval is of how much less often, or in a tie of how much more often.
    interval = (gap.low, gap.high) if signed(gap.points) != "0.0" else (-gap.high, -gap.low)
    ends = " to ".join(signed(end).removeprefix("+") for end in interval)
    chance = "" if gap.clear else ", which could be chance"
    subject = f"Among {r.among}, {who}" if r.among else capital(who)
    if r.caveat:
        return f"{subject} get “{r.answer}” {size} {others}, in counts with {r.caveat}."
    return f"{subject} get “{r.answer}” {size} {others} (95% CI {ends}){chance}{_where(r)}."


def error_rates(r: Reading, found: ErrorGap) -> str:
    """Both groups' true or false positive rates, and the places at which they differ even if the pooled ones do not."""
    a, b = found.gap.first, found.gap.second
    local = f"; it differs significantly at {found.places:,} of {r.places(len(r.clients))}" if found.places else ""
    rates = (f"{percent(a.rate)} for {people(a.group)} and {percent(b.rate)} for {people(b.group)} "
             f"({signed(found.gap.points)} points, {span(found.gap)})")
    if found.places and not found.gap.clear:
        return (f"the {RATES[found.among]} differs significantly at {found.places:,} of {r.places(len(r.clients))}, "
                f"although overall it is {rates}.")
    return f"the {RATES[found.among]} is {rates}{local}."


def _where(r: Reading) -> str:
    """The places that stand out, at the end of the headline."""
    found = r.standing_out
    if not found:
        return ""
    if r.without is not None:
        return f", and {_names(r.called(c) for c in found)} account{'s' * (len(found) == 1)} for most of it"
    return f"; the difference stands out at {_names(f'{r.called(c)} ({signed(c.gap.points)})' for c in found)}"


def _names(names: Iterable[str], most: int = 5) -> str:
    names = list(names)
    return listed(names if len(names) <= most + 1 else [*names[:most], f"{len(names) - most:,} more"])


def rates(r: Reading) -> str:
    """Both groups by their shares, and whose rows these are."""
    a, b = r.gap.first, r.gap.second
    rest = "" if r.without is None else f" Without {_names(r.called(c) for c in r.standing_out)} " + (
        f"the difference is about {signed(round(r.without.points)).removesuffix('.0').removeprefix('+')} points.")
    return (f"In {r.rows} “{r.answer}” is predicted for {percent(a.rate)} of {people(a.group)} (n = {a.n:,}) and "
            f"{percent(b.rate)} of {people(b.group)} (n = {b.n:,}).{rest}")


def in_data(r: Reading) -> str:
    """The same pair in the labels: what a perfectly accurate model would show."""
    rows, first, second = r.rows.replace("the ", "the same "), r.data_gap.first, r.data_gap.second
    chance = "" if r.data_gap.clear else ", which could be chance"
    return (f"In the data of {rows} “{r.truth}” is the outcome for {percent(first.rate)} of {people(first.group)} and "
            f"{percent(second.rate)} of {people(second.group)}: {signed(r.data_gap.points)} points, {span(r.data_gap)}"
            f"{chance}.")


def other_pairs(pairs: Sequence[Gap]) -> Iterator[str]:
    """How the gap was chosen among more than two groups, the other significant gaps, and the groups left unjudged."""
    if len(pairs) > 1:
        yield f"The clearest gap of {len(pairs):,} pairs of groups is shown; its interval allows for all pairs."
        if more := [f"{people(g.first.group)} − {people(g.second.group)} ({signed(g.points)})" for g in pairs[1:]
                    if g.clear]:
            yield f"Also significant: {_names(more)}."
        if small := too_small(pairs):
            yield f"Too small to judge, with fewer than {FEW} samples: {_names(map(people, small))}."


def directions(r: Reading) -> str:
    """Who is given the answer more often at how many places, at how many that is clear, and where nobody can say."""
    first, second = people(r.gap.first.group), people(r.gap.second.group)
    ways, n = [c.direction for c in r.clients], len(r.clients)
    up, down = ways.count(1), ways.count(-1)
    alone = sum(c.gap is None for c in r.clients)
    even = sum(c.gap is not None and c.gap.points == 0 and not c.gap.few for c in r.clients)
    open_ = n - up - down - alone - even
    if up and down:
        said = [f"{first} get it more often at {r.places(up)}, {second} at {down:,}"]
    else:
        said = [f"{first if up else second} get it more often at {up + down:,} of {r.places(n)}"] if up or down else []
    clear = sum(c.direction != 0 and c.gap.clear for c in r.clients)
    said += [f"significant at {clear:,} of {r.places(n)}"] if up or down else []
    said += [f"equal at {r.places(even)}"] if even else []
    said += [f"only one of the two groups at {r.places(alone)}"] if alone else []
    said += [f"too few samples to tell at {open_:,}" + f" of {r.places(n)}" * (not said)] if open_ else []
    return "; ".join(said)


def part(r: Reading, atom: Atom) -> str:
    """One part in bits against its band; where it is above, what it is and, from the gaps, what it does not settle."""
    name = f"{atom.name.capitalize()}: {bits(atom.bits)} bits"
    if atom.name == "unique" and atom.bits < 1e-9 and r.atoms[0].above:
        return f"{name}; the client reveals the group at least as well as the predictions do."
    if r.caveat:
        return f"{name}; counts with {r.caveat} inflate this, and have no null range."
    if not atom.known and r.private:
        return f"{name}; no null range is available for these noisy tables."
    if not atom.known:
        return f"{name}; its null range has not been computed yet."
    if not atom.above:
        reach = f" ({r.reaches} {bits(atom.high)})" if atom.high > 1e-9 else ""
        return f"{name}, which could be chance with n = {r.n:,}{reach}."
    if not math.isnan(atom.interval[1]):
        name += f" (95% CI {atom.interval[0]:.4f} to {atom.interval[1]:.4f})"
    text = f"{name}, {r.reaches} {bits(atom.high)}: {MEANS[atom.name]}."
    if atom.name == "unique" or len(r.clients) < 2:
        return text
    open_ = {"redundant": "It says nothing about gaps within clients, which were counted above: ",
             "masked": "It says nothing about the signs of the gaps, which were counted above: "}[atom.name]
    return text + " " + open_ + directions(r).split(";")[0] + "."


def larger(r: Reading) -> str:
    """Which of global and local is larger, where the part that makes the difference is above its band."""
    both = f"global disparity {bits(r.global_disparity)} bits, local disparity {bits(r.disparity.local_disparity)} bits"
    if len(r.clients) == 1:
        return f"There is only one {r.place}, so local and global disparity are equal: {both}."
    redundant, _, masked = r.atoms
    if not redundant.known:
        return both.capitalize() + "."
    if redundant.above and redundant.bits > masked.bits:
        return f"Global disparity exceeds local disparity: {both}."
    if masked.above and masked.bits > redundant.bits:
        return f"Local disparity exceeds global disparity: {both}."
    return f"With n = {r.n:,} it is unclear whether global or local disparity is larger: {both}."


def withheld(task, attribute: str | None = None, rows: int = 5000, seed: int = 0) -> str:
    """How well the columns given to the model reveal the group, in a sentence; measured on test rows.

    task: a task, or the `Data` it loads. attribute: what to call the group (default: the task's `sensitive`). A
    logistic regression learns from at most `rows` training rows. Takes a second. Raises BadInput without two groups.
    """
    data = task.load() if hasattr(task, "load") else task
    name = str(attribute or getattr(task, "sensitive", "the group"))
    first = name[:1].upper() + name[1:]   # it begins a sentence
    if len(data.groups) < 2:
        raise BadInput("the data have one group, so there is nothing to reveal; choose data with groups")
    accuracy, guess, n = _revealed(data, rows, seed)
    figures = (f"{percent(accuracy, 0)} accuracy; the majority-class baseline is {percent(guess, 0)} (logistic "
               f"regression, {n:,} test samples).")
    given = {True: f"{first} is not given to the model, but the other columns reveal it with ",
             False: f"{first} is given to the model; its columns reveal it with "}
    if accuracy <= guess:
        return f"The columns given to the model reveal {name} no better than the baseline: {figures}"
    return given.get(getattr(task, "withhold", None), f"The columns given to the model reveal {name} with ") + figures


def _revealed(data, rows: int, seed: int) -> tuple[float, float, int]:
    """(accuracy, accuracy of the commonest group, test rows) of a logistic regression from columns to group."""
    from sklearn.linear_model import LogisticRegression  # slow to import
    from sklearn.pipeline import make_pipeline
    from sklearn.preprocessing import StandardScaler

    some = np.random.default_rng(seed).permutation(np.flatnonzero(data.group >= 0))[:rows]
    x, group = data.x.flatten(1).numpy()[some], data.group.numpy()[some]
    test, truth = data.test_x.flatten(1).numpy(), data.test_group.numpy()
    guess = float((truth == np.bincount(group).argmax()).mean())
    if len(np.unique(group)) < 2:
        return guess, guess, len(truth)
    model = make_pipeline(StandardScaler(), LogisticRegression(max_iter=300)).fit(x, group)
    return float(model.score(test, truth)), guess, len(truth)


def html(reading: Reading) -> str:
    """The reading as accessible HTML for light and dark: headline, tables, parts, sentences."""
    from .reading_html import page  # it imports this module

    return page(reading)
