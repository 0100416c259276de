"""Nets that cannot be trained as clients' nets: one sentence with the remedy each, before the run."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import world_of


class Counting(nn.Linear):
    """Counts its calls in a buffer."""

    def __init__(self, *sizes):
        super().__init__(*sizes)
        self.register_buffer("calls", torch.zeros(()))

    def forward(self, x):
        self.calls += 1
        return super().forward(x)


class Scaled(nn.Linear):
    """Divides by a buffer that nothing changes: there is nothing wrong with it."""

    def __init__(self, *sizes):
        super().__init__(*sizes)
        self.register_buffer("scale", torch.full((), 8.0))

    def forward(self, x):
        return super().forward(x / self.scale)


class Double(nn.Module):
    def forward(self, x):
        return x.double()


class First(nn.Module):
    def forward(self, x):
        return x[:, 0]


class Both(nn.Module):
    def forward(self, x):
        return x, x


def normed(i, o):
    return [nn.Linear(i, 8), nn.BatchNorm1d(8), nn.Linear(8, o)]


def rarely_dropped(i, o):
    """One unit in a million: two looks at its outputs would find them equal."""
    return [nn.Linear(i, 8), nn.Dropout(1e-6), nn.Linear(8, o)]


BAD = {
    "five outputs for ten labels": (lambda i, o: [nn.Linear(i, 5)], r"\[4, 5\].*10"),
    "one number a row": (lambda i, o: [nn.Linear(i, o), First()], r"\[4\].*10"),
    "another type inside": (lambda i, o: [nn.Linear(i, 8), Double(), nn.Linear(8, o)], "fails on a batch.*dtype"),
    "complex weights": (lambda i, o: [nn.Linear(i, o, dtype=torch.complex64)], "complex parameter.*view_as_real"),
    "no weights": (lambda i, o: [First()], "has no trainable parameters"),
    "a first layer for other rows": (lambda i, o: [nn.Linear(i + 1, o)], r"inputs \[4, 1, 8, 8\] float32"),
}
GOOD = {"group norm": lambda i, o: [nn.Linear(i, 8), nn.GroupNorm(2, 8), nn.Linear(8, o)],
        "batch norm": normed, "another buffer": lambda i, o: [Counting(i, o)], "a little dropout": rarely_dropped,
        "two tensors": lambda i, o: [nn.Linear(i, o), Both()], "half weights": lambda i, o: [nn.Linear(i, o).half()],
        "mixed weights": lambda i, o: [nn.Linear(i, 8), nn.Linear(8, o).double()],
        "another type at the end": lambda i, o: [nn.Linear(i, o), Double()],
        "a buffer that stays": lambda i, o: [Scaled(i, o)],
        "all in float64": lambda i, o: [nn.Linear(i, o).double()]}


def with_net(layers):
    @fl.part
    class Given(fl.Net):
        """The layers of a test. build: rows [B, ...] to [B, K]. Raises nothing. Source: none."""

        def build(self, inputs, outputs):
            return nn.Sequential(nn.Flatten(), *layers(inputs.numel(), outputs))

    return fl.Experiment(task=fl.Digits(), net=Given(), partition=fl.IID(clients=4), rounds=1)


@pytest.mark.parametrize(("layers", "sentence"), BAD.values(), ids=BAD.keys())
def test_a_net_that_does_not_fit_is_refused_before_the_run(layers, sentence, tmp_path):
    e = with_net(layers)
    with pytest.raises(fl.BadInput, match=f"(?s)net .*{sentence}") as caught:
        fl.run(e, out=tmp_path / "run", progress=False)
    assert "\n" not in str(caught.value) and not (tmp_path / "run").exists()
    with pytest.raises(fl.BadInput, match="net "):
        e.forecast()


@pytest.mark.slow
@pytest.mark.parametrize("layers", GOOD.values(), ids=GOOD.keys())
def test_what_looks_alike_and_fits_is_taken(layers):
    world = world_of(with_net(layers), torch.device("cpu"))
    assert {p.dtype for p in world.net.parameters()} == {torch.float32}
    assert list(fl.stream(with_net(layers)))[-1].reason == "finished"
