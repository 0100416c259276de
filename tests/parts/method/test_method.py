"""`fl.Method`: each hook against plain PyTorch or a built-in part, its bytes, and the settings next to it."""

import copy
import os
import sys
import warnings
from functools import cache

import cloudpickle
import pytest
import torch
from sklearn.datasets import load_digits
from torch import nn
from torch.nn.functional import cross_entropy, one_hot
from torch.nn.utils import parameters_to_vector
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded, Warned

from ...cells import run_cell
from ...gpu.stand_in import Card

CLIENTS = [list(range(a, b)) for a, b in ((0, 20), (20, 65), (65, 96), (96, 160))]
UNIFORM = fl.Mean(weights="uniform")
CENTRAL = {"privatise": fl.CentralDP(epsilon=3, secret_noise=False),
           "aggregate": fl.Mean(weights="uniform", denominator="expected")}


@cache
def digits():
    x, y = load_digits(return_X_y=True)
    return torch.tensor(x[:260] / 16), torch.tensor(y[:260])


class Net(nn.Module):
    def __init__(self, norm=False):
        super().__init__()
        self.body = nn.Sequential(nn.Linear(64, 12), nn.BatchNorm1d(12) if norm else nn.Identity(), nn.Tanh())
        self.head = nn.Linear(12, 10)

    def forward(self, x):
        return self.head(self.body(x))


def net(norm=False):
    torch.manual_seed(0)
    return Net(norm).double()


SIZE = 8 * sum(p.numel() for p in net().parameters())


def experiment(local, **changes):
    x, y = digits()
    task = fl.from_datasets(TensorDataset(x[:160], y[:160]), test=TensorDataset(x[160:], y[160:]), keep_rows=True)
    return fl.Experiment(**{"task": task, "net": net(), "partition": CLIENTS, "local": local, "rounds": 3,
                            "precision": "float64", "evaluate": fl.Evaluation(validation=0)} | changes)


@pytest.fixture
def go(tmp_path):
    folders = (tmp_path / str(i) for i in range(100))
    return lambda local, executor=None, **changes: fl.run(experiment(local, **changes), out=next(folders),
                                                          progress=False, executor=executor)


def flat(model):
    return parameters_to_vector(model.parameters()).detach()


def same(a, b, tolerance=1e-12):
    a, b = (each.model() if isinstance(each, fl.Run) else each for each in (a, b))
    floats = [[t for t in each.state_dict().values() if t.is_floating_point()] for each in (a, b)]
    torch.testing.assert_close(*floats, rtol=0, atol=tolerance)


def kinds(run):
    return [event.bytes_by_kind for event in run.events if isinstance(event, RoundEnded)][-1]


def warned(run):
    return [event.text for event in run.events if isinstance(event, Warned)]


@pytest.fixture
def Scaffold():
    class Scaffold(run_cell(fl.source(fl.SCAFFOLD())).MyScaffold):
        def after(self, server, replies):
            super().after(server, replies)
            server.log(c_norm=server.state["c"].norm())

    return Scaffold


def mean_loss(model, loader, client):
    client.state["asked"] = client.state.get("asked", 0) + 1
    return torch.cat([cross_entropy(model(x), y, reduction="none") for x, y in loader]).mean().detach()


@pytest.fixture
def Highest():
    class Highest(fl.Method):
        def before(self, server):
            losses = torch.stack(server.ask(mean_loss))
            server.clients = [server.clients[i] for i in losses.argsort(descending=True)[:2]]

    return Highest


# --- the hooks ------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("model", [net(norm=True), fl.MLP()], ids=["batch norm", "built-in"])
def test_without_hooks_and_with_the_default_train_it_is_fedavg(go, model):
    class Empty(fl.Method):
        pass

    class Inherits(fl.Method):
        def train(self, model, loader, client):
            return super().train(model, loader, client)

    settings = {"lr": 0.2, "epochs": 2, "batch": 16}
    fedavg, empty, inherits = (go(local(**settings), net=model) for local in (fl.SGD, Empty, Inherits))
    same(fedavg, empty, 0)
    same(fedavg, inherits)
    assert kinds(fedavg) == kinds(empty) == kinds(inherits)
    assert inherits.history.train_loss.tolist() == pytest.approx(fedavg.history.train_loss.tolist())


@pytest.mark.slow
@pytest.mark.parametrize("changes", [{"schedule": fl.Synchronous(dropout=0.4)}, {"server": fl.Adaptive()}],
                         ids=["dropouts", "adam"])
