"""A round of each benchmark work beside the raw loop, in one process: `pytest tests/speed -m release -n 0 -s`.

Compare the printed timings with the manual's measurements: a busy machine may halve a ratio.
What can fail here is that both sides no longer do the same work.
"""

import sys
from pathlib import Path
from subprocess import run

import pytest

from fedlab_widgets.cli.bench import SWEEP, WORKS, compare
from fedlab_widgets.cli.bench.extras import extras
from fedlab_widgets.engine.execution.executors import Stacked

pytestmark = pytest.mark.release
REPEATS = {"W2": 2}


@pytest.mark.parametrize("way", ["auto", "vmap"])
@pytest.mark.parametrize("name", WORKS)
def test_a_round_beside_the_raw_loop(name, way, benchmark):
    if way == "vmap" and name != "W3":
        pytest.skip("the general path is held to W3")
    executor = None if way == "auto" else Stacked(way=way)
    found = benchmark.pedantic(compare, (name, REPEATS.get(name, 5), executor), rounds=1)
    benchmark.extra_info.update(found)
    print(f"\n{name} {way}: {found['ms_round']:.1f} ms, {found['ratio_raw']:.1f} times the raw loop")
    assert found["steps_agree"] and sum(found["shares"].values()) == pytest.approx(1)


@pytest.mark.parametrize("name", ["W1", "W3"])
def test_what_comes_on_top_of_averaging(name, benchmark):
    found = benchmark.pedantic(extras, (name, 7, "cpu"), rounds=1)
    benchmark.extra_info.update(found)
    print("\n" + ", ".join(f"{what} {part:+.0%}" for what, part in found.items()))
    assert set(found) == {"evaluation", "scaffold", "feddyn", "fedprox", "dp clipping", "top k"}


@pytest.mark.parametrize("name", SWEEP)
def test_registered_clients(name, benchmark):
    found = benchmark.pedantic(compare, (name, 15), {"raw": False}, rounds=1)
    benchmark.extra_info.update(found)
    print(f"\n{name}: {found['ms_round']:.1f} ms")
    assert found["steps"] == 300


def test_handing_a_sum_to_the_next_aggregator():
    script = Path(__file__).with_name("hand_over.py")   # which holds both ways to the same numbers
    done = run([sys.executable, script], capture_output=True, text=True, timeout=600)
    print(f"\n{done.stdout}")
    assert done.returncode == 0, done.stderr
