"""`fl.collect` accounts for every input, never merges two people, and verifies checksums."""

import io
import json
import random
import re
import tarfile
import zipfile
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.course.hand_ins import hand_in_files

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
PACKINGS = ("", ".zip", ".ZIP", ".windows.zip", ".tar", ".tar.gz", ".tgz", ".tar.xz", ".tar.bz2")


def sheet(name="", answer="5", question="q", right=True):
    tries = [{"time": "2026-01-01T10:00:00", "answer": answer, "right": right}]
    return json.dumps({"name": name, "questions": {question: {"tries": tries}}}).encode()


def packed(files, suffix):
    content = io.BytesIO()
    if suffix.lower().endswith(".zip"):
        with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
            for name, data in files.items():
                archive.writestr(name.replace("/", "\\") if "windows" in suffix else name, data)
    else:
        method = {"tar": "", "tgz": "gz"}.get(kind := suffix.rpartition(".")[2], kind)
        with tarfile.open(fileobj=content, mode=f"w:{method}", **({"preset": 0} if kind == "xz" else {})) as archive:
            for name, data in files.items():
                entry = tarfile.TarInfo(f"./{name}")
                entry.size = len(data)
                archive.addfile(entry, io.BytesIO(data))
    return content.getvalue()


def under(folder, files, suffix=""):
    """The files as a folder, or as an archive."""
    if suffix:
        return {folder + suffix.removeprefix(".windows"): packed(files, suffix)}
    return {f"{folder}/{name}": data for name, data in files.items()}


def write(root, files):
    for name, data in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(data)
    return root


@pytest.fixture
def run(whole):
    """run(by, **answers) -> the files of a run."""
    files = {name: (whole.path / name).read_bytes() for name in ("spec.json", "events.jsonl")}
    return lambda by="", **answers: files | {"about.json": json.dumps({"by": by, "answers": answers}).encode()}


