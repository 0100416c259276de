"""Slice discovery on audits: what is found, how it is worded, and how often it is wrong."""

import numpy as np
import pandas as pd
import pytest
from scipy.stats import fisher_exact

import fedlab_widgets as fl
from fedlab_widgets.disparity.slice_attributes import attribute
from fedlab_widgets.disparity.slices import _confirm, _p_value


def people(n=6000, seed=0):
    draw = np.random.default_rng(seed)
    return pd.DataFrame({
        "age": draw.integers(18, 80, n), "sex": draw.choice(["f", "m"], n), "site": draw.integers(1, 11, n),
        "income": np.where(draw.random(n) < 0.1, np.nan, draw.lognormal(10, 1, n).round(2)),
        "job": draw.choice(["<b>cook</b>", "clerk", "nurse", None], n), "id": [f"p{i}" for i in range(n)],
        "seen": pd.Timestamp("2020-01-01") + pd.to_timedelta(draw.integers(0, 20, n), unit="D"),
        "tags": [[i] for i in range(n)], "truth": draw.integers(0, 2, n)}).set_axis(np.arange(n) * 7)


def audited(frame, bad=False, seed=0, **roles):
    wrong = np.random.default_rng(seed + 99).random(len(frame)) < np.where(bad, 0.8, 0.1)
    return fl.audit(frame.assign(model=frame.truth ^ wrong), prediction="model", group="sex", client="site",
                    **{"outcome": "truth"} | roles)


@pytest.mark.slow
@pytest.mark.parametrize("query, words", [
    ("30 <= age < 40 and job == 'nurse'", "30 ≤ age < 40 and job = nurse"),
    ("income.isna() and sex == 'f'", "sex = f and income is missing"),
    ("job.isna() and site == 10", "site = 10 and job is missing"),
    ("seen >= '2020-01-19' and sex == 'm'", "sex = m and seen ≥ 2020-01-19"),
    ("income >= 100000 and sex == 'm'", "sex = m and income ≥ 100000"),
])
def test_a_planted_slice_is_first_and_in_the_users_words(query, words):
    frame = people()
    bad = frame.eval(query, engine="python")
    found = audited(frame, bad).slices()
    assert [str(s) for s in found] == [words]   # and none of its supersets
    first = found[0]
    assert first.index.equals(frame.index[bad]) and first.size == bad.sum() and first.share == bad.mean()
    assert first.interval[0] < first.error < first.interval[1] and first.error > 0.7 > 0.12 > first.rest
    assert found.to_frame().slice.tolist() == [words] and words in str(found)


@pytest.mark.slow
def test_a_threshold_is_found_as_closely_as_the_samples_allow():
    frame = people()   # each half has about five people of any one age at a site
    (found,) = audited(frame, frame.eval("site == 3 and age >= 60")).slices()
    assert str(found) in [f"age ≥ {age} and site = 3" for age in (59, 60, 61)]


@pytest.mark.slow
def test_two_slices_are_both_found_and_values_stay_text():
    frame = people()
    found = audited(frame, frame.eval("site == 3 and sex == 'f' or job == '<b>cook</b>' and age >= 70")).slices()
    assert {*map(str, found)} == {"sex = f and site = 3", "age ≥ 70 and job = <b>cook</b>"}
    assert "<b>" not in found._repr_html_() and "&lt;b&gt;cook" in found._repr_html_()


@pytest.mark.slow
def test_the_second_half_alone_confirms():
    frame = people()
    first_half = np.random.default_rng(0).permutation(len(frame)) < len(frame) // 2
    found = audited(frame, (frame.site == 3) & first_half).slices()
    assert not found and "site = 3" in map(str, found.unconfirmed) and "No slice is confirmed" in str(found)


@pytest.mark.slow
def test_columns_are_chosen_and_later_edits_of_the_frame_do_not_matter():
    frame = people(2000)
    frame["model"] = frame.truth ^ (frame.site == 3)
    report = fl.audit(frame, prediction="model", outcome="truth", group="sex", client="site")
    frame.loc[:, ["site", "age"]] = 0
    assert str(report.slices("site")[0]) == "site = 3" and report.slices().samples.age.min() == 18
    assert not report.slices(exclude="site") and not report.slices(["age", "sex"])
    assert not {"model", "truth"} & {*report.slices().samples}


@pytest.mark.parametrize("favourable, words", [(1, "site = 3"), (0, "site = 4")])
def test_without_outcomes_it_finds_unfavourable_predictions(favourable, words):
    frame = people(2000)
    frame["model"] = frame.truth.mask(frame.site == 3, 0).mask(frame.site == 4, 1)
    found = fl.audit(frame, prediction="model", group="sex", client="site", favourable=favourable).slices("site")
    assert str(found[0]) == words and found[0].error == 1 and "unfavourable" in found.metric


@pytest.mark.parametrize("values", [
    np.r_[np.zeros(500), np.arange(500.0)], np.linspace(-1e-7, 3e-7, 400), np.arange(400) * 1e12, np.arange(400) % 5,
    np.r_[np.random.default_rng(0).normal(size=400), np.inf, np.nan], np.r_[np.arange(100), np.full(300, 40)]])
def test_every_range_selects_what_it_says(values):
    column = attribute("x", pd.Series(values), 2)
    x = np.where(np.isfinite(values), values, np.nan)
    for condition in column.conditions:
        text = column.text(condition).replace(" = ", " == ").replace("≥", ">=").replace("≤", "<=").split()
        code = ("x != x" if text[-1] == "missing" else " ".join(text) if len(text) == 3 else
                f"({' '.join(text[:3])}) & ({' '.join(text[2:])})")
        assert (eval(code, {"x": x}) == column.mask(condition)).all(), text


@pytest.mark.parametrize("table", [[[8, 2], [10, 80]], [[1, 1], [0, 5]], [[400, 600], [3500, 6500]], [[3, 0], [9, 1]]])
def test_the_test_is_fishers(table):
    inside, outside = (np.repeat([True, False], row) for row in table)
    assert _p_value(inside, outside) == pytest.approx(fisher_exact(table, "greater").pvalue, rel=1e-8)


def test_p_values_are_adjusted_by_holm():
    errors = np.arange(100) < 12
    masks = [np.isin(np.arange(100), some) for some in ([0, 1, 2, 50], [*range(3, 9), 51], [60, 61])]
    first, second, third = _confirm(errors, masks)
    assert second == pytest.approx(3 * _p_value(errors[masks[1]], errors[~masks[1]]))
    assert first == pytest.approx(2 * _p_value(errors[masks[0]], errors[~masks[0]])) and third == 1


@pytest.mark.parametrize("arguments, words", [
    ({"by": "agee"}, "by = 'agee' is not an attribute.*'age'"), ({"exclude": ["x"]}, "exclude = 'x'"),
    ({"by": ["id", "tags"]}, "none of the columns"), ({"by": []}, "none of the columns"),
    ({"depth": 0}, "depth = 0.*1 to 5"), ({"top": 2.5}, "top = 2.5"), ({"alpha": 5}, "alpha = 5"),
    ({"min_size": 150}, "200 rows, too few.*lower min_size"), ({"seed": -1}, "seed = -1")])
def test_bad_input(arguments, words):
    with pytest.raises(fl.BadInput, match=words):
        audited(people(200)).slices(**arguments)
