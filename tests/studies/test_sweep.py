"""A sweep runs what is not there yet, and its heat map draws what its table holds."""

import io
import math
import shutil
import subprocess
from dataclasses import replace

import pandas as pd
import pytest
from rich.console import Console

import fedlab_widgets as fl
from fedlab_widgets.cli.tables import sweep_table
from fedlab_widgets.runs.progress import bar_console
from fedlab_widgets.studies.sweep import Sweep, sweep
from fedlab_widgets.studies.sweep_chart import WORST
from fedlab_widgets.studies.sweep_grid import Grid, by_name
from fedlab_widgets.studies.sweep_table import cells

BASE = fl.Experiment(name="swept", task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=4), rounds=2,
                     evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
AXES = {"attack": {"none": None, "sign flip": fl.SignFlip(malicious=(0,), scale=8)},
        "aggregate": [fl.Mean(), fl.Median()]}


@pytest.fixture(scope="module")
def found(tmp_path_factory):
    return sweep(BASE, AXES, seeds=2, out=tmp_path_factory.mktemp("sweep") / "runs",
                 read=lambda run: {"rows sent": float(run.history.trips.iloc[-1])})


@pytest.mark.slow
def test_every_combination_with_every_seed_is_a_run_of_its_own(found, tmp_path):
    assert found.data[["attack", "aggregate", "seed"]].values.tolist() == [
        [a, b, s] for a in ("none", "sign flip") for b in ("mean", "median") for s in (0, 1)]
    assert set(found.data.status) == {"finished"} and (found.data["rows sent"] == 8).all()
    for row in found.data.itertuples():
        run = fl.open_run(found.path / row.folder)
        e = run.experiment
        assert e.seed == row.seed and e.aggregate.name == row.aggregate and (e.attack is None) == (row.attack == "none")
        assert run.history.accuracy.iloc[-1] == row.accuracy
    assert row.accuracy == fl.run(e, tmp_path / "last", progress=False).history.accuracy.iloc[-1]
    assert "2 attack x 2 aggregate x 2 seeds" in repr(found)


@pytest.mark.slow
def test_the_methods_text_says_once_what_all_runs_share_and_names_the_rest(found):
    text = found.methods_text()
    shared, attacked, mean, median, references = text.split("\n\n")
    assert references.count("Yin et al. (2018)") == 1
    assert all(fact in shared for fact in ("Attack (none and sign flip)", "Aggregator (mean and median): 8 runs."))
    assert found.experiment.local.phrase() in shared and "2 rounds" in shared
    flipped = fl.SignFlip(scale=8).phrase()
    assert attacked == f"In the runs with attack “sign flip”, of the 4 clients, 1 was malicious: it {flipped}."
    assert "“mean”" in mean and "“median”" in median and text.count("We used the 8 × 8 digits") == 1


@pytest.mark.slow
def test_the_same_call_again_runs_nothing_and_what_is_missing_is_run(found):
    made = {p: p.stat().st_mtime_ns for p in found.path.rglob("events.jsonl")}
    gone = found.path / found.data.folder[3]
    shutil.rmtree(gone)
    again = sweep(BASE, AXES, seeds=2, out=found.path, progress=False)
    pd.testing.assert_frame_equal(again.data.drop(columns="seconds"),
                                  found.data.drop(columns=["seconds", "rows sent"]))
    kept = {p for p, t in made.items() if p.exists() and p.stat().st_mtime_ns == t}
    assert kept == {p for p in made if gone not in p.parents} and len(kept) < len(made)


@pytest.mark.slow
def test_a_run_that_was_cut_off_goes_on(tmp_path):
    axes = {"aggregate": [fl.Mean()]}
    whole = sweep(BASE, axes, seeds=1, out=tmp_path / "whole")
    calls = []
    fl.run(BASE.changed(aggregate=fl.Mean()), tmp_path / "cut" / "mean" / "seed-0", progress=False,
           stop=lambda: len(calls) > 3 or calls.append(0))
    assert fl.open_run(tmp_path / "cut" / "mean" / "seed-0").status == "stopped"
    assert sweep(BASE, axes, seeds=1, out=tmp_path / "cut").data.accuracy[0] == whole.data.accuracy[0]


