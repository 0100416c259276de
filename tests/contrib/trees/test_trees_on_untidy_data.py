"""Boosted trees on skewed columns, sentinels, missing values and categories, and with many losses."""

import json
import warnings
from functools import partial

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.contrib.trees.quantile_bins import PASSES, PROBES

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error:.*(one bin|has grown)"),
              pytest.mark.filterwarnings("ignore:.*unscaled")]

N = 1500
RANDOM = np.random.default_rng(0)
X, NOISE, U = RANDOM.normal(size=(N, 3)), RANDOM.normal(size=N), RANDOM.random(N)
Z, TEST, SIGNAL = X[:, 0], np.arange(N) >= 1200, 3 * X[:, 0] + X[:, 1]
RARE = (Z + NOISE > 1.5).astype(int)
COLUMNS = {   # Z > 0.3 can be read from each
    "log-normal": np.exp(3 + 5 * Z), "negative": -np.exp(-4 * Z), "timestamps": 1.7e9 + 1e5 * Z,
    "9999": np.where(U < 0.01, 9999, np.ceil(2 * (Z - 0.3))), "1e9": np.where(U < 0.01, 1e9, Z),
    "two codes": np.select([U < 0.01, U > 0.99], [-1e9, 99999], Z), "tiny": np.where(U < 0.01, 1e6, 1e-6 * Z),
    "mostly zero": np.where(Z < 0, 0, np.exp(6 * Z)), "missing": np.where(Z > 0.3, np.nan, NOISE),
    "categories": np.where(Z > 0.3, "yes", np.where(U < 0.5, "no", "never"))}
CENTRAL = fl.Mean(weights="uniform", denominator="expected")


def arrays(x=X, y=RARE, **options):
    return fl.from_arrays(x, y, test=TEST, validation=0, **options)


def table(column):
    frame = pd.DataFrame({"amount": COLUMNS[column], "noise": X[:, 1], "y": (Z > 0.3).astype(int)})
    return frame, fl.from_frame(frame, "y", test=TEST, validation=0)


def experiment(task, by=None, **changes):
    """Two clients, which hold the lower and the upper values of `by`; one if it is None."""
    order = np.argsort((U if by is None else by)[~TEST], kind="stable")
    shards = [shard.tolist() for shard in np.split(order, [] if by is None else [1000])]
    return fl.Experiment(task=task, partition=shards, net=fl.TreeEnsemble(depth=2, max_trees=20), rounds=8,
                         local=fl.BoostedTrees(), evaluate={"every": 100}).changed(**changes)


@pytest.fixture
def go(tmp_path):
    folders = (tmp_path / str(i) for i in range(100))
    return lambda *args, **changes: fl.run(experiment(*args, **changes), out=next(folders), progress=False)


def outputs(run, x=X):
    model = run.model()
    return model(torch.tensor(x).float().to(model.edges)).detach().numpy()


def pinball(output, y, q=0.9):
    error = y - output
    return torch.maximum(q * error, (q - 1) * error).mean()


@pytest.mark.parametrize("column", [
    "log-normal", "two codes", "missing",
    *(pytest.param(column, marks=pytest.mark.release)
      for column in ("negative", "timestamps", "9999", "1e9", "tiny", "mostly zero", "categories"))])
def test_one_threshold_is_found_in_any_column(go, column):
    frame, task = table(column)
    run = go(task, Z, **{"local.lr": 1})
    assert (run.predict(frame[TEST]) == frame.y[TEST]).mean() > 0.96


def test_bins_are_the_pooled_quantiles_also_under_secure_aggregation(go):
    x = np.c_[np.exp(4 * Z), 1 + np.floor(10 * U) * 2.0**-23, np.where(U < 0.01, 9999, np.floor(10 * U)), U < 0.003,
              np.where(U < 0.9, 0, np.exp(Z)), np.ones(N)].astype(np.float32)
    edges = go(arrays(x), Z, rounds=5, encode=fl.SecureAggregation(), aggregate=CENTRAL).model().edges
    assert torch.equal(edges, go(arrays(x), rounds=5).model().edges)
    pairs = zip(edges.numpy(), x[~TEST].T, strict=True)
    sizes = [np.unique(np.searchsorted(*pair), return_counts=True)[1] for pair in pairs]
    assert [*map(len, sizes)] == [32, 10, 11, 2, 32, 1] and sizes[0] == pytest.approx(1200 / 32, rel=0.1)


