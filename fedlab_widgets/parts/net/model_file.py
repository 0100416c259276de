"""A user's PyTorch model that is known by the hash of its source file, so that real sites can train it."""

from __future__ import annotations

import hashlib
import inspect
import re
import sys
from collections.abc import Callable
from functools import lru_cache
from importlib.util import decode_source
from pathlib import Path
from types import ModuleType
from typing import Any, Self

import torch
from pydantic import Field
from torch import nn

from ...core.errors import BadInput
from ...core.random.rng import seeded
from ...core.spec.part import OMIT_DEFAULT, part
from ...core.spec.spec_text import Call
from ...core.user_code.module_copy import own_copy
from ...core.user_code.signatures import accepts
from ...core.user_code.user_objects import UserObject
from .base import Net

OUTPUTS = re.compile(r"(n_?|num_)?(out(puts?)?|classes|labels)(_(features|dim|size))?")   # names of that parameter


@part
class ModelFile(UserObject, Net):
    """Your own model for real sites: a Python file, of which an experiment holds only the name and the SHA-256.

    Make it with `fl.ModelFile.of("net.py")`. Each operator installs the same file with `fedlab site join --model`, so
    no code travels. The file defines a function `build`, or else exactly one `nn.Module` class. Its parameters
    `features` and `outputs` (or `num_classes` and the like) get these numbers, as do other required ones, in that
    order. The rest keep their defaults. The module maps batches [B, features] to predictions [B, outputs], and trains
    as any other `nn.Module` does. The hash does not cover what the file imports or reads.

    Raises BadInput for a file that defines no such model. Source: the user.
    """

    label = "Your model file"
    takes_adapters = True

    sha256: str = Field("", pattern="^[0-9a-f]{0,64}$", description="SHA-256 of the file, with Unix line endings")
    keeps_defaults: bool = Field(False, title="keeps defaults", json_schema_extra=OMIT_DEFAULT, description=(
        "whether optional parameters of the model keep their defaults; earlier versions filled them by position"))

    def _as_call(self) -> Call:
        return Call(f"{type(self).__name__}.of", [repr(self.title)])

    @classmethod
    def of(cls, path: str | Path) -> Self:
        """Read a model's file and run it. Later edits of the file have no effect on the result.

        Args:
            path: The Python file.

        Returns:
            A part for the slot `net`.

        Example:
            `fl.Experiment(task=study.task, net=fl.ModelFile.of("net.py"))`
        """
        source, sha256 = read_source(path)
        make = _builder(source, Path(path).name)
        arguments = _arguments(make, 1, 2)
        differs = bool(arguments.kwargs) or arguments.args != _earlier_arguments(make, 1, 2)
        return cls.holding(source, title=Path(path).name, sha256=sha256, code_sha256=sha256, keeps_defaults=differs)

    def refreshed(self) -> Self:
        self.require()
        return self

    def restored(self, given: Any, strict: bool = True) -> Self:
        return super().restored(given if isinstance(given, ModelFile) else self.of(given), strict)

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        make = _builder(self.value, self.title)
        if self.keeps_defaults:
            arguments = _arguments(make, inputs.numel(), outputs)
            model = make(*arguments.args, **arguments.kwargs)
        else:
            model = make(*_earlier_arguments(make, inputs.numel(), outputs))
        if not isinstance(model, nn.Module):
            raise BadInput(f"net = {self.title} built a {type(model).__name__}; return a torch.nn.Module")
        return own_copy(model)

    def phrase(self) -> str:
        return f"the custom PyTorch model in {self.title} (SHA-256 {self.sha256[:12]})"


def read_source(path: str | Path) -> tuple[str, str]:
    """A Python file's text and its hash, without running it. Line endings and a byte order mark do not count."""
    try:
        source = decode_source(Path(path).expanduser().read_bytes())
        compile(source, str(path), "exec", dont_inherit=True)
    except (OSError, SyntaxError, ValueError, TypeError) as error:
        raise BadInput(f"model = {str(path)!r:.200} cannot be read as Python ({error!s:.100}); give the path of the "
                       ".py file that defines the model") from None
    return source, hashlib.sha256(source.encode()).hexdigest()


def _earlier_arguments(make: Any, features: int, outputs: int) -> tuple[int, ...]:
    return () if accepts(make, 0) else (features, outputs)


def _arguments(make: Any, features: int, outputs: int) -> inspect.BoundArguments:
    """Raises TypeError if `make` needs more than these numbers."""
    signature = inspect.signature(make)
    numbers = {"features": features, next(filter(OUTPUTS.fullmatch, signature.parameters), "outputs"): outputs}
    given = {name: number for name, number in numbers.items() if name in signature.parameters}
    required = [name for name, each in signature.parameters.items()
                if each.default is each.empty and each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)]
    spare = [number for name, number in numbers.items() if name not in given]
    given |= zip([name for name in required if name not in given], spare, strict=False)
    if not given.keys() >= {*required}:
        raise TypeError(required)
    arguments = signature.bind_partial()
    arguments.arguments.update(given)
    return arguments


@lru_cache(maxsize=16)
def _builder(source: str, title: str) -> Callable[..., Any]:
    module = ModuleType(f"model_{hashlib.sha256(source.encode()).hexdigest()[:12]}")
    sys.modules[module.__name__] = module   # dataclasses look for it
    try:
        with seeded(0):   # what the file draws must be the same at every site
            exec(compile(source, title, "exec", dont_inherit=True), vars(module))
    finally:
        del sys.modules[module.__name__]   # so that worker processes get its classes by value
    classes = {value for value in vars(module).values()
               if isinstance(value, type) and issubclass(value, nn.Module) and value.__module__ == module.__name__}
    make: Any = vars(module).get("build", classes.pop() if len(classes) == 1 else None)
    try:
        _arguments(make, 1, 1)
    except (TypeError, ValueError):
        raise BadInput(f"model = {title!r} does not say how to build its model; define a function build(features, "
                       "outputs) that returns the nn.Module") from None
    return make
