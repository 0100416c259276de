"""Writes small runs and sweeps with a released version (0.3.0 or later), into a subfolder named after it.

    git archive COMMIT fedlab_widgets data | tar -x -C SCRATCH
    PYTHONPATH=SCRATCH python write.py [FAMILY ...]

Each family's archive holds the folders `finished` and `killed` (by SIGKILL in the middle of a line, some rounds after
the run's only snapshot), and `said.json` with what `said` found in each run. The archives hold fingerprints of the
classes below, so do not edit those.
"""

import json
import os
import signal
import sys
import tarfile
import tempfile
import warnings
from pathlib import Path

import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import Checkpointed, RoundEnded
from fedlab_widgets.runs import session

VERSION = tuple(map(int, fl.__version__.split(".")[:2]))

if VERSION >= (0, 6):
    class Anchored(fl.Method):
        """Pull each client towards its last model, and shrink the global model."""

        pull: float = 0.1

        def before(self, server):
            server.send(scale=1 / server.round)

        def train(self, model, loader, client):
            def flat():
                return torch.nn.utils.parameters_to_vector(model.parameters())

            anchor, weight = client.state.get("anchor", flat().detach()), self.pull * client.received["scale"]
            loss = self.sgd(model, loader, lambda x, y: client.loss(model, x, y)
                            + weight * (flat() - anchor).square().sum())
            client.state["anchor"] = flat().detach()
            client.send(norm=flat().detach().norm())
            return loss

        def after(self, server, replies):
            server.state["norms"] = server.state.get("norms", 0) + sum(reply.norm for reply in replies)
            server.log(norms=server.state["norms"])

    class Shrunk(fl.Method):
        """FedAvg with weight decay on the server."""

        def after(self, server, replies):
            for parameter in server.model.parameters():
                parameter.data.mul_(0.99)

if VERSION >= (0, 7):
    @fl.part
    class OwnFlag(fl.Flag):
        """A subclass of a research part."""

        def phrase(self):
            return "the server projected them"


def small(recipe="fedavg", **changes):
    """A recipe on digits with three clients, a small model and four rounds."""
    return fl.recipe(recipe).changed(**{
        "task": "digits", "partition": {"part": "dirichlet", "clients": 3, "alpha": 0.5, "min_rows": 20},
        "net": {"part": "mlp", "hidden": (4,)}, "rounds": 4, "evaluate.every": 2} | changes)


def clipped():
    return small(local=fl.SGD(lr=0.2, clip=0.5, momentum=0.5, batch=64))


def private():
    return small(local=fl.PrivateSGD(lr=0.2, steps=3))


# By name: the first version that has it, and its experiment.
RUNS = {
    "plain": ((0, 3), small),
    "clipped": ((0, 3), lambda: clipped().changed(**{"local.correct": [fl.Proximal(mu=0.1)]})),
    "dp-sgd": ((0, 3), private),
    "adam": ((0, 5), lambda: small(local=fl.Adam(lr=0.01, batch=64))),
    "adamw": ((0, 3), lambda: small(local=fl.AdamW(lr=0.01))),
    "own_method": ((0, 6), lambda: small(local=Anchored(lr=0.2, batch=64))),
    "fedlc": ((0, 6), lambda: small("fedlc")),
    "ifca": ((0, 7), lambda: small().changed(method=fl.IFCA(k=2))),
    "fedamd": ((0, 7), lambda: small(local=fl.AnchorSampling(), aggregate=fl.Mean(weights="uniform"))),
    "own_research_part": ((0, 7), lambda: small(aggregate=OwnFlag())),
}
# By name: the first version that has it, how the killed run's path ends, and the arguments of `fl.sweep`.
SWEEPS = {
    "sweep": ((0, 3), "median/seed-0", lambda: {
        "experiment": clipped(), "axes": {"aggregate": ["mean", "median", "geometric_median"]}, "seeds": 1}),
    # Every row has begun, and some lack their second seed.
    "sweep_recipes": ((0, 5), "fedprox/seed-1", lambda: {
        "experiment": clipped(), "axes": {"method": ["fedavg", "fedprox", "fedper", "scaffold"]}, "seeds": 2}),
    "sweep_methods": ((0, 6), "fedprox/seed-1", lambda: {
        "experiment": clipped(), "axes": {"method": ["fedavg", "fedprox", "fedlc", "fedper", Anchored(), Shrunk()]},
        "seeds": 2}),
    "sweep_methods_by_lr": ((0, 5), "fedper/0.3/seed-0", lambda: {
        "experiment": small("scaffold", **{"local.clip": 0.5}),
        "axes": {"method": ["scaffold", "fedper"], "local.lr": [0.1, 0.3]}, "seeds": 1}),
    "sweep_private": ((0, 6), "fedavg/seed-1", lambda: {
        "experiment": private(), "axes": {"method": ["fedavg", "fedadam", "fedlc", Anchored()]}, "seeds": 2}),
    "sweep_tuned": ((0, 6), "fedlc/local.lr=0.3/seed-0", lambda: tuned()),
    "sweep_in_tuning": ((0, 6), "anchored/local.lr=0.001/seed-1000", lambda: tuned()),
    "sweep_named": ((0, 7), "heterofl/seed-1", lambda: {
        "experiment": small(), "axes": {"method": [fl.SCAFFOLD(), fl.HeteroFL(), "pcb-merging", Anchored()]},
        "seeds": 2}),
}


