"""Writes runs, sweeps, labs and answers with the table readers, schedules and checkpoints of release 0.10.0.

    git archive fa8abf18 fedlab_widgets data notebooks | tar -x -C SCRATCH
    PYTHONPATH=SCRATCH python write.py [FAMILY ...]

The archives are laid out as those of 0.9.0 are. A data file lies beside the folder `stored`.
The tests repeat the calls below, so do not edit them. Runs with secret noise differ each time that they are written.
"""

import asyncio
import json
import os
import runpy
import shutil
import sys
import tempfile
import time
import warnings
from pathlib import Path

import numpy as np
import pandas as pd

import fedlab_widgets as fl

HERE = Path(__file__).resolve().parent
EARLIER = runpy.run_path(str(HERE.parent / "written_by_0_9" / "write.py"))
ROW, frame, small, private = (EARLIER[name] for name in ("ROW", "frame", "small", "private"))
arrays, table, named_visits = (EARLIER[name] for name in ("arrays", "table", "named_visits"))
columns, record, records = (EARLIER[name] for name in ("columns", "record", "records"))
guarantees, held_out, marks = (EARLIER[name] for name in ("guarantees", "held_out", "marks"))


def noted_visits():
    """Six visits of each of 20 persons, with a text column whose values each belong to one of them."""
    streets = [f"lane {letter}" for letter in "abcdefghijklmnopqrst"]
    return named_visits().assign(note=np.array(streets)[ROW // 6])


def days():
    return frame().assign(day=pd.date_range("2024-01-01", periods=len(ROW)).strftime("%Y-%m-%d"))


def survey():
    """Its apostrophe and euro sign are bytes that other encodings read differently."""
    return frame().assign(ward=np.array(["Don’t know", "Zürich", "5 € a day"])[ROW % 3])


def gaps():
    """Empty cells, and categories that differ only in case."""
    rows = frame().assign(ward=np.array(["east", "East", "west"])[ROW % 3], sex=np.array(["f", "m"])[ROW // 5 % 2])
    return rows.assign(dose=rows.dose.where(ROW % 8 != 0), ward=rows.ward.where(ROW % 10 != 0))


def file(rows, written_as="utf-8", **options):
    rows.to_csv("data.csv", sep=";", index=False, encoding=written_as, lineterminator="\r\n")
    return fl.from_file("data.csv", outcome="ill", **options)


def cosine(task):
    return small(task, local=fl.SGD(lr=0.3, schedule="cosine"), rounds=4)


RUNS = {
    "table_repeated_ids": lambda: small(fl.from_frame(noted_visits(), outcome="ill")),
    "table_split_by_id": lambda: small(fl.from_frame(noted_visits(), outcome="ill", split_by_id="patient_id")),
    "table_time": lambda: small(fl.from_frame(days(), outcome="ill", split_by_time="day")),
    "table_gaps": lambda: small(fl.from_frame(gaps(), outcome="ill", sensitive="sex", keep_rows=True)),
    "file_repeated_ids": lambda: small(file(noted_visits())),
    "file_time": lambda: small(file(days(), split_by_time="day")),
    "file_cp1252_named": lambda: small(file(survey(), "cp1252", encoding="cp1252")),
    "file_cp1252_guessed": lambda: small(file(survey(), "cp1252")),
    "file_stopped": lambda: small(file(frame())),
    "builtin_cosine": lambda: cosine(fl.Digits()),
    "builtin_cosine_stopped": lambda: cosine(fl.Digits()),
    "builtin_linear": lambda: small(fl.Digits(), local=fl.SGD(lr=0.3, schedule="linear")),
    "arrays_client_state": lambda: small(arrays(), method="scaffold"),
    "arrays_client_state_stopped": lambda: small(arrays(), method="scaffold"),
    "private_arrays": lambda: private(arrays()),
    "private_arrays_stopped": lambda: private(arrays()),
    "private_arrays_cosine": lambda: small(arrays(), local=fl.SGD(schedule="cosine").private()),
    "private_table_schema": lambda: private(EARLIER["declared_table"](), secret_noise=True),
    "private_table_repeated_ids": lambda: private(fl.from_frame(noted_visits(), outcome="ill")),
    "private_file_stopped": lambda: private(file(frame())),
    "central_arrays": lambda: EARLIER["central"](arrays()),
    "central_arrays_stopped": lambda: EARLIER["central"](arrays()),
}

# By name: the experiment, and the axes of `fl.sweep`.
SWEEPS = {
    "sweep_schedules": (lambda: small(arrays(), local=fl.SGD(lr=0.3)), {"local.schedule": ["constant", "cosine"]}),
    "sweep_file": (RUNS["file_repeated_ids"], {"server.lr": [0.5, 1.0]}),
    "sweep_private": (RUNS["private_arrays"], {"local.epsilon": [1.0, 3.0]}),
}

# By name: the experiment that the lab is opened with.
LABS = {"lab_builtin": lambda: small(fl.Digits()), "lab_table": lambda: small(table())}


def new_samples(name):
    """What the run of a family is asked to predict."""
    for word, rows in {"_id": noted_visits, "time": days, "cp1252": survey, "gaps": gaps}.items():
        if word in name:
            return rows()[::20]
    return frame()[::20] if "file" in name else EARLIER["new_samples"](name)


def results(run, name, **objects):
    """What a run shows with its checkpoint."""
    found = {
        "predictions": run.predict_proba(new_samples(name)).tolist(),
        "held_out": {on: held_out(run, name, on, **objects) for on in ("test", "validation")},
    }
    if "file" in name:
        found["file_predictions"] = run.predict_proba("data.csv")[::20].tolist()
    return found


def write_run(name):
    rounds = []
    fl.run(
        RUNS[name](),
        out="stored",
        progress=False,
        on_round=lambda *_: rounds.append(1),
        stop=lambda: "stopped" in name and len(rounds) == 2,
    )
    run = fl.open_run("stored")
    return {"record": record(run), "guarantees": guarantees(run), "results": results(run, name)}


def write_sweep(name):
    experiment, axes = SWEEPS[name]
    sweep = fl.sweep(experiment(), axes, seeds=2, out="stored", workers=1, progress=False)
    return {"table": columns(sweep.table()), "runs": records()}


def write_lab(name):
    """A lab with two runs and one curve."""
    with tempfile.TemporaryDirectory() as state:
        os.environ["XDG_STATE_HOME"] = state
        lab = fl.Lab(LABS[name](), "stored", name=name)
        lab.setup.handle({"op": "load"})
        lab.bar.speed.value = 0.0
        for rounds in ("3", "2"):
            lab.setup.handle({"op": "set", "key": "rounds", "value": rounds})
            lab.start()
            asyncio.run(lab.wait())
        lab.vary("rounds", [1, 2], seeds=1)
        asyncio.run(lab.wait())
        time.sleep(2)  # another thread writes the note
        (curve,) = lab.sweeps.values()
        shown = {"runs": records(), "curve": columns(curve.table())}
        lab.retire()
        note = next(Path(state).rglob("labs/2/*.json"))  # each of its names has the same content
        shutil.copy(note, "session.json")
    return shown


WRITERS = dict.fromkeys(RUNS, write_run) | dict.fromkeys(SWEEPS, write_sweep) | dict.fromkeys(LABS, write_lab)
WRITERS["answers"] = EARLIER["write_answers"]


def write(name, target):
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        Path("shown.json").write_text(json.dumps(WRITERS[name](name)), "utf-8")
        shutil.make_archive(str(target / name), "xztar")
        os.chdir(target)


if __name__ == "__main__":
    import sklearn.datasets, torch._dynamo  # noqa: E401, F401, I001  (once, rather than in every fork)

    warnings.simplefilter("ignore")
    fl.recipe("fedavg")  # imports every part, likewise
    folder = HERE / "fa8abf18"
    folder.mkdir(exist_ok=True)
    apart = runpy.run_path(str(HERE.parent / "written_since_0_3" / "write.py"))["apart"]
    print(f"version {fl.__version__} in {Path(fl.__file__).parent}", flush=True)
    for family in sys.argv[1:] or WRITERS:
        print(family, "FAILED" if apart(write, family, folder) else "written", flush=True)
