"""Inside the method: the pictures of live readings, the panel, and the lab that shows it."""

import asyncio
import math
import re
import time
from xml.etree import ElementTree

import pytest

pytest.importorskip("anywidget", reason="the lab's widgets are not installed")
import fedlab_widgets as fl  # noqa: E402
from fedlab_widgets.core.events import RoundEnded, Shown, Started  # noqa: E402
from fedlab_widgets.core.spec.part import _CATALOGUE  # noqa: E402
from fedlab_widgets.core.types import View  # noqa: E402
from fedlab_widgets.drawing.view_chart import view_chart  # noqa: E402
from fedlab_widgets.drawing.view_html import card, page  # noqa: E402
from fedlab_widgets.drawing.view_text import extremes, over_rounds, sentence, without_itself  # noqa: E402
from fedlab_widgets.widgets.lab.lab import Lab  # noqa: E402
from fedlab_widgets.widgets.lab.saved_picture import still  # noqa: E402
from fedlab_widgets.widgets.memory import method_memory as panels  # noqa: E402
from fedlab_widgets.widgets.memory.method_memory import Inside  # noqa: E402

NAMES = ("client 0", "client 1", "client 2")
MATRIX = View("matrix", "Overlap", "Shared.", NAMES, ((1.0, 0.2, 0.8), (0.2, 1.0, 0.5), (0.8, 0.5, 1.0)))
GRAPH = View("graph", "Topology", "Links.", NAMES, (0.1, 0.5, 0.9), ((0, 1), (1, 2)))
TREE = View("tree", "Tree", "Nodes.", values=((0, 1, 1, 0), (0, 2, 2, 0), (0, 3, 3, 1), (0, 4, 4, 0), (1, 1, 2, 1),
                                              (1, 3, 4, 0), (2, 1, 4, 0)))


def lines(*rows, names=NAMES):
    return [(t, View("lines", "Trust", "How much.", names[:len(row)], tuple(row))) for t, row in enumerate(rows, 1)]


def drawn(read, last=None):
    """The picture of a view, as XML; what is no XML is refused."""
    svg = re.search('<svg class="fv".*?</svg>', card(read, last or read[-1][0]), re.S)[0]
    return ElementTree.fromstring(svg)


def titled(svg):
    """The last path of each group, by its tooltip."""
    return {group.findtext("title"): group.findall("path")[-1] for group in svg.iter("g") if group.findall("path")}


def points(path):
    return [tuple(map(float, point.split())) for point in path.get("d")[1:].split("L")]


def started(rounds=10):
    return Started(0, rounds, 0.5, 10, 10, ["a"], ["all"])


def shown(round, **views):
    return Shown(round, {n: {k: getattr(v, k) for k in ("kind", "title", "about", "labels", "values", "links")}
                         for n, v in views.items()})


# --- pictures -------------------------------------------------------------------------------------------------------


def test_lines_run_from_the_first_round_to_the_last_and_bear_their_names():
    read = lines((0.0, 1.0), (0.5, 0.5), (1.0, 0.25))
    paths = titled(drawn(read))
    first, second = map(points, paths.values())
    assert [x for x, _ in first] == [x for x, _ in second]
    assert first[1][0] - first[0][0] == pytest.approx(first[2][0] - first[1][0], abs=0.11)
    floor, top = first[0][1], first[2][1]
    assert second[2][1] == pytest.approx(floor - 0.25 * (floor - top), abs=0.11)
    assert "client 0: 1</li>" in card(read, 3) and "client 1: 0.25</li>" in card(read, 3)
    assert len({path.get("stroke-dasharray") for path in paths.values()}) == 2, "two lines differ by colour alone"


def test_the_axis_of_rounds_has_room_for_the_whole_run():
    read = lines((0.0,), (0.5,), (1.0,))
    whole, half = (points(titled(drawn(read, last))["client 0"]) for last in (3, 5))
    assert half[-1][0] - half[0][0] == pytest.approx((whole[-1][0] - whole[0][0]) / 2, abs=0.2)


def test_of_many_lines_the_extremes_are_named_and_the_rest_is_thin():
    names = tuple(f"client {i}" for i in range(64))
    read = lines([0.5] * 64, [i / 64 for i in range(64)], names=names)
    assert extremes(over_rounds(read)) == ["client 63", "client 62", "client 1", "client 0"]
    svg = drawn(read)
    assert sum(line.get("stroke-width") == "1" for line in titled(svg).values()) == 60
    assert "60 others" in card(read, 2)
    assert "highest client 63 (0.984), lowest client 0 (0), of 64" in sentence(read)


