"""A run's predictions for its own held-out samples, computed as its evaluation computes them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np
import torch
from torch import Tensor

from ...core.data.metrics import positive_class
from ...core.data.scores import Scores, joined
from ...core.errors import BadInput
from ...core.threads import one_thread
from ...engine.metrics.client_tests import client_of_test_samples
from ...engine.metrics.evaluation import predict_alike, tested_clients
from ...engine.metrics.held_out import held_out_batches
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
        targets: Class indices into `labels`, values in the target's units, 0 or 1 per label, or masks.
        predictions: The same as the model predicts them, with any decision thresholds.
        probabilities: Of each class or label, on axis 1, before any thresholds. None for regression and text models.
        groups: The name of each sample's group.
        clients: The ID of the client that holds each sample: -1 for a test sample without one, and None if none has
            one. Clients with their own models or thresholds each predict the whole test set; it is then the ID of
            the client that predicted.
        labels: The names of the classes.
        positive: The index of the class that binary metrics score, or None.
        on: "test" or "validation".
        round: The round of the model.
        owners: In that last case, the client that holds each test sample, if any does. Otherwise None.
    """

    targets: np.ndarray
    predictions: np.ndarray
    probabilities: np.ndarray | None
    groups: np.ndarray
    clients: np.ndarray | None
    labels: tuple[str, ...]
    positive: int | None
    on: str
    round: int
    owners: np.ndarray | None = None

    def __repr__(self) -> str:
        arrays = ", ".join(f"{name} {list(value.shape)}" for name, value in vars(self).items()
                           if isinstance(value, np.ndarray))
        return f"<{self.on.capitalize()} samples after round {self.round}: {arrays}>"

    def to_frame(self) -> pd.DataFrame:
        """Arrange the samples as a table.

        Returns:
            A data frame with `target`, `prediction`, `group`, any `client`, and the probability of each class, such as
            `p(attack)`. Example: `run.predict(on="validation").to_frame().groupby("client").size()`.
        """
        import pandas as pd

        columns = {"target": self.targets, "prediction": self.predictions, "group": self.groups, "client": self.clients}
        columns["owner"] = self.owners
        if self.probabilities is not None:
            columns |= zip((f"p({label})" for label in self.labels), self.probabilities.swapaxes(0, 1), strict=False)
        return pd.DataFrame({name: list(values) for name, values in columns.items() if values is not None})


def held_out(run: StoredRun, on: str | None, client: int | None, checkpoint: str, thresholds: bool) -> HeldOut:
    """See `Run.predict`. Call it inside `cpu_only`."""
    e = run.experiment
    if on not in (None, "validation", "test"):
        raise BadInput(f"on = {on!r:.40} must be 'validation' or 'test'")
    if e.task.at_sites:
        raise BadInput("the samples of this run stay at the sites; pass x, or see run.counts() for confusion matrices")
    if isinstance(e.task, Recommendation) or not headlines_of(e, run.events)[1].predicts:
        raise BadInput(f"{e.name} makes no prediction for each sample; see run.history and run.clients")
    with one_thread(), torch.no_grad():
        plan, state = restored(run._folder, e, checkpoint)
        warn_if_behind(run, checkpoint, state.round)
        data, shards, offsets = plan.world.data, plan.world.shards, plan.logit_offsets(state)
        alike, included = predict_alike(plan, offsets), plan.scored_clients
        if on is None:
            validates = bool((shards.rows > shards.train).any())
            on = "validation" if validates and (client is not None or not alike or not len(data.test_y)) else "test"
        if client is not None:
            included = plan.evaluation_clients == client
            if not included.any():
                raise BadInput(f"client = {client} is not an evaluation client; choose one of run.clients")
        elif on == "test":
            included = tested_clients(plan, included)
        scores, found = Scores([], data), []
        for place, batch in held_out_batches(plan, state, on, included, alike):
            added = offsets[place, batch.group] if thresholds and offsets is not None else None
            found.append((*scores.per_sample(batch.outputs, batch.y, added), batch.group, batch.rows,
                          plan.evaluation_clients[place].expand(len(batch.group))))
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
    return HeldOut(_array(targets, data.ignore_index), _array(predictions, data.ignore_index),
                   None if probabilities[0] is None else _array(probabilities), np.array(data.groups)[_array(groups)],
                   clients, data.labels, positive_class(data), on, state.round, owners)


def _array(batches: Sequence[Tensor], padding: int = 0) -> np.ndarray:
    return joined(batches, padding).numpy()
