"""Weights that share numbers: against the formula, against the plain net, and against other small models."""

import pytest
import torch
from torch import nn
from torch.nn.utils import prune

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.parts.net.shared_weights import Folded

PLAIN = fl.MLP(hidden=(6,))


def trained(net):
    plan = toy.plan_of(fl.Experiment(task=toy.table(), net=net, partition=fl.IID(clients=2), local=fl.SGD(steps=3),
                                     distribute=fl.FrozenOnce(), rounds=1))
    state, said = toy.run(plan, 1)
    return plan.world.read(state.model, plan.world.data.test_x), said[-1]


@pytest.mark.parametrize("stable, gamma", [(True, 8), (False, 1)])
def test_a_step_by_hand(stable, gamma):
    # Two weights with lambda 1 and 3 share a number: Gamma = (1 + 3)^2 / 2. The slope of the second by psi is 3, so
    # a step of 1 moves psi by 3 / Gamma, and the weights by 3 / Gamma and 9 / Gamma.
    net = Folded(nn.Sequential(nn.Linear(1, 1), nn.Linear(1, 1)), {"0.weight": 1, "1.weight": 3})
    net.fold(2, stable, 0)
    step = net.matrices(*torch.autograd.grad(net.matrices(net.shared)["1.weight"].sum(), net.shared))
    assert [abs(w.item()) for w in step.values()] == pytest.approx([3 / gamma, 9 / gamma])


def test_the_load_is_even_and_the_same_for_any_first_weights():
    net, other = (fl.SharedWeights(of=PLAIN).build(torch.Size([5]), 2) for _ in range(2))
    load = [sum(int(w.count_nonzero()) for w in net.matrices(entry).values()) for entry in torch.eye(11)]
    assert sorted(load) == [3] * 2 + [4] * 9   # 42 weights
    assert torch.equal(net.factors, other.factors) and not torch.equal(net.shared, other.shared)


@pytest.mark.slow
@pytest.mark.parametrize("of", [PLAIN, fl.WarmStart(of=PLAIN, rows=20, steps=2), fl.LoRA(of=PLAIN)])
def test_ratio_one_learns_as_the_plain_net(of):
    torch.testing.assert_close(trained(fl.SharedWeights(of=of, ratio=1))[0], trained(of)[0])


@pytest.mark.slow
def test_bytes_and_that_the_deviation_changes_nothing():
    (one, ended), (other, _) = (trained(fl.SharedWeights(of=PLAIN, deviation=size)) for size in (0.01, 1))
    torch.testing.assert_close(one, other)
    assert ended["bytes_up"] == ended["bytes_down"] == 2 * 4 * (11 + 8)   # the array, and biases


def test_nothing_to_share(refused):
    refused(lambda: trained(fl.SharedWeights(of=fl.SharedWeights())), "nothing to share", "mlp")


@pytest.mark.release
def test_against_other_small_models():
    class Mask(nn.Module):
        def __init__(self, weight, ratio):
            super().__init__()
            self.mask = prune.RandomUnstructured(1 - 1 / ratio).compute_mask(weight, torch.ones_like(weight))

        def forward(self, weight):
            return weight * self.mask

    @fl.part
    class Pruned(fl.Net):
        """A perceptron of which one weight in `ratio` is left, at random."""

        ratio: int = 1

        def build(self, inputs, outputs):
            net = fl.MLP().build(inputs, outputs)
            for layer in net[1::2]:
                nn.utils.parametrize.register_parametrization(layer, "weight", Mask(layer.weight, self.ratio))
            return net

    def accuracy(name, net):
        found = []
        for seed in range(3):
            e = fl.recipe("stable-rps").changed(net=net, seed=seed, task="digits", partition="iid", rounds=60,
                                                **{"evaluate.every": 60})
            plan = toy.plan_of(e)
            try:
                state = toy.run(plan, e.rounds, executor=fl.Stacked(workers=1))[0]
            except FloatingPointError:
                found.append(torch.nan)
            else:
                found.append(100 * readings(e, measure(plan, state), e.rounds).metrics["accuracy"])
        print(name, plan.world.sent.width, "numbers:", *(f"{a:.1f}" for a in found))
        return sum(found) / 3

    plain = accuracy("plain", fl.MLP())
    shared = {ratio: accuracy(f"shared {ratio}", fl.SharedWeights(ratio=ratio)) for ratio in (1, 4, 10)}
    pruned = {ratio: accuracy(f"pruned {ratio}", Pruned(ratio=ratio)) for ratio in (4, 10)}
    for width in (16, 7):
        accuracy(f"{width} hidden units", fl.MLP(hidden=(width,)))
    scaled, unscaled = ([accuracy(f"{stable=} {size}", fl.SharedWeights(stable=stable, deviation=size))
                         for size in (0.01, 0.05, 1)] for stable in (True, False))
    assert abs(shared[1] - plain) <= 0.5 and shared[10] >= pruned[10] + 10
    assert max(scaled) - min(scaled) <= 0.5 and unscaled[1] - unscaled[2] >= 30
