"""Disparity as people: each group's rate, overall and at each client, above one bar of bits."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

import numpy as np

from ..core.language import numerals, translate
from ..drawing.chart import Axis, Boxes, Chart, Label, Line, Mark, Points, Segments
from ..drawing.short_names import shortened
from ..drawing.svg import MOST_TIPS, svg
from ..drawing.text_width import text_width
from ..drawing.theme import GROUPS, LINES
from .criteria import CRITERIA, NEGATIVES, subset
from .group_gaps import FEW
from .predictions import ATOMS, Predictions

WIDTH = 630
FONT, ROW, LEFT = 11, 13, 36  # pixels of text, of a line of it, and of the ticks at the left
TALL, BELOW = 168, 56  # pixels of the headings and rates, and of the client IDs and the bar beneath them
MOST_STEMS, MOST_IDS = 100, 16
PALE = 0.22
LEAST_PEOPLE = 5  # of a pale dot; the rates of fewer are mostly 0% or 100%
LEAST_BITS = 5e-4  # of a labelled component


class Rates(NamedTuple):
    """Some samples of each group, and the fraction of them with the favourable prediction. Shapes are [..., group]."""

    people: np.ndarray
    rate: np.ndarray

    @classmethod
    def of(cls, counts: np.ndarray, favourable: int, among: str) -> Rates:
        """From counts [place, group, label, prediction], within one subset of a criterion."""
        predicted = subset(counts, favourable, among).sum(2)
        people = predicted.sum(2)
        return cls(people, predicted[..., favourable] / np.where(people, people, np.nan))


@dataclass(frozen=True)
class Panel:
    """One model's part of the drawing. Nothing is solved for it, so it is cheap to draw.

    Args:
        predictions: The counts, under the criterion to show.
        bits: By component, its bits and, as "unique_hi" and so on, the upper end of its null range. Without bits there
            is no bar, and without a null range only its outline.
        title: The name of the run or partition.
        overall: The counts [group, label, prediction] of the whole groups, if they are not the clients' sum.
        acts_at_end: Whether the run's mitigation acts only after its last round.
        shows_clients: Whether clients have dots.
        shows_sizes: Whether a dot may reveal its number of people.
    """

    predictions: Predictions
    bits: Mapping[str, float] = field(default_factory=dict)
    title: str = ""
    overall: np.ndarray | None = None
    acts_at_end: bool = False
    shows_clients: bool = True
    shows_sizes: bool = True

    @property
    def clients(self) -> Sequence[str]:
        return self.predictions.clients or ()

    @property
    def least_people(self) -> int:
        """The fewest people in a dot. A small dot is pale, which would reveal its size."""
        return LEAST_PEOPLE if self.shows_sizes else FEW

    @cached_property
    def pooled(self) -> int:
        """The number of neighbouring clients in one dot. Many small clients would otherwise have none."""
        counts = self.predictions.counts
        return 1 if len(counts) <= LINES else math.ceil(2 * FEW * len(counts) / counts.sum())

    @cached_property
    def lines(self) -> dict[str, Rates]:
        """The whole groups, by subset of the criterion."""
        counts = self.predictions.counts.sum(0) if self.overall is None else self.overall
        return {among: Rates(each.people[0], each.rate[0]) for among, each in self._rates(counts[None]).items()}

    @cached_property
    def dots(self) -> dict[str, Rates]:
        """The groups at each place, by subset. The rate is NaN where there is no dot."""
        found = {}
        for among, each in self._places.items():
            rate = np.where((self.persons(among) >= self.least_people) & self.shows_clients, each.rate, np.nan)
            # All digits of a rate would give its denominator.
            found[among] = Rates(each.people, rate if self.shows_sizes else rate.round(2))
        return found

    @cached_property
    def _places(self) -> dict[str, Rates]:
        counts = self.predictions.counts
        return self._rates(np.add.reduceat(counts, range(0, len(counts), self.pooled)))

    def persons(self, among: str) -> np.ndarray:
        """How many persons [place, group] the samples of a dot belong to."""
        if (persons := self.predictions.persons) is None:
            return self._places[among].people
        return persons.among(self.predictions.favourable, [among]).sizes(self.pooled)

    def place_name(self, place: int) -> str:
        """The client of a dot, or the first and the last of those that it pools."""
        names = self.clients[place * self.pooled : (place + 1) * self.pooled]
        return names[0] if len(names) == 1 else f"{names[0]}–{names[-1]}"

    @property
    def has_dots(self) -> bool:
        return any(np.isfinite(each.rate).any() for each in self.dots.values())

    def _rates(self, counts: np.ndarray) -> dict[str, Rates]:
        found = self.predictions
        return {among: Rates.of(counts, found.favourable, among) for among in CRITERIA[found.criterion].among}


class Extent(NamedTuple):
    """The top of the rate axis, and the bits that fill the bar."""

    rate: float = 0.0
    bits: float = 0.0

    def fitting(self, panels: Sequence[Panel]) -> Extent:
        """This extent, or as much more as the panels need. Tiny values do not fill the drawing."""
        rates = [each.rate for panel in panels for each in (*panel.lines.values(), *panel.dots.values())]
        highest = max(float(np.nan_to_num(rate).max()) for rate in rates)
        bits = max(np.nansum([panel.bits.get(atom, 0.0) for atom in ATOMS]) for panel in panels)
        return Extent(max(self.rate, math.ceil(10 * highest - 1e-9) / 10, 0.1), max(self.bits, float(bits), 0.01))


class _Area(NamedTuple):
    """Where a panel is: from x = `left` to `left + 1`. It is `wide` pixels, and `labels` more for the groups' names."""

    left: float
    wide: float
    labels: float
    tall: float
    extent: Extent

    def y(self, pixels: float) -> float:
        return pixels * self.extent.rate / self.tall