def tuned():
    """The candidates are so far apart that every processor chooses the same one."""
    return {"experiment": clipped(), "axes": {"method": ["fedprox", "fedlc", Anchored()]}, "seeds": 1,
            "tune": {"local.lr": [0.001, 0.3]}}


def work(name, folder):
    """Train a family into a folder. Called again, a sweep resumes."""
    if name in SWEEPS:
        return fl.sweep(**SWEEPS[name][2](), out=folder, progress=False, **{"workers": 1} if VERSION >= (0, 6) else {})
    return fl.run(RUNS[name][1](), out=folder, progress=False)


def killed(name):
    """Keep one snapshot of the run, and die in the line that would end its last round but one."""
    session.KEEP_EVERY, last = 0, SWEEPS[name][1] if name in SWEEPS else "killed"
    write = session.RunFolder.record

    def record(folder, event):
        if folder.path.as_posix().lower().endswith(last):
            if isinstance(event, Checkpointed):
                session.KEEP_EVERY = 1e9
            if isinstance(event, RoundEnded) and event.round == folder.experiment().rounds - 1:
                line = event.to_json().encode()
                with (folder.path / "events.jsonl").open("ab") as file:
                    file.write(line[:len(line) // 2])
                os.kill(os.getpid(), signal.SIGKILL)
        write(folder, event)

    session.RunFolder.record = record
    work(name, "killed")


def apart(job, *args):
    """Do it in a process of its own, and return the exit status."""
    child = os.fork()
    if not child:
        status = 1
        try:
            job(*args)
            status = 0
        except BaseException:   # noqa: BLE001  (a fork must never return into the caller's loop)
            sys.excepthook(*sys.exc_info())
        finally:
            sys.stdout.flush()
            os._exit(status)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def said(folder):
    """What the package reports of a run folder."""
    run = fl.open_run(folder)
    model = run.model(0) if isinstance(run.experiment.distribute, fl.LocalLayers) else run.model()
    return {"status": run.status, "history": columns(run.history), "clients": columns(run.clients), "code": run.code(),
            "weights": {name: float(value.double().sum()) for name, value in model.state_dict().items()}}


def columns(frame):
    return json.loads(frame.to_json(double_precision=15))


def write(name, out):
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        assert apart(work, name, "finished") == 0, name
        assert apart(killed, name) == -signal.SIGKILL, name
        runs = sorted(file.parent for file in Path().rglob("events.jsonl"))
        Path("said.json").write_text(json.dumps({run.as_posix(): said(run) for run in runs}), "utf-8")
        with tarfile.open(out / f"{name}.tar.xz", "w:xz") as archive:
            for file in sorted(Path().rglob("*")):
                if file.is_file():
                    archive.add(file)
        os.chdir(out)


if __name__ == "__main__":
    import pandas, sklearn.datasets, torch._dynamo  # noqa: E401, F401, I001  (once, rather than in every fork)

    warnings.simplefilter("ignore")
    target = Path(__file__).resolve().parent / fl.__version__
    target.mkdir(exist_ok=True)
    print(f"version {fl.__version__} in {Path(fl.__file__).parent}")
    for family in sys.argv[1:] or [name for name, (since, *_) in (RUNS | SWEEPS).items() if since <= VERSION]:
        print(family, "written" if apart(write, family, target) == 0 else "FAILED", flush=True)
