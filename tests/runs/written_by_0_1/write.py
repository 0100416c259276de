"""Writes small runs of every family of methods, and what this version of the package says of each.

    python write.py FOLDER

For each family FOLDER gets a zip file with the folders `finished` and `killed` (by SIGKILL in the middle of a line,
some rounds after its only snapshot), and FOLDER/said a JSON file with what `said` finds in each. The package is the one
that Python finds. The imports are today's; Git has those with which it ran.
The runs of later versions are in `written_since_0_3`.
"""

import io
import json
import os
import shutil
import signal
import sys
import tempfile
import warnings
from contextlib import redirect_stdout
from pathlib import Path

import numpy as np
import torch
from sklearn.datasets import load_digits

import fedlab_widgets as fl
from fedlab_widgets import Aggregate, Classification, View, cli, sweep
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.events import Checkpointed, RoundEnded
from fedlab_widgets.engine.build_world import pick_device, world_of
from fedlab_widgets.runs import session
from fedlab_widgets.runs.store import run_folder as store


@fl.part
class FewDigits(Classification):
    """The first 400 digits."""

    def load(self):
        x, y = (torch.from_numpy(a) for a in load_digits(return_X_y=True))
        x, none, few, rest = x.float() / 16, y * 0, slice(0, 400), slice(400, 500)
        return Data(x[few], y[few], none[few], x[rest], y[rest], none[rest], labels=tuple("0123456789"),
                    groups=("all",))


@fl.part
class Halved(Aggregate):
    """Half the mean of the updates."""

    def finish(self, total, weights, expected):
        return torch.cat(total).mean(0) / 2

    def views(self, plan, state, cohort):
        came = tuple((str(i), "came") for i in cohort.ids.tolist())
        return {"cohort": View("text", "Cohort", "who came", values=came)}


def small(recipe, **changes):
    """A recipe on digits with few clients, a small net and five rounds."""
    return fl.recipe(recipe).changed(**{
        "task": "digits", "partition": {"part": "dirichlet", "clients": 5, "alpha": 0.5, "min_rows": 20},
        "net": {"part": "mlp", "hidden": (8,)}, "rounds": 5} | changes)


def own_rows():
    x, y = load_digits(return_X_y=True)
    rows = slice(0, 300)
    return fl.from_arrays(x[rows] / 16, y[rows], group=np.arange(300) % 2, client=np.arange(300) % 3, name="my digits")


FAMILIES = {
    "fedavg": lambda: small("fedavg"),
    "scaffold": lambda: small("scaffold"),
    "fedadam": lambda: small("fedadam"),
    "top_k": lambda: small("fedavg", encode={"part": "top_k", "fraction": 0.1}),
    "powersgd": lambda: small("powersgd"),
    "dp-fedavg": lambda: small("dp-fedavg", **{"partition": {"part": "iid", "clients": 30}}),
    "dp-ftrl": lambda: small("dp-ftrl", **{"partition": {"part": "iid", "clients": 30}, "schedule.sampler.size": 5}),
    "fedfix": lambda: small("fedfix"),
    "gossip": lambda: small("gossip", **{"partition": {"part": "iid", "clients": 6},
                                         "net": {"part": "xavier", "of": {"part": "mlp", "hidden": (8,)}}}),
    "ditto": lambda: small("ditto"),
    "fedper": lambda: small("fedper"),
    "ifca": lambda: small("ifca", **{
        "partition": {"part": "rotated", "turns": 2, "of": {"part": "iid", "clients": 6}},
        "net": {"part": "branches", "of": {"part": "mlp", "hidden": (8,)}, "k": 2}, "encode.branches": 2}),
    "frl": lambda: small("frl", net={"part": "super_mask", "of": {"part": "mlp", "hidden": (8,)}, "keep": 0.5}),
    "frl-float64": lambda: FAMILIES["frl"]().changed(precision="float64"),
    "fedkseed": lambda: small("fedkseed", **{
        "net": {"part": "warm_start", "of": {"part": "mlp", "hidden": (8,)}, "rows": 50, "steps": 5},
        "schedule.sampler.m": 3, "local.directions": 64, "local.steps": 10}),
    "streaming-diloco": lambda: small("streaming-diloco", **{
        "partition": {"part": "iid", "clients": 3}, "local.fragments": 2, "evaluate.every": 2,
        "evaluate.readings": ["accuracy"]}),
    "heavy-hitters": lambda: fl.recipe("heavy-hitters"),
    "private-bandits": lambda: fl.recipe("private-bandits").changed(**{
        "task.silos": 4, "task.users": 200, "task.arms": 5, "task.dimension": 3, "rounds": 4, "evaluate.every": 1}),
    "fedcac": lambda: small("fedcac", **{"partition": {"part": "dirichlet", "clients": 6, "alpha": 0.1, "min_rows": 20,
                                                       "alike": 2}}),
    "convolutions": lambda: small("fedavg", net={"part": "cnn", "channels": 2, "hidden": 8},
                                  partition={"part": "iid", "clients": 3}),
    "own_rows": lambda: small("fedavg", task=own_rows(), partition="natural"),
    "own_part": lambda: small("fedavg", task=FewDigits(), aggregate=Halved()),
    "seeds": lambda: small("fedavg"),
    "sweep": lambda: small("fedavg", **{"partition.clients": 3, "rounds": 4}),
}
AXES = {"aggregate": ["mean", "median"]}


