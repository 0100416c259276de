"""Whether a folder holds the run that a call of `fl.run` describes, so that the call may continue or return it."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress

from ...core.errors import BadInput
from ...core.events import Started
from ...core.spec.part import parts_in
from ...core.text import listed
from ...core.user_code.captured_values import Value, captured_values
from ...core.user_code.user_objects import UserObject, map_objects
from ...experiments.experiment import Experiment
from ...parts.task.arrays import named_like
from .continuation import why_run_is_outdated
from .extension import extended
from .external_files import changed_files
from .run_folder import VALUES, RunFolder
from .stale import digests_of, edited_values, why_other_experiment
from .stored_run import StoredRun


def record_values(folders: Sequence[RunFolder], experiment: Experiment) -> None:
    """Note in new folders what the user's code can reach. A fingerprint leaves out a class's variables."""
    if values := captured_values({0: experiment})[0]:
        for folder in folders:
            folder.write(VALUES, [json.dumps(digests_of(values)).encode()])


def refuse_other_run(runs: Sequence[StoredRun], experiments: Sequence[Experiment]) -> list[str]:
    """Compare the runs in a folder with the experiments of a call, seed by seed.

    Returns:
        The variables that cannot be compared in full, such as an open log file.

    Raises:
        BadInput: If the settings, the code or the data differ, or if data or what the code reads cannot be compared.
    """
    values = captured_values({0: experiments[0]})[0]
    for reason in _differences(runs, experiments, values):
        folder = runs[0].path.parent if len(runs) > 1 else runs[0].path
        raise BadInput(
            f"{reason}. Runs are never overwritten: choose another folder for out, or read or resume that run "
            f"with fl.open_run({str(folder)!r})"
        )
    return [name.strip() for name, value in values.items() if value.unchecked]


def with_objects_of(stored: Experiment, experiment: Experiment) -> Experiment:
    """A run's experiment with the user's objects of an experiment that `refuse_other_run` has accepted."""
    objects = {(part.slot, part.sha256): part for part in parts_in(experiment) if isinstance(part, UserObject)}
    return map_objects(stored, lambda part: part.linked_like(objects[part.slot, part.sha256]))


def _differences(
    runs: Sequence[StoredRun], experiments: Sequence[Experiment], values: dict[str, Value]
) -> Iterator[str]:
    if len(runs) != len(experiments):
        yield f"{runs[0].path} is a run with seeds = {len(runs)}, not {len(experiments)}"
    for run, experiment in zip(runs, experiments, strict=True):
        yield from _differences_of_seed(run, experiment, values)
    if outside := [name for name, value in values.items() if value.is_outside]:
        yield (
            f"{runs[0].path} may be another run, because {listed(outside[:3])} cannot be compared. Read such values "
            "into variables before you call fl.run"
        )
    if not experiments[0].task._has_full_fingerprint:
        yield (
            f"{runs[0].path} may be a run on other data, because the samples of this task differ each time that they "
            "are read. Draw their random numbers from torch, NumPy or random without a generator of your own"
        )


def _differences_of_seed(run: StoredRun, experiment: Experiment, values: dict[str, Value]) -> Iterator[str]:
    wanted = _as_extended(experiment, run)
    wanted = wanted.model_copy(update={"task": named_like(wanted.task, run.experiment.task)})
    if reason := why_other_experiment(run, wanted):
        yield reason
    if reason := why_run_is_outdated(run):
        yield f"{run.path} cannot stand for this experiment: {reason}"
    yield from (f"in {run.path}, {change}" for change in changed_files(run.path, wanted))
    # A variable has the most helpful name, and a fingerprint would differ for it too.
    yield from _other_values(run, {name: value for name, value in values.items() if value.variable.key[0]})
    yield from _other_objects(run, wanted)
    yield from _other_values(run, values)


def _as_extended(experiment: Experiment, run: StoredRun) -> Experiment:
    """The experiment with the run's number of rounds, if the run has had the experiment's and was then extended."""
    planned = {event.rounds for event in run.events if isinstance(event, Started)}
    if experiment.rounds in planned and run.experiment.rounds > experiment.rounds:
        with suppress(BadInput):  # then the run is another experiment's
            return extended(experiment, run.experiment.rounds, run.events)
    return experiment


def _other_objects(run: StoredRun, experiment: Experiment) -> Iterator[str]:
    """The settings are equal, so both experiments have the same parts."""
    objects = ([part for part in parts_in(e) if isinstance(part, UserObject)] for e in (run.experiment, experiment))
    for then, now in zip(*objects, strict=True):
        if then.code_sha256 != now.code_sha256:
            yield f"{run.path} was trained with another version of {now.slot} = {now.title}"
        elif then.sha256 != now.sha256:
            yield f"{run.path} was trained with {now._other_values}"


def _other_values(run: StoredRun, values: dict[str, Value]) -> Iterator[str]:
    if not values or not run.events:  # nothing was trained yet
        return
    try:
        recorded = dict(json.loads((run.path / VALUES).read_bytes()))
    except (OSError, ValueError, TypeError):
        yield f"{run.path} has no record of your code's variables, so they may differ"
        return
    if edited := edited_values(recorded, values):
        yield f"{run.path} was trained with another value of {listed([name.strip() for name in edited[:3]])}"
