"""Writes runs, sweeps and labs that leave the learning rate, epochs and weight decay to the defaults of version 0.8.

    git archive a7702293 fedlab_widgets data | tar -x -C SCRATCH
    PYTHONPATH=SCRATCH python write.py [FAMILY ...]

The archives of runs and sweeps are laid out like those of `written_since_0_3`. That of a lab holds its folder `runs`,
its note `session.json`, and `initial.json`, the settings after which the note was named.
The tests repeat the calls below, and the archives hold fingerprints of the classes and functions, so edit neither.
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
from functools import partial
from pathlib import Path

import numpy as np
import pandas as pd
import torch
from torch import nn

import fedlab_widgets as fl


class Penalised(fl.Method):
    """Local training with an L2 penalty."""

    strength: float = 0.01

    def train(self, model, loader, client):
        def loss(x, y):
            penalty = sum(parameter.square().sum() for parameter in model.parameters())
            return client.loss(model, x, y) + self.strength * penalty

        return self.sgd(model, loader, loss)


def focal_loss(outputs, y):
    losses = nn.functional.cross_entropy(outputs, y, reduction="none")
    return ((1 - torch.exp(-losses)) ** 2 * losses).mean()


def with_dropout():
    return nn.Sequential(nn.Linear(2, 4), nn.ReLU(), nn.Dropout(0.3), nn.Linear(4, 2))


def with_norm_and_dropout():
    """Unlike `with_dropout`, it has no fused path."""
    return nn.Sequential(nn.Linear(2, 4), nn.GroupNorm(1, 4), nn.Dropout(0.3), nn.Linear(4, 2))


def frame():
    """120 rows of integers, which are the same with every version of NumPy."""
    row = np.arange(120)
    dose = row * 7 % 31
    age = row * 11 % 37
    return pd.DataFrame({"dose": dose, "age": age, "ill": (dose + age > 33).astype(int)})


def table():
    return fl.from_frame(frame(), outcome="ill")


def few_rows(**options):
    """For settings in which version 0.8 took a backward pass for each sample."""
    return fl.from_frame(frame()[:14], outcome="ill", **options)


def visits():
    return fl.from_frame(frame()[:20].assign(patient=np.arange(20) // 2), outcome="ill", split_by_id="patient")


def amounts():
    x = frame()[["dose", "age"]].to_numpy("float32") / 32
    return fl.from_arrays(x, x.sum(1))


def images():
    x = (np.arange(120 * 16) * 7 % 31).reshape(120, 1, 4, 4).astype("float32") / 32
    return fl.from_arrays(x, (x[:, 0, 0, 0] > 0.5).astype("int64"))


def small(task, **settings):
    usual = {"net": fl.MLP(hidden=(4,)), "partition": fl.IID(clients=2), "rounds": 3}
    return fl.Experiment(task=task, **usual | settings)


def private(task, unit="sample", **settings):
    return small(task, local=fl.SGD().private(unit=unit), **settings)


RUNS = {
    "table": lambda: small(table()),
    "regression": lambda: small(amounts()),
    "images": lambda: small(images()),
    "images_own_method": lambda: small(images(), method=Penalised()),
    "adam": lambda: small(table(), local=fl.Adam()),
    "adamw": lambda: small(table(), local=fl.AdamW()),
    "parkinsons": lambda: fl.Experiment(task=fl.Parkinsons(), net=fl.MLP(hidden=(4,)), rounds=3),
    "pretrained": lambda: small(images(), net=fl.Pretrained(nn.AvgPool2d(2))),
    "private": lambda: private(table()),
    "private_digits": lambda: private(fl.Digits()),
    "private_adamw": lambda: small(table(), local=fl.AdamW().private()),
    "private_dropout": lambda: private(table(), net=with_dropout),
    "private_norm_dropout": lambda: private(few_rows(), net=with_norm_and_dropout),
    "private_own_loss": lambda: private(few_rows(loss=focal_loss)),
    "private_own_method": lambda: private(few_rows(), method=Penalised()),
    "private_own_method_dropout": lambda: private(few_rows(), method=Penalised(), net=with_dropout),
    "private_persons": lambda: private(visits(), "person"),
    "private_persons_dropout": lambda: private(visits(), "person", net=with_norm_and_dropout),
}
# By name: the experiment of `fl.run(..., seeds=3)`. It is killed in the second seed, so the third has not begun.
REPLICATED = {"seeds_table": RUNS["table"], "seeds_private": RUNS["private"]}

METHODS = ["fedavg", fl.FedProx(mu=0.1), "centralised"]
# By name: the experiment and its axes. The axis `server.lr` leaves the optimiser as it is.
SWEEPS = {
    f"sweep_{name}": (RUNS[name], {"server.lr": [0.9]})
    for name in ("table", "regression", "images", "adamw", "parkinsons", "pretrained", "private_own_method")
} | {
    "sweep_epsilon": (RUNS["private"], {"local.epsilon": [1.0, 3.0]}),
    "sweep_optimisers": (RUNS["table"], {"local": [fl.SGD(), fl.AdamW(), fl.SGD().private()]}),
    "sweep_methods": (RUNS["table"], {"method": METHODS}),
    "sweep_private_methods": (RUNS["private"], {"method": METHODS}),
    "sweep_tuned": (RUNS["table"], {"method": METHODS[:2]}),
    "sweep_tuned_partly": (RUNS["table"], {"method": METHODS[:2]}),
    "sweep_row_not_begun": (RUNS["private"], {"local.epsilon": [1.0, 3.0]}),
}
# The run in which a sweep is killed. By default it is the second seed of the first row, when every row has begun.
KILLED_IN = {"sweep_tuned_partly": "seed-1000", "sweep_row_not_begun": "seed-0"}

# By name: the experiment that the lab is opened with, and the values that are then set in its controls.
LABS = {
    "lab_default": (lambda: None, {"task": "heart_disease", "rounds": "2"}),
    "lab_private": (RUNS["private_digits"], {"rounds": "2"}),
}


def sweep_arguments(name):
    experiment, axes = SWEEPS[name]
    arguments = {"experiment": experiment(), "axes": axes, "seeds": 2}
    if "tuned" in name:
        arguments["tune"] = {"local.lr": [0.0001, 0.3]}  # so far apart that every processor chooses the same
    return arguments


def run_seeds(name, folder):
    return fl.run(REPLICATED[name](), out=folder, seeds=3, workers=1, progress=False)


def write_finished_and_killed(writer, name, target):
    names = writer["write"].__globals__
    if name in RUNS:
        experiment = RUNS[name]()
        names["RUNS"][name] = (0, 8), RUNS[name]
    elif name in SWEEPS:
        experiment = SWEEPS[name][0]()
        names["SWEEPS"][name] = (0, 8), KILLED_IN.get(name, "seed-1"), partial(sweep_arguments, name)
    else:
        experiment = REPLICATED[name]()
        names["SWEEPS"][name] = (0, 8), "seed-1", None
        names["work"] = run_seeds
    names["said"] = said
    writer["write"](name, target)
    del experiment  # needed until here, since run folders do not keep the rows of a frame


def said(folder):
    """What the package reports of a run folder."""
    run = fl.open_run(folder)
    if not run.events:
        return {"status": run.status}
    return {
        "status": run.status,
        "history": json.loads(run.history.to_json(double_precision=15)),
        "weights": {name: float(value.double().sum()) for name, value in run.model().state_dict().items()},
    }


def write_lab(name, target):
    """A lab with one run and one curve."""
    experiment, controls = LABS[name]
    with tempfile.TemporaryDirectory() as place, tempfile.TemporaryDirectory() as state:
        os.chdir(place)
        os.environ["XDG_STATE_HOME"] = state
        lab = fl.Lab(experiment(), "runs", name=name)
        lab.setup.handle({"op": "load"})
        Path("initial.json").write_text(lab.experiment.to_json(), "utf-8")
        for key, value in controls.items():
            lab.setup.handle({"op": "set", "key": key, "value": value})
        lab.bar.speed.value = 0.0
        lab.start()
        asyncio.run(lab.wait())
        lab.vary("rounds", [1, 2], seeds=1)
        asyncio.run(lab.wait())
        time.sleep(2)  # another thread writes the note
        lab.retire()
        (note,) = Path(state).rglob("labs/*.json")
        shutil.copy(note, "session.json")
        shutil.make_archive(str(target / name), "xztar")
        os.chdir(target)


if __name__ == "__main__":
    import sklearn.datasets, torch._dynamo  # noqa: E401, F401, I001  (once, rather than in every fork)

    warnings.simplefilter("ignore")
    fl.recipe("fedavg")  # imports every part, likewise
    folder = Path(__file__).resolve().parent / "a7702293"
    folder.mkdir(exist_ok=True)
    earlier_script = runpy.run_path(str(folder.parents[1] / "written_since_0_3" / "write.py"))
    print(f"version {fl.__version__} in {Path(fl.__file__).parent}", flush=True)
    for family in sys.argv[1:] or RUNS | REPLICATED | SWEEPS | LABS:
        write = write_lab if family in LABS else partial(write_finished_and_killed, earlier_script)
        status = earlier_script["apart"](write, family, folder)
        print(family, "FAILED" if status else "written", flush=True)
