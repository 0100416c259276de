"""Wishes in words: the written sets, every name of the catalogue, and what is said of each change."""

import tomllib
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, RoundEnded
from fedlab_widgets.core.spec.part import _CATALOGUE, parts_in
from fedlab_widgets.experiments.methods.recipes import recipe_changes
from fedlab_widgets.experiments.paths import differences
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.experiments.wishes.numbers import number

pytestmark = pytest.mark.filterwarnings("ignore:Check the result of the request")


def wishes(file):
    """The cases of a file, by their IDs."""
    cases = tomllib.loads(Path(__file__).with_name(f"{file}.toml").read_text(encoding="utf-8"))["wishes"]
    return {f"{file}-{i}": case for i, case in enumerate(cases, 1)}


WISHES = wishes("development") | wishes("unseen")
# The held-out set follows the same conventions in other words. Only these reach rules that no other test does.
IN_CI = [*wishes("development"), "unseen-2", "unseen-8", "unseen-11", "unseen-26", "unseen-57"]


@pytest.fixture(autouse=True, scope="module")
def no_language_model():
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("FEDLAB_LLM", raising=False)
        yield


@pytest.mark.slow
@pytest.mark.parametrize("name", [
    *IN_CI, *(pytest.param(name, marks=pytest.mark.release) for name in WISHES if name not in IN_CI)])
def test_a_wish_is_read_exactly_and_every_change_is_said(name):
    case = WISHES[name]
    start = fl.recipe(case.get("start", "fedavg"))
    found = fl.wish(case["says"], start)
    assert dict(start.changed(**{c.path: c.after for c in found.changes})) == dict(found.experiment)
    meant = start.changed(**recipe_changes(start, case["recipe"])) if "recipe" in case else start
    meant = meant.changed(**case["means"]).changed(name=found.experiment.name)
    assert dict(differences(meant, found.experiment, "")) == {}, case["says"]
    assert all(word.lower() in " ".join(found.unknown).lower() for word in case.get("unknown", ())), case["says"]


@pytest.mark.slow
@pytest.mark.parametrize("text, changes", [
    ("fedprox with adam", {"method": fl.FedProx(), "local": fl.Adam()}),
    ("FedProx with DP-SGD", {"method": fl.FedProx(), "local": fl.PrivateSGD()}),
    ("fedntd with adam, learning rate 0.01", {"method": fl.FedNTD(), "local": fl.Adam(lr=0.01)}),
    ("fedprox and fedadam", {"method": fl.FedProx(server=fl.Adaptive())})])
def test_a_method_and_an_optimiser_are_both_applied(text, changes):
    start = fl.Experiment(method=fl.SCAFFOLD())
    assert fl.wish(text, start).experiment.changed(name="x") == fl.Experiment(name="x", **changes)


def test_a_method_does_not_take_the_privacy_away():
    private = fl.Experiment(local=fl.PrivateSGD())
    assert fl.wish("fedadam", private).experiment.local == private.local
    with pytest.raises(fl.BadInput, match="DP-SGD"):
        fl.wish("fedkseed", private)
    with pytest.raises(fl.BadInput, match="DP-SGD"):
        fl.wish("fedrep", private)


@pytest.mark.slow
@pytest.mark.parametrize(("text", "means"), {
    "clients 0, 2 and 7 are dishonest": {"attack": fl.SignFlip(malicious=(0, 2, 7))},
    "sign flipping attack with scale 10 by three clients": {"attack": fl.SignFlip(malicious=0.3, scale=10)},
    "label flipping on 30% of clients with median": {"attack": fl.LabelFlip(malicious=0.3), "aggregate": "median"},
    "clients 20 rounds 5 seed 3": {"partition.clients": 20, "rounds": 5, "seed": 3},
    "half the step size, half the number of clients": {"local.lr": 0.05, "partition.clients": 5},
    "12 different hospitals, 50 rounds instead of 30": {"partition.clients": 12, "rounds": 50},
    "one of them is a cheater": {"attack": fl.SignFlip(malicious=0.1)},
    "don't let the server see what each hospital sends": {"encode": "secure_aggregation"},
    "only clients 1, 2 and 3 take part": {"schedule.clients": (1, 2, 3)},
    "use a different seed: 3": {"seed": 3},
    "no two clients are alike": {"partition": "dirichlet"},
    "bucketing then krum": {"aggregate": fl.Bucketing(then=fl.Krum())},
    "small hospitals, I don't care about privacy": {}}.items())
def test_words_that_are_easily_misread(text, means):
    assert fl.wish(text).experiment == fl.Experiment().changed(**means)


@pytest.mark.slow
def test_each_change_has_the_words_that_asked_for_it():
    found = fl.wish("Fourty hospitals, epsilon 3, 2 lie, add coffee")
    assert {c.path: c.why for c in found.changes} == {
        "partition.clients": "“Fourty hospitals”", "attack": "“2 lie”", "privatise": "“epsilon 3”",
        "aggregate.weights": "the other settings need it", "aggregate.denominator": "the other settings need it"}
    assert found.experiment.attack.malicious == 2 / 40
    assert (found.unknown, found.notes) == (("coffee",), ("Read “Fourty” as “forty”.",))


