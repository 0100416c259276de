"""MoDeST: a round's bytes by hand, whose turn it is, address books, who vanishes, refusals, and at scale."""

import struct

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import each_round
from fedlab_widgets.contrib.decentralised.address_books import ENTRY, PING, Books, sampled
from fedlab_widgets.contrib.decentralised.modest import turn
from fedlab_widgets.core.events import Shown, Warned
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.parts.schedule.virtual_clock import durations

pytestmark = pytest.mark.slow

THREE = ((1.0, 1, 0), (2.0, 0, 0), (1.0, 2, 1), (1.0, 2, 2), (2.0, 2, 2))
TWENTY = {"partition": fl.IID(clients=20), "net": fl.Logistic()}


def planned(e):
    return prepare(e, world_of(e, torch.device("cpu")))


def scheduled(schedule, some, rounds, **fields):
    """Each round's (cohort, memory) of a schedule, without any training."""
    plan = planned(some(schedule=schedule, **TWENTY | fields))
    state = begin(plan)
    for _ in range(rounds):
        cohort, memory = schedule.next(plan.world, state)
        state = type(state)(state.model, state.own, state.memory | {"schedule": memory}, cohort.round, cohort.time)
        yield cohort, memory.shared


# --- by hand --------------------------------------------------------------------------------------------------------

def test_the_bytes_of_a_round_by_hand(line):
    """Two of three clients train. Each gets a weight, 8 bytes, and sends one. Beside that two are asked whether they
    are there, and answer; each gets a book of three entries, asks one client, which answers, and sends its book."""
    plan = line(rows=THREE, schedule=fl.Modest(sample=2))
    [(state, said)] = each_round(plan, 1)
    beside = 2 * (8 + 8) + 2 * 3 * 12 + 2 * (8 + 8) + 2 * 3 * 12
    assert (said[-1].bytes_up, said[-1].bytes_down, state.time) == (2 * 8 + beside, 2 * 8, 1)
    assert (struct.calcsize("<2i"), struct.calcsize("<3i")) == (PING, ENTRY)
    ends = torch.tensor([0.05, 0.2, 0.3])[said[-1].cohort]   # as in test_gossip.py
    assert float(plan.world.sent.take(state.model)) == pytest.approx(float(ends.mean()))


@pytest.mark.parametrize("down, seconds", [(2, 25), (0.5, 49)])
def test_the_seconds_of_a_round_by_hand(line, down, seconds):
    """Clients send a byte a second, and the aggregator hands out two models of 8 bytes one after the other: they are
    there after 8 and 16 s. A step takes 1 s, and the way back 8: the last model is there after 25 s. Where clients get
    only half a byte a second, models arrive after 16 s; both are sent at 17, and the next aggregator takes 16 s each,
    until 49."""
    byte = 8e-6   # megabits
    lines = fl.AccessLines(up=byte, down=down * byte, latency=0, spread=0, step=1)
    plan = line(rows=THREE, schedule=fl.Modest(sample=2), network=lines)
    [(state, said)] = each_round(plan, 1)
    assert said[-1].simulated == pytest.approx(seconds)


def test_who_does_not_answer_is_passed_over_at_the_price_of_a_wait():
    """Two are missing: 0 and 1 are asked, 1 answers; then 2, which does not; then 3. Two waits, four questions."""
    there = torch.tensor([False, True, False, True, True])
    ids, asked, waits = sampled(torch.arange(5), there, 2)
    assert (ids.tolist(), asked, waits) == ([1, 3], 4, 2)
    assert sampled(torch.arange(5), there & False, 2)[0].tolist() == []


# --- whose turn it is -----------------------------------------------------------------------------------------------

def test_everybody_gets_the_same_order_and_over_the_rounds_everybody_is_as_often_first(some):
    """Chi-square of 2000 rounds over 20 clients: 43.8 is passed once in a thousand times with 19 degrees of freedom."""
    world = planned(some(**TWENTY)).world
    first = torch.stack([turn(world, k) for k in range(1, 2001)])[:, 0].bincount(minlength=20).double()
    assert float(((first - 100) ** 2 / 100).sum()) < 43.8 and torch.equal(turn(world, 7), turn(world, 7))


