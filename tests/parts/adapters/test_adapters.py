"""Adapters on a frozen net: numbers by hand, what stays frozen, what is sent."""

import math

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.core.layout import shallow_copy
from fedlab_widgets.engine.execution import memory_check
from fedlab_widgets.engine.metrics.evaluation import measure
from fedlab_widgets.parts.adapters.averaging_error import averaging_error
from fedlab_widgets.parts.adapters.base import Tuned
from fedlab_widgets.parts.adapters.bottleneck import Necks

SMALL = fl.WarmStart(of=fl.CharTransformer(width=4, layers=2, heads=1), rows=20, steps=1)
X = torch.tensor([[1.0, 2.0]])


def plan_of(net, **changes):
    return toy.plan_of(fl.Experiment(task=toy.tokens(), net=net, partition=fl.IID(clients=3), rounds=1,
                                     local=fl.AdamW(lr=0.05, steps=3, batch=8, weight_decay=0,
                                                    keep=True)).changed(**changes))


def on_identity(part):
    net = nn.Sequential(nn.Linear(2, 2, bias=False))
    nn.init.eye_(net[0].weight)
    return Tuned(net, part.adapter(net))


def give(module, weights):
    assert not module.load_state_dict({k: torch.tensor(v) for k, v in weights.items()}, strict=False).unexpected_keys
    return module


def test_lora_by_hand():
    """A x = (3, 1), B A x = (3, -1), times alpha / rank = 3, added to x."""
    net = on_identity(fl.LoRA(rank=2, alpha=6))
    give(net.adapter, {"lora_A.0": [[1, 1], [1, 0]], "lora_B.0": [[1, 0], [0, -1]]})
    assert net(X).tolist() == [[10, -1]] and torch.equal(net.net(X), X)


def test_bottleneck_by_hand():
    """down gives 2 - 1 = 1, GELU(1) = Phi(1) = 0.84134, and up doubles it into the first output."""
    net = on_identity(fl.Bottleneck(width=1))
    give(net.adapter, {"down.0.weight": [[-1, 1]], "down.0.bias": [0], "up.0.weight": [[2], [0]]})
    assert net(X)[0].tolist() == pytest.approx([2.68269, 2], abs=1e-5)


def test_routing_by_hand():
    """Sigmoids (1/2, 1/2) and (3/4, 1/2) give the heads the shares (0.5, 0.5) and (0.6, 0.4); a softmax would give
    0.75. A = (1, 3), A x = 7, B = (0.5, 0.4)."""
    net = on_identity(fl.MultiHeadRouting(skills=2, heads=2, rank=1, gain=10))
    give(net.adapter, {"a.0": [[[2, 5]], [[0, 0]]], "b.0": [[[0, 0]], [[1, 1]]],
                       "routing": [[[0, 0], [math.log(3) / 10, 0]]]})
    assert net(X)[0].tolist() == pytest.approx([4.5, 4.8])


def test_shards_by_hand():
    """A = (5, 3), A x = 11, B = (1, -1)."""
    net = on_identity(fl.MixtureOfShards(rank=1, pool=1, shards=2))
    give(net.adapter, {"a.0.shards": [[3], [5]], "a.0.index": [[[1, 0]]],
                       "b.0.shards": [[1], [-1]], "b.0.index": [[[0, 1]]]})
    assert net(X).tolist() == [[12, -9]]


def test_private_shards_serve_one_layer_and_the_others_all():
    index = fl.MixtureOfShards(rank=4, shards=2, private=0.5).index(layers=4, count=8).flatten(1)
    assert [set(row) for row in index.tolist()] == [{0, 1, 2, 3, 4 + layer} for layer in range(4)]


def test_scales_by_hand():
    """Sources give (1, 0) and (1, 1); 3 of the first less the second is (2, -1)."""
    net = on_identity(fl.ScaledAdapters())
    net.adapter.add([give(Necks(net.adapter.shapes, 1), {"up.0.bias": bias}) for bias in ([1, 0], [1, 1])])
    give(net.adapter, {"scales.0": [[3], [-1]]})
    assert net(X).tolist() == [[3, 1]]


def test_a_prompt_is_read_as_text_before_the_text():
    net, x = fl.SoftPrompt(of=SMALL, length=2).build(torch.Size([4]), 7), torch.tensor([[3, 5, 1, 2, 0, 6]])
    longer = SMALL.build(torch.Size([6]), 7)
    net.net.load_state_dict(longer.state_dict() | {"place": longer.place[2:]})
    net.adapter.load_state_dict({"prompt": longer.token(x[0, :2]) + longer.place[:2]})
    torch.testing.assert_close(net(x[:, 2:]), longer(x))


