"""Local training as a user would write it: one client, a module, a torch optimiser."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from itertools import chain, islice, repeat, starmap
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn
from torch.nn.utils.rnn import pad_sequence

from ...core import plain_path
from ...core.activity import track
from ...core.data.model_io import map_tensors
from ...core.errors import BadInput
from ...core.fast.allocator import reuse_freed_memory
from ...core.random.rng import seeded
from ...core.types import Cohort, PartState, Stop, Tamper, TrainResult
from ...core.user_code.user_errors import located
from ...core.user_code.user_objects import runs_user_code
from ...core.world import World, seed_of
from .base import Local
from .client_batches import ClientBatches
from .step_loop import Batch, Training, clipped, descend
from .traced_rounds import traced_round

if TYPE_CHECKING:
    from .optimiser import Optimiser

Train = Callable[[World, Tensor, Cohort, PartState, Tensor, Tamper | None, Stop], TrainResult]
Backward = Callable[[Batch, list[Tensor]], Tensor]   # sets the gradients of these weights, and returns the loss


def train_locally(local: Local, world: World, start: Tensor, cohort: Cohort, state: PartState, keys: Tensor,
                  tamper: Tamper | None, stop: Stop) -> TrainResult:
    """`local.train`; on the plain path with each client's own random stream and buffers."""
    if not world.stacks or world.layers:
        reuse_freed_memory()
    if not world.plain:
        return local.chunk_trainer(world, start, cohort, state, keys, tamper, stop)
    passes = world.weighted_passes
    # An attack may change the labels, by which class weights are looked up.
    if (world.traced or passes and passes.fits(world) and tamper is None) and (training := traced_round(local, world)):
        return training(local, world, start, cohort, state, keys, tamper, stop).train_traced()
    world = replace(world, shared_random=world.shared_random or runs_user_code(local))
    return client_by_client(local.chunk_trainer, world, start, cohort, state, keys, tamper, stop)


def client_by_client(train: Train, world: World, start: Tensor, cohort: Cohort, state: PartState, keys: Tensor,
                     tamper: Tamper | None, stop: Stop) -> TrainResult:
    """Call `train` for each client alone, seeded by its key, and join the results. Arguments as in `Local.train`."""
    def one(i: int) -> TrainResult:
        only, buffers = slice(i, i + 1), dict[str, Tensor]()
        alone = cohort[only] if len(cohort) > 1 else cohort
        own = replace(state, own={name: rows[only] for name, rows in state.own.items()})
        with located(cohort.round, alone.ids), seeded(seed_of(keys[i]), world.device, world.shared_random):
            trained = train(replace(world, buffers=buffers), start[only], alone, own, keys[only],
                            None if tamper is None else lambda x, y, who: tamper(x, y, who + i), stop)
        if buffers:   # updated by `world.gradient`, outside the reach of weight decay and corrections
            trained = replace(trained, end=trained.end.clone())
            for name, view in world.layout.buffer_views(trained.end[0]).items():
                view.copy_(buffers[name])
        return trained

    first, *_ = each = [one(i) for i in range(len(cohort))]
    if len(each) == 1:
        return first
    return TrainResult(torch.cat([t.end for t in each]), torch.cat([t.loss for t in each]),
                   {name: torch.cat([t.extras[name] for t in each]) for name in first.extras},
                   {name: pad_sequence([t.own[name][0] for t in each], batch_first=True) for name in first.own},
                   {name: torch.cat([t.metrics.get(name, torch.full_like(t.loss, torch.nan)) for t in each])
                    for name in dict.fromkeys(name for t in each for name in t.metrics)},
                   tuple(output for t in each for output in t.outputs))


