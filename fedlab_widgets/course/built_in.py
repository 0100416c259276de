"""Runs the built-in algorithms on small problems, so that checks can compare a student's PyTorch code with them."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn.utils import parameters_to_vector

from ..core.spec.secrecy import with_seeded_noise
from ..core.threads import one_thread
from ..core.types import Cohort, never
from ..engine.completed import Completed
from ..engine.loop import rounds
from ..engine.plan import begin
from ..engine.server_side import combine
from ..experiments.experiment import Experiment
from ..parts.aggregate.base import Aggregate
from ..parts.task.array_reader import from_arrays
from ..runs.preparation import ready
from ..runs.round_result import RoundResult
from ..runs.run_settings import settings

Samples = tuple[Tensor, Tensor]   # features [n, 14] and labels [n]


def hospitals() -> tuple[list[Samples], Samples]:
    """The training samples of each hospital of the heart disease data, and the test set."""
    from ..parts.task.benchmarks.medical import HeartDisease

    data = HeartDisease().load()
    clients = [(data.x[data.client == k], data.y[data.client == k]) for k in range(len(data.client_names))]
    return clients, (data.test_x, data.test_y)


def initial_model() -> nn.Module:
    """A linear classifier for the hospitals, with fixed weights. The global random generator is not used."""
    model = nn.Linear(14, 2, device="meta").to_empty(device="cpu")
    generator = torch.Generator().manual_seed(0)
    for parameter in model.parameters():
        nn.init.uniform_(parameter, -0.3, 0.3, generator)
    return model


def built_in(clients: list[Samples], **fields: Any) -> list[RoundResult]:
    """Train `initial_model()` on all samples of the clients. `fields` are those of an `Experiment`.

    Unlike `fl.run`, this writes no run folder and ignores FEDLAB_ROUNDS, which must not change a student's mark.
    """
    x, y = (torch.cat(parts).numpy() for parts in zip(*clients, strict=True))
    owner = [k for k, (_, labels) in enumerate(clients) for _ in labels]
    test = tuple(part.numpy() for part in hospitals()[1])
    task = from_arrays(x, y, client=owner, test=test, validation=0)
    fields = {name: with_seeded_noise(value) for name, value in fields.items()}
    plan, executor = ready(Experiment(task=task, net=initial_model(), **fields), None, "cpu")
    with one_thread():
        events = rounds(plan, begin(plan), executor, never, settings(plan, executor), [], True)
        return [RoundResult(plan, event, Path()) for event, _ in events if isinstance(event, Completed)]


def aggregated(rule: Aggregate, updates: Tensor, sizes: list[int]) -> Tensor:
    """Aggregate updates [C, 2] as a run does, so that an aggregator that passes a check also trains."""
    ids, counts = torch.arange(len(sizes)), torch.tensor(sizes)
    x, y = torch.linspace(-1, 0, sum(sizes))[:, None], torch.arange(sum(sizes)) % 2
    task = from_arrays(x, y, client=ids.repeat_interleave(counts).tolist(), test=(x + 2, y), validation=0)
    plan, _ = ready(Experiment(task=task, net=lambda: nn.Linear(1, 2, bias=False), aggregate=rule), None, "cpu")
    cohort = Cohort(1, ids, counts, torch.ones(len(ids)).double(), torch.zeros_like(ids), len(ids), 1.0)
    return combine(plan, begin(plan), cohort, iter([updates.clone()]))[-1]["update"]


def compare(train: Callable[[nn.Module], Any], reference: Callable[[], list[RoundResult]], case: str,
            advice: str) -> str | None:
    """None if `train(initial_model())` returns the last model of `reference()`; otherwise what is wrong.

    The student's code runs first, so an exercise that is not written yet costs no training run.
    """
    found = train(initial_model())
    if not isinstance(found, nn.Module):
        return f"it returns a value of type {type(found).__name__}; return the global model, an `nn.Module`"
    error = float((_weights(found) - _weights(reference()[-1].model)).abs().max())
    if not error <= 1e-4:   # also NaN
        return f"{case}, your parameters differ from the built-in result by up to {error:.2g}. {advice}"
    return None


def compare_parts(own: dict[str, Any], reference: dict[str, Any], case: str, advice: str, **setting: Any) -> str | None:
    """Like `compare`, for two sets of an experiment's fields, which train on the hospitals in the same setting."""
    clients, _ = hospitals()
    return compare(lambda _: built_in(clients, **setting, **own)[-1].model,
                   lambda: built_in(clients, **setting, **reference), case, advice)


def _weights(model: nn.Module) -> Tensor:
    return parameters_to_vector(model.parameters()).detach()
