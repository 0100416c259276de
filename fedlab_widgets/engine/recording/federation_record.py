"""Describes the federation of an experiment, before a run and for its record, and the exchange of a round."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

import numpy as np
import torch
from torch import Tensor

from ...core.federation import MAX_CLIENTS, MAX_EDGES, Federation, Mix, described
from ...core.federation_format import pack, to_record
from ...core.messages import UPDATE
from ...core.round_state import Round
from ...core.spec.part import parts_in
from ...core.types import payload_bytes
from ...core.user_code.user_objects import runs_user_code
from ...parts.contributions import declared_messages
from ...parts.partition.base import skewed_mix
from ..plan import Plan, liars

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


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
    if e.attack is not None and isinstance(e.attack.malicious, tuple):
        malicious = included.intersection(e.attack.malicious)
    else:
        malicious = included.intersection(liars(e.active_attack, count, e.seed, eligible).tolist())
    form: Any = "vertical" if e.partition.splits_columns else "star"
    if (user_code or not runs_user_code(*parts_in(e))) and declared_messages(e)[UPDATE].peer:
        form = "peers"
    federation = replace(federation, excluded=ids - included, malicious=malicious, masked=e.encode.sums, edges=(),
                         tree=(), noise=frozenset(), form=form, skewed=skewed_mix(e.partition))
    for part in parts_in(e):
        if user_code or not runs_user_code(part):
            federation = type(part).describe_federation(part, federation, e, eligible)
    return federation


def federation_record(plan: Plan) -> dict[str, Any]:
    """The value of `Started.federation` and `Branched.federation`."""
    e, shards, data = plan.experiment, plan.world.shards.before_pooling, plan.world.data
    step, partition = described(shards.clients).step, cast(Any, e.partition)

    def counts(name: str, kinds: int, of: Any = shards) -> Tensor:
        array = getattr(of, name).cpu().long().numpy()
        sizes = of.rows if plan.world.phase is None else of.train   # validation samples cover all tasks
        spans = zip(of.offsets[::step].tolist(), sizes[::step].tolist(), strict=True)
        own = torch.from_numpy(np.stack([np.bincount(array[a:a + n] + 1, minlength=kinds + 1)[1:] for a, n in spans]))
        return own + counts(name, kinds, of.unlabelled) if of.unlabelled else own

    classes = data.labels if data.kind == "classification" or e.net.own_task else ()
    labels = counts("true_labels", len(classes)) if classes else torch.empty(0)
    found = with_data(shards.clients, labels, counts("group", len(data.groups)), classes, data.groups,
                      plan.client_names, partition.column_names(data) if partition.splits_columns else ())
    with plan.seeded("federation", 0, 0, *parts_in(e)):
        # Pooled clients only supply samples, so they have no roles.
        return to_record(with_settings(found, e) if plan.world.pooled_panel is None else found)


def exchange_record(round: Round, verdicts: Mapping[str, np.ndarray]) -> dict[str, Any]:
    """The value of `RoundEnded.exchange`, without what the event or the federation already says.

    `verdicts` are masks [C] of the "rejected" and the "reduced" updates, as far as they are known.
    """
    plan, log, cohort = round.plan, round.transfers, round.cohort.ids.numpy()
    if plan.world.pooled_panel is not None:   # all clients' samples were used, and none of them transmitted anything
        count = plan.world.shards.before_pooling.clients
        nothing = pack(cohort[:0])
        everybody = {"participants": count, "cohort": pack(np.array(described(count)))} if len(cohort) else {}
        return {"up": nothing, "down": nothing, "ids": nothing} | everybody
    ids = described(plan.world.clients)
    shown = cohort % ids.step == 0
    (up, exact_up), (down, exact_down) = log.by_client("up", cohort, ids), log.by_client("down", cohort, ids)
    active = np.flatnonzero(up | down)
    record: dict[str, Any] = {"up": pack(up[active]), "down": pack(down[active])}
    record |= {name: pack(cohort[mask & shown]) for name, mask in verdicts.items()}
    if not np.array_equal(active * ids.step, cohort[shown]):
        record["ids"] = pack(active * ids.step)
    if len(cohort) > MAX_CLIENTS:
        record |= {"participants": len(cohort), "cohort": pack(cohort[shown])}
    if not (exact_up and exact_down):
        record["exact"] = False
    if log.links:
        links = torch.cat(log.links, dim=1).numpy()
        links = links[:, (links[:2] % ids.step == 0).all(0) & (links[0] != links[1])]
        record["links"] = [*map(pack, links[:, ::described(links.shape[1], MAX_EDGES).step])]
    elif UPDATE in log.copies:   # over the federation's edges
        record["per_edge"] = pack(log.per_client(UPDATE, len(cohort)).numpy()[shown])
    if levels := plan.experiment.network.aggregators_of(len(cohort), torch.from_numpy(np.flatnonzero(shown))):
        record |= {"levels": [*map(pack, levels)], "forwarded": payload_bytes(plan.meant.width, plan.world.dtype)}
    return record