class ClientRound(Training):
    """One client's round on a module: the context of `Optimiser.minimise`, which `finish` turns into a result.

    Args:
        model: The client's module, in train mode.
        optimiser: The optimiser whose `minimise` is called.
        world: With `others`, the arguments of `Local.train` for this client alone.

    Attributes:
        lr: The round's learning rate.
        taken: The number of steps so far that trained weights of the model.
    """

    def __init__(self, model: nn.Module, optimiser: Optimiser, world: World, start: Tensor, cohort: Cohort,
                 memory: PartState, *others: Any):
        # Without buffers, the extra passes of a correction do not update running statistics.
        super().__init__(optimiser, replace(world, buffers=None), start, cohort, memory, *others)
        self.model, self.taken, self.spent = model, 0, False   # `spent`: whether DP-SGD has used the round's noise
        self.weights = {name: weight for name, weight in model.named_parameters() if weight.requires_grad}
        self.state = {name: rows.clone() for name, rows in self.state.items()}
        self.torch_state: defaultdict[Tensor, Any] = defaultdict(dict, {
            self.weights[name]: state for name, state in optimiser._torch_state(world, self.state).items()})

    def finish(self, end: Tensor, loss: Tensor) -> TrainResult:
        """The result for the flat model `end` [1, P] and the loss [1], with the blocks and state to send and keep."""
        taken = torch.full_like(loss, self.taken)
        if self.corrections.parts and not self.taken and not torch.equal(*map(self.world.layout.real.take,
                                                                              (end, self.start))):
            raise BadInput("local.correct was not applied, because the model was not trained with the optimiser; "
                           "train the model itself with self.sgd, or remove the correction")
        aged = {"age": self.state["age"] + taken} if "age" in self.state else {}   # torch counts for each weight
        return self.result(end, loss, taken, self.state | aged)

    def train(self, batches: Callable[[Iterator[Batch]], Iterator[Batch]] = iter) -> TrainResult:
        """Train on the task's loss. `batches` may wrap the batches, to act between two steps."""
        world, optimiser, zero = self.world, self.optimiser, self.start.new_zeros(1)
        data = ClientBatches(world, int(self.cohort.ids[0]), self.keys[0], optimiser.batch, self.tamper, self.stop)
        sizes = self.cohort.sizes.clamp(max=data.count * data.batch)
        steps = int(optimiser._steps_taken(world, self.cohort, sizes)) if data.count else 0
        stepper = optimiser._torch([*self.weights.values()], lr=self.lr)
        stepper.state = self.torch_state
        drawn = track(islice(chain.from_iterable(repeat(data)), steps), "training", steps)
        with torch.enable_grad():
            losses = descend_tensors(stepper, batches(starmap(self._batch, drawn)), self._backward(), optimiser.clip,
                                     self)
        return self.finish(world.flattened(self.model)[None], sum(losses, zero) / max(steps, 1))

    def _batch(self, indices: Tensor, x: Any, y: Any) -> Batch:
        share = self.world.sample_weights(self._uniform(indices), indices[None], self.told) if self.weighted else None
        return Batch(x, y, share, self.beside(indices[None]))

    def _uniform(self, samples: Any) -> Tensor:
        return self.start.new_full((1, len(samples)), 1 / len(samples))

    def _backward(self) -> Backward:
        """The backward pass of the task's loss."""
        world, model = self.world, self.world.tuned(self.model)
        return lambda b, _: plain_path.backward(world, model, b.x, b.y, None if b.share is None else b.share[0],
                                                b.beside)

    def correct(self, g: Tensor, w: Tensor, batch: Batch) -> Tensor:
        x, y, share = batch[:3]
        if self.corrections.general and x is not None:   # they expect a leading axis of clients
            share = self._uniform(x) if share is None else share
            x, y = map_tensors(lambda tensor: tensor[None], (x, y))
        return self.corrections.apply(g, w, x, y, share)


def descend_tensors(stepper: torch.optim.Optimizer, batches: Iterable[Batch], backward: Backward, clip: float | None,
                    context: Any) -> list[Tensor]:
    """Step a torch optimiser on each batch, and return the losses. `context` is a `ClientRound` or None."""
    weights = [weight for group in stepper.param_groups for weight in group["params"]]
    trained, losses = set(weights), list[Tensor]()
    named = {name: weight for name, weight in context.weights.items() if weight in trained} if context else {}

    def gradient(batch: Batch) -> tuple[Tensor | None, Tensor | None]:
        for weight in weights:
            weight.grad = None
        losses.append(backward(batch, weights))
        if not (named and context.corrections.active):
            return None, None
        world, model = context.world, context.model
        return (world.layout.flatten(model, world.dtype, world.device)[None],
                plain_path.flat_gradient(world, model)[None])

    def update(w: Tensor | None, g: Tensor | None, batch: Batch) -> None:
        for name, grad in () if g is None else context.world.layout.views(g[0]).items():
            if name in named:
                named[name].grad = None if name in context.frozen else grad
        if clip is not None:
            free = [weight for weight in weights if weight.requires_grad]
            grads = clipped(packed([torch.zeros_like(t) if t.grad is None else t.grad for t in free]), clip)
            for weight, grad in zip(free, unpacked(grads, free), strict=True):
                weight.grad = None if weight.grad is None else grad
        stepper.step()

    descend(batches, gradient, context and context.correct, update)
    if named:
        context.taken += len(losses)
    return losses


def packed(tensors: Iterable[Tensor]) -> Tensor:
    """The tensors as one vector."""
    return torch.cat([tensor.to_dense().flatten() for tensor in tensors])


def unpacked(vector: Tensor, like: list[Tensor]) -> list[Tensor]:
    """The inverse of `packed`."""
    return [piece.view(t.shape).to(t) for piece, t in zip(vector.split([t.numel() for t in like]), like, strict=True)]
