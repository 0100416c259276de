"""Runs of earlier versions find the rows that they were trained on, also where a file is read differently today.

The fingerprints are those that version 0.3 gave.
"""

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.parts.task import arrays
from fedlab_widgets.parts.task.frame import from_table
from fedlab_widgets.stored import earlier_tables

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
ROLES = {"sensitive": "sex", "client": "site", "name": "people"}


def people(**columns):
    frame = pd.DataFrame({"id": range(1, 49), "age": np.arange(48) * 7 % 16, "town": ["Zürich", "Bern", "Ulm"] * 16,
                          "site": ["a", "b", "c", "d"] * 12, "sex": ["f"] * 24 + ["m"] * 24,
                          "ill": np.arange(48) % 5 % 2, "ward": [0, 1, 1, 1] * 12})
    return frame.assign(**{name: (values * 48)[:48] if isinstance(values, list) else values
                           for name, values in columns.items()})


def text(**columns):
    return people(**columns).to_csv(index=False).encode()


SOURCES = {
    "leading zeros": text(site=["02139", "10001"]), "merged codes": text(site=["1.1", "1.10", "1.2"]),
    "word among clients": text(site=[*"123456", "ICU"]), "float classes": text(ill=["0.0", "1.0"], id=np.arange(48.)),
    "long ids": text(site=["1730000000000000001", "1730000000000000002", ""]), "booleans": text(ill=["TRUE", "FALSE"]),
    "dates": text(town=["2021/08/08", "2021/09/01", "2021/09/13"]),
    "unicode": text(town=["Zürich", "Zu\u0308rich", "B"]),
    "stray byte": text(site=["Genève", "K@ln"]).replace(b"@", b"\xf6"), "empty rows": text() + b",,,,,,\n",
    "shifted": text().replace(b"\n", b",\n").replace(b"ward,", b"ward"),
    "decimal comma": b"Title;;\n" + text(age=["1@5", "1.005", "2"], site=["01", "02"]).replace(b",", b";").replace(
        b"@", b","),
    "ordered frame": people(site=pd.cut(range(48), [-1, 5, 10, 48]), town=pd.cut(range(48), [-1, 5, 10, 48])),
    "text frame": people(site=["007", "010"], sex=["a  b", "a b", "c"])}
FINGERPRINTS = {
    "leading zeros": "d0425d1fe493d77540f41a5c360cde16aa0d87e636e0892e48541a43681b4786",
    "merged codes": "6fe99e2a174298181d8dad5fa38b4c0f7e9120833a2a1a9ea4e3e8ab61e15cd2",
    "word among clients": "f153e9e9ac628504f6e1e8bd6803b0b6afa353b640f56adaad8518f1f7000c28",
    "float classes": "1e88901f4d411f650b171e99a5f2b38f8bb61e09a26bebac58c96e1924d9bef6",
    "long ids": "4f193965a53deba1a68141fbf49fdfe4004f180635ab5263877897e35366233c",
    "booleans": "207d229faddd5a850e1eac1159cf0f3536793be43c27681c2a994700e520df16",
    "dates": "06290e66f0e75dc6dc78941075bef1bfb26c662b8d007e16d6415eaa621e8834",
    "unicode": "1fa39ffab1198f9fb2d2bb6f07e382bff9a8ae661e877674ddddf43a4a95ae06",
    "stray byte": "8de3255910b93420cc9620fcc821a776ad263e20d07332ee7c5b92d3c1cc97ba",
    "empty rows": "dfc722790318f895d27ba58c70d241ff28c3af6687d5d71d140dce3b40d2fd3f",
    "shifted": "2f84522ab3ed6e3d3eddb4c9be5cae3b01790d962419c7ccfab38ceff7b26651",
    "decimal comma": "fd1573edafa4ff8d0f3f9521c0d921cec5e67c132dd4de91ca7c043876c1b47a",
    "ordered frame": "9ecd554377881caaa5936f544a3532b08d060935278db7f1f9722cfe073c8aff",
    "text frame": "4ee88ac860770b852122eeaf2d4c213569eb8cafa90ad618ba0bcbe4a2fc4ba8",
    "arrays": "1a02f41b8b0058dc209003b713241d68e719ebff68969fb94ffd02fe38b711de",
}


def made(case, folder):
    if case == "arrays":
        return fl.from_arrays(np.eye(12), ["no", "yes", "yes "] * 4, name="people")
    if isinstance(SOURCES[case], pd.DataFrame):
        return fl.from_frame(SOURCES[case], "ill", **ROLES)
    (folder / "people.csv").write_bytes(SOURCES[case])
    return fl.from_file(folder / "people.csv", "ill", encoding="cp1252" if case == "stray byte" else None, **ROLES)


@pytest.mark.parametrize("case", FINGERPRINTS)
def test_the_rows_of_a_stored_run_come_back(case, tmp_path):
    task, stored = made(case, tmp_path), arrays.Arrays(title="people", sha256=FINGERPRINTS[case])
    assert task.sha256 != stored.sha256
    assert arrays.has_rows(stored) and not arrays.has_rows(arrays.Arrays(title="people", sha256="0" * 64))
    assert arrays.same_data(task, stored.sha256) if case == "arrays" else arrays.same_samples(task, stored)


def test_a_run_continues_on_its_rows_and_a_sweep_mixes_no_others(tmp_path):
    choices = {"outcome": "ill", "sensitive": "sex", "client": "site"}
    old = from_table(lambda: earlier_tables.of_file(SOURCES["merged codes"]), None, choices, "people", False)
    old = old.model_copy(update={"stratified": False})
    experiment, how = fl.Experiment(task=old, rounds=1), {"seeds": 1, "out": tmp_path / "sweep", "progress": False}
    fl.run(experiment, out=tmp_path / "run", progress=False)
    fl.sweep(experiment, {"local.lr": [0.1]}, **how)
    del arrays.ROWS[old.sha256]
    task = made("merged codes", tmp_path)
    run = fl.open_run(tmp_path / "run").resume(rounds=2, task=task, progress=False)
    assert len(run.history) == 2 and (len(run.clients), len(task.clients)) == (2, 3)
    with pytest.raises(fl.BadInput, match="fl.open_sweep"):
        fl.sweep(experiment.changed(task=task), {"local.lr": [0.1, 0.2]}, **how)
    assert [old.sha256 in spec.read_text() for spec in how["out"].glob("**/seed-*/spec.json")] == [True]
