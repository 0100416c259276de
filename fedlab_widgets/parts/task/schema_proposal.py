"""Proposes a schema for a table that was read without one. Its user must agree that the values in it are public."""

from __future__ import annotations

import math
import textwrap
from collections.abc import Iterator, Mapping
from statistics import NormalDist
from typing import Any, NamedTuple

import numpy as np

from ...core.advice import advice
from ...core.data.favourable import evident_favourable
from ...core.errors import BadInput
from ...core.spec.spec_text import non_default_fields
from ...core.text import listed
from ...readers.tables.columns import GAP, OTHER, NumberColumn, TextColumn
from ...readers.tables.declared_schema import Schema
from ...readers.tables.preparation import Preparation, inverse_transform
from .arrays import Arrays, has_rows, rows_of

FEWEST_OWNERS = 10  # a category that fewer samples or persons have could point to one of them
WIDTH = 100  # of the code
TAILS = (0.25, 0.05, 0.0)  # beyond the quantiles of a scale: the first of these whose quantiles differ


class Proposal(NamedTuple):
    """A schema, and sentences on what it leaves out."""

    schema: Schema
    notes: list[str]


def propose(task: Arrays, preparation: Preparation, protects_clients: bool) -> Proposal:
    """A schema with the features of a task, coarse scales and no rare category.

    Args:
        task: It was read without a schema.
        preparation: What the reader learnt of its table.
        protects_clients: Whether a category is rare also if few clients have it.

    Raises:
        BadInput: If there is no such schema. The message says what to do instead.
    """
    _require_declarable(task, preparation)
    numbers = coarse_scales(task, preparation)
    categories, notes = _categories(task, preparation, protects_clients)
    if not (numbers or categories):
        raise BadInput("Every feature of this table has only rare values. Merge them, and declare an fl.Schema.")
    if left_out := [repr(name) for name in preparation.names if name not in numbers and name not in categories]:
        notes.append(f"It leaves out {listed(left_out)}, for lack of common values that differ.")
    if rare := [*map(repr, _rare_names(task))]:
        notes.append(f"It must name every class and group, but fewer than {FEWEST_OWNERS} rows have {listed(rare)}.")
    if task.own_test_set and not task.appended and "test" not in task.reader_arguments:
        notes.append("It draws a new test set. To keep the table's own, pass a mask of its rows as test=.")

    roles = preparation.roles
    fields: dict[str, Any] = {"outcome": roles["outcome"], "numbers": numbers, "categories": categories}
    if roles.get("sensitive"):
        fields |= {"sensitive": roles["sensitive"], "groups": task.groups}
    schema = Schema(**fields, **_outcome_fields(task), id=roles.get("person"))
    if len(schema.features) != len(preparation.features):
        notes.append(f"A model then has {len(schema.features)} inputs instead of {len(preparation.features)}.")
    return Proposal(schema, notes)


def coarse_scales(task: Arrays, preparation: Preparation) -> dict[str, tuple[float | str, float]]:
    """The `coarse_scale` of each column of numbers or dates. The task must have its rows."""
    persons = _persons(task)
    values = inverse_transform(rows_of(task)["x"][: len(persons)], preparation.columns)
    scales: dict[str, tuple[float | str, float]] = {}
    for column in (each for each in preparation.columns if isinstance(each, NumberColumn) and each.varies):
        is_date = column.sort == "date"
        days = np.asarray(values[column.name], "datetime64[s]") - np.datetime64(0, "D") if is_date else None
        mean, deviation = coarse_scale(values[column.name] if days is None else days / np.timedelta64(1, "D"), persons)
        scales[column.name] = _as_dates(mean, deviation) if is_date else (mean, deviation)
    return scales


def target_scales(task: Arrays) -> list[tuple[float, float]]:
    """The `coarse_scale` of each target of a regression. The task must have its rows."""
    persons = _persons(task)
    y = rows_of(task)["y"][: len(persons)]
    return [coarse_scale(column, persons) for column in y.reshape(len(y), -1).T]


def coarse_scale(values: np.ndarray, persons: np.ndarray) -> tuple[float, float]:
    """A `rounded` mean and standard deviation, from quantiles that have ten persons beyond them, or else a quarter.

    So an extreme person cannot decide it. If those are all equal, the deviation is the size of that value, or 1.

    >>> incomes = np.linspace(20_000, 60_000, 100)
    >>> coarse_scale(incomes, np.arange(100)), coarse_scale(np.append(incomes, 4e6), np.arange(101))
    ((40000, 20000), (40000, 20000))
    """
    import pandas as pd

    each = pd.Series(values, dtype=float).groupby(persons).first().dropna()
    if each.empty:
        return 0, 1
    least = min(FEWEST_OWNERS / len(each), TAILS[0])
    for tail in (max(tail, least) for tail in TAILS):
        low, median, high = each.quantile([tail, 0.5, 1 - tail])
        if low < high:
            return rounded(median, (high - low) / (2 * NormalDist().inv_cdf(1 - tail)))
    return rounded(median, abs(median) or 1)


