"""Whether the clients of a run came as its account assumes: read from the record, after the run."""

from __future__ import annotations

from ...core.accounting.accountant import Everyone, InTurnSampling
from ...core.errors import BadInput
from ...core.events import RoundEnded
from ...engine.privacy.privacy_record import PrivacyRecord


def verify_participation(run) -> str:
    """Check that no client participated more often than the privacy accountant assumed.

    Args:
        run: A run with central DP whose sampler limits participation: `RoundRobin` (at most once in b rounds) or `full`
            (at most once per round).

    Returns:
        One sentence that confirms the limit from `RoundEnded.cohort`, or says why it cannot be checked.

    Raises:
        BadInput: If the sampler has no such limit, or a client exceeded it. The message names the client and the
            rounds.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.verify_participation(fl.run(fl.recipe("dp-ftrl")))  # doctest: +SKIP
    """
    e = run.experiment
    clients = PrivacyRecord(e, run.events).clients   # the user's data may not be in this process
    terms = e.participation(clients).sampling
    if e.privatise is None or not e.privatise.central or not isinstance(terms, (Everyone, InTurnSampling)):
        raise BadInput(f"{run.path} has no limit on how often a client participates; run it with schedule.sampler = "
                       "'RoundRobin' and privatise = 'correlated_noise' or 'CentralDP'")
    apart = getattr(terms, "separation", 1)
    cohorts = {event.round: event.cohort for event in run.events if isinstance(event, RoundEnded)}
    if any(cohort is None for cohort in cohorts.values()):
        return "cohorts of more than 1,000 clients are not recorded, so participation cannot be verified"
    return came_as_promised(cohorts, apart, e.rounds)


def came_as_promised(cohorts: dict[int, list[int]], separation: int, rounds: int) -> str:
    """The same of the ids that came in each round, where each may come once in `separation` of `rounds` rounds.

    >>> came_as_promised({1: [0], 2: [1], 3: [0]}, separation=2, rounds=4).partition(": ")[2]
    'in 3 rounds no client participated more than 2 times (2 allowed), or twice in any 2 rounds'
    """
    last: dict[int, int] = {}
    times: dict[int, int] = {}
    for round, cohort in sorted(cohorts.items()):
        if round > rounds:
            raise BadInput(f"round {round} is recorded, but the noise was calibrated for {rounds}: epsilon does not "
                           "hold; plan for more rounds before the run")
        for client in cohort:
            if client in last and round - last[client] < separation:
                raise BadInput(f"client {client} participated in rounds {last[client]} and {round}, but the accountant "
                               f"assumes a minimum separation of {separation} rounds: epsilon does not hold; choose "
                               "the sampler RoundRobin")
            last[client], times[client] = round, times.get(client, 0) + 1
    most, allowed = max(times.values(), default=0), -(-rounds // separation)
    once = "once" if most == 1 else f"{most} times"
    return (f"participation was verified: in {len(cohorts)} rounds no client participated more than {once} ({allowed} "
            f"allowed), or twice in any {separation} rounds")
