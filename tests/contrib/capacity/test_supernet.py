"""Narrowing models that users write: the right weights are kept, and what cannot be narrowed is named."""

import pytest
import torch
import torch.nn.functional as F
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.capacity.supernet import Supernet

from ...engine import architectures
from ...engine.architectures import Model

pytestmark = pytest.mark.slow

IMAGE = (2, 6, 6)


def conv(a, b, **options):
    return nn.Conv2d(a, b, 3, padding=1, **options)


def residual(m, x):
    x = m.stem(x).relu()
    out = m.norm(m.b(m.a(x).relu()))
    out += x
    return m.head((m.c(out.relu()) + m.shortcut(out)).mean((2, 3)))


def squeeze_and_excite(m, x):
    x = m.a(x).relu()
    batch, channels, *_ = x.shape
    gate = m.up(m.down(F.adaptive_avg_pool2d(x, 1).view(batch, channels)).relu()).sigmoid()
    return m.head((x * gate.view(batch, channels, 1, 1).expand_as(x)).flatten(1))


def dense(m, x):
    x = torch.cat([x, m.a(x).relu()], 1)
    return m.head(torch.cat([x, m.b(m.norm(x)).relu()], dim=1).flatten(1))


def fixed_view(m, x):
    return F.log_softmax(m.head(m.hidden(m.b(m.a(x).relu()).view(-1, 144)).relu()), dim=1)


# name: the model, and the shapes of some of its weights at half width
MODELS = {
    "flatten": (lambda: Model(lambda m, x: m.head(F.max_pool2d(m.a(x), 2).view(x.size(0), -1)), a=conv(2, 6),
                              head=nn.Linear(54, 3)), {"a": (3, 2, 3, 3), "head": (3, 27)}),
    "channels last": (lambda: Model(lambda m, x: m.head(m.a(x).permute(0, 2, 3, 1).reshape(len(x), -1)), a=conv(2, 4),
                                    head=nn.Linear(144, 3)), {"head": (3, 72)}),
    "residual": (lambda: Model(residual, stem=conv(2, 4), a=conv(4, 6), b=conv(6, 4), norm=nn.BatchNorm2d(4),
                               c=conv(4, 8), shortcut=nn.Conv2d(4, 8, 1), head=nn.Linear(8, 3)),
                 {"b": (2, 3, 3, 3), "norm": (2,), "shortcut": (4, 2, 1, 1), "head": (3, 4)}),
    "skip from the input": (lambda: Model(lambda m, x: m.head((x + m.b(m.a(x).tanh())).flatten(1)), a=conv(2, 4),
                                          b=conv(4, 2), head=nn.Linear(72, 3)), {"b": (2, 2, 3, 3), "head": (3, 72)}),
    "concatenation": (lambda: Model(dense, a=conv(2, 4), norm=nn.BatchNorm2d(6), b=conv(6, 5), head=nn.Linear(396, 3)),
                      {"norm": (4,), "b": (3, 4, 3, 3), "head": (3, 7 * 36)}),
    "squeeze and excite": (lambda: Model(squeeze_and_excite, a=conv(2, 6), down=nn.Linear(6, 4), up=nn.Linear(4, 6),
                                         head=nn.Linear(216, 3)), {"down": (2, 3), "up": (3, 2)}),
    "depthwise": (lambda: nn.Sequential(conv(2, 6), nn.PReLU(6), conv(6, 6, groups=6), nn.ConvTranspose2d(6, 4, 1),
                                        nn.Flatten(), nn.Linear(144, 3)), {"2": (3, 1, 3, 3), "3": (3, 2, 1, 1)}),
    "layer used twice": (lambda: Model(lambda m, x: m.head(m.b(m.b(m.a(x.flatten(1))).relu())), a=nn.Linear(72, 6),
                                       b=nn.Linear(6, 6), head=nn.Linear(6, 3)), {"b": (3, 3)}),
    "hard-coded view": (lambda: Model(fixed_view, a=conv(2, 6), b=conv(6, 4), hidden=nn.Linear(144, 8),
                                      head=nn.Linear(8, 3)),
                        {"a": (3, 2, 3, 3), "b": (4, 3, 3, 3), "hidden": (4, 144)}),
}


