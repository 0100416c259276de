"""Which clients are excluded or malicious, and the changes to an experiment that give a client another role."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import torch
from torch import Tensor

from ....core.errors import BadInput
from ....core.language import translate
from ....engine.plan import liars
from ....experiments.experiment import Experiment
from ....experiments.paths import clients_path, value_at
from ....parts.attack.sign_flip import SignFlip
from ...kit import field_texts
from .main_controls import sampling
from .partition_preview import preview_of

ROLES = ("included", "excluded", "malicious")
MAX_IDS = 10_000   # client IDs that a click may write into an experiment; a million take seconds to validate
DEFAULT_ATTACK = SignFlip()
Roles = dict[str, tuple[int, ...]]   # the IDs of the "excluded" clients and of the "attackers"


def mask(clients: int, of: Iterable[int]) -> Tensor:
    """A boolean mask of shape [clients] for these IDs. IDs out of range are ignored."""
    if isinstance(of, range):
        return torch.ones(clients, dtype=torch.bool)
    out = torch.zeros(clients, dtype=torch.bool)
    out[[i for i in of if i < clients]] = True
    return out


def ids(selected: Tensor) -> tuple[int, ...]:
    """The IDs in a boolean mask."""
    return tuple(selected.nonzero()[:, 0].tolist())


def included(e: Experiment, clients: int) -> Tensor:
    """The mask of clients that may be sampled."""
    return mask(clients, e.participation(clients).eligible)


def malicious(e: Experiment, clients: int) -> Tensor:
    """The mask of malicious clients, drawn from the seed as the run will draw them."""
    if e.attack is not None and isinstance(e.attack.malicious, tuple):
        return mask(clients, e.attack.malicious)
    eligible = e.participation(clients).eligible
    eligible = eligible if isinstance(eligible, range) else [i for i in eligible if i < clients]
    return mask(clients, liars(e.active_attack, clients, e.seed, eligible).tolist())


def no_choice(e: Experiment) -> str:
    """Why no client can be excluded; empty if the schedule allows it."""
    if "clients" in type(e.schedule).model_fields:
        return ""
    return translate("The schedule {name} selects its own clients.", name=field_texts.title(e.schedule))


def client_count(e: Experiment) -> int | None:
    """The number of clients; None if the data determine it and cannot be partitioned."""
    if (path := clients_path(e.partition)) and (count := value_at(e, path)):
        return int(count)
    preview = preview_of(e)[0]
    return len(preview.sizes) if preview else None


def included_count(e: Experiment) -> int | None:
    """The number of clients that may be sampled, to which the percentages of the controls refer."""
    return sampling(e, client_count(e))[1]


def keeps_roles(e: Experiment, clients: int | None) -> bool:
    """Whether another number of clients still has those that are excluded or named as malicious, and an attacker."""
    if not clients or not (count := client_count(e)) or clients >= count:
        return True
    attackers = malicious(e, count)
    loses_excluded = dict(e.schedule).get("clients") and not included(e, count)[clients:].all()
    loses_named = e.attack and isinstance(e.attack.malicious, tuple) and attackers[clients:].any()
    return not (loses_excluded or loses_named) and bool(malicious(e, clients).any() or not attackers.any())


def with_inclusion(e: Experiment, clients: int, client: int, wanted: bool) -> Roles:
    """The roles after including or excluding a client. Raises BadInput if that is not possible."""
    if reason := no_choice(e):
        raise BadInput(reason)
    selected = included(e, clients)
    selected[client] = wanted
    if not selected.any():
        raise BadInput(translate("At least one client must participate."))
    if MAX_IDS < selected.sum() < clients:
        raise BadInput(translate("At most {n:,} clients can be selected one by one. Reduce the participation instead, "
                                 "or use fl.Synchronous(clients=(0, 1, 2)).", n=MAX_IDS))
    return {"excluded": ids(~selected)}


def with_malice(e: Experiment, clients: int, client: int, wanted: bool) -> Roles:
    """The roles after making a client malicious or honest. Raises BadInput for too many."""
    selected = malicious(e, clients)
    selected[client] = wanted
    if selected.sum() > MAX_IDS:
        raise BadInput(translate("At most {n:,} malicious clients can be selected one by one. Set their share instead, "
                                 "or use fl.SignFlip(malicious=(0, 1, 2)).", n=MAX_IDS))
    return {"attackers": ids(selected)}


def with_role(e: Experiment, clients: int, client: int, role: str) -> Roles:
    """The roles after giving a client one of `ROLES`. All others keep theirs."""
    roles: Roles = {}
    if bool(included(e, clients)[client]) == (role == "excluded"):
        roles = with_inclusion(e, clients, client, role != "excluded")
    attackers = malicious(e, clients)
    # A share of malicious clients is drawn among the included ones: pin them, or they would move.
    if bool(attackers[client]) != (role == "malicious") or roles and attackers.any():
        roles |= with_malice(e, clients, client, role == "malicious")
    return roles


def exclusion(e: Experiment, excluded: tuple[int, ...]) -> dict[str, Any] | None:
    """The changes that exclude exactly these clients; None if none of them exists any more."""
    if no_choice(e) or not (clients := client_count(e)):
        return None
    selected = ~mask(clients, excluded)
    if excluded and not 0 < selected.sum() <= min(clients - 1, MAX_IDS):
        return None
    unseen = dict(e.schedule).get("unseen")   # a share of the clients, which the list replaces
    listed = {"schedule.unseen": 0.0, "evaluate.adapt_steps": e.adaptation_steps} if unseen else {}
    return listed | {"schedule.clients": ids(selected) if excluded else None}


def corruption(e: Experiment, attackers: tuple[int, ...]) -> dict[str, Any] | None:
    """The changes that make exactly these clients malicious; None if none of them exists any more."""
    if not attackers:
        return {"attack": None}
    if not (existing := ids(mask(client_count(e) or 0, attackers))):
        return None
    attack = e.attack or DEFAULT_ATTACK
    cleared = {"malicious_count": None} if attack.malicious is None else {}
    return {"attack": attack.model_copy(update={"malicious": existing, **cleared})}


def departed(e: Experiment) -> dict[str, Any]:
    """The changes that drop the IDs of clients that no longer exist from lists that were given as such."""
    chosen, attackers = getattr(e.schedule, "clients", None) or (), getattr(e.attack, "malicious", ())
    attackers = attackers if isinstance(attackers, tuple) else ()
    if not (chosen or attackers) or not (clients := client_count(e)):
        return {}
    changes: dict[str, Any] = {}
    if max(chosen, default=0) >= clients:
        left = tuple(i for i in chosen if i < clients)
        changes["schedule.clients"] = left if 0 < len(left) < clients else None
    if max(attackers, default=0) >= clients:
        left = tuple(i for i in attackers if i < clients)
        changes |= {"attack.malicious": left} if left else {"attack": None}
    return changes
