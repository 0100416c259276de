"""The axis that the lab proposes for a control or a number."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ....core.errors import BadInput
from ....core.language import translate
from ....experiments.path_aliases import our_path, rooted
from ....experiments.paths import value_at, within
from ..settings.client_roles import included_count, keeps_roles
from ..settings.featured import featured
from ..settings.main_controls import AXES, CONTROLS, USUAL_NUMBERS, Control
from ..settings.menu_entries import menus
from ..settings.numbers import is_number, number_label, numbers_of, stops_of, unknown_setting
from ..settings.partition_preview import preview_of, shown_controls
from ..settings.settings import Settings
from .axis import MOST, Axis, whole_share

PROPOSED = 6  # values
FEWEST_SAMPLES = 10  # of the average client, for a proposed number of clients


def proposed_axis(settings: Settings, name: str) -> Axis:
    """The axis for a control's key or label, or for the path of a number. Raises BadInput if it cannot be varied."""
    e, shown = settings.experiment, shown_controls(settings.experiment)
    if not isinstance(name, str):
        raise unknown_setting(e, "control", name, [*AXES])
    labels = {key: shown[key].label or translate(CONTROLS[key][0]) for key in AXES}
    keys = {label.casefold(): key for key, label in labels.items()}
    keys |= {shown[key].path: key for key in ("clients", "parameter", "epochs") if shown[key].path}
    numbers = {number_label(e, path).casefold(): path for path in numbers_of(e)}
    key = name if name in AXES else (numbers | keys).get(name.casefold())
    if key is None:
        path = our_path(rooted(name), [e])
        key = keys.get(path, path)
    key = AXES.get(key, key)
    if key not in AXES and not is_number(e, key):
        raise unknown_setting(e, "control", name, [*AXES])
    path = shown[key].path if key in AXES else key
    if key == "seed":
        raise BadInput("control = 'seed' cannot be an axis, because every value is trained on several; pass seeds=...")
    if not path or e.task.at_sites or any(within(path, fixed) for fixed in settings.fixed):
        raise BadInput(f"control = {name!r:.60} cannot be varied with these settings; choose another")
    if key not in AXES:
        return Axis(key, number_label(e, key), {}).with_values(_through(value_at(e, key), _spread(stops_of(e, key, e))))
    axis, control = Axis(key, labels[key], {}), shown[key]
    if control.kind == "menu":
        entries = {label: value for value, label, _ in menus(settings.supplied)[key]}
        wanted = (*featured(key, entries.values()), control.value)
        return replace(axis, entries=entries).with_values([each for each in entries.values() if each in wanted][:MOST])
    values = _numbers(settings, key, control)
    if control.unit == "%":
        axis = replace(axis, unit="%", clients=included_count(e) or 0)
    return axis.with_values(whole_share(each, axis.clients) if axis.clients else each for each in values)


def _numbers(settings: Settings, key: str, control: Control) -> Sequence[float]:
    if control.stops:
        return _spread(control.stops)
    numbers, preview = USUAL_NUMBERS[key], preview_of(settings.experiment)[0]
    if key == "clients" and preview:
        most, present = max(preview.rows / FEWEST_SAMPLES, numbers[1]), len(preview.sizes)
        return [n for n in numbers if n <= most and keeps_roles(settings.experiment, int(n))] or [present, 2 * present]
    return numbers


def _through(present: float | None, values: Sequence[float]) -> list[float]:
    """The values with the present one in place of the nearest, so that the curve passes through the user's run."""
    if present is None:
        return [*values]
    nearest = min(values, key=lambda value: abs(value - present))
    return [present if value == nearest else value for value in values]


def _spread(stops: Sequence[float]) -> list[float]:
    return [stops[round(i * (len(stops) - 1) / (PROPOSED - 1))] for i in range(PROPOSED)]
