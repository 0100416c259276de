"""The printed summary: no number below ten people, none that can be worked out, and values by hand."""

import re
from dataclasses import replace
from html.parser import HTMLParser

import numpy as np
import pandas as pd
import pytest

from fedlab_widgets import BadInput
from fedlab_widgets.disparity.audit import Audit, audit
from fedlab_widgets.disparity.audit_summary import HIDDEN, MOST_ROWS, hidden, page

pytestmark = pytest.mark.slow


def made(counts, groups=("f", "m"), good=1):
    counts = np.asarray(counts)
    return Audit(counts, groups, ("no", "yes"), good, tuple(f"client {i}" for i in range(len(counts))))


# [client, group, label, prediction]: f at client 0: 60 of 200 given "yes"; m: 100 of 200
BIG = [[[[100, 20], [40, 40]], [[60, 40], [40, 60]]]] * 3


class Tables(HTMLParser):
    """The rows of the tables of a page, each a list of texts."""

    def __init__(self, text):
        super().__init__()
        self.tables, self.inside = [], False
        self.feed(text)

    def handle_starttag(self, tag, _):
        if tag == "table":
            self.tables.append([])
            self.inside = True
        elif tag == "tr":
            self.tables[-1].append([])
        elif tag in ("td", "th"):
            self.tables[-1][-1].append("")

    def handle_endtag(self, tag):
        self.inside = self.inside and tag != "table"

    def handle_data(self, data):
        if self.inside and self.tables[-1] and self.tables[-1][-1]:
            self.tables[-1][-1][-1] += data + " "


def table(text, which=0):
    return [[" ".join(cell.split()) for cell in row] for row in Tables(text).tables[which]]


def test_values_by_hand():
    text = page(made(BIG))
    rows = table(text)
    assert rows[1] == ["client 0", "30.0% of 200", "50.0% of 200"]
    assert rows[-1] == ["overall", "30.0% of 600", "50.0% of 600"]
    # f: tpr 40/80, fpr 20/120, ppv 40/60; m: 60/100, 40/100, 60/100
    criteria = table(text, 2)
    assert criteria[1] == ["f", "30.0%", "50.0%", "16.7%", "66.7%"]
    assert criteria[2][:5] == ["m", "50.0%", "60.0%", "40.0%", "60.0%"]
    for name, said in (("Demographic parity", "+20.0 points at most (m − f)"),
                       ("Equal opportunity", "+10.0 points at most (m − f)"),
                       ("Equalised odds", "+23.3 points at most (m − f)"),
                       ("Predictive parity", "+6.7 points at most (f − m)")):
        assert re.search(f"<b>{name}</b>[^<]*{re.escape(said)}", text), name
    assert HIDDEN not in text and text.count("<section>") == 2 and "http" not in text.replace("http://www.w3.org", "")


def test_favourable_answer_may_be_the_first():
    assert table(page(made(BIG, good=0)))[1] == ["client 0", "70.0% of 200", "50.0% of 200"]


def test_ten_is_shown_and_nine_is_not():
    counts = np.array(BIG)
    counts[0, 0] = [[40, 0], [0, 10]]
    assert table(page(made(counts)))[1][1] == "20.0% of 50"
    counts[0, 0] = [[40, 0], [0, 9]]
    rows = table(page(made(counts)))
    assert rows[1][1] == f"{HIDDEN} of 49" and [r[1] for r in rows[2:4]] == ["under 35% of 200", "30.0% of 200"]
    counts[0, 0] = [[9, 0], [0, 0]]
    assert table(page(made(counts)))[1][1] == HIDDEN


def test_a_branch_where_nearly_nobody_gets_it_is_not_hidden():
    """One of 90 women at Chur, 10 of 105 at Lugano: 11 together, as the total and the other branches tell anyway."""
    counts = [*BIG, [[[89, 1], [0, 0]], [[40, 40], [0, 0]]], [[[95, 10], [0, 0]], [[40, 40], [0, 0]]]]
    rows = table(page(made(counts)))
    assert [row[1] for row in rows[4:6]] == ["under 13% of 90", "under 11% of 105"]


def test_where_the_figures_are_from():
    columns = {"outcome": "repaid", "prediction": "loan_granted", "group": "sex", "client": "branch"}
    text = page(replace(made(BIG), columns=columns, source="bank.csv"))
    assert re.search(r"<h1>Who is predicted “loan granted: yes”\?</h1><p class=who>bank.csv, read on \d{4}-\d\d-\d\d "
                     r"by FedLab Widgets [\d.]+\. Columns: loan_granted \(predictions\), repaid \(true labels\), sex "
                     r"\(groups\), branch \(clients\)\. 1,200 rows, 3 branches; groups: f, m\.", text)


def test_without_outcomes_nothing_is_said_of_them():
    counts = np.zeros((3, 2, 2, 2), int)
    counts[:, 0], counts[:, 1] = [[60, 0], [0, 20]], [[40, 0], [0, 40]]
    text = page(replace(made(counts), columns={"prediction": "granted", "group": "sex", "client": "branch"}))
    assert "is the outcome for" not in text and "Equal opportunity" not in text and "(truth)" not in text


