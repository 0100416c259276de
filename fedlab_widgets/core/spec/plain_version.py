"""Short versions of built-in algorithms in plain PyTorch, which `help` and `fl.source` show.

They are the files in `plain_versions/`. These are read as text: importing one would register its class as a user's.
"""

from __future__ import annotations

import inspect
import textwrap
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple

FOLDER = Path(__file__).with_name("plain_versions")


class PlainVersion(NamedTuple):
    """The text of a plain version, and the names that it gives the built-in's fields where they differ."""

    text: str
    renamed: Mapping[str, str]


PLAIN_VERSIONS: dict[type, PlainVersion] = {}   # by the exact class, because a subclass is another algorithm


def plain_version[Class: type](file: str, **renamed: str) -> Callable[[Class], Class]:
    """Declare that a class equals the code in `plain_versions/<file>.py`, and add that code to its docstring."""
    def declare(cls: Class) -> Class:
        text = (FOLDER / f"{file}.py").read_text(encoding="utf-8")
        PLAIN_VERSIONS[cls] = PlainVersion(text, renamed)
        description, heading, references = inspect.cleandoc(cls.__doc__ or "").partition("\n\nReferences:")
        cls.__doc__ = (f"{description}\n\nThis is the algorithm in plain PyTorch. To edit it, use "
                       f"`fl.source(fl.{cls.__name__}())`.\n\n{textwrap.indent(text.rstrip(), ' ' * 4)}"
                       f"{heading}{references}")
        return cls

    return declare
