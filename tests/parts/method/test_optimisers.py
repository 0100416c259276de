"""A `Method` trains with the setting's optimiser, or says that it does not."""

import copy
from functools import partial

import pandas as pd
import pytest
import torch
from torch import nn
from torch.nn.functional import cross_entropy
from torch.utils.data import DataLoader

import fedlab_widgets as fl

from ...gpu.stand_in import Card
from . import test_method
from .test_marks import marks
from .test_method import CLIENTS, UNIFORM, Net, digits, experiment, flat, kinds, net, same, warned

go = test_method.go
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]

PRIVATE = fl.PrivateSGD(lr=0.2, steps=2, batch=4, noise_multiplier=1.0, secret_noise=False)
OPTIMISERS = {
    "momentum": fl.SGD(momentum=0.9, keep_momentum=True, clip=0.3, weight_decay=0.01, schedule="cosine", lr_end=0.2),
    "stragglers": fl.SGD(epochs=3, stragglers=0.7),
    "adamw": fl.AdamW(lr=0.01, steps=3, correct=fl.Proximal(mu=0.5), keep=True),
    "scaffold": fl.SGD(epochs=2, correct=fl.ControlVariate()), "private": PRIVATE}
BASE = "local.base_optimiser"


def method(**members):
    return type("Mine", (fl.Method,), {"__module__": __name__} | members)


def own_loss(self, model, loader, client):
    return self.sgd(model, loader, lambda x, y: cross_entropy(model(x), y))


def own_loop(self, model, loader, client, lr=None):
    for x, y in loader:
        model.zero_grad()
        cross_entropy(model(x), y).backward()
        torch.optim.SGD(model.parameters(), lr or self.lr).step()


@pytest.mark.parametrize("name", [
    "momentum",
    "private",
    "stragglers",
    pytest.param("adamw", marks=pytest.mark.release),
    pytest.param("scaffold", marks=pytest.mark.release),
])
def test_an_empty_method_and_the_tasks_loss_are_fedavg(go, name):
    base = OPTIMISERS[name]
    fedavg = go(base, aggregate=UNIFORM)
    for members, tolerance in (({}, 0), ({"train": own_loss}, 1e-10)):
        half = go(method(**members)(base_optimiser=base), aggregate=UNIFORM, rounds=3 if name == "momentum" else 2)
        if name == "momentum":
            with pytest.raises(fl.BadInput):   # the schedule ends in the last round
                fl.open_run(half.path).resume(rounds=4, progress=False)
        run = half if name == "momentum" else fl.open_run(half.path).resume(rounds=3, progress=False)
        same(run, fedavg, tolerance)
        assert kinds(run) == kinds(fedavg) and not marks(run)
        assert run.history.train_loss.tolist() == pytest.approx(fedavg.history.train_loss.tolist())
        assert base.phrase() in run.methods_text()


@pytest.mark.release
@pytest.mark.parametrize("name", ["private", "momentum", "adamw"])
def test_on_a_gpu(tmp_path, name):
    def trained(local, folder):
        with Card():
            return fl.run(experiment(local, rounds=2, partition=CLIENTS[::2]), out=tmp_path / folder, progress=False,
                          device="cuda")

    fedavg = trained(OPTIMISERS[name], "fedavg")
    for folder, members in {"empty": {}, "own loss": {"train": own_loss}}.items():
        same(trained(method(**members)(base_optimiser=OPTIMISERS[name]), folder), fedavg, 1e-10)


@pytest.mark.parametrize("part, name", [(fl.FineTune(epochs=2, scale=0.5), "momentum"), (fl.Mixture(), "adamw")])
def test_personalisation_parts_vary_the_held_optimiser(go, part, name):
    base = OPTIMISERS[name].model_copy(update={"keep_momentum": False} if name == "momentum" else {})
    ours, fedavg = (go(local, personalise=part) for local in (method(train=own_loss)(base_optimiser=base), base))
    same(ours.model(client=1), fedavg.model(client=1), 1e-10)


def test_hooks_see_the_rounds_rate_and_the_clients_work(go):
    def train(self, model, loader, client):
        own_loss(self, model, loader, client)
        assert client.steps == self.epochs * len(loader) and loader.batch_size == 10
        return {"lr": self.lr, "epochs": self.epochs}

    def after(self, server, replies):
        server.log(after=self.lr, asked=server.ask(lambda model, loader, client: self.lr)[0])

    base = fl.SGD(lr=0.4, batch=10, epochs=2, stragglers=1, schedule="exponential", lr_decay=0.5)
    mine = method(train=train, after=after)(base_optimiser=base)
    assert go(mine).history[["train_lr", "after", "asked", "train_epochs"]].values.tolist() == [
        [lr, lr, lr, 1] for lr in (0.4, 0.2, 0.1)]
    assert (mine.lr, mine.epochs) == (0.4, 2)


