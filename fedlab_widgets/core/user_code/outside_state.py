"""Warns when a user's code keeps state where a run cannot reset, save or count it, as in a global variable."""

from __future__ import annotations

import threading
import warnings
from collections.abc import Generator, Iterator, Sequence
from contextlib import closing
from functools import partial
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any, NamedTuple

from ..events import Event, Failed, RoundEnded, Stopped, Warned
from ..spec.guarantee import SIDE_CHANNEL
from ..spec.part import Spec, parts_in
from .fingerprint import _cells, _names, is_user_code
from .state_sample import Sampler, attributes
from .user_function import UserFunction
from .user_objects import UserObject, is_custom_class

Steps = Generator[tuple[Event, Any]]
ADVICE = ("It is not reset between runs, saved in checkpoints or counted in bytes, so results can depend on earlier "
          "runs. Keep state in server.state or client.state of an fl.Method, and record values with server.log or as "
          "returned metrics")
BYPASS = ". It can also carry data past the privacy mechanism, so the privacy guarantee may not hold"
_WRITTEN: dict[Any, int] = {}   # the id of each variable's value, by key: a repeated run writes it again unnoticed


class Variable(NamedTuple):
    key: tuple[Any, Any]   # the same for all code that uses the variable
    description: str
    value: Any
    assignable: bool = True   # false if only other code, such as another cell, can bind the name to a new object


def watch(steps: Steps, experiment: Spec, pauses: tuple[type, ...] = (), known: Sequence[Event] = (),
          warn: bool = True) -> Steps:
    """The steps of a run, with one `Warned` for each variable of the user's code that changes during them.

    In a private run each is a side channel, and every round is checked so that a branch inherits what preceded it.

    Args:
        steps: Pairs of an event and a state.
        experiment: The experiment that they belong to.
        pauses: The kinds of event at which the caller runs other code of the user's. Its changes are ignored.
        known: The events of the run so far.
        warn: Also issue Python warnings, for callers such as sweeps that do not show a run's events.
    """
    sampler, rounds, round = Sampler(), 0, 0   # `rounds` counts from where the run was resumed
    private = any(part.protected_unit for part in parts_in(experiment))
    owners, advice = [*_owners(experiment, sampler, private)], ADVICE + BYPASS if private else ADVICE
    if not owners:
        yield from steps
        return
    reported, texts = set[Any](), {event.text for event in known if isinstance(event, Warned)}

    def sample() -> dict[tuple, tuple[Variable, list]]:
        return {(user, id(owner), found.key): (found, sampler.sample(found.value))
                for user, owner in owners for found in _variables(owner) if found.key not in reported}

    def changes(before: dict, after: dict) -> Iterator[str]:
        for place, (variable, contents) in after.items():
            old, old_contents = before.get(place, (None, None))
            is_ours = variable.assignable or old is not None and old.value is variable.value
            written_before = private and _WRITTEN.get(variable.key) == id(variable.value)
            if (is_ours and contents != old_contents or written_before) and variable.key not in reported:
                reported.add(variable.key)
                _WRITTEN[variable.key] = id(variable.value)
                yield f"{variable.description} changed while {place[0]} was running. {advice}"

    with closing(steps):
        last = sample()
        for event, state in steps:
            rounds, round = rounds + isinstance(event, RoundEnded), getattr(event, "round", round)
            ended, paused = isinstance(event, (Stopped, Failed)), isinstance(event, pauses)
            if ended or paused or isinstance(event, RoundEnded) and (private or rounds.bit_count() == 1):   # 1, 2, 4…
                if rounds == 1 or ended and not pauses:
                    sampler.forget()
                for text in [text for text in changes(last, sample()) if text not in texts]:
                    yield Warned(round, text, caveat=SIDE_CHANNEL if private else ""), None
                    if warn and threading.current_thread() is threading.main_thread():   # a lab shows the event
                        warnings.warn(text, stacklevel=2)
            yield event, state
            if paused:
                last = sample()


def _owners(experiment: Spec, sampler: Sampler, private: bool) -> Iterator[tuple[str, Any]]:
    """The functions, classes and objects whose variables are watched, each with the part that uses it."""
    for part in parts_in(experiment):
        if isinstance(part, UserFunction):
            user, root = f"{part.slot} = {part.title}", part.value
        elif private and isinstance(part, UserObject) and part.slot in ("net", "task"):   # models and losses
            user, root = f"{part.slot} = {part.title}", part.captured
        elif is_custom_class(part):
            user, root = f"{part.slot} = {type(part).__name__}", part
        else:
            continue
        called = root.func if isinstance(root, partial) else root
        called = called.__self__ if isinstance(called, MethodType) else called
        if not isinstance(called, (type, FunctionType)) and is_user_code(type(called).__module__):
            yield user, called
        for item in sampler.reachable(root, 50_000, (CodeType,)):
            if (isinstance(item, partial) or isinstance(item, type) and is_user_code(item.__module__)
                    or isinstance(item, FunctionType) and is_user_code(item.__globals__.get("__name__"))):
                yield user, item


def _variables(owner: Any) -> Iterator[Variable]:
    if isinstance(owner, partial):
        for name, value in (*enumerate(owner.args), *owner.keywords.items()):
            yield Variable((id(owner), name), f"the argument {name} of a functools.partial", value)
        return
    title = owner.__name__ if isinstance(owner, (type, FunctionType)) else type(owner).__name__
    for name, value in attributes(owner).items():
        yield Variable((id(owner), name), f"the attribute {name} of {title}", value)
    if not isinstance(owner, FunctionType):
        return
    code, namespace = owner.__code__, owner.__globals__
    assigned = _names(code, "STORE_GLOBAL", "STORE_DEREF", "STORE_ATTR")
    for name in dict.fromkeys(_names(code, "LOAD_GLOBAL", "LOAD_NAME", "STORE_GLOBAL")):
        value = namespace.get(name)
        yield Variable((id(namespace), name), f"the global variable {name} in {title}", value, name in assigned)
        if isinstance(value, ModuleType) and is_user_code(value.__name__):
            for inner in sorted(vars(value).keys() & _names(code, "LOAD_ATTR", "STORE_ATTR")):
                yield Variable((id(vars(value)), inner), f"the global variable {name}.{inner} in {title}",
                               vars(value)[inner], inner in assigned)
    for name, cell in _cells(owner).items():
        yield Variable((id(cell), name), f"the outer variable {name} in {title}", cell.cell_contents, name in assigned)
    defaults = zip(reversed(code.co_varnames[:code.co_argcount]), reversed(owner.__defaults__ or ()), strict=False)
    for name, value in (*defaults, *(owner.__kwdefaults__ or {}).items()):
        yield Variable((id(code), name), f"the default argument {name} of {title}", value)
