"""The round, written once, and the loop over rounds.

Parts act on a round through the hooks of their slot and through stages (`core.stages`); the engine knows no method.
`run_round` is one attempt at a round, `Driver.advance` completes one, and `rounds` puts a run's events in order.
"""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from copy import copy
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

import torch
from torch import Tensor

from ..compat.revisions import Change
from ..core import large_tensors
from ..core.data.read_ahead import loader_workers
from ..core.errors import BadInput
from ..core.events import Evaluated, Event, Failed, RoundEnded, Shown, Stopped, Warned
from ..core.federation import MAX_CLIENTS
from ..core.machine import free
from ..core.notes import Note
from ..core.round_state import Round, Work
from ..core.stages import Point, Upload
from ..core.threads import deterministic_kernels, stay_on_one_thread
from ..core.types import Cohort, Interrupted, State, Stop, Tables, View, never
from ..core.user_code.user_errors import located, user_traceback
from ..core.user_code.user_objects import user_defines
from ..experiments.experiment import Experiment
from ..parts.evaluate.accuracy import Accuracy
from ..parts.local.unshared import NOTHING_SENT
from ..parts.partition.changing import begins_phase, changing, in_round
from .architectures.plans import run_each
from .client_side import ClientResults, train_chunk
from .communication.transfers import record_downloads, simulate_network
from .completed import Completed, Uploads
from .execution.executors import Absent, Executor, PlaceLost, TooBig, short_of_memory
from .execution.hook_seeds import HookSeeds
from .metrics.answers import answered
from .metrics.client_tests import client_tests
from .metrics.early_stopping import Monitor
from .metrics.evaluation import measure, readings, slow_readings, started
from .metrics.personalised_tests import tests_after, tests_always
from .model.model_changes import ModelWatch
from .plan import Plan
from .privacy.privacy_record import planned_caveats, repetitions
from .recording.federation_record import exchange_record, federation_record
from .recording.update_recorder import UpdateRecorder, records
from .server_side import Aggregated, aggregate, commit, receive, step

SLOW_READINGS = 10    # rounds between two readings of what is too slow for every round
T = TypeVar("T")


class Abandoned(Interrupted):
    """A round was cancelled after it had written per-client state: only the last checkpoint is valid."""


class NotDeterministic(BadInput):
    """An operator has no deterministic kernel on the run's GPU."""


@contextmanager
def _after_commit() -> Iterator[None]:
    try:
        yield
    except Interrupted:
        raise Abandoned from None
    except Exception as error:
        vars(error)["after_commit"] = True   # the round cannot be tried again
        raise


def run_round(plan: Plan, state: State, executor: Executor, stop: Stop,
              collect: Callable[[Uploads], None] | None = None,
              running: Callable[[Plan], AbstractContextManager[Plan]] = nullcontext) -> tuple[State, list[Event]]:
    """One server update. Raises Interrupted when `stop` says so; the state given stays valid then.

    Clients train with the plan that `running` gives, because a hook may just have changed the model.
    """
    e, began, results = plan.experiment, time.perf_counter(), list[ClientResults]()
    round = select_clients(plan, state, executor, stop)                                             # COHORT
    recorder = UpdateRecorder(round) if records(plan, round.cohort.round) and not plan.architectures else None
    retrying = executor.shrinking(len(round.cohort))   # if memory is short; no state is written before `commit`
    if plan.architectures:
        result = run_each(round, results, retrying, _after_commit)
        if collect is not None:
            collect(Uploads(round.cohort, None))
    else:
        with retrying, running(plan) as current:
            record_downloads(round)
            train = partial(train_chunk, executor.path(current), round.state, stop)
            chunks = executor.remote.updates(round) if executor.remote else executor.map(train, round.cohort)
            chunks = chunks if recorder is None else recorder.unmasked(chunks)
            uploads = receive(round, chunks, results)                                 # START, UPDATE, SEND; RECEIVE
            result = aggregate(round, _collected(round, uploads, collect), recorder)  # CONTRIBUTION, SUM, AGGREGATE
    with plan.seeded("server", round.cohort.round, 0, e.server, e.local, e.distribute, *e.fairness):
        kept = [] if result is None or plan.architectures else step(round, result, results, recorder)   # STEP, MODEL
        simulate_network(round)
        geometry = None if recorder is None else recorder.geometry(result)
        with _after_commit():
            commit(round, kept)                                                                     # END
            events = [*_warnings(round, result), *_views(plan, round.state, round.cohort),
                      *answered(plan, round.state, results)]
            ended = _summary(round, result, results, state.time, time.perf_counter() - began)
            exchange = exchange_record(round, {} if recorder is None else recorder.verdicts)
            if begins_phase(e.partition, round.cohort.round):
                exchange["federation"] = federation_record(plan)
            return round.state, [*events, replace(ended, geometry=geometry, exchange=exchange)]


