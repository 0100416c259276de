"""The lab from Python: its traits, single controls and views, live training, and a history that outlives it."""

import asyncio
import shutil
import threading
from contextvars import ContextVar

import ipywidgets as w
import pytest
import torch
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets.widgets.lab import open_labs
from fedlab_widgets.widgets.state.settings.numbers import numbers_of, stops_of

from .driving import click, end, runner, until

SMALL = fl.Experiment(task=fl.Points(rows=120), partition=fl.Dirichlet(clients=3), net=fl.Logistic(), rounds=4)


@pytest.fixture
def make(tmp_path):
    labs = []

    def lab(experiment=SMALL, is_paced=False, **how):
        labs.append(fl.Lab(experiment, tmp_path, name=str(tmp_path), **how))
        if not is_paced:
            labs[-1].bar.speed.value = 0.0
        return labs[-1]

    yield lab
    for each in labs:
        end(each)


def ended(lab):
    return asyncio.run(lab.wait(120))


def trained(lab):
    lab.start()
    return ended(lab)


@pytest.mark.slow
def test_traits_are_observed_and_linked(make):
    lab, runs, experiments, slider = make(), [], [], w.IntSlider(max=4)
    lab.observe(lambda change: runs.append(change.new), "run")
    lab.observe(lambda change: experiments.append((change.old.rounds, change.new.rounds)), "experiment")
    w.link((lab, "round"), (slider, "value"))
    first = trained(lab)
    lab.experiment = lab.experiment.changed(rounds=3)
    second = trained(lab)
    assert runs == [first, second] and experiments == [(4, 3)] and slider.value == 3
    slider.value = 2
    assert lab.board.round == 2
    lab.run, lab.client = first, 1
    assert (runs[-1], lab.experiment, slider.value, lab.board.client) == (first, SMALL, 4, 1)
    lab.board._handle_custom_msg({"op": "client", "client": 2}, [])
    assert lab.client == 2
    lab.experiment = SMALL.changed(**{"partition.clients": 2})
    assert lab.client is None


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("experiment", "fedprox", ["experiment", "fedprox"]),
        ("experiment", SMALL.changed(rounds=9), ["rounds", "4"]),
        ("run", "runs/001", ["run", "runs/001"]),
        ("round", 5, ["round", "5", "4"]),
        ("round", 1.5, ["round", "1.5"]),
        ("client", 3, ["client", "3", "2"]),
        ("client", True, ["client", "True"]),
    ],
)
def test_a_bad_value_is_refused_and_changes_nothing(make, refused, name, value, words):
    lab = make(fixed={"rounds": 4})
    refused(lambda: setattr(lab, name, value), *words)
    assert (lab.experiment, lab.run, lab.round, lab.client) == (SMALL, None, 0, None)


def test_observers_run_on_the_loop_in_the_cells_context_also_after_a_rerun(make):
    cell_number = ContextVar("cell")

    async def cell(number):
        cell_number.set(number)
        lab, heard, slider = make(live=True), [], w.IntSlider(max=4)
        until(lambda: lab.run)  # the run ends before the cell reaches `observe`
        lab.client = 0
        lab.observe(lambda change: heard.append((change.new, cell_number.get(), threading.current_thread())), "run")
        w.link((lab, "round"), (slider, "value"))
        cell_number.set(None)
        run = await lab.wait(120)
        assert heard == [(run, number, threading.current_thread())] and slider.value == 4
        lab.round = 2
        assert slider.value == 2 and not lab._problem.value
        return run

    assert asyncio.run(cell(1)) is asyncio.run(cell(2))


def test_a_cell_that_blocks_the_loop_hears_of_each_run_when_it_polls(make):
    async def cell():
        lab, heard = make(), []
        lab.observe(lambda change: heard.append(change.new.experiment.rounds), "run")
        for rounds in (1, 2):
            lab.experiment = SMALL.changed(rounds=rounds)
            lab.start()
            until(lambda: not lab.busy)
        return [*heard]

    assert asyncio.run(cell()) == [1, 2]


