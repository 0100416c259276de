"""Both renderers draw what a chart describes, and text stays text in them and in CSV."""

import csv
import io
import math
import re
from html import unescape
from xml.etree import ElementTree

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.drawing import chart as c
from fedlab_widgets.drawing.figure import Figure
from fedlab_widgets.drawing.plotly_figure import TRACES, plotly_figure
from fedlab_widgets.drawing.spreadsheet import csv_text
from fedlab_widgets.drawing.svg import RENDER, svg
from fedlab_widgets.drawing.theme import DARK, LIGHT

UNIT = c.Axis((0, 1))
FORMULAS = ["=2+2", "+1+1", "-2+3", "@SUM(A1)", "\t=1", "\r=1", "  =1", "＝1", '=HYPERLINK("x","y")']


def parsed(html):
    return ElementTree.fromstring(re.search("<svg.*</svg>(?=</div>)", html, re.S)[0])


def every_mark(text):
    named, z = {"name": text}, np.array([[0.1, 0.5], [0.5, 0.9]])
    return c.Chart(c.Axis((0, 1), text, [(0.5, text)]), c.Axis((0, 1), text, [(0.5, text)]), [
        c.Contours([0, 1], [0, 1], z, 0.2, [[text] * 2] * 2, opacity=0.5), c.Cells([[0.5]], [[text]]),
        c.Image((0, 1), [[0, 99]], **named), c.Band([0, 1], [0, 0], [1, 1], **named), c.Line([0, 1], [0, 1], **named),
        c.Line([0], [0], value=text, tips=[text], **named), c.Points([0], [0], tips=[text], **named),
        c.Segments([((0, 0), (1, 1))], **named), c.Boxes([(0, 1, 0.5, 1)], tips=[text], **named),
        c.Vectors((0, 0), [(1, 1), (0, 0)], tips=[text] * 2, frame=1, **named),
        c.Vectors((0, 0), [], hollow=True, **named), c.Arrow((0, 0), (1, 1)),
        c.Bars([0], [1], text, **named), c.Label((0, 0), text, bold=True)], note=text)


def test_both_renderers_know_every_mark():
    assert {type(mark) for mark in every_mark("").marks} == set(c.Mark.__subclasses__()) == set(RENDER)
    assert set(TRACES) == set(RENDER) - {c.Label, c.Arrow}   # annotations in plotly


@pytest.mark.slow
@pytest.mark.parametrize("text", ["<script>x</script>", '"><img src=x>', "<a href=x>y</a>", "$5 to $9", "%{x}", "&lt;"])
def test_text_stays_text(text):
    html = svg(every_mark(text), text, scroll=True)
    assert text in [node.text for node in parsed(html).iter("text")] and not re.search("<(script|img|a )", html)
    assert "mathjax_ignore" in html
    figure = plotly_figure(every_mark(text))
    texts = [figure.layout.xaxis.title.text, figure.layout.yaxis.title.text, figure.layout.yaxis.ticktext[0],
             figure.layout.annotations[0].text[3:-4], *(trace.name for trace in figure.data if trace.name),
             *(np.ravel(trace.hovertext)[0] for trace in figure.data if trace.hovertext)]
    assert {unescape(each) for each in texts} == {text} and not re.search(r"[<$]|%\{", "".join(texts))


def test_a_point_lies_at_the_same_share_of_the_axes_in_both():
    chart = c.Chart(c.Axis((0, 10)), c.Axis((4, 0)), [c.Line([0, 2.5, 10], [4, 1, 0])])
    path = parsed(svg(chart, "")).findall("path")[-1].get("d")
    start, point, end = np.array([p.split() for p in path[1:].split("L")], float)
    figure = plotly_figure(chart)
    (left, right), (low, high) = figure.layout.xaxis.range, figure.layout.yaxis.range
    shares = (figure.data[0].x[1] - left) / (right - left), (figure.data[0].y[1] - low) / (high - low)
    assert (point - start) / (end - start) == pytest.approx(shares, abs=1e-3) and shares == (0.25, 0.75)
    assert end[1] < start[1]


@pytest.mark.parametrize("heights, stretches", [
    ([0.2] * 7, [[0, 1, 2, 3, 4, 5, 6]]), ([0] * 7, []), ([1e-4] * 7, []),
    ([0, 0, 0, 0, 0.2, 0.2, 0.2], [[3, 4, 5, 6]]), ([0.2, 0, 0, 0, 0, 0, 0.2], [[0, 1], [5, 6]])])
def test_a_stacked_band_has_no_edge_where_it_is_empty(heights, stretches):
    high = [0.5 + height for height in heights]
    chart = c.Chart(c.Axis((0, 6)), UNIT, [c.Band(range(7), [0.5] * 7, high, (4, 2), name="upper")])
    traces = plotly_figure(chart).data
    drawn = {x: y for t in traces if t.line.width for x, y in zip(t.x, t.y, strict=True) if not math.isnan(y)}
    assert drawn == {x: high[x] for stretch in stretches for x in stretch}
    assert [list(t.y) for t in traces if t.fill] == [high]
    area, *edge = (path.get("d") for path in parsed(svg(chart, "")).findall("g[title='upper']/path"))
    corners = area[1:].split("L")
    assert "".join(edge) == "".join("M" + "L".join(corners[x] for x in stretch) for stretch in stretches)


