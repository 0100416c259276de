"""Federated gradient boosting against a plain recursive implementation and scikit-learn."""

from functools import partial

import numpy as np
import pytest
import torch
from scipy.special import expit, softmax
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.runs.report.summaries import convergence_summary

from ...gpu.stand_in import Card

pytestmark = pytest.mark.slow

RANDOM = np.random.default_rng(0)
X = RANDOM.normal(size=(700, 5)).astype(np.float32)
SIGNAL = X[:, 0] * X[:, 1] + np.sin(2 * X[:, 2]) + X[:, 3] + 0.5 * RANDOM.normal(size=700)
# Balanced, because scikit-learn starts from the best constant, and classification trees from zero.
TARGETS = {"binary": (np.median(SIGNAL[:600]) < SIGNAL).astype(int), "regression": SIGNAL - SIGNAL[:600].mean(),
           "three classes": np.digitize(SIGNAL, np.quantile(SIGNAL[:600], [1 / 3, 2 / 3]))}
SHARDS = np.split(np.argsort(SIGNAL[:600]), [40, 200, 420])   # as non-IID as can be
LEARNT = {"net.binning": "quantiles"}
CENTRAL = fl.Mean(weights="uniform", denominator="expected")
each_kind = pytest.mark.parametrize("kind", TARGETS)


def experiment(kind="binary", x=X, **changes):
    task = fl.from_arrays(x, TARGETS[kind], test=np.arange(700) >= 600, validation=0, scale_targets=False)
    return fl.recipe("boosted-trees").changed(**{
        "task": task, "partition": [shard.tolist() for shard in SHARDS], "rounds": 9, "precision": "float64",
        "net": fl.TreeEnsemble(max_trees=4, depth=3, bins=16, binning="grid"), "local.min_hessian": 4.1,
        "evaluate.every": 100} | changes)


@pytest.fixture
def go(tmp_path):
    folders = (tmp_path / str(i) for i in range(100))
    return lambda *args, device=None, **changes: fl.run(experiment(*args, **changes), out=next(folders),
                                                        progress=False, device=device)


def margins(run, x=X):
    return run.model().margins(torch.tensor(x).double()).detach().numpy()


def binned(run):
    return (X[:, :, None] > run.model().edges.numpy()).sum(2)


def derivatives(kind, margin):
    y = TARGETS[kind][:, None]
    p, y = (expit(margin), y) if kind == "binary" else (softmax(margin, axis=1), y == np.arange(3))
    return p - y, p * (1 - p)


def grow(bins, g, h, here, cohorts, value=None):
    """A tree's value for each sample, by trying every split. `cohorts` mark the samples that each level sees."""
    if not cohorts:
        return here * value
    seen = here & cohorts[0]

    def step(some):
        return -g[some].sum() / (h[some].sum() + 1)

    value, best, sides = 0.3 * step(seen) if value is None else value, -g[seen].sum() * step(seen), [here]
    for right in (column >= split for column in bins.T for split in range(1, 16)):
        score = sum(-g[seen & side].sum() * step(seen & side) for side in (~right, right))
        if min(h[seen & right].sum(), h[seen & ~right].sum()) >= 4.1 and score > best + 1e-12:
            best, sides = score, [here & ~right, here & right]
    values = [0.3 * step(seen & side) for side in sides] if len(sides) == 2 else [value]
    return sum(grow(bins, g, h, side, cohorts[1:], value) for side, value in zip(sides, values, strict=True))


def cohorts(run):
    return [event.cohort for event in run.events if isinstance(event, RoundEnded)]


@pytest.mark.parametrize("kind", [kind for kind in TARGETS if kind != "regression"])   # which starts at a constant
def test_equals_a_plain_implementation_with_sampled_clients(go, kind):
    # The third tree is incomplete.
    run = go(kind, rounds=8, **{"schedule.sampler": fl.UniformSampler(m=3), "net.binning": "grid"})
    seen = [np.isin(np.arange(700), np.concatenate([SHARDS[i] for i in ids])) for ids in cohorts(run)]
    expected = np.zeros_like(margins(run))
    for first in (0, 3, 6):
        expected += np.stack([grow(binned(run), g, h, np.ones(700, bool), seen[first:first + 3])
                              for g, h in zip(*(d.T for d in derivatives(kind, expected)), strict=True)], axis=1)
    np.testing.assert_allclose(margins(run), expected, atol=1e-6)
    assert run.history.trees.iloc[-1] == 3 * expected.shape[1]


@each_kind
def test_equals_scikit_learn_on_the_same_bins(go, kind):
    run = go(kind, **{"local.min_hessian": 1e-3})
    regression = kind == "regression"   # its loss is half the squared error
    reference = (HistGradientBoostingRegressor if regression else HistGradientBoostingClassifier)(
        learning_rate=0.3, max_iter=3, max_depth=3, min_samples_leaf=1, l2_regularization=0.5 if regression else 1,
        early_stopping=False).fit(bins := binned(run)[:600], TARGETS[kind][:600])
    expected = reference.predict(bins) if regression else reference.decision_function(bins)
    np.testing.assert_allclose(margins(run)[:600].squeeze(), expected, atol=1e-5)
    np.testing.assert_allclose(run.predict(X[:600]), reference.predict(bins), atol=1e-5)


