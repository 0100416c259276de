"""Signatures by hand, their noise, and the clusters that they show."""

import math

import numpy as np
import pytest
import torch

from fedlab_widgets.contrib.clustering.minhash import NOTHING, Signatures, minhash
from fedlab_widgets.contrib.clustering.suggested_clusters import suggest
from fedlab_widgets.core.random import seeds

pytestmark = pytest.mark.slow

KEY = torch.tensor(7)


def signed(*held, hashes=4000):
    owner = torch.repeat_interleave(torch.tensor([len(its) for its in held]))
    return minhash(owner, torch.tensor([t for its in held for t in its]), len(held), hashes, KEY)


def noisy(tokens, epsilon):
    return Signatures.private(tokens, epsilon, KEY, seeds.keys(1, "noise", 0, torch.arange(len(tokens))))


def test_agreement_by_hand():
    """{1, 2} and {2, 3} share one of three. Shares (1/2, 1/2) and (3/4, 1/4): 1 / (1 + 1) + 1 / (3 + 1) = 3/4."""
    s = Signatures(signed([1, 2], [2, 3], [1, 1, 1, 2], [1, 2] * 9, [], [5]).numpy())
    found = s.agreement(np.array([0]))[0]
    assert found[1:3] == pytest.approx([1 / 3, 3 / 4], abs=0.025) and found[3:].tolist() == [1, 0, 0]
    assert (s.values[2] == 1).mean() == pytest.approx(3 / 4, abs=0.025) and (s.values[4] == NOTHING).all()


def test_a_signature_depends_on_nobody_else():
    assert torch.equal(signed([4, 9, 9])[0], signed([0, 5], [4, 9, 9])[1])


def test_a_quarter_of_the_bits_flip_at_ln_3_each_and_the_estimate_makes_up_for_it():
    tokens = signed([1, 2], [2, 3], hashes=40_000)
    s = noisy(tokens, 40_000 * math.log(3))
    assert (s.values != noisy(tokens, 1e9).values).mean() == pytest.approx(1 / 4, abs=0.005)
    assert s.similarity(s.agreement(np.array([0])))[0, 1] == pytest.approx(1 / 3, abs=0.06) and len(s.pack(0)) == 5000


def test_an_interval_by_hand():
    """All of 10 entries agree: J^10 = 0.025 / 5 at the lower end, where five pairs are looked at."""
    low, high = Signatures(np.zeros((2, 10))).interval(np.array([1.0, 0.0]), 5)
    assert [*low, *high] == pytest.approx([0.005**0.1, 0, 1, 1 - 0.005**0.1])


@pytest.mark.parametrize("hashes", [1, 2, 9])
def test_a_few_noisy_bits_are_no_clusters(hashes):
    assert not suggest(noisy(signed(*[[1]] * 40, hashes=hashes), 1.0), KEY).any()


def test_clients_beyond_the_sample_join_their_cluster():
    tokens = signed(*([i % 3, 10 + i] for i in range(400)), hashes=32)
    assert suggest(Signatures(tokens.numpy()), KEY).tolist() == [i % 3 for i in range(400)]


@pytest.mark.release
@pytest.mark.parametrize("seed", [3, 4, 5])
def test_sets_in_five_groups(seed):
    """200 clients hold 60 of their group's 150 tokens and 5 of all 750, on average; 1,000 hashes."""
    group = np.arange(200) % 5
    chance = np.where(np.arange(750) % 5 == group[:, None], 0.4, 0) + 1 / 150
    has = np.random.default_rng(seed).random((200, 750)) < chance
    both = has.astype(float) @ has.T
    true = both / (has.sum(1) + has.sum(1)[:, None] - both)
    s = Signatures(minhash(*torch.from_numpy(has).nonzero().T, 200, 1000, torch.tensor(seed)).numpy())
    found = s.agreement(np.arange(200))
    error, recall = np.sqrt(np.mean((found - true)**2)), np.mean(found[:25:5, 25:].mean(0).argsort()[-35:] % 5 == 0)
    low, high = s.interval(found, 199)
    held = ((low <= true + 1e-9) & (true <= high)).all(1).mean()
    print(f"seed {seed}: rmse {error:.4f}, recall from five {recall:.2f}, all intervals of a client hold {held:.3f}")
    assert error < 0.016 and recall >= 0.95 and held >= 0.95
