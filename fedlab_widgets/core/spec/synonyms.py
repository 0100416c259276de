"""For a name from Flower, scikit-learn, Opacus, PyTorch or papers that a call refuses, the code to write instead."""

from __future__ import annotations

import difflib
from collections.abc import Callable, Collection, Container, Iterable
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Any, ClassVar

from torch.optim import SGD, Adam, AdamW, Optimizer

from .aliases import TABLE as _TABLE
from .aliases import our_spelling

_METHODS, _PART_NAMES = _TABLE["methods"], _TABLE["part_names"]
_WITHOUT_SLOT = ("rounds", "seed", "clients_per_round", "fraction_fit", "run")
# Our value as code, for the keywords whose value means something else there.
_VALUES: dict[str, Callable[[Any], str]] = {
    "train_size": lambda share: f"{1 - share:g}",
    "participation": lambda share: f"{share / 100 if share > 1 else share:g}",   # the lab's control is in percent
    "verbose": lambda level: str(bool(level)),
    "num_clients_to_keep": lambda count: str(max(count, 1)),
    "betas": lambda pair: f"{pair[0]}, beta2={pair[1]}",
    "config": lambda config: str(config.num_rounds),
    **dict.fromkeys(("n_jobs", "num_workers"), lambda count: str(max(count, 1) if count >= 0 else None)),
    **dict.fromkeys(("fraction_evaluate", "fraction_eval"),
                    lambda share: f"max(1, int({share:g} * experiment.stated_clients))"),
}


def paths_called(name: str) -> list[str]:
    """Our settings that have this name, here or elsewhere, the likeliest first."""
    name = our_spelling(name.lower().replace("-", "_"))   # Flower's run config has hyphens
    if name in _TABLE["ambiguous"].split():
        return []
    entries = (*_TABLE["keywords"].items(), *_TABLE["near"].items())
    return [*dict.fromkeys(path for path, others in entries if name in (path.split(".")[-1], *others.split()))]


def keyword_hint(name: str, value: Any, own: Container[str], slots: Collection[str] | None = None) -> str:
    """What to write instead of `name=value`; "" if the name is unknown.

    Args:
        name: The keyword that a call refused.
        value: Its value. Any but a short literal is shown as `...`.
        own: The call's own arguments, each as "slot.name", or as "name" if it has no slot.
        slots: The only slots or paths to which it may point, besides the settings that have no slot; by default any.

    Example:
        >>> keyword_hint("train_size", 0.7, ["task.test"])
        "here it is called 'test'; use test=0.3"
    """
    literal = isinstance(value, (int, float, str, list, tuple, type(None))) and len(repr(value)) <= 60
    code, paths = repr(value) if literal else "...", paths_called(name) or [name] * ("." in name)
    with suppress(KeyError, TypeError, ValueError, AttributeError, IndexError):   # it needs no conversion, or has none
        code = _VALUES[name](value)
    for path in paths:
        *_, slot, field = f".{path}".split(".")
        if f"{slot}.{field}" in own or field in own:
            return f"here it is called {field!r}; use {field}={code}"
    if slots is not None:
        paths = [path for path in paths if any(f".{slot}." in f".{path}." for slot in (*slots, *_WITHOUT_SLOT))]
    if paths and paths[0].startswith(("task.", "run.")):
        taker = "fl.run or fl.sweep" if paths[0].startswith("run.") else "a reader such as fl.from_frame"
        return f"give {paths[0].partition('.')[2]}={code} to {taker}"
    asked = {name, *(f"{slot}.{name}" for slot in slots or ())}
    advice = [text.format(code) for names, text in _TABLE["advice"].items() if asked & {*names.split()}]
    ways = (f"set {path}, as in experiment.changed({_change(path, code)})" for path in paths)
    return ", or ".join(advice or ways)


def _change(path: str, code: str) -> str:
    for change, paths in _TABLE["parts"].items():
        if path in paths.split():
            return change.format(f"{path.rpartition('.')[2]}={code}")
    return f"{path.replace('.', '__')}={code}"


def missing_attribute(module: str, name: str, names: Callable[[], Iterable[str]] = tuple) -> AttributeError:
    """The error for a name that a module lacks, with ours if another library has that name or one is similar."""
    hint = "".join(f"; use {ours}" for ours, others in _TABLE["attributes"].items() if name in others.split())
    if not hint and not name.startswith("_"):
        by_lower_case = {other.lower(): other for other in names()}
        if similar := difflib.get_close_matches(name.lower(), by_lower_case, 3):
            hint = f"; did you mean {' or '.join(f'fl.{by_lower_case[other]}' for other in similar)}?"
    return AttributeError(f"module {module!r} has no attribute {name!r}{hint}")


@lru_cache(maxsize=1024)   # `hasattr` asks often
def member_hint(kind: str, name: str) -> str:
    """What to write instead of a member that an object of this kind lacks; "" if the name is unknown."""
    entries = _TABLE["members"][kind].items()
    return next((ours for ours, others in entries if our_spelling(name) in others.split()), "")


class MemberHints:
    """A base class whose missing attributes name what to write instead, from the table's section `_hints`."""

    _hints: ClassVar[str]

    if not TYPE_CHECKING:   # with it, type checkers would accept any attribute
        def __getattr__(self, name):
            if hasattr(type(self), name):   # a property has failed, and says why
                return object.__getattribute__(self, name)
            raise missing_member(self, name, member_hint(self._hints, name))


def missing_member(owner: object, name: str, hint: str) -> AttributeError:
    text = f"{type(owner).__name__!r} object has no attribute {name!r}"
    return AttributeError(f"{text}; use {hint}" if hint else text, name=name, obj=owner)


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


def misplaced_hint(value: Any) -> str:
    """What to do with a whole method, or one of PyTorch's optimisers, that was given as a part; "" for other values."""
    if advice := getattr(value, "_advice_in_slot", ""):
        return advice
    cls = value if isinstance(value, type) else type(value)
    if not issubclass(cls, Optimizer):
        return ""
    given = {} if value is cls else value.defaults
    settings = ", ".join(f"{name}={given[name]}" for name in ("lr", "momentum", "weight_decay") if name in given)
    if cls in (SGD, Adam, AdamW):
        return f"is PyTorch's optimiser for one model; use local=fl.{cls.__name__}({settings})"
    return "is PyTorch's optimiser for one model; create it in train(model, loader, client), and pass that as local"
