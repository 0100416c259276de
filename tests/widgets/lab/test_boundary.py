"""The panel of borders without a page: what it takes from events, and when it is seen."""

import pytest

pytest.importorskip("anywidget")

import fedlab_widgets as fl  # noqa: E402
from fedlab_widgets.core.events import Answered, Started  # noqa: E402
from fedlab_widgets.widgets.lab.boundary import Boundary  # noqa: E402

CLIENTS = [{"client": 0, "points": [[0.5, 0.5, 1]]}, {"client": 3, "name": "north", "points": []}, {"client": 4}]


def started(clients=CLIENTS):
    return Started(0, 5, 0.5, 10, 10, ["blue", "orange"], ["all"], clients)


def test_it_shows_the_newest_picture_of_each_client():
    panel = Boundary()
    for event in (started(), Answered(1, "a1600", [0, 3], ["b1600", "c1600"]), Answered(2, "d1600", [3], ["e1600"])):
        panel.hear(event)
    assert panel.layout.display == "none" and panel.flush() and not panel.flush()
    assert panel.layout.display is None
    assert [client["name"] for client in panel.plane.scene["clients"]] == ["client 0", "north"]
    assert panel.plane.answers == {"round": 2, "model": "d1600", "clients": {"0": [1, "b1600"], "3": [2, "e1600"]}}


def test_it_is_hidden_while_a_run_has_nothing_to_show():
    panel = Boundary()
    panel.hear(started([{"client": 0}]))
    assert not panel.flush() and panel.layout.display == "none"
    panel.hear(started())
    assert panel.flush()
    panel.plane.chosen = 3
    panel.clear()
    assert panel.flush() and panel.layout.display == "none" and panel.plane.chosen is None


@pytest.mark.slow
def test_the_panel_of_a_run(tmp_path):
    e = fl.Experiment(task=fl.Points(rows=100), partition=fl.IID(clients=2), rounds=2)
    run = fl.run(e, out=tmp_path / "run", progress=False)
    assert run.panel("border").plane.answers["round"] == 2
    other = fl.run(e.changed(task=fl.Digits(), rounds=1), out=tmp_path / "other", progress=False)
    with pytest.raises(fl.BadInput, match="no decision boundary to show"):
        other.panel("border")
