"""test= and validation= in every from_* function, and splits that do not depend on the name."""

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image

import fedlab_widgets as fl

X, Y = np.arange(20.0)[:, None], np.arange(20) % 2
FRAME, TEXTS = pd.DataFrame({"a": X[:, 0], "y": Y}), [f"note {i}" for i in range(20)]


@pytest.fixture(params=["arrays", "frame", "file", "folder", "graph", "texts", "datasets"])
def source(request, tmp_path):
    """A function that makes a task of 20 samples, and a test set of 6 for it."""
    for name, count in (("all", 20), ("few", 6)):
        FRAME[:count].to_csv(tmp_path / f"{name}.csv", index=False)
        for i in range(count if request.param == "folder" else 0):
            (tmp_path / name / str(Y[i])).mkdir(parents=True, exist_ok=True)
            Image.new("L", (count, count), i).save(tmp_path / name / str(Y[i]) / f"{i}.png")
    *arguments, test = {
        "arrays": (X, Y, (X[:6], Y[:6])), "frame": (FRAME, "y", FRAME[:6]), "datasets": ((X, Y), (X[:6], Y[:6])),
        "file": (tmp_path / "all.csv", "y", tmp_path / "few.csv"), "folder": (tmp_path / "all", tmp_path / "few"),
        "graph": ([(0, 2), (1, 3)], X, Y, Y, X[:, 0] < 6), "texts": (TEXTS, Y, (TEXTS[:6], Y[:6]))}[request.param]
    return lambda **options: getattr(fl, f"from_{request.param}")(*arguments, **options), test


@pytest.mark.slow
def test_name_does_not_affect_the_split(source):
    assert torch.equal(*(source[0](name=name).load().test_x for name in ("baseline", "ours")))


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*test samples are also training samples")
def test_given_test_set_and_no_validation(source, tmp_path):
    make, test = source
    task = make(test=test, validation=0)
    assert (len(task.load().test_y), len(make(test=0.5).load().test_y)) == (6, 10)
    run = fl.run(fl.Experiment(task=task, partition=fl.IID(clients=2), rounds=1), out=tmp_path / "run", progress=False)
    assert run.clients.train.sum() == task.shape[0] - 6 and run.history.accuracy.notna().all()
    for wrong in (1.5, [1, 2, 3, 4]):
        with pytest.raises(fl.BadInput, match="test|data"):
            make(test=wrong)


def test_spec_without_a_split_seed_keeps_its_split():
    fl.from_arrays(X, Y, name="ours", keep_rows=False)
    stored = fl.Arrays(title="ours", shape=(20, 1), labels=("0", "1"), groups=("all",), keep_rows=False,
                       sha256="ea3df6d209b849bd03f1b26fb45314646653d181a2c371393e3542b241d4cfb0")
    assert stored.load().test_x.flatten().tolist() == [3.0, 8.0, 14.0, 17.0]


@pytest.mark.filterwarnings("ignore:.*test samples are also training samples")
def test_total_row_is_reported_and_header_case_is_ignored():
    total = pd.concat([FRAME, FRAME.sum().to_frame().T])
    for train, test in ((total, None), (FRAME, total.rename(columns=str.upper))):
        with pytest.warns(match="sum of all others"):
            fl.from_frame(train, "a", kind="regression", test=test)


def test_test_frame_uses_training_statistics():
    data = fl.from_frame(FRAME, "y", test=FRAME.assign(a=FRAME.a + X.std())[["y", "a"]]).load()
    assert torch.allclose(data.test_x, data.x + 1, atol=1e-6)
    with pytest.raises(fl.BadInput, match="labels that the training data lack"):
        fl.from_frame(FRAME, "y", test=FRAME.assign(y=["no", "yes"] * 10))
