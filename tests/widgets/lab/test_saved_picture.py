"""The picture that a finished run leaves in the notebook, and the figures taken home."""

import re
from html import escape
from xml.etree import ElementTree

import numpy as np
import pytest

pytest.importorskip("anywidget", reason="the lab's widgets are not installed")
import fedlab_widgets as fl  # noqa: E402
from fedlab_widgets.disparity import reading  # noqa: E402
from fedlab_widgets.drawing.theme import DARK, LIGHT  # noqa: E402
from fedlab_widgets.widgets.kit.explain import STATIC  # noqa: E402
from fedlab_widgets.widgets.lab.saved_picture import still  # noqa: E402
from fedlab_widgets.widgets.runs.take_home import Keep  # noqa: E402

PANEL = """import fedlab_widgets as fl
panel = fl.WhatIf.of(fl.open_run({path!r}))
panel"""
DRAG = """import asyncio
panel.choice.value = "by group"
for skew in (0.7, 0.6):
    panel._strengths["by group"].box.value = skew
await asyncio.sleep(1)"""


@pytest.fixture(scope="module")
def adult(tmp_path_factory):
    e = fl.Experiment(name="first and last", partition=fl.ByGroup(clients=4), rounds=4, seed=5,
                      attack=fl.SignFlip(liars=(1,), scale=2.0))
    return fl.run(e, out=tmp_path_factory.mktemp("still") / "run", progress=False)


@pytest.fixture(scope="module")
def many(tmp_path_factory):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=40), rounds=3,
                      privatise=fl.Gaussian(clip=0.5), aggregate=fl.Mean(weights="uniform", denominator="expected"))
    return fl.run(e, out=tmp_path_factory.mktemp("many") / "run", progress=False)


def drawn(run):
    """The lines of the picture: name -> [y], top first, on the canvas."""
    svg = ElementTree.fromstring(re.search("<svg .*?</svg>", still(run), re.S)[0])
    return {line.find("title").text: [float(p.split()[1]) for p in re.split("[ML]", line.find("path").get("d"))[1:]]
            for line in svg.iter("g")}


@pytest.mark.long
def test_the_worst_line_is_the_client_that_is_worst_at_the_end(adult):
    worst = adult.clients.accuracy.idxmin()
    lines = drawn(adult)
    marked = lines[f"worst: client {worst} (n = {adult.clients.held_out[worst]:,})"]
    assert marked == lines[f"client {worst}"] and len(marked) == 4 and "test set" in lines
    assert marked[-1] == max(lines[f"client {i}"][-1] for i in range(4))   # lowest is largest in y


def test_clients_are_called_as_the_data_call_them(tmp_path):
    rng = np.random.default_rng(0)
    x = rng.normal(size=(200, 3)).astype("float32")
    task = fl.from_arrays(x, (x[:, 0] > 0).astype(int), client=np.repeat(["North & Co", "South"], 100))
    run = fl.run(fl.Experiment(task=task, partition=fl.Natural(), rounds=2), out=tmp_path / "run", progress=False)
    at = run.clients.accuracy.idxmin()
    worst = f"worst: {['North & Co', 'South'][at]} (n = {run.clients.held_out[at]})"
    assert escape(worst) in still(run)
    assert {"North & Co", "South", worst} < drawn(run).keys() and "client 0" not in still(run)


def test_many_clients_are_two_edges(many):
    assert {"worst to best client", "worst client of each round"} < drawn(many).keys()
    assert "client 1" not in drawn(many)


def test_the_caption_says_what_was_run(adult, many):
    text = still(adult)
    assert "Saved picture of the last run, first and last" in text
    for piece in ("Adult", "By group, clients 4", "4 rounds", "seed 5", "Sign flip", str(adult.path), "Male − Female"):
        assert piece in text, piece
    assert re.search(r"Parity gap [+−]\d+\.\d points", text) and text.count('role="img"') == 3
    assert "Aggregator" not in text and "Aggregator Mean" in still(many), "what is not as usual"
    assert "ε = " in still(many) and "Accuracy by client" in still(many) and "Parity gap" not in still(many)


def test_it_stands_alone(adult):
    assert not re.search(r"<script|<img|https?:|url\(", still(adult))


def test_its_colours_are_those_of_the_board():
    css = (STATIC / "board/board.css").read_text(encoding="utf-8")
    light, dark = re.findall(r"\.flb(?:\[data-theme=\"dark\"\])? \{(.*?)\}", css, re.S)[:2]
    for shades, block in ((LIGHT, light), (DARK, dark)):
        for name in set(shades) - {"card", "soft"}:
            assert f"--flb-{name}: {shades[name]};" in block, name


@pytest.mark.long
def test_saving_says_which_figure_is_drawn_and_holds_its_button(adult):
    keep, heard = Keep(), []
    keep.show(adult)
    keep.status.observe(lambda change: heard.append((change["new"], keep.button.disabled)), "value")
    keep.button.click()
    keep.status.thread.join(240)
    said = [(text, held) for text, held in heard if " of " in text]
    assert "Drawing 2 of 7: disparity …" in said[1][0] and all(held for _, held in said)
    assert "Saved in" in heard[-1][0] and not keep.button.disabled
    assert len(list((adult.path / "figures").glob("*.csv"))) == 7


@pytest.fixture
def saved(executed):
    """saved(run, *more) -> what the file holds of a cell that shows a run's panel, after other cells have run too."""
    return lambda run, *more: executed(PANEL.format(path=str(run.path)), *more)


@pytest.mark.long
def test_a_panel_alone_leaves_a_picture(adult, saved):
    panel, picture = saved(adult)
    assert "application/vnd.jupyter.widget-view+json" in panel
    text = picture["text/html"]
    for piece in ("partition: Original", "men − women", "No client trained on these samples",
                  "Nobody's prediction changed", "masked", "” by client"):
        assert piece in text, piece
    assert not re.search(r"<script|<img|https?:", text) and len(text) < 50_000


@pytest.mark.long
def test_the_picture_of_a_panel_follows_when_the_slider_rests(adult, saved):
    _, picture = saved(adult, DRAG)
    panel = fl.WhatIf.of(adult)
    panel.choice.value = "by group"
    panel._strengths["by group"].box.value = 0.6
    unique = next(a for a in panel.reading.atoms if a.name == "unique")
    assert "partition: By group, Skew = 0.6" in picture["text/html"]
    assert f"unique</tspan> {reading.bits(unique.bits)} bits" in picture["text/html"]


def test_what_is_said_once_is_said_once(adult):
    assert fl.WhatIf.of(adult).picture().count("No client trained on these samples") == 1
    assert adult.panel("fairness").data.count("No client trained on these samples") == 1
