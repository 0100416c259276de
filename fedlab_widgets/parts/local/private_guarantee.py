"""The guarantee of a run with DP-SGD, from the rounds in which its clients trained."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.spec.guarantee import (
    DISTRIBUTED,
    FILE_SIZES,
    OTHER_CLIENT,
    PERSON_AT_CLIENT,
    SEVERAL_CLIENTS,
    SHARED,
    Guarantee,
)
from ..task.preprocessing import pooled_statistics

if TYPE_CHECKING:
    from ...engine.privacy.privacy_record import PrivacyRecord
    from ...experiments.experiment import Experiment
    from .private_sgd import PrivateSGD


def charged_rounds(private: PrivateSGD, record: PrivacyRecord, clients: Iterable[int], round: int) -> list[int]:
    """The rounds up to this one in which each client trained; an upper bound where cohorts are not recorded."""
    repeats = sum(repeated <= round for repeated in record.repeated_rounds)
    return [rounds + repeats for rounds in _recorded_rounds(private, record, clients, round)]


def _recorded_rounds(private: PrivateSGD, record: PrivacyRecord, clients: Iterable[int], round: int) -> list[int]:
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
    try:
        sizes = record.protected_counts()
    except BadInput:
        if start is None:
            raise
        unknown = replace(guarantee, spent=lambda round: math.inf, covers="unknown without the data")
        if record.repeated_rounds:
            return unknown
        if target := max(private._epsilons, default=None):
            planned = private.budget_rounds or e.rounds
            return replace(guarantee, spent=lambda round: target if round <= planned else math.inf)
        if record.demands or private.protects_persons:  # this needs the clients that are unknown
            return unknown
        sizes = {client["client"]: client["train"] for client in start.clients}
        covers = "the updates of the evaluation clients; the others' epsilon is unknown without the data"
        guarantee = replace(guarantee, covers=covers)
    account = private.account_of(record, sizes.values())
    clients = {client: sizes[client] for client in e.participation(record.clients).eligible if sizes.get(client)}

    accounts = [(private.account_of(record, sizes.values(), group[0]), group) for group in private._by_target(clients)]

    def after(round: int, group: Iterable[int] = clients) -> tuple[list[tuple[int, int]], bool]:
        """Each client's size and number of rounds, and whether the run has finished."""
        rounds = charged_rounds(private, record, group, round)
        return [*zip((clients[client] for client in group), rounds, strict=True)], round == e.rounds

    def spent(round: int) -> float:
        return max((own.epsilon(*after(round, group)) for own, group in accounts), default=0.0)

    def spent_on(round: int) -> dict[str, float]:
        shares = [own.breakdown(*after(round, group)) for own, group in accounts]
        return {name: max(each[name] for each in shares) for name in shares[0]}

    if record.demands:
        guarantee = replace(guarantee, spent_on=spent_on)
    if (shares := private._noise_shares(e)) > 1:
        fractions = _unknown_noise(e, record.clients, len(clients), shares)
        guarantee = replace(
            guarantee,
            against=lambda round: {
                who: account.with_less_noise(fraction).epsilon(*after(round)) for who, fraction in fractions.items()
            },
        )
    return replace(guarantee, spent=spent)


def _unknown_noise(e: Experiment, clients: int, with_samples: int, shares: int) -> dict[str, float]:
    """For each attacker, the least fraction of the noise's variance that hides another client's samples from it."""
    known = e.participation(clients)
    contributors = with_samples if known.exact and known.rate == 1 else shares
    server = {"the server, which sees only the secure sum": 1.0} if e.encode.sums else {}
    return {
        "a reader of the model": 1.0,
        OTHER_CLIENT: min((contributors - 1) / shares, 1.0),
        **server,
        "a server that sees each update": 1 / shares,
    }


def _in_words(private: PrivateSGD, record: PrivacyRecord) -> Guarantee:
    """The guarantee without its epsilon."""
    task = record.experiment.task
    unit, limit = task.privacy_unit(record.data)
    relation = f"add or remove one {unit}" + (f"; {limit}" if limit else "")
    kinds = [kind for kind, _ in record.caveats]
    is_secret = record.has_secret_noise or private.secret_noise or task.at_sites
    public = FILE_SIZES if is_secret and record.protects_file else task.public_sizes
    if private.protects_persons:
        unit = PERSON_AT_CLIENT if SEVERAL_CLIENTS in kinds else "person"
        relation = "add or remove all samples of one ID at one client; a person at m clients has up to m times ε and δ"
        public = f"the numbers of persons, {public}"
    if pooled := pooled_statistics(task):
        public += f", and {pooled}"
    sent = "update and fairness statistic" if record.demands else "update"
    covers = f"every {sent} that a client sends"
    if task.at_sites:
        covers = "the updates that the server used; each site's ledger also counts late and unused ones, and other runs"
    trust = f"no server is trusted; {public} are public"
    if record.experiment.distribute.pools:
        covers, trust = "the trained model", f"whoever pools the samples is trusted; {public} are public"
    mechanism = "DP-SGD"
    if (shares := private._noise_shares(record.experiment)) > 1:
        is_masked = record.experiment.encode.sums
        mechanism = DISTRIBUTED if is_masked else SHARED
        if private.protects_persons:  # the sum adds a person's gradients at several clients, but not their noise
            relation = "add or remove all samples of one ID, which must all be at one client"
        covers = f"the sum of each {sent} over the clients, and so the models"
        server = "the server follows the protocol" if is_masked else "the server is trusted"
        if is_masked and is_secret:
            server += ", which is simulated with seeded masks"
        trust = f"{server}, and {shares:,} clients of each round add noise and keep it secret; {public} are public"
    return Guarantee(mechanism, unit, private.slot, relation, covers, trust, private.delta, seeded=not is_secret)
