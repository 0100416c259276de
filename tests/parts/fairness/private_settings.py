"""Small private experiments, and the noise that they draw."""

from contextlib import contextmanager
from functools import cache
from unittest.mock import patch

import numpy as np
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.spec.secrecy import with_seeded_noise
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import prepare
from fedlab_widgets.parts import private_release

ROUNDS, EPSILON = 4, 2.0
BOUNDED = fl.Mean(weights="uniform", denominator="expected")
MECHANISMS = {
    "dp-sgd": {"local": fl.PrivateSGD(epsilon=EPSILON, steps=3, batch=16)},
    "central": {"privatise": fl.CentralDP(epsilon=EPSILON), "aggregate": BOUNDED},
    "adaptive": {"privatise": fl.AdaptiveClip(epsilon=EPSILON), "aggregate": BOUNDED},
    "distributed": {"privatise": fl.DistributedDP(epsilon=EPSILON), "aggregate": BOUNDED,
                    "encode": "secure_aggregation"}}
# When each mitigation releases its statistic, written down here so that no test takes it from the accountant.
TIMES = {"reweigh": "first", "fair_thresholds": "last", "fair_batch": "each", "worst_group": "each",
         **dict.fromkeys(("parity_prices", "parity_penalty", "steer", "afl", "qffl", "term", "fair_weights"), "each")}
PAIRS = [(mechanism, name) for mechanism in MECHANISMS for name in [*TIMES][:None if mechanism == "dp-sgd" else 5]]


@cache
def task():
    """Six clients of two sizes. The group shifts the features, and so the label."""
    draw = np.random.default_rng(0)
    client = np.repeat(np.arange(6), [50, 50, 50, 200, 200, 200])
    group = (draw.random(len(client)) > 0.4).astype(int)
    x = draw.normal(size=(len(client), 4)) + group[:, None]
    y = (x.sum(1) > 2.5).astype(int)
    return fl.from_arrays(x, y, client=client, group=group, test=(x[:40], y[:40], np.arange(40) % 2))


def experiment(mechanism, fairness, **changes):
    evaluate = fl.Evaluation(every=ROUNDS, readings=("accuracy", "gaps"), record_updates=False)
    plain = fl.Experiment(task=task(), net=fl.Logistic(), local=fl.SGD(steps=3), rounds=ROUNDS, evaluate=evaluate)
    return with_seeded_noise(plain.changed(**{"fairness": fairness} | MECHANISMS.get(mechanism, {}) | changes))


def planned(e):
    return prepare(e, world_of(e, torch.device("cpu")))


@contextmanager
def drawn():
    """Record each release: its cohort, the multiplier that it claims, and 2,000 values of its noise in bounds."""
    found = []

    def recording(noised):
        def step(release, plan, cohort, values):
            noise = noised(release, plan, cohort, values.new_zeros(len(values), 2000)).values
            bound = release.statistic.bound
            found.append((cohort, private_release.deviation(release, plan) / bound, noise / bound))
            return noised(release, plan, cohort, values)

        return step

    with patch.multiple(private_release, _for_samples=recording(private_release._for_samples),
                        _for_clients=recording(private_release._for_clients)):
        yield found
