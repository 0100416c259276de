"""Adaptive sampling: what a round asks and costs, where the budget ends, refusals, and who is better off for it."""

from dataclasses import replace

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import each_round, plan_of
from fedlab_widgets.contrib.client_selection.adaptive_sampling import losses
from fedlab_widgets.contrib.client_selection.learning_curves import sums
from fedlab_widgets.contrib.client_selection.majority_group import majority_group
from fedlab_widgets.core.errors import BadInput
from fedlab_widgets.core.events import RoundEnded, Shown, Warned
from fedlab_widgets.core.types import PartState
from fedlab_widgets.engine.plan import begin

pytestmark = pytest.mark.slow

RECIPE = fl.recipe("equitable-sampling").changed(**{"evaluate.clients": 3})
SMALL = RECIPE.changed(**{"task.clients": 60, "schedule.size": 6})   # 42, 12 and 6 clients


def asked(e, rounds=None):
    """The plan, the last state, and how many clients of each group every round asked."""
    plan = plan_of(e)
    group, counts, state = majority_group(plan.world), [], None
    for after, said in each_round(plan, rounds or e.rounds):
        state = after
        ended = next(event for event in said if isinstance(event, RoundEnded))
        counts.append(group[ended.cohort].bincount(minlength=3).tolist())
        assert not any(isinstance(event, Warned) for event in said)
    return plan, state, counts


def test_clients_answer_with_their_loss_and_pay_four_bytes_for_it():
    plan = plan_of(SMALL)
    world, ids = plan.world, torch.tensor([3, 45, 59])
    model = torch.randn(world.layout.total, generator=torch.Generator().manual_seed(0))
    for client, loss in zip(ids.tolist(), losses(world, model, ids).tolist(), strict=True):
        first = int(world.shards.offsets[client])
        rows = slice(first, first + int(world.shards.train[client]))
        by_hand = torch.nn.functional.cross_entropy(world.read(model, world.shards.x[rows]), world.shards.y[rows])
        assert loss == pytest.approx(float(by_hand), rel=1e-5)
    [(_, said)] = each_round(plan, 1)
    ended = next(event for event in said if isinstance(event, RoundEnded))
    assert ended.bytes_up == 6 * (4 * (105 * 2 + 2) + 4) and len(ended.cohort) == 6


def test_a_client_is_of_the_group_that_most_of_its_rows_are_of():
    assert majority_group(plan_of(SMALL).world).bincount().tolist() == [42, 12, 6]


def test_groups_begin_alike_and_later_each_keeps_a_place():
    _, state, counts = asked(SMALL, 8)
    assert counts[:4] == [[2, 2, 2]] * 4 and all(min(c) >= 1 and sum(c) == 6 for c in counts[4:])
    assert state.memory["schedule"].shared["server places"].tolist() == np.sum(counts, 0).tolist()


@pytest.mark.parametrize("aim", ["worst", "sum"])
def test_a_group_whose_loss_rises_is_not_starved(aim):
    plan = plan_of(SMALL.changed(**{"schedule.aim": aim, "schedule.budget": 180.0}))
    state, had = begin(plan), torch.full((3,), 20.0, dtype=torch.float64)
    known = sum(sums(had * 0 + n, torch.tensor([0.2 + 1 / n, 0.2 + 1 / n, 2 + n / 100]), had * 0 + 1)
                for n in (5, 10, 20))
    memory = PartState(shared=state.memory["schedule"].shared | {"server places": had, "server sums": known})
    cohort, _ = plan.experiment.schedule.next(plan.world, replace(state, round=10, memory={"schedule": memory}))
    assert majority_group(plan.world)[cohort.ids].bincount().tolist() == [1, 1, 4]


def test_fixed_shares_are_kept():
    shares = SMALL.changed(**{"schedule.aim": "shares", "schedule.weights": (3, 2, 1)})
    assert asked(shares, 3)[2] == [[3, 2, 1]] * 3


@pytest.mark.parametrize("aim", ["worst", "sum", "shares"])
def test_once_the_budget_is_spent_nobody_is_asked_and_the_model_stays(aim):
    e = SMALL.changed(**{"schedule.budget": 50, "schedule.costs": (1, 2, 4), "schedule.aim": aim, "rounds": 12})
    plan, state, counts = asked(e)
    spent = float(np.sum(counts, 0) @ [1, 2, 4])
    assert 49 < spent <= 50 and counts[-1] == [0, 0, 0]
    assert any("schedule.budget = 50 is spent after at most 9 of 12 rounds" in note for note in plan.notes)
    [(after, said)] = each_round(plan_of(e.changed(rounds=13)), 1, state)
    assert torch.equal(after.model, state.model) and not any(isinstance(event, Warned) for event in said)


def test_what_is_seen_live():
    for state, said in each_round(plan_of(SMALL), 4):
        views = next(event.views for event in said if isinstance(event, Shown))
        assert sum(views["budget"]["values"]) == 6 * state.round
    assert views["loss"]["labels"] == ("A", "B", "C") and all(0 < loss < 3 for loss in views["loss"]["values"])
    assert views["curves"]["values"][0][1].count("\n") == 2


