"""Checks of lesson 4, *Non-IID data and client drift*."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from ...parts.aggregate.mean import Mean
from ...parts.correct.control_variate import ControlVariate
from ...parts.local.sgd import SGD
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import UniformSampler
from ..built_in import built_in, compare, compare_parts, hospitals
from ..expect import expect


def careful_step(answer: Callable) -> str | None:
    """`careful_step(w, start, gradient, mu)`: a FedProx step with learning rate 0.1."""
    return (expect(answer, (5, 5, 10, 2), 4, "at w = start the proximal term vanishes, so it should be")
            or expect(answer, (8, 5, 0, 10), 5, "with gradient 0 only the proximal term acts, so it should be")
            or expect(answer, (3, 5, 10, 2), 2.4))


def strips(answer: Callable) -> str | None:
    """`strips(x, clients)`: the client of each point, from left to right in groups of equal size."""
    return (expect(answer, (np.array([2.0, -1.0, 0.3, 0.9]), 2), [1, 0, 0, 1])
            or expect(answer, (np.array([5.0, 1.0, 3.0, 2.0, 4.0, 0.0]), 3), [2, 0, 1, 1, 2, 0])
            or expect(answer, (np.array([7.0, 6.0]), 1), [0, 0], "with a single client it should be"))


def my_scaffold(answer: Callable) -> str | None:
    """`MyScaffold` against the built-in control variates. Each case needs one more line of the algorithm."""
    def case(rounds: int, cohort: int, advice: str) -> str | None:
        return compare_parts({"method": answer()}, {"method": "scaffold"},
                             f"after round {rounds} with {cohort} of 4 clients", advice, rounds=rounds,
                             local=SGD(lr=0.3, epochs=2, batch=64),
                             schedule=Synchronous(sampler=UniformSampler(m=cohort)))

    return (case(1, 4, "All control variates start at 0, so this round is FedAvg")
            or case(2, 4, "Step along gradient - c_k + c, count the steps of all epochs and batches, and weight the "
                          "changes by sample count")
            or case(3, 4, "The new c_k is c_k - c + (global model - local model) / (steps * lr); send only its change")
            or case(3, 2, "The server divides by the samples of all clients, not only of the cohort"))


def scaffold(answer: Callable) -> str | None:
    """`scaffold(model, clients, rounds, steps, lr)` against the built-in control variates."""
    clients, _ = hospitals()

    def case(rounds: int, advice: str) -> str | None:
        local = SGD(lr=0.3, steps=5, batch=None, correct=(ControlVariate(),))
        return compare(lambda model: answer(model, clients, rounds, 5, 0.3),
                       lambda: built_in(clients, rounds=rounds, local=local, aggregate=Mean(weights="uniform")),
                       f"after round {rounds}", advice)

    return (case(1, "All control variates start at 0, so this round is FedAvg with an unweighted mean")
            or case(2, "Step along gradient - c_k + c, and update c only after all clients have trained")
            or case(4, "The new c_k is c_k - c + (global model - local model) / (steps * lr)"))
