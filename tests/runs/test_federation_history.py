"""What the stage draws is what the run did: clients, roles, bytes, links, noise and rejections."""

from dataclasses import replace

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded, from_json
from fedlab_widgets.core.federation_format import pack, unpack
from fedlab_widgets.runs.report.federation_history import FederationHistory
from fedlab_widgets.runs.store.replay import once
from fedlab_widgets.widgets.state.settings.partition_preview import Preview

pytestmark = pytest.mark.slow

BASE = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=8), net=fl.MLP(hidden=(16,)), rounds=2,
                     evaluate=fl.Evaluation(clients=3, readings=()))
MODEL = 4 * 1210
PRIVATE = fl.Mean(weights="uniform", denominator="expected")


def heard(e, events=None):
    history = FederationHistory(e)
    for event in fl.stream(e) if events is None else events:
        history.hear(from_json(event.to_json()))
    return history


def without_record(events):
    return [replace(event, **dict.fromkeys(vars(event).keys() & {"federation", "exchange"})) for event in events]


def gossip(topology, **more):
    return {"aggregate": fl.Gossip(topology=topology), "distribute": "own_models", **more}


CASES = {
    "dropouts": {"schedule.dropout": 0.4},
    "sparse": {"encode": "nonzero"},
    "secure": {"encode": "secure_aggregation", "schedule.dropout": 0.2},
    "roles": {"partition.clients": 300, "schedule.clients": tuple(range(1, 300, 2)), "attack": "sign_flip"},
    "relabelled": {"partition": "permuted_labels"},
    "distorted": {"partition": "distorted"},
    "ring": gossip("ring", **{"schedule.clients": (0, 2, 3, 7)}),
    "one peer": gossip("one_peer"),
    "tree": {"network": fl.AggregatorTree(capacity=4, fan_in=2)},
}
RECIPES = ("vertical", "fedbuff", "power-of-choice", "fedamd", "learned-links")


@pytest.mark.parametrize("case", [*CASES, *RECIPES])
def test_the_preview_is_recorded_and_bytes_add_up(case, shortened):
    e = BASE.changed(**CASES[case]) if case in CASES else shortened(case)
    events = [*fl.stream(e)]
    history, old = heard(e, events), heard(e, without_record(events))
    assert history.at(0) == (Preview.federation(e), None)
    for ended in (event for event in events if isinstance(event, RoundEnded)):
        federation, exchange = history.at(ended.round)
        assert federation is history.at(0)[0] and exchange.exact and exchange.cohort == {*ended.cohort}
        assert (sum(exchange.up.values()), sum(exchange.down.values())) == (ended.bytes_up, ended.bytes_down)
        assert sum(exchange.edges.values()) == (ended.bytes_up if federation.form == "peers" else 0)
        before, means = old.at(ended.round)
        assert (before.count, before.form, means.exact) == (federation.count, federation.form, False)
        assert before.sizes == [federation.sizes[i] for i in before.ids]
        assert "exchange" not in ended.fixed() | ended.columns()


def test_each_client_has_its_own_bytes():
    class Talkative(fl.Method):
        def train(self, model, loader, client):
            client.send(values=torch.zeros(100 * client.id))

    exchange = heard(BASE.changed(local=Talkative(), **CASES["dropouts"])).at(1)[1]
    assert 1 < exchange.participants < 8 and exchange.down == dict.fromkeys(range(8), MODEL)
    assert exchange.up == {i: MODEL + 400 * i for i in exchange.cohort}


def test_a_plain_total_is_spread_and_marked():
    e = fl.recipe("modest").changed(rounds=1)
    events = [*fl.stream(e)]
    exchange, ended = heard(e, events).at(1)[1], next(event for event in events if isinstance(event, RoundEnded))
    assert not exchange.exact and sum(exchange.up.values()) == ended.bytes_up
    assert len({receiver for _, receiver in exchange.edges}) == 1


def test_links_and_hierarchies_follow_the_round():
    history = heard(BASE.changed(**CASES["one peer"]))
    assert {*history.at(0)[0].edges} == history.at(1)[1].edges.keys() != history.at(2)[1].edges.keys()
    federation, exchange = heard(BASE.changed(**CASES["tree"], **{"schedule.clients": (0, 1, 3, 4, 7)})).at(1)
    assert federation.tree == exchange.tree == [[[0, 1], [3, 4], [7]], [[0, 1], [2]], [[0, 1]]]
    assert exchange.forwarded == MODEL


def test_more_clients_than_are_described():
    e = BASE.changed(partition=fl.Reuse(clients=2500, of=fl.IID(clients=200)), attack="sign_flip", rounds=1)
    federation, exchange = heard(e).at(1)
    assert federation == Preview.federation(e) and federation.ids == range(0, 2500, 3)
    assert (exchange.participants, exchange.rejected) == (2500, frozenset())
    assert exchange.up == dict.fromkeys(federation.ids, MODEL)


