"""FedLC, FedNTD, FedDF and Power-of-Choice against plain loops, and with users' models and the settings beside them."""
# ruff: noqa: F811  (the fixture `go`)

import ast
import copy
import inspect
import math
from collections import Counter

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn.functional import cross_entropy
from torch.nn.utils import prune

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, RoundEnded

from ...gpu.stand_in import Card
from .test_further_methods import FULL, SAMPLED, public_split, sampled, with_weights
from .test_method import (  # noqa: F401
    CENTRAL,
    CLIENTS,
    LOCAL,
    SECURE,
    SIZE,
    UNIFORM,
    digits,
    experiment,
    flat,
    go,
    kinds,
    net,
    same,
    warned,
)

pytestmark = pytest.mark.slow
FEDLC, FEDNTD, POWER_OF_CHOICE = fl.FedLC(), fl.FedNTD(), fl.PowerOfChoice(candidates=3)
FEDDF = fl.FedDF(public_samples=21, server_steps=3, server_batch=10)
METHODS = [FEDLC, FEDNTD, FEDDF, POWER_OF_CHOICE]
# FedDF has public samples and trains on the server.
some_methods = pytest.mark.parametrize("method", [
    FEDDF, pytest.param(FEDLC, marks=pytest.mark.release), pytest.param(FEDNTD, marks=pytest.mark.release),
    pytest.param(POWER_OF_CHOICE, marks=pytest.mark.release)], ids=lambda method: method.name)
each_method = pytest.mark.parametrize("method", METHODS, ids=lambda method: method.name)


def skewed():
    """Four clients that each lack some classes; two lack the last."""
    y = digits()[1][:160].tolist()
    groups = ((0, 1), (1, 2, 3, 4), (4, 5, 9), (6, 7, 8, 9))
    owners = [[k for k, group in enumerate(groups) if label in group] for label in y]
    return [[i for i, some in enumerate(owners) if some[i % 3 % len(some)] == k] for k in range(4)]


def trained(model, own, loss=lambda logits, x, y: cross_entropy(logits, y)):
    model, (x, y) = copy.deepcopy(model), (tensor[own] for tensor in digits())
    optimiser = torch.optim.SGD(model.parameters(), 0.1)
    for _ in range(FULL["epochs"]):
        optimiser.zero_grad()
        loss(model(x), x, y).backward()
        optimiser.step()
    return model


def averaged(models, sizes):
    return with_weights(sum(n * flat(model) for model, n in zip(models, sizes, strict=True)) / sum(sizes))


def test_fedlc_equals_a_plain_loop(go):
    def loss(logits, x, y):
        counts = Counter(y.tolist())   # a missing class has an infinite margin, and drops out
        terms = {k: (logits[:, k] - 2 / n**0.25).exp() for k, n in counts.items()}
        return -sum((terms[k][i] / sum(terms.values())[i]).log() for i, k in enumerate(y.tolist())) / len(y)

    clients, model = skewed(), net()
    run = go(fl.FedLC(tau=2, **FULL), partition=clients, **SAMPLED)
    for cohort in sampled(run):
        model = averaged([trained(model, clients[i], loss) for i in cohort], [len(clients[i]) for i in cohort])
    same(run, model)
    assert kinds(run) == {"up": {"update": 3 * SIZE}, "down": {"model": 3 * SIZE}}


def test_fedntd_equals_a_plain_loop(go):
    def loss(logits, x, y):
        wrong = torch.arange(10) != y[:, None]
        local, teacher = ((z / 3).exp()[wrong].view(-1, 9) for z in (logits, model(x).detach()))
        local, teacher = local / local.sum(1, keepdim=True), teacher / teacher.sum(1, keepdim=True)
        return cross_entropy(logits, y) + 2 * 3**2 * (teacher * (teacher / local).log()).sum(1).mean()

    clients, model = skewed(), net()
    run = go(fl.FedNTD(beta=2, tau=3, **FULL), partition=clients, **SAMPLED)
    for cohort in sampled(run):
        model = averaged([trained(model, clients[i], loss) for i in cohort], [len(clients[i]) for i in cohort])
    same(run, model)
    assert kinds(run) == {"up": {"update": 3 * SIZE}, "down": {"model": 3 * SIZE}}


def test_feddf_equals_a_plain_loop(go):
    run, model = go(fl.FedDF(public_samples=30, server_steps=5, server_lr=0.01, **FULL), **SAMPLED), net()
    public, clients = public_split(run)
    x = digits()[0][public]
    for cohort in sampled(run):
        teachers = [trained(model, clients[i]) for i in cohort]
        model = averaged(teachers, [len(clients[i]) for i in cohort])
        target = torch.stack([teacher(x) for teacher in teachers]).mean(0).softmax(1).detach()
        optimiser = torch.optim.Adam(model.parameters())
        for step in range(5):
            optimiser.param_groups[0]["lr"] = 0.01 * (1 + math.cos(math.pi * step / 5)) / 2
            optimiser.zero_grad()
            (target * (target / model(x).softmax(1)).log()).sum(1).mean().backward()
            optimiser.step()
    same(run, model, 1e-8)   # Adam divides by gradients near zero, which magnifies rounding
    assert kinds(run) == {"up": {"update": 3 * SIZE}, "down": {"model": 3 * SIZE}}


