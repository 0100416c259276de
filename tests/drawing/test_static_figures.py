"""Where Plotly is unknown, as in `nbconvert --to html`, a figure is an SVG of the same values."""

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.drawing.chart import Line, Points, Segments
from fedlab_widgets.drawing.plotly_chart import charts
from fedlab_widgets.runs.figures.run_figures import DRAWERS

pytestmark = pytest.mark.long


@pytest.fixture(scope="module", params=[2, 3], ids="{} groups".format)
def run(request, tmp_path_factory):
    draw = np.random.default_rng(1)
    group, y = draw.integers(0, request.param, 600), draw.integers(0, 2, 600)
    task = fl.from_arrays(draw.normal(size=(600, 3)) + y[:, None] + group[:, None], y, group=group,
                          client=draw.choice(["<b>A", "$5 & $6", "Zürich"], 600))
    experiment = fl.Experiment(task=task, net=fl.Logistic(), personalise=fl.FineTune(), rounds=2)
    return fl.run(experiment, tmp_path_factory.mktemp("static") / "run", progress=False)


def marks(chart, kind):
    return [mark for mark in chart.marks if isinstance(mark, kind)]


@pytest.mark.parametrize("name", sorted({*DRAWERS} - {"epsilon", "remedy"}))
def test_every_figure_is_drawn(run, name):
    html = run.figure(name)._repr_mimebundle_()["text/html"]
    assert 'role="img"' in html and "<table" in html and "<script" not in html and "<b>A" not in html
    assert "nan" not in html.partition("<details>")[0]


def test_bars_are_stacked_to_each_clients_size(run):
    figure = run.figure("partition")
    by_label, _ = charts(figure.figure)
    tops = [top for _, (_, top) in marks(by_label, Segments)[-1].pairs]
    assert tops == figure.data.filter(like="label ").sum(axis=1).tolist()


def test_intervals_keep_their_ends(run):
    figure = run.figure("clients")
    chart, = charts(figure.figure)
    ends = {y: (low, high) for mark in marks(chart, Segments) for (low, y), (high, up) in mark.pairs if y == up}
    assert np.allclose([ends[row] for row in range(4)], figure.data[["low", "high"]])
    assert sorted(x for mark in marks(chart, Points) for x in mark.x) == sorted(figure.data.points)
    assert [text for _, text in chart.y.ticks] == figure.data.client.tolist()


def test_a_logarithmic_axis(run):
    figure = fl.accuracy_per_megabyte([run])
    chart, = charts(figure.figure)
    assert np.allclose(marks(chart, Line)[0].x, np.log10(figure.data["MB up"]))
    assert all(float(text) == pytest.approx(10.0 ** at) for at, text in chart.x.ticks)


@pytest.mark.parametrize("trace", [{"type": "pie", "values": [1]}, {"type": "scatter", "x": ["a"], "y": [1]},
                                   {"type": "heatmap", "z": [[1]]}, {"type": "scatter", "y": [1], "yaxis": "y7"}])
def test_a_trace_that_only_plotly_draws_leaves_the_table(run, trace):
    figure = run.figure("clients")
    figure.figure.add_trace(trace)
    assert figure._repr_mimebundle_()["text/html"].startswith("<table")
