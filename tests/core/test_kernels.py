"""The kernels in C against torch, in sizes that fill no vector and no tile; and life without them."""

import shutil
from dataclasses import replace

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core import kernels
from fedlab_widgets.core.fast.batched_mlp import Stack
from fedlab_widgets.core.fast.decoder import FusedDecoder
from fedlab_widgets.core.fast.tracing import trace
from fedlab_widgets.core.layout import Layout
from fedlab_widgets.core.random import seeds
from fedlab_widgets.parts.encode.top_k import largest
from fedlab_widgets.parts.local import fused_sgd
from fedlab_widgets.parts.net.transformer import Decoder
from fedlab_widgets.runs.run import resume

pytestmark = pytest.mark.skipif(not (kernels._RUNS_HERE and shutil.which("cc")), reason="wants Linux, AVX2 and cc")
BOTH = pytest.mark.parametrize("dtype, within", [(torch.float64, 1e-13), (torch.float32, 5e-6)])


@pytest.fixture(autouse=True)
def called(monkeypatch):
    """The functions in C that ran: a kernel that does not compile would else pass as torch."""
    names, call = [], kernels.Kernel.__call__
    monkeypatch.delenv("FEDLAB_COMPILE", raising=False)
    monkeypatch.setattr(kernels.Kernel, "__call__", lambda self, name, *a: (names.append(name), call(self, name, *a)))
    torch.manual_seed(0)
    return names


def near(found, expected, within):
    return float((found - expected).abs().max()) <= within * float(expected.abs().max())


def by_autograd(net, layout, w, x, y, share):
    """Outputs, gradient and loss, in float64."""
    row = w.double().clone().requires_grad_()
    outputs = torch.func.functional_call(net, layout.views(row), (x.double(),))
    loss = nn.functional.cross_entropy(outputs, y, reduction="none") @ share.double()
    return outputs.detach(), *torch.autograd.grad(loss, row), loss.detach()


@BOTH
@pytest.mark.parametrize("pull, pushed, momentum", [(0.0, False, 0.0), (0.3, False, 0.0), (0.3, True, 0.0),
                                                    (0.0, False, 0.9), (0.3, True, 0.5)])
def test_steps_of_linear_layers(called, dtype, within, pull, pushed, momentum):
    net = nn.Sequential(nn.Linear(37, 27), nn.ReLU(), nn.Linear(27, 16, bias=False), nn.Tanh(), nn.Linear(16, 1),
                        nn.Sigmoid(), nn.Linear(1, 3))
    layout = Layout.of(net)
    layers = list(Stack.of(net, layout, fl.Digits())[0].layers)
    start, push = layout.real.put(torch.randn(2, 3, layout.real.width, dtype=dtype) / 4)
    x, y, rows = torch.randn(50, 37, dtype=dtype), torch.randint(3, (50,)), torch.randint(50, (4, 3, 7))
    share = torch.rand(4, 3, 7, dtype=dtype) / 3
    share[1, :, 4:] = share[2:, 2] = 0   # short batches, and a client that rests
    ends = []
    for steps in (fused_sgd.quickest, fused_sgd.steps):
        w, taken, loss = start.clone(), start.new_zeros(3), start.new_zeros(3)
        steps(layers, w, x, y, rows, share, (share[..., 0] > 0).to(dtype), [3, 3, 3, 2], 0.1, pull,
              push if pushed else None, torch.zeros_like(w) if momentum else None, momentum, taken, loss)
        assert torch.equal(w, layout.real.put(layout.real.take(w)))   # padding stays zero
        ends.append((w, taken, loss))
    assert called == ["steps"] and all(near(*pair, within) for pair in zip(*ends, strict=True))


@pytest.mark.slow
@BOTH
def test_convolutions(called, dtype, within):
    net = nn.Sequential(nn.Conv2d(3, 6, 5, padding=2), nn.ReLU(), nn.MaxPool2d(2), nn.Conv2d(6, 16, 3, bias=False),
                        nn.MaxPool2d(2), nn.ReLU(), nn.Flatten(), nn.Linear(320, 16), nn.ReLU(), nn.Linear(16, 3))
    layout = Layout.of(net)
    by_hand, w = trace(net.to(dtype), layout, torch.zeros(1, 3, 23, 25, dtype=dtype)), layout.flatten(net, dtype, "cpu")
    x, y, share = torch.randn(5, 3, 23, 25, dtype=dtype), torch.randint(3, (5,)), torch.rand(5, dtype=dtype)
    x[:, :, :12] = 0   # pools have ties there
    outputs, gradient, loss = by_autograd(net, layout, w, x, y, share)
    g, stepped = torch.zeros_like(w), w.clone()
    assert near(by_hand.add(layout.views(w), layout.views(g), x, y, share, 1), loss, within)
    assert called == ["forward"] * 3 + ["backward"] * 3 and near(g, gradient, within)
    by_hand.add(layout.views(stepped), layout.views(stepped), x, y, share, -0.5)
    assert near(stepped, w - gradient / 2, within) and near(by_hand.forward(layout.views(w), x), outputs, within)
    x[1, 0, 5, 5] = torch.nan
    assert by_hand.forward(layout.views(w), x).isnan().any(1).tolist() == [False, True, False, False, False]


