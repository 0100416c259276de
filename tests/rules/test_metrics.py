"""A recorded metric equals scikit-learn's (for Dice, MONAI's) on the predictions that `run.predict()` returns."""

import math
from functools import partial

import numpy as np
import pytest
import sklearn
import torch
from packaging.version import Version
from sklearn import metrics as sk
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.data.metrics import ALIASES, FROM_COUNTS, FROM_SUMS, named
from fedlab_widgets.runs.figures.classification import confusion
from fedlab_widgets.runs.report.run_metrics import final_values

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
NAMES = sorted({*ALIASES, *FROM_COUNTS, *FROM_SUMS, *sk.get_scorer_names()})
SCORERS = {named(name).key: sk.get_scorer(name) for name in sk.get_scorer_names()}
FUNCTIONS = {"f1_score": (sk.f1_score, "f1"), "scorer": (sk.get_scorer("average_precision"), "average_precision"),
             "made": (sk.make_scorer(sk.recall_score), "recall"),
             "bound": (partial(sk.precision_score, average="macro"), "precision_macro")}
RNG = np.random.default_rng(0)
SITE, GROUP = np.arange(480) % 4, np.arange(480) // 4 % 2
CLASS = np.where(SITE == 3, 1, RNG.integers(3, size=480))   # the last client has one class, and makes no error
X = (np.eye(3)[CLASS] * np.where(SITE == 3, 9, 1.5)[:, None] + RNG.normal(size=(480, 3))).astype("float32")
TARGETS = {"binary": np.where(CLASS == 0, "attack", "normal"), "multiclass": CLASS, "one of three": CLASS,
           "multilabel": np.c_[CLASS == 0, CLASS > 0, np.zeros(480)].astype("float32"),
           "regression": 1000 + 10.0 * (CLASS == 1)}
OPTIONS = {"binary": {"positive": "attack", "favourable": "normal"}, "one of three": {"positive": 2},
           "regression": {"kind": "regression"}}
CLASSES = ("f1", "precision", "recall", "jaccard")


def applies(name, kind):
    key = named(name).key
    if named(name).for_regression or kind == "regression":
        return named(name).for_regression and kind == "regression"
    if kind == "multilabel":
        return key.startswith((*CLASSES, "accuracy")) or key in ("roc_auc", "average_precision")
    if "brier" in key and kind != "binary":   # scikit-learn takes several classes from 1.7 on
        return Version(sklearn.__version__) >= Version("1.7")
    return not key.endswith("samples") and (kind != "multiclass" or "likelihood" not in key)


def expected(name, held, among=slice(None)):
    """Scikit-learn's value, and NaN where it would substitute one."""
    metric = named(FUNCTIONS[name][1] if name in FUNCTIONS else name)
    key, scorer = metric.key, SCORERS[metric.key]
    function, options = scorer._score_func, dict(scorer._kwargs)
    y, predicted = held.targets[among], held.predictions[among]
    scores = None if scorer._response_method == "predict" else held.probabilities[among]
    if held.positive is not None and (key in (*CLASSES, "roc_auc", "average_precision") or "likelihood" in key):
        y, predicted = y == held.positive, predicted == held.positive
        scores = None if scores is None else scores[:, held.labels.index(str(held.positive))]
    elif key in ("roc_auc", "average_precision"):
        y = np.eye(3)[y] if y.ndim == 1 else y
        return np.nanmean([function(a, b) for a, b in zip(y.T, scores.T, strict=True) if a.any()])
    elif key in CLASSES:
        options["average"] = "macro"
    elif scores is not None and scores.shape[1] == 2:
        scores = scores[:, 1]
        y = y == held.labels[1]
    if key in ("r2", "matthews_corrcoef") and len(set(y)) == 1 or key == "average_precision" and not y.any():
        return math.nan
    if "likelihood" in key:
        return metric.sign * sk.class_likelihood_ratios(y, predicted)[key.startswith("negative")]
    if key.startswith("precision") and options.get("average") in ("macro", "weighted"):
        options["labels"] = np.flatnonzero((y + predicted).any(0)) if y.ndim == 2 else None
    elif key.startswith(CLASSES[:3]):
        options["zero_division"] = np.nan
    elif key.startswith("jaccard") and y.ndim == 2:
        options["labels"] = np.flatnonzero((y + predicted).any(0))
    return metric.sign * function(y, predicted if scores is None else scores, **options)


def same(value):
    return pytest.approx(value, rel=1e-5, abs=1e-7, nan_ok=True)


def trained(path, kind, names, **changes):
    metrics = [{name: FUNCTIONS[name][0]} if name in FUNCTIONS else name for name in names]
    task = fl.from_arrays(X, TARGETS[kind], client=SITE, group=GROUP, metrics=metrics, **OPTIONS.get(kind, {}))
    e = fl.Experiment(task=task, net=fl.MLP(hidden=(8,)), rounds=3, local=fl.SGD(lr=0.05, epochs=5),
                      evaluate=fl.Evaluation(every=3, readings=(fl.Accuracy(),)))
    return fl.run(e.changed(**changes), path / "run", workers=1)


def by(values, name, held):
    return [expected(name, held, values == value) for value in np.unique(values)]


