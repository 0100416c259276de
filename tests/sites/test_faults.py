"""Late, lost and restarted sites, and a restarted server."""

from concurrent.futures import Future
from shutil import rmtree

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.activity import Activity, awaiting, watching
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.runs.progress import bar
from fedlab_widgets.sites import roster
from fedlab_widgets.sites.messages import experiment_id, pack

pytestmark = [pytest.mark.filterwarnings("ignore"), pytest.mark.slow]


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    """Time passes only while the roster sleeps."""
    class Clock:
        now = 0.0

        def monotonic(self):
            return self.now

        def sleep(self, _):
            self.now += 1

    monkeypatch.setattr(roster, "time", found := Clock())
    return found


def stateful(sites, **changes):
    return fl.Experiment(task=sites.task, method="scaffold", encode=fl.TopK(fraction=0.2), rounds=5).changed(**changes)


def cohorts(run):
    return [event.cohort for event in run.events if isinstance(event, RoundEnded)]


def with_dropouts(run):
    """The schedule with which a simulation has the same participants."""
    recorded = cohorts(run)

    @fl.part
    class Recorded(fl.Synchronous):
        def next(self, world, state):
            cohort, clock = super().next(world, state)
            return cohort[torch.tensor(recorded[state.round])], clock
    return Recorded()


FAULTS = {"silence": b"", "garbage": b"not a reply", "error": pack({"refused": "error"}),
          "unknown refusal": pack({"refused": [1]}), "wrong shape": pack({}, {"train/loss": torch.zeros(7)})}
FAIR = {"fairness": "fair_weights", "method": "fedavg"}


@pytest.mark.parametrize(("fault", "changes"), [
    ("silence", {}), ("garbage", FAIR), ("wrong shape", {}),
    pytest.param("error", {}, marks=pytest.mark.release),
    pytest.param("unknown refusal", FAIR, marks=pytest.mark.release)])
def test_an_update_that_never_arrives_leaves_the_sites_state_as_it_was(fault, changes, direct, equals_simulation):
    sites, instead = direct(), FAULTS[fault]
    sites.fault = lambda site, ask: instead if (site, ask["round"], ask["steps"][-1]) == ("va", 1, "train") else None
    run = fl.run(stateful(sites, rounds=3, **changes), executor=sites.executor(minimum=2), progress=False)
    assert cohorts(run) == [[0, 1, 2], [0, 1], [0, 1, 2]]
    equals_simulation(run, schedule=with_dropouts(run))


def test_a_late_site_is_awaited_once_and_returns_when_it_replies(direct, equals_simulation, clock):
    sites, late, replies = direct(), Future(), []

    def fault(site, ask):
        if (site, ask["round"]) == ("va", 1):
            replies.append(sites.sent[-1][2])
            return late
        if ask["round"] == 4 and not late.done():
            late.set_result(replies[0])

    sites.fault = fault
    run = fl.run(stateful(sites), executor=sites.executor(deadline=100, minimum=2), progress=False)
    assert [*map(len, cohorts(run))] == [3, 2, 2, 2, 3] and run.history.sites_evaluated.tolist() == [2, 2, 2, 3, 3]
    assert 100 < clock.now < 120 and len(replies) == 1
    equals_simulation(run, schedule=with_dropouts(run))


@pytest.mark.parametrize("lost", [3, *(pytest.param(lost, marks=pytest.mark.release) for lost in (0, 11))])
def test_too_few_sites_end_the_run_and_it_resumes_after_all_have_restarted(lost, direct, equals_simulation, refused):
    sites = direct()
    sites.fault = lambda site, ask: b"" if site == "va" and ask["round"] >= lost else None
    run = fl.run(stateful(sites, rounds=lost + 1), "run", sites.executor(deadline=3), progress=False)
    assert run.status == "failed" and "va" in run.reason and len(run.rows) == max(0, lost - 1)
    assert not lost or run._folder.checkpoint_round() == len(run.rows)
    refused(fl.open_run("run").resume, "executor")
    sites.fault = lambda *_: None
    sites.restart()
    equals_simulation(fl.open_run("run").resume(executor=sites.executor(), progress=False))


@pytest.mark.parametrize("last", [2, pytest.param(10, marks=pytest.mark.release)])
def test_an_interrupted_server_keeps_a_round_that_a_site_missed(last, direct, equals_simulation):
    def interrupt(result):
        if result.round == last:
            raise KeyboardInterrupt

    sites = direct()
    sites.fault = lambda site, ask: b"" if (site, ask["round"]) == ("va", last - 1) else None
    with pytest.raises(KeyboardInterrupt):
        fl.run(stateful(sites, rounds=last + 1), "run", sites.executor(3, 2), progress=False, on_round=interrupt)
    sites.fault = lambda *_: None
    run = fl.open_run("run").resume(executor=sites.executor(), progress=False)
    assert cohorts(run)[last - 1] == [0, 1]
    equals_simulation(run, schedule=with_dropouts(run))


