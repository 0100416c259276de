"""One metric of a sweep against another, on results that are written by hand."""

import itertools
import math
from dataclasses import replace

import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.drawing.chart import Label, Line, Points, Segments
from fedlab_widgets.studies.sweep import Sweep

AXES = {"fairness": ("none", "thresholds"), "local": ("plain", "private")}


def results(axes=AXES, **metrics):
    """Two seeds of each combination."""
    rows = [(*names, seed) for names in itertools.product(*axes.values()) for seed in (0, 1)]
    data = pd.DataFrame(rows, columns=[*axes, "seed"]).assign(status="finished", round=2, accuracy=0.8)
    return Sweep(fl.Experiment(), axes, (0, 1), data.assign(**metrics), None)


def chart(sweep, *metric, x):
    figure = sweep.figure(*metric, x=x)
    assert "nan" not in figure._svg().partition("<details>")[0]
    return figure.figure._charts[0]


def points(drawn):
    return {mark.tips[0].partition("\n")[0]: mark for mark in drawn.marks if isinstance(mark, Points) and mark.tips}


def test_points_are_means_with_deviations_on_both_axes():
    sweep = results(accuracy=[0.9, 0.8] + [0.7] * 6, parity_gap=[0.1, 0.3] + [0.05] * 6, marks="")
    drawn = chart(replace(sweep, marks={"none with plain": "is only partly mitigated"}), x="parity_gap")
    first = points(drawn)["none, plain"]
    assert [*first.x, *first.y] == pytest.approx([20, 85])
    (bars,) = (mark.pairs for mark in drawn.marks if isinstance(mark, Segments) and mark.pairs)
    ends = [value for bar in bars for end in bar for value in end]
    assert ends == pytest.approx([5.858, 85, 34.142, 85, 20, 77.929, 20, 92.071], abs=1e-3)
    assert drawn.x.limits[0] <= 0 < 34.2 < drawn.x.limits[1] and drawn.y.limits[1] > 92.1
    assert [(mark.at, mark.text) for mark in drawn.marks if isinstance(mark, Label)] == [((*first.x, *first.y), "*")]
    assert sweep.figure(x="parity_gap").data.parity_gap.tolist() == pytest.approx([0.2, 0.05, 0.05, 0.05])


@pytest.mark.parametrize("sizes", [(1,), (12,), (4, 2), (2, 4), (4, 3), (2, 2, 3)])
@pytest.mark.parametrize("prefix", ["v", ""])
def test_no_two_points_look_alike(sizes, prefix):
    axes = {f"Axis {at}": tuple(f"{prefix}{i}" for i in range(size)) for at, size in enumerate(sizes)}
    found = points(chart(results(axes, loss=1.0), x="loss")).values()
    assert len({(mark.colour, mark.symbol, mark.hollow, mark.size) for mark in found}) == math.prod(sizes)


def test_each_method_has_a_line_through_the_numbers_in_their_order():
    sweep = results({"Epsilon": ("8", "1", "3"), "method": ("A", "B")}, epsilon=[8.0] * 4 + [1.0] * 4 + [3.0] * 4)
    lines = {mark.name: mark.x for mark in chart(sweep, x="epsilon").marks if isinstance(mark, Line)}
    assert lines == {"A": [1, 3, 8], "B": [1, 3, 8]}


@pytest.mark.parametrize(("smallest", "log"), [(3, False), (0.1, True)])
def test_runs_without_privacy_are_at_infinity_and_failed_ones_nowhere(smallest, log):
    sweep = results(
        epsilon=[math.nan] * 2 + [smallest] * 2 + [math.nan] * 2 + [8] * 2,
        status=["finished"] * 4 + ["failed"] * 2 + ["finished"] * 2,
        accuracy=[0.8] * 4 + [math.nan] * 2 + [0.7] * 2,
    )
    drawn = chart(sweep, x="epsilon")
    at, text = drawn.x.ticks[-1]
    assert text == "∞" and 8 < at < drawn.x.limits[1] and drawn.x.log == log
    assert {name: mark.x[0] for name, mark in points(drawn).items()} == {
        "none, plain": at,
        "none, private": smallest,
        "thresholds, private": 8,
    }
    assert "thresholds with plain" in drawn.note and sweep.table("epsilon").n.tolist() == [2, 2, 0, 2]
    assert chart(sweep, "epsilon", x="accuracy").y.ticks == drawn.x.ticks
    assert (sweep.figure(x="epsilon").figure.layout.xaxis.type == "log") == log
