"""Requests that name an attacker, a gap, a baseline, DP-SGD, or a defence against several attackers."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.form.search import Search
from fedlab_widgets.widgets.state.run_options import RunOptions
from fedlab_widgets.widgets.state.settings.settings import Settings

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:Check the result of the request")]

DEFAULT = fl.Experiment()


def ask(text, start=DEFAULT):
    return fl.wish(text, start, model="")


@pytest.mark.parametrize(("text", "means"), {
    "make client 2 a free rider": {"attack": fl.FreeRider(malicious=(2,))},
    "client 3 is an attacker": {"attack": fl.SignFlip(malicious=(3,))},
    "turn client 1 into a label flipper": {"attack": fl.LabelFlip(malicious=(1,))},
    "let clients 1 and 2 be free riders": {"attack": fl.FreeRider(malicious=(1, 2))},
    "client 0 should be a malicious client": {"attack": fl.SignFlip(malicious=(0,))},
    "reduce the gap between men and women": {"fairness": ["reweigh"]},
    "close the gender gap": {"fairness": ["reweigh"]},
    "make the gap between women and men smaller": {"fairness": ["reweigh"]},
    "reduce the difference between the groups": {"fairness": ["reweigh"]},
    "narrow the racial gap": {"fairness": ["reweigh"], "task.sensitive": "race"},
    "minimise the demographic parity gap": {"fairness": ["parity_prices"]},
    "reduce the accuracy gap between clients": {"fairness": ["qffl"]},
    "DP-SGD with epsilon 2": {"local": fl.PrivateSGD(epsilon=2)},
    "sample-level DP, epsilon 2": {"local": fl.PrivateSGD(epsilon=2)},
    "DP-SGD on 20 clients": {"local": fl.PrivateSGD(), "partition.clients": 20},
    "use trimmed mean against 3 attackers": {"aggregate": fl.TrimmedMean(), "attack": fl.SignFlip(malicious=0.3)},
    "Krum, clients 1, 2 and 3 lie": {"aggregate": fl.Krum(), "attack": fl.SignFlip(malicious=(1, 2, 3))},
    "Krum with f=1, 3 attackers": {"aggregate": fl.Krum(f=1), "attack": fl.SignFlip(malicious=0.3)},
    "Krum on 5 clients": {"aggregate": fl.Krum(), "partition.clients": 5},
    "Bulyan against 3 attackers": {"aggregate": fl.Bulyan(f=1),
                                   "attack": fl.SignFlip(malicious=0.3)},   # 10 allow no more
    "Bulyan against 4 attackers, 20 clients": {"aggregate": fl.Bulyan(), "attack": fl.SignFlip(malicious=0.2),
                                               "partition.clients": 20},
}.items())
def test_it_is_understood(text, means):
    found = ask(text)
    assert (found.experiment, found.unknown, found.baseline) == (DEFAULT.changed(**means), (), None)


@pytest.mark.parametrize("text", [
    "client 2 is not a liar", "don't reduce the gap", "increase the gap between men and women",
    "reduce the gap between train and test", "reduce the accuracy gap between men and women", "compare with scaffold",
    "don't compare with centralised training"])
def test_what_means_something_else_sets_nothing(text):
    found = ask(text)
    assert (found.experiment, found.baseline) == (DEFAULT, None) and found.unknown


@pytest.mark.parametrize(("text", "baseline", "rest"), [
    ("compare with centralized training", "centralised", "fedavg"),
    ("compare it to pooled data", "centralised", "fedavg"),
    ("use centralised training as the baseline", "centralised", "fedavg"), ("fedprox vs fedavg", "fedavg", "fedprox"),
    ("compare fedprox and fedavg", "fedavg", "fedprox"), ("how does it compare to IID data?", "iid", "fedavg"),
    ("epsilon 3, compared with no privacy", "no privacy", "epsilon 3"), ("compare with the previous run", "", "fedavg"),
    ("two attackers; compare against honest clients", "no attack", "two attackers")])
def test_a_baseline_is_no_setting(text, baseline, rest):
    found = ask(text)
    assert (found.baseline, found.experiment, found.unknown) == (baseline, ask(rest).experiment, ())


def test_men_and_women_choose_the_sensitive_attribute():
    assert ask("reduce the gap between men and women", ask("by race").experiment).experiment.task.sensitive == "sex"


def test_dp_sgd_keeps_the_data_and_the_optimiser_settings_and_its_recipe_does_not():
    start = DEFAULT.changed(local=fl.SGD(lr=0.3, epochs=2, batch=16), partition=fl.Dirichlet(clients=7))
    assert ask("DP-SGD", start).experiment == start.changed(local=fl.PrivateSGD(lr=0.3, epochs=2, batch=16))
    assert ask("the DP-SGD recipe").experiment == fl.recipe("dp-sgd-local")


@pytest.mark.parametrize(("requests", "f"), [
    (["trimmed mean", "3 attackers"], 3), (["trimmed mean, 3 attackers", "4 attackers"], 4),
    (["trimmed mean, 4 attackers", "no attack"], 2), (["trimmed mean with f=1", "3 attackers"], 1),
    (["trimmed mean with f=2, 3 attackers", "5 rounds"], 2), (["multi-krum against 3 attackers"], 3),
    (["krum, 100 clients, 30% attackers, 20 per round"], 6), (["krum, only clients 0-4"], 1)])
def test_f_follows_in_the_lab_unless_it_was_chosen(requests, f):
    settings = Settings(DEFAULT)
    for text in requests:
        Search(settings, print, RunOptions()).ask(text)
    assert settings.experiment.aggregate.f == f
