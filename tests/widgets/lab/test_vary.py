"""A control as the axis of the plots, and what a lab keeps of its runs."""

import asyncio
import json
import math
import time

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.state.curves.curve_sweep import CurveSweep
from fedlab_widgets.widgets.state.curves.proposals import proposed_axis
from fedlab_widgets.widgets.state.history import MAX_RUNS
from fedlab_widgets.widgets.state.settings.first_screen import outcome
from fedlab_widgets.widgets.state.settings.partition_preview import Preview

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=5), rounds=2)


def ended(lab):
    asyncio.run(lab.wait(600))
    return json.loads(json.dumps(lab.board.curves, allow_nan=False))


def click(lab, action, **more):
    lab.board._handle_custom_msg({"op": "curves", "action": action, **more}, [])


def until(condition):
    end = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.02)


def logs(folder):
    return {path: path.stat().st_mtime_ns for path in folder.glob("vary-*/*/seed-*/events*")}


def test_curves_equal_single_runs_and_their_code_draws_them_without_training(screen, tmp_path):
    s = screen(DIGITS)
    s.lab.vary("malicious", [0, 40], seeds=2)
    ended(s.lab)
    s.set(aggregate="median")
    click(s.lab, "start")
    drawn = ended(s.lab)["cards"][0][0]["series"]
    for (name, means, deviations, _), rule in zip(drawn, (fl.Mean(), fl.Median()), strict=True):
        table = s.lab.sweeps[name].table()
        assert means == pytest.approx([*100 * table["mean"]]) and deviations == pytest.approx([*100 * table["std"]])
        alone = DIGITS.changed(aggregate=rule, attack=fl.SignFlip(malicious=0.4), seed=1)
        run = fl.run(alone, tmp_path / name, progress=False)
        assert s.lab.sweeps[name].data.accuracy.iloc[-1] == run.history.accuracy.iloc[-1]
    before, cell = logs(tmp_path), {}
    exec(s.lab.code.source(), cell)
    assert cell["figure"].data["mean"][:4].tolist() == [*drawn[0][1], *drawn[1][1]]
    assert logs(tmp_path) == before and len(before) == 8
    click(s.lab, "open", curve=0, value="40")
    assert (
        asyncio.run(s.lab.wait(60)).experiment == s.lab.experiment == DIGITS.changed(attack=fl.SignFlip(malicious=0.4))
    )


def test_each_value_is_what_its_control_sets(screen):
    s = screen(fl.Experiment(task=fl.HeartDisease(), partition=fl.ByGroup(clients=8), rounds=1))
    first = s.lab.experiment
    assert len(s.lab.setup.axes) == 15
    for key in s.lab.setup.axes:
        axis = proposed_axis(s.lab.form.settings, key)
        name = [*axis.values][1]
        cell = CurveSweep(axis, s.lab.form.settings.copy()).experiment(name)
        assert s.lab.experiment == first and axis.with_values(axis.text) == axis
        assert cell == s.set(**{axis.key: axis.values[name]}) != first
        s.send(op="restore")


def test_refused_and_diverged_values_are_gaps(screen):
    s = screen(DIGITS.changed(attack=fl.SignFlip(scale=1000), rounds=12))
    s.lab.vary("aggregate", ["Mean", "median"], seeds=1)
    state = ended(s.lab)
    assert state["gaps"] == [["diverged", ""]] and state["cards"][0][0]["series"][0][1][0] is None
    s.set(attack="", rounds=1)
    s.lab.vary("clients", [0, 2, 2.5, 100_000], seeds=1)
    assert ended(s.lab)["gaps"] == [["refused", "", "refused", "refused"]]


def test_a_long_job_waits_and_finished_runs_are_reused(screen, tmp_path, monkeypatch):
    s = screen(DIGITS)
    own = s.start()
    monkeypatch.setattr("fedlab_widgets.widgets.state.curves.training.Training._forecast", lambda _: 100.0)
    s.send(op="vary", key="clients")
    assert ended(s.lab)["waiting"] and s.lab._state.selected_curves.training.progress == (1, 18)
    assert s.lab.sweeps["FedAvg"].data.seconds.tolist() == [own.history.seconds.sum()]
    click(s.lab, "seeds", value="50")
    click(s.lab, "start")
    until(lambda: s.lab._state.selected_curves.training.progress[0] > 2)
    click(s.lab, "stop")
    assert ended(s.lab)["start"] and 2 < s.lab._state.selected_curves.training.progress[0] < 300
    before = logs(tmp_path)
    click(s.lab, "values", value="2, 5")
    click(s.lab, "seeds", value="1")
    assert not ended(s.lab)["start"] and logs(tmp_path) == before


