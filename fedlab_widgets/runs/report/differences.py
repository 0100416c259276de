"""What runs differ in, read from their specs as plain JSON: for their names and a table of settings.

No experiment is made of a spec here: hundreds are read at once, and some name parts that are not defined, or rows that
are not there.
"""

from __future__ import annotations

import json
import zlib
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any

from ...core.spec.auto import AUTO
from ...core.spec.part import find_part, parts_named
from ...core.spec.saved_spec import CUSTOM_PARTS
from ...core.user_code.user_function import UserFunction
from ...experiments.changes import NOTES
from ...experiments.experiment import Experiment
from ...experiments.paths import without_data
from ...experiments.supplied import SUPPLIED

Settings = Mapping[str, Any]   # dotted path -> a value that JSON knows; of a part its name, and its fields below that

NO_NUMBERS = ("evaluate", "schema", AUTO, CUSTOM_PARTS, *NOTES)   # readings change nothing that is read
OWN_SETTINGS = {name: fields for (_, name), fields in SUPPLIED.items()}


class _AutoCount(int):
    """A setting's integer that "auto" stands for."""


class _AutoNumber(float):
    """The same for any other number."""


def settings(spec: Mapping[str, Any]) -> dict[str, Any]:
    """A spec by dotted paths, as they are given to `Experiment.changed`; liars are there where nobody lies too.

    >>> found = settings({"aggregate": {"part": "krum", "f": 1}, "attack": None, "rounds": 3})
    >>> found["aggregate"], found["aggregate.f"], found["attack.malicious"], found["rounds"]
    ('krum', 1, None, 3)
    """
    found: dict[str, Any] = {}
    for name, value in without_data(spec).items():
        if name not in NO_NUMBERS:
            _lay_out(name, value, found)
    if "attack" in found and found["attack"] is None:
        found["attack.malicious"] = None
        del found["attack"]
    for path, value in spec[AUTO].items() if isinstance(spec.get(AUTO), dict) else ():
        if isinstance(value, (int, float)) and found.get(path) == value:
            found[path] = _AutoCount(value) if isinstance(value, int) else _AutoNumber(value)
    return found


def _lay_out(path: str, value: Any, found: dict[str, Any]) -> None:
    if isinstance(value, dict):
        found[path] = value.get("part")
        if value.get("part") in OWN_SETTINGS:   # the user's object: its name, its settings, and a short version
            found[path] = value.get("title", value["part"])
            found |= {f"{path}.{name}": value[name] for name in OWN_SETTINGS[value["part"]] if value.get(name)}
            if (cls := find_part(path, value["part"])) and issubclass(cls, UserFunction):
                for name in sorted(value.keys() - {"part", *cls.model_fields}):
                    _lay_out(f"{path}.{name}", value[name], found)
            if path != "task":
                content = value.get("sha256") or [getattr(inner, "digest", inner) for inner in value.values()]
                found[f"{path}.version"] = f"{zlib.crc32(str(content).encode()):08x}"[:6]
            elif value.get("objective"):
                _lay_out("objective", value["objective"], found)
            return
        for name, inner in value.items():
            if name != "part":
                _lay_out(f"{path}.{name}", inner, found)
    elif isinstance(value, list) and any(isinstance(item, dict) for item in value):
        found[path] = tuple(item.get("part") for item in value)
        for i, item in enumerate(value):
            _lay_out(f"{path}.{i}", item, found)
            found.pop(f"{path}.{i}")
    else:
        found[path] = tuple(value) if isinstance(value, list) else value


def differing(runs: Sequence[Settings]) -> list[str]:
    """The paths at which runs that have them hold different values, in the order of the spec."""
    values: dict[str, set] = defaultdict(set)
    for run in runs:
        for path, value in run.items():
            values[path].add(hashable(value))
        if "attack.malicious_count" not in run:   # a spec omits it unless it is used
            values["attack.malicious_count"].add(None)
    for path in [path for path in values if path.endswith(".version")]:   # only needed where names are equal
        owner = path.removesuffix("version")
        for setting in (setting for setting in values if setting.startswith(owner)):   # absent if left at its default
            values[setting] |= {... for run in runs if path in run and setting not in run}
        if len({run.get(path.removesuffix(".version")) for run in runs if path in run}) >= len(values[path]):
            del values[path]
    order = {name: i for i, name in enumerate(Experiment.model_fields)}
    return sorted((path for path, some in values.items() if len(some) > 1),
                  key=lambda path: order.get(path.split(".")[0], 99))


def differing_choices(runs: Sequence[Settings]) -> list[str]:
    """The same without the automatic numbers, which only follow from the others, unless nothing else differs."""
    paths = differing(runs)
    chosen = [path for path in paths
              if any(path in run and not isinstance(run[path], (_AutoCount, _AutoNumber)) for run in runs)]
    return chosen or paths


def hashable(value: Any) -> Any:
    return value if isinstance(value, (str, int, float, type(None))) else json.dumps(value)   # lists within lists


def other_is_given(run: Settings, path: str) -> bool:
    """Whether a field is empty for its alternative: "no noise" would be untrue of a run with an epsilon.

    >>> other_is_given({"privatise": "central_dp", "privatise.noise_multiplier": None}, "privatise.noise_multiplier")
    True
    """
    owner, _, field = path.rpartition(".")
    return run[path] is None and any(field in pair for cls in parts_named(run.get(owner, ""))
                                     for pair in cls.alternatives)


def numbered(names: Sequence[Any]) -> list[int]:
    """Of runs from the newest to the oldest, which repetition of its name each one is; 0 where the name is there once.

    >>> numbered(["mean", "median", "mean"])
    [2, 0, 1]
    """
    left = Counter(names)
    many, found = dict(left), []
    for name in names:
        found.append(left[name] if many[name] > 1 else 0)
        left[name] -= 1
    return found


@lru_cache(maxsize=128)
def recipe_settings(name: str) -> dict[str, Any]:
    """The settings of the recipe of a name, or of the default experiment."""
    from ...experiments.recipes import BOOK

    experiment = BOOK[name].experiment if name in BOOK else Experiment()
    usual = {path: hashable(value) for path, value in settings(json.loads(experiment.to_json())).items()}
    return usual | {"name": "fedavg"}


def plain(value: Any) -> str:
    """A value alone, as in a table.

    >>> plain((64, 32)), plain(True), plain(0.050), plain(None)
    ('64, 32', 'yes', '0.05', 'none')
    """
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, (tuple, list)):
        return ", ".join(map(plain, value)) or "none"
    if isinstance(value, float):
        return f"{value:.6g}"
    return "none" if value is None else str(value).replace("_", " ")
