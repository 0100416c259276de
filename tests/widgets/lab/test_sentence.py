"""What the lab says of a comparison, which clients get an arrow, and which comparisons a shared page holds."""

import json
import math
import re
from dataclasses import replace

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, Stopped
from fedlab_widgets.core.language import speaking
from fedlab_widgets.core.spec.guarantee import SIDE_CHANNEL, Caveat, Guarantee
from fedlab_widgets.runs.comparison.contrast import Contrast
from fedlab_widgets.runs.comparison.record import Record
from fedlab_widgets.runs.comparison.rule import Effect
from fedlab_widgets.runs.report.client_results import ClientResults
from fedlab_widgets.runs.report.run_metrics import TEST_BALANCED, describe
from fedlab_widgets.widgets.lab.findings import Findings, Side
from fedlab_widgets.widgets.lab.findings_feed import FindingsFeed
from fedlab_widgets.widgets.lab.sentence import sentence
from fedlab_widgets.widgets.share import findings as shared
from fedlab_widgets.widgets.share.menus import Menu
from tests.widgets.lab.driving import board_of

pytestmark = pytest.mark.slow

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), rounds=8)
CHANGES = {
    "plain": {},
    "backdoor": {"attack": "backdoor"},
    "untrained": {"local.lr": 1e-6},
    "sign": {"encode": "sign"},
    "shards": {"partition": fl.Shards(clients=4)},
    "ditto": {"method": "ditto"},
}
UP, DOWN, FLAT = (0.8, 0.9, 0.01), (0.9, 0.8, 0.01), (0.8, 0.81, 0.02)


@pytest.fixture(scope="module")
def records(tmp_path_factory):
    folder = tmp_path_factory.mktemp("runs")
    return {
        name: Record.of(fl.run(DIGITS.changed(**changes), folder / name, progress=False))
        for name, changes in CHANGES.items()
    }


def compared(records, before, after):
    return sentence(Contrast([records[before]], [records[after]]).at(), records[after])


def with_effects(record, effects, **fields):
    """A difference with these (before, after, margin) by metric."""
    effects = {name: Effect.with_margin(describe(name), *values) for name, values in effects.items()}
    return replace(Contrast([record], [record]).at(), effects=effects, findings=(), **fields)


def colours(said):
    return [(clause.metric, clause.good) for clause in said.clauses]


def side(record):
    return Side(record, ClientResults(record.experiment, record.start))


@pytest.mark.parametrize(
    ("effects", "leading", "expected"),
    [
        ({"accuracy": FLAT, "worst_client": (0.85, 0.71, 0.3), "parity_gap": FLAT}, 1, [None]),
        ({"accuracy": UP, "worst_client": DOWN, "odds_gap": UP}, 1, [True, False]),
        ({"accuracy": FLAT, "parity_gap": DOWN}, 1, [None, True]),
        ({"accuracy": DOWN, "parity_gap": DOWN}, 1, [False, None]),
        ({"accuracy": (0.86, 0.78, 0.2), "parity_gap": DOWN}, 1, [None, None]),
        ({"accuracy": UP, "parity_gap": UP}, 1, [True, None]),
        ({"parity_gap": DOWN, "accuracy": DOWN}, 2, [True, False]),
    ],
)
def test_only_clear_effects_are_coloured(records, effects, leading, expected):
    difference = with_effects(records["plain"], effects, leading=tuple(effects)[:leading])
    assert colours(sentence(difference, records["plain"])) == sorted(
        zip(effects, expected, strict=False), key=lambda pair: pair[1] is not True
    )


@pytest.mark.parametrize(
    ("effects", "expected"),
    [
        ({"parity_gap": (0.095, 0.311, 0.3)}, [("parity_gap", ["21.6"], False)]),
        ({"parity_gap": (0.302, 0.105, 0.3)}, [("parity_gap", ["19.7"], False)]),
        ({"parity_gap": (0.172, 0.19, 0.03)}, []),
        ({"parity_gap": (0.172, 0.19, 0.01)}, [("parity_gap", ["1.8"], True)]),
        ({"worst_client": (0.85, 0.71, 0.3)}, [("worst_client", ["14.0"], False)]),  # the tile, without groups
        ({"upload_mb": (5, 4.93, 0), "download_mb": (5, 5, 0)}, []),
        ({"upload_mb": (5, 4.5, 0), "download_mb": (5, 5, 0)}, [("upload_mb", ["10"], True)]),
    ],
)
def test_a_tile_is_stated_if_it_changed_materially(records, effects, expected):
    said = sentence(with_effects(records["plain"], effects), records["plain"])
    found = [(each.metric, re.findall(r"[\d.]+", each.text), each.is_finding) for each in said.clauses if each.metric]
    assert found == expected


@pytest.mark.parametrize("name", ["parity_gap", "upload_mb"])
def test_a_tile_that_is_not_compared_has_its_reason(records, name):
    difference = with_effects(records["plain"], {name: (0.17, 0, math.nan)}, withheld={name: "Why."})
    assert sentence(difference, records["plain"]).reasons == ["Why."]


def test_a_small_change_is_stated_if_it_is_the_aim(records):
    difference = with_effects(records["plain"], {"upload_mb": (5, 4.9, 0)}, leading=("upload_mb",))
    assert colours(sentence(difference, records["plain"])) == [("upload_mb", True)]


