"""Unmodified Flower strategies as aggregators. The reference is Flower's own server loop over plain PyTorch clients."""

import copy
import json
import random
import threading
import warnings
from collections import Counter, deque
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.common import Code, FitRes, Status, ndarrays_to_parameters, parameters_to_ndarrays
from flwr.server import Server, SimpleClientManager
from flwr.server import strategy as legacy
from flwr.serverapp import strategy as flower
from sklearn.datasets import load_digits
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.flower import strategy_calls
from fedlab_widgets.core.user_code import user_objects

from ..gpu.stand_in import Card

X, Y = (torch.tensor(values) for values in load_digits(return_X_y=True))
X = X / 16
CLIENTS = torch.arange(495).split([20 + 5 * i for i in range(11)])
ROUNDS, LR = 3, 0.3
TASK = fl.from_datasets([TensorDataset(X[i], Y[i]) for i in CLIENTS], test=TensorDataset(X[-50:], Y[-50:]),
                        validation=0)
torch.manual_seed(0)
MODEL = nn.Sequential(nn.Linear(64, 7), nn.Tanh(), nn.Linear(7, 10)).double()
ADAPTIVE = {"eta": 0.01, "beta_1": 0.9, "beta_2": 0.99, "tau": 1e-3}


def initial(model=MODEL):
    return ndarrays_to_parameters([p.detach().numpy() for p in model.parameters()])


def experiment(aggregate, **fields):
    return fl.Experiment(**{"task": TASK, "net": MODEL, "partition": fl.Natural(), "aggregate": aggregate,
                            "local": fl.SGD(lr=LR, batch=None), "rounds": ROUNDS, "precision": "float64"} | fields)


def flat(run):
    return nn.utils.parameters_to_vector(run.model().parameters()).detach().numpy()


@pytest.fixture
def train(tmp_path):
    folders = (tmp_path / str(i) for i in range(99))

    def run(aggregate, on_round=None, **fields):
        return fl.run(experiment(aggregate, **fields), next(folders), progress=False, on_round=on_round)

    return run


def client_step(client, arrays):
    model = copy.deepcopy(MODEL)
    model.load_state_dict(dict(zip(model.state_dict(), map(torch.tensor, arrays), strict=True)))
    loss = nn.functional.cross_entropy(model(X[CLIENTS[client]]), Y[CLIENTS[client]])
    loss.backward()
    torch.optim.SGD(model.parameters(), lr=LR).step()
    return model.state_dict(), loss.float().item()


class Grid:
    def get_node_ids(self):
        return range(len(CLIENTS))

    def push_messages(self, messages):
        self.messages = messages
        for message in messages:
            vars(message.metadata)["_message_id"] = message.object_id   # as Flower's own grids do
        return [message.object_id for message in messages]

    def pull_messages(self, ids):
        replies = []
        for message in sorted(self.messages, key=lambda m: m.metadata.dst_node_id):
            client = message.metadata.dst_node_id
            state, loss = client_step(client, message.content["arrays"].to_numpy_ndarrays())
            metrics = MetricRecord({"num-examples": len(CLIENTS[client]), "train_loss": loss})
            content = {"arrays": ArrayRecord(state)} if message.metadata.message_type == "train" else {}
            replies.append(Message(RecordDict(content | {"metrics": metrics}), reply_to=message))
        return replies


class Proxy:
    def __init__(self, client):
        self.cid = str(client)

    def fit(self, ins, timeout, group_id):
        state, _ = client_step(int(self.cid), parameters_to_ndarrays(ins.parameters))
        return FitRes(Status(Code.OK, ""), ndarrays_to_parameters([t.numpy() for t in state.values()]),
                      len(CLIENTS[int(self.cid)]), {})


