"""A tree of aggregators: who is where, times on paper, and the model, bytes and seconds beside those of one server."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run
from fedlab_widgets.contrib.hierarchical.leaf_spine import loads
from fedlab_widgets.core.types import PartState

pytestmark = pytest.mark.slow

KEY = torch.tensor(1)
GB = 1e9
# Sums of 1 GB: an aggregator adds one in a second, and a link of 8 gigabits a second carries one in a second.
PAPER = {"speed": 1.0, "link": 8000.0, "spines": 1, "cold": 10.0}


def ends(tree, arrived, warm):
    """When the server has the sum, and which aggregators are warm then."""
    mine = tree.init() | PartState(shared={"server warm": torch.tensor(warm)})
    end, after = tree.summed(torch.tensor(arrived, dtype=torch.float64), GB, KEY, mine)
    return end, after.shared["server warm"].tolist()


def flat(tree):
    """The same lines, and one machine with one aggregator for all."""
    return tree.model_copy(update={"nodes": 1, "capacity": 1000, "fan_in": 1000})


def test_nodes_are_filled_one_after_another():
    tree = fl.AggregatorTree(nodes=3, capacity=5, fan_in=2)
    assert tree.shares(12).tolist() == [0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 2, 2]
    assert tree.leaves(12).tolist() == [0, 0, 1, 1, 2, 3, 3, 4, 4, 5, 6, 6]
    # Where more come than were expected, the last node takes them.
    assert tree.shares(17)[10:].tolist() == [2] * 7 and tree.leaves(17)[10:].tolist() == [6, 6, 7, 7, 8, 8, 9]


def test_one_aggregator_on_paper():
    one = fl.AggregatorTree(nodes=1, capacity=4, fan_in=4, **PAPER)
    # Eager: 0 to 1, 1 to 2, and the last comes at 5. Lazy: all three from 5 on. Cold: it has started at 10.
    assert ends(one, [0, 0, 5], [1]) == (6, [1])
    assert ends(one.model_copy(update={"eager": False}), [0, 0, 5], [1]) == (8, [1])
    assert ends(one, [0, 0, 5], [0]) == (13, [1])


def test_a_tree_on_paper():
    tree = fl.AggregatorTree(nodes=2, capacity=4, fan_in=2, **PAPER)
    # Node 1: two aggregators are done at 2, and one of them adds both sums by 4. Node 2 adds two updates by 2, and its
    # sum is there at 3. The first takes that in at 4, and its own at 5.
    assert ends(tree, [0] * 6, [2, 1]) == (5, [2, 1])
    assert ends(tree, [0] * 6, [2, 0])[0] == 14   # 10 + 2 + 1 + 1, long after all else


@pytest.mark.parametrize("encode", ["uncompressed", "secure_aggregation"])
def test_the_model_is_that_of_one_server(some, encode):
    e = some(partition=fl.IID(clients=20), schedule=fl.Synchronous(dropout=0.2), aggregate=fl.Mean(weights="uniform"),
             encode=encode, local=fl.SGD(batch=16, correct=(fl.ControlVariate(),)),
             network=fl.AggregatorTree(nodes=4, capacity=6, fan_in=2))
    models = [run(plan_of(e.changed(seed=0, network=network)), 2)[0].model
              for network in (e.network, flat(e.network), "instant")]
    for other in models[1:]:
        assert float((models[0] - other).norm() / other.norm()) < 1e-6


@pytest.mark.release
def test_sixty_clients_take_half_the_time_and_few_bytes_between_nodes():
    e = fl.recipe("hierarchical")
    for seed in (0, 1, 2):
        plans = [plan_of(e.changed(seed=seed, network=network)) for network in (e.network, flat(e.network))]
        (state, said), (_, alone) = (run(plan, 2) for plan in plans)
        took, at_once = ([s["simulated"] for s in events if s["event"] == "RoundEnded"] for events in (said, alone))
        assert max(took) <= 0.6 * min(at_once) and took[1] <= 0.5 * at_once[1]   # the first round starts aggregators
        to_one_server = 60 * plans[0].meant.width * 4   # each update, as float32
        between = e.network.figures(plans[0], state)["MB_between_nodes"] * 1e6
        assert 0 < between <= (e.network.nodes - 1) / 60 * to_one_server


@pytest.mark.parametrize("spines", [1, 2, 3, 7, 16, 64])
def test_splitting_few_flows_is_as_good_as_spraying_all(spines):
    for flows in range(65):
        spray, split = (loads(flows, spines, routing) for routing in ("spray", "split"))
        assert split.sum() == pytest.approx(flows, abs=1e-12) and (split.max() - spray.max()).abs() < 1e-12


def test_aggregators_of_the_last_round_are_still_warm(some):
    e = some(network=fl.AggregatorTree(nodes=3, capacity=8, fan_in=2, cold=50.0), partition=fl.IID(clients=24),
             schedule=fl.Synchronous(sampler=fl.PoissonSampler(q=0.6)), rounds=8)
    plan, state, used, started = plan_of(e), None, [], []
    for _ in range(8):
        state, said = run(plan, 1, state)
        came = next(s for s in said if s["event"] == "RoundEnded")
        used.append(int(e.network.leaves(len(came["cohort"]))[-1]) + 1)
        started.append(int(e.network.figures(plan, state)["aggregators_started"]))
        assert (came["simulated"] > 50) == (started[-1] > 0)
    assert started[0] == used[0] and 0 < sum(started[1:]) <= sum(used[1:]) / 2


def test_flows_over_drawn_ways_meet():
    keys = torch.arange(300)
    fullest = torch.stack([loads(16, 16, "hash", key).max() for key in keys])
    assert fullest.mean() > 2.5 and all(loads(16, 16, "hash", key).sum() == 16 for key in keys[:5])


def test_what_a_tree_cannot_do_is_said_before_the_run(refused, some):
    tree = {"part": "aggregator_tree"}
    for field, value in (("fan_in", 1), ("nodes", 0), ("capacity", 0), ("link", 0), ("server", 0), ("spines", 0)):
        refused(lambda f=field, v=value: fl.Experiment().changed(network={**tree, f: v}), f"network.{field} = {value}")
    refused(lambda: fl.Experiment().changed(network=tree, aggregate="median"), "Median", "'mean'", "one place")
    refused(lambda: fl.recipe("fedbuff").changed(network=tree), "BufferedAsync", "'Synchronous'")
    small = some(network=fl.AggregatorTree(nodes=2, capacity=3))
    refused(lambda: plan_of(small), "network.nodes = 2", "8 are sampled per round", "to 3 or more")


def test_a_run_shows_its_tree(tmp_path, some):
    e = some(network=fl.AggregatorTree(nodes=3, capacity=4, fan_in=2), partition=fl.IID(clients=10),
             schedule=fl.Synchronous())
    run = fl.run(e, out=tmp_path / "run", progress=False)
    tree = run.views["tree of aggregators"][-1][1]
    boxes = [tuple(box) for box in tree.values]   # level, first and last client, how many
    assert boxes[:5] == [(0, 1, 2, 2), (0, 3, 4, 2), (0, 5, 6, 2), (0, 7, 8, 2), (0, 9, 10, 2)]
    assert boxes[5:] == [(1, 1, 4, 4), (1, 5, 8, 4), (1, 9, 10, 2), (2, 1, 10, 10)]
    assert "forwarded only their sums" in run.methods_text() and run.history.MB_between_nodes.min() > 0