def test_a_control_works_in_interact(make):
    lab, seen = make(), []
    w.interactive(lambda alpha: seen.append(alpha), alpha=lab.control("partition.alpha"))
    lab.experiment = SMALL.changed(**{"partition.alpha": 2.0})
    assert seen[-1] == 2


def test_an_observers_exception_is_shown_and_the_run_goes_on(make):
    lab = make()
    lab.observe(lambda change: 1 / 0, ["round", "run"])
    assert trained(lab).status == "finished" and len(lab.board.table()) == 4
    assert "ZeroDivisionError" in lab._problem.value and "ZeroDivisionError" in lab.board.controls["problem"]


@pytest.mark.slow
def test_an_observer_can_start_the_next_run(make):
    lab, rounds = make(), []

    def again(change):
        rounds.append(change.new.experiment.rounds)
        if rounds[-1] > 2:
            lab.experiment = lab.experiment.changed(rounds=rounds[-1] - 1)
            lab.start()

    lab.observe(again, "run")
    assert trained(lab).experiment.rounds == 2 and rounds == [4, 3, 2]


@pytest.mark.slow
def test_any_number_is_a_control_and_an_axis(make, refused):
    class Shrunk(fl.Mean):
        """The mean."""

        tau: float = Field(0.5, gt=0, le=1)

    lab = make(SMALL.changed(aggregate=Shrunk(), method=fl.FedProx(), rounds=1))
    for path, value in (("local.lr", 0.03), ("aggregate.tau", 0.25), ("method.mu", 0.5), ("partition.alpha", 7)):
        control, twin, before = lab.control(path), lab.control(path), lab.experiment
        heard = []
        twin.observe(heard.append, "value")
        control.value = value
        assert lab.experiment == before.changed(**{path: value}) and [change.new for change in heard] == [value]
        (key,) = control.cells[0]
        assert control.state["controls"][key]["kind"] == "slider"
    refused(lambda: setattr(lab.control("aggregate.tau"), "value", 2), "tau", "2")
    refused(lambda: lab.control("local.lrr"), "local.lrr", "local.lr")
    refused(lambda: lab.view("convergance"), "convergance", "convergence")
    lab.vary("aggregate.tau", [0.1, 1], seeds=1)
    ended(lab)
    (sweep,) = lab.sweeps.values()
    assert [fl.open_run(sweep.path / folder).experiment.aggregate.tau for folder in sweep.data.folder] == [0.1, 1]


@pytest.mark.parametrize("name", ["dp-fedavg", "scaffold", "backdoor"])
def test_a_slider_has_its_own_value_and_only_valid_ones(name):
    e = fl.recipe(name)
    for path in numbers_of(e):
        stops = stops_of(e, path, e)
        assert len(stops) > 1 and [*stops] == sorted({*stops}), path
        assert fl.experiments.paths.value_at(e, path) in stops, path


@pytest.mark.slow
def test_live_replaces_the_run_in_progress_and_reuses_finished_ones(make, tmp_path):
    lab = make(live=True, show=["local.lr"], views=["convergence"])
    first = ended(lab)
    lab.experiment = SMALL.changed(rounds=100_000)
    until(lambda: lab.round > 0 and lab.run is None)
    lab.experiment = SMALL.changed(**{"local.lr": 0.2})
    second = ended(lab)
    assert second.experiment.local.lr == 0.2 and second.status == "finished"
    lab.experiment = SMALL
    assert ended(lab) is first and [run.run for run in lab._state.history.runs] == [first, second]
    until(lambda: {path.resolve() for path in tmp_path.iterdir()} == {first.path.resolve(), second.path.resolve()})


