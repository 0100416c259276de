"""Publishing running sums: errors of mechanisms against the reference, and the price of the largest of several."""

import json
from pathlib import Path

import numpy as np
import pytest
import torch

from fedlab_widgets.core.errors import BadInput
from fedlab_widgets.core.random import seeds
from fedlab_widgets.parts.privatise.continual_release import (
    best_interval,
    max_sum_by_trees,
    max_sum_recomputed,
    max_sum_selected,
    noise,
    prefix_sums,
)
from fedlab_widgets.parts.privatise.prefix_sum_noise import draws, increment, sensitivities, toeplitz, variances

ROWS = json.loads((Path(__file__).parents[2] / "oracles" / "privacy.json").read_text())[
    "prefix_sum_mechanisms_single_participation"]["rows"]
NAMES = {"fresh": "fresh_noise_on_every_prefix", "records": "noise_at_every_step", "tree": "binary_tree",
         "honaker": "binary_tree_honaker_online", "sqrt": "sqrt_toeplitz"}


def nearly_tied(steps, columns=2, dtype=torch.float64):
    """A stream [T, columns] whose first two sums grow by turns and are never further apart than 1: random streams look
    easier than the worst."""
    stream = np.zeros((steps, columns))
    stream[np.arange(steps), np.arange(steps) % min(2, columns)] = 1
    return torch.from_numpy(stream).to(dtype)


def keys(n, purpose="stream"):
    return seeds.keys(3, purpose, 0, torch.arange(n))


@pytest.mark.parametrize("row", ROWS, ids=lambda row: f"T={row['steps']}")
@pytest.mark.parametrize("mechanism", ["tree", "honaker", "sqrt"])
def test_sensitivity_and_error_are_those_of_the_reference(row, mechanism):
    due, T = row[NAMES[mechanism]], row["steps"]
    moved, variance = sensitivities(mechanism, T, T)[-1], variances(mechanism, T)
    assert moved == pytest.approx(due["sensitivity"], rel=1e-9)
    assert moved * variance.max() ** 0.5 == pytest.approx(due["max_error_std"], rel=1e-9)
    assert moved * variance.mean() ** 0.5 == pytest.approx(due["rms_error_std"], rel=1e-9)


def measured(mechanism, steps, repeats):
    """The root mean square error over steps and repetitions, on one stream of coins of 0.3."""
    stream = (seeds.uniforms(keys(1, "coins")[0], steps, torch.float64) < 0.3).double()[:, None]
    return float((prefix_sums(stream, mechanism, 1.0, keys(repeats)) - stream.cumsum(0)).square().mean().sqrt())


@pytest.mark.slow
def test_errors_on_a_stream_grow_as_the_reference_says():
    """The integral of B^2 over [0, 1] has mean 1/2 and variance 1/3: the mean square error of
    "records" over R repetitions deviates by sqrt(4 / 3 / R) of itself, so its root with 300 by 3.3 %."""
    sizes = [row["steps"] for row in ROWS if row["steps"] in (256, 1024, 4096)]
    slopes = {}
    for mechanism, name in NAMES.items():
        found = [measured(mechanism, T, 300 if mechanism == "records" else 30) for T in sizes]
        due = [row[name]["rms_error_std"] for row in ROWS if row["steps"] in sizes]
        assert found == pytest.approx(due, rel=0.15), mechanism
        slopes[mechanism] = np.polyfit(np.log(sizes), np.log(found), 1)[0]
    assert abs(slopes["fresh"] - 0.5) < 0.03 and abs(slopes["records"] - 0.5) < 0.06
    assert max(slopes["tree"], slopes["honaker"], slopes["sqrt"]) < 0.2


def test_noise_on_three_sums_worked_out():
    """T = 3. Tree: N = (Z_1, Z_12, Z_12 + Z_3). Honaker: V_12 = Z_12 + (Z_1 + Z_2) / 2, over 2 - 1/2. Square root:
    N_3 = 3/8 Z_1 + 1/2 Z_2 + Z_3. One record is in two nodes: sqrt(2); |c|^2 = 1 + 1/4 + 9/64."""
    key = keys(1)
    low = draws(key, 0, torch.arange(1, 4), 1, torch.float64)[0, :, 0]
    pair = draws(key, 1, torch.tensor([2]), 1, torch.float64)[0, 0, 0]
    both = (pair + (low[0] + low[1]) / 2) / 1.5
    due = {"tree": (2**0.5, [low[0], pair, pair + low[2]]), "honaker": (2**0.5, [low[0], both, both + low[2]]),
           "sqrt": ((1 + 1 / 4 + 9 / 64) ** 0.5, [low[0], low[0] / 2 + low[1], low[0] * 3 / 8 + low[1] / 2 + low[2]])}
    for mechanism, (moved, sums) in due.items():
        assert noise(mechanism, 3, 1, key)[0, :, 0].tolist() == pytest.approx([float(moved * n) for n in sums])


