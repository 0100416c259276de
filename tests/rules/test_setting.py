"""The setting alone decides what is measured: neither the method nor the choice of features does."""

from functools import cache, partial

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.engine.plan import prepare
from fedlab_widgets.parts.partition.base import nested
from fedlab_widgets.runs.report.headline_metric import headlines_of, personalises
from fedlab_widgets.studies.sweep_marks import marks_of
from fedlab_widgets.studies.sweep_methods import changed
from tests.experiments.methods.named_methods import NAMED

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]

RNG, N = np.random.default_rng(0), 200
X = RNG.random((N, 4), dtype=np.float32)
Y = RNG.permutation(np.repeat([0, 1, 2], [25, 75, 100]))
GROUP, SITE = RNG.integers(2, size=N), RNG.permutation(np.arange(N) % 4)


def table(x=X):
    return pd.DataFrame(x).add_prefix("x").assign(y=Y, group=GROUP, site=SITE)


def from_file(x, folder, **how):
    table(x).to_csv(folder / "table.csv", index=False)
    return fl.from_file(folder / "table.csv", "y", sensitive="group", withhold=x is X, **how)


def from_folder(x, folder, **how):
    for i, row in enumerate(x):
        (folder / str(Y[i])).mkdir(exist_ok=True)
        Image.fromarray((255 * row[None]).astype(np.uint8)).save(folder / str(Y[i]) / f"{i}.png")
    return fl.from_folder(folder, **how)


READERS = {
    "from_arrays": lambda x, _, **how: fl.from_arrays(x, Y, GROUP if x is X else None, **how),
    "from_datasets": lambda x, _, **how: fl.from_datasets(TensorDataset(torch.tensor(x), torch.tensor(Y)), **how),
    "from_file": from_file, "from_folder": from_folder,
    "from_frame": lambda x, _, **how: fl.from_frame(table(x), "y", client="site" if x is X else None, **how),
    "from_graph": lambda x, _, **how: fl.from_graph([(i, i + 1) for i in range(N - 1)], x, Y, SITE, **how),
    "from_texts": lambda x, _, **how: fl.from_texts([*map(str, x)], Y, **how)}
WITHOUT_FEATURES = {"from_interactions"}


def holdings(world):
    """For each sample of a client: that client, and whether it trains on it."""
    owner, training = world.shards.owners()
    return dict(zip(world.shards.source.tolist(), zip(owner.tolist(), training.tolist(), strict=True), strict=True))


def pairs(x, y, mask=slice(None)):
    return {(*inputs, label) for inputs, label in zip(x[mask].flatten(1).tolist(), y[mask].tolist(), strict=True)}


def samples(world):
    """The inputs and labels of the training, validation and test samples."""
    shards, training = world.shards, world.shards.owners()[1]
    return (pairs(shards.x, shards.y, training), pairs(shards.x, shards.y, ~training),
            pairs(world.data.test_x, world.data.test_y))


def check_reader(name, folder):
    tasks = READERS[name](X, folder), READERS[name](X[:, :0:-1].copy(), folder, name="fewer, and reversed")
    full, fewer = (cpu_world(fl.Experiment(task=task, partition=fl.IID(clients=4))) for task in tasks)
    assert full.data.index.equal(fewer.data.index) and holdings(full) == holdings(fewer)
    assert full.data.test_y.bincount().tolist() == [5, 15, 20]
    owner, training = full.shards.owners()
    cells = 3 * owner + full.shards.y
    assert (cells[~training].bincount(minlength=12) - 0.2 * cells.bincount()).abs().max() < 1


