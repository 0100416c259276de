"""What tests of several widgets need."""

import ipywidgets as w
import pytest

from fedlab_widgets.core.user_code import user_objects
from fedlab_widgets.disparity import pid
from fedlab_widgets.experiments.experiment import Experiment


@pytest.fixture(autouse=True)
def no_listed_objects(monkeypatch):
    """Menus list every module and function that the process has wrapped, including those of earlier tests."""
    monkeypatch.setattr(user_objects, "_LISTED", {})


@pytest.fixture(autouse=True)
def few_permutations(monkeypatch):
    """A null range of three or more groups solves a cone programme per permutation, so draw the minimum of 20."""
    monkeypatch.setattr(pid, "CONE_CELLS", 0)


@pytest.fixture
def validated(monkeypatch):
    """A list that grows by one with every validation of a whole experiment."""
    calls, real = [], Experiment.model_validate
    monkeypatch.setattr(Experiment, "model_validate", lambda fields, **how: calls.append(fields) or real(fields, **how))
    return calls


@pytest.fixture
def unexplained():
    """unexplained(widget) -> what to call every control beneath it that says nothing of itself, and beside which
    nothing does: neither a tip nor a word that opens a sentence, an example and something to try."""

    def told(widget):
        tips = ("tooltip", "description_tooltip")   # ipywidgets 8 and 7
        text = "".join(getattr(widget, name) or "" for name in tips if widget.has_trait(name))
        if hasattr(widget, "entries"):   # the Examples menu describes them
            return any(about for _, about in widget.entries)
        return "\nTry: " in text or isinstance(widget, w.Button) and bool(text)

    def near(box):
        return any(map(told, (box, *box.children)))

    def find(widget, around=()):
        if widget.has_trait("disabled") and not told(widget) and not any(map(near, around[-3:])) and (
                "fl-section" not in widget._dom_classes and not isinstance(widget, w.ToggleButtons)):   # titles
            yield f"{type(widget).__name__} {getattr(widget, 'description', '') or getattr(widget, 'label', '')!r}"
        for child in getattr(widget, "children", ()):
            yield from find(child, (*around, widget))

    return lambda widget: [*find(widget)]
