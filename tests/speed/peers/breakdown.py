"""Where FedLab Widgets spends a benchmark run, and which operators make up a round of training on one thread.

    python tests/speed/peers/breakdown.py [WORKLOAD ...]
"""

import sys
import tempfile
import time
import warnings

import torch
from with_fedlab import experiment
from workloads import WORKLOADS, make_data

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded, Started


def phases(name, data):
    with tempfile.TemporaryDirectory() as out:
        start, ends = time.perf_counter(), []
        run = fl.run(experiment(name, WORKLOADS[name], data), f"{out}/run", device="cpu", progress=False,
                     stop=lambda: ends.append(time.perf_counter()))   # first asked when round 1 begins
        whole, training = time.perf_counter() - start, sum(row["seconds"] for row in run.rows)
    set_up = ends[0] - start
    return {"fingerprints and trial": set_up, "rounds": training, "evaluation and recording": whole - set_up - training}


def operators(name, data):
    events = fl.stream(experiment(name, WORKLOADS[name]._replace(rounds=1), data), fl.Stacked(workers=1), "cpu")
    next(event for event in events if isinstance(event, Started))
    with torch.profiler.profile() as profile:
        seconds = next(event for event in events if isinstance(event, RoundEnded)).seconds
    events.close()
    shares = {entry.key: entry.self_cpu_time_total / 1e6 / seconds for entry in profile.key_averages()}
    return sorted(shares.items(), key=lambda item: -item[1])[:5]


if __name__ == "__main__":
    warnings.simplefilter("ignore", UserWarning)
    for name in sys.argv[1:] or WORKLOADS:
        data = make_data(WORKLOADS[name])
        list(fl.stream(experiment(name, WORKLOADS[name]._replace(rounds=1), data), device="cpu"))
        print(f"{name}:", ", ".join(f"{phase} {seconds:.2f} s" for phase, seconds in phases(name, data).items()))
        print("   ", ", ".join(f"{operator} {share:.0%}" for operator, share in operators(name, data)), flush=True)
