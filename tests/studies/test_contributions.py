"""Leave-one-out and Shapley values against their definitions, and what coalitions may not change."""

from itertools import combinations, count, permutations

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets import contributions
from fedlab_widgets.studies import coalitions as module
from fedlab_widgets.studies.shapley import coalitions, shapley

SMALL = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), net=fl.Logistic(), local=fl.SGD(steps=4), rounds=2)
UNTUNED = (101, 102, 103)


@pytest.fixture(autouse=True)
def trained(tmp_path, monkeypatch):
    """The experiments that were trained."""
    monkeypatch.chdir(tmp_path)
    seen, real = [], module._events
    monkeypatch.setattr(module, "_events", lambda plan, *how: seen.append(plan.experiment) or real(plan, *how))
    return seen


def by_orders(players, values):
    orders = list(permutations(players))
    before = [[tuple(sorted(order[:order.index(i)])) for order in orders] for i in players]
    return [np.mean([values[tuple(sorted((*s, i)))] - values[s] for s in some])
            for i, some in zip(players, before, strict=True)]


def random_game(players, seed):
    draw = np.random.default_rng(seed)
    return {s: draw.normal() + len(s) ** 0.5 + (players[0] in s)
            for size in range(len(players) + 1) for s in combinations(players, size)}


def sample_of(values, players, per_size, seed):
    return {s: values[s] for s in ((), players, *coalitions(players, per_size, seed))}


@pytest.mark.parametrize("players", [(0, 1), (0, 1, 2), (1, 4, 5, 9), (0, 1, 2, 3, 4, 5)])
def test_exact_values_are_the_mean_over_all_orders(players):
    values = random_game(players, 0)
    assert sample_of(values, players, None, 0) == sample_of(values, players, 100, 1) == values
    phi, half = shapley(players, values)
    assert phi == pytest.approx(by_orders(players, values), abs=1e-12) and not half.any()


@pytest.mark.slow
def test_sampled_values_are_unbiased_add_up_and_are_covered():
    players = tuple(range(7))
    values = random_game(players, 1)
    exact = shapley(players, values)[0]
    phi, half = np.array([shapley(players, sample_of(values, players, 5, seed)) for seed in range(150)]).swapaxes(0, 1)
    assert (abs(phi.mean(0) - exact) < 4 * phi.std(0) / 150**0.5).all()
    assert phi.sum(1) == pytest.approx(values[players] - values[()])
    assert (abs(phi - exact) <= half).mean() > 0.93 and half.mean() < 3.5 * phi.std(0).mean()
    assert coalitions(players, 8, 0)[:len(coalitions(players, 5, 0))] == coalitions(players, 5, 0)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*test samples are also training samples")
def test_a_coalition_is_fedavg_on_the_data_that_its_clients_always_have():
    x = torch.randn(60, 4, generator=torch.Generator().manual_seed(0))
    y, owner, model = (x[:, 0] > 0).long(), torch.arange(60) // 25, nn.Linear(4, 2)
    task = fl.from_arrays(x, y, client=owner, test=(x, y), validation=0)
    e = fl.Experiment(task=task, net=model, local=fl.SGD(epochs=1, batch=None), rounds=1)
    found = contributions(e, metric="loss")
    for clients, value in found.coalitions.items():
        rows = torch.isin(owner, torch.tensor(clients))
        steps = torch.autograd.grad(nn.functional.cross_entropy(model(x[rows]), y[rows]), [*model.parameters()])
        weight, bias = (p - 0.1 * g for p, g in zip(model.parameters(), steps, strict=True))
        assert value == pytest.approx(nn.functional.cross_entropy(x @ weight.T + bias, y).item(), abs=1e-6)
    assert found.table.shapley.tolist() == pytest.approx([-v for v in by_orders((0, 1, 2), found.coalitions)])
    assert found.table.leave_one_out[1] == found.coalitions[0, 2] - found.coalitions[0, 1, 2]


@pytest.mark.slow
def test_the_malicious_client_is_the_same_in_every_coalition_and_ranks_last(trained):
    run = fl.run(SMALL.changed(attack=fl.LabelFlip(malicious=0.34)), progress=False)
    found, (bad,) = contributions(run), run.clients.index[run.clients.liar]
    assert {e.attack.malicious for e in trained} == {(bad,)} and found.table.malicious[bad]
    assert found.table["rank"][bad] == 3 and found.coalitions[0, 1, 2] == run.history.accuracy.iloc[-1]
    assert "Exact Shapley values from 7" in str(found) and "No ε" in found._repr_html_()


