"""PCB-Merging: a merge by hand, rows with nothing to compare, its neighbours, and whether it is faster than FedAvg."""

import math

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contrib.client_drift.pcb_merging import agreement
from fedlab_widgets.core.events import Evaluated, RoundEnded, Shown
from fedlab_widgets.parts.aggregate import PcbMerging


def merged(rows, weights=None, **fields):
    rows = torch.tensor(rows, dtype=torch.float64)
    rule, weights = PcbMerging(tails=0, **fields), torch.tensor(weights or [1] * len(rows)).double()
    return rule.finish(rule.fold(None, rows, weights), weights, 1.0).tolist()


def test_two_rows_by_hand():
    """With sizes scaled to 0 .. 1 the rows are a = (1, -1/2, 1/4, 0), b = (1/2, 1, 0, -1/4), and two scores are kept.

    Scores of a: e^2 (tanh 1 + tanh 1/2), below 0, e^(1/8) tanh 1/16 and 0: the last is the best that is dropped, so the
    first has all of a say and the third some. Scores of b: near = e^(1/2) (tanh 1/2 + tanh 1/4), far = e^2 (tanh 1 -
    tanh 1/2), 0 and last = e^(1/8) tanh 1/16, the best that is dropped: (near - last) / (far - last) in weight 0, and 1
    in weight 1. Weight 0 is the only one in which both have a say.
    """
    t = math.tanh
    near, far, last = (math.exp(1 / 2) * (t(1 / 2) + t(1 / 4)), math.exp(2) * (t(1) - t(1 / 2)),
                       math.exp(1 / 8) * t(1 / 16))
    say = (near - last) / (far - last)
    rows = [[4, -2, 1, 0], [2, 4, 0, -1]]
    assert say == pytest.approx(0.511, abs=1e-3)
    assert merged(rows, keep=0.5) == pytest.approx([(4 + 2 * say) / (1 + say), 4, 1, 0])
    # A client that counts three times as much has three times the say where there is another; alone it goes as far.
    assert merged(rows, [1, 3], keep=0.5) == pytest.approx([(4 + 6 * say) / (1 + 3 * say), 4, 1, 0])


def test_rows_with_little_to_compare():
    assert merged([[5, -4, 1, 0]], keep=0.5) == pytest.approx([5, -4, 0, 0])       # one row: its largest changes
    assert merged([[5, -4, 1, 0], [0, 0, 0, 0]], keep=0.5) == pytest.approx([5, -4, 0, 0])   # zeros say nothing
    assert merged([[0, 0], [0, 0]]) == [0, 0]
    # Signs alone are all as large: what counts is how many agree, and ties count alike. On weight 2 they differ.
    assert merged([[1, 1, 1], [1, 1, -1], [1, 1, 1]], keep=0.3) == pytest.approx([1, 1, 0])
    # One change of a hundred is far beyond the others: with a tail of 1 % it counts as the next one.
    row = torch.linspace(1, 100, 100)
    row[-1] = 1e6
    assert PcbMerging(tails=0.01).finish([row[None]], torch.ones(1), 1.0).max() == 99


def test_the_reading_says_who_speaks(some, played):
    said = [e.views["speakers"] for e, _ in played(some(aggregate=PcbMerging()), fl.Stacked())[1]
            if isinstance(e, Shown)]
    assert len(said) == 2 and said[0]["labels"] == ("no client", "one client", "several")
    nobody, one, several = said[0]["values"]
    assert nobody + one + several == pytest.approx(1, abs=1e-5) and one > 0 < several
    assert nobody >= 1 - 8 * 0.1 - 1e-2   # eight come, and each speaks for a tenth


def test_agreement_is_that_of_all_pairs():
    x = torch.rand(7, 50, dtype=torch.float64, generator=torch.Generator().manual_seed(1)) * 2 - 1
    assert agreement(x) == pytest.approx(torch.tanh(x[:, None] * x).sum(1), abs=1e-7)


