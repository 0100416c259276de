"""FedMD and FedD2S: numbers on paper, rounds in plain PyTorch, bytes, and what they gain."""

import math
from copy import deepcopy
from statistics import mean

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.nn.utils import parameters_to_vector, vector_to_parameters

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run
from fedlab_widgets.contrib.distillation.soft_labels import divergence
from fedlab_widgets.contrib.domain_adaptation.voted_labels import held
from fedlab_widgets.core.random.seeds import normals
from fedlab_widgets.engine.metrics.evaluation import accuracies, measure, readings
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.widgets.state.settings.partition_preview import Preview
from tests.small_recipes import small_recipe


def test_the_loss_of_distillation_on_paper():
    """At T = 2 a teacher (ln 9, 0) says (3/4, 1/4), a student (0, 0) says (1/2, 1/2). The loss is 4 (3/4 ln 3/2 + 1/4
    ln 1/2) = ln 27/16, and its slope T (1/2 - 3/4, 1/2 - 1/4)."""
    student = torch.zeros(2, requires_grad=True)
    loss = divergence(student, torch.tensor([math.log(9), 0]), 2)
    assert loss.item() == pytest.approx(math.log(27 / 16))
    assert torch.autograd.grad(loss, student)[0].tolist() == pytest.approx([-0.5, 0.5])


def soft(student, teacher):
    return 4 * F.kl_div((student / 2).log_softmax(1), (teacher / 2).softmax(1), reduction="batchmean")


def step(net, loss, lr):
    loss.backward()
    for p in net.parameters():
        p.data -= lr * p.grad
    net.zero_grad()


@pytest.mark.slow
def test_two_rounds_of_fedmd_in_plain_pytorch(mixed):
    plan = plan_of(mixed(local=fl.AnswerDistillation(rows=20, batch=None, lr=0.1, temperature=2, epochs=1)))
    world, consensus = plan.world, None
    nets, shares = [deepcopy(world.net.nets[i % 2]) for i in range(4)], F.normalize(world.shards.train.double(), 1, 0)
    for _ in range(2):
        for i, net in enumerate(nets):
            if consensus is not None:
                step(net, soft(net(world.common.x), consensus), 0.1)
            x, y = held(world, i)
            step(net, F.cross_entropy(net(x), y), 0.1)
        consensus = sum(share * net(world.common.x).detach() for share, net in zip(shares, nets, strict=True))
    torch.testing.assert_close(run(plan, 2)[0].memory["local"].shared["consensus"], consensus, atol=1e-12, rtol=0)


@pytest.mark.slow
def test_three_rounds_of_fedd2s_in_plain_pytorch(mixed):
    """The deeper net is cut after its second hidden layer in rounds 1 and 2, and after its first in round 3."""
    local = fl.FeatureDistillation(rows=6, width=4, batch=None, drop_every=2, mu=0.5, head_steps=1, head_lr=0.3,
                                   lr=0.1, temperature=2, epochs=1)
    plan = plan_of(mixed(local=local, aggregate=fl.Mean(weights="uniform")))
    nets, replies = [deepcopy(plan.world.net.nets[i % 2]) for i in range(4)], []
    head = nn.Sequential(nn.Linear(4, 64), nn.ReLU(), nn.Linear(64, 10))
    vector_to_parameters(begin(plan).memory["local"].shared["server head"], head.parameters())
    matrix = normals(plan.world.keys("exit", 0, 0), 40).view(4, 10).double() / 2

    def features(body, x):
        return F.layer_norm(F.adaptive_avg_pool1d(body(x[:6]), 4), (4,))

    for ends in ((5, 3), (5, 3), (3, 3)):
        sent, copies = [], [deepcopy(head) for _ in nets]
        for i, (net, copy) in enumerate(zip(nets, copies, strict=True)):
            (x, y), body = held(plan.world, i), net[:ends[i % 2]]
            if replies:
                (0.5 * soft(features(body, x) @ matrix, replies[i])).backward()
            step(net, F.cross_entropy(net(x), y), 0.1)
            sent.append(features(body, x).detach())
            step(copy, F.cross_entropy(copy(sent[i]), y[:6]) + 0.5 * soft(copy(sent[i]), net(x[:6]).detach()), 0.3)
        vector_to_parameters(sum(parameters_to_vector(c.parameters()) for c in copies) / 4, head.parameters())
        replies = [head(z).detach() for z in sent]
    torch.testing.assert_close(run(plan, 3)[0].memory["local"].own["reply"].touched, torch.stack(replies).flatten(1),
                               atol=1e-12, rtol=0)


