"""Learned links: scores by hand, what a client sees, whole rounds, bytes, refusals, and hidden groups that are found.

`line` is the world of `test_gossip.py`: three clients end their first training at 0.05, 0.2 and 0.3.
"""

import re

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import each_round
from fedlab_widgets.core.events import RoundEnded, Shown
from fedlab_widgets.core.random import seeds
from fedlab_widgets.core.types import Cohort
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.parts.topology.base import Topology

pytestmark = pytest.mark.slow

THREE = ((1.0, 1, 0), (2.0, 0, 0), (1.0, 2, 1), (1.0, 2, 2), (2.0, 2, 2))
KEYS = seeds.keys(1, "topology", 1, torch.arange(5))
GROUP = torch.arange(16) // 8


def learned_line(line, neighbours, **fields):
    return line(rows=THREE, **{"distribute": fl.OwnModels(), "aggregate": fl.Gossip(
        topology=fl.LearnedLinks(neighbours=neighbours)), **fields})


# --- scores by hand -------------------------------------------------------------------------------------------------

def test_scores_move_by_how_much_more_alike_a_model_is_than_others_that_were_heard():
    """Client 0 has learnt (1, 0) and hears (2, 0), (0, 3) and (-1, 0): cosines 1, 0 and -1 with the mean 0. Client 1
    hears 0 and 2, cosines 1 and 0: half a step up and down. Client 2 hears only 0: nothing to compare it with."""
    learnt = torch.tensor([[1.0, 0], [2, 0], [0, 3], [-1, 0]])
    edges = torch.tensor([[1, 2, 3, 0, 2, 0], [0, 0, 0, 1, 1, 2]])
    scores = fl.LearnedLinks(rate=10).judge(torch.ones(4, 4, dtype=torch.float64), edges, learnt)
    assert scores.tolist() == [[1, 11, 1, -9], [6, 1, -4, 1], [1, 1, 1, 1], [1, 1, 1, 1]]


def test_a_client_learns_nothing_from_models_that_it_was_not_sent():
    learnt = torch.randn(5, 7, generator=torch.Generator().manual_seed(0))
    edges, scores = torch.tensor([[1, 2], [0, 0]]), torch.zeros(5, 5, dtype=torch.float64)
    other = torch.cat([learnt[:3], -5 * learnt[3:]])
    assert torch.equal(*(fl.LearnedLinks().judge(scores, edges, rows) for rows in (learnt, other)))


def test_clients_hear_those_with_the_largest_scores_and_never_themselves():
    scores = 1e4 * torch.tensor([[9.0, 3, 2, 1, 0], [3, 9, 2, 1, 0], [0, 1, 9, 2, 3], [3, 2, 1, 9, 0], [0, 0, 1, 2, 9]])
    sender, hearer = fl.LearnedLinks(neighbours=2).choose(scores.double(), KEYS)
    heard = [set(sender[hearer == i].tolist()) for i in range(5)]
    assert heard == [{1, 2}, {0, 2}, {4, 3}, {0, 1}, {3, 2}]


def test_before_anything_is_learnt_all_are_heard_equally_often():
    part, key = fl.LearnedLinks(neighbours=2), torch.tensor(12345)
    heard = torch.stack([torch.bincount(part.edges(5, round, key)[0], minlength=5) for round in range(1, 201)])
    assert heard.sum(1).tolist() == [10] * 200 and (heard.double().mean(0) - 2).abs().max() < 0.3


# --- whole rounds ---------------------------------------------------------------------------------------------------

def test_who_hears_everybody_has_the_mean_of_all(line):
    plan = learned_line(line, 2)
    (state, said), = each_round(plan, 1)
    assert plan.world.sent.take(state.own.gather(torch.arange(3)))[:, 0].tolist() == pytest.approx([0.55 / 3] * 3)
    assert (said[-1].bytes_up, said[-1].bytes_down) == (3 * 2 * 8, 0)


def test_bytes_are_counted_at_whom_others_hear(line):
    plan = learned_line(line, 1)
    state = begin(plan)
    scores = torch.tensor([[0, 1e6, 0], [1e6, 0, 0], [1e6, 0, 0]], dtype=torch.float64)
    state.memory["aggregate"].own["scores"].scatter(torch.arange(3), scores)
    (state, said), = each_round(plan, 1, state)
    heard = state.memory["aggregate"].own["heard"].gather(torch.arange(3))
    assert heard.tolist() == [[False, True, False], [True, False, False], [True, False, False]]
    assert said[-1].bytes_up == 3 * 8
    views = next(e.views for e in said if isinstance(e, Shown))
    assert views["heard"]["values"] == ((0, 1, 0), (1, 0, 0), (1, 0, 0))
    assert sorted(views["topology"]["links"]) == [(0, 1), (0, 2)]


def test_each_model_is_sent_as_often_as_it_is_heard(line):
    plan = learned_line(line, 1)
    models, ids, ones = torch.tensor([[1.0], [2], [3]], dtype=torch.float64), torch.arange(3), torch.ones(3)
    mine = begin(plan).memory["aggregate"].of(ids)
    mine.own["scores"][:, 2] = 1e6
    cohort = Cohort(1, ids, ids, ones, ids * 0, 3, 1.0)
    combined, _ = plan.experiment.aggregate.combine(plan.world, [models], ones, 3.0, cohort, mine)
    assert int(combined.links[2]) == 2 and int(combined.links.sum()) == 3
    assert combined.rows[:2, 0].tolist() == [2, 2.5]


