"""A table of predictions: its views by hand, and the same people dealt anew: what stands still, what moves."""

import time

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from fedlab_widgets import IID, BadInput, ByGroup, Dirichlet, Masked, Natural, decompose
from fedlab_widgets.disparity import predictions
from fedlab_widgets.disparity.pid import chance
from fedlab_widgets.disparity.predictions import Predictions
from fedlab_widgets.disparity.private_tables import Private
from fedlab_widgets.disparity.reading import read

RNG = np.random.default_rng(3)
# Bonn: nobody of A, and of B two told yes (one should be) and one told no. Kiel: two of A told "maybe", one of B yes.
BY_HAND = np.zeros((2, 2, 3, 3), int)   # [client, group, label, prediction]
BY_HAND[0, 1, 2, 2] = BY_HAND[0, 1, 0, 2] = BY_HAND[0, 1, 0, 0] = BY_HAND[1, 1, 2, 2] = 1
BY_HAND[1, 0, 1, 1] = 2
HAND = Predictions(BY_HAND, "AB", ("no", "maybe", "yes"), 2, ("Bonn", "Kiel"))


def census(n=6500, clients=10):
    """A table like the census data's: [client, group, label, prediction]."""
    group = (RNG.random(n) < 0.67).astype(int)
    label = (RNG.random(n) < np.where(group, 0.31, 0.11)).astype(int)
    guess = np.where(RNG.random(n) < 0.85, label, RNG.random(n) < 0.2 * group + 0.05).astype(int)
    counts = np.zeros((clients, 2, 2, 2), np.int64)
    np.add.at(counts, (RNG.integers(0, clients, n), group, label, guess), 1)
    return counts


FROZEN = Predictions(census(), ("Female", "Male"), ("<=50K", ">50K"), 1)
PARTS = st.one_of(st.floats(0, 1).map(lambda s: ByGroup(skew=s)), st.floats(0, 1).map(lambda s: Masked(lam=s)),
                  st.floats(0.01, 100).map(lambda a: Dirichlet(alpha=a)),
                  st.integers(1, 40).map(lambda n: IID(clients=n)))


def test_views_by_hand():
    # [group, prediction, client]
    assert HAND.joint.tolist() == [[[0, 0], [0, 2], [0, 0]], [[1, 0], [0, 0], [2, 1]]]
    # [group, label, prediction, client], "no" and "maybe" together
    assert HAND.favoured.tolist() == [[[[0, 2], [0, 0]], [[0, 0], [0, 0]]], [[[1, 0], [1, 0]], [[0, 0], [1, 1]]]]
    # "maybe" is told to A alone: the prediction tells the group fully, h(1/3) bits, and Kiel alone h(1/3) of its three.
    h = -(np.log2(1 / 3) + 2 * np.log2(2 / 3)) / 3
    assert HAND.global_disparity == pytest.approx(h) and HAND.decomposition.global_disparity == pytest.approx(h)
    assert HAND.decomposition.local_disparity == pytest.approx(h / 2)
    assert HAND.reading.accuracy == 5 / 6 and HAND.reading.rates[1].positives == 3


def test_a_table_is_frozen_and_decomposed_once(monkeypatch):
    calls = []
    monkeypatch.setattr(predictions, "decompose", lambda table: calls.append(table) or decompose(table))
    given = Predictions(BY_HAND, "AB", ("no", "maybe", "yes"), 2)
    assert given.decomposition is given.decomposition is given.reading.disparity
    assert [table.shape for table in calls] == [(2, 3, 2), (2, 3, 1)]   # the other one is of everybody
    assert given.clients == ("0", "1") and given.counts is not BY_HAND
    for table in (given.counts, given.joint, given.favoured):
        with pytest.raises(ValueError, match="read-only"):
            table[0] = 0


