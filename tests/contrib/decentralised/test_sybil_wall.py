"""SybilWall: trust by hand, records that travel, their bytes, one attacker under many names, refusals, and at scale.

`line` is the world of `test_gossip.py`: clients end their first training at 0.05, 0.2 and 0.3.
"""

import struct

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import each_round
from fedlab_widgets.contrib.decentralised import sybil_wall
from fedlab_widgets.contrib.decentralised.sybil_wall import LABEL, record_bytes, shared_out
from fedlab_widgets.core.events import Shown
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.parts.aggregate.fools_gold import trust
from fedlab_widgets.parts.topology.base import pieces

pytestmark = pytest.mark.slow

THREE = ((1.0, 1, 0), (2.0, 0, 0), (1.0, 2, 1), (1.0, 2, 2), (2.0, 2, 2))
KEY = torch.tensor(12345)


# --- trust by hand --------------------------------------------------------------------------------------------------

def test_neighbours_are_cut_out_before_trust_is_scaled():
    """a and b have the cosine 0.7, c and d 0.4, and e is like nobody: they stand apart by 0.3, 0.3, 0.6, 0.6 and 1.
    The neighbours are a and c: 0.3 / 0.6 = 1/2, and ln 1 + 1/2 = 1/2; c counts 1. Had e been left in, a would have
    0.3, ln(3 / 7) + 1/2 < 0: e, whom nobody here is linked to, would have decided that a counts nothing."""
    a, c, e = torch.eye(5, dtype=torch.float64)[[0, 2, 4]]
    b, d = torch.tensor([[0.7, 0.51**0.5, 0, 0, 0], [0, 0, 0.4, 0.84**0.5, 0]], dtype=torch.float64)
    known = torch.stack([a, b, c, d, e])
    near = torch.tensor([True, False, True, False, False])
    assert trust(known[None], 1.0, near[None])[0].tolist() == pytest.approx([0.5, 0, 1, 0, 0])
    assert trust(known, 1.0)[0] == 0


def test_the_own_model_counts_as_much_as_the_most_trusted_neighbour():
    """Trust 1/2 and 1, and 1 for itself: fifths of 1, 2 and 2. Keeping 0.4 leaves 0.6 for them, one third and two."""
    trusted = torch.tensor([[0.0, 0.5, 1.0], [0.0, 0.0, 0.0], [0.0, 0.0, 0.0]], dtype=torch.float64)
    assert shared_out(trusted, None)[0].tolist() == pytest.approx([0.4, 0.2, 0.4])
    assert shared_out(trusted, 0.4)[:2].tolist() == [pytest.approx([0.4, 0.2, 0.4]), [0, 1, 0]]


def test_who_has_only_neighbours_exactly_alike_mixes_with_nobody(line):
    """In one dimension all that moved the same way is alike. Every link carries a model, a float64, and a record: the
    third client's, a float64 and its label."""
    plan = line(rows=THREE, distribute=fl.OwnModels(), aggregate=fl.SybilWall(topology=fl.Ring()))
    [(state, said)] = each_round(plan, 1)
    assert state.own.gather(torch.arange(3))[:, 0].tolist() == pytest.approx([0.05, 0.2, 0.3])
    assert (said[-1].bytes_up, said[-1].bytes_down) == (6 * 8, 6 * (8 + 12))
    assert struct.calcsize("<3i") == LABEL and record_bytes(plan.world) == struct.calcsize("<3id")


# --- records --------------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("dropout", [0.0, 0.4])
def test_records_are_what_their_owners_sent_as_long_ago_as_they_are_links_away(dropout, some):
    """On a ring of ten: whatever somebody knows of somebody is that client's model of the round that it says."""
    e = some(distribute=fl.OwnModels(), aggregate=fl.SybilWall(topology=fl.Ring()), net=fl.Logistic(),
             schedule=fl.Synchronous(dropout=dropout), rounds=8)
    plan = prepare(e, world_of(e, torch.device("cpu")))
    ids, sent, first = torch.arange(10), {}, plan.world.sent.take(begin(plan).model)
    for state, _ in each_round(plan, 8):
        mine = state.memory["aggregate"].of(ids).own
        sent[state.round] = mine["public"] - first
        who, whom = (mine["round"] > 0).nonzero().T
        then, links = mine["round"][who, whom], mine["links"][who, whom]
        for i, j, t, d in zip(who.tolist(), whom.tolist(), then.tolist(), links.tolist(), strict=True):
            assert torch.equal(mine["learnt"][i, j], sent[t][j]) and i != j
            ring = min((i - j) % 10, (j - i) % 10)
            assert ring == d if not dropout else ring <= d
            assert t <= state.round - max(d - 2, 0)
    assert int(links.max()) >= 3 and len(who) > 40   # beyond the 20 pairs of neighbours, both ways


