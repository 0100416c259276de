"""A pool of adapters by hand, on images that clients see in several ways, and against one adapter for all rows."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import each_round, images, plan_of
from fedlab_widgets.contrib.personalisation.adapter_pool import Adapted, centres


def by_hand(chosen):
    """A frozen net x -> relu(x) -> (sum, 0) of two inputs, with two adapters whose keys are the axes."""
    frozen = nn.Sequential(nn.Linear(2, 2), nn.ReLU(), nn.Linear(2, 2))
    net = Adapted(frozen, 2, chosen)
    with torch.no_grad():
        frozen[0].weight.copy_(torch.eye(2))
        frozen[0].bias.zero_()
        net.keys.copy_(torch.eye(2) * 3)   # their length does not count
        net.heads.copy_(torch.tensor([[[1.0, 1.0], [0.0, 0.0]], [[0.0, 0.0], [1.0, 1.0]]]))
        net.biases.zero_()
        net.scales[0].copy_(torch.tensor([[2.0, 2.0], [1.0, 1.0]]))
        net.shifts[0].copy_(torch.tensor([[0.0, 0.0], [0.5, 0.5]]))
    return net


def test_each_row_takes_the_adapter_whose_key_is_nearest():
    # (3, 1) is nearer to the first axis: twice (3, 1), summed by the first head. (1, 3) to the second: 1.5 + 3.5.
    found = by_hand(1)(torch.tensor([[3.0, 1.0], [1.0, 3.0]]))
    assert found.tolist() == [[8.0, 0.0], [0.0, 5.0]]


def test_two_adapters_are_mixed_by_their_cosines():
    # (3, 4) / 5 has cosines 0.6 and 0.8: weights softmax(6, 8) = a, 1 - a with a = 1 / (1 + e^2).
    a = 1 / (1 + torch.e ** 2)
    hidden = torch.tensor([3.0, 4.0]) * (2 * a + (1 - a)) + 0.5 * (1 - a)
    found = by_hand(2)(torch.tensor([[3.0, 4.0]]))[0]
    assert found.tolist() == pytest.approx([a * float(hidden.sum()), (1 - a) * float(hidden.sum())], rel=1e-5)


@pytest.mark.slow
def test_the_pool_begins_as_the_frozen_net_and_only_adapters_travel():
    net = fl.AdapterPool(of=fl.WarmStart(of=fl.MLP(hidden=(6,)), rows=40, steps=5), entries=3, chosen=2)
    plan = plan_of(fl.Experiment(task=images(), net=net, partition=fl.IID(clients=4), rounds=1))
    world = plan.world
    with torch.no_grad():
        assert torch.allclose(world.net(world.data.x), world.net.net(world.data.x), atol=1e-5)
    alone = plan_of(plan.experiment.changed(**{"net.entries": 1, "net.chosen": 1})).world.net.net
    assert torch.equal(alone[1].weight, world.net.net[1].weight), "pools of any size should have the same frozen net"
    # An adapter: 6 scales, 6 shifts, a key of 6, a last layer of 2 * 6 + 2.
    assert world.sent.width == 3 * (12 + 6 + 14) and not any(name.startswith("net.") for name in world.layout.names)
    before = {name: t.clone() for name, t in world.net.net.state_dict().items()}
    (state, events), = each_round(plan, 1)
    assert events[-1].bytes_up == 4 * 4 * world.sent.width
    assert all(torch.equal(t, before[name]) for name, t in world.net.net.state_dict().items())


def test_images_scale_by_channel():
    net = fl.AdapterPool(of=fl.CNN(channels=2, hidden=5), entries=2, chosen=1).build(torch.Size([1, 8, 8]), 3)
    assert [tuple(t.shape) for t in net.scales] == [(2, 2), (2, 4), (2, 5)]
    assert net(torch.randn(4, 1, 8, 8)).shape == (4, 3)


def test_centres_of_clusters():
    rows = nn.functional.normalize(torch.tensor([[1.0, 0.1], [1.0, -0.1], [0.1, -1.0], [-0.1, -1.0]]), dim=1)
    torch.manual_seed(1)
    found = centres(rows, 2)
    assert sorted(found.round(decimals=5).tolist()) == [[0.0, -1.0], [1.0, 0.0]]
    assert centres(rows, 6).shape == (6, 2)   # more adapters than rows


def test_bad_input():
    with pytest.raises(fl.BadInput, match=r"net.chosen = 5 exceeds .* net.entries = 3; choose 1 to 3"):
        fl.Experiment(net=fl.AdapterPool(entries=3, chosen=5))
    with pytest.raises(fl.BadInput, match="net.of"):
        fl.Experiment(net=fl.AdapterPool(of=fl.AdapterPool()))
    with pytest.raises(fl.BadInput, match="net.of"):
        Adapted(nn.Conv1d(1, 2, 3), 2, 1)


def test_views_tell_which_kinds_of_images_share_adapters():
    net = fl.AdapterPool(of=fl.WarmStart(of=fl.MLP(hidden=(6,)), rows=40, steps=5), entries=3, chosen=1)
    e = fl.Experiment(task=images(), partition=fl.Distorted(of=fl.IID(clients=4)), rounds=1, net=net)
    plan = plan_of(e)
    (state, _), = each_round(plan, 1)
    views = e.net.views(plan, state, None)
    assert all(row[i] == pytest.approx(1) for i, row in enumerate(views["shared adapters"].values))
    assert 0 <= e.net.figures(plan, state)["adapter_bits"] <= 2


@pytest.mark.release
def test_a_pool_answers_mixed_images_better_than_one_adapter(tmp_path):
    """MNIST upright, turned and inverted within each client. The step of one adapter is shorter: it learns from all
    rows, an adapter of the pool from few, and with the steps of the pool it explodes."""
    e = fl.recipe("fedins").changed(**{"evaluate.every": 20})
    cases = {"pool": e, "one adapter": e.changed(**{"net.entries": 1, "net.chosen": 1, "local.lr": 0.6}),
             "fedavg": e.changed(net=e.net.of, **{"local.lr": 0.1})}
    cases["5 rounds"] = cases["fedavg"].changed(rounds=5)   # which send as much as the pool in 20
    gains = []
    for seed in range(3):
        last = {}
        for name, case in cases.items():
            run = fl.run(case.changed(seed=seed), out=tmp_path / f"{name} {seed}", progress=False)
            last[name] = run.history.iloc[-1]
            print(f"seed {seed}  {name:12} accuracy {last[name].accuracy:.3f}  {run.history.bytes_up.sum() / 1e6:.2f} "
                  f"MB up  {last[name].get('adapter_bits', 0):.2f} bits", flush=True)
        gains.append(last["pool"].accuracy - last["one adapter"].accuracy)
        assert last["pool"].bytes_up < 0.3 * last["fedavg"].bytes_up and last["pool"].adapter_bits > 0.3
    assert sum(gains) / 3 >= 0.03 and min(gains) > 0