@pytest.mark.parametrize("seed", range(6))
def test_every_student_is_one_person_or_unread(tmp_path, run, seed):
    rng, files, readable, unread = random.Random(seed), {}, [], []
    for i in range(rng.randint(4, 7)):
        student, name, suffix = f"s{i}", rng.choice(["", "", "Anna", "anna", "Ben"]), rng.choice(PACKINGS)
        inside = rng.choice(["", "course/", f"{student}/lessons/"])
        own = {f"{inside}answers.json": sheet(name, str(i), student), "notes/spec.json": b"{}", "notes/a.txt": b""}
        for place in rng.sample(["runs/2026-01-01T10-00-00-a", "runs/b", "first"], 2):
            own |= under(inside + place, run(rng.choice([name, ""]), student=student), rng.choice(["", "", ".zip"]))
        fate = rng.choice(["fine"] * 4 + ["cut off", "no work", "rar"]) if i > 1 else "fine"
        if fate == "cut off":
            files |= {path: data[:len(data) // 3] for path, data in under(student, own, suffix or ".zip").items()}
        else:
            files |= {f"{student}.rar": b"Rar!"} if fate == "rar" else under(
                student, own if fate == "fine" else {"essay.pdf": b"%PDF"}, suffix)
        (readable if fate == "fine" else unread).append(student)
    for _ in range(rng.randint(0, 2)):
        files = under("class", files, rng.choice(PACKINGS[:6]))
    root = write(tmp_path / "in", files)
    found = fl.collect(root / next(iter(files)) if len(files) == 1 and rng.random() < 0.5 else root)
    assert found.data.who.is_unique and sorted(found.data.student) == readable
    answers = found.answers.set_index("who")
    assert [answers.loc[who, student] for who, student in zip(found.data.who, found.data.student, strict=True)] == [
        "right"] * len(answers)
    assert sorted({re.search(r"/(s\d)\b", path)[1] for path in found.unread}) == unread and all(found.unread.values())
    assert found.inputs.read.sum() == 3 * len(readable) and len(found.inputs) == 3 * len(readable) + len(found.unread)


def test_namesakes_are_told_apart_and_named_in_a_warning(tmp_path, run):
    write(tmp_path, under("s1", run("Anna")) | under("s2", run("Anna")))
    with pytest.warns(UserWarning, match=r"kept apart: Anna \(s1\) and Anna \(s2\)"):
        assert fl.collect(tmp_path).data.who.tolist() == ["Anna (s1)", "Anna (s2)"]


@pytest.mark.parametrize("files, depth, people", [
    ({"mon/ada/answers.json": sheet("Ada"), "mon/ben/answers.json": sheet("Ben"), "tue/cem/answers.json": sheet("Cem"),
      "tue/dan/answers.json": sheet("Dan"), "tue/eve/answers.json": sheet()},
     None, ["Ada", "Ben", "Cem", "Dan", "eve"]),
    ({"ada/one/answers.json": sheet("Ada"), "ada/two/answers.json": sheet("Ada L"), "ben/answers.json": sheet()},
     1, ["Ada / Ada L", "ben"]),
    ({"s1/answers.json": sheet("Ada"), "s1.zip": packed({"answers.json": sheet("Ben")}, ".zip"),
      "s2/answers.json": sheet()}, None, ["Ada", "Ben", "s2"]),
    ({"ada/one/answers.json": sheet("Ada L"), "ada/two/answers.json": sheet(question="r"), "ben/answers.json": sheet()},
     None, ["Ada L", "ben"]),
    ({"ada/one/answers.json": sheet("Ada"), "ada/two/answers.json": sheet("Ada", "6"), "ben/answers.json": sheet()},
     None, ["Ada", "ben"]),
    ({"ada/one/answers.json": sheet(), "ada/two/answers.json": sheet(answer="6"), "ben/answers.json": sheet()},
     1, ["ada", "ben"]),
    ({"mon/ada/answers.json": sheet(), "mon/ben/answers.json": sheet(), "tue/cem/answers.json": sheet()},
     2, ["ada", "ben", "cem"]),
    ({"ada/one/answers.json": sheet("Ada"), "ada/two/answers.json": sheet("Ada", question="r"),
      "ben/answers.json": sheet()}, None, ["Ada", "ben"]),
    ({"ada_answers.json": sheet(), "ben_answers.json": sheet().decode().encode("utf-16")},
     None, ["ada_answers", "ben_answers"]),
    ({"anna/answers.json": sheet(), "anna.zip": packed({"answers.json": sheet(answer="6")}, ".zip")},
     None, ["anna", "anna (anna.zip)"]),
])
def test_who_is_who(tmp_path, files, depth, people):
    assert fl.collect(write(tmp_path, files), depth=depth).answers.who.tolist() == people


@pytest.mark.parametrize("suffix", ["", ".zip"])
@pytest.mark.parametrize("one, other", [(sheet(), sheet(answer="6")), (sheet("Ada"), sheet("Ben"))])
def test_a_folder_that_may_hold_one_student_or_two_is_unread(tmp_path, one, other, suffix):
    files = under("mon", {"ada/answers.json": one, "ben/answers.json": other}, suffix)
    found = fl.collect(write(tmp_path, files | {"cem/week/answers.json": sheet()}))
    assert found.points.who.tolist() == ["cem"]
    assert [Path(path).parent.name for path in found.unread] == ["ada", "ben"]


def test_every_hand_in_has_one_row_of_points(tmp_path, run):
    files = under("ada/runs/a", run()) | under("ben/runs/a", run("Ben B")) | {"ben/week/answers.json": sheet()}
    assert fl.collect(write(tmp_path, files)).points.values.tolist() == [["ada", 0, 0], ["Ben B", 1, 1]]


def test_runs_under_an_earlier_name_add_no_row(tmp_path, run):
    files = under("ada/runs/a", run("Ada")) | {"ada/answers.json": sheet("Ada L"), "ben/answers.json": sheet()}
    found = fl.collect(write(tmp_path, files))
    assert found.points.who.tolist() == ["Ada L", "ben"] and found.data.who.tolist() == ["Ada L"]


def test_named_runs_in_a_shared_folder_are_grouped_by_name(tmp_path, run):
    for i, by in enumerate(["Ada", "Ben", "Ada"]):
        write(tmp_path / "lab/runs", under(f"2026-01-01T10-00-0{i}-fedavg", run(by)))
    for root in (tmp_path, tmp_path / "lab", tmp_path / "lab/runs"):
        assert fl.collect(root).data.who.tolist() == ["Ada", "Ben"]


@pytest.mark.parametrize("seed", range(6))
def test_a_changed_digit_in_the_record_is_noticed(tmp_path, run, seed):
    rng, files = random.Random(seed), run()
    lines = files["events.jsonl"].splitlines(keepends=True)
    row = rng.randrange(1, len(lines))
    at = rng.choice([digit.start() for digit in re.finditer(rb"[1-8]", lines[row])])
    lines[row] = lines[row][:at] + bytes([lines[row][at] + 1]) + lines[row][at + 1:]
    if seed % 3 == 0:
        lines[row] = re.sub(rb',"crc32":\d+', b"", lines[row])
    intact = files | {"events.jsonl": files["events.jsonl"].replace(b"\n", b"\r\n")}
    found = fl.collect(write(tmp_path, under("ada", files | {"events.jsonl": b"".join(lines)}, PACKINGS[seed % 6])
                             | under("ben", intact, PACKINGS[seed % 6])))
    assert found.data[["who", "state"]].values.tolist() == [["ben", "done"]]
    assert [f"line {row + 1} (its checksum" in why for why in found.unread.values()] == [True]


def test_incomplete_runs_and_links_are_listed(tmp_path, run):
    files = run()
    write(tmp_path, under("ada", {"events.jsonl": files["events.jsonl"]}) | under("ben", files | {"spec.json": b"{"})
          | under("cem", files | {"events.jsonl": re.sub(rb',"crc32":\d+', b"", files["events.jsonl"])}))
    (tmp_path / "dan").symlink_to(tmp_path / "cem")
    notes = dict(fl.collect(tmp_path).inputs[["path", "note"]].values)
    for who, said in (("ada", "is missing"), ("ben", "is damaged"), ("cem", "unverified"), ("dan", "link")):
        assert said in notes[str(tmp_path / who)]


@pytest.mark.parametrize("suffix", [".zip", ".tar.gz"])
@pytest.mark.parametrize("limit, value, said", [("MAX_FILE", 10**5, "at most 100 kB"), ("MAX_MEMBERS", 10, "10 files"),
                                                ("MAX_UNPACKED", 10**5, "100 kB"), ("MAX_NESTING", 0, "nested"),
                                                ("memory", lambda: (8 * 10**5, 0), "at most 100 kB")])
def test_over_limit_archives_are_not_unpacked(tmp_path, run, monkeypatch, suffix, limit, value, said):
    large = run() | {"events.jsonl": b" " * 10**6} | {f"{i}.txt": b"" for i in range(10)}
    write(tmp_path, under("ada", under("work", large, suffix), suffix) | under("ben", run(), suffix))
    monkeypatch.setattr(hand_in_files, limit, value)
    if limit not in ("MAX_NESTING", "MAX_MEMBERS"):
        for reader in (zipfile.ZipExtFile, tarfile.ExFileObject):
            def read(self, n=-1, real=reader.read):
                assert 0 <= n < 10**6
                return real(self, n)

            monkeypatch.setattr(reader, "read", read)
    found = fl.collect(tmp_path)
    assert found.data.who.tolist() == ["ben"] and [said in why for why in found.unread.values()] == [True]
    assert Path(next(iter(found.unread))).relative_to(tmp_path).parts[0] == f"ada{suffix}"


def test_answers_never_replace_a_column(tmp_path, run):
    clashing = dict.fromkeys(["gap", "answer: gap", "accuracy", "who", "name", "when"], "mine")
    write(tmp_path, under("ada/first", run(**clashing)) | {"ada/answers.json": sheet(question="right")})
    found = fl.collect(tmp_path)
    assert found.data.columns.is_unique and (found.data.iloc[0] == "mine").sum() == len(clashing)
    assert found.figure().data.who.tolist() == ["ada"]
    assert found.answers[["right", "answer: right"]].values.tolist() == [[1, "right"]]
