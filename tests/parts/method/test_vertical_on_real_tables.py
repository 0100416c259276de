"""Vertical FL on two parties' tables against scikit-learn on the pooled table, with the same test rows."""

from io import BytesIO

import pandas as pd
import pytest
from sklearn import datasets
from sklearn.compose import make_column_transformer
from sklearn.impute import SimpleImputer
from sklearn.linear_model import LogisticRegression, Ridge
from sklearn.metrics import accuracy_score, r2_score
from sklearn.neural_network import MLPClassifier, MLPRegressor
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler

import fedlab_widgets as fl
from fedlab_widgets.parts.task.benchmarks.adult_all_columns import COLUMNS
from fedlab_widgets.parts.task.benchmarks.medical import HEART_COLUMNS, HOSPITALS, read_file

# Accuracy, or R² for regression: vertical FL, scikit-learn's linear model, and its MLP.
FIGURES = {"iris": (0.92, 0.95, 0.92), "wine": (1, 1, 1), "breast_cancer": (0.96, 0.97, 0.96),
           "digits": (0.96, 0.97, 0.97), "heart": (0.82, 0.81, 0.80), "adult": (0.82, 0.83, 0.83),
           "diabetes": (0.41, 0.41, 0.40), "parkinsons": (0.52, 0.18, 0.50), "counties": (0.47, 0.46, 0.51)}
REGRESSION = ("diabetes", "parkinsons", "counties")


def shipped(name, **options):
    return pd.read_csv(BytesIO(read_file(f"{name}.gz")), **options)


def table(name):
    if name == "heart":   # with missing values, and 0 for an unknown cholesterol
        frame = pd.concat([shipped(f"heart_disease/processed.{each}.data", names=HEART_COLUMNS, na_values="?")
                           for each in HOSPITALS.values()])
        return frame.assign(target=frame.pop("num") > 0, cp=frame.cp.map("type {}".format))
    if name == "adult":   # with categories, and capital gains that are mostly 0 and capped at 99,999
        return shipped("adult/adult.data", names=COLUMNS, skipinitialspace=True).rename(columns={"income": "target"})
    if name == "parkinsons":
        frame = shipped("parkinsons/parkinsons_updrs.data").drop(columns=["subject#", "motor_UPDRS"])
        return frame.rename(columns={"total_UPDRS": "target"})
    if name == "counties":
        frame = shipped("counties/counties.csv").drop(columns=["fips", "neighbours"])
        return frame.rename(columns={"turnout": "target"})
    return getattr(datasets, f"load_{name}")(as_frame=True).frame


def scores(name, folder):
    frame = table(name).sample(frac=1, random_state=0)[:2000].reset_index(drop=True)
    x, y, test = frame.drop(columns="target"), frame.target, frame.index % 4 == 0
    first = x.iloc[:, ::2].assign(id=x.index, target=y)
    second = x.iloc[:, 1::2].assign(id=x.index).sample(frac=1, random_state=1)
    kind = "regression" if name in REGRESSION else "classification"
    task = fl.from_frame([first, second], "target", join="id", test=test, validation=0, kind=kind)
    e = fl.Experiment(task=task, partition=fl.ByColumns(), net=fl.Joined(), local=fl.Vertical(), rounds=20)
    run, score = fl.run(e, out=folder, progress=False), r2_score if name in REGRESSION else accuracy_score
    found = [score(y[test], run.predict([first[test], second]))]

    numbers = x.select_dtypes("number").columns
    encode = make_column_transformer((make_pipeline(SimpleImputer(add_indicator=True), StandardScaler()), numbers),
                                     remainder=OneHotEncoder(handle_unknown="ignore"), sparse_threshold=0)
    y = (y - y.mean()) / y.std() if name in REGRESSION else y
    linear, mlp = (Ridge(), MLPRegressor) if name in REGRESSION else (LogisticRegression(), MLPClassifier)
    for model in (linear, mlp(hidden_layer_sizes=(32,), random_state=0)):
        found.append(score(y[test], make_pipeline(encode, model).fit(x[~test], y[~test]).predict(x[test])))
    return found


@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.slow
@pytest.mark.parametrize("name", [
    "wine", pytest.param("diabetes", marks=pytest.mark.release),
    pytest.param("heart", marks=pytest.mark.release), pytest.param("iris", marks=pytest.mark.release),
    pytest.param("breast_cancer", marks=pytest.mark.release), pytest.param("digits", marks=pytest.mark.release),
    pytest.param("adult", marks=pytest.mark.release), pytest.param("parkinsons", marks=pytest.mark.release),
    pytest.param("counties", marks=pytest.mark.release)])
def test_vertical_fl_is_as_good_as_scikit_learn_on_pooled_data(name, tmp_path):
    ours, *theirs = scores(name, tmp_path / "run")
    assert ours > min(theirs) - 0.03
    assert [ours, *theirs] == pytest.approx(FIGURES[name], abs=0.04)
