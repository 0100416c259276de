"""A Flower strategy as an aggregator."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, ClassVar

import numpy as np
import torch
from torch import Tensor
from torch.utils.weak import WeakIdKeyDictionary

from ...core.errors import BadInput
from ...core.flower import strategy_state
from ...core.flower.strategy_calls import Reply, calls_for, layers
from ...core.flower.wrapped import FlowerObject
from ...core.messages import Message
from ...core.random.rng import seeded
from ...core.round_state import RoundContext
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.stages import Point, Stage, StageOrder
from ...core.types import Cohort, PartState, UpdateLayout
from ...core.world import World, seed_of
from .base import Aggregate

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

STATE, LOSS = "server strategy", "training loss"
EQUIVALENTS = dict.fromkeys(("proximal-mu", "proximal_mu"), "add correct=fl.Proximal(mu=...) to local")
CLIPPING = {"clipping_norm", "dpfedavg_clip_norm"}


@dataclass
class _Session:
    """A run's copy of the strategy, and the warnings that the run has given."""

    strategy: Any
    warned: list[str]


_SESSIONS = WeakIdKeyDictionary()   # by the stored state that each one matches


@part
class FlowerStrategy(FlowerObject, Aggregate):
    """Let an unmodified Flower strategy sample the clients and aggregate their models: pass it as `aggregate`.

    Each round the strategy chooses among the scheduled clients, receives their trainable parameters [C, D] as NumPy
    arrays with "num-examples" and "train_loss", and returns the global model. Its attributes are saved in checkpoints.
    What it asks of clients is not followed, and gives a warning. Raises BadInput if it waits for absent clients, needs
    clients to clip, or returns other shapes. Source: the user.
    """

    tag = "averages"
    heeds_lengths = True   # unknown, so assumed
    equal_weights: ClassVar[bool] = False

    def weigh(self, sizes: Tensor) -> Tensor:
        return sizes.double()

    def init(self, world: World, space: UpdateLayout) -> PartState:
        return PartState(shared={STATE: torch.zeros(0, dtype=torch.uint8)})

    def stages(self, e: Experiment) -> Iterator[Stage]:
        yield Stage(Point.COHORT, self._configure, StageOrder.FIRST, dp_safe=True)   # it only leaves clients out
        if _sends_loss(e):
            yield Stage(Point.UPDATE, _send_loss)
        yield Stage(Point.SUM, self._aggregate, StageOrder.LAST, dp_safe=True)       # of what the clients have released

    def messages(self, e: Experiment) -> Iterator[Message]:
        if _sends_loss(e):
            yield Message(LOSS, "up", "the client's mean training loss", lambda run: 4 * run.participants)

    def finish(self, total: Any, weights: Tensor, expected: float) -> Tensor:
        return total[0][0]   # `_aggregate` has replaced the updates with the strategy's result

    def misfits(self, e: Experiment) -> Iterator[str]:
        if e.aggregate != self:
            yield Problem(f"the Flower strategy {self.title} cannot be nested in another part",
                          "pass it as aggregate itself")
        if e.distribute.keeps_models or e.local.sends_answers:
            yield Problem(f"aggregate = {self.title} computes one global model from the clients' weights, which "
                          f"distribute = {e.distribute._title} with local = {e.local._title} does not have",
                          "use the defaults of both", "distribute local")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        if plan.meant.width != plan.world.sent.width:
            yield Problem(f"aggregate = {self.title} aggregates weights only, but the clients also send "
                          f"{plan.meant.blocks[-1].name}", "use aggregate=fl.Mean(), or remove the part that sends it")

    def phrase(self) -> str:
        return f"the server aggregated them with the Flower strategy {self.title}"

    def _configure(self, cohort: Cohort, ctx: RoundContext) -> Cohort:
        if not len(cohort):
            return cohort
        session = ctx.scratch["session"] = self._session(ctx)
        with _as_server(ctx, 0):
            calls = calls_for(session.strategy, ctx.round, _arrays(ctx.world, ctx.run_state.model), cohort.ids.tolist())
        if calls.requests & CLIPPING:
            raise BadInput(f"aggregate = {self.title} relies on clients to clip their updates, which they would not "
                           "do; use Flower's server-side clipping, or fl.recipe('dp-fedavg'), which also reports ε")
        for text in _ignored(self.title, session.strategy, calls.requests, ctx.world):
            _warn_once(ctx, session, text)
        ctx.scratch["calls"] = calls
        chosen = cohort.narrowed(torch.tensor(list(calls.chosen), dtype=torch.int64))
        if not len(chosen):
            self._keep(ctx, session)
        return chosen

    def _aggregate(self, total: list[Tensor] | None, ctx: RoundContext) -> list[Tensor] | None:
        if total is None:
            return None
        if "calls" not in ctx.scratch:
            raise BadInput(f"aggregate = {self.title} works in whole rounds only; use a built-in aggregator here")
        world, model, cohort = ctx.world, ctx.run_state.model, ctx.cohort
        losses = ctx.received(LOSS).tolist() if _sends_loss(ctx.plan.experiment) else None
        examples = [int(n) if n == int(n) else n for n in (cohort.sizes * cohort.weights).tolist()]
        replies = [Reply(int(cohort.ids[i]), _arrays(world, model + world.sent.put(update)), examples[i],
                         {} if losses is None else {"train_loss": losses[i]})
                   for i, update in enumerate(update for block in total for update in block)]
        with _as_server(ctx, 1):
            arrays, metrics = ctx.scratch["calls"].aggregate(replies) if any(examples) else (None, {})
        ctx.log(**{f"strategy_{name}": value for name, value in metrics.items() if isinstance(value, (int, float))})
        self._keep(ctx, ctx.scratch["session"])
        new = model.clone()
        if arrays is not None:
            views = _sent(world, new).values()
            if (found := [a.shape for a in arrays]) != (wanted := [tuple(view.shape) for view in views]):
                raise BadInput(f"aggregate = {self.title} returned arrays of shapes {found!s:.200}; return the shapes "
                               f"that it was given, {wanted!s:.200}")
            for view, array in zip(views, arrays, strict=True):
                view.copy_(torch.tensor(array))
        return [world.sent.take(new - model)[None]]

    def _session(self, ctx: RoundContext) -> _Session:
        """The strategy as the last round left it. A round that is interrupted leaves none, so it is restored then."""
        stored = ctx.state[STATE]
        if (session := _SESSIONS.pop(stored, None)) is not None:
            return session
        session = _Session(self.snapshot(self.value), [])
        if len(stored):
            tree, tensors = strategy_state.opened(stored)
            if "unsaved" in tree:
                raise BadInput(self._unsaved(tree["unsaved"]))
            strategy_state.restore(session.strategy, tree["state"], tensors)
            session.warned = tree["notes"]
        return session

    def _keep(self, ctx: RoundContext, session: _Session) -> None:
        stored, unsaved = strategy_state.dumped(session.strategy, self.value, session.warned)
        if unsaved:
            _warn_once(ctx, session, self._unsaved(unsaved))
        ctx.state.update(PartState(shared={STATE: stored}))
        _SESSIONS[stored] = session

    def _unsaved(self, attribute: str) -> str:
        return (f"aggregate = {self.title} changes its attribute {attribute}, which a checkpoint cannot hold, so this "
                "run cannot be resumed; keep state in numbers, arrays, lists and dicts")