@pytest.mark.slow
def test_stopping_keeps_what_is_done_and_the_same_call_continues(trained, tmp_path):
    stopped = contributions(SMALL, stop=lambda: len(trained) > 5)
    assert not stopped.complete and "Stopped after 5 of 7" in str(stopped)
    assert stopped.table.leave_one_out.notna().all() and stopped.table.shapley.isna().all()
    (file,) = tmp_path.glob("runs/contributions/*")
    file.write_bytes(file.read_bytes()[:-4])   # as after a crash
    trained.clear()
    resumed = contributions(SMALL.changed(name="renamed"))
    assert len(trained) == 3 and resumed.complete and not len(fl.list_runs("runs"))
    assert resumed.table.equals(contributions(SMALL, out="afresh").table)
    trained.clear()
    contributions(SMALL.changed(**{"local.lr": 0.2}), "leave-one-out")
    assert len(trained) == 4


def test_an_interrupt_says_how_to_continue():
    polls = count()

    def stop():
        if next(polls) > 6:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt, match="the same call continues"):
        contributions(SMALL, stop=stop)


@pytest.mark.slow
@pytest.mark.parametrize("changes", [
    {"personalise": fl.FineTune()}, {"distribute": fl.LocalLayers()}, {"evaluate.patience": 1},
    {"schedule": fl.Synchronous(clients=(0, 2), sampler=fl.UniformSampler(m=1))},
    {"task": fl.Parkinsons(), "local.lr": 0.01}], ids=lambda changes: next(iter(changes)))
def test_values_add_up_to_the_gain_of_the_whole_run(changes):
    e = SMALL.changed(**changes)
    found, run = contributions(e), fl.run(e, progress=False)
    gain = (run.history[run.metric].iloc[-1] - found.coalitions[()]) * (1 if run.higher_is_better else -1)
    assert found.table.shapley.sum() == pytest.approx(gain) and gain > 0
    assert found.table.index.tolist() == [*e.schedule.participation(3).eligible]


@pytest.mark.slow
def test_a_methods_own_headline_is_used_only_on_request():
    e = SMALL.changed(local=fl.PaidLabels(steps=2), rounds=1)
    assert contributions(e, "leave-one-out").metric.column == "accuracy"
    assert contributions(e, "leave-one-out", metric="server_utility").metric.higher_is_better


@pytest.mark.slow
def test_a_diverged_coalition_counts_as_the_initial_model():
    def fragile(updates, weights):
        return updates.mean(0) if len(updates) > 1 else torch.full_like(updates[0], 3e38)

    with pytest.warns(UserWarning, match="diverged in 3 coalitions"):
        found = contributions(SMALL.changed(aggregate=fragile))
    assert found.diverged == ((0,), (1,), (2,)) and found.coalitions[(1,)] == found.coalitions[()]


@pytest.mark.slow
@pytest.mark.parametrize("changes, arguments, words", [
    ({"partition.clients": 13}, {"method": "exact"}, "limited to 12 clients.*8,191 coalitions; use method='sampled'"),
    ({"partition.clients": 300}, {}, "limited to 200 clients.*use method='leave-one-out'"),
    ({"partition.clients": 1}, {}, "only one participating client"),
    ({"partition.clients": 9, "aggregate": fl.Bulyan(f=1)}, {}, r"clients \[0\] cannot be trained.*leave-one-out"),
    ({"schedule": fl.Modest()}, {}, "selects its own clients"),
    ({}, {"method": "banzhaf"}, "method = 'banzhaf' must be one of"), ({}, {"per_size": 1}, "per_size = 1"),
    ({}, {"metric": "acc"}, "metric = 'acc'.*accuracy, loss"),
    ({"distribute": fl.LocalLayers()}, {"metric": "mean_client"}, "cannot be compared")])
def test_bad_input_is_refused_before_any_training(trained, changes, arguments, words):
    with pytest.raises(fl.BadInput, match=words):
        contributions(SMALL.changed(**changes), **arguments)
    assert not trained


@pytest.mark.release
@pytest.mark.parametrize("clients, per_size", [(5, 5), (8, 10)])
def test_on_digits_with_a_label_flipping_client(clients, per_size):
    players, covered = tuple(range(clients)), []
    for seed in UNTUNED:
        e = SMALL.changed(partition=fl.Dirichlet(clients=clients, alpha=1), local=fl.SGD(), rounds=5, seed=seed,
                          attack=fl.LabelFlip(malicious=1 / clients))
        exact, sampled = contributions(e), contributions(e, "sampled", per_size=per_size, seed=seed).table
        table = exact.table
        phi, half = np.array([shapley(players, sample_of(exact.coalitions, players, per_size, draw))
                              for draw in range(200)]).swapaxes(0, 1)
        covered.append((abs(phi - table.shapley.values) <= half).mean())
        print(f"\nseed {seed}: {exact}\nwithin: {table.shapley.between(sampled.low, sampled.high).sum()}, over 200 "
              f"draws {covered[-1]:.1%}, half-width {half.mean():.3f}")
        assert table["rank"][table.malicious].tolist() == [clients]
        if clients == 5:
            assert table.shapley.tolist() == pytest.approx(by_orders(players, exact.coalitions), abs=1e-12)
    assert np.mean(covered) > 0.93
