"""Runs an experiment: a for-loop over the engine's events that writes them down, keeps snapshots and draws a bar."""

from __future__ import annotations

import platform
import re
import time
from collections.abc import Generator, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import cache
from itertools import groupby
from pathlib import Path
from typing import Never

import torch

from ..compat.revisions import ACCOUNTING, REVISION, revision_of
from ..core import kernels
from ..core.data.persons import samples_per_id
from ..core.errors import BadInput
from ..core.events import Checkpointed, Evaluated, Event, Failed, RoundEnded, Started, Stopped, Warned
from ..core.machine import short_of_memory
from ..core.spec.keywords import refuse_unknown
from ..core.text import listed
from ..core.threads import float32_convolutions, float32_products, is_deterministic, on_one_thread, one_thread
from ..core.types import State, Stop, never
from ..core.user_code.outside_state import watch
from ..core.user_code.user_errors import UserFrames, location, user_traceback
from ..core.user_code.user_objects import code_versions, edited_parts, refreshed
from ..core.version import __version__
from ..engine.build_world import pick_device, rows_of, world_on
from ..engine.completed import Completed
from ..engine.execution import hardware, memory_check
from ..engine.execution.executors import Executor, PlaceLost, fitting
from ..engine.execution.hook_seeds import HookSeeds
from ..engine.plan import Plan, begin, prepare
from ..engine.recording.scoring_record import scoring_record
from ..engine.round import rounds
from ..experiments.experiment import Experiment
from ..parts.net.hugging_face import language_model
from .quick_try import cut
from .store.lineage import branchings
from .store.placement import (
    Settings,
    as_described,
    cluster_to_resume_on,
    last_settings,
    moved,
    remember_cluster,
    resized,
)
from .store.run_folder import BEST, RunFolder
from .store.supplied_objects import keep_initial_weights

KEEP_EVERY = 2.0     # seconds of work between two snapshots …
KEEP_SHARE = 0.1     # … or as seldom as keeps them under this share of the time
NOT_REPEATED = ("the recomputed round differs from the recorded one, as is usual on a GPU without deterministic=True; "
                "the recorded results are kept, and training continues from the recomputed model")
OTHER_SITES = ("the round was repeated with other replies from the sites; the recorded results are kept, and training "
               "continues from the recomputed model")


class Mismatch(RuntimeError):
    """A round that was recomputed on the CPU differs from the recorded one."""


def stream(experiment: Experiment, executor: Executor | None = None, device: str | None = None,
           stop: Stop = never, **unknown: Never) -> Iterator[Event]:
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
    plan, executor = ready(refreshed(cut(experiment)), executor, device)
    return on_one_thread(_events(plan, executor, stop))


def _events(plan: Plan, executor: Executor, stop: Stop) -> Generator[Event, None, None]:
    with UserFrames():
        steps = rounds(plan, begin(plan), executor, stop, settings(plan, executor))
        for event, _ in watch(steps, plan.experiment, pauses=(RoundEnded, Evaluated)):
            if not isinstance(event, Completed):
                yield event


def record(folder: RunFolder, plan: Plan, state: State, executor: Executor, stop: Stop = never,
           known: list[Event] = (), observe: bool = False, checkpoints: bool = False,
           warn: bool = True) -> Generator[Event, None, None]:
    """Every event of a run, once it is written; a snapshot now and then; a clear last word however it ends.

    `known` are events recorded before: what is computed again is held against them, or, where another version of the
    package or other arithmetic (see `moved`) had a hand in them, gives way to them. Raises Mismatch, DiskProblem, and
    what a part of the user's own raises, after recording it. With `observe`, `Completed` follows each round.
    `Checkpointed` is yielded only with `checkpoints`. `warn` is as in `watch`.
    The folder is locked throughout; BadInput is raised if it has another writer, or had one since `known` was read.
    """
    with UserFrames(), folder.writing(known):
        folder.drop_torn_line()
        yield from _record(folder, plan, state, executor, stop, known, observe, checkpoints, warn)


