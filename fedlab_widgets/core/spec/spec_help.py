"""The generated sections of a spec's docstring: Args from its fields, and References from the bibliography."""

from __future__ import annotations

import inspect
import re
import textwrap
from collections.abc import Collection
from types import NoneType
from typing import get_args

from pydantic import BaseModel
from pydantic.fields import FieldInfo

from ..imports import is_built_in
from .auto import declared_default
from .bibliography import cited
from .plain_signature import default_code


def document_fields(cls: type[BaseModel], skip: Collection[str] = ()) -> None:
    """Insert each field's description and default after the first paragraph of a docstring without an Args section."""
    _add_references(cls)
    fields = {name: field for name, field in cls.model_fields.items() if name not in skip}
    if not cls.__doc__ or "Args:" in cls.__doc__ or not fields:
        return
    summary, _, rest = inspect.cleandoc(cls.__doc__).partition("\n\n")
    arguments = "\n".join(("Args:", *(_argument(name, field) for name, field in fields.items())))
    cls.__doc__ = "\n\n".join(filter(None, (summary, arguments, rest)))


def _add_references(cls: type) -> None:
    text = inspect.cleandoc(cls.__doc__ or "")
    if is_built_in(cls) and "References:" not in text and (works := cited(text)):
        items = (textwrap.fill(f"{work.reference()} {work.note}", 116, initial_indent="    - ",
                               subsequent_indent=" " * 6, break_on_hyphens=False) for work in works)
        cls.__doc__ = "\n".join((text, "", "References:", *items))


def _argument(name: str, field: FieldInfo) -> str:
    about = (field.description or "").rstrip(".")
    if NoneType in get_args(field.annotation):   # the descriptions also serve the form, where None is an empty box
        about = re.sub(r"(?i)\b(if |when )empty\b|(?<=; )empty\b", r"\1None", about)
    shown = default_code(declared_default(field))
    ending = "Required." if field.is_required() else "" if field.default_factory else f"Default: {shown}."
    text = f"{name}: {about[:1].upper()}{about[1:]}{'. ' if about else ''}{ending}"
    return textwrap.fill(text, 116, initial_indent=" " * 4, subsequent_indent=" " * 8)
