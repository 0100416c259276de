"""The Python objects of a task: its loss, its metric functions, and the choice among a model's outputs."""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, Self

import numpy as np
from pydantic import Field
from torch import nn

from ...core.data.metrics import default_metrics, direction_of, named
from ...core.data.sklearn_metrics import is_scorer, unpacked
from ...core.data.targets import IGNORE, SUPERVISED_KINDS
from ...core.errors import BadInput
from ...core.spec.spec_text import Call
from ...core.user_code.fingerprint import code_fingerprint, fingerprint
from ...core.user_code.inner_object import InnerObject
from ...readers.samples.target_kind import CLASSES_IF_ONE, target_kind
from . import criteria

RESERVED = {"round", "time", "trips", "seconds", "loss", "epsilon", "bytes_up", "bytes_down", "train_loss",
            "update_norm", "mean_client", "worst_client", "best_client", "worst_group", "group_gap"}


class Functions(NamedTuple):
    loss: Any = None
    metrics: tuple[tuple[str, Callable | str], ...] = ()
    output: Any = None

    @property
    def loss_name(self) -> str:
        """The values of class weights are left out, because they may come from private labels."""
        if self.loss is None:
            return ""
        is_weighted = any(getattr(self.loss, name, None) is not None for name in ("weight", "pos_weight"))
        return f"{_name(self.loss)} with class weights" if is_weighted else _name(self.loss)


class Objective(InnerObject):
    """Holds a task's `Functions`. It lives inside a task and appears in no menu."""

    slot = "task"
    name = "objective"

    selects_output: bool = Field(description="whether predictions need these objects too")

    @classmethod
    def holding(cls, value: Any, /, **fields: Any) -> Self:
        loss = copy.deepcopy(value.loss) if isinstance(value.loss, nn.Module) else value.loss
        names = [*([] if loss is None else [_name(loss)]), *dict(value.metrics)]
        part = cls(title=f"the task with {', '.join(names) or 'output='}", sha256=fingerprint(value),
                   code_sha256=code_fingerprint(value), selects_output=value.output is not None)
        return part._attach(value._replace(loss=loss), value)

    def restored(self, given: Any, strict: bool = True) -> Self:
        other = getattr(given, "objective", given)
        if not isinstance(other, Objective):
            raise BadInput(f"task is not {self.title}. Make it again with the same loss and metrics.")
        return super().restored(other, strict)

    def _as_call(self) -> Call:
        return Call("Objective", [self.title.removeprefix("the task with ")])

    def phrase(self) -> str:
        return self.title


