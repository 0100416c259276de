"""`fl.reproduce` and `fedlab reproduce`: the cheapest published setting, resuming, reporting and bad input."""

import math
from dataclasses import replace

import pytest

import fedlab_widgets as fl
from fedlab_widgets.cli import _status
from fedlab_widgets.experiments.published import SETTINGS, Control
from fedlab_widgets.experiments.published_titles import TITLES
from fedlab_widgets.studies.reproduce import Outcome

pytestmark = pytest.mark.slow

ROUNDS = SETTINGS["mcmahan-2nn"].measure
UNTESTED = "consistent, but does not test the method"
UNFINISHED = "consistent, but the control has not finished"
SHORT = {"rounds": 4, "local.epochs": 1}


def shorten(monkeypatch, control=None, **fields):
    """Cut the cube setting to four short rounds, with other fields of its case and changes to its control."""
    entry = SETTINGS["niid-bench-cube"]
    case = replace(entry.cases[0], experiment=entry.cases[0].experiment.changed(**SHORT), **fields)
    alone = Control("one-client", entry.experiments["one-client"].changed(**SHORT | (control or {})))
    monkeypatch.setitem(SETTINGS, entry.name, replace(entry, cases=(case,), controls=(alone,)))
    return entry.name


@pytest.fixture
def tiny(monkeypatch):
    """The cube setting cut to four short rounds, against a value that it cannot match."""
    return shorten(monkeypatch, published=10.0)


@pytest.mark.release
def test_the_cheapest_setting_is_reproduced(tmp_path, capsys):
    assert _status(["reproduce", "niid-bench-cube", "--seeds", "1", "--out", str(tmp_path)]) == 0
    printed = capsys.readouterr()
    assert printed.err.startswith("2 of 2 runs to train, expected to take about")
    history = fl.open_run(tmp_path / "niid-bench-cube" / "fedavg").history
    ours = 100 * history.accuracy.iloc[-1]
    assert len(history) == 50 and abs(ours - 99.57) <= 0.5
    alone = 100 * fl.open_run(tmp_path / "niid-bench-cube" / "one-client").history.accuracy.iloc[-1]
    assert alone < 90
    assert all(text in printed.out for text in (f"{ours:.2f}", "99.57 ± 0.05", f"one-client: {alone:.2f}  match",
                                                "Matches: 1 of 1", "FedBench", "drawn anew"))


@pytest.mark.parametrize("entry", SETTINGS.values(), ids=SETTINGS)
def test_every_case_has_a_control_that_changes_only_what_it_tests(entry):
    assert len(entry.experiments) == len(entry.cases) + len(entry.controls)
    assert {control.name for control in entry.controls} <= {case.control for case in entry.cases}
    for case in entry.cases:
        ours, control = case.experiment.as_it_works(), entry.experiments[case.control].as_it_works()
        changed = {field for field, value in ours if value != getattr(control, field)} - {"name"}
        if entry.measure.counts_rounds:   # only a limit there
            changed.discard("rounds")
        assert changed and changed <= {"partition", "schedule", "local", "aggregate", "server"}, case.name


def test_the_verdict_follows_the_runs_of_the_case_and_its_control(tiny, tmp_path, monkeypatch):
    first = fl.reproduce(tiny, 2, out=tmp_path, progress=False).outcomes[0]
    alone = fl.run(SETTINGS[tiny].controls[0].experiment, tmp_path / "direct", seeds=2, progress=False)
    assert list(first.control_values) == [100 * run.history.accuracy.iloc[-1] for run in (alone, *alone.replicates)]
    ours, control = first.mean, first.control_mean
    gap = abs(ours - control)
    assert gap > 0
    for published, tolerance, result in [(ours, gap / 2, "match"), (ours, gap, UNTESTED), (ours, 2 * gap, UNTESTED),
                                         (control, gap / 2, "miss"), (200, gap, "miss")]:
        shorten(monkeypatch, published=published, tolerance=tolerance)
        found = fl.reproduce(tiny, 2, out=tmp_path, dry_run=True)
        assert found.table[["result", "control", "control_mean"]].values.tolist() == [[result, "one-client", control]]
        for report in (str(found), found._repr_html_()):
            assert result in report and f"one-client: {control:.2f}" in report
            assert f"Matches: {int(result == 'match')} of 1" in report


