"""Optimal contracts against closed forms and brute force, and the clients who are paid by them."""

import ast
import inspect
from itertools import product

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contrib.incentives import optimal_contract as module
from fedlab_widgets.contrib.incentives import paid_labels

pytestmark = pytest.mark.slow

optimal_contract = fl.optimal_contract
UNTUNED = (101, 102, 103)


def one_agent(accuracy, classes=2):
    work = np.where(np.eye(classes), accuracy, (1 - accuracy) / (classes - 1)) / classes
    return [np.full((classes, classes), classes**-2.0), work]


def two_agents(draw):
    """Correlated signals, whose distribution for each agent depends on its own effort alone."""
    right = np.stack([draw.uniform(0.5, 0.6, 2), draw.uniform(0.6, 0.95, 2)], axis=1)
    p = np.zeros((2,) * 5)
    for first, second, state in product(range(2), repeat=3):
        a, b = right[0, first], right[1, second]
        both = draw.uniform(a + b - 1, min(a, b))
        table = np.array([[both, a - both], [b - both, 1 - a - b + both]]) / 2
        p[first, second, :, :, state] = table[::-1, ::-1] if state else table
    return p, [[0, cost] for cost in draw.uniform(0.01, 0.1, 2)]


def history(seed=0, rounds=5, **local):
    e = fl.recipe("hiring-agents").changed(rounds=rounds, seed=seed, **{f"local.{k}": v for k, v in local.items()})
    return fl.run(e, progress=False)


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("accuracy, cost, classes", [(0.8, 0.03, 2), (0.95, 0.1, 2), (0.6, 0.001, 2), (0.7, 0.1, 4)])
def test_one_agent_gets_the_closed_form(accuracy, cost, classes):
    contract, bonus = optimal_contract(one_agent(accuracy, classes), [[0, cost]]), cost / (accuracy - 1 / classes)
    assert contract.recommendation == pytest.approx([0, 1], abs=1e-9)
    assert contract.payments[0, 1] == pytest.approx(bonus * np.eye(classes), abs=1e-9)
    assert contract.expected_payments[0] == pytest.approx(accuracy * bonus, abs=1e-9)
    assert contract.utility == pytest.approx(accuracy * (1 - bonus), abs=1e-9)


@pytest.mark.parametrize("cost, limit", [(0.12, 1), (0.03, 0.09)])
def test_effort_that_costs_too_much_is_not_bought(cost, limit):
    contract = optimal_contract(one_agent(0.8), [[0, cost]], max_payment=limit)
    assert contract.utility == pytest.approx(0.5) and not contract.payments.any()


@pytest.mark.parametrize("seed", range(6))
def test_no_agent_gains_by_any_deviation(seed):
    p, costs = two_agents(np.random.default_rng(seed))
    contract = optimal_contract(p, costs)
    for i, asked in product(range(2), repeat=2):
        def earned(chosen, says, i=i, asked=asked):
            total = 0.0
            for other, mine, theirs, state in product(range(2), repeat=4):
                told, done, seen, said = ((own, rest)[::-1 if i else 1] for own, rest in (
                    (asked, other), (chosen, other), (mine, theirs), (says[mine], theirs)))
                total += contract.recommendation[told] * p[*done, *seen, state] * (
                    contract.payments[i, *told, *said, state] - costs[i][chosen])
            return total

        best = max(earned(chosen, says) for chosen in range(2) for says in product(range(2), repeat=2))
        assert best <= earned(asked, (0, 1)) + 1e-7


@pytest.mark.parametrize("changes, words", [
    ({"costs": [0, 0.03]}, "one list per agent"), ({"costs": [[0, 1, 2]]}, r"shape \[2, 2, 2\].*efforts \[3\]"),
    ({"signals": np.ones((2, 2, 2))}, "sum to 1"), ({"signals": [[1], [1, 2]]}, "not an array"),
    ({"signals": np.ones((2,) * 13), "costs": [[0, 1]] * 6}, "too large.*fewer agents"),
    ({"utility": [1, 0]}, "utility has shape"), ({"max_payment": -1}, "max_payment = -1"),
    ({"recommendation": [1, 1]}, "sum to 1"), ({"recommendation": [0, 1], "max_payment": 0.05}, "raise max_payment")])
def test_bad_input(changes, words):
    with pytest.raises(fl.BadInput, match=words):
        optimal_contract(**{"signals": one_agent(0.8), "costs": [[0, 0.03]]} | changes)


@pytest.mark.parametrize("source", [module, paid_labels])
def test_only_public_names_are_used(source):
    nodes = list(ast.walk(ast.parse(inspect.getsource(source))))
    assert not [n for n in nodes if isinstance(n, ast.ImportFrom) and (n.level or "fedlab" in n.module)]
    assert {n.attr for n in nodes if isinstance(n, ast.Attribute) and getattr(n.value, "id", "") == "fl"} <= {
        *fl.__all__}


