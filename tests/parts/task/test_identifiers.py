"""Clients, groups and classes are text: they keep their spelling, and what looks identical is one value."""

import random
import unicodedata
import warnings

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.identifiers import clean
from fedlab_widgets.parts.task.arrays import rows_of
from fedlab_widgets.readers.tables.read_table import load_table

FAMILIES = [["1.1", "1.10", "1.100", "1.2"], ["02139", "2139", "002139", "10001"], ["1e3", "1000", "1E3", "1e03"],
            [str(1730000000000000001 + i) for i in range(4)], [str(10**25 + i) for i in range(4)],
            [*"123456", "ICU"], ["1,005", "1005", "1.005", "+1005"], ["5%", "$5", "5", "5 €"], ["TRUE", "FALSE"],
            ["2021-01-02", "2021/01/02", "2021-01-03"], ["NA", "EU", "None"], ["inf", "1", "-inf"], ["0.0", "1.0"],
            ["Zürich", "Genève", "St. Gallen"], ["1.0", "1", "1.5"], ["-0", "0", "00"], ["m²", "m2"]]


def disguised(text, rng):
    """Another spelling that looks the same."""
    return rng.choice([text, text, f" {text} ", f"{text}\u00a0", f"\u200b{text}", f"{text}\u200e",
                       unicodedata.normalize("NFD", text), text.replace(" ", "  "), text.replace(" ", "\u00a0")])


def named(task, role):
    """The client, group or class of each sample."""
    names = {"client": getattr(task.report, "clients", task.clients), "group": task.groups, "y": task.labels}
    return [names[role][i] for i in rows_of(task)[role]]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("seed", range(0, 3 * len(FAMILIES), 3))   # each family once in each role