def test_one_client_less_moves_a_sample_by_one(some):
    world, there = planned(some(**TWENTY)).world, torch.ones(20, dtype=torch.bool)
    for k in range(1, 40):
        whole, less = (set(sampled(turn(world, k), there & (torch.arange(20) != gone), 6)[0].tolist())
                       for gone in (-1, k % 20))
        assert len(whole - less) == (k % 20 in whole)


@pytest.mark.parametrize("schedule", [fl.Modest(sample=6), fl.Modest(sample=2, window=10)], ids=["many", "few"])
def test_the_books_of_any_two_clients_name_the_same_sample(schedule, some):
    """Also long after the first `window` rounds, since all say now and then that they are there."""
    world = planned(some(**TWENTY)).world
    for cohort, known in scheduled(schedule, some, 80):
        believed = Books.of(known).believed(cohort.round + 1, schedule.window)[:, turn(world, cohort.round + 1)]
        first = (believed & (believed.cumsum(1) <= schedule.sample)).double()
        assert (first @ first.T).min() == schedule.sample == len(cohort)


# --- who comes and goes ---------------------------------------------------------------------------------------------

def test_most_vanish_and_training_goes_on(some):
    """16 of 20 are gone when the clock shows 5. Whoever trains then is lost; its aggregator waits, and the next round
    has three of the four that are left."""
    there = fl.ComeAndGo(period=None, late=0, early=0.8, leave=5)
    cohorts = [c for c, _ in scheduled(fl.Modest(sample=3, there=there), some, 12)]
    assert [len(c) for c in cohorts] == [3] * 4 + [0] + [3] * 7
    assert [c.time for c in cohorts[:5]] == [1, 2, 3, 4, 9] and all(min(c.ids) >= 16 for c in cohorts[5:])


def test_who_says_goodbye_is_asked_no_more_and_who_comes_late_is_found(some):
    """A silent client is asked until the window has passed: what is sent beside the models falls with a goodbye."""
    there = fl.ComeAndGo(period=None, late=0.3, join=4, early=0.3, leave=8)
    sent = {}
    for goodbye in (False, True):
        cohorts = [c for c, _ in scheduled(fl.Modest(sample=5, there=there, goodbye=goodbye), some, 30)]
        assert all(c.ids.max() < 14 for c in cohorts[:2]) and any(c.ids.max() >= 14 for c in cohorts[5:12])
        sent[goodbye] = cohorts[-1].time
    assert sent[True] < sent[False]


def test_half_of_the_models_are_enough_and_then_the_quickest_make_the_round(some):
    """Clients take from 0.2 to 1. Of six the three quickest come, and the round ends with the third."""
    plan = planned(some(schedule=fl.Modest(sample=6, enough=0.5, spread=0.8), **TWENTY))
    work = durations(plan.world, plan.experiment.schedule)
    for cohort, _ in scheduled(plan.experiment.schedule, some, 1):
        quickest = work[cohort.asked].sort().values[:3]
        assert torch.equal(work[cohort.ids].sort().values, quickest) and cohort.time == float(quickest[2])


def test_a_round_without_anybody_idles_and_says_so(some):
    plan = planned(some(schedule=fl.Modest(sample=3, there=fl.PoissonSampler(q=0.01)), rounds=8, **TWENTY))
    before, empty = begin(plan).model, 0
    for state, said in each_round(plan, 8):
        if not said[-1].cohort:
            empty += 1
            assert torch.equal(state.model, before)
            assert any("no client participated in this round" in e.text for e in said if isinstance(e, Warned))
        before = state.model
    assert empty >= 5


def test_who_is_there_and_who_trained_is_shown(some):
    *_, (_, said) = each_round(planned(some(schedule=fl.Modest(sample=4), **TWENTY)), 2)
    shown = next(e.views for e in said if isinstance(e, Shown))
    assert shown["who is there"]["values"] == (20, 20, 4, 4) and 3 <= len(shown["sample"]["links"]) <= 4


