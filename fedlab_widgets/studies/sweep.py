"""The same experiment with some fields changed, every choice with every other, and a few seeds of each: a table.

A run a folder, so that a sweep that was cut off goes on where it was, and a wider one takes over what is there.
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Hashable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import replace
from numbers import Integral
from pathlib import Path
from typing import Any, Never

from ..core.errors import BadInput, DiskProblem
from ..core.events import Event, Failed
from ..core.notes import Note
from ..core.spec.keywords import refuse_unknown
from ..core.spec.part import custom_parts
from ..core.user_code.user_errors import UserFrames
from ..engine.execution.executors import Executor
from ..experiments.experiment import Experiment
from ..runs.notices import topic
from ..runs.parallel import Job
from ..runs.progress import TimeLeft, runs_bar
from ..runs.run import MANIFEST, Run
from ..runs.store.folder_lock import taking_turns, write_shared, writing_to
from ..runs.store.private_folder import make_folder
from .failures import failure_warnings
from .sweep_aliases import with_our_paths
from .sweep_grid import Grid
from .sweep_manifest import Manifest, flattened
from .sweep_record import Read, as_json
from .sweep_results import Sweep
from .sweep_table import Names
from .sweep_tuning import Search, share_of, tuned_paths


def sweep(experiment: Experiment, axes: Mapping[str, Any] | None = None, seeds: int = 3, out: str | Path | None = None,
          executor: Executor | None = None, device: str | None = None, *,
          read: Read | None = None, progress: bool | None = None, workers: int | None = None,
          tune: Mapping[str, Any] | None = None, tune_seeds: int | None = None,
          shard: tuple[int, int] | None = None, **unknown: Never) -> Sweep:
    """Run an experiment with every combination of changes, each with seeds seed, seed + 1, …

    On a method axis, a recipe such as "fedsgd" or "lora" brings the settings that define it, and "centralised" pools
    the clients. If the experiment runs a recipe that is also a row, that row keeps your tuning, and the
    others lose what defines the recipe. A whole experiment runs as it is, and is refused if its data, partition,
    attack, network, evaluation, rounds or precision differ. A part of the replaced method stays, with a warning, if an
    axis varies a field that only it has, such as `encode.fraction`.

    To detect edits, `values.json` holds digests of the globals, closures, defaults, attributes, tensors and own modules
    that your code can reach. A value that training itself changes, such as a log, does not count as an edit. A warning
    names what cannot be checked: files, connections, environment variables, and arrays of 2**27 or more elements.

    Args:
        experiment: The settings that all runs share. `executor` and `device` are as in `fl.run`.
        axes: For each setting (`"attack"`, `"local.lr"`) a list of values, or a dictionary that names them. Any
            key of `Experiment.changed` works as it would in each row, and the results have it under one path. The
            values of `"method"` are methods such as `fl.FedProx(mu=0.1)` or an `fl.Method`; also names of recipes,
            parts, functions, experiments, or dictionaries of changes. Each replaces the experiment's method and keeps
            its setting. A row that cannot is marked, or refused if it would lose privacy. A method ignores an axis that
            it lacks. A capitalised title in place of a setting takes named dictionaries of changes, or experiments:
            `{"Attackers": {"0": {"attack": None}, "2": {"attack": fl.SignFlip(malicious_count=2)}}}`.
            Without axes, the table has one row: the experiment over its seeds.
        seeds: The number of runs of each combination.
        out: The folder of the runs. The same call resumes a sweep, and a wider one reuses its runs. Combinations
            whose code was edited since are trained again, in new folders. Failed runs are retried unless they diverged;
            an exception in your code is raised the first time, and is a warning if the retry fails too.
        read: Returns further metrics of a finished run, which become columns.
        progress: Draw a bar with the time left; by default in a terminal or notebook.
        workers: The number of runs that train at once, each in a process of its own, with the same results. By
            default one per core, once the first runs show that this pays. On GPUs they take turns over the cards
            from `device` upwards. With fewer than half as many runs as workers, they share each run's clients instead.
            Workers save about every two seconds, and stopping discards the work since then.
        tune: Candidates by setting, as in `{"local.lr": [0.01, 0.1, 1]}`. Each combination first trains the whole
            grid of the settings that it has, and then uses the one with the best mean validation metric.
        tune_seeds: The number of runs of each candidate, by default 3. Their seeds are never among the reported ones.
        shard: `(i, n)` trains share i of n, counted from 0, so that the n processes of a job array fill one `out`. They
            may run at once or in any order. Each returns the results so far, as `fl.open_sweep` does.

    Returns:
        A `Sweep`. Its `data` says in `reason` why a run failed. Each distinct warning of the runs is shown once, and is
        kept in its `warnings`, with the runs' notes, which are not shown.

    Raises:
        BadInput: Before the first run, for invalid arguments and combinations; for a folder of another experiment;
            for a shard that disagrees with those that began the sweep.
        DiskProblem: If the folder cannot be written. The same call resumes.

    >>> import fedlab_widgets as fl, tempfile
    >>> quick = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), rounds=1)
    >>> found = sweep(quick, {"attack": {"none": None, "sign flip": fl.SignFlip(malicious=(0,))},
    ...                       "aggregate": [fl.Mean(), fl.Median()]}, seeds=2, out=tempfile.mkdtemp() + "/sweep")
    >>> found.axes["aggregate"], len(found.data), set(found.data.status)
    (('mean', 'median'), 8, {'finished'})
    """
    refuse_unknown(sweep, unknown)
    experiment, axes, tune, keys = with_our_paths(experiment, axes, tune)
    shard = None if shard is None else _checked_shard(shard, out)
    grid = Grid.of(experiment, axes, seeds, out, executor, device, workers, tuned_paths(tune), keys)
    grid = replace(grid, shard=shard)
    return run_sweep(grid, Search.of(grid, tune, tune_seeds), progress, read, reserve=out is None)


def run_sweep(grid: Grid, search: Search | None, progress: bool | None, read: Read | None,
              reserve: bool = False) -> Sweep:
    """Tune and train a grid as `sweep` describes; with `reserve`, in a new folder."""
    try:
        grid = untuned = grid.reserved() if reserve else grid
        announce(untuned, search)
        if search is not None:
            trials = search.trials(grid)
            rows = search.trained(trials, lambda runs, score: _trained(trials, runs, progress, score, tuning=True))
            grid = search.applied(grid, rows)
            announce(untuned, search, grid)
            for text in grid.tuned.doubts:
                warnings.warn(text, stacklevel=3)
        rows = _trained(grid, share_of(grid), progress, read)
        for text in failure_warnings(rows, grid.axes):
            warnings.warn(text, stacklevel=3)
        found = grid.manifest.opened(grid.path, grid.experiment) if grid.shard else grid.found(rows)
        if not found.missing and any(map(custom_parts, grid.cells.values())):
            with suppress(Exception):   # a part that cannot describe itself must not cost the results
                announce(untuned, search, grid, found.methods_text())
    except DiskProblem as error:
        raise DiskProblem(error.problem, "Finished runs are kept, and the same call resumes the sweep") from None
    return found


def _trained(grid: Grid, runs: list[tuple[Names, int]], progress: bool | None, read: Read | None = None,
             tuning: bool = False) -> list[dict[str, Any]]:
    """The rows of these runs, once this process or another has trained the missing ones."""
    for text in grid.reuse.doubts:
        warnings.warn(text, stacklevel=4)
    rows: dict[tuple[Names, int], dict[str, Any]] = {}
    shown: set[Hashable] = set()

    def add(names: Names, seed: int, run: Run) -> None:
        rows[names, seed] = row = grid.row(names, seed, run, read, store=not tuning)
        for text in () if tuning else row["warnings"]:   # the reported runs repeat those of the chosen trials
            if topic(text) not in shown and not isinstance(text, Note):
                shown.add(topic(text))
                warnings.warn(f"{text} (first in {' with '.join(names)}, seed {seed})", stacklevel=2)

    for run in runs:
        if its := grid.ended(*run):
            add(*run, its)
    left = TimeLeft({run: grid.cells[run[0]].rounds for run in runs if run not in rows})
    held: dict[Path, ExitStack] = {}   # the operating system frees the locks of a killed process
    errors: list[Exception] = []       # raised at the end, so that one run cannot block the others
    name = "tuning" if tuning else grid.experiment.name
    with runs_bar(name, len(runs), left, progress) as draw, ExitStack() as locks:
        def take(run: Path, wait: bool = False) -> bool:
            if run not in held:
                with suppress(BadInput):
                    held[run] = locks.enter_context(taking_turns(run, wait))
            return run in held

        def note(job: Job, event: Event | None) -> None:
            if event is None:
                add(job.name[0], job.seed, Run(job.path))
                held.pop(job.path).close()
            left.note(job.name, event)
            draw(f"{' with '.join(job.name[0])}, seed {job.seed}")

        def claim(job: Job) -> bool:
            if take(job.path) and grid.ended(*job.name):
                note(job, None)
            return job.path in held

        def here(job: Job, workers: int | None) -> None:
            before = _failures(job.path)
            try:
                for event in grid.events(job.name[0], job.seed, workers=workers):
                    note(job, event)
            except OSError:   # the disk would fail the others too
                raise
            except Exception as error:
                # The user's code may raise when a candidate diverges, and a run that has failed before is known to.
                # Both end in a warning. An error that reports divergence is the run's result.
                if _failures(job.path) == before or not (tuning or before or grid.ended(*job.name)):
                    errors.append(error)
                    left.note(job.name, None)
                    held.pop(job.path).close()
                    return
            note(job, None)

        while left.rounds:
            grid.train([*left.rounds], here, note, claim=claim)
            if left.rounds:
                draw("waiting for another process")
                take(grid.folder(*next(iter(left.rounds))), wait=True)
    if errors:
        errors[0].add_note(f"{len(errors)} of the sweep's {len(runs)} runs failed; the others are saved in {grid.path}")
        with UserFrames():
            raise errors[0]
    return [*rows.values()]


def _failures(folder: Path) -> int:
    return sum(isinstance(event, Failed) for event in Run(folder).events) if folder.exists() else 0


def _checked_shard(shard: Any, out: str | Path | None) -> tuple[int, int]:
    if not (isinstance(shard, (tuple, list)) and len(shard) == 2
            and all(isinstance(n, Integral) and not isinstance(n, bool) for n in shard) and 0 <= shard[0] < shard[1]):
        raise BadInput(f"shard = {shard!r:.60} must be two integers (i, n) with 0 <= i < n; shards are counted from 0, "
                       "so the last of four is (3, 4)")
    if out is None:
        raise BadInput(f"shard = {shard!r} needs out, the folder that all shards share")
    return int(shard[0]), int(shard[1])


def announce(grid: Grid, search: Search | None, tuned: Grid | None = None, text: str = "") -> None:
    """Write the manifest before training, and again once `tuned`. Raises BadInput if the folder has another sweep."""
    from .sweep_calls import earlier_calls  # not needed at start-up

    if grid.path.is_dir() and not os.access(grid.path, os.W_OK):   # a finished sweep may be repeated there
        return
    stage = tuned or (search.trials(grid) if search else grid)
    ours = _terms(grid, search) if grid.shard else {}
    manifest = (tuned or grid).manifest.model_copy(update={"agreed": ours, "text": text})
    with writing_to(grid.path):
        make_folder(grid.path, grid.is_confidential)
    with taking_turns(grid.path / "shards"):
        theirs = stored.agreed if (stored := Manifest.read(grid.path)) else {}
        # A term that only one side has follows from another that differs.
        differing = next((term for term in ours if theirs.get(term, ours[term]) != ours[term]), None)
        if stored and differing and stored.opened(grid.path).missing:
            raise BadInput(f"shard {grid.shard} disagrees with the unfinished sweep in {grid.path} about {differing}: "
                           f"{ours[differing]:.200} here, {theirs[differing]:.200} there. Give all shards the same "
                           f"arguments, code and data. To change the sweep, finish it first, or stop its shards and "
                           f"delete {MANIFEST}; its runs are kept")
        if ours and theirs and not differing and not tuned:
            return
        begun = [bool(stage.stored(*run)) for run in stage.runs]   # refuses other experiments before any write
        stage.make_folders()
        if search and not tuned:
            if stored and all(begun) and not grid.shard:   # repeating a call must not hide its results meanwhile
                return
            manifest.combinations = [each._replace(folder=None) for each in manifest.combinations]
        manifest.earlier = earlier_calls(stored, manifest)
        write_shared(grid.path / MANIFEST, as_json(manifest), grid.is_confidential)


def _terms(grid: Grid, search: Search | None) -> dict[str, str]:
    """All that decides the runs and their order, by the words for it in an error."""
    terms: dict[str, Any] = {
        "the axes": [*grid.axes], **{f"the values of {path}": names for path, names in grid.axes.items()},
        "the seeds": grid.seeds, "tune": search and {path: [*its] for path, its in search.values.items()},
        "tune_seeds": search and len(search.grid.seeds)}
    for names, cell in (grid.cells | (search.grid.cells if search else {})).items():
        # Unlike the digests below, a fingerprint changes with the logs and counters of the user's code.
        terms |= {f"{path} of {' with '.join(names)}": value
                  for path, value in flattened(cell.model_dump(mode="json")).items() if "code_sha256" not in path}
    for names in grid.cells:
        terms |= {f"the code of {' with '.join(names)}, or a value that it reads ({key})": digest
                  for key, digest in grid.reuse.digests(names).items()}
    return {term: str(value) for term, value in terms.items()}
