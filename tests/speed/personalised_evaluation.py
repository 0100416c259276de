"""Time and memory of personalised methods beside FedAvg's, with the default evaluation. It needs Linux.

    OMP_NUM_THREADS=1 python tests/speed/personalised_evaluation.py [--methods ditto apfl] [--repeats 3]
    OMP_NUM_THREADS=1 python tests/speed/personalised_evaluation.py --resnet 100

The second runs Ditto with a ResNet-18 and 100 clients, of which so many train in each round, under a 4 GB cap.
"""

import argparse
import multiprocessing
import resource
import tempfile
import time

import numpy as np
from torch import nn

import fedlab_widgets as fl

METHODS = ("ditto", "local-only", "gossip", "apfl", "fedper", "fine-tuning", "fedrod", "per-fedavg")
CAP = 4 * 10**9


def task(train, test, *shape):
    x = np.random.default_rng(0).normal(size=(train + test, *shape)).astype("float32")
    y = x.reshape(len(x), -1)[:, :10].argmax(1)
    return fl.from_arrays(x[test:], y[test:], test=(x[:test], y[:test]), keep_rows=False)


def setting(data, net, clients, sampled, rounds):
    return fl.Experiment(task=data, net=net, partition=fl.IID(clients=clients), rounds=rounds,
                         local=fl.SGD(epochs=1), schedule=fl.Synchronous(sampler=fl.UniformSampler(m=sampled)))


def peak():
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024


def round_ends(e):
    ends = []
    with tempfile.TemporaryDirectory() as root:
        fl.run(e, f"{root}/run", workers=1, progress=False, on_round=lambda _: ends.append(time.process_time()))
    return ends


def ratios(method, repeats):
    """Of the median CPU time per round, apart from the last, which includes the test set."""
    e = setting(task(25_000, 5000, 256), fl.MLP(hidden=(200,)), 100, 10, 6)
    pairs = [[np.median(np.diff(round_ends(each)[-6:-1])) for each in (e.changed(method=method), e)]
             for _ in range(repeats)]
    return [own / fedavg for own, fedavg in pairs]


def peak_with(method, clients):
    e = setting(task(1600, 20, 1000), fl.MLP(hidden=(1000,)), 160, 4, 1)   # a model of 4 MB
    round_ends(e.changed(method=method, evaluate=fl.Evaluation(clients=clients)))
    return peak()


def in_child(function, *args):
    with multiprocessing.get_context("fork").Pool(1) as pool:
        return pool.apply(function, args)


def convolution(before, after, size, stride):
    return nn.Sequential(nn.Conv2d(before, after, size, stride, size // 2, bias=False), nn.BatchNorm2d(after))


class Residual(nn.Module):
    def __init__(self, before, after):
        super().__init__()
        self.body = nn.Sequential(convolution(before, after, 3, after // before), nn.ReLU(),
                                  convolution(after, after, 3, 1))
        self.skip = nn.Identity() if before == after else convolution(before, after, 1, 2)

    def forward(self, x):
        return (self.body(x) + self.skip(x)).relu()


def resnet(sampled):
    resource.setrlimit(resource.RLIMIT_DATA, (CAP, CAP))   # allocations beyond it fail
    widths = (64, 64, 64, 128, 128, 256, 256, 512, 512)
    net = nn.Sequential(convolution(3, 64, 7, 2), nn.ReLU(), nn.MaxPool2d(3, 2, 1), *map(Residual, widths, widths[1:]),
                        nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(512, 10))
    e = setting(task(500, 10, 3, 32, 32), net, 100, sampled, 2).changed(method="ditto", **{"local.lr": 0.001})
    with tempfile.TemporaryDirectory() as root:
        run = fl.run(e, f"{root}/run", workers=1, progress=False)
        print(f"{sum(w.numel() for w in net.parameters()):,} parameters, {sampled} of 100 clients per round: "
              f"{run.status} after {len(run.history)} rounds and {time.process_time():.0f} CPU s, "
              f"peak {peak() / 1e9:.2f} GB", flush=True)
        run.model(client=0)
        print(f"after reading the checkpoint back: peak {peak() / 1e9:.2f} GB")
        assert run.status == "finished" and peak() < CAP


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--methods", nargs="+", default=METHODS)
    parser.add_argument("--repeats", type=int, default=2)
    parser.add_argument("--resnet", type=int, metavar="CLIENTS_PER_ROUND")
    options = parser.parse_args()
    if options.resnet:
        resnet(options.resnet)
    else:
        for name in options.methods:
            times = in_child(ratios, name, options.repeats)
            growth = (in_child(peak_with, name, 160) - in_child(peak_with, name, 64)) / (160 - 64) / 4e6
            print(f"{name:12} {min(times):5.1f} to {max(times):5.1f} times a FedAvg round; "
                  f"{growth:5.2f} models of memory per further client", flush=True)