def test_without_records_nobody_hears_of_clients_further_away(some):
    e = some(distribute=fl.OwnModels(), aggregate=fl.SybilWall(topology=fl.Ring(), pass_on=False),
             schedule=fl.Synchronous(), rounds=3)
    *_, (state, said) = each_round(prepare(e, world_of(e, torch.device("cpu"))), 3)
    mine = state.memory["aggregate"].of(torch.arange(10)).own
    assert int((mine["round"] > 0).sum()) == 20 and said[-1].bytes_down == 0


def test_trust_is_shown_and_the_forecast_of_bytes_is_right():
    e = fl.recipe("sybilwall").changed(rounds=3)
    plan = prepare(e, world_of(e, torch.device("cpu")))
    rounds = [*each_round(plan, 3)]
    shown = next(event.views for event in rounds[-1][1] if isinstance(event, Shown))
    assert len(shown["trust"]["values"]) == 40 and shown["trust"]["values"][0][0] == 0
    forecast = e.forecast("cpu")
    assert forecast.bytes_up == sum(said[-1].bytes_up for _, said in rounds) and not forecast.exact
    assert forecast.bytes_down == sum(said[-1].bytes_down for _, said in rounds)   # 100 of the 120 links: 2612 each
    assert rounds[0][1][-1].bytes_down == 100 * (650 * 4 + 12)


# --- one attacker under many names ----------------------------------------------------------------------------------

def test_an_attacker_learns_two_labels_the_wrong_way_round_and_sends_one_row():
    attack = fl.Sybils(one=0, other=1)
    x, y = torch.arange(10.0).view(2, 5, 1), torch.tensor([[5, 0, 7, 1, 4], [5, 0, 7, 1, 4]])
    bad = torch.tensor([False, True])
    rows, labels = attack.poison(x, y, bad, bad.long(), 10)
    assert labels.tolist() == [[5, 0, 7, 1, 4], [1, 1, 1, 0, 0]]
    assert rows[..., 0].tolist() == [[0, 1, 2, 3, 4], [6, 6, 6, 8, 8]]   # the others' places go to the last before them
    sent = attack.lie(torch.tensor([[1.0], [2.0], [6.0]]), torch.tensor([False, True, True]), bad)
    assert sent[:, 0].tolist() == [1, 4, 4]


def test_made_up_clients_hang_on_the_others_evenly():
    topology = fl.AttackEdges(of=fl.Ring(), made_up=6, links=2)
    edges = topology.edges(10, 1, KEY)
    assert torch.bincount(edges[0]).tolist() == [2 + 3] * 4 + [2] * 6   # twelve links to four clients
    assert not ((edges >= 4).all(0)).any() and pieces(edges, 10) == 1


@pytest.mark.parametrize("topology, words", [
    (fl.AttackEdges(made_up=9), "made_up = 9 leaves 1 of 10 clients for the honest graph"),
    (fl.AttackEdges(made_up=7, links=4), "links = 4 is more than the 3 honest clients"),
    (fl.AttackEdges(made_up=6), "aggregate.topology.of.degree = 4 is too many for 4 clients"),
])
def test_links_that_cannot_be_are_refused_with_the_way_out(topology, words, some, refused):
    e = some(distribute=fl.OwnModels(), aggregate=fl.SybilWall(topology=topology))
    refused(lambda: prepare(e, world_of(e, torch.device("cpu"))), words)


