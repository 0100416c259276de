"""Why an experiment cannot run, in a form that programs can use."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Self

from ..errors import BadInput


class Problem(str):
    """One reason why an experiment cannot run. As a string it is the whole message: the reason, then the fix.

    Args:
        text: What is wrong, with the values concerned.
        fix: What the user can change.
        paths: The settings at fault, as `Experiment.changed` names them, separated by spaces or as a sequence. The
            part that yields the problem is added.
        changes: The fixes that a program can apply, best first, each as `Experiment.changed` takes it. A part writes
            its own fields with a leading dot, as in `{".f": 3}`, since it does not know where it stands.

    Example:
        >>> problem = Problem("aggregate.f = 9 is too large", "set it to 3", "aggregate.f", [{"aggregate.f": 3}])
        >>> str(problem), problem.paths, problem.changes
        ('aggregate.f = 9 is too large; set it to 3', ('aggregate.f',), ({'aggregate.f': 3},))
    """

    text: str
    fix: str
    paths: tuple[str, ...]
    changes: tuple[dict[str, Any], ...]

    def __new__(cls, text: str, fix: str = "", paths: str | Iterable[str] = (),
                changes: Iterable[Mapping[str, Any]] = ()) -> Self:
        text = str(text)
        self = super().__new__(cls, f"{text}; {fix}" if fix else text)
        self.text, self.fix = text, fix
        self.paths = tuple(paths.split() if isinstance(paths, str) else paths)
        self.changes = tuple(map(dict, changes))
        return self

    def __getnewargs__(self) -> tuple[Any, ...]:
        return self.text, self.fix, self.paths, self.changes

    @classmethod
    def of(cls, message: str, path: str = "") -> Problem:
        """A check's message as a problem. `path` is that of the part which reported it, and is among its paths."""
        problem = message if isinstance(message, Problem) else cls(message)
        if not path:
            return problem
        named = any(f"{own}.".startswith(f"{path}.") for own in problem.paths)
        changes = [{path + at if at.startswith(".") else at: value for at, value in change.items()}
                   for change in problem.changes]
        return type(problem)(problem.text, problem.fix, problem.paths if named else (path, *problem.paths), changes)


class PrivacyProblem(Problem):
    """A reason why a privacy guarantee would not hold. A stored run still resumes, with a warning."""


class UnusedSetting(Problem):
    """A value that the other settings leave unused. The rows of a sweep may share it if one of them uses it."""


def problems_of(error: BadInput) -> tuple[Problem, ...]:
    """All that an error stands for; its message may name only the first."""
    return error.problems or (Problem.of(error.args[0] if len(error.args) == 1 else str(error)),)


@contextmanager
def caused_by(paths: str) -> Iterator[None]:
    """Attribute a refusal that names no settings to these, separated by spaces."""
    try:
        yield
    except BadInput as error:
        error.problems = tuple(problem if problem.paths else type(problem)(problem.text, problem.fix, paths)
                               for problem in problems_of(error))
        raise


def collected(checks: Iterable[tuple[str, Callable[[], Iterable[str]]]], failing: bool = False) -> list[Problem]:
    """The problems that some checks yield or raise.

    Args:
        checks: Each with the path of the setting that it belongs to, or "".
        failing: Whether other problems are already known. A check may assume that those before it passed, so from the
            first problem on, one that breaks is skipped.
    """
    found: list[Problem] = []
    for path, check in checks:
        try:
            for message in check():
                found.append(Problem.of(message, path))
        except BadInput as error:
            found += (Problem.of(problem, path) for problem in problems_of(error))
        except Exception:
            if not (found or failing):
                raise
    return list(dict.fromkeys(found))


def refuse(problems: Iterable[Problem]) -> None:
    """Raise BadInput with the first problem as its message and all as its `problems`, if there are any."""
    if problems := tuple(problems):
        error = BadInput(problems[0])
        error.problems = problems
        raise error
