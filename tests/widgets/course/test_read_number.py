"""Numbers as students write them."""

import pytest

from fedlab_widgets.core.errors import BadInput
from fedlab_widgets.course.read_number import readings


@pytest.mark.parametrize("text, unit, number", [
    ("0.28", "", 0.28), ("0,28", "", 0.28), (".5", "", 0.5), ("5.", "", 5), ("28 %", "", 0.28), ("28 %", "%", 28),
    ("28", "%", 28), ("0.28", "%", 28), ("28 percent", "%", 28), ("17 percentage points", "%", 17), ("1/4", "", 0.25),
    ("1/4", "%", 25), ("1,040", "", 1040), ("1.040", "", 1040), ("1,040.5", "", 1040.5), ("1.040,5", "", 1040.5),
    ("1,040,000", "", 1_040_000), ("20 000", "", 20_000), ("20\u202f000", "", 20_000), ("1’000", "", 1000),
    ("20 kB", "bytes", 20_000), ("20 KB", "kB", 20), ("20000 bytes", "kB", 20), ("0.02 MB", "kB", 20),
    ("20 kB", "", 20),
    ("20 kB per round", "kB", 20), ("16 bits", "bytes", 2), ("2 min", "s", 120), ("90 s", "min", 1.5), ("~5", "", 5),
    ("about 5 rows", "rows", 5), ("5 clients", "rows", 5), ("five", "", 5), ("Fünf", "", 5), ("half", "", 0.5),
    ("none", "", 0), ("1e-5", "", 1e-5), ("10^-5", "", 1e-5), ("2**10", "", 1024), ("−2", "", -2), ("- 2", "", -2),
    ("1.2 million", "", 1.2e6), ("20k", "", 20_000), ("x = 5", "", 5), ("tensor(5.)", "", 5), ("1000 ms", "s", 1),
    ("minus 40", "points", -40), ("Negative 0.5", "", -0.5), ("minus five", "", -5), ("-five", "", -5),
])
def test_what_is_understood(text, unit, number):
    assert any(found == pytest.approx(number, rel=1e-9) for found in readings(text, unit))


def test_what_means_one_thing_only():
    assert readings("0.278") == [0.278] and readings("1234.567") == [1234.567] and readings("28 %") == [0.28]
    assert readings("minus 48") == [-48]


@pytest.mark.parametrize("text", ["", "many", "5 to 6", "5-6", "1 1/2", "10⁵", "½", "1/0", "9**9999", "nan", "1, 2"])
def test_what_is_asked_again(text):
    with pytest.raises(BadInput):
        readings(text)
