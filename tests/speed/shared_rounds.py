"""The CPU time of a round with shared noise, as a multiple of one epoch of ordinary DP-SGD on the same samples.

Run it with `python -m tests.speed.shared_rounds`. Without masking, each ratio should stay below 1.
"""

import numpy as np

import fedlab_widgets as fl
from fedlab_widgets.cli.bench.private import round_times

from .person_rounds import visits

REPEATS = 9

if __name__ == "__main__":
    settings = {
        "Digits": ({"task": fl.Digits()}, "sample"),
        "Adult": ({"task": fl.Adult()}, "sample"),
        "Digits, CNN": ({"task": fl.Digits(), "net": fl.CNN()}, "sample"),
        "persons": ({"task": visits(3, 20_000)}, "person"),
    }
    for name, (fields, unit) in settings.items():
        own = fl.Experiment(partition=fl.IID(clients=10), local=fl.SGD(epochs=1).private(unit=unit), **fields)
        shared = own.changed(local=fl.SGD().private(unit=unit, shared_by=10))
        experiments = [own, shared, shared.changed(encode=fl.SecureAggregation())]
        times = np.median(round_times(experiments, REPEATS)[:, 1], axis=-1)
        ratios = times / times[0]
        print(f"{name}: {1000 * times[0]:.0f} ms, shared {ratios[1]:.2f}, with masking {ratios[2]:.2f}")