def rounded(mean: float, deviation: float) -> tuple[float, float]:
    """A scale that says little about any row: the deviation as 1, 2 or 5 times a power of ten, the mean in such steps.

    >>> rounded(53.71, 9.13), rounded(0.0887, 0.0797), rounded(-61_234.5, 24_000)
    ((50, 10), (0.1, 0.1), (-60000, 20000))
    """
    power = 10.0 ** math.floor(math.log10(deviation))
    step = min((factor * power for factor in (1, 2, 5, 10)), key=lambda each: abs(math.log(each / deviation)))
    return _short(round(mean / step) * step), _short(step)


def _as_dates(mean: float, deviation: float) -> tuple[str, float]:
    unit = "D" if deviation <= 30 else "M" if deviation <= 365 else "Y"
    first_day = np.datetime64(math.floor(mean), "D").astype(f"datetime64[{unit}]").astype("datetime64[D]")
    return str(first_day), max(deviation, 1)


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
    """The argument `numbers` of a schema, with as many columns on a line as fit. A scale of None is left blank."""
    lines: list[str] = []
    for name, scale in scales.items():
        entry = f" {name!r}: {plain_scale(scale) if scale else '(..., ...)'},"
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


def _require_declarable(task: Arrays, preparation: Preparation) -> None:
    if task.kind not in ("classification", "regression") or len(task.target_mean) > 1:
        raise BadInput(
            "A schema needs exactly one outcome. Instead, scale and encode the columns with public values, pass them "
            "to fl.from_arrays, and train again."
        )
    if preparation.join:
        raise BadInput("A schema needs one table. Merge yours with pandas, and train on the result.")
    if "unlabelled" in task.reader_arguments:
        raise BadInput("A schema has no marker for unlabelled rows. Clear those cells, and train on the result.")
    if not has_rows(task):
        fix = advice("data", f"call {task.made_by}")
        raise BadInput(f"They must be declared in a schema. To be shown one, {fix}, and export again.")


def _outcome_fields(task: Arrays) -> dict[str, Any]:
    if task.kind == "regression":
        return {"outcome_scale": target_scales(task)[0] if task.target_std else (0, 1)}
    is_default = task.favourable in (None, evident_favourable(task.labels))
    return {"labels": task.labels, "favourable": None if is_default else task.labels[task.favourable or 0]}


def _rare_names(task: Arrays) -> Iterator[str]:
    """The classes and groups that few samples have."""
    named = {"y": task.labels if task.kind == "classification" else (), "group": task.groups}
    for key, names in named.items() if has_rows(task) else ():
        yield from (name for code, name in enumerate(names) if (rows_of(task)[key] == code).sum() < FEWEST_OWNERS)


def _categories(
    task: Arrays, preparation: Preparation, protects_clients: bool
) -> tuple[dict[str, list[str]], list[str]]:
    """The common values of each text column that has any, and a sentence on the others."""
    owners, unit = _owners(task, protects_clients)
    values = inverse_transform(rows_of(task)["x"][: len(owners)], preparation.columns)
    fewest = min(FEWEST_OWNERS, len(np.unique(owners)) // 2 + 1)
    # Rows that were dropped, or given as a separate set, may have further values.
    has_other_rows = bool(task.used or task.appended or task.validation_samples)
    unseen = getattr(task.report, "unseen", None)  # so may test rows; only the process that read them knows
    categories, notes = {}, []
    for column in (each for each in preparation.columns if isinstance(each, TextColumn)):
        known, cells = column.values or column.held, values[column.name]
        holders = {value: np.unique(owners[cells == (None if value == GAP else value)]) for value in known}
        common = [value for value in known if len(holders[value]) >= fewest]
        if common and (has_other_rows or unseen is None or column.name in unseen or len(common) < len(known)):
            common = [*dict.fromkeys([*common, OTHER])]
            notes = [f"{OTHER!r} stands for all values that fewer than {fewest} {unit} have."]
        if common:
            categories[column.name] = common
    return categories, notes


def _owners(task: Arrays, protects_clients: bool) -> tuple[np.ndarray, str]:
    """Whose each sample of the table is, and what such owners are called."""
    persons = _persons(task)
    if protects_clients and "client" in rows_of(task):
        return rows_of(task)["client"][: len(persons)], "clients"
    return persons, "persons" if persons.max() + 1 < len(persons) else "rows"


def _persons(task: Arrays) -> np.ndarray:
    """A number for the person of each sample of the table: by the IDs of its split, or those that were recognised."""
    rows, count = rows_of(task), task.shape[0] - task.appended
    found = rows["ids"] if "ids" in rows and not task.ids_of_copies else rows.persons
    return np.arange(count) if found is None else found[:count]
