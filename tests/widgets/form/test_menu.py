"""Menus in groups, with what cannot be chosen now and why, without a browser."""

import re

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import catalogue
from fedlab_widgets.experiments.recipes import BOOK, GROUPS
from fedlab_widgets.experiments.recipes.book import enter
from fedlab_widgets.widgets.form.form_state import FormState
from fedlab_widgets.widgets.form.menu_choices import choice_marks, refusals
from fedlab_widgets.widgets.kit import field_texts
from fedlab_widgets.widgets.kit.menu import Mark, Menu
from fedlab_widgets.widgets.state.settings.menu_entries import choices
from fedlab_widgets.widgets.state.settings.menu_groups import grouped, when
from fedlab_widgets.widgets.state.settings.settings import Settings
from fedlab_widgets.widgets.state.settings.trial import TRAINING

from .driving import form_of
from .recipes import VARIED

pytestmark = pytest.mark.slow

TAGGED = ("aggregate", "attack", "encode", "partition", "correct", "privatise")
SLOTS = ("partition", *TRAINING, "attack")
# They come with clients' own models: a button sets both.
WITH_MODELS = {"collaborators", "functional_similarity", "gossip", "sybil_wall"}


def host_of(experiment):
    return FormState(Settings(experiment))


def visit(form, path, by="focus"):
    """What the page sends when the focus or the pointer comes to a menu."""
    form.field(path).control._handle_custom_msg(by, [])


def marks_of(form, path):
    visit(form, path)
    control = form.field(path).control
    return {value: mark for (_, value), mark in zip(control.options, control.marks, strict=False) if mark}


def test_a_menu_is_a_dropdown_to_its_owner():
    menu, seen = Menu(), []
    menu.offer([("a", 1), ("b", 2), ("c", 3)], 2, {1: "One", 2: "One"})
    assert (menu.value, menu.index, menu.label) == (2, 1, "b") and menu.groups == ["One", "One", ""]
    menu.observe(lambda change: seen.append(change["new"]), "value")
    menu.set_state({"index": 2})   # what the page sends
    assert seen == [3]
    menu.offer([("a", 1), ("c", 3)], 1)
    assert menu.groups == ["", ""] and menu.value == 1


def test_what_is_chosen_is_never_off():
    menu = Menu()
    menu.offer([("a", 1), ("b", 2)], 2)
    menu.mark({1: Mark("not now", True, "because"), 2: Mark("not now", True, "because")})
    assert menu.marks == [{"note": "not now", "off": True, "why": "because"}, {}]


@pytest.mark.parametrize("slot", TAGGED)
def test_every_part_of_a_long_menu_has_a_group_and_every_group_a_line(slot):
    for name, cls in catalogue(slot).items():
        assert cls.tag in cls.menu_groups, name
        assert when(cls).startswith("Use it ")


def test_every_recipe_stands_in_a_group():
    assert {entry.tag for entry in BOOK.values()} == set(GROUPS)


def test_a_recipe_of_ones_own_has_no_group_and_one_entered_again_keeps_its():
    fedavg = BOOK["fedavg"]
    try:
        mine, again = (enter(name, "from a cell", "ours", rounds=3) for name in ("mine", "fedavg"))
        assert (mine.tag, again.tag) == ("", "basics")
        assert fl.recipe("fedavg").rounds == 3 and [*BOOK][0] == "fedavg" and [*BOOK][-1] == "mine"
        menu = form_of().field("method").control
        assert dict(zip((name for _, name in menu.options), menu.groups, strict=True))["mine"] == "Your own"
    finally:
        BOOK.pop("mine", None)
        BOOK["fedavg"] = fedavg


def test_no_line_speaks_of_what_is_not_there():
    for slot, parts in catalogue().items():
        lines = next(iter(parts.values())).menu_groups
        assert set(lines) <= {cls.tag for cls in parts.values()}, slot


def test_parts_of_a_group_stand_together_and_in_its_order():
    pairs, groups = choices(fl.Aggregate)
    assert [*dict.fromkeys(groups[name] for _, name in pairs)] == [
        "Averaging", "Byzantine-robust", "Trust-based", "Voting", "Model merging", "Server-side training",
        "Pre-aggregation", "Personalised", "Federated analytics", "Decentralised"]
    assert [name for _, name in pairs if groups[name] == "Trust-based"] == ["fltrust", "fools_gold", "reputation"]
    assert grouped([], ["b", "a"], lambda name: "") == (["b", "a"], {})   # few parts: as they were, no groups


def test_a_part_of_ones_own_stands_among_others_or_where_its_tag_says():
    for name, tag in (("Mine", ""), ("Firm", "robust to liars"), ("New", "a group of my own")):
        fl.part(type(name, (fl.Aggregate,), {"__doc__": "A part from a cell.", "tag": tag}))
    pairs, groups = choices(fl.Aggregate)
    assert (groups["mine"], groups["firm"], groups["new"]) == ("Your own", "Byzantine-robust", "A group of my own")
    assert [name for _, name in pairs][-2:] == ["new", "mine"]


