"""Metrics that are accumulated batch by batch equal scikit-learn's on the whole set."""

import math
from functools import partial

import numpy as np
import pytest
import torch
from sklearn import metrics as sk

from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.data.metrics import Metric, named
from fedlab_widgets.core.data.scores import Scores


def normal(*shape, seed=0):
    return torch.randn(shape, generator=torch.Generator().manual_seed(seed), dtype=torch.float64)


def accumulated(metric, outputs, y, classes, **fields):
    data = Data(y, y, y, y, y, y, tuple(map(str, range(classes))), ("all",), **fields)
    scores = Scores([named(metric) if isinstance(metric, str) else Metric("f", True, function=metric)], data)
    for batch in zip(outputs.split(7), y.split(7), strict=True):
        scores.add(*batch)
    return scores


def value(*args, **fields):
    return pytest.approx(*accumulated(*args, **fields).values().values(), rel=1e-9)


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", ["f1", "precision", "recall", "jaccard"])
@pytest.mark.parametrize("average", ["macro", "micro", "weighted"])
def test_averages(name, average):
    reference, metric = partial(getattr(sk, f"{name}_score"), average=average), f"{name}_{average}"
    if name != "jaccard" and not name.startswith("precision"):
        reference = partial(reference, zero_division=np.nan)
    outputs, y = normal(50, 5) - torch.tensor([0, 0, 0, 0, 9]), normal(50, 3, seed=1).argmax(1)
    assert value(metric, outputs, y, 5) == reference(y, outputs.argmax(1))
    y = (normal(50, 5, seed=1) > 0.5).long()
    assert value(metric, outputs, y, 5) == reference(y, outputs > 0)


@pytest.mark.parametrize("name, reference, scores", [
    ("f1", sk.f1_score, False), ("balanced_accuracy", sk.balanced_accuracy_score, False),
    ("matthews_corrcoef", sk.matthews_corrcoef, False), ("cohen_kappa_score", sk.cohen_kappa_score, False),
    ("auc", sk.roc_auc_score, True), ("average_precision", sk.average_precision_score, True),
    ("log_loss", sk.log_loss, True), ("brier_score", sk.brier_score_loss, True)])
def test_binary_in_every_output_form(name, reference, scores):
    z, y = normal(50), (normal(50, seed=1) > 0).long()
    expected = reference(y, z.sigmoid() if scores else (z > 0).long())
    for metric in (name, reference):
        for outputs in (z, z[:, None], torch.stack([-z, z], 1) / 2):
            assert value(metric, outputs, y, 2) == expected
        assert value(metric, z.sigmoid(), y, 2, probabilities=True) == expected


def test_multiclass_auc():
    z, y = normal(50, 4), normal(50, 4, seed=1).argmax(1)
    assert value("auc", z, y, 4) == sk.roc_auc_score(y, z.softmax(1), multi_class="ovr")
    assert value("roc_auc_ovo_weighted", z, y, 4) == sk.roc_auc_score(y, z.softmax(1), multi_class="ovo",
                                                                      average="weighted")
    assert math.isnan(accumulated("auc", z, y * 0, 4).values()["auc"])
    assert 0 < accumulated("auc", z, y % 3, 4).values()["auc"] < 1


@pytest.mark.parametrize("shape", [(50,), (50, 1), (50, 3)])
@pytest.mark.parametrize("name, reference", [
    ("rmse", sk.root_mean_squared_error), ("mae", sk.mean_absolute_error), ("r2", sk.r2_score),
    ("median_absolute_error", sk.median_absolute_error),
    ("neg_mean_squared_error", lambda *pair: -sk.mean_squared_error(*pair))])
def test_regression_far_from_zero(name, reference, shape):
    outputs, y = 1e8 + normal(*shape), 1e8 + normal(*shape, seed=1)
    assert value(name, outputs.view(50, -1), y, 1) == reference(y, outputs)


def test_segmentation_skips_ignored_pixels_and_keeps_no_outputs():
    outputs, y = normal(15, 3, 4, 5), normal(15, 4, 4, 5, seed=1).argmax(1)
    pair = y[y < 3], outputs.argmax(1)[y < 3]
    assert value("f1", outputs, y, 3, ignore_index=3) == sk.f1_score(*pair, average="macro")
    assert value("jaccard", outputs.movedim(1, -1), y, 3, ignore_index=3) == sk.jaccard_score(*pair, average="macro")
    each = [sk.f1_score(mask[mask < 3], predicted[mask < 3], labels=[1, 2], average="macro")
            for mask, predicted in zip(y, outputs.argmax(1), strict=True)]
    assert value("dice", outputs, y, 3, ignore_index=3) == np.mean(each)
    assert not accumulated("dice", outputs, y, 3, ignore_index=3)._kept


def test_every_scorer_name_is_known_and_higher_is_better():
    assert [name for name in sk.get_scorer_names() if name != "max_error" and not named(name).higher_is_better] == []