def _record(folder: RunFolder, plan: Plan, state: State, executor: Executor, stop: Stop, known: list[Event],
            observe: bool, checkpoints: bool, warn: bool) -> Generator[Event, None, None]:
    used = settings(plan, executor)
    others = known[:_others(known, used)]
    plan = replace(plan, notes=(*plan.notes, *_shared_by(others), *_elsewhere(known, used, state.round),
                                *_edited(plan.experiment, known, state.round)))
    theirs, ours = ({name: e for e in some for name in _names(e)} for some in (others, known[len(others):]))
    on_gpu, diverged = plan.world.device.type != "cpu" or bool(used.get("num_gpus")), False
    kept, cost, ended = time.monotonic(), 0.0, False
    keep_initial_weights(folder, plan.experiment)
    steps = watch(rounds(plan, state, executor, stop, used, known, observe), plan.experiment,
                  (Completed,) if observe else (), known, warn)
    try:
        with one_thread():
            for event, now in steps:
                ended = isinstance(event, (Stopped, Failed))
                if ended and now is not None:
                    folder.keep(now, plan.world.layout)   # first: who reads "finished" finds the last state
                names = _names(event)
                if isinstance(event, Completed):
                    if event.is_best and plan.experiment.evaluate.keeps_best:
                        folder.keep(event.state, plan.world.layout, BEST)
                elif before := next((theirs[name] for name in names if name in theirs), None):
                    event = before
                elif before := next((ours[name] for name in names if name in ours), None):
                    try:
                        _same(event, before.fixed())
                    except Mismatch:
                        if not (on_gpu or plan.world.has_secret_noise):
                            raise
                        if not diverged and (on_gpu or executor.remote):
                            folder.record(warning := Warned(event.round, NOT_REPEATED if on_gpu else OTHER_SITES))
                            yield warning
                        event, diverged = before, True
                else:
                    folder.record(event)
                state = now or state
                if plan.world.has_secret_noise and now is not None and not ended:   # no round can be recomputed
                    folder.keep(now, plan.world.layout)
                    kept = time.monotonic()
                if observe or not isinstance(event, Completed):
                    yield event
                if now is not None and not ended and time.monotonic() - kept >= max(KEEP_EVERY, cost / KEEP_SHARE):
                    start = time.monotonic()
                    written = folder.keep(now, plan.world.layout, optional=True)
                    kept, cost = time.monotonic(), time.monotonic() - start
                    if written:
                        folder.record(checkpoint := Checkpointed(now.round, cost))
                        if checkpoints:
                            yield checkpoint
    # Whatever ends the loop, the snapshot stays as it is: a round torn in the middle may have written some client rows.
    except (KeyboardInterrupt, GeneratorExit):
        if not ended:
            folder.record(Stopped(state.round, "interrupted"))
        raise
    except (Mismatch, OSError):   # the record is right and the run wrong; or nothing more can be written
        raise
    except Exception as error:
        short, lost = short_of_memory(error), isinstance(error, PlaceLost)
        said = _short_of_memory(error) if short else str(error) if lost else f"{type(error).__name__}: {error}"
        frames = None if short or lost else user_traceback(error) or None
        failed = Failed(state.round, f"{said} ({location(error).rstrip('.').lower()})" if frames and location(error)
                        else said, frames)
        folder.record(failed)
        if not (short or lost):
            raise
        yield failed
    finally:
        steps.close()


def _short_of_memory(error: BaseException) -> str:
    return (f"out of memory ({str(error).splitlines()[0] if str(error) else 'allocation failed'}); use "
            "executor=fl.Stacked(chunk=1, workers=1), a smaller model or batch size, or fewer clients per round")