def known(shown, total, low, high):
    """The least width of what a hidden number can be, given the shown ones (None: hidden) and their total."""
    at = [i for i, v in enumerate(shown) if v is None]
    rest = total - sum(v for v in shown if v is not None)
    width = np.inf
    for k in at:   # it is greatest where all others are least, and least where they are greatest
        most = min(high[k], rest - sum(low[i] for i in at if i != k))
        least = max(low[k], rest - sum(high[i] for i in at if i != k))
        width = min(width, most - least)
    return width


def test_nothing_hidden_can_be_worked_out():
    """From the printed table alone, no hidden number is known to less than ten values."""
    assert sum(map(attacked, range(25))) > 25


def attacked(seed):
    """Columns of a random summary with something hidden, after trying to work it out."""
    rng = np.random.default_rng(seed)
    counts = rng.negative_binomial(1, rng.choice([0.02, 0.1, 0.2]), (rng.integers(1, 20), 2, 2, 2))
    counts[0] += 20
    rows, some = table(page(made(counts))), 0
    totals = [[float(c) for c in re.fullmatch(r"([\d.]+)% of ([\d,]+)", cell.replace(",", "")).groups()]
              for cell in rows[-1][1:3]]
    for g, (rate, people) in enumerate(totals):
        n = [int(m[1].replace(",", "")) if (m := re.search(r"of ([\d,]+)", row[1 + g])) else None
             for row in rows[1:-1]]
        rates = [float(m[1]) if (m := re.match(r"([\d.]+)%", row[1 + g])) else None for row in rows[1:-1]]
        given = [None if r is None else round(r * k / 100) for r, k in zip(rates, n, strict=True)]
        free = [people] * len(n)
        some += (None in n) + (None in given)
        assert all(k is None or k >= 10 for k in n) and all(k is None or k >= 10 for k in given)
        assert known(n, people, [0] * len(n), free) >= 9
        yes = counts[:, g, :, 1].sum()
        rest = yes - sum(k or 0 for k in given), people - yes - sum(a - k for a, k in zip(n, given, strict=True) if k)
        for all_, row in zip(n, rows[1:-1], strict=True):   # a bound says no more than what the other cells leave
            for word, percent in re.findall(r"(under|over) (\d+) %", row[1 + g]):
                least = rest[0] if word == "under" else rest[1]
                assert all_ * (int(percent) if word == "under" else 100 - int(percent)) >= 100 * least
        assert abs(yes / people * 100 - rate) < 0.06
        assert known(given, yes, [0] * len(n), [f if k is None else k for k, f in zip(n, free, strict=True)]) >= 9
    return some


def test_hidden_by_hand():
    assert hidden(np.array([9, 5, 50])).tolist() == [True, True, False]           # 14 together
    assert hidden(np.array([4, 5, 50])).tolist() == [True, True, True]            # 9 together: the third as well
    assert hidden(np.array([30, 20, 50])).tolist() == [False] * 3
    assert hidden(np.array([30, 20]), np.array([40, 0])).tolist() == [True, True]


def test_small_numbers_over_everybody():
    counts = np.array(BIG)
    counts[:, 0] = [[[80, 1], [30, 1]], [[80, 1], [30, 1]], [[80, 1], [30, 0]]]    # 5 of f are given "yes"
    text = page(made(counts))
    assert "disparity decomposition is withheld" in text and "Selection rates are not compared" in text
    assert "<svg" not in text and "points at most" not in text
    assert table(text)[-1][1] == f"{HIDDEN} of 335" and table(text, 1)[1][1:] == [HIDDEN] * 4
    counts = np.array(BIG)
    counts[:, 0, 1] = [[3, 3], [0, 0], [0, 0]]         # 6 of f had the outcome: neither it nor the rates it gives away
    text = page(made(counts))
    assert "is the outcome for" not in text and table(text, 2)[1][2:] == [HIDDEN] * 3


@pytest.mark.parametrize("small", [[[4, 2], [2, 2]], [[30, 0], [30, 1]]], ids=["beside the finding", "leading"])
def test_a_small_group_does_not_hide_the_gap_between_large_ones(small):
    text = page(made([[*client, small] for client in (BIG[0], BIG[0])], groups=("f", "m", "x")))
    assert "20.0 points less often than m" in text and "+20.0 points at most (m − f), among the groups shown" in text
    assert table(text)[-1][3].startswith(HIDDEN) and " of x " not in text and "− x" not in text


def test_corners_of_the_picture_are_of_tens():
    counts = np.array(BIG) + np.random.default_rng(0).integers(0, 40, (3, 2, 2, 2))
    corners = re.findall(r"<polyline points='([^']+)'", page(made(counts)))
    assert len(corners) == 3
    for point in " ".join(corners).split():
        x, y = map(float, point.split(","))
        for share, n in zip(((x - 18) / 176, 1 - (y - 4) / 176), counts.sum((0, 2, 3)), strict=True):
            people = share * n
            assert share == 1 or abs(people - 10 * round(people / 10)) < 0.06 / 176 * n    # a coordinate's rounding


