"""A dataset brings the settings with which it learns, and takes them back."""

import pytest

import fedlab_widgets as fl

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.Dirichlet())


@pytest.mark.release
def test_the_moons_are_learnt_with_visible_settings(screen):
    s = screen(DIGITS)
    s.set(task="points")
    assert [path for path, *_ in s.lab.setup.state["chips"]] == ["task.rows", "local.lr"]
    assert "0.5" in s.notice["text"]
    run = s.start()
    assert run.history.accuracy.iloc[-1] > 0.97
    assert min(client["held_out"] for client in run.events[0].clients) >= 10


@pytest.mark.slow
def test_they_leave_with_the_dataset_also_after_undo(screen):
    s = screen(DIGITS)
    assert s.set(task="points").local.lr == 0.5
    assert s.set(task="digits") == DIGITS
    assert s.press("Undo").local.lr == 0.5
    assert s.set(task="digits") == DIGITS


@pytest.mark.slow
@pytest.mark.parametrize("lr", [0.03, 0.5])
def test_a_value_that_was_set_before_stays(screen, lr):
    s = screen(DIGITS.changed(local=fl.SGD(lr=lr)))
    assert s.set(task="points").local.lr == lr
    assert s.set(task="digits").local.lr == lr


@pytest.mark.slow
def test_a_value_that_was_set_afterwards_stays(screen):
    s = screen(DIGITS)
    s.set(task="points")
    s.lab.form.settings.submit({"local.lr": 0.2})
    assert s.set(task="digits").local.lr == 0.2


@pytest.mark.slow
@pytest.mark.parametrize("optimiser", [fl.SGD(), fl.SGD().private(epsilon=3)], ids=["plain", "private"])
def test_they_go_beneath_a_method(screen, optimiser):
    class Unchanged(fl.Method):
        """FedAvg."""

    start = DIGITS.changed(local=optimiser).changed(method=Unchanged())
    s = screen(start)
    assert s.set(task="points").changed(method=fl.FedAvg()).local.lr == 0.5
    assert s.set(task="digits") == start


@pytest.mark.slow
def test_the_next_dataset_brings_its_own(screen):
    s = screen(DIGITS)
    s.set(task="points")
    assert s.set(task="unequal_groups").local.lr == 1.0
    assert s.set(task="text_files").local == fl.AdamW(lr=1e-3, steps=8, batch=4, keep=True)


def test_an_experiment_from_code_keeps_its_values(screen):
    e = screen(fl.Experiment(task=fl.Points())).lab.experiment
    assert (e.task.rows, e.local.lr) == (1000, 0.1)
