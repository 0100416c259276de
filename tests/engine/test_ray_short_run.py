"""One short run on a Ray cluster, and what needs no cluster. The release tests are in test_ray_executor.py."""

import http.server
import socket
import sys
import threading
from unittest import mock

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.engine.execution import ray_executor
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.workers import payload
from fedlab_widgets.runs import preparation

from . import architectures

ray = pytest.importorskip("ray")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="Ray is tested on Linux")]
SCAFFOLD = {"local": fl.SGD(batch=16, correct=(fl.ControlVariate(),)), "aggregate": fl.Mean(weights="uniform")}


@pytest.fixture
def address(ray_home, monkeypatch):
    """A cluster with a single CPU, because each worker takes seconds to import torch."""
    from ray.cluster_utils import Cluster

    monkeypatch.setenv("RAY_USAGE_STATS_ENABLED", "0")
    head = {
        "num_cpus": 1,
        "object_store_memory": 80 * 2**20,  # the least that Ray takes
        "include_log_monitor": False,
        "include_dashboard": False,
        "no_monitor": True,
        "temp_dir": ray_home,
    }
    cluster = Cluster(initialize_head=True, head_node_args=head)
    ray.cloudpickle.register_pickle_by_value(architectures)  # as a notebook's code is
    yield cluster.address
    ray.cloudpickle.unregister_pickle_by_value(architectures)
    ray.shutdown()
    cluster.shutdown()


def test_a_run_on_ray_is_bit_identical_to_a_local_one(address, tmp_path, same_bits, facts):
    """With the user's model, data and functions, client state, and layers that stay local."""
    e = architectures.experiment("batch norm and dropout")
    e = e.changed(**architectures.FUNCTIONS, distribute=fl.LocalLayers(layers=["@norm"]))
    remote = fl.run(e, tmp_path / "ray", fl.Ray(address, chunk=2))
    local = fl.run(e, tmp_path / "local")
    assert remote.status == "finished"
    assert remote.events[0].settings["executor"] == "ray"
    assert same_bits(remote.path, local.path)
    assert facts(remote.path) == facts(local.path)


def test_only_the_rows_of_the_chunk_travel(some):
    """SCAFFOLD with 400 clients: what is sent is the state of the three in the chunk."""
    e = some(partition=fl.IID(clients=400), **SCAFFOLD)
    plan, _ = preparation.ready(e, fl.Stacked(3), "cpu")
    state, width = begin(plan), plan.world.sent.width
    table = state.memory["local"].own["0.c"]
    table.scatter(torch.arange(400), torch.ones(400, width))
    cohort = e.schedule.next(plan.world, state)[0][slice(0, 3)]
    sizes = lambda value: sum(a.nbytes for a in payload.pack(value)[1:])  # noqa: E731
    assert sizes(ray_executor.own_state(plan, state, cohort)) == 3 * width * 4
    assert sizes(ray_executor.shared_state(plan, state)) == state.model.nbytes + width * 4  # the model and c


def test_no_cluster_there(some, refused):
    """Said at once: Ray itself would try for minutes and then end the process."""
    reserved = socket.socket()  # it refuses connections, and no other program can take its port
    reserved.bind(("127.0.0.1", 0))
    closed = f"127.0.0.1:{reserved.getsockname()[1]}"
    server = http.server.HTTPServer(("127.0.0.1", 0), http.server.BaseHTTPRequestHandler)
    thread = threading.Thread(target=server.handle_request)
    thread.start()
    for address in (closed, f"127.0.0.1:{server.server_port}", "nonsense"):
        refused(lambda a=address: fl.run(some(), executor=fl.Ray(a)), address, "ray start --head")
    with mock.patch.object(socket, "getaddrinfo", side_effect=socket.gaierror):
        refused(lambda: fl.run(some(), executor=fl.Ray("unknown.invalid:6379")), "ray start --head")
    refused(lambda: fl.run(some(), executor=fl.Ray(f"ray://{closed}")), "Ray Client", "--num-cpus=0")
    thread.join()
    server.server_close()
    reserved.close()


def test_ray_is_not_installed(some, refused, monkeypatch):
    monkeypatch.setitem(sys.modules, "ray", None)
    refused(lambda: fl.run(some(), executor=fl.Ray()), "pip install '.[ray]'")


@pytest.mark.parametrize(
    ("fields", "word"),
    [
        ({"address": 6379}, "HOST:PORT"),
        ({"chunk": 0}, "chunk"),
        ({"way": "fast"}, "one by one"),
        ({"num_cpus": 0}, "0.001"),
        ({"num_cpus": True}, "num_cpus"),
        ({"num_gpus": -1}, "num_gpus"),
        ({"num_gpus": 1.5}, "fraction"),
    ],
)
def test_fields_out_of_range(refused, fields, word):
    refused(lambda: fl.Ray(**fields), word, "is not allowed")
