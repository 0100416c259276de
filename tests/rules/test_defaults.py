"""Defaults work without tuning, and explicit values, saved specs and stored sweeps keep their meaning."""

import json
from functools import cache, partial

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn import datasets
from sklearn.linear_model import LogisticRegression
from sklearn.metrics import balanced_accuracy_score
from sklearn.model_selection import train_test_split
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler

import fedlab_widgets as fl
from fedlab_widgets.core.spec import index
from fedlab_widgets.experiments.python_code import expression
from fedlab_widgets.experiments.recipes import BOOK

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
QUIET = {"every": 30, "readings": (fl.Accuracy(),), "record_updates": False}
UNIFORM = fl.Mean(weights="uniform")
PFEDME = {"local": fl.PFedMe(inner_steps=1), "evaluate": fl.Evaluation(test_personalised="always")}


@cache
def wine(**how):
    return fl.from_frame(datasets.load_wine(as_frame=True).frame, "target", **how)


# --- client weights --------------------------------------------------------------------------------------------------

def test_only_methods_that_need_their_own_weights_bring_them():
    methods = [*(entry.load() for entry in index.METHODS.values()),
               *(cls for cls in fl.catalogue("local").values() if issubclass(cls, fl.Method))]
    own = set()
    for cls in methods:
        mean = fl.FedAvg(**cls.method_parts).aggregate if issubclass(cls, fl.Method) else cls().parts.get("aggregate")
        if type(mean) is fl.Mean:
            own.add(cls.__name__)
    # The first two sample clients in their own way, and the others add up statistics.
    assert own == {"FedBuff", "PowerOfChoice", "KMeans", "BoostedTrees"}


@pytest.mark.slow
@pytest.mark.parametrize("method, mean, sampled", [
    (fl.SCAFFOLD(), fl.Mean(), 2), (fl.FedDyn(alpha=1.0), fl.Mean(denominator="expected"), 2),
    (fl.FedDyn(alpha=1.0), UNIFORM, 3)], ids=str)
def test_drift_corrections_find_the_minimum_of_the_weighted_loss(line, played, method, mean, sampled):
    rows = ((1.0, 1, 0), (2.0, 0, 0), (1.0, 0, 0), (1.0, 2, 1), (0.5, 1, 2), (1.0, 1, 2))
    e = line(rows, local=fl.SGD(lr=0.1, steps=4, batch=None, correct=method.parts["correct"]), aggregate=mean,
             schedule=fl.Synchronous(sampler=fl.UniformSampler(m=sampled)), rounds=60,
             evaluate=fl.Evaluation(**QUIET)).experiment
    x, y, client = torch.tensor(rows, dtype=torch.float64).T
    weight = 1 / client.long().bincount()[client.long()] if mean == UNIFORM else 1
    state = [state for _, state in played(e, fl.Stacked())[1] if state is not None][-1]
    assert float(state.model[0]) == pytest.approx(float((weight * x * y).sum() / (weight * x * x).sum()), abs=1e-4)


# --- small tables ----------------------------------------------------------------------------------------------------

def shipped(task, rows=None):
    data = task.load()
    return pd.DataFrame(data.x[:rows].numpy()).add_prefix("x"), pd.Series(data.y[:rows].numpy())


def rare_eights():
    x, digit = datasets.load_digits(return_X_y=True, as_frame=True)
    kept = (digit != 8) | (digit.index % 2 == 0)
    return x[kept], (digit[kept] == 8).astype(int)


def severe_diabetes():
    x, progression = datasets.load_diabetes(return_X_y=True, as_frame=True)
    return x, (progression > progression.quantile(0.85)).astype(int)


TABLES = {**{name: partial(getattr(datasets, f"load_{name}"), return_X_y=True, as_frame=True)
             for name in ("iris", "wine", "breast_cancer", "digits")},
          "5% eights": rare_eights, "15% severe diabetes": severe_diabetes,
          "heart disease": lambda: shipped(fl.HeartDisease()), "2,000 of Adult": lambda: shipped(fl.Adult(), 2000)}


