"""What a round on three real SuperNodes costs beyond the simulation, beside an empty trip through Flower.

    FEDLAB_FLOWER=$PWD/.venv-flower python tests/speed/sites_round.py [rounds]
"""

import statistics
import sys
import tempfile
import time
from concurrent.futures import wait
from contextlib import chdir
from itertools import pairwise

import pandas as pd

import fedlab_widgets as fl
from fedlab_widgets.readers.shipped import data_folder

COLUMNS = "age sex cp trestbps chol fbs restecg thalach exang oldpeak slope ca thal disease".split()
SCHEMA = fl.Schema(outcome="disease", labels=[0, 1], favourable=0, sensitive="sex", groups=[0, 1],
                   numbers=["age", "trestbps", "chol", "thalach", "oldpeak"], categories={"cp": [1, 2, 3, 4]})


def timed(experiment, executor):
    ends = []
    run = fl.run(experiment, executor=executor, progress=False, on_round=lambda _: ends.append(time.perf_counter()))
    return run, statistics.mean(b - a for a, b in pairwise(ends))


def empty_trip(study, trips):
    began = time.perf_counter()
    for _ in range(trips):
        wait([study._link.submit(name, b"empty", 120) for name in study.connected])
    return (time.perf_counter() - began) / trips


def main(rounds):
    files = {name: f"{name}.csv" for name in ("cleveland", "hungarian", "va")}
    for name, file in files.items():
        table = pd.read_csv(data_folder() / f"heart_disease/processed.{name}.data.gz", names=COLUMNS)
        table.assign(disease=table.disease.clip(upper=1)).to_csv(file, index=False)
    with fl.Sites.local(files, SCHEMA) as study:
        for method in (fl.FedAvg(), fl.FedProx(), fl.SCAFFOLD(encode=fl.TopK(fraction=0.2))):
            e = fl.Experiment(task=study.task, method=method, rounds=rounds)
            simulated, here = timed(e.changed(task=fl.Sites.simulated(files, SCHEMA)), fl.Stacked(chunk=1))
            real, there = timed(e, study.executor())
            weights = (real.tensor("model") - simulated.tensor("model")).abs().max()
            history = (real.history - simulated.history).drop(columns="seconds").abs().max().max()
            print(f"{e.name}: {there - here:.1f} s more per round; empty trip {empty_trip(study, rounds - 1):.1f} s; "
                  f"largest difference {weights:g} in weights, {history:g} in metrics and bytes", flush=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        main(int(sys.argv[1]) if sys.argv[1:] else 7)