# --- what is refused ------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("fields, words", [
    ({"encode": fl.TopK()}, "encode = TopK sends a compressed difference from it; set encode to 'Uncompressed'"),
    ({"server": fl.ServerMomentum()}, "no server to keep the state of server = ServerMomentum"),
    ({"aggregate": fl.FoolsGold()}, "aggregate = FoolsGold keeps state between rounds"),
    ({"local": fl.SGD(correct=(fl.ControlVariate(),)), "aggregate": fl.Mean(weights="uniform")},
     "remove the correction that uses it"),
    ({"partition": fl.Reuse(clients=6000)}, "6,000 clients are too many; use at most 5,000"),
])
def test_what_would_need_a_server_is_refused_with_the_way_out(fields, words, some, refused):
    refused(lambda: planned(some(schedule=fl.Modest(), **fields)), words)


@pytest.mark.parametrize("fields", [
    {"aggregate": fl.Median()}, {"local": fl.SGD(correct=(fl.Proximal(),))}, {"attack": fl.LabelFlip()},
    {"distribute": fl.LocalLayers(layers=("*bias",))}], ids=str)
def test_what_needs_none_works(fields, some):
    *_, (state, _) = each_round(planned(some(schedule=fl.Modest(sample=6), **fields)), 2)
    assert state.round == 2 and state.model.isfinite().all()


# --- at scale -------------------------------------------------------------------------------------------------------

def learned(seed, rounds, every=1, **changes):
    """(first round with 90 % accuracy, bytes until then, accuracies, sizes of cohorts) of the recipe, changed."""
    plan = planned(fl.recipe("modest").changed(seed=seed, rounds=rounds, **changes))
    sent, found, accuracies, sizes = 0, None, [], []
    for state, said in each_round(plan, rounds):
        sent += said[-1].bytes_up + said[-1].bytes_down
        sizes.append(len(said[-1].cohort))
        if state.round % every == 0:
            accuracies.append(readings(plan.experiment, measure(plan, state), state.round).metrics["accuracy"])
            found = found or (state.round, sent) if accuracies[-1] >= 0.9 else found
    return *found, accuracies, sizes


@pytest.mark.release
def test_it_learns_as_fast_as_with_a_server_for_a_tenth_of_the_bytes_of_gossip_and_survives():
    """Seeds 0 to 4, 60 clients of whom 6 train in a round, and with gossip all.

    |                | rounds to 90 %     | mean | bytes until then, mean |
    | MoDeST         | 18, 12, 11, 15, 14 | 14.0 | 3.4 MB                 |
    | FedAvg         | 13, 13, 15, 16, 15 | 14.4 | 3.3 MB                 |
    | one-peer gossip| 30, 26, 28, 28, 26 | 27.6 | 31.9 MB                |

    At time 40, in round 40, 48 of 60 vanish: that round idles, all later ones are full. Accuracy in rounds 39 and 80:
    0.94 0.95, 0.95 0.95, 0.95 0.94, 0.94 0.94, 0.95 0.96."""
    rounds, sent = {}, {}
    ways = {"modest": {},
            "fedavg": {"method": fl.FedAvg(), "schedule": fl.Synchronous(sampler=fl.UniformSampler(m=6))},
            "gossip": {"method": fl.FedAvg(), "schedule": fl.Synchronous(), "distribute": fl.OwnModels(),
                       "aggregate": fl.Gossip(topology=fl.OnePeer())}}
    for name, changes in ways.items():
        span, every = (80 if name == "modest" else 34), (2 if name == "gossip" else 1)
        found = [learned(seed, span, every, **changes) for seed in range(5)]
        rounds[name], sent[name] = (sum(f[i] for f in found) / 5 for i in (0, 1))
        print(name, [f[:2] for f in found])
        if name == "modest":
            for *_, accuracies, sizes in found:
                print(accuracies[38], accuracies[-1], [k + 1 for k, size in enumerate(sizes) if size < 6])
                assert accuracies[-1] >= accuracies[38] - 0.02 and set(sizes[41:]) == {6}
    assert rounds["modest"] <= 1.2 * rounds["fedavg"] and sent["modest"] <= sent["gossip"] / 3
