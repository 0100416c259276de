"""The Args section of a spec's docstring, made from its fields so that `help` shows them first."""

from __future__ import annotations

import inspect
import textwrap
from collections.abc import Collection

from pydantic import BaseModel
from pydantic.fields import FieldInfo


def document_fields(cls: type[BaseModel], skip: Collection[str] = ()) -> None:
    """Insert each field's description and default after the first paragraph of a docstring without an Args section."""
    fields = {name: field for name, field in cls.model_fields.items() if name not in skip}
    if not cls.__doc__ or "Args:" in cls.__doc__ or not fields:
        return
    summary, _, rest = inspect.cleandoc(cls.__doc__).partition("\n\n")
    arguments = "\n".join(("Args:", *(_argument(name, field) for name, field in fields.items())))
    cls.__doc__ = "\n\n".join(filter(None, (summary, arguments, rest)))


def _argument(name: str, field: FieldInfo) -> str:
    about = (field.description or "").rstrip(".")
    default = field.default
    shown = f"{type(default).__name__}()" if isinstance(default, BaseModel) else repr(default)
    if isinstance(default, tuple) and any(isinstance(item, BaseModel) for item in default):
        shown = "[" + ", ".join(f"{type(item).__name__}()" for item in default) + "]"
    ending = "Required." if field.is_required() else "" if field.default_factory else f"Default: {shown}."
    text = f"{name}: {about[:1].upper()}{about[1:]}{'. ' if about else ''}{ending}"
    return textwrap.fill(text, 116, initial_indent=" " * 4, subsequent_indent=" " * 8)
