"""Five models as users write them, their synthetic data, and what every contender must do with them.

A run starts from data and a model class in memory. It trains, evaluates on the test set after every round, writes the
metrics to disk as it goes, and saves the final model. This file imports only torch, so every environment can use it.
"""

import json
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

import torch
from torch import nn
from torch.nn import functional as F

CLIENTS, COHORT, TOKENS, CONTEXT = 100, 10, 80, 80
CLIP, NOISE = 1.5, 1.3


class MLP(nn.Module):
    def __init__(self):
        super().__init__()
        self.fc1, self.fc2, self.fc3 = nn.Linear(784, 200), nn.Linear(200, 200), nn.Linear(200, 10)
        self.dropout = nn.Dropout(0.2)

    def forward(self, x):
        x = x.view(x.size(0), -1)
        x = self.dropout(F.relu(self.fc1(x)))
        x = self.dropout(F.relu(self.fc2(x)))
        return self.fc3(x)


class LeNet(nn.Module):
    def __init__(self):
        super().__init__()
        self.conv1, self.conv2 = nn.Conv2d(1, 6, 5, padding=2), nn.Conv2d(6, 16, 5)
        self.fc1, self.fc2, self.fc3 = nn.Linear(400, 120), nn.Linear(120, 84), nn.Linear(84, 10)

    def forward(self, x):
        x = F.max_pool2d(F.relu(self.conv1(x)), 2)
        x = F.max_pool2d(F.relu(self.conv2(x)), 2)
        x = F.relu(self.fc1(x.view(-1, 400)))
        x = F.dropout(x, 0.25, self.training)
        return self.fc3(F.relu(self.fc2(x)))


class Block(nn.Module):
    def __init__(self, inputs, outputs, stride):
        super().__init__()
        self.conv1, self.bn1 = nn.Conv2d(inputs, outputs, 3, stride, 1, bias=False), nn.BatchNorm2d(outputs)
        self.conv2, self.bn2 = nn.Conv2d(outputs, outputs, 3, 1, 1, bias=False), nn.BatchNorm2d(outputs)
        self.shortcut = nn.Sequential() if stride == 1 else nn.Sequential(
            nn.Conv2d(inputs, outputs, 1, stride, bias=False), nn.BatchNorm2d(outputs))

    def forward(self, x):
        out = self.bn2(self.conv2(F.relu(self.bn1(self.conv1(x)))))
        out += self.shortcut(x)
        return F.relu(out)


class ResNet8(nn.Module):
    def __init__(self):
        super().__init__()
        self.conv, self.bn = nn.Conv2d(3, 16, 3, 1, 1, bias=False), nn.BatchNorm2d(16)
        self.blocks = nn.Sequential(Block(16, 16, 1), Block(16, 32, 2), Block(32, 64, 2))
        self.fc = nn.Linear(64, 10)

    def forward(self, x):
        x = self.blocks(F.relu(self.bn(self.conv(x))))
        return self.fc(F.avg_pool2d(x, 8).view(x.size(0), -1))


class LSTM(nn.Module):
    def __init__(self):
        super().__init__()
        self.embedding = nn.Embedding(TOKENS, 8)
        self.lstm = nn.LSTM(8, 128, num_layers=2, batch_first=True)
        self.fc = nn.Linear(128, TOKENS)

    def forward(self, x):
        out, _ = self.lstm(self.embedding(x))
        return self.fc(out[:, -1])


class StridedCNN(nn.Module):
    """The architecture of Opacus's MNIST example."""

    def __init__(self):
        super().__init__()
        self.conv1, self.conv2 = nn.Conv2d(1, 16, 8, 2, padding=3), nn.Conv2d(16, 32, 4, 2)
        self.fc1, self.fc2 = nn.Linear(512, 32), nn.Linear(32, 10)

    def forward(self, x):
        for conv in (self.conv1, self.conv2):
            x = F.max_pool2d(F.relu(conv(x)), 2, 1)
        return self.fc2(F.relu(self.fc1(x.view(-1, 512))))


class Workload(NamedTuple):
    model: type
    shape: tuple
    samples: int   # per client
    test: int
    batch: int
    lr: float
    rounds: int    # of one local epoch
    clients: int = CLIENTS


WORKLOADS = {"mlp": Workload(MLP, (1, 28, 28), 600, 2000, 10, 0.05, 20),
             "lenet": Workload(LeNet, (1, 28, 28), 320, 2000, 32, 0.1, 12),
             "resnet": Workload(ResNet8, (3, 32, 32), 64, 500, 32, 0.1, 5),
             "lstm": Workload(LSTM, (CONTEXT,), 64, 500, 16, 1.0, 5),
             "dp-sgd": Workload(StridedCNN, (1, 28, 28), 12_000, 2000, 240, 0.25, 3, clients=1)}


def make_data(work):
    """Inputs [clients, samples, ...] and labels, then the test set: noisy class prototypes, or repeated tokens."""
    generator = torch.Generator().manual_seed(0)
    count = work.clients * work.samples
    if work.model is LSTM:
        x = torch.randint(TOKENS, (count + work.test, CONTEXT), generator=generator)
        y = x[:, -1].clone()
    else:
        y = torch.randint(10, (count + work.test,), generator=generator)
        coarse = torch.randn(10, work.shape[0], 4, 4, generator=generator)
        x = torch.randn(len(y), *work.shape, generator=generator)
        x += 0.5 * F.interpolate(coarse, work.shape[1:])[y]
    return (*(t[:count].unflatten(0, (work.clients, -1)) for t in (x, y)), x[count:], y[count:])


def load_data(folder, name):
    return torch.load(Path(folder) / f"{name}.pt", mmap=True)


def train_epoch(model, x, y, work):
    """Batches are sliced from tensors, which is faster than a DataLoader."""
    optimizer, order = torch.optim.SGD(model.parameters(), lr=work.lr, fused=True), torch.randperm(len(y))
    model.train()
    for inputs, labels in zip(x[order].split(work.batch), y[order].split(work.batch), strict=True):
        optimizer.zero_grad()
        F.cross_entropy(model(inputs), labels).backward()
        optimizer.step()


@torch.no_grad()
def evaluate(model, x, y, size=100):
    model.eval()
    logits = torch.cat([model(batch) for batch in x.split(1000 if isinstance(model, MLP) else size)])
    return {"loss": F.cross_entropy(logits, y).item(), "accuracy": (logits.argmax(1) == y).float().mean().item()}


def record(out, metrics):
    with open(out / "metrics.jsonl", "a") as file:
        print(json.dumps(metrics), file=file)


def timed_runs(run, reports=True):
    """Time `run(name, workload, data, out) -> accuracy` for the workloads on the command line.

    A run of one round comes first, so that lazy imports and other costs of a new process count as start-up.
    """
    folder, launched, *names = sys.argv[1:]
    ready = time.time() - float(launched)
    for name in names:
        work, data, seconds = WORKLOADS[name], load_data(folder, name), []
        for rounds in (1, work.rounds):
            with tempfile.TemporaryDirectory() as out:
                start = time.perf_counter()
                accuracy = run(name, work._replace(rounds=rounds), data, Path(out))
                seconds.append(time.perf_counter() - start)
        if reports:
            start_up = ready + max(seconds[0] - seconds[1] / work.rounds, 0) if name == names[0] else None
            print("RESULT", json.dumps({"workload": name, "seconds": seconds[1], "start_up": start_up,
                                        "accuracy": accuracy}), flush=True)