@pytest.mark.parametrize("kind", TARGETS)
def test_every_metric_on_the_test_set(kind, tmp_path):
    names = [name for name in NAMES if applies(name, kind)] + ([*FUNCTIONS] if kind == "binary" else [])
    run = trained(tmp_path, kind, names)
    held = fl.open_run(run.path).predict(task=run.experiment.task)
    assert dict(run.history.iloc[-1][names]) == same({name: expected(name, held) for name in names})
    assert held.positive == {"binary": "attack", "one of three": 2}.get(kind)
    assert kind != "regression" or held.targets.min() == same(1000)


@pytest.mark.parametrize("kind, name, changes", [
    *(("binary", name, {}) for name in ("f1", "auc", "scorer")),
    ("multiclass", "recall_macro", {}), ("multilabel", "average_precision", {}), ("regression", "r2", {}),
    ("binary", "recall", {"method": "fine-tuning"}), ("multiclass", "accuracy", {"method": "fedrod"}),
    ("binary", "accuracy", {"fairness": (fl.FairThresholds(scope="local"),)})])
def test_clients_and_groups(kind, name, changes, tmp_path):
    run = trained(tmp_path, kind, [name], **changes)
    held, test = run.predict(on="validation"), run.predict(on="test")
    each = by(held.clients, name, held)
    assert math.isnan(each[3]) == (kind in ("binary", "regression") and name != "accuracy")
    assert [*run.clients[name]] == same(each) and [*run.groups[name]] == same(by(held.groups, name, held))
    assert [run.reported["mean_client"], run.reported["worst_client"]] == same([np.nanmean(each), np.nanmin(each)])
    assert run.reported[name] == same(np.mean(by(test.clients, name, test)) if changes else expected(name, test))


@pytest.mark.parametrize("classes", [2, 3])
def test_dice_and_iou_average_over_foreground_classes_and_then_images(classes, tmp_path):
    masks = torch.zeros(60, 8, 8, dtype=torch.int64)
    for i, mask in enumerate(masks):   # lesions of all sizes, and some images without any
        mask[:i % 6, :i % 6], mask[6:, :i % 3] = 1, classes - 1
    x = nn.functional.one_hot(masks).movedim(-1, 1) + 0.5 * torch.randn(
        60, classes, 8, 8, generator=torch.Generator().manual_seed(0))
    e = fl.Experiment(task=fl.from_arrays(x, masks), net=lambda: nn.Conv2d(classes, classes, 1), rounds=1,
                      partition=fl.IID(clients=2), local=fl.SGD(lr=1, epochs=20))
    run = fl.run(e, tmp_path / "run", workers=1)
    held = run.predict()
    assert (held.probabilities.argmax(1) == held.predictions).all()
    for name, function in (("dice", sk.f1_score), ("iou", sk.jaccard_score)):
        each = [function(y.ravel(), predicted.ravel(), labels=np.unique(y[y > 0]), average="macro")
                for y, predicted in zip(held.targets, held.predictions, strict=True) if y.any()]
        assert 0.2 < run.reported[name] == same(np.mean(each))


def test_reports_give_the_selected_model_and_the_positive_class(tmp_path):
    run = trained(tmp_path, "binary", ["f1"], rounds=30, local=fl.SGD(lr=0.5, epochs=1),
                  evaluate=fl.Evaluation(monitor="mean_client", patience=2))
    held = run.predict()
    value = expected("f1", held)
    assert held.round == run.selected_round < len(run.rows) and run.rows[-1]["f1"] != same(value)
    assert final_values(run)["f1"] == fl.list_runs(tmp_path).f1.iloc[0] == same(value)
    for text in (run.methods_text(), run._repr_html_().partition("</p>")[0]):
        assert f"{value:.4f}" in text and "(class “attack”)" in text
    assert [*run.figure("confusion").data["count"]] == [*sk.confusion_matrix(held.targets, held.predictions).flat]
    curve = run.figure("roc").data
    assert sk.auc(curve["false positive rate"], curve["true positive rate"]) == same(expected("auc", held))


def test_a_confusion_matrix_of_many_classes_pools_its_cells_and_keeps_its_table(tmp_path):
    x = np.random.default_rng(0).normal(size=(1005, 4)).astype(np.float32)
    task = fl.from_arrays(x, np.arange(1005) % 201, kind="classification")
    run = fl.run(fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=2), rounds=1), tmp_path / "run")
    chart, table = confusion(run, "")
    held = run.predict()
    pooled = sk.confusion_matrix(held.targets // 3, held.predictions // 3, labels=range(67), normalize="true")
    assert np.allclose(chart.marks[0].values, pooled) and len(table["count"]) == 201**2


def test_patience_starts_again_with_each_task(tmp_path):
    run = trained(tmp_path, "multiclass", ["accuracy"], rounds=12, local=fl.SGD(lr=1e-9),
                  partition=fl.ClassIncremental(tasks=3, every=4),
                  evaluate=fl.Evaluation(monitor="mean_client", patience=2))
    assert (run.selected_round, len(run.rows)) == (9, 11)


def test_a_metric_that_is_never_defined_selects_no_model(tmp_path):
    task = fl.from_arrays(X, SITE % 2, client=SITE, metrics=["mcc"])   # each client has one class
    e = fl.Experiment(task=task, rounds=3, evaluate=fl.Evaluation(monitor="mean_client", patience=1))
    run = fl.run(e, tmp_path / "run", workers=1)
    assert run.selected_round is None and run.predict().round == 3
    with pytest.raises(fl.BadInput, match="best = True"):
        run.predict(X, best=True)
