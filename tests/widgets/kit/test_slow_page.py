"""Every widget with a module of its own has the repair for slow pages; tests/browser/test_lab_lives.py uses it."""

import importlib
import sys
from pathlib import Path

import anywidget
import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.kit.explain import files

ROOT = Path(fl.__file__).parent


@pytest.mark.slow
def test_every_module_has_the_repair():
    for path in ROOT.rglob("*.py"):
        if "anywidget.AnyWidget" in path.read_text(encoding="utf-8"):
            importlib.import_module(".".join(path.relative_to(ROOT.parent).with_suffix("").parts))
    ours = [cls for cls in anywidget.AnyWidget.__subclasses__() if cls.__module__.startswith("fedlab_widgets.")]
    assert len(ours) >= 12
    assert all("initialize: hearLate" in cls._esm for cls in ours)


def test_a_module_polls_in_colab_only(monkeypatch):
    assert "poll(" not in files("slider.js")
    monkeypatch.setitem(sys.modules, "google.colab", object())
    assert "poll(context)" in files("slider.js") and "hearLate(context)" in files("slider.js")
