"""The options that published settings need, against plain PyTorch loops and hand-made expectations."""

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn.utils import parameters_to_vector, vector_to_parameters

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.random import seeds
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.build_world import rows_of, world_of
from fedlab_widgets.engine.execution.executors import fitting
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round

pytestmark = pytest.mark.slow

SIZES = (5, 9, 14, 3, 20)
RANDOM = np.random.default_rng(0)
CLIENT = np.repeat(np.arange(len(SIZES)), SIZES)
X, Y = RANDOM.normal(size=(len(CLIENT), 3)) + CLIENT[:, None] / 2, RANDOM.integers(2, size=len(CLIENT))
with pytest.warns(UserWarning, match="also training samples"):   # so that all samples train
    TASK = fl.from_arrays(X, Y, client=CLIENT, test=(X, Y))
BASE = fl.Experiment(task=TASK, net=fl.MLP(hidden=(4,)), rounds=4,
                     local=fl.SGD(epochs=1), precision="float64", evaluate=fl.Evaluation(validation=0))
PATHS = pytest.mark.parametrize("net", [fl.MLP(hidden=(4,)), fl.Logistic(single_logit=True)], ids=["stacked", "plain"])


def trained(e):
    """The world, the final weights and each round's clients."""
    world = world_of(e, "cpu")
    plan, cohorts = prepare(e, world), []
    state, executor = begin(plan), fitting(world)[0].settled(world)
    for _ in range(e.rounds):
        state, events = run_round(plan, state, executor, never)
        cohorts.append(events[-1].cohort)
    return world, world.layout.real.take(state.model), cohorts


class Client:
    """A torch module and optimiser on one client's samples, in the order of the package's random numbers."""

    def __init__(self, e, world, index):
        self.world, self.index, self.batch = world, index, e.local.batch or 100
        self.model = e.net.build(torch.Size([3]), 2).double()
        self.optimiser = torch.optim.SGD(self.model.parameters(), e.local.lr, e.local.momentum)

    def update(self, start, round, epochs, correction=0.0):
        vector_to_parameters(start.clone(), self.model.parameters())
        shards, key = self.world.shards, self.world.keys("training", round, self.index)
        for epoch in range(epochs):
            order = shards.offsets[self.index] + seeds.permutations(seeds.fold(key, epoch), SIZES[self.index])
            for rows in order.split(self.batch):
                out, y = self.model(shards.x[rows]), shards.y[rows]
                loss = (nn.functional.cross_entropy(out, y) if out.shape[1] > 1 else
                        nn.functional.binary_cross_entropy(out[:, 0].sigmoid(), y.double()))
                self.optimiser.zero_grad()
                (loss + (parameters_to_vector(self.model.parameters()) * correction).sum()).backward()
                self.optimiser.step()
        return parameters_to_vector(self.model.parameters()).detach() - start


def loop(e):
    """Our final weights and cohorts, with the initial weights and the clients for a plain loop."""
    world, ours, cohorts = trained(e)
    return (ours, cohorts, parameters_to_vector(world.net.parameters()).detach(),
            [Client(e, world, i) for i in range(len(SIZES))])


def weighted(updates):
    return sum(SIZES[i] * update for i, update in updates.items()) / sum(SIZES[i] for i in updates)


def close(ours, theirs):
    torch.testing.assert_close(ours, theirs, rtol=0, atol=1e-12)


@pytest.mark.parametrize("task", [fl.Digits(), BASE.task], ids=["built-in", "arrays"])
@pytest.mark.parametrize(("validation", "share"), [(None, 0.2), (0, 0), (0.5, 0.5)])
def test_the_held_out_share(task, validation, share):
    e = BASE.changed(task=task, partition=fl.IID(clients=3), **{"evaluate.validation": validation})
    world = world_of(e, "cpu")
    assert (world.shards.rows - world.shards.train).tolist() == [int(share * n) for n in world.shards.rows.tolist()]
    assert world.data.validation == share


@PATHS
@pytest.mark.parametrize("batch", [4, None])
def test_momentum_is_kept_by_each_client(net, batch):
    ours, cohorts, w, clients = loop(BASE.changed(
        net=net, schedule=fl.Synchronous(sampler=fl.UniformSampler(m=3)),
        local=fl.SGD(epochs=2, batch=batch, momentum=0.9, keep_momentum=True)))
    for round, ids in enumerate(cohorts, 1):
        w = w + weighted({i: clients[i].update(w, round, 2) for i in ids})
    close(ours, w)


