"""Contracts on a part at work: rounds of the real engine."""

from __future__ import annotations

import json
from collections import Counter
from functools import lru_cache, partial

import torch
from safetensors.torch import load, save

from ..core.errors import BadInput
from ..core.events import Event, RoundEnded, Stopped, Warned
from ..core.messages import CODEC_STATE, MODEL, SHARED_STATE, UPDATE, nbytes
from ..core.types import RunState, never
from ..core.user_code.user_objects import implements
from ..engine.backends import backend_for
from ..engine.client_side import train_chunk
from ..engine.communication import wire
from ..engine.execution.executors import OneByOne, Stacked
from ..engine.forecast import expected_bytes
from ..engine.loop import rounds
from ..engine.plan import Plan, begin
from ..engine.round import select
from ..parts.partition import IID
from ..parts.schedule import Synchronous
from ..runs.store.run_folder import flatten, unflatten
from . import toy
from .rules import Skip, contract, difference, need
from .toy import CLIENTS, WARM, Case, Experiment, one_thread, plan_of, run

TRAINING = ("task", "net", "distribute", "fairness", "local", "personalise", "correct", "encode", "attack", "privatise",
            "aggregate", "server")
A_ROUND = 1e-12   # what two ways of summing may differ by, a round


def whole(plan: Plan, state: RunState | None = None) -> tuple[list[Event], list[RunState | None]]:
    """All events of a run, each with the state beside it."""
    executor = Stacked().settled(plan.world)
    with one_thread():
        pairs = list(rounds(plan, state or begin(plan), executor, never))
    return [event for event, _ in pairs], [state for _, state in pairs]


@lru_cache(maxsize=1)
def undisturbed(experiment: Experiment) -> tuple[list[Event], RunState]:
    """All events and the last state, for the two contracts that begin with the same run."""
    events, states = whole(plan_of(experiment))
    return events, states[-1]


@contract("rounds")
def all_rounds(case):
    """An experiment with the part finishes, its events are valid JSON, and the model changes and stays finite."""
    events, after = undisturbed(case.experiment())
    for event in events:
        json.loads(event.to_json())
    need(isinstance(events[-1], Stopped) and events[-1].reason == "finished", f"the run ends with {events[-1]!r:.200}")
    before = begin(case.plan())
    need(bool(torch.isfinite(after.model).all()), "the model is not finite after four rounds")
    need(not torch.equal(before.model, after.model) or after.own is not None, "the model never changes")
    need(all(type(v) is float for e in events for v in getattr(e, "metrics", {}).values()), "a metric is not a float")


@contract("stacked", *TRAINING)
def stacked(case):
    """Stacked and sequential training give the same model, within 1e-12 per round in float64."""
    if not getattr(case.part, "smooth", True):
        raise Skip("it is discontinuous, so rounding errors can change its result; other contracts test it on "
                   "identical inputs")
    plan = case.plan(precision="float64")
    side, _ = run(plan, 2, executor=Stacked(CLIENTS))
    for name, executor in (("one by one", OneByOne()), ("in chunks of 1", Stacked(1))):
        found = difference(side, run(plan, 2, executor=executor)[0], 2 * A_ROUND)
        need(not found, f"stacked and {name}: {found}")


@contract("chunk", *TRAINING)
def chunk(case):
    """Results are bit-identical for chunks of 2, 3 or all clients. With torch.vmap, whose kernels depend on the
    chunk size, they agree within 1e-12 per round in float64."""
    plan = case.plan()
    batched = plan.world.stacks and not plan.world.is_mlp
    if batched:
        plan = case.plan(precision="float64")
    reference, said = run(plan, 2, executor=Stacked(CLIENTS))
    for size in (2, 3):
        state, also = run(plan, 2, executor=Stacked(size))
        found = (difference(reference, state, 2 * A_ROUND) if batched else
                 difference(reference, state) or (None if said == also else "the events of the rounds differ"))
        need(not found, f"chunks of {size} and of {CLIENTS}: {found}")


@contract("resume")
def resume(case):
    """A run that is resumed from a checkpoint is bit-identical to an uninterrupted one."""
    events, end = undisturbed(case.experiment())
    final, kept = flatten(end), None
    plan, said = case.plan(), []
    with one_thread():
        for event, state in rounds(plan, begin(plan), Stacked().settled(plan.world), never):
            said.append(event)
            if state is not None and state.round == WARM:
                kept = save({k: t.cpu().contiguous() for k, t in flatten(state).items()})
                about = {"round": str(state.round), "time": repr(state.time), "trips": str(state.trips)}
                break
    need(kept is not None, "no checkpoint was produced after the second round")
    later = case.plan()
    rest, ends = whole(later, state=unflatten(load(kept), about, begin(later)))
    found = difference(final, flatten(ends[-1]))
    need(not found, f"after resuming, {found}; keep everything that must persist in fl.PartState")
    expected = [e.fixed() for e in events[len(said):] if e.round > WARM]
    got = [e.fixed() for e in rest if e.round > WARM]   # it begins by saying where it stands
    need(expected == got, f"after resuming, the events differ: {_first_difference(expected, got)}")