def test_a_redeclared_setting_may_exceed_the_limits_of_sgd():
    assert method(__annotations__={"lr": float}, lr=500.0)().optimiser_in_force.lr == 500


def test_checks_of_corrections_see_the_held_optimiser():
    base = fl.SGD(momentum=0.5, correct=fl.DynamicRegulariser())
    expected = experiment(fl.SGD()).problems(local=base, aggregate=UNIFORM)
    assert experiment(fl.SGD()).problems(local=method()(base_optimiser=base), aggregate=UNIFORM) == expected


def on_odd_clients(self, model, loader, client):
    (own_loop if client.id % 2 and client.round > 1 else own_loss)(self, model, loader, client)


def counts_first(self, model, loader, client):
    return len([*loader]) if client.round == 1 else own_loss(self, model, loader, client)


def own_adam(self, model, loader, client):
    optimiser = torch.optim.Adam(model.parameters(), self.lr)
    for _ in range(self.epochs):
        for x, y in loader:
            optimiser.zero_grad()
            cross_entropy(model(x), y).backward()
            optimiser.step()


def one_epoch(self, model, loader, client, **options):
    self.sgd(model, loader, partial(client.loss, model), epochs=1, **options)


@pytest.mark.parametrize("train, base, expected", [
    (own_loop, fl.SGD(lr=0.3), []),
    (partial(own_loop, lr=0.01), fl.SGD(epochs=1), [(1, "local.lr")]),
    (lambda self, *others: own_loop(self, *others, lr=self.lr / 2), fl.SGD(lr=0.3, epochs=1), [(1, "local.lr")]),
    (own_adam, fl.SGD(lr=0.01), [(1, "the optimiser")]),
    (lambda self, *others: own_loss(self, *others) / self.epochs, fl.SGD(steps=7), [(1, "local.steps")]),
    (on_odd_clients, fl.Adam(), [(2, "the optimiser")]),
    (counts_first, fl.Adam(), []),
    (partial(one_epoch, momentum=0.5), fl.SGD(momentum=0.9), [(1, "the optimiser")]),
    (lambda *_: None, fl.Adam(), [(3, "the optimiser")]),
])
def test_what_train_ignores_is_marked_once(go, train, base, expected):
    run = go(method(train=lambda self, *others: train(self, *others))(base_optimiser=base), partition=CLIENTS[:2])
    assert marks(run) == [(round, f"ignores {what}") for round, what in expected]


@pytest.mark.parametrize("train, base, named", [
    (own_loop, fl.SGD(epochs=2), "local.epochs"), (partial(own_loop, lr=0.01), fl.SGD(lr=0.3), "local.lr"),
    (own_loop, fl.SGD(clip=1), "the optimiser"), (own_loop, fl.SGD(momentum=0.9), "the optimiser"),
    (own_loop, fl.Adam(), "the optimiser"), (own_adam, fl.Adam(keep=True), "the optimiser"),
    (own_adam, fl.Adam(steps=3), "local.steps")])
def test_a_chosen_setting_that_train_ignores_is_refused(go, train, base, named):
    with pytest.raises(fl.BadInput, match=f"ignores {named}"):
        go(method(train=lambda self, *others: train(self, *others))(base_optimiser=base), rounds=1)


def test_a_loop_with_the_settings_torch_optimiser_follows_it(go):
    base = fl.Adam(lr=0.01, epochs=2)
    same(run := go(method(train=own_adam)(base_optimiser=base)), go(base), 1e-10)
    assert not warned(run)


def test_automatic_weight_decay_is_no_reason_to_refuse(tmp_path):
    x = torch.randn(60, 40, generator=torch.Generator().manual_seed(0)).numpy()
    task = fl.from_frame(pd.DataFrame(x).rename(columns=str).assign(y=x[:, 0] > 0), target="y")
    e = fl.Experiment(task=task, partition=fl.IID(clients=2), rounds=1, method=method(train=own_loop)())
    assert e.local.optimiser_in_force.weight_decay and marks(fl.run(e, tmp_path / "run"))


def test_a_sweep_marks_a_method_that_ignores_the_shared_optimiser(tmp_path):
    shared = experiment(fl.Adam(lr=0.01), rounds=1)
    rows = {"FedAvg": fl.FedAvg(), "Mine": method(train=own_loop)()}
    assert [*fl.sweep(shared, {"method": rows}, seeds=1, workers=1, out=tmp_path / "sweep").marks] == ["Mine"]
    with pytest.raises(fl.BadInput, match="local.lr"):   # no other method uses it
        fixed = method(train=lambda self, *others: own_loop(self, *others, lr=0.01))()
        fl.sweep(experiment(fixed), {"local.lr": [0.1, 0.3]}, seeds=1, workers=1, out=tmp_path / "rates")