def test_a_run_is_adopted_only_if_it_equals_the_point(screen, tmp_path):
    point = DIGITS.changed(net=fl.Logistic(), rounds=1)
    settings = screen(point).lab.form.settings
    curve = CurveSweep(proposed_axis(settings, "clients").with_values([5]), settings.copy())
    curve.plan(tmp_path, {}, (), stop=lambda: False)
    folder = curve.runner.grid.folder(("5",), point.seed)
    others = {
        "partition": fl.IID(clients=4),
        "net": fl.MLP(hidden=(4,)),
        "local.lr": 0.3,
        "aggregate": fl.Median(),
        "encode": fl.TopK(),
        "attack": fl.SignFlip(),
        "rounds": 2,
        "seed": 1,
    }
    for path, value in others.items():
        other = point.changed(**{path: value})
        curve.adopt([(other, fl.run(other, tmp_path / path, progress=False).path)])
        assert not folder.exists(), path
    equal = fl.run(point, tmp_path / "equal", progress=False)
    curve.adopt([(point, equal.path)])
    assert fl.open_run(folder).history.equals(equal.history)


def test_a_curve_over_epsilon_states_the_automatic_rate(screen):
    e = fl.Experiment(task=fl.Digits(), rounds=2)
    rate = e.changed(local=e.local.private(0.1)).local.lr
    lab = screen(e).lab
    lab.vary("privatise", [0.1, math.inf], seeds=1)
    assert any(f"rate {rate}" in note for note in ended(lab)["sentence"]["notes"])


def test_typed_values_are_read_or_refused(screen, refused):
    lab = screen(DIGITS).lab
    epsilon, rules = proposed_axis(lab.form.settings, "privatise"), proposed_axis(lab.form.settings, "aggregate")
    assert [*epsilon.with_values("∞, 3 0.5;3").values.values()] == [0.5, 3, math.inf]
    assert [*rules.with_values("KRUM, trimmed_mean").values.values()] == ["krum", "trimmed_mean"]
    for text in ("1,5", "nan", "-1"):
        refused(lambda text=text: epsilon.with_values(text), text)
    refused(lambda: rules.with_values("medain"), "medain", "Median")
    refused(lambda: lab.vary("task"), "task")
    refused(lambda: lab.vary("clients", seeds=0), "0", "50")


def test_no_run_is_lost_to_later_ones_or_to_a_restart(screen, tmp_path, monkeypatch):
    s = screen(DIGITS)
    first = s.start()
    for seed in range(1, MAX_RUNS + 1):
        s.lab.form.settings.load(DIGITS.changed(seed=seed))
        s.start()
    assert first.path not in [run.path for run in s.lab.board.runs()]
    s.lab.form.settings.load(DIGITS.changed(aggregate="median"))
    last = s.start()
    assert s.lab.board.reference().path == first.path
    assert len({run.style for run in s.lab.board.runs()}) == MAX_RUNS
    s.lab.vary("clients", [2, 3], seeds=1)
    cards, settings = ended(s.lab)["cards"], s.set(rounds=7)
    ended(s.lab)
    monkeypatch.setattr("fedlab_widgets.widgets.lab.open_labs._OPEN", {})  # as after a restart
    again = fl.Lab(DIGITS, tmp_path, name=s.lab.name)
    again.board._handle_custom_msg({"op": "restore"}, [])
    until(lambda: again.experiment == settings)
    assert ended(again)["cards"] == cards and len(again._state.history.runs) == MAX_RUNS + 2
    click(again, "close")
    ended(again)
    assert (again.run.path, again.board.reference().path) == (last.path, first.path)
    again.retire()


