"""Files in any encoding are read as they were written."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.decoding import as_utf8
from fedlab_widgets.parts.task.arrays import STORED_SCHEMAS, same_samples
from fedlab_widgets.readers.tables import table_schema

pytestmark = pytest.mark.filterwarnings("ignore")

CITIES = {
    "cp1252": ["Zürich", "Genève", "Köln"],
    "cp1250": ["Łódź", "Gdańsk", "Białystok"],
    "cp1251": ["Москва", "Казань", "Самара"],
    "cp932": ["東京", "さいたま", "横浜"],
    "utf-16-le": ["Zürich", "Łódź", "Bern"],
    "utf-8": ["Zürich", "東京", "Bern"],
}


def written(folder, encoding):
    rows = [f"{20 + i},{CITIES[encoding][i % 3]},{i % 2}\n" for i in range(30)]
    (folder / "a.csv").write_text("".join(["age,city,y\n", *rows]), encoding)
    return folder / "a.csv"


@pytest.mark.parametrize("encoding", CITIES)
def test_the_encoding_is_detected_reported_and_kept_for_new_rows(encoding, tmp_path):
    task = fl.from_file(written(tmp_path, encoding), "y")
    schema = task.table_schema()
    assert schema["columns"][1]["values"] == sorted(CITIES[encoding])
    assert f"encoding is {schema['files'][0]['encoding']}" in str(task.report)
    for new in (encoding, "utf-8-sig"):
        row = f"age,city\n20,{CITIES[encoding][0]}\n".encode(new)
        assert table_schema.read(row, schema).city.tolist() == CITIES[encoding][:1]


def test_a_named_encoding_overrides_and_finds_the_runs_of_0_9(tmp_path, monkeypatch):
    stored = fl.from_file(written(tmp_path, "cp1251"), "y", encoding="cp1252")
    assert "Ìîñêâà" in stored.table_schema()["columns"][1]["values"]
    monkeypatch.setitem(STORED_SCHEMAS, stored.sha256, stored.table_schema)
    assert same_samples(fl.from_file(tmp_path / "a.csv", "y"), stored)


@pytest.mark.parametrize(
    "text", ["", "a", "+/v8,a\n1,2", "a,b\n~{<:Ky2;S{#,NpJ)l6HK!#~},2\n", '<meta charset="cp1251">é', "Ã©"]
)
def test_utf8_that_resembles_another_encoding(text):
    assert as_utf8(text.encode(), "a.csv") == (text.encode(), "utf-8", [])


def test_a_late_accent_is_seen():
    text = "1,Bern\n" * 40_000 + "2,Zürich\n"
    for encoding in ("utf-8", "cp1252"):
        assert as_utf8(text.encode(encoding), "a.csv").utf8 == text.encode()
