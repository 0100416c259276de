"""A run's predictions for its own held-out samples, computed as its evaluation computes them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.class_values import target_values
from ...core.data.metrics import positive_class
from ...core.data.scores import Scores, joined
from ...core.errors import BadInput
from ...core.events import Started
from ...core.threads import one_thread
from ...engine.build_world import rows_of, split_task
from ...engine.metrics.client_tests import client_of_test_samples
from ...engine.metrics.evaluation import predict_alike, tested_clients
from ...engine.metrics.held_out import held_out_batches
from ...engine.plan import Plan
from ...parts.task.folder_arrays import image_paths
from ...parts.task.recommendation import Recommendation
from ..report.headline_metric import headlines_of
from ..store.stored_run import StoredRun
from ..store.trained_model import restored
from .final_model import warn_if_behind

if TYPE_CHECKING:
    import pandas as pd


@dataclass(frozen=True, eq=False, repr=False)
class HeldOut:
    """What `run.predict()` returns: NumPy arrays with one entry per sample, as scikit-learn's metrics take them.

    Attributes:
        targets: Values of the task's target: classes, numbers in its units, 0 or 1 per label, or masks.
        predictions: The same as the model predicts them, with any decision thresholds.
        probabilities: Of each class or label, on axis 1, before any thresholds. None for regression and text models.
        groups: The name of each sample's group.
        clients: The ID of the client that holds each sample: -1 for a test sample without one, and None if none has
            one. Clients with their own models or thresholds each predict the whole test set; it is then the ID of
            the client that predicted.
        labels: The names of the classes.
        positive: The class that binary metrics score, as scikit-learn's `pos_label`; or None.
        on: "test" or "validation".
        round: The round of the model.
        owners: In that last case, the client that holds each test sample, if any does. Otherwise None.
        rows: The position of each sample in what the reader took, as for `frame.iloc`, or in the separate test or
            validation set. Several tables are numbered one after the other. None for joined tables and image files.
        files: The path of each sample's image file, or None.
    """

    targets: np.ndarray
    predictions: np.ndarray
    probabilities: np.ndarray | None
    groups: np.ndarray
    clients: np.ndarray | None
    labels: tuple[str, ...]
    positive: Any
    on: str
    round: int
    owners: np.ndarray | None = None
    rows: np.ndarray | Any = None  # or None; `Any` spares users a check, since they know their data
    files: np.ndarray | Any = None

    def __repr__(self) -> str:
        arrays = ", ".join(
            f"{name} {list(value.shape)}" for name, value in vars(self).items() if isinstance(value, np.ndarray)
        )
        return f"<{self.on.capitalize()} samples after round {self.round}: {arrays}>"

    def to_frame(self) -> pd.DataFrame:
        """Arrange the samples as a table.

        Returns:
            A data frame with `target`, `prediction`, `group`, any `client`, `row` or `file`, and the probability of
            each class, such as `p(attack)`. Example: `run.predict().to_frame().query("target != prediction")`.
        """
        import pandas as pd

        columns = {"target": self.targets, "prediction": self.predictions, "group": self.groups, "client": self.clients}
        columns |= {"owner": self.owners, "row": self.rows, "file": self.files}
        if self.probabilities is not None:
            columns |= zip((f"p({label})" for label in self.labels), self.probabilities.swapaxes(0, 1), strict=False)
        return pd.DataFrame({name: list(values) for name, values in columns.items() if values is not None})


def held_out(run: StoredRun, on: str | None, client: int | None, checkpoint: str, thresholds: bool) -> HeldOut:
    """See `Run.predict`. Call it inside `cpu_only`."""
    found = held_out_indices(run, on, client, checkpoint, thresholds)
    if next(event for event in run.events if isinstance(event, Started)).kind != "classification":
        return found
    values = run.experiment.task._class_values(found.labels)
    targets, predictions = (target_values(values, each) for each in (found.targets, found.predictions))
    positive = None if found.positive is None else values[found.positive]
    return replace(found, targets=targets, predictions=predictions, positive=positive)


def held_out_indices(run: StoredRun, on: str | None, client: int | None, checkpoint: str, thresholds: bool) -> HeldOut:
    """`held_out`, with each class as its index."""
    _check(run, on)
    with one_thread(), torch.no_grad():
        plan, state = restored(run._folder, run.experiment, checkpoint)
        warn_if_behind(run, checkpoint, state.round)
        data, offsets = plan.world.data, plan.logit_offsets(state)
        alike = predict_alike(plan, offsets)
        on = on or _default_set(plan, alike and client is None)
        scores, found = Scores([], data), []
        for place, batch in held_out_batches(plan, state, on, _included_clients(plan, on, client), alike):
            added = offsets[place, batch.group] if thresholds and offsets is not None else None
            found.append(
                (
                    *scores.per_sample(batch.outputs, batch.y, added),
                    batch.group,
                    batch.rows,
                    plan.evaluation_clients[place].expand(len(batch.group)),
                )
            )
    if not found:
        owner = "this run" if client is None else f"client = {client}"
        raise BadInput(f"{owner} has no {on} samples; create the task with {on}=0.2, or pass x")
    targets, predictions, probabilities, groups, rows, predictors = zip(*found, strict=True)
    clients: np.ndarray | None = _array(predictors)
    owners = None
    if on == "test" and (test_client := client_of_test_samples(plan)) is not None:
        owners = test_client.numpy()[_array(rows)]
    if on == "test" and alike:
        clients, owners = owners, None
    return HeldOut(
        _array(targets, data.ignore_index),
        _array(predictions, data.ignore_index),
        None if probabilities[0] is None else _array(probabilities),
        np.array(data.groups)[_array(groups)],
        clients,
        data.labels,
        positive_class(data),
        on,
        state.round,
        owners,
        **_origins(plan, on, _array(rows)),
    )


def _check(run: StoredRun, on: str | None) -> None:
    e = run.experiment
    if on not in (None, "validation", "test"):
        raise BadInput(f"on = {on!r:.40} must be 'validation' or 'test'")
    if e.task.at_sites:
        raise BadInput("the samples of this run stay at the sites; pass x, or see run.counts() for confusion matrices")
    if isinstance(e.task, Recommendation) or not headlines_of(e, run.events)[1].predicts:
        raise BadInput(f"{e.name} makes no prediction for each sample; see run.history and run.clients")


def _default_set(plan: Plan, has_one_predictor: bool) -> str:
    shards = plan.world.shards
    validates = bool((shards.rows > shards.train).any())
    return "validation" if validates and not (has_one_predictor and len(plan.world.data.test_y)) else "test"


def _included_clients(plan: Plan, on: str, client: int | None) -> Tensor:
    if client is None:
        return tested_clients(plan, plan.scored_clients) if on == "test" else plan.scored_clients
    if not (included := plan.evaluation_clients == client).any():
        raise BadInput(f"client = {client} is not an evaluation client; choose one of run.clients")
    return included


def _origins(plan: Plan, on: str, rows: np.ndarray) -> dict[str, np.ndarray]:
    """The `files` or `rows` of these samples of the test set or of the shards, as far as they are known."""
    task, source = split_task(plan.experiment), plan.world.shards.source
    name, known = "files", image_paths(task)
    if known is None and not task.image_file_schema:
        name, known = "rows", task._positions(rows_of(task))
    if known is None or source is None:
        return {}
    trained, tested = known
    return {name: tested[rows] if on == "test" else trained[source.numpy()[rows]]}


def _array(batches: Sequence[Tensor], padding: int = 0) -> np.ndarray:
    return joined(batches, padding).numpy()
