"""The runs of one experiment with several seeds."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import cache

from ..core.events import Event, RoundEnded
from ..core.types import Stop
from ..engine.execution.executors import Executor
from ..experiments.experiment import Experiment
from .parallel import Job, Runs
from .preparation import reopened
from .progress import bar
from .stepping import OnRound, run_to_end, warn_of
from .store.run_folder import RunFolder


def run_seeds(folders: Sequence[RunFolder], each: Sequence[Experiment], executor: Executor | None, device: str | None,
              workers: int | None, chunk: int | None, stop: Stop, progress: bool | None,
              on_round: OnRound | None) -> None:
    """Train each experiment into its new folder. The other arguments are those of `fl.run`."""
    shown, rounds, said = ExitStack(), dict[int, int](), set[str]()

    @cache
    def common_bar() -> Callable[[Event], None]:
        return shown.enter_context(bar(each[0].model_copy(update={"rounds": len(each) * each[0].rounds}), 0, progress))

    def here(job: Job, workers: int | None) -> None:
        shown.close()
        folder = folders[job.name]
        known = folder.events()
        resumed = reopened(folder, known, executor, device, workers, chunk, experiment=each[job.name])
        run_to_end(folder, *resumed, stop, progress, known, on_round, said)
        rounds[job.name] = each[0].rounds

    def on_event(job: Job, event: Event | None) -> None:
        if isinstance(event, RoundEnded):
            rounds[job.name] = event.round
            common_bar()(replace(event, round=sum(rounds.values())))
        warn_of(event, said, stacklevel=7)

    jobs = [Job(i, folder.path, each[0], e.seed) for i, (folder, e) in enumerate(zip(folders, each, strict=True))]
    with shown:
        # Callbacks need the state of a run in this process.
        if on_round is not None or executor is not None and executor.is_cluster:
            for job in jobs:
                here(job, workers)
        else:
            Runs(here, on_event, executor, device, workers, chunk, stop).train(jobs)
