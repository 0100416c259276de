"""Person-level DP-SGD: its gradient against plain PyTorch, its batches, its noise, its epsilon and its caveats."""

import dp_accounting
import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.nn.utils import parameters_to_vector

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.core.fast import sample_masks
from fedlab_widgets.core.random import seeds
from fedlab_widgets.core.spec.guarantee import SEVERAL_CLIENTS
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.parts.fairness.sample_sums import sample_sums
from fedlab_widgets.parts.local import clipped_gradients, private_loop
from fedlab_widgets.parts.local.poisson_batches import draw_batches
from fedlab_widgets.runs.preparation import ready

from ...gpu.stand_in import Card
from .test_class_weights import closure

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
RANDOM = torch.Generator().manual_seed(0)
IDS = torch.repeat_interleave(torch.tensor([70, *[1, 2, 3] * 6, 5]))[torch.randperm(111, generator=RANDOM)]
PERSONS = 20
X = torch.randn(len(IDS), 4, generator=RANDOM)
Y, GROUP = (X[:, 0] > 0.3).long(), (X[:, 1] > 0).long()
CLIP = 0.6


class Branching(nn.Linear):
    """No fast path takes it."""

    def forward(self, x):
        return super().forward(x) if x.sum() < 1e9 else x


def mlp(*between):
    return nn.Sequential(nn.Linear(4, 6), nn.ReLU(), *between, nn.Linear(6, 2))


def experiment(kept=slice(None), loss=None, ids=IDS, clients=1, **settings):
    test = X[:20] + 1, Y[:20], GROUP[:20]
    columns = (values[kept] for values in (X, Y, GROUP, IDS % clients))
    task = fl.from_arrays(*columns, test=test, validation=0, split_by_id=ids[kept].numpy(), loss=loss)
    local = fl.PrivateSGD(unit="person", lr=1, steps=1, batch=None, clip=CLIP, noise_multiplier=0, secret_noise=False)
    return fl.Experiment(task=task, local=local, rounds=1, precision="float64").changed(**settings)


def step(e, executor=None, device="cpu"):
    """The initial model, and what training subtracts from its parameters."""
    plan, executor = ready(e, executor, device)
    before, after = (plan.world.module(s.model) for s in (begin(plan), run(plan, e.rounds, executor=executor)[0]))
    return before, (parameters_to_vector(before.parameters()) - parameters_to_vector(after.parameters())).detach().cpu()


PATHS = {
    "explicit": lambda: {"net": mlp()},
    "momentum": lambda: {"net": mlp(), "local.momentum": 0.5},
    "vmap": lambda: {"net": mlp(nn.LayerNorm(6))},
    "plain": lambda: {"net": Branching(4, 2)},
    "closure": lambda: {"net": mlp(), "method": closure()},
    "dropout": lambda: {"net": mlp(nn.Dropout(0.5))},
}


@pytest.mark.parametrize("weights", [None, torch.tensor([0.6, 3.0])], ids=["plain", "class weights"])
@pytest.mark.parametrize("path", PATHS)
def test_a_step_clips_each_persons_mean_gradient_and_adds_the_noise(path, weights, monkeypatch):
    mask = torch.tensor([2.0, 0, 2, 2, 0, 0])
    monkeypatch.setattr(private_loop, "step_normals", lambda keys, n, like: like.new_ones(*keys.shape, n))
    for module in (sample_masks, clipped_gradients):
        monkeypatch.setattr(module, "drawn", lambda clients, call, shape, *_: (mask > 0).expand(1, *shape))
    torch.manual_seed(0)
    loss = None if weights is None else nn.CrossEntropyLoss(weights)
    model, found = step(experiment(loss=loss, **PATHS[path](), **{"local.noise_multiplier": 0.5}))
    if path == "dropout":
        model[2].register_forward_hook(lambda module, inputs, output: output * mask)
    weights = (torch.ones(2) if weights is None else weights).double()
    expected, norms = 0.5 * CLIP * weights.max(), []
    for person in range(PERSONS):
        x, y = X[person == IDS].double(), Y[person == IDS]
        g = parameters_to_vector(torch.autograd.grad(F.cross_entropy(model(x), y, weights), [*model.parameters()]))
        norms.append(g.norm())
        expected = expected + weights[y].mean() * g * min(1, CLIP / g.norm())
    assert max(norms) > CLIP
    torch.testing.assert_close(found, expected / PERSONS, rtol=1e-6, atol=1e-7)


@pytest.mark.slow
@pytest.mark.parametrize(
    "fairness", ["parity_prices", "reweigh", pytest.param("fair_batch", marks=pytest.mark.release)]
)
def test_mitigations_agree_on_all_paths_and_with_samples_that_are_persons(fairness):
    torch.manual_seed(0)
    loss = nn.CrossEntropyLoss(torch.tensor([0.6, 3.0]))
    settings = {"net": mlp(), "fairness": fairness, "rounds": 3, "clients": 2, "loss": loss}
    singles = experiment(ids=torch.arange(len(Y)), **settings)
    torch.testing.assert_close(step(singles)[1], step(singles.changed(**{"local.unit": "sample"}))[1])
    e = experiment(**settings)
    torch.testing.assert_close(step(e)[1], step(e, fl.OneByOne(plain=True))[1])


