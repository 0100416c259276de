"""The pattern "@head" names the last layer of any model, so FedPer and FedRep keep that layer local."""

import pytest
import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.core.data.model_io import main_output
from fedlab_widgets.core.user_code.model_head import head_names
from fedlab_widgets.engine.build_world import world_of
from tests.small_recipes import small_recipe

S, L, CPU = nn.Sequential, nn.Linear, torch.device("cpu")
X = torch.randn(48, 6, generator=torch.Generator().manual_seed(0))
Y = torch.arange(48) % 3


class Model(nn.Module):
    def __init__(self, function, **layers):
        super().__init__()
        self.function = function
        for name, layer in layers.items():
            setattr(self, name, layer)

    def forward(self, x):
        return self.function(self, x)


def weight(*shape):
    return nn.Parameter(torch.randn(shape))


def head_first():
    return Model(lambda m, x: m.out(m.body(x).relu()), out=L(3, 3), body=L(6, 3))


def tied():
    model = Model(lambda m, x: m.out(m.mix(m.embed((x > 0).long()).mean(1))), embed=nn.Embedding(3, 4), mix=L(4, 4),
                  out=L(4, 3))
    model.out.weight = model.embed.weight
    return model


def filled(m, x):
    out = x.new_zeros(len(x), 3)
    out[:, :1], out[:, 1:] = m.a(m.body(x)), m.b(m.body(x))
    return out


def layer(*names):
    return {f"{name}.{tensor}" for name in names for tensor in ("weight", "bias")}


MODELS = {
    "head registered first": (head_first, layer("out")),
    "nested classifier": (lambda: S(L(6, 8), S(nn.ReLU(), L(8, 8), nn.Dropout(), L(8, 3))), layer("1.3")),
    "trailing activation": (lambda: S(L(6, 8), nn.PReLU(), L(8, 3), nn.LogSoftmax(1)), layer("2")),
    "normalisation on both sides": (lambda: S(L(6, 8), nn.LayerNorm(8), L(8, 3), nn.BatchNorm1d(3)),
                                    layer("2", "3") | {"3.running_mean", "3.running_var"}),
    "convolution and pooling": (lambda: S(nn.Unflatten(1, (1, 6)), nn.Conv1d(1, 4, 3), nn.Conv1d(4, 3, 1),
                                          nn.AdaptiveAvgPool1d(1), nn.Flatten()), layer("2")),
    "tied": (tied, {"embed.weight", "out.bias"}),
    "cosine": (lambda: Model(lambda m, x: m.t * F.linear(F.normalize(m.body(x)), F.normalize(m.w)), w=weight(3, 8),
                             t=weight(), body=L(6, 8)), {"w", "t"}),
    "prototypes": (lambda: Model(lambda m, x: -(m.body(x)[:, None] - m.w).square().sum(2), w=weight(3, 8),
                                 body=L(6, 8)), {"w"}),
    "auxiliary output": (lambda: Model(lambda m, x: {"logits": m.out(h := m.body(x)), "aux": m.aux(h)}, body=L(6, 8),
                                       out=L(8, 3), aux=L(8, 3)), layer("out")),
    "wide and deep": (lambda: Model(lambda m, x: m.wide(x) + m.deep(x), wide=L(6, 3), deep=S(L(6, 8), L(8, 3))),
                      layer("wide", "deep.1")),
    "written in place": (lambda: Model(filled, a=L(8, 1), b=L(8, 2), body=L(6, 8)), layer("a", "b")),
    "frozen with an adapter": (lambda: Model(lambda m, x: m.out(h := m.body(x)) + h @ m.a @ m.b, body=L(6, 8),
                                             out=L(8, 3).requires_grad_(False), a=weight(8, 2), b=weight(2, 3)),
                               layer("out") | {"a", "b"}),
    "detached features": (lambda: Model(lambda m, x: m.out(m.body(x).detach()), body=L(6, 8), out=S(L(8, 8), L(8, 3))),
                          layer("out.1")),
    "weight norm": (lambda: S(L(6, 8), nn.utils.parametrizations.weight_norm(L(8, 3))),
                    {"1.bias", "1.parametrizations.weight.original0", "1.parametrizations.weight.original1"}),
}


def fedper(net, name="fedper", **changes):
    e = small_recipe(name)   # it trains all clients in every round
    return e.changed(task=fl.from_arrays(X, Y), net=net, partition=fl.IID(clients=2), rounds=2, **changes)


@pytest.mark.parametrize("case", MODELS)
def test_the_head_is_found(case):
    make, expected = MODELS[case]
    assert head_names(make().eval(), X[:4], main_output) == expected


@pytest.mark.slow
@pytest.mark.parametrize("name", ["fedper", "fedrep"])
@pytest.mark.parametrize("case", ["head registered first", "normalisation on both sides"])
def test_exactly_the_head_differs_between_clients(name, case, tmp_path):
    make, expected = MODELS[case]
    run = fl.run(fedper(make(), name), tmp_path / "run", progress=False)
    first, second = (run.model(client=i).state_dict() for i in (0, 1))
    differing = {key for key in first if not torch.equal(first[key], second[key])}
    assert expected - {"2.bias"} <= differing <= expected   # a bias before BatchNorm has no gradient


@pytest.mark.parametrize("net", [fl.MLP(hidden=(8, 8)), fl.CNN(), fl.Logistic()], ids=lambda net: net.name)
def test_the_head_of_a_built_in_model_is_its_last_layer(net):
    layout = world_of(small_recipe("fedper").changed(net=net), CPU).layout
    assert layout.head == set(layout.names[-2:])


def test_the_recipe_keeps_the_layer_that_it_kept_by_number():
    e = small_recipe("fedper")
    assert world_of(e, CPU).sent == world_of(e.changed(**{"distribute.layers": ("3.*",)}), CPU).sent


def test_a_frozen_head_cannot_stay_local(refused):
    refused(lambda: world_of(fedper(S(L(6, 8), L(8, 3).requires_grad_(False))), CPU), "@head", "0.weight")


def test_the_features_of_a_wrapped_model_are_the_inputs_of_its_head():
    world = world_of(fedper(S(head_first(), nn.LogSoftmax(1))), CPU)
    weights = world.layout.flatten(world.net, world.dtype, CPU)[None]
    torch.testing.assert_close(fl.hidden_features(world, weights, X[None])[0], world.net[0].body(X).relu())


@pytest.mark.filterwarnings("ignore:my data.*test samples are also training samples")
def test_label_inference_reads_the_bias_of_the_head(tmp_path):
    x, y = torch.rand(48, 6, generator=torch.Generator().manual_seed(0)) / 10, torch.arange(48) // 16
    net = head_first()
    net.out.weight.data /= 100
    net.out.bias.data.zero_()
    e = fl.Experiment(task=fl.from_arrays(x, y, test=(x, y)), net=net, partition=[range(16), range(16, 48)], rounds=1,
                      probe=fl.LabelInference())
    assert fl.run(e, tmp_path / "run", progress=False).history.labels_right[0] == 1