# A block has the layers 4 -> 4, 8, 4, 16 and 16 -> 4, the head 4 -> 7: 11 layers with 68 inputs and 79 outputs.
@pytest.mark.slow
@pytest.mark.parametrize("net, weights", [
    (fl.LoRA(of=SMALL, rank=2), 2 * (68 + 79)), (fl.LoRA(of=SMALL, rank=2, freeze_a=True), 2 * 79),
    (fl.Bottleneck(of=SMALL, width=2), (2 * 79 + 11) * 2 + 79), (fl.SoftPrompt(of=SMALL, length=3), 3 * 4),
    (fl.MixtureOfShards(of=SMALL, pool=0.5, layers=("blocks*",)), (64 + 72) // 2),
    (fl.MultiHeadRouting(of=SMALL, skills=2, heads=3, rank=1), 2 * (68 + 79) + 11 * 3 * 2),
    (fl.ScaledAdapters(of=SMALL, rows=9, steps=1, uniform=False), 79),
    (fl.ScaledAdapters(of=SMALL, rows=9, steps=1, shared=True), 1),
], ids=lambda value: getattr(value, "name", value))
def test_the_adapter_alone_learns_and_is_sent(net, weights):
    plan = plan_of(net)
    state, said = toy.run(plan, 1)
    assert said[-1]["bytes_up"] == said[-1]["bytes_down"] == 3 * 4 * weights
    plain = plan_of(SMALL.model_copy(update={"rows": net.public_rows})).world.net
    assert all(map(torch.equal, plan.world.net.net.parameters(), plain.parameters()))
    for name, tensor in plan.world.layout.views(state.model).items():
        assert name.startswith("adapter.") and not torch.equal(tensor, plan.world.net.get_parameter(name)), name


@pytest.mark.slow
def test_the_live_loss_is_that_of_the_test_rows():
    plan = plan_of(fl.LoRA(of=SMALL))
    state, data = toy.run(plan, 1)[0], plan.world.data
    frozen = float(nn.functional.cross_entropy(plan.world.net.net(data.test_x), data.test_y))
    assert plan.experiment.net.views(plan, state, None)["tuning"].values == pytest.approx(
        (frozen, fl.Accuracy().read(measure(plan, state))["loss"]))


def test_averaging_error_by_hand():
    """A = 1, 5 and B = 2, 6, weighted 3 : 1. The means are 2 and 3, the mean product is 9: |6 - 9| / 9."""
    a, b = torch.tensor([[1.0, 5.0], [2.0, 6.0]])[..., None, None]
    assert float(averaging_error([(a, b)], torch.tensor([3.0, 1.0]))) == pytest.approx(1 / 3)


@pytest.mark.slow
@pytest.mark.parametrize("frozen", [False, True])
def test_averaging_is_exact_only_with_a_frozen(frozen):
    plan = plan_of(fl.LoRA(of=SMALL, freeze_a=frozen), probe="averaging_error")
    error = fl.AveragingError().figures(plan, toy.run(plan, 1)[0])["averaging_error"]
    assert error == 0 if frozen else error > 0.01


@pytest.mark.slow
@pytest.mark.parametrize("net, changes, said", [
    (SMALL, {}, "no matrices"), (fl.LoRA(of=SMALL), {"distribute": "local_layers"}, "stay local"),
    (fl.LoRA(of=SMALL), {"local": fl.SeededSteps(directions=8, steps=2)}, "sends no updates"),
    (fl.LoRA(of=SMALL), {"encode": "secure_aggregation", "aggregate.weights": "uniform"}, "secure aggregation")])
def test_an_error_that_cannot_be_known_is_not_shown(net, changes, said):
    plan = plan_of(net, probe="averaging_error", **changes)
    assert said in " ".join(plan.notes) and not fl.AveragingError().figures(plan, toy.run(plan, 1)[0])


@pytest.mark.slow
@pytest.mark.parametrize("net, said", [
    (fl.LoRA(of=SMALL, layers=("q_proj",)), "'q_proj' matches no linear layer; choose from blocks.0.query"),
    (fl.SoftPrompt(of=fl.MLP()), "MLP is not a transformer"),
    (fl.LoRA(of=fl.LoRA(of=SMALL)), "already has frozen weights"),
    (fl.LoRA(of=fl.AdapterPool(of=fl.MLP())), "already has frozen weights"),
    (fl.ScaledAdapters(of=SMALL, uniform=False, shared=True), "layers of equal width"),
    (fl.HuggingFace(), "net.path is empty")])
def test_what_is_refused(net, said):
    with pytest.raises(fl.BadInput, match=said):
        plan_of(net)


def test_counts_that_do_not_fit_are_refused(monkeypatch):
    """100 clients with 7 x 7 counts of 8 bytes."""
    plan = plan_of(fl.Logistic(), partition=fl.IID(clients=100))
    monkeypatch.setattr(memory_check, "free", lambda device: 39_199)
    with pytest.raises(fl.BadInput, match="their confusion matrices for 7 classes"):
        memory_check.for_run(plan, fl.OneByOne())


def test_copies_of_a_net_share_its_weights():
    net = on_identity(fl.LoRA())
    copy = shallow_copy(net)
    assert copy.net[0] is not net.net[0] and copy.net[0].weight is net.net[0].weight


@pytest.mark.slow
def test_a_frozen_net_never_comes_back_at_random(tmp_path, monkeypatch):
    plan = plan_of(fl.LoRA(of=SMALL))
    run = fl.run(plan.experiment, out=tmp_path / "run", progress=False)
    monkeypatch.setattr("fedlab_widgets.runs.store.trained_model.has_rows", lambda task: False)
    assert all(map(torch.equal, run.model().net.parameters(), plan.world.net.net.parameters()))
