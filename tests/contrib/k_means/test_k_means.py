"""Federated k-means against scikit-learn, with its bytes, its reports and the settings next to it."""


import inspect
import re
from contextlib import nullcontext

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn.cluster import KMeans
from sklearn.datasets import load_digits, make_blobs
from sklearn.metrics import adjusted_rand_score
from torch.utils.data import Dataset

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.runs.report.headline_metric import headline_of

from ...gpu.stand_in import Card

X, Y = (values[:400] for values in load_digits(return_X_y=True))
X = X / 16
INIT = np.random.default_rng(0).random((6, 64)) * 0.1 + X.mean(0)
TEST = np.arange(400) >= 300
CENTRAL = fl.Mean(weights="uniform", denominator="expected")


def experiment(**changes):
    return fl.recipe("k-means").changed(**{
        "task": fl.from_arrays(X, Y, test=TEST, validation=0), "partition": fl.IID(clients=4), "rounds": 4,
        "net": fl.Centres(clusters=6, init=INIT), "precision": "float64", "evaluate.every": 100} | changes)


@pytest.fixture
def go(tmp_path):
    folders = (tmp_path / str(i) for i in range(100))
    return lambda device=None, **changes: fl.run(experiment(**changes), out=next(folders), progress=False,
                                                 device=device)


def centres(run):
    return run.model().centres.detach().numpy()


def lloyd(x, init=INIT, rounds=4):
    return KMeans(len(init), init=init, n_init=1, max_iter=rounds, tol=0).fit(x)


@pytest.mark.slow
@pytest.mark.parametrize("changes", [
    {"partition": fl.Dirichlet(clients=4, alpha=0.1), "aggregate": fl.Mean()},
    {"partition": [range(1), range(1, 30), range(30, 300)]}], ids=["non-IID and weighted", "unequal"])
def test_equals_scikit_learn_on_the_pooled_data(go, changes):
    run, pooled = go(**changes), lloyd(X[:300])
    np.testing.assert_allclose(centres(run), pooled.cluster_centers_, atol=1e-12)
    np.testing.assert_array_equal(run.predict(X[300:]), pooled.predict(X[300:]))
    last = run.history.iloc[-1]
    assert last.inertia == pytest.approx(-pooled.score(X[300:]) / 100)
    assert last.adjusted_rand == pytest.approx(adjusted_rand_score(Y[300:], pooled.predict(X[300:])))
    assert run.metric == headline_of(run.experiment, run.events).column == "inertia"
    assert "accuracy" not in run.history.dropna(axis=1, how="all")


@pytest.mark.slow
def test_an_empty_cluster_stays_or_is_reseeded(go):
    net = fl.Centres(clusters=7, init=np.vstack([INIT, np.full(64, 9.0)]))
    kept, reseeded = go(net=net, local=fl.KMeans(reseed=False)), go(net=net)
    # scikit-learn would move it to a sample, which the server does not have.
    np.testing.assert_allclose(centres(kept), np.vstack([lloyd(X[:300]).cluster_centers_, np.full(64, 9)]), atol=1e-12)
    assert [*kept.history.empty_clusters] == [1, 1, 1, 1] and [*reseeded.history.empty_clusters] == [1, 0, 0, 0]


@pytest.mark.slow
def test_sampled_clients_equal_a_plain_loop(go):
    shards = np.array_split(np.arange(300), 4)
    run = go(partition=[*map(list, shards)], schedule=fl.Synchronous(sampler=fl.UniformSampler(m=2)))
    expected = INIT
    for event in (event for event in run.events if isinstance(event, RoundEnded)):
        assert len(event.cohort) == 2
        expected = lloyd(X[np.concatenate([shards[i] for i in event.cohort])], expected, 1).cluster_centers_
    np.testing.assert_allclose(centres(run), expected, atol=1e-12)
    assert {*run.history.bytes_down} == {2 * 6 * 64 * 8} and {*run.history.bytes_up} == {2 * 6 * 65 * 8}


@pytest.mark.slow
@pytest.mark.parametrize("scale, shift", [(1, 50), (0.001, 0)])
def test_unlabelled_data_on_any_scale(go, scale, shift):
    x, blob = make_blobs(300, centers=[[0, 0], [8, 0]], random_state=0)
    x = scale * x + shift
    run = go(task=fl.from_arrays(x), partition=fl.IID(clients=2), net=fl.Centres(clusters=2), rounds=8,
             precision="float32")
    assert adjusted_rand_score(blob, run.predict(x)) == 1 and "adjusted_rand" not in run.history
    assert run.views["centres"][-1][1].kind == "points" and "<svg" in run._repr_html_()
    with pytest.raises(fl.BadInput, match="no targets"):
        fl.Experiment(task=fl.from_arrays(x))


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*no client participated")
def test_neither_targets_nor_samples_reach_the_initial_centres(go):
    regression = go(task=fl.from_arrays(X, np.linspace(0, 900, 400), test=TEST, validation=0))
    np.testing.assert_array_equal(regression.predict(X), lloyd(X[:300]).predict(X))
    nobody = fl.Synchronous(sampler=fl.PoissonSampler(q=1e-6))
    first, second = (go(task=fl.from_arrays(x), net=fl.Centres(), schedule=nobody, rounds=1) for x in (X, 1 - X))
    np.testing.assert_array_equal(centres(first), centres(second))


