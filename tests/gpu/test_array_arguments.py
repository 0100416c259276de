"""Each public argument that takes an array gives the same result for a tensor, also on a GPU or in a list."""

from contextlib import nullcontext

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from torch.utils.data import DataLoader, Subset, SubsetRandomSampler, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import world_of
from tests.marks import slow_except
from tests.tiny_language import tiny_model

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

RANDOM = np.random.default_rng(0)
ROWS = np.arange(60)
X = RANDOM.integers(-99, 99, (len(ROWS), 3)).astype("float32") / 32  # exact in bfloat16
Y = (X[:, 0] > 0).astype("int64")
GROUP, CLIENT, ID, TIME = ROWS % 2, ROWS % 3, ROWS // 2, -ROWS
TEST, VALIDATION = ROWS % 5 == 0, ROWS % 5 == 1
DATASET = TensorDataset(torch.tensor(X), torch.tensor(Y))
FRAME = pd.DataFrame(X, columns=[*"abc"]).assign(y=Y, group=GROUP, client=CLIENT)
TEXTS = [f"text {row}" for row in ROWS]
EDGES = np.stack([ROWS, (ROWS + 3) % len(ROWS)], 1)
COUNTS = RANDOM.integers(1, 20, (2, 2, 3))


def samples(task, **fields):
    """Which samples train at which client, and which are the test set."""
    world = world_of(fl.Experiment(task=task, **fields), torch.device("cpu"))
    shards, data = world.shards, world.data
    return task.sha256, data.labels, data.groups, shards.train.tolist(), shards.y.tolist(), data.test_y.tolist()


def file():
    FRAME.to_csv("table.csv", index=False)
    return "table.csv"


def folder():
    for row in ROWS:
        Image.new("L", (4, 4), int(row)).save(f"{row}.png")
    return {"path": ".", "table": FRAME.assign(file=[f"{row}.png" for row in ROWS]), "label": "y"}


# Each takes the function that converts its arrays.
READERS = {
    "arrays": lambda a, **more: fl.from_arrays(a(X), a(Y), a(GROUP), a(CLIENT), **more),
    "datasets": lambda a, **more: fl.from_datasets(DATASET, group=a(GROUP), client=a(CLIENT), **more),
    "file": lambda a, **more: fl.from_file(file(), "y", **more),
    "frame": lambda a, **more: fl.from_frame(FRAME, "y", **more),
    "texts": lambda a, **more: fl.from_texts(TEXTS, a(Y), a(CLIENT), group=a(GROUP), **more),
    "graph": lambda a, **more: fl.from_graph(a(EDGES), a(X), a(Y), a(CLIENT), **more),
    "folder": lambda a, **more: fl.from_folder(**folder(), **more),
}
SPLITS = {
    "masks": {"test": TEST, "validation": VALIDATION},
    "ids": {"split_by_id": ID},
    "times": {"split_by_time": TIME},
}
CALLS = {
    "regression": lambda a: samples(fl.from_arrays(a(X), a(X[:, 0]))),
    "test set": lambda a: samples(fl.from_arrays(X, Y, test=(a(-X), a(Y)), validation={0: (a(2 * X), a(Y))})),
    "classes": lambda a: samples(fl.from_datasets(DATASET, classes=a(np.array([5, 7])))),
    "groups by client": lambda a: samples(fl.from_datasets([DATASET, DATASET], group=[a(GROUP), a(1 - GROUP)])),
    "subset": lambda a: samples(fl.from_datasets(Subset(DATASET, a(ROWS[10:])))),
    "sampler": lambda a: samples(fl.from_datasets(DataLoader(DATASET, sampler=SubsetRandomSampler(a(ROWS[10:]))))),
    "sampler of indices": lambda a: samples(fl.from_datasets(DataLoader(DATASET, sampler=a(ROWS[10:])))),
    "partition": lambda a: samples(fl.from_arrays(X, Y), partition=[a(ROWS[:20]), a(ROWS[20:])]),
    "partition matrix": lambda a: fl.Indices(indices=a(ROWS.reshape(2, -1))),
    "malicious clients": lambda a: fl.LabelFlip(malicious=a(ROWS[:2])),
    "hidden": lambda a: fl.MLP(hidden=a(ROWS[2:4])),
    "decompose": lambda a: fl.decompose(a(COUNTS)).masked,
    "limits": lambda a: str(fl.limits(a(COUNTS))),
    "audit": lambda a: (
        fl.audit(FRAME, prediction="y", group="a", client="client", bins=a(np.array([-4.0, 0, 4], "float32"))).counts
    ),
    "normalise": lambda a: fl.MNIST().normalise(a(np.ones((2, 28, 28), "uint8"))).tolist(),
}
READINGS = {
    "predict": lambda runs, a: runs["thresholds"].predict(a(X), group=a(GROUP)),
    "predict_proba": lambda runs, a: runs["regular"].predict_proba(a(X)),
    "evaluate": lambda runs, a: runs["thresholds"].evaluate(a(X), a(Y), group=a(GROUP)),
    "evaluate regression": lambda runs, a: runs["regression"].evaluate(a(X), a(X[:, 0])),
    "recommend": lambda runs, a: runs["recommendation"].recommend(a(ROWS[:2]), 2).to_numpy(),
    "recommend from history": lambda runs, a: runs["recommendation"].recommend(history=a(ROWS[:2])).item.tolist(),
}