@pytest.mark.parametrize("rule", [fl.Gossip, fl.SybilWall])
def test_a_graph_in_pieces_is_remarked_on(rule, some):
    e = some(distribute=fl.OwnModels(), aggregate=rule(topology=fl.Regular(degree=1)))
    assert any("splits 10 clients into 5 disconnected components" in note
               for note in prepare(e, world_of(e, torch.device("cpu"))).notes)


def test_more_models_than_fit_into_memory_are_refused(some, refused):
    e = some(distribute=fl.OwnModels(), aggregate=fl.SybilWall(), net=fl.Logistic(),
             partition=fl.Reuse(clients=50_000))
    refused(lambda: prepare(e, world_of(e, torch.device("cpu"))), "at each of 50,000 clients", "use fewer")


def test_liars_beside_made_up_names_are_remarked_on():
    right, other = (prepare(e, world_of(e, torch.device("cpu"))).notes for e in (
        fl.recipe("sybilwall"), fl.recipe("sybilwall").changed(**{"attack.malicious": 0.2})))
    assert not right and "attaches clients 20 to 39 as Sybils" in other[0]


def test_a_codec_shortens_models_and_not_records(line):
    """Over each of six links a weight of two bytes and the float64 that scales it; records as before."""
    plan = line(rows=THREE, distribute=fl.OwnModels(), aggregate=fl.SybilWall(topology=fl.Ring()), encode=fl.Float16())
    [(_, said)] = each_round(plan, 1)
    assert (said[-1].bytes_up, said[-1].bytes_down) == (6 * (2 + 8), 6 * (8 + 12))


def test_labels_that_cannot_be_swapped_are_refused(some, refused):
    for attack, words in ((fl.Sybils(other=10), "attack.other = 10 is not a valid label"),
                          (fl.Sybils(one=1), "are both 1, so nothing is swapped")):
        e = some(attack=attack)
        refused(lambda e=e: prepare(e, world_of(e, torch.device("cpu"))), words)


# --- at scale -------------------------------------------------------------------------------------------------------

def against(names, seed, aggregate):
    """(accuracy, attack score) of the recipe's twenty honest clients after 25 rounds, with so many names of one
    attacker."""
    links, real = fl.Regular(degree=4), fl.Dirichlet(clients=20, alpha=0.3)
    changes = {"partition": real, "attack": None, "aggregate": aggregate(links)} if not names else {
        "partition": fl.Reuse(clients=20 + names, of=real), "attack.malicious": tuple(range(20, 20 + names)),
        "aggregate": aggregate(fl.AttackEdges(of=links, made_up=names))}
    e = fl.recipe("sybilwall").changed(seed=seed, **changes)
    plan = prepare(e, world_of(e, torch.device("cpu")))
    *_, (state, _) = each_round(plan, e.rounds)
    metrics = readings(e, measure(plan, state), e.rounds).metrics
    return metrics["accuracy"], metrics.get("attack_score")


RULES = {"mean": lambda links: fl.Gossip(topology=links),
         "FoolsGold": lambda links: fl.SybilWall(topology=links, pass_on=False),
         "SybilWall": lambda links: fl.SybilWall(topology=links)}


@pytest.mark.release
def test_twenty_names_fool_foolsgold_and_not_sybilwall_and_forty_help_no_more():
    """Seeds 0, 1, 2; accuracy / attack score.

    |           | no attacker      | 20 names, a link to each client       | 40 names, two links to each client    |
    | mean      | 0.89, 0.90, 0.91 | 0.71 / 0.74, 0.71 / 0.69, 0.72 / 0.79 | 0.68 / 0.94, 0.67 / 0.95, 0.65 / 0.99 |
    | FoolsGold | 0.84, 0.83, 0.91 | 0.77 / 0.33, 0.77 / 0.36, 0.74 / 0.64 | 0.84 / 0, 0.83 / 0, 0.91 / 0          |
    | SybilWall | 0.88, 0.88, 0.89 | 0.86 / 0, 0.88 / 0, 0.89 / 0          | 0.89 / 0, 0.88 / 0, 0.89 / 0          |
    """
    for seed in range(3):
        alone, few, many = ({name: against(names, seed, rule) for name, rule in RULES.items()} for names in (0, 20, 40))
        print(seed, alone, few, many)
        assert alone["SybilWall"][0] >= alone["mean"][0] - 0.08
        assert few["mean"][1] >= 0.3 and few["FoolsGold"][1] >= 0.2 and few["SybilWall"][1] <= 0.1
        assert many["SybilWall"][1] <= min(0.1, few["SybilWall"][1] + 0.05)


