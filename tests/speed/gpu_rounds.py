"""Seconds per round of the usual experiments on one GPU, against a plain loop, pfl-research and Opacus.

Run it with `python -m tests.speed.gpu_rounds [NAME ...]`, after `pip install torchvision pfl opacus`.

Ten of 100 clients train for one epoch, on random data of the real shapes that lie on the GPU. The contenders take turns
in one process. Each turn is a new run, whose first rounds do not count. Our figure is the median round of `fl.run`,
with its records and checkpoints; the others only train and average, with PyTorch's fused SGD. The speed-up is over the
faster of the others in the same turn. The last columns give the time with `deterministic=True` divided by the
default's, and the largest difference between the weights of two turns, which have one seed.
"""

import argparse
import asyncio
import statistics
import tempfile
import time
import warnings
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise

import torch
from torch import nn
from torch.nn import functional as F

import fedlab_widgets as fl

CLIENTS, COHORT, CLASSES, VOCABULARY = 100, 10, 10, 80
LR = 0.01
OUR_ROUNDS, THEIR_ROUNDS = 5, 2


def mlp():
    hidden = nn.Linear(784, 200), nn.ReLU(), nn.Linear(200, 200), nn.ReLU()
    return nn.Sequential(nn.Flatten(), *hidden, nn.Linear(200, CLASSES))


def cnn():
    layers = []
    for inputs, outputs in pairwise((1, 32, 64)):
        layers += nn.Conv2d(inputs, outputs, 5, padding=2), nn.ReLU(), nn.MaxPool2d(2)
    return nn.Sequential(*layers, nn.Flatten(), nn.Linear(64 * 7 * 7, 512), nn.ReLU(), nn.Linear(512, CLASSES))


def resnet(groups=0):
    """With BatchNorm and a stem for small images, or with GroupNorm and ImageNet's stem."""
    from torchvision.models import resnet18

    if groups:
        return resnet18(num_classes=CLASSES, norm_layer=partial(nn.GroupNorm, groups))
    model = resnet18(num_classes=CLASSES)
    model.conv1 = nn.Conv2d(3, 64, 3, padding=1, bias=False)
    model.maxpool = nn.Identity()
    return model


class Recurrent(nn.Module):
    def __init__(self):
        super().__init__()
        self.embedding = nn.Embedding(VOCABULARY, 8)
        self.lstm = nn.LSTM(8, 256, num_layers=2, batch_first=True)
        self.head = nn.Linear(256, CLASSES)

    def forward(self, tokens):
        states, _ = self.lstm(self.embedding(tokens))
        return self.head(states[:, -1])


class Transformer(nn.Module):
    def __init__(self):
        super().__init__()
        self.embedding = nn.Embedding(VOCABULARY, 128)
        self.layers = nn.Sequential(*(nn.TransformerEncoderLayer(128, 4, 512, 0.0, batch_first=True) for _ in range(4)))
        self.head = nn.Linear(128, CLASSES)

    def forward(self, tokens):
        return self.head(self.layers(self.embedding(tokens)).mean(1))


class Copy(nn.Module):
    def forward(self, x):
        return x.clone()


class OwnMethod(fl.Method):
    def train(self, model, loader, client):
        optimiser = torch.optim.SGD(model.parameters(), LR, fused=True)
        for x, y in loader:
            optimiser.zero_grad()
            F.cross_entropy(model(x), y).backward()
            optimiser.step()


@dataclass(frozen=True)
class Work:
    model: Callable[[], nn.Module]
    shape: tuple[int, ...]  # of a sample; tokens if it has one axis
    samples: int  # that a client trains on
    batch: int
    peers: tuple[str, ...] = ("loop", "pfl")
    changes: dict = field(default_factory=dict)  # to our experiment

    def data(self):
        """The inputs and labels of all clients, then those of a test set."""
        generator = torch.Generator().manual_seed(0)
        for count in (CLIENTS * self.samples, COHORT * self.samples):
            is_text = len(self.shape) == 1
            draw = partial(torch.randint, VOCABULARY) if is_text else torch.rand
            yield draw((count, *self.shape), generator=generator), torch.randint(CLASSES, (count,), generator=generator)

    def experiment(self, rounds):
        train, test = self.data()
        experiment = fl.Experiment(
            task=fl.from_arrays(*train, test=test, validation=0),
            net=self.model(),
            partition=fl.IID(clients=CLIENTS),
            clients_per_round=COHORT,
            local=fl.SGD(lr=LR, epochs=1, batch=self.batch),
            rounds=rounds,
        )
        return experiment.changed(**self.changes)


