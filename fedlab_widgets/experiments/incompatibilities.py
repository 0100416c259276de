"""The settings of an experiment that conflict with each other, as far as that can be seen without the data."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from ..core.spec.part import paths_in
from ..core.spec.problem import Problem, collected
from ..core.user_code.user_objects import implements
from ..parts.aggregate.mean import Mean
from ..parts.correct.base import Correct
from .fairness_conflicts import fairness_conflicts

if TYPE_CHECKING:
    from .experiment import Experiment


def misfits(e: Experiment) -> list[Problem]:
    """Find all incompatibilities between the settings that can be seen without the data.

    Args:
        e: An experiment whose parts are each valid, but need not fit together.

    Returns:
        The problems that the parts state themselves, followed by those between slots.
    """
    part_checks = [(path, partial(part.misfits, e)) for path, part in paths_in(e)]
    # Shared noise comes first, since the fixes that other parts propose would not suffice for it.
    return collected(
        [("", partial(_shared_noise_problems, e)), *part_checks, ("", partial(_problems_between_slots, e))]
    )


def _shared_noise_problems(e: Experiment) -> Iterator[Problem]:
    if e.local.optimiser_in_force._asks_to_share_noise:
        from .shared_noise_conflicts import shared_noise_conflicts  # imports parts that other runs do not need

        yield from shared_noise_conflicts(e)


def _problems_between_slots(e: Experiment) -> Iterator[Problem]:
    """The order matters: validation reports the first problem."""
    yield from _unseen_client_problems(e)
    yield from _correction_problems(e)
    yield from _duplicate_problems(e)
    yield from _mitigation_problems(e)
    yield from fairness_conflicts(e)
    yield from _central_noise_problems(e)


def _unseen_client_problems(e: Experiment) -> Iterator[Problem]:
    if e.adaptation_steps is None:
        return
    if e.partition.splits_columns or implements(e.task, "evaluate_models"):
        yield Problem(
            f"unseen clients cannot be evaluated separately with task = {e.task._title} and partition = "
            f"{e.partition._title}",
            "set schedule.unseen to 0, and clear evaluate.adapt_steps",
            "schedule.unseen evaluate.adapt_steps",
        )


def _correction_problems(e: Experiment) -> Iterator[Problem]:
    for correction in e.local.corrections:
        follows_mean = correction.follows_weights and type(e.aggregate) is Mean
        if correction.equal_weights and not (e.aggregate.equal_weights or follows_mean):
            yield _unequal_weights_problem(e, correction)


def _unequal_weights_problem(e: Experiment, correction: Correct) -> Problem:
    aggregator_settings = dict(e.aggregate)
    if "weights" in aggregator_settings:
        weighting = repr(aggregator_settings["weights"])
        fix = "set aggregate.weights to 'uniform'"
        if hasattr(correction, "weighted") and e.aggregate == Mean():
            fix += ", or the correction's weighted to True"
    else:
        weighting = "its own rule"
        fix = f"remove the correction, or replace aggregate = {e.aggregate._title}"
    return Problem(
        f"local.correct = {type(correction).__name__} assumes equal aggregation weights, but aggregate weights clients "
        f"by {weighting}",
        fix,
        f"local.correct.{e.local.corrections.index(correction)} aggregate",
    )


def _duplicate_problems(e: Experiment) -> Iterator[Problem]:
    corrections = e.local.corrections
    if len({type(correction) for correction in corrections}) < len(corrections):
        yield Problem("local.correct contains the same correction twice", "list each once", "local.correct")
    for slot in ("fairness", "probe"):
        parts = getattr(e, slot)
        if len({type(part) for part in parts}) < len(parts):
            yield Problem(f"{slot} contains the same part twice", "list each once", slot)


def _mitigation_problems(e: Experiment) -> Iterator[Problem]:
    for mitigation in e.fairness:
        if mitigation.post_processes and e.evaluate.monitored:
            yield Problem(
                f"fairness = {mitigation._title} is applied after the last planned round, so an earlier model would "
                "lack it",
                "clear evaluate.patience, evaluate.target and evaluate.keep_best",
                "fairness",
            )
        if mitigation._weights_clients and not e.aggregate.heeds_weights:
            yield Problem(
                f"fairness = {mitigation._title} changes the aggregation weights, but aggregate = {e.aggregate._title} "
                "ignores weights",
                "set aggregate to 'mean'",
                "fairness aggregate",
            )
        changes_loss = implements(mitigation, "penalty", "rows")
        if changes_loss and not (e.local.heeds_fairness and e.local.optimiser_in_force.heeds_fairness):
            yield Problem(
                f"fairness = {mitigation._title} changes the clients' loss, which local = {e.local._title} does not "
                "support",
                "use SGD or Adam, and a method without its own local training, such as fl.FedAvg()",
                "fairness local",
            )


def _central_noise_problems(e: Experiment) -> Iterator[Problem]:
    if e.privatise is None or not e.privatise.central:
        return
    if e.aggregate.sensitivity is None:
        if hasattr(e.aggregate, "denominator"):
            fix = "set aggregate.weights to 'uniform' or 'capped' and aggregate.denominator to 'expected'"
        else:
            fix = (
                "set privatise to None and use DP-SGD, which protects each sample with any aggregator, or set "
                "aggregate to a mean with uniform weights and the expected denominator"
            )
        yield Problem(
            f"privatise = {e.privatise._title} cannot calibrate its noise: one client's influence on "
            f"aggregate = {e.aggregate._title} has no known bound with these settings",
            fix,
            "privatise aggregate",
        )
    elif e.participation(1000).sampling is None:
        yield Problem(
            f"privatise = {e.privatise._title} cannot account for schedule = {e.schedule._title}: its "
            "sampling distribution is unknown",
            "set schedule to 'Synchronous', with PoissonSampler, UniformSampler or AllClients",
            "privatise schedule",
        )
