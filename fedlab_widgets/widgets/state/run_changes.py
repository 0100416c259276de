"""How two runs differ, and since when, and which run is nearest to another."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from itertools import groupby
from typing import NamedTuple

from ...core.events import Branched
from ...core.language import translate
from ...experiments.experiment import Experiment
from ...runs.store.lineage import experiment_in
from .settings.choice_words import WordedChoice, worded_choices
from .settings.side_effects import automatic_numbers

NAMED = 3   # changes that a sentence lists


class Relation(NamedTuple):
    """How a run differs from a former one.

    Attributes:
        text: The changes in words.
        keys: Those of the changes.
        distance: How many there are.
        cause: A sentence on what a difference is due to, where that could be mistaken.
    """

    text: str = ""
    keys: tuple[str, ...] = ()
    distance: int = 0
    cause: str = ""


def data(e: Experiment) -> str:
    """Which data an experiment learns from. A withheld column or another loss is worth comparing."""
    return f"{e.task.samples_key} {dict(e.task).get('sha256')}"


def are_comparable(one: Experiment, other: Experiment) -> bool:
    """Whether two experiments have the same data, or the same table without other columns."""
    if one.task.excluded_columns != other.task.excluded_columns:
        return one.task.samples_key == other.task.samples_key
    return data(one) == data(other)


def nearest(others: Mapping[int, Relation], own: int, unfinished: Container[int] = ()) -> int | None:
    """Of runs by their order, the one that differs least, and the closest of equals.

    A finished run comes before an unfinished one, and then an earlier run before a later one.
    """
    return min(others, key=lambda other: (other in unfinished, other > own, others[other].distance, abs(own - other)),
               default=None)


def relation(former: Experiment, e: Experiment, former_branches: Sequence[Branched] = (),
             branches: Sequence[Branched] = ()) -> Relation:
    """How a run differs from a former one on the same data. Each has the points at which its settings changed.

    >>> relation(Experiment(), Experiment(aggregate="median", rounds=20)).text
    'Median + 20 rounds'
    """
    starts = sorted({0, *(point.round for point in (*former_branches, *branches))})
    periods = [worded_choices(experiment_in(start + 1, former, former_branches), experiment_in(start + 1, e, branches))
               for start in starts]
    found = [*dict.fromkeys(choice for period in periods for choice in period)]
    texts = [text for choice in found for text in _dated(choice, periods, starts)]
    distance = len(texts)
    if distance > NAMED:
        texts[NAMED - 1:] = [translate("{n:,} other settings", n=distance - NAMED + 1)]
    keys = tuple(choice.key for choice in found)
    cause = " ".join(filter(None, (_cause(former, e), automatic_numbers(former, e))))
    return Relation(" + ".join(texts), keys, distance, cause)


def _dated(choice: WordedChoice, periods: Sequence[Sequence[WordedChoice]], starts: Sequence[int]) -> list[str]:
    """A choice for each stretch of rounds in which it tells the runs apart. Period i begins after round `starts[i]`."""
    texts = []
    for applies, stretch in groupby(range(len(periods)), lambda i: choice in periods[i]):
        if applies:
            indices, text = [*stretch], choice.text
            if indices[0]:
                text = translate("{change} after round {round}", change=text, round=starts[indices[0]])
            if indices[-1] + 1 < len(starts):
                text = translate("{change} until round {round}", change=text, round=starts[indices[-1] + 1])
            texts.append(text)
    return texts


def _cause(former: Experiment, e: Experiment) -> str:
    """What came with a choice, and would be taken for the effect of pooling, or of a reconstruction attack."""
    decays = [each.local.optimiser_in_force.has_decaying_rate for each in (former, e)]
    if e.distribute.pools != former.distribute.pools and decays[0] != decays[1]:
        return translate("Only one of the runs lets its learning rate decay.")
    if former.probe == e.probe or not any(probe.curious for probe in e.probe):
        return ""
    if former.local == e.local:
        return translate("The server's attack only observes, and does not change the model.")
    return translate("The runs differ in local training; the server's attack only observes.")
