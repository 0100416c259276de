"""Learning curves by least squares, and the best split of a budget: closed forms, and the greedy way place by place."""

import numpy as np
import pytest
import torch

from fedlab_widgets.contrib.client_selection.learning_curves import EXPONENTS, Curves, best_split, dealt, fitted, sums

VARIANCE = torch.tensor([1.0, 4.0, 16.0], dtype=torch.float64)
ONE, NONE = torch.ones_like(VARIANCE), torch.zeros_like(VARIANCE)
MEANS = Curves(VARIANCE, ONE, NONE)   # the error of a mean of n numbers: sigma^2 / n


def split(weights, money=300.0, costs=ONE, curves=MEANS, places=1e9):
    return best_split(curves, NONE, costs, weights, money, places)


def test_the_sum_is_least_where_places_go_as_sigma():
    """n = 300 (1, 2, 4) / 7, and the sum (1 + 2 + 4)^2 / 300 = .1633. An equal split has (1 + 4 + 16) / 100 = .21, one
    by a population of 70, 20 and 10 % 1 / 210 + 4 / 60 + 16 / 30 = .6048."""
    n = split(ONE)
    assert n.tolist() == pytest.approx([300 / 7, 600 / 7, 1200 / 7])
    assert float(MEANS.loss(n).sum()) == pytest.approx(49 / 300)
    assert float(MEANS.loss(100 * ONE).sum()) == pytest.approx(0.21)
    assert float(MEANS.loss(torch.tensor([210, 60, 30]).double()).sum()) == pytest.approx(0.6048, abs=1e-4)


def test_the_worst_is_least_where_places_go_as_sigma_squared():
    """n = 300 (1, 4, 16) / 21, and every loss is 21 / 300 = .07. An equal split has 16 / 100 = .16."""
    assert MEANS.loss(split(None)).tolist() == pytest.approx([0.07] * 3)
    assert float(MEANS.loss(100 * ONE).max()) == pytest.approx(0.16)


def test_costs_and_weights_by_the_closed_form():
    """n is as sigma sqrt(w / c), and the least sum is (sum of sigma sqrt(w c))^2 / money."""
    costs, weights = torch.tensor([1.0, 2.0, 5.0]).double(), torch.tensor([3.0, 1.0, 0.5]).double()
    n = split(weights, costs=costs)
    assert float(n @ costs) == pytest.approx(300)
    assert float(weights @ MEANS.loss(n)) == pytest.approx(float((VARIANCE * weights * costs).sqrt().sum() ** 2 / 300))
    assert float(split(weights, costs=costs, places=50).sum()) == pytest.approx(50)   # no more than there are


def test_it_ends_where_giving_places_away_one_by_one_does():
    """Each place to the group whose loss it lowers most, or whose loss is highest, for curves with an exponent each."""
    a, b, e = np.array([0.8, 1.0, 2.0]), np.array([0.3, 0.5, 0.9]), np.array([0.1, 0.2, 0.0])
    curves = Curves(*map(torch.tensor, (a, b, e)))
    for worst in (False, True):
        n = np.ones(3)
        for _ in range(597):
            loss, then = a * n**-b + e, a * (n + 1) ** -b + e
            n[(loss if worst else loss - then).argmax()] += 1
        assert split(None if worst else ONE, 600, curves=curves).numpy() == pytest.approx(n, abs=1.5)


def test_what_was_spent_stays_spent():
    had = torch.tensor([200.0, 0, 0]).double()
    n = best_split(MEANS, had, ONE, ONE, 300, 1e9)
    assert n.tolist() == pytest.approx([200, 100 / 3, 200 / 3])   # the rest as sigma


def test_curves_are_those_of_numpy_with_the_best_exponent():
    """Noisy readings of three groups, weighted: for each exponent numpy solves the same least squares."""
    draw = np.random.default_rng(0)
    n = np.cumsum(draw.integers(1, 5, (30, 3)), 0).astype(float)
    loss = np.array([1.0, 2.0, 3.0]) * n**-0.5 + 0.4 + 0.02 * draw.normal(size=n.shape)
    weight = draw.integers(1, 50, n.shape).astype(float)
    found = fitted(sum(sums(*map(torch.tensor, some)) for some in zip(n, loss, weight, strict=True)))
    errors = {}
    for b in EXPONENTS.tolist():
        lines = []
        for g in range(3):
            root = np.sqrt(weight[:, g]) * n[:, g]
            x = np.stack([n[:, g] ** -b, np.ones(30)], 1) * root[:, None]
            lines.append((*np.linalg.lstsq(x, loss[:, g] * root, rcond=None)[0],
                          np.linalg.lstsq(x, loss[:, g] * root, rcond=None)[1][0]))
        if all(a >= 0 and e >= 0 for a, e, _ in lines):
            errors[sum(line[2] for line in lines)] = b, lines
    b, lines = errors[min(errors)]
    assert float(found.b) == b
    assert found.a.tolist() == pytest.approx([a for a, *_ in lines])
    assert found.e.tolist() == pytest.approx([e for _, e, _ in lines])


def test_no_curve_rises_or_falls_below_nothing():
    readings = [(1.0, [0.5, 2.0]), (2.0, [0.7, 1.0]), (4.0, [0.9, 0.1])]
    curves = fitted(sum(sums(torch.full((2,), n).double(), torch.tensor(y).double(), torch.ones(2).double())
                        for n, y in readings))
    assert curves.a[0] == 0 and curves.e.min() >= 0 and curves.loss(torch.tensor([9e9, 9e9]).double()).min() >= 0


def test_places_are_dealt_out_as_they_lack_and_only_where_there_is_somebody_and_money():
    def deal(lacks, members=(99, 99, 99), places=10, money=99.0, costs=(1, 1, 1), least=0):
        return dealt(*(torch.tensor(v).double() for v in (lacks, costs)), torch.tensor(members), places, money,
                     least).tolist()

    assert deal([70, 20, 10]) == [7, 2, 1]
    assert deal([0, 0, 10]) == [0, 0, 10] and deal([0, 0, 10], least=1) == [1, 1, 8]
    assert deal([0, 0, 10], members=(99, 99, 3), least=1) == [4, 3, 3]   # who is not there leaves room for others
    assert deal([1, 1, 1], money=4.0) == [2, 1, 1] and deal([1, 1, 1], money=0.5) == [0, 0, 0]
    assert deal([9, 1, 1], costs=(5, 1, 1), money=4.0) == [0, 2, 2]      # too dear for what is left
