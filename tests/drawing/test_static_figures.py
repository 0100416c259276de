"""Where Plotly is unknown, as in `nbconvert --to html`, a figure is an SVG of the same values."""

import numpy as np
import plotly.graph_objects as go
import pytest

import fedlab_widgets as fl
from fedlab_widgets.drawing.chart import Points, Segments
from fedlab_widgets.drawing.figure import Figure
from fedlab_widgets.runs.figures.run_figures import DRAWERS

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    draw = np.random.default_rng(1)
    group, y = draw.integers(0, 2, 600), draw.integers(0, 2, 600)
    task = fl.from_arrays(draw.normal(size=(600, 3)) + y[:, None] + group[:, None], y, group=group,
                          client=draw.choice(["<b>A", "$5 & $6", "Zürich"], 600))
    experiment = fl.Experiment(task=task, net=fl.Logistic(), personalise=fl.FineTune(), rounds=2,
                               evaluate=fl.Evaluation(test_personalised="always"))
    return fl.run(experiment, tmp_path_factory.mktemp("static") / "run", progress=False)


def marks(chart, kind):
    return [mark for mark in chart.marks if isinstance(mark, kind)]


@pytest.mark.parametrize("name", sorted({*DRAWERS} - {"clipping", "epsilon", "remedy"}))
def test_every_figure_is_drawn(run, name):
    html = run.figure(name)._repr_mimebundle_()["text/html"]
    assert 'role="img"' in html and "<table" in html and "<script" not in html and "<b>A" not in html
    assert "nan" not in html.partition("<details>")[0]


def test_bars_hold_each_clients_samples(run):
    figure = run.figure("partition")
    assert [[*bars.y] for bars in figure.figure.data] == figure.data.drop(columns="client").T.values.tolist()
    assert [bars.yaxis for bars in figure.figure.data] == [None, None, "y2", "y2"]
    assert figure._repr_mimebundle_()["text/html"].count('role="img"') == 2


def test_intervals_keep_their_ends(run):
    figure = run.figure("clients")
    chart, = figure.figure._charts
    ends = {y: (low, high) for mark in marks(chart, Segments) for (low, y), (high, up) in mark.pairs if y == up}
    assert np.allclose([ends[row] for row in range(4)], figure.data[["low", "high"]])
    assert sorted(x for mark in marks(chart, Points) for x in mark.x) == sorted(figure.data.points)
    assert [text for _, text in chart.y.ticks] == figure.data.client.tolist()


def test_a_logarithmic_axis(run):
    figure = fl.accuracy_per_megabyte([run])
    axis, line = figure.figure.layout.xaxis, figure.figure.data[0]
    assert [*line.x] == figure.data["MB up"].tolist() and f"{line.y[1]:.1%}" in line.hovertext[1]
    assert axis.type == "log" and 10 ** axis.range[0] < min(line.x) < max(line.x) < 10 ** axis.range[1]


def test_a_users_edits_are_shown_and_saved(run):
    figure = run.figure("clients")
    figure.figure.add_pie(values=[1], name="added by hand")
    assert figure._repr_mimebundle_()["application/vnd.plotly.v1+json"]["data"][-1]["type"] == "pie"
    assert b"added by hand" in figure._html()
    assert Figure("own", go.Figure(go.Pie()), figure.data)._repr_mimebundle_()["text/html"].startswith("<table")
