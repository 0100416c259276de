"""One schema from file to deployed model: however a table is written, a row always gets the same features."""

import csv
import importlib
import io
import json
import random
import sys
import unicodedata
import warnings
from typing import NamedTuple

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import rows_of, schema_of
from fedlab_widgets.readers.tables import stored_schema
from fedlab_widgets.runs.export import portable_reader

DATES = ["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", "%d/%m/%Y", "%m/%d/%Y", "%d %b %Y", "%B %d, %Y", "%d-%b-%y",
         "%m/%d/%Y %I:%M %p"]


class Form(NamedTuple):
    delimiter: str
    comma: bool
    thousands: bool
    date: str
    gap: str
    encoding: str
    header: bool
    title: bool
    padded: bool
    trailing: bool
    wrapped: bool
    end: str

    @classmethod
    def drawn(cls, rng):
        delimiter, header = rng.choice(",;\t|"), rng.random() < 0.7
        return cls(delimiter, delimiter != "," and rng.random() < 0.5, rng.random() < 0.5, rng.choice(DATES),
                   rng.choice(["", "?", "NA", "unknown"]), rng.choice(["utf-8", "utf-8-sig", "utf-16", "cp1250"]),
                   header, header and rng.random() < 0.3, *(rng.random() < 0.25 for _ in range(3)),
                   rng.choice(["\n", "\r\n", "\r"]))

    def cell(self, column, value, rng):
        if pd.isna(value):
            return self.gap if column == "dose" else "?" * (self.gap == "?")
        if column == "seen":
            return value.strftime(self.date)
        if column in ("dose", "pay"):
            text = f"{value:{',' * self.thousands}.{3 if column == 'dose' else 2}f}".removesuffix(".00")
            return text.translate(str.maketrans(",.", ".,")) if self.comma else text
        return unicodedata.normalize(rng.choice(["NFC", "NFD"]) if "utf" in self.encoding else "NFC", str(value))

    def written(self, frame, rng):
        rows = [[self.cell(c, v, rng) for c, v in row.items()] for row in frame.to_dict("records")]
        rows = [row + [""] * self.trailing for row in rows]
        lines = []
        for row in [list(frame.columns)] * self.header + rows:
            text = io.StringIO()
            csv.writer(text, delimiter=self.delimiter, lineterminator="").writerow(
                [f" {cell} " if self.padded else cell for cell in row])
            lines.append('"' + text.getvalue().replace('"', '""') + '"' if self.wrapped else text.getvalue())
        title = ["Report" + self.delimiter * 7, self.delimiter * 7] * (self.title and not self.wrapped)
        return self.end.join([*title, *lines, ""]).encode(self.encoding)

    def arguments(self, frame):
        return {"encoding": "cp1250" if self.encoding == "cp1250" else None,
                "names": None if self.header else list(frame.columns)}


