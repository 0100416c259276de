"""Tables of interactions as tasks: IDs, splits and bad input."""

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import same_data

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error")]


def held_out(task):
    pairs = task.pairs()
    return {(pairs.users[pairs.user[row]], pairs.items[pairs.item[row]]) for row in np.flatnonzero(pairs.test)}


def test_every_user_is_a_client_with_a_fifth_of_their_items_held_out(clicks, task):
    data = task.load()
    assert data.client_names == tuple(clicks.who.unique()) and fl.Experiment(task=task).partition == fl.Natural()
    assert data.client.bincount().tolist() == [8] * 40 and data.test_x[:, 0].long().bincount().tolist() == [2] * 40
    assert held_out(task) < set(clicks.itertuples(index=False, name=None))


def test_rows_marked_as_validation_are_not_trained_on():
    part = ["train", "train", "val", "test"] * 3
    log = pd.DataFrame({"who": np.repeat([*"abc"], 4), "what": np.arange(12), "split": part})
    with pytest.warns(UserWarning, match="'split'"):
        task = fl.from_interactions(log, "who", "what")
        assert same_data(task, fl.from_interactions(log, "who", "what", validation=0).sha256)
    data = task.load()
    assert data.y[data.training_rows].tolist() == [0, 1, 4, 5, 8, 9]
    assert data.y[data.is_validation].tolist() == [2, 6, 10]


def test_order_repetitions_and_file_format_change_nothing(clicks, task, tmp_path):
    messy = pd.concat([clicks, clicks[:50]]).sample(frac=1, random_state=0).assign(stars=1.5)
    messy.to_csv(tmp_path / "a.csv", sep=";", decimal=",", index=False, encoding="utf-16")
    messy.to_parquet(tmp_path / "a.parquet")
    for source in (messy, messy.astype({"who": "category", "what": float}), *tmp_path.iterdir()):
        same = fl.from_interactions(source, "who", "what", name="my data")
        assert same.sha256 == task.sha256
        assert "450 rows were read: 400 distinct" in str(same.report) and "not used: stars" in str(same.report)
    clicks.to_csv(tmp_path / "u.data", sep="\t", index=False, header=False)
    assert fl.from_interactions(tmp_path / "u.data", "u", "i", names=["u", "i"], name="my data").sha256 == task.sha256


@pytest.mark.parametrize("written, in_file, in_frame", [
    (["007", "7", "10"], ["007", "7", "10"], ["007", "7", "10"]),
    (["2", "10", "1"], [1, 2, 10], ["1", "2", "10"]),
    (["2.0", "10.0", "1.0"], [1, 2, 10], ["1.0", "2.0", "10.0"]),
    (["1.1", "1.10", "2"], ["1.1", "1.10", "2"], ["1.1", "1.10", "2"]),
    (["NA", "=A1", "Zoë"], ["=A1", "NA", "Zoë"], ["=A1", "NA", "Zoë"]),
    (["9007199254740993", "9007199254740992", "5"], [5, 2**53, 2**53 + 1],
     ["5", "9007199254740992", "9007199254740993"])])
def test_ids_keep_their_spelling_and_type(written, in_file, in_frame, tmp_path):
    frame = pd.DataFrame([(user, item) for user in written for item in written], columns=["user", "item"])
    frame.to_csv(tmp_path / "ids.csv", index=False)
    for source, expected in ((tmp_path / "ids.csv", in_file), (frame, in_frame)):
        pairs = fl.from_interactions(source, "user", "item").pairs()
        assert pairs.users == pairs.items == expected


@pytest.mark.parametrize("when", [[3, 1, 2, 9, 5, 6, 4], pd.to_datetime([3, 1, 2, 9, 5, 6, 4], unit="D", utc=True),
                                  [f"2024-01-0{day}" for day in (3, 1, 2, 9, 5, 6, 4)]])
def test_a_time_column_holds_out_the_items_that_were_met_last(when):
    frame = pd.DataFrame({"user": list("aaaabbb"), "item": list("xyzyxyz"), "when": when})
    assert held_out(fl.from_interactions(frame, "user", "item", time="when", test=0.3)) == {("a", "x"), ("b", "y")}


