"""Under DP-SGD one sample moves the sum of gradients by at most the clip, whatever the data pipeline.

Each pipeline is run on neighbouring data, through the public readers, without noise and with every sample in the one
batch. The global model then gives the clipped sum.
"""

import re
import warnings
from functools import partial

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from torch import nn
from torch.nn import functional as F
from torch.utils.data import ConcatDataset, DataLoader, Subset, TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.runs.preparation import ready
from tests.runs.test_older_versions import with_revision

from ...tiny_language import tiny_model, tiny_texts

CLIP, SLACK = 0.01, 1 + 1e-6
EXACT = fl.PrivateSGD(lr=1, batch=10_000, steps=1, clip=CLIP, noise_multiplier=0)
NOISY = fl.PrivateSGD(lr=0.1, batch=8, steps=2, noise_multiplier=1.0)
SEEDED = NOISY.model_copy(update={"secret_noise": False})
DRAW = torch.Generator().manual_seed(0)
X = torch.randn(48, 3, generator=DRAW)
Y = (X[:, 0] > 0.5).long()
TEST = TensorDataset(X[:6] + 1, torch.arange(6) % 2)
SEQUENCES = [(torch.randint(1, 20, (3 + i % 2,), generator=DRAW), i % 2) for i in range(24)]


def made(make, *arguments):
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        return make(*arguments)


def clipped_sum(task, net, local=EXACT, **fields):
    e = fl.Experiment(task=task, net=net, local=local, rounds=1, precision="float64", **fields)
    plan, executor = ready(e, None, "cpu")
    start = plan.world.layout.flatten(plan.world.net, plan.world.dtype, plan.world.device)
    step = plan.world.layout.real.take(start - run(plan, 1, executor=executor)[0].model)
    return step * int(plan.world.shards.train.sum())


def moved(one, other, net, **fields):
    """The distance between the clipped sums of two tasks, in clipping norms."""
    return float((clipped_sum(one, net, **fields) - clipped_sum(other, net, **fields)).norm()) / CLIP


class LastState(nn.Module):
    """Reads padding as if it were text."""

    def __init__(self):
        super().__init__()
        self.embed, self.head = nn.Embedding(20, 4), nn.Linear(4, 2)

    def forward(self, tokens, *_):
        return self.head(self.embed(tokens)[:, -1])


def standardised(samples):
    x, y = (torch.stack(column) for column in zip(*samples, strict=True))
    return (x - x.mean(0)) / (x.std(0, unbiased=False) + 1) + x / 10, y


def mixed(samples):
    x, y = (torch.stack(column) for column in zip(*samples, strict=True))
    return (x + x.amax(0)) / 2, y


def left_padded(samples):
    x, y = zip(*samples, strict=True)
    longest = max(map(len, x))
    return torch.stack([F.pad(tokens, (longest - len(tokens), 0)) for tokens in x]).flip(1), torch.tensor(y)


def centred_loss(outputs, y):
    return F.cross_entropy(outputs - outputs.mean(0) / 2, y)


class Centred(nn.Linear):
    def forward(self, x):
        return super().forward(x - x.mean(0) / 2)


VECTORS, OUTLIER = list(zip(X, Y, strict=True)), (torch.full((3,), 500.0), torch.tensor(1))
LONG, LINEAR = (torch.arange(30) % 19 + 1, 1), partial(nn.Linear, 3, 2)
DATASETS = {   # samples, the added one, the model, how a client is wrapped, options
    "default padding": (SEQUENCES, LONG, LastState, list, {}),
    "padded dicts": (SEQUENCES, LONG, LastState, lambda samples: [{"tokens": x, "label": y} for x, y in samples], {}),
    "own padding": (SEQUENCES, LONG, LastState, list, {"collate_fn": left_padded}),
    "standardising collate_fn": (VECTORS, OUTLIER, LINEAR, list, {"collate_fn": standardised}),
    "mixing DataLoader": (VECTORS, OUTLIER, LINEAR, partial(DataLoader, batch_size=8, collate_fn=mixed), {}),
    "loss over the batch": (VECTORS, OUTLIER, LINEAR, list, {"loss": centred_loss}),
    "class weights": (VECTORS, OUTLIER, LINEAR, list, {"loss": nn.CrossEntropyLoss(torch.tensor([1.0, 90.0]))}),
    "model over the batch": (VECTORS, OUTLIER, partial(Centred, 3, 2),
                             lambda s: TensorDataset(*map(torch.stack, zip(*s, strict=True))), {}),
}


