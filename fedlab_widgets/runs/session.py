"""Consumes the engine's events: `stream` passes them on, and `record` also writes them to a run folder."""

from __future__ import annotations

from collections.abc import Generator, Iterator, Sequence
from dataclasses import replace
from typing import Never

from ..core.events import Checkpointed, Evaluated, Event, RoundEnded
from ..core.spec.keywords import refuse_unknown
from ..core.threads import on_one_thread, one_thread
from ..core.types import RunState, Stop, never
from ..core.user_code.outside_state import watch
from ..core.user_code.user_errors import UserFrames
from ..core.user_code.user_objects import refreshed
from ..engine.completed import Completed
from ..engine.execution.executors import Executor
from ..engine.loop import rounds
from ..engine.plan import Plan, begin
from ..experiments.experiment import Experiment
from ..experiments.no_effect import refuse_ineffective
from .preparation import ready
from .quick_try import cut
from .run_settings import settings
from .store.replay import Mismatch, Replay
from .store.run_folder import RunFolder
from .store.run_writer import RunWriter, is_lack_of_resources
from .store.supplied_objects import keep_initial_weights


def stream(
    experiment: Experiment,
    executor: Executor | None = None,
    device: str | None = None,
    stop: Stop = never,
    **unknown: Never,
) -> Iterator[Event]:
    """Train an experiment and yield its events as they happen, without writing anything to disk.

    Args:
        experiment: What to train.
        executor: As in `fl.run`, like `device` and `stop`.

    Returns:
        An iterator of events, from `Started` to `Stopped` or `Failed`.

    Raises:
        BadInput: Before the first event, if the experiment cannot run.

    Example:
        >>> import fedlab_widgets as fl
        >>> quick = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), rounds=1)
        >>> [type(event).__name__ for event in stream(quick)]
        ['Started', 'RoundEnded', 'Evaluated', 'Evaluated', 'Stopped']
    """
    refuse_unknown(stream, unknown)
    experiment = cut(experiment)  # to fewer rounds, if the environment asks for a quick try
    experiment = refreshed(experiment)  # its fingerprints describe the user's objects as they are now
    plan, executor = ready(experiment, executor, device)
    refuse_ineffective(plan)
    return on_one_thread(_events(plan, executor, stop))


def _events(plan: Plan, executor: Executor, stop: Stop) -> Generator[Event]:
    with UserFrames():
        steps = rounds(plan, begin(plan), executor, stop, settings(plan, executor))
        for event, _ in watch(steps, plan.experiment, pauses=(RoundEnded, Evaluated)):
            if not isinstance(event, Completed):
                yield event


def record(
    folder: RunFolder,
    plan: Plan,
    state: RunState,
    executor: Executor,
    stop: Stop = never,
    known: Sequence[Event] = (),
    observe: bool = False,
    checkpoints: bool = False,
    warn: bool = True,
) -> Generator[Event]:
    """Run from `state` on, and write the events and checkpoints to a folder. However it ends, the folder says so.

    Args:
        folder: The run's folder, which is locked throughout.
        plan: The experiment with its data and model.
        state: The initial state, or that of the folder's checkpoint.
        executor: The executor that `ready` returned with the plan.
        stop: Returns true when the user has asked to stop.
        known: The folder's events so far. Rounds that are computed again are compared with them: see `Replay`.
        observe: Whether to yield `Completed` after each round, for callbacks.
        checkpoints: Whether to yield `Checkpointed`.
        warn: Whether changes to the user's variables also give Python warnings.

    Yields:
        Each event, once it is written.

    Raises:
        BadInput: If the folder has another writer, or had one since `known` was read.
        Mismatch: If a recomputed round differs from the recorded one.
        DiskProblem: If the folder cannot be written.
        Exception: Whatever the user's own code raises, after it has been recorded.
    """
    with UserFrames(), folder.writing(known):
        folder.repair()
        run_settings = settings(plan, executor)
        replay = Replay(known, run_settings, plan, executor)
        plan = replace(plan, notes=(*plan.notes, *replay.notes(state.round)))
        writer = RunWriter(folder, plan, replay, state.round)
        writer.complete_best(state, known)
        keep_initial_weights(folder, plan.experiment)

        steps = rounds(plan, state, executor, stop, run_settings, known, observe)
        steps = watch(steps, plan.experiment, (Completed,) if observe else (), known, warn)
        is_wanted = {Completed: observe, Checkpointed: checkpoints}
        # Whatever ends the loop, the checkpoint stays as it is: an unfinished round may have changed client state.
        try:
            with one_thread():
                for step in steps:
                    for event in writer.write(*step):
                        if is_wanted.get(type(event), True):
                            yield event
        except (KeyboardInterrupt, GeneratorExit):
            writer.write_interruption()
            raise
        except (Mismatch, OSError):  # the record is right and the run wrong, or nothing more can be written
            raise
        except Exception as error:
            failure = writer.write_failure(error)
            if not is_lack_of_resources(error):
                raise
            yield failure
        finally:
            steps.close()
