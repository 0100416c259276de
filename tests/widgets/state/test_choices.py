"""The experiment is derived: menus keep each other's choices, and what a choice brought leaves with it."""

import itertools
import random

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import parts_in
from fedlab_widgets.experiments.methods.recipes import is_method
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.widgets.state.settings.conflicts import Conflicts
from fedlab_widgets.widgets.state.settings.first_screen import choose, set_role
from fedlab_widgets.widgets.state.settings.main_controls import controls
from fedlab_widgets.widgets.state.settings.quick_starts import STARTS
from fedlab_widgets.widgets.state.settings.settings import Settings

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=10), rounds=2)
COMBINABLE = {
    "method": "fedprox",
    "aggregate": "median",
    "encode": "top_k",
    "privatise": "private_sgd",
    "attack": "label_flip",
    "malicious": 20,
    "partition": "dirichlet",
    "clients": 20,
    "participation": 50,
    "local.lr": 0.3,
}


def chosen(start, *choices):
    settings = Settings(start)
    for key, value in choices:
        choose(settings, key, value)
        assert not settings.problem, (choices, settings.problem)
    return settings


@pytest.mark.slow
def test_a_method_keeps_the_aggregator_the_mitigation_and_the_compression():
    beside = {"aggregate": fl.Median(), "fairness": fl.Reweigh(), "encode": fl.TopK()}
    expected = fl.Experiment(method=fl.FedProx(), **beside)
    by_menus = [("aggregate", "median"), ("fairness", "reweigh"), ("encode", "top_k"), ("method", "fedprox")]
    assert chosen(fl.Experiment(), *by_menus).experiment == expected.changed(name="fedprox")
    assert chosen(fl.Experiment(**beside), ("method", "fedprox")).experiment == expected.changed(name="fedprox")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_the_order_of_the_clicks_does_not_matter(seed):
    draw = random.Random(seed)
    choices = draw.sample([*COMBINABLE.items()], 6)
    first, *others = (chosen(DIGITS, *draw.sample(choices, 6)).experiment for _ in range(3))
    assert others == [first, first]


@pytest.mark.release
def test_any_two_choices_commute():
    for one, other in itertools.combinations(COMBINABLE.items(), 2):
        assert chosen(DIGITS, one, other).experiment == chosen(DIGITS, other, one).experiment, (one, other)


@pytest.mark.slow
def test_a_method_with_its_own_aggregator_waits_until_the_chosen_one_is_given_up():
    settings = chosen(DIGITS, ("aggregate", "median"), ("encode", "top_k"))
    choose(settings, "method", "krum")
    assert settings.experiment.aggregate == fl.Median()
    ((_, way),) = Conflicts(settings).find().ways_out
    settings.resolve(way)
    assert (settings.experiment.aggregate.name, settings.experiment.encode) == ("krum", fl.TopK())
    choose(settings, "method", "fedavg")
    assert settings.experiment == DIGITS.changed(encode=fl.TopK())


@pytest.mark.slow
def test_secure_aggregation_waits_until_the_codec_is_given_up():
    settings = chosen(DIGITS, ("encode", "top_k"))
    choose(settings, "privatise", "secure_aggregation")
    assert settings.experiment.encode == fl.TopK()
    ((_, way),) = Conflicts(settings).find().ways_out
    settings.resolve(way)
    assert settings.experiment == DIGITS.changed(encode=fl.SecureAggregation())


@pytest.mark.slow
def test_what_a_baseline_omits_returns_with_the_next_method():
    settings = chosen(DIGITS, ("privatise", "local_dp"), ("aggregate", "median"), ("encode", "top_k"))
    before = settings.experiment
    choose(settings, "method", "centralised")
    assert settings.experiment.aggregate == fl.Mean() and not settings.experiment.is_private
    choose(settings, "method", "fedavg")
    assert settings.experiment == before


@pytest.mark.slow
def test_excluded_clients_stay_few_and_leave_with_their_dataset():
    settings = Settings(DIGITS)
    set_role(settings, 3, "excluded")
    set_role(settings, 7, "malicious")
    for clients, excluded, attackers in ((50, {3}, (7,)), (5, {3}, None)):
        choose(settings, "clients", clients)
        e = settings.experiment
        assert {*range(clients)} - {*e.schedule.clients} == excluded and getattr(
            e.attack, "malicious", None
        ) == attackers
    choose(settings, "task", "points")
    assert settings.experiment.schedule.clients is None


