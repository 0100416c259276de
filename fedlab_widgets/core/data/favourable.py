"""The class that is good to get. Only the user knows it, unless the labels say no and yes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ..advice import advice
from ..spec.problem import Problem
from ..text import listed

if TYPE_CHECKING:
    from .client_data import Data
    from .metrics import Metric

YES, NO = {"yes", "y", "true", "t", "1", "1.0"}, {"no", "n", "false", "f", "0", "0.0"}


def evident_favourable(labels: Sequence[Any]) -> int | None:
    """The position of 1, True or yes, if the only other label is 0, False or no.

    >>> evident_favourable(["Yes", "no"]), evident_favourable(["approved", "denied"])
    (0, None)
    """
    words = [str(label).lower() for label in labels]
    if len(words) != 2 or NO.isdisjoint(words) or YES.isdisjoint(words):
        return None
    return int(words[1] in YES)


def ask_for_favourable(labels: Sequence[Any]) -> str:
    """The fix in a refusal of something that needs the favourable class."""
    named = listed([*map(repr, labels[:10])] or ["the classes"])
    return f"say which of {named} is good to get: {advice('favourable', 'pass favourable= with the data')}"


def unnamed_class(metrics: Sequence[Metric], data: Data) -> Iterator[Problem]:
    """A refusal if a metric scores one of two classes, and nothing says which."""
    if len(data.labels) != 2 or data.favourable is not None or data.positive is not None:
        return
    swapped = replace(data, positive=0)  # a function with its own pos_label ignores this
    if needing := [metric.name for metric in metrics if metric.positive(data) != metric.positive(swapped)]:
        yield Problem(f"the metric {needing[0]} scores only one class", ask_for_favourable(data.labels), "task")
