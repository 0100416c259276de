"""Where outcomes and predictions are spelled differently, an audit matches them or its error shows both."""

import random

import pandas as pd
import pytest

import fedlab_widgets as fl

BINARY = [(0, 1), (0.0, 1.0), ("0", "1"), ("0.0", "1.0"), (False, True), ("FALSE", "TRUE"), ("no", "yes"),
          ("No ", " Yes"), ("N", "Y")]
FAMILIES = [BINARY, [("<=50K", ">50K"), ("<=50K.", ">50K."), (" <=50k", " >50k")],
            [("refusé", "accepté"), ("refuse\u0301", "accepte\u0301"), ("REFUSÉ", "ACCEPTÉ")],
            [("denied", "approved")], [("denied", "approve")], [(1, 2), ("1", "2.0")], [(-1, 1)]]
pytestmark = pytest.mark.filterwarnings("ignore:outcome and prediction are written differently")


def rows(outcomes, predictions):
    return pd.DataFrame({"y": pd.Series(outcomes, dtype=object), "p": pd.Series(predictions, dtype=object),
                         "g": ["f", "m"] * (len(outcomes) // 2), "c": "a"})


def counted(frame, favourable=None):
    """Rows, favourable outcomes and favourable predictions."""
    told = fl.audit(frame, outcome="y", prediction="p", group="g", client="c", favourable=favourable)
    good = told.favourable
    return told.counts.sum(), told.labelled.counts[:, :, good].sum(), told.counts[..., good].sum()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(20))
def test_matched_or_refused_with_both_spellings(seed):
    rng = random.Random(seed)
    first = rng.choice([BINARY, *FAMILIES])
    second = first if seed % 2 else rng.choice(FAMILIES)
    truth, answer = rng.choice(first), rng.choice(second)
    frame = rows([truth[i < 28] for i in range(40)], [answer[i % 2] for i in range(40)])
    for good in (truth[1], answer[1]):
        if first is second:
            assert counted(frame, good) == (40, 28, 20)
        else:
            with pytest.raises(fl.BadInput, match="outcome contains .* and prediction contains "):
                counted(frame, good)


@pytest.mark.parametrize("no, yes, unknown", [("0", "1", "n/k"), ("0", "1", "-"), (0, 1, "pending"), ("0", "1", " "),
                                              ("no", "yes", "Unknown"), ("no", "yes", "?"), ("no", "yes", None)])
def test_outcomes_that_are_not_known_count_only_for_selection_rates(no, yes, unknown):
    with pytest.warns(UserWarning, match="selection rates: 2"):
        assert counted(rows([unknown] * 2 + [yes] * 28 + [no] * 10, [0, 1] * 20)) == (40, 28, 20)


def test_classes_that_only_one_column_has():
    assert counted(rows(["low", "mid", "high", "mid"], ["low", "low", "mid", "mid"]), "high") == (4, 1, 0)
    assert counted(rows(["no"] * 4, [0, 1, 1, 1])) == (4, 0, 3)
    with pytest.warns(UserWarning, match="'review', which outcome does not; it counts as not favourable"):
        assert counted(rows(["a", "b"] * 2, ["a", "b", "review", "b"]), "b") == (4, 2, 2)
    with pytest.raises(fl.BadInput, match="outcome contains 'high', 'low', 'mid' and prediction contains 'hi', 'low'"):
        counted(rows(["low", "mid", "high", "mid"], ["low", "low", "hi", "mid"]), "high")


def test_different_groups_never_print_alike():
    frame = rows([0, 1] * 4, [0, 1] * 4).assign(a=["x, y", "x"] * 4, b=["z", "y, z"] * 4,
                                                t=[1e6 + i / 10 for i in range(8)])
    for how in ({"group": ["a", "b"]}, {"group": "t", "bins": 4}):
        groups = fl.audit(frame, prediction="p", client="c", **how).groups
        assert len(set(groups)) == len(groups) > 1