def test_runs_keep_separate_state_and_can_be_extended(direct, equals_simulation):
    sites = direct()
    first, _ = (fl.run(stateful(sites, rounds=n), executor=sites.executor(), progress=False) for n in (2, 3))
    equals_simulation(first.resume(rounds=4, executor=sites.executor(), progress=False), since=3)
    rmtree(sites.sites["va"].folder / "replies")   # it must not go on with a blank control variate
    assert first.resume(rounds=5, executor=sites.executor(), progress=False).status == "failed"


def test_stop_ends_the_wait(direct, clock):
    sites = direct()
    sites.online.remove("va")
    run = fl.run(stateful(sites), executor=sites.executor(1000), progress=False, stop=lambda: clock.now > 10)
    assert run.status == "stopped" and clock.now < 15


def test_operators_may_take_longer_than_the_deadline(direct, clock, equals_simulation):
    def operate(name, _):
        for request in sites.sites[name].requests() if clock.now > 20 else ():
            sites.sites[name].decide(request, True)

    sites = direct(approve_all=False)
    sites.fault = operate
    e = stateful(sites, rounds=2)
    equals_simulation(fl.run(e, executor=sites.executor(5, 1, approval=30), progress=False))


def test_an_absent_site_is_reported_and_decides_no_best_round(direct):
    sites = direct()
    sites.fault = lambda site, ask: b"" if site == "va" and ask["round"] > 1 else None
    e = stateful(sites, **{"evaluate.patience": 1, "evaluate.monitor": "test"})
    run = fl.run(e, executor=sites.executor(3, 2), progress=False)
    assert run.best_round == 1 and len(run.rows) == 5 and run.history.samples_tested.tolist() == [170, *[128] * 4]
    assert [event.round for event in run.events if "va " in getattr(event, "text", "")] == [2, 3, 4, 5]
    assert "128 test samples" in run.methods_text()


@pytest.mark.parametrize("size", [1, 2])
def test_sites_that_were_not_sampled_count_as_available(size, direct):
    sites = direct()
    sites.online.remove("va")
    e = stateful(sites, rounds=3, **{"schedule.sampler": fl.RoundRobin(size=size)})
    assert fl.run(e, executor=sites.executor(3, 2), progress=False).status == "finished"


def test_neither_a_failed_start_nor_early_stopping_wastes_privacy(direct):
    sites = direct(delta=1e-3)
    e = fl.Experiment(task=sites.task, local=fl.PrivateSGD(epochs=1, noise_multiplier=2),
                      evaluate=fl.Evaluation(target=0.1))
    sites.online.remove("cleveland")
    failed = fl.run(e, executor=sites.executor(3), progress=False)
    sites.online.append("cleveland")
    history = failed.resume(executor=sites.executor(), progress=False).history
    assert history.site_epsilon.item() == pytest.approx(history.epsilon.item(), rel=0.01)


def test_a_sweep_marks_the_row_that_a_site_missed(direct):
    sites = direct()
    sites.fault = lambda site, ask: b"" if site == "va" and "proximal" in ask["experiment"] else None
    sweep = fl.sweep(fl.Experiment(task=sites.task, rounds=2), {"method": ["fedavg", "fedprox"]}, seeds=1,
                     executor=sites.executor(3, 2), progress=False)
    assert [*sweep.marks] == ["FedProx"]


def test_the_time_that_the_coordinator_slept_does_not_count(direct, clock):
    sites, tick = direct(), clock.sleep

    def sleep(seconds):
        tick(seconds)
        clock.now += 1000 if clock.now < 1000 else 0
        if clock.now > 1020:
            sites.online = [*sites.sites]

    sites.online, clock.sleep = [], sleep
    assert sites.run(rounds=1).status == "finished"


def test_the_progress_bar_names_the_sites_that_it_waits_for(direct, capsys):
    sites, activity, seen = direct(approve_all=False), Activity(), []
    sites.online.remove("va")
    with watching(activity):
        fl.run(e := stateful(sites), executor=sites.executor(3, approval=3), progress=False,
               stop=lambda: seen.append(activity.awaited))
    shown = next(each for each in seen if experiment_id(e) in each.get("cleveland", ""))
    assert [*shown] == [*sites.sites] and shown["va"] != shown["cleveland"] and not activity.awaited
    with bar(e, 0, True):
        awaiting({"va": shown["va"]})
    assert f"va {shown['va']}" in capsys.readouterr().err
