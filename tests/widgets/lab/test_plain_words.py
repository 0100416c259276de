"""The first screen explains its entries, speaks in their words, can be reset, and is filtered for a lesson."""

import re

import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.labels import table
from fedlab_widgets.widgets.state.settings.menu_words import in_menu_words

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=10), rounds=2)
CODE = re.compile(r"\b(privatise|encode|[a-z]+_[a-z_]+|(aggregate|local|fairness|partition|task|attack)(\.\w| = ))")


def test_every_featured_entry_has_its_plain_line(screen):
    setup = screen().lab.setup
    plain = {*table("methods")["lines"].values()}.union(*(slot.values() for slot in table("parts")["lines"].values()))
    shown = [setup.lines[key][value] for key, values in setup.featured.items() for value in values
             if value in setup.lines[key] and setup.lines[key][value] in plain]
    assert sorted(shown) == sorted(plain) and max(map(len, plain)) <= 80
    for key, values in setup.featured.items():
        assert {*values} - {*setup.lines[key]} <= {"", "your file"} or any(":" in value for value in values)


def test_the_fairness_menu_opens_with_what_works_best(screen):
    setup = screen().lab.setup
    assert setup.featured["fairness"] == ["", "fair_thresholds", "parity_prices", "fair_batch", "steer", "reweigh"]
    listed = {value for value, *_ in setup.menus["fairness"]}
    assert {"parity_penalty", "afl"} <= listed and not {"fair_weights", "worst_group"} & listed


@pytest.mark.parametrize(("message", "expected"), [
    ("fairness = AFL needs it, but encode = SecureAggregation hides it; set encode to 'Uncompressed', or fairness to "
     "'term'",
     "AFL needs it, but Secure aggregation hides it; set Compression to Uncompressed, or Fairness to TERM"),
    ("encode has nothing to act on; leave encode at its default",
     "Compression has nothing to act on; leave Compression at its default"),
    ("local.lr = -1 is not allowed", "Learning rate = -1 is not allowed"),
    ("the column 'sign_flip' of task.csv and /data/top_k/local.lr", None), ("use net=fl.Joined() or from_file", None),
    ("the model's and the client's “local.lr”", None), ("the aggregate of local updates", None)])
def test_settings_get_their_labels_and_users_text_stays(message, expected):
    assert in_menu_words(message, DIGITS) == (expected or message)


@pytest.mark.slow
@pytest.mark.parametrize(("key", "value", "menus"), [
    ("privatise", "central_dp", ["aggregate"]),
    pytest.param("privatise", "central_dp", ["method", "aggregate", "fairness"], marks=pytest.mark.release),
    pytest.param("privatise", "secure_aggregation", ["method", "aggregate", "fairness"], marks=pytest.mark.release),
    pytest.param("aggregate", "krum", ["method", "fairness", "privatise"], marks=pytest.mark.release)])
def test_no_conflict_is_worded_as_code(screen, key, value, menus):
    s, conflicts = screen(DIGITS), 0
    for other in menus:
        for entry in s.lab.setup.featured[other]:
            s.lab.form.settings.load(DIGITS)
            s.set(**{key: value, other: entry})
            conflicts += s.notice["kind"] == "conflict"
            assert not CODE.search(f"{s.notice['text']} {s.notice.get('reason', '')}"), s.notice
    assert conflicts > 3


@pytest.mark.slow
def test_reset_restores_the_initial_settings_and_can_be_undone(screen):
    s = screen(DIGITS, fixed={"rounds": 1})
    assert not s.lab.setup.state["edited"]
    edited = s.set(aggregate="krum", privatise="central_dp")
    assert s.notice["kind"] == "conflict" and s.lab.setup.state["edited"]
    s.send(op="restore")
    assert s.lab.experiment == DIGITS.changed(rounds=1)
    assert not (s.lab.form.settings.problem or s.lab.setup.state["edited"])
    assert s.press("Undo") == edited


@pytest.mark.slow
def test_a_lesson_has_the_controls_of_its_settings_and_no_others(screen):
    s = screen(DIGITS, show=("aggregate", "local.lr", "partition"), fixed={"partition.clients": 10})
    assert s.lab.setup.cells == [["aggregate", "local.lr", "partition"]] and not s.chips
    s.set(aggregate="krum", partition="dirichlet", rounds=9, privatise="central_dp")
    assert s.lab.setup.cells == [["aggregate", "aggregate.f", "aggregate.select", "local.lr", "partition", "parameter"]]
    e = s.set(**{"aggregate.f": 3, "local.lr": 0.5})
    assert e == DIGITS.changed(aggregate=fl.Krum(f=3), partition=fl.Dirichlet(), **{"local.lr": 0.5})
    assert s.set(**{"local.lr": "fast"}) == e and s.notice["kind"] == "error"
    s.lab.setup.expanded = True
    assert s.lab.opened and len(s.lab.form.sections) == 3
    with pytest.raises(fl.BadInput, match="agregate"):
        screen(DIGITS, show=("agregate",))


@pytest.mark.slow
def test_a_lesson_has_menus_for_parts_and_options_within_parts(screen):
    s = screen(DIGITS.changed(method="gossip"), show=("aggregate.topology", "precision"))
    for key in ("aggregate.topology", "precision"):
        other = next(value for value, *_ in s.lab.setup.menus[key] if value != s.shows(key))
        s.set(**{key: other})
        assert s.shows(key) == other


@pytest.mark.slow
def test_vertical_learning_gets_batches_that_suit_the_data_and_gives_them_back(screen):
    s = screen()
    assert [s.set(**choice).local.batch for choice in (
        {"method": "vertical"}, {"task": "digits"}, {"task": "adult"}, {"method": "fedavg"})] == [1024, 64, 1024, 32]
    assert s.press("Undo").local.batch == 1024 and s.set(task="digits").local.batch == 64
    s.lab.form.settings.submit({"local.batch": 16})
    assert s.set(task="adult").local.batch == 16
