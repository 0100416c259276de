"""Gossip: rounds of one weight by hand, variances by hand and at scale, links, refusals, and quantised links.

The three clients of `THREE` hold one weight w each, from 0; full batches, one step of 0.1. Their gradients are
(5 w - 1)/2, w - 2 and (5 w - 6)/2, at 0 -0.5, -2 and -3, so that training ends at 0.05, 0.2 and 0.3. In a ring of three
everybody hears everybody.
"""

import re
from dataclasses import replace

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import Shown
from fedlab_widgets.core.threads import one_thread
from fedlab_widgets.core.types import Cohort, PartState, never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.parts.aggregate import Gossip
from fedlab_widgets.parts.distribute import OwnModels
from fedlab_widgets.parts.topology import Complete, OnePeer, Regular, Ring
from fedlab_widgets.parts.topology.base import among, mixing

THREE = ((1.0, 1, 0), (2.0, 0, 0), (1.0, 2, 1), (1.0, 2, 2), (2.0, 2, 2))
KEY = torch.tensor(12345)


def gossip_line(line, **fields):
    return line(rows=THREE, **{"distribute": OwnModels(), "aggregate": Gossip(topology=Ring(), keep=0.5), **fields})


def run(plan, rounds):
    """(state, the last round's event, what was shown then) after some rounds."""
    state = begin(plan)
    with one_thread():
        for _ in range(rounds):
            state, events = run_round(plan, state, fl.Stacked().settled(plan.world), never)
    return state, events[-1], next((e.views for e in events if isinstance(e, Shown)), None)


def weights(plan, state):
    return plan.world.sent.take(state.own.gather(torch.arange(plan.world.clients)))[:, 0].tolist()


# --- rounds by hand -------------------------------------------------------------------------------------------------

def test_a_round_of_three_clients_that_keep_half_of_their_own(line):
    """0.025 + 0.25 (0.2 + 0.3) = 0.15;  0.1 + 0.25 x 0.35 = 0.1875;  0.15 + 0.25 x 0.25 = 0.2125. Mean 0.55 / 3."""
    plan = gossip_line(line)
    state, said, _ = run(plan, 1)
    assert weights(plan, state) == pytest.approx([0.15, 0.1875, 0.2125])
    assert float(plan.world.sent.take(state.model)) == pytest.approx(0.55 / 3)
    assert (said.bytes_up, said.bytes_down) == (3 * 2 * 8, 0)   # a float64 over each of two links, counted once


def test_the_second_round_starts_from_each_clients_own(line):
    """Steps of 0.1 from 0.15, 0.1875, 0.2125: the gradients there are -0.125, -1.8125 and -2.46875, so training ends at
    0.1625, 0.36875, 0.459375; half of these and a quarter of each other: 0.28828125, 0.33984375, 0.3625."""
    state, *_ = run(plan := gossip_line(line), 2)
    assert weights(plan, state) == pytest.approx([0.28828125, 0.33984375, 0.3625])


def test_without_a_share_to_keep_all_count_alike(line):
    state, *_ = run(plan := gossip_line(line, aggregate=Gossip(topology=Ring())), 1)
    assert weights(plan, state) == pytest.approx([0.55 / 3] * 3)


def test_who_does_not_come_keeps_its_model_and_nobody_mixes_with_it(line):
    """Of clients 0 and 2 each keeps 0.5 and takes 0.5 of the other: 0.175 both; client 1 stays at 0."""
    plan = gossip_line(line, schedule=fl.Synchronous(sampler=fl.RoundRobin(size=2)))
    state, said, _ = run(plan, 1)
    assert weights(plan, state) == pytest.approx([0.175, 0.0, 0.175])
    assert said.bytes_up == 2 * 2 * 8   # they send to client 1 as well, which is away


def test_who_hears_nobody_keeps_all_it_learned(line):
    plan = gossip_line(line, schedule=fl.Synchronous(sampler=fl.RoundRobin(size=1)))
    assert weights(plan, run(plan, 1)[0]) == pytest.approx([0.05, 0, 0])


def test_what_was_sent_last_is_what_neighbours_know_where_links_stay(line):
    known = {}
    for topology in (Ring(), OnePeer()):
        state, *_ = run(gossip_line(line, aggregate=Gossip(topology=topology)), 1)
        known[topology.name] = state.memory["aggregate"].own["public"].gather(torch.arange(3))[:, 0].tolist()
    assert known["ring"] == pytest.approx([0.05, 0.2, 0.3]) and known["one_peer"] == [0, 0, 0]


@pytest.mark.parametrize("topology", [Complete(), OnePeer(), Regular(degree=4), Ring(), Ring(reach=3)], ids=repr)
@pytest.mark.parametrize("keep", [None, 0.7])
def test_mixing_leaves_the_mean_of_all_models_where_it_is_whoever_stays_away(topology, keep):
    """Rows and columns of the matrix sum to 1, for any of the 16 clients that came."""
    for round in range(1, 5):
        edges = topology.edges(16, round, KEY)
        for ids in (torch.arange(16), torch.arange(0, 16, 3), torch.tensor([1, 2, 3, 5, 8, 13]), torch.tensor([4])):
            mix = mixing(among(edges, 16, ids), len(ids), keep, torch.zeros(1, dtype=torch.float64)).to_dense()
            assert (mix >= 0).all() and torch.allclose(mix.sum(0), mix.sum(1)) and torch.allclose(
                mix.sum(0), torch.ones(len(ids), dtype=torch.float64))


