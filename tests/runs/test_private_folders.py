"""Folders of runs and studies on the user's data: without samples, private, and usable in another process."""

import json
import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.spec.index import SLOTS
from fedlab_widgets.core.spec.part import lookup
from fedlab_widgets.parts.task import arrays
from fedlab_widgets.runs.store.run_folder import DATA, INITIAL, RunFolder

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
X = np.random.default_rng(0).normal(size=(120, 4)).astype("float32")
Y = (X[:, 0] > 0).astype(int)
TABLE = pd.DataFrame(X).add_prefix("x").assign(y=Y)
SAMPLES = torch.utils.data.TensorDataset(torch.from_numpy(X), torch.from_numpy(Y))
needs_git = pytest.mark.skipif(os.name != "posix" or not shutil.which("git"), reason="needs Git and POSIX permissions")


class Own(fl.Classification):
    def load(self):
        x, y = SAMPLES.tensors
        return Data(x[:99], y[:99], 0 * y[:99], x[99:], y[99:], 0 * y[99:], labels=("no", "yes"), groups=("all",))


def csv():
    TABLE.to_csv("table.csv", index=False)
    return "table.csv"


READERS = {
    "arrays": lambda: fl.from_arrays(X, Y),
    "texts": lambda: fl.from_texts([f"text {i}" for i in range(120)], Y),
    "frame": lambda: fl.from_frame(TABLE, "y"),
    "file": lambda: fl.from_file(csv(), "y"),
    "graph": lambda: fl.from_graph([(i, i + 2) for i in range(118)], X, Y, np.arange(120) % 2),
    "datasets": lambda: fl.from_datasets(SAMPLES),
    "interactions": lambda: fl.from_interactions(pd.DataFrame(np.ndindex(12, 10), columns=["u", "i"])[::3], "u", "i"),
    "class": Own,
}


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    before = os.umask(0o022)
    yield
    os.umask(before)


def experiment(task=None, **changes):
    settings = {"partition": fl.IID(clients=3), "net": fl.Logistic(), "local": fl.SGD(epochs=1), "rounds": 2}
    return fl.Experiment(task=task or fl.from_arrays(X, Y), **settings | changes)


def holds_samples(folder):
    content = b"".join(file.read_bytes() for file in Path(folder).rglob("*") if file.is_file())
    return any(row.tobytes() in content for row in X)


def exposed():
    """The files with content that another account can read, or that `git add .` takes."""
    files = [file for file in Path().rglob("*") if file.is_file() and file.stat().st_size and file.name != ".gitignore"]
    readable = {file for file in files if all(path.stat().st_mode & 0o044 for path in (file, *file.parents[:-1]))}
    subprocess.run(["git", "init", "-q"], check=True)
    added = subprocess.run(["git", "ls-files", "-o", "--exclude-standard"], capture_output=True, text=True).stdout
    return readable | set(map(Path, added.splitlines())) & set(files)


def test_no_built_in_dataset_counts_as_the_users():
    classes = [lookup("task", name) for name in SLOTS["task"]]
    tasks = [cls.model_construct() for cls in classes]
    own = {task.name for task in tasks if task._holds_user_data}
    assert len(tasks) > 20 and own == {"arrays", "texts", "text_files", "datasets", "interactions"}


@needs_git
@pytest.mark.parametrize("reader", READERS)
def test_a_folder_of_any_reader_is_private_and_without_samples(reader):
    task = READERS[reader]()
    folder = RunFolder.create(Path("runs/one"), fl.Experiment.model_construct(**dict(experiment()) | {"task": task}))
    assert task._holds_user_data and not (folder.path / DATA).exists() and exposed() <= {Path("table.csv")}
    assert folder.delete() == [] and not folder.path.exists()


@needs_git
def test_a_run_on_built_in_data_can_be_handed_in():
    folder = RunFolder.create(Path("runs/one"), experiment(fl.Digits()))
    assert exposed() == {folder.path / "spec.json"} and not (folder.path / ".gitignore").exists()


@needs_git
@pytest.mark.slow
@pytest.mark.parametrize("out", [None, "new/study", "."])
def test_studies_are_private_and_leave_the_users_folder_alone(out):
    Path("notes.txt").write_text("mine")
    Path(".gitignore").write_text("*.log")
    fl.sweep(experiment(), {"local.batch": [8, 16]}, 1, out, tune={"local.lr": [0.1, 0.3]}, tune_seeds=1)
    fl.contributions(experiment(), out=out, progress=False)
    fl.run(experiment(), seeds=2).branch(1)
    assert exposed() == {Path("notes.txt")} and not holds_samples(".")
    assert Path(".gitignore").read_text().splitlines()[0] == "*.log"


@pytest.mark.slow
def test_runs_side_by_side_store_their_large_files_once():
    e = experiment(fl.from_arrays(X, Y, keep_rows=True), net=torch.nn.Linear(4, 2), rounds=1)
    fl.sweep(e, {"local.batch": [8], "local.lr": [0.1]}, seeds=1)
    fl.run(e, seeds=2), fl.run(e), [*fl.steps(e)]
    for name in (DATA, INITIAL):
        assert [file.stat().st_nlink for file in Path("runs").rglob(name)] == [5] * 5