def rates_html(panels: Sequence[Panel], least: Extent = Extent(), width: int = WIDTH) -> str:
    """`rates_chart` as HTML that follows the page's theme. Its alternative text has the groups' rates."""
    rates = [f"{panel.title} {text}".strip() for panel in panels for _, _, text in _group_labels(panel)]
    return svg(rates_chart(panels, least, width), f"{_question(panels[0].predictions)} {', '.join(rates)}", width)


def rates_chart(panels: Sequence[Panel], least: Extent = Extent(), width: int = WIDTH) -> Chart:
    """The panels side by side, on the same scales. They must have the same groups and criterion.

    Args:
        panels: One panel, or the reference and then the run.
        least: The smallest scales, so that they hold still from one drawing to the next.
        width: The width in pixels that the text is laid out for.
    """
    extent, names = least.fitting(panels), [text for panel in panels for _, _, text in _group_labels(panel)]
    labels = 14 + max(text_width(text, 1.3 * FONT) for text in names)  # bold, and perhaps in a wide font
    above = 22 + (ROW + 2) * max(len(_headings(panel)) for panel in panels)
    tall = max(TALL - above, ROW * len(names) / len(panels))
    first = _Area(0, max((width - LEFT) / len(panels) - labels, 40), labels, tall, extent)
    step = 1 + labels / first.wide
    # The space widens the margin, since a percent sign is wider than a digit.
    ticks = [(at, f" {numerals(text)}") for at, text in Axis((0, extent.rate), percent=True).marks(5)]
    top = extent.rate + first.y(above)
    marks: list[Mark] = [Label((0, top), _question(panels[0].predictions), "start", (0, -3), bold=True)]
    for i, panel in enumerate(panels):
        area = first._replace(left=i * step)
        grid = [((area.left, at), (area.left + 1, at)) for at, _ in ticks]
        marks += [Segments(grid, colour="soft", opacity=0.18), *_titles(panel, area, top), *_client_ids(panel, area)]
        marks += [*_groups(panel, area), *_clients(panel, area), *_bar(panel, area)]
    marks += [Line([], [], 10, name=translate(atom), value=text, colour=atom) for atom, text in _definitions().items()]
    across = Axis((0, (len(panels) - 1) * step + 1), ticks=())
    up = Axis((first.y(-BELOW), top), ticks=ticks)
    return Chart(across, up, marks, height=above + tall + BELOW, note=_note(panels[-1]), right=round(labels))


def _question(found: Predictions) -> str:
    label = shortened(found.labels, 24)[found.favourable]
    if found.criterion == "parity":
        return translate("Who is predicted “{label}”?", label=label)
    if found.criterion == "opportunity":
        return translate("Which actual positives are predicted “{label}”?", label=label)
    return translate("Which actual positives (solid) and negatives (dashed) are predicted “{label}”?", label=label)