def people(seed, n=40):
    """Single rows of these columns are ambiguous: 1,005 and 03/04/2021, or the size 1 without an XL beside it."""
    rng = np.random.default_rng(seed)
    frame = pd.DataFrame({
        "age": rng.integers(18, 90, n), "dose": rng.integers(1000, 9999, n) / 1000,
        "pay": rng.integers(1000, 9000, n) + rng.choice([0, 0.25], n),
        "seen": pd.Timestamp("2021-01-01") + pd.to_timedelta(rng.integers(0, 900, n), "D"),
        "town": rng.choice(["Zürich", "Plzeň", "NA", "Rome, Italy"], n),
        "size": rng.choice(["1", "02", "1.10", "XL"], n),
        "member": rng.random(n) < 0.5, "ill": ["no", "yes"] * (n // 2)})
    frame.loc[3::9, "dose"] = frame.loc[5::11, "town"] = np.nan
    return frame


@pytest.fixture(scope="module")
def reader(tmp_path_factory):
    """The copy of the reader that a saved model holds."""
    folder = tmp_path_factory.mktemp("model")
    for name, content in portable_reader.files().items():
        assert b"fedlab_widgets" not in content
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        yield importlib.import_module("input_reader.readers.tables.table_schema")
    for name in [name for name in sys.modules if name.startswith("input_reader")]:
        del sys.modules[name]


def trained(path, **how):
    """The training features, and the schema as a run folder returns it."""
    with warnings.catch_warnings(action="ignore"):
        task = fl.from_frame(path, "ill", **how) if isinstance(path, pd.DataFrame) else fl.from_file(path, "ill", **how)
    return rows_of(task)["x"], stored_schema.parse(json.dumps(schema_of(task)).encode())


def features(reader, source, schema):
    with warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        found = reader.features(reader.read(source, schema), schema)
    assert not [w.message for w in said if "not seen in training" in str(w.message)]
    return found


@pytest.mark.slow
@pytest.mark.parametrize("seed, date", list(enumerate(DATES, 1)))
def test_a_row_has_the_same_features_in_training_and_in_the_saved_model(seed, date, reader, tmp_path):
    rng, frame, path = random.Random(seed), people(seed), tmp_path / "people.csv"
    form = Form.drawn(rng)._replace(date=date)
    path.write_bytes(form.written(frame, rng))
    x, schema = trained(path, **form.arguments(frame))
    np.testing.assert_array_equal(x, trained(frame)[0], str(form))
    for source in (path, frame, frame[frame.columns[::-1]].astype({"town": "category", "age": str})):
        np.testing.assert_array_equal(features(reader, source, schema), x, str(form))
    early = np.flatnonzero(frame.seen.dt.day <= 12)
    for rows in ([3], early[:1], early, rng.sample(range(len(frame)), 5)):
        new = frame.iloc[rows].drop(columns=["ill"] * rng.randrange(2))
        np.testing.assert_array_equal(features(reader, form.written(new, rng), schema), x[rows], f"{form} {rows}")
    if form.delimiter != ",":   # a file from another program
        np.testing.assert_array_equal(features(reader, frame.to_csv().encode(), schema), x, str(form))


@pytest.mark.slow
def test_a_model_of_a_frame_reads_the_file_that_the_frame_came_from(reader):
    raw = people(0).to_csv(index=False).replace("True", "TRUE").encode()
    x, schema = trained(pd.read_csv(io.BytesIO(raw)))   # pandas takes the town NA for a missing value
    np.testing.assert_array_equal(features(reader, raw, schema), x)


def test_parquet_files_and_test_files_follow_the_schema(reader, tmp_path):
    frame, rng = people(1), random.Random(0)
    form = Form(";", True, True, "%d/%m/%Y", "NA", "utf-8", True, False, False, False, False, "\n")
    early = frame[frame.seen.dt.day <= 12]
    for name, rows in (("train.csv", frame), ("test.csv", early)):
        (tmp_path / name).write_bytes(form.written(rows, rng))
    x, schema = trained(tmp_path / "train.csv", test=tmp_path / "test.csv")
    np.testing.assert_array_equal(x[len(frame):], x[early.index])
    np.testing.assert_array_equal(features(reader, frame.to_parquet(), schema), x[:len(frame)])


@pytest.mark.slow
@pytest.mark.parametrize("column, value, said", [
    ("age", "old", "column 'age' contains 'old' in row 3, where the training data have numbers"),
    ("seen", "31/31/2020", "column 'seen' contains '31/31/2020' in row 3, where the training data have dates"),
    ("seen", "03/04/2021", "03/04/2021 can be read in two ways; write dates as 2023-12-31"),
    ("seen", 7, "column 'seen' contains 7 in row 3")])
def test_a_cell_that_does_not_fit_is_named(reader, column, value, said):
    frame = people(0)
    schema, new = trained(frame)[1], frame.astype({column: object})
    new.loc[2, column] = value
    with pytest.raises(ValueError, match=said):
        reader.features(new[:4], schema)


def test_a_stray_word_among_many_numbers_is_missing_as_in_training(reader):
    frame = people(0)
    x, schema = trained(frame)
    with pytest.warns(UserWarning, match="'dose' contains 'lost' among numbers, which counts as missing"):
        np.testing.assert_array_equal(reader.features(frame.assign(dose=frame.dose.astype(object).fillna("lost")),
                                                      schema), x)


def test_an_unknown_category_is_reported_with_its_effect(reader):
    frame = people(0).assign(shift=["day", "night"] * 20)
    with pytest.warns(UserWarning, match="'Night', which was not seen in training: such rows count as 'day'"):
        reader.features(frame.assign(shift="Night"), trained(frame)[1])


def test_groups_of_new_rows_are_spelled_as_in_training(reader):
    schema = trained(people(0), sensitive="size")[1]
    new = pd.DataFrame({"Size ": [" XL", 2, "1.0", "1.10", "1.1", "?", None]})
    assert reader.role(new, schema, "sensitive", ["02", "1", "1.10", "XL"]) == [
        "XL", "02", "1", "1.10", "1.1", None, None]
    assert reader.role(new, schema, "client", ["a"]) is None


def test_the_schema_holds_no_clients_or_paths(tmp_path):
    people(0).assign(site=["Secret A", "Secret B"] * 20).to_csv(tmp_path / "hidden.csv", index=False)
    text = json.dumps(trained(tmp_path / "hidden.csv", client="site")[1])
    assert "Secret" not in text and "hidden" not in text


def test_tables_with_the_same_features_keep_their_own_schema(tmp_path):
    frame = people(0)
    first, doubled = fl.from_frame(frame, "ill"), fl.from_frame(frame.assign(age=2 * frame.age), "ill")
    assert first == doubled
    run = fl.run(fl.Experiment(task=first, partition=fl.IID(clients=2), rounds=1), out=tmp_path / "run", progress=False)
    stored = stored_schema.parse((run.path / "columns.json").read_bytes())
    assert stored["columns"][0]["mean"] == frame.age.iloc[first.load().index].mean()


@pytest.mark.parametrize("unseen, warned", [(1, 0), (20, 1)])
def test_a_test_table_may_have_a_rare_category_of_its_own(unseen, warned):
    rng = np.random.default_rng(0)
    frame = pd.DataFrame({"x": rng.normal(size=400), "roof": rng.choice([*"abc"], 400), "y": rng.integers(2, size=400)})
    frame.loc[400 - unseen:, "roof"] = "d"
    with warnings.catch_warnings(record=True, action="always") as said:
        fl.from_frame(frame[:200], outcome="y", test=frame[200:])
    assert len(said) == warned
