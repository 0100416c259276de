"""The CPU time of a round of person-level DP-SGD, as a multiple of a sample-level one on the same table.

Run it with `python -m tests.speed.person_rounds`. Each ratio should stay below 4.
"""

import numpy as np
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.cli.bench.private import round_times

REPEATS = 5
FEATURES = 64


def visits(mean, samples):
    """A table whose persons have a geometric number of visits."""
    random = np.random.default_rng(0)
    person = np.arange(samples).repeat(random.geometric(1 / mean, samples))[:samples]
    x = random.normal(size=(samples, FEATURES)).astype("float32")
    return fl.from_arrays(x, x[:, 0] > 0, client=person % 5, split_by_id=person)


def with_layer(layer):
    return nn.Sequential(nn.Linear(FEATURES, 64), layer, nn.ReLU(), nn.Linear(64, 2))


if __name__ == "__main__":
    settings = {
        "SGD": {"local": fl.SGD(epochs=1).private()},
        "Adam": {"local": fl.Adam(epochs=1).private()},
        "dropout": {"local": fl.SGD(epochs=1).private(), "net": with_layer(nn.Dropout(0.1))},
        "LayerNorm": {"local": fl.SGD(epochs=1).private(), "net": with_layer(nn.LayerNorm(64))},
    }
    for name, fields in settings.items():
        for mean in (1.2, 3, 12):
            e = fl.Experiment(task=visits(mean, 4000 if "net" in fields else 20_000), **fields)
            pair = [e, e.changed(**{"local.unit": "person"})]
            samples, persons = np.median(round_times(pair, REPEATS)[:, 1], axis=-1)
            print(f"{name}, {mean} visits: {1000 * persons:.0f} ms, {persons / samples:.2f} times as long")
