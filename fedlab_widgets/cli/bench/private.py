"""A round of DP-SGD against a plain round of the default experiment: `fedlab bench private`."""

from __future__ import annotations

import time
from collections.abc import Iterator

import numpy as np

from ...core.threads import one_thread
from ...engine.plan import begin
from ...engine.round import run_round
from ...experiments.experiment import Experiment
from ...parts.local.private_sgd import PrivateSGD
from ...runs.preparation import ready


def round_times(experiments: list[Experiment], repeats: int) -> np.ndarray:
    """Elapsed and CPU seconds [experiments, 2, repeats] of rounds on the CPU, without evaluation.

    The experiments take turns, so that a busy machine slows them alike. The first round, which compiles, is left out.
    """
    runs = [ready(e.changed(rounds=repeats + 1), None, "cpu") for e in experiments]
    states, times = [begin(plan) for plan, _ in runs], np.zeros((len(runs), 2, repeats + 1))
    with one_thread():
        for repeat in range(repeats + 1):
            for i, (plan, executor) in enumerate(runs):
                elapsed, cpu = time.perf_counter(), time.process_time()
                states[i], _ = run_round(plan, states[i], executor, lambda: False)
                times[i, :, repeat] = time.perf_counter() - elapsed, time.process_time() - cpu
    return times[..., 1:]


def lines(repeats: int = 30) -> Iterator[str]:
    """The mean times of both rounds and their ratio, by each clock."""
    # Not medians: the CPU clock of Windows ticks about once in a plain round.
    times = 1000 * round_times([Experiment(), Experiment(local=PrivateSGD())], repeats).mean(-1)
    for clock, (plain, private) in zip(("elapsed", "CPU"), times.T, strict=True):
        yield f"{clock} time per round: SGD {plain:.1f} ms, DP-SGD {private:.1f} ms, ratio {private / plain:.1f}"