def test_values_keep_their_spelling(seed, tmp_path):
    rng = random.Random(seed)
    source = ["csv", "frame", "parquet"][seed // len(FAMILIES)]
    truth = {role: [family[i % len(family)] for i in rng.sample(range(42), 42)]
             for role, family in zip(("client", "group", "y"), (FAMILIES * 5)[seed:], strict=False)}
    noisy = rng.random() < 0.5
    frame = pd.DataFrame({role: [disguised(v, rng) if noisy else v for v in values] for role, values in truth.items()})
    frame = frame.assign(x=range(42), p=frame.y)
    for i, role in enumerate(truth):
        frame.loc[i, role] = frame.loc[i, "client"] = None   # a sample without a group would be kept
    roles, path = {"sensitive": "group", "client": "client", "exclude": "p", "test": 0}, tmp_path / "table"
    roles["kind"] = "classification"   # some families would be numbers
    text = frame.to_csv(index=False, sep=rng.choice(",;\t"))
    path.write_bytes(frame.to_parquet() if source == "parquet" else text.encode())
    task = fl.from_frame(frame, "y", **roles) if source == "frame" else fl.from_file(path, "y", **roles)
    assert {role: named(task, role) for role in truth} == {role: values[3:] for role, values in truth.items()}

    rows = frame if source == "frame" else load_table(path).with_identifiers(["y", "p", "group"], "client")
    good = truth["y"][5]
    told = fl.audit(rows[3:], outcome="y", prediction="p", group="group", client="client", favourable=good)
    assert (told.clients, told.groups) == (task.report.clients, task.groups)
    assert told.counts[..., told.favourable, told.favourable].sum() == truth["y"][3:].count(good)


def table(**columns):
    return pd.DataFrame({"x": range(24), "y": [0, 1] * 12} | columns)


def test_long_integers_beside_a_missing_value_in_parquet(tmp_path):
    import pyarrow as pa
    from pyarrow import parquet

    ids = [1730000000000000001, 1730000000000000002, None] * 8
    parquet.write_table(pa.table({"x": range(24), "y": [0, 1] * 12, "site": ids}), tmp_path / "t.parquet")
    with pytest.warns(UserWarning, match="8 rows are left out"):
        assert fl.from_file(tmp_path / "t.parquet", "y", client="site").clients == tuple(map(str, ids[:2]))
    with pytest.warns(UserWarning, match="long IDs as floats, which may have merged some"):
        fl.from_frame(pd.read_parquet(tmp_path / "t.parquet"), "y", client="site")


def test_classes_from_two_programs_are_one_and_numbers_sort_by_value():
    frame = table(y=["0", "1.0", "0.0", "1"] * 6, g=["TRUE", "False", "True"] * 8, c=["10", "9", "09.5"] * 8)
    task = fl.from_frame(frame, "y", favourable=0.0, sensitive="g", client="c")
    assert (task.labels, task.favourable, task.clients) == (("0", "1"), 0, ("9", "09.5", "10"))
    assert len(task.groups) == 2


@pytest.mark.parametrize("values, said", [
    (["Bern", "bern"], "'Bern' and 'bern', which differ"), (["1", "1.0"], "'1' and '1.0', which differ"),
    (["Bern", "B\u0435rn"], r"'Bern' and 'B\\u0435rn', which look alike")])
def test_clients_that_may_be_one_are_reported(values, said):
    frame = table(site=values * 12, g=["f", "f", "m"] * 8)
    with pytest.warns(UserWarning, match=said):
        assert len(fl.from_frame(frame, "y", client="site").clients) == 2
    with pytest.warns(UserWarning, match=said):
        fl.audit(frame, prediction="y", group="g", client="site")


def test_a_word_among_numeric_classes_is_reported_and_a_placeholder_is_missing():
    with pytest.warns(UserWarning, match="'n/k', which is kept as a separate value"):
        assert fl.from_frame(table(y=["0", "1", "n/k"] * 8), "y").labels == ("0", "1", "n/k")
    with pytest.warns(UserWarning, match="8 rows are left out"):
        assert fl.from_frame(table(y=["0", "1", "NA"] * 8), "y").labels == ("0", "1")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_an_ordered_category_keeps_its_order(seed):
    rng = random.Random(seed)
    order = rng.sample(rng.choice([["low", "mid", "high"], [3, 20, 100], ["10", "9", "1.0"]]), 3)
    column = pd.Categorical([order[i % 3] for i in rng.sample(range(24), 24)], [*order, "unused"], ordered=True)
    names, frame = tuple(map(str, order)), table(y=column, g=column, c=column, f=column)
    for task in (fl.from_frame(frame, "y", sensitive="g", client="c"),
                 fl.from_arrays(np.eye(24), frame.y, frame.g, column)):
        assert task.labels == task.groups == task.clients == names
        assert named(task, "y") == named(task, "client") == list(map(str, column))
    assert fl.from_frame(frame, "y", exclude=["g", "c", "x"]).report.features == tuple(f"f = {n}" for n in names)
    told = fl.audit(frame.assign(p=[0, 1] * 12), prediction="p", group="g", client="c")
    assert told.groups == told.clients == names


def test_ranges_follow_the_order_which_makes_no_class_favourable():
    grade = pd.Categorical(["low", "high"] * 12, ["low", "high"], ordered=True)
    frame = table(y=grade, age=pd.cut(range(1, 25), [0, 5, 10, 24]))
    task = fl.from_frame(frame, "y", sensitive="age")
    assert task.groups == ("(0, 5]", "(5, 10]", "(10, 24]") and task.favourable is None
    told = fl.audit(frame.assign(c="a"), prediction="y", group="age", client="c", favourable="high")
    assert told.groups == task.groups and told.labels[told.favourable] == "high"


def test_arrays_merge_names_that_look_identical():
    with warnings.catch_warnings(action="error"):
        task = fl.from_arrays(np.eye(12), ["no", "yes", "yes "] * 4, ["Zu\u0308rich", "Bern", "Zürich"] * 4)
    assert task.labels == ("no", "yes") and named(task, "group") == ["Zürich", "Bern", "Zürich"] * 4


def test_joiners_are_kept_where_they_show():
    assert clean("a\u200db\u200c") == "ab" and clean("می\u200cخواهم") == "می\u200cخواهم"


@pytest.mark.parametrize("pair", [("Bern", "bern"), ("A1", "Ａ１"), (">50K", ">50K."), ("Москва", "москва")])
def test_values_that_differ_only_in_form_get_one_warning_in_every_role(pair):
    values, x = [*pair] * 10, [[i % 7.5] for i in range(20)]
    with pytest.warns(UserWarning) as caught:
        fl.from_arrays(x, values, values, values)
        fl.from_frame(pd.DataFrame(dict.fromkeys("xygc", values)), "y", sensitive="g", client="c")
    assert sum(str(each.message).count(repr(pair[1])) for each in caught) == 3 + 4
