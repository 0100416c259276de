"""Start, Step, Resume and the curves train what the controls show, or nothing."""

import asyncio

import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.state.curves.curve_sweep import CurveSweep
from fedlab_widgets.widgets.state.curves.proposals import proposed_axis
from fedlab_widgets.widgets.state.settings import client_roles
from fedlab_widgets.widgets.state.settings.main_controls import FILE
from tests.widgets.lab.driving import buttons, click, until

SMALL = fl.Experiment(task=fl.Points(rows=1200), partition=fl.IID(clients=10), net=fl.Logistic(), rounds=3)
TABLE = pd.DataFrame({"age": [30, 41, 52, 63] * 15, "ill": ["no", "yes"] * 30, "colour": ["a", "b", "c"] * 20})


def planned(s, key, values=None):
    """A curve whose values have been tried, and not trained."""
    settings = s.lab.form.settings
    axis = proposed_axis(settings, key)
    curve = CurveSweep(axis.with_values(values) if values else axis, settings.copy())
    curve.plan(s.lab.out, {}, (), stop=lambda: False)
    return curve


def attackers(e):
    return int(client_roles.malicious(e, e.partition.clients).sum())


def after_one_round(s, is_stopped):
    s.lab.bar.speed.value = 0.0
    click(s.lab, "step")
    until(lambda: s.lab._state.branching.round == 1)
    if is_stopped:
        click(s.lab, "stop")
        asyncio.run(s.lab.wait(60))


@pytest.mark.parametrize("abandoned", ["file", "target"])
def test_an_abandoned_form_is_not_trained(screen, abandoned):
    s = screen(SMALL)
    s.set(task=FILE)
    panel = s.lab.form.upload
    panel.chooser.show(TABLE, "first.csv")
    panel.outcome.value = "ill"
    panel.use()
    first, entry = s.lab.experiment, s.shows("task")
    s.set(task=FILE)
    if abandoned == "file":
        panel.chooser.show(TABLE[:30], "second.csv")
    panel.outcome.value = "colour"
    s.set(task=entry)
    assert s.lab.form.settings.current() == first


def test_shares_are_those_of_the_included_clients(screen):
    s = screen(SMALL)
    for client in range(5, 10):
        s.click(client, "excluded")
    s.click(0, "malicious")
    assert s.shows("malicious") == 20
    assert [*map(attackers, planned(s, "malicious").cells.values())] == [0, 1, 2]
    assert [e.schedule.sampler.m for e in [*planned(s, "participation").cells.values()][:-1]] == [1, 2, 3, 4]


@pytest.mark.parametrize("role", ["malicious", "excluded", "share"])
def test_no_point_loses_a_role(screen, role):
    s = screen(SMALL)
    s.set(malicious=20) if role == "share" else s.click(4, role)
    assert [*planned(s, "clients").axis.values][:2] == ["5", "10"]
    curve = planned(s, "clients", [2, 5])
    assert ([*curve.refusals], [*curve.cells]) == (["2"], ["5"])


def test_no_point_repeats_another(screen):
    curve = planned(screen(SMALL.changed(attack=fl.SignFlip())), "attack.malicious", [0.2, 0.22, 0.3])
    assert ([*curve.refusals], [*map(attackers, curve.cells.values())]) == (["0.22"], [2, 3])


@pytest.mark.parametrize(
    ("key", "typed"), [("clients", "0"), ("rounds", ""), ("epsilon", "-1"), ("malicious", "150"), ("local.lr", "-1")]
)
def test_an_invalid_value_stays_and_nothing_starts(screen, key, typed):
    s = screen(SMALL)
    e = s.set(**{key: typed, "aggregate": "median"})
    for button in ("start", "step"):
        click(s.lab, button)
    s.send(op="vary", key="participation")
    assert s.shows(key) == typed and s.notice["kind"] == "error"
    assert not s.lab._state.history.runs and not s.lab._state.history.variations
    assert s.press("Cancel") == e == s.lab.form.settings.current() and not s.lab.form.settings.problem


def test_an_invalid_value_leaves_when_its_setting_changes(screen):
    s = screen(SMALL.changed(partition=fl.Dirichlet()))
    s.set(parameter=-1, clients=0)
    s.set(clients=10, partition="iid")
    assert not s.lab.form.settings.problem and s.shows("clients") == 10


def test_a_live_lab_waits_for_a_valid_value(screen):
    s = screen(SMALL, live=True)
    asyncio.run(s.lab.wait(60))
    s.set(clients=0, rounds=2)
    assert not s.lab.busy
    s.set(clients=10)
    assert asyncio.run(s.lab.wait(60)).experiment == SMALL.changed(rounds=2)


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_held_run_resumes_only_with_valid_values_and_offers_a_branch(screen, is_stopped):
    s = screen(SMALL)
    after_one_round(s, is_stopped)
    s.set(clients=0)
    click(s.lab, "pause")
    assert s.shows("clients") == "0" and isinstance(s.lab._state.error, fl.BadInput)
    s.set(clients=10, aggregate="median")
    assert buttons(s.lab)["pause"] != "Resume"
    click(s.lab, "branch")
    run = asyncio.run(s.lab.wait(60))
    assert run.experiment.aggregate == fl.Median() and [point.round for point in run.branch_points] == [1]


@pytest.mark.parametrize(("box", "typed", "valid"), [("values", "2; x", "3"), ("seeds", "0", "1")])
def test_curves_wait_for_valid_values_and_seeds(screen, box, typed, valid):
    s = screen(SMALL)
    s.lab.vary("clients", [2], seeds=1)
    asyncio.run(s.lab.wait(60))
    s.set(aggregate="median")
    for text, curves in ((typed, 1), (valid, 2)):
        for message in ({"action": box, "value": text}, {"action": "start"}):
            s.lab.board._handle_custom_msg({"op": "curves", **message}, [])
        assert len(s.lab._state.selected_curves.sweeps) == curves