@pytest.mark.slow
def test_neighbours(some, played, refused):
    def ended(**fields):
        return [e for e, _ in played(some(**fields), fl.Stacked())[1] if isinstance(e, RoundEnded)][-1]

    # After a pre-aggregator it merges what that one makes, and a codec of signs leaves it something to go by.
    for fields in ({"aggregate": fl.Bucketing(then=PcbMerging())}, {"aggregate": PcbMerging(), "encode": fl.Sign()},
                   {"aggregate": PcbMerging(), "schedule": fl.FixedTick(), "distribute": fl.LastSent()}):
        assert ended(**fields).update_norm > 0, fields
    for correct, words in ((fl.ControlVariate(), "ControlVariate"), (fl.DynamicRegulariser(), "DynamicRegulariser")):
        refused(lambda c=correct: some(aggregate=PcbMerging(), local=fl.SGD(correct=(c,))), words, "remove")
    refused(lambda: played(some(aggregate=PcbMerging(), local=fl.SGD(correct=(fl.NormaliseSteps(),))), fl.Stacked()),
            "path", "correction")
    refused(lambda: some(aggregate=PcbMerging(), privatise=fl.CentralDP()), "PcbMerging", "mean")


@pytest.mark.release
def test_half_the_rounds_of_fedavg_and_more_than_those_of_longer_steps(played):
    """Rounds to 95 % on digits where each client has about two kinds; the figures are on the page of the recipes. With
    one scale for all pixels instead of one for each, or with 70 clients, it is not twice as fast."""
    merging = fl.recipe("pcb-merging").changed(rounds=60)

    def rounds(**changes):
        return [next((event.round for event, _ in played(merging.changed(seed=seed, **changes), fl.Stacked())[1]
                      if isinstance(event, Evaluated) and event.metrics.get("accuracy", 0) >= 0.95), 61)
                for seed in range(3)]

    mean = fl.Mean(weights="uniform")
    ours, average, longer = rounds(), rounds(aggregate=mean), rounds(aggregate=mean, server=fl.ServerSGD(lr=6))
    print(f"rounds to 95 %: PCB-Merging {ours}, FedAvg {average}, FedAvg with server.lr = 6 {longer}")
    assert all(a <= b / 2 for a, b in zip(ours, average, strict=True))
    assert sum(longer) < sum(ours)
    together = rounds(task=fl.Digits()), rounds(task=fl.Digits(), aggregate=mean)
    print(f"with one scale for all pixels: PCB-Merging {together[0]}, FedAvg {together[1]}")
    assert sum(together[0]) > sum(together[1]) / 2
    many = fl.Shards(clients=70, shards=2)
    crowd = rounds(partition=many), rounds(partition=many, aggregate=mean)
    print(f"with 70 clients: PCB-Merging {crowd[0]}, FedAvg {crowd[1]}")
    assert sum(crowd[0]) > sum(crowd[1]) / 2


@pytest.mark.release
def test_one_merge_of_clients_that_begin_from_a_trained_net(played):
    """What the paper is about, with five clients of about two digits each: no better than a mean and a longer step."""
    def accuracies(**changes):
        once = fl.recipe("pcb-merging").changed(
            rounds=1, net=fl.WarmStart(of=fl.MLP(hidden=(64,)), rows=150, steps=60),
            partition=fl.Shards(clients=5, shards=2), local=fl.SGD(steps=30, lr=0.05), **changes)
        return [next(event.metrics["accuracy"] for event, _ in played(once.changed(seed=seed), fl.Stacked())[1]
                     if isinstance(event, Evaluated) and event.round == 1) for seed in range(3)]

    mean = fl.Mean(weights="uniform")
    ours, average, longer = accuracies(), accuracies(aggregate=mean), accuracies(aggregate=mean,
                                                                                 server=fl.ServerSGD(lr=2))
    for name, found in (("PCB-Merging", ours), ("mean", average), ("mean, server.lr = 2", longer)):
        print(f"one merge, {name}: " + ", ".join(f"{a:.1%}" for a in found))
    assert sum(ours) / 3 >= sum(average) / 3 - 0.02 and sum(ours) <= sum(longer) + 0.03
