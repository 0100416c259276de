"""Models and data as users bring them to a GPU, each with an ordinary FedAvg loop to compare with."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, Dataset, Subset

import fedlab_widgets as fl

BATCH, EVALUATION_BATCH, LR, MOMENTUM, CLASSES = 32, 500, 0.01, 0.9, 10
Batches = Iterable[tuple[Tensor, Tensor]]


class Size(NamedTuple):
    """The size of a workload. The default has CIFAR-10's images and ResNet-18's full width."""

    clients: int = 20
    cohort: int = 10
    samples: int = 500   # per client; a fifth is held out
    test: int = 2000
    side: int = 32       # of an image, and the length of a sequence
    width: int = 64


def cnn(size: Size, dropout: float = 0.25) -> nn.Module:
    return nn.Sequential(nn.Conv2d(3, size.width, 3, padding=1), nn.ReLU(), nn.MaxPool2d(2),
                         nn.Conv2d(size.width, size.width, 3, padding=1), nn.ReLU(), nn.MaxPool2d(2), nn.Flatten(),
                         nn.Linear(size.width * (size.side // 4) ** 2, 2 * size.width), nn.ReLU(), nn.Dropout(dropout),
                         nn.Linear(2 * size.width, CLASSES))


def _normalised(inputs: int, outputs: int, kernel: int, stride: int = 1) -> nn.Module:
    return nn.Sequential(nn.Conv2d(inputs, outputs, kernel, stride, kernel // 2, bias=False), nn.BatchNorm2d(outputs))


class Residual(nn.Module):
    def __init__(self, inputs: int, outputs: int):
        super().__init__()
        stride = outputs // inputs
        self.main = nn.Sequential(_normalised(inputs, outputs, 3, stride), nn.ReLU(), _normalised(outputs, outputs, 3))
        self.skip = nn.Identity() if stride == 1 else _normalised(inputs, outputs, 1, stride)

    def forward(self, x: Tensor) -> Tensor:
        return F.relu(self.main(x) + self.skip(x))


def resnet18(size: Size) -> nn.Module:
    widths = [size.width * factor for factor in (1, 1, 1, 2, 2, 4, 4, 8, 8)]
    return nn.Sequential(_normalised(3, size.width, 3), nn.ReLU(), *map(Residual, widths, widths[1:]),
                         nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(widths[-1], CLASSES))


class Recurrent(nn.Module):
    def __init__(self, size: Size):
        super().__init__()
        self.embed, self.head = nn.Embedding(CLASSES, size.width), nn.Linear(4 * size.width, CLASSES)
        self.lstm = nn.LSTM(size.width, 4 * size.width, 2, batch_first=True, dropout=0.1)

    def forward(self, x: Tensor) -> Tensor:
        return self.head(self.lstm(self.embed(x))[0][:, -1])


def transformer(size: Size) -> nn.Module:
    return nn.Sequential(nn.Embedding(CLASSES, size.width),
                         nn.TransformerEncoderLayer(size.width, 2, 2 * size.width, batch_first=True), nn.Flatten(),
                         nn.Linear(size.side * size.width, CLASSES))


class Images(Dataset):
    def __init__(self, x: Tensor, y: Tensor, flip: float):
        self.x, self.y, self.flip = x, y.tolist(), flip

    def __len__(self) -> int:
        return len(self.y)

    def __getitem__(self, i: int) -> tuple[Tensor, int]:
        return self.x[i].flip(-1) if self.flip and torch.rand(()) < self.flip else self.x[i], self.y[i]


def train(model: nn.Module, batches: Batches, client: Any = None) -> None:
    optimiser = torch.optim.SGD(model.parameters(), LR, MOMENTUM)
    for x, y in batches:
        optimiser.zero_grad()
        F.cross_entropy(model(x), y).backward()
        optimiser.step()


def train_privately(model: nn.Module, batches: Batches) -> None:
    """DP-SGD with per-sample gradients from torch.func; the clipping norm and the noise multiplier are 1."""
    def loss(weights: dict[str, Tensor], x: Tensor, y: Tensor) -> Tensor:
        return F.cross_entropy(torch.func.functional_call(model, weights, (x[None],)), y[None])

    weights = {name: weight.detach() for name, weight in model.named_parameters()}
    for x, y in batches:
        each = torch.vmap(torch.func.grad(loss), (None, 0, 0), randomness="different")(weights, x, y).values()
        factors = torch.stack([g.flatten(1).norm(dim=1) for g in each]).norm(dim=0).clamp(min=1).reciprocal()
        for weight, g in zip(weights.values(), each, strict=True):
            weight.sub_(torch.tensordot(factors, g, 1) + torch.randn_like(weight), alpha=LR / BATCH)


@dataclass(frozen=True)
class Workload:
    """A model, random data of the kind that it reads, and how clients train it."""

    model: Callable[[Size], nn.Module]
    tokens: bool = False
    lazy: bool = False       # whether the images come from a Dataset with random flips
    function: bool = False   # whether the experiment trains with `train`
    private: bool = False

    @property
    def stackable(self) -> bool:
        """Whether several clients can train at once."""
        return not (self.tokens or self.lazy or self.function)

    def experiment(self, size: Size, rounds: int) -> fl.Experiment:
        """The workload as an experiment that is evaluated in every round."""
        data, test = self._data(size)
        local: Any = train if self.function else fl.SGD(lr=LR, epochs=1, momentum=MOMENTUM, batch=BATCH)
        return fl.Experiment(
            task=fl.from_datasets(data, test=test) if self.lazy else fl.from_arrays(*data, test=test),
            net=self.model(size), partition=fl.IID(clients=size.clients), rounds=rounds,
            local=fl.PrivateSGD(lr=LR, epochs=1, batch=BATCH, clip=1, noise_multiplier=1, secret_noise=False)
            if self.private else local,   # seeded, so that two devices can be compared
            schedule=fl.Synchronous(sampler=fl.UniformSampler(m=size.cohort)))

    def loop(self, size: Size, device: torch.device) -> Iterator[float]:
        """Rounds in plain PyTorch with as many steps and evaluated samples; yields the summed evaluation loss."""
        data, test = (some if self.lazy else [t.to(device) for t in some] for some in self._data(size))
        model, trained = self.model(size).to(device), size.samples - size.samples // 5
        state = [t for t in model.state_dict().values() if t.is_floating_point()]
        while True:
            start, total = torch._foreach_mul(state, 1), torch._foreach_mul(state, 0)
            for first in range(0, size.cohort * size.samples, size.samples):
                torch._foreach_copy_(state, start)
                batches = self._batches(data, range(first, first + trained), BATCH, device)
                (train_privately if self.private else train)(model.train(), batches)
                torch._foreach_add_(total, state, alpha=1 / size.cohort)
            torch._foreach_copy_(state, total)
            model.eval()
            right = loss = torch.zeros((), device=device)
            for some, count in ((data, size.clients * (size.samples // 5)), (test, size.test)):
                for x, y in self._batches(some, range(count), EVALUATION_BATCH, device):
                    with torch.no_grad():
                        outputs = model(x)
                    right = right + (outputs.argmax(1) == y).sum()
                    loss = loss + F.cross_entropy(outputs, y, reduction="sum")
            yield float(loss)

    def _data(self, size: Size) -> list[Any]:
        generator, found = torch.Generator().manual_seed(0), list[Any]()
        for count, flip in ((size.clients * size.samples, 0.5), (size.test, 0.0)):
            x = (torch.randint(CLASSES, (count, size.side), generator=generator) if self.tokens else
                 torch.randn(count, 3, size.side, size.side, generator=generator))
            y = torch.randperm(count, generator=generator) % CLASSES
            found.append(Images(x, y, flip) if self.lazy else (x, y))
        return found

    def _batches(self, data: Any, samples: range, batch: int, device: torch.device) -> Batches:
        shuffle = batch == BATCH
        if self.lazy:
            return ((x.to(device), y.to(device)) for x, y in DataLoader(Subset(data, samples), batch, shuffle))
        x, y = (t[samples.start:samples.stop] for t in data)
        if shuffle:
            return ((x[some], y[some]) for some in torch.randperm(len(y), device=device).split(batch))
        return zip(x.split(batch), y.split(batch), strict=True)


WORKLOADS = {"CNN with Dropout": Workload(cnn), "ResNet-18": Workload(resnet18),
             "LSTM": Workload(Recurrent, tokens=True), "training function": Workload(cnn, function=True),
             "augmented Dataset": Workload(cnn, lazy=True), "DP-SGD with Dropout": Workload(cnn, private=True)}
