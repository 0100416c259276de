"""What Flower, scikit-learn, Opacus, PyTorch and papers call our settings, and the code to write instead."""

from __future__ import annotations

import tomllib
from collections.abc import Callable, Container
from contextlib import suppress
from pathlib import Path
from typing import Any

_TABLE = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
_METHODS, _PART_NAMES = _TABLE["methods"], _TABLE["part_names"]
# Our value as code, for the keywords whose value means something else there.
_VALUES: dict[str, Callable[[Any], str]] = {
    "train_size": lambda share: f"{1 - share:g}",
    "verbose": lambda level: str(bool(level)),
    "num_clients_to_keep": lambda count: str(max(count, 1)),
    "betas": lambda pair: f"{pair[0]}, beta2={pair[1]}",
    "hidden_layer_sizes": lambda width: f"({width:d},)",
    "config": lambda config: str(config.num_rounds),
    "optimizer": lambda made: f"fl.{type(made).__name__}(" + ", ".join(
        f"{key}={made.defaults[key]}" for key in ("lr", "momentum", "weight_decay") if key in made.defaults) + ")",
    **dict.fromkeys(("n_jobs", "num_workers"), lambda count: str(max(count, 1) if count >= 0 else None)),
    **dict.fromkeys(("fraction_evaluate", "fraction_eval"),
                    lambda share: f"max(1, int({share:g} * experiment.stated_clients))"),
}


def paths_called(name: str) -> list[str]:
    """Our settings that have this name, here or elsewhere, the likeliest first."""
    name = name.lower().replace("-", "_")   # Flower's run config has hyphens
    return [path for path, others in _TABLE["keywords"].items() if name in (path.split(".")[-1], *others.split())]


def keyword_hint(name: str, value: Any, own: Container[str], elsewhere: bool = True) -> str:
    """What to write instead of `name=value`; "" if the name is unknown.

    Args:
        name: The keyword that a call refused.
        value: Its value. Any but a short literal is shown as `...`.
        own: The call's own arguments, each as "slot.name", or as "name" if it has no slot.
        elsewhere: Whether to name settings that belong to another call.

    Example:
        >>> keyword_hint("train_size", 0.7, ["task.test"])
        "here it is called 'test'; use test=0.3"
    """
    literal = isinstance(value, (int, float, str, list, tuple, type(None))) and len(repr(value)) <= 60
    code, paths = repr(value) if literal else "...", paths_called(name) or [name] * ("." in name)
    with suppress(KeyError, TypeError, ValueError, AttributeError, IndexError):   # it needs no conversion, or has none
        code = _VALUES[name](value)
    for *_, slot, field in (f".{path}".split(".") for path in paths):
        if f"{slot}.{field}" in own or field in own:
            return f"here it is called {field!r}; use {field}={code}"
    if not elsewhere:
        return ""
    if paths and paths[0].startswith(("task.", "run.")):
        taker = "fl.run or fl.sweep" if paths[0].startswith("run.") else "a reader such as fl.from_frame"
        return f"give {paths[0].partition('.')[2]}={code} to {taker}"
    advice = [text.format(code) for names, text in _TABLE["advice"].items() if name in names.split()]
    return ", or ".join(advice or (f"set {path}, as in experiment.changed({_change(path, code)})" for path in paths))


def _change(path: str, code: str) -> str:
    for change, paths in _TABLE["parts"].items():
        if path in paths.split():
            return change.format(f"{path.rpartition('.')[2]}={code}")
    return f"**{{{path!r}: {code}}}" if "." in path else f"{path}={code}"


def missing_attribute(module: str, name: str) -> AttributeError:
    """The error for a name that a module lacks, with ours if another library has that name."""
    hint = "".join(f"; use {ours}" for ours, others in _TABLE["attributes"].items() if name in others.split())
    return AttributeError(f"module {module!r} has no attribute {name!r}{hint}")


def part_hint(slot: str, name: str) -> str:
    """What to use instead of a method's or another library's name that is not a part of `slot`; "" if unknown.

    Example:
        >>> part_hint("aggregate", "fed_avg")
        "for FedAvg use aggregate='mean', or start from fl.recipe('fedavg')"
    """
    key = name.replace("_", "")
    if found := _METHODS.get(key):
        label, setting, recipe = found
        return f"for {label} use {setting}" + (f", or start from fl.recipe({recipe!r})" if recipe else "")
    ours = next((part for part, others in _PART_NAMES.get(slot, {}).items() if key in others.split()), None)
    return f"did you mean {ours!r}?" if ours else ""
