"""Evaluated rounds of personalised methods against FedAvg's: `fedlab bench personalised`."""

from __future__ import annotations

import time
from collections.abc import Iterator

import numpy as np

from ...core.threads import one_thread
from ...engine.driver import Driver
from ...engine.metrics.early_stopping import Monitor
from ...engine.metrics.evaluator import Evaluator
from ...engine.plan import begin
from ...experiments.experiment import Experiment
from ...parts.net.mlp import MLP
from ...parts.partition.iid import IID
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import UniformSampler
from ...parts.task.array_reader import from_arrays
from ...runs.preparation import ready

METHODS = ("ditto", "apfl", "fedrod", "fine-tuning", "per-fedavg")


def round_times(experiments: list[Experiment], repeats: int) -> np.ndarray:
    """Mean CPU seconds of a round with its evaluation, for each experiment, apart from the first and last round.

    The experiments take turns, so that a busy machine slows them alike.
    """
    runs = [ready(e.changed(rounds=repeats + 2), None, "cpu", workers=1) for e in experiments]
    drivers = [Driver(plan, begin(plan), executor) for plan, executor in runs]
    evaluators = [Evaluator(driver, Monitor(driver.plan.experiment.evaluate)) for driver in drivers]
    times = np.zeros((len(runs), repeats + 1))
    with one_thread():
        for repeat in range(repeats + 1):
            for i, driver in enumerate(drivers):
                began = time.process_time()
                list(driver.train())
                evaluators[i].measure()
                times[i, repeat] = time.process_time() - began
    return times[:, 1:].mean(1)


def lines(repeats: int = 3) -> Iterator[str]:
    """Each method's cost in FedAvg rounds, by default and with the test set in every evaluation."""
    x = np.random.default_rng(0).normal(size=(30_000, 256)).astype("float32")
    y = x[:, :10].argmax(1)
    fedavg = Experiment(task=from_arrays(x[5000:], y[5000:], test=(x[:5000], y[:5000])), net=MLP(hidden=(200,)),
                        partition=IID(clients=100), schedule=Synchronous(sampler=UniformSampler(m=10)))
    for method in METHODS:
        e = fedavg.changed(method=method)
        base, default, always = round_times([fedavg, e, e.changed(**{"evaluate.test_personalised": "always"})], repeats)
        yield (f"{method}: {default / base:.1f} FedAvg rounds of {1000 * base:.0f} ms CPU; {always / base:.1f} with "
               "test_personalised='always'")
