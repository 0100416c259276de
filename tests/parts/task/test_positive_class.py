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
    assert (plain.load().positive, named.load().positive, named.load().favourable) == (None, 0, 1)
    assert "positive" not in plain.model_dump() and named.model_dump()["positive"] == 0
    assert named.sha256 == plain.sha256 and torch.equal(named.load().test_x, plain.load().test_x)
    assert read(favourable="attack").positive == 0 and read(favourable="attack", positive="normal").positive == 1
    with pytest.raises(fl.BadInput, match=r"positive = 'atack'.*attack, normal"):
        read(positive="atack")
