"""`Run.slices`: the errors are the run's own, and the attributes are the user's."""

from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.watched import finished
from fedlab_widgets.disparity.slices import SampleErrors, discover
from fedlab_widgets.readers import shipped as readers
from fedlab_widgets.readers.tables.original_columns import original_columns

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
UNTUNED = (101, 102, 103)


@pytest.fixture
def run(tmp_path_factory):
    return lambda **fields: fl.run(fl.Experiment(**{"rounds": 2, "net": fl.Logistic()} | fields),
                                   out=tmp_path_factory.mktemp("slices") / "run", progress=False)


def patients(n=2000):
    draw = np.random.default_rng(0)
    frame = pd.DataFrame({
        "age": draw.integers(18, 90, n), "dose": np.where(draw.random(n) < 0.1, np.nan, draw.random(n).round(3)),
        "smoker": draw.choice(["no", "yes"], n), "ward": draw.choice(["a=1", "b", "c", None], n),
        "admitted": pd.Timestamp("2021-03-01") + pd.to_timedelta(draw.integers(0, 900, n), unit="D"),
        "sex": draw.choice(["f", "m"], n), "site": draw.choice(["Bern", "Kiel", "Oslo"], n)})
    return frame.assign(ill=(frame.age > 50) ^ ((frame.site == "Kiel") & (frame.sex == "f")))


@pytest.mark.parametrize("partition", [fl.Natural(), fl.Noisy(of=fl.IID(clients=3))], ids=["natural", "noisy"])
def test_samples_have_the_values_of_the_users_frame(run, partition):
    frame = patients()
    frame.loc[:9, "sex"] = None   # dropped rows must not shift the others
    found = run(task=fl.from_frame(frame, "ill", sensitive="sex", client="site"), partition=partition).slices()
    original = frame.iloc[found.samples.index]
    for name in ("age", "dose", "smoker", "ward", "admitted", "sex"):
        assert [*found.samples[name].astype(object).fillna("gap")] == [*original[name].astype(object).fillna("gap")]
    if partition == fl.Natural():
        assert str(found[0]) == "sex = f and client = Kiel" and "no ε" in str(found)


def test_built_in_tables_are_in_their_original_units():
    fields = readers._adult_fields("adult/adult.data.gz")
    data = fl.Adult().load()
    frame = original_columns(data, data.x, torch.arange(3000))
    for name, column in frame.items():
        written = fields[readers._ADULT.index(name)::len(readers._ADULT)][:3000]
        assert [*column] == [float(v) if name in readers._NUMERIC else v.replace("?", "unknown") for v in written]
    for task, name, first in ((fl.HeartDisease(), "trestbps", 145), (fl.Parkinsons(), "Jitter(%)", 0.00662)):
        data = task.load()
        assert first in original_columns(data, data.x, torch.arange(len(data.x)))[name].values


@pytest.mark.parametrize("fields", [
    {}, {"personalise": fl.FineTune()}, {"distribute": fl.LocalLayers()}, {"fairness": fl.FairThresholds()},
    {"net": nn.Sequential(nn.Linear(14, 4), nn.BatchNorm1d(4), nn.Dropout(), nn.Linear(4, 2))},
    {"net": nn.Linear(14, 1)}], ids=["global", "personalised", "local", "thresholds", "module", "one logit"])
def test_errors_equal_the_recorded_counts_of_each_client(run, fields):
    trained = run(task=fl.HeartDisease(), **fields)
    found, counts = trained.slices(), trained.counts()
    wrong = pd.Series(found.errors).groupby(found.samples.client.astype(str).values).sum()
    assert wrong[trained.clients.name].tolist() == (counts.sum((1, 2, 3)) - np.einsum("kgll->k", counts)).tolist()


def test_regression_errors_are_in_the_targets_units(run):
    frame = patients().drop(columns="ill")
    frame["cost"] = 100 * frame.age + np.random.default_rng(1).normal(size=len(frame)) * np.where(
        frame.ward == "b", 3000, 100)
    trained = run(task=fl.from_frame(frame, "cost", client="site"), rounds=5)
    found = trained.slices()
    rows = frame.iloc[found.samples.index]
    assert found.errors == pytest.approx(abs(trained.predict(rows) - rows.cost).values, abs=0.05)
    assert str(found[0]) == "ward = b" and found.metric == "mean absolute error"


