"""Writes runs, sweeps, labs and answers with the privacy and storage defaults of release 0.9.0.

    git archive 62d772ed fedlab_widgets data notebooks | tar -x -C SCRATCH
    PYTHONPATH=SCRATCH python write.py [FAMILY ...]

Each archive holds `shown.json`, the values that the release showed, and the folder `stored`. That of a lab also holds
its note `session.json`, and that of the answers holds `answers.json` instead of a folder.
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
from torch import nn

import fedlab_widgets as fl

ROW = np.arange(120)
FIRST_NAMES = ["Anna", "Ben", "Clara", "David", "Emma"]
LAST_NAMES = ["Miller", "Smith", "Weber", "Jones"]


def frame():
    """120 rows of integers, which are the same with every version of NumPy."""
    dose = ROW * 7 % 31
    age = ROW * 11 % 37
    ward = np.array(["east", "north", "west"])[ROW % 3]
    return pd.DataFrame({"dose": dose, "age": age, "ward": ward, "ill": (dose + age > 33).astype(int)})


def features():
    return frame()[["dose", "age"]].to_numpy("float32") / 32


def visits():
    return frame().assign(patient=ROW // 3)


def named_visits():
    """Six visits of each of 20 persons."""
    names = [f"{first} {last}" for first in FIRST_NAMES for last in LAST_NAMES]
    return frame().assign(name=[names[row // 6] for row in ROW], patient_id=[f"P{1000 + row // 6}" for row in ROW])


def arrays(**options):
    """By default, the release copied arrays into the run folder."""
    return fl.from_arrays(features(), frame().ill.to_numpy(), **options)


def repeated_arrays():
    return fl.from_arrays(features()[ROW // 2], frame().ill.to_numpy()[ROW // 2])


def table(**options):
    return fl.from_frame(frame(), outcome="ill", **options)


def declared_table():
    numbers = {"dose": (15, 9), "age": (18, 11)}
    schema = fl.Schema(outcome="ill", labels=[0, 1], numbers=numbers, categories={"ward": ["east", "north", "west"]})
    return fl.from_frame(frame(), schema=schema)


def table_with_ids():
    return fl.from_frame(visits(), outcome="ill", split_by_id="patient")


def table_with_names():
    return fl.from_frame(named_visits(), outcome="ill")


def module():
    """Its initial weights differ in every kernel, as a notebook's do."""
    return nn.Sequential(nn.Linear(2, 4), nn.ReLU(), nn.Linear(4, 2))


def small(task, **settings):
    usual = {"net": fl.MLP(hidden=(4,)), "partition": fl.IID(clients=3), "rounds": 3}
    return fl.Experiment(task=task, **usual | settings)


def private(task, **options):
    return small(task, local=fl.SGD().private(**options))


def central(task, **settings):
    return small(task, privatise=fl.CentralDP(epsilon=4), **settings)


class Momentum(fl.ServerSGD):
    """A user's part with the key that a built-in part had."""

    lr: float = 0.5


class Doubled(fl.SignFlip):
    """A user's attack, which inherits the renamed field."""

    scale: float = 2.0


def renamed_parts():
    """These parts, and `malicious`, had other names in a stored spec."""
    parts = {"privatise": fl.CentralDP(epsilon=8), "encode": fl.SecureAggregation(), "server": fl.ServerMomentum()}
    schedule = fl.Synchronous(sampler=fl.UniformSampler(m=4))
    return small(
        fl.Digits(), partition=fl.IID(clients=6), schedule=schedule, attack=fl.SignFlip(malicious=[1]), **parts
    )


def own_parts():
    return small(fl.Digits(), server=Momentum(), attack=Doubled(malicious=0.34))


