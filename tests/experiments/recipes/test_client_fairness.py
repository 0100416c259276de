"""What remedies among clients do for the client that is served worst: the table of the page on recipes."""

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.recipes.client_fairness import COMMON

SEEDS = range(5)
NAMES = ("q-fedavg", "afl", "term", "fedmgda", "propfair")


def served(e, seed, out):
    """Percent right on the test set; on the clients' held-out rows in the mean, of the worst, and the spread (std)."""
    run = fl.run(e.changed(seed=seed, **{"evaluate.every": e.rounds}), out=out, progress=False)
    each = 100 * run.clients["accuracy"]
    return 100 * run.history.accuracy.iloc[-1], each.mean(), each.min(), each.std(ddof=0)


@pytest.mark.release
def test_the_worst_served_client_gains(tmp_path):
    found, plain = {}, fl.Experiment(name="fedavg", **COMMON)
    longer = plain.changed(name="lr 0.3", **{"local.lr": 0.3})   # remedies make some steps longer: is it that?
    strong = fl.recipe("q-fedavg").changed(**{"method.q": 1.0})   # ten steps leave room for more than the default
    for e in (plain, longer, strong, *map(fl.recipe, NAMES[1:])):
        found[e.name] = rows = np.array([served(e, seed, tmp_path / f"{e.name}-{seed}") for seed in SEEDS])
        print(f"\n{e.name:9} test %.1f  mean client %.1f  worst %.1f  spread %.1f" % tuple(rows.mean(0)),
              "  worst by seed", *(f"{worst:.0f}" for worst in rows[:, 2]), end="", flush=True)
    for name in NAMES:
        gain = found[name].mean(0) - found["fedavg"].mean(0)
        assert gain[2] > 5 and gain[3] < 0, name