def test_scaffold_equals_the_built_in_in_weights_and_bytes(go, Scaffold, changes):
    ours = go(Scaffold(epochs=2), rounds=4, **changes)
    built_in = go(fl.SGD(epochs=2, correct=fl.ControlVariate()), rounds=4, **changes)
    same(ours, built_in, 1e-10)
    for column in ("bytes_up", "bytes_down"):
        assert ours.history[column].tolist() == built_in.history[column].tolist()
    assert [view.values[0] for _, view in ours.views["c_norm"]] == ours.history.c_norm.tolist() != [0] * 4
    torch.testing.assert_close(ours.state()["c"], built_in.tensor("memory/local/shared/0.c"))
    first = int(built_in.tensor("memory/local/own/0.c/ids")[0])
    torch.testing.assert_close(ours.state(first)["c"], built_in.tensor("memory/local/own/0.c/rows", first))
    with pytest.raises(fl.BadInput):
        built_in.state()
    assert ours.privacy_report()["client message: change"].bytes == ours.history.bytes_up.sum() / 2


@pytest.mark.slow
def test_it_resumes_bit_for_bit_and_runs_in_any_executor(go, Scaffold, Highest):
    for method in (Scaffold(), Highest()):
        whole, half = go(method, rounds=3), go(method, rounds=2)
        same(whole, fl.open_run(half.path).resume(rounds=3, progress=False), 0)
        same(whole, go(method, fl.OneByOne(workers=1, plain=True), rounds=3))


@pytest.mark.slow
def test_chosen_clients_train_and_asked_ones_download(go, Highest):
    run, (x, y), model = go(Highest(batch=None), rounds=1), digits(), net()
    losses = torch.stack([cross_entropy(model(x[own]), y[own]) for own in CLIENTS])
    chosen = losses.topk(2).indices.sort().values.tolist()
    pooled = [i for client in chosen for i in CLIENTS[client]]
    cross_entropy(model(x[pooled]), y[pooled]).backward()
    torch.optim.SGD(model.parameters(), 0.1).step()
    same(run, model)
    assert kinds(run) == {"up": {"client message: mean_loss": 4 * 8, "update": 2 * SIZE},
                          "down": {"model": 2 * SIZE, "server message: model": 2 * SIZE}}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*no client participated")
@pytest.mark.parametrize("asks, warnings", [(True, 0), (False, 3)])
def test_a_round_in_which_clients_only_answer_is_not_empty(go, asks, warnings):
    class Count(fl.Method):
        def before(self, server):
            if asks:
                server.ask(lambda model, loader, client: client.samples, download=False)
            server.clients = []

    assert len(warned(go(Count()))) == warnings


@pytest.mark.slow
@pytest.mark.parametrize("trains", [False, True])
def test_client_state_is_shared_by_ask_train_and_ask_again(go, trains):
    def visit(model, loader, client):
        assert model is None
        client.state["seen"] = [*client.state.get("seen", []), client.received["where"]]
        return client.state["seen"]

    class Visits(fl.Method):
        def before(self, server):
            server.ask(visit, download=False, where="b")
            server.clients.remove(2)

        def after(self, server, replies):
            answers = server.ask(visit, [2, 0], download=False, where="a")
            assert [*map("".join, answers)] == ["ba" * server.round, ("bta" if trains else "ba") * server.round]
            server.log(checked=1)

    class Trains(Visits):
        def train(self, model, loader, client):
            client.state["seen"].append("t")

    run = go(Trains() if trains else Visits())
    assert run.history.checked.tolist() == [1, 1, 1]
    assert kinds(run)["down"] == {"model": 3 * SIZE, "server message: where": 6}


@pytest.mark.slow
def test_each_client_gets_its_own_copy_of_its_own_messages(go):
    class Mail(fl.Method):
        def before(self, server):
            everyone = torch.zeros(3)
            server.send(everyone=everyone, nested={"a": [1, "xy", None]})
            everyone += 5
            server.send(to=1, only=2.5)

        def train(self, model, loader, client):
            client.received["everyone"] += 1
            client.send(got=client.received)

        def after(self, server, replies):
            assert [(reply.id, reply.samples, reply.got.get("only")) for reply in replies] == [
                (0, 20, None), (1, 45, 2.5), (2, 31, None), (3, 64, None)]
            assert all(reply.got["everyone"].tolist() == [1, 1, 1] for reply in replies)
            assert replies[0].got["nested"] == {"a": [1, "xy", None]} and replies[0].weight == 20 / 160

    assert kinds(go(Mail()))["down"] == {"model": 4 * SIZE, "server message: everyone": 48,
                                         "server message: nested": 40, "server message: only": 8}