def test_a_folder_without_controls_is_no_match_until_they_have_finished(tiny, tmp_path, monkeypatch, capsys):
    experiment, folder = SETTINGS[tiny].experiments["fedavg"], tmp_path / tiny / "fedavg"
    runs = [fl.run(experiment.changed(seed=seed), folder / f"seed-{seed}", progress=False) for seed in (0, 1)]
    recorded = [(run.path / "events.jsonl").read_bytes() for run in runs]
    shorten(monkeypatch, published=50 * sum(run.history.accuracy.iloc[-1] for run in runs), tolerance=1e-6)

    def verdict(**how):
        return fl.reproduce(tiny, 2, out=tmp_path, progress=False, **how).outcomes[0].result

    assert verdict(dry_run=True) == UNFINISHED and "2 of 4 runs to train" in capsys.readouterr().err
    polls = iter(range(10**6))
    assert verdict(stop=lambda: next(polls) > 6) == UNFINISHED
    assert 0 < len(fl.open_run(tmp_path / tiny / "one-client" / "seed-0").history) < 4
    fl.reproduce(tiny, 1, out=tmp_path, progress=False)
    assert verdict(dry_run=True) == UNFINISHED   # one seed of two
    assert verdict() == "match" and [(run.path / "events.jsonl").read_bytes() for run in runs] == recorded


@pytest.mark.filterwarnings("ignore:Training diverged")
def test_a_control_that_fails_is_no_match(tmp_path, monkeypatch, capsys):
    name = shorten(monkeypatch, {"local.lr": 100, "local.weight_decay": 1}, published=50, tolerance=50)
    assert _status(["reproduce", name, "--seeds", "1", "--out", str(tmp_path)]) == 1
    assert f"one-client: failed  {UNFINISHED}" in capsys.readouterr().out


def test_a_control_that_is_a_case_shares_its_runs(tiny, tmp_path, monkeypatch, capsys):
    plain = SETTINGS[tiny].cases[0]
    median = replace(plain, name="median", control="fedavg", experiment=plain.experiment.changed(aggregate=fl.Median()))
    monkeypatch.setitem(SETTINGS, tiny, replace(SETTINGS[tiny], cases=(plain, median)))
    fl.reproduce(tiny, 1, out=tmp_path, dry_run=True)
    assert "3 of 3 runs to train" in capsys.readouterr().err
    (outcome,) = fl.reproduce(tiny, 1, cases="median", out=tmp_path, progress=False).outcomes
    assert {folder.name for folder in (tmp_path / tiny).iterdir()} == {"fedavg", "median"}
    assert outcome.control_values == fl.reproduce(tiny, 1, out=tmp_path, dry_run=True).outcomes[0].values


@pytest.mark.parametrize(("limit", "result"), [(2, UNTESTED), (4, "match")])
def test_a_control_that_ends_before_its_target_misses_only_if_it_outlasted_the_tolerance(limit, result, tmp_path):
    entry = replace(SETTINGS["niid-bench-cube"], measure=ROUNDS)
    control = fl.run(entry.controls[0].experiment.changed(**SHORT | {"rounds": limit}), tmp_path / "a", progress=False)
    rounds = ROUNDS.of(control.history.accuracy)
    case = replace(entry.cases[0], published=3, tolerance=1)
    assert math.isnan(rounds) and Outcome(entry, case, (3,), (), (rounds,), (control,)).result == result