def test_the_skew_slider_starts_where_clients_are_alike(screen):
    task = fl.from_arrays([[i / 300] for i in range(300)], [0, 1] * 150, group=[0, 1, 2] * 100)
    s = screen(fl.Experiment(task=task, partition=fl.ByGroup(clients=3)))
    s.set(parameter=s.lab.setup.state["controls"]["parameter"]["stops"][0])
    counts = Preview.of(s.lab.experiment).groups
    assert (counts.amax(0) - counts.amin(0)).max() <= 1


def test_curves_are_named_after_what_they_trained(screen):
    s = screen(DIGITS.changed(aggregate="median"))
    s.lab.vary("Malicious", [0, 20.5], seeds=1)
    state = ended(s.lab)
    assert (state["curves"], state["values"]) == (["Median"], ["0", "20"])
    s.set(aggregate="mean")
    s.lab.vary("method", ["krum", "trimmed-mean"], seeds=1)
    assert "Median" not in ended(s.lab)["curves"]
    s.set(method="fedprox")
    s.lab.vary("method")
    with pytest.raises(fl.BadInput, match="Method"):
        ended(s.lab)
    assert len(s.lab.board.curves["curves"]) == 1
    s.set(method="fedavg", aggregate="median")
    s.send(op="vary", key="malicious")
    assert ended(s.lab)["cards"] == state["cards"]


def test_the_curve_of_earlier_code_keeps_its_points(screen):
    cell = {"__name__": "__main__"}
    exec("SIGN = 1\ndef signed(updates, weights):\n    return SIGN * updates.mean(0)", cell)
    lab = screen(DIGITS.changed(aggregate=cell["signed"])).lab
    lab.vary("clients", [2], seeds=1)
    (accuracy,) = ended(lab)["cards"][0][0]["series"][0][1]
    cell["SIGN"] = -1
    click(lab, "values", value="2; 3")
    first, second = (series[1] for series in ended(lab)["cards"][0][0]["series"])
    assert first == [accuracy, None] and max(second) < accuracy
    exec(lab.code.source(), cell)
    assert cell["figure"].data["mean"][:4].dropna().tolist() == [accuracy, *second]


def test_the_chosen_entry_keeps_its_values(screen):
    e = DIGITS.changed(partition=fl.Dirichlet(clients=5, alpha=3), method=fl.FedProx(mu=0.3))
    settings = screen(e).lab.form.settings
    assert (
        outcome(settings, "partition", "dirichlet").experiment == outcome(settings, "method", "fedprox").experiment == e
    )


def test_a_share_must_be_whole_clients_of_each_curve(screen, refused):
    s = screen(DIGITS)
    axis = proposed_axis(s.lab.form.settings, "malicious").with_values([20, 40])
    refused(lambda: axis.check_clients(4), "40", "4 clients")
    refused(lambda: axis.with_values("0; 0.2"), "0.2", "20")
    s.set(clients=51)
    axis.check_clients(51)
    assert CurveSweep(axis, s.lab.form.settings.copy()).experiment("40").attack.malicious == 0.4


def test_a_huge_error_gets_a_logarithmic_axis(screen):
    task = fl.from_arrays([[i / 200] for i in range(200)], [i / 7 for i in range(200)])
    lab = screen(DIGITS.changed(task=task, net=fl.Logistic(), attack=fl.SignFlip(scale=1000))).lab
    lab.vary("malicious", [0, 40], seeds=2)
    error, _, cost = (plots[0] for plots in ended(lab)["cards"])
    low, high = error["log_limits"]
    assert low > 0 and all(low < mean < high for mean in error["series"][0][1]) and cost["log_limits"] is None
    assert fl.plot_sweeps(lab.sweeps).figure.layout.yaxis.type == "log"


def test_groups_without_a_favourable_class_are_compared_by_accuracy(screen):
    data = fl.Digits().load()
    lab = screen(DIGITS.changed(task=fl.from_arrays(data.x, data.y, group=data.y % 3))).lab
    lab.vary("clients", [4], seeds=1)
    gap = next(plot for plot in ended(lab)["cards"][1] if plot["metric"] == "group_gap")
    run = lab._state.selected_curves.run
    expected = run.groups.accuracy.max() - run.groups.accuracy.min()
    assert gap["series"][0][1] == pytest.approx([100 * expected])
    effect = fl.difference(fl.run(run.experiment.changed(aggregate="median"), progress=False), run).effects["group_gap"]
    assert effect.after == pytest.approx(expected) and 0 < effect.margin < 1
