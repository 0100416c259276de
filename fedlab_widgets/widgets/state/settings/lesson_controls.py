"""The first screen of a lesson: the controls of the settings that it shows, and the main numbers of their parts."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Literal, get_args, get_origin

from ....core.spec.auto import AUTO
from ....core.spec.part import Part, catalogue
from ....experiments.experiment import Experiment
from ....experiments.paths import has_path, owner_at, value_at, within
from ....experiments.remedies import remedies
from ...kit import field_texts
from ...kit.field_texts import page
from ...kit.field_types import begun
from .main_controls import CONTROLS, USUAL_NUMBERS, Control, Entry, privacy_part
from .numbers import is_number, is_whole, kinds_at, number_label, stops_of
from .trial import USUAL
from .user_code import menu_key

NUMBERS = 2   # of a part; its other fields are under More


def lesson_controls(e: Experiment, show: Sequence[str], usual: Mapping[str, Control]) -> dict[str, Control]:
    """The controls for the paths in `show`: those of the `usual` ones that apply, and others with their path as key.

    >>> from fedlab_widgets.widgets.state.settings.main_controls import controls
    >>> e = Experiment(aggregate="trimmed_mean")
    >>> [*lesson_controls(e, ("aggregate", "local.lr"), controls(e, None))]
    ['aggregate', 'aggregate.f', 'local.lr']
    """
    found: dict[str, Control] = {}
    for path in show:
        own = {key: control for key, control in usual.items() if key == path or within(control.path, path)}
        if path == "privatise":
            own["epsilon"] = usual["epsilon"]
        found |= dict(sorted(own.items(), key=lambda item: item[1].kind != "menu"))
        taken = {control.path for control in found.values()}
        for at in (path, *_numbers(e, path, taken)):
            if at not in taken and at not in found and (control := _control(e, at)):
                found[at] = control
    return found


def number_control(e: Experiment, path: str) -> Control:
    """The control of any number."""
    unit, label = AUTO if path in e.automatic else "", number_label(e, path)
    return Control("number", value_at(e, path), path, field_texts.title(None), unit, label=label, help=_help(e, path))


def with_slider(e: Experiment, key: str, control: Control, start: Experiment) -> Control:
    """A number's control with a slider, whose values lie around the number in `start`."""
    if control.kind != "number" or not control.path:
        return control
    stops = USUAL_NUMBERS[key] if key in USUAL_NUMBERS else stops_of(e, control.path, start)
    return control._replace(kind="slider", stops=tuple(stop for stop in stops if stop < math.inf))


def entries(e: Experiment, path: str) -> list[Entry]:
    """The entries of the menu that `lesson_controls` has made for a path."""
    if isinstance(value := value_at(e, path), Part):
        from .menu_entries import choices

        pairs, groups = choices(next(kind for kind in kinds_at(e, path) if isinstance(value, kind)))
        return [(key, label, groups.get(key, "")) for label, key in pairs]
    return [(str(option), field_texts.spelled(option), "") for option in _options(e, path)]


def value_of(e: Experiment, path: str, typed: Any) -> Any:
    """What an entry or a typed number stands for. Anything else is returned as it is, for the experiment to refuse."""
    if isinstance(value := value_at(e, path), Part):
        return begun(value.slot, typed) if typed in catalogue(value.slot) else typed
    if options := _options(e, path):
        return next((option for option in options if str(option) == typed), typed)
    if typed in ("", AUTO) and path in USUAL.automatic:
        return AUTO
    with suppress(TypeError, ValueError):
        number = float(typed)
        return int(number) if number.is_integer() and (int in kinds_at(e, path) or is_whole(e, path)) else number
    return None if typed == "" else typed


def _numbers(e: Experiment, path: str, taken: set[str]) -> Iterator[str]:
    """The paths of the first numbers in use of the parts that a menu chooses. A partition has its slider instead."""
    places = {"fairness": [*remedies(e)], "privatise": [privacy_part(e)[0]], "partition": []}.get(path, [path])
    for place in places:
        part = value_at(e, place) if has_path(e, place) else None
        if not isinstance(part, Part) or path in CONTROLS and part == getattr(USUAL, path, None):   # a neutral entry
            continue
        rivals = {name for names in part.alternatives for name in names
                  if any(f"{place}.{other}" in taken for other in names)}
        if path == "method":   # apart from its setting, a method has only the defaults of these
            rivals.update(part.from_setting or ())
        paths = (f"{place}.{name}" for name, value in part if name not in rivals and value is not None)
        yield from [at for at in paths if at not in taken and is_number(e, at)][:NUMBERS]


def _control(e: Experiment, path: str) -> Control | None:
    """None for a setting that a single control cannot hold, such as a list, or that the present part lacks."""
    if is_number(e, path):
        return number_control(e, path)
    if not has_path(e, path) or not kinds_at(e, path):
        return None
    value, label, about = value_at(e, path), number_label(e, path), _help(e, path)
    if isinstance(value, Part):
        return Control("menu", menu_key(value), path, field_texts.title(value), label=label, help=about)
    if _options(e, path):
        return Control("menu", str(value), path, field_texts.spelled(value), label=label, help=about)
    return None


def _help(e: Experiment, path: str) -> str:
    """The explanation of a field, or its label if it has none, as a keyword of the user's function."""
    owner, name = owner_at(e, path)
    is_field = name in type(owner).model_fields
    return page(field_texts.of_field(type(owner), name)) if is_field else number_label(e, path)


def _options(e: Experiment, path: str) -> tuple[Any, ...]:
    match kinds_at(e, path):
        case [kind] if kind is bool:
            return True, False
        case [kind] if get_origin(kind) is Literal:
            return get_args(kind)
    return ()