def in_flower(strategy):
    if isinstance(strategy, flower.Strategy):
        strategy_calls._identify_task()
        arrays = strategy.start(Grid(), ArrayRecord(MODEL.state_dict()), ROUNDS).arrays.to_numpy_ndarrays()
    else:
        manager = SimpleClientManager()
        for client in range(len(CLIENTS)):
            manager.register(Proxy(client))
        server = Server(client_manager=manager, strategy=strategy)
        server.fit(ROUNDS, None)
        arrays = parameters_to_ndarrays(server.parameters)
    return np.concatenate([array.ravel() for array in arrays])


def old(cls, **settings):
    return cls(initial_parameters=initial(), fraction_evaluate=0, **settings)


STRATEGIES = {
    "FedAvg": flower.FedAvg, "FedMedian": flower.FedMedian, "FedYogi": flower.FedYogi,
    "FedAdam": lambda: flower.FedAdam(**ADAPTIVE), "FedAdagrad": flower.FedAdagrad,
    "FedAvgM": lambda: flower.FedAvgM(server_momentum=0.9), "QFedAvg": lambda: flower.QFedAvg(LR, q=1.0),
    "FedTrimmedAvg": flower.FedTrimmedAvg, "Krum": lambda: flower.Krum(num_malicious_nodes=2),
    "MultiKrum": lambda: flower.MultiKrum(num_malicious_nodes=2, num_nodes_to_select=5),
    "Bulyan": lambda: flower.Bulyan(num_malicious_nodes=2),
    "clipping": lambda: flower.DifferentialPrivacyServerSideFixedClipping(flower.FedAdam(), 0.0, 0.1, len(CLIENTS)),
    "legacy FedAvg": lambda: old(legacy.FedAvg), "legacy FedAdam": lambda: old(legacy.FedAdam, **ADAPTIVE),
    "legacy FedAvgM": lambda: old(legacy.FedAvgM, server_momentum=0.9),
    "legacy Krum": lambda: old(legacy.Krum, num_malicious_clients=2, num_clients_to_keep=4),
}


@pytest.mark.parametrize("name", STRATEGIES)
def test_a_strategy_gives_the_weights_that_it_gives_in_flower(train, name):
    with warnings.catch_warnings():
        warnings.filterwarnings("error", "round")
        ours = flat(train(STRATEGIES[name]()))
    assert np.abs(ours - in_flower(STRATEGIES[name]())).max() < 1e-10


@pytest.mark.parametrize("name, fields, equal", [
    ("FedAvg", {"aggregate": fl.Mean()}, True), ("FedMedian", {"aggregate": fl.Median()}, True),
    ("FedTrimmedAvg", {"aggregate": fl.TrimmedMean(f=2)}, True), ("Krum", {"aggregate": fl.Krum(f=2)}, True),
    ("MultiKrum", {"aggregate": fl.Krum(f=2, select=5)}, False), ("Bulyan", {"aggregate": fl.Bulyan(f=2)}, False),
    ("FedAdam", {"aggregate": fl.Mean(), "server": fl.Adaptive()}, False),
    ("FedYogi", {"aggregate": fl.Mean(), "server": fl.Adaptive(rule="yogi")}, False)])
def test_which_built_in_methods_equal_flowers(train, name, fields, equal):
    distance = np.abs(flat(train(STRATEGIES[name]())) - flat(train(**fields))).max()
    assert distance < 1e-10 if equal else distance > 1e-5


class Remembering(flower.FedAvg):
    """Keeps state of many kinds, all of which enters the model."""

    def __init__(self):
        super().__init__(fraction_train=0.5)
        self.settings = SimpleNamespace(rate=0.1, weights=np.ones(2), seen=Counter("ab"))   # unsaved, but constant
        self.rng, self.stream, self.recent = np.random.default_rng(1), random.Random(2), deque(maxlen=2)

    def aggregate_train(self, server_round, replies):
        arrays, metrics = super().aggregate_train(server_round, replies)
        self.recent.append({(server_round, "x"): torch.tensor(self.rng.random()), 1: np.float32(self.stream.random())})
        self.seen = getattr(self, "seen", set()) | {reply.metadata.src_node_id for reply in replies}
        scale = 1 + sum(float(v) for entry in self.recent for v in entry.values()) / 100 + len(self.seen) / 1000
        return ArrayRecord([array * scale for array in arrays.to_numpy_ndarrays()]), metrics


