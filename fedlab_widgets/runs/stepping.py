"""Running an experiment one round at a time."""

from __future__ import annotations

import atexit
import warnings
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Never
from weakref import WeakSet

import numpy as np
import torch

from ..core.errors import BadInput
from ..core.events import Event, Failed, RoundEnded, Started, Stopped, Warned
from ..core.spec.keywords import refuse_unknown
from ..core.threads import on_one_thread
from ..core.types import RunState, Stop, never
from ..core.user_code.signatures import accepts
from ..core.user_code.user_errors import UserFrames, located
from ..core.user_code.user_objects import refreshed
from ..engine.completed import Completed
from ..engine.execution.executors import Executor
from ..engine.plan import Plan, begin
from ..engine.privacy.privacy_record import PrivacyRecord
from ..experiments.experiment import Experiment
from ..experiments.no_effect import refuse_ineffective
from .preparation import ready
from .progress import bar
from .quick_try import cut
from .round_result import RoundResult
from .session import record
from .store.folder_name import folder_for
from .store.run_folder import RunFolder
from .trackers import Tracker

Callback = Callable[[RoundResult], Any]
OnRound = Callback | Sequence[Callback]
ONLY_A_COPY = ("was changed, which has no effect on the run. In an fl.Method, change weights in `after` and anything "
               "else in `train`. To use the model for other purposes, change a copy.deepcopy of it")
_OPEN: WeakSet[Generator] = WeakSet()


def steps(experiment: Experiment, out: str | Path | None = None, executor: Executor | None = None,
          device: str | None = None, **unknown: Never) -> Generator[RoundResult]:
    """Run an experiment round by round: each `next` trains one round.

    The run is recorded as by `fl.run`. Closing the iterator stops it; `fl.open_run(result.path).resume()` continues.

    Args:
        experiment: The experiment.
        out: A new run folder; by default one under `./runs`.
        executor: As in `fl.run`.
        device: As in `fl.run`.

    Returns:
        An iterator of `RoundResult`, the object that `on_round` receives.

    >>> import fedlab_widgets as fl, tempfile
    >>> rounds = fl.steps(fl.Experiment(task="digits", partition=fl.IID(clients=3)), tempfile.mkdtemp() + "/run")
    >>> next(rounds).updates["1.bias"].shape
    torch.Size([3, 64])
    >>> rounds.close()
    """
    refuse_unknown(steps, unknown)
    plan, executor = ready(refreshed(cut(experiment)), executor, device)
    refuse_ineffective(plan)
    folder = RunFolder.create(folder_for(plan.experiment, out), plan.experiment, numbered=out is None)
    results = on_one_thread(_results(folder, plan, begin(plan), executor, never, False, [], observe=True, stacklevel=3))
    _OPEN.add(results)
    return results


@atexit.register
def _close_open_runs() -> None:
    """Write their checkpoints while the interpreter still can."""
    for results in list(_OPEN):
        results.close()


def check_callback(on_round: Any) -> None:
    """Raise BadInput unless `on_round` is None, a function of one argument, or a list of them."""
    for callback in _listed(on_round):
        if isinstance(callback, type) and issubclass(callback, Tracker):
            raise BadInput(f"on_round = {callback.__name__} is a class; write on_round=fl.{callback.__name__}()")
        if not accepts(callback, 1):
            raise BadInput(f"on_round = {callback!r:.60} must be a function of one argument; write def "
                           "on_round(result)")


def _listed(on_round: Any) -> list[Any]:
    return [] if on_round is None else list(on_round) if isinstance(on_round, (list, tuple)) else [on_round]


def run_to_end(folder: RunFolder, plan: Plan, state: RunState, executor: Executor, stop: Stop, progress: bool | None,
               known: list[Event], on_round: OnRound | None, said: set[str] | None = None) -> None:
    """Record the remaining rounds, calling `on_round` after each. `said` has the warnings of earlier seeds."""
    callbacks = _listed(on_round)
    results = on_one_thread(_results(folder, plan, state, executor, stop, progress, known, bool(callbacks), said=said))
    try:
        with UserFrames(), closing(results):
            for result in results:
                for callback in callbacks:
                    _call(callback, result)
    finally:
        for tracker in (callback for callback in callbacks if isinstance(callback, Tracker)):
            tracker.close(_status(folder))


def warn_of(event: Event | None, said: set[str], stacklevel: int) -> None:
    """Warn of a failure, or of a problem that is not yet in `said`."""
    if isinstance(event, Failed):
        warnings.warn(event.text, stacklevel=stacklevel)
    elif isinstance(event, Warned) and not event.note and event.text not in said:
        said.add(event.text)
        place = f"round {event.round}: " if event.round else ""
        warnings.warn(place + event.text, stacklevel=stacklevel)


def _call(callback: Callback, result: RoundResult) -> None:
    with located(result.round, stage="in on_round"):
        answer = callback(result)
    if isinstance(answer, (torch.Tensor, np.generic)) and not answer.shape:
        answer = answer.item()
    if answer is True:   # not any true value: a callback may end in a call that returns something
        result.stop()


def _status(folder: RunFolder) -> str:
    """How a run that has just ended did so."""
    with suppress(OSError, BadInput):   # a failing disk must raise its own error, not a second one here
        if isinstance(last := folder.events()[-1], Stopped):
            return last.reason
    return "failed"


def _results(folder: RunFolder, plan: Plan, state: RunState, executor: Executor, stop: Stop, progress: bool | None,
             known: list[Event], observe: bool, stacklevel: int = 5,
             said: set[str] | None = None) -> Generator[RoundResult]:
    """Run with a progress bar and warnings. Yields each round if `observe`."""
    stopped, warned, seen = False, False, list(known)
    private = observe and plan.experiment.is_private
    events = record(folder, plan, state, executor, lambda: stopped or stop(), known, observe, warn=False)
    with UserFrames(), closing(events), bar(plan.experiment, state.round, progress) as draw:
        for event in events:
            draw(event)
            if private and isinstance(event, (Started, RoundEnded, Warned)):
                seen.append(event)
            warn_of(event, set() if said is None else said, stacklevel + 1)
            if isinstance(event, Completed):
                privacy = PrivacyRecord(plan.experiment, seen)
                guarantee = privacy.of_training() if private else None
                result = RoundResult(plan, event, folder.path, (guarantee or privacy).caveats if private else ())
                if guarantee:
                    result.metrics["epsilon"] = guarantee.epsilon_after(result.round)
                try:
                    yield result
                except GeneratorExit:   # the loop continues to the final checkpoint, so no round is lost
                    result.stop()
                stopped = result.stopped
                continues = not stopped and result.round < plan.experiment.rounds
                if continues and not warned and (name := result._model_change()):
                    warned = True
                    warnings.warn(f"round {result.round}: {name} of result.model {ONLY_A_COPY}", stacklevel=stacklevel)
