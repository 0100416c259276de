"""A run's primary metric as reports show it: its label, format, direction and values by client."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass

import numpy as np

from ...core.data.client_data import Data
from ...core.events import Evaluated, Event, Started
from ...core.language import translate
from ...drawing.numbers import significant
from ...engine.metrics.evaluation import accuracies
from ...engine.metrics.scoring import positive_classes
from ...parts.task.base import Task

ACRONYMS = {"r2": "R²", "iou": "IoU", "dice": "Dice"} | {
    name: name.upper() for name in ("rmse", "mse", "mae", "auc", "auroc", "roc", "f1", "mcc", "ndcg")}


@dataclass(frozen=True)
class PrimaryMetric:
    """The metric by which a task is judged. `baseline` is its value for what `baseline_label` names, or NaN.

    >>> rmse = PrimaryMetric("rmse", higher_is_better=False, kind="regression")
    >>> rmse.label, rmse.format(0.51234), PrimaryMetric().format(0.51234)
    ('RMSE', '0.5123', '51.2%')
    """

    name: str = "accuracy"
    higher_is_better: bool = True
    kind: str = "classification"
    baseline: float = math.nan
    positives: tuple[tuple[str, str], ...] = ()   # each binary metric of the task, with the class that it scores

    @classmethod
    def of(cls, events: Iterable[Event]) -> PrimaryMetric:
        """The metric that a run's events declare; accuracy for a run that has not started."""
        start = next((event for event in events if isinstance(event, Started)), None)
        if start is None:
            return cls()
        baseline = start.majority if start.baseline is None and start.metric == "accuracy" else start.baseline
        return cls(start.metric, start.higher_is_better, start.kind, math.nan if baseline is None else baseline,
                   tuple(start.positives.items()))

    @classmethod
    def of_task(cls, task: Task, data: Data) -> PrimaryMetric:
        """The metric that a run of this task will declare, without its baseline."""
        return cls(*task.primary(data), data.kind, positives=tuple(positive_classes(task, data).items()))

    @property
    def label(self) -> str:
        label = " ".join(ACRONYMS.get(word, word) for word in self.name.split("_"))
        positive = dict(self.positives).get(self.name)
        return label if positive is None else translate("{metric} (class “{name}”)", metric=label, name=positive)

    def other(self, name: str) -> PrimaryMetric:
        """Another metric of the same task, for its `label` and `title`."""
        return PrimaryMetric(name, positives=self.positives)

    @property
    def title(self) -> str:
        return self.label[:1].upper() + self.label[1:]

    @property
    def in_percent(self) -> bool:
        return self.name == "accuracy"

    @property
    def is_class_accuracy(self) -> bool:
        """Whether it counts correctly classified samples, so that binomial intervals and tests apply."""
        return self.in_percent and self.kind == "classification"

    @property
    def sign(self) -> int:
        """The factor that makes larger values better."""
        return 1 if self.higher_is_better else -1

    @property
    def direction(self) -> str:
        return "higher is better" if self.higher_is_better else "lower is better"

    @property
    def baseline_label(self) -> str:
        if self.kind == "language":
            return "before training"
        return "majority class" if self.is_class_accuracy else "constant prediction"

    def format(self, value: float | None) -> str:
        """A value as text; a dash if it is missing."""
        if value is None or not math.isfinite(value):
            return "–"
        return f"{100 * value:.1f}%" if self.in_percent else significant(value)


def client_values(event: Evaluated) -> list[float] | None:
    """The primary metric of each evaluation client (NaN without validation samples), or None if not recorded."""
    if event.by_client is not None:
        return [math.nan if value is None else value for value in event.by_client]
    return None if event.counts is None else accuracies(np.array(event.counts).reshape(event.shape or -1)).tolist()


def honest_values(event: Evaluated) -> list[float]:
    """`client_values` with NaN for the malicious clients, as summaries over clients read them."""
    malicious = set(event.malicious or ())
    return [math.nan if place in malicious else value for place, value in enumerate(client_values(event) or ())]


def client_history(events: list[Event], read: Callable[[Evaluated], list[float] | None] = client_values,
                   ) -> dict[int, dict[int, float]]:
    """The primary metric by round and client ID, for rounds in which any client has a value."""
    ids = next(([c["client"] for c in event.clients] for event in events if isinstance(event, Started)), [])
    return {event.round: dict(zip(event.clients or ids, values, strict=True)) for event in events
            if isinstance(event, Evaluated) and (values := read(event)) and not np.isnan(values).all()}


def group_values(events: Iterable[Event]) -> dict[str, float]:
    """The latest primary metric of each group that has one."""
    recorded = [event.by_group for event in events if isinstance(event, Evaluated) and event.by_group]
    return {name: value for name, value in (recorded[-1] if recorded else {}).items()
            if value is not None and math.isfinite(value)}
