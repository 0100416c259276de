"""Several runs at once, in worker processes or on a Ray cluster.

A worker trains in a scratch folder and hands its files over at every checkpoint. Only this process writes the real
folder, so it can always resume a run itself: after a side effect, an error or the death of a worker.
"""

from __future__ import annotations

import shutil
import tempfile
import time
import warnings
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, cast

import psutil
import torch

from ..core.errors import DiskProblem
from ..core.events import Event, Failed, RoundEnded, Stopped
from ..core.layout import Layout
from ..core.machine import processors
from ..core.spec.part import parts_in
from ..core.tensor_file import PIECE
from ..core.types import RunState, Stop, never
from ..core.user_code.user_errors import UserFrames
from ..core.user_code.user_objects import runs_user_code
from ..engine.build_world import _rows, device_for, forget_worlds
from ..engine.execution.executors import Executor
from ..engine.samples import features
from ..engine.workers import inside, pool
from ..engine.workers.shipment import Shipment, StaysHere, refuse_patches
from ..experiments.experiment import Experiment
from ..parts.task import array_store, arrays
from .preparation import reopened
from .session import record
from .store import state_blocks
from .store.external_files import check_unchanged
from .store.folder_lock import writing_to
from .store.placement import last_settings
from .store.run_folder import BEST, EVENTS, INITIAL, SNAPSHOT, RunFolder
from .store.run_writer import OutOfMemory

if TYPE_CHECKING:
    from ..engine.execution.ray_executor import Ray

SLICE = 0.25   # seconds that a worker trains before it reports
FILES = (INITIAL, EVENTS, BEST, SNAPSHOT)   # a snapshot must follow its events


class Job(NamedTuple):
    """A run of `base` with another seed. Its folder need not exist yet."""

    name: Any
    path: Path
    base: Experiment
    seed: int
    sweep: Path | None = None   # as in `RunFolder.create`
    is_compared: bool = False   # as in `Plan`

    @property
    def experiment(self) -> Experiment:
        return self.base.model_copy(update={"seed": self.seed})

    def folder(self) -> RunFolder:
        if self.path.exists():
            return RunFolder.open(self.path)
        return RunFolder.create(self.path, self.experiment, sweep=self.sweep)


