"""Messages call a part by the name that users type, although checks know it by its stored key."""

from __future__ import annotations

import re

from .aliases import PUBLIC_NAMES, public_name

# The others differ only in their capitals, so their keys are recognised.
_RENAMED = {name.lower() for name, public in PUBLIC_NAMES.items() if name.lower() != public.lower()}
_SETTING = re.compile(r"\b(?P<slot>[a-z]+)(?P<link> ?= ?'?| to '|(?<=sampler) '?)(?P<key>[a-z_]+)\b(?![.(]\w)")


def with_public_names(text: str) -> str:
    """A message in which each "slot = key" and "slot to 'key'" has the part's public name.

    >>> with_public_names("privatise = gaussian cannot use aggregate = median; set encode to 'update'")
    "privatise = CentralDP cannot use aggregate = median; set encode to 'Uncompressed'"
    """
    return _SETTING.sub(_renamed, text)


def shown_key(key: str, cls: type) -> str:
    """What a message calls a part: its public name if that differs from its key, and otherwise the key.

    A user's own part always keeps its key, even if a renamed built-in part has the same one.
    """
    is_renamed = cls.__name__.lower() in _RENAMED and public_name(cls) != cls.__name__
    return public_name(cls) if is_renamed else key


def _renamed(found: re.Match[str]) -> str:
    if found["key"].replace("_", "") not in _RENAMED:
        return found[0]
    from .part import find_part  # which imports this module

    cls = find_part(found["slot"], found["key"])
    return f"{found['slot']}{found['link']}{shown_key(found['key'], cls)}" if cls else found[0]
