"""The decomposition and the audit under equal opportunity and equalised odds, and what the split is said to mean."""

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.disparity import pid
from fedlab_widgets.disparity.audit_summary import page
from fedlab_widgets.disparity.explanation import explain
from fedlab_widgets.disparity.predictions import Predictions
from fedlab_widgets.disparity.reading import headline

PARTS = ("unique", "redundant", "masked")
COLUMNS = {"prediction": "treated", "outcome": "ill", "group": "sex", "client": "site"}


def patients(north, south, n=500):
    """Each site: for women and men, the shares of the ill and of the healthy who are treated."""
    rows = []
    for site, groups in (("north", north), ("south", south)):
        for sex, rates in zip(("female", "male"), groups, strict=True):
            for ill, rate in zip((1, 0), rates, strict=True):
                rows += [(site, sex, ill, int(i < round(rate * n))) for i in range(n)]
    return pd.DataFrame(rows, columns=["site", "sex", "ill", "treated"])


MISSED, FAIR = ((0.53, 0.47), (0.87, 0.13)), ((0.8, 0.2), (0.8, 0.2))


@pytest.mark.slow
@pytest.mark.parametrize(("north", "south", "warns"), [
    (MISSED, MISSED, True), (MISSED, MISSED[::-1], True), (MISSED, FAIR, True), (FAIR, FAIR, False),
    (((0.8, 0.1), (0.8, 0.3)), ((0.8, 0.3), (0.8, 0.1)), True)])
def test_equal_selection_rates_do_not_acquit_unequal_error_rates(north, south, warns):
    audit = fl.audit(patients(north, south), **COLUMNS)
    assert audit.reading.gap.points == pytest.approx(0) and len(audit.reading.errors) == 2
    assert (audit.text().splitlines()[0] != headline(audit.reading)) == warns
    assert (" But " in page(audit)) == warns and (" But " in audit._repr_html_()) == warns


def test_equal_opportunity_is_the_parity_of_the_actual_positives():
    frame = patients(MISSED, ((0.9, 0.2), (0.7, 0.3)))
    audit, ill = fl.audit(frame, **COLUMNS, criterion="equal opportunity"), fl.audit(frame[frame.ill == 1].assign(
        ill=lambda rows: rows.treated), **COLUMNS)
    for name in vars(audit.disparity).keys() - {"counts"}:
        assert getattr(audit.disparity, name) == pytest.approx(getattr(ill.disparity, name), abs=1e-12), name
    assert audit.reading.gap == ill.reading.gap
    assert audit.reading.atoms == ill.reading.atoms and audit.reading.n == 2000
    assert audit.reading.accuracy == audit.under("parity").reading.accuracy == (frame.ill == frame.treated).mean()


def test_opposite_gaps_in_true_positive_rates_are_masked():
    audit = fl.audit(patients(MISSED, MISSED[::-1]), **COLUMNS).under("opportunity")
    assert audit.reading.gap.points == 0 and audit.disparity.masked == pytest.approx(0.10, abs=0.005)
    assert explain(audit.reading).scope == "both"


@pytest.mark.parametrize("groups", [2, pytest.param(3, marks=pytest.mark.slow)])
def test_equalised_odds_is_mutual_information_given_the_label(groups):
    counts = np.random.default_rng(0).integers(1, 60, (3, groups, 2, 2))   # client, group, label, prediction
    found = Predictions(counts, "abc"[:groups], "ny", 1, criterion="odds").decomposition

    def entropy(*dropped):
        p = counts.sum(dropped) / counts.sum()
        return -(p * np.log2(p)).sum()

    assert found.global_disparity == pytest.approx(entropy(0, 3) + entropy(0, 1) - entropy(0) - entropy(0, 1, 3))
    assert found.local_disparity == pytest.approx(entropy(3) + entropy(1) - entropy() - entropy(1, 3))
    assert found.unique + found.masked == pytest.approx(found.local_disparity)


def test_a_criterion_that_does_not_apply_is_refused():
    frame = patients(FAIR, FAIR, 10)
    for rows, more in ((frame, {"criterion": "fair"}), (frame, {"criterion": "odds", "outcome": None}),
                       (frame[(frame.ill == 0) | (frame.sex == "male")], {"criterion": "opportunity"})):
        with pytest.raises(fl.BadInput, match="criterion"):
            fl.audit(rows, **COLUMNS | more)


def test_the_printed_report_does_not_give_small_counts_away_through_error_rates():
    few = ((0.1, 0.9), (0.9, 0.1))   # four of the forty ill women are treated
    audit = fl.audit(patients(few, few, 20), **COLUMNS)
    assert "10.0%" in audit.reading.verdict and "10.0%" not in page(audit)


def test_a_table_has_one_null_range():
    counts = np.array([[[3240, 40], [360, 360]], [[360, 360], [40, 3240]]])
    found, told = fl.decompose(counts), Predictions(counts.transpose(2, 0, 1)[..., None] * np.eye(2, dtype=int), "ab",
                                                    "ny", 1)
    assert {name: found.band[name] for name in PARTS} == pid.chance(counts) == told.chance()
    assert max(high for _, high in found.band.values()) < 0.01 < found.redundant


@pytest.mark.parametrize(("sizes", "rates", "above", "scope"), [
    ([(500, 500)] * 2, [(0.1, 0.3)] * 2, {"unique"}, "global"),
    ([(900, 100), (100, 900)], [(0.1, 0.3)] * 2, {"redundant", "masked"}, "global"),
    ([(900, 100), (100, 900)], [(0.2, 0.2), (0.8, 0.8)], {"redundant"}, "global"),
    ([(500, 500)] * 2, [(0.2, 0.6), (0.6, 0.2)], {"masked"}, "both"),
    ([(900, 100), (100, 900)], [(0.55, 0.95), (0.05, 0.45)], {"masked"}, "both"),
    ([(500, 500)] * 2, [(0.3, 0.3)] * 2, set(), "")])
def test_the_explanation_follows_the_parts_and_the_directions(sizes, rates, above, scope):
    given = (np.array(sizes) * rates).round().astype(int)
    counts = np.stack([sizes - given, given], -1)[..., None] * np.eye(2, dtype=int)
    reading = Predictions(counts, ("women", "men"), ("no", "yes"), 1).reading
    assert {atom.name for atom in reading.atoms if atom.above} == above and explain(reading).scope == scope
    opposite = len({client.direction for client in reading.clients}) > 1
    assert ("“women”" in reading.explanation and "“men”" in reading.explanation) == opposite
