"""A request sets what was meant or nothing, never another value."""

import random
from contextlib import suppress

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec.auto import written_alike
from fedlab_widgets.core.spec.part import paths_in
from fedlab_widgets.experiments import labels
from fedlab_widgets.experiments.paths import differences, value_at
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.experiments.wishes.wish import Conflict

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:Check the result of the request")]

DEFAULT = fl.Experiment()
BOUNDED = {"aggregate.weights": "uniform", "aggregate.denominator": "expected"}


def ask(text, start=DEFAULT):
    return fl.wish(text, start, model="")


def all_but(*ids, of=10):
    return {"schedule.clients": [i for i in range(of) if i not in ids]}


@pytest.mark.parametrize(("text", "means"), {
    "only clients 1, 3 and 5": {"schedule.clients": (1, 3, 5)}, "clients 1, 3, 5": {"schedule.clients": (1, 3, 5)},
    "train on clients 0-4": {"schedule.clients": (0, 1, 2, 3, 4)}, "only client 3": {"schedule.clients": (3,)},
    "select clients 1 to 3, 20 rounds": {"schedule.clients": (1, 2, 3), "rounds": 20},
    "hospitals 7 and 2 only": {"schedule.clients": (2, 7)},
    "only clients 1-5, drop client 3": {"schedule.clients": (1, 2, 4, 5)},
    "drop client 4": all_but(4), "exclude clients 4 and 7, 10 rounds": all_but(4, 7) | {"rounds": 10},
    "all but client 0": all_but(0), "leave client 3 out": all_but(3), "client 3 does not participate": all_but(3),
    "drop client 15, 20 clients": all_but(15, of=20) | {"partition.clients": 20},
    "make client #3 malicious": {"attack": fl.SignFlip(malicious=(3,))},
    "clients 1 and 4 flip labels": {"attack": fl.LabelFlip(malicious=(1, 4))},
    "clients 20, 2 lie": {"partition.clients": 20, "attack": fl.SignFlip(malicious=0.1)},
    "add 5 clients": {"partition.clients": 15}, "evaluate on 5 clients": {"evaluate.clients": 5},
    "enforce demographic parity": {"fairness": ["parity_prices"]}, "show demographic parity": {},
    "20 clients, statistical parity": {"fairness": ["parity_prices"], "partition.clients": 20},
    "ensure equal opportunity": {"fairness": [fl.FairThresholds(gap="opportunity")]},
    "group thresholds for equality of opportunity": {"fairness": [fl.FairThresholds(gap="opportunity")]},
    "reweigh for demographic parity": {"fairness": ["reweigh"]},
    "local DP, epsilon 2, delta 1e-6": {"privatise": fl.LocalDP(epsilon=2, delta=1e-6)},
    "central DP with ε=2, δ=1e-6": {"privatise": fl.CentralDP(epsilon=2, delta=1e-6), **BOUNDED},
    "Adam, eps 3": {"local": "adam", "privatise": fl.CentralDP(epsilon=3), **BOUNDED},
    "inner product manipulation with epsilon 0.5": {"attack": fl.InnerProduct(epsilon=0.5)}}.items())
def test_what_is_meant(text, means):
    found = ask(text)
    assert found.experiment == DEFAULT.changed(**means) and found.unknown == found.skipped == ()


def test_clients_are_chosen_relative_to_the_current_choice():
    start = DEFAULT.changed(**all_but(3, 4))
    assert ask("drop client 0", start).experiment == DEFAULT.changed(**all_but(0, 3, 4))
    assert ask("add client 3", start).experiment == DEFAULT.changed(**all_but(4))
    assert ask("include clients 3 and 4", start).experiment == DEFAULT


def test_clients_that_the_data_name_can_be_dropped():
    task = fl.from_arrays([[0.0], [1.0]] * 30, [0, 1] * 30, client=[*"abc"] * 20)
    assert ask("drop client 1", fl.Experiment(task=task)).experiment.schedule.clients == (0, 2)


@pytest.mark.parametrize(("text", "start", "said"), [
    ("drop client 10", "fedavg", "valid IDs are 0 to 9"), ("client 12 is malicious", "fedavg", "0 to 9"),
    ("drop clients 0-9", "fedavg", "no client to train"), ("drop client 1", "fedbuff", "synchronous")])
def test_impossible_choices_of_clients(text, start, said):
    with pytest.raises(fl.BadInput, match=said):
        ask(text, fl.recipe(start))