def of_datasets(name, added=False, dropped=0):
    samples, extra, net, wrap, options = DATASETS[name]
    clients = [[extra] * added + samples[dropped:10], samples[10:-4]]
    return fl.from_datasets([*map(wrap, clients)], test=wrap(samples[-4:]), validation=0, **options), made(net)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*(padded|DP-SGD)")
@pytest.mark.parametrize("name", DATASETS)
def test_datasets(name):
    (one, net), (other, _) = of_datasets(name), of_datasets(name, added=True)
    largest_weight = 91 / 2 if name == "class weights" else 1   # the noise grows alike: see test_class_weights.py
    assert 0 < moved(one, other, net) <= SLACK * largest_weight


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*padded", "ignore:.*class weights as public", "ignore:the loss compares the")
@pytest.mark.parametrize("name", [
    "default padding", "standardising collate_fn", "mixing DataLoader", "class weights",
    pytest.param("padded dicts", marks=pytest.mark.release),
    pytest.param("own padding", marks=pytest.mark.release),
    pytest.param("loss over the batch", marks=pytest.mark.release),
    pytest.param("model over the batch", marks=pytest.mark.release)])
def test_an_update_depends_on_its_own_client_only(name):
    def second_update(added):
        task, net = of_datasets(name, added, dropped=int(added))
        # Enough steps to draw the added sample.
        local = fl.PrivateSGD(batch=12, steps=3, noise_multiplier=1.0, secret_noise=False)
        return next(fl.steps(fl.Experiment(task=task, net=net, local=local, rounds=1))).updates

    one, other = second_update(False), second_update(True)
    assert all(torch.equal(one[name][1], other[name][1]) for name in one)
    assert not all(torch.equal(one[name][0], other[name][0]) for name in one)


@pytest.mark.filterwarnings("ignore:.*X contains values up to 500")
def test_arrays_and_image_folders(tmp_path):
    def arrays(x, y):
        return fl.from_arrays(x, y, client=torch.arange(len(x)) % 2, test=TEST.tensors, validation=0)

    more = torch.cat([X, OUTLIER[0][None]]), torch.cat([Y, torch.tensor([1])])
    assert 0 < moved(arrays(X, Y), arrays(*more), fl.MLP(hidden=(4,))) <= SLACK

    def save(split, name, pixels):
        (tmp_path / split / str(name % 2)).mkdir(parents=True, exist_ok=True)
        Image.fromarray(pixels.astype(np.uint8)).save(tmp_path / split / str(name % 2) / f"{name}.png")

    for i, pixels in enumerate(np.random.default_rng(0).integers(100, 120, (28, 8, 8))):
        save("train" if i < 24 else "test", i, pixels)
    before = fl.from_folder(tmp_path, validation=0)
    save("train", 99, 255 * np.eye(8))
    after = fl.from_folder(tmp_path, validation=0)
    assert 0 < moved(before, after, fl.Logistic(), partition=fl.IID(clients=2)) <= SLACK


@pytest.mark.slow
def test_pooled_statistics_of_a_table_are_stated_as_public():
    frame = pd.DataFrame({"dose": X[:, 1], "ill": Y})
    e = fl.Experiment(task=fl.from_frame(frame, "ill"), partition=fl.IID(clients=2), local=NOISY)
    assert "feature statistics" in fl.privacy_guarantees(e)[0].assumes
    assert fl.privacy_report(e)["feature statistics"].covered == "no"
    assert any("feature statistics" in note for note in ready(e, None, "cpu")[0].notes)
    assert "statistics" not in fl.privacy_guarantees(e.changed(task=fl.from_arrays(X, Y)))[0].assumes


