"""The time to the lab's first curve on default Adult, in default runs of the lab at full speed.

Run it with `python -m tests.speed.first_curve [controls]`. The six values of the skew should take at most six runs.
"""

import asyncio
import statistics
import sys
import tempfile
import time

import fedlab_widgets as fl

REPEATS = 5


def seconds(begin, seed):
    """In a new folder, and on a new seed, so that neither runs nor partitions are reused."""
    with tempfile.TemporaryDirectory() as folder:
        lab = fl.Lab(fl.Experiment(seed=seed), folder)
        lab.setup.handle({"op": "load"})
        lab.bar.speed.value = 0.0
        start = time.perf_counter()
        begin(lab)
        asyncio.run(lab.wait())
        return time.perf_counter() - start


if __name__ == "__main__":
    seconds(fl.Lab.start, 0)
    for control in sys.argv[1:] or ["parameter"]:
        ratios = []
        for seed in range(1, REPEATS + 1):
            single = seconds(fl.Lab.start, seed)
            ratios.append(seconds(lambda lab, control=control: lab.vary(control, seeds=1), seed) / single)
        print(f"{control}: {statistics.median(ratios):.1f} runs ({min(ratios):.1f} to {max(ratios):.1f})")