@pytest.mark.parametrize(("text", "start"), [
    ("DP-SGD with ε=2, δ=1e-5", "fedavg"), ("epsilon 2 and delta 1e-5 using DP-SGD", "fedavg"),
    ("dp sgd, privacy budget 2", "fedavg"), ("ε = 2", "dp-sgd-local"), ("very private, eps 2", "dp-sgd-local"),
    ("DP-SGD (epsilon: 2) on 20 clients", "fedavg")])
def test_dp_sgd_is_one_mechanism(text, start):
    e = ask(text, fl.recipe(start)).experiment
    assert (e.privatise, e.local.name, e.local.epsilon, e.local.delta) == (None, "private_sgd", 2, 1e-5)


def test_epsilon_is_the_privacy_budget_even_beside_a_part_that_has_its_own():
    start = fl.recipe("fedkseed")
    e = ask("epsilon 2", start).experiment
    assert (e.privatise.epsilon, e.local) == (2, start.local)


@pytest.mark.parametrize(("text", "device"), {
    "train on the GPU": "cuda", "use cuda:1": "cuda:1", "on the CPU": "cpu", "no GPU": "cpu", "device cuda": "cuda",
    "GPU instead of CPU": "cuda", "not on the CPU": "cuda", "use 4 GPUs": None, "30 rounds": None}.items())
def test_the_device(text, device):
    found = ask(text)
    assert (found.device, found.experiment) == (device, DEFAULT)


def test_a_criterion_and_a_device_in_one_request():
    found = ask("enforce demographic parity; train on the GPU")
    assert (found.experiment.fairness, found.device, found.unknown) == ((fl.ParityPrices(),), "cuda", ())
    assert ask("demographic parity", fl.recipe("fairfed")).experiment.fairness[0].gap == "parity"
    assert ask("enforce equalized odds").experiment.fairness == (fl.FairThresholds(gap="odds"),)


@pytest.mark.parametrize(("text", "start", "keeps"), [
    ("20 clients, Dirichlet 0.1, Krum, epsilon 3", DEFAULT, "Krum"),
    ("epsilon 3", DEFAULT.changed(method="krum"), "Krum"),
    ("median", ask("epsilon 3").experiment, "Median"), ("private and robust", DEFAULT, "Median"),
    ("trimmed mean with central DP", DEFAULT, "Trimmed mean"), ("ε = 3, FLTrust, on the GPU", DEFAULT, "FLTrust")])
def test_a_conflict_is_offered_as_a_choice(text, start, keeps):
    with pytest.raises(Conflict) as error:
        ask(text, start)
    (label, local), (_, central), _ = error.value.choices
    assert label == f"Keep {keeps}, use DP-SGD" and label in str(error.value) and "{" not in str(error.value)
    assert local.experiment.privatise is None and written_alike(local.experiment.local, fl.PrivateSGD(epsilon=3))
    assert (central.experiment.aggregate.name, central.experiment.privatise.epsilon) == ("mean", 3)
    assert local.device == ("cuda" if "GPU" in text else None)
    if "Dirichlet" in text:
        assert local.experiment.partition == central.experiment.partition == fl.Dirichlet(clients=20, alpha=0.1)


@pytest.mark.parametrize("text", [
    "drop 2 clients", "remove 2 attackers", "banish 2 clients", "3 sleepy clients", "the top 3 clients", "client 4",
    "more than 20 clients", "not 20 clients", "the first 3 clients lie", "client 3 is slow", "lr 0.01 for client 3",
    "lr 0.01 for the discriminator", "warm up for 5 rounds", "attack after 10 rounds", "aggregate every 5 rounds",
    "epsilon 1, 3 and 8", "epsilon 3 per round", "lr between 0.01 and 0.5", "increase lr by 0.1", "krum or median",
    "fedprox vs scaffold", "compare fedprox and scaffold", "abolish krum, privacy and compression", "fedpac",
    "100 samples per client", "10 epochs on the server", "FedFoo, mu 0.1", "weird DP-SGD, delta 1e-6",
    "2 GPUs for 20 clients"])
def test_what_cannot_be_expressed_sets_nothing_and_says_so(text):
    found = ask(text)
    assert (found.experiment, found.device) == (DEFAULT, None) and found.unknown


def test_an_ambiguous_alpha_is_not_guessed():
    found = ask("alpha 0.3", fl.recipe("feddyn"))
    assert not found.changes and "Dirichlet α" in found.notes[0]


def test_a_skipped_clause_is_offered_and_the_others_are_applied():
    found = ask("7 rounds, 20 sleepy clients")
    assert (found.experiment, found.skipped) == (DEFAULT.changed(rounds=7), ("20 sleepy clients",))
    (label, anyway), = found.choices
    assert label == "Set anyway: Clients 20" and anyway.experiment.partition.clients == 20
    assert ask("remove 2 clients").choices == ()


