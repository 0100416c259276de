"""What recording the round picture costs: whole runs with and without it, in alternating order.

    python tests/speed/round_picture.py
"""

import statistics
import tempfile
import time
from pathlib import Path

import fedlab_widgets as fl

WORKLOADS = {   # experiment, pairs of runs
    "default": (fl.Experiment(), 21),
    "default with Krum under attack": (fl.Experiment(aggregate=fl.Krum(), attack=fl.SignFlip()), 5),
    "1,000 clients": (fl.Experiment(partition=fl.IID(clients=1000), rounds=10), 5),
    "100 of 1,000 clients": (fl.Experiment(partition=fl.IID(clients=1000), net=fl.MLP(hidden=(64,)), rounds=100,
                                           schedule=fl.Synchronous(sampler=fl.UniformSampler(m=100)),
                                           evaluate=fl.Evaluation(every=100)), 5),
    "4.4 million weights": (fl.Experiment(task=fl.Digits(), partition=fl.IID(), net=fl.MLP(hidden=(2048, 2048)),
                                          rounds=2), 3)}


def measured(e, record):
    """The processor seconds of a run, and the bytes of its events."""
    with tempfile.TemporaryDirectory() as folder:
        began = time.process_time()
        run = fl.run(e.changed(**{"evaluate.record_updates": record}), Path(folder) / "run", progress=False, workers=1)
        return time.process_time() - began, (run.path / "events.jsonl").stat().st_size


if __name__ == "__main__":
    for name, (e, pairs) in WORKLOADS.items():
        measured(e.changed(rounds=1), True)
        runs = [{record: measured(e, record) for record in ((True, False) if i % 2 else (False, True))}
                for i in range(pairs)]
        low, middle, high = statistics.quantiles(pair[True][0] / pair[False][0] for pair in runs)
        print(f"{name}: {middle:.3f} times the time (quartiles {low:.3f} and {high:.3f}) of {runs[0][False][0]:.2f} s; "
              f"{(runs[0][True][1] - runs[0][False][1]) / e.rounds / 1000:.1f} kB more per round")