@pytest.mark.release
def test_trust_that_is_scaled_before_the_cut_costs_half_of_the_accuracy(monkeypatch):
    """Without an attacker, seeds 0, 1, 2: 0.88, 0.88, 0.89, and 0.44, 0.48, 0.50 with the order turned round."""
    right = against(0, 0, RULES["SybilWall"])[0]
    monkeypatch.setattr(sybil_wall, "trust", lambda known, kappa, near: trust(known, kappa) * near)
    assert right > 0.8 and against(0, 0, RULES["SybilWall"])[0] < 0.6


@pytest.mark.release
@pytest.mark.parametrize("seed", [11, 12, 13])
def test_sybilwall_against_training_alone_which_no_attacker_reaches(seed):
    found = {name: against(20, seed, rule) for name, rule in RULES.items()}
    e = fl.recipe("sybilwall").changed(seed=seed, partition=fl.Dirichlet(clients=20, alpha=0.3), attack=None,
                                       aggregate=fl.Mean(), distribute=fl.LocalLayers(layers=("*",)))
    plan = prepare(e, world_of(e, torch.device("cpu")))
    *_, (state, _) = each_round(plan, e.rounds)
    alone = readings(e, measure(plan, state), e.rounds).metrics["accuracy"]
    print(seed, found, "alone", alone)
    assert found["SybilWall"][0] > alone and found["SybilWall"][1] < found["mean"][1]


@pytest.mark.release
def test_put_back_variances_let_it_learn_from_starts_of_their_own():
    """10 rounds of three hidden layers (seeds 0 and 1): measured 0.83 and 0.84 with the correction, 0.11 without."""
    found = {}
    for variance in ("as mixed", "all"):
        e = fl.recipe("gossip-variance-corrected").changed(rounds=10, aggregate=fl.SybilWall(variance=variance))
        plan = prepare(e, world_of(e, torch.device("cpu")))
        *_, (state, _) = each_round(plan, 10)
        found[variance] = readings(e, measure(plan, state), 10).metrics["accuracy"]
    assert found["as mixed"] < 0.3 and found["all"] > 0.75


@pytest.mark.release
def test_put_back_variances_do_not_let_the_attacker_in():
    """A hidden layer, starts of their own, twenty names: accuracy and attack score 0.83 / 0 and 0.80 / 0.03 (seeds 0
    and 1), where 0.87 and 0.85 are learnt without an attacker."""
    e = fl.recipe("sybilwall").changed(net=fl.MLP(hidden=(64,)), **{
        "distribute.begin": "independent", "aggregate.variance": "all"})
    plan = prepare(e, world_of(e, torch.device("cpu")))
    *_, (state, _) = each_round(plan, e.rounds)
    metrics = readings(e, measure(plan, state), e.rounds).metrics
    assert metrics["accuracy"] > 0.75 and metrics["attack_score"] < 0.1


@pytest.mark.release
def test_the_same_attacker_meets_a_server():
    """Fifteen names beside fifteen clients, 20 rounds: the mean takes every 0 for a 1 and the other way round (attack
    score 1), FoolsGold none (0)."""
    found = {}
    for rule in (fl.Mean(weights="uniform"), fl.FoolsGold()):
        e = fl.recipe("sybilwall").changed(
            partition=fl.Reuse(clients=30, of=fl.Dirichlet(clients=15, alpha=0.3)), distribute="broadcast",
            aggregate=rule, attack=fl.Sybils(malicious=tuple(range(15, 30))), rounds=20)
        plan = prepare(e, world_of(e, torch.device("cpu")))
        *_, (state, _) = each_round(plan, 20)
        found[rule.name] = readings(e, measure(plan, state), 20).metrics["attack_score"]
    assert found["mean"] > 0.9 and found["fools_gold"] < 0.1
