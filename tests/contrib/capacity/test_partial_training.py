"""HeteroFL, FedRolex, FjORD and Mixture-of-Supernets against plain PyTorch, and what a user gets from a run."""

import ast
import math
from pathlib import Path

import pytest
import torch
import torch.nn.functional as F
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib import capacity
from fedlab_widgets.contrib.capacity.ordered_dropout import probabilities
from fedlab_widgets.engine.plan import begin

from ...engine import architectures

HIDDEN, WIDTHS = 8, (1.0, 0.5, 0.25)


def experiment(local, **changes):
    return fl.Experiment(**{"task": toy.table(), "partition": fl.Quantity(clients=3), "net": fl.MLP(hidden=(HIDDEN,)),
                            "local": local, "precision": "float64", "rounds": 3} | changes)


def trained(e):
    plan = toy.plan_of(e)
    state, events = toy.run(plan, e.rounds)
    return plan, state, [event for event in events if event["event"] == "RoundEnded"]


def forward(weights, x, units, scale=1.0):
    w1, b1, w2, b2 = weights
    return F.linear((F.linear(x, w1[units], b1[units]) / scale).relu(), w2[:, units], b2)


def reference(plan, widths, loss_of, shift=0):
    """Full-batch SGD, two steps a round; every weight is averaged over the clients that hold it."""
    world, model = plan.world, [weight.detach() for weight in plan.world.net.parameters()]
    for round in range(plan.experiment.rounds):
        sums, counts = ([torch.zeros_like(weight) for weight in model] for _ in range(2))
        for client, width in enumerate(widths):
            (x, y), = ((x[0], y[0]) for x, y in fl.client_batches(world, client))
            units, own = (torch.arange(math.ceil(width * HIDDEN)) + shift * round) % HIDDEN, model
            generator = torch.Generator().manual_seed(int(world.keys("training", round + 1, client)) % 2**32)
            for _ in range(2):
                own = [weight.detach().requires_grad_() for weight in own]
                grads = torch.autograd.grad(loss_of(own, x, y, units, width, generator), own)
                own = [weight.detach() - 0.1 * grad for weight, grad in zip(own, grads, strict=True)]
            for total, count, weight, held in zip(sums, counts, own, (units, units, (slice(None), units), slice(None)),
                                                  strict=True):
                total[held] += len(y) * weight[held]
                count[held] += len(y)
        model = [old.where(count == 0, total / count) for total, count, old in zip(sums, counts, model, strict=True)]
    return model


def assert_same(plan, state, expected):
    torch.testing.assert_close([*plan.world.layout.views(state.model).values()], expected, rtol=0, atol=1e-12)


@pytest.mark.slow
@pytest.mark.parametrize("widths, shift, scale", [(WIDTHS, 0, True), (WIDTHS, 1, False), ((0.5, 0.25, 0.3), 3, True)])
def test_heterofl_and_fedrolex_equal_a_plain_loop(widths, shift, scale):
    def loss(weights, x, y, units, width, _):
        return F.cross_entropy(forward(weights, x, units, width if scale else 1), y)

    plan, state, _ = trained(experiment(fl.SubModels(widths=widths, shift=shift, scale=scale, batch=None, steps=2)))
    assert_same(plan, state, reference(plan, widths, loss, shift))


@pytest.mark.slow
@pytest.mark.parametrize("distil", [False, True])
def test_fjord_equals_a_plain_loop(distil):
    def loss(weights, x, y, units, width, generator):
        choices = [each for each in sorted(WIDTHS) if each <= width]
        drawn = choices[torch.multinomial(torch.ones(len(choices)).double(), 1, generator=generator)]
        teacher, student = forward(weights, x, units), forward(weights, x, units[:int(drawn * HIDDEN)])
        return (F.cross_entropy(teacher, y) + F.cross_entropy(student, teacher.detach().softmax(1)) if distil else
                F.cross_entropy(student, y))

    plan, state, _ = trained(experiment(fl.OrderedDropout(widths=WIDTHS, distil=distil, batch=None, steps=2)))
    assert_same(plan, state, reference(plan, WIDTHS, loss))


@pytest.mark.slow
@pytest.mark.parametrize("part", [fl.SubModels(shift=1, epochs=1),
                                  fl.OrderedDropout(distil=True, sampling="gradient_norm", epochs=1)])
