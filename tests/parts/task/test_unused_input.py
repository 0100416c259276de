"""A reader uses each part of its input, or says that it does not."""

import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import rows_of, schema_of
from fedlab_widgets.readers.tables import table_schema
from fedlab_widgets.readers.tables.read_table import load_table

ROWS = [[i, "ab"[i % 2], i / 4] for i in range(12)]


@pytest.mark.slow
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("header", [[], [["x", "y", "z"]]])
@pytest.mark.parametrize("between, ends", [
    ("::", [""]), (",", [";"]), (", ", ["; "]), (",", [";;"]), (",", [";"] * 11 + [""])])
def test_double_colons_and_closing_semicolons(between, ends, header, newline, tmp_path):
    lines = [between.join(map(str, row)) + ends[i % len(ends)] for i, row in enumerate(header + ROWS)]
    (path := tmp_path / "raw.dat").write_bytes(newline.join(lines).encode())
    names = None if header else ["x", "y", "z"]
    assert load_table(path, names=names).frame.to_numpy().tolist() == ROWS
    task = fl.from_file(path, "y", names=names)
    again = table_schema.features(table_schema.read(path, schema_of(task)), schema_of(task))
    assert (again == rows_of(task)["x"]).all()


def test_names_decide_between_tabs_and_any_blanks():
    assert load_table(b"1 2\t3\n4 5\t6\n", names=list("xyz")).frame.to_numpy().tolist() == [[1, 2, 3], [4, 5, 6]]


def test_rows_that_share_a_line_or_have_a_comma_before_the_semicolon():
    lines = [",".join(map(str, row)) + ";\n" for row in ROWS * 3]
    lines[5], lines[9], lines[10] = lines[5].replace(";", ",;"), lines[9].strip(), lines[10].strip()
    assert load_table("".join(lines).encode(), names=list("xyz")).frame.to_numpy().tolist() == ROWS * 3


@pytest.mark.parametrize("text, columns", [
    ("a,b\nstd::chrono::day,1\n", {"a": ["std::chrono::day"], "b": [1]}),
    ("a;b;\n1,5;2,5;\n", {"a": [1.5], "b": [2.5]}), ("a,b\nx,&lt;\ny,z\n", {"a": ["x", "y"], "b": ["&lt;", "z"]}),
    ("my value\r1\r2\r", {"my value": [1, 2]}), ("text\rso long\rbye now\r", {"text": ["so long", "bye now"]}),
    ("text,\nso,\nlong,\n", {"text": ["so", "long"]}),
    ("text\na;b\n" + "c\n" * 12, {"text": ["a;b", *"c" * 12]}),
    ('my text\n"yes, now"\n"no, later"\n', {"my text": ["yes, now", "no, later"]})])
def test_signs_that_do_not_separate_cells(text, columns):
    assert load_table(text.encode()).frame.dropna(axis=1).to_dict("list") == columns


def test_what_is_not_used_is_named(tmp_path):
    frame = pd.DataFrame(ROWS, columns=list("xyz"))
    (tmp_path / "old").mkdir()
    for name in ("east.csv", "west.csv", "north.txt", "south.json", "old/2019.csv"):
        frame.to_csv(tmp_path / name, index=False, header=False)
    with pytest.warns(match="'north.txt', 'old/2019.csv' and 'south.json'"):
        assert fl.from_file(tmp_path, "y", names=list("xyz")).clients == ("east", "west")
    with pytest.warns(match="4 entries.*3 columns"):
        fl.from_file(tmp_path / "east.csv", "y", names=list("xyzw"))
    for reader, columns in ((fl.from_file, "w"), (fl.from_interactions, "xw")):
        with pytest.raises(fl.BadInput, match="4 entries.*3 columns"):
            reader(tmp_path / "east.csv", *columns, names=list("xyzw"))
    with pytest.warns(match="'part'"):
        fl.from_frame(frame.assign(part=["train", "test", "trian"] * 4), "y")
    frame.to_parquet(tmp_path / "east.parquet")
    with pytest.warns(match="(?i)names="):
        fl.from_file(tmp_path / "east.parquet", "y", names=list("abc"))
    with pytest.warns(match="'note'"):
        fl.from_datasets([{"x": torch.ones(2), "note": "seen", "label": i % 2} for i in range(12)])