@pytest.mark.slow
def test_an_example_leaves_with_its_dataset_and_the_users_choices_stay():
    for example in STARTS:
        settings = chosen(fl.Experiment(), ("encode", "top_k"))
        settings.load_example(example.experiment)
        assert settings.experiment == example.experiment
        choose(settings, "rounds", 3)
        choose(settings, "task", "heart_disease")
        expected = chosen(fl.Experiment(), ("encode", "top_k"), ("rounds", 3), ("task", "heart_disease"))
        assert settings.experiment == expected.experiment, example.title


@pytest.mark.slow
def test_an_assigned_edit_is_a_choice_like_any_other():
    settings = chosen(DIGITS.changed(partition=fl.Dirichlet()), ("task", "points"))
    for changes in ({"rounds": 7}, {"aggregate": "median"}, {"net.hidden": (4,)}):
        settings.assign(wanted := settings.experiment.changed(**changes))
        assert settings.experiment == wanted and wanted.local.lr == 0.5
    choose(settings, "task", "digits")
    assert settings.experiment == DIGITS.changed(
        partition=fl.Dirichlet(), rounds=7, aggregate="median", net=fl.MLP(hidden=(4,))
    )


def test_privacy_is_never_dropped_for_a_method():
    settings = chosen(DIGITS.changed(method="fedrep"), ("method", "fedavg"), ("epsilon", 2))
    choose(settings, "method", "fedrep")
    assert settings.experiment.local.epsilon == 2 and "method" in settings.waiting


@pytest.mark.slow
@pytest.mark.parametrize(("path", "value"), [("local.lr", 0.01), ("partition.clients", 5), ("server.lr", 0.5)])
def test_a_number_is_no_side_effect_of_itself(path, value):
    assert choose(Settings(DIGITS.changed(local=fl.SGD(lr=0.1, epochs=1))), path, value) == ""


@pytest.mark.slow
@pytest.mark.parametrize("method", ["dp-sgd-local", "dp-fedavg"])
@pytest.mark.parametrize("mechanism", ["private_sgd", "central_dp"])
@pytest.mark.parametrize("epsilon", [0.5, 3])
@pytest.mark.parametrize("is_chosen", [True, False])
def test_a_private_method_replaces_the_users_mechanism_until_it_leaves(method, mechanism, epsilon, is_chosen):
    settings = chosen(DIGITS, ("privatise", mechanism), ("epsilon", epsilon))
    before = settings.experiment
    settings = settings if is_chosen else Settings(before)
    choose(settings, "method", method)
    e = settings.experiment
    assert e.name == method and [part.epsilon for part in parts_in(e) if part.protected_unit] == [epsilon]
    without = settings.copy()
    choose(without, "privatise", "")
    assert not without.experiment.is_private
    choose(settings, "method", "fedavg")
    assert settings.experiment == before