@pytest.mark.slow
@pytest.mark.parametrize("net", [fl.MLP(hidden=(3,)), [fl.MLP(hidden=(90, 40)), fl.MLP(hidden=(5,))]])
@pytest.mark.parametrize(("local", "up", "down"), [
    (fl.AnswerDistillation(rows=20), 20 * 10, 20 * 10),
    (fl.FeatureDistillation(rows=6, width=7, batch=None), 6 * (7 + 10 + 10), 6 * 10)])
def test_bytes_do_not_depend_on_the_nets(mixed, net, local, up, down):
    e = mixed(net=net, local=local, rounds=1, precision="float32")
    said, cost = run(plan_of(e), 1)[1][-1], e.forecast()
    assert (said["bytes_up"], said["bytes_down"]) == (cost.bytes_up, cost.bytes_down) == (4 * 4 * up, 4 * 4 * down)


def test_common_rows_are_the_clients_and_not_those_of_a_warm_start(mixed):
    e = mixed(net=[fl.WarmStart(rows=30, steps=1), fl.Logistic()])
    world = plan_of(e).world
    rows = torch.cat([world.public.x, world.shards.x])
    assert len(torch.cat([world.common.x, world.shards.x]).unique(dim=0)) == len(world.shards.x)
    assert (len(world.common.y), len(world.public.y)) == (20, 30)
    assert len(rows) == len(rows.unique(dim=0)) == len(e.task.load().y)
    assert Preview.of(e).sizes.tolist() == world.shards.rows.tolist()


@pytest.mark.slow
def test_the_server_replies_to_what_arrived_and_only_to_who_came(mixed):
    e = mixed(local=fl.FeatureDistillation(rows=6, batch=None), schedule=fl.Synchronous(clients=(1, 2)))
    replies = run(plan_of(e.changed(encode=fl.TopK(fraction=0.001))), 1)[0].memory["local"].own["reply"]
    assert replies.ids.tolist() == [1, 2]
    assert len(replies.touched[0].view(6, 10).round(decimals=9).unique(dim=0)) <= 2   # five rows arrived as zeros


@pytest.mark.slow
def test_an_audit_of_privacy_finds_answers_without_noise(mixed, refused):
    e = mixed(partition=fl.IID(clients=200), rounds=1)
    assert fl.audit_privacy(e).epsilon_lower > 1
    refused(lambda: fl.audit_privacy(e.changed(local="feature_distillation")), "updates that are summed")


def last(e, seeds):
    """The figures of each seed after the last round, with the deviation of accuracy between clients."""
    found = []
    for seed in seeds:
        plan = plan_of(e.changed(seed=seed, **{"evaluate.every": 1000}))
        state, said = run(plan, e.rounds)
        tables = measure(plan, state)
        found.append(readings(e, tables, e.rounds).metrics | {
            "deviation": np.nanstd(accuracies(tables.counts.numpy())),
            "bytes": said[-1]["bytes_up"] + said[-1]["bytes_down"]})
    return found


def compared(seeds, experiments):
    found = {name: last(e, seeds) for name, e in experiments.items()}
    for name, runs in found.items():
        print(f"\n{name}: {runs[0]['bytes']:,} bytes a round")
        for figure in ("accuracy", "mean_client", "deviation"):
            print(f"  {figure}", *(f"{r[figure]:.1%}" for r in runs), f"mean {mean(r[figure] for r in runs):.1%}")
    return found


@pytest.mark.release
def test_fedmd_beats_learning_alone():
    e = fl.recipe("fedmd")
    found = compared((3, 4, 5), {
        "fedmd": e, "alone": e.changed(local=e.local.sgd, method=fl.LocalOnly()),
        "FedAvg, largest net": e.changed(net=e.net.nets[-1], local=e.local.sgd, method=fl.FedAvg())})
    assert all(a["accuracy"] > b["accuracy"] + 0.1 for a, b in zip(found["fedmd"], found["alone"], strict=True))


@pytest.mark.release
def test_fedd2s_is_about_as_good_as_learning_alone():
    """The gain that the paper reports of dropping layers does not show."""
    e = small_recipe("fedd2s")
    found = compared((3, 4, 5, 6, 7), {
        "fedd2s": e, "no layer leaves": e.changed(**{"local.drop_every": None}),
        "alone": e.changed(local=e.local.sgd, method=fl.LocalOnly()),
        "FedAvg, largest net": e.changed(net=e.net.nets[0], local=e.local.sgd, method=fl.FedAvg())})
    own = {name: mean(r["mean_client"] for r in runs) for name, runs in found.items()}
    assert own["fedd2s"] == pytest.approx(own["alone"], abs=0.02)
    assert own["fedd2s"] == pytest.approx(own["no layer leaves"], abs=0.02)
