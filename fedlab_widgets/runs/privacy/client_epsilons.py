"""What each client of a run spent: a ledger per client, where the guarantee is the client's and not the model's."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import TYPE_CHECKING

import torch

from ...core.accounting.local_ledger import LocalLedger
from ...core.errors import BadInput
from ...engine.build_world import rows_of
from ...engine.privacy.privacy_record import PrivacyRecord
from ...parts.local.private_guarantee import charged_rounds
from .privacy_guarantees import privacy_guarantees

if TYPE_CHECKING:
    import pandas as pd

FEW = 100    # different ledgers up to which each client's own is asked
GRID = 0.02  # beyond: chances of a row are rounded up by this share at most, so that clients share ledgers


def client_epsilons(run) -> pd.DataFrame:
    """Compute the epsilon of each evaluation client under DP-SGD or local DP.

    With `local=fl.PrivateSGD()`, epsilon protects any one sample of the client, with Poisson sampling at rate
    q_k = batch / n_k over all its local steps, and includes any fairness statistics. It is an upper bound from a coarse
    privacy loss distribution (within 0.5% in the cases checked); if more than 100 clients need different accountants,
    q_k is rounded up by at most 2%. With `privatise=fl.LocalDP()`, it protects all data of the client.

    The guarantee holds against the server, so client sampling gives no amplification. A client is charged for the
    rounds in which it participated, or could have if cohorts of more than 1000 were not recorded. Clients' data are
    disjoint, so the largest epsilon holds for all clients in the table; `evaluate.clients` may make that a subset.

    Source: Abadi et al. (2016); parallel composition, McSherry (2009).

    Args:
        run: A run with one of these two mechanisms.

    Returns:
        A data frame with one row per client: its sample count n_k, rounds, q_k, steps, delta, epsilon, and `whose`, the
        protected unit, which is also in `frame.attrs`. DP-SGD adds `noise_multiplier`, and a qualified guarantee
        `caveats`. With `unit="person"`, q_k refers to the further column `persons`.

    Raises:
        BadInput: If the run has neither mechanism, or has not started.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.client_epsilons(fl.run(fl.recipe("dp-sgd-local"))).epsilon.max()  # doctest: +SKIP
    """
    import pandas as pd

    from ...core.events import RoundEnded, Started
    from ...parts.local.private_sgd import PrivateSGD
    from ...parts.privatise.local_noise import LocalDP

    e, table = run.experiment, run.clients
    per_sample = isinstance(local := e.local.optimiser_in_force, PrivateSGD)
    if not (per_sample or isinstance(e.privatise, LocalDP)):
        raise BadInput(f"{run.path} has no per-client privacy accounting: it has local = {e.local!r} and privatise "
                       f"= {e.privatise!r}; run it with local=fl.PrivateSGD() or privatise=fl.LocalDP()")
    if not len(table):
        raise BadInput(f"{run.path} has not started yet; resume it first")
    ended = [event for event in run.events if isinstance(event, RoundEnded)]
    whole = any(event.cohort is None for event in ended)
    table = table[["train"]].rename(columns={"train": "rows"}).assign(
        rounds=len(ended) if whole else run.clients.trips)
    start = next(event for event in run.events if isinstance(event, Started))
    if start.pooled:   # one client holds all samples
        table = table.head(1).assign(client=0, rows=start.pooled, rounds=len(ended)).set_index("client")
    if kinds := privacy_guarantees(run)[0].caveat_kinds:
        table["caveats"] = ", ".join(kinds)
    record = PrivacyRecord(e, run.events)
    if per_sample:
        depends_on_all = local.epsilon is not None or record.demands or local.protects_persons
        if local.protects_persons:
            table.insert(1, "persons", table.index.map(record.protected_counts()))
        sizes = record.protected_counts().values() if depends_on_all else table.rows.clip(lower=1).tolist()
        table["rounds"] = charged_rounds(local, record, table.index, record.rounds)
        unit = "person" if local.protects_persons else e.task.privacy_unit(lambda: rows_of(e.task))[0]
        tables = [_of_rows(local, local.account_of(record, sizes, clients[0]), record, table.loc[clients], unit)
                  for clients in local._by_target(table.index)]
        return pd.concat(tables).loc[table.index]
    settings = start.settings
    ledger = LocalLedger(e.privatise.mechanism, settings["noise_multiplier"], settings["delta"])
    spent = {n: math.inf if record.adds_no_noise("privatise") else ledger.epsilon(int(n))
             for n in table.rounds.unique()}
    table = table.assign(q=1.0, steps=table.rounds, delta=ledger.delta, epsilon=table.rounds.map(spent))
    return _signed(table, "all data of the client, against the server")


def _of_rows(local, account, record, table, unit):
    sizes = table.persons if local.protects_persons else table.rows
    steps = local.steps_of(torch.tensor(sizes.values), max(int(sizes.max()), 1)).numpy() * table.rounds
    q = (local.expected_batch / sizes.clip(lower=1)).clip(upper=1.0)
    rates = q.tolist()
    if len(set(zip(q, steps, strict=True))) > FEW:
        rates = [min(1.0, math.exp(GRID * math.ceil(math.log(rate) / GRID))) for rate in rates]
    finished = record.rounds == record.experiment.rounds
    spent = []
    for size, rate, rounds in zip(sizes.tolist(), rates, table.rounds.tolist(), strict=True):
        if size and record.rounds:
            rounded = replace(account, workloads={size: account.workloads[size]._replace(rate=rate)})
            spent.append(rounded.epsilon([(size, rounds)], finished))
        else:
            spent.append(0.0)
    noise = sizes.map(account.multipliers)
    if record.adds_no_noise("local"):
        noise, spent = 0.0, math.inf
    table = table.assign(q=q, steps=steps, delta=local.delta, epsilon=spent, noise_multiplier=noise)
    attacker = "the server" if local._noise_shares(record.experiment) == 1 else "whoever sees only the sums"
    return _signed(table, f"any one {unit} of the client, against {attacker}")


def _signed(table, whose: str):
    table = table.assign(whose=whose)
    table.attrs["whose"] = whose
    return table
