"""Fixed sets of test cases that stand in for full grids."""

from itertools import combinations, product

import pytest


def covering_pairs(sizes):
    """Rows of indices in which every pair of values on any two axes occurs, chosen greedily."""
    covers = {row: set(combinations(enumerate(row), 2)) for row in product(*map(range, sizes))}
    missing, chosen = set().union(*covers.values()), []
    while missing:
        best = max(covers, key=lambda row: len(covers[row] & missing))
        missing -= covers.pop(best)
        chosen.append(best)
    return sorted(chosen)


def all_pairs(**axes):
    """Parametrise a test of three or more arguments so that every pair of values occurs in some case."""
    values = [list(axis) for axis in axes.values()]
    rows = covering_pairs([len(axis) for axis in values])
    return pytest.mark.parametrize(tuple(axes), [_case(values, row) for row in rows])


def each_value(**axes):
    """Parametrise a costly test so that every value runs on every commit, and the full grid before a release."""
    values = [list(axis) for axis in axes.values()]
    sizes = [len(axis) for axis in values]
    diagonal = {tuple(i % size for size in sizes) for i in range(max(sizes))}
    cases = [pytest.param(*_case(values, row), marks=() if row in diagonal else pytest.mark.release)
             for row in product(*map(range, sizes))]
    return pytest.mark.parametrize(tuple(axes), cases)


def slow_except(values, kept):
    """Cases for `parametrize`, of which those in `kept` run on every commit, and all before a release."""
    assert set(kept) <= set(values), set(kept) - set(values)
    return [pytest.param(value, marks=() if value in kept else pytest.mark.release) for value in values]


def _case(values, row):
    return tuple(axis[i] for axis, i in zip(values, row, strict=True))
