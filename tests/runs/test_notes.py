"""Standing facts are reported, and only what needs action warns."""

from html import escape

import pytest

import fedlab_widgets as fl

pytestmark = pytest.mark.filterwarnings("error::UserWarning")
SETTING = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=4), rounds=1)
BOUNDED = fl.Mean(weights="uniform", denominator="expected")
PRIVATE = [
    {"local": fl.PrivateSGD(epsilon=3, steps=1)},
    {"privatise": fl.CentralDP(), "aggregate": BOUNDED},
    {"privatise": fl.AdaptiveClip(), "aggregate": BOUNDED},
    {"privatise": fl.LocalDP()},
    {"encode": fl.SecureAggregation()},
]


@pytest.mark.slow
@pytest.mark.parametrize("changes", PRIVATE)
def test_correct_private_run_is_quiet_and_reports_its_notes(changes, tmp_path):
    run = fl.open_run(fl.run(SETTING.changed(**changes), tmp_path / "run").path)
    conditions = fl.privacy_guarantees(run)[0].conditions
    assert conditions in run.notes[-1] + "."
    for note in (*run.notes[:-1], conditions):
        assert note in str(run.privacy_report())
        assert escape(note) in run._repr_html_()


@pytest.mark.slow
def test_other_notes_stay_out_of_the_privacy_report(tmp_path):
    experiment = fl.Experiment(fairness=fl.FairThresholds(), local=fl.SGD(steps=5), rounds=1)
    run = fl.run(experiment, tmp_path / "run", seeds=2)
    assert len(run.notes) == 1
    assert not run.privacy_report().notes


def test_several_seeds_give_a_warning_once(tmp_path):
    with pytest.warns(UserWarning, match="delta") as caught:
        fl.run(SETTING.changed(privatise=fl.CentralDP(delta=0.5)), tmp_path / "run", seeds=3, workers=1)
    assert len(caught) == len({str(each.message) for each in caught})


def test_weak_setting_still_warns(tmp_path):
    with pytest.warns(UserWarning, match="delta") as caught:
        run = fl.run(SETTING.changed(local=fl.PrivateSGD(noise_multiplier=1, delta=0.1, steps=1)), tmp_path / "run")
    assert len(caught) == 1
    assert str(caught[0].message) not in run.notes
