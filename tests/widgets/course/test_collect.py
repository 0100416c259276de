"""A class's work in one table: folders and zip files, whatever way they were handed in."""

import io
import json
import shutil
import zipfile

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store.run_folder import RunFolder

pytestmark = pytest.mark.slow


def zipped(folder, name):
    """A folder as a zip file in memory, under a name."""
    made = io.BytesIO()
    with zipfile.ZipFile(made, "w") as archive:
        for file in sorted(folder.rglob("*")):
            archive.write(file, f"{name}/{file.relative_to(folder).as_posix()}")
        archive.writestr(f"__MACOSX/{name}/._spec.json", "rubbish")
    return made.getvalue()


@pytest.fixture
def handed_in(tmp_path, half, whole):
    """Ada's folder, Ben's zip file, Cem's zip file in a folder, and a zip file that is none."""
    root = tmp_path / "class"
    (root / "cem").mkdir(parents=True)
    shutil.copytree(half, root / "ada" / "runs" / "first")
    (root / "ben.zip").write_bytes(zipped(whole.path, "runs/2024-05-06T07-08-09-quick"))
    (root / "cem" / "work.ZIP").write_bytes(zipped(half, "x"))
    (root / "dan.zip").write_bytes(b"PK no zip")
    return root


def test_a_class(handed_in, whole):
    RunFolder.open(handed_in / "ada/runs/first").tell(answers={"Who loses?": "client 3"})
    with pytest.warns(UserWarning, match="dan.zip was left out: it cannot be read as a zip file"):
        found = fl.collect(handed_in)
    frame = found.data.set_index("who")
    assert list(frame.index) == ["ada", "ben", "cem"] and list(found.unread) == [str(handed_in / "dan.zip")]
    assert frame.accuracy["ben"] == whole.history.accuracy.iloc[-1] and str(frame.when["ben"]) == "2024-05-06 07:08:09"
    assert frame.state.tolist() == ["stopped", "done", "stopped"]
    assert frame["Who loses?"].tolist()[0] == "client 3" and frame["Who loses?"].isna().sum() == 2
    assert repr(found) == "<Collected 3 runs of 3 people, 1 unread>"


def test_one_file_of_all_and_names_that_runs_give(handed_in, tmp_path):
    (handed_in / "dan.zip").unlink()
    RunFolder.open(handed_in / "ada/runs/first").tell(by="Ada Lovelace")
    everything = tmp_path / "everything.zip"
    with zipfile.ZipFile(everything, "w") as archive:
        for file in sorted(handed_in.rglob("*.*")):
            archive.write(file, file.relative_to(handed_in).as_posix())
    assert fl.collect(everything).data.who.tolist() == ["Ada Lovelace", "ben", "cem"]


def test_a_run_handed_in_twice_counts_once(handed_in):
    (handed_in / "dan.zip").unlink()
    (handed_in / "ada.zip").write_bytes(zipped(handed_in / "ada/runs/first", "first"))
    assert fl.collect(handed_in).data.who.tolist() == ["ada", "ben", "cem"]


def test_the_picture_has_a_line_for_each_person(handed_in, refused):
    (handed_in / "dan.zip").unlink()
    found = fl.collect(handed_in)
    drawn = found.figure()
    assert drawn.name == "class_accuracy_by_megabytes"
    # Ada and Cem handed in the same run: their names share its place.
    assert [name.text for name in drawn.figure.layout.annotations] == ["ada, cem", "ben"]
    assert drawn.figure.layout.yaxis.tickformat == ".2~%"   # 85.6 % and 85.7 %, not 86 % twice
    assert sorted(drawn.data.accuracy) == sorted(found.data.accuracy)
    assert {"text/plain", "text/html", "application/vnd.plotly.v1+json"} == set(found._repr_mimebundle_())
    refused(lambda: found.figure(x="gap"), "no run here has both gap and accuracy")
    refused(lambda: found.figure(y="loss"), "'loss' is not an available metric")


def test_nothing_to_collect(tmp_path, refused):
    refused(lambda: fl.collect(tmp_path), "contains no runs")
    refused(lambda: fl.collect(tmp_path / "none"), "is not a folder")


def test_answers_of_a_class(handed_in):
    (handed_in / "dan.zip").unlink()
    question = {"tries": [{"time": "2026-01-02T03:04:05", "answer": "4", "right": False},
                          {"time": "2026-01-02T03:05:05", "answer": "5", "right": True}], "hints": 1}
    sheets = {"ada": {"questions": {"mean": question, "sent": {"hints": 2, "shown": True}}},
              "eve": {"name": "Eve", "questions": {"sent": {"tries": question["tries"][:1]}}}}
    for folder, sheet in sheets.items():
        (handed_in / folder).mkdir(exist_ok=True)
        (handed_in / folder / "answers.json").write_text(json.dumps(sheet))
    (handed_in / "ada" / "copy").mkdir()
    shutil.copy(handed_in / "ada" / "answers.json", handed_in / "ada" / "copy")
    (handed_in / "eve.zip").write_bytes(zipped(handed_in / "eve", "lessons"))
    found = fl.collect(handed_in)
    assert repr(found) == "<Collected 3 runs of 3 people, answers of 2>"
    assert found.answers.fillna("").values.tolist() == [
        ["ada", 0, 1, 1, 2, 3, "right", "shown"], ["ben", 0, 0, 0, 0, 0, "", ""], ["cem", 0, 0, 0, 0, 0, "", ""],
        ["Eve", 0, 0, 0, 1, 0, "", "not yet"]]
    assert list(found.answers.columns) == ["who", "points", "right", "shown", "tries", "hints", "mean", "sent"]
    (handed_in / "ada" / "answers.json").write_text("{")
    with pytest.warns(UserWarning, match="answers.json was left out: it is damaged"):
        fl.collect(handed_in)
    alone = fl.collect(handed_in / "eve")
    assert len(alone.data) == 0 and alone.answers.who.tolist() == ["Eve"]
    assert "Eve" in alone._repr_mimebundle_()["text/html"]
