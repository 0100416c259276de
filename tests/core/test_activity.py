"""Progress and cancellation within a round."""

import threading
import time

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.activity import Activity, Loop, delegating, track, watching
from fedlab_widgets.widgets.lab.board_feed import _within_round
from fedlab_widgets.widgets.state import runner as running

pytestmark = pytest.mark.slow


def test_unwatched_loops_are_left_alone():
    items = [1, 2]
    assert track(items, "training") is items


def test_a_loop_is_reported_while_it_is_open():
    activity = Activity()
    with watching(activity):
        seen = [activity.loops for _ in track(iter("ab"), "generating", 2)]
        for _ in track("abc", "training"):
            break
    assert seen == [[Loop("generating", 0, 2)], [Loop("generating", 1, 2)]] and activity.loops == []


def test_workers_report_to_their_caller_and_end_with_it():
    activity, began, outcome = Activity(), threading.Event(), []

    def endless():
        try:
            for _ in track(iter(int, 1), "training", 5):
                began.set()
                time.sleep(0.001)
        except fl.Interrupted:
            outcome.append("cancelled")

    with watching(activity), delegating() as call:
        thread = threading.Thread(target=call, args=(endless,))
        thread.start()
        began.wait()
        assert [loop.work for loop in activity.loops] == ["training"]
    thread.join()
    assert outcome == ["cancelled"]


@pytest.mark.parametrize("clients, loops, expected", [
    ((1, 4), [Loop("training", 5, 10), Loop("training", 0, 10)], (0.375, "1 of 4 clients done, step 6 of 10")),
    ((1, 4), [], (0.25, "1 of 4 clients done")),
    ((0, 0), [Loop("evaluating", 2, 5)], (1.0, "evaluating: 40%")),
    ((0, 0), [Loop("generating", 1, 4)], (1.0, "generating text: 25%")),
    ((0, 0), [], None)])
def test_the_status_line_of_a_long_round(clients, loops, expected):
    assert _within_round(*clients, loops) == expected


class Watched(nn.Module):
    def __init__(self):
        super().__init__()
        self.linear = nn.Linear(64, 10)

    def forward(self, x):
        return self.linear(x.flatten(1))


@pytest.mark.parametrize("where", ["figures", "views"])
def test_stop_cancels_a_long_evaluation_and_the_run_resumes_exactly(tmp_path, monkeypatch, same_bits, facts, where):
    """Per-client state has been written by then, so the round must not reach a checkpoint."""
    runner, armed = running.Runner(), []

    def slow(self, plan, state, *cohort):
        if armed and state.round == 2:
            runner.stop()
            for _ in track(range(10**5), "evaluating"):
                time.sleep(0.01)
        return {}

    monkeypatch.setattr(running, "GRACE", 0.0)
    monkeypatch.setattr(fl.Accuracy, where, slow)
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), net=fl.Logistic(), rounds=3,
                      local=fl.SGD(correct=(fl.ControlVariate(),)), aggregate=fl.Mean(weights="uniform"))
    whole = fl.run(e, tmp_path / "whole", progress=False)
    armed.append(True)
    runner.start(e, tmp_path / "run")
    runner.join()
    assert runner.phase is running.Phase.STOPPED and list(runner.run.history["round"]) == [1]
    armed.clear()
    runner.run.resume(progress=False)
    assert same_bits(tmp_path / "run", whole.path) and facts(tmp_path / "run") == facts(whole.path)


def test_the_steps_of_a_users_model_are_reported(monkeypatch):
    seen, track_ = set(), Activity._track
    monkeypatch.setattr(Activity, "_track", lambda self, items, work, total: (
        seen.add((work, total, self._loops is activity._loops)), track_(self, items, work, total))[1])
    torch.manual_seed(0)
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), net=Watched(), rounds=1, local=fl.SGD(steps=3))
    with watching(activity := Activity()):
        list(fl.stream(e, fl.OneByOne(workers=2, plain=True)))
    assert ("training", 3, True) in seen and any(work == "evaluating" for work, _, _ in seen)
