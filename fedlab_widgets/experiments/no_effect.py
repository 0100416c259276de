"""Settings that a run would not follow, such as `lr_decay` with a constant learning rate.

They are refused where the user starts training, and not by `prepare`: a stored run must open and resume, and the
experiments that a study derives, such as coalitions, may leave a setting unused.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from ..core.spec.part import Part, Spec, paths_in
from ..core.spec.problem import Problem, UnusedSetting, refuse
from ..core.user_code.user_objects import is_custom_class, user_defines
from .changes import OPTIMISER
from .paths import has_path, value_at

if TYPE_CHECKING:
    from ..engine.plan import Plan
    from .experiment import Experiment


def refuse_ineffective(plan: Plan, varied: Collection[str] = ()) -> None:
    """Raise BadInput for settings that a run would not follow, or that a search over `varied` would try in vain."""
    e = plan.experiment
    refuse(problem for problem in ineffective(e, plan.world.clients) if not {*problem.paths} & {*varied})
    refuse(problem for problem, _ in inactive_fields(e) if {*problem.paths} & {*varied} == {problem.paths[0]})


def ineffective(e: Experiment, clients: int | None) -> Iterator[Problem]:
    """Yield the settings that a run with so many clients would not follow. The first path of each is the setting."""
    yield from (problem for problem, is_set in inactive_fields(e) if is_set)
    for path, part in paths_in(e):
        if is_custom_class(part):
            from ..core.user_code.hook_names import uncalled_functions  # other runs do not need it

            hooks = [name for name in dir(type(part)) if callable(getattr(type(part), name, None))]
            yield from (Problem.of(text, path) for text in uncalled_functions(type(part), hooks))
    yield from _beside_baseline(e)
    if clients and not e.distribute.pools:  # centralised training is a baseline of any clients
        for path, part in paths_in(e):
            yield from (Problem.of(problem, path) for problem in part._ineffective(e, clients))


def _beside_baseline(e: Experiment) -> Iterator[Problem]:
    if e.distribute.shares_weights:
        return
    from .methods.choices import idle_slots  # other runs need not load the methods

    for slot in idle_slots(e):
        if (part := getattr(e, slot)) != type(e).model_fields[slot].default:
            text = f"{slot} = {part!r:.60} has no effect, because this baseline sends no updates"
            yield Problem(text, f"set {slot} to None", slot, [{slot: None}])


def ineffective_in_all(e: Experiment, clients: int, rows: Collection[Experiment]) -> Iterator[Problem]:
    """Like `ineffective` for one of a sweep's rows, which may hold a value that only another row uses."""
    for problem in ineffective(e, clients):
        path = problem.paths[0]
        alike = (row for row in rows if has_path(row, path) and value_at(row, path) == value_at(e, path))
        if not isinstance(problem, UnusedSetting) or not any(_uses(row, path, clients) for row in alike):
            yield problem


def _uses(e: Experiment, path: str, clients: int) -> bool:
    is_idle = any(problem.paths[0] == path for problem in ineffective(e, e.stated_clients or clients))
    return not is_idle and (e.active_attack is not None or not path.startswith("attack."))


def inactive_fields(e: Experiment) -> Iterator[tuple[UnusedSetting, bool]]:
    """Yield each field that the other settings make irrelevant, and whether the user has set it nevertheless."""
    if e.evaluate.patience is None:
        yield _needing(e.evaluate, "evaluate", "min_delta", "evaluate.patience")
    if e.adaptation_steps is None:
        yield _needing(e.evaluate, "evaluate", "adapt_lr", "schedule.unseen")
        yield _needing(e.evaluate, "evaluate", "adapt_shots", "schedule.unseen")
    for path, part in paths_in(e):
        path = path.replace(f".{OPTIMISER}", "")
        switched = dict(_switched_off(part, path))
        yield from switched.values()
        for name, neutral in () if is_custom_class(part) else part.moot(e).items():
            if name not in (*switched, *part._may_be_moot):
                fix = f"see help({part._title}) for when it applies"
                is_set = getattr(part, name) not in (neutral, type(part).model_fields[name].default)
                yield _unused(part, path, name, "with the other settings", fix), is_set


def _needing(spec: Spec, path: str, name: str, switch: str) -> tuple[UnusedSetting, bool]:
    is_set = getattr(spec, name) != type(spec).model_fields[name].default
    return _unused(spec, path, name, f"without {switch}", f"set {switch} too", switch), is_set


def _switched_off(part: Part, path: str) -> Iterator[tuple[str, tuple[UnusedSetting, bool]]]:
    fields, given = type(part).model_fields, part.model_fields_set
    if is_custom_class(part) and not user_defines(part, "only_with"):  # a subclass may use the fields in its own way
        return
    for name, (switch, *values) in part.only_with.items():
        if not fields.keys() >= {name, switch} or (now := getattr(part, switch)) in values or bool(now) in values:
            continue
        # A default counts if the user wrote it. Copies and JSON name every field, and so the switch as well.
        is_set = getattr(part, name) != fields[name].default or name in given and switch not in given
        at, choices = f"{path}.{switch}", [each for each in values if isinstance(each, str)]
        if choices:
            fix = f"set {at} to {' or '.join(map(repr, choices))}"
        else:
            fix = f"set {at} too" if values == [True] else f"clear {at}"
        yield name, (_unused(part, path, name, f"with {at} = {now!r:.60}", fix, at), is_set)


def _unused(spec: Spec, path: str, name: str, reason: str, fix: str, *switch: str) -> UnusedSetting:
    at, default = f"{path}.{name}", type(spec).model_fields[name].default
    text = f"{at} = {getattr(spec, name)!r:.60} has no effect {reason}"
    return UnusedSetting(text, f"{fix}, or leave it at its default of {default!r}", (at, *switch), [{at: default}])
