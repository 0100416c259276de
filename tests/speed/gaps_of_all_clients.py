"""The time of one evaluation with 100,000 clients, against that with gaps of the evaluation clients only.

Run it with `python tests/speed/gaps_of_all_clients.py`. The ratio should stay below 2, unless the test set is so small
that `LEAST_BUDGET` applies and the model is costly, as in the last case.
"""

import time
from statistics import median

import numpy as np
import torch

import fedlab_widgets as fl
from fedlab_widgets.compat.revisions import REVISION, Change
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.runs.report.predictions import group_sizes

CLIENTS, SAMPLES, REPEATS = 100_000, 650_000, 15


def experiments():
    yield "Adult, shared samples", fl.Experiment(partition=fl.Reuse(clients=CLIENTS, of=fl.IID(clients=5000)))
    rng = np.random.default_rng(0)
    x = rng.standard_normal((SAMPLES, 20), np.float32)
    y, group = (x[:, 0] > 0).astype(int), rng.integers(0, 2, SAMPLES)
    for test, metric in ((0.2, "accuracy"), (0.002, "accuracy"), (0.0002, "auc"), (0.0002, "accuracy")):
        task = fl.from_arrays(x, y, group=group, test=test, metrics=[metric])
        e = fl.Experiment(task=task, partition=fl.IID(clients=CLIENTS))
        yield f"{test * SAMPLES:,.0f} test samples, {metric}", e
    yield "the same with a wide model", e.changed(net=fl.MLP(hidden=(512, 512)))


def report(name, e):
    revisions = Change.GAPS_OF_ALL_CLIENTS.previous_revision, REVISION
    plans = [prepare(e, world_of(e, torch.device("cpu"), revision)) for revision in revisions]
    state, times = begin(plans[0]), ([], [])
    for _ in range(REPEATS):
        for plan, seconds in zip(plans, times, strict=True):
            start = time.process_time()
            event = readings(e, measure(plan, state), 1)
            seconds.append(time.process_time() - start)
    before, now = map(median, times)
    samples = f"{sum(group_sizes(event)):,} samples ({event.gap_source})"
    print(f"{name}: {1000 * before:.1f} ms, now {1000 * now:.1f} ms ({now / before:.2f}x) for {samples}", flush=True)


if __name__ == "__main__":
    torch.set_num_threads(1)
    for name, e in experiments():
        report(name, e)
