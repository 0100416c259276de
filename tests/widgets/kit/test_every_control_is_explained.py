"""No control without a word on it: in the lab as it stands after a run, every page and line open.

Custom widgets that draw their own controls (the board) are checked in the browser: tests/browser/test_axe.py.
"""

import asyncio

import ipywidgets as w
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.audit.audit_tab import AuditTab
from fedlab_widgets.widgets.disparity.what_if import WhatIf
from fedlab_widgets.widgets.kit import field_texts
from fedlab_widgets.widgets.kit.explain import explained
from fedlab_widgets.widgets.lab.lab import Lab

pytestmark = pytest.mark.slow
QUICK = fl.Experiment(name="quick", partition=fl.ByGroup(clients=3), rounds=1,
                      privatise=fl.CentralDP(noise_multiplier=1.0),
                      aggregate=fl.Mean(weights="uniform", denominator="expected"))


def panels(widget):
    yield widget
    for child in getattr(widget, "children", ()):
        yield from panels(child)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    made = Lab(QUICK, out=tmp_path_factory.mktemp("runs"), name="explained")
    made.bar.speed.value = 0.0
    made.start()
    asyncio.run(made.wait(120))
    made.settings(True)
    for section in made.form.sections.values():
        section.toggle()
    for page in made.pages.makers:
        made.pages.chosen = page
    yield made
    made.retire()


def test_every_control_of_the_lab_is_explained(lab, unexplained):
    assert unexplained(lab) == []
    for page in lab.pages.made.values():
        assert unexplained(page) == []


@pytest.mark.parametrize("kind", ["as it was", "alike", "by group", "masked", "by label"])
def test_every_control_of_the_what_if_panel_is_explained(lab, unexplained, kind):
    panel = next(p for p in panels(lab.groups) if isinstance(p, WhatIf))
    panel.choice.value = kind
    assert unexplained(panel) == []


def test_every_control_of_the_audit_is_explained(unexplained):
    tab = AuditTab()
    tab.chooser.show(pd.DataFrame({"repaid": [0, 1] * 40, "prediction": [0, 1, 1, 1] * 20, "sex": ["f", "m", "m"] * 26
                                   + ["f", "m"], "age": range(80), "site": ["a", "b"] * 40}), "loans.csv")
    tab.groups.columns[1].value = "age"
    tab.groups.ranges[1].value = "2"
    tab.read()
    hull = tab.result.children[-2]
    hull.selected_index = 0
    hull.status.thread.join(30)
    assert len(hull.made.children) == 1 and unexplained(tab) == []


def test_a_control_without_a_word_is_named(unexplained):
    lost = w.Dropdown(description="Lost")
    assert unexplained(w.VBox([w.HBox([explained(w.Dropdown(description="Found"), "round")]), lost])) == [
        "Dropdown 'Lost'"]


def test_a_label_opens_a_sentence_an_example_and_a_lesson():
    pytest.importorskip("ipywidgets", minversion="8")   # for `tooltip`
    menu = explained(w.Dropdown(description="Where"), "speed", "device")
    speed, device = menu.tooltip.split("\n\n")
    assert speed.startswith("Speed: The speed sets how long") and device.startswith("Device: ")
    assert [line.split(": ")[0] for line in speed.split("\n")[1:]] == ["Example", "Try"]


def test_a_heading_speaks_for_what_stands_beneath_it():
    pytest.importorskip("ipywidgets", minversion="8")   # for `tooltip`
    own = field_texts.Word("A knob turns.", "Left.", "Right.")
    box = w.VBox([w.HTML(description="Knobs"), w.Text()])
    assert explained(box, own) is box
    assert box.children[0].tooltip == "A knob turns.\nExample: Left.\nTry: Right."
