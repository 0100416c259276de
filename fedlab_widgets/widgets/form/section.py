"""A part of the form behind one line that says its value in plain words; it opens in place."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import ipywidgets as w

from ...core.language import numerals, speaking, translate
from ...core.spec.part import Part, Spec
from ...experiments.experiment import Experiment
from ...experiments.labels import method_label
from ...experiments.no_effect import ON_UPDATES
from ...experiments.paths import owner_at, value_at
from ...experiments.remedies import remedies
from ...parts.network.base import Network
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import AllClients, PoissonSampler, RoundRobin, UniformSampler
from ..kit import field_texts
from ..state.settings.trial import USUAL
from .fields import Body, Node, boxes_of, node_of
from .form_state import FormState

# What the usual parts are, said without their names; "" goes without saying.
PLAIN = {("encode", "uncompressed"): "uncompressed updates", ("distribute", "broadcast"): "",
         ("server", "server_sgd"): ""}
ASKED: dict[type, Callable[[Any], str]] = {
    UniformSampler: lambda sampler: translate("{n:,} clients", n=sampler.m),
    PoissonSampler: lambda sampler: translate("about {share:g}% of the clients", share=100 * sampler.q),
    RoundRobin: lambda sampler: translate("{n:,} clients in turn", n=sampler.size)}
NONE = {"privatise": "none", "attack": "none, all clients are honest", "fairness": "no mitigation"}


class Section:
    """One line of the form. Its fields are made when it is first opened."""

    def __init__(self, host: FormState, title: str, paths: tuple[str, ...], makers: Mapping[str, Callable[..., Node]]):
        self.host, self.title, self.paths, self.makers, self.nodes = host, title, paths, makers, list[Node]()
        self.button = w.Button(layout=host.wide, style=host.plain).add_class("fl-section")
        self.button.on_click(lambda _: self.toggle())
        self.inside = w.VBox(layout=host.wide).add_class("fl-inside")
        self.box, self.open = w.VBox((self.button,), layout=host.wide), False

    def toggle(self) -> None:
        """Open or close it."""
        self.build()
        self.open = not self.open
        (self.button.add_class if self.open else self.button.remove_class)("fl-is-open")
        self.box.children = (self.button, self.inside) if self.open else (self.button,)

    def build(self) -> list[Node]:
        """Its nodes, made once."""
        with self.host.mutex:
            if not self.nodes:
                self.nodes = [self._node(path) for path in self.paths]
                for node in self.nodes:
                    node.lock(self.host.locked)
                self.show()
        return self.nodes

    def _node(self, path: str) -> Node:
        if path in self.makers:
            return self.makers[path](self.host)
        if path.endswith(".*"):
            return Body(self.host, path[:-2], empty="This dataset has no settings.")
        owner, name = owner_at(self.host.experiment, path)
        return node_of(self.host, path.rpartition(".")[0], type(owner), name)

    def show(self) -> None:
        """Follow the experiment."""
        e, waits = self.host.experiment, {at: text for at, (_, text) in self.host.waiting.items()}
        with self.host.silence():
            for node in self.nodes:
                node.show(e.name if node.path == "method" else value_at(e, node.path))
                node.mark(waits)
                if node.path in (*ON_UPDATES, "attack"):   # a baseline sends none
                    node.lock(self.host.locked or node.path in self.host.hidden)
        # A line of one setting is there because the user has asked to see it.
        self.inside.children = boxes_of(self.host, self.nodes) or [node.box for node in self.nodes]
        with speaking(self.host.language):
            self.button.description = self.button.tooltip = f"{translate(self.title)}: {self.summary()}"

    def summary(self) -> str:
        """Its value in one line."""
        said = "; ".join(filter(None, map(self._brief, self.paths)))
        waits = any(leaf.path in self.host.waiting for node in self.nodes for leaf in node.leaves())
        return (said or translate("defaults")) + (
            f" ({translate('a setting needs another value')})" if waits else "")

    def _brief(self, path: str) -> str:
        e = self.host.experiment
        if path == "method":
            return method_label(e.name)
        value, field = value_at(e, path.removesuffix(".*")), Experiment.model_fields.get(path)
        if path == "fairness":   # of whatever slot
            value = tuple(remedies(e).values())
        if path.endswith(".*"):
            return _compared(value)
        if path.startswith("evaluate.") and value == value_at(USUAL, path):
            return ""
        if path == "rounds":
            return translate("{n:,} rounds", n=value)
        if path == "partition":
            return _split(value)
        if isinstance(value, Synchronous):
            return ", ".join([_asked(value), translate("every round"), *_settings(value, skip=("sampler",))])
        if isinstance(value, Network):   # its settings would fill the page
            return translate("over {network}", network=field_texts.title(type(value))) if value.timed else ""
        if isinstance(value, Part) and (value.slot, value.name) in PLAIN:
            return ", ".join(filter(None, (translate(PLAIN[value.slot, value.name]), *_settings(value))))
        if path == "privatise" and e.local.protected_unit:   # this slot holds only the client-level mechanism
            mechanism = field_texts.title(e.local.optimiser_in_force)
            local = translate("{mechanism} (see Local training)", mechanism=mechanism)
            here = field_texts.brief(value, everything=True) if value else translate("no client-level mechanism")
            return f"{local}; {numerals(here)}"
        if path in NONE and not value:
            return translate(NONE[path])
        if isinstance(value, Spec) and not isinstance(value, Part):
            return ", ".join(_settings(value, skip=self.host.placed(path)))
        if value == () or value is None and len(self.paths) > 1:
            return ""   # what is not there goes without saying, beside what is
        if isinstance(value, (Part, tuple)) or value is None:
            said = numerals(field_texts.brief(value, everything=field is not None and field.default is None))
            alone = path == self.paths[0] or "." in path   # the section's title says what it is
            return said if alone else f"{field_texts.label(Experiment, path)} {said}"
        if path.startswith("evaluate."):
            return f"{field_texts.label(type(e.evaluate), path.partition('.')[2])} {numerals(f'{value:g}')}"
        if field is None:   # a single setting: the title names it
            return numerals(field_texts.spelled(value))
        usual = path == "name" or value == field.default   # the method has the name already
        return "" if usual else f"{field_texts.label(Experiment, path)} {numerals(field_texts.spelled(value))}"


def _settings(value: Spec, **which: Any) -> list[str]:
    """What is set, by its names in the form, which are English."""
    return [*map(numerals, field_texts.settings(value, **which))]


def _asked(schedule: Synchronous) -> str:
    """Who takes part in a round.

    >>> _asked(Synchronous(sampler=PoissonSampler(q=0.5))), _asked(Synchronous()), _asked(Synchronous(clients=(1, 4)))
    ('about 50% of the clients', 'all clients', '2 clients')
    """
    sampler, some = schedule.sampler, schedule.clients
    if isinstance(sampler, AllClients) and schedule.unseen:
        return translate("all but the unseen clients")
    if isinstance(sampler, AllClients):
        return translate("all clients") if some is None else _clients(len(some))
    return ASKED.get(type(sampler), field_texts.brief)(sampler)


def _clients(count: int) -> str:
    return translate("{n:,} client", n=1) if count == 1 else translate("{n:,} clients", n=count)


def _split(partition: Part) -> str:
    """
    >>> from fedlab_widgets import ByGroup
    >>> _split(ByGroup(clients=10))
    '10 clients, By group, skew 0.9'
    """
    many = len(getattr(partition, "indices", ())) or getattr(partition, "clients", None)
    main = _settings(partition, everything=True, skip=("clients",))[:1]
    rest = dict.fromkeys([*main, *_settings(partition, skip=("clients",))])
    counted = [_clients(many)] if isinstance(many, int) else []
    return ", ".join([*counted, field_texts.title(type(partition)), *rest])


def _compared(task: Part) -> str:
    """
    >>> from fedlab_widgets import Adult
    >>> _compared(Adult())
    'sensitive attribute sex, hidden from the model'
    """
    if (task.slot, task.name) in field_texts.NOT_BY_HAND:
        return ""   # no settings, only facts
    if by := getattr(task, "sensitive", ""):
        return (translate("sensitive attribute {column}, hidden from the model", column=by)
                if getattr(task, "withhold", False) else translate("sensitive attribute {column}", column=by))
    return ", ".join(_settings(task, everything=True))