def test_what_is_missing_leaves_a_gap_and_one_reading_is_a_dot():
    read = lines((0.5, None), (math.nan, 0.25), (0.75, None))
    assert over_rounds(read) == {"client 0": [(1, 0.5), (3, 0.75)], "client 1": [(2, 0.25)]}
    line, dot = titled(drawn(read)).values()
    assert len(points(line)) == 2 and dot.get("stroke-linecap") == "round"


def test_a_matrix_leaves_each_with_itself_out_of_its_scale():
    assert without_itself(MATRIX)
    svg = drawn([(4, MATRIX)])
    cells = {tip: float(path.get("fill-opacity")) for tip, path in titled(svg).items()}
    assert len(cells) == 6 and cells["client 0 and 2: 0.8"] == max(cells.values())
    assert cells["client 0 and 1: 0.2"] == cells["client 1 and 0: 0.2"] != cells["client 0 and 2: 0.8"]
    assert sentence([(4, MATRIX)]) == ("After round 4: largest between client 0 and client 2 (0.8); smallest between "
                                       "client 0 and client 1 (0.2).")
    assert not without_itself(View("matrix", "", "", NAMES[:2], ((0.5, 0.9), (0.9, 0.5))))
    tied = View("matrix", "", "", NAMES, ((0, 1, 1), (1, 0, 0), (0, 0, 0)))
    assert sentence([(4, tied)]) == "After round 4: largest for 3 pairs (1); smallest for 6 pairs (0)."


@pytest.mark.slow
def test_a_large_matrix_stays_small_on_the_wire():
    n = 64
    view = View("matrix", "Overlap", "", tuple(map(str, range(n))),
                tuple(tuple((7 * i * j) % 11 / 11 for j in range(n)) for i in range(n)))
    assert len(card([(1, view)], 1)) < 80_000
    cells = [p.get("d").count("M") for p in drawn([(1, view)]).find("g[@transform]")]
    assert sum(cells) == n * n


def test_nodes_stay_where_they_are_and_links_are_lines():
    at = [path.get("d") for path in titled(drawn([(1, GRAPH)])).values()]
    other = View("graph", "Topology", "", NAMES, (0.9, 0.1, 0.2), ((0, 2),))
    assert len(at) == 3 and at == [path.get("d") for path in titled(drawn([(2, other)])).values()]
    assert next(drawn([(1, GRAPH)]).iter("path")).get("d").count("M") == 2
    assert "3 nodes and 2 links" in sentence([(1, GRAPH)]) and "1 link;" in sentence([(2, other)])


def test_the_tree_fills_what_counts_in_its_place():
    """Round 3 is 11 in binary: the release holds rounds 1 and 2 as one node, and round 3 as another."""
    bars = titled(drawn([(3, TREE)]))
    full = {name for name, path in bars.items() if "blue" in path.get("style")}
    assert len(bars) == 8 and full == {"rounds 1 to 2, weight 1", "rounds 3 to 3, weight 1"} and "now" in bars
    assert view_chart([(3, TREE)]).marks[1].boxes == [(2.55, 3.45, 0, 1), (0.55, 2.45, 1, 1)]
    assert sentence([(3, TREE)]) == "After round 3: 2 of 7 intervals are in use: rounds 1–2, 3."


def test_names_cannot_break_the_page():
    evil = View("lines", "<script>x</script>", "a & b", ('"><img src=x>', "b"), (1.0, 2.0))
    text = page({"evil": [(1, evil)]}, numbers=True)
    assert "<script" not in text and "<img" not in text and "A &amp; b" in text
    drawn([(1, evil)])


@pytest.mark.parametrize("view", [View("lines", "t", "a"), View("matrix", "t", "a"), View("graph", "t", "a"),
                                  View("tree", "t", "a"), View("matrix", "t", "a", ("x",), ((None,),)),
                                  View("graph", "t", "a", ("x",)), View("lines", "t", "a", ("x",), (None,))])
def test_an_empty_view_is_an_empty_picture(view):
    assert "After round 1" in page({"v": [(1, view)]}, numbers=True)


# --- the panel ------------------------------------------------------------------------------------------------------


def test_the_panel_is_hidden_until_something_is_shown():
    panel = Inside()
    panel.hear(started())
    assert panel.layout.display == "none" and not panel.flush(now=True)
    panel.hear(shown(1, overlap=MATRIX))
    assert panel.flush() and panel.layout.display is None and "Overlap" in panel.pictures.value
    panel.hear(started())
    assert panel.flush(now=True) and panel.layout.display == "none" and not panel.views


