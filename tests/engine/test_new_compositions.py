"""Robust rules, gossip, decentralised sampling and a tree of aggregators with one another: each pair learns, sends the
bytes worked out here, and goes on after a stop with the same bits; or says why it cannot be."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of

ROUNDS, CLIENTS = 6, 10
WEIGHTS = 64 * 16 + 16 + 16 * 10 + 10   # 8 x 8 pixels, 16 units, 10 digits
MODEL = 4 * WEIGHTS                     # bytes
ALL = CLIENTS * MODEL

BUCKETS = {"aggregate": fl.Bucketing(then=fl.Flag()), "attack": fl.SignFlip(malicious=(3,))}
SYBILWALL = {"aggregate": fl.SybilWall(topology=fl.Ring(), variance="all"),
             "distribute": fl.OwnModels(begin="independent")}
TREE = {"network": fl.AggregatorTree(nodes=3, capacity=4, fan_in=2)}
SUMS = {"encode": "secure_aggregation", "aggregate": fl.Mean(weights="uniform")}


@pytest.fixture
def composed(some):
    return lambda fields: some(**{"schedule": fl.Synchronous(), "partition": fl.IID(clients=CLIENTS), "rounds": ROUNDS,
                                  "local": fl.SGD(batch=16, lr=0.1, epochs=2)} | fields)


@pytest.mark.release
@pytest.mark.filterwarnings("ignore:the server learns only the sum")
@pytest.mark.parametrize("fields, up, down", [
    (BUCKETS, ALL, ALL),
    # Two links a client: over each a model, and a record of 12 bytes more.
    (SYBILWALL, 2 * ALL, 2 * (ALL + 12 * CLIENTS)),
    # Six train. Each gets a book of 12 bytes a client and sends one, and twice there is a question and an answer.
    (BUCKETS | {"schedule": fl.Modest(sample=6)}, 6 * (MODEL + 2 * (12 * CLIENTS + 2 * 8)), 6 * MODEL),
    # A tenth of the weights, each with its place.
    (TREE | {"encode": fl.TopK(fraction=0.1)}, CLIENTS * 8 * WEIGHTS // 10, ALL),
    (TREE | SUMS, None, None),
], ids=["flag in buckets", "sybilwall with variances", "modest with flag in buckets", "tree with top-k",
        "tree with secure sums"])
def test_what_goes_together(composed, stopped, same_bits, facts, tmp_path, fields, up, down):
    e = composed(fields)
    whole = fl.run(e, out=tmp_path / "whole", progress=False)
    rounds = whole.history
    assert rounds.accuracy.iloc[-1] >= rounds.accuracy.iloc[0] + 0.1
    if up:
        assert {*rounds.bytes_up} == {up} and {*rounds.bytes_down} == {down}
    if "network" in fields:   # what clients send is that of one server, and two of three machines pass on a sum
        flat = fl.run(e.changed(network="instant"), out=tmp_path / "flat", progress=False).history
        assert flat[["bytes_up", "bytes_down"]].equals(rounds[["bytes_up", "bytes_down"]])
        assert rounds.MB_between_nodes.tolist() == pytest.approx([2 * MODEL / 1e6] * ROUNDS)

    half = stopped(e, tmp_path / "half", ROUNDS // 2)
    assert fl.open_run(half).resume().status == "finished"
    assert same_bits(half, whole.path) and facts(half) == facts(whole.path)


@pytest.mark.parametrize("fields, why", [
    (TREE | BUCKETS, "Bucketing needs all of them in one place"),
    (TREE | SYBILWALL, "SybilWall needs all of them in one place"),
    (TREE | {"schedule": fl.Modest()}, "schedule = Modest is asynchronous"),
    (SYBILWALL | {"schedule": fl.Modest()}, "SybilWall keeps state between rounds"),
    (SYBILWALL | {"local": fl.SGD(correct=(fl.ControlVariate(),))}, "also sends control"),
    (BUCKETS | {"encode": "secure_aggregation"}, "Bucketing needs individual updates"),
], ids=["tree, buckets", "tree, sybilwall", "tree, modest", "modest, sybilwall", "sybilwall, scaffold",
        "secure sums, buckets"])
def test_what_does_not_says_why(composed, refused, fields, why):
    refused(lambda: plan_of(composed(fields)), why)