@pytest.mark.slow
@pytest.mark.parametrize("changes", [
    {"net": net(norm=True)}, {"encode": fl.TopK(fraction=0.1)}, {"attack": fl.SignFlip(malicious=(1,))},
    {"privatise": fl.LocalDP(noise_multiplier=1.0, secret_noise=False)}],
    ids=["batch norm", "top-k", "attack", "local DP"])
def test_replies_hold_the_models_that_were_aggregated(go, changes):
    class Again(fl.Method):
        def after(self, server, replies):
            mean = {name: sum(reply.weight * reply.model.state_dict()[name] for reply in replies)
                    for name, tensor in server.model.state_dict().items() if tensor.is_floating_point()}
            server.model = server.previous
            server.model.load_state_dict(mean, strict=False)

    same(go(Again(), rounds=2, **changes), go(fl.SGD(), rounds=2, **changes), 1e-10)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*Halves.train ignores")
def test_the_server_may_change_the_model_before_and_after(go):
    class Halves(fl.Method):
        def before(self, server):
            server.model.head.bias.data.fill_(server.round)

        def train(self, model, loader, client):
            return {"bias": model.head.bias.mean()}

        @torch.no_grad()
        def after(self, server, replies):
            server.model.head.weight /= 2

    run = go(Halves())
    assert run.history.train_bias.tolist() == [1, 2, 3]
    torch.testing.assert_close(run.model().head.weight, net().head.weight / 8)


@pytest.mark.slow
def test_public_samples_are_copied_from_the_clients(go):
    class Public(fl.Method):
        public_samples: int = 30

        def after(self, server, replies):
            x, y = server.public
            server.log(public=len(x), private=server.samples.sum(),
                       before=self.sgd(server.model, [(x, y)], lambda x, y: cross_entropy(server.model(x), y)))

    assert go(Public()).history[["public", "private"]].iloc[0].tolist() == [30, 160]


class Favourite(nn.Module):
    def __init__(self, label):
        super().__init__()
        self.label = label

    def forward(self, x):
        return one_hot(torch.full((len(x),), self.label, device=x.device), 10).to(x)


@pytest.mark.slow
def test_personal_modules_of_any_architecture_are_evaluated_and_exported(go):
    class Guess(fl.Method):
        def personal(self, model, loader, client):
            client.state["leak"] = 1
            return Favourite(client.id)

    evaluate = fl.Evaluation(validation=0.3)
    run, fedavg, (x, y) = go(Guess(), evaluate=evaluate), go(fl.SGD(), evaluate=evaluate), digits()
    same(run, fedavg, 0)
    assert run.history.accuracy.iloc[-1] == pytest.approx(float((y[160:] < 4).sum()) / 400)
    assert run.history.shared_accuracy.tolist() == pytest.approx(fedavg.history.accuracy.tolist())
    assert run.model(client=2).label == 2
    assert {*map(int, run.predict(x[:5], client=3))} == {3}


@pytest.mark.slow
def test_personal_sees_the_clients_state_and_equals_local_layers(go):
    class OwnHead(fl.Method):
        def transmitted(self, model, head):
            return model.state_dict().keys() - head

        def train(self, model, loader, client):
            super().train(self.personal(model, loader, client), loader, client)
            client.state["head"] = {name: model.state_dict()[name] for name in client.head}

        def personal(self, model, loader, client):
            model.load_state_dict(client.state.get("head", {}), strict=False)
            return model

    settings = {"evaluate": fl.Evaluation(validation=0.3), "net": net(norm=True)}
    ours, fedper = go(OwnHead(), **settings), go(fl.SGD(), distribute=fl.LocalLayers(layers=["@head"]), **settings)
    same(ours.model(client=1), fedper.model(client=1))
    assert kinds(ours) == kinds(fedper)
    for column in ("accuracy", "mean_client", "worst_client"):
        assert ours.history[column].tolist() == pytest.approx(fedper.history[column].tolist(), nan_ok=True)


