"""Matched features: the distance pair by pair, what a client is sent, and what is refused."""

import math

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contrib.domain_adaptation.match_features import discrepancy
from fedlab_widgets.core.events import RoundEnded


def by_pairs(a, b):
    """The same from its definition: mean kernel within a, plus that within b, less twice that between them."""
    def square(p, q):
        return sum((i - j) ** 2 for i, j in zip(p, q, strict=True))

    every = a + b
    wide = sum(square(p, q) for p in every for q in every) / (len(every) * (len(every) - 1))

    def near(some, others):
        return sum(math.exp(-square(p, q) / (wide * by)) for by in (0.25, 0.5, 1, 2, 4)
                   for p in some for q in others) / (len(some) * len(others))

    return near(a, a) + near(b, b) - 2 * near(a, b)


def test_the_distance_is_that_of_all_pairs():
    a, b = [[0.0, 1.0], [2.0, 0.5], [1.0, 1.0]], [[3.0, 0.0], [0.0, 4.0]]
    x, y = (torch.tensor([rows], dtype=torch.float64) for rows in (a, b))
    share = torch.full((1, 3), 1 / 3, dtype=torch.float64)
    assert float(discrepancy(x, y, share)) == pytest.approx(by_pairs(a, b))
    assert float(discrepancy(x, x, share)) == pytest.approx(0, abs=1e-12)
    # The last row of a batch that is not full counts nothing, wherever it lies.
    some = torch.tensor([[0.5, 0.5, 0.0]], dtype=torch.float64)
    x[0, 2] = 1e3
    assert float(discrepancy(x, y, some)) == pytest.approx(by_pairs(a[:2], b))


def matching(some, **fields):
    return some(**{"partition": fl.IID(clients=5), "schedule": fl.Synchronous(clients=(1, 2, 3, 4)), "rounds": 1,
                   "local": fl.SGD(lr=0.05, batch=16, correct=(fl.MatchFeatures(),))} | fields)


@pytest.mark.slow
def test_clients_download_the_rows_and_without_strength_nothing_changes(some, played):
    def last(**fields):
        events = played(matching(some, **fields), fl.Stacked())[1]
        return events[-1][1].model, next(e for e, _ in events if isinstance(e, RoundEnded))

    (matched, priced), (plain, usual) = last(), last(local=fl.SGD(lr=0.05, batch=16))
    still, _ = last(local=fl.SGD(lr=0.05, batch=16, correct=(fl.MatchFeatures(mu=0),)))
    assert still == pytest.approx(plain, abs=1e-5) and (matched - plain).norm() > 1e-3
    assert priced.bytes_down - usual.bytes_down == 4 * 32 * 64 * 4   # clients, rows, pixels, bytes
    assert priced.bytes_up == usual.bytes_up


def test_what_it_cannot_work_with(some, played, refused):
    refused(lambda: played(matching(some, net=fl.Logistic()), fl.Stacked()), "Logistic", "MLP or cnn")
    refused(lambda: played(matching(some, schedule=fl.Synchronous()), fl.Stacked()), "target = 0", "schedule.clients")
    far = fl.SGD(correct=(fl.MatchFeatures(target=9),))
    refused(lambda: played(matching(some, local=far), fl.Stacked()), "target = 9", "0 to 4")
