"""Checks of lesson 2, *Federated averaging (FedAvg)*."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import torch

from ...parts.aggregate.base import Aggregate
from ...parts.local.sgd import SGD
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import UniformSampler
from ..built_in import aggregated, built_in, compare, compare_parts, hospitals
from ..expect import as_array, close, expect, explanation, in_short
from ..try_code import Unwritten

LINES = [(np.array([0.0, 1.0, 2.0]), np.array([1.0, 3.0, 5.0])), (np.array([1.0]), np.array([-2.0]))]


def weighted_mean(answer: Callable) -> str | None:
    """`weighted_mean(sizes, models)`, of numbers and of arrays."""
    return (expect(answer, ([1, 4], [2, 7]), 6, "the weighted mean is")
            or expect(answer, ([3], [5]), 5, "the weighted mean is")
            or expect(answer, ([5, 0, 15], [1, 9, 3]), 2.5, "the weighted mean is")
            or expect(answer, ([1, 3], [np.array([4.0, 0.0]), np.array([8.0, 4.0])]), [7, 3], "the weighted mean is"))


def federated_averaging(answer: Callable) -> str | None:
    """`federated_averaging(model, clients, rounds)` for clients with three samples and one."""
    for rounds in (1, 2, 10):
        found, right = as_array(answer(np.zeros(2), LINES, rounds)), _averaged(rounds)
        if found.shape != right.shape:
            return f"it returns {in_short(found)}, but a model is two numbers, [a, b]"
        if not np.allclose(found, right, rtol=1e-4):
            given = "after one round" if rounds == 1 else f"after {rounds} rounds"
            why = next((f": {text}" for text, slip in SLIPS.items() if np.allclose(found, slip(rounds), rtol=1e-4)), "")
            return (f"{given} with clients of 3 samples and 1 sample it returns {in_short(found)}, but should return "
                    f"{in_short(right)}{why}")
    return None


def my_mean(answer: type[Aggregate]) -> str | None:
    """`MyMean`, a part that weights clients by their sample counts."""
    if not (isinstance(answer, type) and issubclass(answer, Aggregate)):
        return "this is not an aggregator; define it as class MyMean(fl.Aggregate)"
    found = aggregated(answer(), torch.tensor([[2.0, 0.0], [7.0, 10.0]]), [10, 40])
    if found.tolist() == [4.5, 5.0]:
        raise Unwritten("it still returns the unweighted mean; use `weights`, which `weigh` must set to the sample "
                        "counts, and run both cells again")
    if not close(found, [6, 8]):
        return ("clients with 10 and 40 samples send [2, 0] and [7, 10]; it returns "
                f"{in_short(found)}, but the weighted mean is [6, 8]. Sum over the clients, and divide by the total "
                "weight")
    updates, sizes = torch.arange(40.0).view(20, 2), [*range(1, 21)]   # not square
    if not close(found := aggregated(answer(), updates, sizes), right := np.average(updates.numpy(), 0, sizes)):
        return f"for 20 clients it returns {in_short(found)}, not {in_short(right)}; sum over all the clients"
    return None


def my_fedavg(answer: Callable) -> str | None:
    """`MyFedAvg`: its `sgd` on a loss whose gradient is always 1, and then whole rounds."""
    model = torch.nn.ParameterList([torch.zeros(())])
    batches = [(torch.ones(1), torch.ones(1))] * 3
    loss = answer(lr=0.5, epochs=2).sgd(model, batches, lambda x, y: (model[0] * x).sum())
    if not close(model[0], -3):
        slips = {"the gradients accumulate; call `zero_grad` before each step": -10.5,
                 "it makes one pass; make `self.epochs` passes": -1.5,
                 "the model has not changed; train it in place, with `backward` and `step`": 0}
        why = explanation(model[0], slips) or "take one step per batch, with the learning rate `self.lr`"
        return (f"two epochs of three batches with gradient 1 and lr=0.5 should move a weight by -3, but yours moves "
                f"by {in_short(model[0])}: {why}")
    if not close(loss, -1.25):
        return f"the steps are right, but it returns {in_short(loss)}; the mean loss of all six batches is -1.25"
    return compare_parts({"method": answer()}, {}, "after two rounds", "Iterate over `loader` exactly once per epoch",
                         rounds=2, local=SGD(lr=0.3, epochs=2, batch=64))


def fedavg(answer: Callable) -> str | None:
    """`fedavg(model, clients, cohorts, epochs, batch_size, lr)` against the built-in FedAvg."""
    clients, _ = hospitals()
    if wrong := compare(lambda model: answer(model, clients, [[0, 1, 2, 3]] * 2, 2, 1000, 0.3),
                        lambda: built_in(clients, rounds=2, local=SGD(lr=0.3, epochs=2, batch=None)),
                        "with all hospitals and full batches",
                        "Zero the gradients before each step, start every client from the global model, and weight "
                        "it by its sample count"):
        return wrong
    # Each client holds copies of one sample, so the result does not depend on how batches are shuffled.
    copies = [(x[y == k % 2][:1].repeat(n, 1), torch.full((n,), k % 2))
              for k, ((x, y), n) in enumerate(zip(clients, (10, 7, 4, 13), strict=True))]
    sampled = built_in(copies, rounds=3, local=SGD(lr=0.02, epochs=2, batch=4),
                       schedule=Synchronous(sampler=UniformSampler(m=2)))
    batch_sizes: list[int] = []

    def record(_: torch.nn.Module, inputs: tuple, logits: torch.Tensor) -> None:
        if logits.requires_grad:   # only samples that get a gradient are trained on; other passes evaluate
            logits.register_hook(lambda gradient: batch_sizes.append(int(gradient.any(-1).sum())))

    def train(model: torch.nn.Module) -> torch.nn.Module:
        model.register_forward_hook(record)
        return answer(model, copies, [result.clients for result in sampled], 2, 4, 0.02)

    wrong = compare(train, lambda: sampled, "with two clients per round and batch_size=4",
                    "Keep the last, smaller batch, and divide by the sample count of the cohort only")
    if not wrong and batch_sizes and min(batch_sizes) >= 4 and max(batch_sizes) > 4:   # a log may use full gradients
        return f"with batch_size=4 it trains on a batch of {max(batch_sizes)} samples"
    return wrong


def _train(model: np.ndarray, x: np.ndarray, y: np.ndarray) -> np.ndarray:
    """What the notebook's `train` does."""
    a, b = model
    for _ in range(5):
        error = a * x + b - y
        a, b = a - 0.1 * np.mean(error * x), b - 0.1 * np.mean(error)
    return np.array([a, b])


def _averaged(rounds: int, rows: tuple[int, int] = (3, 1)) -> np.ndarray:
    model = np.zeros(2)
    for _ in range(rounds):
        model = np.average([_train(model, x, y) for x, y in LINES], axis=0, weights=rows)
    return model


def _in_a_row(rounds: int) -> np.ndarray:
    model = np.zeros(2)
    for _ in range(rounds):
        sent = []
        for x, y in LINES:
            model = _train(model, x, y)
            sent.append(model)
        model = np.average(sent, axis=0, weights=(3, 1))
    return model


# What comes out of the usual slips.
SLIPS: dict[str, Callable[[int], np.ndarray]] = {
    "all clients count equally; weight them by their sample counts": lambda rounds: _averaged(rounds, (1, 1)),
    "every round restarts from the initial model; assign the mean to `model`": lambda rounds: _averaged(1),
    "each client continues from the previous one; all must start from the global model": _in_a_row,
}
