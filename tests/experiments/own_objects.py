"""The objects that a user brings, the options that they meet, and how each pair of them ends.

`python -m tests.regenerate grid` stores the outcomes in own_objects.toml.
"""

import random
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

import numpy as np
import pandas as pd
import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.random import secret

STORED = Path(__file__).with_suffix(".toml")
CLIENTS = 6  # three for each of two models, so that their median is not their mean
RANDOM = np.random.default_rng(0)
GROUP = RANDOM.integers(0, 2, 120)
X = RANDOM.normal(size=(len(GROUP), 4)).astype("float32")
X[:, 0] += 3 * (GROUP - 0.5)  # so that a mitigation has something to do
Y = (X[:, 0] > 0).astype("int64")
MODEL_FILE = """from torch import nn

def build(features, outputs):
    return nn.Sequential(nn.Linear(features, 6), nn.Tanh(), nn.Linear(6, outputs))
"""


def mlp() -> nn.Sequential:
    return nn.Sequential(nn.Linear(4, 5), nn.Tanh(), nn.Linear(5, 2))


def model_file() -> Any:
    Path("net.py").write_text(MODEL_FILE, "utf-8")
    return fl.ModelFile.of("net.py")


def tensors(device: str, *arrays: np.ndarray) -> list[Tensor]:
    return [torch.tensor(array, device=device) for array in arrays]


def arrays(device: str, **options: Any) -> Any:
    return fl.from_arrays(*tensors(device, X, Y, GROUP), **options)


def frame() -> Any:
    table = pd.DataFrame(X, columns=[*"abcd"]).assign(outcome=Y, group=GROUP)
    return fl.from_frame(table, outcome="outcome", sensitive="group")


def dataset(device: str) -> Any:
    x, y, group = tensors(device, 2 * X, Y, GROUP)
    return fl.from_datasets(TensorDataset(x, y), group=group)


def loaders(device: str) -> Any:
    x, y, group = (tensor.chunk(CLIENTS) for tensor in tensors(device, X, Y, GROUP))
    return fl.from_datasets([DataLoader(TensorDataset(*own), 8) for own in zip(x, y, strict=True)], group=group)


def smoothed_loss(outputs: Tensor, y: Tensor) -> Tensor:
    return F.nll_loss(outputs.log_softmax(1), y) - 0.1 * outputs.log_softmax(1).mean()


def hit_rate(outputs: Tensor, y: Tensor) -> Tensor:
    return (outputs.argmax(1) == y).float().mean()


def train(model, loader, client):
    optimiser = torch.optim.SGD(model.parameters(), lr=0.2)
    for x, y in loader:
        optimiser.zero_grad()
        F.cross_entropy(model(x), y).backward()
        optimiser.step()


def half_mean(updates: Tensor, weights: Tensor) -> Tensor:
    return weights @ updates / 2


class Smoothed(fl.Method):
    def train(self, model, loader, client):
        self.sgd(model, loader, lambda x, y: smoothed_loss(model(x), y))


class Shrunk(fl.Method):
    def after(self, server, replies):
        for weight in server.model.parameters():
            weight.data *= 0.9


class HeavySGD(fl.SGD):
    momentum: float = 0.9


class HalfMean(fl.Mean):
    def finish(self, total, weights, expected):
        return super().finish(total, weights, expected) / 2


