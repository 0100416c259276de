"""Step and Branch in a lab without a page."""

import asyncio
import time

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.widgets.state.runner import Phase
from tests.widgets.lab.driving import buttons, click, runner

pytestmark = pytest.mark.slow

SMALL = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=5), net=fl.MLP(hidden=(8,)), rounds=6)


def until(condition):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.02)


@pytest.fixture
def shown(screen):
    made = screen(SMALL)
    made.lab.bar.speed.value = 0.0
    yield made
    made.lab._state.trainer.halt()


def step(lab, to):
    click(lab, "step")
    until(lambda: runner(lab).phase is Phase.PAUSED and len(lab.board.table()) == to
          and not lab.form.settings.is_locked and lab._state.branching.round == to)


def press(lab, name):
    until(lambda: name in buttons(lab))
    click(lab, name)
    return asyncio.run(lab.wait(60))


def rewind(lab, round):
    lab.board.round = round


def test_a_click_on_a_client_while_paused_branches_the_run(shown):
    lab = shown.lab
    for round in (1, 2):
        step(lab, round)
    assert "branch" not in buttons(lab) and "start" not in buttons(lab)
    shown.click(3, "malicious")
    step(lab, 3)
    lab.form.settings.submit({"aggregate": fl.Median()})
    branch = press(lab, "branch")
    assert [(point.round, [*point.changes]) for point in branch.branch_points] == [(2, ["attack"]), (3, ["aggregate"])]
    now, ghost, _ = lab.board.runs()
    assert ([*now.marks], len(now.rows), len(ghost.rows)) == ([2, 3], 6, 3)
    expected = fl.run(SMALL, lab.out / "a").branch(2, out=lab.out / "b", attack=lab.experiment.attack)
    expected = expected.branch(3, out=lab.out / "c", aggregate=fl.Median())
    assert branch.history.accuracy.equals(expected.history.accuracy)


def test_the_form_follows_the_slider_until_it_is_edited(shown):
    lab = shown.lab
    branch = fl.run(SMALL, lab.out / "a").branch(3, out=lab.out / "b", aggregate=fl.Median())
    lab.open_run(fl.open_run(branch.path))
    asyncio.run(lab.wait(60))
    assert [len(run.rows) for run in lab.board.runs()] == [6, 6] and [*lab.board.runs()[0].marks] == [3]
    for round, expected in ((2, SMALL), (4, branch.experiment), (3, SMALL), (None, branch.experiment), (2, SMALL)):
        rewind(lab, round)
        assert lab.experiment == expected and "branch" not in buttons(lab)
    click(lab, "step")
    assert lab.board.round == 3 and lab.run.path == branch.path
    lab.form.settings.submit({"local.lr": 0.5})
    rewind(lab, 5)
    rewind(lab, 2)
    assert [(point.round, [*point.changes]) for point in press(lab, "branch").branch_points] == [(2, ["local.lr"])]
    press(lab, "start")
    assert not lab.board.runs()[0].marks
    assert lab.board.runs()[1].relation.distance == 1, "the branch has these settings, but not from the start"


@pytest.mark.parametrize("changes", [{"net.hidden": (4,)}, {"distribute": fl.LocalLayers(layers=("1.*",))}])
def test_a_change_that_cannot_continue_offers_a_fresh_start(shown, changes):
    lab = shown.lab
    step(lab, 1)
    lab.form.settings.submit(changes)
    click(lab, "branch")   # the second is refused only with the data
    until(lambda: "Start a new run" in shown.notice["actions"] and "branch" not in buttons(lab))
    until(lambda: len(lab.board.table()) == 1)
    shown.press("Start a new run")
    run = asyncio.run(lab.wait(60))
    assert run.experiment == SMALL.changed(**changes) and not run.branch_points


def test_resume_discards_edits_and_step_continues_a_stopped_run(shown):
    lab = shown.lab
    step(lab, 1)
    first = press(lab, "stop")
    step(lab, 2)
    lab.form.settings.submit({"local.lr": 0.5})
    run = press(lab, "pause")
    assert run.path == first.path and run.status == "finished" and lab.experiment == SMALL


@pytest.mark.parametrize(("slider", "kept"), [(None, False), (1, True)])
def test_resume_keeps_only_the_edits_of_a_rewound_run_however_soon_it_ends(shown, slider, kept):
    lab = shown.lab
    for round in (1, 2):
        step(lab, round)
    rewind(lab, slider)
    lab.form.settings.submit({"local.lr": 0.5})
    with lab.form.host.mutex:   # the lab cannot poll the run before it has ended
        click(lab, "pause")
        runner(lab).join(60)
    assert asyncio.run(lab.wait(60)).experiment == SMALL
    assert lab.experiment == (SMALL.changed(**{"local.lr": 0.5}) if kept else SMALL)
    assert lab._state.branching.offered == slider


def test_a_pause_inside_a_training_function_leaves_the_form_usable(shown):
    lab = shown.lab

    def train(model, loader, client):
        for _ in loader:
            time.sleep(0.002)

    net = torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(64, 10))
    lab.form.settings.load(SMALL.changed(local=train, net=net, rounds=1000))
    lab.start()
    until(lambda: lab.board.table())
    click(lab, "pause")
    until(lambda: not lab.form.settings.is_locked)
    assert not lab.experiment.problems()   # it seeds the generators that the function uses