def _others(known: list[Event], used: Settings) -> int:
    """How many events were recorded until another version of the package, or other arithmetic, last let go of it."""
    starts = {i: event.settings for i, event in enumerate(known) if isinstance(event, Started)}
    last = max((i for i, its in starts.items() if its.get("fedlab_widgets") != __version__ or moved(its, used)
                or its.get("code", used["code"]) != used["code"]), default=-1)
    return 0 if last < 0 else next((i for i in starts if i > last), len(known))


def _shared_by(others: list[Event]) -> Iterator[str]:
    """Which versions had a hand in a run, in a sentence, where there are several."""
    told = (event.settings.get("fedlab_widgets", "0.1.0") for event in others if isinstance(event, Started))
    first, *more = (version for version, _ in groupby([*told, __version__]))
    if more:
        yield (f"version {first} of FedLab Widgets began this run, and version {', then '.join(more)} resumed it: the "
               "last digits of recomputed rounds may differ")


def _elsewhere(known: list[Event], used: Settings, kept: int) -> Iterator[str]:
    """That a run goes on with other arithmetic from its snapshot after round `kept`, in a sentence, where it does."""
    if changes := moved(last_settings(known), used):
        done = max((event.round for event in known if isinstance(event, RoundEnded)), default=0)
        again = f"; the results up to round {done} are kept and not checked again" if done > kept else ""
        yield (f"from round {kept + 1} the run continued with {listed(changes)}, which may change floating-point "
               f"rounding{again}")


def _edited(experiment: Experiment, known: list[Event], kept: int) -> Iterator[str]:
    before = last_settings(known)
    for name in edited_parts(experiment, before):
        if (python := before.get("python", "")) and python.split(".")[:2] != [*platform.python_version_tuple()[:2]]:
            yield (f"this run began under Python {python}, whose bytecode differs, so edits of {name} cannot be "
                   f"detected; its current code was used from round {kept + 1}")
        else:
            yield f"the code of {name} was changed during this run; the new code was used from round {kept + 1}"


def once(events: Iterable[Event], known: Iterable[Event] = ()) -> Iterator[Event]:
    """The events of a run that went on, but for the `known`: one start, and each round once."""
    def called(event: Event) -> list[tuple]:
        return [("Started",)] if isinstance(event, Started) else _names(event)

    seen = {name for event in known for name in called(event)}
    for event in events:
        names = called(event)
        if not (names and seen.issuperset(names)):
            yield event
        seen.update(names)


def _names(event: Event) -> list[tuple]:
    """What makes an event of a repeated round the same event: any of these. Other versions may read more or less."""
    if isinstance(event, Evaluated):
        return [("Evaluated", event.round, metric) for metric in event.metrics or [event.counts is None]]
    if isinstance(event, Warned):
        return [("Warned", event.round, event.text)]
    if isinstance(event, (Started, Stopped, Failed, Checkpointed, Completed)):
        return []   # said anew each time
    return [(type(event).__name__, event.round)]


def _same(event: Event, recorded: dict) -> None:
    fixed = event.fixed()
    for field, value in recorded.items():
        if value is not None and fixed.get(field) != value:   # a later release may record more
            raise Mismatch(f"round {event.round} came out differently from what was recorded: {field} is "
                           f"{str(fixed.get(field))[:80]} and was {str(value)[:80]}; possible causes are different "
                           "hardware, PyTorch version or thread count. The recorded results are kept")


def reopened(folder: RunFolder, known: list[Event], executor: Executor | None = None, device: str | None = None,
             workers: int | None = None, chunk: int | None = None, here: bool = False,
             experiment: Experiment | None = None) -> tuple[Plan, State, Executor]:
    """What `record` needs to go on from the snapshot: where the run last was, but for what is given; see `resume`."""
    plan, executor = placed(experiment or folder.experiment(), known, executor, device, workers, chunk, here)
    blank = begin(plan)
    state = folder.snapshot(blank)
    if state is None and (points := branchings(known)):
        from .branching import Lineage  # which imports this module

        state = Lineage(folder, known, plan.experiment, device).state(points[-1].round, plan)
    return plan, blank if state is None else state, executor


