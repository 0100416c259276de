"""The federated learner that a student builds over the course, kept as one Python file per class."""

from __future__ import annotations

import linecache
from importlib import import_module
from pathlib import Path
from typing import Any

from ..core.errors import BadInput
from ..core.files import write_whole
from ..core.imports import PACKAGE
from ..core.spec.part import Part, registered
from .questions import find
from .standalone import standalone_source

FOLDER = "my_learner"
# For each built-in class, the question whose answer replaces it.
QUESTIONS = {
    "Mean": "my-mean",
    "FedAvg": "my-fedavg",
    "Scaffold": "my-scaffold",
    "TopK": "my-top-k",
    "Gaussian": "my-gaussian",
    "Krum": "my-krum",
    "ParityPenalty": "my-parity-penalty",
    "Ditto": "my-ditto",
}
BUILT_IN = {"Scaffold": "SCAFFOLD", "Gaussian": "CentralDP"}  # where a lesson names its class otherwise


class Learner:
    """The classes that you have written in the course, with the built-in ones in place of the others.

    `learner.Krum` is your `MyKrum` once you have added it, and `fl.Krum` until then. The other names are `Mean`,
    `FedAvg`, `Scaffold`, `TopK`, `Gaussian`, `ParityPenalty` and `Ditto`. Display the learner to see which are yours.

    Your classes are files in `my_learner/`, beside the notebook. A file runs whenever you ask for its class, so your
    edits take effect, without another check. Delete it to return to the built-in class.

    Example:
        >>> import fedlab_widgets as fl
        >>> learner = fl.Learner()
        >>> experiment = fl.Experiment(task=fl.Digits(), method=learner.FedAvg(), aggregate=learner.Krum(f=2))
    """

    def add(self, answer: type) -> Learner:
        """Save a class, with the imports and functions that it uses, if it passes its lesson's check.

        Otherwise this prints why not, and the learner stays as it is. Neither counts as an attempt at the question.

        Args:
            answer: Your class, under the name that the lesson gives it, such as `MyKrum`.

        Returns:
            The learner, which displays what is in use.

        Raises:
            BadInput: If no lesson asks for a class of that name.

        Example:
            >>> fl.Learner().add(MyKrum)  # doctest: +SKIP
        """
        names = {f"My{name}": name for name in QUESTIONS}
        if not isinstance(answer, type) or answer.__name__ not in names:
            raise BadInput(f"{answer!r:.60} is not a class of the course; pass one of {', '.join(names)}")
        name = names[answer.__name__]
        mark = find(QUESTIONS[name]).mark(answer)
        problem = _save(name, answer) if mark.right else mark.said
        if problem:
            print(f"{answer.__name__} was not added. {problem}")
        return self

    def __getattr__(self, name: str) -> Any:
        if name not in QUESTIONS:
            raise AttributeError(f"a learner has no {name!r}; its classes are {', '.join(QUESTIONS)}")
        if _file(name).is_file():
            return _load(name)
        return getattr(import_module(PACKAGE), BUILT_IN.get(name, name))

    def __dir__(self) -> list[str]:
        return ["add", *QUESTIONS]

    def __repr__(self) -> str:
        lines = [f"Lesson  {'Class':23}In use"]
        for name, question in QUESTIONS.items():
            lesson = int(find(question).lesson.stem[:2])
            used = (
                f"yours: {_file(name).as_posix()}"
                if _file(name).is_file()
                else f"built-in: fl.{BUILT_IN.get(name, name)}"
            )
            lines.append(f"{lesson:6}  learner.{name:15}{used}")
        return "\n".join(lines)


def _file(name: str) -> Path:
    return Path(FOLDER, f"My{name}.py")


def _save(name: str, answer: type) -> str:
    """Write the file of a class. Returns why that failed, or ""."""
    try:
        text = standalone_source(answer, constructed=Learner)
        Path(FOLDER).mkdir(exist_ok=True)
        write_whole(_file(name), [text.encode()])
    except (BadInput, OSError) as error:
        return f"It is correct, but cannot be saved: {error}."
    return ""


def _load(name: str) -> type:
    """Run a file as if it were a cell, so that its class replaces the notebook's in the lab and reaches workers."""
    file = _file(name).resolve()
    linecache.checkcache(str(file))
    namespace: dict[str, Any] = {"__name__": "__main__"}
    try:
        exec(compile(file.read_bytes(), str(file), "exec", dont_inherit=True), namespace)
        cls = namespace[file.stem]
    except Exception as error:
        raise BadInput(
            f"{_file(name)} does not define {file.stem} ({type(error).__name__}: {error}); correct the file, or "
            f"delete it to use fl.{name}"
        ) from error
    return registered(cls) if issubclass(cls, Part) else cls