def test_the_bar_says_what_is_left_and_ends_with_the_duration(tmp_path, capsys, monkeypatch):
    from rich.progress import Progress

    shown, update = [], Progress.update
    monkeypatch.setattr(Progress, "update", lambda *args, **fields: (shown.append(fields), update(*args, **fields)))
    sweep(BASE, {"local.lr": [0.1, 0.2]}, seeds=1, out=tmp_path / "bar", progress=True)
    notes = {fields["completed"]: fields["note"] for fields in shown}
    assert [*notes] == [0, 1, 2] and "left" in notes[0] and "0.1, seed 0" in notes[0]
    said = capsys.readouterr().err.splitlines()[-1]
    assert "2/2" in said and "left" not in said


def test_a_bar_in_a_notebook_fits_beside_the_file_browser(monkeypatch):
    monkeypatch.setattr("rich.console._is_jupyter", lambda: True)
    assert bar_console().width == 90


@pytest.mark.slow
def test_a_cell_shows_a_map_or_a_table(found):
    shown = found._repr_mimebundle_()
    assert shown["text/plain"] == repr(found) and "sign flip" in shown["text/html"]
    assert shown["application/vnd.plotly.v1+json"]["data"][0]["type"] == "heatmap"
    one = type(found)(found.experiment, {"aggregate": found.axes["aggregate"]}, found.seeds, found.data, found.path)
    assert set(one._repr_mimebundle_()) == {"text/html", "text/plain"}
    assert "median" in one._repr_mimebundle_()["text/html"]


@pytest.mark.parametrize("changes, said", [
    ({"axes": {"aggregate": []}}, "aggregate has no values"),
    ({"axes": {"aggregate": [fl.Mean(), fl.Mean()]}}, "two values of aggregate have the same name"),
    ({"axes": {"local.lr": {"a b": 0.1, "a/b": 0.2}}}, "names of local.lr differ only in characters"),
    ({"axes": {"local.lr": [0.1, -1.0]}}, "^-1.0: local.lr = -1.0 is not allowed"),
    ({"axes": {"attack": {"one": fl.SignFlip(malicious=(4,))}}}, "^one: attack.malicious = 4 is not a valid client ID"),
    ({"axes": [fl.Mean()]}, "must map fields"),
    ({"axes": {"aggregate": "median"}}, "aggregate = 'median' must be a list of values"),
    ({"axes": {"method": ["fedprocks"]}}, "did you mean FedProx"),
    ({"axes": {"method": ["pid-masked"]}}, "scenario rather than a method"),
    ({"axes": {"method": ["alie"]}}, "scenario rather than a method"),
    ({"axes": {"seed": [1, 2]}}, "seed cannot be an axis"),
    ({"seeds": 0}, "seeds = 0 is not allowed"),
    ({"seeds": 900}, "3,600 runs"),
    ({"experiment": "fedavg"}, "is not an Experiment"),
])
def test_what_cannot_work_is_refused_before_the_first_run(tmp_path, changes, said):
    with pytest.raises(fl.BadInput, match=said):
        sweep(**{"experiment": BASE, "axes": AXES, "out": tmp_path / "none", **changes})
    assert not (tmp_path / "none").exists()


def test_a_folder_of_another_experiment_is_refused(found):
    with pytest.raises(fl.BadInput, match="contains a different experiment"):
        sweep(BASE.changed(rounds=3), AXES, seeds=2, out=found.path)


def test_a_model_that_explodes_is_a_failed_run_and_no_number(tmp_path):
    # A step of 100 with a decay of 10 makes weights 999 times as long: beyond float32 after 13 steps.
    bad = sweep(BASE.changed(**{"local.weight_decay": 10.0}), {"aggregate": [fl.Mean()], "local.lr": [0.1, 100.0]},
                seeds=1, out=tmp_path / "bad", progress=False)
    failed = bad.data[bad.data.status == "failed"]
    assert failed["local.lr"].tolist() == ["100.0"] and failed.accuracy.isna().all()
    assert failed.reason.tolist()[0].startswith("Training diverged") and bad.data.reason.isna().sum() == 1
    words = [a.text for a in bad.figure().figure.layout.annotations]
    assert words.count("1 failed") == 1 and words.count("<b>failed</b>") == 1   # its cell, and the worst of its column