@pytest.mark.parametrize("clients,kept,hidden", [(100, 1, 16), (8, 5, 400), (100, 70, 400), (1000, 700, 64)])
def test_rejections_of_a_users_aggregator(clients, kept, hidden):
    chosen = torch.randperm(clients, generator=torch.Generator().manual_seed(0))[:kept]
    e = BASE.changed(partition=fl.IID(clients=clients), net=fl.MLP(hidden=(hidden,)), rounds=1,
                     aggregate=lambda updates, weights: updates[chosen].mean(0))
    assert heard(e).at(1)[1].rejected == {*range(clients)} - {*chosen.tolist()}


@pytest.mark.parametrize("select", [1, 60])
def test_krum_rejects_the_attackers_among_100(select):
    federation, exchange = heard(BASE.changed(partition=fl.IID(clients=100), aggregate=fl.Krum(f=20, select=select),
                                              attack=fl.SignFlip(scale=10), rounds=1)).at(1)
    assert len(federation.malicious) == 20 and federation.malicious < exchange.rejected
    assert len(exchange.rejected) == 100 - select


@pytest.mark.parametrize("clients", [10, 100, 101])
def test_a_median_only_reduces(clients):
    e = BASE.changed(partition=fl.IID(clients=clients), aggregate="median", attack=fl.GaussianNoise(std=100), rounds=1)
    federation, exchange = heard(e).at(1)
    assert federation.malicious <= exchange.reduced and not exchange.rejected


@pytest.mark.parametrize("changes", [
    {"aggregate": lambda updates, weights: updates.mean(0).tanh() ** 3, "partition.clients": 100},
    {"aggregate": lambda updates, weights: 0 * updates[0]},
    {"aggregate": fl.Krum(select=150), "partition.clients": 200, "net.hidden": (2,)},   # too few coordinates
    {"aggregate": "krum", "evaluate.record_updates": False}, gossip("ring")])
def test_unknown_rejections_are_not_guessed(changes):
    assert heard(BASE.changed(rounds=1, **changes)).at(1)[1].rejected is None


@pytest.mark.parametrize("changes,noise", [
    ({"privatise": "central_dp", "aggregate": PRIVATE}, {"server"}),
    ({"privatise": fl.CentralDP(noise_multiplier=0), "aggregate": PRIVATE}, set()),
    ({"privatise": "local_dp"}, {"clients"}),
    ({"privatise": "distributed_dp", "encode": "secure_aggregation", "aggregate": PRIVATE}, {"clients"}),
    ({"local": fl.PrivateSGD(noise_multiplier=1.0)}, {"clients"}), ({"encode": "secure_aggregation"}, set())])
def test_who_adds_noise(changes, noise):
    federation = Preview.federation(BASE.changed(**changes))
    assert (federation.noise, federation.masked) == (noise, "encode" in changes)


@pytest.mark.parametrize("noise,who", [(1, {"clients"}), (0, set())])
def test_a_method_with_a_private_optimiser(noise, who):
    e = BASE.changed(local=fl.PrivateSGD(noise_multiplier=noise)).changed(method=fl.recipe("fedbabu").method)
    assert Preview.federation(e).noise == who


@pytest.mark.parametrize("changes", [{}, gossip("ring"), CASES["tree"]])
def test_a_preview_ignores_stale_ids(changes):
    e = BASE.changed(attack=fl.SignFlip(malicious=(1, 5, 20)), **changes, **{"schedule.clients": (0, 1, 2, 20)})
    assert (Preview.federation(e).malicious, Preview.federation(e).excluded) == ({1}, {3, 4, 5, 6, 7})
    assert len(Preview.federation(e.changed(**{"schedule.clients": (20,), "attack.malicious": 0.5})).excluded) == 8


def test_roles_change_after_a_branch(tmp_path):
    run = fl.run(BASE.changed(rounds=3, **{"evaluate.clients": 8}), out=tmp_path / "a")
    run = run.branch(1, attack=fl.SignFlip(malicious=(2,), scale=10), out=tmp_path / "b")
    run = run.branch(2, attack=None, out=tmp_path / "c", **{"schedule.clients": tuple(range(7))})
    for events in (run.events, once(run.events), without_record(run.events), without_record(once(run.events))):
        history = heard(run.experiment, events)
        assert [([*f.malicious], [*f.excluded]) for f, _ in map(history.at, range(4))] == [
            ([], []), ([], []), ([2], []), ([], [7])]


@pytest.mark.parametrize("bad", ["<b>", [8, "<b>"], [10**12, 1], None, [3, 1]])
def test_a_damaged_record_falls_back_on_totals(bad):
    start, ended, *_ = fl.stream(BASE)
    federation, exchange = heard(BASE, [replace(start, federation=start.federation | {"sizes": bad}),
                                        replace(ended, exchange=ended.exchange | {"up": bad})]).at(1)
    assert federation.count == 8 and not exchange.exact


def test_packing():
    for values in ([], [0], [5] * 9, [2**40, 0, 3], [*range(1000)]):
        assert unpack(pack(values)) == values and len(str(pack(values))) < 80