def select_clients(plan: Plan, state: State, executor: Executor, stop: Stop, most: int | None = None) -> Round:
    """Begin a round: draw its clients (the first `most`, in a trial), and ask what must be known before training."""
    with plan.seeded("schedule", state.round + 1, 0, plan.experiment.schedule):
        cohort, clock = plan.schedule.next(plan.world, state)
    cohort = cohort if most is None else cohort[:most]

    def on_clients(work: Work, state: State, some: Cohort) -> Iterator[Any]:
        return executor.map(partial(work, executor.path(plan), state, stop), some)

    while True:
        round = Round(plan, state, cohort, on_clients, executor.chunk or 1, stop=stop, remote=executor.remote)
        round.set_memory("schedule", state.memory["schedule"] | clock)
        try:
            with executor.shrinking(len(cohort)):
                round.run(Point.COHORT, cohort)
                if plan.experiment.fairness:
                    from .communication.fairness_exchange import (
                        query_fairness,  # imports parts that other runs do not need
                    )

                    query_fairness(round)
            if executor.remote:
                executor.remote.updates(round)
            return round
        except Absent as absent:   # begin again, with those sites as dropouts
            cohort = cohort[torch.isin(cohort.ids, round.cohort.ids[absent.args[0]])]


def _collected(round: Round, uploads: Iterator[Upload], collect: Callable[[Uploads], None] | None) -> Iterator[Upload]:
    """Pass the uploads on, and give `collect` all parameter updates if the server sees them and can hold them."""
    plan, e, world, cohort = round.plan, round.plan.experiment, round.plan.world, round.cohort
    keep = (collect is not None and plan.meant.blocks[0].width == world.sent.width
            and not (e.encode.sums or e.local.sends_answers)
            and 3 * len(cohort) * plan.meant.width * world.dtype.itemsize < free(world.device))
    seen = []
    for upload in uploads:
        seen += [upload.updates.clone()] if keep else []
        yield upload
    if collect is not None:
        updates = (e.local.replay(world, torch.cat(seen), cohort, round.state.memory["local"]) if seen else
                   round.state.model.new_zeros(0, world.sent.width))
        collect(Uploads(cohort, updates[:, :world.sent.width] if keep else None))