def test_feddf_without_steps_is_fedavg(go):
    run = go(fl.FedDF(public_samples=30, server_steps=0, **FULL))
    same(run, go(fl.SGD(**FULL)))


@pytest.mark.filterwarnings("ignore:.*the outer variable asked")
@pytest.mark.parametrize("batch", [None, 16])
def test_power_of_choice_equals_a_plain_loop_and_counts_the_polling(go, batch):
    asked = []

    class Watched(fl.PowerOfChoice):
        def before(self, server):
            ask = server.ask
            server.ask = lambda function, ids: asked.append(dict(zip(ids, ask(function, ids), strict=True))) or [
                *asked[-1].values()]
            super().before(server)

    run = go(Watched(candidates=3, **FULL | {"batch": batch}), aggregate=UNIFORM, rounds=1 if batch else 5)
    model, (x, y) = net(), digits()
    for answers, cohort in zip(asked[-len(run.history):], sampled(run), strict=True):
        losses = {i: cross_entropy(model(x[CLIENTS[i]]), y[CLIENTS[i]]).item() for i in answers}
        assert {i: float(loss) for i, loss in answers.items()} == pytest.approx(losses)
        assert len(losses) == 3 and cohort == sorted(sorted(losses, key=losses.get)[1:])
        model = averaged([trained(model, CLIENTS[i]) for i in cohort], [1, 1])
    if batch is None:
        same(run, model)
    assert kinds(run) == {"up": {"client message: mean_loss": 3 * 8, "update": 2 * SIZE},
                          "down": {"model": 2 * SIZE, "server message: model": SIZE}}


@pytest.mark.release
@pytest.mark.filterwarnings("ignore:power_of_choice has no effect")
def test_candidates_are_drawn_in_proportion_to_their_samples():
    e = experiment(fl.PowerOfChoice(candidates=1, selected=1, batch=None), rounds=150, partition=CLIENTS[::3],
                   evaluate=fl.Evaluation(every=150))
    large = [event.cohort == [1] for event in fl.stream(e) if isinstance(event, RoundEnded)]
    assert np.mean(large) == pytest.approx(64 / 84, abs=0.1)   # three standard deviations


@pytest.mark.filterwarnings("ignore:power_of_choice has no effect")
@pytest.mark.filterwarnings("ignore:.*no client participated")
@pytest.mark.parametrize("schedule", [fl.Synchronous(sampler=fl.UniformSampler(m=1)), fl.Synchronous(clients=(1, 3)),
                                      fl.Synchronous(dropout=0.7)], ids=["one sampled", "two eligible", "dropouts"])
def test_power_of_choice_makes_do_with_fewer_clients(go, schedule):
    assert sampled(go(fl.PowerOfChoice(selected=4), schedule=schedule)) == sampled(go(fl.SGD(), schedule=schedule))


class Foreign(nn.Module):
    """Dict inputs and outputs, a frozen BatchNorm, a trained one, Dropout and a pruned head."""

    def __init__(self):
        super().__init__()
        self.out, self.norm = prune.l1_unstructured(nn.Linear(12, 10), "weight", 0.2), nn.BatchNorm1d(12)
        self.backbone = nn.Sequential(nn.Linear(64, 12), nn.BatchNorm1d(12)).requires_grad_(False).eval()

    def forward(self, pixels, shift):
        features = nn.functional.dropout(self.norm(self.backbone(pixels + shift)), 0.2, self.training)
        return {"features": features, "logits": self.out(features)}


def foreign():
    samples = [{"pixels": x, "shift": torch.zeros(1), "labels": y} for x, y in zip(*digits(), strict=True)]
    return {"task": fl.from_datasets(samples[:160], test=samples[160:]), "net": Foreign}


@some_methods
@pytest.mark.filterwarnings("error:a buffer")
def test_it_resumes_bit_for_bit_on_a_users_model(go, method):
    settings = foreign() | SAMPLED
    whole, half = go(method, rounds=3, **settings), go(method, rounds=1, **settings)
    assert whole.status == "finished" and not torch.equal(flat(whole.model()), flat(half.model()))
    same(whole, half.resume(rounds=3, progress=False), 0)


@pytest.mark.filterwarnings("ignore:.*are outside the training split")
@pytest.mark.filterwarnings("ignore:fedntd has no effect with two classes")
@each_method
def test_one_logit_trains_as_two(go, method):
    class Two(nn.Linear):
        def forward(self, x):
            return nn.functional.pad(super().forward(x), (1, 0))

    (x, y), one, two = digits(), nn.Linear(64, 1), Two(64, 1)
    two.load_state_dict(one.state_dict())
    task = fl.from_arrays(x, (y < 3).long())
    runs = [go(method, task=task, net=model, rounds=2) for model in (one, two)]
    same(*runs, 1e-8)
    assert any("two classes" in text for text in warned(runs[1])) == (method.name == "fedntd")