def _definitions() -> dict[str, str]:
    return {
        "redundant": translate("an overall gap that the clients’ mix of groups could explain"),
        "unique": translate("a gap overall and within clients that no such mix explains"),
        "masked": translate("the rest of the gaps within clients, such as opposite ones"),
    }


def _note(panel: Panel) -> str:
    if not panel.shows_clients:
        return translate("The counts have privacy noise, so only whole groups are drawn.")
    few = panel.least_people
    dot = translate("Dot: {few} or more of its people at one client.", few=few)
    if panel.pooled > 1:
        dot = translate("Dot: {few} or more of its people at {n} clients.", few=few, n=panel.pooled)
    if not panel.has_dots:
        dot = translate("A dot needs {few} evaluated people of one group at a client.", few=few)
    sentences = [translate("Line: a whole group."), dot, translate("Pale: could be chance.")]
    if panel.predictions.private:
        sentences.append(translate("Only the bits have privacy noise; the rates are not protected."))
    return " ".join(sentences)


def _headings(panel: Panel) -> list[str]:
    remark = translate("Mitigated only at the end") if panel.acts_at_end else ""
    return [text for text in (panel.title, remark) if text]


def _titles(panel: Panel, area: _Area, top: float) -> Iterator[Mark]:
    """The headings, from the second line of the drawing down."""
    letters = int((area.wide + area.labels) / (0.52 * FONT))
    for row, text in enumerate(_headings(panel)):
        shown = text if len(text) <= letters else f"{text[: letters - 1]}…"
        colour = "ink" if text == panel.title else "soft"
        yield Label((area.left, top), shown, "start", (0, -21 - (ROW + 2) * row), colour=colour)


def _client_ids(panel: Panel, area: _Area) -> Iterator[Mark]:
    """As many of the clients' names as fit, at round intervals. More than `MOST_IDS` would collide in print."""
    if not panel.has_dots:  # they would seem to label the bar
        return
    names = shortened(panel.clients, 10)
    room = max(area.wide / MOST_IDS, *(6 + text_width(name, FONT) for name in names))
    intervals = (k * 10**power for power in range(9) for k in (1, 2, 5))
    every = next(k for k in intervals if k * area.wide / len(names) >= room)
    for i in range(0, len(names), every):
        yield Label((area.left + (i + 0.5) / len(names), 0), names[i], shift=(0, -12), colour="soft")
    yield Label((area.left + 1, 0), translate("client"), "start", (14, -12), colour="soft")


def _group_labels(panel: Panel) -> list[tuple[float, int, str]]:
    """The rate, group and text of each line, from the lowest."""
    names = shortened(panel.predictions.groups, 16)
    return sorted(
        (rate, group, f"{names[group]}: {rate:.0%}")
        for each in panel.lines.values()
        for group, rate in enumerate(each.rate.tolist())
        if not math.isnan(rate)
    )


def _groups(panel: Panel, area: _Area) -> Iterator[Mark]:
    """A labelled line for each whole group."""
    for among, each in panel.lines.items():
        for group in np.flatnonzero(each.people).tolist():
            rate, dash = float(each.rate[group]), (5, 3) if among == NEGATIVES else ()
            tip = _tip(panel, panel.predictions.groups[group], rate, each.people[group])
            ends = (area.left, rate), (area.left + 1, rate)
            opacity = 1.0 if each.people[group] >= FEW else 1.5 * PALE
            yield Segments([ends], 2, dash, name=tip, legend=False, colour=_colour(group), opacity=opacity)
    labels = _group_labels(panel)
    wanted = [max(rate, area.y(2)) for rate, _, _ in labels]
    places = _spread(wanted, [area.y(ROW)] * len(labels), area.extent.rate + area.y(ROW))
    for place, (_, group, text) in zip(places, labels, strict=True):
        yield Label((area.left + 1, place), text, "start", (6, 0), bold=True, colour=_colour(group))


