"""Several threads of one process may use the same world, and the caller's own torch is as it was afterwards."""

import threading

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.threads import one_thread, stay_on_one_thread
from fedlab_widgets.engine import loop
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.runs import preparation


@pytest.mark.slow
@pytest.mark.parametrize("net", [fl.MLP(), fl.CNN()], ids=["mlp", "cnn"])
def test_runs_side_by_side_in_threads_come_out_as_alone(net):
    e = fl.Experiment(task=fl.Digits(), net=net, partition=fl.IID(clients=4), rounds=2)
    plan, executor = preparation.ready(e, None, "cpu")

    def ended():
        state = begin(plan)
        with one_thread():
            for _, now in loop.rounds(plan, state, executor):
                state = now or state
        return state.model

    alone, came = ended(), []
    threads = [threading.Thread(target=lambda: came.append(ended())) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(came) == 4 and all(model.equal(alone) for model in came)


@pytest.fixture
def four():
    before = torch.get_num_threads()
    torch.set_num_threads(4)
    yield
    torch.set_num_threads(before)


def elsewhere(work):
    """What a new thread says."""
    said = []
    thread = threading.Thread(target=lambda: said.append(work()))
    thread.start()
    thread.join()
    return said[0]


def test_a_run_takes_one_thread_of_its_own_and_leaves_others_theirs(four):
    with one_thread():
        assert torch.get_num_threads() == 1 and elsewhere(torch.get_num_threads) == 4
        with one_thread():   # a cell inside a run
            assert torch.get_num_threads() == 1
        assert torch.get_num_threads() == 1
    assert torch.get_num_threads() == 4


def test_a_short_run_that_ends_while_a_long_one_goes_on_gives_its_threads_back(four):
    begun, done = threading.Event(), threading.Event()

    def long():
        with one_thread():
            begun.set()
            done.wait(20)
            return torch.get_num_threads()

    said = []
    thread = threading.Thread(target=lambda: said.append(long()))
    thread.start()
    begun.wait(20)
    with one_thread():
        pass
    assert torch.get_num_threads() == 4
    done.set()
    thread.join()
    assert said == [1] and elsewhere(torch.get_num_threads) == 4


def test_a_worker_stays_on_one_thread(four):
    assert elsewhere(lambda: (stay_on_one_thread(), torch.get_num_threads())) == (4, 1)
    assert torch.get_num_threads() == elsewhere(torch.get_num_threads) == 4


SCRIPT = """
import sys, threading, time
import torch
from fedlab_widgets.core.threads import aside, ending

def late():
    while threading.main_thread().is_alive():
        time.sleep(0.01)
    import concurrent.futures.process

def work():
    while not ending():
        torch.randn(300, 300) @ torch.randn(300, 300)

sys.stderr = sys.stdout
aside(work)
aside(late)
"""


@pytest.mark.release
def test_a_process_ends_quietly_while_background_work_computes_or_imports(python):
    """Alone on its thread, torch aborts a process that ends meanwhile. And some modules, such as scikit-learn's, cannot
    be imported once threads are shut down."""
    assert python(SCRIPT) == ""
