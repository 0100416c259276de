"""The first screen's settings, driven by the messages that the page sends."""

import itertools
import json
import random

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.widgets.state.settings.conflicts import Conflicts
from fedlab_widgets.widgets.state.settings.first_screen import choose
from fedlab_widgets.widgets.state.settings.main_controls import PART_MENUS, controls
from fedlab_widgets.widgets.state.settings.numbers import numbers_of
from fedlab_widgets.widgets.state.settings.partition_preview import Preview
from fedlab_widgets.widgets.state.settings.settings import Settings

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(), rounds=2)


@pytest.mark.slow
@pytest.mark.parametrize("order", [("aggregate", "privatise"), ("privatise", "aggregate")])
def test_a_conflict_replaces_nothing_until_it_is_resolved(screen, order):
    s, values = screen(DIGITS), {"aggregate": "median", "privatise": "central_dp"}
    first = s.set(**{order[0]: values[order[0]]})
    assert s.marks(order[1])[values[order[1]]].startswith("conflicts with ")
    assert s.set(**{order[1]: values[order[1]]}) == first and s.notice["kind"] == "conflict"
    assert s.press("Cancel") == first and not s.lab.form.settings.problem and s.shows(order[1]) != values[order[1]]


@pytest.mark.slow
def test_typing_epsilon_suits_the_clients_and_keeps_the_method(screen):
    s = screen(start := DIGITS.changed(local=fl.SGD(lr=0.3, steps=2), method=fl.FedProx()))
    assert s.lab.setup.menus["privatise"][1][0] == "private_sgd"
    assert s.set(epsilon=2) == start.changed(local=fl.PrivateSGD(lr=0.3, steps=2, epsilon=2), method=fl.FedProx())
    assert {*numbers_of(s.lab.experiment)} & {"local.epsilon", "privatise.epsilon"} == {"local.epsilon"}
    assert s.set(privatise="") == start
    e = s.set(clients=100, epsilon=2)
    assert (e.privatise, e.local) == (fl.CentralDP(epsilon=2), start.local)
    e = s.set(privatise="", aggregate="trimmed_mean", epsilon=2)   # central DP needs the mean
    assert (e.privatise, e.local.protected_unit, e.aggregate.name) == (None, "sample", "trimmed_mean")


@pytest.mark.slow
def test_dp_sgd_waits_for_a_method_that_can_train_with_it(screen):
    s = screen(DIGITS)
    assert s.set(method="fedrep") == s.set(privatise="private_sgd")
    assert s.press("Keep DP-SGD, use FedAvg") == DIGITS.changed(local=fl.PrivateSGD())
    s.set(privatise="", method="fedrep")
    assert s.set(privatise="private_sgd", method="fedavg") == DIGITS.changed(local=fl.PrivateSGD())


@pytest.mark.slow
def test_more_clients_are_offered_after_a_conflict(screen):
    s = screen()
    s.set(aggregate="median", privatise="central_dp")
    s.press("Keep Central DP, use Mean")
    e = s.press("Use 500 clients")
    s.set(aggregate="median")
    assert s.set(aggregate="mean") == e and e.partition.clients == 500 and s.notice["kind"] != "conflict"


@pytest.mark.slow
def test_changing_the_other_choice_resolves_a_conflict(screen):
    s = screen(DIGITS)
    assert s.set(aggregate="krum", privatise="central_dp", epsilon=5).privatise is None
    assert s.set(aggregate="mean").privatise.epsilon == 5 and not s.lab.form.settings.problem


@pytest.mark.release
def test_every_method_of_the_menu_runs_or_has_a_way_out_that_does(screen):
    s = screen()
    assert sorted(name for name, *_ in s.lab.setup.menus["method"]) == sorted(BOOK)
    for name in sorted(BOOK, key=lambda name: BOOK[name].experiment.task.name):
        choose(settings := Settings(fl.Experiment()), "method", name)
        if conflict := (conflicts := Conflicts(settings)).find():
            settings.resolve(conflict.ways_out[0][1])
        assert settings.experiment.name == name and not conflicts.blocks_start, name
        shown = controls(settings.experiment, 4).values()
        assert all(control.text for control in shown if control.kind == "menu"), name


@pytest.mark.slow
def test_an_attack_recipe_brings_its_attack_and_a_defence_keeps_it(screen):
    s = screen()
    assert s.set(method="backdoor").attack == fl.recipe("backdoor").attack
    assert [*s.roles.values()].count("malicious") == 2
    assert s.set(method="krum").attack == s.set(aggregate="median").attack == fl.recipe("backdoor").attack
    s = screen(DIGITS)
    attack = s.set(attack="label_flip", malicious=30).attack
    assert attack == fl.LabelFlip(malicious=0.3) == s.set(method="trimmed-mean").attack