def test_only_the_first_run_is_slowed_down(make):
    lab, paces = make(is_paced=True), []
    for _ in range(2):
        lab.start()
        paces.append(runner(lab).seconds_a_round)
        click(lab, "stop")
        ended(lab)
    assert paces == [2, 0]


def with_module(width):
    return SMALL.changed(net=torch.nn.Sequential(torch.nn.Linear(2, width), torch.nn.Linear(width, 2)))


@pytest.mark.slow
def test_an_edited_cell_compares_its_model_with_the_earlier_one(make):
    first = trained(make(with_module(2)))
    lab = make(with_module(8))
    assert lab.board.edited and trained(lab).experiment != first.experiment
    assert lab.board.reference().path == first.path.resolve()


SCRIPT = """
import asyncio, sys, torch
import fedlab_widgets as fl
sys.argv[0] = {notebook!r}
net = torch.nn.Sequential(torch.nn.Linear(2, 4), torch.nn.Linear(4, 2))
lab = fl.Lab(fl.Experiment(task=fl.Points(rows=120), partition=fl.IID(clients=2), net=net, rounds=1), {out!r})
lab.bar.speed.value = 0.0
wait = lambda: asyncio.run(lab.wait(120))
if lab.board.controls["restore"]:
    lab.board._handle_custom_msg({{"op": "restore"}}, [])
else:
    lab.start(), wait(), lab.vary("clients", [2, 3], seeds=1), wait(), lab.vary("local.lr", [0.2], seeds=2)
wait()
print(lab._problem.value, len(lab._state.history.runs), lab.run.predict(torch.zeros(1, 2)))
print([figure.curves[0].sweep.data.loss.tolist() for figure in lab._state.history.variations])
"""


@pytest.mark.slow
def test_runs_and_curves_of_an_own_module_return_after_a_restart(python, tmp_path):
    before, after = (python(SCRIPT.format(notebook="a.ipynb", out=str(tmp_path))) for _ in range(2))
    assert before == after and before.startswith(" 1 ")


def test_two_notebooks_in_one_folder_have_notes_of_their_own(tmp_path, monkeypatch):
    def opened(notebook):
        (tmp_path / notebook).touch()
        monkeypatch.setattr("sys.argv", [str(tmp_path / notebook)])
        monkeypatch.setattr(open_labs, "_OPEN", {})  # as after a restart
        lab = fl.Lab(SMALL, tmp_path)
        lab.bar.speed.value = 0.0
        return lab

    paths = {}
    for notebook in ("a.ipynb", "b.ipynb"):
        lab = opened(notebook)
        assert not lab.board.controls["restore"]
        paths[notebook] = trained(lab).path.resolve()
        end(lab)
    for notebook, path in paths.items():
        lab = opened(notebook)
        lab.board._handle_custom_msg({"op": "restore"}, [])
        assert [run.path for run in lab._state.history.runs] == [path]
        end(lab)


@pytest.mark.slow
def test_a_figure_goes_into_a_box(make):
    figure = trained(make()).figure("convergence")
    (child,) = w.VBox([figure.widget()]).children
    assert "<svg" in child.value


def test_a_lab_that_was_replaced_gives_no_parts(tmp_path):
    old, new = (fl.Lab(out=tmp_path, name="twice") for _ in range(2))
    for part in (lambda: old.view("stage"), lambda: old.control("local.lr")):
        with pytest.raises(fl.BadInput, match="name="):
            part()
    new.retire()


@pytest.mark.slow
def test_a_live_lab_trains_again_if_the_run_that_it_takes_over_was_deleted(tmp_path):
    e = fl.Experiment(task="digits", net="logistic", rounds=1)
    first = asyncio.run(fl.Lab(e, tmp_path, name="deleted", live=True).wait(120))
    shutil.rmtree(first.path)
    lab = fl.Lab(e, tmp_path, name="deleted", live=True)
    assert asyncio.run(lab.wait(120)).path.exists()
    lab.retire()
