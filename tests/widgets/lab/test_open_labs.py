"""Which lab a new one replaces: cells are run in an IPython shell."""

import asyncio
import threading

import pytest
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

import fedlab_widgets as fl
from fedlab_widgets.widgets.lab import open_labs
from tests.widgets.lab.driving import click, end

pytestmark = pytest.mark.slow
QUICK = fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), partition=fl.IID(clients=3), rounds=3)
LAB = "fl.Lab(QUICK, out)"


@pytest.fixture
def cell(tmp_path, monkeypatch):
    """cell(code, id, page) -> the value of the expression."""
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path / "ipython"))
    monkeypatch.setattr(open_labs, "_OPEN", {})
    shell = InteractiveShell(user_ns={"fl": fl, "QUICK": QUICK, "out": tmp_path / "runs"},
                             config=Config(HistoryManager={"enabled": False}))
    shell.restore_sys_module_state()
    monkeypatch.setattr("IPython.get_ipython", lambda: shell)

    def run(code, cell_id=None, page="first"):
        shell.parent_header = {"header": {"session": page}}
        shell.run_cell(f"made = {code}", cell_id=cell_id).raise_error()
        return shell.user_ns["made"]

    yield run
    for lab in open_labs._OPEN:
        end(lab)


def are_open(*labs):
    return [lab.comm is not None for lab in labs]


def paused(lab):
    click(lab, "step")
    return lab


def test_only_the_same_cell_replaces_a_lab(cell):
    first, second = paused(cell(LAB, "a")), cell(LAB, "b")
    assert are_open(first, second) == [True, True] and second._state.trainer is not first._state.trainer
    edited = cell("fl.Lab(out=out)", "a")
    assert are_open(first, second, edited) == [False, True, True]
    assert edited._state.trainer is first._state.trainer and edited.experiment == QUICK


def test_a_new_cell_does_not_inherit_the_settings_of_another(cell):
    cell(LAB, "a")
    assert cell("fl.Lab()", "b").experiment == fl.Experiment()


def test_two_labs_of_one_cell_are_replaced_in_order(cell):
    old = cell(f"{LAB}, {LAB}", "a")
    paused(old[1])
    assert are_open(*old) == [True, True]
    new = cell(f"{LAB}, {LAB}", "a")
    assert are_open(*old, *new) == [False, False, True, True]
    assert [lab._state.trainer is old[1]._state.trainer for lab in new] == [False, True]


def test_without_cell_ids_the_code_identifies_the_cell(cell):
    first, other, again = cell(LAB), cell("fl.Lab(QUICK)"), cell(LAB)
    assert are_open(first, other, again) == [False, True, True]


def test_a_reloaded_page_with_new_cell_ids_gets_its_run_back(cell):
    first = paused(cell(LAB, "a"))
    assert cell(LAB, "new", page="reloaded")._state.trainer is first._state.trainer


def test_a_name_replaces_across_cells_and_nothing_else_does(cell):
    named = paused(cell("fl.Lab(QUICK, out, name='x')", "a"))
    plain = cell(LAB, "a")
    again = cell("fl.Lab(name='x')", "b")
    assert are_open(named, plain, again) == [False, True, True] and again._state.trainer is named._state.trainer


def test_a_lab_made_outside_a_cell_leaves_those_of_cells_open(cell):
    assert are_open(cell(LAB, "a"), fl.Lab(QUICK), fl.Lab(QUICK)) == [True, False, True]


def test_the_oldest_idle_labs_are_closed_and_their_threads_end(cell, monkeypatch):
    monkeypatch.setattr(open_labs, "MOST", 2)
    busy = paused(cell(LAB, "busy"))
    before = set(threading.enumerate())
    oldest = cell(LAB, "oldest")
    thread, = (each for each in set(threading.enumerate()) - before if each.name == "fedlab board")
    assert are_open(busy, oldest, cell(LAB, "c"), cell(LAB, "d")) == [True, False, True, True]
    thread.join(20)
    assert not thread.is_alive() and len(open_labs._OPEN) == 3


def test_two_labs_train_at_once_into_folders_of_their_own(cell):
    labs = cell(LAB, "a"), cell(LAB, "b")
    for lab in labs:
        lab.bar.speed.value = 0.0
    for lab in labs:
        lab.start()
    one, other = (asyncio.run(lab.wait(120)) for lab in labs)
    assert one.path != other.path and one.status == other.status == "finished"
    assert [row["loss"] for row in one.rows] == [row["loss"] for row in other.rows]