@pytest.mark.parametrize("mechanism", ["tree", "honaker", "sqrt"])
def test_increments_add_up_to_the_noise_on_prefixes(mechanism):
    key, steps = keys(1), 37
    whole = noise(mechanism, steps, 5, key)[0] / sensitivities(mechanism, steps, steps)[-1]
    added = torch.stack([increment(mechanism, t, key[0], 5, torch.float64) for t in range(1, steps + 1)]).cumsum(0)
    assert float((added - whole).abs().max()) < 1e-12 and float(whole.abs().min()) > 0


def matrix(mechanism, T):
    """C of the mechanism, by hand: Toeplitz, or a row a node (of all complete ones, or of those that prefixes add)."""
    if mechanism == "sqrt":
        return np.array([[toeplitz(T)[i - j] if i >= j else 0.0 for j in range(T)] for i in range(T)])
    found = []
    for level in range(T.bit_length()):
        for i in range(T >> level):
            if mechanism == "honaker" or i % 2 == 0:
                found.append([float(i << level <= t < (i + 1) << level) for t in range(T)])
    return np.array(found)


@pytest.mark.parametrize("mechanism", ["tree", "honaker", "sqrt"])
def test_sensitivity_of_clients_that_come_again(mechanism):
    # By definition: |C u| for u = 1 where a client comes, the largest over clients; after t rounds those of t rounds.
    for T, b in ((4, 2), (16, 1), (23, 5), (20, 7), (9, 40)):
        due = max(np.linalg.norm(matrix(mechanism, T)[:, p::b].sum(1)) for p in range(min(b, T)))
        found = sensitivities(mechanism, T, b)
        assert found[-1] == pytest.approx(due, rel=1e-12)
        assert (np.diff(found) >= -1e-12).all()
        for t in (1, T // 2, T - 1):
            due = max(np.linalg.norm(matrix(mechanism, t)[:, p::b].sum(1)) for p in range(min(b, t)))
            assert found[t - 1] == pytest.approx(due, rel=1e-12)
    # T = 4, b = 2, rounds 1 and 3. Tree: 1 + 1 + 1 + 2^2 = 7; all nodes: 2 + 2 + 4 = 8; c + its shift by 2:
    # 1 + 1/4 + (11/8)^2 + (13/16)^2.
    due = {"tree": 7, "honaker": 8, "sqrt": 1 + 1 / 4 + (11 / 8) ** 2 + (13 / 16) ** 2}[mechanism]
    assert sensitivities(mechanism, 4, 2)[-1] ** 2 == pytest.approx(due)


def price(T, repeats):
    """The largest error of recomputation where the largest sum moves as much as it can."""
    top = torch.arange(1, T + 1, dtype=torch.float64)
    return float((max_sum_recomputed(top, 0.5, keys(repeats)) - top).abs().amax(1).mean())


@pytest.mark.release
def test_the_largest_of_several_sums_costs_a_cube_root():
    """Experiment B. The error is r + a sqrt(T / r) at r = (a/2)^(2/3) T^(1/3): a slope of 1/3, and a little more: the
    largest noise of more releases is larger. A single counter pays a logarithm: h = floor(log2 T) + 1 nodes, half of
    the digits set, so sqrt(h h / 2) is twice as much at 10^6 (h = 20) as at 10^3 (h = 10)."""
    assert best_interval(1000, 0.5, 2.0) == 10 and best_interval(10**6, 0.5, 2.0) == 100
    sizes = [10**3, 10**4, 10**5, 10**6]
    found = [price(T, repeats) for T, repeats in zip(sizes, (400, 200, 40, 8), strict=True)]
    assert 0.28 < np.polyfit(np.log(sizes), np.log(found), 1)[0] < 0.38
    one = [float(noise("tree", T, 1, keys(12)).square().mean().sqrt()) for T in (sizes[0], sizes[-1])]
    assert one[1] == pytest.approx(2 * one[0], rel=0.15) and found[-1] > 10 * found[0]
    # The slope alone, without the logarithm: the deviation of what is held, r + a sigma, is exactly a cube root.
    bound = [r + 5 * (T // r / 1.0) ** 0.5 for T in sizes for r in [best_interval(T, 0.5)]]
    assert np.polyfit(np.log(sizes), np.log(bound), 1)[0] == pytest.approx(1 / 3, abs=0.005)


@pytest.mark.slow
def test_trees_win_for_few_columns_and_recomputation_for_many():
    def trees(T, d, repeats, dtype=torch.float64):
        stream = nearly_tied(T, d, dtype)
        return float((max_sum_by_trees(stream, 0.5, keys(repeats)) - stream.cumsum(0).amax(1)).abs().amax(1).mean())

    assert trees(40_000, 4, 4) < 0.8 * price(40_000, 20)
    assert trees(500, 4000, 1, torch.float32) > 10 * price(500, 20)


def test_an_unknown_mechanism_is_refused():
    with pytest.raises(ValueError, match="one of fresh, records, tree, honaker, sqrt"):
        noise("wavelet", 4, 1, keys(1))


def selection_frequencies(stream, rho, interval):
    """The joint distribution of all releases, estimated from the outputs alone."""
    released = max_sum_selected(stream, rho, keys(200_000), interval)[:, interval - 1::interval]
    d, releases = stream.shape[1], released.shape[1]
    return torch.bincount((released * d ** torch.arange(releases)).sum(1), minlength=d**releases).double() / 200_000


def test_selection_is_the_exponential_mechanism_with_independent_releases():
    stream = torch.tensor([[1, 0, 0.5], [1, 1, 0], [0, 1, 0], [0, 1, 0]], dtype=torch.float64)
    first, second = (stream.cumsum(0)[1::2] / (2 / (2 * 0.25)) ** 0.5).softmax(1)
    assert selection_frequencies(stream, 0.25, 2) == pytest.approx(torch.outer(second, first).flatten(), abs=0.004)


@pytest.mark.slow
@pytest.mark.parametrize("interval", [1, 2, 4])
@pytest.mark.parametrize("rho", [0.1, 0.4])
def test_selection_spends_its_rho_on_the_worst_neighbours_and_no_more(rho, interval):
    """The first record changes sides, and so moves every release as far as one record can."""
    p, q = (selection_frequencies(torch.tensor([first, *[[1.0, 1.0]] * 3]), rho, interval)
            for first in ([1.0, 0.0], [0.0, 1.0]))
    assert 0.85 * rho < (p * (p / q).log()).sum() < 1.03 * rho
    for alpha in (2, 4, 8):
        assert (p**alpha * q ** (1 - alpha)).sum().log() / (alpha - 1) < 1.03 * alpha * rho


def test_selection_is_held_between_releases_and_never_looks_ahead():
    stream = torch.eye(3)[[1] * 4 + [2] * 7]
    assert max_sum_selected(stream, 1e9, keys(1), 3).tolist() == [[0, 0, 1, 1, 1, 1, 1, 1, 2, 2, 2]]
    other = torch.cat([stream[:6], torch.eye(3)[[0] * 5]])
    assert torch.equal(*(max_sum_selected(one, 0.1, keys(50), 3)[:, :8] for one in (stream, other)))
    assert max_sum_selected(torch.ones(1, 1, dtype=torch.bool), 1.0, keys(2)).tolist() == [[0], [0]]


def test_selection_among_many_sums_beats_the_largest_of_private_sums():
    steps, d = 600, 400
    stream = torch.eye(d, dtype=torch.float64)[[7] * steps]
    by_trees = prefix_sums(stream, "tree", d**0.5, keys(3)).argmax(-1)   # also 0.5-zCDP, even if only for removal
    selected = max_sum_selected(stream, 0.5, keys(3))
    assert (selected == 7).double().mean() > 0.9 > 0.8 > (by_trees == 7).double().mean()


@pytest.mark.parametrize("stream, rho, interval", [
    (torch.full((4, 2), 1.5), 1, None), (-torch.ones(4, 2), 1, None), (torch.full((4, 2), torch.nan), 1, None),
    (torch.ones(4), 1, None), (torch.ones(0, 2), 1, None), (torch.ones(4, 2), 0, None), (torch.ones(4, 2), 1, 0),
    (torch.ones(4, 2), 1, 5)])
def test_selection_refuses_what_would_void_its_guarantee(stream, rho, interval):
    with pytest.raises(BadInput):
        max_sum_selected(stream, rho, keys(1), interval)
