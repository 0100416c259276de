"""Which parts of a stored run are the user's. Specs from before version 0.6 do not list them."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

from ..core.spec.part import snake_case


def custom_parts_of(spec: bytes, sources_file: Path, event_log: Path) -> set[str] | None:
    """The user's parts in a spec, from the other files of its run folder. None if these do not tell."""
    sources: set[str] = set()
    with suppress(OSError, ValueError, TypeError, RecursionError):
        sources = set(json.loads(sources_file.read_bytes()))  # parts from a cell or script
    with suppress(OSError, ValueError, LookupError, TypeError, RecursionError):
        with event_log.open("rb") as log:
            classes = set(map(snake_case, json.loads(log.readline())["settings"]["code"]))  # since 0.5; no slots
        if all(spec.count(f'"part": "{name}"'.encode()) < 2 for name in classes):
            return sources | classes
    return sources or None
