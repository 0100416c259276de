"""`fl.sweep(tune=...)` chooses each combination's settings on validation samples, with seeds that are not reported."""

import itertools
import math

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.studies.tune import NOT_COVERED

BASE = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.Dirichlet(clients=3), rounds=2,
                     local=fl.SGD(batch=128), evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
RATES = [0.001, 1, 100]
CALLS = itertools.count()
pytestmark = pytest.mark.filterwarnings("ignore:the best value")


class Fragile(fl.Method):
    mu: float = 0.0

    def before(self, server):
        if self.lr > 10:
            raise ValueError("diverged")


def tuned(out, methods=("fedavg",), rates=RATES, base=BASE, tune_seeds=1, **more):
    return fl.sweep(base, {"method": methods}, seeds=1, out=out, progress=False, tune={"local.lr": rates, **more},
                    tune_seeds=tune_seeds)


@pytest.mark.slow
def test_each_method_and_setting_gets_the_best_candidate_of_an_independent_search(tmp_path):
    found = fl.sweep(BASE, {"method": ["fedavg", "ditto"], "partition.alpha": [0.1, 10]}, seeds=2, progress=False,
                     out=tmp_path / "sweep", tune={"local.lr": RATES})
    assert set(found.data.seed) == {0, 1} and "accuracy" not in found.trials
    for i in (1, 2):   # each method and each setting
        row = found.data.iloc[2 * i]
        e = fl.open_run(found.path / row["folder"]).experiment
        each = np.array([[fl.run(e.changed(seed=seed, **{"local.lr": lr}), tmp_path / f"{i}-{lr}-{seed}", progress=False
                                 ).history.mean_client.iloc[-1] for seed in (1000, 1001, 1002)] for lr in RATES])
        scores, trials = each.mean(1), found.trials[3 * i:3 * i + 3]
        assert np.allclose([trials.validation, trials.validation_std], [scores, each.std(1, ddof=1)], rtol=1e-12)
        assert e.local.lr == row["local.lr"] == RATES[np.argmax(scores)] and e.evaluate == BASE.evaluate
    chosen = found.trials[found.trials.chosen]
    assert chosen["local.lr"].tolist() == found.data["local.lr"][::2].tolist()
    assert fl.open_run(found.path / chosen.folder.iloc[0]).experiment.seed == 1000
    assert all(note in found.summary().caption and note in found.methods_text() for note in found.notes)
    assert NOT_COVERED not in found.notes and f"{100 * chosen.validation_std.max():.1f}%" in found.summary().caption


@pytest.mark.slow
def test_a_new_search_scores_the_last_rounds(tmp_path):
    base = BASE.changed(rounds=12)
    curve = fl.run(base.changed(seed=1000, **{"local.lr": 0.1}), tmp_path / "run", progress=False).history.mean_client
    assert curve.iloc[-3:].mean() != curve.iloc[-1]
    new = tuned(tmp_path / "new", rates=[0.1, 1], base=base)
    assert new.trials.validation[0] == pytest.approx(curve.iloc[-3:].mean())



@pytest.mark.slow
def test_the_test_set_has_no_say(tmp_path):
    x = np.random.default_rng(0).normal(size=(300, 2)).astype("float32")
    y = (x[:, 0] > 0).astype(int)
    trials = []
    for i, labels in enumerate([y[200:], 1 - y[200:]]):
        base = BASE.changed(task=fl.from_arrays(x[:200], y[:200], test=(x[200:], labels)), partition=fl.IID(clients=2),
                            rounds=4, **{"evaluate.patience": 1})
        trials.append(tuned(tmp_path / str(i), base=base).trials)
    assert trials[0].equals(trials[1])


@pytest.mark.slow
def test_lower_is_better_for_an_error(tmp_path):
    x = np.random.default_rng(0).normal(size=(200, 2)).astype("float32")
    base = BASE.changed(task=fl.from_arrays(x, x[:, 0] * 2), partition=fl.IID(clients=2))
    found = tuned(tmp_path, rates=[1e-4, 0.3], base=base)
    assert found.data["local.lr"][0] == 0.3 and found.trials.validation.idxmin() == 1


@pytest.mark.slow
def test_the_edge_is_reported_and_a_wider_grid_reuses_the_trials(tmp_path):
    with pytest.warns(match="edge"):
        narrow = tuned(tmp_path, rates=[0.001, 0.01])
    assert narrow.data["local.lr"][0] == 0.01 and "0.01†" in narrow.summary().caption
    written = {path: path.stat().st_mtime_ns for path in tmp_path.rglob("events.jsonl")}
    wide = tuned(tmp_path, rates=[0.001, 0.01, 1, 100])
    assert wide.data["local.lr"][0] == 1 and "†" not in wide.summary().caption
    assert wide.data.accuracy[0] > narrow.data.accuracy[0]
    assert written == {path: path.stat().st_mtime_ns for path in written}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Fragile with local.lr")
