"""The runs of a folder: what they are called, how they ended, and what people say of them."""

import json
import math
import os
import shutil
import time
from datetime import datetime
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.language import speaking
from fedlab_widgets.experiments.methods.identity import label_of_parts
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.experiments.scenarios import experiments_of
from fedlab_widgets.runs.report.differences import differing, settings
from fedlab_widgets.runs.report.run_names import WIDTH, short_names
from fedlab_widgets.runs.store import run_list
from fedlab_widgets.runs.store.about import BY, About
from fedlab_widgets.runs.store.run_folder import RunFolder
from fedlab_widgets.runs.store.run_list import End, find, list_runs, titles
from fedlab_widgets.widgets.state.run_names import chip_names
from tests.entries import featured

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=10))


def spec(**changes):
    return settings(json.loads(DIGITS.changed(**changes).to_json()))


def written(folder, name, by=None, **changes):
    """A run folder without a round."""
    return RunFolder.create(folder / name, DIGITS.changed(**changes), by)


# --- names ----------------------------------------------------------------------------------------------------------

def run_names(experiments):
    """As a list of stored runs names them, before it numbers the repeats."""
    return short_names([settings(json.loads(e.to_json())) | {"name": label_of_parts(e) or e.name} for e in experiments])


def on_a_page(*experiments):
    return chip_names([("", e, ()) for e in experiments])


@pytest.mark.slow
def test_a_page_names_runs_as_the_lab_does():
    attacked = DIGITS.changed(attack="sign_flip")
    assert on_a_page(DIGITS, DIGITS.changed(local=fl.PrivateSGD(epsilon=3))) == ["No privacy", "DP-SGD"]
    assert on_a_page(*[DIGITS.changed(aggregate="median")] * 2) == ["Median", "Median (2)"]
    assert on_a_page(DIGITS, attacked, attacked.changed(aggregate="median")) == [
        "No attack, Mean", "Sign flipping, Mean", "Median, Sign flipping"]


@pytest.mark.slow
def test_a_run_is_named_by_what_was_chosen_and_not_by_what_that_forced():
    plain = fl.Experiment()
    private = plain.changed(privatise=fl.CentralDP(epsilon=3.0), **{"partition.clients": 500},
                            aggregate=fl.Mean(weights="uniform", denominator="expected"))
    assert run_names([plain, private]) == ["No privacy", "Central DP"]
    assert run_names([private, private.changed(**{"privatise.epsilon": 8})]) == ["ε 3", "ε 8"]
    assert run_names([private, private.changed(**{"privatise.noise_multiplier": 2})]) == ["ε 3", "Noise multiplier 2"]


ATTACK = {"attack": fl.SignFlip()}


@pytest.mark.slow
@pytest.mark.parametrize("changes, expected", [
    ([ATTACK], ["FedAvg"]), ([{"name": "mine"}], ["mine"]), ([{}, {}], ["FedAvg", "FedAvg"]),
    ([ATTACK | {"aggregate": "krum"}, ATTACK, {"name": "fedavg-baseline"}], ["Krum", "Mean", "No attack"]),
    ([{"partition": fl.Dirichlet(alpha=alpha)} for alpha in (0.1, 1)], ["α 0.1", "α 1"]),
    ([{"method": fl.FedProx(mu=mu)} for mu in (0.1, 1)], ["μ 0.1", "μ 1"]),
    ([{"server": fl.Adaptive()}], ["FedAdam"]), ([{"server": fl.Adaptive()}, {}], ["FedAdam", "FedAvg"]),
    ([{"method": fl.FedProx()}, {"name": "fedprox-baseline"}], ["FedProx", "FedAvg"]),
    ([{"name": "a-liar-among-us", "rounds": 3}, {"rounds": 4}], ["3 rounds", "4 rounds"])])
def test_short_names_state_the_choice(changes, expected):
    assert run_names([DIGITS.changed(**each) for each in changes]) == expected


def assert_distinct_and_short(experiments, language):
    with speaking(language):
        for runs in (experiments, [e.changed(name="x" * 60) for e in experiments]):
            found = titles([run_list.Listed(Path(), datetime.min, settings(json.loads(e.to_json())), About(), b"")
                            for e in runs])
            assert len({*found}) == len(runs) and max(map(len, found)) <= WIDTH


@pytest.mark.slow
def test_short_names_are_distinct_and_fit():
    recipes = "fedavg", "fedprox", "krum", "dp-fedavg", "dp-fedavg-adaptive", "private-gsd", "private-gsd-adaptive"
    assert_distinct_and_short([*map(fl.recipe, recipes)], "de")


@pytest.mark.release
@pytest.mark.parametrize("language", ["en", "de"])
def test_short_names_of_all_scenarios_and_recipes_are_distinct_and_fit(language):
    every = [*(e for entry in featured() for e in experiments_of(entry)), *(r.experiment for r in BOOK.values())]
    assert_distinct_and_short(every, language)


@pytest.mark.slow
def test_what_differs_goes_by_the_paths_of_changed():
    assert differing([spec(), spec(**{"local.lr": 0.3, "local.correct": (fl.Proximal(),)})]) == [
        "local.lr", "local.correct"]


# --- a list ---------------------------------------------------------------------------------------------------------

@pytest.mark.slow
def test_the_end_is_that_of_the_history(whole, half):
    for path, state in ((whole.path, "done"), (half, "stopped")):
        run, (listed,) = fl.open_run(path), find(path)
        assert listed.state == state and listed.end.rounds == len(run.history)
        assert listed.accuracy == run.history.accuracy.iloc[-1] and math.isnan(listed.gap)
        assert listed.end.megabytes == pytest.approx((run.history.bytes_up + run.history.bytes_down).sum() / 1e6)


