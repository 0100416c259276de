"""The CPU time of a DP-SGD round for ordinary models, against the same steps in Opacus.

Run it with `python -m tests.speed.private_models [NAME ...]`, after `pip install opacus`. It exits with 1 if a
model takes over 1.1 times as long as in Opacus.

Ten clients take 8 steps of 32 samples, or 4 steps on images and tokens. Both sides use one thread and take turns, and
each one's fastest round counts. Opacus runs in its default mode on slices of tensors, so it pays for neither Poisson
sampling nor a DataLoader.
"""

import copy
import sys
import time
import warnings
from collections.abc import Callable
from dataclasses import dataclass

import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.runs.preparation import ready

CLIENTS = 10
BATCH = 32
LR = 0.001
CLIP = 5.0
REPEATS = 5
LIMIT = 1.1


def table():
    return torch.randn(CLIENTS * 8 * BATCH, 100)


def images():
    return torch.randn(CLIENTS * 4 * BATCH, 1, 28, 28)


def tokens():
    return torch.randint(500, (CLIENTS * 4 * BATCH, 16))


def labels(count):
    return torch.randint(2, (count,))


def probabilities(count):
    return labels(count).float()[:, None]


def numbers(count):
    return torch.randn(count, 1)


def mlp(*hidden, outputs=2):
    return nn.Sequential(nn.Linear(100, 64), *hidden, nn.Linear(64, outputs))


def cnn(group_norm=False, dropout=False):
    model = nn.Sequential()
    for channels, filters in ((1, 8), (8, 16)):
        model.append(nn.Conv2d(channels, filters, 3))
        if group_norm:
            model.append(nn.GroupNorm(2, filters))
        model.extend([nn.ReLU(), nn.MaxPool2d(2)])
    model.extend([nn.Flatten(), nn.Linear(400, 64), nn.ReLU()])
    if dropout:
        model.append(nn.Dropout(0.2))
    return model.append(nn.Linear(64, 2))


class TextModel(nn.Module):
    def __init__(self, encoder, padding_idx=None):
        super().__init__()
        self.embedding = nn.Embedding(500, 32, padding_idx)
        self.encoder = encoder
        self.head = nn.Linear(32, 2)

    def forward(self, x):
        encoded = self.encoder(self.embedding(x))
        if isinstance(encoded, tuple):
            return self.head(encoded[0][:, -1])
        return self.head(encoded.mean(1))


def focal_loss(logits, y):
    losses = F.cross_entropy(logits, y, reduction="none")
    return (losses * (1 - (-losses).exp()).square()).mean()


class OwnMethod(fl.Method):
    def train(self, model, loader, client):
        self.sgd(model, loader, lambda x, y: client.loss(model, x, y))


@dataclass
class Workload:
    model: nn.Module
    inputs: Callable = table
    targets: Callable = labels
    loss: Callable | None = None
    optimiser: str = "SGD"
    method: fl.Method | None = None


def workloads():
    return {
        "mlp": Workload(mlp(nn.ReLU())),
        "adam": Workload(mlp(nn.ReLU()), optimiser="Adam"),
        "gelu": Workload(mlp(nn.GELU())),
        "dropout": Workload(mlp(nn.ReLU(), nn.Dropout(0.2))),
        "sigmoid": Workload(mlp(nn.ReLU(), outputs=1).append(nn.Sigmoid()), targets=probabilities, loss=nn.BCELoss()),
        "groupnorm": Workload(mlp(nn.GroupNorm(4, 64), nn.ReLU())),
        "groupnorm-dropout": Workload(mlp(nn.GroupNorm(4, 64), nn.Dropout(0.2), nn.ReLU())),
        "own-loss": Workload(mlp(nn.ReLU()), loss=focal_loss),
        "own-method": Workload(mlp(nn.ReLU()), method=OwnMethod()),
        "regression": Workload(mlp(nn.ReLU(), outputs=1), targets=numbers, loss=nn.MSELoss()),
        "cnn": Workload(cnn(), images),
        "cnn-dropout": Workload(cnn(dropout=True), images),
        "cnn-groupnorm-dropout": Workload(cnn(group_norm=True, dropout=True), images),
        "embedding": Workload(TextModel(nn.Identity()), tokens),
        "padding-idx": Workload(TextModel(nn.Identity(), padding_idx=0), tokens),
        "lstm": Workload(TextModel(nn.LSTM(32, 32, batch_first=True)), tokens),
        "gru": Workload(TextModel(nn.GRU(32, 32, batch_first=True)), tokens),
        "transformer": Workload(TextModel(nn.TransformerEncoderLayer(32, 2, 64, batch_first=True)), tokens),
    }


def our_rounds(work, x, y):
    """Train a round for each `next`."""
    task = fl.from_arrays(x, y, test=(work.inputs()[:20], y[:20]), validation=0, loss=work.loss)
    optimiser = getattr(fl, work.optimiser)(lr=LR, epochs=1, batch=BATCH, weight_decay=0)
    local = optimiser.private(noise_multiplier=1.0, clip=CLIP)
    experiment = fl.Experiment(task=task, net=work.model, partition=fl.IID(clients=CLIENTS), local=local)
    if work.method is not None:
        experiment = experiment.changed(method=work.method)
    plan, executor = ready(experiment, None, "cpu", workers=1)
    state = begin(plan)
    while True:
        state, _ = run_round(plan, state, executor, lambda: False)
        yield


def opacus_rounds(work, x, y):
    """The same in Opacus."""
    from opacus import GradSampleModule, layers, optimizers, validators

    model = copy.deepcopy(work.model)
    if isinstance(getattr(model, "encoder", None), nn.GRU):  # `fix` replaces only LSTMs and attention
        model.encoder = layers.DPGRU(32, 32, batch_first=True)
    model = GradSampleModule(validators.ModuleValidator.fix(model))
    loss = work.loss or F.cross_entropy
    weights = [*model.parameters()]
    start = nn.utils.parameters_to_vector(weights).detach()
    while True:
        total = torch.zeros_like(start)
        for samples in torch.randperm(len(y)).chunk(CLIENTS):
            nn.utils.vector_to_parameters(start.clone(), weights)
            plain = getattr(torch.optim, work.optimiser)(weights, LR)
            optimiser = optimizers.DPOptimizer(plain, noise_multiplier=1, max_grad_norm=CLIP, expected_batch_size=BATCH)
            for batch in samples.split(BATCH):
                optimiser.zero_grad()
                loss(model(x[batch]), y[batch]).backward()
                optimiser.step()
            total += nn.utils.parameters_to_vector(weights).detach()
        start = total / CLIENTS
        yield


def milliseconds(rounds):
    start = time.process_time()
    next(rounds)
    return 1000 * (time.process_time() - start)


def main(names):
    warnings.simplefilter("ignore")
    torch.set_num_threads(1)
    torch.manual_seed(0)
    available = workloads()
    ratios = []
    print(f"{'model':22} {'ours, ms':>9} {'Opacus, ms':>11} {'ratio':>6}")
    for name in names or available:
        work = available[name]
        x = work.inputs()
        y = work.targets(len(x))
        sides = our_rounds(work, x, y), opacus_rounds(work, x, y)
        times = [[milliseconds(side) for side in sides] for _ in range(REPEATS)]
        ours, theirs = torch.tensor(times).amin(0).tolist()
        ratios.append(ours / theirs)
        print(f"{name:22} {ours:9.0f} {theirs:11.0f} {ours / theirs:6.2f}", flush=True)
    return int(max(ratios) > LIMIT)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
