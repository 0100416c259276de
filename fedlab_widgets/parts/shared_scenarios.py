"""Scenarios that several parts or recipes share. Each is completed by the entry's own sentence and changes.

Most start from a problem's standard setting. A baseline's learning rate is its best of 0.01, 0.03, 0.1, 0.3, 1 and 3 on
seed 0. Parts are named with "fl.", so that a user's class of the same name does not take their place.
"""

from functools import partial

from ..core.spec.scenario import Scenario

DIGITS = {"task": "fl.digits", "partition": "fl.iid", "rounds": 20}   # for effects that no standard setting has

client_drift = partial(Scenario, baseline_label="FedAvg", problem="skew")

defence = partial(Scenario, baseline_label="Mean", problem="attacks")

NO_ATTACK = {"attack": None, "local.lr": 0.3}
attack_on_mean = partial(Scenario, baseline_label="No attack", problem="attacks", shared=NO_ATTACK,
                         expect={"accuracy": "lower"})
attack_on_median = partial(attack_on_mean, shared=NO_ATTACK | {"aggregate": "fl.median"},
                           changes={"attack.malicious": 0.4})

compression = partial(Scenario, baseline_label="No compression", problem="bytes", shared={"local.lr": 0.3},
                      expect={"bytes_up": "lower", "accuracy": "similar"})
lossy_compression = partial(compression, changes={"local.lr": 0.1}, expect={"bytes_up": "lower", "accuracy": "lower"})

group_fairness = partial(Scenario, baseline_label="No mitigation", problem="fairness", shared={"local.lr": 0.3},
                         expect={"parity_gap": "lower", "accuracy": "similar"})
client_fairness = partial(
    Scenario, baseline_label="No mitigation", baseline={"local.lr": 1.0}, expect={"worst_client": "higher"},
    featured=False,   # the Fairness menu opens with what narrows a gap between groups
    shared={"partition": {"part": "fl.shards", "shards": 1}, "net": "fl.logistic", "local.steps": 1,
            "local.batch": 128, "local.lr": 0.3, "rounds": 40})

PRIVATE = {"privatise.epsilon": 2.0, "privatise.clip": 0.3}
client_privacy = partial(Scenario, problem="privacy", changes=PRIVATE)