def test_a_test_table_is_the_test_set_but_never_repeats_training_interactions(clicks):
    test = pd.DataFrame({"who": ["u00", "u01", "u00"], "what": ["new", "100", str(clicks.what[0])]})
    train = clicks[(clicks.who != "u01") | (clicks.what != 100)]
    with pytest.warns(UserWarning, match="also occur in training count as training: 1"):
        assert held_out(fl.from_interactions(train, "who", "what", test=test)) == {("u00", "new"), ("u01", "100")}


def test_users_who_occur_only_in_the_test_set_are_left_out(clicks):
    test = pd.DataFrame({"who": ["eve", "u00", "eve"], "what": [100, 999, 998]})
    with pytest.warns(UserWarning, match="only in test are left out: 1, with 2 rows"):
        task = fl.from_interactions(clicks, "who", "what", test=test)
    assert held_out(task) == {("u00", 999)} and "eve" not in task.pairs().users and 998 not in task.pairs().items


def test_leave_one_out_holds_out_the_last_item_of_each_user_who_has_two():
    frame = pd.DataFrame({"user": list("aaaaabbc"), "item": list("vwxyzxyz"), "when": [3, 9, 1, 2, 4, 5, 6, 7]})
    assert held_out(fl.from_interactions(frame, "user", "item", time="when", test=1)) == {("a", "w"), ("b", "y")}


def test_incomplete_rows_are_reported_and_a_single_interaction_is_kept_for_training():
    frame = pd.DataFrame({"user": ["a", "a", "a", "a", None, "b"], "item": [1, 2, 3, None, 1, 1]})
    with pytest.warns(UserWarning, match="rows without a user or an item are left out: 2"):
        task = fl.from_interactions(frame, "user", "item", test=0.9)
    assert task.pairs().items == [1, 2, 3] and task.load().client.tolist() == [0, 1]


@pytest.mark.parametrize("change, arguments, message", [
    ({}, {"user": "nobody"}, "user = 'nobody' is not a column; choose from 'who', 'what'"),
    ({}, {"item": "who"}, "must be different columns"),
    ({"what": lambda f: f.what.mask(f.who == "u07")}, {}, r"user 'u07' has no interactions.*history=\[\]"),
    ({}, {"test": pd.DataFrame({"who": ["eve"], "what": [100]})}, "user 'eve' has no interactions.*only in test"),
    ({"what": np.nan}, {}, "no row has both"),
    ({"what": 1}, {}, "item = 'what' has only the value 1"),
    ({"who": range(400)}, {}, "leaves the test set empty, because no user has more than 1"),
    ({"what": lambda f: f.what * 1e16}, {}, "long IDs as floats"),
    ({"what": [[1, 2]] * 400}, {}, "column 'what' .* use text or numbers"),
    ({"t": "soon"}, {"time": "t"}, "time = 't' must hold dates or numbers"),
    ({"t": [np.nan, 1] * 200}, {"time": "t"}, "missing in 200 rows"),
    ({}, {"test": 1.5}, "test = 1.5 must be a fraction"),
    ({}, {"test": [1]}, "must be a fraction, a pandas DataFrame"),
    ({}, {"k": 0}, "k = 0"),
    ({}, {"primary_metric": "auc"}, "primary_metric = 'auc'")])
def test_bad_tables_are_refused_with_the_fix(clicks, change, arguments, message):
    with pytest.raises(fl.BadInput, match=message):
        fl.from_interactions(clicks.assign(**change), **{"user": "who", "item": "what"} | arguments)


def test_the_web_visits_have_their_published_counts():
    everything, default = fl.WebVisits(min_visits=1).pairs(), fl.WebVisits().pairs()
    assert (len(everything.users), len(everything.items), len(everything.user)) == (32_710, 285, 98_653)
    assert (len(default.users), len(default.user)) == (1_871, 19_299)
