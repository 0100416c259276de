"""Scenarios that several parts or recipes share. Each is completed by the entry's own sentence and changes.

A baseline's learning rate is its best of 0.01, 0.03, 0.1, 0.3, 1 and 3 on seed 0. Parts are named with "fl.", so that
a user's class of the same name does not take their place.
"""

from functools import partial

from ..core.spec.scenario import Scenario

DIGITS = {"task": "fl.digits", "partition": "fl.iid", "rounds": 20}

client_drift = partial(
    Scenario, baseline_label="FedAvg", baseline={"local.lr": 0.3},
    shared=DIGITS | {"partition": {"part": "fl.labels_per_client", "clients": 20, "labels": 1},
                     "schedule.sampler": {"part": "fl.fixed", "m": 2}, "local.epochs": 2, "rounds": 50})
unequal_clients = partial(
    Scenario, baseline_label="FedAvg", baseline={"local.lr": 0.1},
    shared={"task": "fl.synthetic_clients", "partition": "fl.natural", "net": "fl.logistic"})

SIGN_FLIPPING = DIGITS | {"attack": {"part": "fl.sign_flip", "scale": 5.0}, "local.lr": 0.3}
defence = partial(Scenario, baseline_label="Mean", shared=SIGN_FLIPPING, baseline={"local.lr": 0.01})

attack_on_mean = partial(Scenario, baseline_label="No attack", shared=DIGITS | {"local.lr": 1.0},
                         expect={"accuracy": "lower"})
attack_on_median = partial(
    attack_on_mean, changes={"attack.liars": 0.4},
    shared=DIGITS | {"partition": {"part": "fl.dirichlet", "clients": 20, "alpha": 1.0}, "aggregate": "fl.median",
                     "local.batch": 16, "local.lr": 0.3})

compression = partial(Scenario, baseline_label="No compression", shared=DIGITS | {"local.lr": 1.0, "rounds": 30},
                      expect={"bytes_up": "lower", "accuracy": "similar"})

group_fairness = partial(
    Scenario, baseline_label="No mitigation", shared={"local.steps": 20, "local.lr": 0.3, "rounds": 20},
    expect={"parity_gap": "lower", "accuracy": "similar"})
client_fairness = partial(
    Scenario, baseline_label="No mitigation", baseline={"local.lr": 1.0}, expect={"worst_client": "higher"},
    shared={"partition": {"part": "fl.shards", "shards": 1}, "net": "fl.logistic", "local.steps": 1,
            "local.batch": 128, "local.lr": 0.3, "rounds": 40})

PRIVATE = {"privatise.epsilon": 3.0, "privatise.clip": 0.3}
client_privacy = partial(
    Scenario, changes=PRIVATE,
    shared=DIGITS | {"partition": {"part": "fl.iid", "clients": 100}, "net": "fl.logistic", "local.epochs": 2,
                     "aggregate": {"part": "fl.mean", "weights": "uniform", "denominator": "expected"}, "rounds": 10})