# --- variances ------------------------------------------------------------------------------------------------------

def mixed(part, models, shape, ids=None):
    """What `part` makes of models [C, D] that each are one tensor of this shape."""
    class Layout:
        def shapes_in(self, columns):
            return (shape,)

    plan = prepare(e := fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=len(models))),
                   world_of(e, torch.device("cpu")))
    world = replace(plan.world, layout=Layout())
    ids, ones = torch.arange(len(models)), torch.ones(len(models), dtype=torch.float64)
    cohort = Cohort(1, ids, ids, ones, ids * 0, len(models), 1.0)
    combined, memory = part.combine(world, [models], ones, len(models), cohort, PartState({"public": models}))
    return combined.rows, memory.shared["variance"].tolist()


@pytest.mark.parametrize("variance, spread", [("as mixed", 2.5), ("all", 7**0.5), ("others", 3), ("self", 1)])
def test_two_models_of_two_weights(variance, spread):
    """x_0 = (0, 2) has mean 1 and variance 1, x_1 = (0, 6) mean 3 and variance 9. Keeping a quarter, m_0 = (0, 5): mean
    2.5, spread 2.5. All: 0.25 x 1 + 0.75 x 9 = 7; others: 9; self: 1. The mean stays."""
    models = torch.tensor([[0.0, 2.0], [0.0, 6.0]], dtype=torch.float64)
    rows, _ = mixed(Gossip(topology=Complete(), keep=0.25, variance=variance), models, (1, 2))
    assert rows[0].tolist() == pytest.approx([2.5 - spread, 2.5 + spread])


@pytest.mark.slow
@pytest.mark.parametrize("degree", [2, 4, 8])
def test_mixing_independent_models_leaves_one_part_in_k_plus_one_of_their_variance(degree):
    """Var of a mean of k + 1 independent numbers: 1 / (k + 1). Of 128 x 128 weights it is met to about a percent."""
    models = torch.randn(16, 128 * 128, generator=torch.Generator().manual_seed(degree), dtype=torch.float64)
    topology = Regular(degree=degree)
    plain, (after, _) = mixed(Gossip(topology=topology), models, (128, 128))
    right, (_, kept) = mixed(Gossip(topology=topology, variance="all"), models, (128, 128))
    assert after == pytest.approx(1 / (degree + 1), abs=0.01) and kept == pytest.approx(1, abs=1e-9)
    assert plain.var(1).mean() == pytest.approx(1 / (degree + 1), abs=0.01) and right.var(1).mean() > 0.98
    torch.testing.assert_close(right.mean(1), plain.mean(1))


def test_equal_models_stay_as_they_are_and_biases_are_only_mixed():
    model = torch.randn(6, generator=torch.Generator().manual_seed(1), dtype=torch.float64)
    rows, told = mixed(Gossip(topology=Complete(), variance="all"), model.expand(5, -1).contiguous(), (2, 3))
    torch.testing.assert_close(rows, model.expand(5, -1))
    assert told == pytest.approx([1, 1])
    apart = torch.arange(12.0).view(2, 6)
    assert torch.equal(mixed(Gossip(topology=Complete(), variance="all"), apart, (6,))[0], apart.mean(0).expand(2, -1))
    zero = torch.zeros(2, 6)
    assert torch.equal(mixed(Gossip(topology=Complete(), variance="all"), zero, (2, 3))[0], zero)


# --- links ----------------------------------------------------------------------------------------------------------

def test_links_of_a_ring_and_of_everybody():
    assert sorted(map(tuple, Ring().edges(4, 1, KEY).T.tolist())) == sorted(
        [(0, 1), (1, 2), (2, 3), (3, 0), (1, 0), (2, 1), (3, 2), (0, 3)])
    assert Ring(reach=2).edges(7, 1, KEY).shape == (2, 28) and Complete().edges(5, 1, KEY).shape == (2, 20)


def test_random_links_are_even_symmetric_in_one_piece_and_drawn_by_the_seed():
    edges = Regular(degree=4).edges(30, 1, KEY)
    assert torch.bincount(edges[0]).tolist() == [4] * 30 and (edges[0] != edges[1]).all()
    matrix = torch.zeros(30, 30).index_put(tuple(edges), torch.ones(120), accumulate=True)
    assert torch.equal(matrix, matrix.T) and matrix.max() == 1
    assert (torch.linalg.matrix_power(matrix + torch.eye(30), 29) > 0).all()
    assert torch.equal(edges, Regular(degree=4).edges(30, 9, KEY))
    assert not torch.equal(edges, Regular(degree=4).edges(30, 1, KEY + 1))


