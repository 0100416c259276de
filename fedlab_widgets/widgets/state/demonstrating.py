"""Trains a demonstration in the lab, and says what that takes and what was measured."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...core.language import numerals, translate, translate_label
from ...core.text import size, span
from ...core.threads import aside
from ...parts.task.benchmarks.downloadable import Downloadable
from ...runs.report.headline_metric import headline_of
from ...runs.report.run_metrics import column_of
from .actions import run_example
from .lab_state import LabState
from .settings.quick_starts import QuickStart

if TYPE_CHECKING:
    from ...experiments.demonstrations.record import Demonstration
    from ...experiments.scenarios import Entry

QUICK_SECONDS = 30  # of training alone; with the lab's evaluations that is about a minute


def example_of(entry: Entry) -> QuickStart | None:
    """An entry's demonstration as an example that the lab can run. Raises BadInput for a user's invalid scenario."""
    from ...experiments.demonstrations.book import demonstration_of  # these import all parts and recipes
    from ...experiments.demonstrations.results import result_of

    found = demonstration_of(entry)
    if found is None:
        return None
    label, rival = found.strongest
    return QuickStart(
        title=found.name,
        point=found.claim,
        baseline=label,
        experiment=found.experiment,
        reference=rival,
        is_claim=found.is_claim,
        result=result_of(found),
        setting=found.label if found.is_claim else "",
        axis=found.axis,
        metric=_leading_metric(found),
    )


def costs(example: QuickStart) -> list[str]:
    """What the user should know before the click: a long wait, or a download."""
    found = []
    if example.result and example.result.seconds > QUICK_SECONDS:
        found.append(translate("at least {time}", time=numerals(span(example.result.seconds))))
    if task := _missing_dataset(example):
        found.append(translate("downloads {size}", size=numerals(size(task.download_bytes))))
    return found


def demonstrate(state: LabState, entry: Entry) -> None:
    """Replace the settings with an entry's demonstration, and train it after its rival."""
    example = example_of(entry)
    assert example is not None
    if task := _missing_dataset(example):
        aside(_download_and_run, state, example, task)
    else:
        _run(state, example)


def stored_verdict(example: QuickStart) -> str:
    """What was measured for a demonstration, in sentences; "" if nothing was."""
    if example.result is None:
        return ""
    rival, n = translate(example.baseline), example.result.seeds
    verdicts = {
        "beats": translate("Over {n} seeds, it beats “{rival}”.", n=n, rival=rival),
        "trails": translate("Over {n} seeds, it trails “{rival}”.", n=n, rival=rival),
        "equals": translate("Over {n} seeds, it equals “{rival}”.", n=n, rival=rival),
        "close": translate("Over {n} seeds, it is close to “{rival}”.", n=n, rival=rival),
        "above": translate("Over {n} seeds, it is above “{rival}”.", n=n, rival=rival),
        "below": translate("Over {n} seeds, it is below “{rival}”.", n=n, rival=rival),
        "undecided": translate("Over {n} seeds, it is undecided against “{rival}”.", n=n, rival=rival),
        "untested": translate("Only one seed was measured against “{rival}”.", rival=rival),
    }
    figures = [
        translate("{metric}: {own} against {other}.", metric=translate_label(label), own=own, other=other)
        for label, own, other in example.result.figures[:2]
    ]
    sentences = [verdicts[example.result.verdict], *map(numerals, figures)]
    if example.setting:
        sentences.append(translate("Setting: {setting}.", setting=translate(example.setting)))
    return " ".join(sentences)


def _leading_metric(demonstration: Demonstration) -> str:
    """A claim's perplexity is that of the loss that leads the run's report, such as that of the plugged-in model."""
    first = demonstration.metric_names[0]
    return column_of(headline_of(demonstration.experiment)) if first == "perplexity" else first


def _missing_dataset(example: QuickStart) -> Downloadable | None:
    task = example.experiment.task
    return task if isinstance(task, Downloadable) and not task.available else None


def _download_and_run(state: LabState, example: QuickStart, task: Downloadable) -> None:
    choices = state.settings.choices
    with state.reporting():
        task.download(progress=False)
        if state.settings.choices is choices:  # otherwise the user has gone on to something else
            _run(state, example)


def _run(state: LabState, example: QuickStart) -> None:
    with state.changing():
        before = state.settings.choices
        run_example(state, example)
        state.replaced = before
