"""The picture that a finished run leaves in the notebook, and the figures taken home."""

import re
from base64 import b64decode
from html import escape
from xml.etree import ElementTree

import numpy as np
import pytest

pytest.importorskip("anywidget", reason="the lab's widgets are not installed")
import fedlab_widgets as fl  # noqa: E402
from fedlab_widgets.core.text import without_folders
from fedlab_widgets.disparity import reading  # noqa: E402
from fedlab_widgets.drawing.theme import DARK, GROUPS, LIGHT  # noqa: E402
from fedlab_widgets.runs.privacy.privacy_guarantees import privacy_guarantees  # noqa: E402
from fedlab_widgets.widgets.kit.explain import STATIC  # noqa: E402
from fedlab_widgets.widgets.lab.saved_picture import still  # noqa: E402
from fedlab_widgets.widgets.runs.take_home import Keep  # noqa: E402

pytestmark = pytest.mark.slow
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
                      attack=fl.SignFlip(malicious=(1,), scale=2.0))
    return fl.run(e, out=tmp_path_factory.mktemp("still") / "run", progress=False)


@pytest.fixture(scope="module")
def many(tmp_path_factory):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=40), rounds=3,
                      privatise=fl.CentralDP(clip=0.5, noise_multiplier=1.0),
                      aggregate=fl.Mean(weights="uniform", denominator="expected"))
    return fl.run(e, out=tmp_path_factory.mktemp("many") / "run", progress=False)


def html(*runs):
    return still([(run.experiment.name.replace("short", "<b>&"), run) for run in runs])["text/html"]


def image(*runs):
    return b64decode(re.search('base64,([^"]+)', html(*runs))[1]).decode()


def texts(*runs):
    return ["".join(text.itertext()) for text in ElementTree.fromstring(image(*runs)).iterfind(".//{*}text")]


def drawn(*runs):
    """The named lines of the picture: name -> [y], top first, on the canvas."""
    return {line[0].text: [float(p.split()[1]) for p in re.split("[ML]", line[1].get("d"))[1:]]
            for line in ElementTree.fromstring(image(*runs)).iterfind(".//{*}title/..")}


def test_the_worst_line_is_each_rounds_worst(tmp_path):
    run = fl.run(fl.Experiment(task=fl.Digits(), partition=fl.Dirichlet(), rounds=6), out=tmp_path / "run",
                 progress=False)
    worst = [row["worst_client"] for row in run.rows]
    assert np.corrcoef(drawn(run)[f"{worst[-1]:.1%} worst client"], worst)[0, 1] < -0.9999


def test_other_runs_are_read_at_the_same_round_or_name_theirs(adult, tmp_path):
    short = fl.run(adult.experiment.changed(rounds=2, name="short"), out=tmp_path / "run", progress=False)
    value = f"{adult.rows[1]['accuracy']:.1%}"
    lines = drawn(short, adult)
    assert lines[f"{value} first and last"] == lines[f"{value} <b>&"] and "<b>&" not in html(short)
    assert len(drawn(adult, short)[f"{value} (round 2) <b>&"]) == 2


def test_clients_are_called_as_the_data_call_them(tmp_path):
    rng = np.random.default_rng(0)
    x = rng.normal(size=(200, 3)).astype("float32")
    task = fl.from_arrays(x, (x[:, 0] > 0).astype(int), client=np.repeat(["North & Co", "South"], 100))
    run = fl.run(fl.Experiment(task=task, partition=fl.Natural(), rounds=2), out=tmp_path / "run", progress=False)
    assert {"North & Co", "South"} < {*texts(run)} and str(tmp_path.parent) not in html(run)


def test_the_caption_says_what_was_run(adult, many):
    text = html(adult)
    assert "Saved picture of the last run, first and last" in text
    for piece in ("Adult", "By group, clients 4", "4 rounds", "seed 5", "Sign flip"):
        assert piece in text, piece
    assert re.search(r"Parity gap [+−]\d+\.\d points", text) and "Male − Female" in image(adult)
    assert "Aggregator" not in text and "Aggregator Mean" in html(many), "what is not as usual"
    assert escape(str(privacy_guarantees(many)[0])) in html(many)
    assert "Accuracy by client" in image(many) and "Parity gap" not in image(many)


@pytest.mark.parametrize("folder", ["/home/ada/", "~/data/", "C:\\Users\\Ada L\\", "/my files/a/", "\\\\host\\share\\"])
def test_the_caption_names_files_without_their_folders(folder):
    assert without_folders(f"Text, path {folder}a.csv, model org/name") == "Text, path a.csv, model org/name"


def test_it_stands_alone(adult):
    assert not re.search(r"<script|href|url\(", html(adult) + image(adult)) and not re.search("https?:", html(adult))
    assert str(adult.path.parent) not in html(adult) + image(adult) and len(html(adult)) < 20_000
    assert still([]) == {}


def test_its_colours_are_those_of_the_board():
    css = (STATIC / "board/board.css").read_text(encoding="utf-8")
    light, dark = re.findall(r"\.flb(?:\[data-theme=\"dark\"\])? \{(.*?)\}", css, re.S)[:2]
    for shades, block in ((LIGHT, light), (DARK, dark)):
        for name in set(shades) - {"card", "soft", *GROUPS}:
            assert f"--flb-{name}: {shades[name]};" in block, name


def test_saving_says_which_figure_is_drawn_and_holds_its_button(adult):
    keep, heard = Keep(), []
    keep.show(adult)
    keep.status.observe(lambda change: heard.append((change["new"], keep.button.disabled)), "value")
    keep.button.click()
    keep.status.thread.join(240)
    said = [(text, held) for text, held in heard if " of " in text]
    assert "Drawing 2 of 8: disparity …" in said[1][0] and all(held for _, held in said)
    assert "Saved in" in heard[-1][0] and not keep.button.disabled
    assert len(list((adult.path / "figures").glob("*.csv"))) == 8 and len([*(adult.path / "figures").iterdir()]) == 16


@pytest.fixture
def saved(executed):
    """saved(run, *more) -> what the file holds of a cell that shows a run's panel, after other cells have run too."""
    return lambda run, *more: executed(PANEL.format(path=str(run.path)), *more)


@pytest.mark.release
def test_the_picture_of_a_panel_follows_when_the_slider_rests(adult, saved):
    widget, picture = saved(adult, DRAG)
    assert "application/vnd.jupyter.widget-view+json" in widget
    assert not re.search(r"<script|<img|https?:", picture["text/html"]) and len(picture["text/html"]) < 50_000
    panel = fl.WhatIf.of(adult)
    panel.choice.value = "by group"
    panel._strengths["by group"].box.value = 0.6
    unique = next(a for a in panel.reading.atoms if a.name == "unique")
    assert "partition: By group, Skew = 0.6" in picture["text/html"]
    assert f"unique</tspan> {reading.bits(unique.bits)} bits" in picture["text/html"]


def test_what_is_said_once_is_said_once(adult):
    assert fl.WhatIf.of(adult).picture().count("No client trained on these samples") == 1
    assert adult.panel("fairness").data.count("No client trained on these samples") == 1
