"""Matching the predictions of an audit with its outcomes, which another program may have spelled differently."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from ..core.data.favourable import NO, YES, ask_for_favourable, evident_favourable
from ..core.errors import BadInput
from ..core.identifiers import NUMBER, PLACEHOLDERS, in_order, match, matcher

MANY = 1000   # distinct values beyond which a column is surely not one of labels
UNKNOWN = PLACEHOLDERS - {"none"} | {"?", "n/k", "unknown", "not known", "missing"}


class Labels(NamedTuple):
    """The two classes of an audit. `outcomes` and `predictions` give each value's class, or -1 to omit its rows."""

    names: tuple[str, ...]
    favourable: int
    outcomes: list[int]
    predictions: list[int]
    notes: list[str]


def labels_of(outcomes: Sequence[Any], predictions: Sequence[Any], favourable: Any, ordered: bool = False) -> Labels:
    """Match the distinct predictions with the distinct outcomes, and reduce both to favourable or not.

    Args:
        outcomes: The distinct outcomes, in order.
        predictions: The distinct predictions.
        favourable: A value of either column. None stands for 1, True or yes beside their opposite.
        ordered: Whether the user declared the order of the outcomes.

    Raises:
        BadInput: If the columns do not hold the same classes, or the favourable one is unknown.
    """
    truths = [value for value in outcomes if not _is_unknown(value, outcomes, predictions, favourable)]
    answers = [value for value in predictions if not _is_unknown(value, predictions, outcomes, favourable)]
    meant, notes = _meanings(truths, answers)
    strange = [answer for answer in answers if meant[answer] not in truths]
    labels = [*truths, *strange]
    if not ordered and len(labels) == 2:
        by_name = {str(label): label for label in labels}
        labels = [by_name[name] for name in in_order(by_name)]
        if all(_side(label) is not None for label in labels):
            labels.sort(key=lambda label: bool(_side(label)))
    if favourable is None and (evident := evident_favourable(labels)) is not None:
        favourable = labels[evident]
    good = None if favourable is None else _find(favourable, [*meant.items(), *zip(labels, labels, strict=True)])
    unpredicted = set(truths) - set(meant.values())
    if strange and (len(labels) > MANY or not _compatible(truths, strange, unpredicted, good)):
        raise BadInput(f"prediction contains {strange[0]!r}, which is not an outcome: outcome contains {_some(truths)} "
                       f"and prediction contains {_some(answers)}; pass predicted labels in the form of the outcomes, "
                       "e.g. score > 0.5, not scores")
    if strange and len(truths) > 1:
        notes.append(f"prediction contains {_some(strange)}, which outcome does not; it counts as not favourable")
    _check(labels, favourable, good)
    if len(labels) == 2:
        names, place = tuple(map(str, labels)), {label: i for i, label in enumerate(labels)}
    else:
        names, place = (f"not {good}", str(good)), {label: int(label == good) for label in labels}
    return Labels(names, place[good], [place[v] if v in truths else -1 for v in outcomes],
                  [place[meant[v]] if v in meant else -1 for v in predictions], notes)


def _meanings(truths: list[Any], answers: list[Any]) -> tuple[dict[Any, Any], list[str]]:
    """The outcome that each prediction stands for (itself if none), and a note if they were spelled differently."""
    by_name = {str(truth): truth for truth in truths}
    find, same = matcher(by_name), {truth: truth for truth in truths}
    sides: dict[Any, Any] = {_side(truth): truth for truth in truths}
    folded: dict[Any, Any] = {_folded(truth): truth for truth in truths}
    meant, respelled = {}, []
    for answer in answers:
        if (name := find(answer)) is not None or answer in same:
            meant[answer] = same[answer] if name is None else by_name[name]
            continue
        meant[answer] = answer
        for index, key in ((folded, _folded(answer)), (sides, _side(answer))):
            if len(index) == len(truths) and None not in index and key in index:
                meant[answer] = index[key]
                respelled.append(f"{answer} as {index[key]}")
                break
    told = " and ".join(respelled[:5])
    return meant, [f"outcome and prediction are written differently: interpreted {told}"] if told else []


def _compatible(truths: list[Any], strange: list[Any], unpredicted: set[Any], good: Any) -> bool:
    """Whether predictions that are no outcome can be classes of their own, rather than other spellings or scores."""
    if any(isinstance(answer, float) and not answer.is_integer() for answer in strange):
        return False
    if len(truths) == 1:   # everybody had the same outcome
        return len(strange) == 1 and (not unpredicted or all(_side(v) is not None for v in (*truths, *strange)))
    if len(truths) == 2:
        return not unpredicted and good in truths
    return len(unpredicted) < len(truths) and good not in (*strange, *unpredicted)


def _check(labels: list[Any], favourable: Any, good: Any) -> None:
    if len(labels) == 1:
        raise BadInput(f"outcome and prediction have only the value {labels[0]!r}; at least two labels are needed")
    if len(labels) > MANY:
        raise BadInput(f"outcome has {len(labels):,} different values ({_some(labels)}); pass labels, e.g. score > "
                       "0.5, not scores")
    if favourable is None:
        raise BadInput(f"an audit compares how often groups get the favourable label; {ask_for_favourable(labels)}")
    if good is None:
        raise BadInput(f"favourable = {favourable!r} is not a value of outcome or prediction; they contain "
                       f"{_some(labels)}")


def _find(value: Any, spellings: list[tuple[Any, Any]]) -> Any:
    """The label that a value stands for, given (spelling, label) pairs; None if there is none."""
    by_name = {str(spelling): label for spelling, label in spellings}
    name = match(value, by_name)
    return next((label for spelling, label in spellings if spelling == value), None) if name is None else by_name[name]


def _is_unknown(value: Any, column: Sequence[Any], other: Sequence[Any], favourable: Any) -> bool:
    """Whether a value says "not known": such a word, or any word among numbers, that the other column does not hold."""
    if not isinstance(value, str) or not 2 < len(column) <= MANY or value == favourable or NUMBER.fullmatch(value):
        return False
    numbers = sum(bool(NUMBER.fullmatch(str(each))) for each in column)
    return _folded(value) not in map(_folded, other) and _side(value) is None and (
        value.lower() in UNKNOWN or numbers >= max(2, len(column) / 2))


def _side(value: Any) -> bool | None:
    word = str(value).lower()
    return True if word in YES else False if word in NO else None


def _folded(value: Any) -> str:
    return str(value).strip(" .").casefold()


def _some(values: Sequence[Any]) -> str:
    return ", ".join(map(repr, values[:5])) + (", …" if len(values) > 5 else "")
