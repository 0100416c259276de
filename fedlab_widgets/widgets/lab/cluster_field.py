"""A Ray cluster to train on: its address, and what its machines do."""

from __future__ import annotations

import threading
import time

import ipywidgets as w

from ...core.errors import BadInput
from ...core.text import size
from ...drawing.html_table import Html, html_table
from ...engine.execution import ray_connection
from ..data.file_chooser import Status
from ..kit.explain import explained
from ..kit.glossary import Word

CLUSTER = Word("A Ray cluster trains clients on several machines in parallel. The results are the same as on one "
               "machine.",
               "ray start --head on one machine prints an address such as 10.0.0.5:6379; the others join it with ray "
               "start --address=10.0.0.5:6379.",
               "Leave the address empty and press Connect: Ray starts on this machine, and its cores are shown.")
GONE = "The cluster is unavailable: restart it with ray start --head, or choose another device."
STYLE = """<style>
.fl-machines { overflow-x: auto; }
.fl-machines table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
.fl-machines caption { text-align: left; padding: 2px 0; }
.fl-machines :is(th, td) { text-align: left; padding: 2px 14px 2px 0; font-weight: 400; white-space: nowrap; }
.fl-machines thead th { color: var(--jp-content-font-color2); }
.fl-machines tbody th { font-weight: 600; }
.fl-machines span { display: inline-block; width: 48px; height: 8px; margin-right: 6px; border: 1px solid
  var(--jp-border-color1); background: linear-gradient(to right, var(--jp-brand-color1) var(--share), transparent 0); }
</style>"""


class ClusterField(w.VBox):
    """An address (empty: this machine) and, once connected, the machines with what is in use of each.

    The figures are those of the last second, while the field is shown.
    """

    def __init__(self, **looks):
        self.address = w.Text(description="Cluster", placeholder="empty: this machine", continuous_update=False,
                              **looks)
        self.button = w.Button(description="Connect", tooltip="Join the cluster and show its machines",
                               layout=w.Layout(width="auto"))
        self.said, self.machines = Status(), w.HTML()
        self.address.observe(lambda _: self.connect(), "value")
        self.button.on_click(lambda _: self.connect())
        self._watching: threading.Thread | None = None
        row = w.HBox([self.address, self.button], layout=w.Layout(flex_flow="row wrap", grid_gap="4px"))
        super().__init__([explained(row, CLUSTER), self.said, self.machines])
        self.show(False)

    def show(self, wanted: bool) -> None:
        self.layout.display = "" if wanted else "none"
        if wanted:
            self.watch()

    def lock(self, wanted: bool) -> None:
        self.address.disabled = self.button.disabled = wanted

    def connect(self) -> None:
        """Join the cluster on a thread; what goes wrong is said beneath the address."""
        self.said.work(self._join, "Connecting …")

    def _join(self) -> None:
        tried = None
        while tried != self.address.value:   # another may be typed while one is tried
            tried = self.address.value
            try:
                ray_connection.join(tried)
            except BadInput:
                if tried == self.address.value:
                    raise
        self.said.say("")
        self.watch()

    def watch(self) -> None:
        """Draw the machines every second from now on, as long as there are some and they are looked at."""
        if ray_connection.nodes() and not (self._watching is not None and self._watching.is_alive()):
            self._watching = threading.Thread(target=self._draw_on, daemon=True, name="fedlab machines")
            self._watching.start()

    def _draw_on(self) -> None:
        while self.layout.display != "none" and self.comm is not None:
            nodes = ray_connection.nodes()
            self.machines.value = table(nodes)
            if not nodes:
                if not self.said.value:   # else another one is being looked for, or was not found
                    self.said.problem(GONE)
                return
            time.sleep(ray_connection.TICK)


def table(nodes: list[ray_connection.Node]) -> str:
    """The machines as a table, each figure with a bar; nothing for none."""
    if not nodes:
        return ""
    gpus = any(n.gpus[1] for n in nodes)
    heads = ["Machine", "CPUs in use", *(["GPUs in use"] if gpus else []), "Memory", "Object store in use"]
    rows = [[n.name, _bar(*n.cpus, "{:g}"), *([_bar(*n.gpus, "{:g}")] if gpus else []), size(n.memory),
             _bar(*n.store, size)] for n in nodes]
    used, there = (sum(n.cpus[i] for n in nodes) for i in (0, 1))
    title = f"{len(nodes)} machine{'s' * (len(nodes) > 1)} in the cluster, {used:g} of {there:g} CPUs in use"
    return f"{STYLE}<div class='fl-machines'>{html_table(heads, rows, caption=title)}</div>"


def _bar(used: float, total: float, words) -> str:
    if not total:
        return "none"
    say, share = words.format if isinstance(words, str) else words, 100 * used / total
    return Html(f"<span style='--share:{share:.0f}%' aria-hidden='true'></span>{say(used)} of {say(total)}")
