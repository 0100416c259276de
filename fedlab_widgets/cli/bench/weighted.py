"""Whole runs with class weights against the same without: `fedlab bench weighted`."""

from __future__ import annotations

import time
from collections.abc import Iterator

import numpy as np
import torch
from torch import nn

from ...experiments.experiment import Experiment
from ...parts.local.adam import Adam
from ...parts.local.sgd import SGD
from ...parts.partition import IID
from ...parts.task.array_reader import from_arrays
from ...runs.session import stream

SAMPLES, FEATURES, ROUNDS = 20_000, 30, 10


def lines(repeats: int = 5) -> Iterator[str]:
    """The median CPU time of each run, with set-up and evaluation, and its ratio to unweighted cross-entropy."""
    x = np.random.default_rng(0).standard_normal((SAMPLES, FEATURES), dtype=np.float32)
    y = (x[:, 0] + x[:, 1] > 2).astype(np.int64)
    losses = {"no weights": (nn.CrossEntropyLoss(), 2),
              "class weights": (nn.CrossEntropyLoss(torch.tensor([1.0, 12.0])), 2),
              "pos_weight": (nn.BCEWithLogitsLoss(pos_weight=torch.tensor(12.0)), 1)}
    for local in (SGD(), Adam()):
        runs = [Experiment(task=from_arrays(x, y, loss=loss), partition=IID(clients=10), local=local, rounds=ROUNDS,
                           net=nn.Sequential(nn.Linear(FEATURES, 64), nn.ReLU(), nn.Linear(64, outputs)))
                for loss, outputs in losses.values()]
        # They take turns, so that a busy machine slows them alike. The first turn compiles.
        times = np.median([[*map(_seconds, runs)] for _ in range(repeats + 1)][1:], axis=0)
        for name, seconds in zip(losses, times, strict=True):
            yield f"{type(local).__name__}, {name}: {seconds:.2f} s, ratio {seconds / times[0]:.2f}"


def _seconds(experiment: Experiment) -> float:
    began = time.process_time()
    for _ in stream(experiment, device="cpu"):
        pass
    return time.process_time() - began