def test_it_resumes_adds_seeds_and_reports_a_miss(tiny, tmp_path, capsys):
    events = tmp_path / "a" / tiny / "fedavg" / "seed-0" / "events.jsonl"
    polls = iter(range(10**6))
    stopped = fl.reproduce(tiny, 2, out=tmp_path / "a", progress=False, stop=lambda: next(polls) > 6)
    assert stopped.outcomes[0].result == "not run" and 0 < len(fl.open_run(events.parent).history) < 4
    fl.reproduce(tiny, 1, out=tmp_path / "a", progress=False)
    first = events.read_bytes()
    assert len(fl.reproduce(tiny, 2, out=tmp_path / "a", dry_run=True).outcomes[0].values) == 1
    assert "2 of 4 runs to train" in capsys.readouterr().err
    resumed = fl.reproduce(tiny, 2, out=tmp_path / "a", progress=False)
    direct = fl.run(SETTINGS[tiny].cases[0].experiment, tmp_path / "b", seeds=2, progress=False)
    values = [100 * run.history.accuracy.iloc[-1] for run in (direct, *direct.replicates)]
    assert list(resumed.outcomes[0].values) == values and events.read_bytes() == first
    row = resumed.table.iloc[0]
    assert (row["mean"], row.sd) == pytest.approx((sum(values) / 2, abs(values[0] - values[1]) / 2**0.5))
    assert row.result == "miss" and "miss" in str(resumed) and "<td>miss</td>" in resumed._repr_html_()


def test_other_runs_are_never_reported_as_the_published_setting(tiny, tmp_path, monkeypatch):
    fl.run(SETTINGS[tiny].cases[0].experiment.changed(rounds=1), tmp_path / tiny / "fedavg" / "seed-0", progress=False)
    with pytest.raises(fl.BadInput, match="does not hold a run with the settings"):
        fl.reproduce(tiny, out=tmp_path)
    monkeypatch.setenv("FEDLAB_ROUNDS", "2")
    with pytest.raises(fl.BadInput, match="would shorten"):
        fl.reproduce(tiny, out=tmp_path / "new")


def test_a_target_that_is_not_reached_is_a_miss():
    assert ROUNDS.of([0.5, 0.97, 0.99]) == 2 and math.isnan(ROUNDS.of([0.5]))
    entry = SETTINGS["mcmahan-2nn"]
    assert Outcome(entry, entry.cases[0], (87, math.nan), ()).cells() == (
        "iid", "over 174", "2", "87", "26", "fedsgd: -", "miss")


@pytest.mark.parametrize(("words", "message"), [
    (["heart"], "did you mean 'flamby-heart'"), (["flamby-heart", "--case", "krum"], "fedavg, fedprox"),
    (["flamby-heart", "--seeds", "0"], "seeds = 0"), (["flamby-heart", "--seeds", "true"], "seeds = True"),
    (["niid-bench-cube", "--device", "abacus"], "not a valid device")])
def test_bad_input(words, message, tmp_path, capsys):
    assert _status(["reproduce", *words, "--out", str(tmp_path)]) == 2
    assert message in capsys.readouterr().err and not any(tmp_path.iterdir())


def test_every_setting_is_listed_and_can_be_saved(capsys):
    assert _status(["reproduce"]) == 0 and [*SETTINGS] == [*TITLES]
    listed = capsys.readouterr().out
    for entry in SETTINGS.values():
        assert entry.name in listed
        assert all(fl.Experiment.from_json(e.to_json()) == e for e in entry.experiments.values())


def test_the_lab_loads_a_published_setting_without_starting_it(tmp_path):
    lab = fl.Lab(out=tmp_path, name=str(tmp_path))
    index = [title for title, _ in lab.examples.entries].index("Reproduce: FLamby's heart disease")
    lab.examples._handle_custom_msg({"index": index}, [])
    assert lab.experiment == SETTINGS["flamby-heart"].cases[0].experiment and not lab.form.settings.problem
    assert "Published: 74.8" in lab._point.value and lab.opened and not lab.busy and not any(tmp_path.iterdir())
    lab.retire()
