"""Where a run can be: the dropdown of devices and its figures, and the cluster behind an address."""

import asyncio
import socket
import sys
import threading
import time

import psutil
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, RoundEnded, Started
from fedlab_widgets.engine.execution import hardware, ray_connection
from fedlab_widgets.engine.execution.ray_connection import Node
from fedlab_widgets.widgets.lab import cluster_field
from fedlab_widgets.widgets.lab.lab import Lab
from fedlab_widgets.widgets.lab.run_bar import RunBar
from fedlab_widgets.widgets.state.lab_state import LabState
from fedlab_widgets.widgets.state.run_options import RunOptions
from fedlab_widgets.widgets.state.settings.settings import Settings

pytestmark = pytest.mark.slow

MANY = "a Ray cluster"


@pytest.fixture
def two_cards(monkeypatch):
    """A machine with two graphics cards, the second nearly full."""
    free = {0: 30 * 10**9, 1: 2 * 10**9}
    monkeypatch.setattr(torch.cuda, "is_available", lambda: True)
    monkeypatch.setattr(torch.cuda, "device_count", lambda: 2)
    monkeypatch.setattr(torch.cuda, "get_device_name", lambda i: f"Card {'AB'[i]}")
    monkeypatch.setattr(torch.cuda, "mem_get_info", lambda i: (free[i], 40 * 10**9))
    monkeypatch.setattr(hardware, "trouble", lambda device: "")
    return free


def bar_of(device=None):
    return RunBar(LabState(Settings(fl.Experiment()), RunOptions(device)))


def labels(picker):
    return [text for text, _ in picker.options]


def test_the_processor_says_its_free_memory(monkeypatch):
    monkeypatch.setattr(torch.cuda, "is_available", lambda: False)
    memory = psutil.virtual_memory()
    monkeypatch.setattr(psutil, "virtual_memory", lambda: memory._replace(available=17 * 10**9, total=34 * 10**9))
    monkeypatch.setattr(hardware.machine, "processors", lambda: 2)
    assert labels(bar_of().devices) == ["auto (CPU: no GPU found)", "CPU, 2 cores, 17 GB of 34 GB free", MANY]


def test_what_is_free_here_is_more_than_nothing_and_at_most_all():
    cpu = hardware.cpu()
    assert 0 < cpu.free <= cpu.total and cpu.total == psutil.virtual_memory().total


def test_every_card_is_an_option(two_cards):
    bar = bar_of()
    picker = bar.devices
    assert picker.value == "auto" and labels(picker)[0] == "auto (cuda:0, or the CPU for a small run)"
    assert labels(picker)[2:] == ["cuda:0, Card A, 30 GB of 40 GB free", "cuda:1, Card B, 2 GB of 40 GB free", MANY]
    picker.set_state({"index": 3})   # what the page sends
    assert bar._state.options.device == "cuda:1"


def test_a_device_that_is_not_there_is_refused(two_cards):
    with pytest.raises(fl.BadInput, match="cuda:5"):
        bar_of("cuda:5")
    assert bar_of("cuda").devices.value == "cuda:0"


def test_what_is_chosen_is_what_a_run_takes(tmp_path):
    picker = bar_of("cpu").devices
    run = fl.run(fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), rounds=1), out=tmp_path / "run",
                 device=picker.value)
    assert run.status == "finished"


# --- a cluster ------------------------------------------------------------------------------------------------------

def wait_for(condition, seconds=60):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "it never came"
        time.sleep(0.05)


@pytest.fixture(scope="module")
def cluster(ray_home):
    """A machine with a CPU and a quarter of a gigabyte: its address, and how to end it."""
    ray = pytest.importorskip("ray")
    if sys.platform != "linux":
        pytest.skip("Ray's clusters are tested on Linux")
    from ray.cluster_utils import Cluster

    made = Cluster(initialize_head=True, head_node_args={
        "num_cpus": 1, "memory": 256 * 10**6, "object_store_memory": 80 * 10**6, "include_dashboard": False,
        "include_log_monitor": False, "no_monitor": True, "temp_dir": ray_home})
    yield made
    ray.shutdown()
    made.shutdown()


@pytest.fixture
def bar():
    made = bar_of()
    yield made
    made.devices.value = "auto"   # nobody watches any more


def test_the_address_is_asked_for_with_the_cluster_only(bar):
    for device, expected in (("auto", (None, "auto")), ("cluster", (fl.Ray(None), "auto")), ("cpu", (None, "cpu"))):
        bar.devices.value = device
        where = bar._state.options.where(fl.Experiment())
        assert (where["executor"], where["device"]) == expected
        assert bar.cluster.layout.display == ("" if device == "cluster" else "none")