@pytest.fixture
def Moments():
    class Moments(fl.Method):
        def transmitted(self, model, head):
            return ()

        def summed(self, model):
            return {"total": (8, 8), "count": ()}

        def train(self, model, loader, client):
            client.send(total=sum(x.sum(0) for x, _ in loader).view(8, 8), count=client.samples)

        def after(self, server, replies):
            server.log(total=server.sums["total"].sum(), count=server.sums["count"])

    return Moments


@pytest.mark.filterwarnings("ignore:secure aggregation hides the updates")
@pytest.mark.filterwarnings("ignore:.*the attack may only slow down training")
@pytest.mark.slow
def test_summed_values_travel_with_the_update(go, Moments):
    total, run = float(digits()[0][:160].sum()), go(Moments())
    assert run.history[["total", "count"]].iloc[-1].tolist() == pytest.approx([total, 160])
    assert kinds(run) == {"up": {"update": 4 * 65 * 8}, "down": {}}
    same(run, net(), 0)
    masked = go(Moments(), rounds=1, encode=fl.SecureAggregation(), aggregate=UNIFORM)
    assert masked.history.total.iloc[-1] == pytest.approx(total, rel=1e-4)
    private = go(Moments(), **CENTRAL)
    assert private.history.epsilon.iloc[-1] == pytest.approx(3, abs=0.01) and private.history["count"].abs().max() < 50
    flipped = go(Moments(), rounds=1, attack=fl.SignFlip(malicious=(3,), scale=1))
    assert flipped.history["count"].iloc[0] == pytest.approx(160 - 128)
    assert go(Moments(), rounds=1, encode=fl.TopK(fraction=0.5)).history.total.iloc[0] < total


@pytest.mark.slow
def test_a_connection_splits_training_and_counts_what_crosses(go):
    class Split(fl.Method):
        def transmitted(self, model, head):
            return ()

        def client_side(self, body, loader, client):
            for x, y in loader:
                client.send(activations=(z := body(x)), labels=y)
                yield
                self.sgd(body, [(z, client.received["gradient"])], lambda z, g: (z * g).sum())
                client.state["steps"] = client.state.get("steps", 0) + 1

        def before(self, server):
            head = server.model.head
            for i in server.clients:
                for reply in (link := server.connect(self.client_side, i, holds=server.model.body)):
                    z = reply.activations.requires_grad_()
                    self.sgd(head, [(z, reply.labels)], lambda z, y: cross_entropy(head(z), y))
                    link.send(gradient=z.grad)

        def train(self, model, loader, client):
            return {"steps": client.state["steps"]}

    run, (x, y), model = go(Split(batch=None)), digits(), net()
    for own in CLIENTS * 3:
        model.zero_grad()
        cross_entropy(model(x[own]), y[own]).backward()
        torch.optim.SGD(model.parameters(), 0.1).step()
    same(run, model)
    assert run.history.train_steps.tolist() == [1, 2, 3]
    assert kinds(run) == {"up": {"client message: activations": 160 * 12 * 8, "client message: labels": 160 * 8},
                          "down": {"server message: gradient": 160 * 12 * 8}}


@pytest.mark.slow
def test_clients_without_a_batch_are_left_out_of_the_hooks(go, Scaffold, Highest):
    settings = {"net": net(norm=True), "partition": [[0], *CLIENTS[1:]]}   # BatchNorm cannot train on one sample
    assert kinds(go(Scaffold(), **settings))["up"]["client message: change"] == 3 * (SIZE + 24 * 8)
    assert kinds(go(Highest(), **settings))["up"]["client message: mean_loss"] == 3 * 8


@pytest.mark.slow
def test_random_draws_in_every_hook_repeat_and_leave_the_callers_generator_alone(go):
    class Noisy(fl.Method):
        def before(self, server):
            server.log(a=torch.rand(()), b=sum(server.ask(lambda model, loader, client: torch.rand(()))))

        def after(self, server, replies):
            server.log(c=torch.rand(()))

    e, state = experiment(Noisy()), torch.get_rng_state()
    first, second = ([event.training for event in fl.stream(e) if isinstance(event, RoundEnded)] for _ in range(2))
    assert first == second and len({value for round in first for value in round.values()}) == 9
    assert torch.equal(state, torch.get_rng_state())


# --- on other hardware ----------------------------------------------------------------------------------------------


