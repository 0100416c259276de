"""A file is read as Unicode or in the encoding that is named, and is otherwise refused."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.decoding import Decoded, as_utf8
from fedlab_widgets.parts.task.arrays import STORED_SCHEMAS, same_samples
from fedlab_widgets.readers.tables import table_schema
from fedlab_widgets.widgets.data.own_data import YourFile

pytestmark = pytest.mark.filterwarnings("ignore")

CITIES = {
    "cp1252": ["Zürich", "Genève", "Köln"],
    "cp1250": ["Łódź", "Gdańsk", "Białystok"],
    "cp1251": ["Москва", "Казань", "Самара"],
    "cp932": ["東京", "さいたま", "横浜"],
    "iso2022_jp": ["東京", "さいたま", "横浜"],
    "utf-16": ["Zürich", "Łódź", "Bern"],
    "utf-16-le": ["Zürich", "Łódź", "Bern"],
    "utf-8": ["Zürich", "東京", "Bern"],
}


def written(folder, encoding, name="a.csv", cities=None):
    rows = [f"{20 + i + ord(name[0])},{(cities or CITIES[encoding])[i % 3]},{i % 2}\n" for i in range(30)]
    (folder / name).write_text("".join(["age,city,y\n", *rows]), encoding)
    return folder / name


def cities(task):
    return task.table_schema()["columns"][-1]["values"]


@pytest.mark.parametrize("encoding", CITIES)
def test_new_rows_may_have_the_encoding_of_training_or_unicode(encoding, tmp_path):
    named = {} if encoding.startswith("utf") else {"encoding": encoding}
    task = fl.from_file(written(tmp_path, encoding), "y", **named)
    assert cities(task) == sorted(CITIES[encoding])
    for new in (encoding, "utf-8", "utf-8-sig"):
        row = f"age,city\n20,{CITIES[encoding][0]}\n".encode(new)
        assert table_schema.read(row, task.table_schema()).city.tolist() == CITIES[encoding][:1]


def test_another_encoding_is_refused_with_the_file_and_a_remedy_that_suits_all_files(tmp_path):
    with pytest.raises(fl.BadInput, match=r"a\.csv.*line 2.*UTF-8.*encoding="):
        fl.from_file(written(tmp_path, "cp1252"), "y")
    written(tmp_path, "utf-8", "b.csv", CITIES["cp1252"])
    with pytest.raises(fl.BadInput, match=r"a\.csv.*UTF-8") as refusal:
        fl.from_file(tmp_path, "y")
    assert "encoding=" not in str(refusal.value)
    assert cities(fl.from_file(tmp_path, "y", encoding="cp1252")) == sorted(CITIES["cp1252"])


@pytest.mark.parametrize("guesses", [("cp1250", "cp1250", "cp1250"), ("cp1250", "mac-latin2", "cp1250")])
def test_a_stored_run_finds_its_rows_by_the_encodings_that_it_recorded(guesses, tmp_path, monkeypatch):
    files = [written(tmp_path, "cp1252", f"{name}.csv") for name in "abc"]
    guessed = {file.read_bytes(): guess for file, guess in zip(files, guesses, strict=True)}
    stored = fl.from_file(tmp_path, "y", encoding=lambda raw: Decoded(raw.decode(guessed[raw]).encode(), guessed[raw]))
    assert "Genčve" in cities(stored)
    monkeypatch.setitem(STORED_SCHEMAS, stored.sha256, stored.table_schema)
    assert same_samples(fl.from_file(tmp_path, "y", encoding="cp1252"), stored)


@pytest.mark.parametrize("text", ["", "a", "+/v8,a\n1,2", '<meta charset="cp1251">é', "Ã©"])
def test_utf8_that_resembles_another_encoding(text):
    assert as_utf8(text.encode(), "a.csv") == (text.encode(), "utf-8")


def test_the_form_offers_an_encoding_for_a_file_that_needs_one(tmp_path):
    tasks = []
    form = YourFile(lambda task, _: tasks.append(task))
    with pytest.raises(fl.BadInput, match="Encoding"):
        form.chooser.read(written(tmp_path, "cp1250"))
    form.chooser.encoding.value = "cp1250"
    form.chooser.status.thread.join()
    form.outcome.value = "y"
    form.sensitive.value = form.client.value = form.client.options[0][1]
    form.use()
    assert cities(tasks[0]) == sorted(CITIES["cp1250"]) and tasks[0].reader_arguments["encoding"] == "'cp1250'"
    form.chooser.read(written(tmp_path, "utf-8", "b.csv"))
    assert form.chooser.files.encoding is None and form.chooser._encoding.layout.display == "none"
