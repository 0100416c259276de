"""What trees keep between rounds, and the matrix product of k-means, against computing everything plainly."""

import gc

import numpy as np
import pytest
import torch
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.contrib.k_means import centres
from fedlab_widgets.contrib.trees import tree_cache
from fedlab_widgets.contrib.trees.tree_ensemble import Trees
from fedlab_widgets.engine.build_world import forget_worlds

pytestmark = pytest.mark.slow
X = np.random.default_rng(0).normal(size=(600, 4)).astype("float32")
Y = np.digitize(X[:, 0] + X[:, 1] * X[:, 2], [-0.5, 0.5])


class Noisy(TensorDataset):
    def __getitem__(self, i):
        return self.tensors[0][i] + 0.3 * torch.randn(4), self.tensors[1][i]


SETTINGS = {
    "sampling": lambda: {"schedule.sampler": fl.UniformSampler(m=1)},
    "label flip": lambda: {"attack": fl.LabelFlip(malicious=(0,))},
    "backdoor": lambda: {"attack": fl.Backdoor(malicious=(0,), factor=1)},
    "label drift": lambda: {"partition": fl.Drift(every=3, of=fl.IID(clients=3))},
    "feature drift": lambda: {"partition": fl.Drift(every=3, kind="features", of=fl.IID(clients=3))},
    "shared samples": lambda: {"partition": fl.Reuse(clients=4, of=fl.IID(clients=2))},
    "regression": lambda: {"task": fl.from_arrays(X, X[:, 0] * X[:, 1])},
    "augmented": lambda: {"task": fl.from_datasets(Noisy(torch.tensor(X[:200]), torch.tensor(Y[:200])))},
}


def experiment(**changes):
    return fl.recipe("boosted-trees").changed(**{
        "task": fl.from_arrays(X, Y), "partition": fl.IID(clients=3), "rounds": 10,
        "net": fl.TreeEnsemble(max_trees=5, depth=2, bins=8)} | changes)


class PlainSamples:
    def __init__(self, model, loader, tree):
        self.x, self.y = next(loader.pairs())
        self.bins = torch.searchsorted(model.edges, self.x.T.contiguous()).int()
        self.margins = model.margins(self.x, slice(tree)).detach()

    def per_tree(self, compute, fresh):
        return compute()

    def counts(self, probes):
        intervals = torch.searchsorted(probes, self.x.T.contiguous())
        return torch.stack([each.bincount(minlength=probes.shape[1] + 1) for each in intervals], 1)


@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("setting", [
    "sampling", "feature drift", "augmented",
    pytest.param("label flip", marks=pytest.mark.release), pytest.param("backdoor", marks=pytest.mark.release),
    pytest.param("label drift", marks=pytest.mark.release), pytest.param("shared samples", marks=pytest.mark.release),
    pytest.param("regression", marks=pytest.mark.release)])
def test_the_trees_are_those_without_reuse(setting, tmp_path, monkeypatch):
    e = experiment(precision="float64", **SETTINGS[setting]())
    found = fl.run(e, out=tmp_path / "reused", progress=False)
    monkeypatch.setattr(Trees, "samples", lambda *arguments: PlainSamples(*arguments))
    plain = fl.run(e, out=tmp_path / "plain", progress=False)
    np.testing.assert_allclose(found.history.train_loss, plain.history.train_loss, rtol=1e-10)
    torch.testing.assert_close(found.model().edges, plain.model().edges, rtol=0, atol=0)


def test_a_resume_is_exact_after_another_run_on_the_same_data(tmp_path, stopped, facts, same_bits):
    whole = fl.run(experiment(), out=tmp_path / "whole", progress=False).path
    half = stopped(experiment(), tmp_path / "half", 7)
    stopped(experiment(**{"local.lr": 1}), tmp_path / "other", 7)
    fl.open_run(half).resume(progress=False)
    assert facts(half) == facts(whole) and same_bits(half, whole)


@pytest.mark.release
def test_workers_grow_the_same_trees(tmp_path, same_bits):
    assert same_bits(*(fl.run(experiment(), out=tmp_path / str(n), workers=n, progress=False).path for n in (1, 2)))


def test_a_client_evaluates_each_tree_once_and_the_cache_ends_with_the_data(monkeypatch):
    margins, trees = Trees.margins, []

    def counted(self, x, some):
        trees.append(len(self.value[some]) * torch.is_grad_enabled())
        return margins(self, x, some)

    tree_cache._CLIENTS.clear()
    monkeypatch.setattr(Trees, "margins", counted)
    sizes = [len(tree_cache._CLIENTS) for _ in fl.stream(experiment())]
    assert sum(trees) == 3 * 4 and sizes[-1] == 1
    forget_worlds()
    gc.collect()
    assert not tree_cache._CLIENTS


def test_predictions_follow_changes_of_the_model_and_the_batch():
    torch.manual_seed(0)
    model, x = fl.TreeEnsemble(max_trees=9, binning="grid").build(torch.Size([4]), 3), torch.tensor(X)
    with torch.no_grad():
        for tree in (*range(9), 2, 8, None, 0):
            if tree is None:
                x[5] += 1
            else:
                model.value[tree].normal_(), model.feature[tree].random_(4), model.split[tree].random_(32)
            assert torch.equal(model(x), model.margins(x, model.value.flatten(1).any(1)))


@pytest.mark.parametrize("dtype", [torch.float32, torch.float64])
@pytest.mark.parametrize("case", ["plain", "far", "near ties", "ties", "outlier", "tiny", "huge", "nan", "autocast"])
def test_the_nearest_centre_and_its_distance_are_exact(case, dtype):
    x = torch.randn(700, 20, generator=torch.Generator().manual_seed(0), dtype=dtype)
    x = {"far": x + 1e6, "ties": x.round(), "tiny": x * 1e-22, "huge": x * 3e18}.get(case, x)
    points = x[:30].clone()
    if case == "near ties":
        points[15:] = points[:15] * (1 + torch.finfo(dtype).eps)
    if case == "outlier":
        points[0] = 1e9
    if case == "nan":
        x[40, 0], x[41, 0] = torch.nan, torch.inf
    with torch.no_grad(), torch.autocast("cpu", enabled=case == "autocast"):
        found, exact = centres.SquaredDistances(points)(x), centres._exact(x, points)
    torch.testing.assert_close(tuple(found.min(1)), tuple(exact.min(1)), rtol=0, atol=0, equal_nan=True)
    torch.testing.assert_close(found, exact, rtol=1e-4, atol=0, equal_nan=True)
