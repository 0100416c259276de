"""The two tasks of a study: from what its sites report, and from their files for a simulation."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import numpy as np
from pydantic import NonNegativeFloat, NonNegativeInt, PositiveInt

from ..core.errors import BadInput
from ..core.spec.part import Spec
from ..core.types import never
from ..parts.task import arrays
from ..parts.task.site_tables import SiteTables, validation_size
from ..readers.tables.declared_schema import Schema, SiteTable
from ..readers.tables.scale_check import FIX, Moments, mismatch
from .messages import Request, pack
from .roster import Cause, Question, Roster, Transport
from .site import Study, read, summary_digest, write

WAIT = 120.0   # seconds for the counts of a site


class Summary(Spec):
    """The form of `Membership.summary`."""

    counts: tuple[NonNegativeInt, ...]
    test_counts: tuple[NonNegativeInt, ...]
    moments: dict[str, tuple[PositiveInt, float, NonNegativeFloat]]
    far: tuple[str, ...] = ()
    noisy: bool = False
    validation: NonNegativeInt | None = None
    persons: tuple[PositiveInt, NonNegativeInt, NonNegativeInt] | None = None

    def fits(self, schema: Schema) -> bool:
        has_cells = len(self.counts) == len(self.test_counts) == len(schema.groups) * schema.outputs
        return has_cells and bool(self.persons) == bool(schema.id) and (self.validation or 0) < sum(self.counts)


def summary_file(folder: Path, site: str) -> Path:
    """Where a study keeps what a site last reported."""
    return folder / f"{site}.summary.json"


def _stored(folder: Path, names: Sequence[str], schema: Schema) -> Iterator[tuple[str, Summary]]:
    for name in names:
        with suppress(BadInput):   # the site is then awaited like a new one
            if (summary := read(Summary, summary_file(folder, name), "")).fits(schema):
                yield name, summary


def described(transport: Transport, names: Sequence[str], study: Study, title: str,
              cause: Cause, folder: Path | None = None) -> SiteTables:
    """The task on the sites that reply, or whose summary is in the study's `folder`."""
    schema, found = study.table, dict[str, Summary]()

    def question(name: str) -> Question:
        def receive(header: dict[str, Any], _: object) -> None:
            summary = Summary(**header)
            if not summary.fits(schema):
                raise ValueError(name)
            found[name] = summary

        return Question(pack(Request(steps=("describe",)).model_dump()), receive, lambda: name in found)

    stored, roster = dict(_stored(folder, names, schema)) if folder else {}, Roster(transport, cause)
    for name in roster.ask({name: question(name) for name in names}, int(not stored), WAIT, 0, never, optional=stored):
        if folder:
            write(found[name], summary_file(folder, name))
    found = stored | found
    left_out = tuple(name for name in names if name not in found)
    for name in left_out:
        warnings.warn(f"{roster.excuse(name)}, so this task leaves it out", stacklevel=3)
    names = [name for name in names if name in found]
    each = [found[name] for name in names]
    validation = tuple(one.validation for one in each)
    _warn_of_scales(schema, {name: found[name].moments for name in names},
                    [f"site {name}: column {column!r:.80} is far from its declared scale; {FIX}"
                     for name in names for column in found[name].far])
    noisy = tuple(name for name in names if found[name].noisy)
    return SiteTables(title=title, sha256=study.sha256, table=schema, clients=tuple(names),
                      counts=tuple(one.counts for one in each), test_counts=tuple(one.test_counts for one in each),
                      summaries=tuple(summary_digest(one.model_dump()) for one in each),
                      scales=schema.pooled_scales([one.moments for one in each]), noisy_counts=bool(noisy),
                      noisy_sites=noisy, validation_sizes=() if {*validation} == {None} else validation,
                      persons=tuple(one.persons for one in each if one.persons), left_out=left_out,
                      # Where it makes no difference, the spec stays the one that sites have approved.
                      assumes_second_label=len(schema.labels) != 2 or schema.favourable_index == 1)


def simulated(tables: Mapping[str, SiteTable], schema: Schema) -> arrays.Arrays:
    _warn_of_scales(schema, {name: table.moments for name, table in tables.items()},
                    [f"site {name}: {sentence}" for name, table in tables.items() for sentence in table.far.values()])
    scales = schema.pooled_scales([table.moments for table in tables.values()])
    each = [{"x": table.features(scales), "y": table.y, "group": table.group, "client": np.full_like(table.group, i),
             "test": np.arange(len(table.y)) >= table.size} for i, table in enumerate(tables.values())]
    rows = {name: np.concatenate([site[name] for site in each]) for name in each[0]}
    rows["times"] = np.arange(len(rows["y"]), dtype=np.int64)   # so each site's last samples validate, with any seed
    if any(table.validation is not None for table in tables.values()):
        rows["held_out"] = np.concatenate([*map(_validation_mask, tables.values())])
    if ids := [table.ids for table in tables.values() if table.ids is not None]:
        rows["ids"] = np.unique(np.concatenate(ids), return_inverse=True)[1]
    task = arrays.task_of(rows, {"y": schema.labels, "group": schema.groups, "client": (*tables,)}, "simulated sites",
                          False, groups=schema.groups, **schema.task_fields(), undeclared_scales=tuple(schema.unscaled),
                          made_by="fl.Sites.simulated with the same files and schema")
    arrays.put_schema(task, schema.stored(scales))
    return task


def _validation_mask(table: SiteTable) -> np.ndarray:
    mask = np.zeros(len(table.y), dtype=bool)
    mask[table.size - validation_size(table.size, table.validation, table.schema):table.size] = True
    return mask


def _warn_of_scales(schema: Schema, sites: Mapping[str, Mapping[str, Moments]], far: Sequence[str]) -> None:
    """It is no refusal, because sites may truly differ that much, as a children's hospital does in age."""
    between = (mismatch(column, {name: moments[column] for name, moments in sites.items() if column in moments})
               for column in schema.unscaled)
    for sentence in (*far, *filter(None, between)):
        warnings.warn(sentence, stacklevel=4)
