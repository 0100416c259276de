"""The final metrics of a run, and the file that stores them for the catalogue."""

from __future__ import annotations

import json
import math
import time
import warnings
from pathlib import Path

import numpy as np

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, Failed, RoundEnded, Started
from fedlab_widgets.runs.privacy.privacy_guarantees import privacy_guarantees
from fedlab_widgets.runs.report.predictions import honest_counts

FILE = Path(__file__).resolve().parents[2] / "notebooks" / "docs" / "assets" / "methods" / "measurements.json"
SEEDS = (1, 2, 3)
# The cost of a comparison decides its seeds, never its result: adding seeds until one wins gives false verdicts.
QUICK_SEEDS = (1, 2, 3, 4, 5)
QUICK_SECONDS = 2

Metrics = dict[str, float]
Store = dict[str, dict[str, Metrics]]   # by fingerprint, then by seed


def measure(experiment: fl.Experiment, seed: int) -> Metrics:
    """Train, and return the finite metrics of the last round with the run's total costs."""
    began = time.process_time()
    run = experiment.changed(seed=seed, **{"evaluate.every": experiment.rounds, "evaluate.record_updates": False})
    found = {"upload": 0, "download": 0}
    with warnings.catch_warnings(action="ignore"):   # about reproducible privacy noise
        events = list(fl.stream(run, device="cpu"))
        found["epsilon"] = next((each.epsilon for each in privacy_guarantees(run, events) if each.epsilon), None)
        for event in events:
            match event:
                case Started():
                    found["majority"] = event.majority
                case RoundEnded():
                    found["upload"] += event.bytes_up
                    found["download"] += event.bytes_down
                    found |= {"time": event.time, "simulated": event.simulated}
                case Evaluated():
                    found |= client_majority(event) | event.metrics
                case Failed():
                    raise RuntimeError(event.text)
    found["cpu_seconds"] = round(time.process_time() - began, 1)
    return {name: float(f"{value:.5g}") for name, value in found.items() if value is not None and math.isfinite(value)}


def client_majority(event: Evaluated) -> Metrics:
    """The trivial predictor for `mean_client`: each honest client's best constant, on its validation samples."""
    if not event.counts or not any(event.counts):
        return {}
    by_label = honest_counts(event).sum((1, 3))
    return {"client_majority": np.mean([own.max() / own.sum() for own in by_label if own.any()])}


def load(file: Path = FILE) -> Store:
    return json.loads(file.read_text(encoding="utf-8")) if file.exists() else {}


def save(store: Store, file: Path = FILE) -> None:
    """Write one line per experiment. An interruption leaves the previous file."""
    lines = [f'"{key}":{json.dumps(store[key], sort_keys=True, separators=(",", ":"))}' for key in sorted(store)]
    draft = file.with_suffix(".draft")
    draft.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")
    draft.replace(file)