def plan_of(net, widths=(1, 0.5)):
    torch.manual_seed(0)
    task = fl.from_datasets([TensorDataset(torch.randn(8, *IMAGE), torch.arange(8) % 3) for _ in range(2)],
                            test=TensorDataset(torch.randn(4, *IMAGE), torch.arange(4) % 3), validation=0)
    return toy.plan_of(fl.Experiment(task=task, net=net, local=fl.SubModels(widths=widths), precision="float64"))


@pytest.mark.parametrize("name", MODELS)
def test_a_sub_model_computes_what_the_full_model_does_with_all_other_weights_zeroed(name):
    build, shapes = MODELS[name]
    world = plan_of(build).world
    supernet, x = Supernet.of(world), torch.randn(5, *IMAGE).double()
    weights = world.layout.flatten(world.net, world.dtype, world.device)
    half = supernet.cut(world, weights, 0.5)
    assert {layer: tuple(half.get_submodule(layer).weight.shape) for layer in shapes} == shapes
    for width, offset in ((0.5, 0), (0.3, 0), (0.5, 3), (0.7, 5), (0.01, 1)):
        narrow = supernet.cut(world, weights, width, offset)
        zeroed = world.module(weights * supernet.mask(world, width, offset), train=True)
        torch.testing.assert_close(narrow(x), zeroed(x), rtol=0, atol=1e-10)
        assert sum(weight.numel() for weight in narrow.parameters()) == supernet.size(world, width)


def test_a_narrowed_resnet_is_the_resnet_of_that_width():
    world = plan_of(fl.ResNet18(width=2)).world
    half = Supernet.of(world).cut(world, world.layout.flatten(world.net, world.dtype, world.device), 0.5)
    expected = fl.ResNet18(width=1).build(torch.Size(IMAGE), 3)
    expected.load_state_dict(half.state_dict())
    assert repr(half) == repr(expected) and not Supernet.of(world).fixed


def test_a_layer_that_stays_whole_is_named_with_the_fix():
    (note,) = plan_of(MODELS["hard-coded view"][0]).notes
    assert "layer b " in note and "x.flatten(1)" in note and "layer a " not in note


def test_group_and_layer_norm_follow_the_width():
    world = plan_of(lambda: nn.Sequential(conv(2, 8), nn.GroupNorm(4, 8), nn.Flatten(), nn.Linear(288, 8),
                                          nn.LayerNorm(8), nn.Linear(8, 3)), (0.75,)).world
    narrow = Supernet.of(world).cut(world, world.layout.flatten(world.net, world.dtype, world.device), 0.75)
    assert (narrow[1].num_groups, narrow[1].num_channels, narrow[4].normalized_shape) == (2, 6, (6,))


def test_a_width_at_which_the_model_fails_is_refused(refused):
    def net():   # squeeze() also removes a single channel
        return Model(lambda m, x: m.head(F.avg_pool2d(m.a(x), 6).squeeze()), a=conv(2, 6), head=nn.Linear(6, 3))

    refused(lambda: plan_of(net, (1, 0.5, 0.1)), "fails at local.widths = 0.1", "another width")


@pytest.mark.parametrize("name, words", [("single logit", "no hidden linear"), ("lstm", "pass through lstm"),
                                         ("weight norm", "weight_norm"), ("variational", "pass through chunk")])
def test_a_model_that_cannot_be_narrowed_is_refused(refused, name, words):
    e = architectures.experiment(name).changed(local=fl.SubModels(widths=(1, 0.5)))
    refused(lambda: toy.plan_of(e), "cannot be narrowed to local.widths = 0.5", words, "fedmd")


@pytest.mark.release
@pytest.mark.parametrize("mixture", [False, True])
@pytest.mark.parametrize("name", architectures.ARCHITECTURES)
def test_every_architecture_trains_or_is_refused(name, mixture):
    e, widths = architectures.experiment(name), (1, 0.5, 0.3)
    try:
        plan = toy.plan_of(e.changed(local=fl.OrderedDropout(widths=widths), net=fl.SupernetMixture(of=e.net))
                           if mixture else e.changed(local=fl.SubModels(widths=widths, shift=3)))
    except fl.BadInput as error:
        assert "cannot be narrowed" in str(error)
        return
    sizes = [Supernet.of(plan.world).size(plan.world, width) for width in widths]
    assert toy.run(plan, 2)[0].model.isfinite().all() and sizes[0] > sizes[1] >= sizes[2]