def check_dropped_rows(how, _):
    def trained(frame, **more):
        return set(fl.from_frame(frame.assign(id=np.arange(N) // 2), "y", **how, **more).load().index.tolist())

    gaps = table().assign(lab=np.where(np.arange(N) < 7, np.nan, GROUP))
    assert trained(gaps, missing="drop") == trained(table()) - set(range(7))
    assert trained(gaps, sensitive="lab") == trained(table())


def check_copies(_):
    full, fewer = (fl.from_arrays(x[np.arange(N) // 2], Y, split_by_id=True).load() for x in (X, X[:, 1:]))
    assert full.index.equal(fewer.index) and full.ids.equal(fewer.ids)


def check_shipped_table(cls, _):
    without, given = (cpu_world(fl.Experiment(task=cls(withhold=withhold))) for withhold in (True, False))
    assert without.data.test_y.equal(given.data.test_y) and holdings(without) == holdings(given)


@cache
def images(**roles):
    return fl.from_arrays(X.reshape(N, 1, 2, 2), Y, **{role: SITE for role in roles})


def check_wrapper(cls, _):
    settings = [{"task": images(client=True)}, {"task": images(group=True)},
                {"task": images(), "partition": fl.Dirichlet(clients=3)}]
    for setting in settings:
        plain = fl.Experiment(**setting)
        wrapped = plain.changed(partition=cls())
        assert wrapped.partition.of == plain.partition and plain.changed(partition=cls.name) == wrapped
        if "partition" not in setting:
            assert nested(fl.Experiment(**setting, partition=fl.Noisy(of=cls())).partition)[0] == plain.partition
        world = cpu_world(wrapped)
        assert cls.pools or holdings(world).items() <= holdings(cpu_world(plain)).items()
        pooled = changed(plain, {"method": "centralised", "partition": cls()})
        assert cpu_world(pooled).clients == 1 and samples(cpu_world(pooled)) == samples(world)
    assert not pooled.problems()
    assert samples(cpu_world(changed(plain, {"method": "centralised"}))) == samples(cpu_world(plain))
    explicit = fl.Experiment(task=images(client=True), partition=cls(of=cls().of))
    exec(explicit.to_python(), variables := {})
    assert variables["experiment"].partition == fl.Experiment.from_json(explicit.to_json()).partition == cls()


def check_data_without_groups(folder):
    assert fl.Experiment(task=images()).partition == fl.IID()
    e = fl.Experiment(task=images(), partition=fl.Noisy(of=fl.ByGroup()), rounds=1)
    assert fl.IID().phrase() in fl.run(e, out=folder / "run", progress=False).methods_text()


@cache
def noisy_setting():
    partition = fl.HiddenLabels(labelled=0.8, allow_supervised=True, of=fl.NoisyLabels(of=fl.IID(clients=10)))
    net = torch.nn.Sequential(torch.nn.Linear(4, 8), torch.nn.LayerNorm(8), torch.nn.ReLU(), torch.nn.Linear(8, 2))
    setting = fl.Experiment(task=fl.from_arrays(X, Y // 2, GROUP), partition=partition, net=fl.MLP(hidden=(8,)))
    return setting, net


def check_method(method):
    setting, normalised = noisy_setting()
    if setting.problems(method=method):
        setting = setting.changed(net=normalised, schedule=fl.Synchronous(clients=range(1, 10)))
    e = changed(setting, {"method": method})
    world, plain = cpu_world(e), cpu_world(setting)
    assert samples(world) == samples(plain)
    if e.partition.pools:   # one client holds them all
        return
    assert holdings(world) == holdings(plain)
    if world.common:
        assert pairs(world.common.x, world.common.y) <= samples(plain)[0] and marks_of(setting, {}, e)
    plan = prepare(e, world)
    assert plan.panel[plan.scored_clients].tolist() == [*range(10)]
    with_unseen = e.model_copy(update={"evaluate": fl.Evaluation(adapt_steps=1)})
    assert personalises(headlines_of(with_unseen)) == personalises(headlines_of(e))


def check_private_clients(_):
    setting = noisy_setting()[0].changed(local=fl.PrivateSGD(noise_multiplier=1.0, batch=4))
    world, (train, *held_out) = cpu_world(setting.changed(method=fl.FedDF())), samples(cpu_world(setting))
    public = pairs(world.common.x, world.common.y)
    assert public and public < train and samples(world) == (train - public, *held_out)


CASES = {
    **{name: partial(check_reader, name) for name in dir(fl)
       if name.startswith("from_") and name not in WITHOUT_FEATURES},
    **{f"dropped rows {how}": partial(check_dropped_rows, how)
       for how in ({}, {"split_by_id": "id"}, {"split_by_time": "id"})},
    **{name: partial(check_shipped_table, cls) for name, cls in fl.catalogue("task").items()
       if "withhold" in cls.model_fields and not hasattr(cls, "download")},
    **{cls.name: partial(check_wrapper, cls) for cls in (fl.Noisy, fl.HiddenLabels, fl.Pooled)},
    "copies": check_copies, "no groups": check_data_without_groups, "private clients": check_private_clients}
WRAPPERS = [cls for cls in fl.catalogue("partition").values()
            if "of" in cls.model_fields and cls.__module__.startswith("fedlab_widgets")]
METHODS = [*NAMED, *(cls for cls in fl.catalogue("local").values() if issubclass(cls, fl.Method)
                     and cls.__module__.startswith("fedlab_widgets") and not cls.needs_columns)]


@pytest.mark.parametrize("case", CASES)
def test_the_setting_alone_decides_what_is_measured(case, tmp_path):
    CASES[case](tmp_path)


@pytest.mark.release
@pytest.mark.parametrize("cls", WRAPPERS)
def test_every_wrapper_keeps_the_partition_that_it_wraps(cls, tmp_path):
    check_wrapper(cls, tmp_path)


@pytest.mark.parametrize("cls", [fl.Centralised, fl.LocalOnly, fl.FedBN, fl.FedDF, fl.FedRep, fl.DomainAdversarial])
def test_some_methods_leave_the_samples_alone(cls):
    check_method(cls())


@pytest.mark.release
@pytest.mark.parametrize("cls", METHODS)
def test_every_method_leaves_the_samples_alone(cls):
    check_method(cls())