def test_a_returning_client_downloads_what_it_missed(go):
    run = go("three classes", **{"schedule.sampler": fl.UniformSampler(m=2)})
    new = [2, 4, 8 + 8] * 3   # values that each round adds to a tree: two per node, and at last the leaves
    known, down = [0] * 4, []
    for done, ids in enumerate(cohorts(run)):
        down.append(sum(3 * 8 * sum(new[known[i]:done]) for i in ids))
        known = [done if i in ids else old for i, old in enumerate(known)]
    assert [*run.history.bytes_down] == down and len({*map(tuple, cohorts(run))}) > 2
    assert [*run.history.bytes_up] == [2 * nodes * 3 * 5 * 16 * 2 * 8 for nodes in (1, 2, 4) * 3]
    with_dropouts = go(**{"schedule.dropout": 0.4})
    assert [*with_dropouts.history.bytes_down] == [4 * 8 * values for values in (0, *new[:-1])]


@pytest.mark.filterwarnings("error:.*one bin")
def test_bins_are_fixed_or_from_declared_public_samples(go):
    scaled, public = X * [1, 0.001, 1, 20, 1], {"net.public_samples": 100, "partition": fl.IID(clients=3)}
    with pytest.warns(UserWarning, match=r"feature 1, feature 3 .*net\.public_samples"):
        fixed, placed = go("binary", scaled, rounds=1), go("binary", scaled, rounds=3, **public)
    assert torch.equal(fixed.model().edges, go(rounds=1).model().edges)
    np.testing.assert_allclose(margins(placed, scaled), margins(go(rounds=3, **public)), atol=1e-9)
    assert "pretraining samples" in str(placed.privacy_report()) and placed.clients.train.sum() == 500


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_the_histograms_are_clipped_and_noised(go):
    go = partial(go, rounds=6, **LEARNT)
    clean = go()
    clipped = go(privatise=fl.CentralDP(clip=10, noise_multiplier=0), aggregate=CENTRAL)
    np.testing.assert_allclose(margins(clipped), margins(clean), atol=1e-9)
    # About half of the noisy hessian sums are negative.
    noisy = go(privatise=fl.CentralDP(epsilon=1, secret_noise=False), aggregate=CENTRAL,
               **{"schedule.sampler": fl.PoissonSampler(q=0.4)})
    assert noisy.status == "finished" and 0.1 < abs(margins(noisy) - margins(clean)).max() < np.inf


def test_extends_bit_for_bit_within_its_room_and_exports(go, tmp_path):
    sampled = {"schedule.sampler": fl.UniformSampler(m=2)} | LEARNT
    whole, half = go(**sampled), go(rounds=2, **sampled)   # while the bins still move
    extended = fl.open_run(half.path).resume(rounds=9, progress=False)
    np.testing.assert_array_equal(margins(extended), margins(whole))
    assert [*extended.history.bytes_down] == [*whole.history.bytes_down]
    with pytest.raises(fl.BadInput, match=r"net\.max_trees"):
        fl.open_run(half.path).resume(rounds=13)
    exported = torch.export.load(whole.save_model(tmp_path / "model") / "model.pt2").module()
    np.testing.assert_array_equal(exported(torch.tensor(X).double()).argmax(1), whole.predict(X))
    summary = convergence_summary(whole.experiment, whole.events)
    assert summary.value == f"{whole.history.accuracy.iloc[-1]:.1%}" and summary.note.endswith(" 3")


@pytest.mark.release
@pytest.mark.parametrize("precision", ["float32", "bf16-mixed"])
def test_other_precisions(go, precision):
    assert (go(precision=precision, **LEARNT).predict(X) == go(**LEARNT).predict(X)).mean() > 0.98


@pytest.mark.release
@pytest.mark.parametrize("bins", [{"net.public_samples": 50}, LEARNT], ids=["public", "learnt"])
def test_on_a_gpu(go, bins):
    changes = {**bins, "partition": fl.IID(clients=3), "schedule.sampler": fl.UniformSampler(m=2)}
    with Card():
        run = go("three classes", device="cuda", **changes)
    np.testing.assert_allclose(margins(run), margins(go("three classes", **changes)), atol=1e-9)


@pytest.mark.parametrize("changes", [
    {"net": "mlp"}, {"net": "centres"}, {"local": "sgd"}, {"local": "k_means"}, {"server": "server_momentum"},
    {"rounds": 13},
    {"fairness": "reweigh"}, {"schedule": "buffered_async"}, {"distribute": "own_models"}, {"local.batch": 8}],
    ids=lambda changes: "-".join(changes))
def test_what_cannot_work_is_refused_before_the_run(changes):
    [path] = changes
    assert any(path.partition(".")[0] in str(problem) for problem in experiment().problems(**changes))
