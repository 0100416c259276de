"""Groups that are combinations of columns, and samples without a group."""

import numpy as np
import pandas as pd
import pytest
import torch
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.parts.task.arrays import same_data
from fedlab_widgets.widgets.data.own_data import YourFile
from fedlab_widgets.widgets.state.settings.partition_preview import Preview

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]

RNG = np.random.default_rng(0)
X = RNG.normal(size=(600, 2)).astype("float32")
TABLE = pd.DataFrame({"a": X[:, 0], "b": X[:, 1], "sex": RNG.choice(["f", "m"], 600), "band": RNG.choice([2, 10], 600)})
TABLE["y"] = (TABLE.a + (TABLE.sex == "m") > 0.5).astype(int)
BOTH, NAMES = ["sex", "band"], ("f, 2", "f, 10", "m, 2", "m, 10")
GAPS = TABLE.drop(columns="band").assign(sex=TABLE.sex.where(TABLE.b < 0.5))
SCHEMA = fl.Schema(outcome="y", labels=[0, 1], numbers=["a", "b"], sensitive=BOTH, groups=NAMES)
READERS = {
    "frame": lambda: fl.from_frame(TABLE, "y", sensitive=BOTH),
    "test frame": lambda: fl.from_frame(TABLE[:500], "y", sensitive=BOTH, test=TABLE[500:]),
    "schema": lambda: fl.from_frame(TABLE, schema=SCHEMA),
    "arrays": lambda: fl.from_arrays(X, TABLE.y, group=TABLE[BOTH]),
    "datasets": lambda: fl.from_datasets(TensorDataset(torch.tensor(X), torch.tensor(TABLE.y)), group=TABLE[BOTH]),
}


def trained(task, **parts):
    parts = {"partition": fl.IID(clients=2), "net": fl.Logistic(), "rounds": 2} | parts
    return fl.run(fl.Experiment(task=task, **parts), progress=False)


@pytest.mark.parametrize("read", READERS.values(), ids=READERS)
def test_each_combination_is_a_group(read):
    data = read().load()
    assert data.groups == NAMES and data.x.shape[1] == 2
    assert torch.cat([data.group, data.test_group]).bincount().tolist() == TABLE.groupby(BOTH).size().tolist()


def test_built_in_tables_take_a_list():
    assert fl.Adult(sensitive=["race", "sex"]) == fl.Adult(sensitive="sex x race")
    data = fl.Adult(sensitive=["sex", "race", "age"]).load()
    assert len(data.groups) == 40 and not any(name.startswith(("sex", "race", "age")) for name in data.features)


def test_the_lab_asks_and_combines_and_the_stored_run_finds_the_groups_of_new_rows(tmp_path):
    TABLE.assign(y=np.array(["ill", "healthy"])[TABLE.y]).to_csv(path := tmp_path / "people.csv", index=False)
    used = []
    panel = YourFile(lambda task, _: used.append(task))
    panel.chooser.show(pd.read_csv(path), "people.csv")
    panel.outcome.value, panel.intersect.value = "y", "band"
    assert panel.button.disabled and panel.favourable.label == "Choose…"
    panel.favourable.value = "healthy"
    panel.use()
    task = fl.from_file(path, "y", sensitive=BOTH, favourable="healthy")
    assert (used[0].groups, used[0].favourable, used[0].sha256) == (NAMES, 0, task.sha256)
    run = fl.open_run(trained(task, fairness=fl.FairThresholds()).path)
    groups = TABLE.sex + ", " + TABLE.band.astype(str)
    assert np.array_equal(run.predict(path), run.predict(TABLE[["a", "b"]], group=groups))


def test_samples_without_a_group_train_and_are_never_evaluated():
    grouped, plain = (
        trained(fl.from_frame(GAPS, "y", sensitive="sex")),
        trained(fl.from_frame(GAPS, "y", exclude="sex")),
    )
    assert np.array_equal(grouped.predict_proba(GAPS), plain.predict_proba(GAPS))
    for on in ("test", "validation"):
        assert 0 < len(grouped.predict(on=on).targets) < 0.8 * len(plain.predict(on=on).targets)


def test_thresholds_leave_the_decision_for_a_sample_without_a_group(tmp_path):
    run = trained(fl.from_frame(GAPS, "y", sensitive="sex"), fairness=fl.FairThresholds())
    lacks, found = GAPS.sex.isna().to_numpy(), run.predict(GAPS)
    assert np.array_equal(found[lacks], run.predict(GAPS[lacks], thresholds=False))
    assert np.array_equal(found[~lacks], run.predict(GAPS[~lacks]))
    assert not np.array_equal(found, run.predict(GAPS, thresholds=False))
    with pytest.raises(fl.BadInput, match="'x'"):
        run.predict(GAPS.assign(sex="x"))


def test_the_lab_shows_them_at_their_clients_but_in_no_group():
    task = fl.from_frame(GAPS, "y", sensitive="sex", test=0)
    shown = Preview.of(fl.Experiment(task=task, partition=fl.ByGroup(clients=2)))
    assert shown.sizes.sum() == 600 and shown.groups.sum(0).tolist() == GAPS.groupby("sex").size().tolist()


def test_a_run_of_0_9_finds_its_samples_which_all_had_a_group():
    known = GAPS.sex.notna().to_numpy()
    earlier = fl.from_arrays(X[known], GAPS.y[known], group=GAPS.sex[known]).sha256
    task = fl.from_arrays(X, GAPS.y, group=GAPS.sex)
    assert task.shape[0] == 600 and task.groups == ("f", "m") and same_data(task, earlier)


@pytest.mark.parametrize("private", [False, True])
@pytest.mark.parametrize("mitigation", ["Reweigh", "ParityPrices", "FairBatch", "FairThresholds"])
def test_no_mitigation_takes_them_for_the_first_or_last_group(mitigation, private):
    """Swapping the groups' names would then change the result."""
    found = []
    for names in ({"f": "a", "m": "b"}, {"f": "b", "m": "a"}):
        task = fl.from_arrays(X, GAPS.y, group=GAPS.sex.map(names))
        local = {"local": fl.PrivateSGD(noise_multiplier=0, epochs=1, secret_noise=False)} if private else {}
        run = trained(task, fairness=getattr(fl, mitigation)(), **local)
        found.append(np.c_[run.predict_proba(X), run.predict(X, group=TABLE.sex.map(names))])
    assert np.allclose(*found, atol=1e-4)