def _summary(round: Round, result: Aggregated | None, results: list[ClientResults], time_before: float,
             seconds: float) -> RoundEnded:
    plan, world, cohort, by_kind = round.plan, round.plan.world, round.cohort, round.transfers.by_kind()
    # Averaged on the CPU: a mask would make a GPU synchronise again, and Apple's have no float64.
    losses = torch.cat([r.loss for r in results]).cpu()[cohort.sizes > 0] if results else torch.empty(0)
    reported: dict[str, list[Tensor]] = {}   # by training functions; averaged over the clients that report each
    for name, each in (item for r in results for item in r.metrics.items()):
        reported.setdefault(f"train_{name.removeprefix('train_')}", []).append(each)
    training = {name: torch.cat(chunks).cpu().double() for name, chunks in reported.items()}
    if plan.experiment.local.draws_secret_noise:   # they would tell which samples were in the batches
        losses, training = losses[:0], {}
    return RoundEnded(
        cohort.round, cohort.time, round.state.trips, seconds, sum(by_kind["up"].values()),
        sum(by_kind["down"].values()), bytes_by_kind=by_kind,
        epsilon=None if plan.ledger is None else plan.ledger.so_far(cohort.round, plan.experiment.rounds),
        train_loss=float(losses.cpu().double().mean()) if len(losses) else None,
        update_norm=None if result is None else large_tensors.norm(result.blocks["update"]),
        cohort=cohort.ids.tolist() if len(cohort) <= MAX_CLIENTS else None,
        simulated=None if world.traffic is None else (cohort.time - time_before) * world.traffic.unit,
        training={name: float(each[~each.isnan()].mean()) for name, each in training.items()} or None,
    ).with_metrics(round.metrics)


def _warnings(round: Round, result: Aggregated | None) -> Iterator[Event]:
    e, cohort = round.plan.experiment, round.cohort
    yield from round.warnings
    if result is None and not len(cohort) and not (e.schedule.idles or round.answered):
        yield Warned(cohort.round, "no client participated in this round: the model is unchanged")
    if result is not None and (note := e.aggregate.warning(len(cohort))):
        yield Warned(cohort.round, note)


def _views(plan: Plan, state: State, cohort: Cohort) -> Iterator[Event]:
    """Live readings of what parts remember, in the rounds that are read."""
    if plan.read_after(cohort.round):
        views = {name: view for part in plan.diagnosed()   # by the class: a user's part may have a field `views`
                 for name, view in type(part).views(part, plan, state, cohort).items()}
        if views:
            yield Shown(cohort.round, {name: view.plain() for name, view in views.items()})


def _with_views(events: list[Event], round: int, views: dict[str, View]) -> list[Event]:
    """A round's events with further views. A resumed run expects one `Shown` per round."""
    shown = next((event.views for event in events if isinstance(event, Shown)), {})
    return [Shown(round, shown | {name: view.plain() for name, view in views.items()}),
            *(event for event in events if not isinstance(event, Shown))]