@pytest.mark.slow
@pytest.mark.parametrize("unit", ["person", pytest.param("sample", marks=pytest.mark.release)])
def test_a_mock_gpu_agrees_with_the_cpu(unit):
    local = fl.Adam(steps=2, batch=5).private(noise_multiplier=0.5, unit=unit, secret_noise=False)
    e = experiment(clients=2, rounds=2, local=local, fairness=(fl.ParityPrices(), fl.FairThresholds(gap="odds")))
    with Card():
        found = step(e, device="cuda")[1]
        assert step(e.changed(**{"local.secret_noise": True}), device="cuda")[1].isfinite().all()
    torch.testing.assert_close(found, step(e)[1])


@pytest.mark.parametrize("fairness", ["parity_prices", "reweigh", "fair_thresholds", "qffl"])
def test_a_person_moves_a_statistic_by_at_most_its_bound(fairness):
    def sums(kept):
        world = cpu_world(experiment(kept, fairness=fairness))
        statistic = world.releases[0].statistic
        return sample_sums(statistic, world, world.flattened(world.net)[None], torch.tensor([0])) / statistic.bound

    assert 0.05 < (sums(slice(None)) - sums(IDS != 0)).norm() <= 1 + 1e-9


@pytest.mark.parametrize("secret", [False, True])
def test_whole_persons_are_sampled_independently(secret):
    world, draws = cpu_world(experiment(clients=2, **{"local.secret_noise": secret})), 6000
    keys = seeds.keys(0, "test", 0, torch.arange(draws))
    rows, counts = draw_batches(world, torch.ones(draws, dtype=torch.int64), keys, 3)
    there = (torch.arange(rows.shape[1]) < counts[:, None]).float()
    drawn = torch.zeros(draws, PERSONS).scatter_add_(1, IDS[world.shards.source][rows], there) / IDS.bincount()
    assert drawn.unique().tolist() == [0, 1] and not drawn[:, ::2].any()
    assert (drawn[:, 1::2].mean(0) - 0.3).abs().max() < 0.04
    assert (drawn[:, 1::2].T.corrcoef() - torch.eye(10)).abs().max() < 0.09


def test_epsilon_follows_from_the_steps_and_the_noise_that_were_drawn(monkeypatch, tmp_path):
    steps = []
    monkeypatch.setattr(
        private_loop, "step_normals", lambda k, n, like: steps.append(len(k)) or like.new_ones(len(k), n) * 1e6
    )
    local = fl.SGD(epochs=2, batch=5, lr=1e-6).private(3, unit="person", secret_noise=False)
    e = experiment(rounds=3, net=fl.Logistic(), local=local)
    multiplier = float(step(e)[1].mean()) * 5 / e.local.clip / sum(steps)
    assert sum(steps) == 3 * 2 * PERSONS / 5
    event = dp_accounting.PoissonSampledDpEvent(5 / PERSONS, dp_accounting.GaussianDpEvent(multiplier))
    epsilon = dp_accounting.pld.PLDAccountant().compose(event, sum(steps)).get_epsilon(1e-5)
    done = fl.run(e, tmp_path / "run", progress=False)
    (guarantee,), table = fl.privacy_guarantees(done), fl.client_epsilons(done)
    assert 2.95 < epsilon <= guarantee.epsilon <= 3 and (guarantee.unit, guarantee.caveats) == ("person", ())
    assert (table.persons[0], table.q[0], table.epsilon[0]) == (PERSONS, 0.25, guarantee.epsilon)


@pytest.mark.slow
def test_what_protects_less_than_a_person_says_so(refused, tmp_path):
    e = experiment(**{"local.noise_multiplier": 1})
    for unit, kinds, change in (
        ("sample", (), {"local.unit": "sample"}),
        ("person at one client", (SEVERAL_CLIENTS,), {"partition": fl.IID(clients=3), "task.whole_persons": False}),
    ):
        for source in (e.changed(**change), fl.run(e.changed(**change), tmp_path / unit, progress=False)):
            (guarantee,) = fl.privacy_guarantees(source)
            assert (guarantee.unit, guarantee.caveat_kinds) == (unit, kinds)
    refused(lambda: fl.run(e.changed(task=fl.from_arrays(X, Y)), tmp_path / "run"), "local.unit", "split_by_id")
    copies = e.changed(task=fl.from_arrays(X, Y, split_by_id=True))
    refused(lambda: fl.run(copies, tmp_path / "run"), "local.unit", "split_by_id")
    validated = fl.from_arrays(X, Y, split_by_id=IDS.numpy(), test=(X + 1, Y), validation=(X + 2, Y))
    assert cpu_world(e.changed(task=validated, partition=fl.IID(clients=1))).protected_counts.tolist() == [PERSONS]


@pytest.mark.slow
def test_ids_of_copies_are_a_stored_value():
    x = np.arange(40.0).reshape(20, 2).repeat(2, 0)
    copies = fl.from_arrays(x, x[:, 0] > 20, split_by_id=True)
    persons = fl.from_arrays(x, x[:, 0] > 20, split_by_id=np.arange(20).repeat(2))
    assert copies.sha256 == persons.sha256
    stored = [fl.Experiment.from_json(fl.Experiment(task=task).to_json()).task for task in (copies, persons)]
    assert [task.has_ids_of_copies for task in stored] == [True, False]