# Each returns arguments of an experiment, with its tensors and modules on a device. Each differs from the first row.
# Classes are registered at each use, because every test restores the catalogue.
BUILT_IN = "built-in parts"
OBJECTS: dict[str, Callable[[str], dict[str, Any]]] = {
    BUILT_IN: lambda device: {},
    "module": lambda device: {"net": mlp().to(device)},
    "model function": lambda device: {"net": mlp},
    "model file": lambda device: {"net": model_file()},
    "backbone": lambda device: {"net": fl.Pretrained(mlp()[:2].to(device))},
    "lora": lambda device: {"net": fl.LoRA(of=mlp().to(device))},
    "two models": lambda device: {"net": [mlp().to(device), nn.Sequential(nn.Linear(4, 2, device=device))]},
    "loss": lambda device: {"task": arrays(device, loss=smoothed_loss)},
    "class weights": lambda device: {
        "task": arrays(device, loss=nn.CrossEntropyLoss(torch.tensor([1.0, 3.0]).to(device)))
    },
    "metric": lambda device: {"task": arrays(device, metrics={"hit rate": hit_rate}, higher_is_better=True)},
    "ids": lambda device: {"task": arrays(device, split_by_id=torch.arange(len(X), device=device) // 2)},
    "indices": lambda device: {"partition": list(torch.arange(len(X), device=device).chunk(CLIENTS))},
    "frame": lambda device: {"task": frame()},
    "dataset": lambda device: {"task": dataset(device)},
    "loaders": lambda device: {"task": loaders(device), "partition": fl.Natural()},
    "training function": lambda device: {"local": train},
    "aggregation function": lambda device: {"aggregate": half_mean},
    "method with train": lambda device: {"method": fl.part(Smoothed)()},
    "method with after": lambda device: {"method": fl.part(Shrunk)()},
    "subclass of SGD": lambda device: {"local": fl.part(HeavySGD)(lr=0.5, epochs=1, batch=8)},
    "subclass of Mean": lambda device: {"aggregate": fl.part(HalfMean)()},
}

NOISE = {"noise_multiplier": 1.0}  # a target would have to be calibrated
PLAIN = "no option"
OPTIONS: dict[str, Callable[[fl.Experiment], fl.Experiment]] = {
    PLAIN: lambda e: e,
    "dp-sgd": lambda e: e.changed(local=e.local.private(**NOISE)),
    "shared noise": lambda e: e.changed(
        local=e.local.private(shared_by=CLIENTS, batch=None, **NOISE), encode=fl.SecureAggregation()
    ),
    "central dp": lambda e: e.changed(privatise=fl.CentralDP(**NOISE)),
    "local dp": lambda e: e.changed(privatise=fl.LocalDP(**NOISE)),
    "distributed dp": lambda e: e.changed(privatise=fl.DistributedDP(**NOISE), encode=fl.SecureAggregation()),
    "secure aggregation": lambda e: e.changed(encode=fl.SecureAggregation()),
    "top-k": lambda e: e.changed(encode=fl.TopK(fraction=0.3)),
    "median": lambda e: e.changed(aggregate=fl.Median()),
    "server momentum": lambda e: e.changed(server=fl.ServerMomentum()),
    "scaffold": lambda e: e.changed(method=fl.SCAFFOLD()),
    "ditto": lambda e: e.changed(method=fl.Ditto()),
    "centralised": lambda e: e.changed(method=fl.Centralised()),
    "label flip": lambda e: e.changed(attack=fl.LabelFlip(malicious=0.5)),
    "reweigh": lambda e: e.changed(fairness=fl.Reweigh()),
    "thresholds": lambda e: e.changed(fairness=fl.FairThresholds()),
}
PRIVATE = ("dp-sgd", "shared noise", "central dp", "local dp", "distributed dp")
READERS: dict[str, Callable[[fl.Run], Any]] = {
    "reopen": lambda run: fl.open_run(run.path).history,
    "display": lambda run: run._repr_html_(),
    "privacy report": lambda run: str(run.privacy_report()),
    "methods text": lambda run: run.methods_text(),
    "code": lambda run: run.code(),
    "difference": lambda run: str(fl.difference(run, run)),
    "export": lambda run: run.save_model(run.path / "exported", client=0),
}


USUAL = {
    "net": fl.MLP(hidden=(12,)),
    "partition": fl.IID(clients=CLIENTS),
    "local": fl.SGD(lr=0.5, epochs=1, batch=8),
    "rounds": 2,  # SCAFFOLD and momentum act from the second
}
ROUNDING = 1e-5
OK = "ok"


class Outcome(NamedTuple):
    """What is stored of a pair, and the messages of its refusals."""

    summary: str
    messages: str = ""


class Grid:
    """Trains the pairs on one device, below the working directory. Any error but `BadInput` passes through."""

    def __init__(self, device: str) -> None:
        self.device = device
        self._runs: dict[tuple[str, str], fl.Run] = {}

    def outcome(self, own: str, option: str) -> Outcome:
        """Train a pair and read its run. Raises AssertionError if the option is accepted and has no effect."""
        try:
            run = self._trained(own, option)
        except fl.BadInput as error:
            return Outcome("refused", str(error))
        assert run.status == "finished"
        assert has_effect(option, run, self._trained(own, PLAIN)), f"{option} lacks its effect with {own}"
        refusals = refusals_of_readers(run)
        remarks = [f"{reader} refused" for reader in refusals]
        if own != BUILT_IN and not differ(run, self._trained(BUILT_IN, option)):
            remarks.append("the option replaces the object")
        return Outcome(", ".join(remarks) or OK, " ".join(refusals.values()))

    def _trained(self, own: str, option: str) -> fl.Run:
        if (own, option) not in self._runs:
            torch.manual_seed(0)
            fields = USUAL | {"task": arrays(self.device)} | OBJECTS[own](self.device)
            experiment = OPTIONS[option](fl.Experiment(**fields))
            folder = Path(f"{own} with {option}").resolve()
            with patch.object(secret, "urandom", random.Random(0).randbytes):  # or any two private runs would differ
                self._runs[own, option] = fl.run(experiment, folder, device=self.device, progress=False)
        return self._runs[own, option]


def has_effect(option: str, run: fl.Run, plain: fl.Run) -> bool:
    if option == PLAIN:
        return True
    if option == "secure aggregation":  # it must change only what is transmitted
        return run.history.bytes_up.sum() > plain.history.bytes_up.sum() and not differ(run, plain)
    has_epsilon = np.isfinite(run.history.epsilon).all()
    return differ(run, plain) and has_epsilon == (option in PRIVATE)


def differ(one: fl.Run, other: fl.Run) -> bool:
    """Whether two runs differ by more than rounding, in their metrics or their weights."""
    ours, theirs = map(results_of, (one, other))
    return ours.shape != theirs.shape or not np.allclose(ours, theirs, rtol=0, atol=ROUNDING, equal_nan=True)


def results_of(run: fl.Run) -> np.ndarray:
    metrics = run.history.filter(["accuracy", "loss", "mean_client", "parity_gap", "hit rate"])
    return np.concatenate([metrics.to_numpy().ravel(), run.tensor("model").numpy()])


def refusals_of_readers(run: fl.Run) -> dict[str, str]:
    refusals = {}
    for name, read in READERS.items():
        try:
            read(run)
        except fl.BadInput as error:
            refusals[name] = str(error)
    return refusals


def stored_outcomes() -> dict[tuple[str, str], str]:
    """The summary of each pair."""
    listed = tomllib.loads(STORED.read_text("utf-8"))
    return {(own, option): listed.get(own, {}).get(option, OK) for own in OBJECTS for option in OPTIONS}