def test_candidates_may_diverge_or_raise(tmp_path):
    base = BASE.changed(**{"local.weight_decay": 10.0, "local.batch": 8})
    found = tuned(tmp_path / "some", ["fedavg", Fragile], [0.01, 100], base)
    assert found.trials.status.tolist() == ["finished", "failed"] * 2 and set(found.data["local.lr"]) == {0.01}
    with pytest.warns(match="every candidate"):
        found = tuned(tmp_path / "all", [Fragile], [50, 100])
    assert found.data.status[0] == "finished" and not found.trials.chosen.any() and "untuned" in found.notes[0]


class Unlucky(fl.Method):
    def before(self, server):
        if self.lr == 1 and next(CALLS) == 1:   # in its second seed
            raise ValueError("diverged")


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
def test_one_seed_that_fails_rules_a_candidate_out(tmp_path):
    found = tuned(tmp_path, [Unlucky], [0.001, 1], BASE.changed(rounds=1), tune_seeds=2)
    assert found.trials.status.tolist() == ["finished", "failed"] and found.data["local.lr"][0] == 0.001
    assert found.trials.folder[1].endswith("seed-1001") and math.isnan(found.trials.validation[1])


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [0, 1001, 2.0, True, "3"])
def test_the_number_of_seeds_is_checked(tmp_path, seeds):
    with pytest.raises(fl.BadInput, match="tune_seeds"):
        tuned(tmp_path, tune_seeds=seeds)


def excluding_a_client(flipped, kind):
    """Three clients, of which 0 never takes part. The inputs of one have the opposite sign."""
    x, client = np.random.default_rng(0).normal(size=(400, 4)).astype("float32"), np.arange(300) % 3
    sign = (x[:, 0] > 0).astype(int)
    many = np.where(np.arange(400) % 4, sign, np.arange(400) // 4)   # two are common, or every accuracy would be 0
    y = {"regression": x[:, 0], "many classes": many}.get(kind, sign)
    inputs = np.where((client == flipped)[:, None], -x[:300], x[:300])
    task = fl.from_arrays(inputs, y[:300], client=client, test=(x[300:], y[300:]))
    changes = {"personalised": {"personalise": fl.FineTune()}, "few evaluated": {"evaluate.clients": 1}}.get(kind, {})
    return fl.Experiment(task=task, net=fl.Logistic(), schedule=fl.Synchronous(clients=(1, 2))).changed(
        rounds=1, **changes)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:test has labels")
@pytest.mark.parametrize("kind", [
    "classes", *(pytest.param(kind, marks=pytest.mark.release)
                 for kind in ("regression", "many classes", "personalised", "few evaluated"))])
def test_a_client_that_takes_no_part_has_no_say(tmp_path, kind):
    def scores(flipped):
        base = excluding_a_client(flipped, kind)
        swept = fl.sweep(base, {"rounds": [1]}, 1, tmp_path / str(flipped), tune={"local.lr": [base.local.lr]},
                         tune_seeds=1)
        alone = fl.tune(base, 600, fixed=("net", "local.epochs"), tune_seeds=1)
        found = [swept.trials.validation[0], *(trial.held_out for trial in alone.trials)]
        assert np.isfinite(found).all() and (kind == "few evaluated" or found[0] == pytest.approx(found[1], rel=1e-12))
        return found

    assert scores(0) == scores(None) != scores(1)


@pytest.mark.slow
def test_the_caption_lists_values_by_method_wherever_its_axis_is(tmp_path):
    found = fl.sweep(BASE, {"local.epochs": [1, 2], "method": ["fedavg"]}, seeds=1, out=tmp_path, progress=False,
                     tune={"local.lr": np.array([1 / 3])})
    assert "FedAvg (0.333)" in found.notes[0] and set(found.data["local.lr"]) == {1 / 3}


@pytest.mark.slow
def test_epsilon_does_not_cover_the_search(tmp_path):
    assert NOT_COVERED in tuned(tmp_path, rates=[0.1],
                                base=BASE.changed(local=fl.PrivateSGD(batch=128, noise_multiplier=1.0))).notes


@pytest.mark.parametrize("tune, changes, said", [
    ([0.1], {}, "tune"), ({"local.lr": 0.1}, {}, "tune: local.lr"), ({"local.lr": []}, {}, "tune: local.lr"),
    ({"local.lr": [-1]}, {}, "-1"), ({"local.lrr": [1]}, {}, "local.lrr"), ({"rounds": [1]}, {}, "rounds"),
    ({"local.epochs": [1]}, {}, "local.epochs"), ({1: [1]}, {}, "tune"),
    ({"local.lr": [1]}, {"evaluate.validation": 0}, "validation")])
def test_bad_input_is_refused_before_the_first_run(tmp_path, tune, changes, said):
    with pytest.raises(fl.BadInput, match=said):
        fl.sweep(BASE.changed(**changes), {"local.epochs": [1]}, out=tmp_path / "none", tune=tune)
    assert not (tmp_path / "none").exists()
