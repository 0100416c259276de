"""The time of a late round of a private run, as a multiple of an early one's. Every round writes a checkpoint.

Run it with `python -m tests.speed.late_checkpoints`. It exits with 1 if the median of three runs exceeds 1.3.

Ten of 100 clients train in each round, and top-k keeps a residual of 2.1 million weights for each. Rounds 2 to 4 are
early, and the last five of 30 are late: by then nearly all clients have state, 800 MB in all.
"""

import statistics
import sys
import tempfile
import time
import warnings
from itertools import pairwise

import torch

import fedlab_widgets as fl

LIMIT = 1.3


def early_and_late(experiment):
    marks = []
    with tempfile.TemporaryDirectory() as folder:
        fl.run(experiment, f"{folder}/run", device="cpu", progress=False, on_round=lambda _: marks.append(time.time()))
    seconds = [end - start for start, end in pairwise(marks)]
    return statistics.median(seconds[:3]), statistics.median(seconds[-5:])


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    x, y = torch.randn(800, 32), torch.arange(800) % 4
    experiment = fl.Experiment(
        task=fl.from_arrays(x, y, test=(x[:20], y[:20]), validation=0),
        net=fl.MLP(hidden=(1440, 1440)),
        partition=fl.IID(clients=100),
        clients_per_round=10,
        local=fl.SGD(lr=0.01, steps=1, batch=4),
        privatise=fl.CentralDP(noise_multiplier=1.0),
        encode=fl.TopK(0.01),
        rounds=30,
    )
    ratios = []
    for _ in range(3):
        early, late = early_and_late(experiment)
        ratios.append(late / early)
        print(f"early {early:.2f} s, late {late:.2f} s, ratio {late / early:.2f}", flush=True)
    sys.exit(statistics.median(ratios) > LIMIT)
