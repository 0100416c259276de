"""Training and evaluating one run in worker processes, where threads would wait for each other."""

from __future__ import annotations

import time
import warnings
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np
import torch

from ...core.activity import track
from ...core.data.lazy_inputs import LazyInputs
from ...core.spec.part import parts_in
from ...core.types import Cohort, Interrupted, RunState, Stop, never
from ...core.user_code.user_objects import runs_user_code
from ..metrics.scoring import in_threads
from . import inside, pool
from .client_inputs import own_state, shared_state, with_own
from .payload import split
from .shipment import Shipment, StaysHere

if TYPE_CHECKING:
    from ..plan import Plan

Here = Callable[[Any], Iterator[Any]]   # the results of some pieces, computed in this process
WARM = 4.0        # seconds of work before a round's time is trusted: the first steps import libraries
BLOCKS = 64       # the most that a task evaluates …
WEIGHTS = 2**24   # … and the most weights that it returns
COSTLY = 0.02     # seconds of a checksum above which tasks are as large as possible


class Crew:
    """The worker processes of a run. Whatever they cannot do, this process does, from then on.

    Args:
        count: How many there may be.
        asked: Whether the user chose that number. If not, they start once the rounds so far show that it pays.
    """

    def __init__(self, count: int, asked: bool):
        self.count, self.asked = count, asked
        self.wanted, self.refused = asked, count < 2
        self._plan: Plan | None = None   # of the latest round, if its clients may go to workers
        self._shipment: Shipment | None = None
        self._compared, self._warnings = set[Any](), dict[str, dict]()
        self._round, self._seconds = 0, defaultdict[int, np.ndarray](partial(np.zeros, 2))   # wall and CPU, by round

    def clients(self, work: Any, chunks: list[Cohort], here: Here) -> Iterator[Any]:
        """`work(chunk)` in order. `work` is the engine's partial(function, plan, state, stop)."""
        if self.count < 2 or not chunks or len(getattr(work, "args", ())) != 3 or not _suits(work.args[0]):
            return here(chunks)
        plan, state, stop = work.args
        if _locked(plan) and len(chunks) > 1:   # threads would only shuffle the order of side effects
            here = partial(map, work)
        if self.refused:
            return here(chunks)
        self._begin(plan, chunks[0].round)
        if not self.wanted:
            return self._timed(here(chunks))
        # No cell runs beside a worker.
        there = partial(_train, work.func, replace(plan, world=replace(plan.world, foreground=True)),
                        shared_state(plan, state))
        most = WEIGHTS // (plan.world.layout.total * len(chunks[0]))
        results = self._map(plan, work.func.__name__, there, chunks, lambda some: (some, *own_state(plan, state, some)),
                            here, stop, most)
        return iter(track(results, "training", len(chunks)))

    def blocks(self, evaluator: Any, pieces: list[Any]) -> Iterator[Any]:
        """A `MapBlocks`, for the evaluation that follows a round."""
        plan, work, here = self._plan, replace(evaluator), partial(in_threads, evaluator)   # a copy has no modules yet
        if self.refused or plan is None or not (plan.world.shared_random or isinstance(plan.world.data.x, LazyInputs)):
            return here(pieces)
        if not self.wanted:
            return self._timed(here(pieces))
        return self._map(plan, "evaluation", work, pieces, lambda piece: piece, here, never, BLOCKS)

    def _begin(self, plan: Plan, round: int) -> None:
        if self._plan is not None and self._plan.world.net is not plan.world.net:   # the executor of another run
            self._shipment = None
        if not self.wanted and round != self._round and sum(cpu for _, cpu in self._seconds.values()) > WARM:
            # With one round to go by, imports could pass for work.
            wall, cpu = self._seconds[self._round] - WARM * (len(self._seconds) == 1)
            saved = pool.saving(wall, cpu, self.count)
            self.wanted = saved > 0.1 and saved * (plan.experiment.rounds - round + 1) > pool.PAYS
        if self._plan is not None and self._plan.world.phase != plan.world.phase:
            self._shipment = None
        self._plan, self._round = plan, round

    def _timed(self, results: Iterator[Any]) -> Iterator[Any]:
        began = np.array([time.perf_counter(), time.process_time()])
        yield from results
        self._seconds[self._round] += np.array([time.perf_counter(), time.process_time()]) - began

    def _map(self, plan: Plan, kind: str, work: Callable, pieces: Sequence[Any], prepare: Callable, here: Here,
             stop: Stop, most: int) -> Iterator[Any]:
        done = 0
        try:
            for result in self._spread(plan, kind, work, pieces, prepare, here, stop, most) if len(pieces) > 1 else ():
                done += 1
                yield result
        except StaysHere as why:
            self.refused, self._shipment = True, None
            if self.asked:
                warnings.warn(f"workers = {self.count}: from round {self._round} the run uses no worker processes, "
                              f"because {why}. Results are not affected", stacklevel=1)
        yield from here(pieces[done:])

    def _spread(self, plan: Plan, kind: str, work: Callable, pieces: Sequence[Any], prepare: Callable, here: Here,
                stop: Stop, most: int) -> Iterator[Any]:
        """Results are accepted in order, so each one was computed from the state that this process would have had."""
        device, shipment = plan.world.device, self._current(plan)
        each = pool.BASE + 3 * shipment.size + 8 * plan.world.layout.total * plan.world.dtype.itemsize
        # A worker can differ in ways that nobody can list, such as a patched library or the order of a set, and these
        # may begin to matter in any round. So both do the first piece. A GPU need not repeat its results.
        compare, expected = device.type == "cpu" or kind not in self._compared, list[Any]()
        busy, arrived, sent, done = dict[pool.Worker, int](), dict[int, Any](), 0, 0
        with pool.borrowed(min(self.count, len(pieces)), device, each, shipment.key) as workers:
            while done < len(pieces):
                for worker in workers:
                    if worker not in busy and sent < len(pieces) and len(arrived) < 2 * len(workers):
                        # Tasks get smaller towards the end, so that all workers finish together.
                        size = max(len(pieces) - sent, len(pieces) // 2) // (2 * len(workers))
                        if shipment.check_seconds > COSTLY:
                            size = -(-len(pieces) // len(workers))
                        size = 1 if compare and not sent else max(1, min(size, most))
                        worker.begin(shipment, partial(_each, work, [*map(prepare, pieces[sent:sent + size])]), device)
                        busy[worker], sent = sent, sent + size
                if compare and not expected:
                    expected = [*here(pieces[:1])]
                    numbers = _numbers(expected[0])
                    yield expected[0]
                    if shipment.outdated():
                        raise StaysHere(inside.CHANGED)
                if stop():
                    raise Interrupted
                for worker in pool.finished(busy):
                    try:
                        reply = worker.result()
                    except StaysHere as why:   # in its turn: earlier results are still good
                        reply = why
                    if reply is not None:
                        arrived[busy.pop(worker)] = reply
                while done in arrived:
                    if isinstance(reply := arrived.pop(done), StaysHere):
                        raise reply
                    results, output = reply
                    done += len(results)
                    if not compare:
                        pool.replay(output, self._warnings)
                        yield from results
                    elif device.type == "cpu" and _numbers(results[0]) != numbers:
                        raise StaysHere("a worker's result differs from this process's, as when code iterates a set")
                    compare = False
                    self._compared.add(kind)

    def _current(self, plan: Plan) -> Shipment:
        world = plan.world
        if self._shipment is None or self._shipment.outdated():
            holders = (plan, world, world.data, world.shards)
            others = [value for holder in holders for value in vars(holder).values() if value is not world]
            lazy = [x for x in (world.data.x, world.data.test_x) if isinstance(x, LazyInputs)]
            watched = [plan.experiment, world.task, world.net, *lazy]
            self._shipment = Shipment(watched, [*others, *parts_in(plan.experiment)])
            if not self.asked and 50 * self._shipment.check_seconds > max(cpu for _, cpu in self._seconds.values()):
                raise StaysHere("checking the data for changes takes too long")
        return self._shipment


def _locked(plan: Plan) -> bool:
    """Whether a client holds the global generators while it trains."""
    e = plan.experiment
    return plan.world.plain and plan.world.shared_random or runs_user_code(
        e.distribute, e.local, e.personalise, e.privatise, e.attack, e.encode, *e.fairness)


def _suits(plan: Plan) -> bool:
    return _locked(plan) or isinstance(plan.world.data.x, LazyInputs) or len(pool.cards(plan.world.device)) > 1


def _numbers(result: Any) -> list[bytes]:
    """The tensors of a result, without the metrics of a training function, which may include times."""
    return [array.tobytes() for array in split(getattr(result, "payload", result))[1]]


def _each(work: Callable[[Any], Any], pieces: list) -> tuple[list, inside.Output]:
    return [*map(work, pieces)], inside.verified()


def _train(function: Callable, plan: Plan, state: RunState, piece: tuple[Cohort, torch.Tensor | None, dict]) -> Any:
    return function(plan, with_own(state, *piece), never, piece[0])
