"""Every test is in exactly one lane, and reduced grids cover what they promise."""

from itertools import combinations, product
from pathlib import Path
from types import SimpleNamespace

import pytest

from . import lanes
from .grids import covering_pairs


class Item:
    def __init__(self, name, file="core/test_x.py", marks=()):
        self.path, self.nodeid, self.marks = lanes.TESTS / file, f"tests/{file}::{name}", [*marks]

    def add_marker(self, mark):
        self.marks.append(mark)

    def get_closest_marker(self, name):
        return next((mark for mark in self.marks if mark.name == name), None)


def config(lane):
    return SimpleNamespace(option=SimpleNamespace(lane=lane, keyword="", markexpr="not slow"),
                           args_source=None, hook=SimpleNamespace(pytest_deselected=lambda items: None))


def names_in(lane):
    items = [Item("plain"), Item("long", marks=[pytest.mark.long]), Item("page", "browser/course/test_x.py"),
             Item("similar_name", "browser_settings/test_x.py"),
             *(Item(f"many[{i}]") for i in range(10 * lanes.CASES)),
             *(Item(f"two[{i}]", marks=[pytest.mark.cases(2)]) for i in range(10)),
             *(Item(f"all[{i}]", marks=[pytest.mark.cases("all")]) for i in range(20))]
    items = [item for item in items if not lanes.pytest_ignore_collect(item.path, config(lane))]
    lanes.pytest_collection_modifyitems(config(lane), items)
    return [item.nodeid.partition("::")[2] for item in items]


def test_the_first_lane_takes_evenly_spaced_cases_of_quick_tests():
    assert names_in("first") == ["plain", "similar_name", *(f"many[{10 * i}]" for i in range(lanes.CASES)),
                                 "two[0]", "two[5]", *(f"all[{i}]" for i in range(20))]


def test_every_test_is_in_exactly_one_lane():
    assert sorted(names_in("first") + names_in("rest")) == sorted(names_in("all"))


def test_the_listed_paths_exist():
    assert [place for place in lanes.LONGEST if not Path(lanes.TESTS, place).exists()] == []


def test_a_reduced_grid_has_every_pair_of_values():
    sizes = (5, 2, 4, 3)
    rows = covering_pairs(sizes)
    assert len(rows) < 30
    for a, b in combinations(range(len(sizes)), 2):
        assert {(row[a], row[b]) for row in rows} == set(product(range(sizes[a]), range(sizes[b])))
