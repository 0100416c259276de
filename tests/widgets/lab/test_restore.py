"""What a lab has left stays on offer until it is restored, whatever is done in between."""

import asyncio
import threading
from types import SimpleNamespace

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.lab import open_labs
from fedlab_widgets.widgets.state import clock, lab_state, session

from .driving import end

SMALL = fl.Experiment(task=fl.Points(rows=120), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=1)
pytestmark = pytest.mark.slow


@pytest.fixture
def opened(tmp_path, monkeypatch):
    labs = []

    def open_(restart=True, **how):
        if labs:
            ended(labs[-1])
        if labs and restart:
            end(labs[-1])
            monkeypatch.setattr(open_labs, "_OPEN", {})
        labs.append(fl.Lab(SMALL, tmp_path, name=str(tmp_path), **how))
        labs[-1].bar.speed.value = 0.0
        return labs[-1]

    yield open_
    end(labs[-1])


def ended(lab):
    return asyncio.run(lab.wait(120))


def trained(lab, **changes):
    lab.experiment = SMALL.changed(**changes)
    lab.start()
    return ended(lab).path.resolve()


def restored(lab):
    """The folders of the lab's runs, and the number of its figures, after a click on Restore."""
    assert lab.board.controls["restore"]
    lab.board._handle_custom_msg({"op": "restore"}, [])
    ended(lab)
    return {run.path for run in lab._state.history.runs}, len(lab._state.history.variations)


def test_opening_a_stored_run_keeps_the_runs_curves_and_settings(opened, tmp_path):
    lab = opened()
    paths = [trained(lab, seed=seed) for seed in (1, 2)]
    lab.vary("clients", [2, 3], seeds=1)
    ended(lab)
    lab.experiment = settings = lab.experiment.changed(rounds=7)
    lab = opened()
    paths.append(fl.run(SMALL, tmp_path / "from a script", progress=False).path.resolve())
    for path in (paths[0], paths[-1]):
        lab._state.open_run(fl.open_run(path))
    ended(lab)
    assert lab.board.controls["restore"]
    lab = opened()
    assert restored(lab) == ({*paths}, 1) and lab.experiment == settings and not lab.board.controls["restore"]


@pytest.mark.parametrize("restart", [False, True])
def test_new_work_joins_the_earlier_and_equal_curves_are_kept_once(opened, restart):
    paths = set()
    for seed in (1, 2):
        lab = opened()
        paths.add(trained(lab, seed=seed))
        lab.experiment = SMALL
        lab.vary("clients", [2, 3], seeds=1)
    assert restored(opened(restart)) == (paths, 1)


def test_a_live_lab_replaces_nothing_when_it_trains_by_itself(opened):
    first = trained(opened(), seed=1)
    second = ended(opened(live=True)).path.resolve()
    assert restored(opened()) == ({first, second}, 0)


def test_what_could_not_be_restored_stays_on_offer(opened, monkeypatch):
    def without_the_first(path):
        if path == paths[0]:
            raise fl.BadInput("its class is not defined yet")
        return fl.open_run(path)

    lab = opened()
    paths = [trained(lab, seed=seed) for seed in (1, 2)]
    with monkeypatch.context() as patch:
        patch.setattr(session, "Run", without_the_first)
        assert restored(opened()) == ({paths[1]}, 0)
    assert restored(opened()) == ({*paths}, 0)


def test_wait_returns_the_run_if_it_looks_while_the_last_tick_is_under_way(opened, monkeypatch):
    is_ending, has_looked = threading.Event(), threading.Event()

    async def sleep_until_the_end(seconds):  # as on a busy machine
        if is_ending.is_set():
            has_looked.set()
            return await asyncio.sleep(seconds)
        for _ in range(2):
            lab._clock.tick()
        lab._state.trainer.current.runner.pause()
        assert is_ending.wait(60)

    def hold_the_tick():
        is_ending.set()
        has_looked.wait(5)

    lab = opened()
    monkeypatch.setattr(clock, "asyncio", SimpleNamespace(sleep=sleep_until_the_end))
    monkeypatch.setattr(lab_state, "give_back", hold_the_tick)
    with lab._state.changing():
        lab._state.trainer.start(SMALL.changed(rounds=2), lab._state.settings.choices, paused=True)
    assert ended(lab).status == "finished"