def test_gains_come_before_costs_and_only_three_changes_have_a_size(records):
    effects = {"accuracy": DOWN, "upload_mb": (5, 1, 0), "download_mb": (5, 5, 0), "worst_client": (0.8, 0.6, 0.01)}
    difference = with_effects(
        records["plain"], effects | {"loss": (1, 2, 0)}, leading=("accuracy", "upload_mb", "loss")
    )
    found = [(each.metric, re.findall(r"[\d.]+", each.text)) for each in sentence(difference, records["plain"]).clauses]
    assert found == [("upload_mb", ["80"]), ("accuracy", ["10.0"]), ("loss", ["1"]), ("worst_client", [])]


@pytest.mark.parametrize(("success", "good"), [(1.0, None), (0.995, None), (0.02, True)])
def test_nothing_is_praised_beside_an_attack_that_is_not_clearly_weakened(records, success, good):
    difference = with_effects(records["backdoor"], {"attack_success": (1.0, success, 0.01), "accuracy": UP})
    assert colours(sentence(difference, records["backdoor"])) == [("attack_success", good), ("accuracy", good)]


def test_a_metric_of_one_run_comes_first(records):
    for pair in (("plain", "backdoor"), ("backdoor", "plain")):
        assert f"{records['backdoor'].value('attack_success', 8):.1%}" in compared(records, *pair).clauses[0].text


def test_a_constant_model_is_named_first_and_not_praised(records):
    difference = with_effects(records["plain"], {"accuracy": DOWN, "worst_client": UP}, constant=("", "is constant"))
    assert colours(sentence(difference, records["plain"])) == [("", None), ("accuracy", False)]
    difference = replace(difference, leading=("accuracy", "worst_client"))
    assert colours(sentence(difference, records["plain"]))[-1] == ("worst_client", None)


def test_accuracy_is_not_praised_if_it_comes_from_ignoring_a_class(records):
    effects = {"upload_mb": (5, 1, 0), "accuracy": UP, TEST_BALANCED: DOWN}
    difference = with_effects(records["plain"], effects, leading=tuple(effects))
    assert colours(sentence(difference, records["plain"])) == [
        ("upload_mb", True),
        (TEST_BALANCED, False),
        ("accuracy", None),
    ]


def test_compression_leads_with_the_upload_alone(records):
    found = colours(compared(records, "plain", "sign"))
    assert found[0] == ("upload_mb", True) and "download_mb" not in dict(found)


def test_peers_are_not_praised_for_having_no_download(records):
    difference = with_effects(records["plain"], {"upload_mb": (5, 20, 0), "download_mb": (5, 0, 0)})
    assert colours(sentence(difference, records["plain"])) == [("megabytes", False)]


@pytest.mark.parametrize("reference", ["plain", "shards"])
def test_a_personalised_method_is_not_judged_on_the_test_set(records, reference):
    found = dict(colours(compared(records, reference, "ditto")))
    assert "mean_client" in found and "accuracy" not in found


def test_epsilon_has_its_unit_and_caveats(records):
    guarantee = Guarantee("DP-SGD", "sample", caveats=(Caveat(SIDE_CHANNEL, ""),))
    difference = with_effects(records["plain"], {"epsilon": (math.inf, 2.5, 0)}, guarantees=(None, guarantee))
    (clause,) = sentence(difference, records["plain"]).clauses
    assert clause.good and all(word in clause.text for word in ("2.5", "sample", SIDE_CHANNEL))
    with speaking("de"):
        assert "2,5" in sentence(difference, records["plain"]).clauses[0].text


def test_only_the_same_clients_get_arrows(records):
    same, other = (
        Findings(side(records[name]), side(records["untrained"])).at(None, ["parity"]) for name in ("plain", "shards")
    )
    assert [(gain < -0.3, clear) for _, gain, clear in same["arrows"]["metric"]] == [(True, True)] * 4
    assert not other["arrows"] and other["sentences"]["parity"].reasons and not same["sentences"]["parity"].reasons


@pytest.mark.parametrize(
    ("other", "own", "slider", "common"),  # a run: the round in which it is, and its evaluation interval
    [
        ((3, 1), (8, 1), None, 3),
        ((8, 1), (4, 1), None, 4),
        ((8, 2), (8, 3), None, 6),
        ((8, 1), (8, 1), 5, 5),
        ((8, 4), (8, 1), 7, 4),
        ((8, 5), (4, 1), None, 0),
    ],
)
def test_unfinished_runs_are_compared_in_their_last_common_round(records, other, own, slider, common):
    runs = []
    for last, interval in (other, own):
        runs.append([])
        for event in records["plain"].events:
            round = getattr(event, "round", 0)
            is_skipped = isinstance(event, Stopped) or (isinstance(event, Evaluated) and round % interval)
            if round <= last and not is_skipped:
                runs[-1].append(event)
    feed = FindingsFeed(board := board_of(DIGITS, *runs))
    feed.flush(is_training=False)
    board.round = slider
    feed.flush(is_training=False)
    assert board.runs()[0].findings[0]["rounds"] == (common, common)


def test_a_page_holds_a_bounded_number_of_comparisons_and_those_that_it_opens_with(records, monkeypatch):
    monkeypatch.setattr(shared, "MAX_PAIRS", 7)
    monkeypatch.setattr(shared, "MAX_EARLIER", 14)
    sides = dict(enumerate(map(side, records.values())))
    found = shared.saved_findings(sides, ["digits"] * 6, [["parity"]] * 6, [Menu.of("name", "", list(records))])
    assert [[each["rounds"][1] for each in pair] for run in found for pair in run.values()] == [[1, 4, 8]] * 7
    assert all(0 in run for run in found[1:])
    json.dumps(found, allow_nan=False)
