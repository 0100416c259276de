"""How much faster worker processes make a training function over an augmented Dataset, and a 12-run sweep of it.

    python tests/speed/worker_processes.py [--workers 2] [--repeats 2] [--seconds 30] [--only run|sweep]

Each workload is sized to take about `seconds` with workers=1, and then alternates between that and `workers`. Every
parallel repeat starts new processes, so its ratio includes their start-up, which is also measured on its own. Exits
with 1 if any weights differ, if the workers were not used, or if a median ratio is below 0.8 per worker.
"""

import argparse
import random
import statistics
import sys
import tempfile
import time
import warnings
from pathlib import Path

import numpy as np
import psutil
import torch
from PIL import Image, ImageOps
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.engine.workers import pool


class Images(torch.utils.data.Dataset):
    """Random crop, flip and normalisation with Pillow, as is usual for CIFAR-10."""

    def __init__(self, count):
        self.x = np.random.default_rng(count).integers(256, size=(count, 32, 32, 3), dtype=np.uint8)

    def __len__(self):
        return len(self.x)

    def __getitem__(self, i):
        left, top = torch.randint(9, (2,)).tolist()
        image = ImageOps.expand(Image.fromarray(self.x[i]), 4).crop((left, top, left + 32, top + 32))
        image = ImageOps.mirror(image) if random.random() < 0.5 else image
        return torch.from_numpy(np.array(image)).permute(2, 0, 1).float().div(255).sub(0.5).div(0.25), i % 10


def train(model, loader, client):
    optimiser = torch.optim.SGD(model.parameters(), 0.01, 0.9)
    for x, y in loader:
        optimiser.zero_grad()
        nn.functional.cross_entropy(model(x), y).backward()
        optimiser.step()


def lenet():
    return nn.Sequential(nn.Conv2d(3, 6, 5), nn.ReLU(), nn.MaxPool2d(2), nn.Conv2d(6, 16, 5), nn.ReLU(),
                         nn.MaxPool2d(2), nn.Flatten(), nn.Linear(400, 120), nn.ReLU(), nn.Dropout(),
                         nn.Linear(120, 10))


def one_run(experiment, out, workers):
    return [fl.run(experiment, out, device="cpu", workers=workers, progress=False)]


def twelve_runs(experiment, out, workers):
    axes = {"aggregate": [fl.Mean(), fl.Median()], "partition": [fl.IID(clients=10), fl.Dirichlet(clients=10)]}
    found = fl.sweep(experiment, axes, 3, out, device="cpu", workers=workers, progress=False)
    return [fl.open_run(found.path / folder) for folder in found.data.folder]


def measured(workload, experiment, workers):
    """Seconds of wall time, of this process's CPU and of the workers', and the final weights."""
    with tempfile.TemporaryDirectory() as folder:
        wall, cpu = time.perf_counter(), time.process_time()
        runs = workload(experiment, Path(folder, "out"), workers)
        wall, cpu = time.perf_counter() - wall, time.process_time() - cpu
        theirs = sum(sum(child.cpu_times()[:2]) for child in psutil.Process().children())
        while pool._FREE:
            pool._FREE.pop().kill()
        return wall, cpu, theirs, torch.stack([run.tensor("model") for run in runs])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name, default in (("workers", 2), ("repeats", 2), ("seconds", 30)):
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--only", choices=["run", "sweep"])
    args = parser.parse_args()
    warnings.filterwarnings("error", ".*Results are not affected")   # the workers were not used

    tiny = fl.Experiment(task=fl.from_datasets(Images(100), test=Images(10)), net=lenet, local=train,
                         partition=fl.IID(clients=10), rounds=1)
    measured(one_run, tiny, 1)   # imports
    start_up = measured(one_run, tiny, args.workers)[0] - measured(one_run, tiny, 1)[0]
    print(f"starting {args.workers} workers: {start_up:.1f} s")
    experiment, good = tiny.changed(task=fl.from_datasets(Images(5000), test=Images(2000))), True
    per_round = measured(one_run, experiment.changed(rounds=2), 1)[1] / 2
    for name, workload, runs in (("run", one_run, 1), ("sweep", twelve_runs, 12)):
        if args.only not in (None, name):
            continue
        sized, ratios = experiment.changed(rounds=max(1, round(args.seconds / per_round / runs))), []
        for _ in range(args.repeats):
            (alone, alone_cpu, _, expected), (wall, cpu, theirs, weights) = (
                measured(workload, sized, workers) for workers in (1, args.workers))
            ratios.append(alone / wall)
            good &= (same := torch.equal(expected, weights))
            print(f"{name}, {sized.rounds} rounds: {alone:.1f} s / {wall:.1f} s = {alone / wall:.2f}x "
                  f"({alone / (wall - start_up):.2f}x without start-up); CPU {alone_cpu:.1f} s against {cpu:.1f} s "
                  f"here ({cpu / (cpu + theirs):.0%}) + {theirs:.1f} s in workers; same weights: {same}", flush=True)
        print(f"{name}: median {statistics.median(ratios):.2f}x, start-up included")
        good &= statistics.median(ratios) >= 0.8 * args.workers
    return not good


if __name__ == "__main__":
    sys.exit(main())