@pytest.mark.slow
def test_the_last_reading_counts_where_later_rounds_were_not_read():
    lines = ['{"event":"Started","round":0}',
             '{"event":"RoundEnded","round":1,"seconds":0.5,"bytes_up":10,"bytes_down":20,"epsilon":null}',
             '{"event":"Evaluated","round":1,"metrics":{"accuracy":0.5}}',
             '{"event":"Evaluated","round":1,"metrics":{"parity_gap":0.1,"loss":null}}',
             '{"event":"RoundEnded","round":2,"seconds":2.5,"bytes_up":10,"bytes_down":20,"epsilon":null}',
             '{"event":"St']
    end = End.of("\n".join(lines).encode())
    assert repr(end) == repr(End("incomplete", "", 2, 6e-05, 2.5, {"accuracy": 0.5, "parity_gap": 0.1}))   # with a NaN
    assert repr(End.of(b"")) == repr(End.of(b"torn")) == repr(End())


@pytest.mark.slow
def test_a_run_that_says_nothing_any_more_was_cut_off(half, tmp_path):
    record = half / "events.jsonl"
    record.write_bytes(record.read_bytes()[:record.read_bytes().rindex(b'{"event":"Stopped"')])
    assert find(half)[0].state == "going on"
    long_ago = time.time() - 3600
    for file in half.iterdir():
        os.utime(file, (long_ago, long_ago))
    assert find(half)[0].state == "cut off"


@pytest.mark.slow
def test_newest_first_at_any_depth_without_links(tmp_path):
    written(tmp_path, "2024-01-01T10-00-00-fedavg")
    written(tmp_path, "sweep/2025-01-01T10-00-00-b/seed-1")
    written(tmp_path, "2023-01-01T10-00-00-fedavg")
    written(tmp_path, ".ipynb_checkpoints/2022-01-01T10-00-00-fedavg")
    (tmp_path / "link").symlink_to(tmp_path / "sweep")
    assert [run.path.relative_to(tmp_path).as_posix()[:10] for run in find(tmp_path)] == [
        "sweep/2025", "2024-01-01", "2023-01-01"]
    assert titles(find(tmp_path)) == ["FedAvg (3)", "FedAvg (2)", "FedAvg"]


@pytest.mark.slow
def test_a_file_is_read_again_only_when_it_has_changed(tmp_path, monkeypatch):
    written(tmp_path, "one")
    find(tmp_path)
    with monkeypatch.context() as patch:
        patch.setattr(run_list, "_settings", lambda text: pytest.fail("it was read again"))
        find(tmp_path)
    (tmp_path / "one" / "spec.json").write_text(DIGITS.changed(rounds=7).to_json(), "utf-8")
    assert find(tmp_path)[0].settings["rounds"] == 7


@pytest.mark.slow
def test_as_a_frame(tmp_path, whole, refused):
    shutil.copytree(whole.path, tmp_path / "a")
    written(tmp_path, "b", by="Ada", rounds=3)
    (tmp_path / "c").mkdir()
    (tmp_path / "c/spec.json").write_text("{", "utf-8")
    frame = list_runs(tmp_path).set_index("folder")
    assert frame.loc[str(tmp_path / "a"), "accuracy"] == whole.history.accuracy.iloc[-1]
    assert frame.loc[str(tmp_path / "b"), ["by", "aggregate.weights"]].tolist() == ["Ada", "samples"]
    assert frame.loc[str(tmp_path / "c"), "name"] == "damaged spec"
    assert list(list_runs(tmp_path / "c").columns) == run_list.COLUMNS
    refused(lambda: list_runs(tmp_path / "none"), "is not a folder")


# --- what people say ------------------------------------------------------------------------------------------------

@pytest.mark.slow
def test_whose_run_it_is_changes_no_number(six_rounds, tmp_path, monkeypatch, facts, whole):
    mine = fl.run(six_rounds, tmp_path / "mine", by="Ada  Lovelace", progress=False)
    assert mine.about.by == "Ada Lovelace" and mine.experiment == whole.experiment
    assert (mine.path / "spec.json").read_bytes() == (whole.path / "spec.json").read_bytes()
    assert facts(mine.path) == facts(whole.path) and whole.about == About()
    monkeypatch.setenv(BY, "Ben")
    assert written(tmp_path, "from the machine").about().by == "Ben"
    assert written(tmp_path, "of nobody", by="").about().by == ""


@pytest.mark.slow
def test_words_are_kept_and_checked(tmp_path, refused):
    folder = written(tmp_path, "one", by="Ada")
    run = fl.open_run(folder.path)
    run.tell(title="first try", answers={"Who loses?": "client 3"})
    assert run.about == About("Ada", "first try", {"Who loses?": "client 3"})
    assert titles(find(tmp_path)) == ["first try"]
    run.tell(title="")
    assert titles(find(tmp_path)) == ["FedAvg"]
    refused(lambda: run.tell(by=3), "by = 3", "200 characters")
    refused(lambda: run.tell(answers=["client 3"]), "by question")
    (folder.path / "about.json").write_text("{", "utf-8")
    refused(lambda: run.tell(title="x"), "about.json is damaged")


def test_deleting_takes_the_run_and_nothing_else(half, tmp_path, refused):
    (half / "notes.txt").write_text("mine", "utf-8")
    assert RunFolder.open(half).delete() == ["notes.txt"] and [p.name for p in half.iterdir()] == ["notes.txt"]
    plain = written(tmp_path, "plain")
    (tmp_path / "link").symlink_to(plain.path)
    refused(RunFolder(tmp_path / "link").delete, "is a link")
    assert plain.delete() == [] and not plain.path.exists()
