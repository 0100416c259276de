"""Multiwinner voting: scores by hand, the best by trying all, what cannot be met, and how many rankings it takes."""

from itertools import combinations

import pytest
import torch

from fedlab_widgets.contrib.client_selection.multiwinner import elected, proportional, quality, ranked
from fedlab_widgets.core.errors import BadInput
from fedlab_widgets.core.random import seeds

SCORES = ("borda", "chamberlin_courant", "bloc", "sntv")
NO_TIES = torch.zeros(4)

# Three voters, four clients: a > b > c > d twice, and d > c > b > a.
PLACES = torch.tensor([[0, 1, 2, 3], [0, 1, 2, 3], [3, 2, 1, 0]])


@pytest.mark.parametrize("score, worth, free, bound", [
    ("borda", 6 + 5, [0, 1], [0, 2]),                 # points 6, 5, 4, 3
    ("chamberlin_courant", 3 + 3 + 1, [0, 3], [0, 3]),   # with d each voter has its first
    ("bloc", 2 + 2, [0, 1], [0, 2]),                  # 2, 2, 1, 1
    ("sntv", 2, [0, 3], [0, 3]),                      # 2, 0, 0, 1
])
def test_scores_by_hand(score, worth, free, bound):
    """The score of a and b; who wins; and who does where one of c and d must be among them."""
    group, none = torch.tensor([0, 0, 1, 1]), torch.tensor([0, 0])
    assert quality(PLACES, torch.tensor([0, 1]), score) == worth
    assert elected(PLACES, 2, score, NO_TIES, group, none).tolist() == free
    assert elected(PLACES, 2, score, NO_TIES, group, torch.tensor([0, 1])).tolist() == bound


def test_equal_merits_and_equal_points_are_decided_by_the_draw():
    assert ranked(torch.tensor([[1.0, 1.0, 2.0]]), torch.tensor([[0.7, 0.2, 0.5]])).tolist() == [[2, 1, 0]]
    one = torch.tensor([[0, 1, 2, 3]])   # only a has a point
    assert elected(one, 2, "sntv", torch.tensor([0.1, 0.3, 0.9, 0.5]), torch.zeros(4).long(),
                   torch.tensor([0])).tolist() == [0, 2]


@pytest.mark.parametrize("score", SCORES)
def test_against_all_choices(score):
    """Nothing is better where the score is a sum over clients; Chamberlin-Courant is never less than half as good."""
    for i in range(4):
        keys = seeds.keys(i, "rankings", 0, torch.arange(6))
        places, group = seeds.permutations(keys[:5], 8), seeds.integers(keys[5], 8, 3)
        quotas = proportional(group, 3, 4)
        best = max(quality(places, torch.tensor(some), score) for some in combinations(range(8), 4)
                   if bool((group[list(some)].bincount(minlength=3) >= quotas).all()))
        chosen = elected(places, 4, score, torch.zeros(8), group, quotas)
        assert len(chosen) == 4 and bool((group[chosen].bincount(minlength=3) >= quotas).all())
        assert best / (2 if score == "chamberlin_courant" else 1) <= quality(places, chosen, score) <= best


@pytest.mark.parametrize("size, quotas, words", [
    (0, (0, 0), "size = 0 is out of range: choose from 1 to 4"),
    (5, (0, 0), "size = 5 is out of range"),
    (4, (3, 0), r"quotas = \(3, 0\) exceed the groups' numbers of clients, which are \(2, 2\); reduce them"),
    (2, (2, 1), r"quotas = \(2, 1\) require 3 clients, but only 2 are selected"),
    (2, (1,), "one non-negative integer for each of 2 groups"),
    (2, (1, -1), "one non-negative integer"),
    (2, (0, 0, 1), r"the groups' numbers of clients, which are \(2, 2, 0\)"),
])
def test_what_cannot_be_met_is_refused(size, quotas, words):
    with pytest.raises(BadInput, match=words):
        elected(PLACES, size, "borda", NO_TIES, torch.tensor([0, 0, 1, 1]), torch.tensor(quotas))


