"""The obvious change to the default experiment shows what a course teaches. Scores are means over three seeds."""

from functools import cache

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, Failed
from fedlab_widgets.widgets.state.baselines import baseline_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
STARTS = {"adult": fl.Experiment(), "digits": fl.Experiment(task=fl.Digits())}
DIRICHLET, SHARDS = {"partition": fl.Dirichlet(alpha=0.1)}, {"partition": fl.Shards()}
VISIBLE = 0.5   # points


@cache
def last_metrics(e):
    found = {}
    for event in fl.stream(e.changed(**{"evaluate.every": e.rounds, "evaluate.record_updates": False})):
        if isinstance(event, Failed):
            return {"accuracy": 0.0}
        if isinstance(event, Evaluated):
            found |= event.metrics
    return found


def score(e, metric="accuracy", **changes):
    return 100 * np.mean([last_metrics(e.changed(**changes).changed(seed=seed))[metric] for seed in (1, 2, 3)])


def gain(e, method, setting, metric="accuracy"):
    return score(e, metric, **setting, method=method) - score(e, metric, **setting)


def private(epsilon):
    return {"privatise": fl.CentralDP(epsilon=epsilon), "aggregate": fl.Mean(weights="uniform", denominator="expected")}


def federation_beats_training_alone(e):
    assert gain(e, fl.LocalOnly(), {}) < -VISIBLE


def pooling_is_no_worse(e):
    assert score(baseline_of(e, "centralised")) > score(e) - VISIBLE


def local_steps_save_rounds(e):
    assert score(e) > score(e, **{"local.steps": 1}) + VISIBLE


def label_skew_hurts(e):
    assert score(e) > score(e, **DIRICHLET) + VISIBLE


def more_epochs_drift_under_skew(e):
    seldom = {"local.epochs": 10, "rounds": 3}
    skewed, alike = (score(e, **split) - score(e, **seldom, **split) for split in (SHARDS, {}))
    assert skewed > alike + VISIBLE


def scaffold_corrects_drift(e):
    assert gain(e, fl.SCAFFOLD(), SHARDS) > VISIBLE and gain(e, fl.SCAFFOLD(), DIRICHLET) > -1


def server_momentum_helps(e):
    assert gain(e, fl.FedAvgM(), SHARDS) > VISIBLE


def privacy_costs_less_with_more_clients(e):
    assert score(e) - VISIBLE > score(e, **private(8)) > score(e, **private(3)) + VISIBLE
    assert score(e, **private(3), **{"partition.clients": 100}) > score(e, **private(3)) + VISIBLE


def sign_flips_break_the_mean_but_not_the_median(e):
    assert score(e, attack=fl.SignFlip()) + 5 < score(e) < score(e, attack=fl.SignFlip(), aggregate=fl.Median()) + 2


def sparse_updates_cost_little(e):
    assert gain(e, fl.TopK(), {}) > -1


def error_feedback_rescues_sparse_updates(e):
    assert score(e, encode=fl.TopK(fraction=0.01)) > score(e, encode=fl.TopK(fraction=0.01, feedback=False)) + VISIBLE


def personalisation_wins_under_skew(e):
    assert gain(e, fl.FineTune(), DIRICHLET, "mean_client") > VISIBLE


def q_fedavg_lifts_the_worst_client(e):
    assert gain(e, fl.QFedAvg(), SHARDS, "worst_client") > VISIBLE


def q_fedavg_does_not_ruin_the_worst_client(e):
    assert gain(e, fl.QFedAvg(), SHARDS, "worst_client") > -10


def reweighing_narrows_the_gap(e):
    assert gain(e, fl.Reweigh(), {}, "parity_gap") < -2


def each_partition_has_its_kind_of_disparity(e):
    kinds = {"unique": fl.IID(), "redundant": fl.ByGroup(), "masked": fl.Masked()}
    for kind, partition in kinds.items():
        assert max(kinds, key=lambda each: score(e, each, partition=partition)) == kind


ON_BOTH = (federation_beats_training_alone, pooling_is_no_worse, local_steps_save_rounds, label_skew_hurts,
           more_epochs_drift_under_skew, scaffold_corrects_drift, privacy_costs_less_with_more_clients,
           sign_flips_break_the_mean_but_not_the_median, sparse_updates_cost_little, personalisation_wins_under_skew)
CASES = [*(("digits", effect) for effect in (*ON_BOTH, server_momentum_helps, error_feedback_rescues_sparse_updates,
                                             q_fedavg_does_not_ruin_the_worst_client)),
         *(("adult", effect) for effect in (*ON_BOTH, q_fedavg_lifts_the_worst_client, reweighing_narrows_the_gap,
                                            each_partition_has_its_kind_of_disparity))]


@pytest.mark.slow
def test_an_attack_and_its_defence_show():
    sign_flips_break_the_mean_but_not_the_median(STARTS["digits"])


@pytest.mark.release
@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case[0]}-{case[1].__name__}")
def test_the_effect_shows(case):
    data, effect = case
    effect(STARTS[data])