@pytest.fixture
def methods(Scaffold, Highest, Moments):
    class OwnBias(fl.Method):
        def train(self, model, loader, client):
            super().train(model, loader, client)
            client.state["bias"] = model.head.bias

        def personal(self, model, loader, client):
            model.head.bias.data = client.state.get("bias", model.head.bias)
            return nn.Sequential(model)

        def after(self, server, replies):
            server.model.head.bias.data = replies[0].model.head.bias

    return Scaffold(), Highest(), Moments(), OwnBias()


def outcome(run):
    return run.history.drop(columns="seconds").to_dict("list")


@pytest.mark.slow
def test_on_a_gpu_it_gives_the_results_of_the_cpu(tmp_path, methods):
    for i, method in enumerate(methods):
        e = experiment(method, net=net(norm=True), evaluate=fl.Evaluation(validation=0.2), partition=CLIENTS[:3],
                       rounds=2)
        here = fl.run(e, out=tmp_path / f"cpu{i}", progress=False, device="cpu")
        with Card():
            there = fl.run(e.changed(rounds=1), out=tmp_path / f"gpu{i}", progress=False, device="cuda")
            there = there.resume(rounds=2, progress=False)
        same(here, there, 1e-10)
        assert kinds(here) == kinds(there) and outcome(here)["mean_client"] == outcome(there)["mean_client"]


def elsewhere(go, methods, executor):
    class Where(fl.Method):
        def train(self, model, loader, client):
            return {"pid": os.getpid()}

    for method in methods:
        here, there = go(method, fl.OneByOne(1, plain=True)), go(method, executor)
        same(here, there, 0)
        assert kinds(here) == kinds(there)
    assert go(Where(), executor).history.train_pid.iloc[-1] != os.getpid()


@pytest.fixture
def by_value():
    """This file's code travels as that of a notebook cell does."""
    cloudpickle.register_pickle_by_value(sys.modules[__name__])
    yield
    cloudpickle.unregister_pickle_by_value(sys.modules[__name__])


@pytest.mark.release
@pytest.mark.filterwarnings("error:workers = 2")   # the warning that the run stayed in this process
def test_in_worker_processes(go, methods):
    elsewhere(go, methods, fl.OneByOne(2, plain=True))


@pytest.mark.release
def test_on_ray(go, methods, ray_home, by_value, monkeypatch):
    ray = pytest.importorskip("ray")
    monkeypatch.setenv("RAY_USAGE_STATS_ENABLED", "0")
    ray.init("local", num_cpus=1, include_dashboard=False, object_store_memory=80 * 2**20, _temp_dir=ray_home)
    try:
        elsewhere(go, methods, fl.Ray(way="plain", chunk=2))
    finally:
        ray.shutdown()


# --- as a part ------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_settings_are_validated_saved_and_described(go, Scaffold, refused):
    assert fl.catalogue("local")["scaffold"] is Scaffold
    e = experiment(Scaffold(lr=0.3))
    assert fl.Experiment.from_json(e.to_json()).local == Scaffold(lr=0.3) == e.changed(**{"local.lr": 0.3}).local
    refused(lambda: Scaffold(lr=-1), "lr", "-1")
    refused(lambda: Scaffold(lr="fast"), "lr", "fast")
    refused(lambda: Scaffold(mu=1), "mu")
    assert "Scaffold (lr = 0.3" in go(Scaffold(lr=0.3)).methods_text()
    assert not (forecast := e.forecast()).exact and forecast.omitted
    assert copy.deepcopy(e.local) == e.local


@pytest.mark.slow
def test_a_setting_that_the_code_never_reads_is_refused(go, Scaffold):
    class OneEpoch(fl.Method):
        def train(self, model, loader, client):
            self.sgd(model, loader, lambda x, y: client.loss(model, x, y), epochs=1)

    with pytest.raises(fl.BadInput, match="epochs = 5"):
        go(OneEpoch(epochs=5, lr=0.3))
    assert not warned(go(OneEpoch(lr=0.3))) and not warned(go(Scaffold(epochs=5)))


@pytest.mark.slow
@pytest.mark.parametrize("method", ["Scaffold", pytest.param("Highest", marks=pytest.mark.release)])
def test_it_keeps_the_contracts_of_a_part(request, method):
    fl.check_part(request.getfixturevalue(method))   # raises for a broken contract


