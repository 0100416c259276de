"""Names runs and curves after what tells them apart."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...core.events import Event
from ...core.language import translate
from ...core.text import without_folders
from ...drawing.short_names import elided
from ...experiments.experiment import Experiment
from ...experiments.methods.choices import own_slots
from ...runs.comparison.changes import Cause, setting_changes
from ...runs.report.run_names import method_name_of, with_number
from ...runs.store.lineage import branchings, experiment_in
from ..kit import field_texts
from .run_entry import RunEntry
from .settings.choice_words import WordedChoice, method_choice, worded_choices
from .settings.main_controls import controls
from .settings.trial import USUAL

if TYPE_CHECKING:
    from .curves.curve_sweep import CurveSweep

LONGEST = 36  # characters of a name that lists changes
MENUS = ("method", "aggregate", "fairness", "privatise", "encode")


def names_for(run: RunEntry, origin: RunEntry | None, reference: RunEntry | None) -> list[str]:
    """Names for a run, the best first. All runs are named against one origin, so that any two names can be compared.

    Args:
        run: The run to name.
        origin: The first run on the same data, if there is one.
        reference: What the run is compared with. The changes from there come first in the name.
    """
    e = run.experiment
    if name := _branch_name(e, run.events):
        return [name]
    if origin is None or reference is None:
        return [name_alone(e), elided(without_folders(field_texts.title(e.task)), LONGEST)]
    latest, every = worded_choices(reference.experiment, e), worded_choices(origin.experiment, e)
    twin = next((each for each, found in ((reference, latest), (origin, every)) if not found), None)
    if twin and twin.stem and not twin.branch_points:  # a repetition, which is numbered
        return [twin.stem] if twin.experiment.name == e.name else [name_alone(e), twin.stem]
    # A change back to the origin's value goes unnamed. One within an entry, such as DP-SGD's ε, is only in `latest`.
    differing = {each.key for each in every}
    undone = {each.key for each in worded_choices(origin.experiment, reference.experiment)} - differing
    if "method" in differing:  # its name has the method's own numbers
        undone |= {change.path for change in setting_changes(origin.experiment, e) if change.cause == Cause.METHOD}
    named = [*(each for each in latest if each.key not in undone), *every]
    return [_listed(named) if every else name_alone(e)]


def name_alone(e: Experiment) -> str:
    """The name of a run that has no other to differ from: the entries that were chosen, or else its method."""
    return elided(without_folders(", ".join(_common_choices([e])) or method_choice(e).name), LONGEST)


def name_against(e: Experiment, others: Sequence[Experiment]) -> str:
    """The name of a reference: what it has where the others differ, such as "No mitigation"; "" if none does."""
    found: dict[str, WordedChoice] = {}
    for other in others:
        for choice in worded_choices(other, e):
            found.setdefault(choice.key, choice)
    return _listed([*found.values()]) if found else ""


def branch_name(before: Experiment, after: Experiment, round: int) -> str:
    """The name of a run whose settings changed after a round."""
    change = name_against(after, [before]) or name_alone(after)
    return translate("{change} after round {round}", change=change, round=round)


def chip_names(runs: Sequence[tuple[str, Experiment, Sequence[Event]]]) -> list[str]:
    """A distinct name for each (title, experiment, events), for runs that were not named one by one in a lab."""
    given = [title or _branch_name(e, events) for title, e, events in runs]
    names = []
    for (_, e, _), own in zip(runs, given, strict=True):
        # A run with a name is only told from its namesakes.
        others = [other for (_, other, _), name in zip(runs, given, strict=True) if own in ("", name)]
        others.sort(key=lambda other: len(worded_choices(other, e)))  # the nearest first, since a long name is cut
        names.append(", ".join(filter(None, (own, name_against(e, others)))) or name_alone(e))
    return _numbered(names)


def curve_names(curves: Sequence[CurveSweep]) -> list[str]:
    """Each curve is named after what tells it from the first, and the first after what tells it from the second.

    What counts is what their runs trained with. The lab's settings can differ from that, since a value sets some.
    """
    names = []
    for curve in curves:
        others = [other for other in curves if other is not curve]
        words = _curve_differences(others[0], curve) if others else []
        names.append(elided(", ".join(words or _curve_choices(curve)), LONGEST))
    return _numbered(names)


def _numbered(names: list[str]) -> list[str]:
    return [with_number(name, names[:i].count(name) + 1) if name in names[:i] else name for i, name in enumerate(names)]


def _curve_differences(other: CurveSweep, curve: CurveSweep) -> list[str]:
    shared = [value for value in curve.cells if value in other.cells]
    pairs = [(other.cells[value], curve.cells[value]) for value in shared if other.cells[value] != curve.cells[value]]
    before, after = pairs[(len(pairs) - 1) // 2] if pairs else (other.settings, curve.settings)
    return [change.name for change in worded_choices(before, after)]


def _curve_choices(curve: CurveSweep) -> list[str]:
    """The entries that all values share; or else their method or dataset."""
    cells = [*curve.cells.values()] or [curve.settings]
    first, *rest = (controls(e, None) for e in cells)
    is_varied = any(key == curve.axis.key or each[key] != first[key] for key in MENUS[:2] for each in (first, *rest))
    return _common_choices(cells, curve.axis.key) or [first["task" if is_varied else "method"].text]


def _common_choices(experiments: Sequence[Experiment], varied: str = "") -> list[str]:
    """The entries other than the defaults that all have."""
    e, usual = experiments[0], controls(USUAL, None)
    first, *rest = (controls(each, None) for each in experiments)
    shared = [key for key in MENUS if key != varied and all(each[key] == first[key] for each in rest)]
    chosen = [key for key in shared if first[key].value and first[key].text != usual[key].text]
    if "method" in chosen:  # its name stands for its parts, unless it is that of an example or a baseline
        unsaid = own_slots(e) if method_name_of(e) == e.name else ("method",)
        chosen = [key for key in chosen if key not in unsaid]
    return [*dict.fromkeys(first[key].text for key in chosen)]


def _branch_name(e: Experiment, events: Sequence[Event]) -> str:
    if not (points := branchings(events)):
        return ""
    return branch_name(experiment_in(points[-1].round, e, events), e, points[-1].round)


def _listed(choices: Sequence[WordedChoice]) -> str:
    """As many of their names as fit, with an ellipsis for the others."""
    names = [*dict.fromkeys(without_folders(choice.name) for choice in choices)]
    texts = [", ".join(names), *(", ".join([*names[:count], "…"]) for count in range(len(names) - 1, 0, -1))]
    return next((text for text in texts if len(text) <= LONGEST), elided(texts[-1], LONGEST))
