"""Settings that cannot be combined are offered as a choice between valid experiments."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments import conflicts
from fedlab_widgets.experiments.editing import edit
from fedlab_widgets.experiments.experiment import Unchecked

CENTRAL = {"part": "central_dp", "epsilon": 2.0, "noise_multiplier": None, "clip": 0.5}
PRIVATE = fl.Experiment(privatise=CENTRAL, aggregate=fl.Mean(weights="uniform", denominator="expected"))


def resolutions(start, changes):
    wanted = edit(start, changes, Unchecked)
    return [*conflicts.resolutions(wanted, wanted.problems())]


@pytest.mark.parametrize(("start", "changes"), [
    (fl.Experiment(aggregate="krum"), {"privatise": CENTRAL}), (PRIVATE, {"aggregate": "krum"}),
    (fl.Experiment(), {"aggregate": "krum", "privatise": CENTRAL})])
def test_krum_and_central_dp_in_any_order_keep_the_budget(start, changes):
    local, mean, public = resolutions(start, changes | {"rounds": 7})
    assert [way.label for way in (local, mean, public)] == [
        "Keep Krum, use DP-SGD", "Keep Central DP, use Mean", "Keep Krum, remove Central DP"]
    assert local.experiment == fl.Experiment(aggregate="krum", local=fl.PrivateSGD(epsilon=2), rounds=7)
    assert mean.experiment == PRIVATE.changed(rounds=7)
    assert public.experiment == fl.Experiment(aggregate="krum", rounds=7)


@pytest.mark.parametrize(("start", "changes", "labels"), [
    (PRIVATE, {"fairness": ["qffl"]},
     ["Keep q-FFL, use DP-SGD", "Keep Central DP, remove q-FFL", "Keep q-FFL, remove Central DP"]),
    (PRIVATE.changed(local="adam"), {"aggregate": "krum"},
     ["Keep Krum, use DP-SGD", "Keep Central DP, use Mean", "Keep Krum, remove Central DP"]),
    (fl.Experiment(encode="secure_aggregation", attack="sign_flip"), {"aggregate": "median"},
     ["Keep Secure aggregation, use Mean", "Keep Median, remove Secure aggregation"]),
    (fl.Experiment(aggregate="krum", fairness=["steer"]), {"privatise": CENTRAL},
     ["Keep Krum + PID steering, use DP-SGD", "Keep Central DP, remove Krum + PID steering",
      "Keep Krum + PID steering, remove Central DP"])])
def test_other_conflicts(start, changes, labels):
    assert [way.label for way in resolutions(start, changes)] == labels
