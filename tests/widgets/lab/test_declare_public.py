"""One button turns a private run whose export is refused into one that has a schema."""

import asyncio
import json

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.parts.task import declaring
from fedlab_widgets.widgets.state.settings.main_controls import FILE

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
RNG = np.random.default_rng(0)
VISITS = pd.DataFrame(
    {
        "age": RNG.normal(51, 9, 200).round(1),
        "diagnosis": ["Fabry disease", *RNG.choice(["<b>flu</b>", "cold"], 199)],
        "ill": RNG.choice(["no", "yes"], 200),
    }
)
SCHEMA = fl.Schema(
    outcome="ill",
    labels=["no", "yes"],
    numbers={"age": (50, 10)},
    categories={"diagnosis": ["<b>flu</b>", "cold", "(other)"]},
)


def private(task):
    local = fl.PrivateSGD(steps=1, epsilon=3, secret_noise=True)
    return fl.Experiment(
        task=task, partition=fl.Dirichlet(clients=3, alpha=10), net=fl.Logistic(), local=local, rounds=1
    )


def declared(page):
    """Train, try to export, and press the button. Returns what it had shown."""
    page.start()
    export = page.lab.keep.model
    export.save()
    shown = export.declare.text.value
    assert not (page.lab.run.path / "model").exists()
    export.declare.button.click()
    asyncio.run(page.lab.wait(120))
    return shown


@pytest.mark.parametrize("is_file", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_the_button_trains_a_model_whose_export_protects_the_file(screen, is_file, tmp_path):
    VISITS.to_csv(tmp_path / "visits.csv", index=False)
    task = fl.from_file(tmp_path / "visits.csv", "ill") if is_file else fl.from_frame(VISITS, "ill")
    page = screen(private(task).changed(task__validation=0.1))
    shown, lab = declared(page), page.lab
    assert "&lt;b&gt;flu" in shown and "50 ± 10" in shown and "Fabry" not in shown
    e = lab.run.experiment
    assert declaring.given_schema(e.task) == SCHEMA and e.task.validation == 0.1 and e.partition == fl.IID(clients=3)
    assert lab.keep.model.declare.layout.display == "none"
    lab.keep.model.save()
    about = json.loads((lab.run.path / "model" / "model.json").read_text())
    assert "ε = " in about["privacy"]["guarantee"] and not about["privacy"]["caveats"]
    assert "Fabry" not in str(about) and "fl.Schema(" in lab._state.code()


@pytest.mark.slow
def test_the_code_of_an_upload_reads_it_with_the_schema(screen, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    page = screen(private(fl.Points(rows=120)))
    lab = page.lab
    page.set(task=FILE)
    panel = lab.form.task_field.panel
    panel.chooser.read(VISITS.to_csv(index=False).encode(), "visits.csv")
    panel.outcome.value = "ill"
    declared(page)
    lab.code._save_uploads()
    exec(lab._state.code().split("fl.run(")[0].rpartition("\n")[0], names := {})
    assert names["task"].sha256 == lab.run.experiment.task.sha256 and declaring.given_schema(names["task"]) == SCHEMA


@pytest.mark.slow
def test_without_the_table_the_schema_is_shown_as_code(screen, monkeypatch):
    page = screen(private(fl.from_frame(VISITS, "ill")))
    page.start()
    monkeypatch.setattr(declaring, "_SOURCES", {})
    export = page.lab.keep.model
    export.save()
    assert "fl.Schema(" in export.status.value and export.declare.layout.display == "none"


SCRIPT = """
import asyncio, sys
import fedlab_widgets as fl
from tests.widgets.lab.test_declare_public import VISITS, private
sys.argv[0] = "declared.ipynb"
lab = fl.Lab(private(fl.from_frame(VISITS, "ill")), {out!r})
lab.bar.speed.value = 0.0
wait = lambda: asyncio.run(lab.wait(120))
if lab.board.controls["restore"]:
    lab.board._handle_custom_msg({{"op": "restore"}}, [])
    lab.experiment = lab.experiment.changed(rounds=2)
    lab.start()
else:
    lab.start(), wait(), lab.keep.model.save(), lab.keep.model.declare.button.click()
print(len(wait().rows), lab.run.experiment.task.made_by)
"""


@pytest.mark.slow
def test_the_schema_returns_after_a_restart_and_trains_again(python, tmp_path):
    before, after = (python(SCRIPT.format(out=str(tmp_path))).split(maxsplit=1) for _ in range(2))
    assert (before[0], after[0]) == ("1", "2") and before[1] == after[1] and "fl.Schema(" in after[1]