def forget_objects():
    """As after a restart."""
    user_objects._STORED.clear()


@pytest.mark.parametrize("make", [
    *(STRATEGIES[name] for name in ("FedAdam", "FedAvgM", "QFedAvg", "legacy FedAdam", "legacy FedAvgM")), Remembering,
    lambda: flower.DifferentialPrivacyServerSideAdaptiveClipping(flower.FedYogi(), 0.1, len(CLIENTS))])
def test_a_stateful_strategy_resumes_exactly(train, same_bits, make):
    strategy = make()
    whole, stopped = train(strategy, rounds=4), train(strategy, rounds=4, on_round=lambda result: result.round == 2)
    forget_objects()
    run = fl.open_run(stopped.path).resume(aggregate=make(), net=MODEL, task=TASK, progress=False)
    assert run.status == "finished" and same_bits(run.path, whole.path)


def test_other_settings_are_another_strategy(train, refused):
    assert experiment(flower.FedAdam(eta=0.1)) != experiment(flower.FedAdam(eta=0.2))
    assert experiment(flower.FedAdam(eta=0.1)) == experiment(flower.FedAdam(eta=0.1))
    run = train(flower.FedAdam(eta=0.1), on_round=lambda result: True)
    refused(lambda: run.resume(aggregate=flower.FedAdam(eta=0.2)), "FedAdam", "does not match")
    forget_objects()
    assert fl.open_run(run.path).model(net=MODEL, task=TASK)(X[:2]).shape == (2, 10)


class Counting(flower.FedAvg):
    def __init__(self):
        super().__init__()
        self.rounds = Counter()

    def aggregate_train(self, server_round, replies):
        self.rounds["seen"] += 1
        assert self.rounds["seen"] == server_round
        return super().aggregate_train(server_round, replies)


def test_state_that_cannot_be_saved_runs_with_a_warning_and_refuses_to_resume(train, refused):
    with pytest.warns(UserWarning, match="attribute rounds.*cannot be resumed") as caught:
        run = train(Counting(), on_round=lambda result: result.round == 2)
    assert sum("resumed" in str(w.message) for w in caught) == 1
    before = flat(run)
    refused(lambda: run.resume(progress=False), "Counting", "rounds", "cannot be resumed")
    assert (flat(fl.open_run(run.path)) == before).all()


@pytest.mark.parametrize("make", [lambda: flower.FedAvg(fraction_train=0.3), lambda: legacy.FedAvg(fraction_fit=0.3)])
def test_the_strategy_samples_the_clients_and_only_they_communicate(train, make):
    cohorts = []
    run, full = train(make(), on_round=lambda result: cohorts.append(result.clients)), train(flower.FedAvg())
    assert [len(c) for c in cohorts] == [3] * ROUNDS and cohorts[0] != cohorts[1]
    for column in ("bytes_up", "bytes_down"):
        assert (run.history[column] * 11 == full.history[column] * 3).all()
    assert (flat(train(make())) == flat(run)).all()


class Personal(flower.FedAvg):
    def configure_train(self, server_round, arrays, config, grid):
        return super().configure_train(server_round, ArrayRecord([a * 2 for a in arrays.to_numpy_ndarrays()]), config,
                                       grid)


class Evaluating(flower.FedAvg):
    def aggregate_evaluate(self, server_round, replies):
        return None