@pytest.mark.slow
@BOTH
def test_the_transformer(dtype, within):
    net = Decoder(context=16, tokens=11, width=24, layers=3, heads=3)
    layout = Layout.of(net)
    fused = FusedDecoder.of(net, layout, fl.Austen())
    w = layout.flatten(net, dtype, "cpu") + layout.real.put(torch.randn(2, layout.real.width, dtype=dtype) / 5)
    x, y, share = torch.randint(-1, 13, (2, 5, 16)).to(dtype), torch.randint(11, (2, 5)), torch.rand(2, 5, dtype=dtype)
    share[1, 3] = 0
    g, losses = fused.gradient(w, x, y, share)
    for c in range(2):
        found = fused.forward(w[c], x[c]), g[c], losses[c]
        expected = by_autograd(net, layout, w[c], x[c], y[c], share[c])
        assert all(near(*pair, within) for pair in zip(found, expected, strict=True))


@pytest.mark.parametrize("change", [
    lambda net: net.blocks[0].mlp.__setitem__(1, nn.ReLU()), lambda net: net.head.requires_grad_(False),
    lambda net: setattr(net.norm, "eps", 0.1), lambda net: net.head.register_forward_hook(lambda *_: None),
    lambda net: setattr(net.head, "weight", net.token.weight)], ids=["layer", "frozen", "setting", "hook", "tied"])
def test_a_changed_transformer_is_left_to_autograd(change):
    net = Decoder(8, 5, 8, 1, 1)
    assert FusedDecoder.of(net, Layout.of(net), fl.Austen()) is not None
    change(net)
    assert FusedDecoder.of(net, Layout.of(net), fl.Austen()) is None


@pytest.mark.slow
@pytest.mark.parametrize("width", [1, 7, 64, 1001])
def test_the_largest_entries_are_those_of_a_stable_sort(called, width):
    rows = torch.randn(60, width + 2)[:, 1:-1]
    rows[0], rows[1], rows[2, 0], rows[3, -1] = 0, rows[1].round(), torch.nan, -torch.inf
    for k in {1, -(-width // 10), -(-width // 2), width}:
        assert torch.equal(largest(rows, k), rows.abs().argsort(descending=True, stable=True)[:, :k].sort().values)
    assert {*called} == {"largest"}


def test_without_kernels_draws_are_the_same_and_a_run_nearly(called, monkeypatch, some, played):
    def both():
        keys = seeds.keys(1, "test", 2, torch.arange(-3, 3))
        return seeds.bits(keys, 9), played(some(), fl.Stacked())[1][-1][1].model

    draws, model = both()
    assert {*called} == {"philox", "steps"}
    called.clear()
    monkeypatch.setenv("FEDLAB_COMPILE", "0")
    again, other = both()
    assert not called and torch.equal(draws, again) and near(model, other, 1e-5)


@pytest.mark.slow
def test_what_was_compiled_is_kept_and_needs_no_compiler(monkeypatch, tmp_path):
    def made(compiler, folder):
        monkeypatch.setenv("CC", compiler)
        monkeypatch.setattr(kernels, "KEPT", folder)
        return kernels._compiled.__wrapped__("philox", real="float") is not None

    assert not made("no-such-compiler", tmp_path) and not made("false", tmp_path) and not [*tmp_path.iterdir()]
    assert made("cc", tmp_path) and made("no-such-compiler", tmp_path) and len([*tmp_path.iterdir()]) == 1
    monkeypatch.setenv("XDG_CACHE_HOME", "/dev/null/cache")
    assert made("cc", tmp_path / "cannot/be/made") and not made("false", tmp_path / "cannot/be/made")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    assert made("cc", tmp_path / "cannot/be/made") and made("false", tmp_path / "cannot/be/made")


@pytest.mark.slow
def test_a_run_goes_on_without_kernels_and_says_so(half, monkeypatch):
    monkeypatch.setenv("FEDLAB_COMPILE", "0")
    with pytest.warns(UserWarning, match="kernels of torch instead of in C"):
        assert resume(half, progress=False).status == "finished"


def test_a_world_with_another_net_or_loss_has_no_kernel(line):
    net, other = Decoder(8, 5, 8, 1, 1), line().world
    world = replace(other, net=net, task=fl.Austen(), decoder=FusedDecoder.of(net, Layout.of(net), fl.Austen()))
    assert world.decoder and not replace(world, net=other.net).decoder and not replace(world, task=other.task).decoder