# --- the picture ----------------------------------------------------------------------------------------------------

RUNS = pd.DataFrame([(a, b, s, "finished", x) for a, b, s, x in [
    ("none", "mean", 0, 0.9), ("none", "mean", 1, 0.8), ("none", "median", 0, 0.8), ("none", "median", 1, 0.8),
    ("lie", "mean", 0, 0.1), ("lie", "mean", 1, 0.3), ("lie", "median", 0, 0.7), ("lie", "median", 1, 0.5)]],
    columns=["attack", "rule", "seed", "status", "accuracy"])


def test_cells_by_hand():
    table = cells(RUNS, ("attack", "rule"), "accuracy").set_index(["attack", "rule"])
    # 0.9 and 0.8: mean 0.85, deviation 0.1 / sqrt 2 = 0.0707; 0.1 and 0.3: 0.2 and 0.1414.
    assert table.loc[("none", "mean")].tolist() == pytest.approx([0.85, 0.0707107, 2, 0])
    assert table.loc[("lie", "mean")].tolist() == pytest.approx([0.2, 0.1414214, 2, 0])
    failed = RUNS.assign(status=["failed", *["finished"] * 7], accuracy=[math.nan, *RUNS.accuracy[1:]])
    assert cells(failed, ("attack", "rule"), "accuracy").iloc[0, 2:].tolist()[::2] == pytest.approx([0.8, 1])


def results(data=RUNS, axes=("attack", "rule")):
    return Sweep(BASE, {axis: tuple(data[axis].unique()) for axis in axes}, (0, 1), data.assign(round=2), None)


def drawn(figure):
    return {(a.x, a.y): a.text for a in figure.figure.layout.annotations if a.xref != "paper"}


def test_the_map_holds_mean_deviation_and_the_worst_of_each_column():
    picture = results().figure()
    said = drawn(picture)
    assert said[0, 0] == "85.0<br>± 7.1" and "± 14.1" in said[0, 1]
    assert said[0, 2.25] == "<b>20.0</b>" and said[1, 2.25] == "<b>60.0</b>"
    assert picture.figure.layout.yaxis.ticktext == ("none", "lie", WORST)
    # Of shares: 0.85 is best, 0.2 is worst and 0.65 behind; 0.6 is 0.25 / 0.65 of the way.
    assert picture.figure.data[0].z[1] == pytest.approx([1, 0.25 / 0.65])
    assert ("Test accuracy (%) after 2 rounds: mean ± standard deviation over 2 seeds. Strong colour is low"
            in picture.caption)


def test_where_low_is_good_the_worst_is_the_highest():
    picture = results().figure(good="low")
    assert drawn(picture)[0, 2.25] == "<b>85.0</b>" and picture.figure.data[0].z[0][0] == 1
    assert "colour is high" in picture.caption


def test_a_map_of_like_numbers_does_not_look_broken():
    near = results(RUNS.assign(accuracy=[0.93, 0.93, 0.9, 0.9] * 2)).figure()
    assert max(map(max, near.figure.data[0].z)) == pytest.approx(0.03 / 0.5)


def test_losses_below_one_are_no_percentages():
    picture = results(RUNS.rename(columns={"accuracy": "loss"})).figure("loss")
    assert drawn(picture)[0, 0] == "0.850<br>± 0.071" and "%" not in picture.caption and "high" in picture.caption


@pytest.mark.parametrize("how, said", [
    ({"good": "best"}, "good = 'best'"), ({"read": ["loss"]}, "one metric"), ({"x": ["loss"]}, "one metric"),
    ({"x": "f1"}, "no column 'f1'"), ({"x": "loss"}, "no run has"), ({"x": "accuracy", "kind": "lines"}, "leave out"),
    ({"read": "f1"}, "no column 'f1'"), ({"read": "rule"}, "is not numeric"),
    ({"read": "loss"}, "no run has a value of loss"), ({"kind": "pie"}, "kind = 'pie' must be one of heatmap")])