@pytest.mark.slow
@pytest.mark.parametrize("method", ["dp-sgd-local", "dp-fedavg"])
def test_edits_of_a_mechanism_stay_under_a_private_method_or_return_after_it(method):
    task = fl.from_arrays(np.eye(60), np.arange(60) % 2, split_by_id=np.arange(60) // 2)
    settings = chosen(fl.Experiment(task=task, partition=fl.IID(clients=2)), ("privatise", "private_sgd"))
    assert not settings.submit({"local.unit": "person", "local.delta": 1e-7, "local.lr": 0.03})
    before = settings.experiment
    choose(settings, "method", method)
    e = settings.experiment
    assert (e.privatise or e.local).delta == 1e-7 and (e.privatise or e.local.unit == "person")
    choose(settings, "method", "fedavg")
    assert settings.experiment == before


@pytest.mark.slow
@pytest.mark.parametrize("mechanism", ["private_sgd", "central_dp"])
def test_no_private_method_takes_the_users_epsilon_away(mechanism):
    start = chosen(DIGITS, ("privatise", mechanism), ("epsilon", 0.5))
    for name in [name for name in BOOK if is_method(name) and BOOK[name].experiment.is_private]:
        settings = start.copy()
        choose(settings, "method", name)
        assert 0.5 in [dict(part).get("epsilon") for part in parts_in(settings.experiment)], name


@pytest.mark.slow
def test_the_menus_that_a_method_has_set_return_to_the_users_entries():
    settings = chosen(fl.Experiment(), ("privatise", "private_sgd"), ("fairness", "reweigh"), ("aggregate", "median"))
    before = settings.experiment
    choose(settings, "method", "dp-fedavg")
    assert not settings.problem and not settings.experiment.local.protected_unit
    choose(settings, "method", "fedavg")
    assert settings.experiment == before


@pytest.mark.slow
def test_a_method_announces_that_it_replaces_the_users_learning_rate():
    assert "0.2" in choose(chosen(DIGITS, ("local.lr", 0.02)), "method", "dp-sgd-local")
    assert choose(Settings(DIGITS), "method", "dp-sgd-local") == ""


@pytest.mark.slow
def test_a_way_out_for_a_method_does_not_make_its_parts_the_users_choices():
    settings = chosen(fl.Experiment(encode=fl.TopK()), ("privatise", "central_dp"))
    choose(settings, "method", "krum")
    settings.resolve(next(e for _, e in Conflicts(settings).find().ways_out if not e.is_private))
    assert settings.experiment.aggregate.name == "krum" and not settings.experiment.is_private
    choose(settings, "method", "fedavg")
    assert settings.experiment == fl.Experiment(encode=fl.TopK())


@pytest.mark.slow
def test_a_number_that_returns_to_its_automatic_value_is_automatic_again():
    rate = DIGITS.local.lr
    assert chosen(DIGITS, ("local.lr", rate * 2), ("local.lr", rate)).experiment == DIGITS
    assert "local.lr" not in chosen(DIGITS, ("local.lr", rate)).experiment.automatic


@pytest.mark.slow
@pytest.mark.parametrize(
    "protected, trusted, mechanism",
    [
        ("sample", "nobody", "DP-SGD"),
        ("person", "secure_aggregation", "distributed DP-SGD"),
        ("sample", "server", "DP-SGD with shared noise"),
        ("client", "nobody", "local DP"),
        ("client", "secure_aggregation", "distributed DP"),
        ("client", "server", "central DP"),
    ],
)
def test_two_answers_choose_the_mechanism_in_either_order_and_leave_nothing_behind(protected, trusted, mechanism):
    x = np.random.default_rng(0).normal(size=(200, 3))
    start = DIGITS.changed(task=fl.from_arrays(x, x[:, 0] > 0, split_by_id=np.arange(200) // 2))
    answers = [("protect", protected), ("trust", trusted)]
    settings, reverse = chosen(start, ("epsilon", 2), *answers), chosen(start, *answers[::-1], ("epsilon", 2))
    guarantee = fl.privacy_report(settings.experiment).guarantees[0]
    assert (guarantee.mechanism, guarantee.unit) == (mechanism, protected)
    assert guarantee.epsilon == pytest.approx(2, rel=0.02)
    assert reverse.experiment == settings.experiment
    shown = controls(settings.experiment, None)
    assert (shown["protect"].value, shown["trust"].value) == (protected, trusted)
    choose(settings, "protect", "")
    assert settings.experiment == start


@pytest.mark.slow
def test_another_trust_keeps_the_settings_of_dp_sgd_and_the_shares_follow_the_clients():
    start = DIGITS.changed(local=fl.SGD().private(epsilon=2, clip=1.5, secret_noise=True))
    settings = chosen(start, ("trust", "secure_aggregation"), ("clients", 20), ("participation", 50))
    local = settings.experiment.local
    assert (local.shared_by, local.epsilon, local.clip, local.secret_noise) == (10, 2, 1.5, True)


@pytest.mark.slow
@pytest.mark.parametrize("trusted", ["server", "secure_aggregation"])
@pytest.mark.parametrize(
    "key, value",
    [("epochs", 3), ("aggregate", "median"), ("attack", "label_flip"), ("method", "fedprox"), ("method", "krum")],
)
def test_the_first_way_out_of_shared_noise_is_own_noise_and_none_ends_privacy_silently(trusted, key, value):
    settings = chosen(DIGITS, ("epsilon", 2), ("protect", "sample"), ("trust", trusted))
    choose(settings, key, value)
    (label, first), *others = Conflicts(settings).find().ways_out
    assert (first.local.shared_by, first.local.epsilon, first.local.batch) == (None, 2, 32)
    assert "shared noise" in label
    assert all("DP-SGD" in label for label, _ in others)


@pytest.mark.slow
def test_the_unit_is_the_last_answer_and_a_person_never_waits_as_a_sample():
    answers = [("protect", answer) for answer in ("person", "", "sample")]
    settings = Settings(DIGITS)
    for key, answer in answers:
        choose(settings, key, answer)
    assert settings.experiment.local.unit == "sample"
    settings = chosen(DIGITS, ("method", "fedproto"))
    with pytest.raises(fl.BadInput):
        choose(settings, "protect", "person")
    assert not settings.waiting
