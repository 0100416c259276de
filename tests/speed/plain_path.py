"""The plain path against a hand-written FedAvg loop, one thread each, in alternating rounds.

    python tests/speed/plain_path.py
"""

import copy
import statistics
import time

import torch
from torch import nn
from torch.utils.data import DataLoader, Dataset, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded

CLIENTS, SAMPLES, BATCH, ROUNDS = 3, 600, 32, 7
MODELS = {
    "MLP, Dropout": lambda: nn.Sequential(nn.Flatten(), nn.Linear(784, 200), nn.ReLU(), nn.Dropout(),
                                          nn.Linear(200, 10)),
    "CNN, BatchNorm": lambda: fl.CNN(batch_norm=True).build(torch.Size((1, 28, 28)), 10),
    "ResNet-18, width 4": lambda: nn.Sequential(nn.AvgPool2d(2), fl.ResNet18(width=4).build((1, 14, 14), 10)),
}


class Augmented(Dataset):
    def __init__(self, x, y):
        self.x, self.y = x, y

    def __len__(self):
        return len(self.y)

    def __getitem__(self, i):
        return self.x[i].flip(-1) if torch.rand(()) < 0.5 else self.x[i], self.y[i]


def train(model, loader, client):
    optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
    for x, y in loader:
        optimizer.zero_grad()
        nn.functional.cross_entropy(model(x), y).backward()
        optimizer.step()


def hand_written_round(model, datasets, sliced):
    states = []
    for data in datasets:
        local = copy.deepcopy(model)
        train(local, map(data.__getitem__, torch.randperm(SAMPLES).split(BATCH)) if sliced else
              DataLoader(data, BATCH, shuffle=True), None)
        states.append(local.state_dict())
    model.load_state_dict({name: sum(state[name] for state in states) / CLIENTS for name in states[0]})


def ratio(model, datasets, local, sliced=False):
    task = fl.from_datasets(datasets, test=datasets[0], validation=0)
    e = fl.Experiment(task=task, net=model, local=local, rounds=ROUNDS + 1, evaluate=fl.Evaluation(every=ROUNDS + 1))
    ratios = []
    for event in fl.stream(e, fl.OneByOne(plain=True), "cpu"):
        if isinstance(event, RoundEnded):
            start = time.perf_counter()
            hand_written_round(model, datasets, sliced)
            ratios.append(event.seconds / (time.perf_counter() - start))
    return statistics.median(ratios[1:])


if __name__ == "__main__":
    torch.set_num_threads(1)
    mnist, sgd = fl.MNIST().load(), fl.SGD(lr=0.01, batch=BATCH)
    pairs = [*zip(mnist.x.split(SAMPLES), mnist.y.split(SAMPLES), strict=True)][:CLIENTS]
    tensors, lazy = ([kind(*pair) for pair in pairs] for kind in (TensorDataset, Augmented))
    for name, make in MODELS.items():
        print(f"{name}: sliced tensors {ratio(make(), tensors, sgd, sliced=True):.2f}, "
              f"DataLoader {ratio(make(), tensors, sgd):.2f}, augmented Dataset {ratio(make(), lazy, sgd):.2f}, "
              f"training function {ratio(make(), tensors, train):.2f}", flush=True)
