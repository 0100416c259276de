"""Shortened names stay distinct."""

import pytest

from fedlab_widgets.drawing.short_names import shortened

LONG = "University Hospital {}, Department of Cardiology"


@pytest.mark.parametrize("most", [8, 10, 24, 30])
@pytest.mark.parametrize("names", [
    [LONG.format(city) for city in ("Bern", "Bonn", "Basel")], [f"{LONG} {i}" for i in range(12)],
    [f"{LONG}{a}{LONG}{b}{LONG}" for a in "xy" for b in "xy"], ["a" * 40, "a" * 41, "a" * 90], ["Bern", LONG]])
def test_different_names_stay_different_and_short(names, most):
    found = shortened(names, most)
    assert len(set(found)) == len(names) and max(map(len, found)) <= most + 3


def test_short_names_stay_whole_and_long_ones_show_where_they_differ():
    assert shortened(["Bern", 7, "Bern"], 8) == ["Bern", "7", "Bern"]
    north, south = shortened([LONG.format("North"), LONG.format("South")], 24)
    assert "North" in north and "South" in south
