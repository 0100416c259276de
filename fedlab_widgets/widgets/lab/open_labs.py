"""The labs that are open in this kernel, and which of them a new lab replaces."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from .lab import Lab

MOST = 8   # labs without a name; each has a thread and hundreds of widgets, and a kernel outlives deleted cells


class Origin(NamedTuple):
    """The execution of a cell that created a lab. All fields are None outside a cell."""

    cell: str | None = None     # its ID, or its code if the front end sends no ID
    code: str | None = None
    page: str | None = None     # changes when the page is reloaded
    execution: Any = None


_OPEN: dict[Lab, Origin] = {}   # the oldest first


def current_origin() -> Origin:
    """The cell that is running now."""
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    result = shell.displayhook.exec_result if shell is not None else None
    if result is None:
        return Origin()
    info, request = result.info, getattr(shell, "parent_header", {})
    cell = getattr(info, "cell_id", None) or request.get("metadata", {}).get("colab", {}).get("cell_id")
    return Origin(cell or info.raw_cell, info.raw_cell, request.get("header", {}).get("session"), info)


def predecessor(name: str | None) -> Lab | None:
    """The lab that a new one replaces: the one of that name or, without a name, the one from the same cell."""
    if name is not None:
        return next((lab for lab in reversed(_OPEN) if lab.name == name), None)
    here = current_origin()
    if here.cell is None:
        return next((lab for lab, origin in _OPEN.items() if lab.name == "lab" and origin.cell is None), None)
    earlier = {lab: origin for lab, origin in _OPEN.items() if origin.execution is not here.execution}
    same_cell = [lab for lab, origin in earlier.items() if origin.cell == here.cell]
    # A notebook that stores no cell IDs gets new ones when the page is reloaded.
    reloaded = [lab for lab, origin in earlier.items() if origin.code == here.code and origin.page != here.page
                and lab.busy]
    return next(iter(same_cell + reloaded), None)


def notebook() -> str | None:
    """The path of the notebook or script that is running, if that is known."""
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    names = shell.user_ns if shell is not None else {"__session__": sys.argv[0]}
    return names.get("__vsc_ipynb_file__") or names.get("__session__") or os.environ.get("JPY_SESSION_NAME")


def identities(name: str | None) -> list[tuple[object, ...]]:
    """What tells a new lab from others in its notebook after a restart: its name, or else its cell's ID or code."""
    here = current_origin()
    if name is not None or here.cell is None:
        return [(name,)]
    earlier = sum(origin.execution is here.execution for origin in _OPEN.values())   # labs of the same cell
    return [*dict.fromkeys([(here.cell, earlier), (here.code, earlier)])]


def register(lab: Lab, replaced: Lab | None, named: bool) -> None:
    """Close the lab that `lab` replaces, and the oldest idle ones beyond `MOST`."""
    if replaced is not None:
        del _OPEN[replaced]
        replaced.retire()
    _OPEN[lab] = Origin() if named else current_origin()
    of_cells = [each for each, origin in _OPEN.items() if origin.cell is not None]
    for old in of_cells[:-MOST]:
        if not old.busy:
            del _OPEN[old]
            old.retire()
