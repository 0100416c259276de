"""What a request takes away only after a confirmation: the user's data, their model, and privacy."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from math import inf

from ...core.errors import BadInput
from ...core.language import translate
from ...core.spec.part import Part, parts_in
from ..experiment import Experiment
from ..methods.recipes import DATA_AND_MODEL, is_users_own
from ..privacy_choice import budget_of
from .clauses import clauses
from .sentence import Sentence


def losses(old: Experiment, new: Experiment, privacy: bool) -> Iterator[str]:
    """A sentence for each kind of loss. With `privacy`, weaker privacy counts as one."""
    own = {type(part) for part in parts_in(old) if part.slot in DATA_AND_MODEL and is_users_own(part)}
    if own - {*map(type, parts_in(new))}:
        yield translate("This would replace your own data or model, so it needs your confirmation.")
    protecting = [part for part in parts_in(new) if part.protected_unit]
    if privacy and any(not any(_as_strong(other, part) for other in protecting)
                       for part in parts_in(old) if part.protected_unit and not part.holds_setting):
        yield translate("This may weaken privacy, so it needs your confirmation.")


def ends_privacy(sentence: Sentence) -> bool:
    """Whether a clause is "no privacy" or "turn DP off" and nothing more, which needs no second confirmation."""
    gists = ([word.tag for word in clause.words if word.tag != "STOP" and (word.tag or not word.negatable)]
             for clause in clauses(sentence))
    return "?" not in sentence.text and any(
        gist in (["NOT", "PRIVATE"], ["PRIVATE", "OFF"], ["PRIVATE", "NOT"]) for gist in gists)


def rising_epsilon(old: Experiment, new: Experiment) -> Iterator[str]:
    """A sentence for each mechanism without a budget whose ε rises, or may rise where only the data can tell."""
    if new.rounds <= old.rounds and _workload(old) == _workload(new):
        return
    kept = {*map(type, parts_in(new))}
    for part in parts_in(old):
        if not (part.protected_unit and part.noise_added_by) or part.holds_setting:
            continue
        if type(part) not in kept or dict(part).get("epsilon"):
            continue
        if part is not old.privatise or (before := _epsilon(old)) is None or (after := _epsilon(new)) is None:
            yield translate("ε may rise, because the noise was not set by a budget. Check the forecast.")
        elif after > before * 1.001:
            yield translate("ε rises from {before} to {after}.", before=f"{before:.3g}", after=f"{after:.3g}")


def _workload(e: Experiment) -> tuple[object, ...]:
    """What ε can depend on, besides the rounds."""
    local = {name: value for name, value in e.local if name not in ("lr", "momentum", "weight_decay", "clip")}
    return e.task, e.partition, e.schedule, e.privatise, e.local.protected_unit and local


def _epsilon(e: Experiment) -> float | None:
    """The budget of `privatise`, or else its accountant's ε; None if that needs the data."""
    if e.privatise is not None and e.stated_clients:
        if budget := dict(e.privatise).get("epsilon"):
            return budget
        with suppress(BadInput):
            known = e.participation(e.stated_clients)
            ledger = e.privatise.ledger(known.sampling, len(known.eligible), e.rounds)
            return ledger.epsilon(e.rounds) if ledger else inf
    return None


def _as_strong(new: Part, old: Part) -> bool:
    """A first budget in place of a noise level counts as no loss; `rising_epsilon` compares those."""
    now, before = dict(new) | budget_of(new), dict(old) | budget_of(old)
    less_noise = not now.get("epsilon") and (now.get("noise_multiplier") or 0) < (before.get("noise_multiplier") or 0)
    return type(new) is type(old) and not less_noise and all(
        (now.get(name) or inf) <= (before.get(name) or inf) for name in ("epsilon", "delta"))