@dataclass
class Runs:
    """Trains jobs in workers where that is asked for or pays, and otherwise one after the other.

    Attributes:
        here: Trains or resumes a job in this process, with so many workers for its clients.
        on_event: Receives the events of the jobs in workers, and None once such a job has ended.
        claim: Called just before a job begins. If it returns False, the job is left to another process.
        executor: As in `fl.run`, like the other attributes.
    """

    here: Callable[[Job, int | None], None]
    on_event: Callable[[Job, Event | None], None]
    executor: Executor | None = None
    device: str | None = None
    workers: int | None = None
    chunk: int | None = None
    stop: Stop = never
    claim: Callable[[Job], bool] = lambda job: True

    def train(self, jobs: Sequence[Job]) -> None:
        waiting, workers = deque(jobs), self.workers
        cluster = cast("Ray", self.executor) if self.executor and self.executor.is_cluster else None
        count = cluster.slots() if cluster else workers or processors()
        wanted = bool(cluster or workers)
        may = wanted or not getattr(self.executor, "workers", None)
        may = may and not (self.executor and self.executor.remote)   # only this process is connected to the sites
        while waiting:
            # With few runs and many workers, it is better to spread the clients of each run.
            if may and wanted and count > 1 and len(waiting) >= max(2, count / 2):
                may = False
                try:
                    self._spread(waiting, min(count, len(waiting)), cluster, is_asked=bool(cluster or workers))
                except StaysHere as why:
                    if cluster or workers:
                        warnings.warn(f"the remaining runs are trained one after the other, because {why}. Results are "
                                      "not affected", stacklevel=3)
                    workers = None
                continue
            job, began = waiting.popleft(), pool.clock()
            if not self.claim(job):
                continue
            with UserFrames():
                self.here(job, workers)
            wall, cpu = (now - then for now, then in zip(pool.clock(), began, strict=True))
            # The first run also imports libraries and loads the data. Built-in parts already use several cores.
            saved = pool.saving(wall, cpu, min(count, len(waiting) or 1)) - 2.0 * (job is jobs[0])
            least = pool.PAYS * (1 if runs_user_code(*parts_in(job.base)) else 4)
            wanted = wanted or saved * len(waiting) > least

    def _spread(self, waiting: deque[Job], count: int, cluster: Ray | None, is_asked: bool) -> None:
        """Train the jobs and remove them, until `stop`. Raises StaysHere, with the unfinished ones still waiting."""
        refuse_patches()
        bases = [*{id(job.base): job.base for job in waiting}.values()]
        devices = (device_for(base, "cpu" if cluster else self.device) for base in bases)
        device = next((each for each in devices if each.type != "cpu"), torch.device("cpu"))
        if device.type != "cpu" and not is_asked:
            raise StaysHere("they would share a GPU")
        rows = arrays.rows_behind(part for base in bases for part in parts_in(base))
        shipment = Shipment([base for base in bases if runs_user_code(*parts_in(base))],
                            [*bases, *(array for _, named in rows for array in named.values())])
        each = max(pool.BASE, psutil.Process().memory_info().rss) + 3 * shipment.size
        blocks = features.blocks_for(bases, device)
        begin = partial(_begin, shipment.key, rows, blocks, cluster.local() if cluster else self.executor, self.chunk)
        unsent, reason, shown = deque(waiting), "interrupted", dict[str, dict]()
        active: dict[pool.Worker, tuple[Job, RunFolder, ExitStack]] = {}
        with cluster.actors(count) if cluster else pool.borrowed(count, device, each) as workers:
            try:
                while unsent or active:
                    if self.stop():
                        reason = "stopped"
                        for job, *_ in active.values():
                            waiting.remove(job)
                        return
                    for worker in [worker for worker in workers if worker not in active][:len(unsent)]:
                        job, lock = unsent.popleft(), ExitStack()
                        if not self.claim(job):
                            waiting.remove(job)
                            continue
                        folder = job.folder()
                        lock.enter_context(folder.writing())
                        active[worker] = job, folder, lock
                        check_unchanged(folder.path, job.base, strict=True)
                        files = _files(folder, [*_block_paths(state_blocks.names(folder.path)), *FILES], not cluster)
                        worker.begin(shipment, partial(begin, job, files, worker.device(device)), device)
                    for worker in pool.finished(active) if active else ():
                        job, folder, lock = active[worker]
                        if (reply := worker.result()) is None:
                            continue
                        events, files, output, ended = reply
                        if not ended:
                            worker.begin(shipment, _advance, device)
                        _write(folder, files)
                        pool.replay(output, shown)
                        for event in events:
                            self.on_event(job, event)
                        if ended:
                            active.pop(worker)[2].close()
                            waiting.remove(job)
                            self.on_event(job, None)
                            if not unsent:
                                worker.retire()
            finally:
                for _, folder, lock in active.values():
                    with lock, suppress(DiskProblem):
                        folder.repair()
                        known = folder.events()
                        if reason == "stopped" or known and not isinstance(known[-1], (Stopped, Failed)):
                            done = max((event.round for event in known if isinstance(event, RoundEnded)), default=0)
                            folder.record(Stopped(done, reason))


def _files(folder: RunFolder, names: Sequence[str], local: bool) -> dict[str, bytes | Path]:
    """Their contents. A `local` process gets the path of a large file, because client state may not fit in memory."""
    return {name: path if local and (name not in FILES or path.stat().st_size > PIECE) else path.read_bytes()
            for name in names if (path := folder.path / name).is_file()}


def _block_paths(names: Iterable[str]) -> list[str]:
    return [f"{state_blocks.FOLDER}/{name}" for name in sorted(names)]


def _write(folder: RunFolder, files: dict[str, bytes | Path]) -> None:
    """Write what a worker has handed over: blocks of client state first, since its checkpoints list them."""
    for name in sorted(files, key=FILES.__contains__):
        content = _taken(given) if isinstance(given := files[name], Path) else [given]
        if name in FILES:
            folder.write(name, content)
            continue
        with writing_to(folder.path):
            state_blocks.write(folder.path, Path(name).name, content)
    if SNAPSHOT in files or BEST in files:
        folder.delete_unused_blocks()


