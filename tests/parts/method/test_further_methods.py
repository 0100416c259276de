"""Published methods of different kinds, written from the manual alone, against built-in parts or plain loops."""
# ruff: noqa: F811  (the fixture `go`)

import copy
import math
from types import SimpleNamespace

import pytest
import torch
from torch.func import functional_call
from torch.nn.functional import cross_entropy
from torch.nn.utils import parameters_to_vector, vector_to_parameters

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.engine.build_world import cpu_world

from ...cells import run_cell
from .test_method import CLIENTS, SIZE, UNIFORM, digits, failure, go, kinds, net, same, warned  # noqa: F401

pytestmark = pytest.mark.slow


def flat(model):
    return parameters_to_vector(model.parameters())


@pytest.fixture
def methods():
    """Defined for each test, so that they do not stay in the catalogue."""

    class FedAMP(fl.Method):
        """Huang et al. 2021: each client is drawn towards its own mixture of similar clients' models."""

        alpha: float = 0.1
        sigma: float = 1.0
        mu: float = 1.0

        def transmitted(self, model, head):
            return []

        def before(self, server):
            models = server.state.setdefault("models", flat(server.model).detach().repeat(server.population, 1))
            for i in server.clients:
                attention = self.alpha * torch.exp(-(models - models[i]).square().sum(1) / self.sigma) / self.sigma
                server.send(to=i, cloud=models[i] + attention @ (models - models[i]))

        def train(self, model, loader, client):
            model, cloud = self.personal(model, loader, client), client.received["cloud"]
            self.sgd(model, loader,
                     lambda x, y: client.loss(model, x, y) + self.mu / 2 * (flat(model) - cloud).square().sum())
            client.state["model"] = model.state_dict()
            client.send(weights=flat(model))

        def after(self, server, replies):
            for reply in replies:
                server.state["models"][reply.id] = reply.weights

        def personal(self, model, loader, client):
            model.load_state_dict(client.state.get("model", model.state_dict()))
            return model

    class Oort(fl.Method):
        """Lai et al. 2021: try every client once, then prefer those with high losses that have waited long."""

        count: int = 2

        def before(self, server):
            seen = server.state.setdefault("seen", {})

            def score(i):
                if i not in seen:
                    return math.inf
                utility, last = seen[i]
                return utility + math.sqrt(0.1 * math.log(server.round) / last)

            server.clients = sorted(server.clients, key=score, reverse=True)[:self.count]

        def train(self, model, loader, client):
            squares = []

            def loss(x, y):
                losses = cross_entropy(model(x), y, reduction="none")
                squares.append(losses.detach().square())
                return losses.mean()

            self.sgd(model, loader, loss)
            client.send(utility=client.samples * torch.cat(squares).mean().sqrt())

        def after(self, server, replies):
            for reply in replies:
                server.state["seen"][reply.id] = (reply.utility, server.round)

    class FedLAW(fl.Method):
        """Li et al. 2023: learn the aggregation weights and a shrinking factor on the server's samples."""

        public_samples: int = 20
        server_steps: int = 3

        def after(self, server, replies):
            scores = torch.tensor([reply.weight for reply in replies], dtype=torch.float64).log().requires_grad_()
            log_gamma = scores.new_zeros((), requires_grad=True)
            models = [dict(reply.model.named_parameters()) for reply in replies]

            def merged():
                weights = log_gamma.exp() * scores.softmax(0)
                return {name: sum(w * model[name] for w, model in zip(weights, models, strict=True))
                        for name in models[0]}

            self.sgd([scores, log_gamma], [server.public],
                     lambda x, y: cross_entropy(functional_call(server.model, merged(), x), y),
                     epochs=self.server_steps)
            server.model.load_state_dict(merged(), strict=False)
            server.log(gamma=log_gamma.exp())

    FedDyn = run_cell(fl.source(fl.FedDyn())).MyFedDyn
    return SimpleNamespace(FedDyn=FedDyn, FedAMP=FedAMP, Oort=Oort, FedLAW=FedLAW)


def sampled(run):
    return [event.cohort for event in run.events if isinstance(event, RoundEnded)]


def descend(model, own, penalty=lambda w: 0, steps=2):
    """Full-batch steps on a client's samples. Returns the new model and every sample's loss in every step."""
    (x, y), model, losses = digits(), copy.deepcopy(model), []
    optimiser = torch.optim.SGD(model.parameters(), 0.1)
    for _ in range(steps):
        optimiser.zero_grad()
        losses.append(cross_entropy(model(x[own]), y[own], reduction="none"))
        (losses[-1].mean() + penalty(flat(model))).backward()
        optimiser.step()
    return model, torch.cat(losses).detach()


def with_weights(weights):
    vector_to_parameters(weights.detach().clone(), (model := net()).parameters())
    return model


FULL, SAMPLED = {"batch": None, "epochs": 2}, {"schedule": fl.Synchronous(sampler=fl.UniformSampler(m=3))}


