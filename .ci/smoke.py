"""What a new user does first, on the installed package. `.ci/smoke` runs it in an empty folder."""

import io
import os
import re
import subprocess
import sys
from importlib.metadata import metadata, version
from pathlib import Path

import nbformat
import numpy as np
import pandas as pd
import torch
from nbclient import NotebookClient
from sklearn.datasets import load_breast_cancer
from smoke_check import passes

import fedlab_widgets as fl
from fedlab_widgets.course.slides.run_notebook import ipc_config

ENCODER = "sentence-transformers/all-MiniLM-L6-v2"
WIDGET = "application/vnd.jupyter.widget-view+json"
TRAINED_IN_THE_LAB = """
lab = fl.Lab(experiment)
display(lab)
lab.bar.speed.value = 0.0
lab.start()
run = await lab.wait()
assert run.status == "finished" and run.history.accuracy.iloc[-1] > 0.8, run.history
assert len(run.plot("loss").data) == experiment.rounds
"""


def readme_and_lab() -> None:
    """The examples of the wheel's own README in a kernel, and then a run in the lab."""
    examples = re.findall(r"^```python\n(.*?)^```", metadata("fedlab-widgets")["Description"], re.M | re.S)
    notebook = nbformat.v4.new_notebook(cells=[*map(nbformat.v4.new_code_cell, [*examples, TRAINED_IN_THE_LAB])])
    with ipc_config() as config:
        NotebookClient(notebook, config=config, timeout=600).execute()
    own_model, slider, change, _ = notebook.cells
    for cell in (own_model, slider):
        assert any(WIDGET in output.get("data", {}) for output in cell.outputs), cell.outputs
    assert "worse" in "".join(output.get("text", "") for output in change.outputs), change.outputs


def dp_sgd_and_export() -> None:
    """A table trains within its budget, and the exported script predicts as the run does."""
    table = Path("tumours.csv")
    tumours = load_breast_cancer(as_frame=True)
    tumours.frame.to_csv(table, index=False)
    scales = {name: (column.mean(), column.std()) for name, column in tumours.data.items()}  # the table is public
    schema = fl.Schema(outcome="target", labels=[0, 1], numbers=scales)
    experiment = fl.Experiment(task=fl.from_file(table, schema=schema), partition=fl.IID(clients=2), rounds=10)
    run = fl.run(experiment.changed(local=experiment.local.private(epsilon=8)), progress=False)
    last = run.history.iloc[-1]
    assert 7.9 < last.epsilon <= 8 and last.accuracy > 0.85, last
    script = run.save_model("model") / "new_rows.py"
    printed = subprocess.run([sys.executable, script, table], stdout=subprocess.PIPE, check=True).stdout
    assert pd.read_csv(io.BytesIO(printed)).prediction.tolist() == run.predict(table).tolist()


def reviews(count: int) -> fl.Task:
    clear = fl.shipped_table("reviews").query("abs(rating) >= 1").sample(count, random_state=0)
    return fl.from_texts(clear.text, np.where(clear.rating > 0, "positive", "negative"), tokenizer=ENCODER)


def backbone() -> None:
    task = reviews(600)
    run = fl.run(fl.Experiment(task=task, net=fl.Pretrained(ENCODER), partition=fl.IID(clients=2)), progress=False)
    assert run.history.accuracy.iloc[-1] > 0.7, run.history
    assert run.predict(["I love this camera.", "It broke after a week."]).tolist() == ["positive", "negative"]


def lora() -> None:
    net = fl.LoRA(fl.HuggingFace(ENCODER))
    run = fl.run(fl.Experiment(task=reviews(200), net=net, partition=fl.IID(clients=2), rounds=2), progress=False)
    adapters = [weight for name, weight in run.model().named_parameters() if "lora_B" in name]
    assert adapters and all(weight.any() for weight in adapters), "they start at zero, so they have not trained"
    assert np.isfinite(run.history.loss).all(), run.history
    assert any(run.save_model("adapter").rglob("adapter_config.json"))


def has_mps() -> bool:
    """A virtual Mac can report an Apple GPU on which every computation runs out of memory."""
    if not torch.backends.mps.is_available():
        return False
    try:
        torch.ones(512, 512, device="mps").matrix_power(2).cpu()
    except RuntimeError as error:
        print(f"The Apple GPU cannot be used: {error}")
        return False
    return True


def doctor_on_mps() -> None:
    subprocess.run([sys.executable, "-m", "fedlab_widgets", "doctor", "--gpu"], check=True)


if __name__ == "__main__":
    assert Path(fl.__file__).is_relative_to(Path(sys.prefix)), "the package is not the installed one"
    os.environ["FEDLAB_CACHE"] = str(Path("cache").absolute())
    versions = [f"{name} {version(name)}" for name in ("torch", "transformers", "peft", "ipywidgets", "pandas")]
    print(f"Python {sys.version.split()[0]}", *versions, sep=", ")
    results = [passes(check) for check in (readme_and_lab, dp_sgd_and_export, backbone, lora)]
    if has_mps():
        results.append(passes(doctor_on_mps))
    else:
        print("skipped: doctor_on_mps (no Apple GPU)")
    sys.exit(not all(results))