def test_figures_that_cannot_be_drawn(how, said):
    with pytest.raises(fl.BadInput, match=said):
        results(RUNS.assign(loss=math.nan)).figure(**how)


def test_lines_run_over_a_log_axis_in_the_order_of_its_values():
    figure = results(RUNS.replace({"rule": {"mean": "10", "median": "0.1"}})).figure(kind="lines").figure
    bars, line = figure.data[2:]
    assert line.name == "lie" and line.y == pytest.approx((60, 20)) and line.x == pytest.approx((-1, 1), abs=0.02)
    assert bars.y[:2] == pytest.approx((60 - 14.142, 60 + 14.142), abs=1e-3)
    assert figure.layout.xaxis.title.text == "Rule (log scale)" and figure.layout.xaxis.tickvals == (1, -1)


@pytest.mark.slow
@pytest.mark.parametrize("axes, rows", [(("attack",), 2), (("attack", "rule", "third"), 4)])
@pytest.mark.parametrize("kind", ["lines", "heatmap"])
def test_any_number_of_axes_has_a_table_and_a_figure(axes, rows, kind):
    found = results(RUNS.assign(third="x"), axes)
    assert len(found.figure(kind=kind).data) == rows == len(found.to_csv().splitlines()) - 1


def test_learning_curves_are_means_over_the_seeds(found):
    data = found.figure("loss", kind="curves").data
    assert data["mean"][data["round"] == 2].tolist() == pytest.approx(found.table("loss")["mean"].tolist())
    assert set(data.n) == {2} and data.run[0] == "Attack: none, Aggregator: mean"


def test_curves_have_one_panel_per_setting_and_the_same_colours(found):
    data = found.data.copy()
    data.loc[(data.attack == "none") & (data["aggregate"] == "mean"), "status"] = "failed"
    figure = replace(found, data=data).figure("loss", kind="curves")
    lines = [trace for trace in figure.figure.data if trace.name]
    assert [(line.xaxis, line.name) for line in lines] == [
        ("x", "Attack: sign flip"), ("x2", "Attack: none"), ("x2", "Attack: sign flip")]
    assert lines[0].line == lines[2].line != lines[1].line and sum(line.showlegend for line in lines) == 2
    assert figure.figure.layout.yaxis.range == figure.figure.layout.yaxis2.range
    assert sum(trace.fill == "tonexty" for trace in figure.figure.data) == 3
    assert [*lines[1].y] == figure.data.query("attack == 'none'")["mean"].tolist()
    assert figure._repr_mimebundle_()["text/html"].count('role="img"') == 2


# --- exports --------------------------------------------------------------------------------------------------------

def test_the_table_as_csv_and_latex(tmp_path):
    failed = RUNS.assign(status=["failed", *["finished"] * 7], accuracy=[math.nan, *RUNS.accuracy[1:]])
    results(failed).to_csv(tmp_path / "table.csv")
    assert pd.read_csv(tmp_path / "table.csv").to_dict("list") == {
        "Attack": ["none", "lie"], "Rule = mean": ["80.0 (n = 1, 1 failed)", "20.0 ± 14.1"],
        "Rule = median": ["80.0 ± 0.0", "60.0 ± 14.1"]}
    text = results().to_latex(tmp_path / "table.tex")
    assert r"none & 85.0 $\pm$ 7.1 & 80.0 $\pm$ 0.0 \\" in text
    assert r"lie & 20.0 $\pm$ 14.1 & 60.0 $\pm$ 14.1 \\" in text and (tmp_path / "table.tex").read_text() == text
    assert r"lie & 0.200" in results(RUNS.rename(columns={"accuracy": "loss"})).to_latex(read="loss")
    with pytest.raises(fl.BadInput, match="cannot be written"):
        results().to_csv(tmp_path / "no" / "table.csv")


