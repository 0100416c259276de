"""`minimise` trains on a loss of the caller's, and takes the steps that the optimiser takes on the task's loss."""

from dataclasses import replace

import pytest
import torch
from torch import nn
from torch.nn.functional import cross_entropy

import fedlab_widgets as fl
from fedlab_widgets.core.types import Cohort, never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.parts.local.client_batches import ClientBatches, ClientLoader
from fedlab_widgets.parts.local.plain_loop import ClientRound

pytestmark = pytest.mark.slow
OPTIMISERS = {
    "sgd": fl.SGD(batch=4, epochs=4, momentum=0.9, keep_momentum=True, weight_decay=0.1, clip=0.3, stragglers=1,
                  schedule="cosine", correct=fl.Proximal(mu=0.5)),
    "scaffold": fl.SGD(batch=4, steps=5, momentum=0.5, correct=(fl.ControlVariate(), fl.L1Penalty())),
    "adam": fl.Adam(lr=0.05, batch=4, weight_decay=0.1, clip=0.3, schedule="exponential"),
    "adamw": fl.AdamW(lr=0.05, batch=4, steps=5, correct=fl.DynamicRegulariser(), keep=True),
    "private": fl.PrivateSGD(batch=3, clip=0.3, schedule="linear", noise_multiplier=1.0, secret_noise=False)}


def arguments(local):
    """The arguments of `train` for one client of ten samples in the second of three rounds, with non-zero state."""
    generator = torch.Generator().manual_seed(0)
    x, y = torch.randn(20, 5, generator=generator), torch.arange(20) % 3
    task = fl.from_arrays(x, y, client=torch.arange(20) % 2, test=(-x, y), validation=0)
    e = fl.Experiment(task=task, net=fl.MLP(hidden=(4,)), local=local, rounds=3, precision="float64",
                      aggregate=fl.Mean(weights="uniform"))
    plan, ids = prepare(e, world_of(e, torch.device("cpu"))), torch.tensor([1])
    state, world = begin(plan), plan.world
    mine = state.memory["local"].at_clients(ids)
    real = world.layout.real.put(torch.ones(1, world.layout.real.width))
    mine = replace(mine, own={name: rows + (2 if name == "age" else 0.1 * (real if rows.shape == real.shape else 1))
                              for name, rows in mine.own.items()})
    cohort = Cohort(2, ids, world.shards.train[ids], torch.ones(1), ids, 1, 0.0)
    return world, state.model[None], cohort, mine, world.keys("training", 2, ids), None, never


def client(local):
    world, start, cohort, mine, keys, *others = arguments(local)
    model = world.module(start[0], train=True)
    loader = ClientLoader(ClientBatches(world, 1, keys[0], local.batch, *others))
    context = ClientRound(model, local, world, start, cohort, mine, keys, *others)
    return model, loader, lambda x, y: cross_entropy(model(x), y), context


@pytest.mark.parametrize("name", OPTIMISERS)
def test_the_tasks_loss_gives_the_optimisers_own_result(name):
    local = OPTIMISERS[name]
    model, loader, loss, context = client(local)
    mean = local.minimise(model, loader, loss, context=context)
    found, expected = context.finish(context.world.flattened(model)[None], mean[None]), local.train(*arguments(local))
    torch.testing.assert_close(vars(found), vars(expected), rtol=0, atol=1e-12)
    assert not torch.equal(found.end, context.start)


@pytest.mark.parametrize("name", ["sgd", "adam", "adamw"])
def test_state_continues_from_call_to_call(name):
    local, ends = OPTIMISERS[name], []
    for calls in ([2], [1, 1]):
        model, loader, loss, context = client(local)
        pairs = list(loader.pairs())
        for epochs in calls:
            local.minimise(model, pairs, loss, epochs, context=context)
        ends.append(vars(context.finish(context.world.flattened(model)[None], torch.zeros(1))))
    torch.testing.assert_close(*ends, rtol=0, atol=0)


def test_without_a_context_it_is_torchs_optimiser_with_the_options():
    pairs = [(torch.full((2, 3), value), torch.tensor([0, 1])) for value in (1.0, -2.0)]
    ours, theirs = nn.Linear(3, 2), nn.Linear(3, 2)
    theirs.load_state_dict(ours.state_dict())
    fl.SGD(steps=3).minimise(ours, pairs, lambda x, y: cross_entropy(ours(x), y), lr=0.3, momentum=0.5)
    optimiser = torch.optim.SGD(theirs.parameters(), 0.3, 0.5)
    for x, y in (*pairs, pairs[0]):
        optimiser.zero_grad()
        cross_entropy(theirs(x), y).backward()
        optimiser.step()
    torch.testing.assert_close(ours.state_dict(), theirs.state_dict(), rtol=0, atol=0)
    assert fl.SGD(steps=3).minimise(ours, [], cross_entropy).isnan()


@pytest.mark.parametrize("name", OPTIMISERS)
def test_other_tensors_stay_as_they_are(name):
    model, loader, loss, context = client(OPTIMISERS[name])
    first, *others = model.parameters()
    before = [weight.detach().clone() for weight in (first, *others)]
    OPTIMISERS[name].minimise([first], loader, loss, context=context)
    assert [torch.equal(*pair) for pair in zip((first, *others), before, strict=True)] == [False, True, True, True]
    assert name != "private" or all(weight.grad is None for weight in others)   # these would have no noise


def test_dp_sgd_refuses_steps_that_it_does_not_account_for():
    local = OPTIMISERS["private"]
    model, loader, loss, context = client(local)
    for wrong in ({"loader": list(loader.pairs())}, {"epochs": 2}, {"context": None}, {"clip": 5}):
        with pytest.raises(fl.BadInput):
            local.minimise(model, **{"loader": loader, "loss": loss, "context": context} | wrong)
    local.minimise(model, loader, loss, context=context)
    with pytest.raises(fl.BadInput):
        local.minimise(model, loader, loss, context=context)


def test_what_cannot_be_kept_is_refused():
    class Own(fl.AdamW):
        def step(self, *arguments):
            pass

    for local, options in ((Own(), {}), (OPTIMISERS["adam"], {"momentum": 0.9}), (OPTIMISERS["scaffold"], {"lr": 1})):
        with pytest.raises(fl.BadInput):
            local.minimise(nn.Linear(1, 1), [], cross_entropy, **options)
    context = client(OPTIMISERS["sgd"])[-1]
    with pytest.raises(fl.BadInput):   # the model was trained without the correction
        context.finish(context.start + 1, torch.zeros(1))