def test_chance_is_the_recorded_band_where_there_is_one():
    known = {"redundant": (0.0, 0.1), "unique": (0.0, 0.2), "masked": (0.0, 0.3)}
    recorded = Predictions(FROZEN.counts, FROZEN.groups, FROZEN.labels, 1, band=known)
    assert [(a.low, a.high) for a in recorded.reading.atoms] == [*known.values()]
    assert FROZEN.chance() == chance(FROZEN.joint) and np.isnan(FROZEN.chance(0)["unique"]).all()
    assert recorded.split(Natural()).chance() == FROZEN.chance()      # a band is of one table


def test_names_that_do_not_fit_and_noise_that_leaves_nobody_are_refused():
    with pytest.raises(BadInput, match="clients has 1 names and counts 2 clients"):
        Predictions(BY_HAND, "AB", ("no", "maybe", "yes"), 2, ("Bonn",))
    alone = np.zeros((1, 2, 2, 2), int)
    alone[0, :, 0, 0] = 1
    with pytest.raises(BadInput, match="left every table empty"):
        for seed in range(60):   # four cells of noise: all below 0 about once in sixteen
            assert Predictions(alone, "AB", ("no", "yes"), 1, private=Private(0.001, 0.0, seed, 1, 1)).decomposition


@pytest.mark.slow
@settings(deadline=None, max_examples=15, derandomize=True)
@given(PARTS, st.integers(0, 5))
def test_what_stands_still_does_so_to_the_last_bit(partition, seed):
    split = FROZEN.split(partition, seed)
    assert (split.counts.sum(0) == FROZEN.counts.sum(0)).all() and len(split.counts) == partition.clients
    before, after = read(FROZEN, draws=0), read(split, draws=0)
    for name in ("accuracy", "rates", "gap", "global_disparity"):
        assert getattr(after, name) == getattr(before, name)
    d = split.decomposition
    assert d.unique + d.redundant == pytest.approx(FROZEN.global_disparity, abs=1e-12)
    assert d.unique + d.masked == pytest.approx(d.local_disparity, abs=1e-12)
    assert min(d.unique, d.redundant, d.masked) >= 0


def test_the_parts_move():
    alike, apart, against = (FROZEN.split(p).decomposition for p in (IID(), ByGroup(skew=0.95), Masked(lam=0.95)))
    g = FROZEN.global_disparity
    assert alike.unique > 0.9 * g and apart.redundant > 0.9 * g and against.masked > 3 * g
    gaps = FROZEN.split(Masked(lam=1.0)).counts.sum(2)
    rates = gaps[:, :, 1] / gaps.sum(2)
    assert len({*np.sign(rates[:, 1] - rates[:, 0])}) == 2      # both signs among the clients


def test_natural_deals_everybody_back():
    assert (FROZEN.split(Natural()).counts == FROZEN.counts).all()


def test_a_split_follows_its_seed_and_is_dealt_once():
    one = FROZEN.split(IID(), 1)
    assert one is FROZEN.split(IID(), 1) and (one.counts != FROZEN.split(IID(), 2).counts).any()


def test_what_cannot_be_dealt_is_refused_in_words():
    three = Predictions(np.ones((2, 3, 2, 2), int), "abc", ("no", "yes"), 1)
    with pytest.raises(BadInput, match="two groups"):
        three.split(Masked())
    with pytest.raises(BadInput, match="cannot share"):
        three.split(IID(clients=1000))


@pytest.mark.parametrize("make", [lambda i: ByGroup(skew=0.5 + i / 100), lambda i: Masked(lam=0.5 + i / 100),
                                  lambda i: Dirichlet(alpha=0.1 + i)], ids=["by group", "masked", "dirichlet"])
def test_a_drag_takes_below_50_ms(make):
    assert FROZEN.split(make(0)).decomposition     # the first Dirichlet split imports scipy.stats
    seconds = []
    for i in range(1, 12):
        start = time.thread_time()   # of this thread alone: other tests run beside it
        assert FROZEN.split(make(i)).decomposition
        seconds.append(time.thread_time() - start)
    assert np.median(seconds) < 0.05