# Partitions. The assignment of samples to clients is public, so the neighbours replace one sample's features.

IMAGES = torch.rand(60, 1, 4, 4, generator=DRAW)
PARTITIONS = [name for name, cls in fl.catalogue("partition").items()
              if cls.__module__.startswith("fedlab_widgets.") and name not in ("flower_partitioner", "indices")]


def images(factor=1, lazy=False):
    x, order = IMAGES.clone(), torch.arange(60)
    x[7, 0, 1:] *= factor   # the first feature stays, and with it the ranges of `by_feature`
    options = {"client": order % 3, "group": order // 2 % 2, "validation": 0}
    if lazy:
        return fl.from_datasets(list(zip(x, order % 2, strict=True)), test=[(1 - x, 0) for x in IMAGES[:2]],
                                test_group=[0, 1], **options)
    return fl.from_arrays(x, order % 2, test=(1 - IMAGES[:2], order[:2], order[:2]), **options)


def small(name):
    fields = fl.catalogue("partition")[name].model_fields
    wanted = {"clients": 4, "of": fl.IID(clients=2 if name == "reuse" else 4), "min_rows": 2,
              "allow_supervised": True, "labelled": 0.9}
    return {"part": name} | {field: value for field, value in wanted.items() if field in fields}


# These leave the features alone, and the features are what differs between the neighbours.
ASSIGNING = ["by_group", "dirichlet", "hidden_labels", "labels_per_client", "natural", "noisy_labels",
             "permuted_labels", "pooled", "quantity", "shards"]


@pytest.mark.slow
@pytest.mark.parametrize("name", [*(name for name in PARTITIONS if name not in ASSIGNING),
                                  *(pytest.param(name, marks=pytest.mark.release) for name in ASSIGNING)])
def test_every_partition(name, refused):
    def private(task):
        return ready(fl.Experiment(task=task, net=fl.Logistic(), partition=small(name), local=NOISY), None, "cpu")

    if name in ("scaled_by_client", "reuse", "by_columns", "class_incremental"):
        refused(lambda: private(images()), fl.catalogue("partition")[name].__name__, "PrivateSGD")
        return
    private(images())
    for factor in (300, -300):
        assert 0 < moved(images(), images(factor), fl.Logistic(), partition=small(name)) <= 2 * SLACK


class MedianCentred(fl.Partition):
    """A user's partition that subtracts the pooled median."""

    name = "median_centred"

    def count(self, data):
        return 2

    def assign(self, data, key):
        return torch.arange(len(data.y)) % 2

    def seen(self, data, owner, key):
        return type(data)(**vars(data) | {"x": data.x - data.x.median(0).values})


@pytest.mark.slow
@pytest.mark.parametrize("partition, lazy", [
    (fl.ScaledByClient(of=fl.IID(clients=2)), False), (fl.Rotated(of=fl.ScaledByClient(of=fl.IID(clients=2))), False),
    (fl.Distorted(of=fl.IID(clients=2), pixel_range="training"), False),
    (fl.Domains(of=fl.IID(clients=4), pixel_range="training"), True), (MedianCentred(), False)])
def test_partitions_that_mix_samples_are_refused(partition, lazy, refused):
    fl.part(MedianCentred)   # here, so that it leaves the catalogue after the test
    e = fl.Experiment(task=images(lazy=lazy), net=fl.Logistic(), partition=partition, local=NOISY)
    refused(lambda: ready(e, None, "cpu"), type(partition).__name__, "PrivateSGD")
    assert moved(images(lazy=lazy), images(300, lazy), e.net, partition=partition) > 2 or partition == MedianCentred()
    ready(e.changed(local=fl.SGD(), privatise=fl.LocalDP(noise_multiplier=1.0)), None,
          "cpu")   # a client's guarantee is not affected


# Repeated samples

DATA = TensorDataset(X, Y)


@pytest.mark.parametrize("changes", [{"local": NOISY}, {"local": fl.BagSGD(epsilon=1.0)},
                                     {"evaluate.readings": fl.Decomposition(epsilon=1.0)}])
@pytest.mark.parametrize("clients", [
    [Subset(DATA, range(30)), Subset(DATA, range(29, 48))], [DATA, DATA],
    [Subset(DATA, [*range(20), 3]), Subset(DATA, range(20, 48))], [ConcatDataset([DATA, Subset(DATA, [5])])],
    [Subset(Subset(DATA, range(10, 48)), range(20)), DataLoader(DATA, sampler=range(11))]])
@pytest.mark.filterwarnings("ignore:.*The clients differ in batch_size")
def test_repeated_samples_are_refused(clients, changes, refused):
    e = fl.Experiment(task=fl.from_datasets(clients, test=TEST), net=fl.Logistic())
    ready(e, None, "cpu")
    refused(lambda: ready(e.changed(**changes), None, "cpu"), "repeats")


def test_disjoint_subsets_and_unused_repeats_are_accepted():
    disjoint = fl.from_datasets([Subset(DATA, range(30)), Subset(DATA, range(30, 48))], test=TEST)
    ready(fl.Experiment(task=disjoint, local=NOISY), None, "cpu")
    twice = fl.from_datasets(ConcatDataset([DATA, DATA]), test=TEST)
    ready(fl.Experiment(task=twice, partition=[range(20), range(20, 48)], local=NOISY), None, "cpu")


# Class weights

WEIGHTS = torch.tensor([0.2, 7.0], dtype=torch.float64)


class Wrapped(nn.Module):
    def __init__(self):
        super().__init__()
        self.inner = nn.CrossEntropyLoss(WEIGHTS)

    def forward(self, outputs, y):
        return self.inner(outputs, y)


@pytest.mark.slow
@pytest.mark.parametrize("loss, smoothing", [
    (nn.CrossEntropyLoss(WEIGHTS, label_smoothing=0.2), 0.2),
    (nn.CrossEntropyLoss(WEIGHTS, reduction="sum"), 0), (Wrapped(), 0), (partial(F.cross_entropy, weight=WEIGHTS), 0),
    (lambda outputs, y: F.nll_loss(outputs.log_softmax(1), y, WEIGHTS), 0)])
def test_weights_inside_another_loss_scale_each_gradient_before_clipping(loss, smoothing):
    net, clip, expected = made(LINEAR).double(), 2.0, 0
    for each in F.cross_entropy(net(X.double()), Y, WEIGHTS, reduction="none", label_smoothing=smoothing):
        gradient = nn.utils.parameters_to_vector(torch.autograd.grad(each, net.parameters(), retain_graph=True))
        expected += gradient * min(1, clip / gradient.norm())
    task = fl.from_arrays(X, Y, test=TEST.tensors, validation=0, loss=loss)
    found = clipped_sum(task, net, EXACT.model_copy(update={"clip": clip}), partition=fl.IID(clients=2))
    torch.testing.assert_close(found, expected)


# Text

@pytest.fixture(scope="module")
def model(tmp_path_factory):
    return tiny_model(tmp_path_factory.mktemp("model"), layers=1)


def of_texts(model, kind, added):
    texts = tiny_texts(10) + [" ".join(tiny_texts(3, seed=1))] * added
    options = {"language": {}, "labels": {"labels": [i % 2 for i in range(len(texts))]},
               "responses": {"responses": ["the cat sat"] * len(texts)}}[kind]
    return fl.from_texts(texts, tokenizer=model, context=64, client=[i % 2 for i in range(len(texts))], validation=0,
                         test=[i < 2 for i in range(len(texts))], **options)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*chat template")
@pytest.mark.parametrize("kind", ["language", "labels", "responses"])
def test_texts(model, kind):
    config = f"{model}/config.json"   # without dropout, whose draws the added sample would shift
    with open(config, "r+") as file:
        text = re.sub(r'(drop\w*": )0.1', r"\g<1>0.0", file.read())
        file.seek(0), file.write(text)
    one, other, net = of_texts(model, kind, False), of_texts(model, kind, True), fl.HuggingFace(path=model)
    assert 0 < moved(one, other, net) <= SLACK
    assert fl.privacy_guarantees(fl.Experiment(task=other, net=net, local=NOISY))[0].unit == "sample"


@pytest.mark.slow
def test_the_unit_of_a_long_text_is_a_window(model):
    from transformers import AutoTokenizer

    texts = [*tiny_texts(6), " ".join(tiny_texts(9, seed=1)), *tiny_texts(2, seed=2)]
    windows = -(-(len(AutoTokenizer.from_pretrained(model)(texts[6]).input_ids) - 1) // 16)
    task = fl.from_texts(texts, tokenizer=model, context=16, test=[i < 2 for i in range(9)])
    e = fl.Experiment(task=task, net=fl.HuggingFace(path=model), partition=fl.IID(clients=2), local=NOISY)
    guarantee, = fl.privacy_guarantees(e)
    assert guarantee.unit == "window of a text" and windows > 3
    assert re.findall(r"\d+", guarantee.relation) == [str(windows)] and guarantee.relation in str(fl.privacy_report(e))


@pytest.mark.slow
def test_other_units():
    ring = fl.from_graph([(i, (i + 1) % 12) for i in range(12)], np.eye(12), np.arange(12) % 2, np.arange(12) // 6)
    units = [fl.privacy_guarantees(fl.Experiment(task=task, partition=fl.Natural(), local=NOISY))[0].unit
             for task in (ring, fl.Austen(stride=1000))]
    assert units == ["node after propagation", "window of a text"]


# Runs of earlier versions

def as_earlier(e, path, monkeypatch):
    """Store a run with the revision of version 0.5, which refused none of this."""
    with monkeypatch.context() as patch, warnings.catch_warnings(action="ignore"):
        patch.setattr("fedlab_widgets.engine.privacy.sample_isolation.isolation_problems", lambda e: ())
        fl.run(e, path, progress=False)
    with_revision(path, 0)
    return path


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*padded with")
@pytest.mark.parametrize("name, wrong", [("default padding", True), ("mixing DataLoader", True),
                                         ("class weights", False)])
def test_an_affected_run_warns_and_a_new_one_does_not(name, wrong, tmp_path, monkeypatch):
    task, net = of_datasets(name)
    e = fl.Experiment(task=task, net=net, local=SEEDED, rounds=2)
    with pytest.warns(UserWarning, match="is wrong" if wrong else "class weights"):
        earlier = fl.open_run(as_earlier(e, tmp_path / "earlier", monkeypatch))
    assert (earlier.privacy_report()["update"].covered == "no") == wrong and earlier.privacy_report().warnings
    with warnings.catch_warnings(action="ignore"):
        assert not fl.run(e, tmp_path / "today", progress=False).privacy_report().warnings


@pytest.mark.slow
@pytest.mark.parametrize("make, warns", [
    (lambda: {"task": fl.from_datasets([DATA, DATA], test=TEST)}, True),
    (lambda: {"task": fl.from_arrays(X, Y), "partition": fl.ScaledByClient(of=fl.IID(clients=2))}, True),
    (lambda: {"task": fl.from_datasets([VECTORS[:20], VECTORS[20:]], test=TEST)}, False),
    (lambda: {"task": fl.from_arrays(X, Y), "partition": fl.Noisy(of=fl.IID(clients=2))}, False)])
def test_only_affected_runs_warn(make, warns, tmp_path, monkeypatch):
    e = fl.Experiment(local=NOISY, rounds=1, **make())
    path = as_earlier(e, tmp_path / "run", monkeypatch)
    with warnings.catch_warnings(record=True, action="always") as caught:
        guarantee, = fl.privacy_guarantees(fl.open_run(path))
    assert bool(caught) == bool(guarantee.warning) == warns
