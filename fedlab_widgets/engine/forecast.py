"""What a run will cost, before it runs."""

from __future__ import annotations

import time
from dataclasses import dataclass, replace
from tempfile import gettempdir
from typing import TYPE_CHECKING

import torch

from ..core import client_table
from ..core.accounting.accountant import relation_text
from ..core.data.device_copies import wait_for
from ..core.errors import BadInput
from ..core.spec.guarantee import SEEDED
from ..core.spec.part import parts_in
from ..core.stages import Point
from ..core.text import listed, size, span
from ..core.threads import ending, one_thread
from ..core.types import Interrupted, RunState
from ..core.user_code.user_objects import runs_user_code, user_defines
from ..core.world import World
from ..parts.contributions import own_messages
from ..parts.partition.changing import changing
from .backends import backend_for
from .build_world import world_on
from .client_side import train_chunk
from .communication import transfers
from .execution import hardware, memory_check
from .execution.executors import Executor, fitting
from .execution.hook_seeds import HookSeeds
from .metrics.evaluation import measure, readings, slow_readings
from .metrics.personalised_tests import tests_always
from .metrics.schedule import SLOW_METRICS_INTERVAL
from .plan import Plan, begin, prepare
from .privacy.privacy_record import PrivacyRecord
from .recording.run_events import divergence_message
from .round import select

if TYPE_CHECKING:
    from ..experiments.experiment import Experiment

LOOKS = 5   # looks at the clock of the local training that is timed
SITE_TRIP = 7.0   # typical seconds of a message to real sites and back; their training cannot be timed from here
WORTH_SAYING = 10_000_000   # bytes that clients remember
# The hooks that decide how much is sent, by slot. A user's version may depend on the data, unless it says otherwise.
SIZE_HOOKS = {"sampler": ("draw", "select"), "schedule": ("next",), "topology": ("edges", "choose"),
              "distribute": ("downloads",), "encode": ("payload",), "aggregate": ("combine",)}
EXACTNESS_HOOKS = ("participation", "certain", "links", "sends_back")


@dataclass(frozen=True, repr=False)
class Forecast:
    """Estimated cost of a whole run, as returned by `Experiment.forecast`.

    Attributes:
        rounds: Number of rounds.
        bytes_up: Total upload, in bytes.
        bytes_down: Total download, in bytes.
        epsilon: Privacy loss of the training after the last round; None without a privacy mechanism.
        delta: The δ at which `epsilon` holds.
        memory_bytes: Peak memory for data, weights and client state, excluding Python and PyTorch themselves.
        seconds: Rough duration, extrapolated from a few training steps and one evaluation on this machine.
        exact: Whether the upload and download are exact. Otherwise they are estimates.
        relation: The neighbouring relation of the privacy guarantee.
        noise_multiplier: The noise multiplier of the privacy mechanism.
        state_bytes: Expected size of the client state at the end of the run.
        state_bound: Upper bound on that size.
        state_folder: Where client state is stored once it outgrows its memory budget; None if it never does.
        covers: What `epsilon` protects.
        own_account: The separate guarantee that local training gives each client's samples, if any.
        stops_early: Whether the run may end before `rounds`. All figures are those of a run that does not.
        state_budget: The size up to which each table of client state stays in the device's memory.
        omitted: The kinds of message that have no forecast, and so are missing from the upload and download.
        qualification: The caveats of `epsilon`, as in `Guarantee`.
        noise_source: Where the privacy noise comes from.
    """

    rounds: int
    bytes_up: int
    bytes_down: int
    epsilon: float | None
    delta: float | None
    memory_bytes: int
    seconds: float
    exact: bool
    relation: str | None = None
    noise_multiplier: float | None = None
    state_bytes: int = 0
    state_bound: int = 0
    state_folder: str | None = None
    covers: str = "what the released model reveals about any one client and all its samples"
    own_account: str = ""
    stops_early: bool = False
    state_budget: int = client_table.HELD
    omitted: tuple[str, ...] = ()
    qualification: str = ""
    noise_source: str = SEEDED

    def __str__(self) -> str:
        about = "" if self.exact else "≈ "
        privacy = (self.own_account or "no privacy mechanism") if self.epsilon is None else (
            f"epsilon {self.epsilon:.3g} at delta {self.delta:.2g} for {self.covers} "
            f"({relation_text(self.relation or '')}){self.qualification}. {self.noise_source.rstrip('.')}")
        rounds = f"{self.rounds} round{'s' if self.rounds > 1 else ''}"
        without = f" without {listed(self.omitted)}" if self.omitted else ""
        if self.stops_early:
            rounds = f"at most {rounds}"
        return (f"{rounds}, ≈ {span(self.seconds)}, {about}{size(self.bytes_up)} upload, "
                f"{about}{size(self.bytes_down)} download{without}, ≈ {size(self.memory_bytes)} of memory, "
                f"{self._remembered()}{privacy}")

    def __repr__(self) -> str:
        return f"<Forecast: {self}>"

    def _remembered(self) -> str:
        if self.state_bound <= WORTH_SAYING:
            return ""
        most = f"at most {size(self.state_bound)}" if self.state_bound > 1.01 * self.state_bytes else ""
        place = f"beyond {size(self.state_budget)} in a file in {self.state_folder}" if self.state_folder else ""
        more = "; ".join(filter(None, (most, place)))
        return f"≈ {size(self.state_bytes)} of client state{f' ({more})' if more else ''}, "