def test_fedamp_equals_a_plain_loop_and_its_messages_are_counted(go, methods):
    run, models = go(methods.FedAMP(**FULL), **SAMPLED), [net() for _ in CLIENTS]
    for cohort in sampled(run):
        before = [flat(model).detach() for model in models]
        for i in cohort:
            shares = [0.1 * math.exp(-(before[i] - w).square().sum()) * (j != i) for j, w in enumerate(before)]
            cloud = (1 - sum(shares)) * before[i] + sum(share * w for share, w in zip(shares, before, strict=True))
            models[i], _ = descend(models[i], CLIENTS[i], lambda w, cloud=cloud: (w - cloud).square().sum() / 2)
    for i, model in enumerate(models):
        same(run.model(client=i), model)
    assert kinds(run) == {"up": {"client message: weights": 3 * SIZE}, "down": {"server message: cloud": 3 * SIZE}}
    assert run.privacy_report()["client message: weights"].bytes == 9 * SIZE


def test_oort_equals_a_plain_loop(go, methods):
    run, model, utility, last = go(methods.Oort(**FULL), rounds=6), net(), torch.full((4,), math.inf), torch.ones(4)
    for round, cohort in enumerate(sampled(run), 1):
        scores = utility + (0.1 * math.log(round) / last).sqrt()
        assert cohort == sorted(scores.argsort(descending=True, stable=True)[:2].tolist())
        total = 0
        for i in cohort:
            trained, losses = descend(model, CLIENTS[i])
            utility[i], last[i] = len(CLIENTS[i]) * losses.square().mean().sqrt(), round
            total += len(CLIENTS[i]) * flat(trained)
        model = with_weights(total / sum(len(CLIENTS[i]) for i in cohort))
    same(run, model)
    assert kinds(run) == {"up": {"update": 2 * SIZE, "client message: utility": 16}, "down": {"model": 2 * SIZE}}


def test_fedlaw_equals_a_plain_loop(go, methods):
    run, model, (x, y) = go(methods.FedLAW(**FULL), **SAMPLED), net(), digits()
    public, clients = public_split(run)
    for cohort in sampled(run):
        models = torch.stack([flat(descend(model, clients[i])[0]).detach() for i in cohort])
        scores, log_gamma = torch.tensor([len(clients[i]) for i in cohort]).double().log(), 0
        for _ in range(3):   # the chain rule by hand
            shares, gamma = scores.softmax(0), math.exp(log_gamma)
            merged = with_weights(gamma * shares @ models)
            gradient = torch.autograd.grad(cross_entropy(merged(x[public]), y[public]), [*merged.parameters()])
            along = gamma * models @ parameters_to_vector(gradient)
            scores, log_gamma = scores - 0.1 * shares * (along - shares @ along), log_gamma - 0.1 * shares @ along
        model = with_weights(math.exp(log_gamma) * scores.softmax(0) @ models)
    same(run, model)
    assert run.history.gamma.iloc[-1] == pytest.approx(math.exp(log_gamma)) != 1


def public_split(run):
    """The indices of the server's samples, and of each client's, which keeps its own."""
    x = cpu_world(run.experiment).common.x.flatten(1)
    return torch.cdist(x, digits()[0].flatten(1).to(x)).argmin(1).tolist(), CLIENTS


@pytest.mark.release
@pytest.mark.parametrize("name", ["FedDyn", "FedAMP", "Oort", "FedLAW"])
def test_each_resumes_bit_for_bit_with_batch_norm(go, methods, name):
    whole, half = (go(getattr(methods, name)(), net=net(norm=True), rounds=rounds, **SAMPLED) for rounds in (4, 2))
    same(whole.model(client=1), half.resume(rounds=4, progress=False).model(client=1), 0)


# --- what went wrong while they were written ------------------------------------------------------------------------


@pytest.mark.parametrize("how", ["nothing transmitted", "all layers local"])
@pytest.mark.parametrize("norm", [False, True])
def test_messages_are_counted_in_a_round_without_an_update(go, how, norm):
    class Tells(fl.Method):
        def train(self, model, loader, client):
            client.send(value=torch.zeros(5))

    class Withholds(Tells):
        def transmitted(self, model, head):
            return ()

        def after(self, server, replies):
            same(replies[0].model, server.previous, 0)

    changes = {"distribute": fl.LocalLayers()} if how == "all layers local" else {}
    run = go(Tells() if changes else Withholds(), net=net(norm), **changes)
    assert run.history.bytes_up.tolist() == [4 * 20] * 3


@pytest.mark.parametrize("hook, body, word", [
    ("before", lambda _, server: server.clients[:2], "server.clients"),
    ("before", lambda _, server: {"lr": 0.1}, "server.send"),
    ("after", lambda _, server, replies: replies[0].model, "server.model"),
    ("after", lambda _, server, replies: {"norm": 1.0}, "server.log")])
def test_a_result_that_would_be_ignored_is_refused(tmp_path, hook, body, word):
    text = failure(tmp_path, hook, body)
    assert f"Faulty.{hook}" in text and word in text and "round 2" in text


def test_a_hook_with_other_arguments_is_refused(go, methods):
    class Misnamed(fl.Method):
        def train(self, model, loader, client):
            self.helper()

        def helper(self):
            pass

        def aggregate(self, models):
            pass

    with pytest.raises(fl.BadInput, match="Misnamed.aggregate"):
        go(Misnamed(), rounds=1)
    assert not warned(go(methods.FedAMP(), rounds=1))
