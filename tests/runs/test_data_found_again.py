"""A stored run finds its rows after its project has moved or a file was renamed, and accepts no other rows."""

import json
import re
import shutil
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image

import fedlab_widgets as fl
from fedlab_widgets.engine import build_world
from fedlab_widgets.parts.task import array_store, arrays, origin
from fedlab_widgets.runs.store.run_folder import DATA, ORIGIN

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
X = np.random.default_rng(0).normal(size=(180, 2)).round(3)
TABLE = pd.DataFrame(X, columns=["a", "b"]).assign(y=(X.sum(1) > 0).astype(int))
EDITED = TABLE.assign(a=TABLE.a + (TABLE.index == 17))
SITES = {site: f"{site}/data.csv" for site in ("porto", "basel", "leeds")}


@pytest.fixture(autouse=True)
def restart(tmp_path, monkeypatch):
    """Enters a project. The function forgets what the test has read, as a new process would."""
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    stores = (arrays.ROWS, arrays.SCHEMAS, arrays.REREADERS, origin._ORIGINS)
    before = [set(store) for store in stores]

    def forget():
        for store, known in zip(stores, before, strict=True):
            for key in set(store) - known:
                store.pop(key, None)
        array_store.REFUSED.clear()
        build_world._rows.cache_clear()
        build_world.forget_worlds()

    yield forget
    forget()


def written(path, table=TABLE):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    table.to_csv(path, index=False)
    return path


def sites():
    return {site: written(file, TABLE[i::3]) for i, (site, file) in enumerate(SITES.items())}


def train(task, out="runs/a", rounds=2, **options):
    e = fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=2), local=fl.SGD(steps=2), rounds=rounds)
    return fl.run(e, out, progress=False, **options)


def halfway(task, **options):
    return train(task, on_round=lambda result: result.round == 1, **options)


def weights(run):
    return torch.nn.utils.parameters_to_vector(run.model().parameters()).tolist()


def move_project(monkeypatch):
    project = Path.cwd()
    monkeypatch.chdir(project.parent)  # the working folder is no help
    project.rename("moved")


READERS = {
    "file": lambda: fl.from_file(written("data/patients.csv"), "y"),
    "dict": lambda: fl.from_file(sites(), "y"),
    "list": lambda: fl.from_file([*sites().values()], "y"),
    "splits": lambda: fl.from_file(
        written("a/data.csv", TABLE[:100]),
        "y",
        test=Path(written("b/data.csv", TABLE[100:140])),
        validation=written("c/data.csv", TABLE[140:]),
    ),
}


@pytest.mark.parametrize(("reader", "seeds"), [*((name, 1) for name in READERS), ("file", 2)])
def test_a_moved_project_resumes(reader, seeds, restart, monkeypatch):
    whole = weights(train(READERS[reader](), "whole"))
    halfway(READERS[reader](), seeds=seeds)
    restart()
    move_project(monkeypatch)
    assert weights(fl.open_run("moved/runs/a").resume(progress=False)) == whole


def test_a_run_that_moved_alone_passes_over_another_file_of_the_name(restart, tmp_path):
    whole = weights(train(READERS["file"](), "whole"))
    halfway(READERS["file"]())
    restart()
    shutil.move("runs", tmp_path / "runs")
    written(tmp_path / "data/patients.csv", EDITED)
    assert weights(fl.open_run(tmp_path / "runs/a").resume(progress=False)) == whole


def test_a_record_by_names_still_finds_its_file(restart):
    halfway(READERS["file"]())
    Path("runs/a", ORIGIN).write_text(json.dumps({"patients.csv": str(Path("data/patients.csv").absolute())}))
    restart()
    assert fl.open_run("runs/a").resume(progress=False).status == "finished"


USES = {
    "passed": lambda task: fl.open_run("runs/a").resume(task=task, progress=False),
    "read": lambda task: fl.open_run("runs/a").resume(progress=False),
    "same call": train,
}


@pytest.mark.parametrize("use", USES)
@pytest.mark.parametrize("options", [{}, {"validation": np.arange(180) % 4 == 0}], ids=["", "validation"])
def test_a_renamed_file_counts_only_with_the_same_rows(use, options, restart):
    whole = weights(train(fl.from_file(written("export.csv"), "y", **options), "whole"))
    halfway(fl.from_file("export.csv", "y", **options))
    restart()
    Path("export.csv").rename("january.csv")
    written("export.csv", EDITED)
    for other in ("export.csv", written("february.csv", EDITED)):
        with pytest.raises(fl.BadInput):
            USES[use](fl.from_file(other, "y", **options))
    assert weights(USES[use](fl.from_file("january.csv", "y", **options))) == whole


def test_a_branch_records_the_new_name(restart):
    train(fl.from_file(written("export.csv"), "y"))
    restart()
    task = fl.from_file(Path("export.csv").rename("january.csv"), "y")
    fl.open_run("runs/a").branch(1, out="runs/b", progress=False)
    del task
    restart()
    assert len(fl.open_run("runs/b").resume(rounds=3, progress=False).rows) == 3


def test_a_renamed_folder_of_images_counts_only_with_the_same_originals(restart):
    for i in range(20):
        Path("skies", str(i % 2)).mkdir(parents=True, exist_ok=True)
        Image.new("L", (8, 8), 200 * (i % 2) + i).save(f"skies/{i % 2}/{i}.png")
    whole = weights(train(fl.from_folder("skies", size=4)))
    restart()
    assert weights(train(fl.from_folder(Path("skies").rename("heavens"), size=4))) == whole
    Image.new("L", (16, 16), 0).save("heavens/0/0.png")  # the same once it is scaled down
    with pytest.raises(fl.BadInput):
        train(fl.from_folder("heavens", size=4))


def test_the_advised_call_works(restart):
    halfway(fl.from_file(sites(), "y"))
    restart()
    Path("leeds/data.csv").rename("leeds.csv")
    with pytest.raises(fl.BadInput, match="leeds/data.csv") as refusal:
        fl.open_run("runs/a").resume(progress=False)
    eval(re.search(r"fl\.from_file\(.*\)", str(refusal.value))[0].replace("...", "'leeds.csv'"))
    assert fl.open_run("runs/a").resume(progress=False).status == "finished"


@pytest.mark.parametrize("outcome", ["y", "b"])
def test_new_rows_are_scored_without_the_training_file(outcome, restart):
    run = train(fl.from_file(written("visits.csv", TABLE[:120]), outcome, test=TABLE[120:]))
    reported = run.reported
    restart()
    written("visits.csv")
    found = fl.open_run("runs/a").evaluate(TABLE[120:], TABLE[outcome][120:])
    assert found == pytest.approx({name: reported[name] for name in (*run.experiment.task.metrics, "loss")}, rel=1e-4)


@pytest.mark.slow
def test_rows_are_kept_at_any_size(restart):
    x = np.random.default_rng(0).standard_normal((14_000, 1000), "f")
    train(fl.from_arrays(x, x[:, 0] > 0, keep_rows=True), rounds=1)
    restart()
    assert np.array_equal(arrays.rows_of(fl.open_run("runs/a").experiment.task)["x"], x)


def test_the_same_call_adds_the_rows_that_it_asks_for(restart):
    halfway(fl.from_frame(TABLE, "y"))
    assert not Path("runs/a", DATA).exists()
    train(fl.from_frame(TABLE, "y", keep_rows=True))
    restart()
    assert len(fl.open_run("runs/a").resume(rounds=3, progress=False).rows) == 3