@pytest.mark.parametrize("changes, said", [
    ({"schedule.budget": 0.5}, "schedule.budget = 0.5 pays for no client, since sampling one costs at least 1"),
    ({"schedule.budget": 3, "schedule.costs": (4, 5, 6)}, "sampling one costs at least 4"),
    ({"schedule.costs": (1, 0, 1)}, "schedule.costs = 0 is not allowed: expected a list"),
    ({"schedule.costs": (1, 2)}, "has 2 values for 3 groups; give one each for A, B, C"),
    ({"schedule.weights": (1, 2, 3, 4)}, "has 4 values for 3 groups"),
    ({"schedule.size": 61}, "the 60 clients; set it to a value from 3 to 60"),
    ({"schedule.size": 2}, "schedule.size = 2 must allow one client for each of 3 groups"),
    ({"partition": fl.IID(clients=5)}, "no client has a majority of samples from B, C; set partition to 'by_group'"),
    ({"task": fl.Points()}, "task = Points has no groups"),
    ({"distribute": fl.OwnModels()}, "set distribute to 'broadcast'"),
    ({"privatise": fl.LocalDP()}, "makes clients send their losses"),
])
def test_bad_input_is_refused_in_a_sentence(changes, said):
    if "task" in changes:
        changes = changes | {"partition": fl.IID(clients=10)}
    with pytest.raises(BadInput, match=said.replace("(", r"\(")):
        plan_of(SMALL.changed(**changes))


# --- as published ---------------------------------------------------------------------------------------------------

def learned(seed, **fields):
    """Errors and losses of the groups on the test set [3], [3], and the places that each has had."""
    e = RECIPE.changed(seed=seed, schedule=fl.AdaptiveSampling(**fields), **{"task.seed": seed, "evaluate.every": 1000})
    plan = plan_of(e)
    *_, (state, _) = each_round(plan, e.rounds)
    data, outputs = plan.world.data, plan.world.read(state.model, plan.world.data.test_x)
    wrong, loss = (outputs.argmax(1) != data.test_y).double(), plan.world.task.loss(outputs, data.test_y).double()
    return (*([float(v[data.test_group == g].mean()) for g in range(3)] for v in (wrong, loss)),
            state.memory["schedule"].shared["server places"].tolist())


WAYS = {
    "worst": {}, "sum": {"aim": "sum"}, "equal": {"aim": "shares"},
    "proportional": {"aim": "shares", "weights": (7, 2, 1)}, "oracle": {"aim": "shares"},
    "sum, C costs 4": {"aim": "sum", "costs": (1, 1, 4)},
    "equal places, C costs 4": {"aim": "shares", "costs": (1, 1, 4), "weights": (1, 1, 4)},
    "equal money, C costs 4": {"aim": "shares", "costs": (1, 1, 4)},
}


@pytest.mark.release
def test_the_worst_group_is_better_off_than_with_equal_or_proportional_budgets():
    """Seeds 0 to 19, budget 300, on the test set, ± standard errors. The oracle is the best of 12 fixed splits by the
    worst loss on seeds 100 to 102: (2, 3, 5). By its worst loss "worst" beats an equal split on 19 of the 20 seeds.

    |                         | error of the worst | loss of the worst | sum of losses | places of A, B, C |
    | worst                   | 0.154 ± 0.003      | 0.387 ± 0.003     | 1.105 ± 0.004 | 74, 91, 136       |
    | sum                     | 0.175 ± 0.005      | 0.421 ± 0.006     | 1.109 ± 0.005 | 103, 91, 106      |
    | equal                   | 0.176 ± 0.003      | 0.423 ± 0.003     | 1.104 ± 0.004 | 100, 100, 100     |
    | proportional            | 0.307 ± 0.007      | 0.590 ± 0.006     | 1.271 ± 0.007 | 210, 60, 30       |
    | oracle                  | 0.150 ± 0.004      | 0.390 ± 0.002     | 1.120 ± 0.004 | 60, 90, 150       |
    | sum, C costs 4          | 0.307 ± 0.007      | 0.584 ± 0.006     | 1.292 ± 0.005 | 90, 84, 31        |
    | equal places, C costs 4 | 0.248 ± 0.005      | 0.523 ± 0.004     | 1.364 ± 0.005 | 50, 50, 50        |
    | equal money, C costs 4  | 0.330 ± 0.007      | 0.606 ± 0.006     | 1.283 ± 0.006 | 100, 100, 25      |

    So the sum of losses is no lower than by an equal split of the money, which is about the best there is here."""
    grid = [(a, b, 10 - a - b) for a in range(1, 5) for b in range(2, 5)]
    oracle = min(grid, key=lambda w: np.mean([max(learned(100 + s, aim="shares", weights=w)[1]) for s in range(3)]))
    print("oracle", oracle)
    errors, worst, total = {}, {}, {}
    for name, fields in WAYS.items():
        fields = fields | ({"weights": oracle} if name == "oracle" else {})
        error, loss, places = map(np.array, zip(*(learned(seed, **fields) for seed in range(20)), strict=True))
        errors[name], worst[name], total[name] = error.max(1), loss.max(1), loss.sum(1)
        said = (f"{v.mean():.3f} ± {v.std(ddof=1) / 20 ** 0.5:.3f}" for v in (errors[name], worst[name], total[name]))
        print(f"| {name:23} | {' | '.join(said)} | {', '.join(f'{n:.0f}' for n in places.mean(0))} |")
    print("seeds on which worst beats equal by its worst loss:", int((worst["worst"] < worst["equal"]).sum()))
    assert errors["worst"].mean() < errors["equal"].mean() < errors["proportional"].mean()
    assert worst["worst"].mean() < min(worst["equal"].mean() - 0.02, worst["oracle"].mean() + 0.01)
    assert total["sum, C costs 4"].mean() < total["equal places, C costs 4"].mean()