@PATHS
def test_stragglers_send_partial_work(net):
    ours, cohorts, w, clients = loop(BASE.changed(net=net, local=fl.SGD(epochs=4, batch=8, stragglers=0.6)))
    seen = set()
    for round, ids in enumerate(cohorts, 1):
        draws = seeds.uniforms(seeds.keys(0, "stragglers", round, torch.tensor(ids)), 2, torch.float64).tolist()
        epochs = [1 + int(3 * done) if late < 0.6 else 4 for late, done in draws]
        w = w + weighted({i: clients[i].update(w, round, epochs[i]) for i in ids})
        seen |= set(epochs)
    close(ours, w)
    assert seen == {1, 2, 3, 4}


@PATHS
def test_weighted_scaffold_under_client_sampling(net):
    ours, cohorts, w, clients = loop(BASE.changed(
        net=net, schedule=fl.Synchronous(sampler=fl.UniformSampler(m=3)),
        local=fl.SGD(epochs=3, batch=None, correct=fl.ControlVariate(weighted=True))))
    own = {i: torch.zeros_like(w) for i in range(len(SIZES))}
    for round, ids in enumerate(cohorts, 1):
        c = weighted(own)
        updates = {i: clients[i].update(w, round, 3, c - own[i]) for i in ids}
        own |= {i: own[i] - c - updates[i] / (3 * 0.1) for i in ids}
        w = w + weighted(updates)
    close(ours, w)


def test_mimic_keeps_its_first_victim():
    e = BASE.changed(attack=fl.Mimic(malicious=(3,), keep_victim=True), local=fl.SGD(epochs=1, batch=4, lr=1.0),
                     rounds=6)
    ours, _, w, clients = loop(e)
    extremes = []
    for round in range(1, 7):
        honest = {i: clients[i].update(w, round, 1) for i in (0, 1, 2, 4)}
        stacked = torch.stack([*honest.values()])
        direction = torch.linalg.svd(stacked - stacked.mean(0)).Vh[0]
        extremes.append([*honest][(stacked @ direction).abs().argmax()])
        w = w + weighted(honest | {3: honest[extremes[0]]})
    close(ours, w)
    assert len(set(extremes)) > 1   # or keeping the victim would change nothing


def test_new_state_resumes_exactly(tmp_path):
    e = BASE.changed(attack=fl.Mimic(malicious=(3,), keep_victim=True), schedule=fl.Synchronous(sampler=fl.BySize(m=4)),
                     local=fl.SGD(epochs=3, batch=4, momentum=0.5, keep_momentum=True, stragglers=0.5))
    run = fl.run(e, tmp_path / "run", on_round=lambda result: result.round == 2, progress=False)
    assert run.status == "stopped"
    close(parameters_to_vector(run.resume().model().parameters()).detach(), trained(e)[1])


def test_sampling_by_size_equals_successive_weighted_draws():
    world, sizes = world_of(BASE, "cpu"), np.array(SIZES) / sum(SIZES)
    sampler, keys = fl.BySize(m=2), world.keys("sampling", 1, torch.arange(1500))
    drawn = torch.cat([sampler.select(world, range(5), 1, key) for key in keys])
    second = np.array([sum(p * sizes[i] / (1 - p) for j, p in enumerate(sizes) if j != i) for i in range(5)])
    assert drawn.bincount().numpy() / 1500 == pytest.approx(sizes + second, abs=0.04)
    only = BASE.changed(schedule=fl.Synchronous(sampler=fl.BySize(m=1), clients=(3, 4)), rounds=12)
    cohorts = trained(only)[2]
    assert cohorts.count([4]) > 6 and cohorts.count([3]) + cohorts.count([4]) == 12


@pytest.mark.parametrize(("changes", "words"), [
    ({"local.stragglers": 0.5}, "raise local.epochs"),
    ({"local": fl.SGD(momentum=0.5, keep_momentum=True, correct=fl.NormaliseSteps())}, "keep_momentum to False"),
    ({"local.correct": fl.ControlVariate(weighted=False)}, "weighted to True"),
    ({"local.correct": fl.ControlVariate(weighted=True), "aggregate": fl.Median()}, "needs aggregate = Mean"),
    ({"schedule.sampler": fl.BySize(), "aggregate.denominator": "expected"}, "favours large clients"),
    ({"task": fl.Digits(), "partition": fl.IID(), "net": fl.Logistic(single_logit=True)}, "needs two classes"),
    ({"task": fl.Digits(), "partition": fl.LabelsPerClient(clients=3, labels=2)}, "use 4 to 10"),
    ({"task": fl.Digits(), "partition": fl.LabelsPerClient(clients=1000)}, "reduce partition.clients"),
    ({"net": fl.ReferenceCNN()}, "needs images"),
])
def test_what_cannot_work_is_refused(changes, words):
    with pytest.raises(fl.BadInput, match=words):
        world_of(BASE.changed(**changes), "cpu")


