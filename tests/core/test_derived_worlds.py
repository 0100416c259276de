"""A world for another model or loss uses no stale fast path, and parts leave that decision to `World`."""

import re
from pathlib import Path

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.world import FAST_PATHS
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import prepare

pytestmark = pytest.mark.slow

MODELS = {
    "mlp": lambda: nn.Sequential(nn.Flatten(), nn.Linear(64, 10)),
    "convolution": lambda: nn.Sequential(nn.Conv2d(1, 2, 3), nn.ReLU(), nn.Flatten(), nn.Linear(72, 10)),
    "traced": lambda: nn.Sequential(nn.Flatten(), nn.Linear(64, 4), nn.ReLU(), nn.Dropout(1e-12), nn.Linear(4, 10)),
}


class Squared(fl.Digits):
    def loss(self, outputs, y):
        return outputs.square().sum(-1)


@pytest.mark.parametrize("path", MODELS)
def test_a_derived_world_has_the_gradient_of_its_own_model_and_loss(some, path):
    torch.manual_seed(0)
    e = some(net=MODELS[path](), precision="float64")
    plan = prepare(e, world_of(e, torch.device("cpu")))
    world = plan.world if path == "mlp" else fl.OneByOne().path(plan).world
    assert world.layers and world.with_task(fl.Digits(), same_loss=True).layers
    other = nn.Sequential(nn.Flatten(), nn.Linear(64, 3), nn.Tanh(), nn.Linear(3, 10)).double()
    x, y = world.trial_batch(4)
    for derived, net, task in [(world.with_net(other), other, world.task),
                               (world.with_net(other).fused(always=True), other, world.task),
                               (world.with_task(Squared()), world.net, Squared()),
                               (world.with_task(Squared()).fused(always=True), world.net, Squared())]:
        w = derived.layout.flatten(net, world.dtype, world.device)
        found, _ = derived.gradient(w[None], x[None], y[None], w.new_full((1, 4), 0.25))
        expected = torch.autograd.grad(task.loss(net(x)[None], y[None]).mean(), list(net.parameters()))
        torch.testing.assert_close(tuple(derived.layout.views(found[0]).values()), expected)


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_distillation_loss_trains_alike_in_plain_pytorch(some, tmp_path):
    e = fl.recipe("fedmd").changed(task=some().task, partition=fl.IID(clients=3), rounds=2, precision="float64")
    e = e.changed(**{"local.rows": 8, "local.epochs": 1})
    fast, plain = fl.run(e, tmp_path / "fast"), fl.run(e, tmp_path / "plain", fl.OneByOne(plain=True))
    torch.testing.assert_close(plain.model(1).state_dict(), fast.model(1).state_dict(), rtol=0, atol=1e-10)


def test_no_part_outside_local_training_touches_a_fast_path():
    fields = "|".join([*FAST_PATHS, "stacks", "vmaps", "stacking"])
    touches = re.compile(rf"world\.({fields}|layers|plain_passes|is_mlp)\b|\b({fields})=|import .*\bChain\b"
                         r"|replace\([\w.]*world,.*\b(net|task)=")
    package = Path(fl.__file__).parent
    files = {*package.glob("parts/**/*.py"), *package.glob("contrib/**/*.py")} - {*package.glob("parts/local/*.py")}
    assert files and not [file for file in files if touches.search(file.read_text("utf-8"))]
