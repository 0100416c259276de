"""From the events of a run to the rows, scenes and results that the board sends to its page."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from ...core.data.headline import Headline
from ...core.events import Branched, Evaluated, Event, Failed, RoundEnded, Started, Stopped, Warned
from ...core.language import numerals, translate
from ...core.random import turns
from ...core.spec.guarantee import OTHER_CLIENT, epsilon_text
from ...drawing.theme import ATOMS, LINES
from ...experiments.experiment import Experiment
from ...parts.evaluate.decomposition import Decomposition
from ...runs.report.client_results import ClientResults
from ...runs.report.gaps import gap_columns
from ...runs.report.headline_metric import headline_of
from ...runs.report.predictions import favourable_of, group_counts, persons_of
from ...runs.report.primary_metric import PrimaryMetric, client_values, group_values
from ...runs.report.run_metrics import claimed_headline
from ...runs.store.lineage import marker
from ..state.run_changes import Relation
from .round_details import RoundDetails
from .scenes import Scenes

BITS = (*ATOMS, "global_disparity", "local_disparity")
# "accuracy" and "client_accuracy" carry the primary metric, whichever it is: saved notebooks use these keys.
FIELDS = (
    "round",
    "accuracy",
    "mean_client",
    "worst_client",
    "best_client",
    "loss",
    "train_loss",
    "headline",
    "beside",
    "apart",
    "apart_lo",
    "apart_hi",
    *BITS,
    *(f"{name}_{end}" for name in BITS for end in ("lo", "hi")),
    "bytes_up",
    "bytes_down",
    "seconds",
    "epsilon",
    "time",
    *(f"{name}_{end}" for name in ATOMS for end in ("from", "to")),
)  # confidence intervals; lo and hi are null
JUDGED = dict.fromkeys([name for name in FIELDS if name.startswith(("apart", *BITS))], math.nan)  # by a criterion
COLUMNS = (*FIELDS, "worst_at")  # the place of the worst client in the list, for runs without client lines
NAMED = 1000  # clients whose name, size and groups the page is told
COMPARED = (Started, RoundEnded, Evaluated, Warned, Branched, Stopped, Failed)  # the events that a `Record` reads
CURVE = 30  # points of the privacy curve that one flush computes: an accountant takes milliseconds for each


class Advice(NamedTuple):
    """What the decomposition means, and the scope and changes of the thresholds that it suggests, if any."""

    text: str = ""
    scope: str = ""
    changes: dict[str, Any] | None = None


class Choices(NamedTuple):
    """The table beside that sentence. A row has its scope, name and cells, and a button if its scope has changes."""

    caption: str = ""
    head: Sequence[str] = ()
    rows: Sequence[tuple[str, str, list[str]]] = ()
    changes: Mapping[str, dict[str, Any] | None] = {}


@dataclass(eq=False)
class PlottedRun:
    """A run as the board draws it; `rows` by round, each with the keys it was given. Any thread may add to it."""

    title: str = ""
    clients: list[dict] = field(default_factory=list)
    rounds: int = 0
    majority: float = math.nan
    groups: list[str] = field(default_factory=list)
    about: str = ""
    decomposes: bool = True
    made: Any = None
    metric: PrimaryMetric = PrimaryMetric()
    headline: Headline | None = None
    claim: str = ""  # the metric of a demonstration's claim, which leads in place of `headline`
    acts_at_end: bool = False  # whether its mitigation acts only after the last round
    rows: dict[int, dict] = field(default_factory=dict)
    packed: dict[int, np.ndarray] = field(default_factory=dict)
    events: list[Event] = field(default_factory=list)  # its start, branch points and evaluations
    criterion: str = "parity"
    criteria: list[tuple[str, str, str]] = field(default_factory=list)
    judged: dict[str, dict[int, dict]] = field(default_factory=dict)  # by criterion and round; replaces `rows`
    judgements: int = 0  # how often that has grown
    advice: dict[str, Advice] = field(default_factory=dict)
    choices: dict[str, Choices] = field(default_factory=dict)
    marks: dict[int, str] = field(default_factory=dict)  # what changed after a round
    details: RoundDetails = field(default_factory=RoundDetails)
    scenes: Scenes | None = None
    results: ClientResults | None = None
    log: list[Event] = field(default_factory=list)  # its `COMPARED` events
    findings: list[dict] = field(default_factory=list)  # against its reference, in the slider's round
    remarks: dict[str, Any] = field(default_factory=dict)  # "spent": ε and its terms; "upload": a sentence
    headlines: Sequence[Sequence[str]] = ()  # the labels and values of its tiles, while it is the reference
    path: Path | None = None  # its folder
    place: int = 0  # that of its entry in the history
    style: int = 0  # its colour, and its dash pattern while another run is selected
    name: str = ""
    relation: Relation = Relation()  # how the selected run differs from it
    against: int = 0  # the place of its reference
    bytes_by_kind: Counter[tuple[str, str]] = field(default_factory=Counter)  # by direction and kind of message
    fresh: set[int] = field(default_factory=set)  # the rounds that have changed since the board last sent them
    is_changed: bool = False  # whether anything else has
    lock: turns.Lock = field(default_factory=turns.Lock)

    @classmethod
    def blank(cls, e: Experiment, metric: PrimaryMetric = PrimaryMetric()) -> PlottedRun:
        """A run that has not begun."""
        return cls(
            e.name,
            rounds=e.rounds,
            about=e.task.samples_key,
            made=e,
            metric=metric,
            headline=headline_of(e, metric=metric),
        )

    @classmethod
    def begun(cls, e: Experiment, start: Started) -> PlottedRun:
        """A run that is ready to `hear` its events, from `start` on."""
        metric = PrimaryMetric.of([start])
        return cls(
            e.name,
            [dict(client) for client in start.clients],
            max(start.rounds, e.rounds),  # the run may have been extended since
            _number(metric.baseline),
            [*map(str, start.groups)],
            about=e.task.samples_key,
            made=e,
            metric=metric,
            decomposes=any(isinstance(part, Decomposition) for part in e.evaluate.readings),
            headline=headline_of(e, [start]),
            acts_at_end=any(part.post_processes for part in e.fairness),
            scenes=Scenes(e),
            results=ClientResults(e, start),
        )

    def hear(self, event: Event) -> None:
        """Take in an event; kinds that have no place on the board are passed over."""
        with self.lock:
            if isinstance(event, Branched):
                self.change(marks=self.marks | {event.round: marker(event, self.made)})
            elif isinstance(event, RoundEnded):
                self._hear_round(event)
            elif isinstance(event, Evaluated):
                if self.metric.name in event.metrics:  # a run may not record the headline that its parts declare
                    self.change(headline=headline_of(self.made, [self.events[0], event]))
                self.add(self.evaluation_row(event))
            elif isinstance(event, Stopped) and event.evaluation:
                self.add({**event.evaluation, "round": event.round, "accuracy": event.evaluation.get(self.metric.name)})
            if isinstance(event, (Started, Branched, Evaluated)):
                self.events.append(event)
            if isinstance(event, COMPARED):
                self.log.append(event)
            if self.scenes:
                self.scenes.hear(event)
            if self.results:
                self.results.hear(event)

    def _hear_round(self, event: RoundEnded) -> None:
        self.add(
            {
                "round": event.round,
                "bytes_up": event.bytes_up,
                "bytes_down": event.bytes_down,
                "seconds": event.seconds if event.simulated is None else event.simulated,
                "train_loss": event.train_loss,
                "time": event.time,
            }
        )
        for direction, kinds in (event.bytes_by_kind or {}).items():
            self.bytes_by_kind.update({(direction, kind): size for kind, size in kinds.items()})
        self.details.hear(event, self.bytes_by_kind)

    def evaluation_row(self, event: Evaluated) -> dict[str, Any]:
        """What the plots show of an evaluation of a self."""
        e, metric, groups = self.made, self.metric, self.groups
        row: dict[str, Any] = {**event.metrics, "round": event.round, "accuracy": event.metrics.get(metric.name)}
        if not e.partition.splits_columns:
            row |= {"client_accuracy": client_values(event), "malicious": event.malicious}
        row |= {
            name: value for name, curve in self.curves().items() if math.isfinite(value := curve.value(event.metrics))
        }
        if (counts := group_counts(event)) is not None:
            persons = persons_of(self.events, counts[None])
            row |= gap_columns(counts[None], groups, favourable_of(e.task, groups), "parity", persons)
        elif metric.kind != "classification" and len(values := group_values([event])) > 1:
            row["apart"] = (
                values[groups[1]] - values[groups[0]]
                if len(groups) == 2
                else max(values.values()) - min(values.values())
            )
        return row

    def add_privacy(self, events: Sequence[Event], rounds: Sequence[int]) -> str:
        """Add the guarantee's epsilon to these rounds, and return the guarantee so far as text."""
        e = self.made
        if not e.is_private or not rounds:
            return ""
        from ...runs.privacy.privacy_guarantees import privacy_guarantees  # most runs need none of it

        guarantee = next(iter(privacy_guarantees(e, events)), None)
        if guarantee is None:
            return ""
        mechanism = translate(guarantee.mechanism)
        kinds = ", ".join(map(translate, guarantee.caveat_kinds))
        caveats = f"; {translate('caveat: {kinds}', kinds=kinds)}" if kinds else ""
        if guarantee.epsilon is None:
            return translate("Privacy: {mechanism} (no ε)", mechanism=mechanism) + caveats
        for number in rounds if guarantee.slot == "privatise" else rounds[:: -math.ceil(len(rounds) / CURVE)]:
            if math.isfinite(epsilon := guarantee.epsilon_after(number) or 0.0):
                self.add({"round": number, "epsilon": epsilon})
        text = translate(
            "ε = {epsilon} spent, δ = {delta} per {unit} ({mechanism})",
            mechanism=mechanism,
            epsilon=numerals(epsilon_text(guarantee.epsilon)),
            delta=numerals(f"{guarantee.delta:.2g}").replace("e-0", "e-"),
            unit=translate(guarantee.unit),
        )
        terms = translate("per {unit}", unit=translate(guarantee.unit))
        if epsilon_of_peer := guarantee.epsilon_against.get(OTHER_CLIENT):
            of_peer = numerals(epsilon_text(epsilon_of_peer))
            text, terms = (
                translate("{guarantee}; ε = {epsilon} against another client", guarantee=each, epsilon=of_peer)
                for each in (text, terms)
            )
        self.remarks["spent"] = f"ε = {numerals(epsilon_text(guarantee.epsilon))}", terms + caveats
        return text + caveats

    def add(self, row: Mapping[str, Any]) -> None:
        """What is known of one round: later calls add to it, they never take away. Needs the key "round"."""
        known: dict[str, Any] = {name: _number(row[name]) for name in FIELDS if row.get(name) is not None}
        if (each := row.get("client_accuracy")) is not None:
            known["client_accuracy"] = _fitted(each, len(self.clients))
        if row.get("malicious"):
            known["malicious"] = row["malicious"]
        with self.lock:
            self.rows.setdefault(int(row["round"]), {}).update(known)
            self._renew(int(row["round"]))

    def add_judged(self, criterion: str, number: int, values: Mapping[str, float]) -> None:
        """Add values that hold under one fairness criterion to a round."""
        with self.lock:
            self.judged.setdefault(criterion, {}).setdefault(number, {}).update(values)
            self.judgements += 1
            self._renew(number)

    def change(self, **fields: Any) -> None:
        """Change the name, the reference or another attribute."""
        with self.lock:
            if fields.get("criterion", self.criterion) != self.criterion:
                self.packed.clear()
            self.is_changed |= any(getattr(self, name) != value for name, value in fields.items())
            vars(self).update(fields)

    def take_news(self) -> tuple[bool, list[int]]:
        """`is_changed` and the `fresh` rounds, which are then forgotten."""
        with self.lock:
            news, self.is_changed, self.fresh = (self.is_changed, sorted(self.fresh)), False, set()
            return news

    def _renew(self, number: int) -> None:
        self.packed.pop(number, None)
        self.fresh.add(number)

    @property
    def lines(self) -> int:
        return len(self.clients) if len(self.clients) <= LINES else 0

    @property
    def lead(self) -> Headline:
        usual = self.headline or Headline(
            self.metric.name, self.metric.title, scale="percent" if self.metric.in_percent else "number"
        )
        return claimed_headline(self.claim, usual, self.events)

    def curves(self) -> dict[str, Headline]:
        """The headline and the metric beside it, by the field of a row that carries each."""
        carried = {self.metric.name: "accuracy", "mean_client": "mean_client"}
        return {
            own if each.scale == "exp" else carried.get(each.column, own): each
            for own, each in (("headline", self.lead), ("beside", self.lead.beside))
            if each
        }

    def meta(self, lines: int | None = None, named: int = NAMED) -> dict:
        majority = self.majority if math.isfinite(self.majority) else None
        return {
            "number": self.place,
            "title": self.title,
            "rounds": self.rounds,
            "majority": majority,
            "groups": self.groups,
            "about": self.about,
            "decomposes": self.decomposes,
            "name": self.name or self.title,
            "place": self.place,
            "style": self.style,
            "against": self.against,
            "relation": self.relation._asdict(),
            "headlines": self.headlines,
            "acts_at_end": self.acts_at_end,
            "predicts": self.lead.predicts,
            "view": self.lead.view,
            "criterion": self.criterion,
            "criteria": self.criteria,
            "marks": sorted(self.marks.items()),
            "curves": [
                {
                    "field": name,
                    "label": translate(each.label),
                    "percent": each.scale == "percent",
                    "direction": 1 if each.higher_is_better else -1,
                }
                for name, each in self.curves().items()
            ],
            "metric": None
            if self.metric.is_class_accuracy
            else {
                "label": self.metric.title,
                "percent": self.metric.in_percent,
                "kind": self.metric.kind,
                "direction": self.metric.direction,
            },
            "count": len(self.clients),
            "lines": self.lines if lines is None else lines,
            "ids": [int(c.get("client", i)) for i, c in enumerate(self.clients[: self.lines])],
            "clients": [_client(c, i) for i, c in enumerate(self.clients[:named])],
        }

    def pack(self, rounds: Iterable[int], lines: int) -> np.ndarray:
        """The rows of these rounds as the wire has them, float32 [row, COLUMNS and clients]."""
        with self.lock:
            rows = [self._packed(number) for number in rounds]
        return np.array(rows, np.float32).reshape(-1, len(COLUMNS) + self.lines)[:, : len(COLUMNS) + lines].copy()

    def _packed(self, number: int) -> np.ndarray:
        """Made once for a row: a full answer after 10 000 rounds must not hold the run up."""
        if number not in self.packed:
            row, out = self.rows[number], np.full(len(COLUMNS) + self.lines, np.nan, np.float32)
            if self.criterion != "parity":
                row = row | JUDGED
            row = row | self.judged.get(self.criterion, {}).get(number, {})
            out[: len(FIELDS)] = [row.get(name, math.nan) for name in FIELDS]
            each = row.get("client_accuracy")
            if each is not None and not np.isnan(each).all():
                merits = self.metric.sign * each
                merits[row.get("malicious", [])] = np.inf
                out[len(FIELDS)] = np.nanargmin(merits)
                out[len(COLUMNS) :] = each[: self.lines]
            self.packed[number] = out
        return self.packed[number]


def _number(value: Any) -> float:
    return math.nan if value is None else float(value)


def _fitted(values: Any, clients: int) -> np.ndarray:
    """One value a client of the run: None is NaN, what is missing is NaN, what is too much is left out."""
    found = np.array([_number(v) for v in values], float)
    return np.concatenate([found, np.full(max(clients - len(found), 0), np.nan)])[:clients]


def _client(client: dict, place: int) -> list:
    """[name, rows its accuracy is read on, rows by group] of one entry of `Started.clients`."""
    name = client.get("name") or translate("client {number}", number=client.get("client", place))
    if str(name).isdigit():  # a bare number would read as a value of the metric
        name = translate("client {number}", number=translate("“{group}”", group=name))
    n = next((client[key] for key in ("n", "held_out", "train") if client.get(key) is not None), None)
    return [str(name), n if n is None else int(n), [int(g) for g in client.get("groups") or []]]