@pytest.mark.slow
def test_of_two_values_for_one_setting_neither_is_set():
    found = fl.wish("krum, 7 rounds, median")
    assert (found.experiment, found.skipped) == (fl.Experiment(rounds=7), ("krum", "median"))
    assert found.choices[0].wish.experiment.aggregate == fl.Median()


@pytest.mark.slow
@pytest.mark.parametrize(("words", "value"), [
    ("two thousand five hundred", 2500), ("1,000", 1000), ("2k", 2000), ("zero point zero five", 0.05),
    ("three quarters", 0.75), ("7 per cent", 0.07), ("half a dozen", 6), ("five ten", 5), ("1e-3", 0.001)])
def test_numbers(words, value):
    assert number(words.split())[1] == value


@pytest.mark.release
def test_every_recipe_by_its_name():
    assert [name for name in BOOK if fl.wish(f"the {name} recipe").experiment != fl.recipe(name)] == []


@pytest.mark.release
def test_every_part_of_a_recipe_by_its_slot_and_name():
    used = {type(part) for book in BOOK.values() for part in parts_in(book.experiment) if part.slot != "evaluate"}
    assert [cls for cls in used
            if cls not in map(type, parts_in(fl.wish(f"{cls.slot} {cls.name}").experiment))] == []


@pytest.mark.slow
def test_a_part_from_a_cell_and_its_field(monkeypatch):
    monkeypatch.setitem(_CATALOGUE, "aggregate", dict(_CATALOGUE["aggregate"]))
    monkeypatch.setattr("fedlab_widgets.core.spec.part.WATCHERS", ())

    @fl.part
    class WinsorRule(fl.Median):
        tail_mass: float = Field(0.1, ge=0, le=1)

    assert fl.wish("the winsor rule with a tail mass of 30 %").experiment.aggregate == WinsorRule(tail_mass=0.3)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:with these changes, the recipe")
def test_a_recipe_leaves_the_users_own_settings():
    start = fl.recipe("fedprox").changed(task="points", seed=4, **{"local.lr": 0.02})
    e = fl.wish("scaffold", start).experiment
    assert (e.task.name, e.seed, e.local.lr, e.local.correct) == ("points", 4, 0.02, (fl.ControlVariate(),))
    assert fl.wish("ditto", start).experiment.task == start.task


def test_privacy_is_never_given_up_to_make_a_wish_fit():
    with pytest.raises(fl.BadInput, match="cannot calibrate"):
        fl.wish("krum", fl.recipe("dp-fedavg"))


@pytest.mark.slow
@pytest.mark.parametrize(("text", "said"), [
    (" ", "1 to 500 characters"), ("x" * 501, "1 to 500"), (None, "the request None"), ("0 rounds", "rounds = 0"),
    ("epsilon -1", "privatise.epsilon = -1"), ("twelve lie", "more than the 10 clients"), ("99 bits", "1 to 16"),
    ("private and robust", "cannot calibrate")], ids=range(8))
def test_bad_wishes(text, said):
    with pytest.raises(fl.BadInput, match=said):
        fl.wish(text)


@pytest.mark.slow
@settings(max_examples=12, deadline=None, derandomize=True)
@given(st.lists(st.sampled_from(sorted({word for case in WISHES.values() for word in case["says"].split()}))
                | st.text(max_size=3), min_size=1, max_size=8), st.sampled_from(sorted(BOOK)))
def test_any_words_end_in_settings_or_a_sentence(words, start):
    try:
        found = fl.wish(" ".join(words), fl.recipe(start))
    except fl.BadInput:
        return
    assert fl.recipe(start).changed(**{c.path: c.after for c in found.changes}) == found.experiment


@pytest.mark.release
@pytest.mark.parametrize(("split", "most"), [("by group", 0.02), ("iid", 0.02), ("very different data", 0.04)])
def test_few_bytes_on_digits(split, most):
    """Two points at most, which very different clients do not keep to."""
    def cost(e):
        events = [*fl.stream(e)]
        return (sum(r.bytes_up + r.bytes_down for r in events if isinstance(r, RoundEnded)),
                [r.metrics["accuracy"] for r in events if isinstance(r, Evaluated) and "accuracy" in r.metrics][-1])

    lost = []
    for seed in (1, 2, 3):
        plain = fl.wish(f"digits, {split}, seed {seed}").experiment
        (many, before), (few, after) = cost(plain), cost(fl.wish("few bytes", plain).experiment)
        print(f"\n{split}, seed {seed}: {many:,} -> {few:,} bytes ({1 - few / many:.1%}), {before:.1%} -> {after:.1%}")
        assert few <= 0.4 * many
        lost.append(before - after)
    assert max(lost) <= most