def forecast(e: Experiment, device: str | None = None) -> Forecast:
    """The forecast of an experiment. Raises BadInput as `run` would."""
    with one_thread(), HookSeeds(e)("forecast"):
        world = world_on(e, device)
        plan = prepare(e, world)
        state, executor = begin(plan), fitting(world)[0].settled(world)
        memory_check.for_run(plan, executor)
        reports = plan.participants
        try:
            if e.task.at_sites:
                seconds = SITE_TRIP * (2 + e.rounds * (1 + any(f.asks(world) for f in e.fairness)))
            else:
                training = sum(_training(one, its, executor, one.participants) for one, its in plan.each(state))
                seconds = e.rounds * training + _reading(plan, state)
        except FloatingPointError as end:   # the run would end so in its first round
            raise BadInput(str(end) or divergence_message(e, 1)) from None
        finally:
            hardware.release(world.device)
    sizes, exact = expected_bytes(plan, state)
    stops_early = e.evaluate.patience is not None or e.evaluate.target is not None
    exact = exact and not stops_early and not _depends_on_user_code(plan)
    ledger, tables = plan.ledger, memory_check.tables_of(state)
    record = PrivacyRecord(e)
    spent = record.of_training()
    described = ledger or spent
    budget = client_table.held_bytes(world.device)
    expected, largest = memory_check.touched(e, world.clients)
    return Forecast(e.rounds, round(transfers.total(plan, sizes, "up")), round(transfers.total(plan, sizes, "down")),
                    spent.epsilon if spent else None, spent.delta if spent else None,
                    _memory(plan, tables, largest, reports, executor.chunk or 1), seconds, exact,
                    described.relation if described else None, None if ledger is None else ledger.noise_multiplier,
                    round(expected * sum(t.width for t in tables)), largest * sum(t.width for t in tables),
                    gettempdir() if any(largest * t.width > budget for t in tables) else None,
                    record.scope() or Forecast.covers, e.local.optimiser_in_force.own_account, stops_early, budget,
                    tuple(kind for kind, m in plan.pipeline.messages.items()
                          if m.expected is None and kind not in plan.pipeline.standard),
                    spent.qualification if spent else "",
                    spent.randomness if spent else SEEDED)


def _depends_on_user_code(plan: Plan) -> bool:
    """Whether the user's code can change who takes part or how much is sent, which only the run will show."""
    for point, stages in plan.pipeline.stages.items():
        for part in filter(None, (stage.part for stage in stages if not stage.calls_hook)):
            if point is Point.COHORT and runs_user_code(part):
                return True
            # Stages on the server can write to the transfer log.
            if point not in (Point.START, Point.UPDATE, Point.PREDICT) and user_defines(part, "stages"):
                return True
    for part in parts_in(plan.experiment):
        if user_defines(part, *SIZE_HOOKS.get(part.slot, ())) and not user_defines(part, *EXACTNESS_HOOKS):
            return True
        if user_defines(part, "messages") and any(m.exact is None for m in own_messages(part, plan.experiment)):
            return True
    return False


