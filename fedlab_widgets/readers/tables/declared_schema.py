"""A schema that is agreed on in advance, so that separate tables become the same features without being pooled."""

from __future__ import annotations

import hashlib
import math
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import date
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import numpy as np
from pydantic import (
    AfterValidator,
    BeforeValidator,
    Field,
    PositiveFloat,
    TypeAdapter,
    ValidationError,
    model_serializer,
    model_validator,
)

from ...core.data.favourable import evident_favourable
from ...core.data.metrics import BINARY, FROM_COUNTS, FROM_SUMS, default_metrics, named
from ...core.errors import BadInput
from ...core.identifiers import spell
from ...core.spec.part import Spec
from ..samples import own_hashes
from . import table_schema
from .declared_columns import DeclaredColumns, moments_of, rows_in_words
from .scale_check import MIN_SAMPLES, Moments

AUC = "roc_auc"


def _by_column(kind: Any, expected: str) -> BeforeValidator:
    """Takes a dict or a list of names and gives pairs, because a spec must be hashable."""
    def pairs(given: Any) -> Iterator[tuple[str, Any]]:
        if isinstance(given, str) or not isinstance(given, Iterable):
            given = [given]
        for item in given.items() if isinstance(given, Mapping) else given:
            name, value = item if isinstance(item, (tuple, list)) else (item, None)
            try:
                yield str(name), adapter.validate_python(value)
            except ValidationError:
                raise ValueError(f"has {value!r:.60} for column {name!r}; give {expected}") from None

    adapter = TypeAdapter(kind, config={"allow_inf_nan": False})
    return BeforeValidator(lambda given: tuple(pairs(given)))


Value = Annotated[str, BeforeValidator(spell)]
Scale = tuple[float, PositiveFloat]   # mean and standard deviation
Day = Annotated[str, AfterValidator(lambda text: date.fromisoformat(text).isoformat())]
FeatureScale = tuple[Annotated[float | Day, Field(union_mode="left_to_right")], PositiveFloat]


