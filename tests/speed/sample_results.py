"""The time of a default run, as a multiple of one that keeps no held-out sample's result.

Run it with `python -m tests.speed.sample_results`. Each ratio should stay below 1.05.
"""

import tempfile
import time
from contextlib import nullcontext
from pathlib import Path
from statistics import median
from unittest.mock import patch

import fedlab_widgets as fl
from fedlab_widgets.engine.metrics.evaluator import Evaluator

REPEATS = 9


def seconds(experiment, keeps_results):
    without = patch.object(Evaluator, "final_samples", return_value=None)
    with tempfile.TemporaryDirectory() as folder, nullcontext() if keeps_results else without:
        start = time.perf_counter()
        fl.run(experiment, Path(folder) / "run", progress=False)
        return time.perf_counter() - start


if __name__ == "__main__":
    for task in (fl.Adult(), fl.Digits(), fl.HeartDisease()):
        e = fl.Experiment(task=task)
        seconds(e, keeps_results=True)  # loads the data
        pairs = [(seconds(e, keeps_results=True), seconds(e, keeps_results=False)) for _ in range(REPEATS)]
        print(f"{task!r}: {median(first for first, _ in pairs):.2f} s, {median(a / b for a, b in pairs):.3f}")