def test_full_width_equals_fedavg(part):
    settings = {"batch": 8, "momentum": 0.5, "weight_decay": 0.01, "clip": 0.5, "lr_decay": 0.9}
    shared = {"schedule": fl.Synchronous(dropout=0.3), "attack": fl.LabelFlip(malicious=(1,))}
    _, ours, rounds = trained(experiment(part.model_copy(update=settings | {"widths": (1.0,)}), **shared))
    _, fedavg, expected = trained(experiment(fl.SGD(schedule="exponential", epochs=1, **settings), **shared))
    torch.testing.assert_close(ours.model, fedavg.model, rtol=0, atol=1e-12)
    assert [r["bytes_by_kind"] for r in rounds] == [r["bytes_by_kind"] for r in expected]


@pytest.mark.slow
def test_bytes_follow_the_sub_models():
    e = experiment(fl.SubModels(widths=WIDTHS, shift=1, epochs=1))
    parameters = [(5 + 1 + 2) * units + 2 for units in (8, 4, 2)]
    for round in trained(e.changed(**{"schedule.dropout": 0.4}))[2]:   # dropouts download too
        assert round["bytes_up"] == 8 * sum(parameters[client] for client in round["cohort"])
        assert round["bytes_down"] == 8 * sum(parameters)
    forecast = e.forecast()
    assert forecast.exact and forecast.bytes_up == forecast.bytes_down == 3 * 8 * sum(parameters)


@pytest.mark.slow
def test_an_attacker_cannot_write_outside_its_sub_model():
    plan, state, _ = trained(experiment(fl.SubModels(widths=(0.5,), epochs=1), attack=fl.GaussianNoise(malicious=(0,))))
    before, after = (plan.world.layout.views(each.model)["1.weight"] for each in (begin(plan), state))
    assert torch.equal(before[4:], after[4:]) and (before[:4] != after[:4]).all()
    assert any("never trained" in note for note in plan.notes)


@pytest.mark.slow
def test_sampling_by_gradient_norm():
    assert probabilities(torch.tensor([1.0, 0.0, 3.0]), 1.0).tolist() == pytest.approx([1 / 6, 2 / 6, 3 / 6])
    e = experiment(fl.OrderedDropout(widths=WIDTHS, sampling="gradient_norm", steps=12, batch=4))
    _, state, _ = trained(e)
    measured = state.memory["local"].own["norms"].gather(torch.arange(3)) > 0
    assert measured.tolist() == [[True] * 3, [True, True, False], [True, False, False]]
    assert not torch.equal(state.model, trained(e.changed(**{"local.sampling": "uniform"}))[1].model)


@pytest.mark.slow
@pytest.mark.parametrize("routing", ["neuron", "layer"])
def test_a_mixture_collapses_to_the_routed_slices_of_its_experts(routing):
    net = fl.SupernetMixture(of=fl.MLP(hidden=(HIDDEN,)), experts=3, routing=routing)
    plan, state, _ = trained(experiment(fl.OrderedDropout(widths=WIDTHS, lr=0.5, epochs=1), net=net))
    w = plan.world.layout.views(state.model)
    hidden = (0.5 * w["experts.0.hidden.weight"][:, 0] + w["experts.0.hidden.bias"]).relu()
    experts = torch.cat([w["net.1.weight"][None], w["experts.0.others.weight"]])
    expected = ((w["experts.0.head"] @ hidden).softmax(0)[..., None] * experts).sum(0)[:4]
    half = plan.experiment.local.submodel(plan.world, state.model, 0.5)
    assert type(half) is nn.Sequential and not torch.allclose(experts[0], experts[1])
    torch.testing.assert_close(half[1].weight.detach(), expected)


class ConvNet(nn.Module):
    def __init__(self, channels=8):
        super().__init__()
        self.stem, self.conv = nn.Conv2d(1, channels, 3, padding=1), nn.Conv2d(channels, channels, 3, padding=1)
        self.norm, self.head = nn.BatchNorm2d(channels), nn.Linear(channels * 16, 2)

    def forward(self, x):
        x = self.norm(self.stem(x)).relu()
        return self.head(F.max_pool2d(F.dropout(x + self.conv(x), 0.1, self.training), 2).flatten(1))