def test_the_counts_of_every_cohort_place_the_bins(go):
    shards = [shard.tolist() for shard in np.split(np.argsort(Z[~TEST]), 4)]
    run = go(arrays(np.exp(Z)[:, None]), partition=shards, rounds=5, **{"schedule.sampler": fl.UniformSampler(m=2)})
    seen = sorted({i for event in run.events if getattr(event, "cohort", None) and event.round <= 4
                   for i in event.cohort})
    edges = run.model().edges[0].numpy()
    assert len(seen) > 2 and all(len({*np.searchsorted(edges, np.exp(Z[shards[i]]))}) >= 4 for i in seen)


def test_counts_probes_and_edges_are_in_the_bytes(go):
    run, probes = go(arrays(), Z, rounds=6), [PROBES * r for r in range(1, PASSES + 1)] + [0, 0]
    each = 2 * 4   # clients, and bytes per value
    assert [*run.history.bytes_up] == [each * 3 * (nodes * 32 * 2 + n + (n > 0))
                                       for nodes, n in zip([1, 2] * 3, probes, strict=True)]
    assert [*run.history.bytes_down] == [each * (3 * n + 3 * 31 * moved + new) for n, moved, new in zip(
        probes, [0, 1, 1, 1, 1, 0], [0, 2, 8, 2, 8, 2], strict=True)]


def test_the_counts_are_clipped_and_noised_with_the_update(go):
    task, grid = table("log-normal")[1], go(arrays(X[:, :2]), rounds=1, **{"net.binning": "grid"}).model().edges
    with warnings.catch_warnings(action="ignore"):
        slight, heavy = (go(task, Z, aggregate=CENTRAL, privatise=fl.CentralDP(clip=0.1, noise_multiplier=noise))
                         for noise in (0.01, 10))
    assert slight.history.accuracy.iloc[-1] > 0.9
    assert torch.equal(heavy.model().edges, grid)   # counts that noise could have made move no edge


@pytest.mark.parametrize("changes", [{"net.binning": "grid", "rounds": 1}, {"rounds": 2}], ids=["grid", "short"])
def test_a_crowded_bin_is_reported_by_name(go, changes):
    with pytest.warns(UserWarning, match="of 'amount' fall into one bin"):
        go(table("log-normal")[1], **changes)


def test_a_saved_spec_keeps_its_grid_and_its_json():
    fields = json.loads(experiment(arrays()).to_json())
    assert fields["net"].pop("binning") == "quantiles"
    saved = fl.Experiment.from_json(json.dumps(fields))
    assert saved.changed(rounds=2).net.binning is None and json.loads(saved.to_json()) == fields


def focal(output, y):
    each = F.cross_entropy(output, y, reduction="none")
    return ((1 - (-each).exp())**2 * each).mean()


def sample_weighted(output, y):
    return y[:, 1] * (output[:, 0] - y[:, 0])**2


WEIGHTS = torch.tensor([1.0, 9.0], dtype=torch.float64)
ON_A_GRID = {"net.binning": "grid", "rounds": 4, "precision": "float64"}


@pytest.fixture(scope="module")
def with_repeated_samples(tmp_path_factory):
    """The outputs of trees that were trained on nine copies of each sample of the rare class."""
    rows = np.repeat(np.arange(1200), np.where(RARE[~TEST], 9, 1))
    repeated = fl.from_arrays(X[rows], RARE[rows], test=(X[TEST], RARE[TEST]), validation=0)
    e = experiment(repeated, partition=fl.IID(clients=1), **ON_A_GRID)
    return outputs(fl.run(e, out=tmp_path_factory.mktemp("repeated") / "run", progress=False))[:, -1]


@pytest.mark.parametrize("loss", [
    nn.CrossEntropyLoss(weight=WEIGHTS), nn.CrossEntropyLoss(weight=WEIGHTS, reduction="sum"),
    nn.BCEWithLogitsLoss(pos_weight=WEIGHTS[1]), partial(F.cross_entropy, weight=WEIGHTS, reduction="none")],
    ids=["weight", "sum", "pos_weight", "function"])
def test_class_weights_equal_repeated_samples(go, loss, with_repeated_samples):
    found = outputs(go(arrays(loss=loss), RARE, **ON_A_GRID))[:, -1]
    np.testing.assert_allclose(found, with_repeated_samples, atol=1e-9)


