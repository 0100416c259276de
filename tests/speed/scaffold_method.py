"""The CPU time of an `fl.Method` over that of a hand-written loop, one thread each, in alternating rounds.

SCAFFOLD has its own loop, client state and messages; the other method only passes its loss to `self.sgd`.

    python tests/speed/scaffold_method.py [part of a workload's name]
"""

import copy
import statistics
import sys
import time

import torch
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded

BATCH, LR, ROUNDS = 32, 0.01, 15
WORKLOADS = {   # model, clients, samples of each
    "MLP": (lambda: nn.Sequential(nn.Flatten(), nn.Linear(784, 200), nn.ReLU(), nn.Linear(200, 10)), 10, 600),
    "LeNet": (lambda: fl.LeNet().build(torch.Size((1, 28, 28)), 10), 4, 600),
    "MLP, two steps per client": (
        lambda: nn.Sequential(nn.Flatten(), nn.Linear(784, 200), nn.ReLU(), nn.Linear(200, 10)), 30, 64)}


def zeros(model):
    return [torch.zeros_like(weight) for weight in model.parameters()]


def local_update(model, batches, c, mine):
    """One epoch with corrected gradients; returns the change of the client's control variate."""
    start = [weight.detach().clone() for weight in model.parameters()]
    shifts = [a - b for a, b in zip(c, mine, strict=True)]
    optimiser, steps = torch.optim.SGD(model.parameters(), LR), 0
    for x, y in batches:
        optimiser.zero_grad()
        nn.functional.cross_entropy(model(x), y).backward()
        for weight, shift in zip(model.parameters(), shifts, strict=True):
            weight.grad += shift
        optimiser.step()
        steps += 1
    return [(old - new.detach()) / (steps * LR) - a for old, new, a in zip(start, model.parameters(), c, strict=True)]


class Scaffold(fl.Method):
    def before(self, server):
        if not server.state:
            server.state["c"] = zeros(server.model)
        server.send(c=server.state["c"])

    def train(self, model, loader, client):
        mine = client.state.get("c") or zeros(model)
        change = local_update(model, loader, client.received["c"], mine)
        client.state["c"] = [a + b for a, b in zip(mine, change, strict=True)]
        client.send(dc=change)

    def after(self, server, replies):
        for i, c in enumerate(server.state["c"]):
            c += sum(reply.dc[i] for reply in replies) / server.population


def smoothed(model, x, y):
    return nn.functional.cross_entropy(model(x), y, label_smoothing=0.1)


class Smoothing(fl.Method):
    def train(self, model, loader, client):
        return self.sgd(model, loader, lambda x, y: smoothed(model, x, y))


def batches_of(data, sliced):
    if sliced:
        return map(data.__getitem__, torch.randperm(len(data)).split(BATCH))
    return DataLoader(data, BATCH, shuffle=True)


def average(model, states):
    model.load_state_dict({name: sum(state[name] for state in states) / len(states) for name in states[0]})


def scaffold_by_hand(model, datasets, sliced):
    c, variates = zeros(model), [zeros(model) for _ in datasets]

    def one_round():
        states, changes = [], []
        for k, data in enumerate(datasets):
            local = copy.deepcopy(model)
            changes.append(local_update(local, batches_of(data, sliced), c, variates[k]))
            variates[k] = [a + b for a, b in zip(variates[k], changes[-1], strict=True)]
            states.append(local.state_dict())
        average(model, states)
        for i, each in enumerate(c):
            each += sum(change[i] for change in changes) / len(changes)

    return one_round


def smoothing_by_hand(model, datasets, sliced):
    def one_round():
        states = []
        for data in datasets:
            local = copy.deepcopy(model)
            optimiser = torch.optim.SGD(local.parameters(), LR)
            for x, y in batches_of(data, sliced):
                optimiser.zero_grad()
                smoothed(local, x, y).backward()
                optimiser.step()
            states.append(local.state_dict())
        average(model, states)

    return one_round


def seconds(work):
    start = time.process_time()
    work()
    return time.process_time() - start


def method_rounds(method, model, datasets, test):
    e = fl.Experiment(task=fl.from_datasets(datasets, test=test, validation=0), net=model, rounds=ROUNDS + 2,
                      local=method, evaluate=fl.Evaluation(every=ROUNDS + 2))
    return (event for event in fl.stream(e, fl.OneByOne(), "cpu") if isinstance(event, RoundEnded)).__next__


if __name__ == "__main__":
    torch.set_num_threads(1)
    mnist = fl.MNIST().load()
    for name, (make, clients, samples) in WORKLOADS.items():
        if " ".join(sys.argv[1:]) not in name:
            continue
        data = [TensorDataset(*pair) for pair in zip(mnist.x.split(samples), mnist.y.split(samples), strict=True)]
        for label, method, by_hand in (("own loop", Scaffold(batch=BATCH), scaffold_by_hand),
                                       ("self.sgd", Smoothing(batch=BATCH, lr=LR), smoothing_by_hand)):
            rounds = [method_rounds(method, make(), data[:clients], data[-1]),
                      *(by_hand(make(), data[:clients], sliced) for sliced in (False, True))]
            times = [[*map(seconds, rounds)] for _ in range(ROUNDS + 1)][1:]
            loader, sliced = (statistics.median(each[0] / each[i] for each in times) for i in (1, 2))
            print(f"{name}, {label}: DataLoader {loader:.2f}, sliced tensors {sliced:.2f} "
                  f"({1000 * statistics.median(each[0] for each in times) / clients:.1f} ms per client)", flush=True)