class Options:
    """The checked `kind`, `loss`, `metrics` and related arguments of a `from_*` function."""

    def __init__(self, kind: str | None = None, loss: Any = None, metrics: Any = None,
                 higher_is_better: bool | None = None, output: Any = None, probabilities: bool | None = None,
                 class_axis: int | None = None, positive: Any = None):
        if kind not in (None, *SUPERVISED_KINDS):
            raise BadInput(f"kind = {kind!r} must be one of {', '.join(SUPERVISED_KINDS)}.")
        if loss is not None and (isinstance(loss, type) or not callable(loss)):
            raise BadInput(f"loss = {loss!r:.60} must be a criterion such as nn.MSELoss(), with the parentheses, or a "
                           "function loss(outputs, targets).")
        if isinstance(loss, nn.Module) and any(p.requires_grad for p in loss.parameters()):
            raise BadInput(f"loss = {_name(loss)} has parameters, which would not be trained. Move them into the "
                           "model, or freeze them with loss.requires_grad_(False).")
        self.loss, self.metrics, self.output = criteria.as_module(loss), _by_name(metrics), output
        self.named = [named(metric) for metric in self.metrics.values() if isinstance(metric, str)]
        self.higher_is_better, self.class_axis, self.positive = higher_is_better, class_axis, positive
        self.probabilities = isinstance(self.loss, nn.BCELoss) if probabilities is None else probabilities
        ignored = getattr(loss, "ignore_index", getattr(loss, "keywords", {}).get("ignore_index"))
        self.ignore_index = IGNORE if ignored is None else ignored
        regression = isinstance(self.loss, criteria.REGRESSION) or any(m.for_regression for m in self.named)
        self.kind = kind or ("regression" if regression else None)

    def with_kind(self, kind: str) -> Options:
        options = copy.copy(self)
        options.kind = kind
        return options

    @property
    def kind_of_columns(self) -> str | None:
        """What the arguments say about a table's target, for `kind_of_targets`."""
        return self.kind or (CLASSES_IF_ONE if isinstance(self.loss, criteria.CATEGORICAL) else None)

    def kind_for(self, shape: tuple[int, ...], floating: bool, binary: bool, y: np.ndarray | None) -> str:
        """The kind of task whose samples have targets y of this shape (-1 for a varying length)."""
        if self.kind:
            return self.kind
        categorical = isinstance(self.loss, criteria.CATEGORICAL)
        if shape in ((), (1,)) and y is not None:
            if floating and not binary and isinstance(self.loss, criteria.BINARY):
                return "other"
            return target_kind(y.reshape(-1), "the target", categorical)
        if categorical:
            return "other" if floating and len(shape) == 1 else "segmentation"
        if binary or not floating:
            return "multilabel" if binary and len(shape) == 1 and shape[0] > 0 else "segmentation"
        return "regression" if self.loss is None else "other"

    def fields(self, kind: str, target_dims: int) -> dict[str, Any]:
        """The fields of a `Supervised` task. Raises BadInput for metrics that do not apply to its kind."""
        if kind == "other" and self.loss is None:
            raise BadInput("kind = 'other' has no default loss. Pass loss=.")
        for metric in self.named:
            if metric.key != "loss" and (kind == "other" or metric.for_regression != (kind == "regression")
                                         or kind == "segmentation" and not metric.streams
                                         or (kind, metric.key) == ("multilabel", "balanced_accuracy")):
                raise BadInput(f"metrics contains {metric.name!r}, which is not available for kind = {kind!r}. Use "
                               f"{', '.join(default_metrics(kind, target_dims))} or a function, or set kind.")
        names, higher = tuple(self.metrics) or default_metrics(kind, target_dims), self.higher_is_better
        if higher is None and callable(first := self.metrics.get(names[0])) and not is_scorer(first):
            known = [way for way in map(direction_of, (names[0], _name(first))) if way is not None]
            if not known:
                raise BadInput(f"the primary metric {names[0]!r} has no known direction. Pass higher_is_better=True "
                               "or False.")
            higher = known[0]
        functions = Functions(self.loss, tuple((k, v) for k, v in self.metrics.items() if v is not k), self.output)
        return {"kind": kind, "metrics": names, "higher_is_better": higher, "target_dims": target_dims,
                "probabilities": self.probabilities, "class_axis": self.class_axis, "ignore_index": self.ignore_index,
                "objective": None if functions == Functions() else Objective.holding(functions)}


def _name(function: Any) -> str:
    if is_scorer(function):
        inner, sign, _ = unpacked(function)
        return _name(inner) if sign > 0 else f"neg_{_name(inner)}"
    function = getattr(function, "func", function)
    return getattr(function, "__name__", type(function).__name__).replace("<lambda>", "custom")


def _by_name(metrics: Any) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for item in () if metrics is None else metrics if isinstance(metrics, (list, tuple)) else [metrics]:
        pairs = item if isinstance(item, Mapping) else {item if isinstance(item, str) else _name(item): item}
        for name, metric in pairs.items():
            if not isinstance(name, str) or not (isinstance(metric, str) or callable(metric)):
                raise BadInput(f"metrics contains {item!r:.60}. Give names, functions or a dict {{name: function}}.")
            if name in found or name in RESERVED and (name, metric) != ("loss", "loss"):
                raise BadInput(f"metrics: the history already has a column {name!r}. Choose another name with "
                               "metrics={name: function}.")
            found[name] = metric
    return found
