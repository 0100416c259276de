"""The tables that are read from a run's events: one row per round, and one per client.

pandas is imported where it is used, because a run that only trains does not need it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.events import Evaluated, Event, RoundEnded, Started, evaluation_at_stop
from ...engine.metrics.evaluation import accuracies
from ...experiments.experiment import Experiment

if TYPE_CHECKING:
    import pandas as pd

# Every history begins with these, in this order, whether or not the run recorded them.
COLUMNS = (
    "round time trips seconds accuracy loss mean_client worst_client best_client bytes_up bytes_down epsilon "
    "global_disparity local_disparity unique redundant masked unique_corrected redundant_corrected "
    "masked_corrected unique_lo unique_hi redundant_lo redundant_hi masked_lo masked_hi"
).split()


def history_rows(events: Sequence[Event]) -> list[dict[str, Any]]:
    """Collect the costs and metrics of each finished round.

    Args:
        events: The run's events.

    Returns:
        One dictionary per round, in ascending order.
    """
    rows: dict[int, dict[str, Any]] = {}
    for event in (*events, evaluation_at_stop(events)):
        if isinstance(event, RoundEnded):
            rows.setdefault(event.round, {}).update(event.columns())
        elif isinstance(event, Evaluated):
            rows.setdefault(event.round, {}).update(event.metrics)
    # Only `RoundEnded` has a time, so this leaves out evaluations that follow no training.
    return [rows[round] for round in sorted(rows) if "time" in rows[round]]


def add_privacy(history: pd.DataFrame, experiment: Experiment, events: Sequence[Event]) -> None:
    """Add the epsilon of the run's guarantee to a history, with its caveats.

    Args:
        history: A frame of `history_rows`. It is changed in place.
        experiment: The run's settings.
        events: The run's events.
    """
    if not experiment.is_private:
        return
    from ...engine.privacy.privacy_record import PrivacyRecord  # which other runs do not need

    record = PrivacyRecord(experiment, events)
    guarantee = record.of_training() if len(history) else None
    if guarantee:
        history["epsilon"] = [guarantee.epsilon_after(round) for round in history["round"]]
    history.attrs["epsilon_caveats"] = dict((guarantee or record).caveats)


def with_standard_columns(history: pd.DataFrame) -> pd.DataFrame:
    """Put `COLUMNS` first, and turn missing values into NaN.

    Args:
        history: A frame of `history_rows`.

    Returns:
        A new frame, in which every column is numeric.
    """
    other_columns = [column for column in history.columns if column not in COLUMNS]
    history = history.reindex(columns=[*COLUMNS, *other_columns])
    object_columns = [column for column in history.columns if history[column].dtype == object]
    return history.astype(dict.fromkeys(object_columns, float))


def client_table(start: Started, events: Sequence[Event]) -> pd.DataFrame:
    """Describe the data and the participation of each evaluation client.

    Args:
        start: The event that lists the clients.
        events: The run's events.

    Returns:
        A frame that is indexed by the clients' IDs.
    """
    import pandas as pd

    cohorts = [event.cohort for event in events if isinstance(event, RoundEnded)]
    trips = Counter(client for cohort in cohorts for client in cohort or ())
    rows = [_client_row(client, start, trips) for client in start.clients]
    table = pd.DataFrame(rows).set_index("client")
    if None in cohorts:  # the members of very large cohorts are not recorded
        table["trips"] = np.nan
    federation = start.federation or {}
    if len(table) < federation.get("count", 0) and federation["form"] != "vertical":
        table.columns.name = f"{len(table):,} of {federation['count']:,}"
    return table


def _client_row(client: dict[str, Any], start: Started, trips: Counter[int]) -> dict[str, Any]:
    """One row of `client_table`.

    Args:
        client: An entry of `start.clients`.
        start: The event that names the labels and groups.
        trips: The number of rounds in which each client participated, by ID.
    """
    row = {column: client[column] for column in ("client", "train", "held_out", "liar")}
    if client.get("name"):
        row["name"] = client["name"]
    row["trips"] = trips[0 if start.pooled else client["client"]]  # pooled samples train as client 0
    row |= {column: client[column] for column in ("net", "weights") if column in client}
    for label, count in zip(start.labels, client["labels"], strict=True):
        row[f"label {label}"] = count
    if len(start.groups) > 1:
        for group, count in zip(start.groups, client["groups"], strict=True):
            row[f"group {group}"] = count
    return row


def add_validation_results(
    clients: pd.DataFrame, events: Sequence[Event], counts: np.ndarray | None, metric: str
) -> None:
    """Add each client's results on its validation samples.

    Args:
        clients: A `client_table`. It is changed in place.
        events: The events whose last results are added.
        counts: Their last counts, shape [client, group, label, prediction], if any were recorded.
        metric: The name of the primary metric.
    """
    import pandas as pd

    evaluations = [event for event in reversed(events) if isinstance(event, Evaluated)]
    values = next((event.by_client for event in evaluations if event.by_client), None)
    global_correct = next((event.shared for event in evaluations if event.shared), None)
    if counts is not None:
        clients["accuracy"] = accuracies(counts)
    if global_correct and (counts is not None or values):
        samples = clients.held_out * pd.notna(values) if counts is None else counts.sum((1, 2, 3))
        clients["shared_accuracy"] = np.array(global_correct) / np.where(samples > 0, samples, np.nan)
    if values is not None:
        clients[metric] = np.array(values, dtype=float)
