"""A request is read correctly, offered as a choice or reported as skipped, and keeps the user's data and privacy."""

import warnings
from functools import cache
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.cli import _status
from fedlab_widgets.experiments.paths import differences, value_at
from fedlab_widgets.experiments.wishes import language_model
from fedlab_widgets.widgets.form.search import Search
from fedlab_widgets.widgets.state.run_options import RunOptions
from fedlab_widgets.widgets.state.settings.settings import Settings

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:Check the result of the request")]


def train(model, loader, client):
    """A training function of the user's."""


@cache
def starts():
    rng = np.random.default_rng(0)
    frame = pd.DataFrame({"age": rng.normal(50, 18, 90), "site": [*"abc"] * 30, "ill": rng.choice(["yes", "no"], 90)})
    plain, own = fl.Experiment(), fl.Experiment(task=fl.from_frame(frame, outcome="ill", client="site"))
    bounded = fl.Mean(weights="uniform", denominator="expected")
    return {"plain": plain, "own": own, "module": own.changed(net=nn.Linear(1, 2)),
            "function": plain.changed(local=train), "dpsgd": plain.changed(local=fl.PrivateSGD(noise_multiplier=1.0)),
            "private": plain.changed(privatise=fl.CentralDP(epsilon=3), aggregate=bounded),
            "secure": plain.changed(encode="secure_aggregation"), "topk": plain.changed(encode="top_k"),
            "attacked": plain.changed(attack="sign_flip")}


def cases(file):
    lines = (Path(__file__).parent / file).read_text(encoding="utf-8").splitlines()
    return [tuple(cell.strip() for cell in line.split("|")) for line in lines if not line.startswith("#")]


def outcome(start, text, means):
    """Whether a request is "right", "asked" about, "skipped" with a message, or "misread"."""
    before = starts()[start]
    changes = {} if means == "?" else eval(f"dict({means})", {name: getattr(fl, name) for name in fl.__all__
                                                              if name in means})
    free = before.changed(encode=None) if "encode" in changes else before   # no codec replaces secure aggregation
    meant = free.changed(**{path.replace("__", "."): value for path, value in changes.items()})
    try:
        found = fl.wish(text, before, model="")
    except fl.BadInput as error:
        return "asked" if getattr(error, "choices", ()) else "skipped"
    after = found.experiment.changed(name=meant.name)
    if dict(after) == dict(meant) and (changes or means != "?" and not found.unknown):
        return "right"
    wrong = dict(differences(before, after, "")).items() - dict(differences(before, meant, "")).items()
    if wrong or not (found.unknown or found.skipped or found.choices
                     or any(not note.startswith("Read ") for note in found.notes)):
        return "misread"
    return "asked" if found.choices else "skipped"


KNOWN = {"try fedprox and try scaffold",   # read as one combined method, with a warning
         "pretrain on digits"}   # read as a pretrained backbone, which the listed changes show


def ask(text, start="plain"):
    return fl.wish(text, starts()[start], model="")


@pytest.mark.release
@pytest.mark.parametrize(("file", "right"), [
    ("tricky_requests.txt", 56), ("later_requests.txt", 17), ("unseen_requests.txt", 30),
    *((f"grammar_requests_{i}.txt", right) for i, right in enumerate((41, 45, 40, 43, 36), 1))])
def test_no_request_is_misread(file, right):
    found = {case[:2]: outcome(*case) for case in cases(file)}
    assert {text for (_, text), result in found.items() if result == "misread"} <= KNOWN
    assert [*found.values()].count("right") >= right


@pytest.mark.parametrize("start", ["private", "dpsgd", "secure"])
def test_no_request_about_a_private_run_is_misread(start):
    found = [case for case in cases("tricky_requests.txt") if case[0] == start]
    assert found and [case for case in found if outcome(*case) == "misread"] == []


@pytest.mark.parametrize(("start", "text", "means"), [
    ("plain", "top-k with 90% sparsity", "encode=TopK(fraction=0.1)"),
    ("topk", "avoid compression", "encode='uncompressed'"),
    ("plain", "random mask with 70% sparsity", "encode=RandomMask(fraction=0.3)"),
    ("plain", "keep the top 5%", "encode=TopK(fraction=0.05)"), ("private", "turn privacy off", "privatise=None"),
    ("plain", "90% of the clients are reliable", "schedule__dropout=0.1"), ("own", "20 rounds", "rounds=20"),
    ("plain", "80% of the clients are honest", "attack=SignFlip(malicious=0.2)"),
    ("plain", "what if we used 12 clients?", "partition__clients=12"),
    ("plain", "clients drop out 30% of the time", "schedule__dropout=0.3"),
    ("private", "epsilon 1", "privatise__epsilon=1"), ("plain", "5 global epochs", "rounds=5")])
def test_what_is_read(start, text, means):
    assert outcome(start, text, means) == "right"


@pytest.mark.parametrize(("start", "text", "path", "value"), [
    ("own", "only adults", "task", fl.Adult()), ("private", "less private", "privatise.epsilon", 6),
    ("own", "austen, 3 rounds", "task", fl.Austen()), ("module", "logistic regression", "net", fl.Logistic()),
    ("private", "delta 0.01", "privatise.delta", 0.01), ("private", "should I turn off privacy?", "privatise", None),
    ("dpsgd", "less noise", "local.noise_multiplier", 0.5),
    ("secure", "top-k", "encode", fl.TopK()), ("private", "less noise", "privatise.epsilon", 6)])