def regained(score, voters, seed, bias, crowd=1000):
    """How good the choice from some biased rankings is, without quotas and with, by the unbiased rankings of a crowd of
    other voters; 1 is the choice from these themselves. 12 of 60 clients; merits are uniform in 0 .. 1, each voter
    sees them with a deviation of 0.3, and those of the second half times 1 - bias."""
    keys = seeds.keys(seed, "merits", 0, torch.arange(2 + voters + crowd))
    group, merits = torch.arange(60) // 30, seeds.uniforms(keys[0], 60, torch.float64)
    seen, ties = merits + 0.3 * seeds.normals(keys[2:], 60, torch.float64), seeds.uniforms(keys[1], 60)
    fair = ranked(seen[voters:], torch.zeros(crowd, 60))
    biased = ranked(seen[:voters] * (1 - bias * group), torch.zeros(voters, 60))
    none, half = torch.tensor([0, 0]), proportional(group, 2, 12)
    best = quality(fair, elected(fair, 12, score, ties, group, none), score)
    return [quality(fair, elected(biased, 12, score, ties, group, quotas), score) / best for quotas in (none, half)]


@pytest.mark.release
def test_how_many_rankings_quotas_need():
    """Seeds 0 to 4, means, without quotas -> with them:

    | bias | score              | 5 rankings     | 100            | 1000           |
    | ---  | ---                | ---            | ---            | ---            |
    | 0    | borda              | 0.954 -> 0.961 | 0.997 -> 0.994 | 0.999 -> 0.994 |
    | 0    | chamberlin_courant | 0.973 -> 0.972 | 0.998 -> 0.997 | 1.000 -> 0.999 |
    | 0    | bloc               | 0.822 -> 0.840 | 0.989 -> 0.970 | 1.000 -> 0.982 |
    | 0    | sntv               | 0.375 -> 0.363 | 0.918 -> 0.877 | 0.994 -> 0.959 |
    | 0.25 | borda              | 0.937 -> 0.958 | 0.969 -> 0.994 | 0.971 -> 0.994 |
    | 0.25 | chamberlin_courant | 0.973 -> 0.969 | 0.988 -> 0.995 | 0.988 -> 0.999 |
    | 0.25 | bloc               | 0.797 -> 0.822 | 0.864 -> 0.975 | 0.879 -> 0.984 |
    | 0.25 | sntv               | 0.381 -> 0.378 | 0.682 -> 0.775 | 0.621 -> 0.948 |
    | 0.5  | borda              | 0.912 -> 0.957 | 0.919 -> 0.994 | 0.922 -> 0.994 |
    | 0.5  | chamberlin_courant | 0.971 -> 0.967 | 0.986 -> 0.980 | 0.987 -> 0.986 |
    | 0.5  | bloc               | 0.757 -> 0.731 | 0.776 -> 0.964 | 0.784 -> 0.984 |
    | 0.5  | sntv               | 0.381 -> 0.378 | 0.614 -> 0.533 | 0.604 -> 0.546 |
    | 0.75 | borda              | 0.908 -> 0.961 | 0.920 -> 0.994 | 0.921 -> 0.994 |
    | 0.75 | chamberlin_courant | 0.971 -> 0.967 | 0.986 -> 0.980 | 0.987 -> 0.981 |
    | 0.75 | bloc               | 0.737 -> 0.569 | 0.774 -> 0.633 | 0.783 -> 0.662 |
    | 0.75 | sntv               | 0.381 -> 0.378 | 0.614 -> 0.533 | 0.604 -> 0.546 |

    Borda gains from a few rankings on. Bloc and SNTV gain as soon as some voter still puts a client of the underrated
    group among its first 12, or first: the stronger the bias, the more rankings that takes. Without a single point
    quotas fill their places by lot. Where voters are fair, quotas cost a little.
    """
    gain = {}
    for bias in (0, 0.25, 0.5, 0.75):
        for score in SCORES:
            means = [torch.tensor([regained(score, n, seed, bias) for seed in range(5)]).mean(0).tolist()
                     for n in (5, 100, 1000)]
            gain[bias, score] = [after - before for before, after in means]
            print(f"| {bias} | {score} | " + " | ".join(f"{a:.3f} -> {b:.3f}" for a, b in means) + " |")
            assert score != "borda" or means[0][1] > 0.94 and means[1][1] > 0.98
    assert all(min(gain[bias, "borda"]) > 0.02 for bias in (0.25, 0.5, 0.75))
    assert gain[0.5, "bloc"][0] < 0 and gain[0.5, "bloc"][1] > 0.1 and max(gain[0.75, "bloc"]) < 0
    assert gain[0.25, "sntv"][0] < 0.01 and gain[0.25, "sntv"][2] > 0.3 and max(gain[0.5, "sntv"]) < 0
    assert all(-0.05 < gain[0, score][i] < 0 for score in SCORES for i in (1, 2))
