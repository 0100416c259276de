"""The panel after a run with a remedy, without a browser."""

import re
import time

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.lab.remedy_view import RemedyView

DRAW = np.random.default_rng(0)
GROUP, Y = DRAW.integers(0, 2, 300), DRAW.integers(0, 2, 300)
ROWS = fl.from_arrays(DRAW.normal(size=(300, 2)) + Y[:, None] + GROUP[:, None], Y, group=GROUP, name="drawn")
E = fl.Experiment(task=ROWS, partition=fl.IID(clients=2), net=fl.Logistic(), rounds=1, fairness="parity_penalty")


@pytest.fixture
def panel(tmp_path):
    return RemedyView(lambda: E, lambda runner, e: runner.start(e, tmp_path / "without"))


@pytest.mark.slow
def test_a_click_trains_without_the_remedy_and_draws_the_arrow(panel, tmp_path):
    run = fl.run(E, out=tmp_path / "with", progress=False)
    panel.hear(run.events[0])
    assert panel.layout.display is None and "when the run has ended" in panel.words.value
    panel.show(run)
    assert panel.button.layout.display is None and "with mitigation" in panel.picture.value
    assert "without mitigation" not in panel.picture.value and not panel.flush()
    panel.button.click()
    end = time.monotonic() + 60
    while "without mitigation" not in panel.picture.value and time.monotonic() < end:
        panel.flush()
        time.sleep(0.02)
    assert panel.button.layout.display == "none" and panel.words.value.count("<li>") == 4
    assert fl.open_run(tmp_path / "without").experiment == E.changed(fairness=())
    assert not re.search(r"nan|inf\b", panel.picture.value)


def test_without_a_remedy_it_is_hidden(panel, tmp_path):
    panel.show(fl.run(E.changed(fairness=()), out=tmp_path / "plain", progress=False))
    assert panel.layout.display == "none" and panel.picture.value == ""
    panel.button.click()   # nothing to compare
    assert not (tmp_path / "without").exists()
