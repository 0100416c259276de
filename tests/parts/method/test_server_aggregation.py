"""`aggregate(self, server, replies)` as the aggregator, and an `after` that would discard one."""

import copy

import pytest
import torch
from torch.nn.functional import cross_entropy
from torch.nn.utils import vector_to_parameters

import fedlab_widgets as fl

from ...gpu.stand_in import Card
from .test_method import CENTRAL, CLIENTS, digits, experiment, flat, net, same

pytestmark = pytest.mark.filterwarnings("error::UserWarning")
STEP = fl.SGD(lr=0.5, epochs=1, batch=None)
SAMPLED = {"schedule": fl.Synchronous(sampler=fl.UniformSampler(m=2))}


@pytest.fixture(autouse=True)
def in_temporary_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def setting(method, rounds=2, **changes):
    return experiment(STEP, rounds=rounds).changed(method=method, **changes)


def trained(method, rounds=2, **changes):
    return fl.run(setting(method, rounds, **changes), progress=False)


def method(parent=fl.Method, **members):
    return type("Mine", (parent,), {"__module__": __name__} | members)()


def fedvarp(self, server, replies):
    start, ids = flat(server.previous), [reply.id for reply in replies]
    updates = torch.stack([flat(reply.model) - start for reply in replies])
    last = server.state.setdefault("last", start.new_zeros(server.population, len(start)))
    step = last.mean(0) + (updates - last[ids]).mean(0)
    last[ids] = updates
    server.state.setdefault("cohorts", []).append(ids)
    vector_to_parameters(start + step, server.model.parameters())


def median(self, server, replies):
    models = torch.stack([flat(reply.model) for reply in replies])
    vector_to_parameters(models.quantile(0.5, dim=0), server.model.parameters())


def plain_fedvarp(cohorts, momentum):
    (x, y), model = digits(), net()
    server = torch.optim.SGD(model.parameters(), lr=0.7, momentum=momentum)
    last = torch.zeros(len(CLIENTS), len(flat(model)), dtype=torch.float64)
    for cohort in cohorts:
        step = last.mean(0)
        for i in cohort:
            local = copy.deepcopy(model)
            cross_entropy(local(x[CLIENTS[i]]), y[CLIENTS[i]]).backward()
            torch.optim.SGD(local.parameters(), lr=0.5).step()
            step += (flat(local) - flat(model) - last[i]) / len(cohort)
            last[i] = flat(local) - flat(model)
        model.zero_grad()
        (torch.nn.utils.parameters_to_vector(model.parameters()) @ -step).backward()
        server.step()
    return model


@pytest.mark.parametrize("parent", [fl.Method, fl.FedAvg])
def test_fedvarp_equals_a_plain_loop_with_sampling_momentum_and_resume(parent):
    changes = SAMPLED | {"server": fl.ServerMomentum(lr=0.7, beta=0.6)}
    half = trained(method(parent, aggregate=fedvarp), **changes)
    run = fl.open_run(half.path).resume(rounds=5, progress=False)
    cohorts = run.state()["cohorts"]
    assert len(cohorts) == 5 and len({*map(tuple, cohorts)}) > 1
    same(run, plain_fedvarp(cohorts, momentum=0.6), 1e-12)
    assert "the method's own rule" in run.methods_text()


@pytest.mark.slow
@pytest.mark.parametrize(
    "changes",
    [
        {"encode": fl.TopK(fraction=0.1)},
        {"attack": fl.SignFlip(malicious=(1,), scale=5)},
        {"attack": fl.ALIE(malicious=(1,))},
        {"privatise": fl.LocalDP(noise_multiplier=1.0, secret_noise=False)},
        {"net": net(norm=True)},
        {"distribute": fl.LocalLayers(layers=["@head"])},
    ],
    ids=["top-k", "sign flip", "colluding", "local DP", "batch norm", "local head"],
)
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_it_gets_the_updates_that_a_built_in_aggregator_gets(changes):
    expected = trained(fl.FedAvg(aggregate=lambda updates, weights: updates.quantile(0.5, dim=0)), **changes)
    ours = trained(method(aggregate=median), **changes)
    torch.testing.assert_close(ours.tensor("model"), expected.tensor("model"), rtol=0, atol=1e-12)


def test_it_is_refused_where_the_server_may_not_see_updates():
    private = experiment(STEP, **CENTRAL)
    for base in (private, experiment(STEP, encode=fl.SecureAggregation())):
        with pytest.raises(fl.BadInput):
            fl.run(base.changed(method=method(aggregate=fedvarp)))
    with pytest.raises(fl.BadInput):
        trained(method(aggregate=fedvarp), aggregate=fl.Median())


def test_it_shares_state_messages_and_sums_with_the_other_hooks():
    class Talks(fl.Method):
        def summed(self, model):
            return {"one": (1,)}

        def before(self, server):
            server.state.setdefault("calls", []).append("before")

        def train(self, model, loader, client):
            super().train(model, loader, client)
            client.state["trained"] = client.round
            client.send(one=torch.ones(1), twice=2 * client.id)

        def aggregate(self, server, replies):
            server.state["calls"].append([reply.twice for reply in replies])
            server.log(asked=min(server.ask(lambda model, loader, client: client.state["trained"])))
            server.log(total=server.sums["one"])

        def after(self, server, replies):
            server.state["calls"].append("after")

    run = trained(Talks())
    assert run.state()["calls"] == ["before", [0, 2, 4, 6], "after"] * 2
    assert run.history.asked.tolist() == [1, 2] and run.history.total.tolist() == pytest.approx([4, 4])
    same(run, trained(fl.FedAvg()), 1e-12)


