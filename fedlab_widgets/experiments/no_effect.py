"""Settings that a run would not follow, such as `lr_decay` with a constant learning rate.

They are refused where the user starts training, and not by `prepare`: a stored run must open and resume, and the
experiments that a study derives, such as coalitions, may leave a setting unused.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from ..core.spec.part import Part, Spec, paths_in
from ..core.spec.problem import Problem, UnusedSetting, refuse
from ..core.spec.sharing import in_setting
from ..core.user_code.user_objects import implements, is_custom_class, user_defines
from .changes import OPTIMISER

if TYPE_CHECKING:
    from ..engine.plan import Plan
    from .experiment import Experiment

ON_UPDATES = ("encode", "privatise", "aggregate", "server")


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
    if clients and not e.distribute.pools:  # centralised training is a baseline of any clients
        for path, part in paths_in(e):
            yield from (Problem.of(problem, path) for problem in part._ineffective(e, clients))


def idle_slots(e: Experiment) -> tuple[str, ...]:
    """The slots that have no effect on a baseline, which sends no updates. Other local training may send messages."""
    trains_alone = not e.distribute.shares_weights and in_setting(e.local) and not e.local.corrections
    return ON_UPDATES if e.distribute.pools or trains_alone else ()


def inactive_fields(e: Experiment) -> Iterator[tuple[UnusedSetting, bool]]:
    """Yield each field that the other settings make irrelevant, and whether the user has set it nevertheless."""
    yield from _unused_by_baseline(e)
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


def _unused_by_baseline(e: Experiment) -> Iterator[tuple[UnusedSetting, bool]]:
    idle, reason = idle_slots(e), "on a baseline that sends no updates"
    for slot in idle:
        is_set = getattr(e, slot) != type(e).model_fields[slot].default
        yield _unused(e, "", slot, reason, "choose another method"), is_set
    poisons_data = e.attack is not None and implements(e.attack, "poison")  # a swap keeps such an attack
    if idle and (e.distribute.pools or not poisons_data):
        yield _unused(e, "", "attack", reason, "choose another method"), e.attack is not None and not poisons_data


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
    at, default = f"{path}.{name}".removeprefix("."), type(spec).model_fields[name].default
    text = f"{at} = {getattr(spec, name)!r:.60} has no effect {reason}"
    return UnusedSetting(text, f"{fix}, or leave it at its default of {default!r}", (at, *switch), [{at: default}])
