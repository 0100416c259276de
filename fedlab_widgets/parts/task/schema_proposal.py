"""Proposes a schema for a table that was read without one. Its user must agree that the values in it are public."""

from __future__ import annotations

import math
import textwrap
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import numpy as np

from ...core.data.favourable import evident_favourable
from ...core.errors import BadInput
from ...core.spec.spec_text import non_default_fields
from ...core.text import listed
from ...readers.tables.declared_schema import Schema
from ...readers.tables.table_schema import OTHER
from .arrays import Arrays, has_rows, rows_of

FEWEST_OWNERS = 10  # a category that fewer samples or persons have could point to one of them
WIDTH = 100  # of the code
Column = Mapping[str, Any]  # as a run folder stores it; see `stored_schema`


class Proposal(NamedTuple):
    """A schema, and sentences on what it leaves out."""

    schema: Schema
    notes: list[str]


def propose(task: Arrays, stored: Mapping[str, Any], protects_clients: bool) -> Proposal:
    """A schema with the features of a task, coarse scales and no rare category.

    Args:
        task: It was read without a schema.
        stored: What the reader learnt of its table.
        protects_clients: Whether a category is rare also if few clients have it.

    Raises:
        BadInput: If there is no such schema. The message says what to do instead.
    """
    _require_declarable(task, stored)
    columns, roles = stored["columns"], stored["roles"]
    numbers = {c["name"]: scale_of(c) for c in columns if c["sort"] != "text" and c["name"] in c["features"]}
    categories, notes = _categories(task, columns, protects_clients)
    if not (numbers or categories):
        raise BadInput("Every feature of this table has only rare values. Merge them, and declare an fl.Schema.")
    if left_out := [repr(c["name"]) for c in columns if c["name"] not in numbers and c["name"] not in categories]:
        notes.append(f"It leaves out {listed(left_out)}, for lack of common values that differ.")
    if rare := [*map(repr, _rare_names(task))]:
        notes.append(f"It must name every class and group, but fewer than {FEWEST_OWNERS} rows have {listed(rare)}.")
    if task.own_test_set and not task.appended and "test" not in task.reader_arguments:
        notes.append("It draws a new test set. To keep the table's own, pass a mask of its rows as test=.")

    fields: dict[str, Any] = {"outcome": roles["outcome"], "numbers": numbers, "categories": categories}
    if roles.get("sensitive"):
        fields |= {"sensitive": roles["sensitive"], "groups": task.groups}
    schema, width = Schema(**fields, **_outcome_fields(task)), sum(len(column["features"]) for column in columns)
    if len(schema.features) != width:
        notes.append(f"A model then has {len(schema.features)} inputs instead of {width}.")
    return Proposal(schema, notes)


def rounded(mean: float, deviation: float) -> tuple[float, float]:
    """A scale that says little about any row: the deviation as 1, 2 or 5 times a power of ten, the mean in such steps.

    >>> rounded(53.71, 9.13), rounded(0.0887, 0.0797), rounded(-61_234.5, 24_000)
    ((50, 10), (0.1, 0.1), (-60000, 20000))
    """
    power = 10.0 ** math.floor(math.log10(deviation))
    step = min((factor * power for factor in (1, 2, 5, 10)), key=lambda each: abs(math.log(each / deviation)))
    return _short(round(mean / step) * step), _short(step)


def scale_of(column: Column, is_rounded: bool = True) -> tuple[float | str, float]:
    """The scale of a column of numbers or dates. It includes the factor that keeps a regression stable."""
    mean, deviation = column["mean"], column["deviation"] / column.get("scale", 1)
    if is_rounded:
        mean, deviation = rounded(mean, deviation)
    if column["sort"] != "date":
        return mean, deviation
    unit = "D" if deviation <= 30 or not is_rounded else "M" if deviation <= 365 else "Y"
    first_day = np.datetime64(math.floor(mean), "D").astype(f"datetime64[{unit}]").astype("datetime64[D]")
    return str(first_day), max(deviation, 1) if is_rounded else deviation


def schema_code(schema: Schema) -> str:
    """A schema as a user would write it, on several lines."""
    lines = ["fl.Schema("]
    for name, value in non_default_fields(schema):
        if name == "numbers":
            lines.append(textwrap.indent(numbers_code(dict(value)), "    ") + ",")
        elif name == "categories":
            lines += ["    categories={", *(f"        {column!r}: {[*each]}," for column, each in value), "    },"]
        elif name == "outcome_scale":
            lines.append(f"    outcome_scale={plain_scale(value)},")
        else:
            lines.append(f"    {name}={[*value] if isinstance(value, tuple) else value!r},")
    return "\n".join([*lines, ")"])


