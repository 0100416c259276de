"""Runs on users' objects that were killed in another process: history without the objects, resume with them."""

import shutil
from pathlib import Path
from weakref import WeakValueDictionary

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.user_code import user_objects

from ..engine import architectures

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error::UserWarning")]
CNN = "batch norm and dropout"
MODELS = (CNN, "lstm", "dict in and out", "class weights")
# Each run has a checkpoint after round 1 and a record up to round 2 when the process is killed.
SCRIPT = f"""
import os, sys, fedlab_widgets as fl
from fedlab_widgets.runs.store import run_writer
from architectures import *
running = []
for name in {MODELS!r}:
    e = experiment(name).changed(rounds=3, **(FUNCTIONS if name == {CNN!r} else {{}}))
    run_writer.CHECKPOINT_SECONDS = 0
    running.append(fl.steps(e, sys.argv[1] + "/" + name))
    next(running[-1]), next(running[-1])
os._exit(9)   # as abrupt as a kill
"""


@pytest.fixture(scope="module")
def folders(tmp_path_factory, warm_python):
    out = tmp_path_factory.mktemp("killed")
    warm_python(SCRIPT, out, cwd=Path(architectures.__file__).parent, status=9)
    return out


@pytest.fixture
def killed(folders, tmp_path, monkeypatch):
    monkeypatch.setattr(user_objects, "_STORED", WeakValueDictionary())   # other tests define the same objects
    return lambda name: fl.open_run(shutil.copytree(folders / name, tmp_path / "run"))


@pytest.mark.parametrize("name", MODELS)
def test_resume_is_bit_identical(name, killed, tmp_path, same_bits, facts, refused):
    run, functions = killed(name), architectures.FUNCTIONS if name == CNN else {}
    assert run.status == "incomplete" and len(run.history) == 2 and run.experiment.rounds == 3 and run._repr_html_()
    assert {file.suffix for file in run.path.glob("[!.]*")} <= {".json", ".jsonl", ".safetensors", ".lock"}
    refused(run.resume, "task=")
    e = architectures.experiment(name).changed(rounds=3, **functions)
    other_weights = architectures.ARCHITECTURES[name][0]()
    run.resume(net=other_weights, task=e.task, **functions)
    reference = fl.run(e, tmp_path / "reference")
    assert same_bits(run.path, reference.path) and facts(run.path) == facts(reference.path)


def test_the_model_needs_only_a_matching_module(killed, refused):
    run, cnn = killed(CNN), architectures.cnn
    refused(run.model, "net=")
    refused(lambda: run.model(net=cnn()), "does not match", "4.weight")
    refused(lambda: run.model(net=cnn(nn.BatchNorm2d(4), nn.Tanh()), strict=True), "does not match", "strict=False")
    refused(lambda: run.model(net=cnn), "instance")
    given = cnn(nn.BatchNorm2d(4), nn.Dropout2d(0.3)).eval()
    model = run.model(net=given)
    assert not model.training and not given[1].running_mean.any()
    for name in ("0.weight", "1.running_mean"):
        assert torch.equal(model.state_dict()[name], run.tensor(f"model/{name}"))
    x = architectures.datasets(CNN)[0].tensors[0]
    with pytest.warns(UserWarning, match="checkpoint is of round 1, but 2 rounds"):
        assert run.predict(x).tolist() == model(x).argmax(1).tolist()


def test_other_code_or_data_is_refused(killed, refused):
    run = killed(CNN)
    objects = {"net": architectures.build(CNN), "task": architectures.experiment(CNN).task, **architectures.FUNCTIONS}
    for other in ({"local": lambda model, loader, client: None}, {"aggregate": lambda updates, weights: updates[0]},
                  {"task": fl.from_datasets(architectures.datasets(CNN))}):
        refused(lambda other=other: run.resume(**objects | other), "does not match")
    initial = run.path / "initial.safetensors"
    initial.write_bytes(initial.read_bytes()[:-4] + b"1234")
    refused(lambda: run.resume(**objects), "initial.safetensors is damaged")


@pytest.mark.release
def test_a_run_that_is_being_stepped_gets_its_checkpoint_at_exit(python, tmp_path):
    python("import sys, fedlab_widgets as fl; rounds = fl.steps(fl.Experiment(task='two_gaussians'), sys.argv[1]); "
           "next(rounds)", tmp_path / "run")
    run = fl.open_run(tmp_path / "run")
    assert run.status == "stopped" and run.tensor("model").any()