def test_with_known_skills_each_client_has_the_optimal_contract():
    run = history(rounds=1, explore=0)
    local = run.experiment.local
    best = [optimal_contract(one_agent(a, 10), [[0, c]]) for a, c in zip(local.skill, local.cost, strict=True)]
    assert run.views["bonus"][-1][1].values == pytest.approx([c.payments[0, 1, 0, 0] for c in best], abs=1e-6)
    assert run.history.server_utility[0] == pytest.approx(np.mean([c.utility - 0.1 for c in best]), abs=1e-6)
    assert run.clients.trips.tolist() == [1, 1, 1, 1, 0, 0]


def test_the_server_explores_commits_and_resumes():
    whole = history()
    assert whole.clients.trips.tolist() == [5, 5, 5, 5, 3, 3]
    assert 0.9 < whole.history.server_utility.iloc[-1] / whole.history.optimal_utility.iloc[-1] < 1
    columns = ["accuracy", "server_utility", "paid_per_label", "bytes_down"]
    assert history(rounds=2).resume(rounds=5, progress=False).history[columns].equals(whole.history[columns])


def test_the_model_learns_only_if_the_bonus_covers_the_effort():
    low, enough = (history(rounds=2, skill=(0.8,), cost=(0.07,), bonus=bonus).history for bonus in (0.099, 0.1))
    assert low.accuracy.iloc[-1] < 0.3 and enough.accuracy.iloc[-1] > 0.7


def test_perfect_labellers_train_like_sgd_on_a_users_model():
    e = fl.Experiment(task=fl.HeartDisease(), net=torch.nn.Sequential(torch.nn.Linear(14, 2), torch.nn.Dropout(0.1)),
                      attack=fl.LabelFlip(malicious=[1]), rounds=2)
    plain, paid = (fl.run(e.changed(local=local), progress=False).history.loss.tolist()
                   for local in (fl.SGD(), fl.PaidLabels(skill=(1,))))
    assert paid == pytest.approx(plain, rel=1e-5)


def test_wrong_labels_are_uniform_over_the_other_classes():
    found = paid_labels._answers(torch.full((1, 20_000), 2), torch.tensor([0.7]), 4, [torch.Generator().manual_seed(0)])
    assert (found[0].bincount() / 20_000).tolist() == pytest.approx([0.1, 0.1, 0.7, 0.1], abs=0.01)


def test_regression_is_refused():
    with pytest.raises(fl.BadInput, match="class"):
        fl.run(fl.Experiment(task=fl.Parkinsons(), local=fl.PaidLabels()))


@pytest.mark.release
def test_the_recipe_and_its_regret():
    horizons = np.array([10**3, 10**4, 10**5])
    for seed in UNTUNED:
        for name, local in {"recipe": {}, "no bonus": {"bonus": 0}, "largest bonus": {"bonus": 1}}.items():
            last = history(seed, 20, **local).history.iloc[-1]
            print(f"\n{seed} {name}: utility {last.server_utility:.3f} of {last.optimal_utility:.3f}, accuracy "
                  f"{last.accuracy:.1%}, paid {last.paid_per_label:.3f}")
            assert (last.server_utility > 0.9 * last.optimal_utility) == (name == "recipe")
        regrets = []
        for total in horizons:   # labels per client, of which total^(2/3) explore
            checks = round(total ** (2 / 3))
            rows = history(seed, 2, explore=2, checks=checks // 2).history
            regrets.append((rows.optimal_utility - rows.server_utility) @ [checks, total - checks])
        slope = np.polyfit(np.log(horizons), np.log(regrets), 1)[0]
        print(f"slope of the regret: {slope:.3f}")
        assert slope <= 0.72


@pytest.mark.release
def test_correlated_recommendations_against_independent_ones():
    def independent(p, costs, a, b):
        try:
            return optimal_contract(p, costs, recommendation=np.outer([1 - a, a], [1 - b, b])).utility
        except fl.BadInput:
            return -np.inf

    gains = []
    for seed in UNTUNED:
        draw = np.random.default_rng(seed)
        for p, costs in (two_agents(draw) for _ in range(17)):
            best = optimal_contract(p, costs)
            shares = [best.recommendation[1].sum(), best.recommendation[:, 1].sum()]
            is_product = abs(np.linalg.det(best.recommendation)) < 1e-9
            grid = product(*({share, *([0, 1] if is_product else np.linspace(0, 1, 11))} for share in shares))
            gains.append(best.utility - max(independent(p, costs, *point) for point in grid))
    print(f"\nbetter in {sum(gain > 1e-6 for gain in gains)} of {len(gains)} games, by up to {max(gains):.4f}")
    assert min(gains) > -1e-7 and max(gains) > 1e-6
