"""The personalised baselines against loops that are written from the papers' formulas, and on users' models."""

import ast
import inspect
from collections import defaultdict
from functools import partial
from itertools import count

import pytest
import torch
from torch import nn
from torch.func import grad, grad_and_value
from torch.nn.functional import cross_entropy
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.core.random import seeds
from fedlab_widgets.engine.build_world import world_of

from ...gpu.stand_in import Card
from .test_method import CLIENTS, digits, experiment, flat, go, kinds, net, same  # noqa: F401

LR, EPOCHS, BATCH = 0.2, 2, 16
BODY, HEAD = 64 * 12 + 12, 12 * 10 + 10
SETTINGS = {"lr": LR, "epochs": EPOCHS, "batch": BATCH}
PER_FEDAVG, PFEDME = fl.PerFedAvg(alpha=0.05, **SETTINGS), fl.PFedMe(mu=3, inner_steps=2, inner_lr=0.07, **SETTINGS)
FEDBABU, FEDROD = fl.FedBABU(tune_epochs=3, **SETTINGS), fl.FedRoD(**SETTINGS)
FEDALA, LG_FEDAVG = fl.FedALA(eta=50, fraction=0.5, **SETTINGS), fl.LGFedAvg(**SETTINGS)
METHODS = [PER_FEDAVG, PFEDME, FEDBABU, FEDROD, FEDALA, LG_FEDAVG]
each_method = pytest.mark.parametrize("method", METHODS, ids=lambda method: method.name)
# FedRoD keeps a head for each client, and LG-FedAvg a body.
some_methods = pytest.mark.parametrize("method", [
    FEDROD, LG_FEDAVG,
    pytest.param(PER_FEDAVG, marks=pytest.mark.release), pytest.param(PFEDME, marks=pytest.mark.release),
    pytest.param(FEDBABU, marks=pytest.mark.release), pytest.param(FEDALA, marks=pytest.mark.release),
], ids=lambda method: method.name)
SAMPLED = fl.Synchronous(sampler=fl.UniformSampler(m=2))
BY_LABEL = [part.tolist() for part in digits()[1][:160].argsort(stable=True).split([20, 45, 31, 64])]


def features(w, x):
    return torch.tanh(x @ w[:BODY - 12].view(12, 64).T + w[BODY - 12:BODY])


def linear(head, z):
    return z @ head[:-10].view(10, 12).T + head[-10:]


def loss(w, x, y):
    return cross_entropy(linear(w[BODY:], features(w, x)), y)


gradient = grad(loss)


def shuffled_epochs(shards, purpose, round, client):
    """A client's epochs, each a list of batches, in the order of the run."""
    first, size, key = int(shards.offsets[client]), len(BY_LABEL[client]), seeds.keys(0, purpose, round, client)
    for epoch in count():
        yield [*map(shards.batch, (first + seeds.permutations(seeds.fold(key, epoch), size)).split(BATCH))]


def steps(data, epochs=EPOCHS):
    return [batch for _ in range(epochs) for batch in next(data)]


def sgd(w, batches, lr=LR):
    for batch in batches:
        w = w - lr * gradient(w, *batch)
    return w


# Each function takes the global weights, and returns the uploaded ones or, if not `training`, the personalised ones.

def per_fedavg(w, data, state, training):
    if not training:
        return sgd(w, next(data)[:1], 0.05)
    for _ in range(EPOCHS):
        for first, second in zip(next(data), next(data), strict=True):
            w = w - LR * gradient(w - 0.05 * gradient(w, *first), *second)
    return w


def pfedme(w, data, state, training):
    theta = w
    for batch in steps(data):
        for _ in range(2):
            theta = theta - 0.07 * (gradient(theta, *batch) + 3 * (theta - w))
        w = w - LR * 3 * (w - theta)
    return w if training else theta


def fedbabu(w, data, state, training):
    if not training:
        return sgd(w, steps(data, 3))
    return sgd(w, steps(data), LR * (torch.arange(len(w)) < BODY).double())


def fedrod(w, data, state, training):
    head = state.get("head", torch.zeros(HEAD).double())
    if not training:
        return torch.cat([w[:BODY], w[BODY:] + head])
    counts = sum(y.bincount(minlength=10) for _, y in next(data))

    def balanced(w, x, y):
        terms = counts * linear(w[BODY:], features(w, x)).exp()
        return -(terms[range(len(y)), y] / terms.sum(1)).log().mean()

    def personalised(head, w, x, y):
        return cross_entropy(linear(w[BODY:], features(w, x)) + linear(head, features(w, x)), y)

    for batch in steps(data):
        w, head = w - LR * grad(balanced)(w, *batch), head - LR * grad(personalised)(head, w, *batch)
    state["head"] = head
    return w