def _sends_loss(e: Experiment) -> bool:
    """No privacy mechanism covers the loss, so clients that use one withhold it."""
    return e.privatise is None and not e.local.protected_unit


def _send_loss(updates: Tensor, ctx: RoundContext) -> Tensor:
    ctx.send(LOSS, ctx.trained.loss.float())
    return updates


def _sent(world: World, model: Tensor) -> dict[str, Tensor]:
    """Views of the parameters that clients send, in a flat model [P]."""
    views = zip(world.layout.views(model).items(), world.layout.offsets, strict=True)
    return {name: view for (name, view), at in views if any(first <= at < end for first, end in world.sent.ranges)}


def _arrays(world: World, model: Tensor) -> dict[str, np.ndarray]:
    return {name: view.numpy().copy() for name, view in _sent(world, model.cpu()).items()}


@contextmanager
def _as_server(ctx: RoundContext, step: int) -> Iterator[None]:
    """Seed the generators that strategies sample and add noise with, and mute Flower's lines of progress."""
    logger = logging.getLogger("flwr")
    level = logger.level
    logger.setLevel(max(level, logging.WARNING))
    try:
        with seeded(seed_of(ctx.world.keys("flower strategy", ctx.round, step))):
            yield
    finally:
        logger.setLevel(level)


def _ignored(title: str, strategy: Any, requests: set[str], world: World) -> Iterator[str]:
    """A sentence for everything that would happen in Flower and does not happen here."""
    for request in sorted(requests):
        yield Problem(f"aggregate = {title} sends {request!r} to the clients, which ignore it",
                      EQUIVALENTS.get(request, "local decides how they train"))
    methods = [getattr(layer, name, None) for layer in layers(strategy)
               for name in ("configure_evaluate", "aggregate_evaluate", "evaluate", "start")]
    if any(method and not method.__module__.startswith("flwr.") for method in methods) or any(
            getattr(layer, name, None) for layer in layers(strategy)
            for name in ("evaluate_fn", "on_evaluate_config_fn", "evaluate_metrics_aggregation_fn")):
        yield (f"aggregate = {title} has its own evaluation or main loop, which is not run; the run evaluates the "
               "model itself, and on_round can add to that")
    if world.layout.buffers:
        yield (f"aggregate = {title} receives trainable parameters only; running statistics such as "
               f"{world.layout.buffer_names[0]} are averaged separately")


def _warn_once(ctx: RoundContext, session: _Session, text: str) -> None:
    if text not in session.warned:
        session.warned.append(text)
        ctx.warn(text)