@pytest.mark.release
def test_the_label_of_any_numeric_setting_sets_that_setting_or_nothing():
    seen, understood = set(), 0
    for start in (recipe.experiment for recipe in BOOK.values()):
        for owner, part, name, value in ((*place, *field) for place in paths_in(start) for field in place[1]):
            if type(value) not in (int, float) or (type(part), name) in seen:
                continue
            seen.add((type(part), name))
            new = value + 1 if isinstance(value, int) else round(value / 2 or 0.25, 9)
            text = f"{labels.field_label(type(part), name).partition(' (')[0]} = {new}"
            with suppress(fl.BadInput):   # the new value may be out of range
                found = ask(text, start)
                assert not found.changes or value_at(found.experiment, f"{owner}.{name}") == new, (start.name, text)
                understood += bool(found.changes)
    assert understood > 0.8 * len(seen)


def test_the_label_of_a_part_that_is_not_there_sets_nothing():
    assert not ask("Sybil clients = 21").changes and not ask("poisoning rate 0.25").changes
    assert ask("backdoor with a poisoning rate of 0.25").experiment.attack == fl.Backdoor(share=0.25)


CLAUSES = [
    lambda r: (f"{(n := r.randint(11, 60))} {r.choice(['clients', 'hospitals'])}", {"partition.clients": n}),
    lambda r: (r.choice(["{} rounds", "train for {} rounds"]).format(n := r.randint(2, 99)), {"rounds": n}),
    lambda r: (f"learning rate {(x := r.choice([0.02, 0.3]))}", {"local.lr": x}),
    lambda r: (f"server learning rate {(x := r.choice([0.5, 0.7]))}", {"server.lr": x}),
    lambda r: (f"batch size {(n := r.choice([8, 64]))}", {"local.batch": n}),
    lambda r: (f"{(n := r.randint(2, 9))} local epochs", {"local.epochs": n}),
    lambda r: (f"Dirichlet alpha {(x := r.choice([0.1, 0.3]))}", {"partition": "dirichlet", "partition.alpha": x}),
    lambda r: ("only clients {}, {} and {}".format(*(ids := sorted(r.sample(range(10), 3)))),
               {"schedule.clients": ids}),
    lambda r: (f"{(n := r.choice([10, 30]))}% malicious clients", {"attack": fl.SignFlip(malicious=n / 100)}),
    lambda r: (f"evaluate every {(n := r.randint(2, 9))} rounds", {"evaluate.every": n}),
    lambda r: (f"use the {(name := r.choice(['geometric median', 'trimmed mean']))}", {"aggregate": name}),
    lambda r: ("enforce demographic parity", {"fairness": ["parity_prices"]}),
    lambda r: (f"local DP with epsilon {(n := r.randint(1, 8))}", {"privatise": fl.LocalDP(epsilon=n)}),
    lambda r: (f"{(n := r.choice([10, 30]))}% client dropout", {"schedule.dropout": n / 100}),
]


def garbled(r, clause):
    """The clause with a word that cannot be known, inserted or in place of another, or with a second number."""
    words = clause.replace(",", " ,").split()
    at = r.choice([i for i, word in enumerate(words) if word not in (",", "and")])
    strange = r.choice(["zorbify", "quux", "xylarch"])
    words[at:at + 1] = r.choice([[strange], [strange, words[at]], [words[at], strange]])
    if r.random() < 0.2 and clause[-1].isdigit():
        return f"{clause} or {r.randint(2, 9)}"
    return " ".join(words).replace(" ,", ",")


def test_a_garbled_clause_sets_nothing_and_the_others_what_they_mean():
    r = random.Random(0)
    for _ in range(15):
        chosen = [make(r) for make in r.sample(CLAUSES, r.randint(1, 4))]
        damaged = [r.random() < 0.5 for _ in chosen]
        text = r.choice([", ", "; "]).join(
            garbled(r, clause) if bad else clause for (clause, _), bad in zip(chosen, damaged, strict=True))
        intact = DEFAULT.changed(**{path: value for (_, means), bad in zip(chosen, damaged, strict=True) if not bad
                                    for path, value in means.items()})
        found = ask(text)
        if found.experiment.aggregate.name == intact.aggregate.name == "trimmed_mean":   # its f follows the others
            intact = intact.changed(aggregate=found.experiment.aggregate)
        assert bool(found.unknown) == any(damaged), text
        if not any(damaged):
            assert found.experiment == intact, text
        for change in found.changes:   # an intact clause may be withheld too, where a garbled verb could govern it
            assert dict(differences(value_at(intact, change.path), change.after)).keys() <= {"clients"}, text
            assert change.path == "partition" or value_at(intact, change.path) == change.after, text
