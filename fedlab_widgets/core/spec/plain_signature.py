"""Signatures as `help` and Shift+Tab print them: short types and defaults, without validators or addresses."""

from __future__ import annotations

import inspect
from inspect import Parameter, Signature
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from pydantic import BaseModel
from pydantic.fields import FieldInfo

from .aliases import main_field
from .auto import declared_default


class _Unquoted(str):
    def __repr__(self) -> str:
        return str(self)


class _PlainParameter(Parameter):
    """Prints plainly, but keeps its real default and annotation for programs that inspect them."""

    def _format(self, **_: Any) -> str:   # what Python 3.14 calls
        shown = Parameter(self.name, self.kind, annotation=_shown_type(self.annotation))
        if self.default is not self.empty:
            shown = shown.replace(default=_Unquoted(default_code(self.default)))
        return str(shown)

    __str__ = _format


def spec_signature(cls: Any) -> Signature:
    """The signature of a spec's constructor."""
    if not vars(cls.__init__).get("__pydantic_base_init__"):   # it has a constructor of its own
        own = inspect.signature(cls.__init__)
        return _plain(own.replace(parameters=[*own.parameters.values()][1:]))
    parameters = {name: _parameter(name, field) for name, field in cls._arguments().items()}
    main = parameters.pop(main_field(cls), None)
    positional = [main.replace(kind=Parameter.POSITIONAL_OR_KEYWORD)] if main else []
    return Signature([*positional, *parameters.values()])


def with_plain_signature[Public](value: Public) -> Public:
    """Give a function, or the constructor of a class that is no spec, a plain signature. Returns the same object."""
    function: Any = value
    if isinstance(value, type) and not issubclass(value, BaseModel):
        function = vars(value).get("__init__")
    if inspect.isfunction(function) and "__signature__" not in vars(function):
        vars(function)["__signature__"] = _plain(inspect.signature(function))
    return value


def default_code(value: Any) -> str:
    """A default as code."""
    if isinstance(value, tuple) and any(isinstance(item, BaseModel) for item in value):
        return f"[{', '.join(map(default_code, value))}]"
    return value.__name__ if inspect.isroutine(value) else repr(value)


def _plain(signature: Signature) -> Signature:
    """`**unknown: Never` is left out, because it only words the error for a wrong keyword."""
    return Signature([_PlainParameter(each.name, each.kind, default=each.default, annotation=each.annotation)
                      for each in signature.parameters.values() if each.annotation != "Never"],
                     return_annotation=_shown_type(signature.return_annotation))


def _parameter(name: str, field: FieldInfo) -> Parameter:
    default = declared_default(field)
    if field.is_required():
        default = Parameter.empty
    elif field.default_factory:
        default = _Unquoted("...")
    return _PlainParameter(name, Parameter.KEYWORD_ONLY, default=default,
                           annotation=field.annotation or Parameter.empty)


def _shown_type(annotation: Any) -> Any:
    return annotation if annotation is Parameter.empty else _Unquoted(_type_name(annotation))


def _type_name(annotation: Any) -> str:
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Annotated:
        return _type_name(arguments[0])
    if origin in (Union, UnionType):
        return " | ".join(dict.fromkeys(map(_type_name, arguments)))
    if origin is Literal:
        return f"Literal[{', '.join(map(repr, arguments))}]"
    if origin and arguments:
        return f"{_type_name(origin)}[{', '.join(map(_type_name, arguments))}]"
    if isinstance(annotation, list):   # the arguments of a Callable
        return f"[{', '.join(map(_type_name, annotation))}]"
    if annotation is NoneType:
        return "None"
    return "..." if annotation is ... else getattr(annotation, "__name__", str(annotation))