def test_pictures_keep_their_pace_and_none_is_lost(monkeypatch):
    now = [100.0]
    monkeypatch.setattr(panels.time, "monotonic", lambda: now[0])
    panel = Inside()
    panel.hear(shown(1, trust=lines((0.1,))[0][1]))
    assert panel.flush()
    panel.hear(shown(2, trust=lines((0.9,))[0][1]))
    assert not panel.flush(), "a second picture at once"
    now[0] += panels.PACE
    assert panel.flush() and "After round 2" in panel.pictures.value and not panel.flush()


def test_a_folded_panel_sends_nothing_and_catches_up():
    panel = Inside()
    panel.section.selected_index = None
    panel.hear(shown(1, overlap=MATRIX))
    panel.flush(now=True)
    assert panel.pictures.value == ""
    panel.section.selected_index = 0
    assert "Overlap" in panel.pictures.value


def test_an_earlier_round_can_be_looked_at():
    panel = Inside()
    panel.hear(started(rounds=5))
    for t, view in lines(*[(v / 5,) for v in range(1, 6)]):
        panel.hear(shown(t, trust=view))
    panel.draw()
    assert "After round 5" in panel.pictures.value
    panel.slider.position = panel.slider.step * 2   # two steps from the left end
    assert panel.round == 3 and "After round 3" in panel.pictures.value and panel.slider.said == "round 3"
    panel.slider.position = panel.slider.step * 4   # as far as the handle goes
    assert panel.round is None and "After round 5" in panel.pictures.value


def test_before_the_first_reading_the_panel_says_so():
    panel = Inside()
    panel.hear(started(rounds=10))
    panel.hear(shown(5, overlap=MATRIX))
    panel.slider.position = 0.0
    assert re.search("the first .* round 5", panel.pictures.value) and "<svg" not in panel.pictures.value


def test_numbers_are_a_table():
    panel = Inside()
    panel.hear(shown(1, topology=GRAPH))
    panel.numbers.value = True
    assert "<tr><th scope=row>client 1</th><td>0.5</td><td>0, 2" in panel.pictures.value
    assert "<th scope=col><" not in panel.pictures.value


def test_events_of_other_kinds_are_passed_over():
    panel = Inside()
    panel.hear(RoundEnded(1, 1.0, 1, 0.1, 1, 1, None, None, None))
    assert not panel.flush(now=True)


# --- in the lab -----------------------------------------------------------------------------------------------------


@pytest.fixture
def telling():
    before = dict(_CATALOGUE["aggregate"])

    @fl.part
    class TellsInside(fl.Mean):
        """Take the mean, and show four views of it. Source: this test."""

        def views(self, plan, state, cohort):
            norm = float(state.model.norm())
            return {"trust": View("lines", "Trust", "How much.", NAMES, (norm, norm / 2, 0.0)), "overlap": MATRIX,
                    "topology": GRAPH, "tree": TREE}

    yield TellsInside
    _CATALOGUE["aggregate"].clear()
    _CATALOGUE["aggregate"].update(before)


@pytest.mark.slow
def test_a_run_in_the_lab_is_shown_and_the_next_one_without_views_hides_it(tmp_path, telling):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), rounds=3, aggregate=telling())
    lab = Lab(e, out=tmp_path, name=str(tmp_path))
    try:
        lab.bar.speed.value = 0.0
        assert lab.inside.layout.display == "none"
        lab.start()
        run = asyncio.run(lab.wait(60))
        assert lab.inside.views.keys() == {"trust", "overlap", "topology", "tree"} == run.views.keys()
        assert [t for t, _ in lab.inside.views["trust"]] == [1, 2, 3] == [t for t, _ in run.views["trust"]]
        assert lab.inside.layout.display is None and "After round 3" in lab.inside.pictures.value
        assert still([("run", run)])["text/html"].count("<img class=\"fv\"") == 4
        lab.form.settings.load(e.changed(aggregate=fl.Mean()))
        lab.start()
        assert asyncio.run(lab.wait(60)).views == {}
        deadline = time.monotonic() + 20
        while lab.inside.layout.display != "none":   # the flusher may look a moment after the run has ended
            assert time.monotonic() < deadline, "the pictures of a former run stayed"
            time.sleep(0.02)
        assert 'class="fv"' not in still([("run", lab.run)])["text/html"]
    finally:
        lab.retire()