class Driver:
    """Completes one round after another from `state`, for a run and for whatever recomputes one."""

    def __init__(self, plan: Plan, state: State, executor: Executor, stop: Stop = never) -> None:
        world = replace(plan.world, foreground=threading.current_thread() is threading.main_thread())
        self.plan, self.state, self.executor, self.stop = replace(plan, world=world), state, executor, stop
        self._first, self.fallback = state.round + 1, ""   # `fallback` says why it has left an optimised path
        self.loaders = loader_workers(world.shards.x, plan.experiment.task.batching.workers)   # enter it around rounds
        self.seeded = HookSeeds(plan.experiment, world.device)
        self._watch = ModelWatch(self.plan, elsewhere=executor.crew is None)
        self.tested: set[int] = set()   # the rounds whose evaluation includes the test set

    def advance(self, evaluate: bool = False, observe: bool = False, monitor: Monitor | None = None) -> Iterator[Event]:
        """Complete the next round and replace `state`. Raises Interrupted if `stop` says so.

        It yields a warning before each retry with a smaller chunk, and at the end the round's events, RoundEnded last.
        With `evaluate`, `tables` then holds its evaluation if one is due; with `observe`, `uploads` holds its updates.
        That evaluation includes the test set if `monitor` will end the run with it, or keep its model.
        """
        self.tables: Tables | None = None
        self.client_tests: dict[str, list[Any]] | None = None
        number, collect = self.state.round + 1, partial(setattr, self, "uploads") if observe else None
        if partition := changing(self.plan.experiment.partition):
            with self.seeded("phase", partition.phase(number)):
                self.plan = in_round(self.plan, number)
        self.plan = self._watch.before_round(self.plan, self.state.model, observe)
        while True:
            self.uploads: Uploads | None = None
            if self.stop():
                raise Interrupted
            try:
                with located(number), self.seeded("round", number):
                    self.state, events = self._attempt(number, lambda: run_round(
                        self.plan, self.state, self.executor, self.stop, collect, self._running))
                break
            except TooBig as short:
                self.executor, retry = short.smaller, Warned(number, str(short), short.smaller.chunk)
            yield retry   # outside the handler, which would hold on to what did not fit
        if evaluate and self.plan.read_after(number):   # before the round is announced, as it can still be cancelled
            with (_after_commit(), located(number, stage="during evaluation"), self.seeded("evaluation", number),
                  self._running(self.plan)):
                self.tables = self._attempt(number, partial(self._evaluate, monitor))
                if number == self.plan.experiment.rounds or self.plan.experiment.evaluate.monitored:
                    self.client_tests = self.tables.client_tests or self._attempt(number, self._test_clients)
        yield from (Warned(number, text) for text in self._watch.warnings())
        yield from self.executor.remote.reported(events) if self.executor.remote else events

    def metrics_at_stop(self) -> dict[str, Any] | None:
        """Evaluate personalised models, with the test set, if the run stops before that was due."""
        number = self.state.round
        if number and number not in self.tested and not tests_always(self.plan):
            # The checkpoint follows, so it must survive a cancellation, a lack of memory and the interpreter's exit.
            with suppress(Interrupted, RuntimeError), determinism(self.plan):
                metrics = Accuracy().read(self._measure(test_each=True))
                # Reports name the clients behind these two, from the counts of the last regular evaluation.
                return {name: value for name, value in metrics.items() if name not in ("worst_client", "best_client")}
        return None

    def client_tests_at_stop(self) -> dict[str, list[Any]] | None:
        """Score the clients on their test samples if the run stops early, with the care of `metrics_at_stop`."""
        if self.state.round:
            with suppress(Interrupted, RuntimeError), determinism(self.plan):
                return self._test_clients()
        return None

    def _test_clients(self) -> dict[str, list[Any]] | None:
        return client_tests(self.plan, self.state, self.executor.crew.blocks if self.executor.crew else None)

    def _evaluate(self, monitor: Monitor | None) -> Tables:
        e, number = self.plan.experiment, self.state.round
        if number not in self.tested and not tests_after(self.plan, number):
            tables = self._measure(test_each=False)
            if monitor is None or not e.evaluate.monitored:
                return tables
            ahead = copy(monitor)
            ahead.observe(readings(e, tables, number))
            if not (ahead.verdict or e.evaluate.keeps_best and ahead.best_round == number):
                return tables
        self.tested.add(number)
        return self._measure(test_each=True)

    @contextmanager
    def _running(self, plan: Plan) -> Iterator[Plan]:
        with self._watch.running(plan) as self.plan:
            yield self.plan

    def _measure(self, test_each: bool) -> Tables:
        if self.executor.remote:
            return self.executor.remote.measure(self.plan, self.state, self.stop)
        if self.plan.experiment.task.has_noisy_counts:
            from .site_counts import preview  # most runs need nothing of real sites

            return preview.measure(self.plan, self.state)
        return measure(self.plan, self.state, self.executor.crew.blocks if self.executor.crew else None, test_each)

    def _attempt(self, number: int, work: Callable[[], T]) -> T:
        """Do a step of a round. If an optimised path fails on a GPU in the first, use plain PyTorch from then on."""
        try:
            with determinism(self.plan):
                return work()
        except Exception as error:
            if not (number == self._first and _may_be_optimisation(self.plan, error)):
                raise
            lines = str(error.__cause__ or error).strip().split("\n")
            message = lines[-1] if "TorchScript" in lines[0] else lines[0]
            why = f"the optimised path failed on {self.plan.world.device} ({type(error).__name__}: {message:.200})"
        self.plan, self.fallback = replace(self.plan, world=self.plan.world.as_plain(why)), why
        self.executor = self.executor.settled(self.plan.world)
        return self._attempt(number, work)