@pytest.mark.slow
@pytest.mark.parametrize("probe", [fl.GradientInversion(), fl.Imprint()])
@pytest.mark.parametrize(
    "read", [lambda **how: fl.from_arrays(X, Y, **how), lambda **how: fl.from_datasets(SAMPLES, **how)]
)
def test_a_probe_records_its_score_but_samples_only_on_request(probe, read):
    plain, kept = (
        fl.run(experiment(read(**how), net=fl.MLP(hidden=(8,)), probe=(probe,))) for how in ({}, {"keep_rows": True})
    )
    (kept.path / DATA).unlink(missing_ok=True)
    assert plain.history[probe.score].equals(kept.history[probe.score])
    assert holds_samples(kept.path) and not holds_samples(plain.path)
    assert ["original" in json.dumps(run.views[probe.name][-1][1].values) for run in (plain, kept)] == [False, True]


@pytest.mark.slow
@pytest.mark.parametrize(("recipe", "view"), [("k-means", "centres"), ("diffusion-experts", "samples")])
def test_plots_show_real_samples_only_on_request(recipe, view):
    tasks = fl.from_arrays(X, Y), fl.from_arrays(X, Y, keep_rows=True)
    runs = [fl.run(fl.recipe(recipe).changed(task=task, partition=fl.IID(clients=2), rounds=1)) for task in tasks]
    assert [len(run.views[view][-1][1].values[0]) for run in runs] == [0, 24]
    assert "<svg" in runs[0]._repr_html_() and len(runs[0].figure(view).data)


@pytest.mark.slow
def test_the_record_of_a_task_in_the_plane_has_its_points_only_on_request():
    class Plane(Own):
        keep_rows: bool = False

        def load(self):
            data = super().load()
            return replace(data, x=data.x[:, :2], test_x=data.test_x[:, :2], window=3.0)

    starts = [next(fl.stream(experiment(Plane(keep_rows=keep)))) for keep in (False, True)]
    assert [bool(start.clients[0]["points"]) for start in starts] == [False, True]


@pytest.mark.slow
def test_replay_needs_leave_to_keep_samples():
    with pytest.raises(fl.BadInput, match="keep_rows=True"):
        fl.run(experiment(local=fl.Replay()), out="run")
    assert not [*Path().iterdir()]
    assert fl.run(experiment(fl.from_arrays(X, Y, keep_rows=True), local=fl.Replay())).status == "finished"


@pytest.mark.slow
def test_a_sweep_that_kept_its_rows_goes_on_without():
    before, after = (experiment(fl.from_arrays(X, Y, **how)) for how in ({"keep_rows": True}, {}))
    fl.sweep(before, {"local.batch": [8]}, 2, "sweep", shard=(0, 2))
    fl.sweep(after, {"local.batch": [8]}, 2, "sweep", shard=(1, 2))
    fl.sweep(after, {"local.batch": [16]}, 2, "sweep")
    assert len(fl.open_sweep("sweep").data) == 4 and len([*Path().rglob(DATA)]) == 1


ELSEWHERE = """
import sys, numpy as np, fedlab_widgets as fl
run = fl.open_run(sys.argv[1])
try:
    print(eval(sys.argv[2]))
except fl.BadInput as error:
    print("refused:", error)
"""
RESUME = "run.resume(progress=False).status"


@pytest.mark.slow
@pytest.mark.parametrize(
    "changes", [{}, {"method": "ditto"}, {"method": "centralised"}, {"net": fl.LoRA(of=fl.MLP(), freeze_a=True)}]
)
def test_another_process_predicts_and_exports_without_the_arrays(changes, warm_python):
    run = fl.run(experiment().changed(**changes))
    use = "run.methods_text() and run.save_model('model') and run.predict_proba(np.eye(4, dtype='f')).tolist()"
    found = warm_python("import warnings; warnings.simplefilter('ignore')" + ELSEWHERE, run.path, use)
    assert json.loads(found) == run.predict_proba(np.eye(4, dtype="f")).tolist()


@pytest.mark.slow
def test_a_centralised_model_has_its_running_statistics_without_the_arrays(monkeypatch):
    net = torch.nn.Sequential(torch.nn.Linear(4, 3), torch.nn.BatchNorm1d(3), torch.nn.Linear(3, 2))
    run = fl.run(experiment(net=net).changed(method="centralised"))
    whole = run.model().state_dict()
    monkeypatch.delitem(arrays.ROWS, run.experiment.task.sha256)
    torch.testing.assert_close(run.model().state_dict(), whole, rtol=0, atol=0)


@pytest.mark.slow
def test_another_process_reads_the_file_again(stopped, warm_python, same_bits, tmp_path):
    e = experiment(fl.from_file(csv(), "y"), rounds=4)
    folder, whole, elsewhere = stopped(e, tmp_path / "run", 2), fl.run(e), tmp_path / "elsewhere"
    elsewhere.mkdir()
    assert str(tmp_path) not in (folder / "spec.json").read_text()
    original = Path("table.csv").rename("moved.csv")
    assert "call fl.from_file(...," in warm_python(ELSEWHERE, folder, RESUME, cwd=elsewhere)
    TABLE[1:].to_csv("table.csv", index=False)
    assert "table.csv has changed" in warm_python(ELSEWHERE, folder, RESUME, cwd=elsewhere)
    original.replace("table.csv")
    assert warm_python(ELSEWHERE, folder, RESUME, cwd=elsewhere) == "finished\n" and same_bits(folder, whole.path)
    Path("table.csv").rename(elsewhere / "table.csv")
    assert warm_python(ELSEWHERE, folder, "len(run.branch(2, rounds=5).history)", cwd=elsewhere) == "5\n"