def class_counts(partition, seed=0):
    y = torch.arange(6000) % 10
    data = Data(y[:, None].float(), y, y * 0, y[:1, None].float(), y[:1], y[:1] * 0, tuple("0123456789"), ("all",))
    owner = partition.assign(data, seeds.keys(seed, "partition", 0, 0))
    return torch.bincount(owner * 10 + y, minlength=partition.clients * 10).view(-1, 10)


@pytest.mark.parametrize("adjacent", [False, True])
@pytest.mark.parametrize(("clients", "labels"), [(10, 1), (10, 2), (4, 3), (3, 4), (7, 2), (23, 3), (1, 10)])
def test_every_client_has_exactly_so_many_labels(clients, labels, adjacent):
    counts = class_counts(fl.LabelsPerClient(clients=clients, labels=labels, adjacent=adjacent))
    assert (counts > 0).sum(1).tolist() == [labels] * clients and counts.sum() == 6000
    assert all(column[column > 0].max() - column[column > 0].min() <= 1 for column in counts.T)


def test_few_labels_with_heavy_tailed_sizes():
    counts = class_counts(fl.LabelsPerClient(clients=100, sigma=2, adjacent=True, min_rows=5))
    assert all(set(row.nonzero()[:, 0].tolist()) == {i % 10, (i + 1) % 10} for i, row in enumerate(counts))
    assert counts[counts > 0].min() == 5 and counts.sum(1).max() > 5 * counts.sum(1).median()


@pytest.mark.parametrize("seed", range(3))
def test_a_balanced_dirichlet_skips_full_clients(seed):
    def given_to_full_clients(balance):
        counts = class_counts(fl.Dirichlet(alpha=0.3, min_rows=0, balance=balance), seed)
        return int(counts[counts.cumsum(1) - counts >= 600].sum())

    assert given_to_full_clients(True) == 0 < given_to_full_clients(False)


def test_flambys_split_and_scaling_by_client():
    data = rows_of(fl.FedHeartDisease())
    assert data.client.bincount().tolist() == [199, 172, 30, 85] and data.test_x.shape == (254, 13)
    seen = fl.ScaledByClient(of=fl.Natural()).seen(data, data.client, torch.tensor(0))
    for hospital in range(4):
        x = data.x[data.client == hospital].double()
        torch.testing.assert_close(seen.x[data.client == hospital], ((x - x.mean(0)) / (x.std(0) + 1e-9)).float())
    assert seen.test_x is data.test_x and not seen.x[data.client == 2, data.features.index("chol")].any()


def test_adult_with_all_columns():
    data = fl.AdultAllColumns().load()
    assert (data.x.shape, len(data.test_y), int(data.y.sum())) == ((32561, 108), 16281, 7841)
    assert fl.Natural(column="education").count(data) == 16
    data = fl.AdultAllColumns(encoding="drop-first", split="random").load()
    assert (data.x.shape, len(data.test_y)) == ((26048, 100), 6513)
    with pytest.raises(fl.BadInput, match="not a categorical column"):   # the dropped level could not be recovered
        fl.Natural(column="education").count(data)


def test_generated_clients():
    cube = fl.Cube().load()
    assert torch.equal(cube.y, (cube.x[:, 0] < 0).long()) and cube.test_x.shape == (1000, 3)
    octants = (cube.x > 0).long() @ torch.tensor([4, 2, 1])
    assert [octants[cube.client == k].unique().tolist() for k in range(4)] == [[0, 7], [1, 6], [2, 5], [3, 4]]
    data = fl.SyntheticClients(beta=5).load()
    sizes, means = data.client.bincount(), torch.stack([data.x[data.client == k].mean(0) for k in range(30)])
    assert sizes.min() >= 45 and 3 < means.mean(1).std() < 7
    torch.testing.assert_close((data.x - means[data.client]).var(0), torch.arange(1, 61.0) ** -1.2, rtol=0.1, atol=0)


@pytest.mark.parametrize(("net", "parameters"), [
    (fl.LeNet(), 61_706), (fl.LeNet(pad=False), 44_426), (fl.ReferenceCNN(), 26_010),
    (fl.ReferenceCNN(architecture="byzfl"), 431_080), (fl.ReferenceCNN(architecture="bucketing"), 1_199_882)])
def test_published_models(net, parameters):
    assert len(parameters_to_vector(net.build(torch.Size([1, 28, 28]), 10).parameters())) == parameters
    for side in (8, 13, 28):
        assert net.build(torch.Size([1, side, side]), 10)(torch.zeros(2, 1, side, side)).shape == (2, 10)
