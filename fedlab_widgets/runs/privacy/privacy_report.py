"""What left each client, who sees it, and whether epsilon covers it: read from a run's messages and transfer log."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, field, replace
from html import escape
from typing import TYPE_CHECKING, Literal

from ...core.errors import BadInput
from ...core.events import Event, RoundEnded
from ...core.messages import BUFFERS, UPDATE, Message, Protection
from ...core.spec.guarantee import GIVEN, SEEDED, SHARED
from ...core.spec.part import parts_in
from ...core.text import listed, size
from ...core.threads import one_thread
from ...core.user_code.user_objects import runs_user_code
from ...drawing.html_table import Cell, html_table, tag
from ...engine.build_world import cpu_world, trains_privately
from ...engine.forecast import expected_bytes
from ...engine.plan import begin, prepare
from ...engine.privacy.privacy_record import PrivacyRecord
from ...engine.samples.features import lacks_features
from ...experiments.experiment import Experiment
from ...parts.contributions import BUFFER_MESSAGES, declared_messages
from ...parts.correct.base import Correct
from ...parts.evaluate.base import TEST
from ...parts.fairness.releases import releases_of
from ...parts.privacy_conflicts import privacy_conflicts
from ...parts.task.preprocessing import data_dependent_steps
from ..notices import Notices
from ..store.lineage import branchings, experiment_in
from .client_epsilons import client_epsilons
from .privacy_guarantees import Guarantee, privacy_guarantees

if TYPE_CHECKING:
    import pandas as pd

    from ..run import Run

Coverage = Literal["yes", "partly", "no"]
SECTIONS = {"message": "Sent by clients", "metadata": "Also known to the server",
            "preprocessing": "Derived from the data before training", "training": "Other uses of the data in training",
            "simulation": "Recorded by the simulation"}
STYLE = (".fl-privacy table{border-collapse:collapse;table-layout:auto;overflow-wrap:break-word}"
         ".fl-privacy td,.fl-privacy th{text-align:left!important;vertical-align:top!important;padding:.25em .6em}"
         ".fl-privacy th[scope=rowgroup]{border-bottom:1px solid;padding-top:.8em}"
         ".fl-privacy .fl-bytes{text-align:right!important;white-space:nowrap}")


@dataclass(frozen=True)
class Disclosure:
    """One kind of information that leaves the clients.

    Attributes:
        section: "message", "metadata", "preprocessing", "training" or "simulation".
        kind: Its name; for a message, the key in `RoundEnded.bytes_by_kind`.
        content: What it holds.
        seen_by: Who can read it.
        covered: Whether an epsilon of the run covers it: "yes", "partly" or "no".
        detail: Why, or what protects it instead.
        bytes: The total over clients and rounds; None if it is not a message, or was not recorded by kind.
    """

    section: str
    kind: str
    content: str
    seen_by: str
    covered: Coverage = "no"
    detail: str = ""
    bytes: int | None = None


@dataclass(frozen=True, repr=False)
class PrivacyReport:
    """The guarantees of a run and everything that leaves its clients. Prints as text and displays as a table."""

    guarantees: tuple[Guarantee, ...]
    disclosures: tuple[Disclosure, ...]
    warnings: tuple[str, ...] = ()
    randomness: str = SEEDED
    notes: tuple[str, ...] = ()
    _run: Run | None = field(default=None, compare=False)

    def __getitem__(self, kind: str) -> Disclosure:
        return {entry.kind: entry for entry in self.disclosures}[kind]

    def to_frame(self) -> pd.DataFrame:
        """The disclosures, one per row."""
        import pandas as pd

        return pd.DataFrame(map(asdict, self.disclosures)).astype({"bytes": "Int64"})

    def by_client(self) -> pd.DataFrame:
        """Each evaluation client's own epsilon, under DP-SGD or local DP.

        Returns:
            One row per client, with its samples, rounds, steps and epsilon, and under DP-SGD its noise multiplier.

        Raises:
            BadInput: If the report is not of a run with one of these mechanisms.

        Example:
            >>> run.privacy_report().by_client().epsilon.max()  # doctest: +SKIP
        """
        if self._run is None:
            raise BadInput("the clients' epsilons depend on who took part; use the privacy report of a run")
        return client_epsilons(self._run)

    def __repr__(self) -> str:
        lines = [*(f"Warning: {text}" for text in self.warnings), *self._summary()]
        for title, entries in self._sections():
            lines += ["", title]
            for entry in entries:
                total = "" if entry.bytes is None else f" ({size(entry.bytes)})"
                lines += [f"  {entry.kind}{total}: {entry.content}", f"    Seen by: {entry.seen_by}",
                          f"    Covered by ε: {entry.covered}" + f" ({entry.detail})" * bool(entry.detail)]
        return "\n".join(lines)

    def _repr_html_(self) -> str:
        def row(entry: Disclosure) -> list[str | Cell]:
            return [entry.kind, entry.content, entry.seen_by,
                    Cell(tag("b", entry.covered), f": {entry.detail}" if entry.detail else ""),
                    Cell("" if entry.bytes is None else size(entry.bytes), class_="fl-bytes")]

        sections: list[list[list[str | Cell]]] = [
            [[Cell(title, scope="rowgroup", colspan=5)], *map(row, entries)] for title, entries in self._sections()]
        table = html_table(["Item", "Content", "Seen by", "Covered by ε", Cell("Size", class_="fl-bytes")], *sections)
        said = [*(f"<p><b>Warning:</b> {escape(text)}</p>" for text in self.warnings),
                *(f"<p>{escape(line)}</p>" for line in self._summary())]
        return f"<style>{STYLE}</style><div class=fl-privacy>{''.join(said)}{table}</div>"

    def _summary(self) -> list[str]:
        notes = [f"Note: {text}." for text in self.notes]
        if not self.guarantees:
            return ["No privacy mechanism is used: nothing below has a formal guarantee.", *notes]
        return [*(f"Guarantee: {g.terms}" for g in self.guarantees),
                *(_budget(g) for g in self.guarantees if g.breakdown),
                *(f"Caveat: {text}." for kind, text in self.guarantees[0].caveats if kind == GIVEN),
                *notes]

    def _sections(self) -> Iterator[tuple[str, list[Disclosure]]]:
        for section, title in SECTIONS.items():
            if entries := [entry for entry in self.disclosures if entry.section == section]:
                yield title, entries


def _budget(guarantee: Guarantee) -> str:
    each = listed([f"{epsilon:.3g} for {name}" for name, epsilon in guarantee.breakdown.items()])
    return f"Budget: ε = {guarantee.epsilon:.3g} in all: {each}. They compose to less than their sum."


def privacy_report(source: Experiment | Run, events: Sequence[Event] | None = None) -> PrivacyReport:
    """List what leaves each client, who sees it, and whether epsilon covers it.

    Args:
        source: A run, for what it has sent, or an experiment, for what it will send (this loads the data).
        events: With an experiment, the events of its run so far.

    Returns:
        A report with one entry per kind of message, metadata and data-dependent preprocessing.

    Example:
        >>> import fedlab_widgets as fl
        >>> e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), privatise=fl.LocalDP())
        >>> [(entry.kind, entry.covered) for entry in privacy_report(e).disclosures][:3]
        [('update', 'yes'), ('participation', 'no'), ('sample count', 'no')]
    """
    if isinstance(source, Experiment):
        e, events, run = source, events or (), None
    else:
        e, events, run = source.experiment, source.events, source
    guarantees, sent = privacy_guarantees(source, events), _uploaded(e, events)
    warnings = tuple(dict.fromkeys(g.warning for g in guarantees if g.warning)) or tuple(privacy_conflicts(e))
    training = [g for g in guarantees if g.slot in ("privatise", "local")]
    disclosures = (*_messages(e, sent, training, bool(warnings), PrivacyRecord(e, events).masks_statistics),
                   *_metadata(e, training), *_preprocessing(e),
                   *_other_uses(e, sent), *_simulation(e, guarantees, events))
    notes = [text for g in guarantees for kind, text in g.caveats if kind != GIVEN]
    randomness = guarantees[0].randomness if guarantees else SEEDED
    notices = Notices(events)
    notes += notices.privacy_warnings
    facts = tuple(notices.privacy_notes)
    if e.task.at_sites:
        picture = (replace(entry, section="training") for entry in disclosures if entry.kind == "round picture")
        disclosures = (*site_disclosures(e, sent), *_preprocessing(e), *_other_uses(e, sent), *picture)
        return PrivacyReport(guarantees, disclosures, (*warnings, *notes), randomness, facts, run)
    if points := [point for point in branchings(events) if point.changes]:
        # What a branch disclosed with its earlier settings stays disclosed.
        earlier = privacy_report(experiment_in(points[-1].round, e, events), events[:events.index(points[-1])])
        disclosures = _with_earlier(disclosures, earlier.disclosures, points[-1].round)
    return PrivacyReport(guarantees, disclosures, tuple(dict.fromkeys((*warnings, *notes))), randomness, facts, run)


def site_disclosures(e: Experiment, sent: Counter[str] | None = None) -> Iterator[Disclosure]:
    """What leaves a real site in a round. Its operator approves this list, which needs no data."""
    schema, everyone = dict(e.task)["table"], "the server, and whoever has the run folder"
    unit = "person" if e.local.protects_persons else "sample"
    noised = {UPDATE, *(release.demand.name for release in releases_of(e))} if trains_privately(e) else set()
    for entry in _messages(e, sent, [], False):
        yield replace(entry, covered="yes", detail=f"DP-SGD, per {unit}") if entry.kind in noised else entry
    if sent is None and runs_user_code(e.net) and not e.is_private:   # the model is built only once it is approved
        yield Disclosure("message", BUFFERS, f"any {BUFFER_MESSAGES[0].content}", "the server")
    totals = "counts by group, label and prediction"
    if not schema.labels:
        totals = "count, summed errors, mean outcome and its variance by group"
    if schema.ranks:
        totals += ", and any histograms of the scores by group and label"
    if e.personalised:
        totals += ", also for the global model"
    if dict(e.task)["noisy_counts"]:
        yield Disclosure("message", "evaluation", f"for the validation and for the test samples, noisy {totals}",
                         everyone, "yes", "these samples are not trained on, so they have the same ε for the counts")
    else:
        yield Disclosure("message", "evaluation", "for the validation and for the test samples, the summed loss and "
                         f"the exact {totals}", everyone)
    if e.is_private:
        yield Disclosure("message", "ledger", "the total epsilon of the site's privacy accountant", everyone)
    else:
        yield Disclosure("message", "training loss", "the mean loss of the site's training batches", everyone)
    yield Disclosure("metadata", "participation", "the site's network address, when it replies, its clock, and the "
                     "kind of any refusal or connection problem", "the server")


def _with_earlier(now: Sequence[Disclosure], earlier: Sequence[Disclosure], round: int) -> tuple[Disclosure, ...]:
    """Add the entries that applied only up to a round. A kind of message has its total bytes in its last entry."""
    current = {replace(entry, bytes=None) for entry in now}
    kinds = {entry.kind for entry in now}
    gone = (entry for entry in earlier if replace(entry, bytes=None) not in current)
    return (*(replace(entry, content=f"{entry.content} (up to round {round})",
                      bytes=None if entry.kind in kinds else entry.bytes) for entry in gone), *now)


def _uploaded(e: Experiment, events: Sequence[Event]) -> Counter[str] | None:
    """The bytes that clients sent, by kind: recorded, or else forecast. None for a run that recorded only totals."""
    if not events:
        if lacks_features(e):   # their number decides the bytes
            return None
        with one_thread():
            plan = prepare(e, cpu_world(e), stored=True)
            return Counter({kind: round(total) for kind, total in expected_bytes(plan, begin(plan))[0].items()})
    sent = Counter[str]()
    for event in {event.round: event for event in events if isinstance(event, RoundEnded)}.values():
        if event.bytes_by_kind is None:
            return None
        sent.update(event.bytes_by_kind["up"])
    return sent


def _messages(e: Experiment, sent: Counter[str] | None, training: list[Guarantee], void: bool,
              masks_statistics: bool = True) -> Iterator[Disclosure]:
    known = declared_messages(e) | {m.kind: m for m in BUFFER_MESSAGES}
    if not masks_statistics:
        for kind in (release.demand.name for release in releases_of(e) if release.masked):
            known[kind] = replace(known[kind], protection=known[kind].protection - {Protection.SECURE_AGGREGATION})
    alike = known.get("messages", Message(""))   # how a method declares those that it names only when it sends them
    by_code = (Message(kind, content=f"what local = {e.local._title} sends under this name",
                       protection=alike.protection)
               for kind in sent or () if kind not in known)
    for m in (*known.values(), *by_code):
        # The engine's optional messages are listed only if they occurred.
        if m.direction == "up" and (m.declared_by or m.kind == UPDATE or sent and sent[m.kind]):
            total = None if sent is None else sent[m.kind]
            if m.kind == UPDATE and total == 0 and any(sent.values() if sent else ()):
                continue   # all weights stay local, and other messages carry the method
            content = _update_content(e, m) if m.kind == UPDATE else m.content or m.kind
            yield Disclosure("message", m.kind, content, _receiver(m), *_coverage(m, training, void), total)


def _update_content(e: Experiment, update: Message) -> str:
    extras = [c.name for c in e.local.corrections if type(c).blocks is not Correct.blocks]
    return update.content + "".join(f", and the values that {name} adds" for name in extras)


def _receiver(m: Message) -> str:
    who = "other clients" if m.peer else "the server"
    return f"{who}, only as a sum over clients" if Protection.SECURE_AGGREGATION in m.protection else who


def _coverage(m: Message, training: list[Guarantee], void: bool) -> tuple[Coverage, str]:
    """Whether a guarantee of the training covers a message, and how."""
    slots = {"privatise": m.protection & {Protection.CENTRAL_DP, Protection.LOCAL_DP},
             "local": m.protection & {Protection.PRIVATE_TRAINING}}
    covering = [g for g in training if slots[g.slot] and g.epsilon != math.inf]
    if covering and void:
        return "no", "see the warning"
    for g in covering:
        if g.mechanism == SHARED:
            return "partly", f"the server sees it with only a share of the noise; ε covers {g.covers}"
        if g.mechanism != "central DP":
            return "yes", f"{g.mechanism}, per {g.unit}"
    if covering:
        what = "the sum" if Protection.SECURE_AGGREGATION in m.protection else "it"
        return "partly", f"the server sees {what} without noise; ε covers {covering[0].covers}"
    if any(slots[g.slot] for g in training):
        return "no", "no noise is added"
    if Protection.SEPARATE_DP in m.protection:
        return "yes", f"by the separate ε of {m.declared_by}"
    if Protection.SECURE_AGGREGATION in m.protection:
        return "no", "masked, which is not differential privacy"
    return "no", "treated as public" if m.public else "averaged in the clear" if m.kind == BUFFERS else ""


def _metadata(e: Experiment, training: list[Guarantee]) -> Iterator[Disclosure]:
    who, detail = _receiver(Message("", peer=declared_messages(e)[UPDATE].peer)), "treated as public" * bool(training)
    secret = any(g.mechanism == "central DP" and g.unit == "client" for g in training)
    yield Disclosure("metadata", "participation", "which clients take part in each round", who, "no",
                     "the server must keep it secret" if secret else detail)
    if not e.aggregate.equal_weights:
        yield Disclosure("metadata", "sample count", "the number of training samples, for the aggregation weight", who,
                         "no", detail)


def _preprocessing(e: Experiment) -> Iterator[Disclosure]:
    for kind, content in data_dependent_steps(e.task):
        yield Disclosure("preprocessing", kind, content, "the server and all clients", "no", "treated as public")
    for kind, count, use in (("pretraining samples", e.net.public_rows, "prepare the initial model"),
                             ("common samples", e.local.common_rows, "are given to the server or to every client")):
        if count:
            yield Disclosure("preprocessing", kind, f"up to {count:,} training samples, which {use}",
                             "the server and all clients", "no", "treated as public")


def _other_uses(e: Experiment, sent: Counter[str] | None) -> Iterator[Disclosure]:
    for kind, content, *who in (use for part in parts_in(e) for use in part.disclosures(+(sent or Counter()))):
        yield Disclosure("training", kind, content, who[0] if who else "the server", "no",
                         "" if who else "used without noise")
    if e.evaluate.monitored:
        choice = "the best round's model" if e.evaluate.keeps_best else "the last round"
        metric = e.evaluate.monitor
        if e.evaluate.prefers_validation:
            metric = "the primary metric on the clients' validation samples, or without any on the test set"
        elif metric in (None, TEST):
            metric = "the primary test metric"
        yield Disclosure("training", "model selection", f"{choice}, chosen by {metric}",
                         "whoever has the exported model", "no",
                         "the choice depends on exact scores; it is safe only if they come from a public test set")


def _simulation(e: Experiment, guarantees: tuple[Guarantee, ...], events: Sequence[Event]) -> Iterator[Disclosure]:
    private = next((g for g in guarantees if g.slot == "evaluate"), None)
    exact = "computed without noise"
    if e.task.has_noisy_counts:
        exact = "the evaluations preview the noise of real sites; the rest has none"
    yield Disclosure("simulation", "metrics", "losses, metrics by client and group, and each client's label counts, "
                     "group counts, participation and bytes", "whoever has the run folder", "no",
                     f"a separate ε covers {private.covers}" if private else exact)
    if any(isinstance(event, RoundEnded) and event.geometry for event in events) or (
            not events and e.evaluate.record_updates):
        before = ", taken before secure aggregation hides them" if e.encode.sums else ""
        yield Disclosure("simulation", "round picture", "the norms, weights and projections of individual updates, and "
                         f"sketches of them and of the model{before}", "whoever has the run folder or a saved page",
                         "no", "recorded without the server's noise; switch it off with evaluate.record_updates=False")
    if any((headline := part.headline()) and headline.view == "writing" for part in parts_in(e)):
        yield Disclosure("simulation", "generated text", "samples of the global model, which can repeat training text",
                         "whoever has the run folder or a report of it", "no",
                         "they reveal no more than the global model does")
    yield Disclosure("simulation", "checkpoints", "the model and every client's state, and possibly a copy of the data",
                     "whoever has the run folder", "no",
                     "do not share the folder" if e.evaluate.monitored else "share the exported model, not the folder")