def test_one_peer_a_round_reaches_the_mean_of_all_after_log2_rounds():
    x = torch.randn(16, 3, generator=torch.Generator().manual_seed(0), dtype=torch.float64)
    after = x
    for round in (1, 2, 3, 4):
        assert not torch.allclose(after, x.mean(0).expand(16, -1))
        after = mixing(OnePeer().edges(16, round, KEY), 16, None, x) @ after
    torch.testing.assert_close(after, x.mean(0).expand(16, -1))
    assert torch.equal(OnePeer().edges(16, 5, KEY), OnePeer().edges(16, 1, KEY))


def test_sparse_and_dense_mixing_are_the_same_and_rows_sum_to_one():
    edges = among(Regular(degree=3).edges(40, 1, KEY), 40, torch.arange(0, 40, 2))
    x = torch.randn(40, 5, generator=torch.Generator().manual_seed(0), dtype=torch.float64)[:20]
    matrix = mixing(edges, 20, 0.4, x)
    assert matrix.is_sparse and not mixing(edges % 4, 4, 0.4, x).is_sparse
    torch.testing.assert_close(matrix @ x, matrix.to_dense() @ x)
    torch.testing.assert_close(matrix.to_dense().sum(1), torch.ones(20, dtype=torch.float64))


# --- what is refused ------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("fields, words", [
    ({"distribute": fl.Broadcast()}, "set distribute to 'own_models'"),
    ({"server": fl.ServerMomentum()}, "set server to 'ServerSGD'"),
    ({"aggregate": Gossip()}, "degree = 4 is too many for 3 clients, since each has only 2 others; set it to 2"),
    ({"aggregate": Gossip(topology=Regular(degree=1))}, "degree = 1 is odd, and so is the number of clients, 3"),
    ({"aggregate": Gossip(topology=Ring(reach=2))}, "reach = 2 in a ring of 3 clients"),
    ({"local": fl.SGD(lr=0.1, correct=(fl.ControlVariate(),))}, "remove the correction"),
    ({"partition": fl.IID(clients=1), "aggregate": Gossip(topology=Complete())}, "use at least 2 clients"),
])
def test_what_cannot_be_is_refused_with_the_way_out(line, fields, words):
    with pytest.raises(fl.BadInput, match=re.escape(words)):
        gossip_line(line, **fields)


def test_gossip_and_noise_at_the_server_do_not_meet(line):
    with pytest.raises(fl.BadInput, match="cannot calibrate its noise"):
        gossip_line(line, privatise=fl.CentralDP())


# --- at scale -------------------------------------------------------------------------------------------------------

def at(name, rounds, **changes):
    """(accuracy, variances of the first round, bytes up of a round, what is shown) after some rounds of a recipe."""
    e = fl.recipe(name).changed(rounds=rounds, **changes)
    plan = prepare(e, world_of(e, torch.device("cpu")))
    first = run(plan, 1)[0].memory["aggregate"].shared["variance"].tolist()
    state, said, shown = run(plan, rounds)
    return readings(e, measure(plan, state), rounds).metrics["accuracy"], first, said.bytes_up, shown


@pytest.fixture(scope="module")
def corrected():
    return at("gossip-variance-corrected", 10)


@pytest.mark.release
def test_plain_gossip_from_starts_of_their_own_stalls_and_the_correction_learns(corrected):
    """10 rounds instead of 60 (seed 0): measured 0.12 and 0.86; a fifth of the variance is left, or all of it."""
    stalled, plain, _, _ = at("gossip", 10)
    assert plain[0] == pytest.approx(1 / 5, abs=0.03) and corrected[1] == pytest.approx([1 / 5, 1], abs=0.03)
    assert stalled < 0.3 and corrected[0] > 0.75


@pytest.mark.release
def test_quantised_links_cost_a_quarter_and_learn_as_well(corrected):
    """42,634 weights at 8 bits, in groups of 8, and a float32 for each 512: 42,640 + 4 x 84 against 4 x 42,634."""
    accuracy, first, up, _ = at("gossip-quantised", 10)
    assert corrected[2] == 16 * 4 * 4 * 42_634 and up == 16 * 4 * (8 * 5330 + 4 * 84)
    assert corrected[2] / up == pytest.approx(3.97, abs=0.01)
    assert first[0] == pytest.approx(1 / 5, abs=0.03) and abs(accuracy - corrected[0]) < 0.05
    forecast = fl.recipe("gossip-quantised").forecast("cpu")
    assert (forecast.bytes_up, forecast.bytes_down, forecast.exact) == (60 * up, 0, True)


@pytest.mark.slow
def test_what_is_shown():
    views = at("gossip-variance-corrected", 1)[3]
    graph = views["topology"]
    assert graph["kind"] == "graph" and len(graph["labels"]) == len(graph["values"]) == 16
    assert len(set(map(tuple, graph["links"]))) == 32 and all(a < b for a, b in graph["links"])   # 16 x 4 / 2
    assert views["consensus"]["values"][0] == pytest.approx(sum(graph["values"]) / 16, abs=1e-4)   # both are rounded
    assert views["variance"]["labels"] == ("after mixing", "after correction")
