"""Stored runs whose recorded epsilon is wrong, because earlier versions accepted or mis-accounted their settings."""

from __future__ import annotations

import math
import warnings
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

import torch
from torch import nn

from ..core.data.client_data import Data
from ..core.data.lazy_inputs import LazyInputs
from ..core.data.model_io import tensors_in
from ..core.errors import BadInput
from ..core.events import Event, RoundEnded, Started
from ..core.random.rng import seeded
from ..core.user_code.user_objects import UserObject
from ..core.version import revision_of
from ..engine.build_world import rows_of
from ..engine.privacy.privacy_record import PrivacyRecord
from ..experiments.experiment import Experiment
from ..parts.task import criteria
from ..readers.text.token_source import token_source
from ..runs.store.run_folder import RunFolder
from ..runs.store.stored_run import StoredRun
from .revisions import Change


def warn_if_epsilon_was_wrong(run: StoredRun) -> None:
    """Warn if the privacy guarantee that a stored run recorded does not hold, or means less than it said."""
    messages: list[str] = []
    with suppress(BadInput):   # a damaged folder is reported where it is read
        e = run.experiment
        if e.is_private:
            events = RunFolder.open(run.path).events()
            messages = [correction(e, events), *caveats(e, events)]
    for message in filter(None, messages):
        warnings.warn(f"{run.path}: {message}", stacklevel=3)


def correction(e: Experiment, events: Sequence[Event]) -> str:
    """What is wrong with the epsilon of a recorded run, or "" if it holds."""
    start = _earlier_start(events)
    if start is None:
        return ""
    reasons: list[str] = []
    if "privacy_accounting" not in start.settings:
        reasons += _reasons(e, start, sum(isinstance(event, RoundEnded) for event in events))
    with suppress(BadInput):   # see `caveats`
        reasons += _mixed_samples(e)
    if not reasons:
        return ""
    return f"The epsilon recorded for this run is wrong: {'; and '.join(reasons)}. Run the experiment again."


def caveats(e: Experiment, events: Sequence[Event]) -> Iterator[str]:
    """What else an earlier version did not tell about a private run."""
    from ..parts.local.private_sgd import PrivateSGD

    if _earlier_start(events) is None:
        return
    try:
        list(_mixed_samples(e))
    except BadInput:
        yield ("The epsilon recorded for this run may be wrong, and cannot be checked without its data: the version "
               "that made it allowed repeated samples, and samples that change each other by padding, a collate_fn or "
               "the partition. Create the task again before opening the run.")
    if not isinstance(e.local, PrivateSGD):
        return
    unit, limit = e.task.privacy_unit(lambda: rows_of(e.task))
    if limit:
        yield f"The epsilon recorded for this run protects one {unit}: {limit}."
    objective = getattr(e.task, "objective", None)
    if objective is not None and (not objective.available or _may_weigh_classes(objective.value.loss)):
        yield ("The version that made this run ignored class weights under DP-SGD. If the loss "
               "has any, run the experiment again.")


def _may_weigh_classes(loss: Any) -> bool:
    if criteria.is_standard(loss):
        return isinstance(loss, (nn.CrossEntropyLoss, nn.NLLLoss)) and loss.weight is not None
    return loss is not None


def _earlier_start(events: Sequence[Event]) -> Started | None:
    """The start of a run that began before the latest correction, and added noise."""
    start = next((event for event in events if isinstance(event, Started)), None)
    if start is None or start.settings.get("noise_multiplier") == 0:
        return None
    isolated = Change.ISOLATED_SAMPLES.applies_to(revision_of(start.settings))
    return None if isolated and "privacy_accounting" in start.settings else start


def _mixed_samples(e: Experiment) -> Iterator[str]:
    """How one sample could affect more than the accountant assumed. Raises BadInput if the data are missing."""
    from ..engine.privacy.sample_isolation import isolation_problems, transforms
    from ..experiments.privacy_checks import sample_guarantees
    from ..parts.local.private_sgd import PrivateSGD

    # Only Datasets are collated by the user's code or repeat samples; other data need not be loaded.
    if not any(sample_guarantees(e)) or not (isinstance(e.task, UserObject) or transforms(e.partition)):
        return
    yield from (problem.text for problem in isolation_problems(e))
    if isinstance(e.local, PrivateSGD) and _collation_matters(rows_of(e.task)):
        yield ("samples were padded or collated together before their gradients were clipped, so one sample changed "
               "the gradients of others, unless the model masks all padding")


def _collation_matters(data: Data) -> bool:
    """Whether samples that are loaded together differ from the same samples loaded alone."""
    if not isinstance(data.x, LazyInputs) or token_source(data):   # the models of text tasks never see padding
        return False
    for positions in data.x.batches()[:8]:
        with seeded(0):
            together = [*tensors_in(data.x[positions].load())]
        with seeded(0):
            alone = [[*tensors_in(sample.load())] for sample in data.x[positions].split(1)]
        if not all(torch.equal(batch[i:i + 1], own) for i, sample in enumerate(alone)
                   for batch, own in zip(together, sample, strict=False)):
            return True
    return False


def _reasons(e: Experiment, start: Started, rounds: int) -> Iterator[str]:
    # Imported here: this module is loaded with the package, and most runs need none of these parts.
    from ..contrib.synthetic_data.row_noise import RowNoise
    from ..contrib.synthetic_data.schema import from_table
    from ..experiments.privacy_checks import spec_problems, withheld_sums
    from ..parts.encode.secure_sum import SecureAggregation
    from ..parts.privacy_conflicts import privacy_conflicts
    from ..parts.privatise.discrete_gaussian import DistributedDP, displaces

    yield from (problem.text for problem in (*spec_problems(e), *privacy_conflicts(e)))
    if isinstance(e.privatise, RowNoise) and from_table(e.task):
        yield ("numeric columns were binned by their exact mean and standard deviation, which the synthetic data "
               "reveal, so do not share these data")
    if not isinstance(e.encode, SecureAggregation) or e.privatise is None or not e.privatise.central:
        return
    record = PrivacyRecord(e, [start])
    clients, ledger = record.clients, record.ledger
    if ledger is None:
        return
    if isinstance(e.privatise, DistributedDP):
        if displaces(e.participation(clients).sampling):
            yield ("in a cohort of bounded size one client displaces another, which doubles the sensitivity (epsilon = "
                   f"{ledger.epsilon(rounds):.3g} holds for that)")
        cap = getattr(e.aggregate, "cap", 0) if getattr(e.aggregate, "weights", "") == "capped" else 0
        if cap and (len(start.clients) < clients or any(client["train"] < cap for client in start.clients)):
            yield "with capped weights the noise was scaled by the size of each round's largest client, and reveals it"
        return
    yield from (problem.text for problem in withheld_sums(e, clients, ledger))
    excess = math.sqrt(start.parameters) / 2 * 2.0**-e.encode.point / getattr(e.privatise, "clip", math.inf)
    if excess > 0.005:
        yield f"rounding for secure aggregation could make a clipped update up to {excess:.1%} longer than the clip"