def test_many_clients_are_pooled():
    text = page(made(BIG * 100))
    rows = table(text)
    assert len(rows) == MOST_ROWS + 2 and rows[-2][:2] == [f"{300 - MOST_ROWS + 1} others together",
                                                          f"30.0% of {200 * (301 - MOST_ROWS):,}"]


def test_names_are_not_markup():
    assert "<b>m" not in page(made(BIG, groups=("<b>f", "<b>m"))) and "&lt;b&gt;m" in page(made(
        BIG, groups=("<b>f", "<b>m")))


def test_three_groups_and_an_empty_one(monkeypatch):
    monkeypatch.setattr("fedlab_widgets.disparity.pid.CONE_CELLS", 0)   # three groups get 20 draws
    counts = np.zeros((3, 4, 2, 2), int)
    counts[:, [0, 1]], counts[:, 3] = BIG, [[30, 30], [30, 30]]
    text = page(made(counts, groups=tuple("abcd")))
    assert text.count("<svg") == 3 and "All 3 groups at once" in text and "certified to within" in text


@pytest.mark.parametrize("counts, words", [
    ([[[[100, 20], [40, 40]], [[3, 2], [2, 2]]]], "group 'm' has fewer than 10 rows.*merge it with another group"),
    ([[[[100, 0], [40, 0]], [[100, 0], [40, 0]]]], "every prediction is 'no'")])
def test_refused(counts, words, tmp_path):
    with pytest.raises(BadInput, match=words):
        made(counts).save(tmp_path / "a.html")
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("name, words", [("a.docx", "end in .html or .pdf"), ("no/a.html", "does not exist")])
def test_wrong_paths(name, words, tmp_path):
    with pytest.raises(BadInput, match=words):
        made(BIG).save(tmp_path / name)


def test_two_pages(tmp_path):
    """Printed by a real browser, where there is one; with one client, the fewest lines, and with many."""
    assert made(BIG).save(tmp_path / "a.html").read_text().startswith("<!doctype html>")
    columns = {"outcome": "has_repaid", "prediction": "loan_granted", "group": "sex", "client": "branch"}
    apart = [[[[190, 0], [9, 1]], [[60, 40], [40, 60]]]] * 2   # more sentences, and a note on what is not shown
    for counts in (BIG[:1], BIG * 10, BIG * 4 + apart):
        try:
            told = replace(made(counts), columns=columns, source="loans of the year.csv")
            written = told.save(tmp_path / "a.pdf").read_bytes()
        except BadInput as error:
            assert "save it as .html" in str(error)
            pytest.skip(str(error))
        assert written.startswith(b"%PDF") and len(re.findall(rb"/Type\s*/Page\b", written)) == 2


def numbers_in(text):
    return {*re.findall(r"\d[\d.]*", text.split("<h2>Limitations")[0])}


def test_a_group_under_ten_people_is_named_and_changes_no_number():
    rng = np.random.default_rng(0)
    rows = pd.DataFrame({"y": rng.integers(0, 2, 607), "p": rng.integers(0, 2, 607), "site": "a"})
    rows["g"] = ["f", "m"] * 300 + ["x"] * 7
    rows["y"] = rows.y.where(rows.index >= 50)
    with pytest.warns(UserWarning, match="50"):
        pages = [page(audit(rows[:n], prediction="p", outcome="y", group="g", client="site")) for n in (600, 607)]
    assert "Groups of fewer than 10 rows are left out: x." in pages[1]
    assert numbers_in(pages[1]) == numbers_in(pages[0]) | {"10"}


def test_a_hidden_group_leaves_the_intervals_over_the_other_persons():
    rng = np.random.default_rng(0)
    rows = pd.DataFrame({"p": rng.integers(0, 2, 1012), "g": ["f", "m"] * 500 + ["x"] * 12, "site": "a"})
    rows["patient"] = rows.g + (rows.index // 10).astype(str)
    pages = [page(audit(rows[:n], prediction="p", group="g", client="site", id="patient")) for n in (1000, 1012)]
    assert numbers_in(pages[1]) == numbers_in(pages[0]) | {"50"}


def test_an_id_makes_intervals_and_suppression_count_persons():
    rng = np.random.default_rng(0)
    persons = pd.DataFrame({"p": rng.integers(0, 2, 406), "g": ["f", "m"] * 200 + ["x"] * 6, "site": "a"})
    visits = persons.loc[persons.index.repeat(5)].reset_index(names="patient").sample(frac=1, random_state=0)
    roles = {"prediction": "p", "group": "g", "client": "site"}
    large = visits[visits.g != "x"]
    gaps = [each.reading.gap for each in (audit(persons[:400], **roles), audit(large, **roles, id="patient"))]
    assert (gaps[1].low, gaps[1].high) == pytest.approx((gaps[0].low, gaps[0].high), abs=0.2)
    assert audit(large.assign(patient=None), **roles, id="patient").persons is None
    # The 30 rows of group x are of six persons.
    headers = [Tables(page(audit(visits, **roles, id=id))).tables[0][0] for id in (None, "patient")]
    assert [len(header[1:]) for header in headers] == [3, 2]
