"""What a request takes away only after a confirmation: the user's data, their model, and privacy."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

from ...core.language import translate
from ...core.spec.part import Part, built_in_name, parts_in
from ..experiment import Experiment
from ..supplied import is_supplied
from .clauses import clauses
from .sentence import Sentence


def losses(old: Experiment, new: Experiment, privacy: bool) -> Iterator[str]:
    """A sentence for each kind of loss. With `privacy`, weaker privacy counts as one."""
    if {type(part) for part in parts_in(old) if _is_own(part)} - {*map(type, parts_in(new))}:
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


def _is_own(part: Part) -> bool:
    """Whether it holds the user's data, their partition or their model, or names the files of one."""
    return part.slot in ("task", "partition", "net") and (
        is_supplied(part) or not built_in_name(part) or "path" in type(part).model_fields)


def _as_strong(new: Part, old: Part) -> bool:
    """Only the accountant can compare a budget with a noise level, so a first budget counts as no loss."""
    now, before = dict(new), dict(old)
    less_noise = not now.get("epsilon") and (now.get("noise_multiplier") or 0) < (before.get("noise_multiplier") or 0)
    return type(new) is type(old) and not less_noise and all(
        (now.get(name) or inf) <= (before.get(name) or inf) for name in ("epsilon", "delta"))
