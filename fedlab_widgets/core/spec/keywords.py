"""The synonyms of a public function's keywords, and the error for a keyword that it does not take."""

from __future__ import annotations

import difflib
import functools
import inspect
from collections.abc import Callable, Mapping
from typing import Any, cast

from .aliases import UnknownKeyword, may_be_alias, our_keywords
from .synonyms import keyword_hint, paths_called


def refuse_unknown(function: Callable[..., object], unknown: Mapping[str, Any], *forwarded: str) -> None:
    """Raise if there are `unknown` keywords, and say what to write for each. `function` also takes those `forwarded`.

    Callers collect them as `**unknown: Never`, so that type checkers still reject them.
    """
    parameters = inspect.signature(function).parameters
    arguments = [*(name for name, each in parameters.items() if each.kind is not each.VAR_KEYWORD), *forwarded]
    own, problems = [f"{slot}.{name}" for slot in ("task", "run") for name in arguments], []
    for name, value in unknown.items():
        near = difflib.get_close_matches(name, arguments, 1)
        otherwise = f"did you mean {near[0]!r}?" if near else f"its arguments are {', '.join(arguments)}"
        problems.append(f"{name} is not an argument of fl.{function.__name__}; "
                        f"{keyword_hint(name, value, own) or otherwise}")
    if problems:
        raise UnknownKeyword(". ".join(problems).replace("?.", "?")) from None


def keyword_hints[Function: Callable[..., Any]](*forwarded: str) -> Callable[[Function], Function]:
    """Decorate a function so that it takes exact synonyms, and `refuse_unknown` words Python's error for other names.

    The function takes `forwarded` through `**options`.
    """
    def decorate(function: Function) -> Function:
        @functools.wraps(function)
        def call(*arguments: Any, **keywords: Any) -> Any:
            if any(map(may_be_alias, keywords)):
                keywords = _with_our_names(function, len(arguments), keywords, forwarded)
            try:
                return function(*arguments, **keywords)
            except TypeError as error:   # Python names only the first, and through `**options` only in an inner call
                known = {*inspect.signature(function).parameters, *forwarded}
                refuse_unknown(function, {name: value for name, value in keywords.items() if name not in known and (
                    f"argument {name!r}" in str(error) or paths_called(name))}, *forwarded)
                raise
        return cast(Function, call)
    return decorate


def _with_our_names(function: Callable[..., object], positional: int, keywords: dict[str, Any],
                    forwarded: tuple[str, ...]) -> dict[str, Any]:
    names = [*inspect.signature(function).parameters, *forwarded]
    ours = our_keywords(keywords, [f"task.{name}" for name in names])
    for given, name in zip(keywords, ours, strict=True):
        if name != given and name in names[:positional]:
            raise UnknownKeyword(f"{given} stands for {name}, which is also given by position; give it only once")
    return ours
