"""Splits by time and by ID, and the warnings for random splits of samples that depend on each other."""

import warnings

import numpy as np
import pandas as pd
import pytest
import torch
from numpy.lib.stride_tricks import sliding_window_view
from sklearn.datasets import dump_svmlight_file, load_svmlight_file
from sklearn.model_selection import TimeSeriesSplit
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import Shards
from fedlab_widgets.parts.task.arrays import rows_of

N = 600
RNG = np.random.default_rng(0)
X, Y, WALK = RNG.normal(size=(N, 4)), RNG.integers(0, 2, N), RNG.normal(size=N + 40).cumsum() / 10
DAYS, SITES = pd.date_range("2020-01-01", periods=N // 3), np.tile(["a", "b", "c"], N // 3)
TABLE = pd.DataFrame(X).add_prefix("x").assign(y=Y)
SERIES, PEOPLE = TABLE.assign(day=DAYS.repeat(3), site=SITES), RNG.integers(0, 100, N)
DATASET = TensorDataset(torch.tensor(X).float(), torch.tensor(Y))


def sides(task, seed=0):
    """The positions of the training, validation and test samples in the input, and the client of each sample."""
    data = task.load()
    owner = torch.arange(len(data.y)) % 5 if data.client is None else data.client
    clients = int(owner.max()) + 1
    shards = Shards.of(data, owner, clients, seed)
    assert (shards.train > 0).all() and shards.rows.sum() == len(owner)
    validation = data.index[shards.source[shards.held_out(torch.arange(clients))[0]]].numpy()
    return np.setdiff1d(data.index, validation), validation, np.setdiff1d(range(data.source_size), data.index)


def warned(make):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        make()
    return " ".join(str(w.message) for w in caught if "split_by" in str(w.message))


def from_csv(frame, *args, **keys):
    frame.to_csv("table.csv", index=False, date_format="%d.%m.%Y")
    return fl.from_file("table.csv", *args, **keys)


@pytest.fixture(autouse=True)
def scratch(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


SHUFFLED = SERIES.sample(frac=1, random_state=0)
PARTS = SHUFFLED.assign(year=SHUFFLED.day.dt.year, month=SHUFFLED.day.dt.month, dom=SHUFFLED.day.dt.day)


@pytest.mark.parametrize("make", [
    lambda: fl.from_frame(SHUFFLED, "y", client="site", split_by_time="day"),
    lambda: from_csv(SHUFFLED, "y", client="site", split_by_time="day"),
    lambda: fl.from_frame(PARTS, "y", client="site", split_by_time=["year", "month", "dom"]),
    lambda: fl.from_frame(SHUFFLED.set_index("day"), "y", client="site", split_by_time=pd.Index(SHUFFLED.day)),
    lambda: fl.from_arrays(X, Y, client=SHUFFLED.site, split_by_time=SHUFFLED.day.dt.tz_localize("UTC")),
    lambda: fl.from_arrays(X, Y, client=SHUFFLED.site, split_by_time=SHUFFLED.day.astype(str).tolist()),
    lambda: fl.from_datasets(DATASET, client=SHUFFLED.site, split_by_time=SHUFFLED.day),
    lambda: fl.from_arrays(X, Y, client=SHUFFLED.site, split_by_time=torch.tensor(SHUFFLED.index // 3))])
def test_the_latest_samples_are_held_out(make):
    day = (SHUFFLED.index // 3).to_numpy()
    assert [(day[side].min(), day[side].max()) for side in sides(make())] == [(0, 127), (128, 159), (160, 199)]


@pytest.mark.slow
def test_the_order_of_samples_gives_the_last_fold_of_scikit_learn():
    expected = [*TimeSeriesSplit(4).split(X)][-1][1]
    assert sides(fl.from_arrays(X, Y, split_by_time=True))[2].tolist() == expected.tolist()


@pytest.mark.slow
def test_the_order_of_samples_counts_within_each_client():
    _, validation, test = sides(fl.from_frame({"a": TABLE[:100], "b": TABLE[100:300]}, "y", split_by_time=True))
    assert test.tolist() == [*range(80, 100), *range(260, 300)]
    assert sorted(validation) == [*range(64, 80), *range(228, 260)]


@pytest.mark.slow
@pytest.mark.parametrize("test", [np.arange(N) >= 480, SERIES[480:]])
def test_validation_follows_time_beside_a_given_test_set(test):
    frame = SERIES if isinstance(test, np.ndarray) else SERIES[:480]
    validation = sides(fl.from_frame(frame, "y", client="site", test=test, split_by_time="day"))[1]
    assert sorted(validation) == [*range(384, 480)]


@pytest.mark.slow
def test_one_large_period_is_not_taken_for_the_test_set():
    years = np.repeat([2019, 2020, 2021], [30, 480, 90])
    assert [set(years[side]) for side in sides(fl.from_arrays(X, Y, split_by_time=years))] == [{2019}, {2020}, {2021}]


@pytest.mark.parametrize("make", [
    lambda: fl.from_arrays(X, Y, split_by_id=PEOPLE),
    lambda: fl.from_datasets([{"x": x, "y": y, "p": p} for x, y, p in zip(X, Y, PEOPLE, strict=True)], split_by_id="p"),
    lambda: fl.from_arrays(X, Y, client=PEOPLE % 3, split_by_id=PEOPLE),
    lambda: fl.from_arrays(X[PEOPLE], Y, client=SITES, split_by_id=True),
    lambda: fl.from_frame(TABLE.assign(who=[f"P{i}" for i in PEOPLE]), "y", split_by_id="who"),
    lambda: fl.from_frame(TABLE.assign(a=PEOPLE // 10, b=PEOPLE % 10), "y", split_by_id=["a", "b"]),
    lambda: from_csv(TABLE.assign(who=[f"1.{i}" for i in PEOPLE]), "y", split_by_id="who")])
def test_an_id_is_on_one_side_even_if_several_clients_hold_it(make):
    task = make()
    found = [sides(task, seed) for seed in (0, 1)]
    for train, validation, test in found:
        assert sum(len(set(PEOPLE[side])) for side in (train, validation, test)) == len(set(PEOPLE))
        assert abs(len(test) - 120) < 10 and abs(len(validation) - 96) < 30
    assert task.shape == (N, 4) and set(found[0][1]) != set(found[1][1])


@pytest.mark.slow
def test_a_client_with_only_test_samples_is_named():
    frame = SERIES.assign(site=np.where(np.arange(N) >= 550, "a", np.where(Y, "b", "c")))
    with pytest.warns(UserWarning, match="'a'"):
        task = fl.from_frame(frame, "y", client="site", split_by_time="day")
    assert task.clients == task.report.clients == ("b", "c")


@pytest.mark.slow
def test_rows_without_a_time_are_left_out():
    with pytest.warns(UserWarning, match="split_by_time"):
        task = fl.from_frame(SERIES.assign(day=SERIES.day.where(SERIES.index >= 30)), "y", split_by_time="day")
    assert task.shape[0] == N - 30 and sides(task)[0].min() == 30


@pytest.mark.slow
@pytest.mark.parametrize("keys", [
    {"split_by_time": True, "split_by_id": True}, {"split_by_time": "day"}, {"split_by_id": PEOPLE[1:]},
    {"split_by_time": ["May", "June"] * 300}, {"split_by_time": np.zeros(N)}, {"split_by_id": [None, 1] * 300}])
def test_unusable_times_and_ids_are_refused(keys):
    with pytest.raises(fl.BadInput, match="split_by"):
        fl.from_arrays(X, Y, **keys)


@pytest.mark.slow
def test_a_run_keeps_its_times():
    task = fl.from_frame(SERIES, "y", client="site", split_by_time="day", keep_rows=True)
    run = fl.run(fl.Experiment(task=task, rounds=1), out="run", progress=False)
    assert run.experiment.task == task and len(run.predict(SERIES)) == N


LAGS = pd.DataFrame({"a": WALK[:N], "b": WALK[1:N + 1], "other": X[:, 0], "y": WALK[2:N + 2]})
COPIES = TABLE.loc[PEOPLE].reset_index(drop=True)
DEPENDENT = [
    (SERIES, {}, "split_by_time='day'"), (SERIES[::-1], {"exclude": ["day"]}, "split_by_time='day'"),
    (SERIES.sort_values(["site", "day"]), {}, "split_by_time='day'"),
    (SERIES, {"test": np.arange(N) > 500}, "split_by_time='day'"),
    (SERIES.set_index("day"), {}, "split_by_time=frame.index"),
    (TABLE.assign(timestamp=1.6e9 + np.arange(N)), {}, "split_by_time='timestamp'"),
    (TABLE.assign(year=np.tile(range(2010, 2020), 60)), {}, "split_by_time='year'"), (LAGS, {}, "split_by_time=True"),
    (TABLE.assign(week=np.arange(N) // 7), {}, "split_by_time='week'"),
    (TABLE.assign(patientId=PEOPLE), {}, "split_by_id='patientId'"),
    (TABLE.assign(scan_id=PEOPLE.astype(str)), {"exclude": ["scan_id"]}, "split_by_id='scan_id'"),
    (COPIES, {}, "split_by_id=True"), (COPIES[["x0", "x1", "y"]].assign(site=SITES[PEOPLE]), {}, "split_by_id=True"),
    (pd.concat([TABLE, TABLE[:90]]), {}, "split_by_id=True")]


@pytest.mark.slow
@pytest.mark.parametrize("frame, keys, fix", DEPENDENT)
def test_a_random_split_of_dependent_rows_names_a_fix_that_works(frame, keys, fix):
    assert fix in warned(lambda: fl.from_frame(frame, "y", **keys))
    argument, value = fix.split("=")
    for given in (eval(value), False):
        assert not warned(lambda given=given: fl.from_frame(frame, "y", **keys, **{argument: given}))


@pytest.mark.slow
@pytest.mark.parametrize("x", [sliding_window_view(WALK, 24)[:N], sliding_window_view(WALK, 24)[::4],
                               sliding_window_view(X, 8, 0), sliding_window_view(X, 8, 0).transpose(0, 2, 1)])
def test_overlapping_windows_get_a_warning(x):
    assert "split_by_time=True" in warned(lambda: fl.from_arrays(x, Y[:len(x)]))
    samples = [*zip(x.copy(), Y, strict=False)]
    assert "split_by_time=True" in warned(lambda: fl.from_datasets(samples))
    assert sides(fl.from_datasets(samples, split_by_time=True))[2].min() == len(x) - len(x) // 5


def coded(*sizes, rows=3000):
    rng = np.random.default_rng(1)
    return pd.DataFrame({f"c{i}": rng.integers(0, size, rows) for i, size in enumerate((*sizes, 2))}).rename(
        columns={f"c{len(sizes)}": "y"})


@pytest.mark.slow
@pytest.mark.parametrize("frame, keys", [
    (TABLE, {}), (TABLE.sort_values("x0"), {}), (SHUFFLED, {}), (SERIES, {"test": 0, "validation": 0}),
    (TABLE.assign(patient=PEOPLE), {"client": "patient"}), (TABLE.assign(id=range(N), type_id=PEOPLE % 8), {}),
    (TABLE.assign(patient_age=PEOPLE, hour=np.arange(N) % 24), {}), (TABLE * (np.arange(N) % 2)[:, None], {}),
    (coded(2, 3, 4), {}), (coded(*[2] * 10), {}), (coded(60, 5, 2).assign(square=lambda f: f.c0 ** 2), {}),
    (coded(20, 10, 8).map("v{}".format), {}), (coded(1000), {}),
    (TABLE.assign(user_id=[[1]] * N), {"exclude": ["user_id"]})])
def test_ordinary_tables_get_no_warning(frame, keys):
    assert not warned(lambda: fl.from_frame(frame, "y", **keys))


@pytest.mark.slow
def test_confirming_a_random_split_changes_no_sample():
    plain, confirmed = (fl.from_frame(TABLE, "y", split_by_time=how, split_by_id=how) for how in (None, False))
    assert plain.sha256 == confirmed.sha256 and set(rows_of(plain)) == {"x", "y", "group", "hashes"}


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{}, {"zero_based": False, "comment": "made here"}, {"query_id": np.arange(N) // 9}])
def test_a_libsvm_file_is_named_with_a_fix_that_works(keys):
    dump_svmlight_file(X * (np.arange(N) > 0)[:, None], 2 * Y - 1, "table.txt", **keys)
    with pytest.raises(fl.BadInput, match="LIBSVM.*load_svmlight_file"):
        fl.from_file("table.txt", "label")
    assert fl.from_arrays(*load_svmlight_file("table.txt")).shape == (N, 4)