@pytest.mark.release
@pytest.mark.parametrize("y, options", [
    (np.digitize(SIGNAL, [-2, 4]), {"loss": nn.CrossEntropyLoss(torch.tensor([0.0, 1, 7]), label_smoothing=0.1)}),
    (np.c_[SIGNAL, U], {"loss": sample_weighted, "kind": "other"}), (SIGNAL, {"loss": nn.HuberLoss()}),
    (RARE, {"loss": nn.MultiMarginLoss()}), (X[:, :2], {})],
    ids=["three classes", "sample weights", "huber", "hinge", "two targets"])
def test_the_partition_does_not_matter(go, y, options):
    task, changes = arrays(y=y, **options), {"rounds": 6, "precision": "float64"}
    pooled = outputs(go(task, **changes))
    assert pooled.std(0).max() > 0.05
    np.testing.assert_allclose(outputs(go(task, SIGNAL, **changes)), pooled, atol=1e-9)


@pytest.mark.parametrize("loss, y, reference", [
    pytest.param(nn.MSELoss(), 2000 + SIGNAL + NOISE, {}, marks=pytest.mark.release),
    pytest.param(nn.L1Loss(), 1e5 * (SIGNAL + NOISE), {"loss": "absolute_error"}, marks=pytest.mark.release),
    pytest.param(nn.HuberLoss(), SIGNAL + NOISE + 200 * ((U < 0.05) & ~TEST), {"loss": "absolute_error"},
                 marks=pytest.mark.release),
    (pinball, 1e-4 * (SIGNAL + NOISE), {"loss": "quantile", "quantile": 0.9}),
    (nn.PoissonNLLLoss(), RANDOM.poisson(np.exp(4 + Z)) * 1.0, {"loss": "poisson"})],
    ids=["offset", "l1", "huber", "quantile", "poisson"])
def test_a_loss_falls_as_far_as_in_scikit_learn(go, loss, y, reference):
    run = go(arrays(y=y, loss=loss, kind="regression"), Z, rounds=30)
    pooled = HistGradientBoostingRegressor(learning_rate=0.3, max_iter=15, max_depth=2, max_bins=32, **reference)
    link = np.log if reference.get("loss") == "poisson" else np.asarray
    first, *_, last = map(link, pooled.fit(X[~TEST], y[~TEST]).staged_predict(X[TEST]))
    ours, first, last = (float(loss(torch.tensor(each).double().ravel(), torch.tensor(y[TEST])))
                         for each in (outputs(run, X[TEST]), first, last))
    np.testing.assert_allclose(np.ravel(run.predict(X)), outputs(run).ravel(), rtol=1e-5)
    assert ours < last + 0.1 * (first - last)


@pytest.mark.parametrize("loss", [focal, nn.CrossEntropyLoss(torch.tensor([1 / 600, 1 / 600]))],
                         ids=["focal", "tiny weights"])
def test_other_losses_classify(go, loss):
    y = (SIGNAL + NOISE > 0).astype(int)
    pooled = HistGradientBoostingClassifier(learning_rate=0.3, max_iter=6, max_depth=2).fit(X[~TEST], y[~TEST])
    assert go(arrays(y=y, loss=loss), y, rounds=12).history.accuracy.iloc[-1] > pooled.score(X[TEST], y[TEST]) - 0.03


@pytest.mark.parametrize("y, loss", [
    (RARE, partial(F.cross_entropy, weight=WEIGHTS)), (RARE, nn.NLLLoss()), (RARE, nn.BCELoss()),
    (SIGNAL, lambda output, y: ((output[:, 0] - y)**2).mean().sqrt()),
    (SIGNAL, lambda output, y: ((output[:, 0] - y)**2).sum()),
    (SIGNAL, lambda output, y: (output[:, 0].sqrt() - y).abs().mean())],
    ids=["weighted mean", "unbounded", "probabilities", "rmse", "sum", "positive outputs"])
def test_a_loss_that_cannot_work_is_refused(y, loss):
    assert any("loss" in problem.lower() for problem in experiment(arrays(y=y, loss=loss)).problems())


def test_a_growing_loss_is_reported(go):
    with pytest.warns(UserWarning, match=r"has grown.*local\.lr"):
        go(arrays(y=SIGNAL), rounds=4, **{"local.lr": 3})