# --- privacy --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_server_state_and_downloads_are_valid_under_central_dp(go):
    class Momentum(run_cell(fl.source(fl.FedAvgM())).MyFedAvgM):
        def before(self, server):
            server.send(round=server.round)

    ours, built_in = go(Momentum(), **CENTRAL), go(fl.SGD(), server=fl.ServerMomentum(beta=0.9), **CENTRAL)
    same(ours, built_in, 1e-10)
    assert ours.history.epsilon.tolist() == built_in.history.epsilon.tolist()


def failure(tmp_path, hook, body, **changes):
    """The error of a method whose `hook` runs `body` in round 2. The first round must be saved."""
    def in_round_two(self, *arguments):
        holder = arguments[0 if hook in ("before", "after") else 2]
        result = body(self, *arguments) if holder.round == 2 else None
        return arguments[0] if hook == "personal" and holder.round != 2 else result

    method = type("Faulty", (fl.Method,), {hook: in_round_two, "__module__": __name__})
    with pytest.raises(fl.BadInput) as caught, warnings.catch_warnings():
        warnings.simplefilter("ignore")
        fl.run(experiment(method(batch=None), **changes), out=tmp_path / "run", progress=False)
    assert fl.open_run(tmp_path / "run").history["round"].tolist()[:1] == [1]
    return f"{caught.value} {' '.join(caught.value.__notes__)}"


def ask(server, *arguments, **values):
    return server.ask(lambda model, loader, client: 1, *arguments, **values)


LOCAL, SECURE = {"privatise": fl.LocalDP(noise_multiplier=1.0)}, {"encode": fl.SecureAggregation()}
FAULTS = {
    "send under central DP": ("train", lambda _, m, loader, c: c.send(n=1), CENTRAL, "n=", "CentralDP", "client 0"),
    "send under local DP": ("train", lambda _, m, loader, c: c.send(n=1), LOCAL, "n=", "LocalDP", "client 0"),
    "ask under DP": ("before", lambda _, s: ask(s, [0]), LOCAL, "server.ask", "LocalDP"),
    "cohort under central DP": ("before", lambda _, s: len(s.clients), CENTRAL, "server.clients"),
    "sample counts under central DP": ("after", lambda _, s, r: s.samples, CENTRAL, "server.samples"),
    "replies under central DP": ("after", lambda _, s, replies: [*replies], CENTRAL, "replies"),
    "number of replies under central DP": ("after", lambda _, s, replies: len(replies), CENTRAL, "replies"),
    "models under secure aggregation": ("after", lambda _, s, r: r[0].model, SECURE, "reply.model"),
    "a module as a message": ("train", lambda _, m, loader, c: c.send(net=m), {}, "net", "Net", "client 0"),
    "an object in a message": ("before", lambda _, s: s.send(a={"b": [object()]}), {}, "a['b'][0]", "object"),
    "a sparse tensor": ("before", lambda _, s: s.send(a=torch.eye(2).to_sparse()), {}, "sparse"),
    "an object as an answer": ("before", lambda _, s: s.ask(lambda m, loader, c: m), {}, "Net", "client 0"),
    "an object in server state": ("after", lambda _, s, r: s.state.update(f=print), {}, "server.state['f']"),
    "an object in client state": ("train", lambda _, m, loader, c: c.state.update(m=m), {}, "client.state['m']"),
    "nothing received": ("train", lambda _, m, loader, c: c.received["c"], {}, "'c'", "server.send", "client 0"),
    "nothing replied": ("after", lambda _, s, r: r[1].dc, {}, "'dc'", "client 1"),
    "no server state": ("before", lambda _, s: s.state["c"], {}, "server.state", "'c'"),
    "no client state": ("personal", lambda _, m, loader, c: c.state["c"], {}, "client.state", "client 0"),
    "no sums": ("after", lambda _, s, r: s.sums["n"], {}, "'n'", "summed"),
    "unknown receiver": ("before", lambda _, s: s.send(to=9, a=1), {}, "to = 9"),
    "negative receiver": ("before", lambda _, s: s.send(to=-1, a=1), {}, "to = -1"),
    "unknown client": ("before", lambda _, s: setattr(s, "clients", [0, 4]), {}, "server.clients = 4"),
    "appended client": ("before", lambda _, s: s.clients.append(7), {}, "server.clients = 7"),
    "a client by name": ("before", lambda _, s: ask(s, ["a"]), {}, "'a'"),
    "a client twice": ("before", lambda _, s: setattr(s, "clients", [1, 1]), {}, "twice"),
    "a client that was not sampled": ("before", lambda _, s: setattr(s, "clients", range(4)),
                                      {"schedule": fl.Synchronous(sampler=fl.UniformSampler(m=2))}, "sampled"),
    "sending with fine-tuning": ("before", lambda _, s: s.send(a=1), {"personalise": fl.FineTune()}, "FineTune"),
    "sending too late": ("after", lambda _, s, r: s.send(a=1), {}, "server.send", "before"),
    "choosing too late": ("after", lambda _, s, r: setattr(s, "clients", [0]), {}, "server.clients", "before"),
    "sending twice": ("train", lambda _, m, loader, c: [c.send(a=i) for i in (1, 2)], {}, "twice"),
    "a reserved name": ("train", lambda _, m, loader, c: c.send(model=1), {}, "reply.model"),
    "an uncounted closure": ("before", lambda _, s: s.ask(lambda m, loader, c: s.round), {}, "variable s"),
    "state on self": ("before", lambda self, s: setattr(self, "_c", 1), {}, "self._c", "server.state"),
    "a standard column": ("before", lambda _, s: s.log(accuracy=1), {}, "accuracy"),
    "a vector in the log": ("after", lambda _, s, r: s.log(a=torch.ones(2)), {}, "a = "),
    "no module": ("personal", lambda _, m, loader, c: None, {}, "personal", "NoneType", "client 0"),
    "weights as the model": ("after", lambda _, s, r: setattr(s, "model", {}), {}, "server.model", "dict"),
    "another architecture": ("after", lambda _, s, r: setattr(s, "model", nn.Linear(2, 2)), {}, "body.0.weight"),
    "no public samples": ("after", lambda _, s, r: s.public, {}, "public_samples"),
    "connecting without yield": ("before", lambda _, s: s.connect(mean_loss, 0), {}, "yield"),
}


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_bad_input_names_the_value_and_the_round_and_keeps_earlier_rounds(tmp_path, fault):
    hook, body, changes, *words = FAULTS[fault]
    text = failure(tmp_path, hook, body, **changes)
    assert all(word in text for word in (*words, "round 2")), text


