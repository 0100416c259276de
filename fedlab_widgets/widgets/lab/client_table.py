"""Who holds what, who takes part and who lies: one table that is the picture of the partition and its control.

    table = ClientTable(on_change)            on_change({"excluded": (3,)})
    table.show(experiment, Preview.of(experiment))

Wire: one trait `table` with all that is shown (at most MOST rows), and messages {"op": …, "id": …} from the page. An
answer carries the id of the message, so that a page knows which of its own ticks are still on their way. The trait
`alike` is what the client explorer shows, once a client was clicked.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import anywidget
import torch
import traitlets
from torch import Tensor

from ...core.errors import BadInput
from ...core.random import turns
from ...core.threads import one_thread
from ...drawing.numbers import significant
from ...drawing.theme import COLOURS
from ...experiments.experiment import Experiment
from ...runs.report.primary_metric import PrimaryMetric
from ..kit import field_texts
from ..kit.explain import files
from ..kit.field_texts import page
from ..state.settings import client_roles as roles
from ..state.settings.partition_preview import Preview
from .who_is_alike import WORDS, WhoIsAlike

if TYPE_CHECKING:
    from ...studies.contributions import Contributions

MOST = 200              # rows in the page
BUSY = "A run is in progress. Clients can be changed when it has ended."
SORTS = ("client", "rows", "heterogeneity", "accuracy", "leave_one_out", "shapley")
NOTHING = {"rows": [], "top": 0, "names": [], "labels": [], "groups": [], "holds": "", "chosen": "", "closed": "",
           "more": "", "partOpen": False, "lieOpen": False, "everyone": True, "nobody": True, "read": False,
           "metric": "", "scores": [], "values": {}, "sort": ["client", False]}   # the table of an invalid partition
INCLUDED = field_texts.Word(
    "An included client can be sampled for training. An excluded one never trains, but the model is still evaluated on "
    "its validation samples.",
    "Exclude all clients with mostly women, and the model learns from hardly any women.",
    "Exclude the most heterogeneous client, press Start, and look at its accuracy.")
LEAVE_ONE_OUT = field_texts.Word(
    "How much worse the final model is when this client does not train. Accuracy is in percentage points.",
    "Two clients with the same data both get about 0, because each can replace the other.",
    "Tick a client as malicious, choose label flipping as its attack, and compute the contributions.")
SHAPLEY = field_texts.Word(
    "What this client adds on average when clients join in random order. The values add up to the gain over the "
    "initial model. A sampled value has its 95% confidence interval.",
    "If five equal clients raise the accuracy from 10% to 90%, each gets 16 points.",
    "Choose a partition with unequal sizes, and compare the values with the sample counts.")
HELP: dict[str, str | field_texts.Word] = {
    **WORDS, "leave_one_out": LEAVE_ONE_OUT, "shapley": SHAPLEY, "included": INCLUDED, "malicious": "malicious client",
    "heterogeneity": "heterogeneity"}


class _Shown(NamedTuple):
    """What the form holds. Of each client: accuracy [N], NaN where there is none; whether it takes part, lies [N]."""

    e: Experiment
    preview: Preview
    accuracy: Tensor
    locked: bool
    part: Tensor
    lying: Tensor
    metric: PrimaryMetric
    contributions: Contributions | None = None

    @property
    def clients(self) -> int:
        return len(self.part)


class ClientTable(anywidget.AnyWidget):
    """A row a client: its rows, its mixes of labels and groups, whether it takes part and whether it lies.

    on_change: called with the `client_roles.Roles` that a tick asks for, or with values by dotted path; returns "" or
    why they are refused, which is said above the table. The next `show` has the result. Any thread may call it.
    """

    _esm = files("language.js", "words.js", "tables.js", "alike.js", "clients.js")
    _css = files("tables.css", "clients.css", "alike.css", "words.css")
    help = traitlets.Dict({name: page(word) for name, word in HELP.items()}).tag(sync=True)
    table = traitlets.Dict().tag(sync=True)
    alike = traitlets.Dict().tag(sync=True)

    def __init__(self, on_change: Callable[[dict[str, Any]], str], **traits: Any) -> None:
        super().__init__(**traits)
        self.on_change = on_change
        self._lock = turns.Lock()   # never held while on_change runs: the form has a lock of its own
        self._shown: _Shown | None = None
        self._sort, self._said, self._answered = ("client", False), "", ""
        self._valued: tuple[Experiment, Contributions] | None = None
        self.explorer = WhoIsAlike(lambda shown: self.set_trait("alike", shown))
        self.on_msg(self._asked)

    def show(self, experiment: Experiment, preview: Preview, accuracy: Sequence[float] | None = None,
             locked: bool = False, metric: PrimaryMetric = PrimaryMetric()) -> None:
        """Follow the form. accuracy: `metric` of each client on its held-out rows [N], of a run with this partition;
        NaN where there is none. locked: nothing may be ticked, since a run goes."""
        e, N = experiment, len(preview.sizes)
        known = accuracy is not None and len(accuracy) == N   # and not of another partition
        read = torch.tensor(accuracy) if known else torch.full((N,), math.nan)
        with self._lock, one_thread():   # a second thread, beside a busy browser, takes six times as long
            part = roles.included(e, N)
            self._shown = _Shown(e, preview, read, locked, part, roles.malicious(e, N), metric)
            self._said = ""
            self._tell()
        self.explorer.follow(e, N)

    def show_contributions(self, experiment: Experiment, contributions: Contributions) -> None:
        """Add columns of leave-one-out and Shapley values, whenever the table shows this experiment."""
        with self._lock, one_thread():
            self._valued = experiment, contributions
            self._tell()

    def refuse(self, why: str) -> None:
        """Nothing can be dealt out: the sentence stands where the picture was."""
        with self._lock:
            self._shown, self._said = None, why
            self._tell()

    def _asked(self, _widget, message, _buffers) -> None:
        """What the page sends: {"op": "part" or "liar", "client": 3, "on": true}, "everyone", "nobody", "sort";
        "alike" (see `WhoIsAlike.ask`) and "ifca"."""
        if not isinstance(message, dict) or self._shown is None:
            return
        with self._lock:
            self._answered = str(message.get("id", ""))
            op, client, changes, said = message.get("op"), message.get("client"), {}, ""
            press = {"part": self._press_part, "liar": self._press_liar}.get(op)
            if op == "sort" and message.get("by") in SORTS:
                self._sort = (message["by"], bool(message.get("down")))
            elif op == "alike":
                self.explorer.ask(message)
            elif self._shown.locked:
                pass
            elif op == "ifca":
                changes, said = self.explorer.ifca(roles.MAX_IDS)
            elif press and type(client) is int and 0 <= client < self._shown.clients:
                try:
                    changes, said = press(client, bool(message.get("on")))
                except BadInput as error:
                    said = str(error)
            elif op == "everyone" and not roles.no_choice(self._shown.e):
                changes = {"excluded": ()}
            elif op == "nobody":
                changes = {"attackers": ()}
        self._change(changes, said)

    def _change(self, changes: dict[str, Any], said: str) -> None:
        """Ask the form for changes, and say a sentence about them, or why they cannot be."""
        said = (changes and self.on_change(changes)) or said
        with self._lock, one_thread():
            if self._shown is not None:   # else what was refused meanwhile is said
                self._said = said
            self._tell()

    def _press_part(self, client: int, on: bool) -> tuple[dict[str, Any], str]:
        return roles.with_inclusion(self._shown.e, self._shown.clients, client, on), ""

    def _press_liar(self, client: int, on: bool) -> tuple[dict[str, Any], str]:
        now = self._shown.e.attack
        changes = roles.with_malice(self._shown.e, self._shown.clients, client, on)
        if not changes["attackers"]:
            return changes, ""
        if now is None:
            return changes, f"Client {client} is malicious now. You can choose its attack under Attack."
        if now.malicious is None:
            return changes, "The malicious clients were chosen by the seed. Now they are those you tick."
        return changes, "" if isinstance(now.malicious, tuple) else (
            f"The malicious clients were a fraction ({now.malicious:g}) chosen by the seed. Now they are those you "
            "tick.")

    def _tell(self) -> None:
        s = self._shown
        if s is not None and self._valued is not None and self._valued[0] == s.e:
            s = s._replace(contributions=self._valued[1])
        shown = NOTHING if s is None else content(s, *self._sort)
        self.table = {**shown, "said": self._said, "answered": self._answered}


def content(s: _Shown, by: str, down: bool) -> dict[str, Any]:
    """What the page draws: rows of [client, rows, heterogeneity, part, lies, accuracy, labels, groups], and words."""
    at, p, N = order(s, by, down)[:MOST], s.preview, s.clients
    L, G = len(p.label_names), len(p.group_names)
    groups = p.groups if G > 1 else p.groups[:, :0]
    apart = p.apart if p.comparable else torch.full((N,), math.nan)
    columns = [c[at] for c in (torch.arange(N), p.sizes, apart, s.part, s.lying, s.accuracy, p.labels, groups)]
    closed = BUSY if s.locked else roles.no_choice(s.e)
    return {"rows": [*map(list, zip(*map(plain, columns), strict=True))], "top": int(p.sizes.max()),
            "names": [*map(p.client_names.__getitem__, at.tolist())] if p.client_names else [],
            "labels": coloured(p.label_names),   # groups in colours of their own, if there are enough
            "groups": coloured(p.group_names, L if len(COLOURS) >= L + G else 0) if G > 1 else [],
            "metric": s.metric.label, "scores": [*map(s.metric.format, s.accuracy[at].tolist())],
            "values": value_columns(s.contributions, at.tolist()) if s.contributions else {},
            "holds": p.words(), "chosen": chosen(s), "closed": closed,
            "more": f"{MOST} of {N:,} clients are shown, the first in this order." if N > MOST else "",
            "partOpen": not closed, "lieOpen": not s.locked, "everyone": bool(s.part.all()),
            "nobody": s.e.attack is None, "read": not bool(s.accuracy.isnan().all()), "sort": [by, down]}


def value_columns(found: Contributions, clients: list[int]) -> dict[str, list[str]]:
    """The contributions of these clients as text, by column. A column without any value is left out."""
    percent = found.metric.scale == "percent"

    def text(value: float, half: float) -> str:
        if math.isnan(value):
            return "–"
        number, width = (f"{100 * v:.1f}" if percent else significant(v) for v in (abs(value), half))
        sign = "" if not number.strip("0.") else "+" if value > 0 else "−"
        return f"{sign}{number}" + f" ± {width}" * (half > 0)

    table = found.table.reindex(clients)
    halves = {"leave_one_out": [0.0] * len(clients), "shapley": (table["high"] - table["shapley"]).tolist()}
    return {name: [*map(text, table[name].tolist(), half)] for name, half in halves.items()
            if found.table[name].notna().any()}


def chosen(s: _Shown) -> str:
    """How many clients are included and how many are malicious, in words."""
    part, attackers, N = int(s.part.sum()), int(s.lying.sum()), s.clients
    included = "All clients included" if part == N else f"{part:,} of {N:,} included"
    if not attackers:
        return f"{included}; none malicious."
    how = "" if isinstance(s.e.attack.malicious, tuple) else ", chosen by the seed"
    return f"{included}; {attackers:,} malicious ({field_texts.title(s.e.attack)}{how})."


def order(s: _Shown, by: str, down: bool) -> Tensor:
    """The clients [N] in the order asked for; those without a figure come last, equal ones by number."""
    figures = {"client": torch.arange(s.clients), "rows": s.preview.sizes, "heterogeneity": s.preview.apart,
               "accuracy": s.accuracy}.get(by, torch.full((s.clients,), math.nan)).double()
    if s.contributions is not None and by in ("leave_one_out", "shapley"):
        figures = torch.tensor(s.contributions.table[by].reindex(range(s.clients)).tolist(), dtype=torch.float64)
    return (-figures if down else figures).nan_to_num(nan=math.inf).argsort(stable=True)


def plain(column: Tensor) -> list:
    """A column for JSON: figures of four digits, null for NaN."""
    if not column.is_floating_point():
        return column.tolist()
    return [round(f, 4) if math.isfinite(f) else None for f in column.tolist()]


def coloured(names: Sequence[str], first: int = 0) -> list[list[str]]:
    """[name, colour] of each."""
    return [[str(name), COLOURS[(first + i) % len(COLOURS)]] for i, name in enumerate(names)]