@pytest.mark.parametrize("make, fields, words", [
    (lambda: flower.FedProx(proximal_mu=0.1), {}, "'proximal-mu'.*fl.Proximal"),
    (lambda: legacy.FedProx(proximal_mu=0.1), {}, "'proximal_mu'.*fl.Proximal"),
    (lambda: legacy.FedAvg(on_fit_config_fn=lambda r: {"lr": 1 / r}), {}, "'lr'"),
    (lambda: legacy.FedAvg(evaluate_fn=lambda *_: None), {}, "own evaluation"),
    (Evaluating, {}, "own evaluation"), (Personal, {}, "weights other than"),
    (flower.FedAvg, {"net": lambda: nn.Sequential(nn.BatchNorm1d(64), nn.Linear(64, 10))}, "running statistics")])
def test_what_is_ignored_is_reported_once(train, make, fields, words):
    with pytest.warns(UserWarning, match=words) as caught:
        train(make(), **fields)
    assert sum("aggregate = " in str(w.message) for w in caught) == 1


class Misshapen(flower.FedAvg):
    def aggregate_train(self, server_round, replies):
        return ArrayRecord([np.zeros(3)]), None


class Locked(flower.FedAvg):
    def __init__(self):
        super().__init__()
        self.lock = threading.Lock()


@pytest.mark.parametrize("make, fields, words", [
    (lambda: flower.FedAvg, {}, ("is a class", "FedAvg(...)")),
    (Locked, {}, ("cannot be copied",)),
    (Misshapen, {}, ("(3,)", "(7, 64)")),
    (lambda: flower.FedAvg(min_available_nodes=50), {}, ("11 clients", "min_available_nodes")),
    (lambda: legacy.FedAvg(min_available_clients=50), {}, ("11 clients", "min_available_clients")),
    (lambda: legacy.FedAdam(initial_parameters=initial(nn.Linear(64, 10))), {}, ("initial_parameters", "net=model")),
    (lambda: flower.DifferentialPrivacyClientSideFixedClipping(flower.FedAvg(), 1, 1, 11), {}, ("clip", "dp-fedavg")),
    (flower.FedAvg, {"local": fl.SGD(correct=(fl.ControlVariate(),))}, ("aggregate",)),
    (flower.FedAvg, {"privatise": fl.CentralDP(noise_multiplier=1.0)}, ("aggregate",)),
    (lambda: fl.Bucketing(then=flower.FedMedian()), {}, ("nested",))])
def test_what_cannot_work_is_refused(train, refused, make, fields, words):
    refused(lambda: train(make(), **fields), *words)


@pytest.mark.parametrize("fields", [
    {"attack": fl.SignFlip(), "encode": fl.TopK()}, {"distribute": fl.LocalLayers(layers=("2.*",))},
    {"schedule": fl.Synchronous(sampler=fl.UniformSampler(m=5), dropout=0.2)}, {"server": fl.ServerMomentum()},
    {"privatise": fl.LocalDP(noise_multiplier=1.0, secret_noise=False)}], ids=lambda fields: "-".join(fields))
def test_flowers_median_combines_with_other_parts_like_ours(train, fields):
    theirs, ours = train(flower.FedMedian(), **fields), train(fl.Median(), **fields)
    assert theirs.history["loss"].to_numpy() == pytest.approx(ours.history["loss"].to_numpy(), rel=1e-9)
    assert ("strategy_train_loss" in theirs.history) == ("privatise" not in fields)


def test_the_spec_and_the_methods_text_name_the_strategy(train):
    run = train(flower.FedAdam())
    assert json.loads(run.experiment.to_json())["aggregate"]["title"] == "FedAdam"
    assert "Flower strategy FedAdam" in run.methods_text()


def test_a_strategy_on_a_gpu(tmp_path):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), aggregate=flower.FedAdam(), precision="float64")
    with Card():
        there, here = (fl.run(e.changed(rounds=2), out=tmp_path / device, device=device, progress=False).tensor("model")
                       for device in ("cuda", "cpu"))
    assert (there - here).abs().max() < 1e-9
