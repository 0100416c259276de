"""The columns of a table as synthetic data sees them: a finite list of valid values each, in the user's units."""

from __future__ import annotations

import json
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime
from itertools import pairwise
from typing import Any

import numpy as np

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...readers.tables.table_schema import GAP

Bounds = Mapping[str, Sequence[float]]

# Of the public Adult data: how its reader standardises each number (mean, deviation), and bin edges.
ADULT = {"age": (38.5816468, 13.6402231, (17, 90)),
         "education-num": (10.0806793, 2.5726808, (1, 7, 9, 10, 11, 12, 13, 14, 15, 16)),
         "capital-gain": (1077.6488437, 7385.1786769, (0, 1, 3000, 5000, 7000, 10_000, 20_000, 99_999)),
         "capital-loss": (87.3038297, 402.9540308, (0, 1, 1500, 1800, 2000, 2500, 4356)),
         "hours-per-week": (40.4374559, 12.3472391, (1, 20, 30, 40, 41, 50, 60, 99))}


@dataclass(frozen=True)
class Column:
    """One column: `width` features from position `at` on, which encode one of `values` values.

    A number without `centres` has equal bins in the units of its feature. With them, `cuts` separate its bins and
    `centres` represent them, both in those units; a second feature marks missing values, which are the last value.
    `levels` are the values as the user knows them. `observed` says that the bounds were read from the data.
    """

    name: str
    at: int
    width: int
    values: int
    number: bool = False
    cuts: tuple[float, ...] = ()
    centres: tuple[float, ...] = ()
    levels: tuple[Any, ...] = ()
    observed: bool = False


def from_table(task: Any) -> bool:
    """Whether the task's features were standardised and encoded with statistics of the user's table."""
    return str(getattr(task, "made_by", "")).startswith(("fl.from_frame", "fl.from_file"))


def parsed_bounds(text: str) -> dict[str, tuple[float, ...]]:
    """The bin edges by column in a JSON object, dates as days since 1970. Raises ValueError with the fix.

    >>> parsed_bounds('{"age": [0, 120], "since": ["1970-01-02", "1971-01-01"]}')
    {'age': (0.0, 120.0), 'since': (1.0, 365.0)}
    """
    try:
        given = json.loads(text or "{}")
        bounds = {name: tuple(map(_edge, edges if isinstance(edges, list) else ())) for name, edges in given.items()}
    except (ValueError, TypeError, AttributeError, OverflowError, RecursionError):
        raise ValueError('must map columns to numbers or ISO dates, as in {"age": [0, 120]}') from None
    for name, edges in bounds.items():
        if not 2 <= len(edges) <= 1001 or not all(-math.inf < a < b < math.inf for a, b in pairwise(edges)):
            raise ValueError(f"must give column {name!r} a lower and a higher bound, or up to 1,001 increasing bin "
                             "edges")
    return bounds


def bounds_text(bounds: Mapping[Any, Any]) -> str:
    """A dictionary of bounds as the JSON text that a spec stores."""
    def plain(value: Any) -> Any:
        if isinstance(value, range):
            return list(value)
        return value.tolist() if hasattr(value, "tolist") else value.isoformat() if isinstance(value, date) else None

    return json.dumps({str(name): edges for name, edges in bounds.items()}, default=plain, ensure_ascii=False)


def _edge(value: Any) -> float:
    if not isinstance(value, str):
        return float(value)
    moment = datetime.fromisoformat(value)
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp() / 86_400


def inferred_columns(data: Data, bins: int) -> Iterator[Column]:
    """The columns behind plain features: adjacent features of 0 and 1 that add up to 1 are one column."""
    x, at = data.x.flatten(1), 0
    yes = ((x == 0) | (x == 1)).all(0).tolist()
    while at < x.shape[1]:
        total, width = x[:, at].clone(), 1
        while yes[at] and at + width < x.shape[1] and yes[at + width] and total.max() <= 1 and total.min() < 1:
            total += x[:, at + width]
            width += 1
        width = width if bool((total == 1).all()) else 1
        name = data.features[at] if data.features else f"column {at + 1}"
        yield Column(name.split("=")[0].strip() if width > 1 else name, at, width,
                     width if width > 1 else 2 if yes[at] else bins, not yes[at])
        at += width


