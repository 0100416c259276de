"""The criterion switch, the advice under the plots, and what the board compares and clears."""

import asyncio
import math
import time

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.lab.board import COLUMNS
from fedlab_widgets.widgets.lab.fairness_feed import advice
from tests.widgets.lab.driving import runner

RNG = np.random.default_rng(0)
GROUP = RNG.integers(0, 2, 4000)
Y = (RNG.random(4000) < 0.25 + 0.4 * GROUP).astype(int)
TASK = fl.from_arrays(RNG.normal(size=(4000, 2)) + np.c_[Y, 2 * GROUP], Y, group=GROUP, name="drawn")
E = fl.Experiment(task=TASK, partition=fl.IID(clients=3), net=fl.Logistic(), local=fl.SGD(epochs=1), rounds=2)


def until(condition):
    end = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.02)


def said(lab):
    """The sentence under the plots, and the scope that it suggests."""
    return lab.board._status.get("advice", ["", ""])


def offered(lab):
    return lab.board._status["choices"]["offered"]


def finished(lab):
    run = asyncio.run(lab.wait(120))
    until(lambda: said(lab)[0])
    return run


@pytest.fixture
def trained(tmp_path):
    labs = []

    def train(e=E, **how):
        labs.append(lab := fl.Lab(e, out=tmp_path, name=f"advice-{tmp_path.name}", **how))
        lab.bar.speed.value = 0.0
        lab.start()
        finished(lab)
        lab.board._handle_custom_msg({"op": "choices", "value": True}, [])
        until(lambda: "choices" in lab.board._status)
        return lab

    yield train
    for lab in labs:
        lab.retire()


def shown(run, name):
    """A column of the last row that the page gets."""
    return float(run.pack([max(run.rows)], 0)[0, COLUMNS.index(name)])


@pytest.mark.slow
def test_the_button_trains_with_the_advised_mitigation_and_the_switch_rejudges_both_runs(trained):
    lab = trained()
    before, board = lab.run, lab.board
    assert offered(lab) == ["global", "local", "both"] and said(lab)[1] == "global"
    unique = next(atom for atom in before.predictions().reading.atoms if atom.name == "unique")
    assert [shown(board.runs()[0], f"unique_{end}") for end in ("from", "to")] == pytest.approx(unique.interval)
    board._handle_custom_msg({"op": "advice", "value": "global"}, [])
    after = finished(lab)
    assert after.experiment == E.changed(fairness=fl.FairThresholds())
    assert after.history.parity_gap.iloc[-1] < before.history.parity_gap.iloc[-1] / 3
    page, now = lab.groups, board.runs()[0]
    for criterion in ("opportunity", "odds", "parity"):
        board._handle_custom_msg({"op": "criterion", "value": criterion}, [])
        until(lambda key=criterion: now.criterion == key and "masked_to" in now.judged.get(key, {}).get(2, ()))
        assert page._panel.reading.criterion == criterion
        for run, drawn in zip((after, before), board.runs(), strict=True):
            assert abs(shown(drawn, "apart")) == pytest.approx(run.history[f"{criterion}_gap"].iloc[-1], abs=1e-6)
            assert shown(drawn, "masked") == pytest.approx(run.predictions().under(criterion).decomposition.masked)
        assert math.isfinite(shown(board.runs()[0], "masked_hi"))
    page._panel.criterion.value = "odds"
    assert board.criterion == "odds"


@pytest.mark.slow
@pytest.mark.parametrize("how", [{"fixed": {"fairness": ()}}, {"show": ("partition",)}])
def test_a_lab_that_fixes_the_mitigation_explains_without_a_button(trained, how):
    lab = trained(**how)
    lab.board._handle_custom_msg({"op": "advice", "value": "global"}, [])
    assert not offered(lab) and not lab.busy and lab.experiment.fairness == ()