class BackgroundMetrics(ThreadPoolExecutor):
    """The thread that computes one round's slow metrics while the next round trains."""

    def __init__(self) -> None:
        super().__init__(1, "readings", stay_on_one_thread)
        self.pending: Future[Event] | None = None

    def begin(self, driver: Driver, tables: Tables) -> None:
        """Start on the latest round's metrics. A user's are computed at once, as they may need the generators."""
        e, number = driver.plan.experiment, driver.state.round
        if not any(user_defines(part, "later") for part in e.evaluate.readings):
            self.pending = self.submit(slow_readings, e, tables, number)
            return
        with located(number, stage="during evaluation"), driver.seeded("slow metrics", number):
            event = slow_readings(e, tables, number)
        self.pending = self.submit(lambda: event)

    def finish(self, state: State | None) -> Iterator[tuple[Event, State | None]]:
        """Wait for the pending metrics, if there are any, and yield them with `state`."""
        pending, self.pending = self.pending, None
        if pending is not None:
            yield pending.result(), state


def rounds(plan: Plan, state: State, executor: Executor, stop: Stop = never,
           settings: dict | None = None, known: Sequence[Event] = (),
           observe: bool = False) -> Iterator[tuple[Event, State | None]]:
    """Every event of a run from `state` on, each with the state where it may be kept. The last is Stopped or Failed.

    `known` are the events recorded so far. With `observe`, or if the best model is kept, `Completed` ends each round.
    """
    e, driver = plan.experiment, Driver(plan, state, executor, stop)
    monitor = Monitor(e.evaluate, (event for event in known if getattr(event, "round", 0) <= state.round), e)
    with driver.seeded("start"):
        start = replace(started(driver.plan, state, settings or {}), federation=federation_record(driver.plan))
    monitor.observe(start)
    yield start, None
    kinds = {text: kind for kind, text in (NOTHING_SENT, *planned_caveats(e, plan.world.revision))}
    for text in plan.notes:
        subject = text.subject if isinstance(text, Note) else ""
        yield Warned(0, text, caveat=kinds.get(text, ""), note=subject), None
    if e.local.draws_secret_noise and not executor.remote:   # a site repeats its stored replies
        yield from ((charge, None) for charge in repetitions(known, state.round))
    marked = {event.topic for event in known if isinstance(event, Warned) and event.round <= state.round}
    # Reversed, because a round's slow metrics follow its others in a second event.
    history = {event.round: event.metrics for event in reversed(known) if isinstance(event, Evaluated)}
    driver.tested = {number for number, metrics in history.items() if metrics.get("loss") is not None}
    with BackgroundMetrics() as background, driver.loaders:
        while state.round < e.rounds and not monitor.verdict:
            events = []
            try:
                for event in driver.advance(evaluate=True, observe=observe, monitor=monitor):
                    if driver.state.round == state.round:   # recorded at once, since the retry may end the process
                        yield event, None
                    elif not (topic := getattr(event, "topic", "")) or topic not in marked:
                        marked.add(topic)
                        events.append(event)
            except (Interrupted, FloatingPointError) as end:
                valid, done = None if isinstance(end, Abandoned) else driver.state, driver.state.round
                yield from background.finish(valid)
                if isinstance(end, Interrupted):
                    yield Stopped(state.round, "stopped", evaluation=driver.metrics_at_stop() if valid else None,
                                  client_tests=driver.client_tests_at_stop() if valid else None), valid
                else:
                    yield Failed(done, str(end) or exploded(e, done + 1)), valid
                return
            state = driver.state
            yield from background.finish(None)
            # Announced only after the round: if plain PyTorch raises too, the path was not the cause.
            if (why := driver.fallback) and state.round == start.round + 1:
                yield Warned(state.round, f"{why}; the run continues in plain PyTorch, which may be slower"), None
                yield replace(start, settings=start.settings | driver.executor.describe() | {"why": why}), None
            yield from _announced(driver, events, monitor, background, observe, history)
            if plan.world.has_secret_noise:   # the checkpoint must not wait for the next round
                yield from background.finish(state)
        yield from background.finish(state)
    yield Stopped(state.round, "finished", monitor.verdict), state


