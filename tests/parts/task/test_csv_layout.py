"""Columns never shift in silence, and ordinary layouts and encodings are read."""

import random

import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.readers.tables.read_table import load_table

HEADER = ["id", "age", "town", "paid"]
ROWS = [[str(i + 1), str(20 + i * 7 % 40), ["Zürich", "Köln", "Łódź"][i % 3], ["no", "yes"][i % 2]] for i in range(300)]


def text(rows, delimiter=","):
    return "".join(delimiter.join(row) + "\n" for row in rows)


def read(content, **how):
    table = load_table(content if isinstance(content, bytes) else content.encode(), "t.csv", **how)
    return table.frame, " ".join([*table.notes, *table.column_notes.values()])


def cells(frame):
    return [list(frame.columns), *frame.astype(str).to_numpy().tolist()]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(60))
def test_a_row_with_a_cell_too_many_or_too_few_is_reported_by_its_line(seed):
    rng = random.Random(seed)
    delimiter, trailing = rng.choice(",;\t| "), rng.random() < 0.3
    rows = [row + [""] * (trailing and delimiter != " ") for row in ROWS]
    at, place = rng.choice([0, 1, 150, 250, 299]), rng.randrange(4)
    if rng.random() < 0.5:
        rows[at].insert(place, "7")
    else:
        del rows[at][place]
    if rng.random() < 0.3:
        rows[100][2] = f'"{rows[100][2]}"'
    try:
        said = read(text([HEADER, *rows], delimiter))[1]
    except fl.BadInput as error:
        said = str(error)
    assert f"line {at + 2} " in said


@pytest.mark.parametrize("content", [
    text([HEADER, *([*row, ""] for row in ROWS)]), text([HEADER, *([*row, "", ""] for row in ROWS)], ";"),
    "Report,,,\n,,,\n" + text([HEADER, *ROWS]), "Report 2024\n\nExported:,2024-01-31\n" + text([HEADER, *ROWS]),
    text([[f"{name} " for name in HEADER], *ROWS]), text([HEADER, *ROWS], " "), text([HEADER, *ROWS], "   "),
    text([HEADER, *ROWS[:9], [""] * 4, *ROWS[9:], [""] * 4]),
    text([f'"{",".join(row)}"'] for row in (HEADER, *ROWS)), text([f'"{",".join(row)}";;'] for row in (HEADER, *ROWS)),
    text([HEADER, *([f'"{",".join(row)}"'] for row in ROWS)]),
    text([HEADER, *ROWS[:250], [f'"{ROWS[250][0]},{ROWS[250][1]},""{ROWS[250][2]}"",{ROWS[250][3]}"'], *ROWS[251:]])],
    ids="trailing trailing-twice empty-row metadata padded-names spaces aligned empty-rows wrapped wrapped-padded "
        "wrapped-body one-wrapped".split())
def test_ordinary_layouts(content):
    assert cells(read(content)[0]) == [HEADER, *ROWS]


def test_an_unnamed_first_column_or_too_few_names_are_refused():
    for content, how in ((text([HEADER[1:], *ROWS]), {}), (text(ROWS), {"names": HEADER[1:]})):
        with pytest.raises(fl.BadInput, match=r"has more cells than there are column names \(4 and 3\)"):
            read(content, **how)


def test_names_replace_a_header():
    assert cells(read(text([HEADER, *ROWS]), names=HEADER)[0]) == [HEADER, *ROWS]
    frame, said = read(text([HEADER, *ROWS]), names=list("abcd"))
    assert cells(frame) == [list("abcd"), *ROWS] and "is a header, which your names replace" in said


@pytest.mark.parametrize("first", ["32,?,.7", "1e3,NA,2021-01-02", "-1,,0"])
def test_a_first_row_of_values_is_not_taken_for_a_header(first):
    with pytest.raises(fl.BadInput, match="looks like data"):
        read(f"{first}\n" + "1,2,3\n" * 5)


@pytest.mark.parametrize("seed", range(10))
def test_stray_bytes_in_utf8_do_not_pass_in_silence(seed):
    rng = random.Random(seed)
    rows = [HEADER, *ROWS[:rng.choice([3, 300])]]
    at, word = rng.randrange(1, len(rows)), rng.choice(["Genève", "O’Neil", "€uro", "Gießen"])
    rows[at] = [*rows[at][:2], "@", rows[at][3]]
    with pytest.raises(fl.BadInput, match=rf"line {at + 1}\).*UTF-8"):
        read(text(rows).encode(rng.choice(["utf-8", "utf-8-sig"])).replace(b"@", word.encode("cp1252")))


@pytest.mark.parametrize("written", ["2021/08/13", "2021.8.13", "13 Aug 2021", "13-AUG-21", "August 13th, 2021",
                                     "13. August 2021", "8/13/21", "13.08.21", "13/08/2021 00:00", "13Aug2021",
                                     "8/13/2021 12:00:00 AM", "2021-08-13 02:00:00 +02:00"])
def test_dates(written):
    frame = read(f"day;n\n{written};1\nNA;2\n2021-01-02;3\n")[0]
    assert frame.day.dropna().tolist() == [pd.Timestamp(day, tz="UTC") for day in ("2021-08-13", "2021-01-02")]
