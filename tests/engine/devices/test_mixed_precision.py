"""Mixed precision: products of training in 16 bits; weights, sums and metrics in float32."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import pick_device, world_of

NETS = {"mlp": fl.MLP(hidden=(16,)), "cnn": fl.CNN(channels=4), "logistic": fl.Logistic()}


def test_factors_are_rounded_to_eight_bits():
    """One input x = 1 + 2^-8, two labels, all weights zero: p = 1/2, so that the weight of the right label has the
    gradient -x/2. Next to 1, bfloat16 has steps of 2^-7; halfway it takes the even one, 1. So it becomes -1/2."""
    task = fl.from_arrays([[1 + 2**-8]] * 10, [0, 1] * 5, name="one input")
    found = {}
    for precision in ("float32", "bf16-mixed"):
        world = world_of(fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=1), precision=precision),
                         pick_device("cpu"))
        w = torch.zeros(1, world.layout.total)
        g, _ = world.gradient(w, world.data.x[:1][None], torch.tensor([[1]]), torch.ones(1, 1))
        assert g.dtype == torch.float32
        found[precision] = float(g[0, world.layout.offsets[0] + 1])
    assert found == {"float32": -(1 + 2**-8) / 2, "bf16-mixed": -0.5}


@pytest.mark.parametrize("plain", [False, True])
@pytest.mark.parametrize("x, share", [(1.0, 2.0**-26), (1.0, 1.0), (2.0**10, 1.0), (2.0**15, 8.0)])
def test_float16_gradients_neither_underflow_nor_overflow(x, share, plain):
    """At zero weights the gradient is -share x / 2. float16 holds magnitudes from 2^-24 to just under 2^16."""
    task = fl.from_arrays([[1.0]] * 10, [0, 1] * 5, name="one input")
    world = world_of(fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=1), precision="fp16-mixed"),
                     pick_device("cpu"))
    world = world.as_plain("") if plain else world
    g, _ = world.gradient(torch.zeros(1, world.layout.total), torch.tensor([[[x]]]), torch.tensor([[1]]),
                          torch.tensor([[share]]))
    assert g.dtype == torch.float32 and float(g[0, world.layout.offsets[0] + 1]) == -share * x / 2


@pytest.mark.slow
@pytest.mark.parametrize("half, changes", [
    ("bf16-mixed", {"net": NETS["cnn"]}), ("fp16-mixed", {"net": NETS["mlp"]}),
    ("fp16-mixed", {"net": nn.Sequential(nn.Flatten(), nn.Linear(64, 16), nn.BatchNorm1d(16), nn.Linear(16, 10))}),
    ("fp16-mixed", {"local": fl.PrivateSGD(steps=2, noise_multiplier=1.0), "net": NETS["logistic"]})],
                         ids=lambda value: str(value)[:24])
def test_a_run_stays_near_the_one_in_float32(half, changes):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), rounds=2,
                      **{"local": fl.SGD(steps=5)} | changes)
    ends = []
    for precision in ("float32", half):
        run = fl.run(e.changed(precision=precision), progress=False)
        ends.append((run.model(), run.history["accuracy"].iloc[-1]))
    (full, right), (mixed, also) = ends
    weights = [torch.cat([t.flatten() for t in m.state_dict().values()]) for m in (full, mixed)]
    assert weights[1].dtype == torch.float32 and not torch.equal(*weights)
    assert float((weights[0] - weights[1]).norm() / weights[0].norm()) < 0.02 and abs(right - also) < 0.02


@pytest.mark.slow
def test_the_chunk_changes_no_bit():
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=6), rounds=1, net=NETS["mlp"], precision="bf16-mixed")
    models = [torch.cat([t.flatten() for t in fl.run(e, executor=fl.Stacked(chunk), progress=False).model()
                         .state_dict().values()]) for chunk in (2, 6)]
    assert torch.equal(*models)
