"""What a round asks of a GPU, beside a plain loop: counted on the stand-in, not timed. `-s` prints the counts."""

from itertools import islice

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.cli.bench.gpu_workloads import WORKLOADS, Size
from fedlab_widgets.cli.gpu_check import rounds

# The counts depend on the numbers of clients, steps and layers, and not on the layers' sizes.
SIZE = Size(clients=10, cohort=10, samples=200, test=1000, side=8, width=2)
MOST_LAUNCHES = {"CNN with Dropout": 0.3, "ResNet-18": 0.5}   # 1.15 times the loop's for the others


def second_round(card, steps):
    first, second = (card.counts.copy() for _ in islice(steps, 2))
    return second - first


@pytest.mark.release
@pytest.mark.parametrize("name", WORKLOADS)
def test_launches_and_synchronisations(gpu, name):
    workload, device = WORKLOADS[name], torch.device("cuda", 0)
    with gpu() as card:
        ours = second_round(card, rounds(workload.experiment(SIZE, 2), device))
        loop = second_round(card, workload.loop(SIZE, device))
    print(f"\n{name}: {ours['launches'] / loop['launches']:.2f} times the loop's {loop['launches']:,} launches; "
          f"{ours['waits']} synchronisations against {loop['waits']}")
    assert ours["launches"] <= MOST_LAUNCHES.get(name, 1.15) * loop["launches"]
    assert ours["waits"] <= 100


@pytest.mark.release
@pytest.mark.parametrize("changes", [{}, {"aggregate": fl.Krum()}, {"privatise": fl.CentralDP(), "aggregate": fl.Mean(
    weights="uniform", denominator="expected")}], ids=["mean", "Krum", "central DP"])
def test_recording_the_round_picture_adds_no_synchronisation_per_client(gpu, changes):
    def waits(clients, record):
        e = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=clients), rounds=2,
                          evaluate=fl.Evaluation(record_updates=record), **changes)
        with gpu() as card:
            counts = second_round(card, rounds(e, torch.device("cuda", 0)))
        return counts["waits"]

    few, many = (waits(clients, True) - waits(clients, False) for clients in (10, 100))
    assert 1 <= few == many <= 3
