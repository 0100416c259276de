"""Tiny models and experiments on which the paths of a GPU are compared with plain PyTorch."""

import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round

SIZES = (6, 5, 3, 6)  # in batches of 4, the last batches have 2, 1, 3 and 2 samples
SGD = fl.SGD(batch=4)


def experiment(net, local=SGD, sizes=SIZES, task=None, **fields):
    generator = torch.Generator().manual_seed(0)
    x, y = torch.randn(sum(sizes), 1, 4, 4, generator=generator), torch.arange(sum(sizes)) % 3
    client = torch.arange(len(sizes)).repeat_interleave(torch.tensor(sizes))
    task = fl.from_arrays(x, y, client=client, test=(x[:4], y[:4]), validation=0, **task or {})
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        net = net()
    return fl.Experiment(task=task, net=net, local=local, **{"precision": "float64", "rounds": 2} | fields)


def trained(plan, executor, rounds=1):
    """The model, client state and losses after some rounds."""
    state, values = begin(plan), {}
    for round in range(rounds):
        state, events = run_round(plan, state, executor, never)
        values[f"loss {round}"] = torch.tensor(events[-1].train_loss, dtype=torch.float64)
    tables = {f"{slot} {name}": table for slot, memory in state.memory.items() for name, table in memory.own.items()}
    values |= {name: table.gather(torch.arange(plan.world.clients)).cpu() for name, table in tables.items()}
    values |= {name: value.cpu() for name, value in plan.world.layout.state(state.model).items()}
    return values


class Applying(nn.Module):
    """`function(self, features [B, 6])` between two linear layers."""

    def __init__(self, function, **layers):
        super().__init__()
        self.first, self.last, self.function = nn.Linear(16, 6), nn.Linear(6, 3), function
        self.register_buffer("level", torch.zeros(()))
        for name, layer in layers.items():
            self.add_module(name, layer)

    def forward(self, x):
        return self.last(self.function(self, self.first(x.flatten(1))))


def cnn(*middle):
    middle = middle or (nn.BatchNorm2d(2), nn.Dropout2d(0.3))
    return nn.Sequential(nn.Conv2d(1, 2, 3), *middle, nn.Tanh(), nn.Flatten(), nn.Dropout(0.25), nn.Linear(8, 3))


def dropout_only():
    return cnn(nn.Dropout2d(0.3))


def untraceable():
    return cnn(nn.Dropout2d(0.3), nn.Softsign())


def frozen():
    norm = nn.BatchNorm2d(2)
    norm.running_mean += 0.5
    return cnn(norm.requires_grad_(False).eval())


METHODS = {
    "epochs": {"local": fl.SGD(batch=4, epochs=2, momentum=0.9, weight_decay=0.1, clip=0.5, stragglers=0.5)},
    "steps, FedProx, label flipping": {
        "local": fl.SGD(batch=4, steps=3, correct=fl.Proximal(mu=0.5)),
        "attack": fl.LabelFlip(malicious=(0, 3)),
    },
    "full batches": {"local": fl.SGD(batch=None)},
    "class weights": {"task": {"loss": nn.CrossEntropyLoss(torch.tensor([1.0, 2.0, 5.0]))}},
}
WITH_STATE = {
    "SCAFFOLD": {"local": fl.SGD(batch=4, correct=fl.ControlVariate()), "aggregate": fl.Mean(weights="uniform")},
    "FedBN, kept momentum": {
        "local": fl.SGD(batch=4, momentum=0.5, keep_momentum=True),
        "distribute": fl.LocalLayers(layers=["@norm"]),
    },
    "AdamW": {"local": fl.AdamW(batch=4, steps=2, eps=1e-3, clip=0.5, keep=True)},
    "Adam": {"local": fl.Adam(batch=4, eps=1e-3, weight_decay=0.1, correct=fl.Proximal())},
}