def test_who_is_away_is_not_heard_and_keeps_its_scores(line):
    plan = learned_line(line, 1, schedule=fl.Synchronous(sampler=fl.RoundRobin(size=2)))
    (state, said), = each_round(plan, 1)
    came = said[-1].cohort
    away, = {0, 1, 2} - set(came)
    heard = state.memory["aggregate"].own["heard"].gather(torch.arange(3))
    assert not heard[away].any() and not heard[:, away].any() and heard[came].sum(1).tolist() == [1, 1]
    assert said[-1].bytes_up == 2 * 8


# --- what is refused ------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("fields, words", [
    ({}, "neighbours = 3 is too many for 3 clients, since each has only 2 others; set it to 2 or less"),
    ({"schedule": fl.Synchronous(sampler=fl.RoundRobin(size=2)), "aggregate": fl.Gossip(topology=fl.LearnedLinks(
        neighbours=2))}, "neighbours = 2 is too many when only 2 of 3 clients participate"),
    ({"partition": fl.IID(clients=1)}, "use at least 2 clients"),
    ({"server": fl.ServerMomentum()}, "set server to 'ServerSGD'"),
    ({"distribute": fl.Broadcast()}, "set distribute to 'own_models'"),
    ({"aggregate": fl.SybilWall(topology=fl.LearnedLinks(neighbours=1))}, "set aggregate to 'gossip'"),
    ({"aggregate": fl.Gossip(topology=fl.AttackEdges(of=fl.LearnedLinks(neighbours=1), made_up=1))},
     "aggregate.topology to 'learned_links'"),
])
def test_what_cannot_be_is_refused_with_the_way_out(line, fields, words):
    with pytest.raises(fl.BadInput, match=re.escape(words)):
        learned_line(line, 3, **fields)


# --- hidden groups --------------------------------------------------------------------------------------------------

@fl.part
class TrueGroups(Topology):
    """Link the clients of each of two groups to each other: what learned links are to find.

    edges: [2, E] int64. Raises nothing. Source: none.
    """

    def edges(self, clients, round, key):
        return ((GROUP[:, None] == GROUP) & ~torch.eye(clients, dtype=torch.bool)).nonzero().T

    def phrase(self):
        return "clients were linked within their groups"


def found(topology, seed, **changes):
    """(share of links inside groups in the last round, mean accuracy of clients' own models, bytes) of the recipe."""
    e = fl.recipe("learned-links").changed(seed=seed, **{"aggregate.topology": topology}, **changes)
    plan = prepare(e, world_of(e, torch.device("cpu")))
    states, events = zip(*each_round(plan, e.rounds), strict=True)
    state, sent = states[-1], sum(event.bytes_up for said in events for event in said if isinstance(event, RoundEnded))
    if topology.learns:
        heard = state.memory["aggregate"].own["heard"].gather(torch.arange(16))
        sender, hearer = heard.nonzero().T
    else:
        sender, hearer = topology.edges(16, e.rounds, plan.world.keys("topology", 0, 0))
    inside = float((GROUP[sender] == GROUP[hearer]).double().mean())
    return inside, readings(e, measure(plan, state), e.rounds).metrics["mean_client"], sent


@pytest.mark.release
def test_hidden_groups_are_found_at_two_fifths_of_the_bytes():
    """40 rounds, 16 clients in two groups; links inside groups in the last round / accuracy of clients' own models.

    | seed | learned      | random      | random, others each round | all         | true groups  |
    | 0    | 100 % / 0.95 | 38 % / 0.44 | 55 % / 0.57               | 47 % / 0.46 | 100 % / 0.96 |
    | 1    | 100 % / 0.95 | 38 % / 0.42 | 50 % / 0.49               | 47 % / 0.42 | 100 % / 0.95 |
    | 2    | 100 % / 0.94 | 38 % / 0.40 | 44 % / 0.46               | 47 % / 0.43 | 100 % / 0.94 |

    All links send 184.7 MB, the true groups 86.2 MB, and the others 73.9 MB.
    """
    for seed in range(3):
        rows = {name: found(topology, seed) for name, topology in {
            "learned": fl.LearnedLinks(neighbours=6), "random": fl.Regular(degree=6),
            "random anew": fl.LearnedLinks(neighbours=6, rate=1e-9), "all": fl.Complete(),
            "true groups": TrueGroups()}.items()}
        for name, (inside, accuracy, sent) in rows.items():
            print(f"{seed} {name:12} {inside:4.0%} inside, accuracy {accuracy:.3f}, {sent / 1e6:.1f} MB")
        assert rows["learned"][0] >= 0.8 and rows["learned"][2] == 0.4 * rows["all"][2]
        assert rows["learned"][1] >= max(rows[name][1] for name in ("random", "random anew", "all")) + 0.1
        assert rows["learned"][1] >= rows["true groups"][1] - 0.03


@pytest.mark.release
@pytest.mark.parametrize("seed", [11, 12, 13])
def test_learned_links_against_training_alone(seed):
    learned, random = (found(topology, seed)[1] for topology in (fl.LearnedLinks(neighbours=6), fl.Regular(degree=6)))
    e = fl.recipe("learned-links").changed(seed=seed, aggregate=fl.Mean(), distribute=fl.LocalLayers(layers=("*",)))
    plan = prepare(e, world_of(e, torch.device("cpu")))
    *_, (state, _) = each_round(plan, e.rounds)
    alone = readings(e, measure(plan, state), e.rounds).metrics["mean_client"]
    print(f"seed {seed}: learned {learned:.3f}, random {random:.3f}, alone {alone:.3f}")
    assert learned > alone > random
