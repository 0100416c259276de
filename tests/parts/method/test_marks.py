"""What a run of a `Method` reports from what really happened, and hooks on clients with different architectures."""

import json

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded, Warned, from_json

from . import test_method
from .test_method import experiment, same

go = test_method.go


def marks(run):
    return [(event.round, event.mark) for event in run.events if isinstance(event, Warned) and event.mark]


def test_a_mark_is_stored_only_if_there_is_one():
    assert "mark" not in json.loads(Warned(1, "text").to_json())
    for event in (Warned(1, "text"), Warned(1, "text", mark="ignores the optimiser")):
        assert from_json(event.to_json()) == event


@pytest.mark.filterwarnings("ignore:.*bypass the (codec|attack)")
@pytest.mark.slow
@pytest.mark.parametrize("changes, bypassed, by", [
    ({}, 0, "send"), ({"encode": fl.TopK(fraction=0.1)}, 1, "ask"), ({"attack": fl.SignFlip(malicious=(0,))}, 1, "ask"),
    ({"encode": fl.TopK(fraction=0.1), "attack": fl.SignFlip(malicious=(0,))}, 2, "send")])
def test_late_messages_outside_a_codec_or_attack_are_marked_once_with_their_share(go, changes, bypassed, by):
    class Late(fl.Method):
        def train(self, model, loader, client):
            if by == "send" and client.round > 1:
                client.send(values=torch.zeros(500 * client.round))

        def after(self, server, replies):
            if by == "ask" and server.round > 1:
                server.ask(lambda model, loader, client: torch.zeros(500 * client.round), download=False)

    run = fl.open_run(go(Late(), **changes).path).resume(rounds=4, progress=False)
    second = [event for event in run.events if isinstance(event, RoundEnded)][1]
    assert [round for round, _ in marks(run)] == [2] * bypassed
    assert all(f" {round(100 * 4 * 4000 / second.bytes_up)}% " in mark for _, mark in marks(run))


def different(width):
    torch.manual_seed(width)
    return nn.Sequential(nn.Linear(64, width), nn.Tanh(), nn.Linear(width, 10)).double()


DIFFERENT = {"net": [different(5), different(7)], "distribute": fl.LocalLayers()}


def check_own(model, client):
    assert model[2].in_features == (5, 7)[client.id % 2] and client.head == {"2.weight", "2.bias"}


@pytest.mark.filterwarnings("ignore:clients with different models train alone")
@pytest.mark.slow
def test_every_hook_gets_the_clients_own_architecture(go):
    def talk(model, loader, client):
        yield check_own(model, client)

    class Own(fl.Method):
        def transmitted(self, model, head):
            return model[0].state_dict(prefix="0.")

        def summed(self, model):
            return {"unused": (model[2].out_features,)}

        def before(self, server):
            server.ask(lambda model, loader, client: check_own(model, client))
            next(server.connect(talk, 1))

        def train(self, model, loader, client):
            check_own(model, client)
            super().train(model, loader, client)
            return model

        def after(self, server, replies):
            assert [reply.model[2].in_features for reply in replies] == [5, 7, 5, 7]

        def personal(self, model, loader, client):
            check_own(model, client)
            return model

    def train(model, loader, client):
        check_own(model, client)
        fl.Method().train(model, loader, client)

    alone = go(fl.SGD(), **DIFFERENT)
    for run in (go(Own(), **DIFFERENT), go(train, **DIFFERENT)):
        for client in (0, 1):
            same(run.model(client=client), alone.model(client=client))


@pytest.mark.parametrize("changes", [DIFFERENT, {"distribute": fl.LocalLayers()}], ids=["different", "alike"])
def test_feddf_is_refused_where_no_client_receives_its_result(changes):
    [problem] = experiment(fl.FedDF(public_samples=20), **changes).problems()
    assert {"local", "distribute"} <= {*problem.paths}