@some_methods
def test_on_a_gpu_it_gives_the_same_model(tmp_path, method):
    e = experiment(method, rounds=2)
    with Card():
        run = fl.run(e, out=tmp_path / "gpu", device="cuda", progress=False)
    assert not warned(run)
    same(run, fl.run(e, out=tmp_path / "cpu", progress=False), 1e-8)


@pytest.mark.filterwarnings("ignore:.*are outside the training split")
@pytest.mark.filterwarnings("ignore:.*treats as public up to")
def test_what_cannot_work_is_refused_and_the_rest_runs(go, refused):
    lc, ntd, df, power = METHODS
    for method, changes in ((df, CENTRAL), (df, SECURE), (power, CENTRAL), (power, LOCAL)):
        refused(lambda method=method, changes=changes: experiment(method, **changes), type(method).__name__)
    regression = fl.from_arrays(digits()[0], digits()[0][:, 20] + 0.01, kind="regression")
    for method in (lc, ntd, df):
        refused(lambda method=method: experiment(method, task=regression, net=fl.MLP(), partition="iid"), method._title)
    for method, changes in ((lc, CENTRAL), (ntd, SECURE), (df, LOCAL), (power, {"task": regression, "net": fl.MLP()})):
        assert go(method, rounds=1, **changes).status == "finished"


@pytest.mark.filterwarnings("ignore:.*are outside the training split")
@pytest.mark.filterwarnings("ignore:power_of_choice has no effect")
@pytest.mark.filterwarnings("ignore:FedLC learns nothing")
@pytest.mark.filterwarnings("ignore:.*whatever the task's loss")
def test_settings_that_defeat_a_method_give_a_warning(go):
    x, y = digits()
    smoothed = fl.from_arrays(x, y, loss=nn.CrossEntropyLoss(label_smoothing=0.1))
    for method, changes in ((fl.FedLC(), {"task": smoothed}), (fl.FedNTD(), {"task": smoothed}),
                            (fl.PowerOfChoice(candidates=2), {}), (fl.PowerOfChoice(selected=4), {}),
                            (fl.FedLC(), {"partition": fl.LabelsPerClient(clients=10, labels=1)})):
        assert any(method.label in text or method.name in text for text in warned(go(method, rounds=1, **changes)))


@each_method
def test_only_public_names_are_used(method):
    source = inspect.getsource(inspect.getmodule(method))
    nodes = [*ast.walk(ast.parse(source))]
    imported = {node.module for node in nodes if isinstance(node, ast.ImportFrom)} | {
        alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    assert imported <= {"__future__", "collections.abc", "copy", "torch", "pydantic", "fedlab_widgets"}
    used = {(ast.unparse(node.value), node.attr) for node in nodes if isinstance(node, ast.Attribute)}
    assert {name for owner, name in used if owner == "fl"} <= {*fl.__all__}
    assert not any(name.startswith("_") and name != "__name__" for _, name in used)


DIRICHLET = fl.Dirichlet(clients=20, alpha=0.1, min_rows=10)
TWO, EIGHT = ({"schedule.sampler": fl.UniformSampler(m=m)} for m in (2, 8))
COMPARISONS = {   # shared settings; then the method and its baselines, with learning rates chosen on seed 0
    "fedlc": (TWO, {"local": fl.FedLC(lr=0.3, epochs=5)}, {"local": fl.SGD(lr=0.1, epochs=5)}),
    "fedntd": (TWO | {"partition": fl.LabelsPerClient(clients=20, labels=2)},
               {"local": fl.FedNTD(lr=0.3, epochs=5)}, {"local": fl.SGD(lr=0.3, epochs=5)}),
    "feddf": (EIGHT | {"rounds": 5}, {"local": fl.FedDF(lr=0.3, epochs=10)}, {"local": fl.SGD(lr=0.3, epochs=10)}),
    "power-of-choice": ({"aggregate": UNIFORM, "rounds": 15}, {"local": fl.PowerOfChoice(lr=0.3)},
                        {"local": fl.SGD(lr=0.3), "schedule.sampler": fl.BySize(m=2)})}


def final_accuracy(e):
    return [event.metrics["accuracy"] for event in fl.stream(e)
            if isinstance(event, Evaluated) and "accuracy" in event.metrics][-1]


@pytest.mark.release
@pytest.mark.parametrize("name", COMPARISONS)
def test_it_learns_digits_under_label_skew(name):
    """Prints the figures of the catalogue: the final accuracy of the method and its baselines, over ten seeds."""
    shared, *runs = COMPARISONS[name]
    base = fl.Experiment(task=fl.Digits(), partition=DIRICHLET, rounds=20,
                         evaluate=fl.Evaluation(every=20, readings=[fl.Accuracy()])).changed(**shared)
    accuracy = 100 * np.array([[final_accuracy(base.changed(seed=seed, **changes)) for seed in range(4, 14)]
                               for changes in runs])
    print(name, accuracy.mean(1).round(1), "±", accuracy.std(1, ddof=1).round(1), "ahead on",
          (accuracy[0] > accuracy[1:]).sum(1), "seeds")
    assert accuracy[0].mean() > max(60, accuracy[1].mean() - 5)
