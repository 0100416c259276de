"""Many machines: the client half of a round as tasks of a Ray cluster, a chunk of clients each.

What goes where: the plan (spec, net, rows of data) is put into the cluster once a run and lies once on every machine,
where all its workers read the same memory; the model and shared values are put once a round. With a chunk go its
clients' own rows (SCAFFOLD's variates, residuals, personal layers), and with what they send their new ones come back.
Clients' own rows thus live where the run is steered, not with the workers: chunks are the same whatever machine takes
them, a round needs any client anywhere, and a row whose only copy died with a machine could not be made again. It costs
a row down and a row up per client and round, which is less than what such methods send anyway; snapshots, resume and
retry need nothing else.

A task is pure in its arguments and its random draws are keyed by client and round, so that Ray may run it again
elsewhere when a worker or a machine dies: bit for bit the same on processors of one kind. Chunks are consecutive
clients of the cohort, fixed by `chunk`, whichever machines there are: the load is balanced by who takes the next one.
"""

from __future__ import annotations

import os
import platform
import time
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import lru_cache, partial
from uuid import uuid4

import torch
from torch import Tensor

from ...core.errors import BadInput
from ...core.threads import stay_on_one_thread, torch_switches
from ...core.types import Interrupted, chunks_of
from ...core.user_code.module_copy import move
from ...core.user_code.user_errors import UserFrames
from ...core.version import __version__
from ...core.world import World
from ..plan import Plan
from ..workers import inside, pool
from ..workers.client_inputs import own_state, shared_state, with_own
from ..workers.payload import pack, unpack
from ..workers.shipment import StaysHere
from . import ray_connection
from .chunk_size import default_chunk
from .determinism import determinism
from .executors import Executor, OneByOne, PlaceLost, Stacked, fitting

POLL = 0.05     # seconds between two looks at the stop flag
LOOK = 0.25     # … and between two looks of a worker
RETRIES = 5     # how often a chunk is begun again when the worker or the machine under it dies
CHUNK = 32      # clients of a task at most, unless told: a task costs milliseconds of its own
ON_GPU = 1024   # the same where it has a GPU; what does not fit its memory is halved
AHEAD = 4       # tasks under way for each that the cluster can run: none waits for the next to be sent
UNSTACKED = ("one by one", "plain")
WAYS = ("fused", "vmap", *UNSTACKED)


