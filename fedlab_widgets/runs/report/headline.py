"""What a run came to, in a sentence or two, and as the picture that a cell shows."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from html import escape
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.events import Started
from ...disparity import reading
from ...disparity.pid import most_groups
from ...drawing.svg import svg
from ...drawing.view_html import page
from ...experiments.methods.identity import label_of_parts
from ..figures.over_rounds import convergence
from ..store.lineage import described
from ..store.stored_run import StoredRun
from .headline_metric import headline_of
from .predictions import group_sizes, last_of_groups, of_run
from .primary_metric import PrimaryMetric, group_values
from .run_metrics import guarantee
from .shortfalls import absences, departures, partial_mitigations
from .summaries import convergence_summary, disparity_summary, gap_samples
from .upload_share import against_full_tuning

if TYPE_CHECKING:
    import pandas as pd

    from ...experiments.experiment import Experiment


def evaluated(run: StoredRun) -> pd.DataFrame:
    """The rows of the history that include the primary metric, even if it is undefined or only known by client."""
    return run.history.loc[[run.metric in row for row in run.rows]]


def early_stop(run: StoredRun) -> str:
    """Why a run finished before its last planned round, or an empty string."""
    return (run.reason or "").rstrip(".") if run.status == "finished" else ""


def by_group(run: StoredRun, with_samples: bool = True) -> str:
    """The primary metric of each group as a sentence, or an empty string."""
    if run.experiment.task.has_noisy_counts:   # a group's value has no margin, and may be all noise
        return ""
    metric, values = PrimaryMetric.of(run.events), group_values(run.events)
    each = ", ".join(f"{metric.format(value)} for “{name}”" for name, value in values.items())
    last = last_of_groups(run.events)
    samples = gap_samples(run.experiment, last) if last and with_samples else ""
    if len(values) == 1 and last and len(group_sizes(last)) > 1:
        return f"Groups cannot be compared, because only one has a result: {each}."
    return f"{metric.title} by group: {each}. {samples}".rstrip() if len(values) > 1 else ""


def result(run: StoredRun, last: pd.Series) -> str:
    """The headline metric after the last evaluation, beside its baseline. last: that row of `Run.history`."""
    summary = convergence_summary(run.experiment, run.events)
    note = f" ({summary.note})" if summary.note else ""
    return f"{summary.label} after round {last['round']:.0f}: {summary.value}{note}. {summary.text}".rstrip()


def made_by(experiment: Experiment, start: Started) -> tuple[str, ...]:
    """The names of the views that show a model's output beside its plots."""
    return (*experiment.net.makes, *(["writing"] if start.kind == "language" else []))


def made(run: StoredRun) -> list[str]:
    """The text that a model has produced, where that is its result."""
    views = (run.views[name][-1][1] for name in run.experiment.net.makes if name in run.views)
    return [f"{view.title}: {view.values[-1][1]!r}" for view in views if view.kind == "text"]


def seeds(run: StoredRun) -> str:
    """The reported primary metric over the seeds for which it is defined; "" for fewer than two."""
    final = [value for r in (run, *run.replicates) if (value := r._reported_row.get(run.metric)) is not None]
    if len(final) < 2:
        return ""
    mean = sum(final) / len(final)
    spread = (sum((a - mean)**2 for a in final) / (len(final) - 1))**0.5
    metric = PrimaryMetric.of(run.events)
    values = f"{mean:.4f} ± {spread:.4f}" if metric.in_percent else f"{metric.format(mean)} ± {metric.format(spread)}"
    which = "selected models'" if run.selected_round else "last"
    return f"Over {len(final)} seeds the {which} test {metric.label} is {values} (standard deviation)"


def automatic_values(run: StoredRun) -> str:
    """What the settings that are "auto" came to, as a sentence, or an empty string."""
    automatic = run.experiment.automatic
    if (interval := run._automatic_interval) > 1:
        automatic["evaluate.every"] = interval
    values = ", ".join(f"{path} = {value}" for path, value in automatic.items())
    return f"Automatic values: {values}." if values else ""


def html(run: StoredRun, notes: Sequence[str]) -> str:
    """The sentences, and the primary metric by round."""
    history, reported = run.history, run._as_reported()
    read = evaluated(reported)
    name = label_of_parts(run.experiment) or run.experiment.name
    said = [f"{name} {_ended(run)}: {len(history):,} of {run.experiment.rounds:,} rounds."]
    if changes := described(run.events):
        said.append(f"It is a branch: {changes}.")
    if spent := guarantee(run):
        said.append(f"Privacy: {spent}.")
    drawn = ""
    if len(read):
        said += [*made(run), result(reported, read.iloc[-1]), against_full_tuning(run.events)]
        metric = headline_of(run.experiment, run.events)
        if metric.predicts:
            said += [by_group(reported), f"{told}." if (told := seeds(run)) else ""]
            said.append(_disparity(reported))
        said += [*partial_mitigations(run), *absences(run)]
        drawn = svg(convergence(run).chart, f"{metric.label} by round", 600)
    said += departures(run)
    drawn = page({name: run.views.get(name, []) for name in run.experiment.net.makes}) or drawn
    if "writing" in run.views:
        drawn += page({"writing": run.views["writing"]})
    drawn += "".join(f"<p><small>Note: {escape(note)}.</small></p>" for note in notes)
    place = f"{escape(automatic_values(run))} Run folder: <code>{escape(str(run.path))}</code>"
    return f'<div style="max-width:46rem"><p>{escape(" ".join(filter(None, said)))}</p>{drawn}<p>{place}</p></div>'


def _disparity(run: StoredRun) -> str:
    start = next(event for event in run.events if isinstance(event, Started))
    noise = ", from counts with privacy noise" if run.experiment.task.has_noisy_counts else ""
    if noise or len(start.groups) > most_groups(len(start.labels)):   # a fairness report allows for neither
        gap = disparity_summary(run.experiment, run.events)
        return f"{gap.label}: {gap.value} ({gap.note}){noise}." if gap.note else ""
    with suppress(BadInput):   # no groups, or nobody is favoured
        sentence = reading.headline(reading.read(of_run(run), draws=0))
        last = last_of_groups(run.events)
        return f"{sentence} {gap_samples(run.experiment, last)}".strip() if last else sentence
    return ""


def _ended(run: StoredRun) -> str:
    if run.status == "failed":
        return f"failed ({run.reason})"
    if why := early_stop(run):
        return f"finished early ({why})"
    return {"finished": "finished", "incomplete": "has not ended"}.get(run.status, f"was {run.status}")
