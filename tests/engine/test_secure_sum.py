"""Secure aggregation: the sum is exact to the last bit, and neither one row nor a sum of too few is ever open."""

from dataclasses import replace

import numpy as np
import pytest
import torch
from hypothesis import given, settings
from hypothesis import strategies as st

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of
from fedlab_widgets.core.events import Failed, RoundEnded, Warned
from fedlab_widgets.core.secret_sharing import PRIME, join, split
from fedlab_widgets.parts.encode.secure_protocol import Session

SMALL = fl.Experiment(name="sum", task=fl.Digits(), partition=fl.IID(clients=10), rounds=3,
                      encode=fl.SecureAggregation())


@pytest.fixture(scope="module")
def world():
    return plan_of(SMALL).world


def session(world, clients, neighbours=6, round=1):
    return Session(world, round, torch.arange(clients) * 3, neighbours)


def numbers(clients, width=50, bits=32):
    draw = np.random.default_rng(0)
    return torch.from_numpy(draw.integers(-2**20, 2**20, (clients, width))).to({16: torch.int16, 32: torch.int32}[bits])


def added(rows):
    return rows.numpy().view(f"u{rows.element_size()}").sum(0, dtype=f"u{rows.element_size()}")


@given(st.integers(0, PRIME - 1), st.integers(1, 6), st.data())
@settings(max_examples=30, deadline=None)
def test_enough_shares_give_the_secret(secret, enough, data):
    coins = data.draw(st.lists(st.integers(0, PRIME - 1), min_size=enough - 1, max_size=enough - 1))
    shares = split(secret, enough, range(1, 9), coins)
    some = data.draw(st.permutations(sorted(shares)))[:enough]
    assert join({i: shares[i] for i in some}) == secret
    if enough > 1 and coins[0]:   # the highest coefficient: without it the curve is one lower
        assert join({i: shares[i] for i in some[1:]}) != secret


@pytest.mark.parametrize("bits", [16, 32])
@pytest.mark.parametrize("gone", [(), (3,), (0, 9, 27)])
@pytest.mark.parametrize("pieces", [1, 4, 12])
def test_the_sum_is_that_of_the_plain_numbers(world, bits, gone, pieces):
    s, rows = session(world, 12, neighbours=10), numbers(12, bits=bits)
    here = torch.tensor([i not in gone for i in s.asked.tolist()])
    ids, rows = s.asked[here], rows[here]
    sent = torch.cat([s.masked(some, who) for some, who in zip(rows.tensor_split(pieces), ids.tensor_split(pieces),
                                                               strict=True) if len(who)])
    assert torch.equal(s.opened(added(sent), ids), torch.from_numpy(added(rows).view(f"i{bits // 8}")))


def test_one_row_is_noise_and_another_in_every_round(world):
    rows = torch.zeros(12, 4000, dtype=torch.int32)
    first, second = (session(world, 12, round=r).masked(rows, torch.arange(12) * 3) for r in (1, 2))
    assert not (first == second).float().mean() > 0.01
    for sent in (first, second):
        spread = sent.double() / 2**31   # uniform from -1 to 1: mean 0, variance 1/3
        assert spread.mean(1).abs().max() < 0.05 and (spread.var(1) - 1 / 3).abs().max() < 0.05


@pytest.mark.parametrize("other", [{"round": 2}, {"purpose": "statistics"}])
def test_no_mask_is_used_twice_even_between_the_same_neighbours(world, other):
    """Otherwise the difference of a client's two messages would be that of its updates."""
    first = session(world, 4)
    rows = torch.zeros(4, 100, dtype=torch.int32)
    assert not (first.masked(rows, first.asked) == replace(first, **other).masked(rows, first.asked)).any()


def test_too_few_open_nothing(world):
    s = session(world, 12)
    assert s.enough == 4
    for left in (1, 3):
        ids = s.asked[:left]
        assert s.opened(added(s.masked(numbers(12)[:left], ids)), ids) is None


def test_each_client_has_as_many_neighbours_and_they_agree(world):
    near = session(world, 40).neighbours
    assert all(len(set(some)) == 6 and i not in some and all(i in near[j] for j in some) for i, some in near.items())


def test_a_run_learns_as_without_masks():
    ends = []
    for e in (SMALL, SMALL.changed(encode="uncompressed")):
        events = list(fl.stream(e))
        ends.append([x.metrics["accuracy"] for x in events if "accuracy" in getattr(x, "metrics", {})])
    assert ends[0] == pytest.approx(ends[1], abs=0.01) and ends[0][-1] > 0.5


def test_the_forecast_knows_keys_and_shares():
    told = SMALL.forecast("cpu")
    rounds = [e for e in fl.stream(SMALL) if isinstance(e, RoundEnded)]
    assert (told.bytes_up, told.bytes_down) == (sum(e.bytes_up for e in rounds), sum(e.bytes_down for e in rounds))
    assert rounds[0].bytes_up == 10 * (4 * 4810 + 64 + 9 * (2 * 32 + 16) + 9 * 32)


def test_a_round_of_too_few_says_so_and_reveals_nothing():
    events = list(fl.stream(SMALL.changed(schedule=fl.Synchronous(dropout=0.7))))
    said = [e.text for e in events if isinstance(e, Warned) and "too few" in e.text]
    assert said and all("reveals nothing" in text for text in said)


def test_a_sum_that_would_overflow_ends_the_run_in_a_sentence():
    wild = SMALL.changed(**{"encode.fraction": 28, "local.lr": 5.0})
    end = list(fl.stream(wild))[-1]
    assert isinstance(end, Failed) and "reduce encode.fraction (currently 28)" in str(end)
    with pytest.raises(fl.BadInput, match="reduce encode.fraction"):
        wild.forecast("cpu")


@pytest.mark.parametrize("change, said", [
    ({"aggregate": "median"}, "aggregate = Median needs individual updates; set aggregate to 'mean'"),
    ({"attack": "alie"}, "needs to see other clients' updates"),
    ({"partition.clients": 1}, "at least two clients"), ({"distribute": "local_layers"}, "no layer is transmitted"),
    ({"encode.bits": 16, "encode.fraction": 14}, "set it to 12 or less"),
])
def test_what_needs_single_updates_is_refused(change, said):
    with pytest.raises(fl.BadInput, match=said):
        plan_of(SMALL.changed(**change))


def test_a_curious_server_finds_noise():
    e = SMALL.changed(probe="gradient_inversion", local=fl.SGD(steps=1, batch=1), rounds=5, **{"partition.clients": 8})

    def alike(e):
        return [x.metrics["rebuilt_psnr"] for x in fl.stream(e) if "rebuilt_psnr" in getattr(x, "metrics", {})]

    assert min(alike(e.changed(encode="uncompressed"))) > 20 and np.mean(alike(e)) < 10