@pytest.mark.slow
def test_a_users_class_resumes_and_gives_the_sub_model_that_was_evaluated(tmp_path, stopped, same_bits, refused):
    e = experiment(fl.SubModels(widths=WIDTHS, epochs=1), task=toy.images(), net=ConvNet, precision="float32")
    whole = fl.run(e, out=tmp_path / "whole", progress=False)
    run = fl.open_run(stopped(e, tmp_path / "half", 1)).resume(net=ConvNet, task=e.task, progress=False)
    assert same_bits(run.path, whole.path)
    last, data = run.history.iloc[-1], e.task.load()
    half = ConvNet(4).eval()
    half.load_state_dict(fl.open_run(run.path).submodel(0.5, net=ConvNet, task=e.task).state_dict())
    assert float((half(data.test_x).argmax(1) == data.test_y).double().mean()) == last["accuracy_width_0.5"]
    assert last.accuracy == last.accuracy_width_1
    assert last.on_device_accuracy == pytest.approx(sum(last[f"accuracy_width_{w:g}"] for w in WIDTHS) / 3)
    for model in (half, run.model()):   # each has the statistics of its own activations
        torch.testing.assert_close(model.norm.running_var, model.stem(data.x).var((0, 2, 3)), rtol=0.1, atol=0)
    assert run.figure("widths").data.Width.tolist() == [0.25, 0.5, 1] * 3
    for width in (0, 1.5, math.nan, "half", True):
        refused(lambda width=width: run.submodel(width), "width = ", "at most 1")


@pytest.mark.slow
def test_other_runs_have_no_sub_models(whole, refused):
    refused(lambda: whole.submodel(0.5), "local = SGD", "run.model()")


@pytest.mark.slow
def test_a_regression_reports_its_own_metric(refused):
    e = architectures.experiment("regression").changed(local=fl.OrderedDropout(), rounds=1)
    plan, state, _ = trained(e)
    assert f"on_device_{plan.world.task.primary(plan.world.data)[0]}" in e.local.figures(plan, state)
    refused(lambda: toy.plan_of(e.changed(**{"local.distil": True})), "local.distil = True", "False")


@pytest.mark.parametrize("changes, words", [
    ({"aggregate": "median"}, "'mean'"), ({"aggregate.denominator": "expected"}, "'mean'"),
    ({"encode": "top_k"}, "encode to 'Uncompressed'"), ({"encode": "secure_aggregation"}, "SecureAggregation"),
    ({"distribute": "local_layers"}, "'broadcast'"), ({"privatise": "local_dp"}, "remove privatise"),
    ({"local.widths": (1, 50)}, "local.widths"), ({"local.widths": [i / 40 for i in range(1, 41)]}, "at most 32")])
def test_settings_that_cannot_work_are_refused(refused, changes, words):
    refused(lambda: fl.recipe("heterofl").changed(**changes), words)


@pytest.mark.slow
def test_divergence_names_the_learning_rate():
    with pytest.raises(FloatingPointError, match=r"local.lr \(currently 100\)"):
        trained(experiment(fl.SubModels(lr=100, weight_decay=10, steps=20), precision="float32"))


# The family's other files are written with fl.Method, as a user would write them.
BUILT_ON_SLOTS = {"methods", "recipes", "search_space", "submodel"}
METHOD_FILES = [path for path in Path(capacity.__file__).parent.glob("[a-z]*.py") if path.stem not in BUILT_ON_SLOTS]


@pytest.mark.parametrize("path", sorted(METHOD_FILES), ids=lambda p: p.name)
def test_only_public_names_are_used(path):
    nodes = list(ast.walk(ast.parse(path.read_text(encoding="utf-8"))))
    imports = [node for node in nodes if isinstance(node, ast.ImportFrom)]
    assert all(node.level == 1 or not node.level and "fedlab" not in node.module for node in imports)
    assert not [alias for node in nodes if isinstance(node, ast.Import) for alias in node.names
                if alias.name.startswith("fedlab_widgets.")]
    used = {(ast.unparse(node.value), node.attr) for node in nodes if isinstance(node, ast.Attribute)}
    assert {name for owner, name in used if owner == "fl"} <= set(fl.__all__)
    assert all(owner in ("self", "cls") for owner, name in used if name.startswith("_") and not name.endswith("__"))
