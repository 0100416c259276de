"""What texts in a table mean, as spreadsheets, offices and people write them: by hand."""

import datetime

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.readers.tables.cell_formats import typed
from fedlab_widgets.readers.tables.read_table import load_table


def read(*cells, **others):
    """The values that a column of texts becomes, and what is said."""
    frame, notes, _ = typed(pd.DataFrame({"cell": list(cells), **others}))
    return frame.cell.tolist(), " ".join(notes.values())


@pytest.mark.parametrize("cells, due", [
    (["998", "1,005", "1,012,000"], [998, 1005, 1_012_000]),   # thousands: those without a comma are below them
    (["1.005,50", "998,20", "7"], [1005.5, 998.2, 7]),
    (["$1,050.00", "USD 7", "12 $", "−3"], [1050, 7, 12, -3]),
    (["1 050", "12 000 000", "1’500"], [1050, 12_000_000, 1500]),
    (["4300", "1,005", "2,250"], [4300, 1.005, 2.25]),         # beside 4300 a comma is no thousand
    (["1e3", ".5", "+2"], [1000, 0.5, 2]),
    ([" 3 ", "4\u00a0", "5"], [3, 4, 5]),
])
def test_numbers(cells, due):
    assert read(*cells)[0] == pytest.approx(due)


def test_a_comma_that_could_be_either_is_said_with_its_value():
    assert "'cell': 1,005 was read as the number 1.005" in read("4300", "1,005")[1]
    other = {"other": ["3,5", "2,75", "1,5"]}   # another column knows
    assert read("998", "1,005", "1,012", **other)[0] == pytest.approx([998, 1.005, 1.012])


def test_a_word_among_numbers_is_a_gap_and_said():
    cells, said = read(*map(str, range(20, 40)), "unknown")
    assert np.isnan(cells[-1]) and cells[:2] == [20, 21] and "'unknown', which is treated as missing" in said
    assert read("1", "2", "XL", "1")[0] == ["1", "2", "XL", "1"]   # names of classes
    assert read("12a", "13", "14b", "15c", "16d", "17")[0][0] == "12a"


def test_dates():
    days = [datetime.date(2023, 12, 31), datetime.date(2024, 1, 2)]
    for cells in (["2023-12-31", "2024-01-02"], ["31.12.2023", "02.01.2024"], ["12/31/2023", "01/02/2024"],
                  ["31/12/2023", "02/01/2024"]):
        assert [day.date() for day in read(*cells)[0]] == days, cells
    cells, said = read("05/04/2023", "01/02/2023")
    assert cells[0] == "05/04/2023" and "could be in May or in April" in said


def table(text, encoding="utf-8", **how):
    return load_table(text.encode(encoding), "people.csv", **how).frame


ROWS = "".join(f"{20 + i};{'fm'[i % 2]};{'é–'[i % 2]}\n" for i in range(12))


@pytest.mark.parametrize("start, encoding", [
    ("sep=;\nage;sex;mark\n", "utf-8"), ("\n\nage;sex;mark\n", "utf-16"),
    ("People of 2024;;\nage;sex;mark\n", "cp1252"), ("age;sex;mark\n", "utf-8-sig")])
def test_files_as_they_are_saved(start, encoding):
    found = load_table((start + ROWS).encode(encoding), "people.csv", encoding="cp1252")
    frame = found.frame
    assert list(frame.columns) == ["age", "sex", "mark"] and len(frame) == 12
    assert frame.age.tolist() == list(range(20, 32)) and frame.mark.tolist()[:2] == ["é", "–"]


def test_names_that_are_words_for_nothing_stay():
    frame = table("region,faith,age\n" + "AS,None,1\nNA,Jewish,NA\n" * 8 + ",?,3\n")
    assert frame.region.tolist()[:2] == ["AS", "NA"] and frame.faith[0] == "None"
    assert frame.isna().sum().tolist() == [1, 1, 8]


def test_quotation_marks_in_a_file_without_quoting_swallow_nothing():
    names = ["Joe"] * 3 + ['"Big Joe'] + ["Joe"] * 5 + ['"Big Joe'] + ["Joe"] * 2
    text = "name\tage\n" + "".join(f"{name}\t{20 + i}\n" for i, name in enumerate(names))
    assert table(text).age.tolist() == list(range(20, 32))


def test_a_file_without_names_of_columns(refused):
    text = "".join(f"{20 + i % 5}, {'ab'[i % 2]}\n" for i in range(20))
    refused(lambda: table(text), "its first line ('20', 'a') looks like data", "2 column names with names=[…]")
    assert table(text, names=["age", "sort"]).shape == (20, 2)


@pytest.mark.slow
def test_new_people_are_prepared_as_those_of_training(tmp_path):
    rng = np.random.default_rng(0)
    people = pd.DataFrame({"age": rng.integers(18, 80, 600), "town": rng.choice(["Bonn", "Kiel", "Ulm"], 600)})
    people["ok"] = np.where(people.age + 20 * (people.town == "Ulm") > 55, "yes", "no")
    task = fl.from_frame(people[:500], outcome="ok")
    run = fl.run(fl.Experiment(task=task, partition=fl.IID(clients=3), rounds=15), out=tmp_path / "run", progress=False)
    new = people[500:].drop(columns="ok")
    right = run.predict(new) == people.ok[500:]
    assert right.mean() > 0.9 and (run.predict(new.iloc[:1]) == run.predict(new)[:1]).all()   # whoever else is asked
    with pytest.raises(fl.BadInput, match="the frame lacks 'town'"):
        run.predict(new[["age"]])
    with pytest.warns(UserWarning, match="'Rome', which was not seen in training"):
        run.predict(new.assign(town="Rome"))
