"""Where the client half of a round runs, and by which path through the net. An executor is an argument of `run`, not of
the experiment: what a run is does not depend on where it happens."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from torch import Tensor, nn

from ...core.activity import delegating
from ...core.errors import BadInput
from ...core.machine import processors, short_of_memory
from ...core.random import turns
from ...core.random.rng import generators_borrowed
from ...core.threads import Pool, idle_cores
from ...core.types import Cohort, RunState, Stop, Tables, chunks_of
from ...core.world import World
from ..workers.crew import Crew
from .chunk_size import MOST_LANES, default_chunk

if TYPE_CHECKING:
    from ...core.events import Event
    from ...core.federation import Connection
    from ...core.round_state import Round
    from ..client_side import ClientResults
    from ..plan import Plan


class PlaceLost(RuntimeError):
    """The remote workers became unavailable. The run ends as failed and can be resumed."""


class TooBig(MemoryError):
    """A chunk of clients did not fit into memory. Carries the executor with which to retry the round."""

    def __init__(self, said: str, smaller: Executor):
        super().__init__(said)
        self.smaller = smaller


class Absent(Exception):
    """Some real sites did not reply. The argument is a mask of the cohort's clients that did."""


class Remote(Protocol):
    """Clients that hold their own samples and state. Each method raises PlaceLost if too few of them reply."""

    def answers(self, round: Round, part: Any, ids: Tensor) -> Tensor:
        """These clients' answers [C, A] to a fairness part; under DP-SGD, the sums of its statistic with their noise.

        Within a round it raises Absent. Before the first and after the last, an absent client's answers are zeros.
        """

    def updates(self, round: Round) -> Iterator[ClientResults]:
        """The cohort's updates. Raises Absent. A second call returns the same."""

    def reported(self, events: list[Event]) -> list[Event]:
        """A round's events, with who was absent and the time spent waiting, during its evaluation too."""

    def measure(self, plan: Plan, state: RunState, stop: Stop) -> Tables:
        """As `evaluation.measure`, from the counts that the clients report."""

    def connections(self, names: Sequence[str]) -> tuple[Connection, ...]:
        """The present state of these clients."""


class Executor(ABC):
    """Base class of executors, which apply `work` to chunks of a cohort and yield the results in cohort order."""

    chunk: int | None   # clients side by side
    plain = False       # whether it asks for plain PyTorch even where a faster path is verified
    is_cluster = False  # whether it is a Ray cluster, which can also train whole runs
    crew: Crew | None = None   # the worker processes of the run that it is settled for
    remote: Remote | None = None   # real sites, which replace `map`

    @abstractmethod
    def settled(self, world: World) -> Executor:
        """Return this executor with all automatic choices fixed, so that a resumed run can repeat them."""

    @abstractmethod
    def path(self, plan: Plan) -> Plan:
        """Return the plan for client training, restricted to the execution path that this executor uses."""

    @abstractmethod
    def map(self, work: Callable[[Cohort], Any], cohort: Cohort) -> Iterator[Any]:
        """Yield `work(chunk)` for consecutive chunks of the cohort."""

    @abstractmethod
    def describe(self) -> dict:
        """The settings to record: {"executor": name, "path": name, …}."""

    def smaller(self) -> Executor | None:
        """Return this executor with a smaller chunk size to save memory, or None if it cannot be reduced."""
        return None

    @contextmanager
    def shrinking(self, clients: int) -> Iterator[None]:
        """Turn an out-of-memory error into TooBig, if a smaller chunk of these `clients` may avoid it."""
        try:
            yield
        except Exception as error:
            smaller, ran = self.smaller() if short_of_memory(error) else None, self.chunk or 1
            ran = min(ran, clients or ran)
            while smaller is not None and (smaller.chunk or 0) > ran // 2:
                smaller = smaller.smaller()
            if smaller is None:
                raise
            raise TooBig(f"out of memory with {ran} clients per chunk: retrying the round with "
                         f"{smaller.describe()['chunk']}", smaller) from error


