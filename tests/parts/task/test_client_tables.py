"""One table per client gives the task of the joined table, whatever form each client's file has."""

import random

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import rows_of, schema_of
from fedlab_widgets.readers.tables import table_schema


def site(seed, n=20):
    rng = np.random.default_rng(seed)
    return pd.DataFrame({"id": range(n), "dose": rng.integers(100, 999, n) / 100, "sex": rng.permutation(n) % 2,
                         "seen": pd.Timestamp("2021-01-10") + pd.to_timedelta(rng.permutation(n), "D"),
                         "ward": rng.choice(["Süd", "Nord"], n), "ill": rng.permutation(n) % 2})


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*(numbers the rows|was read as)")
@pytest.mark.parametrize("seed", range(3))
def test_files_of_any_form_give_the_task_of_the_joined_table(seed, tmp_path):
    rng = random.Random(seed)
    frames = {name: site(10 * seed + i) for i, name in enumerate(["1.1", "1.10", "02"])}
    for i, (name, frame) in enumerate(frames.items()):
        if i:
            frame = frame[rng.sample(list(frame), 6)].rename(columns=rng.choice([str, str.upper, "{} ".format]))
            frame = frame.astype({c: rng.choice([int, float]) for c in frame if c.strip().lower() in ("sex", "ill")})
        sep, decimal = rng.choice([",.", ";,", "\t."])
        if rng.random() < 0.2:
            frame.to_parquet(tmp_path / f"{name}.parquet")
        else:
            frame.to_csv(tmp_path / f"{name}.csv", index=False, sep=sep, decimal=decimal,
                         encoding=rng.choice(["utf-8", "cp1252"]),
                         date_format=rng.choice(["%d.%m.%Y", "%m/%d/%Y", "%Y-%m-%d"]))
    paths = dict(zip(["02", "1.1", "1.10"], sorted(tmp_path.iterdir()), strict=True))
    (tmp_path / "README.txt").write_text("About these files")
    whole = pd.concat([frame.assign(site=name) for name, frame in frames.items()]).drop(columns="id")
    due = fl.from_frame(whole, "ill", sensitive="sex", client="site", name="sites")
    assert fl.from_frame(frames, "ill", sensitive="sex", name="sites").sha256 == due.sha256
    for given in (tmp_path, paths, rng.sample(list(paths.values()), 3)):
        task = fl.from_file(given, "ill", sensitive="sex", name="sites", encoding="cp1252")
        assert task.clients == ("1.1", "1.10", "02") and task.sha256 == due.sha256
    schema = schema_of(task)
    again = [table_schema.features(table_schema.read(paths[name], schema), schema) for name in task.clients]
    np.testing.assert_array_equal(np.concatenate(again), rows_of(task)["x"])


def saved(folder, **texts):
    for name, text in texts.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    return folder


ROWS = "".join(f"{i},{i % 2}\n" for i in range(10))


@pytest.mark.slow
@pytest.mark.parametrize("files, clients", [
    (["processed.va.data", "processed.cleveland.data"], ("cleveland", "va")),
    (["north/data.csv", "south/data.csv"], ("north", "south")), (["10.csv", "9.tsv"], ("9", "10"))])
def test_clients_are_named_by_what_tells_their_files_apart(tmp_path, files, clients):
    task = fl.from_file(saved(tmp_path, **dict.fromkeys(files, ROWS)), "y", names=["x", "y"])
    assert task.clients == clients and task.shape == (20, 1) and fl.Experiment(task=task).partition == fl.Natural()
    assert task.made_by.startswith(f"fl.from_file({tmp_path.name!r}, outcome='y', names=['x', 'y']")


def test_one_file_settles_the_format_that_another_leaves_open(tmp_path):
    saved(tmp_path, **{"a.csv": "day;pay;y\n" + "13/02/2021;1.000,5;0\n" * 5,
                       "b.csv": "day;pay;y\n" + "01/03/2021;2.001;1\n" * 5})
    day, pay = schema_of(fl.from_file(tmp_path, "y"))["columns"]
    assert day["deviation"] == 8 and pay["mean"] == (1000.5 + 2001) / 2


@pytest.mark.parametrize("other, said", [
    ("x,y\n" + ROWS, "b lacks 'z', so these values count as missing"),
    ("x,z,y\n" + "1,2,\n" * 5, "no row of b can be used"), ("x,z,y\n" + "1,high,0\n" * 5, "numbers in a and text in b"),
    ("x,z,y\n" + "1,2,yes\n1,2,no\n", "contains '1' and 'yes', which count as different values")])
def test_differences_between_clients_are_reported(tmp_path, other, said):
    saved(tmp_path, **{"a.csv": "z,x,y\n" + "".join(f"{i % 3},{i},{i % 2}\n" for i in range(10)), "b.csv": other})
    with pytest.warns(UserWarning, match=f"(?i){said}"):
        fl.from_file(tmp_path, "y")


@pytest.mark.parametrize("files, said", [
    ({"train_old.csv": "x,y\n" + ROWS, "test_new.csv": "x,y\n" + ROWS}, "look like training and test data.*test="),
    ({"a.csv": "x,y\n" + ROWS, "b.csv": "code,meaning\n" + ROWS}, "need the same columns, but b has 2"),
    ({"a.csv": "x,y\n" + ROWS, "b.csv": ""}, "b.csv is empty")])
def test_folders_that_are_refused(tmp_path, files, said):
    with pytest.raises(fl.BadInput, match=said):
        fl.from_file(saved(tmp_path, **files), "y")


@pytest.mark.parametrize("path, said", [([], "one file per client"), (7, "one file per client"),
                                        (["a.csv", "a.csv"], "empty or repeated")])
def test_lists_that_are_refused(path, said):
    with pytest.raises(fl.BadInput, match=said):
        fl.from_file(path, "y")


def test_a_client_column_takes_precedence_over_the_files():
    frames = [site(seed).drop(columns="id") for seed in range(2)]
    task = fl.from_frame(frames, "ill", client="ward")
    assert task.clients == ("Nord", "Süd") and task.report.features == ("dose", "sex", "seen")