def test_a_rate_that_only_the_server_reads_is_not_ignored(go):
    def train(self, model, loader, client):
        own_loop(self, model, loader, client, client.received["lr"])

    mine = method(before=lambda self, server: server.send(lr=self.lr), train=train)
    assert not warned(go(mine(lr=0.3)))


@pytest.mark.parametrize("members, named", [
    ({"trian": own_loss}, True), ({"aggregate": lambda self, replies: None}, True),
    ({"befor": lambda self, server: None, "train": own_loss}, True), ({"helper": own_loss, "train": own_loss}, False),
    ({"client_side": own_loss, "before": lambda self, server: None}, False)])
def test_a_misspelt_hook_is_refused(members, named):
    assert any(next(iter(members)) in text for text in experiment(method(**members)()).problems()) == named


def test_only_a_declaration_rules_out_messages_before_a_run(go):
    def listed(source):
        return "messages" in [entry.kind for entry in fl.privacy_report(source).disclosures]

    quiet = method(train=own_loss, sends_messages=False)
    assert not listed(experiment(quiet())) and experiment(quiet()).forecast().exact
    assert listed(experiment(type("Child", (quiet,), {"__module__": __name__})()))
    assert go(method(train=own_loss)()).privacy_report()["messages"].bytes == 0


# --- built-in methods -----------------------------------------------------------------------------------------------

KEEP_ALL = [fl.FedNTD, fl.FedBABU, fl.LGFedAvg, partial(fl.FedDF, public_samples=20, server_steps=2)]
READ_SAMPLES = [fl.FedLC, fl.FedALA, fl.PowerOfChoice, fl.FedRoD, fl.PerFedAvg]
OWN_STEPS = [fl.PFedMe, fl.Vertical, fl.KMeans, fl.BoostedTrees]


@pytest.mark.parametrize("cls", KEEP_ALL + READ_SAMPLES)
def test_built_in_methods_train_with_the_optimiser(go, cls):
    run = go(cls(base_optimiser=fl.SGD(lr=1, steps=1, clip=1e-3)), rounds=1)
    assert 0 < run.history.update_norm.iloc[0] <= 1e-3 and not marks(run)


@pytest.mark.parametrize("cls", [fl.LGFedAvg, partial(fl.FedDF, public_samples=20, server_steps=2)])
def test_built_in_methods_that_keep_dp_sgd(go, cls):
    """FedNTD and FedBABU are compared with plain loops under DP-SGD in tests/experiments/methods."""
    assert go(cls(base_optimiser=PRIVATE), rounds=2).history.epsilon.is_monotonic_increasing


@pytest.mark.parametrize("cls, base", [*((cls, PRIVATE) for cls in READ_SAMPLES + OWN_STEPS),
                                       *((cls, fl.SGD(momentum=0.5)) for cls in OWN_STEPS)])
def test_built_in_methods_refuse_what_they_cannot_keep(cls, base):
    problems = experiment(fl.SGD()).problems(local=cls(base_optimiser=base))
    assert any(BASE in problem.paths for problem in problems)


# --- DP-SGD ---------------------------------------------------------------------------------------------------------


def test_privacy_is_that_of_the_held_optimiser(go):
    def train(self, model, loader, client):
        loss = own_loss(self, model, loader, client)
        client.send(norm=flat(model).norm(), size=client.samples)   # post-processing, and a public count
        client.state["head"] = model.head.state_dict()
        return {"loss": loss}

    base = fl.PrivateSGD(steps=2, batch=4, epsilon=5, secret_noise=False)
    ours, fedavg = go(method(train=train)(base_optimiser=base)), go(base)
    same(ours, fedavg, 1e-10)
    assert ours.experiment.is_private and ours.history.epsilon.tolist() == fedavg.history.epsilon.tolist()
    assert fl.privacy_guarantees(ours) == fl.privacy_guarantees(fedavg)
    assert fl.client_epsilons(ours).equals(fl.client_epsilons(fedavg))
    assert ours.privacy_report()["client message: norm"].covered == ours.privacy_report()["update"].covered == "yes"
    mine, theirs = ours.experiment.forecast(), fedavg.experiment.forecast()
    assert (mine.epsilon, mine.own_account) == (theirs.epsilon, theirs.own_account)


def test_each_samples_gradient_of_the_methods_loss_is_clipped(go):
    def penalised(model, x, y):
        return cross_entropy(model(x), y) + model.body(x).square().mean()

    def train(self, model, loader, client):
        self.sgd(model, loader, partial(penalised, model))

    base = fl.PrivateSGD(lr=1, steps=1, batch=100, clip=0.5, noise_multiplier=0)
    (x, y), model, total = digits(), net(), 0
    for i in (i for own in CLIENTS for i in own):
        g = torch.cat([*map(torch.flatten, torch.autograd.grad(penalised(model, x[[i]], y[[i]]), model.parameters()))])
        total += g * min(1, 0.5 / g.norm())
    torch.testing.assert_close(flat(go(method(train=train)(base_optimiser=base), rounds=1).model()),
                               flat(model) - total / 160)