def test_what_is_wrong_with_an_address_is_said_beneath_it(bar):
    bar.devices.value = "cluster"
    with socket.socket() as unanswered:
        unanswered.bind(("127.0.0.1", 0))
        bar.cluster.address.value = f"127.0.0.1:{unanswered.getsockname()[1]}"   # as the page sends it, on Enter
        wait_for(lambda: "Connecting" not in bar.cluster.said.value)
    assert "no Ray cluster responds there" in bar.cluster.said.value and 'role="alert"' in bar.cluster.said.value
    assert not bar.cluster.machines.value


def test_an_address_typed_while_another_is_tried(bar, monkeypatch):
    """The last one counts."""
    tried, go = [], threading.Event()

    def join(address):
        tried.append(address)
        go.wait(30)
        raise fl.BadInput(f"not at {address}")

    monkeypatch.setattr(ray_connection, "join", join)
    bar.cluster.address.value = "one"
    wait_for(lambda: tried)
    bar.cluster.address.value = "two"
    go.set()
    wait_for(lambda: "not at" in bar.cluster.said.value)
    assert tried == ["one", "two"] and "not at two" in bar.cluster.said.value


def test_machines_and_their_load_in_a_table():
    """Two machines, one with a quarter of its four CPUs, half of its two GPUs and 12 of 80 MB of store in use."""
    text = cluster_field.table([Node("a<b", (1.0, 4.0), (1.0, 2.0), 16e9, (12e6, 80e6)),
                                Node("c", (0.0, 2.0), (0.0, 0.0), 8e9, (0.0, 80e6))])
    assert "2 machines in the cluster, 1 of 6 CPUs in use" in text and "a&lt;b" in text
    shares = [part.split("%")[0] for part in text.split("--share:")[1:]]
    assert shares == ["25", "50", "15", "0", "0"] and text.count("<td>none</td>") == 1   # GPUs of c
    assert "1 of 4</td>" in text and "12 MB of 80 MB</td>" in text and "<td>16 GB</td>" in text
    assert "GPUs" not in cluster_field.table([Node("c", (0.0, 2.0), (0.0, 0.0), 8e9, (0.0, 80e6))])
    assert cluster_field.table([]) == ""


@pytest.mark.release
def test_a_lab_runs_on_a_cluster_and_shows_what_it_does(cluster, tmp_path):
    import ray

    quick = fl.Experiment(name="quick", task=fl.Digits(), partition=fl.IID(clients=4), net=fl.MLP(hidden=(8,)),
                          rounds=3)
    lab = Lab(quick, out=tmp_path, name="on a cluster")
    lab.bar.speed.value, lab.bar.devices.value = 0.0, "cluster"
    lab.bar.cluster.address.value = cluster.address
    wait_for(lambda: "0 of 1" in lab.bar.cluster.machines.value)
    assert "<td>256 MB</td>" in lab.bar.cluster.machines.value and not lab.bar.cluster.said.value
    busy = ray.remote(lambda: time.sleep(5)).remote()
    wait_for(lambda: "1 of 1" in lab.bar.cluster.machines.value)
    ray.get(busy)
    lab.start()
    wait_for(lambda: lab.bar.cluster.address.disabled)
    run = asyncio.run(lab.wait(120))
    settings = next(e.settings for e in run.events if isinstance(e, Started))
    assert settings["executor"] == "ray" and settings["address"] == cluster.address
    alone = fl.run(quick, out=tmp_path / "alone", progress=False)
    facts = lambda r: [e.fixed() for e in r.events if isinstance(e, (Evaluated, RoundEnded))]  # noqa: E731
    assert facts(run) == facts(alone)
    wait_for(lambda: not lab.bar.cluster.address.disabled)
    lab.retire()


@pytest.mark.release
def test_a_cluster_that_goes_away_is_said(cluster, bar, monkeypatch):
    """The last of this file: it ends the cluster, at the worst moment, between the guard's probe and its query."""
    def answers_and_goes(address):
        if alive := answers(address):
            cluster.head_node.kill_all_processes(check_alive=False, allow_graceful=False)
        return alive

    answers = ray_connection.answers
    bar.devices.value = "cluster"
    bar.cluster.address.value = cluster.address
    wait_for(lambda: "of 1" in bar.cluster.machines.value)
    monkeypatch.setattr(ray_connection, "PATIENCE", 1.0)   # only now: a busy machine may be silent for longer
    monkeypatch.setattr(ray_connection, "answers", answers_and_goes)
    wait_for(lambda: "The cluster is unavailable" in bar.cluster.said.value)
    assert not bar.cluster.machines.value
