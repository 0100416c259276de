"""Describes the federation of an experiment, before a run and for its record."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from torch import Tensor

from ..core.federation import Federation, Mix, described
from ..core.messages import UPDATE
from ..core.spec.part import parts_in
from ..core.user_code.user_objects import runs_user_code
from ..experiments.experiment import Experiment
from ..parts.contributions import declared_messages
from .plan import liars


def with_data(count: int, labels: Tensor, groups: Tensor, label_names: Sequence[str], group_names: Sequence[str],
              names: Sequence[str], columns: Sequence[Sequence[int | str]]) -> Federation:
    """A federation without roles, from the described clients' sample counts by label [n, L] and by group [n, G]."""
    def mix(kinds: Sequence[str], counts: Tensor) -> Mix | None:
        return Mix([*map(str, kinds)], counts.tolist()) if len(kinds) > 1 else None

    ids, sizes = described(count), groups.sum(1).tolist()
    if columns:
        return Federation(count, ids, sizes, form="vertical", columns=[[*map(str, columns[i])] for i in ids])
    return Federation(count, ids, sizes, [*map(str, names[::ids.step])] or (), mix(label_names, labels),
                      mix(group_names, groups))


def with_settings(federation: Federation, e: Experiment, user_code: bool = True) -> Federation:
    """The same clients with the roles, links and noise of `e`. Without `user_code`, only built-in parts are asked."""
    count, ids = federation.count, frozenset(federation.ids)
    eligible: Sequence[int] = range(count)
    if user_code or not runs_user_code(e.schedule):
        eligible = e.participation(count).eligible
    if not isinstance(eligible, range):
        eligible = [i for i in eligible if i < count]   # a form may still hold the IDs of a larger federation
    included = ids if len(eligible) == count else ids.intersection(eligible)
    if e.attack is not None and isinstance(e.attack.liars, tuple):
        malicious = included.intersection(e.attack.liars)
    else:
        malicious = included.intersection(liars(e.attack, count, e.seed, eligible).tolist())
    form: Any = "vertical" if e.partition.splits_columns else "star"
    if (user_code or not runs_user_code(*parts_in(e))) and declared_messages(e)[UPDATE].peer:
        form = "peers"
    federation = replace(federation, excluded=ids - included, malicious=malicious, masked=e.encode.sums, edges=(),
                         tree=(), noise=frozenset(), form=form)
    for part in parts_in(e):
        if user_code or not runs_user_code(part):
            federation = type(part).describe_federation(part, federation, e, eligible)
    return federation
