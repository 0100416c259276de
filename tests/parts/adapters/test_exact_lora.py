"""FedEx-LoRA against its definition: the global weights are the mean of the clients' weights W + B A."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.parts.adapters.exact_lora import RESIDUAL, append

pytestmark = pytest.mark.slow
LR, STEPS, SCALE = 0.5, 3, 2.0


def experiment(clients=3, rounds=3, residual_rank=128, **changes):
    net = fl.ExactLoRA(of=fl.MLP(hidden=(30, 40)), rank=1, alpha=2, residual_rank=residual_rank)
    return fl.Experiment(task=toy.table(), net=net, partition=fl.Quantity(clients=clients), rounds=rounds,
                         local=fl.SGD(lr=LR, steps=STEPS, batch=None), precision="float64").changed(**changes)


def by_hand(world, cohorts):
    """The published algorithm, with dense residuals added to the frozen weights. Returns the test logits."""
    layers = [layer for layer in world.net.net.modules() if isinstance(layer, nn.Linear)]
    frozen = [layer.weight.clone() for layer in layers]
    factors = [t.detach() for t in (*world.net.adapter.lora_A, *world.net.adapter.lora_B)]

    def logits(factors, x):
        for i, layer in enumerate(layers):
            x = nn.functional.linear(x.relu() if i else x, frozen[i] + SCALE * factors[3 + i] @ factors[i], layer.bias)
        return x

    for ids in filter(None, cohorts):
        trained, shares = [], world.shards.train[ids].double() / world.shards.train[ids].sum()
        for client in ids:
            x, y = world.shards.batch(world.shards.offsets[client] + torch.arange(world.shards.train[client]))
            mine = [t.clone().requires_grad_() for t in factors]
            for _ in range(STEPS):
                gradients = torch.autograd.grad(nn.functional.cross_entropy(logits(mine, x), y), mine)
                mine = [t - LR * g for t, g in zip(mine, gradients, strict=True)]
            trained.append([t.detach() for t in mine])
        factors = [sum(p * t[i] for p, t in zip(shares, trained, strict=True)) for i in range(6)]
        for i in range(3):
            exact = sum(p * t[3 + i] @ t[i] for p, t in zip(shares, trained, strict=True))
            frozen[i] += SCALE * (exact - factors[3 + i] @ factors[i])
    return logits(factors, world.data.test_x)


def ended(said):
    return [event for event in said if event["event"] == "RoundEnded"]


@pytest.mark.parametrize("changes", [
    {}, {"clients": 1}, {"clients": 18, "rounds": 2}, {"clients": 5, "schedule.sampler": fl.UniformSampler(m=2)},
    {"clients": 4, "rounds": 6, "schedule.sampler": fl.PoissonSampler(q=0.3)}], ids=str)
def test_it_equals_the_published_algorithm(changes):
    plan = toy.plan_of(experiment(**changes))
    world, (state, said) = plan.world, toy.run(plan, plan.experiment.rounds)
    expected = by_hand(world, [event["cohort"] for event in ended(said)])
    torch.testing.assert_close(world.read(state.model, world.data.test_x), expected, rtol=0, atol=1e-11)


def test_plain_lora_differs_from_it():
    e = experiment()
    plan = toy.plan_of(e.changed(net=fl.LoRA(of=e.net.of, rank=1, alpha=2)))
    ours = plan.world.read(toy.run(plan, 3)[0].model, plan.world.data.test_x)
    assert (ours - by_hand(plan.world, [[0, 1, 2]] * 3)).abs().max() > 1e-4


def test_bytes_by_hand():
    """Layers 5 -> 30 -> 40 -> 2 have 35 + 70 + 42 = 147 factor values. Four clients add 3 ranks a round: 105 + 210, and
    the dense 80 of the last layer instead of 126."""
    plan = toy.plan_of(experiment(clients=4))
    rounds = [event["bytes_by_kind"] for event in ended(toy.run(plan, 3)[1])]
    assert [r["up"] for r in rounds] == [{"update": 4 * 8 * 147}] * 3
    later = {"model": 4 * 8 * 147, RESIDUAL: 4 * 8 * 395}
    assert [r["down"] for r in rounds] == [{"model": 4 * 8 * 147}, later, later]
    run = fl.core.messages.RunInfo(plan, begin(plan), 4, 4, 0)
    assert 3 * plan.pipeline.messages[RESIDUAL].expected(run) == 2 * later[RESIDUAL]


def test_a_client_downloads_the_rounds_that_it_missed():
    """Two of four clients in turn add one rank a round: 147 values for one rank, 70 + 140 + 80 for two."""
    plan = toy.plan_of(experiment(clients=4, rounds=4, **{"schedule.sampler": fl.RoundRobin(size=2)}))
    sizes = [event["bytes_by_kind"]["down"].get(RESIDUAL, 0) for event in ended(toy.run(plan, 4)[1])]
    assert sizes == [2 * 8 * values for values in (0, 147, 290, 290)]


def test_a_full_residual_keeps_its_largest_directions():
    a, b = torch.eye(3)[:2], torch.tensor([[3.0, 0], [0, 1], [0, 0]])
    squares = append(a, b, 2, torch.eye(3)[2:], torch.tensor([[0.0], [0], [2]]))
    torch.testing.assert_close(b @ a, torch.tensor([3.0, 0, 2]).diag())
    assert squares.tolist() == pytest.approx([1, 14])


@pytest.mark.filterwarnings("ignore:net = ExactLoRA freezes a model with random weights")
def test_truncation_is_announced_and_measured(tmp_path):
    with pytest.warns(UserWarning, match="exact for about 2 of 3 rounds.*set it to 6"):
        run = fl.run(experiment(residual_rank=4), out=tmp_path / "run", progress=False)
    assert (run.history.residual_error > 0).tolist() == [False, False, True]
    data = toy.plan_of(run.experiment).world.data
    loss = nn.functional.cross_entropy(run.model()(data.test_x), data.test_y)
    assert loss.item() == pytest.approx(run.history.loss.iloc[-1])


@pytest.mark.parametrize("changes, said", [
    ({"aggregate": "median"}, "set aggregate to 'mean'"), ({"server": "server_momentum"}, "set server to 'ServerSGD'"),
    ({"distribute": "local_layers"}, "one global model"), ({"local": "seeded_steps"}, "does not support local"),
    ({"encode": "secure_aggregation", "aggregate.weights": "uniform"}, "secure aggregation and central DP hide"),
    ({"net": fl.WarmStart(of=fl.ExactLoRA())}, "must not be wrapped")])
def test_what_cannot_be_exact_is_refused(changes, said):
    with pytest.raises(fl.BadInput, match=said):
        experiment(**changes)
