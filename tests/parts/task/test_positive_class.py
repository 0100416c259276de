"""Readers take the positive class by its name or value."""

import numpy as np
import pandas as pd
import pytest
import torch
from torch.utils.data import TensorDataset

import fedlab_widgets as fl

X, Y = np.random.default_rng(0).normal(size=(40, 2)).astype("float32"), np.arange(40) % 2
NAMES = np.array(["attack", "normal"])
READERS = {
    "arrays": lambda **how: fl.from_arrays(X, NAMES[Y], **how),
    "frame": lambda **how: fl.from_frame(pd.DataFrame({"x": X[:, 0], "y": NAMES[Y]}), "y", **how),
    "datasets": lambda **how: fl.from_datasets(TensorDataset(torch.tensor(X), torch.tensor(Y)),
                                               classes=NAMES.tolist(), **how)}


@pytest.mark.slow
@pytest.mark.parametrize("read", READERS.values(), ids=READERS)
def test_the_positive_class_reaches_the_data_and_changes_no_sample(read):
    plain, named = read(), read(positive="attack")
    assert (plain.load().positive, named.load().positive, named.load().favourable) == (None, 0, None)
    assert "positive" not in plain.model_dump() and named.model_dump()["positive"] == 0
    assert named.sha256 == plain.sha256 and torch.equal(named.load().test_x, plain.load().test_x)
    assert read(favourable="attack").positive == 0 and read(favourable="attack", positive="normal").positive == 1
    with pytest.raises(fl.BadInput, match=r"positive = 'atack'.*attack, normal"):
        read(positive="atack")


@pytest.mark.parametrize("labels, favourable", [((0, 1), 1), ((False, True), 1), (("no", "Yes"), 0), (("N", "Y"), 1),
                                                (("approved", "denied"), None), ((1, 2), None), ((-1, 1), None)])
def test_only_no_and_yes_have_a_favourable_class_by_default(labels, favourable):
    task = fl.from_arrays(X, np.array(labels)[Y], metrics=["recall"], unlabelled=False)
    assert task.favourable == favourable
    assert favourable is None or task.scoring(task.load())[0].positive(task.load()) == favourable
    assert fl.Schema(outcome="y", labels=task.labels, numbers=["x"]).favourable_index == favourable


@pytest.mark.slow
def test_what_needs_the_favourable_class_is_refused_without_it_but_a_stored_task_keeps_its_own():
    def run(task, **parts):
        return fl.run(fl.Experiment(task=task, partition=fl.IID(clients=2), rounds=1, **parts), progress=False)

    group = np.arange(40) // 2 % 2
    plain, scored = (READERS["arrays"](group=group, metrics=metrics) for metrics in (["auc"], ["f1"]))
    for task, parts in ((scored, {}), (plain, {"fairness": fl.FairThresholds()})):
        with pytest.raises(fl.BadInput, match="'attack' and 'normal'.*favourable="):
            run(task, **parts)
    assert np.isnan(run(plain).history["opportunity_gap"].iloc[-1])
    stored = scored.model_copy(update={"favourable": 1})   # as 0.9 recorded it
    assert run(stored).history["f1"].equals(run(READERS["arrays"](group=group, metrics=["f1"], favourable="normal"))
                                            .history["f1"])
