"""Giving a recorded run more rounds."""

from __future__ import annotations

from collections.abc import Sequence
from numbers import Integral

from ...core.accounting.budget import Timing
from ...core.errors import BadInput
from ...core.events import Event, Started, Stopped
from ...core.spec.part import parts_in
from ...engine.carry_over import with_budget_rounds
from ...experiments.editing import continued
from ...experiments.experiment import Experiment
from ...parts.fairness.releases import demands_of, releases_of
from .placement import last_settings


def is_finished(events: Sequence[Event], rounds: int | None = None) -> bool:
    """Whether the run has finished, after exactly `rounds` rounds if given, and no extension has started since."""
    last = next((event for event in reversed(events) if isinstance(event, (Started, Stopped))), None)
    return isinstance(last, Stopped) and last.reason == "finished" and rounds in (None, last.round)


def extended(experiment: Experiment, rounds: int, events: Sequence[Event]) -> Experiment:
    """The experiment with `rounds` rounds in total, such that its first rounds are the recorded ones.

    Raises BadInput for fewer rounds than planned, for more than a privacy budget allows, and
    for parts that depend on the planned number.
    """
    e = experiment
    if isinstance(rounds, bool) or not isinstance(rounds, Integral) or rounds < e.rounds:
        raise BadInput(f"rounds = {rounds!r} is not valid: it is the new total, and this run has {e.rounds}; use "
                       f"rounds={e.rounds + 10} for 10 more")
    if rounds == e.rounds:
        return e
    if any(e.privatise is not None or demand.timing is Timing.LAST for demand in demands_of(releases_of(e))):
        raise BadInput(f"rounds = {rounds}: this run cannot be extended, because its privacy budget was divided "
                       f"between training and fairness for {e.rounds} rounds; start a new run with "
                       f"experiment.changed(rounds={rounds})")
    if (planned := _rounds_of_budget(e)) is not None and planned < rounds:
        raise BadInput(f"rounds = {rounds}: this run cannot be extended, because its target epsilon is the budget for "
                       f"{planned} rounds; start a new run with experiment.changed(rounds={rounds})")
    e = with_budget_rounds(e)
    for part in parts_in(e):
        if reason := part.depends_on_rounds():
            raise BadInput(f"rounds = {rounds}: this run cannot be extended, because of {part.slot} = "
                           f"{part._title}: {reason}; start a new run with "
                           f"experiment.changed(rounds={rounds})")
    if e.rounds % e.evaluate.every and any(part.protected_unit for part in e.evaluate.readings):
        raise BadInput(f"rounds = {rounds}: this run cannot be extended, because its last private evaluation was off "
                       f"the interval evaluate.every = {e.evaluate.every} and would not be accounted for; start a new "
                       "run")
    return with_same_noise(e, rounds, events)


def _rounds_of_budget(e: Experiment) -> int | None:
    if dict(e.privatise or {}).get("epsilon") is not None:
        return e.rounds
    return e.local.optimiser_in_force.rounds_of_budget(e.rounds)


def with_same_noise(experiment: Experiment, rounds: int, events: Sequence[Event]) -> Experiment:
    """The experiment with another number of rounds, and the noise that was calibrated for its own."""
    e = with_budget_rounds(experiment)
    changes: dict[str, float] = {"rounds": int(rounds)}
    target, noise = getattr(e.privatise, "epsilon", None), last_settings(events).get("noise_multiplier")
    if target is not None and noise is not None and hasattr(e.privatise, "noise_multiplier"):
        # Calibrating again would account for the recorded rounds with more noise than they had.
        changes["privatise.noise_multiplier"] = noise
    return continued(e, changes)
