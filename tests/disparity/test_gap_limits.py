"""The best accuracy within a gap, against an independent linear program and the limits in bits."""

import numpy as np
import pytest
from scipy.optimize import linprog

from fedlab_widgets.disparity.gap_limits import best_within
from fedlab_widgets.disparity.limits import limits


def by_program(people, gap, corrected):
    """Which share of each cell [group, label, prediction] is given the favourable answer, as a linear program."""
    G, p = len(people), people / people.sum()
    cells = p.reshape(G, 4) if corrected else np.stack([p[:, 0].sum(1), p[:, 1].sum(1)], 1)
    label = np.array([0, 0, 1, 1] if corrected else [0, 1])
    gain = np.where(label, cells, -cells).ravel()
    rows, K = [], cells.shape[1]
    for a in range(G):
        for b in range(G):
            row = np.zeros((G, K))
            row[a] += cells[a] / cells[a].sum()
            row[b] -= cells[b] / cells[b].sum()
            rows.append(row.ravel())
    equal = []
    if corrected:   # who is right cannot be told: within a group and a prediction all labels are treated alike
        for z in range(G):
            for k in range(2):
                row = np.zeros((G, 4))
                row[z, k], row[z, 2 + k] = 1, -1
                equal.append(row.ravel())
    found = linprog(-gain, rows, np.full(len(rows), gap), equal or None, np.zeros(len(equal)) if equal else None,
                    bounds=(0, 1))
    return cells[:, label == 0].sum() - found.fun


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_it_is_the_optimum_of_the_linear_program(seed):
    draw = np.random.default_rng(seed)
    people = draw.integers(1, 200, (2 + seed % 3, 2, 2))
    for corrected in (False, True):
        for gap in (0.0, 0.07, 0.3, 1.0):
            assert best_within(people, [gap], corrected)[0] == pytest.approx(by_program(people, gap, corrected))


def test_without_any_gap_it_is_the_limit_of_zero_bits():
    people = np.array([[[60, 10], [5, 30]], [[20, 4], [9, 70]]])
    assert best_within(people, [0])[0] == pytest.approx(limits(people.sum(2)[:, :, None], 0).accuracy, abs=1e-6)
