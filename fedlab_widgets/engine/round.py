"""One round of federated learning: select, send, train, receive, aggregate and update.

With the default parts, this is FedAvg:

    select      S   = a sample of the clients, the cohort
    send        w   goes to each client k in S
    train       w_k = local SGD on the samples of client k, starting from w
    receive     d_k = w_k - w
    aggregate   d   = the mean of the d_k, weighted by the clients' numbers of samples
    update      w   = w + d

Other methods take the same steps with other parts. A part is an object in a field, or slot, of the experiment, such as
`aggregate=Median()`. It may also add stages, which are functions that run at a fixed `Point` of the round.

Three values appear throughout. The `Plan` is what stays fixed: the experiment, the partitioned data and the model's
architecture. The `RunState` is what a round changes: the weights, and what parts keep between rounds. A `Round` holds
both, with the cohort and whatever the steps have produced so far.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import nullcontext
from functools import partial
from typing import TYPE_CHECKING

from ..core.events import Event
from ..core.round_state import Round
from ..core.stages import Point
from ..core.types import PartState, RunState, Stop
from .backends import Backend, PlanGuard, backend_for
from .client_side import ClientResults
from .communication.transfers import record_downloads, simulate_network
from .execution.retries import irreversible
from .recording.round_recorder import RoundRecorder
from .server_side import aggregate, commit, receive, server_seed, step

if TYPE_CHECKING:
    from .execution.executors import Executor
    from .plan import Plan


def run_round(
    plan: Plan,
    state: RunState,
    executor: Executor,
    stop: Stop,
    recorder: RoundRecorder | None = None,
    guard: PlanGuard = nullcontext,
) -> tuple[RunState, list[Event]]:
    """Run the round that follows `state`.

    Args:
        plan: The experiment with its data and model.
        state: The state after the previous round.
        executor: The user's choice of threads, processes, a cluster or real sites. The backend drives it.
        stop: Returns true when the user has asked to stop.
        recorder: Observes the steps and describes them in events. It cannot change a result.
        guard: A context around training, which turns fast paths off if the user's code has changed the model.

    Returns:
        The new state, and the round's events with `RoundEnded` last.

    Raises:
        Interrupted: If `stop` returned true. `state` is still valid, unless client state was already written.
        FloatingPointError: If the new weights are not finite.
    """
    backend = backend_for(plan, executor, stop, guard)  # where clients train
    recorder = recorder or RoundRecorder()

    round = select(backend, state)
    recorder.begin(round)

    # Each group is the `Round` of the clients that share a global model. Unless architectures differ, it is `round`.
    with backend.training(round) as groups:
        for group in groups:
            send(group)
            # These three form a lazy pipeline: a chunk of clients trains when the aggregator asks for its updates.
            results = train(group, backend)
            uploads = receive(group, results, recorder)  # decodes the updates and counts their bytes
            group.aggregated = aggregate(group, uploads, recorder)  # clips, combines and adds central noise

    with server_seed(round):  # so that the user's code on the server draws the same numbers in a resumed run
        update(round, backend, recorder)
        with irreversible():  # a round that fails in this block is not tried again
            commit(round)  # writes the clients' own state and advances the round counter
            events = recorder.events(round)
    return round.state, events


def select(backend: Backend, state: RunState, limit: int | None = None) -> Round:
    """Sample the cohort, and ask it what the server must know before training.

    Args:
        backend: Where the clients are.
        state: The state after the previous round.
        limit: The largest number of clients to keep, for a trial of the round.

    Returns:
        The new round. Its cohort lacks the clients that dropped out. Real sites have already trained by then, because
        only an update shows that a site takes part.
    """
    plan = backend.plan
    with plan.seeded("schedule", state.round + 1, 0, plan.experiment.schedule):
        cohort, schedule_state = plan.schedule.next(plan.world, state)
    if limit is not None:
        cohort = cohort[:limit]
    return backend.invite(state, cohort, partial(_consult, schedule_state=schedule_state))


def send(group: Round) -> None:
    """Count the bytes of the global model and shared state, which the clients then read from `group.state`."""
    record_downloads(group)


def train(group: Round, backend: Backend) -> Iterator[ClientResults]:
    """Let each client train on its samples, and then privatise and encode its update.

    The results come a chunk of clients at a time, so a mean never holds the whole cohort's updates in memory.
    """
    return backend.train(group)


def update(round: Round, backend: Backend, recorder: RoundRecorder) -> None:
    """Apply each group's aggregate to its global model with the server optimiser, and advance the simulated clock."""
    with backend.updating(round) as groups:  # at its end, several groups are committed and merged into `round`
        for group in groups:
            if group.aggregated is not None:  # None if no client took part
                step(group, group.aggregated, recorder)  # by default, w = w + d
    recorder.updated(round)
    simulate_network(round)


def _consult(round: Round, schedule_state: PartState) -> None:
    """Let parts question the cohort, narrow it and change its weights."""
    round.set_memory("schedule", round.state.memory["schedule"] | schedule_state)
    round.run(Point.COHORT, round.cohort)
    if round.plan.experiment.fairness:
        from .communication.fairness_exchange import query_fairness  # imports parts that other runs do not need

        query_fairness(round)
