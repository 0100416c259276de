"""The guarantee of a run with DP-SGD, from the rounds in which its clients trained."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.spec.guarantee import Guarantee
from ..task.preprocessing import pooled_statistics
from .unshared import NOTHING_SENT

if TYPE_CHECKING:
    from ...engine.privacy_record import PrivacyRecord
    from .private_sgd import PrivateSGD


def charged_rounds(private: PrivateSGD, record: PrivacyRecord, clients: Iterable[int], round: int) -> list[int]:
    """The rounds up to this one in which each client trained; an upper bound where cohorts are not recorded."""
    cohorts = [record.ended[r].cohort for r in range(1, round + 1) if r in record.ended]
    listed = Counter(client for cohort in cohorts for client in cohort or ())
    unlisted = round - sum(cohort is not None for cohort in cohorts)
    if not unlisted or record.planned_rounds is None:
        return [listed[client] + unlisted for client in clients]
    further = max(round - (private.budget_rounds or record.experiment.rounds), 0)
    most = (record.planned_rounds + further).tolist()
    return [min(listed[client] + unlisted, most[client]) for client in clients]


def guarantee_of(private: PrivateSGD, record: PrivacyRecord) -> Guarantee:
    """The largest epsilon of any client."""
    e, start, guarantee = record.experiment, record.start, _in_words(private, record)
    if NOTHING_SENT in record.caveats:
        return replace(guarantee, spent=lambda round: math.inf, covers="the clients' own models")
    try:
        sizes = record.training_sizes()
    except BadInput:
        if start is None:
            raise
        if (target := private.epsilon) is not None:
            planned = private.budget_rounds or e.rounds
            return replace(guarantee, spent=lambda round: target if round <= planned else math.inf)
        if record.demands:  # their noise depends on the clients that are unknown
            return replace(guarantee, spent=lambda round: math.inf, covers="unknown without the data")
        sizes = {client["client"]: client["train"] for client in start.clients}
        covers = "the updates of the evaluation clients; the others' epsilon is unknown without the data"
        guarantee = replace(guarantee, covers=covers)
    account = private.account_of(record, sizes.values())
    clients = {client: sizes[client] for client in e.participation(record.clients).eligible if sizes.get(client)}

    def after(round: int) -> tuple[list[tuple[int, int]], bool]:
        """Each client's size and number of rounds, and whether the run has finished."""
        rounds = charged_rounds(private, record, clients, round)
        return [*zip(clients.values(), rounds, strict=True)], round == e.rounds

    if record.demands:
        guarantee = replace(guarantee, spent_on=lambda round: account.breakdown(*after(round)))
    return replace(guarantee, spent=lambda round: account.epsilon(*after(round)))


def _in_words(private: PrivateSGD, record: PrivacyRecord) -> Guarantee:
    task = record.experiment.task
    (unit, limit), pooled = task.privacy_unit(record.data), pooled_statistics(task)
    relation = f"add or remove one {unit}" + (f"; {limit}" if limit else "")
    public = "the clients' sample counts" + (f" and {pooled}" if pooled else "")
    sent = "update and fairness statistic" if record.demands else "update"
    covers = f"every {sent} that a client sends"
    if task.at_sites:
        covers = "the updates that the server used; each site's ledger also counts late and unused ones, and other runs"
    trust = f"no server is trusted; {public} are public"
    if record.experiment.distribute.pools:
        covers, trust = "the trained model", f"whoever pools the samples is trusted; {public} are public"
    return Guarantee("DP-SGD", unit, private.slot, relation, covers, trust, private.delta)