def _announced(driver: Driver, events: list[Event], monitor: Monitor, background: BackgroundMetrics,
               observe: bool, history: dict[int, Any]) -> Iterator[tuple[Event, State | None]]:
    """A completed round's events, then its metrics. Its state comes with the last, unless slow metrics will follow."""
    e, state, last = driver.plan.experiment, driver.state, events[-1]
    ended, metrics = last, dict[str, Any]()
    assert isinstance(ended, RoundEnded)
    if driver.tables is not None and (partition := changing(e.partition)):
        with driver.seeded("phase metrics", state.round):
            metrics, views = partition.metrics(driver.tables, history)
        history[state.round] = metrics
        events = _with_views(events, state.round, views) if views and state.round in driver.tested else events
    yield from ((event, None) for event in events[:-1])
    if driver.tables is not None:
        yield ended, None
        with located(state.round, stage="during evaluation"), driver.seeded("metrics", state.round):
            last = readings(e, driver.tables, state.round)
        metrics = last.metrics | metrics
        last = replace(last, metrics=metrics, client_tests=driver.client_tests)
        monitor.observe(ended)
        monitor.observe(last)
        if state.round % SLOW_READINGS == 0 or state.round == e.rounds or monitor.verdict:
            background.begin(driver, driver.tables)
    if observe or e.evaluate.keeps_best:
        yield last, None
        last = Completed(state, ended, metrics, monitor.best_round == state.round, driver.uploads)
    yield last, None if background.pending and not e.local.draws_secret_noise else state


@contextmanager
def determinism(plan: Plan) -> Iterator[None]:
    """Deterministic kernels if the run asks for them; for one step, because the caller's code runs between rounds."""
    requested, world = plan.experiment.deterministic, plan.world
    applies = world.device.type != "cpu" and (requested or not world.has(Change.OPTIONAL_DETERMINISM))
    try:
        with deterministic_kernels(warn_only=not requested) if applies else nullcontext():
            yield
    except RuntimeError as error:
        operator = re.search(r"(.*) does not have a deterministic implementation", str(error))
        if not (operator and requested):
            raise
        raise NotDeterministic(f"deterministic = True, but torch has no deterministic GPU kernel for {operator[1]}; "
                               "replace that layer or loss, or set deterministic=False") from error


def _may_be_optimisation(plan: Plan, error: Exception) -> bool:
    """Whether plain PyTorch may avoid an error. A kernel that fails inside a user's model raises a RuntimeError."""
    if plan.world.device.type == "cpu" or plan.world.unoptimised or "after_commit" in vars(error):
        return False
    if isinstance(error, (BadInput, Interrupted, FloatingPointError, OSError, PlaceLost)) or short_of_memory(error):
        return isinstance(error, NotDeterministic)
    return isinstance(error, RuntimeError) or not user_traceback(error)


def exploded(e: Experiment, round: int) -> str:
    settings, fix = dict(e.local), "Reduce the learning rate in your training function, or clip its gradients"
    if "lr" in settings or not e.local.needs_plain:
        fix = f"Reduce local.lr (currently {settings.get('lr', 'not set')})"
    if "clip" in settings and settings["clip"] is None:
        fix += " or enable gradient clipping with local.clip"
    return (f"Training diverged in round {round}: the model contains NaN or infinite values. {fix}. Earlier rounds "
            "have been saved")