@pytest.mark.release
@pytest.mark.parametrize("key", ["aggregate", "fairness", "privatise", "attack", "encode"])
def test_every_entry_is_set_or_offers_a_way_out_and_can_be_taken_back(screen, key):
    s = screen()
    usual = s.shows(key)
    for value, *_ in s.lab.setup.menus[key]:
        s.set(**{key: value})
        assert s.shows(key) == value and s.notice["kind"] != "error", (value, s.notice)
        if s.notice["kind"] == "conflict":
            s.press("Cancel")
        assert s.set(**{key: usual}) == fl.Experiment(), value


@pytest.mark.slow
@pytest.mark.parametrize("name, shown", [("dp-sgd-local", "DP-SGD"), ("secure-aggregation", "Secure aggregation"),
                                         ("heavy-hitters", "Local DP"), ("bag-labels", "Label DP"),
                                         ("private-bandits", "Distributed DP"), ("fedavg", "None")])
def test_privacy_is_named_whichever_part_provides_it(name, shown):
    assert controls(fl.recipe(name), None)["privatise"].text == shown


@pytest.mark.slow
def test_the_number_of_clients_and_epsilon_survive_other_choices(screen):
    s = screen(DIGITS)
    s.set(clients=16, participation=25, epsilon=2)
    for partition in ("dirichlet", "rotated", "shards"):
        s.set(partition=partition)
        assert s.shows("clients") == len(s.roles) == 16
    assert s.set(privatise="local_dp").privatise.epsilon == 2
    assert s.set(privatise="private_sgd").local.epsilon == 2 and s.set(epsilon=4).local.epsilon == 4
    assert s.set(clients=40).schedule.sampler == fl.UniformSampler(m=10) and s.shows("participation") == 25
    assert s.set(participation=100).schedule == fl.Synchronous()


@pytest.mark.slow
def test_an_invalid_number_is_reported_and_changes_nothing(screen):
    s = screen(DIGITS)
    for key, value, message in [   # neighbours differ in their message, so that an old one cannot pass
            ("clients", "0", "Clients = 0"), ("rounds", "", "Rounds must be a number"), ("clients", "2.5", "Clients"),
            ("participation", "150", "at most 100%"), ("epsilon", "0", "positive"), ("malicious", "-5", "above 0%"),
            ("epsilon", "nan", "positive"), ("clients", "inf", "Clients"), ("device", "tpu", "tpu")]:
        assert s.set(**{key: value}) == DIGITS
        assert s.notice["kind"] == "error" and message in s.notice["text"]
        s.send(op="restore")


@pytest.mark.slow
def test_the_stage_follows_the_slider(screen):
    s = screen(DIGITS)
    for alpha in (100, 0.1):
        e = s.set(partition="dirichlet", parameter=alpha)
        texts = {client: text for client, *_, text in json.loads(s.lab.board.preview[2])}
        assert all(f": {size} " in texts[client] for client, size in enumerate(Preview.of(e).sizes.tolist()))
    s.set(partition="iid", clients=300)
    assert [*s.roles] == [*range(300)]
    s.set(clients=50_000)
    assert s.roles == {} and s.notice["kind"] == "conflict" and "50000" in s.notice["reason"]


@pytest.mark.slow
def test_clicks_exclude_a_client_then_make_it_malicious(screen):
    s = screen(DIGITS)
    assert s.click(3, "excluded") == "excluded"
    assert 3 not in s.lab.experiment.schedule.clients
    assert s.click(3, "malicious") == "malicious"
    assert s.lab.experiment == DIGITS.changed(attack=fl.SignFlip(malicious=(3,), scale=10))
    assert s.click(3, "included") == "included"
    assert s.lab.experiment == DIGITS
    s.click(8, "excluded"), s.click(9, "malicious")
    assert s.set(clients=5) == DIGITS.changed(partition=fl.IID(clients=5))
    assert "No attack" in s.notice["text"]


@pytest.mark.slow
def test_a_click_changes_no_other_client(screen):
    s, draw = screen(DIGITS.changed(attack=fl.LabelFlip(malicious=0.3))), random.Random(0)
    for client in draw.choices(range(10), k=12):
        before, role = s.roles, draw.choice(["included", "excluded", "malicious"])
        s.click(client, role)
        assert s.roles == before | {client: role}


@pytest.mark.slow
def test_what_a_choice_also_changed_can_be_undone(screen):
    s = screen()
    before = s.set(aggregate="median")
    assert s.set(method="local-only").aggregate == fl.Mean()
    assert "Aggregator → Mean" in s.notice["text"] and s.press("Undo") == before


