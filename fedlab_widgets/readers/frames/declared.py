"""Fills the table of samples from a frame whose scales and categories a schema declares."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import alike, spell
from .. import splits
from ..samples.own_hashes import plain_id, row_hashes
from ..samples.sample_keys import is_given
from ..samples.sample_table import SampleTable, declared_order
from ..samples.splitting import Splitting, training_mask
from ..tables import role_columns
from ..tables.declared_columns import DeclaredColumns, moments_of
from ..tables.declared_schema import Schema
from ..tables.file_forms import forms_of
from ..tables.frame_columns import gaps_of, values_of
from ..tables.preparation import Preparation, find_columns
from ..tables.role_columns import UsedRows
from ..tables.table import Table
from .held_out import HeldOutReader
from .report import FrameReport, leak_signs, person_note
from .roles import SPLIT_BY, Request, person_ids, person_to_split_by, tables_in
from .rows import check_count

STATED = ("outcome", "sensitive", "favourable", "kind")  # by the schema
UNDECLARED = ("exclude", "include", "missing", "withhold", "unlabelled", "scale_targets")
READ = ("schema", "client", "test", "validation", *SPLIT_BY)


def checked_schema(choices: Mapping[str, Any]) -> Schema:
    """The schema among the arguments of `from_frame`. Raises BadInput if another contradicts it."""
    schema = choices["schema"]
    if not isinstance(schema, Schema):
        raise BadInput(f"schema = {schema!r:.60} must be an fl.Schema, or a run or task of another table")
    for argument in STATED:
        given, stated = choices.get(argument), getattr(schema, argument)
        if given is not None and (tuple(given) if isinstance(given, list | tuple) else spell(given)) != stated:
            raise BadInput(f"{argument} = {given!r}, but the schema has {stated!r}; state it only in the schema")
    for argument in UNDECLARED:
        default = Request._field_defaults[argument]
        if (given := choices.get(argument, default)) is not default and given != default:
            raise BadInput(
                f"{argument} = {given!r:.60} cannot be used with a schema, which declares the features, labels and "
                "scales; leave it out"
            )
    return schema


class DeclaredFrame:
    """A table under a schema. Raises BadInput with every way in which it does not fit.

    Args:
        table: The training table.
        schema: The `checked_schema`.
        choices: The arguments of `from_frame`.
        as_in_0_9: Drop the rows without a group, and take undeclared scales from the test rows too.

    Attributes:
        used: Which rows have all that a sample needs.
        preparation: The schema's, with any undeclared scales from the training rows.
        samples: Those rows.
        splitting: The arguments that split them.
    """

    def __init__(self, table: Table, schema: Schema, choices: Mapping[str, Any], as_in_0_9: bool = False) -> None:
        self._table, self._schema, self._choices = table, schema, choices
        self.columns = _columns(table, schema)
        client = choices.get("client") or table.client
        self._client = None if client is None else role_columns.column_named(table, "client", client)
        self._test = table.tests or schema.test if choices.get("test") is None else choices["test"]
        self._person = None
        self.used = self._usable(needs_group=as_in_0_9)
        self._keys = self._split_values()
        check_count(self.used, table)
        rows = self.used.mask.nonzero()[0]
        self._prepare(rows)
        if schema.unscaled and not as_in_0_9:  # the split does not depend on the scales
            self._prepare(rows[training_mask(self.samples, self.splitting)])

    def report(self, clients: tuple[str, ...], draws_samples: bool, notes: list[str]) -> FrameReport:
        """The report, given the task's clients and notes, and whether it holds out samples at random."""
        table, columns = self._table, self.columns
        numeric = find_columns(table.frame.columns, [*columns.numbers]).values()
        notes = [*table.notes, *notes, *columns.far_from_scale().values(), *alike(self._client, clients)]
        notes += filter(None, (table.column_notes.get(table.frame.columns[i]) for i in numeric))
        if self._person is not None:
            notes.append(person_note(self._person))
        if draws_samples and not any(map(is_given, self._keys.values())):
            outcome = table.frame.columns[columns.places[self._schema.outcome]]
            signs = leak_signs(table.frame, (outcome, self._client, table.client), columns.numbers)
            notes += [text for key, text in signs.items() if self._keys[key] is None]
        gaps = {name: int(np.isnan(values).sum()) for name, values in (columns.roles | columns.features).items()}
        return FrameReport(
            rows_read=len(table.frame),
            rows_used=int(self.used.mask.sum()),
            dropped=self.used.dropped,
            features=self._schema.features,
            missing={name: count for name, count in gaps.items() if count},
            unused={},
            clients=clients,
            notes=tuple(dict.fromkeys(note.removesuffix(".") for note in notes)),
        )

    def _usable(self, needs_group: bool) -> UsedRows:
        used = UsedRows(len(self._table.frame))
        for role, (name, values) in zip(("outcome", "sensitive"), self.columns.roles.items(), strict=False):
            if role == "outcome" or needs_group or np.isnan(values).all():
                used.drop(np.isnan(values), f"no value in {name} (the {role} column)")
        if self._client is not None:
            gaps = gaps_of(self._table.identifiers(self._client, merge=False))
            used.drop(gaps, f"no value in {self._client} (the client column)")
        return used

    def _split_values(self) -> dict[str, Any]:
        """`split_by_time` and `split_by_id`, with the values of the used rows. Rows without one are dropped."""
        import pandas as pd

        table, name = self._table, self._schema.id
        given = {key: self._choices.get(key) for key in SPLIT_BY}
        if name is not None:
            if not (given["split_by_id"] is None or np.array_equal(given["split_by_id"], name)):
                raise BadInput(f"split_by_id is given, but the schema has id = {name!r}; leave it out")
            given["split_by_id"] = None
        keys = {key: role_columns.split_values(table, key, each) for key, each in given.items()}
        if name is not None:  # as at sites, its spellings are one person
            keys["split_by_id"] = pd.DataFrame({name: [cell and plain_id(cell) for cell in self.columns.cells(name)]})
        ids = person_ids(table, [table.frame.columns[place] for place in self.columns.places.values()])
        self._person = person_to_split_by(table, ids, keys, self._test, self._client)
        if self._person is not None:
            keys["split_by_id"] = role_columns.key_columns(table, "split_by_id", [self._person])
        frames = {key: values for key, values in keys.items() if not isinstance(values, bool | None)}
        for key, values in frames.items():
            self.used.drop(values.isna().any(axis=1).to_numpy(), f"no value for {key}")
        return keys | {key: values[self.used.mask] for key, values in frames.items()}

    def _prepare(self, trained: np.ndarray) -> None:
        """Take the scales that the schema does not declare from the rows at these positions, and make the samples."""
        schema, choices = self._schema, self._choices
        moments = {name: moments_of(self.columns.features[name][trained]) for name in schema.unscaled}
        declared = schema.preparation(schema.pooled_scales([{name: own for name, own in moments.items() if own}]))
        roles: Any = declared.roles | {"client": self._client and str(self._client)}
        self.preparation = replace(declared, roles=roles, files=self._file_forms())
        self.samples = self._samples(declared)
        validation = schema.validation if choices.get("validation") is None else choices["validation"]
        held_out = self._held_out("test", self._test), self._held_out("validation", validation)
        self.splitting = Splitting(*held_out, *self._keys.values(), unlabelled=False, by_own_hash=True)

    def _samples(self, preparation: Preparation) -> SampleTable:
        columns, used, schema = self.columns, self.used.mask, self._schema
        target, group = columns.y[used], np.nan_to_num(columns.group[used], nan=-1).astype(int)
        samples = SampleTable(
            preparation.transform(columns.frame)[used],
            target=np.array(schema.labels)[target.astype(int)] if schema.labels else target,
            group=np.array([*schema.groups, None])[group] if schema.sensitive else None,
            index=used.nonzero()[0],
            source_size=len(used),
            classes=schema.labels,
            groups=schema.groups if schema.sensitive else (),
        )
        if self._client is not None:
            client = values_of(self._table.identifiers(self._client, merge=False)[used]).ordered
            samples = replace(samples, client=np.asarray(client), order=declared_order(client=client))
        return replace(samples, hash=row_hashes(columns.values[used], owners=samples.client))

    def _file_forms(self) -> tuple[Any, ...]:
        """How the files were written, so that new rows are read alike. A private export holds this: it has no cells."""
        declared = {self._table.frame.columns[place]: name for name, place in self.columns.places.items()}
        forms = forms_of(self._table.files, declared)
        for form in forms:
            form["formats"] = {
                name: how | {"missing": []} if "missing" in how else how for name, how in form["formats"].items()
            }
        return forms

    def _held_out(self, argument: str, given: Any) -> Any:
        """A fraction, the mask of the used rows, or the samples of separate tables."""
        if splits.is_share(given):
            return given
        if not tables_in(given):
            return splits.mask_of(given, len(self.used.mask), "a frame, ", argument)[self.used.mask]
        schema, clients = self._schema, [*dict.fromkeys(map(str, self.samples.columns.get("client", ())))]
        classes = np.array(schema.labels) if schema.labels else None
        groups = np.array(schema.groups) if schema.sensitive else None
        reader = HeldOutReader(self.preparation, [schema.outcome], classes, groups, clients, self._keys["split_by_id"])
        samples = reader.samples(argument, reader.tables(given))
        return samples.among(argument, self.samples.classes, self.samples.groups)


def _columns(table: Table, schema: Schema) -> DeclaredColumns:
    if table.join:
        raise BadInput("join cannot be used with a schema; merge the tables with pandas first")
    names = [schema.outcome] * bool(schema.labels)
    names += [*filter(None, [*schema.group_columns, schema.id]), *dict(schema.categories)]
    as_text = [table.frame.columns[i] for i in find_columns(table.frame.columns, names).values()]
    frame = table.frame.copy(deep=False)
    for name, column in zip(as_text, table.written(as_text), strict=True):
        frame[name] = column.array
    columns = DeclaredColumns(frame, schema, schema.preparation())
    if columns.problems and table.client is not None:  # so that the rows are numbered as in their own file
        for source, own in frame.groupby(table.client, observed=True):
            DeclaredColumns(own, schema, schema.preparation()).refuse_problems(f"{source}: ")
    columns.refuse_problems()
    return columns