def _taken(path: Path) -> Iterator[bytes]:
    with path.open("rb") as file:
        yield from iter(partial(file.read, PIECE), b"")
    path.unlink()


# --- in a worker ----------------------------------------------------------------------------------------------------


class _Scratch(RunFolder):
    """A copy of a run's folder, with the files and the output that are ready to be handed over."""

    def __init__(self, files: dict[str, bytes | Path]):
        super().__init__(Path(tempfile.mkdtemp(dir=inside.HERE.scratch)))
        self.files, self.output, self.turn = dict[str, bytes | Path](), inside.Output(), 0
        for name, content in files.items():
            (self.path / name).parent.mkdir(exist_ok=True)
            if isinstance(content, Path):
                shutil.copyfile(content, self.path / name)
            else:
                (self.path / name).write_bytes(content)
        self._released: set[str] = set()   # the blocks that the run's own folder has, or is about to get

    def keep(self, state: RunState, layout: Layout, name: str = SNAPSHOT, optional: bool = False,
             events: Sequence[Event] = ()) -> bool:
        if (written := super().keep(state, layout, name, optional, events)) and name == SNAPSHOT:
            self.release(FILES)
        return written

    def release(self, names: Sequence[str]) -> None:
        self.output += inside.verified()
        blocks = self.blocks()
        names, self._released = [*_block_paths(blocks - self._released), *names], blocks
        for name, content in _files(self, names, local=bool(inside.HERE.scratch)).items():
            if isinstance(content, Path):   # training continues while it is read
                content = shutil.copyfile(content, Path(f"{self.path}.{self.turn}.{Path(name).name}"))
            self.files[name] = content

    def handed_over(self) -> tuple[dict[str, bytes | Path], inside.Output]:
        ready, self.files, self.output, self.turn = (self.files, self.output), {}, [], self.turn + 1
        return ready


def _begin(key: str, rows: list, blocks: dict, executor: Executor | None, chunk: int | None, job: Job,
           files: dict[str, Any], device: str) -> tuple:
    if inside.HERE.kept.get("key") != key:   # cached data refer to the user's objects of an earlier shipment
        forget_worlds()
        _rows.cache_clear()
    features.hold(blocks)
    held: list[Any] = [blocks]
    for task, named in rows:
        array_store.keep(task.sha256, named)
        held.append(arrays.rows_of(task))
    inside.HERE.kept = {"key": key, "rows": held, "run": _slices(_Scratch(files), job, executor, device, chunk)}
    return _advance()


def _advance() -> tuple:
    return next(inside.HERE.kept["run"])


def _slices(folder: _Scratch, job: Job, executor: Executor | None, device: str,
            chunk: int | None) -> Generator[tuple]:
    """New events, files, output and whether the run has ended, every `SLICE` seconds."""
    events, began = [], time.monotonic()
    try:
        known = folder.events()
        # None is one worker here too, but a later resume may then use more.
        workers = 1 if executor or last_settings(known).get("workers", 1) > 1 else None
        plan, state, executor = reopened(folder, known, executor, device, workers, chunk, True, job.experiment)
        plan = replace(plan, is_compared=job.is_compared)
        with closing(record(folder, plan, state, executor, never, known, checkpoints=True)) as recorded:
            for event in recorded:
                events.append(event)
                # Each checkpoint goes alone, so that the log is never ahead of a round with secret noise.
                due = SNAPSHOT in folder.files or time.monotonic() - began > SLICE
                if due and not isinstance(event, (Stopped, Failed)):
                    yield events, *folder.handed_over(), False
                    events, began = [], time.monotonic()
        if isinstance(events[-1], Failed) and isinstance(events[-1].text, OutOfMemory):
            raise StaysHere("a worker ran out of memory")
        folder.release([INITIAL, EVENTS, BEST])
    finally:
        shutil.rmtree(folder.path, ignore_errors=True)
    yield events, *folder.handed_over(), True
