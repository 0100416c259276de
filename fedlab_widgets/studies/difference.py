"""`fl.difference`: what was changed between two results, and what that did."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ..core.errors import BadInput
from ..core.spec.keywords import keyword_hints
from ..runs.comparison.changes_as_code import changed_settings
from ..runs.comparison.contrast import Contrast
from ..runs.comparison.difference import Difference
from ..runs.comparison.record import Record
from ..runs.report.gap_curves import listed_gaps
from ..runs.run import Run
from .sweep_results import Sweep

Result = Run | Sequence[Run] | Sweep


@keyword_hints()
def difference(before: Result, after: Result, metric: str | None = None) -> Difference:
    """Say what was changed between two results, and whether each metric is better, worse, equal or undecided.

    Two single runs get an interval that covers only the choice of held-out samples. Two to four seeds decide if all
    their differences exceed the tolerance in the same direction. More get the paired t interval. Runs on different
    test data get no verdict.

    Args:
        before: The reference: a run, a run with several `seeds`, or a list of runs that differ only in their seed,
            such as `Sweep.runs` returns. A sweep without axes can be passed as it is.
        after: The result to judge, in any of these forms.
        metric: A metric of `Run.reported` to lead with; by default, the one that the changed part aims at. A pair's
            gap, such as "parity_gap(Black - White)", is judged by its size, and its ratio as the lower over the higher.

    Returns:
        A `Difference`. It prints as a table, and has `table()`, `verdicts` and `changes`.

    Raises:
        BadInput: If an argument is not the result of one experiment, or no run has the metric.

    Example:
        >>> import fedlab_widgets as fl, tempfile
        >>> plain, out = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), rounds=2), tempfile.mkdtemp()
        >>> before = fl.run(plain, f"{out}/plain")
        >>> after = fl.run(plain.changed(encode=fl.Float16()), f"{out}/half")
        >>> fl.difference(before, after).verdicts["upload_mb"]
        'better'
    """
    first, second = _by_seed("before", before), _by_seed("after", after)
    _check_metric(metric, [*first.values(), *second.values()])
    pairs = _paired_seeds(list(first), list(second))
    found = Contrast([first[seed] for seed, _ in pairs], [second[seed] for _, seed in pairs], metric).at()
    if unpaired := len(first) + len(second) - 2 * len(pairs):
        note = f"Runs without a partner of the same seed are left out ({unpaired} of {len(first) + len(second)})."
        return replace(found, notes=(*found.notes, note))
    return found


def _paired_seeds(first: list[int], second: list[int]) -> list[tuple[int, int]]:
    """The seeds that both results have. Results that share none are independent, so any pairing is valid."""
    common = [(seed, seed) for seed in first if seed in second]
    return common or list(zip(first, second, strict=False))


def _by_seed(argument: str, result: Result) -> dict[int, Record]:
    records: dict[int, Record] = {}
    for run in _runs(argument, result):
        record = Record.of(run)
        seed = record.stored_spec["seed"]
        changes = changed_settings(next(iter(records.values()), record), record)
        if others := [path for path in changes if path != "seed"]:
            raise BadInput(
                f"{argument} has runs that differ in {', '.join(others)}; pass runs that differ only in their seed"
            )
        if seed in records:
            raise BadInput(f"{argument} has two runs with seed = {seed}; pass each seed once")
        records[seed] = record
    return records


def _runs(argument: str, result: Result) -> list[Run]:
    if isinstance(result, Sweep):
        first = [names[0] for names in result.axes.values()]
        if any(len(names) > 1 for names in result.axes.values()):
            example = ", ".join(map(repr, first))
            raise BadInput(f"{argument} is a sweep with several combinations; choose one, as in sweep.runs({example})")
        return result.runs(*first)
    given = list(result) if isinstance(result, (list, tuple)) else [result]
    runs = [each for each in given if isinstance(each, Run)]
    if not runs or len(runs) < len(given):
        raise BadInput(
            f"{argument} = {result!r:.60} is not a result; pass what fl.run(experiment) or fl.open_run(path) returns"
        )
    return [seed for run in runs for seed in (run, *run.replicates)]


def _check_metric(metric: str | None, records: Sequence[Record]) -> None:
    names = [name for record in records for name in (*record.scores, *record.costs)]
    if any(record.guarantee for record in records):
        names.append("epsilon")
    if metric is not None and metric not in names and not any(record.curve(metric) for record in records):
        names += [gap.name for gap in listed_gaps(records[0].events) if records[0].curve(gap.name)]
        raise BadInput(f"metric = {metric!r} cannot be compared; choose one of {', '.join(dict.fromkeys(names))}")
