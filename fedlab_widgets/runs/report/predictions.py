"""What a run predicted for whom: the `Predictions` in its record."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

import numpy as np

from ...core.errors import BadInput
from ...core.events import Evaluated, Event, Started, Stopped
from ...core.language import translate
from ...core.sample_results import unpack_columns
from ...disparity.gap_sources import DESCRIPTIONS, GapSource
from ...disparity.persons import PersonTable
from ...disparity.predictions import ATOMS, Predictions
from ...disparity.private_tables import Private, reading_of
from ...engine.build_world import rows_of
from ...experiments.experiment import Experiment
from ...experiments.supplied import is_supplied
from ...parts.evaluate.decomposition import Decomposition
from ...parts.task.base import Task
from ...parts.task.benchmarks.shipped import Adult
from ..store.stored_run import StoredRun
from .wider_intervals import counts_persons


def of_run(run: StoredRun) -> Predictions:
    """The run's predictions. They are kept with the run, so that its reports and figures share one decomposition."""
    if run._predictions is None:
        run._predictions = of_events(run.experiment, run._table_events, str(run.path))
    return run._predictions


def of_events(experiment: Experiment, events: Sequence[Event], name: str = "the run") -> Predictions:
    """The predictions of the last evaluation among the events of a run. Errors call the run `name`."""
    start, last = next((e for e in events if isinstance(e, Started)), None), _last(events)
    if start is not None and start.kind != "classification":
        raise BadInput(f"Selection rates and the disparity decomposition need a classification task, and this task's "
                       f"kind is {start.kind}. See run.groups and run.clients for {start.metric} by group and client.")
    if start is not None and not any(client["held_out"] for client in start.clients):
        raise BadInput("Groups are compared on clients' validation samples, and this run has none. Set the task's "
                       "validation share above 0, or use fewer clients.")
    if start is None or last is None:
        raise BadInput(f"{name} has no prediction counts (no round was evaluated, or the table was too large to "
                       "record); resume it, or reduce evaluate.clients")
    favourable = favourable_of(experiment.task, start.groups)
    if len(start.groups) < 2 or favourable is None:
        raise BadInput(f"the task of {name} has no groups or no favourable label to compare; choose task=adult, or "
                       "pass group= (for a table, sensitive=) and favourable= with the data")
    names = {c["client"]: c.get("name") or c["client"] for c in start.clients}   # as the data call them, where they do
    clients = [names.get(i, i) for i in last.clients or ()]
    counts, band = client_counts(last), _band(events, last.round) if null_ranges_hold(experiment, start) else None
    return Predictions(counts, start.groups, start.labels, favourable, clients,
                       held_out=True, private=_private(experiment, last), band=band, persons=persons_of(events, counts),
                       caveat="privacy noise" if experiment.task.has_noisy_counts else "")


def persons_of(events: Sequence[Event], counts: np.ndarray) -> PersonTable | None:
    """The persons behind counts [client, group, label, prediction] of a run, if some have several samples."""
    start = next(event for event in events if isinstance(event, Started))
    ends = (event.samples for event in reversed(events) if isinstance(event, Stopped))
    recorded = (unpack_columns(end.get(on)) for end in ends if isinstance(end, dict) for on in ("validation", "test"))
    return PersonTable.of(counts, start.samples_per_id, recorded)


def null_ranges_hold(e: Experiment, start: Started) -> bool:
    """Whether a run's recorded null ranges are valid. Earlier versions permuted samples, whatever the counts were."""
    return not e.task.has_noisy_counts and (start.samples_per_id == 1 or "permutes_ids" in start.settings)


def favourable_of(task: Task, groups: Sequence[str]) -> int | None:
    """The label that is good to get; None where no label is, or nobody to compare."""
    if isinstance(task, Adult):   # its load takes half a second
        return 1
    favourable = getattr(task, "favourable", None)
    return rows_of(task).favourable if favourable is None and len(groups) > 1 and not is_supplied(task) else favourable


def recorded(run: StoredRun) -> Iterator[tuple[Evaluated, np.ndarray]]:
    """Each reading whose counts are in the record, and these [client, group, label, prediction]."""
    for event in run.events:
        if isinstance(event, Evaluated) and event.counts is not None:
            yield event, client_counts(event)


def group_counts(event: Evaluated, on_test_set: bool = False) -> np.ndarray | None:
    """The counts [group, label, prediction] behind the history's gaps, or of the test set; None if not recorded."""
    if on_test_set:
        return None if event.test_counts is None else np.array(event.test_counts)
    if event.group_counts is not None:
        return np.array(event.group_counts)
    return None if event.counts is None else client_counts(event).sum(0)


def group_sizes(event: Evaluated) -> list[int]:
    """The number of samples of each group behind an evaluation's global gaps; empty if it was not recorded."""
    counts = group_counts(event)
    return event.group_sizes or ([] if counts is None else counts.sum((1, 2)).tolist())


def last_of_groups(events: Sequence[Event]) -> Evaluated | None:
    """The last evaluation that has results by group."""
    evaluations = (event for event in reversed(events) if isinstance(event, Evaluated))
    return next((event for event in evaluations if event.counts or event.group_counts or event.by_group), None)


def client_counts(event: Evaluated) -> np.ndarray:
    """The counts [client, group, label, prediction] of an evaluation that has recorded them."""
    return np.array(event.counts).reshape(event.shape or -1)


def honest_counts(event: Evaluated) -> np.ndarray:
    """`client_counts` with zeros for the malicious clients, as summaries over clients read them."""
    counts = client_counts(event)
    counts[event.malicious or []] = 0
    return counts


def reported_honest_counts(run: StoredRun) -> np.ndarray | None:
    """The `honest_counts` of the model that a run reports, if they were recorded."""
    event = _last(run._table_events)
    return None if event is None else honest_counts(event)


def private_of(run: StoredRun) -> Private | None:
    """How a run released the tables of its last reading; None where it read its counts without noise."""
    return _private(run.experiment, _last(run.events))


def _private(e: Experiment, last: Evaluated | None) -> Private | None:
    part = next((part for part in reversed(e.evaluate.readings) if isinstance(part, Decomposition)), None)
    if part is None or part.epsilon is None or last is None:
        return None
    seed = e.seed if last.secret_seed is None else last.secret_seed
    return Private(part.epsilon, part.delta, seed, last.round, reading_of(last.round, e.evaluate.every))


def _last(events: Sequence[Event]) -> Evaluated | None:
    return next((e for e in reversed(events) if isinstance(e, Evaluated) and e.counts is not None), None)


def _band(events: Sequence[Event], round: int) -> dict[str, tuple[float, float]] | None:
    """What chance reached after a round; None where that was not recorded: it comes later than the counts."""
    found = {name: value for e in events if isinstance(e, Evaluated) and e.round == round
             for name, value in e.metrics.items() if value is not None}
    band = {atom: (found.get(f"{atom}_lo", math.nan), found.get(f"{atom}_hi", math.nan)) for atom in ATOMS}
    return None if any(math.isnan(end) for ends in band.values() for end in ends) else band


def gap_population(e: Experiment | None, event: Evaluated) -> str:
    """The samples or persons on which an evaluation compares groups, in words."""
    count = sum(group_sizes(event))
    if not counts_persons(e):
        return translate(DESCRIPTIONS[event.gap_source], n=count)
    if event.gap_source == GapSource.TEST:
        return translate("{n:,} persons of the test set", n=count)
    return translate("{n:,} persons of the validation sets", n=count)
