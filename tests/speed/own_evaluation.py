"""The CPU time of one evaluation on MNIST, under built-in methods and under a user's.

Run it with `python tests/speed/own_evaluation.py`.
"""

import time

from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.threads import one_thread
from fedlab_widgets.engine.metrics.evaluation import measure
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.runs.preparation import ready

REPEATS = 3


class Net(nn.Module):
    def __init__(self, *extra):
        super().__init__()
        self.body = nn.Sequential(nn.Flatten(), nn.Linear(784, 64), *extra, nn.ReLU())
        self.head = nn.Linear(64, 10)

    def forward(self, x):
        return self.head(self.body(x))


class Own(fl.Method):
    def train(self, model, loader, client):
        self.sgd(model, loader)


class OwnPersonal(Own):
    def personal(self, model, loader, client):
        return model


def train(model, loader, client):
    pass


def smoothed_loss(outputs, y):
    return nn.functional.cross_entropy(outputs, y, label_smoothing=0.1)


def milliseconds(experiment):
    plan, _ = ready(experiment, None, "cpu")
    state = begin(plan)
    times = []
    with one_thread():
        for _ in range(REPEATS):
            start = time.process_time()
            measure(plan, state, test_each=False)
            times.append(time.process_time() - start)
    return 1000 * min(times)


if __name__ == "__main__":
    data = fl.MNIST().load()
    cnn = nn.Sequential(nn.Conv2d(1, 16, 5), nn.ReLU(), nn.MaxPool2d(2), nn.Flatten(), nn.Linear(2304, 10))
    settings = {
        "MLP": (fl.MNIST(), Net()),
        "MLP with BatchNorm": (fl.MNIST(), Net(nn.BatchNorm1d(64))),
        "CNN": (fl.MNIST(), cnn),
        "MLP, own loss": (fl.from_arrays(data.x, data.y, loss=smoothed_loss), Net()),
    }
    methods = {
        "FedAvg": {},
        "own method": {"method": Own()},
        "training function": {"local": train},
        "Ditto": {"method": fl.Ditto()},
        "own personalised": {"method": OwnPersonal()},
    }
    for name, (task, net) in settings.items():
        setting = fl.Experiment(task=task, net=net, partition=fl.IID(clients=20))
        times = [f"{method} {milliseconds(setting.changed(**changes)):.0f} ms" for method, changes in methods.items()]
        print(f"{name}: {', '.join(times)}", flush=True)
