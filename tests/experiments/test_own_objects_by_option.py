"""Each kind of object that a user brings, with each option: the run trains or is refused, and never crashes.

The refusals are listed, so that a pair which stops working fails too.
"""

from itertools import cycle, product
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, TensorDataset

import fedlab_widgets as fl
from tests.marks import slow_except

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

RANDOM = np.random.default_rng(0)
X = RANDOM.normal(size=(90, 4)).astype("float32")
Y = (X[:, 0] > 0).astype("int64")
GROUP = RANDOM.integers(0, 2, len(X))
MODEL_FILE = """from torch import nn

def build(features, outputs):
    return nn.Sequential(nn.Linear(features, 5), nn.Tanh(), nn.Linear(5, outputs))
"""


def mlp():
    return nn.Sequential(nn.Linear(4, 5), nn.Tanh(), nn.Linear(5, 2))


def model_file():
    Path("net.py").write_text(MODEL_FILE, "utf-8")
    return fl.ModelFile.of("net.py")


def arrays(**options):
    return fl.from_arrays(X, Y, group=GROUP, **options)


def frame():
    return pd.DataFrame(X, columns=[*"abcd"]).assign(outcome=Y, group=GROUP)


def dataset(rows=slice(None)):
    return TensorDataset(torch.tensor(X[rows]), torch.tensor(Y[rows]))


def loaders():
    return [DataLoader(dataset(slice(client, None, 3)), batch_size=8) for client in range(3)]


def smoothed_loss(outputs, y):
    return F.nll_loss(outputs.log_softmax(1), y) - 0.1 * outputs.log_softmax(1).mean()


def hit_rate(outputs, y):
    return (outputs.argmax(1) == y).float().mean()


def train(model, loader, client):
    optimiser = torch.optim.SGD(model.parameters(), lr=0.1)
    for x, y in loader:
        optimiser.zero_grad()
        F.cross_entropy(model(x), y).backward()
        optimiser.step()


def weighted_mean(updates, weights):
    return weights @ updates


class OwnMethod(fl.Method):
    def train(self, model, loader, client):
        self.sgd(model, loader)


OBJECTS = {
    "module": lambda: {"net": mlp()},
    "model function": lambda: {"net": mlp},
    "model file": lambda: {"net": model_file()},
    "backbone": lambda: {"net": fl.Pretrained(mlp()[:2])},
    "lora": lambda: {"net": fl.LoRA(of=mlp())},
    "two models": lambda: {"net": [mlp(), nn.Sequential(nn.Linear(4, 2))], "method": fl.LocalOnly()},
    "loss": lambda: {"task": arrays(loss=smoothed_loss)},
    "metric": lambda: {"task": arrays(metrics={"hit rate": hit_rate})},
    "ids": lambda: {"task": arrays(split_by_id=np.arange(len(X)) // 2)},
    "frame": lambda: {"task": fl.from_frame(frame(), outcome="outcome", sensitive="group")},
    "dataset": lambda: {"task": fl.from_datasets(dataset()), "net": mlp()},
    "loaders": lambda: {"task": fl.from_datasets(loaders()), "net": mlp(), "partition": fl.Natural()},
    "training function": lambda: {"local": train},
    "aggregation function": lambda: {"aggregate": weighted_mean},
    "method": lambda: {"method": OwnMethod()},
}
NOISE = {"noise_multiplier": 1.0}  # a target would have to be calibrated
OPTIONS = {
    "none": {},
    "dp-sgd": {"local": fl.PrivateSGD(epochs=1, **NOISE)},
    "shared noise": {"local": fl.SGD().private(shared_by=3, **NOISE), "encode": fl.SecureAggregation()},
    "central dp": {"privatise": fl.CentralDP(**NOISE)},
    "local dp": {"privatise": fl.LocalDP(**NOISE)},
    "distributed dp": {"privatise": fl.DistributedDP(**NOISE), "encode": fl.SecureAggregation()},
    "secure aggregation": {"encode": fl.SecureAggregation()},
    "top-k": {"encode": fl.TopK(fraction=0.3)},
    "scaffold": {"method": fl.SCAFFOLD()},
    "ditto": {"method": fl.Ditto()},
    "centralised": {"method": fl.Centralised()},
    "attack": {"attack": fl.LabelFlip(), "aggregate": fl.Median()},
    "reweigh": {"fairness": fl.Reweigh()},
    "thresholds": {"fairness": fl.FairThresholds()},
}
READERS = {
    "reopen": lambda run: fl.open_run(run.path).history,
    "display": lambda run: run._repr_html_(),
    "privacy report": lambda run: str(run.privacy_report()),
    "methods text": lambda run: run.methods_text(),
    "code": lambda run: run.code(),
    "difference": lambda run: str(fl.difference(run, run)),
    "export": lambda run: run.save_model("model"),
}

# By object: the options with which it is refused.
REFUSED = {
    "two models": ["shared noise", "distributed dp", "secure aggregation"],
    "dataset": ["thresholds"],
    "loaders": ["thresholds"],
    "training function": ["reweigh"],
    "aggregation function": ["shared noise", "central dp", "distributed dp", "secure aggregation"],
    "method": ["reweigh"],
}
READ_OPTIONS = ["none", "dp-sgd", "central dp", "ditto"]
# By object and option: the readers that refuse the run.
UNREADABLE = {("two models", option): ["export"] for option in READ_OPTIONS}
UNREADABLE |= {("frame", option): ["export"] for option in ("dp-sgd", "central dp")}  # its scales come from the rows


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    torch.manual_seed(0)


def trained(own, option):
    usual = {"task": arrays(), "partition": fl.IID(clients=3), "local": fl.SGD(lr=0.1, epochs=1), "rounds": 1}
    experiment = fl.Experiment(**usual | OBJECTS[own]()).changed(**OPTIONS[option])
    return fl.run(experiment, out="run", progress=False)


def is_refused(reader, run):
    try:
        reader(run)
    except fl.BadInput:
        return True
    return False


# Every object meets DP-SGD, and every option meets an object.
QUICK = {*product(OBJECTS, ["dp-sgd"]), *zip(OBJECTS, cycle(OPTIONS))}
PAIRS = slow_except(product(OBJECTS, OPTIONS), *QUICK)


@pytest.mark.parametrize("own, option", PAIRS)
def test_a_pair_trains_unless_it_is_listed_as_refused(own, option):
    if option in REFUSED.get(own, ()):
        with pytest.raises(fl.BadInput):
            trained(own, option)
    else:
        assert trained(own, option).status == "finished"


READ_PAIRS = [(own, option) for own, option in product(OBJECTS, READ_OPTIONS) if option not in REFUSED.get(own, ())]


@pytest.mark.slow
@pytest.mark.parametrize("own, option", READ_PAIRS)
def test_every_reader_takes_the_run_unless_it_is_listed_as_refusing(own, option):
    run = trained(own, option)
    refusing = [name for name, reader in READERS.items() if is_refused(reader, run)]
    assert refusing == UNREADABLE.get((own, option), [])