def test_a_loss_waits_for_its_confirmation(start, text, path, value):
    found = ask(text, start)
    assert (found.experiment, found.changes, found.skipped) == (starts()[start], (), (text,))
    (_, confirmed), = found.choices
    assert value_at(confirmed.experiment, path) == value


@pytest.mark.parametrize("text", [
    "should I use 12 clients", "fedprox, then scaffold", "begin with krum, then 5 rounds", "5 rounds, 9 rounds",
    "non-iid, iid", "krum crashed", "we tried 12 clients", "momentum only on the server", "krum half the time",
    "batch size 8 for 2 clients"])
def test_what_is_no_instruction_for_the_whole_run_sets_nothing(text):
    found = ask(text)
    assert found.experiment == starts()["plain"] and (found.skipped or found.unknown)


@pytest.mark.parametrize("text", [
    "12 rounds, just kidding", "12 rounds. No, wait", "the baseline has 12 rounds", "12 rounds?", "12 rounds, coffee",
    "maybe 12 rounds"])
def test_what_is_not_plain_as_a_whole_warns_and_waits(text):
    with pytest.warns(UserWarning):
        found = ask(text)
    assert (found.experiment, found.skipped) == (starts()["plain"], (text,))
    assert found.choices[0].wish.experiment == fl.Experiment(rounds=12)


@pytest.mark.parametrize("text", [
    "krum. no krum", "fedprox without fedprox", "2 clients lie and use adam", "adam, on 3 clients", "+5 rounds",
    "5 hospitals and 5 banks", "don't use krum and compression", "2 attackers, 5 epochs each"])
def test_plain_clauses_that_qualify_each_other_set_nothing(text):
    found = ask(text)
    assert found.experiment == starts()["plain"] and found.skipped


@pytest.mark.parametrize("text", ["60 rounds", "train longer", "epsilon 50", "8 clients per round", "all take part"])
def test_a_rising_epsilon_is_stated_as_the_accountant_computes_it(text):
    start = starts()["private"].changed(privatise=fl.CentralDP(noise_multiplier=2),
                                        **{"schedule.sampler": fl.PoissonSampler(q=0.3)})
    with pytest.warns(UserWarning):
        found = fl.wish(text, start, model="")
    stated = [float(word.rstrip(".")) for word in found.notes[0].split() if word[0].isdigit()]
    assert stated == pytest.approx([fl.privacy_guarantees(e)[0].epsilon for e in (start, found.experiment)], rel=0.01)


@pytest.mark.parametrize(("start", "text", "warns"), [
    ("dpsgd", "3 epochs", True), ("dpsgd", "60 rounds", True), ("dpsgd", "epsilon 50", True),
    ("dpsgd", "5 rounds", False), ("dpsgd", "lr 0.01", False), ("private", "60 rounds", False),
    ("secure", "60 rounds", False), ("plain", "60 rounds", False), ("plain", "60 rounds, add coffee", True)])
def test_only_a_doubt_warns(start, text, warns):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        assert ask(text, start).changes
    assert any(each.category is UserWarning for each in caught) == warns


def test_neither_a_language_model_nor_another_choice_replaces_the_data(monkeypatch):
    own = starts()["own"]
    monkeypatch.setattr(language_model, "ask", lambda *_: (own.changed(task="digits"), ()))
    found = fl.wish("zorbify", own, model="a model")
    assert (found.experiment, found.choices[0].wish.experiment.task) == (own, fl.Digits())
    with pytest.raises(fl.BadInput) as conflict:
        ask("adults, iid, krum, epsilon 3", "own")
    assert {choice.wish.experiment for choice in conflict.value.choices} == {own}


def test_the_labs_box_asks_before_it_replaces_the_data():
    own = starts()["own"].changed(partition=fl.IID(clients=3))
    box = Search(Settings(own), print, RunOptions())
    for text in ("predict heart disease", "only adults", "digits"):   # Enter takes a search result for some
        box.submit(text)
        assert box.settings.experiment == own and len(box.choices) == 1
    box.pick(0)
    assert box.settings.experiment.task == fl.Digits()
    box.undo()
    assert box.settings.experiment == own


def test_the_command_line_confirms_a_choice(tmp_path):
    (start := tmp_path / "start.json").write_text(starts()["private"].to_json())
    out = tmp_path / "out.json"

    def status(*words):
        return _status(["wish", *words, "--start", str(start), "--model", "", "--out", str(out)])

    assert [status("less private"), status("less private", "--choice", "2"), status("krum")] == [2, 2, 2]
    assert not out.exists() and status("less private", "--choice", "1") == 0
    assert fl.Experiment.from_json(out.read_text()).privatise.epsilon == 6
    out.unlink()
    assert status("krum", "--choice", "1") == 0 and fl.Experiment.from_json(out.read_text()).aggregate.name == "krum"


def test_the_reading_is_shown_once_unless_quiet(capsys, monkeypatch):
    shell = SimpleNamespace(execution_count=1)
    monkeypatch.setattr("IPython.get_ipython", lambda: shell)
    reading = f"{fl.wish('20 clients', quiet=True)}\n"
    assert not capsys.readouterr().out
    fl.wish("20 clients")._ipython_display_()
    assert capsys.readouterr().out == reading
    assigned = fl.wish("20 clients")
    assert capsys.readouterr().out == reading
    shell.execution_count += 1
    assigned._ipython_display_()
    assert capsys.readouterr().out == reading