def bounded_columns(data: Data, bins: int, bounds: Bounds) -> list[Column]:
    """The columns with numbers binned within `bounds`. Raises BadInput for bounds of a column that is not numeric."""
    columns = [*(_table_columns if data.columns else _feature_columns)(data, bins, bounds)]
    numeric = [column.name for column in columns if column.number]
    if unknown := [name for name in bounds if name not in numeric]:
        raise BadInput(f"net.bounds names {unknown[0]!r}, which is not a numeric column of the task; its numeric "
                       f"columns are: {', '.join(numeric[:30]) or 'none'}.")
    return columns


def _feature_columns(data: Data, bins: int, bounds: Bounds) -> Iterator[Column]:
    adult = data.labels == ("<=50K", ">50K")
    for column in inferred_columns(data, bins):
        if column.number and adult and column.name in ADULT:
            mean, deviation, edges = ADULT[column.name]
            yield _binned(column, bounds.get(column.name, edges), bins, True, mean, deviation)
        elif column.number and column.name in bounds:
            yield _binned(column, bounds[column.name], bins, data.integer_inputs, 0.0, 1.0)
        else:
            yield column


def _table_columns(data: Data, bins: int, bounds: Bounds) -> Iterator[Column]:
    at = 0
    for learnt in data.columns:
        name, width = learnt["name"], len(learnt["features"])
        if learnt["sort"] == "text":
            texts = learnt["held"] if width > 1 else learnt.get("values", ["other", *learnt["held"]])
            yield Column(name, at, width, len(texts), levels=_categories(texts))
        elif name not in learnt["features"]:   # one value, or missing
            yield Column(name, at, 1, 2, levels=(_level(learnt["median"], learnt), None))
        else:
            mean, deviation, whole = learnt["mean"], learnt["deviation"], learnt.get("whole", False)
            edges = bounds.get(name)
            if edges is None:
                low, high = (float(end) * deviation + mean for end in data.x[:, at].aminmax())
                edges = (round(low), round(high)) if whole else (low, high)
            column = _binned(Column(name, at, width, bins, True), edges, bins, whole, mean, deviation)
            levels = (*(_level(value, learnt) for value in column.levels), *[None] * (width - 1))
            yield replace(column, values=len(levels), levels=levels, observed=name not in bounds)
        at += width


def _binned(column: Column, given: Sequence[float], bins: int, whole: bool, mean: float, deviation: float) -> Column:
    """The column with `bins` equal bins between two bounds, or with the given edges; features are standardised."""
    levels: list[float]
    if whole:   # a bin holds the integers from its edge up to the next, exclusive
        low, end = math.ceil(given[0]), math.floor(given[-1]) + 1
        if low >= end:
            raise BadInput(f"net.bounds of {column.name!r} = {tuple(given)} contain no integer; widen them.")
        edges = np.unique(np.ceil(np.linspace(low, end, bins + 1) if len(given) == 2 else [*given[:-1], end]))
        cuts, levels = edges[1:-1] - 0.5, [int(level) for level in (edges[:-1] + edges[1:] - 1) // 2]
    else:
        edges = np.linspace(given[0], given[1], bins + 1) if len(given) == 2 else np.array(given, dtype=float)
        # Off the round numbers, or the rounding error of standardisation would decide the bin of values on an edge.
        cuts, levels = edges[1:-1] - np.diff(edges)[:-1] * math.pi / 10_000, ((edges[:-1] + edges[1:]) / 2).tolist()
    return replace(column, values=len(levels), levels=tuple(levels), cuts=tuple(((cuts - mean) / deviation).tolist()),
                   centres=tuple((level - mean) / deviation for level in levels))


def _level(value: float, learnt: dict) -> Any:
    if learnt["sort"] == "date":
        return np.datetime64(round(value * 86_400), "s")
    return round(value) if learnt.get("whole") else value


def _categories(texts: Sequence[str]) -> tuple[Any, ...]:
    meanings: dict[str, Any] = {GAP: None}
    if set(texts) <= {"False", "True", GAP}:
        meanings |= {"False": False, "True": True}
    return tuple(meanings.get(text, text) for text in texts)
