"""Parties' tables joined on an ID, against pandas.merge."""

import subprocess
import sys
import warnings
from io import BytesIO

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import Shards
from fedlab_widgets.readers.tables.original_columns import original_columns
from fedlab_widgets.runs.export import new_rows

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]


def parties(rows=60):
    """The bank has the first five sixths of the IDs and the labels, and the shop the last five sixths, shuffled."""
    rng = np.random.default_rng(0)
    ids = rng.choice(np.arange(1, 9000), rows, replace=False)
    bank = pd.DataFrame({"id": ids, "x0": rng.normal(size=rows).round(3), "age": rng.integers(20, 70, rows)})
    shop = pd.DataFrame({"x0": rng.normal(size=rows).round(3), "city": rng.choice(["Rome", "Oslo", "Bern"], rows),
                         "id": ids})
    bank["y"] = (shop.x0 > 0).astype(int)
    return bank[:rows * 5 // 6].copy(), shop[rows // 6:].sample(frac=1, random_state=0)


def merged(bank, shop, how="inner"):
    return bank.rename(columns={"x0": "bank.x0"}).merge(shop.rename(columns={"x0": "shop.x0"}), how, "id")


def join(bank, shop, **choices):
    return fl.from_frame({"bank": bank, "shop": shop}, "y", **{"join": "id"} | choices)


def assert_same(task, other):
    a, b = task.load(), other.load()
    assert task.report.features == other.report.features
    assert all(torch.equal(getattr(a, field), getattr(b, field)) for field in ("x", "y", "test_x", "test_y"))


def written(folder, **tables):
    for name, table in tables.items():
        table.to_csv(folder / f"{name}.csv", index=False)
    return [folder / f"{name}.csv" for name in tables]


@pytest.mark.parametrize("how", ["inner", "left"])
def test_a_join_equals_pandas_and_counts_the_matches(how):
    bank, shop = parties()
    task = join(bank, shop, how=how)
    assert task.report.matches == {"bank": (40, 10, 0, 0), "shop": (40, 10, 0, 0)}
    assert task.report.rows_used == {"inner": 40, "left": 50}[how]
    assert_same(task, fl.from_frame(merged(bank, shop, how), "y", exclude=["id"]))


def test_three_parties_become_the_clients_in_the_order_given(tmp_path):
    bank, shop = parties()
    phone = pd.DataFrame({"customer": bank.id[:45], "calls": np.arange(45) % 7})
    files = written(tmp_path, shop=shop, phone=phone, bank=bank)
    task = fl.from_file(files, "y", join={"shop": "id", "bank": "id", "phone": "customer"})
    data = task.load()
    assert task.report.rows_used == 35
    assert fl.ByColumns().column_names(data) == (("shop.x0", "city"), ("calls",), ("bank.x0", "age"))
    assert fl.ByColumns().seen(data, None, None).client_columns == ((0, 1, 2, 3), (4,), (5, 6))
    assert fl.ByColumns(clients=5).count(data) == 5 and fl.ByColumns(columns=[["age"]]).count(data) == 1
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(tmp_path)
        assert eval(task.made_by).sha256 == task.sha256


def test_a_party_with_labels_only_is_no_client_and_a_second_outcome_no_feature():
    bank, shop = parties()
    task = join(bank[["id", "y"]], shop.assign(y=np.nan))
    assert fl.ByColumns().column_names(task.load()) == (("x0", "city"),)
    assert_same(join(bank, shop.assign(y=shop.x0 > 0)), join(bank, shop))


@pytest.mark.parametrize(("first", "second", "as_files"), [
    ("{:05d}".format, int, True), (str, float, False), ("{:05d}".format, "{}.0".format, False),
    (" {} ".format, str, False), ("AB{}".format, "ab{}".format, True),
    (lambda i: 2**60 + i, lambda i: str(2**60 + i), False), (lambda i: 2**60 + i, lambda i: str(2**60 + i), True)])
def test_ids_match_however_they_are_written(tmp_path, first, second, as_files):
    bank, shop = parties()
    tables = {"bank": bank.assign(id=bank.id.map(first)), "shop": shop.assign(id=shop.id.map(second))}
    task = fl.from_file(written(tmp_path, **tables), "y", join="id", name="my data") if as_files else join(**tables)
    assert_same(task, join(bank, shop))


def test_ids_that_one_party_tells_apart_stay_apart_with_a_warning():
    bank, shop = parties()
    bank["id"] = [f"00{bank.id[20]}", *map(str, bank.id[1:])]
    with pytest.warns(UserWarning, match=repr(bank.id[0])):
        assert join(bank, shop).report.matches["bank"].matched == 40


@pytest.mark.parametrize(("how", "gap"), [("inner", np.nan), ("left", np.nan), ("inner", "NULL"), ("left", " ")])
def test_missing_ids_never_match_each_other(how, gap):
    bank, shop = (table.assign(id=table.id.map("C{}".format)) if isinstance(gap, str) else table for table in parties())
    bank["id"], shop["id"] = bank.id.where(bank.index >= 3, gap), shop.id.where(shop.index < 58, gap)
    report = join(bank, shop, how=how).report
    assert report.matches == {"bank": (40, 7, 3, 0), "shop": (40, 8, 2, 0)}
    assert report.rows_used == {"inner": 40, "left": 47}[how]


def test_a_row_that_a_party_repeats_is_used_once():
    bank, shop = parties()
    task = join(bank, pd.concat([shop, shop[:9]]))
    assert task.report.matches["shop"].repeated == 9
    assert_same(task, join(bank, shop))


def test_a_repeated_id_is_in_one_split_only_and_row_numbers_stay_no_features():
    bank, shop = parties(120)
    loans = pd.concat([bank.assign(x0=bank.x0 + i, id=bank.id.map(form.format)) for i, form in
                       enumerate(["{}", "{}.0", "{}"])])
    task = join(loans, shop.assign(row_nr=range(len(shop))))
    assert task.report.matches["bank"] == (240, 60, 0, 200) and "row_nr" not in task.report.features
    data, at = task.load(), task.report.features.index("shop.x0")
    shards = Shards.of(data, torch.zeros(len(data.y), dtype=torch.int64), 1, seed=0)
    parts = [set(x[:, at].tolist()) for x in (*shards.x.tensor_split(shards.train), data.test_x)]
    assert all(parts) and sum(map(len, parts)) == len(set.union(*parts))
    for choices in ({"test": np.arange(300) >= 200}, {"test": [bank, shop]}):
        with pytest.raises(fl.BadInput, match="IDs in column 'id'"):
            join(loans, shop, **choices)
        assert len(join(loans, shop, split_by_id=False, **choices).load().test_y)


@pytest.mark.parametrize("change", [
    lambda shop: pd.concat([shop, shop.assign(x0=1.0)]), lambda shop: shop.assign(id=shop.id + 10_000),
    lambda shop: shop.drop(columns="id"), lambda shop: shop.assign(id=shop.id + 2.0**60),
    lambda shop: shop.assign(**{"bank.x0": 1})])
def test_what_cannot_be_joined_is_refused(change):
    bank, shop = parties()
    with pytest.raises(fl.BadInput, match="join"):
        join(bank, change(shop))


def test_a_join_needs_several_tables_and_a_known_kind(tmp_path):
    bank, shop = parties()
    for make in (lambda: fl.from_frame(bank, "y", join="id"), lambda: join(bank, shop, how="outer"),
                 lambda: fl.from_file(written(tmp_path, bank=bank)[0], "y", join="id")):
        with pytest.raises(fl.BadInput, match="join"):
            make()


@pytest.mark.parametrize(("name", "change"), [
    ("id", lambda shop: shop), ("patient", lambda shop: shop), ("id", lambda shop: shop.assign(y=np.nan)),
    ("id", lambda shop: shop.rename(columns={"x0": "z"})),
    ("id", lambda shop: shop.assign(id=shop.id.map("{:05d}".format)))])
def test_without_a_join_tables_that_share_ids_but_not_labels_are_refused(name, change):
    bank, shop = parties()
    with pytest.raises(fl.BadInput, match=f"join='{name}'"):
        fl.from_frame([table.rename(columns={"id": name}) for table in (bank, change(shop))], "y")


def test_an_unlabelled_client_with_other_samples_is_stacked_as_before():
    bank = parties()[0]
    assert fl.from_frame([bank[:30], bank[30:].drop(columns="y")], "y").report.rows_used == 30
    assert fl.from_frame([bank, bank.drop(columns="y")], "y", join=False).report.rows_used == 50


def test_test_data_are_a_mask_of_the_labelled_rows_or_tables_to_join(tmp_path):
    bank, shop = parties()
    expected = merged(bank[35:], shop)
    files = written(tmp_path, bank=bank[:35], shop=shop, later=bank[35:])
    (tmp_path / "all").mkdir()
    written(tmp_path / "all", bank_train=bank[:35], shop_train=shop, shop_test=shop, bank_test=bank[35:])
    for task in (join(bank, shop, test=bank.index >= 35), fl.from_file(tmp_path / "all", "y", join="id"),
                 join(bank[:35], shop, test={"shop": shop, "bank": pd.concat([bank[:5], bank[35:]])}),
                 fl.from_file(files[:2], "y", join="id", test=[files[2], files[1]])):
        data = task.load()
        found = original_columns(data, data.test_x, torch.arange(len(data.test_y)))
        assert len(data.y) == 25 and data.test_y.tolist() == expected.y.tolist()
        assert np.allclose(found["shop.x0"], expected["shop.x0"])


@pytest.mark.release
def test_a_vertical_run_learns_from_both_parties_resumes_and_predicts_from_their_tables(tmp_path):
    bank, shop = parties(360)
    files = written(tmp_path, bank=bank, shop=shop)
    shop.to_csv(files[1], index=False, sep=";", decimal=",")
    task = fl.from_file(files, "y", join="id", keep_rows=True)
    e = fl.Experiment(task=task, partition=fl.ByColumns(), net=fl.Joined(), local=fl.Vertical(lr=0.3), rounds=6)
    run = fl.run(e, out=tmp_path / "run", progress=False)
    assert run.history.accuracy.iloc[-1] > 0.85 and [*map(len, run.model().columns)] == [2, 4]
    half = fl.run(e.changed(rounds=3), out=tmp_path / "half", progress=False)
    assert torch.equal(half.resume(rounds=6, progress=False).tensor("model"), run.tensor("model"))

    expected, saved = run.predict(merged(bank, shop, "left")), run.save_model(tmp_path / "model")
    for x in (files, files[::-1], {"shop": shop, "bank": bank.drop(columns="y")}, (bank, files[1])):
        with pytest.warns(UserWarning, match="60 of the 300"):
            assert np.array_equal(run.predict(x), expected)
        assert new_rows.predict(x, saved).tolist() == expected.tolist()
    with warnings.catch_warnings(action="error"):
        assert np.array_equal(run.predict([bank[100:101], shop]), expected[100:101])
    for x in ([bank], {"bank": bank, "store": shop}, [bank, shop.drop(columns="city")], bank):
        with pytest.raises(fl.BadInput):
            run.predict(x)
    done = subprocess.run([sys.executable, "new_rows.py", *files], cwd=saved, capture_output=True, check=True)
    assert pd.read_csv(BytesIO(done.stdout)).prediction.tolist() == expected.tolist()