def test_a_visit_finds_what_is_off_and_why_and_a_change_discards_it():
    form = form_of(fl.recipe("dp-fedavg"))
    leaf = form.field("aggregate")
    assert leaf.control.marks is None and "<details" not in leaf.says.value   # nobody knows yet, and nobody asked
    visit(form, "aggregate", by="pointer")
    assert any(mark.get("off") for mark in leaf.control.marks) and "<details" not in leaf.says.value
    marks = marks_of(form, "aggregate")
    assert marks["krum"]["off"] and marks["krum"]["note"] == "not with Central DP"
    assert marks["krum"]["why"] == (form.settings.tried({"aggregate": "krum"})[1]
                                    + " To choose it, change Privacy first.")
    assert "mean" not in marks   # in use
    says = leaf.says.value
    off = {name for name, mark in marks.items() if mark["off"]}
    assert {*marks} - off == WITH_MODELS | {"sum_by_item"} and len(marks) == len(choices(fl.Aggregate)[0]) - 1
    assert f"<summary>{len(off)} cannot be chosen now; 5 also change another setting: why?" in says
    assert "Bucketing" in says and says.count("Central DP cannot calibrate") == 2   # off, by button
    form.field("privatise").control.set_state({"index": 0})   # none: all that was off is free
    assert form.settings.experiment.privatise is None
    assert leaf.control.marks is None and "<details" not in leaf.says.value
    assert set(marks_of(form, "aggregate")) == WITH_MODELS


def test_what_a_recipe_knows_how_to_make_fit_can_be_chosen():
    form = form_of()
    marks = marks_of(form, "privatise")
    assert set(marks) == {"distributed_dp", "limited_domain"}   # central DP brings its mean
    assert not any(mark["off"] for mark in marks.values())
    assert marks["distributed_dp"]["note"] == "also changes Compression"
    control = form.field("privatise").control
    control.set_state({"index": [value for _, value in control.options].index("distributed_dp")})
    assert form.settings.experiment.privatise.name == "distributed_dp" and form.settings.problem == ""


def test_what_fits_with_a_change_that_waits_is_free():
    def mark(form, name):
        return choice_marks(form.host, "aggregate", {name: name})[name]

    form = form_of(fl.Experiment(fairness="fair_weights"))
    assert mark(form, "krum").note == "not with FairFed"
    form.host.submit("fairness", ["reweigh", "reweigh"])   # waits: the same part twice
    assert form.settings.problem and mark(form, "krum").off
    form = form_of(fl.recipe("dp-fedavg"))
    assert mark(form, "median").off
    form.host.waiting["privatise"] = {"privatise": None}, "as if something still spoke against it"
    assert form.host.refused("aggregate", "median") == ""


def test_a_list_says_what_is_in_it_already_and_what_the_choice_would_do():
    form = form_of(fl.Experiment(local=fl.SGD(correct=(fl.Proximal(mu=0.1),))))
    leaf = form.field("local.correct")
    assert marks_of(form, "local.correct")["proximal"] == {
        "note": "already in the list", "off": True,
        "why": "local.correct contains the same correction twice; list each once."}
    leaf.control.set_state({"index": [value for _, value in leaf.control.options].index("contrastive")})
    assert leaf.says.value.startswith("Pull representations") and "Use it when the same clients" in leaf.says.value
    assert form.settings.experiment.local.correct == (fl.Proximal(mu=0.1),)


@pytest.mark.parametrize("name", ["scaffold"])
def test_whatever_is_off_is_one_choice_elsewhere_away(name):
    """Else disabling would shut a door: two choices of which each is off because of the other."""
    host, usual = host_of(fl.recipe(name)), fl.Experiment()

    def with_default(slot):
        """By its menu, which offers what else must change where two parts need each other."""
        changes = {slot: getattr(usual, slot)}
        if new := host.settings.tried(changes)[0]:
            return new
        found = host.beside(changes)
        return found and host.settings.tried(found[1])[0]

    elsewhere = {slot: host_of(new) for slot in (*SLOTS, "probe", "net", "method") if (new := with_default(slot))}
    for slot in SLOTS:
        held = getattr(host.experiment, slot)
        values = {key: [*held, key] if isinstance(held, tuple) else key for key in catalogue(slot)
                  if (slot, key) not in field_texts.NOT_BY_HAND}
        for key, mark in choice_marks(host, slot, values).items():
            if not mark.off or mark.note == "already in the list":
                continue
            ways, value = [new for other, new in elsewhere.items() if other != slot], values[key]
            assert (any(not new.refused(slot, value) for new in ways)   # quicker to ask than for a button
                    or any(new.beside({slot: value}) for new in ways)), (slot, key, mark.why)
            assert re.match("not with |unavailable", mark.note)


@pytest.mark.release
@pytest.mark.parametrize("name", VARIED)
def test_other_recipes_shut_no_choice_off_for_good(name):
    test_whatever_is_off_is_one_choice_elsewhere_away(name)


def test_reasons_are_safe_html_and_say_both_kinds():
    said = refusals("aggregate", {"krum": Mark("not now", True, "aggregate = Krum <b> fails"),
                                  "bulyan": Mark("not now", True, "aggregate = Bulyan <b> fails"),
                                  "mean": Mark("also changes privacy", False, "needs more")}, fl.Experiment())
    assert "2 cannot be chosen now; 1 also changes another setting: why?" in said
    assert "<b>Krum and Bulyan</b>: this choice &lt;b&gt; fails</li>" in said
    assert "It can be chosen" in said and refusals("aggregate", {}, fl.Experiment()) == ""
