"""Only a run's forward and backward passes, shared evenly among the cores: no optimiser, averaging, set-up or files.

It has our memory format and allocator setting, so the rest of our time is what is left to gain within PyTorch.
"""

import os
from concurrent.futures import ThreadPoolExecutor

import torch
from torch.nn import functional as F
from workloads import COHORT, evaluate, timed_runs

from fedlab_widgets.core.fast.allocator import reuse_freed_memory

CORES = os.cpu_count()


def run(name, work, data, out):
    x, y, *test = data

    def passes(core):
        model = work.model().to(memory_format=torch.channels_last)
        for _ in range(core, work.rounds * COHORT * work.samples // work.batch, CORES):
            model.zero_grad()
            F.cross_entropy(model(x[0, :work.batch]), y[0, :work.batch]).backward()
        for _ in range(work.rounds):
            evaluate(model, *(t.tensor_split(CORES)[core] for t in test), size=64)

    reuse_freed_memory()
    with ThreadPoolExecutor(CORES) as pool:
        list(pool.map(passes, range(CORES)))


if __name__ == "__main__":
    timed_runs(run)