def noting(note):
    """A `train` whose loss also calls `note(y, model, client, kept)`."""
    def train(self, model, loader, client):
        kept = {"list": [], "counts": torch.zeros(10), "norm": nn.InstanceNorm1d(1, track_running_stats=True)}

        def loss(x, y):
            note(y, model, client, kept)
            return cross_entropy(model(x), y)

        self.sgd(model, loader, loss)

    return train


def summing(self, model, loader, client):
    total = 0

    def loss(x, y):
        nonlocal total
        total += 1 + int(y)
        return cross_entropy(model(x), y)

    self.sgd(model, loader, loss)


def hooked(self, model, loader, client):
    features = []
    model.body.register_forward_hook(lambda layer, x, z: features.append(z))
    own_loss(self, model, loader, client)


def other_gradients(self, model, loader, client):
    other = copy.deepcopy(model)
    self.sgd(model, loader, lambda x, y: other(x).sum().backward() or cross_entropy(model(x), y))


LEAKS = {
    "iterating": lambda self, model, loader, client: [*loader], "own loop": own_loop,
    "pairs": lambda self, model, loader, client: next(loader.pairs()),
    "dataset": lambda self, model, loader, client: loader.dataset[0],
    "another loader": lambda self, model, loader, client: [*DataLoader(loader.dataset, 4)],
    "twice": lambda self, *others: [own_loss(self, *others) for _ in range(2)],
    "more epochs": lambda self, model, loader, client: self.sgd(model, loader, partial(client.loss, model), epochs=5),
    "loss as a number": lambda self, *others: float(own_loss(self, *others)),
    "loss as a message": lambda self, *others: others[2].send(loss=own_loss(self, *others)),
    "loss in the state": lambda self, *others: others[2].state.update(loss=own_loss(self, *others)),
    "list": noting(lambda y, model, client, kept: kept["list"].append(int(y))),
    "label counts": noting(lambda y, model, client, kept: kept["counts"].index_add_(0, y, torch.ones(1))),
    "batch statistics": noting(lambda y, model, client, kept: kept["norm"](y * torch.arange(2.0).view(1, 1, 2))),
    "state": noting(lambda y, model, client, kept: client.state.update(y=y)),
    "weights": noting(lambda y, model, client, kept: model.head.bias.data.add_(y + 1)),
    "tensors in a list": noting(lambda y, model, client, kept: kept["list"].append(y)),
    "replaced tensor": noting(lambda y, model, client, kept: kept.update(counts=kept["counts"] + y)),
    "variable": summing, "forward hook": hooked, "other gradients": other_gradients}


@pytest.mark.parametrize("leak", LEAKS)
def test_other_uses_of_the_samples_are_refused_before_the_run(leak):
    [problem] = experiment(method(train=LEAKS[leak])(base_optimiser=PRIVATE)).problems()
    assert BASE in problem.paths


def talk(model, loader, client):
    yield


@pytest.mark.parametrize("members", [
    {"before": lambda self, server: server.ask(lambda model, loader, client: 1)},
    {"after": lambda self, server, replies: server.connect(talk, 0)},
    {"train": lambda self, model, loader, client: len([*loader]) if client.round == 2 else None}])
def test_what_the_trial_cannot_see_is_refused_in_its_round(go, members):
    with pytest.raises(fl.BadInput, match="DP-SGD"):
        go(method(**members)(base_optimiser=PRIVATE))


class Keeps(Net):
    features = None

    def forward(self, x):
        self.features = self.body(x)
        return self.head(self.features)


def test_activations_on_the_model_last_only_for_the_loss(go):
    def train(self, model, loader, client):
        start, teacher = model.features, copy.deepcopy(model)
        self.sgd(model, loader, lambda x, y: cross_entropy(model(x) + teacher(x), y) + model.features.square().mean())
        assert model.features is start and teacher.features is start

    go(method(train=train)(base_optimiser=PRIVATE), net=Keeps().double(), rounds=1)


@pytest.mark.release
@pytest.mark.filterwarnings("error:workers = 2")   # the warning that the run stayed in this process
def test_in_worker_processes(go):
    for mine in (method(train=own_loss)(base_optimiser=PRIVATE), method(train=own_adam)(lr=0.01)):
        here, there = (go(mine, fl.OneByOne(workers, plain=True), rounds=2) for workers in (1, 2))
        same(here, there, 0)
        assert marks(here) == marks(there)


def test_batch_norm_is_refused():
    assert experiment(method(train=own_loss)(base_optimiser=PRIVATE), net=net(norm=True)).problems()