def test_bars_stand_on_each_other():
    chart = c.Chart(UNIT, c.Axis((0, 10)), [c.Bars("a", [height]) for height in (2, 2, 5)], height=100)
    ends = np.array(re.findall(r"([\d.]+)H[\d.]+V([\d.]+)H", svg(chart, "")), float)
    assert (ends[0, 0] - ends).tolist() == [[0, 20], [20, 40], [40, 90]]
    assert plotly_figure(chart).layout.barmode == "stack"


@pytest.mark.parametrize("high, ticks", [(1000, [1, 10, 100, 1000]), (9, [1, 2, 5]), (3, [1, 1.5, 2, 2.5, 3])])
def test_a_logarithmic_axis_has_the_geometric_mean_in_its_middle(high, ticks):
    chart = c.Chart(c.Axis((1, high), log=True), UNIT, [c.Line([1, high ** 0.5, high], [0, 0, 0])])
    left, middle, right = map(float, re.findall(r"[ML](\S+)", parsed(svg(chart, "")).findall("path")[-1].get("d")))
    assert middle == pytest.approx((left + right) / 2, abs=0.1) and [at for at, _ in chart.x.marks()] == ticks


@pytest.mark.slow
@pytest.mark.parametrize("values", [[], [math.nan], [0.0], [0.5, 0.5], [-3.0], [1e-12, 2e-12], [1e30, math.inf],
                                    [-1e6, 1e-6], [1.0, 1.0 + 1e-15]])
@pytest.mark.parametrize("percent", [False, True])
def test_any_values_make_a_valid_picture(values, percent):
    chart = c.Chart(c.Axis.between(0, len(values) - 1, whole=True), c.Axis.around(values, percent=percent),
                    [c.Line(range(len(values)), values), c.Band(range(len(values)), values, values)])
    html = svg(chart, "")
    assert parsed(html) is not None and not re.search("nan|inf", html) and 2 <= len(chart.y.marks()) <= 7
    assert len(plotly_figure(chart).data) >= 2


def test_a_long_line_stays_small_and_keeps_its_ends():
    html = svg(c.Chart(c.Axis((0, 4999)), UNIT, [c.Line(range(5000), np.linspace(0, 1, 5000).tolist())]), "")
    assert len(html) < 6000 and "L588.0 8.0" in html


@pytest.mark.parametrize("palette, ground, ink", [(LIGHT, "#ffffff", "#1f1f1f"), (DARK, "#111111", "#ffffff")])
@pytest.mark.parametrize("colour", ["blue", "vermillion"])
def test_text_can_be_read_on_the_strongest_shade_behind_it(palette, ground, ink, colour):
    def rgb(code):
        return np.array([int(code[i:i + 2], 16) for i in (1, 3, 5)]) / 255

    shade = c.BEHIND_TEXT * rgb(palette[colour]) + (1 - c.BEHIND_TEXT) * rgb(ground)
    dim, bright = sorted(((each + 0.055) / 1.055) ** 2.4 @ (0.2126, 0.7152, 0.0722) for each in (shade, rgb(ink)))
    assert (bright + 0.05) / (dim + 0.05) >= 4.5   # WCAG AA


@pytest.mark.parametrize("dtype", [object, "string", "category"])
def test_no_header_or_cell_of_a_csv_is_a_formula(dtype):
    for formula in FORMULAS:
        text = csv_text(pd.DataFrame({formula: pd.Series([formula, None], dtype=dtype), "x": [-0.5, math.nan]}))
        rows = list(csv.reader(io.StringIO(text, newline="")))
        assert rows == [[f"'{formula}", "x"], [f"'{formula}", "-0.5"], ["", ""]]


@pytest.mark.slow
def test_names_from_the_data_stay_text_in_every_figure_of_a_run(tmp_path):
    x = np.random.default_rng(0).normal(size=(240, 3))
    task = fl.from_arrays(x, x[:, 0] > 0, client=["=2+2", "<i>$a$", "round"] * 80, group=["@g", "<b>h"] * 120)
    run = fl.run(fl.Experiment(task=task, rounds=2), tmp_path / "run", progress=False)
    figures = [*map(run.figure, ("convergence", "partition", "clients", "hull")),
               fl.compare({"<i>$a$": run, "=1": run}), fl.accuracy_per_megabyte({"<i>$a$": run})]
    for figure in figures:
        assert not re.search(r"<i>|<b>h|\$", str(figure.figure.to_plotly_json())), figure.name
        assert not re.search(r'(^|,)"?[=@]', csv_text(figure.data), re.M), figure.name
    assert figures[0].data["round"].tolist() == [1, 2] and len(figures[0].data.columns) == 8
    assert "'=2+2" in figures[0].save(tmp_path / "x.html").with_suffix(".html.csv").read_text("utf-8")


def test_a_name_is_neither_markup_nor_a_path():
    figure = Figure("../</title><b>", plotly_figure(c.Chart(UNIT, UNIT, [])), pd.DataFrame())
    assert figure.stem == "title_b" and b"<title>../&lt;/title&gt;&lt;b&gt;</title>" in figure._html()