def _first_difference(expected: list, got: list) -> str:
    for a, b in zip(expected, got, strict=False):
        if a != b:
            return f"{str({k: v for k, v in a.items() if b.get(k) != v})[:150]} became " \
                   f"{str({k: v for k, v in b.items() if a.get(k) != v})[:150]}"
    return f"{len(expected)} events became {len(got)}"


@contract("bytes", "distribute", "fairness", "local", "correct", "encode", "schedule", "sampler")
def bytes_(case):
    """The logged communication cost matches the packed payloads and the transmitted parameters."""
    plan = case.plan()
    state, e = begin(plan), plan.experiment
    with one_thread():
        round = select(backend_for(plan, Stacked(3)), state)
        sent = list(Stacked(3).map(partial(train_chunk, plan, round.state, never), cohort := round.cohort))
    space = wire.cut(plan.space, e.local.travels(plan.world, state))
    packed = [len(wire.packed(e.encode, s.payload, space, i)) for s in sent for i in range(len(s.payload.bytes))]
    said = next(event for event in run(plan, 1)[1] if event["event"] == RoundEnded.__name__)
    up, down = (Counter(said["bytes_by_kind"][direction]) for direction in ("up", "down"))
    due = sum(packed)
    # A part that gives a standard message its own size is held to its forecast below instead.
    resized = {kind for kind, message in plan.pipeline.messages.items() if message.expected is not None}
    if implements(e.distribute, "price"):   # its forecast only repeats that price
        resized.discard(MODEL)
    need(up[UPDATE] == due or UPDATE in resized and expected_bytes(plan, state)[1],
         f"the round reports {up[UPDATE]} bytes of updates, but {due} were sent")
    block = plan.space.blocks[0]   # an order takes fewer bits than numbers; who has a model needs none
    model = (0 if e.distribute.takes_rows or not e.distribute.certain else wire.native_price(block)
             if block.kind in wire.NATIVE else plan.world.sent.width * plan.world.dtype.itemsize)
    least = {MODEL: cohort.invited * model, CODEC_STATE: cohort.invited * nbytes(state.memory["encode"].sent),
             SHARED_STATE: cohort.invited * nbytes(state.memory["local"].sent)}
    for kind, size in least.items():
        is_declared = kind in resized and (kind == SHARED_STATE or expected_bytes(plan, state)[1])   # not all need it
        need(down[kind] >= size or is_declared,
             f"the round reports {down[kind]} bytes of {kind}, but {size} are needed")
    expected, exact = expected_bytes(plan, state)
    if exact:
        logged = Counter()
        for event in undisturbed(case.experiment())[0]:
            for sizes in event.bytes_by_kind.values() if isinstance(event, RoundEnded) else ():
                logged.update(sizes)
        for kind, size in expected.items():
            need(abs(size - logged[kind]) < 1, f"{size:.0f} bytes of {kind} are forecast, but {logged[kind]} are "
                                               "logged")


@contract("cohorts")
def cohorts(case):
    """Rounds without participants leave the model unchanged or add only noise, and a single client works."""
    for what, changes in _small(case).items():
        try:
            plan = case.plan(rounds=6, **changes)
        except BadInput as refusal:   # a sentence before the run is as good
            need(bool(str(refusal)), "it is rejected with an empty error message")
            continue
        state, sizes = begin(plan), []
        for _ in range(6):
            before = state.model
            state, said = run(plan, 1, state)
            ended = next(e for e in said if e["event"] == RoundEnded.__name__)
            sizes.append(len(ended["cohort"]))
            need(bool(torch.isfinite(state.model).all()), f"with {what} the model contains NaN or infinite values")
            warned = plan.experiment.schedule.idles or any(e["event"] == Warned.__name__ for e in said)
            if not sizes[-1] and plan.ledger is None:
                need(torch.equal(before, state.model) and warned, f"with {what} the model changes although no client "
                                                                  "participated")


def _small(case: Case) -> dict[str, dict]:
    """Experiments with empty rounds and with one client, as far as the part's slot leaves the choice."""
    part, found = case.part, {}
    if part.slot != "schedule":
        sampler = {"sampler": part} if part.slot == "sampler" else {}
        found["empty rounds"] = {"schedule": Synchronous(dropout=0.95, **sampler)}
    if part.slot != "partition":
        found["one client"] = {"partition": IID(clients=1)}
    elif "clients" in type(part).model_fields:
        try:
            found["one client"] = {"partition": case.other(clients=1).part}
        except BadInput:
            found["two clients"] = {"partition": case.other(clients=2).part}
    return found


@contract("cuda rounds")
def cuda_rounds(case):
    """Two rounds on a GPU are reproducible and match the CPU within 1e-12 per round in float64."""
    if toy.CARD is None:
        raise Skip("no CUDA GPU is available")
    here, _ = run(case.plan(precision="float64"), 2)
    there, _ = run(case.plan(toy.CARD, precision="float64"), 2)
    again, _ = run(case.plan(toy.CARD, precision="float64"), 2)
    # What jumps with a rounding error is compared on the same rows, by the contract "cuda".
    found = getattr(case.part, "smooth", True) and difference(here, there, 2 * A_ROUND)
    need(not found, f"on CPU and CUDA: {found}")
    need(not difference(there, again), f"twice on CUDA: {difference(there, again)}")