def fedala(w, data, state, training):
    if "head" in state:
        def mixed(shares):
            return torch.cat([w[:BODY], state["head"] + (w[BODY:] - state["head"]) * shares])

        shares, means = state.get("shares", torch.ones(HEAD).double()), []
        while not means or "shares" not in state and (len(means) <= 10 or torch.tensor(means[-10:]).std(False) >= 0.1):
            batches, values = next(data), []
            for batch in batches[:(len(batches) + 1) // 2]:
                slope, value = grad_and_value(lambda shares, x, y: loss(mixed(shares), x, y))(shares, *batch)
                shares, values = (shares - 50 * slope).clamp(0, 1), [*values, float(value)]
            means.append(sum(values) / len(values))
        w, state["shares"] = mixed(shares), shares
    if training:
        w = sgd(w, steps(data))
        state["head"] = w[BODY:]
    return w


def lg_fedavg(w, data, state, training):
    own = torch.cat([state.get("body", w[:BODY]), w[BODY:]])
    if not training:
        return own
    own = sgd(own, steps(data))
    state["body"] = own[:BODY]
    return torch.cat([w[:BODY], own[BODY:]])


@pytest.mark.slow
@pytest.mark.parametrize("method", [
    LG_FEDAVG,
    FEDROD,
    pytest.param(PER_FEDAVG, marks=pytest.mark.release),
    pytest.param(PFEDME, marks=pytest.mark.release),
    pytest.param(FEDBABU, marks=pytest.mark.release),
    pytest.param(FEDALA, marks=pytest.mark.release),
], ids=lambda method: method.name)
def test_it_equals_a_plain_loop_and_counts_its_bytes(go, method):  # noqa: F811
    run = go(method, partition=BY_LABEL, schedule=SAMPLED, rounds=5, evaluate=fl.Evaluation(every=5, validation=0))
    epochs_of = partial(shuffled_epochs, world_of(run.experiment, torch.device("cpu")).shards)
    client, w, states = globals()[method.name], flat(net()), defaultdict(dict)
    for event in (event for event in run.events if isinstance(event, RoundEnded)):
        sizes = {i: len(BY_LABEL[i]) for i in event.cohort}
        w = sum(n * client(w, epochs_of("training", event.round, i), states[i], True) for i, n in sizes.items())
        w = w / sum(sizes.values())
    close = partial(torch.testing.assert_close, rtol=0, atol=1e-10)
    for i in range(len(CLIENTS)):
        close(flat(run.model(client=i)), client(w, epochs_of("personal", 5, i), states[i], False))
    size = 2 * 8 * {"fedbabu": BODY, "lg_fedavg": HEAD}.get(method.name, BODY + HEAD)
    assert kinds(run) == {"up": {"update": size}, "down": {"model": size}}
    if method.name == "lg_fedavg":
        assert not {"shared_accuracy", "gain_mean"} & {*run.history}
        for read in (run.model, partial(run.predict, digits()[0]), partial(run.save_model, run.path / "a.safetensors")):
            with pytest.raises(fl.BadInput, match="client=0"):
                read()
    else:
        close(flat(run.model()), w)
        x, y = digits()
        correct = linear(w[BODY:], features(w, x[160:])).argmax(1) == y[160:]
        assert run.history.shared_accuracy.iloc[-1] == pytest.approx(float(correct.double().mean()))


class Unusual(nn.Module):
    """Dict inputs and outputs, a frozen layer, BatchNorm, dropout, a head that is defined first, and a temperature."""

    def __init__(self):
        super().__init__()
        self.classifier = nn.Linear(12, 10)
        self.stem = nn.Linear(64, 16).requires_grad_(False)
        self.body = nn.Sequential(nn.Linear(16, 12), nn.BatchNorm1d(12), nn.ReLU(), nn.Dropout(0.2))
        self.unused = nn.Linear(2, 2)
        self.register_buffer("temperature", torch.tensor(0.5), persistent=False)

    def forward(self, pixels, mask):
        return {"logits": self.classifier(self.body(self.stem(pixels * mask))) / self.temperature}


def unusual():
    torch.manual_seed(0)
    samples = [{"pixels": x.float(), "mask": torch.ones(64), "labels": y} for x, y in zip(*digits(), strict=True)]
    return {"task": fl.from_datasets(samples[:160], test=samples[160:]), "net": Unusual(), "precision": "float32",
            "evaluate": fl.Evaluation(every=4, validation=0.2)}


@pytest.mark.slow
@some_methods
def test_it_resumes_bit_for_bit_on_an_unusual_model(go, method, same_bits):  # noqa: F811
    whole, half = (go(method, rounds=rounds, schedule=SAMPLED, **unusual()) for rounds in (4, 2))
    resumed = half.resume(rounds=4, progress=False)
    assert same_bits(whole.path, resumed.path)
    for i in range(len(CLIENTS)):
        same(whole.model(client=i), resumed.model(client=i), 0)
    start = unusual()["net"]
    assert torch.equal(whole.model(client=3).stem.weight, start.stem.weight)
    assert torch.equal(whole.tensor("model/classifier.weight"), start.classifier.weight) == (method.name == "fedbabu")
    for name in ("body.0.weight", "body.1.running_mean"):
        assert torch.equal(whole.tensor(f"model/{name}"), start.state_dict()[name]) == (method.name == "lg_fedavg")
        assert not torch.equal(whole.model(client=3).state_dict()[name], start.state_dict()[name])


@pytest.mark.slow
@pytest.mark.parametrize("method", [fl.FedRoD(batch=None), fl.FedALA(batch=None)], ids=lambda method: method.name)
def test_extra_passes_leave_batch_norm_statistics_alone(go, method):  # noqa: F811
    """With one full batch, a round's statistics depend only on the body that it starts from."""
    first, second = (go(method, net=net(norm=True), rounds=rounds).model().body for rounds in (1, 2))
    expected = 0.9 * first[1].running_mean + 0.1 * first[0](digits()[0][:160]).mean(0)
    torch.testing.assert_close(second[1].running_mean, expected)


@pytest.mark.release
@each_method
def test_a_gpu_gives_the_same_models(tmp_path, method):
    e = experiment(method, net=net(norm=True), evaluate=fl.Evaluation(every=3))
    on_cpu = fl.run(e, out=tmp_path / "cpu", device="cpu", progress=False)
    with Card() as card:
        on_gpu = fl.run(e, out=tmp_path / "gpu", device="cuda", progress=False)
    assert card.counts["launches"] > 0
    same(on_cpu.model(client=1), on_gpu.model(client=1), 1e-9)


@pytest.mark.slow
@some_methods
@pytest.mark.parametrize("kind", ["one logit", "regression"])
def test_other_tasks(go, method, kind):  # noqa: F811
    x, y = digits()
    targets, criterion = (y % 2, nn.BCEWithLogitsLoss()) if kind == "one logit" else (x[:, 20], nn.MSELoss())
    data = [TensorDataset(x[part], targets[part, None].double()) for part in (slice(160), slice(160, None))]
    torch.manual_seed(0)
    changes = {"task": fl.from_datasets(data[0], test=data[1], loss=criterion), "rounds": 4,
               "net": nn.Sequential(nn.Linear(64, 8), nn.Tanh(), nn.Linear(8, 1)).double()}
    if kind == "regression" and method.needs_classes:
        with pytest.raises(fl.BadInput, match=type(method).__name__):
            go(method, **changes)
    else:
        losses = go(method.model_copy(update={"lr": 0.1}), **changes).history.loss
        assert losses.iloc[-1] < losses.iloc[0]


class Tied(nn.Module):
    """Its last layer has the weights of its first."""

    def __init__(self):
        super().__init__()
        self.embed, self.mix, self.head = nn.Linear(64, 10, bias=False), nn.Linear(10, 64), nn.Linear(64, 10)
        self.head.weight = self.embed.weight

    def forward(self, x):
        return self.head(self.mix(self.embed(x)).tanh())


@pytest.mark.slow
@pytest.mark.parametrize("method, values", [(fl.FedBABU(), 10 * 64 + 64), (fl.LGFedAvg(), 64 * 10 + 10)],
                         ids=["fedbabu", "lg_fedavg"])
def test_a_tied_weight_belongs_to_the_head(go, method, values):  # noqa: F811
    assert kinds(go(method, net=Tied().double(), rounds=1))["up"] == {"update": len(CLIENTS) * 8 * values}


@pytest.mark.slow
@pytest.mark.parametrize("method, frozen", [("FedBABU", "body"), ("FedRoD", "head"), ("FedALA", "head"),
                                            ("LGFedAvg", "head")])
def test_a_model_without_the_layers_to_train_is_refused_before_the_run(method, frozen):
    model = net()
    getattr(model, frozen).requires_grad_(False)
    with pytest.raises(fl.BadInput, match="trainable"):
        experiment(getattr(fl, method)(), net=model).forecast()


@pytest.mark.slow
def test_lg_fedavg_with_all_layers_global_is_fedavg(go):  # noqa: F811
    class Everything(fl.LGFedAvg):
        def transmitted(self, model, head):
            return model.state_dict()

    same(go(Everything()).model(client=0), go(fl.SGD()))


@each_method
def test_only_public_names_are_used(method):
    source = inspect.getsource(inspect.getmodule(type(method)))
    nodes = list(ast.walk(ast.parse(source)))
    assert not any(node.level or "fedlab" in node.module for node in nodes if isinstance(node, ast.ImportFrom))
    used = {(ast.unparse(node.value), node.attr) for node in nodes if isinstance(node, ast.Attribute)}
    assert {name for owner, name in used if owner == "fl"} <= set(fl.__all__)
    assert not any(name.startswith("_") and name != "__name__" for _, name in used)