def private(model, shape, secret=False):
    local = fl.PrivateSGD(lr=LR, epochs=1, batch=48, clip=1, noise_multiplier=1, secret_noise=secret)
    return Work(model, shape, 480, 48, ("Opacus",), {"local": local})


WORKS = {
    "MLP": Work(mlp, (1, 28, 28), 480, 10),
    "CNN": Work(cnn, (1, 28, 28), 480, 10),
    "ResNet-18": Work(resnet, (3, 32, 32), 400, 50),
    "ResNet-18-GroupNorm": Work(partial(resnet, 2), (3, 32, 32), 400, 20),
    "LSTM": Work(Recurrent, (80,), 400, 10),
    "Transformer": Work(Transformer, (80,), 400, 16),
    "CNN-own-method": Work(cnn, (1, 28, 28), 480, 10, ("loop",), {"method": OwnMethod()}),
    "CNN-seeded-DP-SGD": private(cnn, (1, 28, 28)),
    "ResNet-18-seeded-DP-SGD": private(partial(resnet, 2), (3, 32, 32)),
    "CNN-secret-DP-SGD": private(cnn, (1, 28, 28), secret=True),
}


class Clock:
    """The ends of rounds on a device."""

    def __init__(self, device):
        self.device, self.marks = device, []

    def tick(self, *_):
        torch.zeros((), device=self.device).item()  # waits for the GPU
        self.marks.append(time.perf_counter())

    def median(self, skipped=0):
        return statistics.median(end - start for start, end in pairwise(self.marks[skipped:]))


def ours(experiment, device):
    """The seconds per round, the path that ran, and the weights."""
    clock = Clock(device)
    with tempfile.TemporaryDirectory() as folder:
        run = fl.run(experiment, f"{folder}/run", device=device, progress=False, on_round=clock.tick)
        paths = [event.settings["path"] for event in run.events if hasattr(event, "settings")]
        weights = nn.utils.parameters_to_vector(run.model().parameters()).detach()
    return clock.median(skipped=1), paths[-1], weights


def loop(work, x, y, is_private=False):
    clock, model = Clock(x.device), work.model().to(x.device)
    state = [tensor for tensor in model.state_dict().values() if tensor.is_floating_point()]
    optimiser = torch.optim.SGD(model.parameters(), LR, fused=True)
    if is_private:
        import opacus

        for name, layer in [*model.named_modules()]:
            if isinstance(layer, nn.GroupNorm):  # Opacus's hooks forbid changing its output in place
                model.set_submodule(name, nn.Sequential(layer, Copy()))
        model = opacus.GradSampleModule(model)
        optimiser = opacus.optimizers.DPOptimizer(
            optimiser, noise_multiplier=1, max_grad_norm=1, expected_batch_size=work.batch
        )
    for _ in range(THEIR_ROUNDS):
        start, mean = torch._foreach_mul(state, 1), torch._foreach_mul(state, 0)
        for client in torch.randperm(CLIENTS)[:COHORT].tolist():
            torch._foreach_copy_(state, start)
            for batch in samples_of(work, client, x.device).split(work.batch):
                optimiser.zero_grad()
                F.cross_entropy(model(x[batch]), y[batch]).backward()
                optimiser.step()
            torch._foreach_add_(mean, state, alpha=1 / COHORT)
        torch._foreach_copy_(state, mean)
        clock.tick()
    return clock.median()


def samples_of(work, client, device):
    return client * work.samples + torch.randperm(work.samples, device=device)


