"""Disparity as people: the rates and bits that are drawn, and what a shared page withholds."""

import re
from dataclasses import replace
from html import unescape

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.language import speaking
from fedlab_widgets.disparity.persons import PersonTable
from fedlab_widgets.disparity.predictions import Predictions
from fedlab_widgets.disparity.rates_chart import Panel, rates_chart, rates_html
from fedlab_widgets.drawing.chart import Boxes, Points, Segments
from fedlab_widgets.widgets.lab.disparity_picture import disparity_picture
from fedlab_widgets.widgets.lab.plotted_run import PlottedRun
from fedlab_widgets.widgets.share.disclosure import Disclosure

# [client, group, label, prediction]. The second client has only ten people of group B.
COUNTS = np.array([[[[45, 5], [15, 35]], [[20, 5], [5, 20]]], [[[40, 0], [20, 20]], [[5, 0], [0, 5]]]])
FOUND = Predictions(COUNTS, ("A", "<b>"), ("no", "yes"), 1)


def marks(panel, kind, colour):
    return [mark for mark in rates_chart([panel]).marks if isinstance(mark, kind) and mark.colour == colour]


def dots(panel, group):
    return sorted(y for mark in marks(panel, Points, f"group{group}") for y in mark.y)


def tips(html):
    return [unescape(tip) for tip in re.findall("<title>(.*?)</title>", html)]


@pytest.mark.parametrize(
    "criterion, lines, of_a, of_b",
    [
        ("parity", [60 / 180], [0.25, 0.4], [0.5, 0.5]),
        ("opportunity", [55 / 90], [0.5, 0.7], [0.8, 1]),
        ("odds", [55 / 90, 5 / 90], [0, 0.1, 0.5, 0.7], [0, 0.2, 0.8, 1]),
    ],
)
def test_lines_are_whole_groups_and_dots_their_people_at_a_client(criterion, lines, of_a, of_b):
    panel = Panel(FOUND.under(criterion))
    assert [mark.pairs[0][0][1] for mark in marks(panel, Segments, "group0")] == pytest.approx(lines)
    assert dots(panel, 0) == pytest.approx(of_a) and dots(panel, 1) == pytest.approx(of_b)
    assert "<b>" not in rates_html([panel])


def test_a_dot_of_few_people_is_pale_and_absent_where_sizes_are_hidden():
    assert [mark.opacity for mark in marks(Panel(FOUND), Points, "group1")] == [1, 0.44]
    assert [mark.opacity for mark in marks(Panel(FOUND, shows_sizes=False), Points, "group1")] == [1]
    assert dots(Panel(Predictions(COUNTS // 2, "AB", ("no", "yes"), 1)), 1) == [0.5]


def test_a_dot_counts_persons_and_not_their_samples():
    panel = Panel(replace(FOUND, persons=PersonTable.of(COUNTS, 5)))
    assert panel.persons("").tolist() == [[20, 10], [16, 2]]
    assert dots(panel, 1) == [0.5]


def test_only_what_exceeds_chance_is_solid():
    bits = {"redundant": 0.03, "unique": 0.0, "masked": 0.01}
    panel = Panel(FOUND, bits | {"redundant_hi": 0.01, "unique_hi": 0.01, "masked_hi": 0.02})
    boxes = [
        (left, right, fill)
        for atom in bits
        for mark in marks(panel, Boxes, atom)
        for left, right, _, fill in mark.boxes
    ]
    assert np.allclose(boxes, [(0, 0.5, 1), (0.5, 0.75, 0.22), (0.75, 1, 0.22)])
    assert [box[3] for box in marks(Panel(FOUND, bits), Boxes, "redundant")[0].boxes] == [0]


def test_a_thousand_small_clients_are_pooled_with_their_neighbours():
    counts = np.zeros((1000, 2, 2, 2), int)
    counts[:500, 0, 1, 1] = counts[500:, 0, 0, 0] = counts[:, 1, 0, 0] = 2
    panel = Panel(Predictions(counts, "AB", ("no", "yes"), 1))
    assert dots(panel, 0) == [0] * 50 + [1] * 50 and len(rates_html([panel])) < 50_000


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    rng = np.random.default_rng(0)
    group = rng.integers(0, 2, 2000)
    y = (rng.random(2000) < 0.25 + 0.4 * group).astype(int)
    task = fl.from_arrays(rng.normal(size=(2000, 2)) + np.c_[y, 2 * group], y, group=group, name="people")
    e = fl.Experiment(task=task, partition=fl.IID(clients=3), net=fl.Logistic(), fairness=fl.FairThresholds(), rounds=2)
    return fl.run(e, out=tmp_path_factory.mktemp("people") / "run", progress=False)


def plotted(run, begun=PlottedRun.begun):
    shown = begun(run.experiment, run._first_start())
    for event in run.events:
        shown.hear(event)
    return shown


def test_it_follows_the_round_with_the_recorded_bits(run):
    shown = plotted(run)
    for row in run.rows:
        drawn = dict(re.findall(r"<title>(\w+): ([\d.]+) bits", disparity_picture(shown, row["round"])))
        assert drawn
        for atom in ("redundant", "unique", "masked"):  # an empty one is not drawn
            assert float(drawn.get(atom, 0)) == pytest.approx(row[atom], abs=1e-4)
    rate = run.predictions().reading.rates[1]
    assert f"{rate.group}: {rate.rate:.1%} of {rate.n}" in tips(disparity_picture(shown))
    assert tips(disparity_picture(shown, reference=shown)) == 2 * tips(disparity_picture(shown))
    assert disparity_picture(shown, 0) == disparity_picture(PlottedRun.blank(run.experiment)) == ""
    with speaking("de"):
        assert "erst am Ende" in disparity_picture(shown, 1, "odds")


def test_a_page_that_hides_counts_has_equal_dots_and_no_numbers_of_people(run):
    disclosure = Disclosure([run])
    disclosure.hides_counts = True
    html = disparity_picture(plotted(run, disclosure.plotted))
    of_people = [tip for tip in tips(html) if "%" in tip]
    assert len(of_people) == 8 and all(re.search(r": \d+%$", tip) for tip in of_people)
    assert len(set(re.findall(r'stroke-width="(\d+)" stroke-linecap', html))) == 1
