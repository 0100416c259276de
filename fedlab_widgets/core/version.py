"""The version of the package, and the revision of training that a run records."""

from collections.abc import Mapping
from typing import Any

from .errors import BadInput

__version__ = "0.11.0"
REVISION = 12  # raise it when a release changes results beyond rounding; see `runs/store/continuation.py`


def revision_of(settings: Mapping[str, Any]) -> int:
    """The revision in the settings that a run recorded. The earliest releases recorded none."""
    revision = settings.get("revision", 0)
    if not isinstance(revision, int):
        raise BadInput(f"the run's record is damaged: revision = {revision!r:.40} is not a number; restore its events")
    return revision
