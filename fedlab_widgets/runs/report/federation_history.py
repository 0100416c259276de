"""A run's federation and each round's exchange, read from its events."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from dataclasses import replace
from typing import Any

import torch

from ...core.events import Branched, Event, RoundEnded, Shown, Started
from ...core.federation import MAX_CLIENTS, Exchange, Federation, Mix, described, hierarchy
from ...core.federation_format import DAMAGED, from_record, unpack
from ...core.spec.part import parts_in
from ...core.user_code.user_objects import runs_user_code
from ...engine.recording.federation_record import with_settings
from ...experiments.experiment import Experiment
from ...parts.partition.base import skewed_mix
from ..store.lineage import experiment_in


class FederationHistory:
    """Collects the events of a run whose last settings are `experiment`. It loads no data and runs no user code."""

    def __init__(self, experiment: Experiment) -> None:
        self._experiment = experiment
        self._branches: list[Branched] = []
        self._starts: dict[int, Started] = {}   # this and the next are keyed by the number of earlier branchings
        self._federations: dict[int, Federation] = {}
        self._distinct: list[Federation] = []
        self._ended: dict[int, RoundEnded] = {}
        self._shown: dict[int, Shown] = {}
        self._phases: dict[int, dict[str, Any]] = {}   # the clients from each round on in which their data changed

    def hear(self, event: Event) -> None:
        """Take in the run's next event."""
        if isinstance(event, RoundEnded):
            self._ended[event.round] = event
            if event.exchange and "federation" in event.exchange:
                self._phases[event.round] = event.exchange["federation"]
        elif isinstance(event, Shown):
            self._shown[event.round] = event
        elif isinstance(event, Branched):
            self._branches.append(event)
        elif isinstance(event, Started):
            self._starts[len(self._branches)] = event
            self._federations.pop(len(self._branches), None)   # a resumed old run may now describe more clients

    def at(self, round: int) -> tuple[Federation, Exchange | None]:
        """The federation in a round, and the exchange if that round has ended. Before `Started`, it has no clients."""
        if not self._starts:
            return Federation(0, (), ()), None
        branch = sum(point.round < round for point in self._branches)
        if branch not in self._federations:
            if (new := self._federation(branch, round)) not in self._distinct:
                self._distinct.append(new)
            self._federations[branch] = self._distinct[self._distinct.index(new)]
        federation, ended = self._federations[branch], self._ended.get(round)
        if began := [first for first in self._phases if first <= round]:
            with suppress(*DAMAGED):
                now = from_record(self._phases[max(began)])
                federation = replace(federation, sizes=now.sizes, labels=now.labels, groups=now.groups)
        if ended is None:
            return federation, None
        # Of a large old run that was resumed, other clients may be known than those of the record.
        if ended.exchange and (federation.count <= MAX_CLIENTS or isinstance(federation.ids, range)):
            with suppress(*DAMAGED):
                return federation, _recorded(federation, ended, ended.exchange)
        return federation, self._from_totals(federation, ended)

    def _federation(self, branch: int, round: int) -> Federation:
        start = self._starts.get(branch)
        for event in (start, self._branches[branch - 1] if branch else None):
            if event and event.federation:
                with suppress(*DAMAGED):
                    return replace(from_record(event.federation), skewed=skewed_mix(self._experiment.partition))
        e = experiment_in(round, self._experiment, self._branches)
        found = with_settings(_evaluation_clients([*self._starts.values()][-1], e), e, user_code=False)
        if start is None:
            return found
        return replace(found, malicious=frozenset(found.ids) & {c["client"] for c in start.clients if c.get("liar")})

    def _from_totals(self, federation: Federation, ended: RoundEnded) -> Exchange:
        """What can be told of a round without a record of its exchange."""
        ids, geometry, before = frozenset(federation.ids), ended.geometry or {}, self._ended.get(ended.round - 1)
        if ended.cohort is None:
            count = ended.trips - (before.trips if before else 0)
            cohort = ids if count == federation.count else None
        else:
            count, cohort = len(ended.cohort), ids.intersection(ended.cohort)
        up, down = (dict.fromkeys(ids - federation.excluded if cohort is None else cohort, total // max(count, 1))
                    for total in (ended.bytes_up, ended.bytes_down))
        found = Exchange(ended.round, count, cohort, up, down, exact=False)
        if any(geometry.get("weights") or ()) and len(geometry["ids"]) == count and federation.form != "peers":
            rejected = ids & {i for i, weight in zip(geometry["ids"], geometry["weights"], strict=True) if not weight}
            found = replace(found, rejected=rejected, reduced=ids.intersection(geometry["reduced"]) - rejected)
        if federation.form == "peers" and ended.round in self._shown:   # a graph view does not tell the direction
            graphs = [view for view in self._shown[ended.round].views.values() if view["kind"] == "graph"]
            edges = [(a, b) for view in graphs for pair in view.get("links") or () for a, b in (pair, pair[::-1])
                     if a in up and b in ids]
            sent = sum(up[sender] for sender in {a for a, _ in edges})
            return replace(found, edges=dict.fromkeys(edges, sent // max(len(edges), 1)))
        if federation.form == "tree" and ended.cohort:
            network = experiment_in(ended.round, self._experiment, self._branches).network
            if not runs_user_code(network):
                places = torch.tensor([place for place, i in enumerate(ended.cohort) if i in ids], dtype=torch.int64)
                return replace(found, tree=hierarchy(sorted(up), network.aggregators_of(count, places)))
        return found


def _recorded(federation: Federation, ended: RoundEnded, record: dict[str, Any]) -> Exchange:
    """The inverse of `exchange_record`."""
    ids, step = frozenset(federation.ids), described(federation.count).step
    if ended.cohort is None or "cohort" in record:
        cohort = unpack(record["cohort"])
    else:
        cohort = [i for i in ended.cohort if i % step == 0]
    active = unpack(record["ids"]) if "ids" in record else cohort
    up, down = ({i: size for i, size in zip(active, unpack(record[direction]), strict=True) if size and i in ids}
                for direction in ("up", "down"))
    rejected, reduced = (ids.intersection(unpack(record[name])) if name in record else None
                         for name in ("rejected", "reduced"))
    edges: Counter[tuple[int, int]] = Counter()
    for sender, receiver, size in zip(*map(unpack, record.get("links", ())), strict=True):
        if sender in ids and receiver in ids:
            edges[sender, receiver] += size
    if "per_edge" in record:
        sizes = dict(zip(cohort, unpack(record["per_edge"]), strict=True))
        edges.update({edge: sizes[edge[0]] for edge in federation.edges if edge[0] in sizes})
    places = [place for place, i in enumerate(cohort) if i in ids]
    levels = [[level[place] for place in places] for level in map(unpack, record.get("levels", ()))]
    return Exchange(ended.round, int(record.get("participants", len(ended.cohort or ()))), ids.intersection(cohort),
                    up, down, "exact" not in record, rejected, reduced or frozenset(), dict(edges),
                    hierarchy([cohort[place] for place in places], levels) if levels else (),
                    int(record.get("forwarded", 0)))


def _evaluation_clients(start: Started, e: Experiment) -> Federation:
    """The clients of a run that described only those on which it evaluates."""
    if e.partition.splits_columns:   # one entry stands for all parties
        columns = [[*map(str, some)] for some in dict(e.partition).get("columns") or ()]
        count = len(columns) or e.stated_clients or 1
        return Federation(count, range(count), [sum(start.clients[0]["groups"])] * count, columns=columns)
    clients = start.clients[::described(len(start.clients)).step]
    labels, groups = (Mix(names, [c[key] for c in clients]) if len(names) > 1 else None
                      for key, names in (("labels", start.labels), ("groups", start.groups)))
    stated = (dict(part).get("clients") for part in (e.partition, *parts_in(e.partition)))
    count = next(filter(None, stated), start.clients[-1]["client"] + 1)   # a lower bound, if the data decide it
    return Federation(count, [c["client"] for c in clients], [c["train"] + c["held_out"] for c in clients],
                      [c["name"] for c in clients if "name" in c], labels, groups)