RUNS = {
    "builtin_renamed": renamed_parts,
    "builtin_renamed_stopped": renamed_parts,
    "builtin_buffered": lambda: small(fl.Digits(), schedule=fl.BufferedAsync(size=2), distribute=fl.LastSent()),
    "builtin_own_parts": own_parts,
    "builtin_own_parts_stopped": own_parts,
    "arrays": lambda: small(arrays()),
    "arrays_repeated": lambda: small(repeated_arrays()),
    "arrays_stopped": lambda: small(arrays()),
    "table": lambda: small(table()),
    "table_kept": lambda: small(table(keep_rows=True)),
    "table_names": lambda: small(table_with_names()),
    "table_stopped": lambda: small(table()),
    "private_arrays": lambda: private(arrays()),
    "private_arrays_secret": lambda: private(arrays(), secret_noise=True),
    "private_arrays_ids": lambda: private(arrays(split_by_id=ROW // 3)),
    "private_arrays_persons": lambda: private(arrays(split_by_id=ROW // 3), unit="person"),
    "private_arrays_extended": lambda: private(arrays()),
    "private_arrays_stopped": lambda: private(arrays()),
    "private_table": lambda: private(table()),
    "private_table_secret": lambda: private(table(), secret_noise=True),
    "private_table_schema": lambda: private(declared_table()),
    "private_table_schema_secret": lambda: private(declared_table(), secret_noise=True),
    "private_table_ids": lambda: private(table_with_ids()),
    "private_table_persons": lambda: private(table_with_ids(), unit="person"),
    "private_table_names": lambda: private(table_with_names()),
    "private_table_secret_stopped": lambda: private(table(), secret_noise=True),
    "private_ditto": lambda: small(arrays(), local=fl.SGD().private(), method=fl.Ditto()),
    "private_builtin": lambda: private(fl.Digits()),
    "private_builtin_extended": lambda: private(fl.Digits()),
    "private_builtin_stopped": lambda: private(fl.Digits()),
    "central_arrays": lambda: central(arrays()),
    "central_table": lambda: central(table()),
    "central_local_only": lambda: central(arrays(), method=fl.LocalOnly()),
    "central_centralised": lambda: central(arrays(), method=fl.Centralised()),
    "local_arrays": lambda: small(arrays(), privatise=fl.LocalDP(epsilon=8)),
    "local_table": lambda: small(table(), privatise=fl.LocalDP(epsilon=8)),
}

# By name: the experiment, and the other arguments of `fl.sweep`.
SWEEPS = {
    "sweep_renamed": (
        lambda: small(fl.Digits(), attack=fl.SignFlip()),
        {"axes": {"encode": [fl.Uncompressed(), fl.SecureAggregation()], "attack.malicious": [0.0, 0.34]}},
    ),
    "sweep_plain": (RUNS["arrays"], {"axes": {"server.lr": [0.5, 1.0]}}),
    "sweep_private": (RUNS["private_table"], {"axes": {"local.epsilon": [1.0, 3.0]}}),
    "sweep_tuned": (
        RUNS["table"],
        {"axes": {"method": ["fedavg", fl.FedProx(mu=0.1)]}, "tune": {"local.lr": [0.0001, 0.3]}},
    ),
}

# By name: the experiment that the lab is opened with.
LABS = {
    "lab_module": lambda: small(arrays(), net=module()),
    "lab_builtin": lambda: small(fl.Digits()),
    "lab_arrays": RUNS["arrays"],
    "lab_private_table": RUNS["private_table"],
}


def columns(table):
    return json.loads(table.reset_index().to_json(double_precision=15))


def new_samples(name):
    """What the run of a family is asked to predict."""
    if "builtin" in name:
        return (np.arange(6 * 64) * 7 % 17).reshape(6, 1, 8, 8).astype("float32") / 16
    if "table" in name:
        return (named_visits() if "names" in name else visits())[::20]
    return features()[::20]


def client_of(name):
    """The client whose model is read, if each has its own."""
    return 0 if name in ("private_ditto", "central_local_only") else None


def record(run):
    """What a run shows without its data."""
    return {
        "status": run.status,
        "settings": json.loads(run.experiment.to_json()),
        "history": columns(run.history),
        "clients": columns(run.clients),
    }


def guarantees(run):
    found = run.privacy_report().guarantees
    return [{"unit": one.unit, "epsilon": one.epsilon, "delta": one.delta, "seeded": one.seeded} for one in found]


def predictions(run, name):
    return run.predict_proba(new_samples(name), client=client_of(name)).tolist()


def held_out(run, name, on, **objects):
    """The first samples of the test or validation set. Their probabilities tell which samples they are."""
    found = run.predict(client=client_of(name), on=on, **objects)
    return {
        "size": len(found.targets),
        "targets": found.targets[:40].tolist(),
        "clients": None if found.clients is None else found.clients[:40].tolist(),
        "probabilities": found.probabilities[:40, -1].tolist(),
    }


def write_run(name):
    experiment = RUNS[name]()
    rounds = []
    run = fl.run(
        experiment,
        out="stored",
        progress=False,
        on_round=lambda *_: rounds.append(1),
        stop=lambda: "stopped" in name and len(rounds) == 2,
    )
    if "extended" in name:
        run.resume(rounds=5, progress=False)
    run = fl.open_run("stored")
    return record(run) | {
        "guarantees": guarantees(run),
        "predictions": predictions(run, name),
        "held_out": {on: held_out(run, name, on) for on in ("test", "validation")},
    }


def run_sweep(name):
    experiment, arguments = SWEEPS[name]
    return fl.sweep(experiment(), **arguments, seeds=2, out="stored", workers=1, progress=False)


def records():
    """The record of each run under `stored`, by its folder."""
    folders = sorted(file.parent for file in Path("stored").rglob("events.jsonl"))
    return {folder.as_posix(): record(fl.open_run(folder)) for folder in folders}


def write_sweep(name):
    sweep = run_sweep(name)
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
        (note,) = Path(state).rglob("labs/*.json")
        shutil.copy(note, "session.json")
    return shown


def marks():
    return {"name": fl.student().name, "points": fl.student().points, "collected": columns(fl.collect(".").answers)}


def write_answers(name):
    """Every question that needs no code: a third are right at once, a third after a hint, and a third begin wrong."""
    from fedlab_widgets.course.questions import find

    fl.student("Ada")
    earlier = Path(__file__).resolve().parents[2] / "widgets" / "course" / "answers_3240140.json"
    questions = map(find, json.loads(earlier.read_text("utf-8"))["questions"])
    for place, question in enumerate(each for each in questions if not each.check):
        if place % 3 == 1:
            fl.ask(question.name, "hint")
        if place % 3 == 2:
            wrong = [choice for choice in question.choices if choice not in question.right]
            fl.ask(question.name, wrong[0] if wrong else 98765)
        fl.ask(question.name, list(question.answer) if question.several else question.answer)
    return marks()


WRITERS = dict.fromkeys(RUNS, write_run) | dict.fromkeys(SWEEPS, write_sweep) | dict.fromkeys(LABS, write_lab)
WRITERS["answers"] = write_answers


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
    folder = Path(__file__).resolve().parent / "62d772ed"
    folder.mkdir(exist_ok=True)
    apart = runpy.run_path(str(folder.parents[1] / "written_since_0_3" / "write.py"))["apart"]
    print(f"version {fl.__version__} in {Path(fl.__file__).parent}", flush=True)
    for family in sys.argv[1:] or WRITERS:
        print(family, "FAILED" if apart(write, family, folder) else "written", flush=True)
