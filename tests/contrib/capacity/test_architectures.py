"""A width for each layer: PA&DA's sampling, the router, the search and training from scratch."""

from itertools import combinations, product
from random import Random

import numpy as np
import pytest
import torch
import torch.nn.functional as F

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.capacity.search_space import evolve

from .test_partial_training import assert_same, experiment, trained

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
NET, CHOICES = fl.MLP(hidden=(8, 8)), (0.25, 0.5, 1.0)


def forward(w, x, widths):
    a, b = (int(8 * width) for width in widths)
    return F.linear(F.linear(F.linear(x, w[0][:a], w[1][:a]).relu(), w[2][:b, :a], w[3][:b]).relu(), w[4][:, :b], w[5])


@pytest.mark.slow
def test_paths_and_samples_are_drawn_by_gradient_norm():
    local = fl.OrderedDropout(widths=(1,), layer_widths=CHOICES, sampling="gradient_norm",
                              data_sampling="gradient_norm", epochs=2, batch=16)
    plan, state, _ = trained(experiment(local, net=NET, partition=fl.IID(clients=3),
                                        schedule=fl.Synchronous(clients=[1])))
    [([x], [y])], w = fl.client_batches(plan.world, 1, 10_000), [*plan.world.net.parameters()]
    path_norms, sample_norms = {}, None
    for round in range(3):
        paths, samples = (torch.Generator().manual_seed(int(plan.world.keys(name, round + 1, 1)) % 2**32)
                          for name in ("training", "data sampling"))
        p = torch.tensor([path_norms.get(i, np.mean([*path_norms.values()] or 1.0)) for i in range(3)], dtype=x.dtype)
        for _ in range(2):
            order = torch.randperm(len(y), generator=samples) if sample_norms is None else torch.multinomial(
                round * sample_norms / sample_norms.sum() + (3 - round) / len(y), len(y), True, generator=samples)
            sums = x.new_zeros(len(y))
            for batch in order.split(16):
                drawn = [int(torch.multinomial(round * p / p.sum() + 1 - round / 3, 1, generator=paths)) for _ in "ab"]
                widths = tuple(CHOICES[i] for i in drawn)
                loss = F.cross_entropy(logits := forward(w, x[batch], widths), y[batch])
                *g, at_logits = torch.autograd.grad(loss, [*w, logits])
                w = [weight - 0.1 * gradient for weight, gradient in zip(w, g, strict=True)]
                sums.index_add_(0, batch, len(batch) * at_logits.norm(dim=1))
                for i in {*drawn}:
                    norm = np.mean([g[2 * k].norm() + g[2 * k + 1].norm() for k in (0, 1) if drawn[k] == i])
                    path_norms[i] = ((path_norms.get(i) or norm) + norm) / 2
            sample_norms = sums / order.bincount(minlength=len(y)).clamp(min=1)
    assert_same(plan, state, w)
    stored = state.memory["local"].of(torch.tensor([1])).own
    assert stored["norms"][0].tolist() == pytest.approx([path_norms[i] for i in range(3)])
    torch.testing.assert_close(stored["sample norms"][0, :len(y)], sample_norms)


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    e = experiment(fl.OrderedDropout(widths=(1, 0.5), layer_widths=CHOICES, lr=0.5, batch=64), task=fl.Digits(),
                   net=fl.SupernetMixture(of=NET, router_input="architecture"), rounds=2)
    return fl.run(e, tmp_path_factory.mktemp("supernet") / "run", progress=False)


@pytest.mark.slow
def test_every_router_sees_the_width_of_every_layer(run):
    model, mixed, x = run.model(), [], torch.randn(5, 64, dtype=torch.float64)
    for layer, experts in zip(model.net[1::2], model.experts, strict=True):
        a, b = (experts.head @ experts.hidden(x.new_tensor([1, 0.5, 1])).relu()).softmax(0)
        mixed += [a[:, None] * layer.weight + b[:, None] * experts.others["weight"][0],
                  a * layer.bias + b * experts.others["bias"][0]]
    torch.testing.assert_close(run.submodel((1, 0.5))(x), forward(mixed, x, (1, 0.5)), rtol=0, atol=1e-12)


@pytest.mark.slow
def test_the_search_equals_brute_force_on_validation_samples(run):
    shards = toy.plan_of(run.experiment).world.shards
    x, y = (values[~shards.owners()[1]] for values in (shards.x, shards.y))
    losses = {(a / 8, b / 8): F.cross_entropy(run.submodel((a / 8, b / 8))(x), y).item()
              for a, b in product((2, 4, 8), repeat=2) if 65 * a + (a + 11) * b + 10 <= 330}
    found = fl.SearchSpace(run).search(330, population=5)
    assert [*found.architecture] == sorted(losses, key=losses.get)
    assert [*found.validation_loss] == pytest.approx(sorted(losses.values()))


def test_evolution_finds_an_optimum_among_65536_architectures():
    best = (0, 3, 1, 2, 0, 1, 3, 0)
    found = evolve(lambda each: sum(abs(a - b) for a, b in zip(each, best, strict=True)), lambda each: sum(each) <= 12,
                   range(4), 8, 25, 15, Random(0))
    assert best in found and len(found) <= 305 and max(map(sum, found)) <= 12


@pytest.mark.slow
def test_from_scratch_is_fedavg_on_a_new_model(run, tmp_path):
    torch.manual_seed(0)
    model = fl.MLP(hidden=(8, 4)).build(torch.Size([64]), 10).double()
    torch.manual_seed(run.experiment.seed)
    for layer in model[1::2]:
        layer.reset_parameters()
    fedavg = run.experiment.changed(method=fl.FedAvg(), net=model, local=fl.SGD(lr=0.5, batch=64))
    alone = fl.run(fedavg, tmp_path / "run", progress=False)
    found = fl.SearchSpace(run).from_scratch([(1, 0.5)])
    assert found.test_accuracy[0] == pytest.approx(alone.history.accuracy.iloc[-1])


@pytest.mark.slow
def test_consistency_counts_concordant_pairs(run):
    table = (space := fl.SearchSpace(run)).evaluate(product(CHOICES, repeat=2))
    truth = np.array([3, 1, 4, 0, 5, 9, 2, 6, 8]) / 10
    signs = [np.sign((truth[i] - truth[j]) * (table.validation_accuracy[i] - table.validation_accuracy[j]))
             for i, j in combinations(range(9), 2)]
    assert space.consistency(table.assign(test_accuracy=truth)[::-1]) == pytest.approx({
        "kendall_tau": sum(signs) / (36 * np.count_nonzero(signs))**0.5, "gap": (truth - table.test_accuracy).mean()})


@pytest.mark.slow
def test_bad_input(run):
    space = fl.SearchSpace(run)
    for call, value in ((space.search, 10), (space.evaluate, [(1, 1, 1)]), (run.submodel, (1, 0)),
                        (space.consistency, [(1, 1)]), (lambda seed: space.from_scratch([(1, 1)], seed=seed), 5)):
        with pytest.raises(fl.BadInput):
            call(value)
    assert run.experiment.problems(local=fl.OrderedDropout(data_sampling="gradient_norm", steps=2))
    assert run.experiment.problems(local=fl.OrderedDropout(widths=(0.5,), layer_widths=(1,)))