def expected_bytes(plan: Plan, state: RunState) -> tuple[dict[str, float], bool]:
    """The expected bytes of the whole run by kind of message, from its initial state, and whether they are exact."""
    e, world = plan.experiment, plan.world
    reports = plan.participants
    invited = plan.participation.sampled if e.schedule.in_step or world.traffic is None else reports
    sizes, exact = transfers.forecast_bytes(plan, state, invited, reports)
    return {kind: e.rounds * size for kind, size in sizes.items()}, exact and plan.participation.exact


def _training(plan: Plan, state: RunState, executor: Executor, reports: float) -> float:
    """Seconds of one round's client half: the first chunk really trains for a few looks at the clock."""
    e, world = plan.experiment, plan.world
    began, marks = _now(world), []
    is_whole = runs_user_code(e.local, e.schedule)   # such code may count on seeing the whole cohort
    round = select(backend_for(plan, executor), state, None if is_whole else executor.chunk)
    piece, first = round.cohort[:executor.chunk], _now(world) - began
    if not len(piece):
        return 0.0

    def clock() -> bool:
        marks.append(_now(world))
        return len(marks) >= LOOKS or ending()

    try:
        train_chunk(executor.path(plan), round.state, clock, piece)
        marks.append(_now(world))
        whole = marks[-1] - marks[0]
    except Interrupted:   # each look came after the same number of steps: the rest is in proportion
        steps = float(e.local.steps_of(piece.sizes, world.shards.largest).max())
        whole = min(b - a for a, b in zip(marks, marks[1:], strict=False)) / e.local.steps_per_poll(world) * steps
    return (first / len(round.cohort) + whole / len(piece)) * max(reports, 1)


def _now(world: World) -> float:
    """The time, once a GPU has done what it was asked for."""
    wait_for(world.device)
    return time.perf_counter()


def _reading(plan: Plan, state: RunState) -> float:
    """Seconds of all readings of the run, from one of each; the first of a process loads libraries and is not timed."""
    e, always = plan.experiment, tests_always(plan)
    for _ in range(2):
        start = time.perf_counter()
        tables = measure(plan, state, test_each=always)
        readings(e, tables, 0)
        quick = time.perf_counter() - start
        slow_readings(e, replace(tables, is_last=False), 0)
        slow = time.perf_counter() - start - quick
    rounds = max(e.rounds - e.evaluate.start + 1, 0)
    seconds = quick * (rounds // plan.evaluation_interval + 1) + slow * (rounds // SLOW_METRICS_INTERVAL + 1)
    if not always:
        start = time.perf_counter()
        measure(plan, state)
        phases = part.phase(e.rounds) + 1 if (part := changing(e.partition)) else 1
        seconds += phases * max(time.perf_counter() - start - quick, 0)
    return seconds


def _memory(plan: Plan, tables: list[client_table.ClientTable], most: int, reports: float, chunk: int) -> int:
    world, item = plan.world, plan.world.dtype.itemsize
    rows = sum(t.numel() * t.element_size() for t in vars(world.data).values() if isinstance(t, torch.Tensor))
    registered = world.clients * (24 + 4 * len(tables))              # where its rows are, and where what it remembers
    side_by_side = min(chunk, reports) * world.layout.total * 4      # start, weights, gradient, update
    if plan.experiment.own_models:   # a chunk of them is built for evaluation, after training
        side_by_side = max(side_by_side, plan.chunks(len(plan.panel))[0].stop * world.layout.total * 4)
    sent = reports * (plan.space.width if plan.experiment.aggregate.folds else 3 * plan.meant.width)
    remembered = sum(min(client_table.held_bytes(world.device), most * t.width) for t in tables)
    frozen = sum(p.numel() * p.element_size() for p in world.net.parameters() if not p.requires_grad)
    return frozen + int(rows + registered + remembered + item * (side_by_side + sent + 3 * world.layout.total))