def test_images_are_sliced_by_label_and_by_given_attributes(run):
    x = torch.randn(1500, 1, 4, 4, generator=torch.Generator().manual_seed(0))
    light = np.array(["day", "day", "night"] * 500)
    y = (x.sum((1, 2, 3)) > 0).long() ^ torch.tensor(light == "night")
    trained = run(task=fl.from_datasets(torch.utils.data.TensorDataset(x, y)), partition=fl.IID(clients=2), rounds=4)
    assert [*trained.slices().samples] == ["client", "label"]
    assert str(trained.slices(attributes=pd.DataFrame({"light": light}))[0]) == "light = night"
    with pytest.raises(fl.BadInput, match="attributes has 3 rows.*1,500 samples"):
        trained.slices(attributes=pd.DataFrame({"light": light[:3]}))


def test_other_tasks_are_sliced_by_their_loss(run):
    x = np.random.default_rng(0).normal(size=(400, 3))
    trained = run(task=fl.from_arrays(x, (x > 0).astype(float), validation=0), partition=fl.IID(clients=2))
    found = trained.slices()
    assert found.metric == "mean loss" and found.overall == pytest.approx(trained.history.loss.iloc[-1], rel=1e-5)
    assert [*found.samples] == ["feature 0", "feature 1", "feature 2"] and "80 test samples" in str(found)
    with pytest.raises(fl.BadInput, match="no validation samples"):
        trained.slices(on="validation")


def test_shared_samples_count_once_and_the_test_set_needs_one_model(run):
    shared = run(task=fl.HeartDisease(), partition=fl.Reuse(clients=12, of=fl.IID(clients=3)))
    assert shared.slices().samples.index.is_unique
    assert shared.slices(on="test").overall == pytest.approx(1 - shared.history.accuracy.iloc[-1])
    with pytest.raises(fl.BadInput, match="one model for all clients"):
        run(task=fl.HeartDisease(), distribute=fl.LocalLayers()).slices(on="test")
    with pytest.raises(fl.BadInput, match="on = 'train'"):
        shared.slices(on="train")


@pytest.mark.release
def test_a_slice_of_three_percent_with_random_labels_is_first_on_adult(run):
    data = fl.Adult(withhold=False).load()
    frame = original_columns(data, data.x, torch.arange(len(data.y)))
    overlaps = []
    for seed in UNTUNED:
        draw = np.random.default_rng(seed)
        frame["site"] = draw.integers(0, 10, len(frame))
        for query in ("site == 3 and sex == 'Female'", "occupation == 'Sales' and age >= 45",
                      "race == 'Black' and sex == 'Female' and age >= 30"):
            bad = frame.eval(query)
            table = frame.assign(rich=np.where(bad, draw.integers(0, 2, len(frame)), data.y))
            found = run(task=fl.from_frame(table, "rich", sensitive="sex", client="site", test=0), net=fl.MLP(),
                        rounds=5, seed=seed).slices(seed=seed)
            planted, first = {*found.samples.index[bad[found.samples.index]]}, {*found[0].index}
            overlaps.append(len(planted & first) / len(planted | first))
            print(f"\n{seed} {query} ({bad.mean():.1%}): overlap {overlaps[-1]:.2f}\n{found}")
    assert min(overlaps) > 0.5


@pytest.mark.release
def test_false_findings_on_adult_with_shuffled_errors(run):
    wrong = []
    for seed in UNTUNED:
        trained = run(rounds=3, net=fl.MLP(), seed=seed)
        real = trained.slices(seed=seed)
        draw = np.random.default_rng(seed)
        data = SampleErrors(real.samples, real.errors, "error rate")
        wrong.append(sum(bool(finished(discover(replace(data, errors=draw.permutation(real.errors))), ""))
                         for _ in range(100)))
        print(f"\nseed {seed}: a finding in {wrong[-1]} of 100 searches")
    assert sum(wrong) <= 15
