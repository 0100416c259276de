"""Clients chosen by vote: bytes and time by hand, bias and quotas, refusals, and what they do to the model."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import each_round
from fedlab_widgets.contrib.client_selection.majority_group import majority_group
from fedlab_widgets.core.events import Shown
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure
from fedlab_widgets.engine.plan import prepare

pytestmark = pytest.mark.slow


def planned(**changes):
    e = fl.recipe("multiwinner").changed(**changes)
    return prepare(e, world_of(e, torch.device("cpu")))


def chosen(rounds=1, **changes):
    """The last cohort, and what the lab shows of it: (quality, share of the underrated group)."""
    *_, (state, said) = each_round(planned(rounds=rounds, **changes), rounds)
    return said[-1], next(e.views for e in said if isinstance(e, Shown))["election"]["values"]


def test_bytes_and_time_by_hand():
    """The model has 2 x 2 weights and 2 more, of 4 bytes, and 6 clients send it. 10 voters ask 19 others each, with 8
    bytes there and back, and send 20 places of 2 bytes. Speeds are exact: the 6 quickest of 20 take 0.5 to 1 - 0.5 x 14
    / 19 of a unit."""
    ended, seen = chosen(**{"schedule.error": 0, "schedule.bias": 0, "schedule.quotas": 0})
    assert ended.bytes_up == 6 * planned().world.sent.width * 4 + 10 * (19 * 16 + 20 * 2)
    assert ended.time == pytest.approx(1 - 0.5 * 14 / 19) and seen[0] == 1


def test_voters_pass_a_group_over_and_quotas_bring_it_back():
    """Speeds lie between 1 and 2, so that nobody of a group that seems half as fast is ahead of the others."""
    exact = {"schedule.error": 0}
    (_, (good, share)), (_, (better, half)) = chosen(**exact, **{"schedule.quotas": 0}), chosen(**exact)
    assert (share, half) == (0, 0.5) and good < better <= 1
    assert chosen(**exact, **{"schedule.quotas": (4, 1)})[1][1] == pytest.approx(4 / 6)   # group A is the first
    assert chosen(**exact, **{"schedule.quotas": 0, "schedule.underrated": "B"})[1][1] == 0


def test_a_client_is_of_the_group_that_most_of_its_rows_belong_to(line):
    assert majority_group(planned().world).tolist() == [0] * 10 + [1] * 10
    assert majority_group(line().world).tolist() == [0, 0]   # no groups in the data


def test_one_group_of_clients_is_said():
    plan = planned(partition=fl.Quantity(clients=8), task=fl.Points())
    assert any("all clients belong to one group" in note for note in plan.notes)


@pytest.mark.parametrize("changes, words", [
    ({"size": 0}, "schedule.size = 0 is not allowed: expected an integer from 1"),
    ({"quotas": (4, 3)}, "schedule.quotas = (4, 3) require 7 clients, but only 6 are selected; reduce them"),
    ({"quotas": (11, 0), "size": 12}, "the groups' numbers of clients, which are (10, 10); reduce them"),
    ({"quotas": (1, 1, 1)}, "schedule.quotas = (1, 1, 1) does not match the 2 groups; give a number for each of A, B"),
    ({"underrated": "C"}, "schedule.underrated = 'C' is not the group of any client; choose from A, B"),
])
def test_what_cannot_be_is_refused(changes, words, refused):
    refused(lambda: planned(**{f"schedule.{name}": value for name, value in changes.items()}), words)


def test_too_many_clients_to_rank_are_refused(refused):
    refused(lambda: planned(partition=fl.Reuse(clients=6000)), "6,000 are too many; use at most 5,000")


def test_it_runs_on_a_network_with_liars_and_secure_sums():
    lines = fl.AccessLines(up=1, down=1, latency=0.1, spread=0, step=0.1)
    for changes in ({"network": lines}, {"attack": fl.SignFlip(malicious=0.2)}, {"encode": fl.SecureAggregation()},
                    {"schedule.score": "chamberlin_courant", "schedule.size": 30}):
        *_, (state, said) = each_round(planned(**changes), 2)
        assert state.model.isfinite().all() and len(said[-1].cohort) == (20 if "schedule.size" in changes else 6)


@pytest.mark.release
@pytest.mark.parametrize("task", [fl.TwoGaussians(), fl.Adult()], ids=["points", "adult"])
def test_what_quotas_change_for_the_model(task):
    """Accuracy in the underrated group and in the other, and units of time for 20 rounds; means of seeds 0 to 4:

    |                        | points                | adult                 |
    | ---                    | ---                   | ---                   |
    | fair voters            | 0.886 / 0.885 in 13.6 | 0.920 / 0.799 in 13.6 |
    | biased                 | 0.685 / 0.960 in 16.9 | 0.915 / 0.802 in 16.9 |
    | biased, quotas         | 0.859 / 0.893 in 15.1 | 0.919 / 0.800 in 15.1 |
    | by lot                 | 0.861 / 0.898 in 19.0 | 0.919 / 0.800 in 19.0 |
    | ... chamberlin_courant | 0.871 / 0.891 in 17.5 |                       |
    | ... bloc               | 0.858 / 0.896 in 16.3 |                       |
    | ... sntv               | 0.871 / 0.893 in 17.7 |                       |

    The model misses the clients that are passed over where they alone hold a label, as with the points; on Adult it
    hardly does. For the model a draw is as good as a vote with quotas; the vote finds quicker clients.
    """
    no_quotas, found = {"schedule.quotas": 0}, {}
    scores = {f"biased, quotas, {score}": {"schedule.score": score} for score in ("chamberlin_courant", "bloc", "sntv")}
    for name, changes in {"fair": no_quotas | {"schedule.bias": 0}, "biased": no_quotas, "biased, quotas": {},
                          "by lot": {"method": fl.FedAvg(),
                                     "schedule": fl.Synchronous(sampler=fl.UniformSampler(m=6), spread=0.5)},
                          **(scores if task.name == "two_gaussians" else {})}.items():
        each = []
        for seed in range(5):
            plan = planned(task=task, seed=seed, **changes)
            *_, (state, _) = each_round(plan, 20)
            table = measure(plan, state).test_counts.double()
            each.append([*(table.diagonal(dim1=1, dim2=2).sum(1) / table.sum((1, 2))).tolist(), state.time])
        found[name] = torch.tensor(each).mean(0).tolist()
        print(f"| {name} | " + " | ".join(f"{x:.3f}" for x in found[name]) + " |")
    biased, quotas, lot = (found[name] for name in ("biased", "biased, quotas", "by lot"))
    gain = quotas[0] - biased[0]
    assert gain > 0.1 if task.name == "two_gaussians" else 0 < gain < 0.01
    assert abs(quotas[0] - lot[0]) < 0.02 and found["fair"][2] < quotas[2] < biased[2] < lot[2]