def test_it_can_set_buffers_and_tensors_that_are_not_transmitted():
    def aggregate(self, server, replies):
        server.model.body[1].running_mean.fill_(3)
        server.model.head.bias.data.fill_(2)

    def transmitted(self, model, head):
        return model.state_dict().keys() - head

    changes = {"rounds": 1, "net": net(norm=True), "server": fl.ServerSGD(lr=0.5)}
    ours = trained(method(aggregate=aggregate, transmitted=transmitted), **changes).model()
    expected = trained(method(transmitted=transmitted), **changes).model()
    expected.body[1].running_mean.fill_(3)
    expected.head.bias.data.fill_(2)
    same(ours, expected, 1e-12)


def test_a_returned_update_is_refused():
    with pytest.raises(fl.BadInput, match="server.model"):
        trained(method(aggregate=lambda self, server, replies: flat(replies[0].model)))


@pytest.mark.release
@pytest.mark.filterwarnings("ignore::UserWarning", "error:workers = 2")  # that the run stayed in this process
def test_in_worker_processes_and_on_a_gpu():
    e = setting(method(aggregate=fedvarp), 3, **SAMPLED)
    expected = fl.run(e, executor=fl.OneByOne(1, plain=True))
    same(fl.run(e, executor=fl.OneByOne(2, plain=True)), expected, 0)
    with Card():
        on_gpu = fl.run(e, device="cuda")
        with pytest.raises(fl.BadInput, match="Mine.after"):
            fl.run(setting(method(after=fedvarp), aggregate=fl.Median()), device="cuda")
    same(on_gpu, expected, 1e-10)


def by_difference(self, server, replies):
    """It reads the aggregate, which cancels but for rounding."""
    model = flat(server.model)
    vector_to_parameters(model + (flat(replies[0].model) - model), server.model.parameters())


@pytest.mark.parametrize(
    ("after", "changes"),
    [
        (fedvarp, {"aggregate": fl.Median()}),
        (fedvarp, {"server": fl.ServerMomentum()}),
        (median, {"server": fl.ServerSGD(lr=0.5), "net": net(norm=True)}),
        (by_difference, {"aggregate": fl.Median(), "precision": "float32"}),
    ],
)
def test_an_after_that_discards_a_chosen_part_is_refused_in_the_first_round(after, changes):
    with pytest.raises(fl.BadInput, match=f"Mine.after.*{next(iter(changes))} = "):
        trained(method(after=after), rounds=1, **changes)


def test_it_is_also_refused_in_a_subclass_and_once_it_begins_to_discard():
    with pytest.raises(fl.BadInput, match="server = "):
        trained(method(fl.FedAdam, after=median))
    late = method(after=lambda self, server, replies: median(self, server, replies) if server.round > 1 else None)
    with pytest.raises(fl.BadInput, match="aggregate = "):
        trained(late, aggregate=fl.Median())


def test_the_methods_text_does_not_end_at_a_mean_that_after_replaces():
    assert "Mine could then change or replace" in trained(method(after=fedvarp)).methods_text()


def statistics(self, server, replies):
    server.log(spread=torch.stack([flat(reply.model) for reply in replies]).std(0).mean())


def signs(self, server, replies):
    start = flat(server.previous)
    vector_to_parameters(start + 1e-6 * (flat(server.model) - start).sign(), server.model.parameters())


def delaying(self, server, replies):
    start, new = flat(server.previous), flat(server.model)
    vector_to_parameters(start + server.state.get("step", 0.01), server.model.parameters())
    server.state["step"] = new - start


def blending(self, server, replies):
    statistics(self, server, replies)
    server.state["calls"] = server.state.get("calls", 0) + 1
    server.ask(lambda model, loader, client: client.state.update(asked=client.state.get("asked", 0) + 1) or 1)
    noise = 1e-3 * torch.randn_like(flat(server.model))
    vector_to_parameters(0.1 * flat(server.model) + 0.9 * flat(replies[0].model) + noise, server.model.parameters())


@pytest.mark.slow
@pytest.mark.parametrize("after", [statistics, signs, delaying, blending])
def test_an_after_that_uses_the_aggregate_is_neither_refused_nor_disturbed(after):
    """The function equals the default aggregator, with which nothing is checked."""
    checked = trained(method(after=after), aggregate=lambda updates, weights: weights @ updates)
    expected = trained(method(after=after))
    same(checked, expected, 1e-12)
    assert checked.history.bytes_up.tolist() == expected.history.bytes_up.tolist()
    assert checked.state().get("calls") == expected.state().get("calls")
    assert checked.state(client=0) == expected.state(client=0)


@pytest.mark.slow
def test_a_subclass_of_feddf_keeps_its_aggregator():
    class Mine(fl.FedDF):
        def after(self, server, replies):
            super().after(server, replies)

    methods = (cls(public_samples=20, server_steps=2) for cls in (Mine, fl.FedDF))
    same(*(trained(each, aggregate=fl.Median()) for each in methods), 0)


def test_a_mitigation_that_weights_clients_is_refused_unless_the_hook_uses_the_weights():
    def weighted(self, server, replies):
        vector_to_parameters(sum(reply.weight * flat(reply.model) for reply in replies), server.model.parameters())

    with pytest.raises(fl.BadInput, match="TERM"):
        trained(method(aggregate=fedvarp), fairness=fl.TERM())
    own, built_in = (trained(each, fairness=fl.TERM()) for each in (method(aggregate=weighted), fl.FedAvg()))
    assert torch.allclose(flat(own.model()), flat(built_in.model()))