@pytest.mark.slow
def test_advice_for_other_settings_is_not_applied(trained):
    lab = trained()
    lab.form.settings.load(E.changed(rounds=3))
    until(lambda: lab.board._status["old"])
    lab.board._handle_custom_msg({"op": "advice", "value": "global"}, [])
    assert not offered(lab) and lab.experiment == E.changed(rounds=3)


@pytest.mark.slow
def test_a_run_that_fails_before_it_starts_clears_the_last_runs_panels(trained):
    lab = trained(E.changed(fairness="reweigh"))
    assert lab.remedy_view.told is lab.run
    for e, display in ((fl.Experiment(), "none"), (E, None)):   # other data hide it
        lab.form.settings.load(e)
        until(lambda display=display: lab.remedy_view.layout.display == display)
    lab.form.settings.load(E.changed(partition=fl.IID(clients=100_000)))
    lab.start()
    until(lambda: not lab.busy)
    until(lambda: lab.remedy_view.told is None and not said(lab)[0])
    assert lab.remedy_view.layout.display == "none" and runner(lab).problem


@pytest.mark.slow
def test_there_is_no_button_where_thresholds_do_not_apply(tmp_path):
    found = fl.run(E, out=tmp_path / "run", progress=False).predictions()
    assert advice(found, E).changes and advice(found.under("odds"), E).changes["fairness"][0].gap == "odds"
    ages = E.changed(task=fl.Adult(sensitive="age"), partition=fl.IID(clients=2), rounds=1)
    assert advice(fl.run(ages, out=tmp_path / "ages", progress=False).predictions(), ages).changes
    for e in (E.changed(fairness=fl.FairThresholds()), E.changed(privatise=fl.LocalDP(epsilon=3.0)),
              E.changed(**{"evaluate.readings": [fl.Decomposition(epsilon=1.0)]})):
        assert advice(found, e).text and advice(found, e).changes is None
    central = {"privatise": fl.CentralDP(epsilon=3.0), "aggregate": fl.Mean(weights="uniform", denominator="expected")}
    for private in ({"local": fl.PrivateSGD()}, central, {"encode": fl.SecureAggregation()}):
        assert advice(found, E.changed(**private)).changes == {"fairness": (fl.FairThresholds(),)}


def hospitals(seed):
    """Two sites whose scores miss the positives of opposite groups."""
    rng = np.random.default_rng(seed)
    site, group, y = rng.integers(0, 2, (3, 12_000))
    return fl.from_arrays(rng.normal(size=(12_000, 1)) + (y * np.where(site == group, 3.0, 1.0))[:, None], y,
                          group=group, client=site)


@pytest.mark.release
@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize(("case", "criterion", "scope"), [
    ("skewed", "parity", "global"), ("iid", "parity", "global"), ("masked", "parity", "both"),
    ("shifted", "opportunity", "global"), ("opposite", "opportunity", "both")])
def test_the_advice_helps(tmp_path, case, criterion, scope, seed):
    adult, small = fl.Experiment(rounds=8), E.changed(rounds=5)
    e = {"skewed": lambda: adult, "iid": lambda: adult.changed(partition=fl.IID(clients=10)),
         "masked": lambda: adult.changed(partition=fl.Masked(clients=10)), "shifted": lambda: small,
         "opposite": lambda: small.changed(task=hospitals(seed), partition=fl.Natural())}[case]()
    e = e.changed(seed=seed, **{"evaluate.every": 100})
    before = fl.run(e, out=tmp_path / "before", progress=False).predictions().under(criterion)
    changes = advice(before, e).changes
    assert changes == {"fairness": (fl.FairThresholds(scope=scope, gap=criterion),)}
    after = fl.run(e.changed(**changes), out=tmp_path / "after", progress=False).predictions().under(criterion)
    was, now = (sum(atom.bits for atom in each.reading.atoms) for each in (before, after))
    print(f"\n{case} {seed}: {was:.4f} → {now:.4f} bits, accuracy {before.reading.accuracy:.3f} → "
          f"{after.reading.accuracy:.3f}")
    assert now < was / 3