def _clients(panel: Panel, area: _Area) -> Iterator[Mark]:
    """A dot for each group at each place, whose area is its people, and a stem that joins the dots of a place."""
    for among, each in panel.dots.items():
        count, is_shown = len(each.rate), np.isfinite(each.rate)
        x = (area.left + (np.arange(count) + 0.5) / count).tolist()
        if count <= MOST_STEMS:
            joined = np.flatnonzero(is_shown.sum(1) > 1)
            stems = [((x[i], np.nanmin(each.rate[i])), (x[i], np.nanmax(each.rate[i]))) for i in joined]
            yield Segments(stems, colour="soft", opacity=0.4)
        shares = each.people / max(each.people.max(), 1) if panel.shows_sizes else np.full(each.people.shape, 0.5)
        largest = np.clip(1.2 * area.wide / count, 3, 12)
        sizes = np.maximum(largest * np.sqrt(shares), min(4, largest)).round().astype(int) * is_shown
        has_tips = is_shown.sum() <= MOST_TIPS
        opacities = np.where(panel.persons(among) >= FEW, 1.0, 2 * PALE)
        styles = {(sizes[i, g], opacities[i, g], g) for i, g in np.argwhere(is_shown).tolist()}
        for size, opacity, group in sorted(styles, reverse=True):
            places = np.flatnonzero((sizes[:, group] == size) & (opacities[:, group] == opacity)).tolist()
            yield Points(
                [x[i] for i in places],
                each.rate[places, group].tolist(),
                size=int(size),
                hollow=among == NEGATIVES,
                tips=[_dot_tip(panel, each, i, group) for i in places] if has_tips else (),
                colour=_colour(group),
                opacity=float(opacity),
            )


def _dot_tip(panel: Panel, dots: Rates, place: int, group: int) -> str:
    who = f"{translate('client {number}', number=panel.place_name(place))}, {panel.predictions.groups[group]}"
    return _tip(panel, who, dots.rate[place, group], dots.people[place, group])


def _colour(group: int) -> str:
    return [*GROUPS][group % len(GROUPS)]


def _tip(panel: Panel, who: str, rate: float, people: int) -> str:
    if not panel.shows_sizes:
        return f"{who}: {rate:.0%}"
    return translate("{who}: {rate:.1%} of {n:,}", who=who, rate=float(rate), n=int(people))


def _bar(panel: Panel, area: _Area) -> Iterator[Mark]:
    """The components end to end. What chance could give is pale, and only the others are labelled."""
    if any(math.isnan(panel.bits.get(atom, math.nan)) for atom in ATOMS):
        return
    left, y, starts, texts = area.left, area.y(-31), [], []
    for atom in ATOMS:
        bits, chance = panel.bits[atom], panel.bits.get(f"{atom}_hi", math.nan)
        right = left + bits / area.extent.bits
        beyond = bits if math.isnan(chance) else max(bits - chance, 0.0)
        middle = left + beyond / area.extent.bits
        boxes = [(left, middle, y, 0.0 if math.isnan(chance) else 1.0), (middle, right, y, PALE)]
        boxes = [box for box in boxes if box[1] - box[0] > 1e-4]
        if boxes:
            yield Boxes(boxes, area.y(14), [_bits_tip(atom, bits, chance)] * len(boxes), colour=atom)
        if beyond > 1e-9 and bits >= LEAST_BITS:
            starts.append(left)
            texts.append(f"{translate(atom)} {numerals(f'{bits:.3f}')}")
        left = right
    if all(panel.bits[atom] <= panel.bits.get(f"{atom}_hi", math.nan) + 1e-9 for atom in ATOMS):
        starts, texts = [area.left], [translate("could be chance")]
    yield Label((area.left, y), translate("bits"), "end", (-5, 0), colour="soft")
    widths = [(text_width(text, 1.3 * FONT) + 8) / area.wide for text in texts]
    for start, text in zip(_spread(starts, widths, area.left + 1 + area.labels / area.wide), texts, strict=True):
        yield Label((start, y), text, "start", (0, -16))


def _bits_tip(atom: str, bits: float, chance: float) -> str:
    if math.isnan(chance):
        return translate("{name}: {bits:.4f} bits; no null range", name=translate(atom), bits=bits)
    return translate(
        "{name}: {bits:.4f} bits; null range up to {chance:.4f}", name=translate(atom), bits=bits, chance=chance
    )


def _spread(starts: Sequence[float], lengths: Sequence[float], end: float) -> list[float]:
    """Ascending starts, moved so that their lengths neither overlap nor pass the end.

    >>> _spread([0, 1, 9], [2, 2, 2], 10)
    [0, 2, 8]
    """
    places = list(starts)
    for i in range(1, len(places)):
        places[i] = max(places[i], places[i - 1] + lengths[i - 1])
    for i in reversed(range(len(places))):
        end = places[i] = min(places[i], end - lengths[i])
    return places