@dataclass(frozen=True)
class Stacked(Executor):
    """Train several clients at once, stacked along a batch dimension.

    Models made of linear layers give bit-identical results for any chunk size of two or more. Other models, and
    `chunk=1`, may differ by rounding because PyTorch selects kernels by batch size. A run therefore records its chunk
    size and resumes with it. A model that needs plain PyTorch is trained by `OneByOne` instead, except as CUDA
    graphs. Under DP-SGD, such models are stacked too if they can be: on a CPU only the small ones.

    Args:
        chunk: Number of clients trained at once. By default, it suits the CPU's cache and cores.
        way: "fused" for the explicit pass (a chain of linear layers, convolutions, pooling and dropout), "vmap" for
            any model that `torch.vmap` can batch, or "graphs" for modules side by side on a CUDA GPU. By default, the
            fastest that supports the model.
        workers: Number of chunks trained at once, as in `OneByOne`. Defaults to one per core. Does not affect results.

    Raises:
        BadInput: If `chunk` or `workers` is below 1, or `way` does not support the model.

    Example:
        >>> import fedlab_widgets as fl
        >>> run = fl.run(fl.Experiment(), executor=fl.Stacked(chunk=8))  # doctest: +SKIP
    """

    chunk: int | None = None
    way: str | None = None
    workers: int | None = None
    crew: Crew | None = field(default=None, compare=False, repr=False, kw_only=True)

    def __post_init__(self):
        for name in ("chunk", "workers"):
            value = getattr(self, name)
            if value is not None and (not isinstance(value, int) or value < 1):
                raise BadInput(f"{name} = {value!r} is not allowed: use an integer of at least 1, or None")
        if self.way not in (None, "fused", "vmap", "graphs"):
            raise BadInput(f"way = {self.way!r} is not allowed: use 'fused', 'vmap', 'graphs' or None")

    def settled(self, world):
        is_only_way = world.plain and not world.plain_passes
        if world.lanes and (self.way in (None, "graphs") or is_only_way):
            return Stacked(self.chunk or min(default_chunk(world), MOST_LANES), "graphs", **_workers(self, world))
        if self.way == "graphs":   # as when a run is resumed on another machine
            return replace(self, way=None).settled(world)
        if world.plain_passes and world.plain_passes.stacks and self.way != "vmap":
            return Stacked(self.chunk or default_chunk(world), "fused", **_workers(self, world))
        if world.plain and not world.stacking:
            return OneByOne(self.workers).settled(world)
        fuses = world.chain is not None
        if self.way == "fused" and not fuses:
            raise BadInput(f"way = 'fused' does not support this model: {world.why}; omit it to use torch.vmap")
        chunk = self.chunk or default_chunk(world)
        return Stacked(chunk, self.way or ("fused" if fuses else "vmap"), **_workers(self, world))

    def path(self, plan):
        if plan.world.lanes and self.way != "graphs":
            plan = replace(plan, world=replace(plan.world, lanes=False))
        world = plan.world
        if self.way == "vmap":
            return replace(plan, world=replace(world, chain=None))
        # Whatever bypasses the explicit pass is faster in a loop than under vmap.
        loops = world.chain is not None and world.chain.convolves and world.device.type == "cpu"
        return replace(plan, world=replace(world, stacks=False)) if loops else plan

    def map(self, work, cohort):
        # What fits one cache is not cut to give every core some: small steps wait for the interpreter, not for a core.
        chunks = [cohort[piece] for piece in chunks_of(len(cohort), self.chunk)]
        here = partial(in_order, work, workers=self.workers or 1)
        return self.crew.clients(work, chunks, here) if self.crew and self.workers != 1 else here(chunks)

    def smaller(self):
        return replace(self, chunk=max(self.chunk // 2, 1)) if self.chunk > 1 else None

    def describe(self):
        return {"executor": "stacked", "path": self.way, "chunk": self.chunk, **_described(self)}


@dataclass(frozen=True)
class OneByOne(Executor):
    """Train each client separately, for models that do not gain from stacking.

    Args:
        workers: Number of clients trained at once. None means one per core. Training functions, lazy Datasets and
            several GPUs use worker processes (with None, only in a run that is long enough); all else uses threads.
        plain: Use plain PyTorch throughout, without any fast path. This is the reference implementation, and the one to
            use for debugging.

    Raises:
        BadInput: If `workers` is below 1.

    Example:
        >>> import fedlab_widgets as fl
        >>> run = fl.run(fl.Experiment(), executor=fl.OneByOne(plain=True))  # doctest: +SKIP
    """

    workers: int | None = 1
    plain: bool = False
    crew: Crew | None = field(default=None, compare=False, repr=False, kw_only=True)

    __post_init__ = Stacked.__post_init__
    chunk, way = 1, None

    def settled(self, world):
        alone = replace(world, stacking="", lanes=False)
        return OneByOne(plain=self.plain or alone.unoptimised, **_workers(self, world))

    def path(self, plan):
        return replace(plan, world=replace(plan.world, stacks=False, stacking="", lanes=False))

    map = Stacked.map

    def describe(self):
        path = "plain" if self.plain else "one net at a time"
        return {"executor": "one by one", "path": path, "chunk": 1, **_described(self)}


class Counted(Executor):
    """Another executor that tells how far a round is: clients that are done, of how many."""

    def __init__(self, of: Executor, tell: Callable[[int, int], None]):
        self.of, self.tell, self.chunk, self.plain = of, tell, of.chunk, of.plain
        self.crew, self.remote = of.crew, of.remote

    def settled(self, world: World) -> Executor:
        return Counted(self.of.settled(world), self.tell)

    def path(self, plan: Plan) -> Plan:
        return self.of.path(plan)

    def map(self, work: Callable[[Cohort], Any], cohort: Cohort) -> Iterator[Any]:
        self.tell(0, len(cohort))
        for i, piece in enumerate(self.of.map(work, cohort), 1):
            self.tell(min(i * (self.chunk or 1), len(cohort)), len(cohort))
            yield piece

    def smaller(self) -> Executor | None:
        less = self.of.smaller()
        return less and Counted(less, self.tell)

    def describe(self) -> dict:
        return self.of.describe()


def fitting(world: World, chosen: Executor | None = None) -> tuple[Executor, str]:
    """The executor that suits a world, and why. Where stacking is optional, the reason follows the `chosen` one."""
    if world.lanes and (chosen is None or chosen.describe()["path"] == "graphs"):
        return Stacked(), "the steps are recorded as CUDA graphs, and the clients run side by side"
    if world.stacking and (chosen.describe()["path"] == "vmap" if chosen else world.stacking == "by default"):
        return Stacked(), f"{world.why}: clients stacked with torch.vmap"
    if world.plain and world.device.type != "cpu" and not world.plain_passes:
        obstacle = world.obstacle or ("as requested" if world.stacking or world.lanes else world.why)
        why = "; ".join(dict.fromkeys([world.why, obstacle]))
        return OneByOne(None), f"{why}: plain PyTorch, one client at a time"
    if world.plain_passes or world.chain:
        why = world.why or ("convolutions" if world.chain.convolves else "linear layers")
        if world.chain or world.plain_passes.stacks:
            return Stacked(), f"{why}: fused forward and backward passes, clients stacked"
        return OneByOne(None), f"{why}: explicit forward and backward passes, one client at a time"
    if world.plain:
        how = "plain PyTorch" if world.channels_last is None else "PyTorch with channels-last weights"
        return OneByOne(None), f"{world.why}: {how}, one client at a time"
    if not world.stacks:
        return OneByOne(None), f"{world.why}, and torch.vmap cannot batch it: one client per thread"
    if world.device.type == "cpu" and any(isinstance(m, nn.modules.conv._ConvNd) for m in world.net.modules()):
        return OneByOne(None), f"{world.why}; convolutions of several clients do not gain from stacking on a CPU"
    return Stacked(), f"{world.why}: clients stacked with torch.vmap"


def in_order(work: Callable[[Any], Any], pieces: list, workers: int) -> Iterator[Any]:
    """work(piece) for every piece, in order, on so many threads; never many more results at hand than threads.

    When one fails, or nobody wants more, the others are waited for: they poll the same stop flag.
    """
    if workers == 1 or not pieces or generators_borrowed():   # other threads would wait for them for ever
        yield from map(work, pieces)
        return
    if len(pieces) == 1:
        with idle_cores(workers):
            result = work(pieces[0])
        yield result
        return
    ahead: deque = deque()
    with Pool(min(workers, len(pieces))) as pool, delegating() as call:
        try:
            for piece in pieces:
                turns.poll()
                ahead.append(pool.submit(call, work, piece))
                if len(ahead) > workers:
                    yield ahead.popleft().result()
            while ahead:
                yield ahead.popleft().result()
        finally:
            for future in ahead:
                future.cancel()


def _workers(executor: Stacked | OneByOne, world: World) -> dict[str, Any]:
    count = executor.workers or (processors() if world.device.type == "cpu" else 1)
    return {"workers": count, "crew": Crew(count, asked=executor.workers is not None)}


def _described(executor: Stacked | OneByOne) -> dict[str, Any]:
    automatic = executor.crew is not None and not executor.crew.asked
    return {"workers": executor.workers, **({"automatic_workers": True} if automatic else {})}
