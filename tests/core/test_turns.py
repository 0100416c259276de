"""Cells and background threads take turns with the process's generators, and Ctrl-C leaves nothing changed."""

import random
import signal
import sys
import threading
import time
from types import ModuleType

import numpy as np
import pytest
import torch
from IPython.core.error import InputRejected
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

import fedlab_widgets as fl
from fedlab_widgets.core.random import turns
from fedlab_widgets.core.random.rng import seeded, seeded_around
from fedlab_widgets.core.threads import Pool, aside, one_thread

SEEDED_CELL = "seed_all(7); time.sleep(0.002); found.append(draw())"


def draw():
    return np.random.rand(), np.random.randn(), random.random(), float(torch.rand(()))


def seed_all(seed):
    for set_seed in (torch.manual_seed, np.random.seed, random.seed):
        set_seed(seed)


def stream(seed, count):
    with seeded(seed):
        return [draw() for _ in range(count)]


@pytest.fixture
def cell(tmp_path, monkeypatch):
    """cell(code, **names) runs a cell, and returns the list `found`."""
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    shell = InteractiveShell(user_ns=globals() | {"found": []}, config=Config(HistoryManager={"enabled": False}))
    shell.restore_sys_module_state()
    monkeypatch.setattr("IPython.get_ipython", lambda: shell)

    def run(code, **names):
        shell.user_ns.update(names)
        shell.run_cell(code).raise_error()
        return shell.user_ns["found"]

    yield run
    assert not turns._QUEUE


class Training:
    """A background thread that draws from its own seed until it is closed, in a pool inside a seeded round."""

    def __init__(self, seed):
        self.seed, self.drawn, self.is_closed, self.has_drawn = seed, [], False, threading.Event()
        self.thread = aside(self._round)

    def _round(self):
        with seeded_around(0, in_background=True), Pool(1) as pool:
            pool.submit(self._client).result()
            self.afterwards = draw()

    def _client(self):
        with seeded(self.seed):
            while not self.is_closed:
                self.drawn.append(draw())
                self.has_drawn.set()
                time.sleep(0.001)
                turns.poll()

    def await_draw(self):
        self.has_drawn.clear()
        assert self.has_drawn.wait(60)

    def assert_undisturbed(self):
        self.is_closed = True
        turns.join(self.thread)
        assert self.drawn == stream(self.seed, len(self.drawn)) and [self.afterwards] == stream(0, 1)


def test_cells_and_two_background_threads_keep_their_own_numbers(cell):
    labs = cell("found += Training(1), Training(2); seed_all(7); time.sleep(0.05); found.append(draw())")[:2]
    for _ in range(5):
        for lab in labs:
            lab.await_draw()
        found = cell("found.append(draw())")
    assert found[2:] == stream(7, 6)
    for lab in labs:
        lab.assert_undisturbed()


@pytest.mark.parametrize(
    "waiting",
    [
        "while not lab.drawn: await __import__('asyncio').sleep(0.001)",
        "while not lab.drawn: turns.give_way()",
        "lab.is_closed = True; turns.join(lab.thread)",
    ],
)
def test_a_cell_that_waits_for_the_thread_lets_it_work_and_keeps_its_numbers(cell, waiting):
    found = cell(f"seed_all(7); lab = Training(1); found += lab, draw()\n{waiting}\nfound.append(draw())")
    assert found[1:] == stream(7, 2)
    found[0].assert_undisturbed()


def test_a_cell_gets_a_lock_whose_holder_waits_for_the_turn(cell):
    lock, is_held, drawn = turns.Lock(), threading.Event(), []

    def load():
        with lock:
            is_held.set()
            drawn.extend(stream(1, 2))

    code = "aside(load); is_held.wait()\nwith seeded(7):\n    with lock: found += [*drawn, draw()]"
    assert cell(code, lock=lock, is_held=is_held, drawn=drawn, load=load) == stream(1, 2) + stream(7, 1)


def test_a_cell_that_is_interrupted_while_it_waits_does_not_run(cell, monkeypatch):
    is_inside, may_end, drawn = threading.Event(), threading.Event(), []

    def train():
        with seeded(1):
            is_inside.set()
            may_end.wait(60)
            drawn.append(draw())

    thread = aside(train)
    is_inside.wait(60)
    with monkeypatch.context() as patched, pytest.raises(InputRejected):
        patched.setattr(turns._CHANGED, "wait", lambda _: signal.default_int_handler(signal.SIGINT, None))
        cell(SEEDED_CELL)
    may_end.set()
    thread.join()
    assert drawn == stream(1, 1) and cell(SEEDED_CELL) == stream(7, 1)


def test_a_forecast_and_an_evaluation_leave_the_generators_and_show_hooks_the_whole_cohort(tmp_path):
    class Pick(fl.Method):
        def before(self, server):
            server.clients = random.sample(list(server.clients), 3)

    x, y = np.eye(40, 3), np.arange(40) % 2
    task = fl.from_arrays(x, y, metrics={"accuracy": "accuracy", "drawn": lambda y, predictions: np.random.rand()})
    net = torch.nn.Sequential(torch.nn.Linear(3, 2), torch.nn.Dropout())
    e = fl.Experiment(task=task, net=net, partition=fl.IID(clients=4), method=Pick(), rounds=1)
    run = fl.run(e, tmp_path / "run", progress=False)
    seed_all(7)
    e.forecast()
    run.evaluate(x, y)
    assert [draw()] == stream(7, 1)


def test_a_thread_that_a_widget_starts_does_not_wait_for_a_cell_to_end(cell):
    lab = Training(1)
    lab.await_draw()
    assert cell(SEEDED_CELL) == stream(7, 1)
    lab.assert_undisturbed()


def test_ctrl_c_at_any_line_leaves_threads_generators_and_locks_as_they_were():
    def step():
        with one_thread(), seeded_around(1), torch.no_grad(), seeded(2):
            draw()

    def interrupting(frame, event, _):
        lines[0] -= 1
        if lines[0] == 0:
            signal.raise_signal(signal.SIGINT)
        # The interpreter handles no signal between a `with` statement and its manager's methods.
        return None if frame.f_code.co_name == "step" else interrupting

    step()
    expected, lines, kept = stream(7, 1), [0], []
    threads, handler = torch.get_num_threads(), signal.signal(signal.SIGINT, signal.default_int_handler)
    torch.set_num_threads(2)
    try:
        for line in range(1, 10**6, 3):
            lines[0] = line
            seed_all(7)
            try:
                sys.settrace(interrupting)
                step()
                sys.settrace(None)
                if lines[0] > 0:
                    break
                for _ in range(60_000):
                    time.sleep(0.001)
            except KeyboardInterrupt as interrupt:
                sys.settrace(None)
                kept.append(interrupt)  # a notebook keeps the traceback, and with it any unfinished generator
            assert len(kept) == line // 3 + 1
            assert (torch.get_num_threads(), torch.is_grad_enabled(), type(torch.random)) == (2, True, ModuleType)
            assert [draw()] == expected and not turns._QUEUE and not turns.party().lock._is_owned()
            assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    finally:
        torch.set_num_threads(threads)
        signal.signal(signal.SIGINT, handler)
    assert len(kept) > 50