def numbers_code(scales: Mapping[str, Any]) -> str:
    """The argument `numbers` of a schema, with as many columns on a line as fit."""
    lines: list[str] = []
    for name, scale in scales.items():
        entry = f" {name!r}: {plain_scale(scale)},"
        if not lines or len(lines[-1]) + len(entry) > WIDTH:
            lines.append("   ")
        lines[-1] += entry
    return "\n".join(["numbers={", *lines, "}"])


def plain_scale(scale: tuple[Any, ...]) -> tuple[Any, ...]:
    """A scale whose whole numbers print without ".0"."""
    return tuple(each if isinstance(each, str) else _short(each) for each in scale)


def _short(number: float) -> float:
    number = float(f"{number:.15g}")  # 3 * 0.1 is not 0.3
    return int(number) if number.is_integer() and abs(number) < 1e15 else number


def _require_declarable(task: Arrays, stored: Mapping[str, Any]) -> None:
    if task.kind not in ("classification", "regression") or len(task.target_mean) > 1:
        raise BadInput(
            "A schema needs exactly one outcome. Instead, scale and encode the columns with public values, pass them "
            "to fl.from_arrays, and train again."
        )
    if "join" in stored:
        raise BadInput("A schema needs one table. Merge yours with pandas, and train on the result.")
    if "unlabelled" in task.reader_arguments:
        raise BadInput("A schema has no marker for unlabelled rows. Clear those cells, and train on the result.")
    if not has_rows(task) and any(column["sort"] == "text" for column in stored["columns"]):
        raise BadInput(
            f"They must be declared in a schema. To be shown one without rare categories, call {task.made_by}, and "
            "export again."
        )


def _outcome_fields(task: Arrays) -> dict[str, Any]:
    if task.kind == "regression":
        return {"outcome_scale": rounded(*task.target_mean, *task.target_std) if task.target_std else (0, 1)}
    is_default = task.favourable in (None, evident_favourable(task.labels))
    return {"labels": task.labels, "favourable": None if is_default else task.labels[task.favourable or 0]}


def _rare_names(task: Arrays) -> Iterator[str]:
    """The classes and groups that few samples have."""
    named = {"y": task.labels if task.kind == "classification" else (), "group": task.groups}
    for key, names in named.items() if has_rows(task) else ():
        yield from (name for code, name in enumerate(names) if (rows_of(task)[key] == code).sum() < FEWEST_OWNERS)


def _categories(task: Arrays, columns: list[Column], protects_clients: bool) -> tuple[dict[str, list[str]], list[str]]:
    """The common values of each text column that has any, and a sentence on the others."""
    if not any(column["sort"] == "text" for column in columns):
        return {}, []
    owners, unit = _owners(task, protects_clients)
    fewest = min(FEWEST_OWNERS, len(np.unique(owners)) // 2 + 1)
    # Rows that were dropped, or given as a separate set, may have further values.
    has_other_rows = bool(task.used or task.appended or task.validation_samples)
    unseen = getattr(task.report, "unseen", None)  # so may test rows; only the process that read them knows
    categories, notes = {}, []
    for name, holders in _holders(rows_of(task)["x"][: len(owners)], columns):
        common = [value for value, mask in holders.items() if len(np.unique(owners[mask])) >= fewest]
        if common and (has_other_rows or unseen is None or name in unseen or len(common) < len(holders)):
            common = [*dict.fromkeys([*common, OTHER])]
            notes = [f"{OTHER!r} stands for all values that fewer than {fewest} {unit} have."]
        if common:
            categories[name] = common
    return categories, notes


def _owners(task: Arrays, protects_clients: bool) -> tuple[np.ndarray, str]:
    """Whose each sample of the table is, and what such owners are called."""
    rows, count = rows_of(task), task.shape[0] - task.appended
    if protects_clients and "client" in rows:
        return rows["client"][:count], "clients"
    return (rows["ids"][:count], "persons") if "ids" in rows else (np.arange(count), "rows")


def _holders(x: np.ndarray, columns: list[Column]) -> Iterator[tuple[str, dict[str, np.ndarray]]]:
    """For each text column, the mask of the samples that have each of its values."""
    start = 0
    for column in columns:
        if column["sort"] == "text":
            has = x[:, start : start + len(column["held"])] != 0
            masks = dict(zip(column["held"], has.T, strict=True))
            first = ~has.any(axis=1)  # of two values, only the second is a feature
            yield column["name"], {value: masks.get(value, first) for value in column.get("values", column["held"])}
        start += len(column["features"])
