"""The picture of a federation."""

import math
from dataclasses import replace
from itertools import combinations, product
from xml.etree import ElementTree

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.federation import Exchange, Federation, Mix, described, hierarchy
from fedlab_widgets.core.language import speaking
from fedlab_widgets.drawing.stage.mixes import shares
from fedlab_widgets.drawing.stage.shapes import LOCK, REJECTED, SHIELD
from fedlab_widgets.drawing.stage.stage import HEIGHT, WIDTH, Stage
from fedlab_widgets.drawing.stage.style import COLOURS
from fedlab_widgets.drawing.theme import GROUPS
from fedlab_widgets.parts.partition.base import skewed_mix

FORMS = ["star", "peers", "tree", "vertical"]


def federation(count, form="star", classes=2, **changes):
    ids = described(count)
    counts = np.random.default_rng(count).integers(0, 50, (len(ids), classes)).tolist()
    return replace(Federation(
        count, ids, [100] * len(ids), labels=Mix([f"class {i}" for i in range(classes)], counts) if count else None,
        form=form, edges=[(ids[i - step], ids[i]) for i in range(len(ids)) for step in (1, 2) if step <= len(ids)],
        tree=hierarchy(ids, [[i // 3 for i in ids], [i // 12 for i in ids]]),
        columns=[["a", "b"]] * len(ids) if form == "vertical" else ()), **changes)


def exchange(f, up=1000, down=1000, **changes):
    return replace(Exchange(1, f.count, frozenset(f.ids), dict.fromkeys(f.ids, up), dict.fromkeys(f.ids, down),
                            edges=dict.fromkeys(f.edges, up), tree=f.tree, forwarded=up), **changes)


def parsed(marks):
    return ElementTree.fromstring(f"<svg>{''.join(marks)}</svg>")


def words(f, e):
    return [*parsed(Stage(f).marks(e)).itertext()]


@pytest.mark.slow
@pytest.mark.parametrize(("form", "count"), [
    *product(FORMS, [0, 1, 2, 7, 10, 11, 20, 30, 31, 100]), ("peers", 1000), ("star", 10**6), ("tree", 10**6)])
def test_clients_are_apart_and_fragments_keep_their_places(form, count):
    f = federation(count, form, malicious=frozenset(range(count)[:1]), noise=frozenset(["clients"]))
    stage = Stage(f)
    rounds = [None, exchange(f, rejected=f.malicious), exchange(f, 0, 0), exchange(f, cohort=None, exact=False),
              Exchange(2, 0, frozenset())]
    assert len({len(stage.marks(e)) for e in rounds}) == 1
    for e in rounds:
        assert {node.tag for node in parsed(stage.marks(e)).iter()} <= {"svg", "g", "path", "text"}
        assert stage.summary(e)
    targets = stage.targets
    assert [target[0] for target in targets] == [*f.ids, *([] if form == "peers" else [-1])]
    assert all(r <= x <= WIDTH - r and r <= y <= HEIGHT - r for _, x, y, r, *_ in targets)
    assert all(math.dist(a[1:3], b[1:3]) >= a[3] + b[3] for a, b in combinations(targets[-300:], 2))


@pytest.mark.parametrize("count", [2, 10, 20, 100, 1000])
def test_area_is_proportional_to_samples(count):
    small, large = Stage(federation(count, sizes=[100, 400] * (count // 2))).targets[:2]
    assert large[3] / small[3] == pytest.approx(2, rel=0.05)


@pytest.mark.parametrize("up", [1000, 500, 200, 2000, 4000])
def test_link_widths_are_proportional_to_bytes(up):
    f = federation(2)
    corners = [np.array(arrow.get("d")[1:].split(), float) for arrow in parsed(Stage(f).marks(exchange(f, up))[:1])]
    received, sent = (math.dist(each[:2], each[-2:]) for each in corners)
    assert sent / received == pytest.approx(up / 1000, rel=0.08)


def test_zero_bytes_have_no_link():
    f = federation(2)
    assert [len(parsed(Stage(f).marks(exchange(f, *sent))[:1])) for sent in ((0, 0), (9, 0), (0, 9))] == [0, 1, 1]


def test_only_what_is_known_is_claimed():
    f, million = federation(7), federation(10**6)
    assert "kept 5" in words(f, exchange(f, rejected=frozenset([1, 2])))
    assert "kept" not in str(words(f, exchange(f)) + words(million, exchange(million, rejected=frozenset())))
    assert ["mean" in str(Stage(f).states(exchange(f, exact=exact))) for exact in (False, True)] == [True, False]
    assert "992 of 1,000,000 shown" in words(million, None)


@pytest.mark.parametrize(("symbol", "settings", "outcome", "count"), [
    (SHIELD, {"noise": {"clients"}}, {}, 4), (SHIELD, {"noise": {"server"}}, {}, 1), (LOCK, {"masked": True}, {}, 1),
    (REJECTED, {}, {"rejected": frozenset([0, 3])}, 2), (SHIELD, {}, {}, 0), (REJECTED, {}, {}, 0)], ids=range(6))
def test_the_key_lists_what_is_drawn(symbol, settings, outcome, count):
    f = federation(4, **settings)
    *picture, key = Stage(f).marks(exchange(f, **outcome))
    assert "".join(picture).count(symbol) == count and (symbol in key) == bool(count)


def test_roles_and_states():
    f = federation(4, excluded=frozenset([3]), malicious=frozenset([1]))
    stage, e = Stage(f), exchange(f, 4500, 23600, cohort=frozenset([0, 1]), rejected=frozenset([1]))
    assert [target[4] for target in stage.targets] == ["included", "malicious", "included", "excluded", "server"]
    assert stage.states(e) == {"4.5 kB up, 23.6 kB down": [0], "rejected, 4.5 kB up, 23.6 kB down": [1]}
    with speaking("de"):
        assert "4,5 kB" in str(stage.states(e))


@pytest.mark.parametrize("classes", [2, 10, 11, 62, 100])
def test_merged_classes_lose_no_samples(classes):
    mix = shares(federation(5, classes=classes))
    assert mix.values.shape == (5, min(classes, 10)) and mix.values.sum(1) == pytest.approx(1)


@pytest.mark.parametrize(("partition", "names"), [
    (fl.Dirichlet(), ["class 0", "class 1"]), (fl.ByGroup(), ["a", "b"]), (fl.IID(), ["a", "b"]),
    (fl.Reuse(of=fl.Shards()), ["class 0", "class 1"])])
def test_the_ring_shows_the_mix_that_the_partition_skews(partition, names):
    f = federation(2, groups=Mix("ab", [[1, 3], [3, 1]]), skewed=skewed_mix(partition))
    assert shares(f).names == names and shares(replace(f, groups=None)).names == ["class 0", "class 1"]


def test_a_wedge_or_in_a_crowd_a_core_has_the_share_of_its_class():
    few, crowd = (shares(federation(count, labels=Mix("ab", [[1, 3]] * count))) for count in (2, 1000))
    assert [each.get("d") for each in parsed(few.pies([(0, 0, 10)]))] == [
        "M0 0 0 -10A10.0 10.0 0 0 1 10 -0z", "M0 0 10 -0A10.0 10.0 0 1 1 -0 -10z"]
    whole, core = parsed(crowd.pies([(0, 0, 10)]))
    assert "a10 " in whole.get("d") and "a8.7 " in core.get("d") and core.get("class") == "l1"


def test_the_only_numbers_are_ids_and_who_did_not_count_is_pale():
    f = federation(4, labels=Mix("ab", [[1, 3]] * 4), malicious=frozenset([1]))
    assert [said for said in words(f, exchange(f)) if any(map(str.isdigit, said))] == [*"0123"]
    clients = Stage(f).marks(exchange(f, cohort=frozenset([0, 1, 2]), rejected=frozenset([1])))[-6:-2]
    assert [('"pale"' in each, "attacker" in each) for each in clients] == [(0, 0), (1, 1), (0, 0), (1, 0)]


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("name", ["<b>&", '"><a>', "{n}", "W" * 300, "a\x01b"], ids=range(5))
def test_names_stay_text_and_are_short(form, name):
    said = words(federation(2, form, names=[name, "x"], columns=[[name]] * 2, groups=Mix([name], [[1], [0]])), None)
    assert max(map(len, said)) < 30 and (name in said or len(name) > 30 or not name.isprintable())


def luminance(colour):
    rgb = np.array([*bytes.fromhex(colour[1:])]) / 255
    return np.where(rgb < 0.04045, rgb / 12.92, ((rgb + 0.055) / 1.055) ** 2.4) @ [0.2126, 0.7152, 0.0722] + 0.05


@pytest.mark.parametrize("theme", [0, 1])
def test_contrast(theme):
    pairs = [(ink, ground, 4.5) for ink in ("ink", "soft", "honest", "attacker") for ground in ("panel", "card")]
    pairs += [(f"l{i}", f"l{i + 1}", 2) for i in range(9)] + [("s0", "s1", 2)]
    pairs += [(group, "card", 4.5) for group in GROUPS]   # they label lines, and a gap parts their wedges
    for *names, least in pairs:
        dark, light = sorted(luminance(COLOURS[name][theme]) for name in names)
        assert light / dark >= least, names