class Schema(Spec):
    """A table's columns, categories, labels and scales, declared in advance. Other columns are ignored.

    The sites of a study agree on one. With `fl.from_file(path, schema=...)`, it keeps a table's statistics out of the
    model and its export.

    A missing number counts as the column's mean, and a missing category as none of the categories. Values match in
    any case, and Y or true match yes, unless that is ambiguous.

    Args:
        outcome: The column to predict.
        labels: Its classes.
        outcome_scale: For regression, in place of `labels`: its approximate mean and standard deviation.
        numbers: The numeric features: `{"age": (55, 10)}` declares a mean and a standard deviation. With None in their
            place, or a list of names, they are combined from each site's count, mean and variance. Dates take a
            day and a number of days, as in `{"admitted": ("2024-01-01", 200)}`.
        categories: The categorical features and their values, such as `{"smoker": ["no", "yes"]}`. Training refuses
            any further value, unless you list "(other)", which then stands for all of them.
        sensitive: The column of the groups to compare. It is a feature only if `categories` lists it too.
        groups: Its values. For a list of sensitive columns, their combinations, such as "f, black".
        favourable: The label that is good to get, which gaps and mitigations need. By default only 1, True or yes.
        test: The expected fraction of its samples that each site sets aside for the test metrics.
        validation: The expected fraction of the rest that it sets aside for the metrics by site and group.
        metrics: What to record, the primary metric first: accuracy, balanced_accuracy, recall, precision, f1 or auc;
            for regression rmse, mse, mae or r2. Like `positive`, they can change without the sites joining again.
        positive: The label that recall, precision and F1 score. Of two labels, by default `favourable`.
        id: The column that names each row's person. A person's rows are held out together, DP-SGD can protect them
            together with `unit="person"`, and a site's budget is then per person. It is no feature, and never leaves.
            IDs that differ only in case, separators or leading zeros are one person.

    Example:
        >>> Schema(outcome="ill", labels=[0, 1], numbers=["age"], categories={"smoker": ["no", "yes"]}).features
        ('age', 'smoker=no', 'smoker=yes')
    """

    outcome: str
    labels: tuple[Value, ...] = Field((), max_length=100)
    numbers: Annotated[tuple[tuple[str, FeatureScale | None], ...], _by_column(
        FeatureScale | None, "its mean and a positive standard deviation, as in {'age': (55, 10)}, or None")] = ()
    categories: Annotated[tuple[tuple[str, tuple[Value, ...]], ...], _by_column(
        Annotated[tuple[Value, ...], Field(min_length=1)], "its values, as in {'smoker': ['no', 'yes']}")] = ()
    sensitive: str | tuple[str, ...] | None = None
    groups: tuple[Value, ...] = Field(("all",), min_length=1, max_length=1000)
    favourable: Value | None = None
    test: float = Field(0.2, ge=0, le=0.5)
    validation: float = Field(0.2, ge=0, le=0.5)
    outcome_scale: Scale | None = None
    metrics: Annotated[tuple[str, ...], BeforeValidator(lambda one: [one] if isinstance(one, str) else one)] = ()
    positive: Value | None = None
    id: str | None = None

    if TYPE_CHECKING:   # the validators accept more than the tuples that are stored
        def __init__(self, *, outcome: str, labels: Iterable[Any] = ..., numbers: Iterable[Any] = ...,
                     categories: Iterable[Any] = ..., sensitive: Any = ..., groups: Iterable[Any] = ...,
                     favourable: Any = ..., test: float = ..., validation: float = ...,
                     outcome_scale: tuple[float, float] | None = ..., metrics: Iterable[str] = ...,
                     positive: Any = ..., id: str | None = ...) -> None: ...

    @model_serializer(mode="wrap")
    def _without_unused(self, inner: Any) -> dict[str, Any]:
        """The JSON of earlier studies, and the fingerprints made from it, stay the same."""
        return {name: value for name, value in inner(self).items()
                if value or name not in ("outcome_scale", "metrics", "positive", "id")}

    @model_validator(mode="after")
    def _consistent(self) -> Schema:
        columns = [self.outcome, *(name for name, _ in (*self.numbers, *self.categories))]
        for field, values in (("outcome, numbers and categories", columns), ("labels", self.labels),
                              ("outcome and sensitive", (self.outcome, *self.group_columns)), ("groups", self.groups),
                              ("metrics", self.metrics), *self.categories):
            for value, count in Counter(values).items():
                if count > 1:
                    raise ValueError(f"{value!r} appears twice in {field}; list it once")
        if self.id is not None and self.id in ("", *self.group_columns, *columns):
            raise ValueError(f"id = {self.id!r} must name a column that the schema uses for nothing else")
        if not self.features:
            raise ValueError("the schema has no features; list some columns in numbers or categories")
        if (self.sensitive is None) != (len(self.groups) == 1):
            raise ValueError(f"sensitive = {self.sensitive!r} does not fit groups = {[*self.groups]}; give a column "
                             "and at least two of its values, or neither")
        if len(self.labels) == 1 or bool(self.labels) == bool(self.outcome_scale):
            raise ValueError(f"labels = {[*self.labels]} does not fit outcome_scale = {self.outcome_scale}; give at "
                             "least two labels, or for regression only the outcome's mean and standard deviation")
        for field, label in (("favourable", self.favourable), ("positive", self.positive)):
            if label not in (None, *self.labels):
                raise ValueError(f"{field} = {label!r} must be one of the labels {[*self.labels]}")
        return self

    @model_validator(mode="after")
    def _metrics_add_up(self) -> Schema:
        for metric in map(named, self.metrics):
            if metric.key not in ((*FROM_COUNTS, AUC) if self.labels else FROM_SUMS):
                offered = "accuracy, recall, precision, f1 or auc" if self.labels else "rmse, mae or r2"
                raise ValueError(f"metrics contains {metric.name!r}, which sites do not compute for {self.kind}; use "
                                 f"{offered}")
            if metric.key in BINARY and len(self.labels) > 2 and self.positive is None:
                raise ValueError(f"metrics contains {metric.name!r}, which scores one of {len(self.labels)} labels; "
                                 f"name it with positive=, or use {metric.key}_macro")
        return self

    @property
    def group_columns(self) -> tuple[str, ...]:
        return (self.sensitive,) if isinstance(self.sensitive, str) else self.sensitive or ()

    @property
    def kind(self) -> str:
        return "classification" if self.labels else "regression"

    @property
    def outputs(self) -> int:
        """The number of a model's outputs, and of the counts that a site reports for each group."""
        return len(self.labels) or 1

    @property
    def ranks(self) -> bool:
        """Whether a metric needs scores, and not only predictions."""
        return any(named(name).key == AUC for name in self.metrics)

    @property
    def agreed(self) -> Schema:
        """What a site joins for. The metrics are approved with each experiment instead."""
        return self.model_copy(update={"metrics": (), "positive": None})

    def task_fields(self) -> dict[str, Any]:
        """The fields of a supervised task that follow from the schema, apart from its labels and groups."""
        fields: dict[str, Any] = {"kind": self.kind, "validation": self.validation, "favourable": self.favourable_index,
                                  "metrics": self.metrics or default_metrics(self.kind, 0)}
        if self.positive is not None:
            fields["positive"] = self.labels.index(self.positive)
        elif len(self.labels) == 2 and self.favourable_index == 0:
            fields["positive"] = 0
        return fields | self.scale_fields()

    def scale_fields(self) -> dict[str, Any]:
        """Those of them that standardise the outcome of a regression."""
        if not self.outcome_scale:
            return {}
        return {"width": 1, "target_mean": self.outcome_scale[:1], "target_std": self.outcome_scale[1:]}

    @property
    def columns(self) -> list[str]:
        """The names of all that a table must have."""
        roles = filter(None, (self.outcome, *self.group_columns, self.id))
        return [*roles, *dict(self.numbers), *dict(self.categories)]

    @property
    def features(self) -> tuple[str, ...]:
        return (*dict(self.numbers), *(f"{name}={value}" for name, values in self.categories for value in values))

    @property
    def unscaled(self) -> list[str]:
        """The numeric columns without a declared scale."""
        return [name for name, scale in self.numbers if scale is None]

    @property
    def favourable_index(self) -> int | None:
        if self.favourable is not None:
            return self.labels.index(self.favourable)
        return evident_favourable(self.labels)

    def pooled_scales(self, sites: Sequence[Mapping[str, Moments]]) -> tuple[Scale, ...]:
        """The scales of the `unscaled` columns over all sites."""
        scales = []
        for name in self.unscaled:
            if not (known := [site[name] for site in sites if name in site]):
                raise BadInput(f"no table has {MIN_SAMPLES} values in column {name!r}; remove it from numbers, or "
                               "declare its mean and standard deviation")
            counts, means, variances = np.array(known).T
            mean = float(np.average(means, weights=counts))
            deviation = math.sqrt(np.average(variances + (means - mean) ** 2, weights=counts))
            scales.append((mean, deviation if deviation > 1e-12 * abs(mean) else 1.0))
        return tuple(scales)

    def stored(self, scales: Sequence[Scale] = ()) -> dict[str, Any]:
        """The schema in the form that `table_schema` applies, with the `scales` of the unscaled columns."""
        pooled, columns = dict(zip(self.unscaled, scales, strict=False)), list[dict[str, Any]]()
        for name, scale in self.numbers:
            mean, deviation = scale or pooled.get(name, (0.0, 1.0))
            sort = "date" if isinstance(mean, str) else "number"
            mean = float(np.datetime64(mean, "D").astype(int)) if isinstance(mean, str) else mean
            columns.append({"name": name, "sort": sort, "features": [name], "held": [], "median": mean,
                            "mean": mean, "deviation": deviation})
        columns += [{"name": name, "sort": "text", "features": [f"{name}={value}" for value in values],
                     "held": [*values], "values": [*values]} for name, values in self.categories]
        stored = {"columns": columns, "roles": {"outcome": self.outcome, "sensitive": self.sensitive}, "files": []}
        if (count := len(self.group_columns)) > 1:   # the user writes each group as "f, black"
            stored["groups"] = {name: values for name in self.groups if len(values := name.split(", ")) == count}
        return stored | {"declared": True}


