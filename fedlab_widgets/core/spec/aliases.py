"""The names from other libraries, and the American spellings, under which classes and arguments are also accepted.

A field is written as "slot.name", or as "name" if its class has no slot. A name that exists is never an alias, so a
user's own part may have a field called `batch_size`.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Collection, Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any

from ..errors import BadInput
from ..imports import is_built_in

TABLE = tomllib.loads(Path(__file__).with_name("synonyms.toml").read_text(encoding="utf-8"))
_OUR_NAMES = {other: name for name, others in TABLE["other_names"].items() for other in others.split()}
_AMERICAN = re.compile("|".join(TABLE["spellings"]), re.IGNORECASE)


class UnknownKeyword(BadInput, TypeError):
    """Also a TypeError, which is what Python raises for a call with the wrong arguments."""


def our_spelling(name: str) -> str:
    """
    >>> our_spelling("NearestNeighborMixing"), our_spelling("base_optimizer")
    ('NearestNeighbourMixing', 'base_optimiser')
    """
    return _AMERICAN.sub(lambda stem: stem[0][0] + TABLE["spellings"][stem[0].lower()][1:], name)


def our_name(name: str) -> str:
    """Our name of the class or function that a user asks for.

    >>> our_name("SecAgg"), our_name("Quantize"), our_name("Krum")
    ('SecureAggregation', 'Quantise', 'Krum')
    """
    return _OUR_NAMES.get(name) or our_spelling(name)


@lru_cache(maxsize=4096)
def exact_paths(name: str) -> tuple[str, ...]:
    """The settings for which this name is an exact synonym, the likeliest first."""
    return tuple(path for path, others in TABLE["keywords"].items() if our_spelling(name) in others.split())


def may_be_alias(name: Any) -> bool:
    return isinstance(name, str) and bool(exact_paths(name) or _AMERICAN.search(name))


def fields_with_slots(cls: Any) -> list[str]:
    """A spec's fields. A named method's argument stands for a field of one of its parts, and says in which slot."""
    slot = getattr(cls, "slot", None) or vars(cls).get("_path", "")
    fields = []
    for name, field in cls.model_fields.items():
        extra = field.json_schema_extra if isinstance(field.json_schema_extra, dict) else {}
        fields.append(f"{extra.get('slot', slot)}.{name}".lstrip("."))
    return fields


def field_called(name: str, fields: Collection[str]) -> str:
    """The field that a keyword stands for, without its slot; the keyword itself if there is none.

    >>> field_called("eta", ["server.lr"]), field_called("eta", ["local.lr"])
    ('lr', 'eta')
    """
    names = {field.rpartition(".")[2] for field in fields}
    if name in names:
        return name
    if our_spelling(name) in names:
        return our_spelling(name)
    for path in exact_paths(name):
        steps = path.split(".")
        if ".".join(steps[-2:]) in fields:
            return steps[-1]
        if len(steps) > 1 and (with_slot := "_".join(steps[-2:])) in names:  # a method's own `server_lr`
            return with_slot
    return name


def our_keywords(keywords: Mapping[str, Any], fields: Collection[str]) -> dict[str, Any]:
    """The keywords of a call, each under the name of its field."""
    return renamed(keywords, {name: field_called(name, fields) for name in keywords if may_be_alias(name)})


def renamed(values: Mapping[str, Any], names: Mapping[str, str]) -> dict[str, Any]:
    """Replace some keys, in their order. Raises BadInput if two keys become one."""
    given: dict[str, str] = {}
    for key in values:
        name = names.get(key, key)
        if name in given:
            raise UnknownKeyword(f"{given[name]} and {key} name the same setting; give only one of them")
        given[name] = key
    return {name: values[key] for name, key in given.items()}


def main_field(cls: Any) -> str:
    """The field that a spec takes by position; "" if there is none."""
    if len(cls.model_fields) == 1:
        return next(iter(cls.model_fields))
    owners = {getattr(cls, "slot", ""), cls.__name__} if is_built_in(cls) else set()
    return next((name for name, classes in TABLE["positional"].items() if owners & {*classes.split()}), "")


def spec_arguments(cls: Any, positional: tuple[Any, ...], keywords: dict[str, Any]) -> dict[str, Any]:
    """The arguments of a spec's constructor, by field."""
    takes_any_keyword = cls.model_config.get("extra") == "allow"  # those of a user's function
    if any(map(may_be_alias, keywords)) and not takes_any_keyword:
        keywords = our_keywords(keywords, fields_with_slots(cls))
    if not positional:
        return keywords
    main = main_field(cls)
    if not main or len(positional) > 1:
        allowed = f"only {main}" if main else "no argument"
        names = ", ".join(cls._arguments())
        advice = f"; pass values by name, choosing from {names}" if names else ""
        raise UnknownKeyword(f"{cls.__name__} takes {allowed} by position{advice}")
    if main in keywords:
        raise UnknownKeyword(f"{main} is given both by position and by name; give it only once")
    return {main: positional[0], **keywords}
