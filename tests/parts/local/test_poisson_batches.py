"""DP-SGD's accountant assumes that every sample is included independently, with probability batch / n."""

import pytest
import torch
from scipy.stats import binom

from fedlab_widgets.core.random import seeds
from fedlab_widgets.parts.local import poisson_batches
from fedlab_widgets.parts.local.poisson_batches import by_coins, by_gaps

DRAWS = 20_000
KEYS = seeds.keys(0, "test", 0, torch.arange(DRAWS))
BOTH = pytest.mark.parametrize("draw", [by_coins, by_gaps])


def included(draw, n, batch):
    """How often each sample is in each batch, [DRAWS, n]."""
    positions = draw(torch.full((DRAWS,), n), KEYS, batch).clamp(max=n)
    return torch.zeros(DRAWS, n + 1).scatter_add_(1, positions, torch.ones(positions.shape))[:, :n]


def assert_frequencies(counts, probabilities):
    low, high = (torch.as_tensor(edge) for edge in binom.interval(1 - 1e-6, DRAWS, probabilities))
    assert ((low <= counts) & (counts <= high)).all()


@BOTH
@pytest.mark.parametrize("batch", [1, 4])
def test_every_subset_has_its_probability(draw, batch):
    subsets, q = (included(draw, 5, batch) @ 2.0 ** torch.arange(5)).long(), batch / 5
    assert_frequencies(subsets.bincount(minlength=32),
                       [q ** i.bit_count() * (1 - q) ** (5 - i.bit_count()) for i in range(32)])


@BOTH
def test_samples_pairs_and_batch_sizes(draw):
    seen = included(draw, 40, 10)
    assert seen.max() == 1
    assert_frequencies(seen.T @ seen, torch.full((40, 40), 1 / 16).fill_diagonal_(1 / 4))
    assert_frequencies(seen.sum(1).long().bincount(minlength=41), binom.pmf(range(41), 40, 1 / 4))


def test_a_long_batch_is_neither_truncated_nor_drawn_anew(monkeypatch):
    expected = included(by_gaps, 40, 10)
    monkeypatch.setattr(poisson_batches, "wide", lambda *_: 1)
    assert included(by_gaps, 40, 10).equal(expected)


@BOTH
def test_small_clients_use_all_samples(draw):
    sizes = [0, 1, 7, 8]
    for n, positions in zip(sizes, draw(torch.tensor(sizes), KEYS[:4], 8), strict=True):
        assert positions[positions < n].tolist() == [*range(n)]


@pytest.mark.parametrize("n", [33, 3311, 10**9])
def test_rounding_never_raises_the_rate(monkeypatch, n):
    """The next sample is included if the uniform number is below the rate."""
    for uniform, taken in ((32 / n - 2**-52, False), (32 / n - 2**-32, True)):
        numbers = torch.tensor([[uniform] + [1 - 2**-53] * 9], dtype=torch.float64)
        monkeypatch.setattr(seeds, "uniforms", lambda *_, numbers=numbers: numbers)
        assert (by_gaps(torch.tensor([n]), KEYS[:1], 32)[0, 0] == 0) == taken