@dataclass(frozen=True)
class Ray(Executor):
    """Train chunks of clients as tasks on a Ray cluster. Requires the extra `ray`.

    This process must run on a node of the cluster (join with `ray start --address=HOST:PORT --num-cpus=0`), and all
    nodes need the same versions of fedlab-widgets and torch. Parts defined in a notebook cell are sent to the workers;
    parts defined in your own modules must be importable there. Results are bit-identical to `Stacked` with the same
    `chunk` and `way` on the same kind of hardware. A sweep with enough runs gives each worker whole runs instead.

    Args:
        address: "HOST:PORT" of the head node. Defaults to RAY_ADDRESS, then to a cluster running on this machine, then
            to a new local cluster that ends with this process.
        chunk: Number of clients per task. Chosen automatically and recorded if None.
        way: As in `Stacked`, or "one by one". Chosen automatically and recorded if None.
        num_cpus: CPUs that each task reserves.
        num_gpus: GPUs that each task reserves. With 0.25, four tasks share a GPU.

    Raises:
        BadInput: If a value is out of range, Ray is not installed, no cluster responds at the address, or no node has
            the requested resources.
        PlaceLost: If the cluster becomes unavailable. Completed rounds are saved, and the run can be resumed.

    Example:
        >>> import fedlab_widgets as fl
        >>> run = fl.run(fl.Experiment(), executor=fl.Ray(num_cpus=2))  # doctest: +SKIP
    """

    is_cluster = True

    address: str | None = None
    chunk: int | None = None
    way: str | None = None
    num_cpus: float = 1
    num_gpus: float = 0
    _put: list = field(default_factory=list, init=False, repr=False, compare=False)   # [plan, its key, where it lies]

    def __post_init__(self):
        if self.address is not None and not isinstance(self.address, str):
            raise BadInput(f"address = {self.address!r} is not allowed: use 'HOST:PORT', or None")
        if self.way not in (None, *WAYS):
            raise BadInput(f"way = {self.way!r} is not allowed: use one of {', '.join(WAYS)}, or None")
        for name, least in (("num_cpus", 0.001), ("num_gpus", 0)):
            value = getattr(self, name)
            if isinstance(value, bool) or not isinstance(value, (int, float)) or not least <= value <= 1000:
                raise BadInput(f"{name} = {value!r} is not allowed: use a number from {least} to 1000")
        if self.num_gpus > 1 and self.num_gpus != int(self.num_gpus):
            raise BadInput(f"num_gpus = {self.num_gpus} is not allowed: use a fraction of one GPU, or an integer")
        Stacked(self.chunk)   # which says what is wrong with a chunk

    def settled(self, world: World) -> Ray:
        try:
            ray_connection.join(self.address)
            self._must_fit(ray_connection.nodes())
        except BadInput as error:
            raise BadInput(f"{error}{self._otherwise()}") from None
        world = replace(world, lanes=False)   # they were not tried on the cluster's GPUs
        suits = fitting(world)[0]
        way = "plain" if world.unoptimised else "one by one" if world.plain else self.way or (
            "one by one" if isinstance(suits, OneByOne) else suits.settled(world).way)
        found = replace(self, chunk=self.chunk or (1 if way in UNSTACKED else self._suits(world)), way=way)
        found._each.settled(world)   # which says when the way does not fit the net
        return found

    def _suits(self, world: World) -> int:
        """Clients of a task: few enough for the cache (or the GPU) and for every worker to get some, nobody alone."""
        most = ON_GPU if self.num_gpus else min(CHUNK, default_chunk(world))
        workers = sum(self._fits(n) for n in ray_connection.nodes())
        return min(most, max(2, -(-world.clients // workers)))

    @property
    def plain(self) -> bool:
        return self.way == "plain"

    @property
    def _each(self) -> Executor:
        """How a task trains its clients."""
        return OneByOne(1, self.plain) if self.way in UNSTACKED else Stacked(self.chunk, self.way, 1)

    def path(self, plan: Plan) -> Plan:
        return plan   # what the clients see is put where they are, once

    def map(self, work, cohort):
        """`work` is the engine's partial(train_chunk, plan, state, stop): its arguments travel apart."""
        half, (plan, state, stop) = work.func, work.args
        ray, ask = ray_connection.ray_module(), ray_connection.ask
        task = _task().options(num_cpus=self.num_cpus, num_gpus=self.num_gpus, scheduling_strategy="SPREAD")
        waiting: deque = deque()

        def oldest():
            """What the first of those under way gives, once it is there."""
            ref, ids = waiting[0]
            alone = since = time.monotonic()
            while not ask(ray.wait, [ref], timeout=POLL)[0]:
                if stop():
                    raise Interrupted
                if time.monotonic() - since > ray_connection.TICK:   # a task that fits nowhere would wait for ever
                    since = time.monotonic()
                    alone = since if any(self._fits(n) for n in ray_connection.nodes()) else alone
                    if since - alone > ray_connection.PATIENCE:
                        raise ray_connection.Gone(f"no remaining machine offers {self._claims}")
            came = unpack(ask(ray.get, ref), plan.world.device, copy=True)
            waiting.popleft()
            return came

        try:
            if not self._put or self._put[0] is not plan:
                self._put[:] = plan, uuid4().hex, ask(ray.put, self._packed(plan))
            shared = ask(ray.put, pack((half, shared_state(plan, state))))
            ahead = AHEAD * max(1, sum(self._fits(n) for n in ray_connection.nodes()))
            for piece in chunks_of(len(cohort), self.chunk):
                some = cohort[piece]
                waiting.append((ask(task.remote, _terms(), self.num_gpus > 0, *self._put[1:], shared,
                                    pack(some), pack(own_state(plan, state, some))), some.ids))
                if len(waiting) > ahead:
                    yield oldest()
            while waiting:
                yield oldest()
        except ray.exceptions.RayTaskError as error:   # what a part raised there is raised here
            cause = error.cause if isinstance(error.cause, Exception) else error
            cause.add_note(f"On a machine of the Ray cluster:\n{error}")
            raise cause from None
        except ray.exceptions.OutOfMemoryError as error:   # Ray ended the worker before its machine was full
            raise MemoryError(str(error).split("\n")[0]) from None
        except (ray_connection.Gone, ray.exceptions.RayError) as error:
            if isinstance(error, ray.exceptions.LocalRayletDiedError):
                ray_connection.leave(ray)
            raise PlaceLost(self._lost(error, cohort.round, waiting[0][1] if waiting else cohort.ids)) from None
        finally:
            if waiting:   # nobody wants them any more
                ray_connection.raise_flag(self._put[1])
                self._put.clear()

    def smaller(self):
        return replace(self, chunk=self.chunk // 2) if self.chunk > 1 else None

    def describe(self):
        return {"executor": "ray", "path": self.way, "chunk": self.chunk, "address": self.address,
                "num_cpus": self.num_cpus, "num_gpus": self.num_gpus}

    def slots(self) -> int:
        """Connect, and return how many tasks the cluster takes at a time."""
        ray_connection.join(self.address)
        return sum(self._fits(n) for n in ray_connection.nodes())

    def local(self) -> Executor | None:
        """The executor of a worker that trains a whole run; None for the default."""
        return self._each if self.way or self.chunk else None

    @contextmanager
    def actors(self, count: int) -> Iterator[list[pool.Worker]]:
        """Workers on the cluster that keep their state between tasks."""
        workers: list[pool.Worker] = []
        try:
            workers.extend(_Actor(self) for _ in range(count))
            yield workers
        except ray_connection.Gone:
            raise StaysHere("the Ray cluster became unavailable") from None
        finally:
            for worker in workers:
                worker.kill()

    def _packed(self, plan: Plan) -> list:
        try:
            return pack(self._each.path(plan))
        except Exception as error:   # noqa: BLE001  (whatever a part of the user's own holds)
            raise BadInput(f"the experiment cannot be sent to the workers ({type(error).__name__}: {error}); define "
                           "its parts at the top level of a cell or module, without locks, open files or other objects "
                           "that cannot be pickled") from None

    @property
    def _claims(self) -> str:
        return f"{self.num_cpus:g} CPUs" + (f" and {self.num_gpus:g} GPUs" if self.num_gpus else "")

    def _fits(self, node: ray_connection.Node) -> int:
        """How many tasks a machine takes at a time."""
        room = int(node.cpus[1] / self.num_cpus)
        return min(room, int(node.gpus[1] / self.num_gpus)) if self.num_gpus else room

    def _must_fit(self, nodes: list[ray_connection.Node]) -> None:
        if not any(self._fits(n) for n in nodes):
            has = "; ".join(f"{n.name}: {n.cpus[1]:g} CPUs and {n.gpus[1]:g} GPUs" for n in nodes)
            raise BadInput(f"num_cpus = {self.num_cpus:g} and num_gpus = {self.num_gpus:g}: no machine of the Ray "
                           f"cluster has that many ({has}); request fewer, or add a machine with ray start --address")

    def _otherwise(self) -> str:
        """The way on without a cluster: the same chunk and way, and so the same bits."""
        if self.chunk is None or self.way is None:
            return ""
        return (". To continue on this machine with bit-identical results: resume(here=True), or fedlab resume FOLDER "
                "--here")

    def _lost(self, error: Exception, round: int, ids: Tensor) -> str:
        where = f"the Ray cluster at {self.address}" if self.address else "the Ray cluster"
        whose = f"clients {int(ids[0])} to {int(ids[-1])}"
        name, said = type(error).__name__, str(error).strip().split("\n")[0].rstrip(".")
        if name in ("WorkerCrashedError", "NodeDiedError"):
            what = (f"{where} gave up on {whose} in round {round}: their workers died {RETRIES + 1} times ({said}); if "
                    f"memory is short, use a chunk smaller than {self.chunk} or a larger num_cpus")
        elif name in ("Gone", "LocalRayletDiedError"):
            what = f"{where} became unavailable in round {round}" + (f" ({said})" if said else "")
        else:
            what = f"{where} failed in round {round} ({name}: {said})"
        return (f"{what}. Earlier rounds have been saved: resume the run once the cluster is "
                f"available{self._otherwise()}")


class _Actor(pool.Worker):
    """A worker on a machine of the cluster."""

    def __init__(self, cluster: Ray):
        self._cluster = cluster
        super().__init__("assigned by Ray" if cluster.num_gpus else None)

    def _open(self) -> None:
        claims = {"num_cpus": self._cluster.num_cpus, "num_gpus": self._cluster.num_gpus}
        actor = ray_connection.ray_module().remote(_Server).options(**claims, scheduling_strategy="SPREAD")
        self._actor = ray_connection.ask(actor.remote)

    def _submit(self, *args) -> Future:
        return ray_connection.ask(lambda: self._actor.serve.remote(_terms(), *args).future())

    def done(self) -> bool:
        if not ray_connection.nodes():
            raise ray_connection.Gone
        return super().done()

    def kill(self) -> None:
        with suppress(ray_connection.Gone):
            ray_connection.ask(ray_connection.ray_module().kill, self._actor)

    retire = kill   # another actor may be waiting for its resources


@lru_cache
def _task():
    """Made once: Ray sends a function to its workers each time it is made anew."""
    return ray_connection.ray_module().remote(max_retries=RETRIES)(_train)


def _terms() -> tuple[tuple[str, object], ...]:
    """What must be the same on every machine."""
    return (("fedlab-widgets", __version__), ("torch", torch.__version__.split("+")[0]),
            ("MKL_CBWR", os.environ.get("MKL_CBWR", "")), (SWITCHES, torch_switches()))


# --- on a worker ----------------------------------------------------------------------------------------------------

SWITCHES = "torch's switches"
_AT_HAND: dict[str, Plan] = {}   # the plan of the run that this worker works for
_LOOKED = [0.0]                  # when it last asked whether to stop


class _Server:
    def __init__(self):
        os.environ.update(pool.ONE_CORE)
        inside.start()

    def serve(self, terms, *args):
        try:
            _agree(terms)
        except BadInput as error:
            return str(error)
        return inside.serve(*args)


def _agree(terms) -> None:
    for (name, here), (_, there) in zip(_terms(), terms, strict=True):
        if name == "MKL_CBWR" and here != there and not _AT_HAND:
            os.environ[name] = there   # read at the first product, which is still to come
        elif name == SWITCHES:
            torch_switches(there)
        elif here != there:
            raise BadInput(f"this run uses {name} {there}, but {platform.node()} of the Ray cluster has "
                           f"{here or 'none'}; install the same version on every machine")


def _train(terms, gpu, key, plan, shared, cohort, own):
    """A task: what the clients of a chunk do."""
    _agree(terms)
    stay_on_one_thread()
    device = torch.device("cuda", 0) if gpu else torch.device("cpu")
    if gpu and not torch.cuda.is_available():
        raise BadInput(f"num_gpus: {platform.node()} of the Ray cluster offers a GPU, but torch {torch.__version__} "
                       "sees none there; install a CUDA build of torch, or use num_gpus=0")
    if key not in _AT_HAND:
        _AT_HAND.clear()
        whole = unpack(plan)
        _AT_HAND[key] = replace(whole, world=_on(whole.world, device))
    (half, state), cohort = unpack(shared, device), unpack(cohort)
    state = with_own(state, cohort, *unpack(own, device))
    with UserFrames(), determinism(_AT_HAND[key]):
        return pack(half(_AT_HAND[key], state, partial(_asked_to_stop, key), cohort))


def _asked_to_stop(run: str) -> bool:
    """Whether the run is to stop; it is asked about every LOOK seconds."""
    if time.monotonic() - _LOOKED[0] < LOOK:
        return False
    _LOOKED[0] = time.monotonic()
    return ray_connection.flag_is_up(run)


def _on(world: World, device: torch.device) -> World:
    """A world on this machine's device; on the CPU its rows stay where Ray has put them."""
    data = world.data.to(device, world.dtype)
    move(world.net, device)
    return replace(world, device=device, data=data,
                   shards=replace(world.shards, x=data.x, y=data.y, group=data.group))