@pytest.mark.slow
def test_once_trained_only_the_sentence_says_what_a_choice_adjusted(screen):
    s = screen(DIGITS.changed(rounds=1))
    s.set(epsilon=3)
    assert s.notice["actions"] == ["Undo"]
    s.start()
    assert not s.notice["text"] and not s.notice["actions"]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["fedprox", "fedntd"])
def test_dp_sgd_comes_and_goes_beneath_the_method(screen, name):
    s = screen(fl.Experiment(task=fl.Digits(), partition=fl.IID()))
    before = s.set(method=name)
    private = s.set(privatise="private_sgd", epsilon=3)
    assert (private.method, private.local.optimiser_in_force.epsilon) == (before.method, 3)
    assert s.shows("privatise") == "private_sgd" and s.set(privatise="") == before


@pytest.mark.slow
def test_a_way_out_that_gives_up_dp_sgd_says_so(screen):
    s = screen(fl.Experiment(task=fl.Digits(), partition=fl.IID(), local=fl.PrivateSGD()))
    assert s.set(method="fedlc").is_private and s.notice["kind"] == "conflict"
    assert "DP-SGD" in s.notice["actions"][1] and not s.press(s.notice["actions"][1]).is_private


@pytest.mark.slow
@pytest.mark.parametrize("local, method", [(fl.SGD(momentum=0.5), "pfedme"),
                                           (fl.PrivateSGD(), "fedrep")])
def test_a_method_that_cannot_keep_the_optimiser_waits_with_a_way_out(screen, local, method):
    s = screen(setting := fl.Experiment(task=fl.Digits(), partition=fl.IID(), local=local))
    assert s.set(method=method) == setting and s.notice["kind"] == "conflict"
    assert s.press(s.notice["actions"][-2]) == setting.changed(local=fl.SGD(), method=method, privatise=None)


@pytest.mark.slow
def test_fixed_and_locked_settings_cannot_be_changed(screen):
    s = screen(DIGITS, fixed={"rounds": 3, "partition": fl.IID(clients=4)})
    assert s.set(rounds=9, clients=8, partition="dirichlet") == DIGITS.changed(rounds=3, partition=fl.IID(clients=4))
    s.lab.bar.speed.value = 30.0
    s.lab.start()
    assert s.set(aggregate="krum").aggregate == fl.Mean()
    assert screen(DIGITS, show=("partition",)).click(0, "excluded") == "included"


def test_a_gpu_is_the_default_and_is_not_used_before_a_run(screen, monkeypatch):
    monkeypatch.setattr(torch.cuda, "is_available", lambda: True)
    monkeypatch.setattr(torch.cuda, "device_count", lambda: 2)
    monkeypatch.setattr(torch.cuda, "mem_get_info", lambda *_: pytest.fail("this opens a context on the GPU"))
    s = screen(DIGITS)
    assert s.lab.setup.state["controls"]["device"]["text"] == "GPU or CPU" and s.lab._state.options.device == "auto"
    s.set(device="cuda:1")
    assert s.lab._state.options.where(DIGITS)["device"] == "cuda:1"


@pytest.mark.slow
def test_choices_that_need_more_input_open_all_settings(screen):
    s = screen(DIGITS)
    assert s.set(device="cluster") == DIGITS and s.lab.opened


@pytest.mark.release
def test_any_two_choices_leave_the_screen_true(screen):
    s, draw = screen(DIGITS), random.Random(1)
    entries = [(key, value) for key in PART_MENUS for value, *_ in s.lab.setup.menus[key]]
    for (a, x), (b, y) in draw.sample([*itertools.permutations(entries, 2)], 60):
        s.lab.form.settings.load(DIGITS)
        shown = controls(s.set(**{a: x}), 10)
        if not shown[b].path:   # it is disabled, as Compression is under a secure sum
            continue
        first = shown[a].value
        second = controls(s.set(**{b: y}), 10)
        assert s.notice["kind"] != "error", (x, y, s.notice)
        assert second[b].value == y or s.notice["kind"] == "conflict", (x, y)
        assert a == b or second[a].value == first or first in ("", "mean") or "Also changed" in s.notice["text"], (x, y)


@pytest.mark.slow
def test_epochs_return_to_auto_and_epsilon_keeps_adam(screen):
    s = screen(fl.Experiment(local=fl.Adam(epochs=3, batch=64)))
    assert s.set(epsilon=2).local == fl.Experiment(local=fl.Adam(epochs=3, batch=64).private(epsilon=2)).local
    assert s.set(epochs="").automatic["local.epochs"] == 1