def work(name, folder):
    """What a family does into a folder; called again, a sweep goes on."""
    e = FAMILIES[name]()
    if name == "sweep":
        return sweep(e, AXES, seeds=1, out=folder, progress=False)
    return fl.run(e, out=folder, seeds=2 if name == "seeds" else 1, progress=False)


def dies(name):
    """Let this process keep one snapshot of a run and die in the line that would end its last round but one. Of several
    runs it is the second."""
    session.KEEP_EVERY, last = 0, {"seeds": "seed-1", "sweep": "median/seed-0"}.get(name, "killed")
    write = store.RunFolder.record

    def record(folder, event):
        if folder.path.as_posix().endswith(last):
            if isinstance(event, Checkpointed):
                session.KEEP_EVERY = 1e9
            if isinstance(event, RoundEnded) and event.round == folder.experiment().rounds - 1:
                line = event.to_json().encode()
                with (folder.path / "events.jsonl").open("ab") as file:
                    file.write(line[:len(line) // 2])
                os.kill(os.getpid(), signal.SIGKILL)
        write(folder, event)

    store.RunFolder.record = record


def apart(job, *args):
    """Do it in a process of its own; its exit status."""
    child = os.fork()
    if not child:
        status = 1
        try:
            job(*args)
            status = 0
        except BaseException:   # noqa: BLE001  (a fork must never return into the loop below)
            sys.excepthook(*sys.exc_info())
        finally:
            sys.stdout.flush()
            os._exit(status)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def killed(name):
    dies(name)
    work(name, "killed")


def said(folder):
    """What the package says of a run folder: one of the current folder, since `fedlab show` prints its path."""
    run = fl.open_run(folder)
    with redirect_stdout(io.StringIO()) as shown:
        cli.app(["show", str(folder)], "fedlab", standalone_mode=False)
    counts = run.counts()
    return {
        "status": run.status, "history": table(run.history), "clients": table(run.clients),
        "counts": None if counts is None else [list(counts.shape), counts.ravel().tolist()],
        "views": {name: [[round, view.plain()] for round, view in found] for name, found in run.views.items()},
        "weights": [[name, float(t.double().sum())] for name, t in run.model().state_dict().items()],
        "labels": predicted(run), "show": shown.getvalue(), "methods_text": run.methods_text(), "code": run.code()}


def table(frame):
    return json.loads(frame.reset_index().to_json(orient="split", index=False, double_precision=15))


def predicted(run):
    """Labels of the first test rows, by the model of all and by the first client's; or why there are none."""
    x = world_of(run.experiment, pick_device("cpu")).data.test_x[:20].numpy()
    found = []
    for client in (None, 0):
        try:
            found.append(run.predict(x, client).tolist())
        except Exception as error:   # noqa: BLE001  (a net may be no classifier)
            found.append(type(error).__name__)
    return found


def folders(name):
    """The run folders of a family, of which something is said."""
    return {"sweep": [f"{how}/{cell}/seed-0" for how in ("finished", "killed") for cell in ("mean", "median")],
            }.get(name, ["finished", "killed"])


def write(name, out):
    """Both folders of a family and what is said of them."""
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        assert apart(work, name, "finished") == 0, name
        assert apart(killed, name) == -signal.SIGKILL, name
        told = {folder: said(folder) for folder in folders(name)}
        (out / f"said/{name}.json").write_text(json.dumps(told, ensure_ascii=False, separators=(",", ":")), "utf-8")
        shutil.make_archive(str(out / name), "zip", place)
        os.chdir(out)


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    target = Path(sys.argv[1]).resolve()
    (target / "said").mkdir(parents=True, exist_ok=True)
    os.environ["COLUMNS"] = "120"
    print(f"version {fl.__version__} in {Path(fl.__file__).parent}")
    for family in sys.argv[2:] or FAMILIES:
        print(family, "written" if apart(write, family, target) == 0 else "FAILED", flush=True)
