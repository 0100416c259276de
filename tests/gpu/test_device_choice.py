"""`device="auto"` keeps small runs on the CPU, and a token beyond the vocabulary never reaches a GPU's kernel."""

import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import device_for

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=10))


class NamingTheGPU(nn.Linear):
    def forward(self, x):
        return super().forward(x.flatten(1).to("cuda"))


def train(model, loader, client):
    for x, y in loader:
        F.cross_entropy(model(x.cuda()), y.cuda()).backward()


def test_auto_takes_the_gpu_for_much_arithmetic_or_code_that_may_name_it(gpu):
    long = fl.SGD(epochs=20)
    choices = {
        "cpu": [DIGITS, DIGITS.changed(local=long), DIGITS.changed(net=fl.CNN())],
        "cuda:0": [
            DIGITS.changed(net=fl.MLP(hidden=(512, 512)), local=long),
            DIGITS.changed(net=fl.MLP(hidden=(1024, 1024))),
            DIGITS.changed(net=NamingTheGPU(64, 10)),
            DIGITS.changed(local=train),
            DIGITS.changed(precision="bf16-mixed"),
        ],
    }
    with gpu(takes_small_runs=False):
        for device, experiments in choices.items():
            assert [str(device_for(e, "auto")) for e in experiments] == [device] * len(experiments)
        assert str(device_for(DIGITS, "cuda")) == "cuda:0"


def test_a_small_run_never_touches_the_gpu(gpu):
    with gpu(takes_small_runs=False) as card:
        events = list(fl.stream(DIGITS.changed(rounds=1)))
    assert events[0].settings["device"] == "cpu" and events[-1].reason == "finished" and not card.counts["uploads"]


class Tables(nn.Module):
    """A table of 50 rows for the first feature, and one of 5 for the others."""

    def __init__(self):
        super().__init__()
        self.first, self.others = nn.Embedding(50, 2), nn.Embedding(5, 2)

    def forward(self, x):
        return self.first(x[:, 0]) + self.others(x[:, 1:]).mean(1)


def with_token(value, source):
    x, y = torch.arange(180).view(60, 3) % 5, torch.arange(60) % 2
    x[20, 0] = 49
    x[-2 if source == "test set" else 37, 2] = value
    if source in ("arrays", "test set"):
        task = fl.from_arrays(x[:50], y[:50], test=(x[50:], y[50:]), validation=0)
    else:
        samples = [*zip(x, y, strict=True)]
        task = fl.from_datasets(Lazy(samples[:50]), test=TensorDataset(x[50:], y[50:]), validation=0)
    local = fl.PrivateSGD(batch=25, noise_multiplier=1.0) if source == "private" else fl.SGD(batch=8)
    return fl.Experiment(task=task, net=Tables(), partition=fl.IID(clients=2), local=local, rounds=1)


class Lazy(torch.utils.data.Dataset):
    def __init__(self, samples):
        self.samples = samples

    def __len__(self):
        return len(self.samples)

    def __getitem__(self, index):
        return self.samples[index]


@pytest.mark.cuda
@pytest.mark.slow
@pytest.mark.parametrize("source, value", [("arrays", 7), ("test set", -1), ("dataset", 5), ("private", 7)])
def test_a_token_beyond_the_vocabulary_is_refused_and_the_gpu_stays_usable(any_gpu, source, value):
    with pytest.raises(fl.BadInput, match=rf"index {value} in Embedding\(5, 2\)"):
        list(fl.stream(with_token(value, source), device="cuda"))
    assert list(fl.stream(with_token(4, source), device="cuda"))[-1].reason == "finished"