def with_pfl(work, x, y):
    from pfl.aggregate.simulate import SimulatedBackend
    from pfl.algorithm import FederatedAveraging, NNAlgorithmParams
    from pfl.callback.base import TrainingProcessCallback
    from pfl.data.federated_dataset import FederatedDataset
    from pfl.data.pytorch import PyTorchTensorDataset
    from pfl.data.sampling import get_user_sampler
    from pfl.hyperparam import NNEvalHyperParams, NNTrainHyperParams
    from pfl.metrics import Metrics
    from pfl.model.pytorch import PyTorchModel

    class Ticking(TrainingProcessCallback):
        def after_central_iteration(self, *_, **__):
            clock.tick()
            return False, Metrics()

    def dataset(client):
        samples = samples_of(work, client, x.device)
        return PyTorchTensorDataset((x[samples], y[samples]), user_id=str(client))

    clock, module = Clock(x.device), work.model().to(x.device)
    module.loss = lambda inputs, labels: F.cross_entropy(module(inputs), labels)
    module.metrics = lambda inputs, labels: {}
    asyncio.set_event_loop(asyncio.new_event_loop())  # pfl expects one
    clients = FederatedDataset(dataset, get_user_sampler("minimize_reuse", [*range(CLIENTS)]))
    FederatedAveraging().run(
        NNAlgorithmParams(THEIR_ROUNDS, evaluation_frequency=10**9, train_cohort_size=COHORT, val_cohort_size=None),
        SimulatedBackend(training_data=clients, val_data=None),
        PyTorchModel(module, partial(torch.optim.SGD, fused=True), torch.optim.SGD(module.parameters(), 1.0)),
        NNTrainHyperParams(local_num_epochs=1, local_learning_rate=LR, local_batch_size=work.batch),
        NNEvalHyperParams(local_batch_size=None),
        callbacks=[Ticking()],
        send_metrics_to_platform=False,
    )
    return clock.median()


PEERS = {"loop": loop, "pfl": with_pfl, "Opacus": partial(loop, is_private=True)}


def compare(name, work, device, turns):
    """Print a row, and return the median speed-up."""
    experiment = work.experiment(OUR_ROUNDS)
    x, y = (tensor.to(device) for tensor in next(work.data()))
    seconds = {who: [] for who in ("ours", *work.peers)}
    costs, models = [], []
    for _ in range(turns):
        own, path, weights = ours(experiment, device)
        seconds["ours"].append(own)
        models.append(weights)
        if not work.changes:
            costs.append(ours(experiment.changed(deterministic=True), device)[0] / own)
        for peer in work.peers:
            seconds[peer].append(PEERS[peer](work, x, y))
    ratios = [min(others) / own for own, *others in zip(*seconds.values(), strict=True)]
    times = ", ".join(f"{who} {statistics.median(each):.3f}" for who, each in seconds.items())
    speed_up = statistics.median(ratios)
    cost = f"{statistics.median(costs):.2f}" if costs else "-"
    difference = max((weights - models[0]).abs().max() for weights in models)
    ranged = f"{speed_up:.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
    print(f"| {name} | {path} | {times} | {ranged} | {cost} | {difference:.1g} |", flush=True)
    return speed_up


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", default=[*WORKS], help=", ".join(WORKS))
    parser.add_argument("--device", default="cuda")
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--tiny", action="store_true", help="four samples per client, to try the script")
    arguments = parser.parse_args()
    warnings.simplefilter("ignore")
    print("| Workload | Path | Seconds per round | Speed-up | Deterministic | Difference |\n" + "| --- " * 6 + "|")
    usual = []
    for name in arguments.names:
        work = replace(WORKS[name], samples=4, batch=2) if arguments.tiny else WORKS[name]
        speed_up = compare(name, work, arguments.device, arguments.turns)
        if not work.changes:
            usual.append(speed_up)
    if usual:
        print(
            f"The geometric mean of the {len(usual)} rows with built-in SGD is {statistics.geometric_mean(usual):.1f}."
        )


if __name__ == "__main__":
    main()