def placed(experiment: Experiment, known: list[Event], executor: Executor | None = None, device: str | None = None,
           workers: int | None = None, chunk: int | None = None, here: bool = False,
           stored: bool = True) -> tuple[Plan, Executor]:
    """The plan and executor of a run that continues after the `known` events. `stored` is as in `ready`."""
    before = last_settings(known)
    if before.get("executor") == "ray" and not here:
        executor = cluster_to_resume_on(before, executor)
    if before and executor is None and not experiment.task.at_sites:
        executor = as_described(before, here)
        stays = before.get("executor") == "ray" and not here
        was = "cuda" if before.get("num_gpus") else before.get("device", "cpu").partition(":")[0]
        if not stays and pick_device(device or before.get("device")).type != was:
            executor = None   # what suits a graphics card does not suit a processor
    plan, executor = ready(experiment, executor, device or before.get("device"), workers, chunk,
                           stored=stored and bool(known), revision=revision_of(before) if before else REVISION)
    if before and plan.world.data.activation and "activation" not in before:
        plan = _as_logits(plan)
    return plan, executor


def _as_logits(plan: Plan) -> Plan:
    """The plan of a run that began before probabilities were recognised: it keeps its loss and its metrics."""
    task = plan.experiment.task
    data = replace(plan.world.data, activation="", probabilities=rows_of(task).probabilities)
    note = ("the model returns probabilities, which an earlier version did not detect; this run continues as it began, "
            "so start a new one to check its metrics")
    return replace(plan, world=replace(plan.world, task=task, data=data), notes=(*plan.notes, note))


def ready(experiment: Experiment, executor: Executor | None, device: str | None, workers: int | None = None,
          chunk: int | None = None, stored: bool = False, revision: int = REVISION) -> tuple[Plan, Executor]:
    """World, plan and executor, with every choice made; workers and chunk replace the executor's own. `stored` is
    true for a run that has already begun: see `prepare`. `revision` is the one that it began with."""
    if not isinstance(experiment, Experiment):
        raise BadInput(f"experiment = {experiment!r:.60} is not an Experiment; use fl.Experiment() or "
                       'fl.recipe("fedavg")')
    check_executor(executor)
    if experiment.task.at_sites and not (executor and executor.remote):
        raise BadInput("this task's samples stay at its sites. Training needs executor=study.executor(); tuning, "
                       "contributions and audits need a simulation, with task=fl.Sites.simulated(files, schema)")
    remember_cluster(executor)
    seeded = HookSeeds(experiment)
    with UserFrames(), one_thread(), seeded("plan"):
        with seeded("world"):   # apart, because a cached world draws nothing
            world = world_on(experiment, device, revision)
        plan = prepare(experiment, world.as_plain("as requested") if executor and executor.plain else world, stored)
    if device in (None, "auto") and plan.world.device.type == "cpu" and torch.cuda.is_available():
        idle = [hardware.trouble(f"cuda:{i}") for i in range(torch.cuda.device_count())]
        plan = replace(plan, notes=(*plan.notes, *(f"the run is on the CPU: {why}" for why in idle if why)))
    if experiment.precision == "bf16-mixed" and _emulates_bfloat16(world.device):
        plan = replace(plan, notes=(*plan.notes, f"{torch.cuda.get_device_name(world.device)} only emulates bfloat16, "
                                                 'so bf16-mixed is unlikely to be faster; use precision="fp16-mixed"'))
    executor = resized(executor or fitting(plan.world)[0], workers, chunk).settled(plan.world)
    with seeded("memory check"):
        memory_check.for_run(plan, executor)
    return plan, executor


