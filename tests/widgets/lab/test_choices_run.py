"""Every choice of the first screen is checked on the data, dependent settings follow, and menus feature few entries."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.experiments.scenarios import experiments_of
from fedlab_widgets.widgets.state import demonstrating
from fedlab_widgets.widgets.state.settings import verdict
from fedlab_widgets.widgets.state.settings.privacy_questions import DP_SGD
from tests.entries import featured

pytestmark = pytest.mark.slow
DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(), rounds=2)


def test_f_follows_the_attackers_both_ways(screen):
    s = screen(DIGITS)
    assert s.set(aggregate="krum", malicious=30).aggregate.f == 3 and s.notice["kind"] == "note"
    assert s.set(clients=20).aggregate.f == 6
    assert s.set(participation=50).aggregate.f == 3
    assert s.set(malicious=0).aggregate.f == 2 and s.lab.experiment.problems() == []


def test_f_follows_clicks_a_recipe_and_a_defence_chosen_later(screen):
    s = screen(DIGITS.changed(aggregate="trimmed_mean"))
    for client in (0, 1, 2):
        s.click(client, "malicious")
    assert s.lab.experiment.aggregate.f == 3 == s.set(aggregate="krum").aggregate.f
    assert s.set(method="trimmed-mean").aggregate.f == 3


def test_f_is_as_large_as_the_clients_allow_and_the_rest_is_a_warning(screen):
    s = screen(DIGITS)
    assert s.set(aggregate="bulyan", attack="sign_flip").aggregate.f == 1
    assert s.notice["kind"] == "note" and len(s.lab.form.settings.verdict.warnings) == 1
    assert s.set(aggregate="krum", attack="", clients=5).aggregate.f == 1 and s.set(clients=10).aggregate.f == 2


def test_an_explicit_f_stays_and_the_run_takes_place(screen):
    s = screen(DIGITS.changed(aggregate=fl.Krum(f=1)))
    assert s.set(malicious=30).aggregate.f == 1 and s.start().status == "finished"
    assert s.set(malicious=20).aggregate.f == 1 and s.press("Apply the fix").aggregate.f == 2
    s.set(malicious=30)
    s.lab.form.settings.submit({"aggregate.f": 2})   # the default, but typed after f had followed
    assert s.set(clients=20).aggregate.f == 2


@pytest.mark.parametrize("choices, way, then", [
    ({"fairness": "fair_weights"}, "Use Adult", {"task": "adult"}),
    ({"clients": 2, "aggregate": "krum"}, "Use 10 clients", {"clients": 10}),
    ({"aggregate": "krum", "clients": 2}, "Use Mean", {"aggregate": "mean"}),
    ({"partition": "natural"}, "Use Heart disease", {"task": "heart_disease"}),
    ({"task": "adult", "partition": "rotated"}, "Use Digits (8×8)", {"task": "digits"}),
    ({"privatise": "correlated_noise", "participation": 30}, "Remove Central DP (DP-FTRL)", {"privatise": ""})])
def test_a_conflict_blocks_start_and_its_way_out_keeps_the_choice(screen, choices, way, then):
    s = screen(DIGITS)
    s.set(**choices)
    assert s.notice["kind"] == "conflict" and s.notice["actions"][-1] == "Cancel"
    s.lab.start()
    assert len(s.lab._state.history.runs) == 0
    assert s.press(way).problems() == [] and not s.notice["kind"] and not s.lab._problem.value
    key, value = [*choices.items()][-1]
    assert s.shows(key) == value and all(s.shows(other) == shown for other, shown in then.items())


def test_cancel_returns_to_what_ran_and_other_routes_are_checked_too(screen):
    s = screen(DIGITS)
    s.set(fairness="fair_weights", epochs=3)
    assert s.notice["key"] == "fairness" and s.press("Cancel") == DIGITS
    s.lab.form.settings.submit({"aggregate": fl.Krum(f=5)})
    assert s.notice["kind"] == "conflict" and s.press(s.notice["actions"][0]).aggregate == fl.Krum(f=3)
    assert screen(DIGITS.changed(aggregate=fl.Krum(f=5))).notice["actions"][-1] != "Cancel"   # nothing ran before


def test_a_users_model_is_checked_after_a_choice_and_not_before(screen):
    import torch

    built = []

    def model():
        built.append(1)
        return torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(64, 10))

    s = screen(DIGITS.changed(net=model))
    before = len(built)
    s.marks("aggregate")
    assert len(built) == before and s.set(fairness="fair_weights") and s.notice["kind"] == "conflict"


@pytest.mark.release
@pytest.mark.parametrize("key", ["partition", "aggregate", "fairness", "privatise", "attack", "encode"])
def test_exactly_the_marked_entries_conflict(screen, key):
    start = DIGITS.changed(aggregate=fl.Median(), partition=fl.IID(clients=4))
    s = screen(start)
    marked = set(s.marks(key))
    for value, *_ in s.lab.setup.menus[key]:
        s.lab.form.settings.load(start)
        s.set(**{key: value})
        assert (s.notice["kind"] == "conflict") == (value in marked), value


def test_the_quick_check_does_not_calibrate_noise_but_an_extreme_target_is_checked(monkeypatch):
    mean = fl.Mean(weights="uniform", denominator="expected")
    private = DIGITS.changed(privatise=fl.CentralDP(epsilon=3), aggregate=mean)
    assert verdict.verdict_of(private.changed(**{"privatise.epsilon": 9999})).problems
    monkeypatch.setattr("fedlab_widgets.core.accounting.accountant._calibrated", None)
    assert not verdict.verdict_of(private).problems


@pytest.mark.parametrize("task", ["digits", "points"])
def test_data_without_groups_get_a_partition_with_an_effect(screen, task):
    s = screen(fl.Experiment(partition=fl.ByGroup(clients=8)))
    assert s.set(task=task).partition == fl.Dirichlet(clients=8) and s.notice["actions"] == ["Undo"]


@pytest.mark.parametrize("mechanism", ["gaussian", "laplace"])
def test_secure_aggregation_makes_room_for_local_noise(screen, mechanism):
    s = screen(DIGITS.changed(privatise=fl.LocalDP(epsilon=0.2, mechanism=mechanism), encode="secure_aggregation",
                              net=fl.Logistic(), rounds=1))
    assert s.set(clients=100).encode.fraction < 20 and s.start().status == "finished"


def test_secure_aggregation_makes_room_for_attackers(screen):
    s = screen(DIGITS.changed(encode="secure_aggregation", partition=fl.IID(clients=300)))
    assert s.set(malicious=30).encode.fraction == 16 and s.set(malicious=0).encode.fraction is None


def test_data_that_need_a_path_ask_for_it_and_are_no_conflict(screen):
    s = screen(DIGITS)
    assert s.set(task="text_files").task.name == "text_files" and s.notice["kind"] != "conflict"
    assert s.lab.opened and "file or folder is empty" in s.lab._problem.value


def test_epochs_and_compression(screen):
    s = screen(DIGITS.changed(local=fl.SGD(steps=5)))
    assert s.shows("epochs") is None
    assert s.set(epochs=4, encode="top_k") == DIGITS.changed(local=fl.SGD(epochs=4), encode=fl.TopK())
    assert s.set(encode="uncompressed", privatise="secure_aggregation").encode.sums
    assert s.set(encode="sign").encode.name == "secure_aggregation"   # read-only meanwhile


def test_menus_open_with_few_entries_and_the_users_own(screen):
    @fl.part
    class Mine(fl.Median):
        """A median."""

    s = screen(DIGITS)
    listed = {key: [value for value, *_ in menu] for key, menu in s.lab.setup.menus.items()}
    for key, values in s.lab.setup.featured.items():
        assert 1 < len(values) <= 10 and (set(values) < set(listed[key]) or key in ("protect", "trust")), key
    assert {"mean", "mine"} <= set(s.lab.setup.featured["aggregate"]) and "sum_by_item" not in listed["aggregate"]
    assert s.set(method="heavy-hitters") and s.lab.setup.state["controls"]["aggregate"]["text"]


@pytest.mark.release
def test_one_click_trains_a_scenario_beside_its_baseline(screen):
    import asyncio

    s = screen()
    s.set(method="scaffold")
    s.lab.bar.speed.value, before = 0.0, s.lab.experiment
    s.send(op="act", label=s.notice["offer"])
    run, (wanted, baseline) = asyncio.run(s.lab.wait(120)), experiments_of(BOOK["scaffold"])
    assert run.experiment == wanted and s.lab._state.selected_run.baseline.experiment == baseline and s.lab._point.value
    assert s.press("Undo") == before != wanted and not s.lab._point.value


@pytest.mark.release
def test_every_scenario_is_offered_when_its_entry_is_chosen(screen, monkeypatch):
    s, started = screen(), []
    monkeypatch.setattr(demonstrating, "run_example", lambda _, example: started.append(example.title))
    for key in ("method", "fairness", "aggregate", "encode", "privatise", "attack"):
        for value in s.lab.setup.featured[key][1:]:
            s.lab.form.settings.load(fl.Experiment())
            s.set(**{key: value})
            s.send(op="act", label=s.notice["offer"])
            assert started[-1] == ("private_sgd" if value in DP_SGD.values() else value)   # entries of one part
    assert set(started) == {entry.name for entry in featured() if entry.scenario.featured}


def test_a_users_invalid_scenario_is_reported_on_the_click(screen):
    @fl.part
    class Mine(fl.Median):
        """A median."""

        scenario = fl.Scenario("Look.", "Mean", shared={"rounds": 0})

    s = screen(DIGITS)
    before = s.set(aggregate="mine")
    s.send(op="act", label=s.notice["offer"])
    assert s.notice["kind"] == "error" and s.lab.experiment == before and len(s.lab._state.history.runs) == 0


@pytest.mark.release
@pytest.mark.parametrize("task, choice", [
    *((task, {"privatise": name}) for task in ("adult", "digits") for name in ("central_dp", "adaptive_clip")),
    ("adult", {"epsilon": 0.5, "privatise": "central_dp"})])
def test_the_advice_to_use_more_clients_helps(screen, tmp_path, task, choice):
    s = screen()
    few = s.set(task=task, **choice)
    many = s.press(s.notice["actions"][1])
    before, after = ([fl.run(e.changed(seed=seed, **{"evaluate.every": 30}), tmp_path / f"{e.stated_clients}-{seed}",
                             progress=False).history.accuracy.iloc[-1] for seed in (1, 2, 3)] for e in (few, many))
    print(before, after)
    assert min(after) > max(before)


@pytest.mark.parametrize("choice", [{"privatise": "local_dp"}, {"privatise": "correlated_noise"},
                                    {"epsilon": 0.5, "privatise": "central_dp"}])
def test_more_clients_are_not_advised_where_too_few_are_possible(screen, choice):
    s = screen(DIGITS.changed(rounds=30))
    s.set(**choice)
    assert not any("clients" in label for label in s.notice["actions"])