def test_several_metrics_in_one_table():
    found, both = results(RUNS.assign(loss=RUNS.accuracy)), ["accuracy", "loss"]
    table = found.table(both)
    assert [*table] == ["attack", "rule", "accuracy", "accuracy_std", "accuracy_n", "loss", "loss_std", "loss_n",
                        "failed"]
    assert len(table) == 4 and table.iloc[2, 2:].tolist() == pytest.approx([0.2, 0.1414214, 2] * 2 + [0])
    assert found.table(both, formatted=True).iloc[2].tolist() == ["lie", "mean", "20.0 ± 14.1", "0.200 ± 0.141"]
    assert pd.read_csv(io.StringIO(found.to_csv(read=both))).shape == (4, 4)
    assert r"lie & mean & 20.0 $\pm$ 14.1 & 0.200 $\pm$ 0.141 \\" in found.to_latex(read=both)
    console = Console(file=io.StringIO())
    sweep_table(found, both, console)
    assert "lie mean 20.0 ± 14.1 0.200 ± 0.141" in " ".join(console.file.getvalue().split())
    for read in ([], ["accuracy", "f1"], 3, [["loss"]]):
        with pytest.raises(fl.BadInput):
            found.to_latex(read=read)


def test_a_signed_gap_has_a_sign_and_no_best_value():
    gap = "parity_gap(men - women)"
    found = results(RUNS.assign(**{gap: RUNS.accuracy - 0.5}))
    assert "+35.0" in found.to_latex(read=gap) and "textbf" not in found.to_latex(read=gap)
    assert '"35.0 ± 7.1"' in found.to_csv(read=gap) and '"−30.0 ± 14.1"' in found.to_csv(read=gap)


@pytest.mark.skipif(not shutil.which("pdflatex"), reason="LaTeX is not installed")
def test_pdflatex_prints_any_name_as_it_is(tmp_path):
    names = {"none": r"R&D_1 50% #2 $x^2$ {~} \input{secret} <α|ε≤3>", "lie": "[a]\n\n*b", "mean": "Zürich −1 ∞"}
    found = replace(results(RUNS.replace(names).assign(loss=1.0)), notes=("Chosen: a_b {0.1†‡}.",))
    (tmp_path / "table.tex").write_text(found.to_latex() + found.to_latex(read=["accuracy", "loss"]), encoding="utf-8")
    (tmp_path / "paper.tex").write_text(
        r"\documentclass{article}\usepackage{booktabs}\begin{document}\input{table}\end{document}")
    done = subprocess.run(["pdflatex", "-interaction=nonstopmode", "-halt-on-error", "paper.tex"], cwd=tmp_path,
                          capture_output=True, text=True, errors="replace")
    assert done.returncode == 0, done.stdout[-1000:]


@pytest.mark.slow
def test_a_summary_names_the_best_rows(tmp_path):
    base = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=2), rounds=1)
    axes = {"encode": {"sparse": fl.TopK(0.002), "dense": fl.Float16()}, "local.batch": [32, 64]}
    found = fl.sweep(base, axes, seeds=1, out=tmp_path, progress=False)
    assert found.summary().winners == {("dense", "32"), ("dense", "64")}
    assert len(found.chart("accuracy", "curves").marks) == 4 and len(found.charts("accuracy", "curves")) == 2


def test_an_empty_slot_is_named_none_unless_a_stored_sweep_has_its_folder(tmp_path):
    assert [*by_name("fairness", [(), fl.Reweigh()], BASE, out=tmp_path)] == ["none", "reweigh"]
    (tmp_path / "empty").mkdir()
    assert [*by_name("fairness", [(), fl.Reweigh()], BASE, out=tmp_path)] == ["()", "reweigh"]


def test_values_that_differ_only_in_an_argument_are_named_with_it():
    axes = {"method": [fl.FedAvg(), fl.FedProx(mu=0.5), fl.FedProx(mu=0.05)],
            "encode": [fl.TopK(), fl.TopK(fraction=0.5)]}
    assert Grid.of(BASE, axes).axes == {"method": ("FedAvg", "FedProx mu=0.5", "FedProx mu=0.05"),
                                        "encode": ("top k fraction=0.1", "top k fraction=0.5")}