class SiteTable:
    """One site's file. If it does not fit the schema, BadInput lists every problem with its column and fix.

    The samples are shuffled, with the `size` training and validation samples first. No run's seed changes that order:
    otherwise a server could have the training samples of one run evaluated in the next. It follows from their values
    and the `split_key`, so that it also survives sorting the file. A key of None gives an earlier version's split.

    `as_earlier` reads spellings and decimal commas as they were read when an earlier version's site joined.

    Attributes:
        validation: The number of validation samples, as in `own_hashes.Split`.
        ids: A hash of each sample's ID, if the schema has that column.
        numbers: The values of each numeric column, without missing ones. They stay at the site.
        categories: The values that occur in each categorical column.
        far: A sentence for each column that is far from its declared scale.
    """

    def __init__(self, path: str | Path, schema: Schema, as_earlier: bool = False,
                 split_key: str | None = own_hashes.PUBLIC_KEY, encoding: str | None = None) -> None:
        self.schema, self._as_earlier = schema, as_earlier
        frame = table_schema.read(Path(path), self.stored(), encoding)
        self._columns = columns = DeclaredColumns(frame, schema, self.stored())
        self._require_values()
        ids = self._ids(schema.id) if schema.id in columns.places else None
        columns.refuse_problems()
        y, group = columns.y, columns.group
        self.missing = Counter({name: int(np.isnan(values).sum()) for name, values in columns.features.items()})
        hashes = own_hashes.row_hashes(columns.values, ids)
        if split_key is None:
            order, self.validation, tested = own_hashes.by_rank(hashes, schema.test)
        else:
            order, self.validation, tested = own_hashes.by_own_hash(hashes, ids, split_key, schema.validation,
                                                                    schema.test)
        self._order, self.ids = order, None if ids is None else ids[order]
        self.y, self.group = y[order].astype(np.int64 if schema.labels else float), group[order].astype(np.int64)
        self.size = len(y) - tested
        if self.size == self.validation:
            raise BadInput(f"none of the file's {len(y)} rows is left for training; add rows, or lower the schema's "
                           "test and validation")
        self.sha256 = hashlib.sha256(hashes[order].tobytes()).hexdigest()
        self.moments = {name: moments for name in schema.unscaled
                        if (moments := moments_of(columns.features[name][order[:self.size]]))}
        self.numbers = {name: values[~np.isnan(values)] for name, values in columns.numbers.items()}
        self.categories = {name: [value for i, value in enumerate(values) if i in columns.features[name]]
                           for name, values in schema.categories}
        self.far = columns.far_from_scale()

    def stored(self, scales: Sequence[Scale] = ()) -> dict[str, Any]:
        """`Schema.stored`, as this table applies it."""
        return self.schema.stored(scales) | {"declared": not self._as_earlier}

    def _require_values(self) -> None:
        columns = self._columns
        if len(columns.y) < MIN_SAMPLES:
            columns.problems.append(f"the file has {len(columns.y)} rows; a site needs at least {MIN_SAMPLES}")
        columns.problems += [_lacking(name, np.isnan(values)) for name, values in columns.roles.items()
                             if np.isnan(values).any()]

    def _ids(self, name: str) -> np.ndarray:
        cells, problems = [cell or "" for cell in self._columns.cells(name)], self._columns.problems
        ids = own_hashes.id_hashes(cells)
        if not all(cells):
            problems.append(_lacking(name, np.array(cells) == ""))
        elif (persons := len(np.unique(ids))) < MIN_SAMPLES:
            problems.append(f"column {name!r} has {persons} different IDs; a site needs at least {MIN_SAMPLES}")
        return ids

    def features(self, scales: Sequence[Scale]) -> np.ndarray:
        return self._columns.encoded(self.stored(scales))[self._order]

    def counts(self, weights: np.ndarray | None = None) -> dict[str, np.ndarray]:
        """The samples by group, and within each by any label: those for training and validation, and the others."""
        schema = self.schema
        cells = self.group * schema.outputs + (self.y if schema.labels else 0)
        sets = {"counts": slice(self.size), "test_counts": slice(self.size, None)}
        return {name: np.bincount(cells[some], None if weights is None else weights[some],
                                  len(schema.groups) * schema.outputs) for name, some in sets.items()}

    def summary(self) -> dict[str, Any]:
        """The statistics that the site reports before training."""
        found: dict[str, Any] = {name: counts.tolist() for name, counts in self.counts().items()}
        found["moments"] = self.moments
        if self.validation is not None:
            found["validation"] = self.validation
            if self.ids is not None:
                sets = np.split(self.ids, [self.size - self.validation, self.size])
                found["persons"] = [len(np.unique(some)) for some in sets]
        return found

    @property
    def persons(self) -> np.ndarray | None:
        """The `ids` as numbers from 0."""
        return None if self.ids is None else np.unique(self.ids, return_inverse=True)[1]


def _lacking(name: str, rows: np.ndarray) -> str:
    return f"column {name!r} has no value in {rows_in_words(rows)}; fill it in, or remove such rows"
