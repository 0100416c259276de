"""MHR's claim: routing during training improves few-shot transfer to clients that took no part in it."""

import copy
from dataclasses import replace
from fnmatch import fnmatchcase

import numpy as np
import pandas as pd
import pytest
import torch
from torch.nn.functional import cross_entropy

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy

SHOTS, STEPS = 16, 30
TUNED = {"MHR": "adapter.*", "MHR-z": "adapter.routing", "MHR-mu": "adapter.[ab].*"}
# Of 16 clients with four rotations, those that train: the others have the same rotations, or one that nobody had.
TRAINING = {"seen task": tuple(range(12)), "unseen task": tuple(i for i in range(16) if i % 4 != 3)}


def tuned(model, pattern, x, y, lr, eps=1e-12):
    model = copy.deepcopy(model)
    weights = [p for name, p in model.named_parameters() if fnmatchcase(name, pattern)]
    optimiser = torch.optim.Adam(weights, lr, eps=eps)
    for _ in range(STEPS):
        model.zero_grad()
        cross_entropy(model(x), y).backward()
        optimiser.step()
    return model


def test_tuning_all_skills_under_uniform_routing_is_tuning_their_mean():
    """So MHR-mu needs no model of its own."""
    torch.manual_seed(0)
    routed = fl.MultiHeadRouting(of=fl.MLP(hidden=(5,)), rank=2).build(torch.Size([6]), 3).double()
    single = fl.LoRA(of=fl.MLP(hidden=(5,)), rank=2, alpha=2).build(torch.Size([6]), 3).double()
    single.net = routed.net
    with torch.no_grad():
        routed.adapter.routing.zero_()
        for i, b in enumerate(routed.adapter.b):
            single.adapter.lora_A[i].copy_(routed.adapter.a[i].mean(0))
            single.adapter.lora_B[i].copy_(b.normal_(std=0.1).mean(0).T)
    x, y = torch.randn(8, 6).double(), torch.arange(8) % 3
    ours = tuned(routed, TUNED["MHR-mu"], x, y, 0.01)(x)
    torch.testing.assert_close(ours, tuned(single, "adapter.*", x, y, 0.01)(x), atol=1e-5, rtol=0)
    assert not torch.allclose(ours, routed(x), atol=0.01)


@pytest.mark.slow
def test_unseen_clients_tune_as_in_plain_pytorch_and_the_others_not_at_all(tmp_path):
    pattern = "adapter.[rb]*"   # each client's routing and the shared B, but not A
    shorter = {"net.of.steps": 5, "evaluate.readings": ("accuracy",)}
    e = fl.recipe("mhr").changed(rounds=2, precision="float64", **{"schedule.clients": range(10)}, **shorter)
    run = fl.run(e.changed(personalise=fl.FewShot(layers=(pattern,), shots=SHOTS, steps=STEPS)), tmp_path / "run")
    plan = toy.plan_of(e)
    state, shards, before, after = toy.run(plan, 2)[0], plan.world.shards, [], []
    for client in (0, 10, 11):
        x, y = shards.batch(shards.offsets[client] + torch.arange(shards.rows[client]))
        start = plan.world.module(plan.start_models(state, torch.tensor([client]))[0])
        expected = tuned(start, pattern, x[:SHOTS], y[:SHOTS], 0.01, eps=1e-8) if client else start
        torch.testing.assert_close(run.model(client=client)(x), expected(x), atol=1e-6, rtol=0)
        x, y = x[shards.train[client]:], y[shards.train[client]:]
        before.append(float((start(x).argmax(1) == y).double().mean()))
        after.append(float((expected(x).argmax(1) == y).double().mean()))
    assert run.history.unseen_zero_shot.iloc[-1] == pytest.approx(np.mean(before[1:]))
    assert run.history.unseen_client.iloc[-1] == pytest.approx(np.mean(after[1:]))


@pytest.mark.slow
def test_any_model_and_task_with_more_shots_than_samples(tmp_path):
    x = torch.randn(120, 4, generator=torch.Generator().manual_seed(0))
    task = fl.from_arrays(x, x[:, 0] + 3 * (torch.arange(120) >= 80), client=torch.arange(120) // 40)
    net = torch.nn.Sequential(torch.nn.Linear(4, 8), torch.nn.BatchNorm1d(8), torch.nn.Dropout(0.1),
                              torch.nn.Linear(8, 1))
    e = fl.Experiment(task=task, net=net, schedule=fl.Synchronous(clients=(0, 1)), rounds=2,
                      personalise=fl.FewShot(shots=1000, lr=0.1, layers=("3.*",)))
    last = fl.run(e, tmp_path / "run").history.iloc[-1]
    assert last.unseen_client < last.unseen_zero_shot / 2, "the error, on targets that are shifted by 3"


def test_a_pattern_without_a_tensor_is_refused(refused):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(), personalise=fl.FewShot(layers=("adapter.*",)))
    refused(lambda: toy.plan_of(e), "personalise.layers", "adapter.*")


def test_without_unseen_clients_the_run_warns_and_records_nothing(tmp_path):
    with pytest.warns(UserWarning, match="schedule.clients"):
        run = fl.run(fl.Experiment(task=fl.Digits(), partition=fl.IID(), personalise=fl.FewShot(), rounds=1),
                     tmp_path / "run")
    assert run.history.unseen_client.isna().all()


def transfer(seed, training, rates):
    """The unseen clients' accuracy by method and learning rate; a rate of 0 stands for no tuning."""
    e = fl.recipe("mhr").changed(seed=seed, **{"partition.of.clients": 16, "schedule.clients": training,
                                               "evaluate.validation": 0.4})
    loras = {f"LoRA {rank}": e.changed(net=fl.LoRA(of=e.net.of, rank=rank, alpha=rank), distribute="broadcast")
             for rank in (4, 16)}
    found = {}
    for name, each in ({"MHR": e, "Poly": e.changed(**{"net.heads": 1})} | loras).items():
        plan = toy.plan_of(each.changed(personalise=fl.FewShot()))
        state = toy.run(plan, e.rounds, executor=fl.Stacked(12))[0]
        for method, pattern in (TUNED if name == "MHR" else {name: "adapter.*"}).items():
            for lr in rates(method):
                part = fl.FewShot(layers=(pattern,), lr=lr, shots=SHOTS, steps=STEPS)
                scores = part.figures(replace(plan, experiment=each.changed(personalise=part)), state)
                found[method, lr], found[method, 0.0] = scores["unseen_client"], scores["unseen_zero_shot"]
    return pd.Series(found)


@pytest.mark.release
@pytest.mark.parametrize("case", TRAINING)
def test_few_shot_transfer(case):
    """Each method's learning rate is chosen on seed 100."""
    trial = transfer(100, TRAINING[case], lambda method: (0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1)).unstack()
    best = trial.drop(columns=0.0).idxmax(axis=1)
    table = pd.DataFrame([transfer(seed, TRAINING[case], lambda method: (best[method],)) for seed in range(5)])
    print(case, trial.round(3), table.agg(["mean", "std"]).T.round(3), sep="\n")
    mean = table.mean()
    assert mean["MHR-z", best["MHR-z"]] > mean["MHR-z", 0.0]
