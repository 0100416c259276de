"""The CPU time of calibrating DP-SGD's noise, as a fraction of the time that the run's rounds take.

Run it with `python -m tests.speed.calibration`. Each fraction should stay below 1.
"""

import time

import numpy as np

import fedlab_widgets as fl
from fedlab_widgets.cli.bench.private import round_times
from fedlab_widgets.engine.build_world import cpu_world

from .rare_outcomes import rare

EPSILONS = (2.9, 3.1, 3.2)  # they differ, since an account is cached


def calibration_time(e):
    world = cpu_world(e)
    began = time.process_time()
    e.local.account_in(world)
    return time.process_time() - began


if __name__ == "__main__":
    adult = fl.Experiment(local=fl.PrivateSGD())
    settings = {
        "Adult": adult,
        "Adult, 10 of 100 unequal clients": adult.changed(
            partition=fl.Quantity(clients=100), schedule=fl.Synchronous(sampler=fl.UniformSampler(m=10))
        ),
        "rare outcome": adult.changed(task=rare()),
        "heart disease": adult.changed(task=fl.HeartDisease()),
    }
    for name, e in settings.items():
        training = e.rounds * np.median(round_times([e], 10)[0, 1])
        calibration = np.median([calibration_time(e.changed(**{"local.epsilon": each})) for each in EPSILONS])
        print(f"{name}: {calibration:.2f} s, {calibration / training:.2f} of training")