def check_executor(executor: object) -> None:
    if executor is not None and not isinstance(executor, Executor):
        raise BadInput(f"executor = {executor!r:.60} is not an executor; use fl.Stacked(), fl.OneByOne() or fl.Ray(), "
                       "or study.executor() for real sites")


def _emulates_bfloat16(device: torch.device) -> bool:
    """NVIDIA's GPUs have bfloat16 arithmetic from Ampere on."""
    return device.type == "cuda" and not torch.version.hip and torch.cuda.get_device_capability(device)[0] < 8


def settings(plan: Plan, executor: Executor) -> dict:
    """What a resume must repeat, and what a reader wants to know."""
    world, ledger = plan.world, plan.ledger
    privacy = {"delta": ledger.delta, "noise_multiplier": ledger.noise_multiplier} if ledger else {}
    if world.protects_persons:
        privacy["persons"] = world.protected_counts.tolist()
    if world.shards.ids is not None:
        counts_persons = plan.experiment.task.has_noisy_counts
        ids = world.shards.ids[world.shards.owners()[1]]
        privacy["samples_per_id"] = 1.0 if counts_persons else round(samples_per_id(ids), 1)
    tunes = world.data.kind == "language" or language_model(world.net) is not None
    whole = {"model_bytes": sum(p.numel() for p in world.net.parameters()) * world.dtype.itemsize} if tunes else {}
    return {**executor.describe(), "why": fitting(world, executor)[1], "threads": 1, "device": str(world.device),
            **_gpu_settings(plan, executor),
            "fedlab_widgets": __version__, "torch": torch.__version__, "python": platform.python_version(),
            "machine": platform.machine(), "processor": _processor(),
            "kernels": "in C" if world.device.type == "cpu" and kernels.available() else "of torch", **privacy, **whole,
            "directions": {metric.name: metric.higher_is_better for metric in world.task.scoring(world.data)
                           if metric.function is None},
            "metrics": [metric.name for metric in world.task.scoring(world.data)],
            **scoring_record(plan),
            **({"features": world.data.x.shape[1]} if plan.experiment.net.cached_backbone else {}),
            **({"activation": world.data.activation} if world.data.activation else {}),
            **({"targets": [world.data.target_mean, world.data.target_std]} if world.data.target_std else {}),
            "code": code_versions(plan.experiment), "privacy_accounting": ACCOUNTING, "revision": world.revision}


def _gpu_settings(plan: Plan, executor: Executor) -> Settings:
    device, requested = plan.world.device, plan.experiment.deterministic
    if executor.describe().get("num_gpus"):   # a cluster's workers do not share this process's switch
        found: Settings = {"deterministic": requested}
    else:
        found = {} if device.type == "cpu" else {"deterministic": requested or is_deterministic()}
    if device.type == "cuda":
        found |= {"gpu": torch.cuda.get_device_name(device), "products": float32_products(),
                  "convolutions": float32_convolutions()}
    return found


@cache
def _processor() -> str:
    """Its maker and the widest instructions that torch uses on it: kernels are picked by both."""
    maker = "" if platform.system() == "Linux" else platform.processor()
    with suppress(OSError):
        maker = next(iter(re.findall(r"vendor_id\s*: (\w+)", Path("/proc/cpuinfo").read_text("utf-8"))), maker)
    return f"{maker} {torch.backends.cpu.get_cpu_capability()}".strip()


def folder_for(experiment: Experiment, out: str | Path | None) -> Path:
    """The folder `out`, or a free name under `./runs`. It is not reserved: see `folder_lock.new_folder`."""
    if out is not None:
        return Path(out).expanduser()
    name = getattr(experiment, "name", "run").replace(" ", "-").encode()[:120].decode(errors="ignore")   # 255 in all
    base = Path("runs") / f"{datetime.now():%Y-%m-%dT%H-%M-%S}-{name}"
    path, count = base, 1
    while path.exists():   # two runs in one second
        count += 1
        path = base.with_name(f"{base.name}-{count}")
    return path