@pytest.mark.filterwarnings("ignore:.*the messages change")
@pytest.mark.filterwarnings("ignore:secure aggregation hides the updates")
@pytest.mark.slow
def test_messages_that_attacks_and_masks_miss_are_named(go, Scaffold):
    for changes in ({"attack": fl.SignFlip(malicious=(0,)), "aggregate": fl.Median()}, SECURE):
        assert sum("messages change" in text for text in warned(go(Scaffold(), **changes))) == 1


@pytest.mark.slow
def test_what_cannot_work_is_refused_before_the_run(refused, Highest, Scaffold):
    class Personal(fl.Method):
        sends_messages = reads_replies = True

        def personal(self, model, loader, client):
            return model

    class Unknown(fl.Method):
        def transmitted(self, model, head):
            return ["tail.weight"]

    for changes in (LOCAL, CENTRAL, SECURE, {"personalise": fl.FineTune()}):
        refused(lambda changes=changes: experiment(Personal(), **changes), "Personal")
    refused(lambda: experiment(Highest(), schedule="buffered_async", distribute="last_sent"), "Highest", "Synchronous")
    assert "tail.weight" in experiment(Unknown()).problems()[0]
    refused(lambda: type("Short", (fl.Method,), {"train": lambda self, model, loader: None}), "Short.train", "client")
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        refused(lambda: type("Clash", (fl.Method,), {"__annotations__": {"personal": int}, "personal": 1,
                                                     "__module__": __name__}), "personal")


def test_the_base_class_is_no_method():
    with pytest.raises(fl.BadInput, match="subclass"):
        fl.Experiment(local=fl.Method())


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*Measures.train ignores")
def test_total_lr_is_the_distance_that_a_constant_unit_gradient_moves_a_weight(go):
    class Measures(fl.Method):
        def train(self, model, loader, client):
            bias = model.head.bias
            start = bias[0].item()
            for options in ({}, {}, {"lr": 0.03, "momentum": 0.2}):
                self.sgd(model, loader, lambda x, y: bias[0], **options)
            return {"moved": start - bias[0].item(), "total_lr": client.total_lr}

    last = go(Measures(base_optimiser=fl.SGD(momentum=0.6)), rounds=1).history.iloc[-1]
    assert 0 < last.train_moved == pytest.approx(last.train_total_lr)