class Images(Dataset):
    def __len__(self):
        return 100

    def __getitem__(self, i):
        return torch.tensor(X[i]).view(1, 8, 8) + 0 * torch.rand(()), int(Y[i])


@pytest.mark.slow
def test_images_of_a_dataset(go):
    run = go(task=fl.from_datasets(Images(), test=Images(), validation=0))
    np.testing.assert_allclose(centres(run), lloyd(X[:100]).cluster_centers_, atol=1e-12)
    assert np.shape(run.views["centres"][-1][1].values) == (1, 2 * 9, 5 * 9) and "<svg" in run._repr_html_()


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_the_statistics_are_summed_securely_clipped_and_noised(go):
    clean = go()
    np.testing.assert_allclose(centres(go(encode=fl.SecureAggregation())), centres(clean), atol=1e-3)
    clipped = go(privatise=fl.CentralDP(clip=10, noise_multiplier=0), aggregate=CENTRAL)
    np.testing.assert_allclose(centres(clipped), centres(clean), atol=1e-12)
    noisy = go(privatise=fl.CentralDP(epsilon=1, secret_noise=False), aggregate=CENTRAL)
    assert 0.1 < abs(centres(noisy) - centres(clean)).max() < np.inf


@pytest.mark.slow
def test_the_exported_model_assigns_the_same_clusters(go, tmp_path):
    run = go(net=fl.Centres(), rounds=1)
    folder = run.save_model(tmp_path / "model")
    exported = torch.export.load(folder / "model.pt2").module()
    np.testing.assert_array_equal(exported(torch.tensor(X)), run.predict(X))


@pytest.mark.release
def test_on_a_gpu(go):
    with Card():
        run = go("cuda", net=fl.Centres())
    np.testing.assert_allclose(centres(run), centres(go(net=fl.Centres())), atol=1e-12)


@pytest.mark.slow
@pytest.mark.parametrize("changes", [
    {"net": "mlp"}, {"net": "tree_ensemble"}, {"local": "sgd"}, {"server": "adam"}, {"server.lr": 0.5},
    {"fairness": "parity_penalty"}, {"distribute": "local_layers"}, {"personalise": "fine_tune"},
    {"schedule": "buffered_async"},
    {"attack": "label_flip"}, {"probe": "gradient_inversion"}, {"local.lr": 0.1}, {"local.epochs": 2},
    {"net.clusters": 5}, {"net.init": INIT[:, :9]}], ids=lambda changes: "-".join(changes))
def test_what_cannot_work_is_refused_before_the_run(changes):
    [path] = changes
    assert any(path.partition(".")[0] in str(problem) for problem in experiment().problems(**changes))


@pytest.mark.parametrize("method", [fl.KMeans, fl.BoostedTrees])
def test_the_methods_use_only_public_names(method):
    source = inspect.getsource(inspect.getmodule(method))
    names = re.findall(r'(?<!")\bfl\.(\w+)', source)   # in quotes it is a key of the catalogue
    assert {*names} <= {*fl.__all__} and not re.search(r"from \.|\._[a-z]", source)


def survey(**columns):
    """Three groups of people, with an income, a category and a column with missing values."""
    random, group = np.random.default_rng(0), np.arange(400) % 3
    return pd.DataFrame({"age": 20 + 20 * group + random.normal(0, 3, 400), "income": random.lognormal(group, 0.4),
                         "region": np.array([*"abc"])[(group + (random.random(400) < 0.2)) % 3],
                         "score": np.where(random.random(400) < 0.2, np.nan, random.normal(group)), "y": group}
                        ).assign(**columns)


@pytest.mark.slow
@pytest.mark.filterwarnings("error:.*dominate")
@pytest.mark.parametrize("columns", [
    {}, {"age": lambda frame: frame.age.where(frame.index % 100 > 0, 9999)},
    {"age": lambda frame: np.exp(frame.income)}], ids=["tidy", "9999", "skewed"])
def test_an_untidy_table_equals_scikit_learn_and_dominant_values_are_named(go, columns):
    task = fl.from_frame(survey(**columns), "y", test=TEST, validation=0)
    x = task.load().x.double().numpy()
    with pytest.warns(UserWarning, match="of 'age' dominate") if columns else nullcontext():
        run = go(task=task, net=fl.Centres(clusters=3, init=x[:3]), partition=fl.Dirichlet(clients=3, alpha=0.1))
    np.testing.assert_allclose(centres(run), lloyd(x, x[:3]).cluster_centers_, atol=1e-12)


BLOBS = make_blobs(300, centers=[[0, 0], [8, 0], [0, 8]], random_state=0)[0]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("x", [
    BLOBS + 1e5, np.r_[BLOBS + 20, np.full((9, 2), 1e9)], np.r_[BLOBS + 20, np.ones((600, 2))]],
    ids=["far from 0", "sentinel", "repeated sample"])
def test_no_cluster_stays_empty(go, x):
    run = go(task=fl.from_arrays(x), partition=fl.IID(clients=2), net=fl.Centres(clusters=4), rounds=14,
             precision="float32")
    assert run.history.empty_clusters.iloc[-1] == 0
