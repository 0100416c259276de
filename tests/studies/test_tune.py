"""Successive halving: who goes on, what chooses, and what is said when time runs out."""

import itertools
from collections import Counter
from types import SimpleNamespace

import pytest

import fedlab_widgets as fl
from fedlab_widgets.studies import tune

BAD = fl.Experiment(task=fl.Points(rows=100), partition=fl.IID(clients=2), local=fl.SGD(lr=1e-5, batch=None), rounds=9)


@pytest.fixture
def pretended(monkeypatch):
    """Tries of a second each, in which held-out rows like long steps and the test set short ones."""
    clock = SimpleNamespace(now=0, monotonic=lambda: clock.now)

    def trial(e, settings, rounds, *_):
        clock.now += 1
        return tune.Trial(settings, rounds, settings["local.lr"], 1 - settings["local.lr"])

    monkeypatch.setattr(tune, "time", clock)
    monkeypatch.setattr(tune, "_trial", trial)


def test_a_third_go_on_three_times_as_long_and_the_test_set_has_no_say(pretended):
    found = fl.tune(BAD, 1000)
    assert Counter(t.rounds for t in found.trials) == {1: 1 + 18, 3: 1 + 6, 9: 1 + 2}   # yours, and the others
    assert found.changes == {"local.lr": 1.0}


def test_less_time_means_fewer_settings_and_then_fewer_rounds(pretended):
    # A quarter of 20 s is over after the sixth try; of 5 others 2 go on, then 1.
    assert Counter(t.rounds for t in fl.tune(BAD, 20).trials) == {1: 6, 3: 3, 9: 2}
    short = fl.tune(BAD, 5)
    assert (short.seconds, short.best.rounds) == (5, 1) and "before it compared all 9 rounds" in short.summary()
    none = fl.tune(BAD, 1)
    assert none.experiment == BAD and "more time" in none.summary()


def test_a_private_search_says_what_epsilon_leaves_out(pretended):
    assert "not this search" in fl.tune(BAD.changed(local=fl.PrivateSGD(noise_multiplier=1.0)), 100).summary()


@pytest.mark.slow
def test_the_figures_are_those_of_a_run(tmp_path):
    found = fl.tune(BAD.changed(rounds=3), 600, fixed=("net", "local.epochs"), tune_seeds=2)
    a, b = (fl.run(found.experiment.changed(seed=seed), tmp_path / str(seed), progress=False).history.iloc[[0, 2]]
            for seed in (1000, 1001))
    its = [t for t in found.trials if t.settings == found.best.settings]
    assert [*found.changes] == ["local.lr"] and [t.accuracy for t in its] == [*(a.accuracy + b.accuracy) / 2]
    assert [t.held_out_std for t in its] == pytest.approx([*abs(a.mean_client - b.mean_client) / 2**0.5])
    assert found.experiment.seed == BAD.seed and found.seeds == 2
    assert found.best.bytes == 3 * 2 * 2 * 4 * (3 * 64 + 65 * 2)   # rounds, clients, ways, bytes, weights of 2-64-2


def test_a_try_that_is_stopped_does_not_count():
    asked = itertools.count()
    *_, found = tune.search(BAD, 600, stop=lambda: next(asked) > 0)
    assert found.trials == ()


@pytest.mark.parametrize(("given", "said"), [
    ({"seconds": 0}, "seconds = 0"), ({"seconds": "soon"}, "seconds = 'soon'"), ({"experiment": 3}, "an Experiment"),
    ({"tune_seeds": 0}, "tune_seeds"), ({"fixed": ("local", "net")}, "width to tune")])
def test_bad_input(given, said):
    with pytest.raises(fl.BadInput, match=said):
        fl.tune(**{"experiment": BAD} | given)


@pytest.mark.release
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_it_gains_ten_points_on_a_bad_start(seed):
    found = fl.tune(fl.Experiment(task=fl.Digits(), partition=fl.IID(), local=fl.SGD(lr=1e-3), seed=seed))
    print(f"\nseed {seed}: {found.summary()}")
    assert found.best.accuracy >= max(t.accuracy for t in found.trials if t.settings == found.yours) + 0.1
