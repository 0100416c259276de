"""Parts that factorise or divide, on updates that are equal, zero, tiny, huge or not finite."""

import math

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import Failed, RoundEnded, Stopped

X = torch.randn(90, 6, generator=torch.Generator().manual_seed(0))


def noise(*shape, seed=0):
    return torch.randn(*shape, generator=torch.Generator().manual_seed(seed))


def flag(updates, **settings):
    return fl.Flag(**settings).finish([updates], torch.ones(len(updates)), len(updates))


def events_of(update, **parts):
    """A run of six clients, each of which adds `update(its ID, noise)` to every tensor."""
    def train(model, loader, client):
        for parameter in model.parameters():
            parameter.data += update(client.id, noise(*parameter.shape, seed=client.id))

    task = fl.from_arrays(X, (X[:, 0] > 0).long(), group=(X[:, 1] > 0).long())
    return list(fl.stream(fl.Experiment(task=task, net=fl.MLP(hidden=(4,)), partition=fl.IID(clients=6), local=train,
                                        rounds=3, **parts)))


@pytest.mark.slow
@pytest.mark.parametrize("pairwise", [1.0, 1000.0])
@pytest.mark.parametrize("count", [2, 3, 30])
def test_flag_returns_the_mean_of_close_updates_if_it_keeps_all_directions(count, pairwise):
    """Which inputs round badly depends on the processor, so there are many."""
    for seed, spread in enumerate([1e-4, 3e-4, 4e-4, 1e-3, 1e-2] * 6):
        updates = 1 + spread * noise(count, 50, seed=seed)
        assert flag(updates, pairwise=pairwise, directions=count) == pytest.approx(updates.mean(0), abs=spread)


@pytest.mark.parametrize("pairwise", [0.0, 1000.0])
def test_flag_takes_an_update_whose_norm_underflows_for_zero(pairwise):
    zero, tiny = noise(6, 20), noise(6, 20)
    zero[0], tiny[0] = 0, 1e-25
    assert torch.equal(flag(tiny, pairwise=pairwise), flag(zero, pairwise=pairwise))


@pytest.mark.slow
@pytest.mark.parametrize("bad", [math.inf, math.nan])
@pytest.mark.parametrize("parts", [{"aggregate": fl.Flag()}, {"aggregate": fl.Flag(pairwise=1000)},
                                   {"attack": fl.Mimic(malicious=(0,))}], ids=["flag", "pairwise", "mimic"])
def test_a_run_in_which_half_of_the_clients_diverge_fails_without_raising(parts, bad):
    assert isinstance(events_of(lambda i, noise: noise * (bad if i % 2 else 1), **parts)[-1], Failed)


def test_the_median_outlasts_a_diverged_client_and_its_mimic():
    events = events_of(lambda i, noise: noise * (math.nan if i == 3 else 1), attack=fl.Mimic(malicious=(0,)),
                       aggregate=fl.Median())
    assert isinstance(events[-1], Stopped)


def test_fools_gold_returns_zero_for_identical_updates():
    events = events_of(lambda i, noise: torch.ones_like(noise), aggregate=fl.FoolsGold())
    assert isinstance(events[-1], Stopped)
    assert [event.update_norm for event in events if isinstance(event, RoundEnded)][0] == 0


@pytest.mark.slow
def test_property_inference_outlasts_gradients_that_overflow():
    events = events_of(lambda i, noise: noise * (1e30 if i == 3 else 1), probe=[fl.PropertyInference()])
    assert isinstance(events[-1], (Stopped, Failed))
