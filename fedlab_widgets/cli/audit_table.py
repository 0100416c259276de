"""`fedlab audit`: a file of predictions, and columns named on the command line."""

from __future__ import annotations

import warnings
from dataclasses import replace
from pathlib import Path

from ..core.errors import BadInput
from ..disparity.audit import Audit, audit
from ..disparity.rows_to_audit import rows_to_audit
from ..readers.tables.read_table import load_table

MUST = ("prediction", "outcome", "group")


def audit_table(path: str, roles: dict, favourable: str | None = None, id: str | None = None) -> Audit:
    """The audit of a file. Raises BadInput while a column is missing: guessed wrong, the roles acquit whoever decides.

    roles: columns, by the arguments of `audit`; group is a list.
    """
    table = load_table(path, is_alone=False)
    frame = table.frame
    for note in table.notes:
        warnings.warn(note, stacklevel=2)
    missing = [role for role in MUST if roles[role] is None]
    if missing:
        there = ", ".join(map(str, frame.columns[:12])) + (", …" if frame.shape[1] > 12 else "")
        raise BadInput(f"specify the columns: fedlab audit {path} --prediction COLUMN --outcome COLUMN --group COLUMN; "
                       f"missing: --{', --'.join(missing)}; the columns are {there}")
    group = roles["group"]
    roles = roles | {"group": group[0] if len(group) == 1 else group}
    strange = [name for name in (*group, *(roles[r] for r in ("prediction", "outcome", "client")))
               if name is not None and name not in frame.columns]
    if strange:
        raise BadInput(f"{strange[0]!r} is not a column of {path}; its columns are "
                       f"{', '.join(map(str, frame.columns))}")
    frame = table.with_identifiers([roles["prediction"], roles["outcome"], *group], roles["client"])
    rows, client, said = rows_to_audit(frame, **roles)
    if said:
        warnings.warn(said, stacklevel=2)
    roles["client"] = client
    found = audit(rows, **roles, id=id, favourable=favourable, source=Path(path).name)
    return replace(found, notes=(*filter(None, [said]), *table.notes, *found.notes))