@pytest.mark.release
@pytest.mark.parametrize("name", TABLES)
def test_a_small_table_comes_close_to_pooled_logistic_regression(name, tmp_path):
    (x, y), scores = TABLES[name](), []
    for seed in (1, 2, 3):
        train, test, y_train, y_test = train_test_split(x, y, test_size=0.3, random_state=seed, stratify=y)
        e = fl.Experiment(task=fl.from_frame(train.assign(y=y_train), "y", test=test.assign(y=y_test)), seed=seed,
                          evaluate=fl.Evaluation(**QUIET))
        models = (fl.run(e, tmp_path / f"{seed}", progress=False),
                  make_pipeline(StandardScaler(), LogisticRegression(max_iter=500)).fit(train, y_train))
        scores.append([100 * balanced_accuracy_score(y_test, model.predict(test)) for model in models])
    default, pooled = np.mean(scores, 0)
    assert default > pooled - 3


def test_only_automatic_epochs_follow_the_table():
    class Own(fl.Method):
        epochs: int = 1

    task, default = wine(), fl.Experiment()
    followed = [fl.Experiment(task=task), default.changed(task=task), fl.Experiment(task=task, method=fl.FedLC()),
                default.changed(method=fl.FedProx()).changed(task=task), default.changed(task=task, **{"local.lr": 1}),
                default.changed(method=fl.FedLC()).changed(task=task), default.changed(task=task, method=fl.FedRep()),
                default.changed(task=task).changed(task=fl.Digits()).changed(task=task)]
    assert [e.local.epochs for e in followed] == [20] * len(followed)
    regression = fl.from_frame(datasets.load_diabetes(as_frame=True).frame, "target", kind="regression")
    assert fl.Experiment(task=regression).local.epochs == 20
    kept = [fl.Experiment(task=task, local=fl.SGD(epochs=1)), fl.Experiment(local=fl.SGD(epochs=1)).changed(task=task),
            default.changed(task=task, **{"local.epochs": 1}), fl.Experiment(task=task).changed(method=Own()),
            fl.Experiment.from_json(fl.Experiment(task=task, local=fl.SGD(epochs=1)).to_json()),
            fl.Experiment(task=task).changed(task=fl.Digits())]
    assert [e.local.epochs for e in kept] == [1] * len(kept)


@pytest.mark.slow
@pytest.mark.parametrize("local", [None, fl.SGD(epochs=1)], ids=["default", "one epoch"])
def test_exported_code_keeps_the_epochs(local):
    e, names = fl.Experiment(task=wine(), **{"local": local} if local else {}), {}
    for each in (e, e.changed(method=fl.FedProx()), e.changed(**{"local.lr": 0.5})):
        exec(each.to_python(), names)
        assert names["experiment"] == each


# --- the best model --------------------------------------------------------------------------------------------------

@pytest.mark.slow
@pytest.mark.parametrize("validation, saved_earlier, column", [
    (0.2, False, "mean_client"), (0.0, False, "accuracy"), (0.2, True, "accuracy")])
def test_the_best_model_is_chosen_on_validation_samples_if_there_are_any(validation, saved_earlier, column, some,
                                                                         tmp_path):
    e = some(local=fl.SGD(lr=1.0, epochs=1), rounds=8,
             evaluate=fl.Evaluation(keep_best=True, validation=validation, readings=(fl.Accuracy(),)))
    spec = json.loads(e.to_json())
    if saved_earlier:
        spec["evaluate"]["monitor"] = None
    loaded = fl.Experiment.from_json(json.dumps(spec))
    assert (loaded == e) is not saved_earlier and json.loads(loaded.to_json()) == spec
    run = fl.open_run(fl.run(loaded, tmp_path / "run", progress=False).path)
    best = run.history.set_index("round")[["accuracy", "mean_client"] if validation else ["accuracy"]].idxmax()
    assert best.is_unique and run.best_round == best[column]
    assert run.selected_round == (run.best_round if column == "mean_client" else None)


# --- recipes and stored sweeps ---------------------------------------------------------------------------------------

def test_every_defence_has_an_attacker():
    defences = [recipe for recipe in BOOK.values() if recipe.tag == BOOK["krum"].tag]
    # FRL's attack reverses ranks, so with it no other method could be put on that recipe.
    assert len(defences) > 10 and [recipe.name for recipe in defences if recipe.experiment.attack is None] == ["frl"]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["ditto", "heterofl", "dp-fedavg", "fairfed", "crash"])
def test_exported_code_gives_the_changed_recipe(name):
    e = fl.recipe(name).changed(**{"partition.clients": 50 if name != "crash" else 3})
    assert eval(expression(e), {"fl": fl}) == e