def converted(a, split):
    return {name: a(values) for name, values in SPLITS[split].items()}


def tracked(array):
    """Floats in a type that NumPy lacks, with gradients."""
    tensor = torch.tensor(array)
    return tensor.bfloat16().requires_grad_() if tensor.is_floating_point() else tensor


FORMS = {
    "cpu": tracked,
    "cuda": lambda array: torch.tensor(array, device="cuda"),
    "list on cuda": lambda array: list(torch.tensor(array, device="cuda")),
}


@pytest.fixture(params=slow_except(FORMS, "cuda"))
def check(request, gpu, tmp_path, monkeypatch):
    """check(call) compares `call` on tensors of one form with `call` on NumPy's arrays."""
    monkeypatch.chdir(tmp_path)

    def compare(call):
        expected = call(np.asarray)
        with nullcontext() if request.param == "cpu" else gpu():
            np.testing.assert_equal(call(FORMS[request.param]), expected)

    return compare


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    task = fl.from_arrays(X, Y, GROUP, CLIENT)
    clicks = fl.from_interactions(pd.DataFrame({"user": ROWS % 6, "item": ROWS % 11}), "user", "item", k=2)
    experiments = {
        "regular": fl.Experiment(task=task),
        "thresholds": fl.Experiment(task=task, fairness=fl.FairThresholds()),
        "regression": fl.Experiment(task=fl.from_arrays(X, X[:, 0], client=CLIENT, kind="regression")),
        "recommendation": fl.recipe("federated-mf").changed(task=clicks),
    }
    return {
        name: fl.run(experiment.changed(rounds=1), tmp_path_factory.mktemp(name) / "run", progress=False)
        for name, experiment in experiments.items()
    }


@pytest.mark.parametrize("split", SPLITS)
@pytest.mark.parametrize("reader", READERS)
def test_readers(check, reader, split):
    check(lambda a: samples(READERS[reader](a, **converted(a, split))))


@pytest.mark.slow
@pytest.mark.parametrize("split", SPLITS)
def test_tokenised_texts(check, split):
    tokenizer = tiny_model("model")
    check(lambda a: READERS["texts"](a, tokenizer=tokenizer, **converted(a, split)).sha256)


@pytest.mark.parametrize("call", CALLS)
def test_other_calls(check, call):
    check(CALLS[call])


@pytest.mark.parametrize("reading", READINGS)
def test_readings_of_a_run(check, runs, reading):
    check(lambda a: READINGS[reading](runs, a))
