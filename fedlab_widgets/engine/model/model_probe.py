"""Trial batches before a run: validate the model and loss, and keep only the fast paths that equal plain PyTorch."""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any

import torch
from torch import Tensor, nn

from ...core import plain_path
from ...core.data.model_io import call, is_ambiguous, tensors_in
from ...core.errors import BadInput
from ...core.fast.chain import Chain
from ...core.fast.client_masks import masks_of_steps
from ...core.fast.layers import LOG_SOFTMAX
from ...core.fast.seeded_dropout import SeededDropout
from ...core.fast.tracing import Traced, trace
from ...core.fast.weighted import ClassWeights, Weighted, class_weights_of
from ...core.layout import Layout, named_tensors
from ...core.random.rng import seeded
from ...core.threads import full_precision
from ...core.user_code.module_copy import copy_module, first_changed, has_hooks
from ...core.user_code.user_errors import user_traceback
from ...core.world import TRIAL_BATCH, World
from ...parts.net.language_model import language_model
from .memory_format import in_fastest_format

BATCH = TRIAL_BATCH    # samples of the first trial client; the second has a short batch
SHORT_BATCH = 3
RANDOM, LARGE = "the model draws random numbers", "the model is too large to gain from stacking"
SERVER_BUFFERS, LAZY = "the model has buffers that the server updates", "the dataset is loaded batch by batch"
HOOKS, STATEFUL = "the model has hooks", "the model keeps state between calls"
UNUSED, UNBATCHED = "some parameters receive no gradient", "the model cannot be batched over clients"
SINGLE_LOGIT, CUSTOM_LOSS = "the model returns a single logit", "the task has a custom loss or output"
LARGEST = 4_000_000    # parameters of a user's model above which clients are not stacked ...
UNTRIED = 32_000_000   # ... and above which it runs as written: a trial holds a dozen copies
TOLERANCE = {torch.float32: 1e-4, torch.float64: 1e-9, torch.bfloat16: 0.1}   # relative to the norm of the result


def probed(world: World, custom: bool) -> World:
    """Decide how a model is run.

    Args:
        world: A world on the plain path whose layout has no buffers yet.
        custom: Whether the model is the user's.

    Returns:
        The world with the buffers that training changes, and with either the verified fast paths or, in `why`, the
        reason for the plain path.

    Raises:
        BadInput: If the model or loss does not fit the data.
    """
    if not world.layout.total:
        raise BadInput(f"net = {type(world.net).__name__} has no trainable parameters; add a layer or unfreeze one")
    with (seeded(0, world.device, shared=custom or world.shared_random) as scope, torch.enable_grad(),
          full_precision(world.device)):   # TF32 is coarser than the tolerance
        world = _with_input_type(world)
        model = copy_module(world.net, share_frozen=not custom)
        x, y = world.trial_batch()
        versions, hooks = [t._version for t in tensors_in(x)], custom and has_hooks(model)
        outputs, learns = _trial_step(world, model, x, y, custom)
        prediction = world.task.prediction(outputs, world.data)
        random, shared = scope.used_torch(), scope.used_shared()
        buffers = _changed_buffers(world.net, model)
        single = world.data.kind == "classification" and len(world.data.labels) == 2 and prediction[0].numel() == 1
        # Hooks often pass values through global variables, so clients must not run at the same time.
        world = replace(world, layout=Layout.of(world.net, buffers), notices=_notices(world, outputs, prediction),
                        shared_random=hooks or shared or getattr(world.data.x, "shared_random", False),
                        logit_shape=(-1, *prediction.shape[1:]) if single else ())
        reasons = {
            "the model updates buffers such as BatchNorm statistics": bool(buffers),
            SERVER_BUFFERS: bool(world.layout.server_buffers),
            LAZY: not isinstance(world.data.x, Tensor),
            RANDOM: random or shared,
            SINGLE_LOGIT: single,
            "the DataLoaders drop incomplete batches": world.task.batching.drop_last,
            CUSTOM_LOSS: world.task.needs_whole_batch,
            HOOKS: hooks,
            "the model changes its inputs in place": versions != [t._version for t in tensors_in(x)],
            STATEFUL: custom and _has_changed(world.net, model),
            UNUSED: custom and any(weight.requires_grad and weight.grad is None for weight in model.parameters()),
            LARGE: custom and world.layout.total > LARGEST,
        }
        why = next((reason for reason, holds in reasons.items() if holds), "")
        min_batch = smallest_batch(world, model) if custom or why else 1
        why = why or "the model cannot train on a single sample" * (min_batch > 1)
        traceable = learns and not (shared or world.mixed or min_batch > 1) and not any(
            holds for reason, holds in reasons.items() if reason not in (RANDOM, LARGE, SINGLE_LOGIT, CUSTOM_LOSS))
        other_loss = single or reasons[CUSTOM_LOSS]
        layers = _traced_layers(world) if traceable and not other_loss else None
        if not why and (fast := _fast_paths(world, custom, learns, layers)):
            return fast
        world = replace(world, why=why or UNBATCHED, min_batch=min_batch)
        if traceable and world.layout.total <= UNTRIED:
            world = replace(world, weighted_passes=_weighted_passes(world)) if other_loss else _traced(world, layers)
        if world.device.type != "cpu":
            obstacles = {reason: reasons[reason] for reason in (SERVER_BUFFERS, LAZY, HOOKS, UNUSED)} | {
                "the model draws from NumPy or Python's random": shared,
                STATEFUL: custom and _has_changed(world.net, model, tensors=False),
                LARGE: world.layout.total > UNTRIED}
            return replace(world, obstacle=next((reason for reason, holds in obstacles.items() if holds), ""))
        if world.traced or not learns or world.layout.total > UNTRIED:
            return world
        if hooks or shared or custom and _has_changed(world.net, model, tensors=False):
            return world
        return in_fastest_format(world)


def _with_input_type(world: World) -> World:
    """Integer arrays are stored as floats. Convert them back if only integers work, as with an embedding."""
    data = world.data
    if not data.integer_inputs:
        return world
    x = world.trial_batch(BATCH)[0]
    if _runs(world.net, x) or not _runs(world.net, x.long()):
        return world
    tokens = replace(data, x=data.x.long(), test_x=data.test_x.long())
    return replace(world, data=tokens, shards=replace(world.shards, x=tokens.x),
                   public=tokens if world.public is data else world.public)


def _runs(model: nn.Module, x: Any) -> bool:
    with suppress(Exception), torch.no_grad():
        call(copy_module(model), x)
        return True
    return False


@contextmanager
def explained(problem: str, fix: str) -> Iterator[None]:
    """Turn an exception on a trial batch into a BadInput that keeps the user's traceback."""
    try:
        yield
    except (BadInput, MemoryError):
        raise
    except Exception as error:
        message = str(error).strip().partition("\n")[0]
        refusal = BadInput(f"{problem} ({type(error).__name__}: {message}); {fix}")
        if frames := user_traceback(error):
            refusal.add_note(f"Raised on a trial batch before round 1:\n{frames.rstrip()}")
        raise refusal from error


def _trial_step(world: World, model: nn.Module, x: Any, y: Tensor, custom: bool) -> tuple[Any, bool]:
    """One forward and backward pass. Returns the outputs, and whether the loss has a gradient."""
    task, data, name = world.task, world.data, type(model).__name__
    fields = "" if isinstance(data.x, Tensor) else "; fl.from_datasets(..., inputs=) selects the fields that it gets"
    with explained(f"net = {name} fails on a batch of inputs {_describe(x)}",
                   f"check that its layers match the shape and dtype of the data{fields}"):
        outputs = call(model, x)
    with explained(f"the loss fails on outputs {_describe(outputs)} of net = {name} and targets {_describe(y)}",
                   "check the model's last layer and the task's loss"):
        task.check_outputs(outputs, y, data)
        prediction = task.prediction(outputs, data)
        if task.apart or not (custom or prediction.requires_grad):   # built-in models that are fitted without gradients
            return outputs, False
        loss = task.batch_loss(outputs, y, data)
        if loss.requires_grad:
            loss.backward()
    if all(weight.grad is None for weight in model.parameters()):
        raise BadInput(f"the loss has no gradient with respect to the parameters of net = {name}; remove .detach(), "
                       ".item(), argmax and torch.no_grad() from the model and the loss")
    return outputs, True


def _notices(world: World, outputs: Any, prediction: Tensor) -> tuple[str, ...]:
    if world.task.output_spec.selected or not is_ambiguous(outputs, prediction):
        return ()
    return (f"net = {type(world.net).__name__} returns several outputs of shape {list(prediction.shape[1:])} per "
            "sample, and the first is taken as the prediction; choose one with fl.from_datasets(..., output=)",)


def _describe(batch: Any) -> str:
    return ", ".join(f"{list(t.shape)} {str(t.dtype).removeprefix('torch.')}" for t in tensors_in(batch))


def _changed_buffers(original: nn.Module, trained: nn.Module) -> tuple[str, ...]:
    """The untrained entries of the state dict that training changes."""
    before, after, saved = named_tensors(original), named_tensors(trained), original.state_dict().keys()
    # A normalisation layer counts even if the trial skipped it, as under stochastic depth.
    running = {id(buffer) for layer in original.modules() if layer.training
               and getattr(layer, "track_running_stats", False) for buffer in layer.buffers(recurse=False)}
    # The batch counter has an effect only in a cumulative average (momentum=None).
    idle = {id(layer.num_batches_tracked) for layer in original.modules()
            if hasattr(layer, "num_batches_tracked") and getattr(layer, "momentum", None) is not None}
    return tuple(name for name, tensor in before.items()
                 if name in saved and not tensor.requires_grad and id(tensor) not in idle
                 and tensor is not after[name] and tensor.shape == after[name].shape
                 and (id(tensor) in running or not torch.equal(tensor, after[name])))


def _has_changed(original: nn.Module, trained: nn.Module, tensors: bool = True) -> bool:
    """Whether a forward pass has changed an attribute of the module or, with `tensors`, a parameter or buffer."""
    def same(a: Any, b: Any, depth: int) -> bool:
        if isinstance(a, Tensor):
            return isinstance(b, Tensor) and torch.equal(a, b)
        if type(a) is not type(b):
            return False
        if isinstance(a, dict):
            return same([*a.values()], [*b.values()], depth)
        if isinstance(a, list):
            return len(a) == len(b) and (not depth or all(same(*pair, depth - 1) for pair in zip(a, b, strict=True)))
        return not isinstance(a, (int, float, str)) or a == b

    pairs = [*[(named_tensors(original), named_tensors(trained))] * tensors,
             *zip(map(vars, original.modules()), map(vars, trained.modules()), strict=False)]
    return not all(same(before.get(name), value, 0 if name in ("_parameters", "_buffers") else 3)
                   for before, after in pairs for name, value in after.items())


def written_frozen_weight(world: World) -> str:
    """The name of a frozen parameter that `forward` writes to in train or eval mode, or ""."""
    if all(weight.requires_grad for weight in world.net.parameters()):
        return ""
    model = copy_module(world.net)
    # On a GPU, `flatten_parameters` moves these without changing them.
    recurrent = {weight for layer in model.modules() if isinstance(layer, nn.RNNBase) for weight in layer.parameters()}
    frozen = {name: weight for name, weight in model.named_parameters() if not weight.requires_grad}
    versions = {name: weight._version for name, weight in frozen.items() if weight not in recurrent}
    with world.seeded("trial", 0, 0), torch.no_grad():
        # Not the trial batch, whose values earlier trials may have left in the shared parameter.
        shards = world.for_trial().shards
        indices = torch.randint(len(shards.y), (world.trial_size,)).to(world.device)
        call(model, shards.batch(indices)[0])
        call(model.eval(), shards.batch(indices)[0])
    # Versions show a write that only other samples would make effective, and values show one through `.data`.
    written = (name for name, version in versions.items() if frozen[name]._version != version)
    return next(written, "") or first_changed(frozen, named_tensors(world.net))


def smallest_batch(world: World, model: nn.Module) -> int:
    """2 if a training batch of one sample raises an error, as it does with BatchNorm1d; else 1."""
    with suppress(Exception), torch.no_grad():
        plain_path.objective(world, model, *world.trial_batch(1))
        return 1
    return 2


def values_per_sample(world: World) -> int:
    """The number of values in a sample and in the outputs of all layers for it."""
    count = 0

    def note(_module: nn.Module, _inputs: Any, out: Any) -> None:
        nonlocal count
        count += out.numel() if isinstance(out, torch.Tensor) else 0

    copy = copy_module(world.net, {name: t.clone() for name, t in world.layout.buffers_of(world.net).items()}, True)
    blocks = model.checkpointed_blocks() if (model := language_model(copy)) else []
    # Only one checkpointed block holds its activations at a time.
    for module in {*copy.modules()} - {layer for block in blocks[1:] for layer in block.modules()}:
        if not list(module.children()) and not isinstance(module, (nn.Flatten, torch.jit.ScriptModule)):
            module.register_forward_hook(note)
    with torch.no_grad(), world.seeded("memory check", 0, 0):
        x = world.trial_batch()[0]
        call(copy, x)
    return (count + sum(t.numel() for t in tensors_in(x))) // world.trial_size


def _traced_layers(world: World) -> Chain | None:
    """The model's layers, if they can be traced and the loss is their cross-entropy."""
    likelihood = world.task.output_spec.log_probabilities and world.data.kind == "classification"
    if not (world.task.by_cross_entropy or likelihood) or world.shards.y.dtype != torch.int64:
        return None
    layers = trace(world.net, world.layout, world.shards.x[:1])
    return None if layers is None or likelihood and layers.layers[-1] != LOG_SOFTMAX else layers


def _traced(world: World, layers: Chain | None) -> World:
    """The world on the plain path with these layers, if they agree with it."""
    if layers is None:
        return world
    traced = replace(world, traced=Traced(world.net, type(world.task), layers))
    return traced if Trial(world, learns=True).agrees(traced) else world


def _weighted_passes(world: World) -> Weighted | None:
    """The model's layers, if they can be traced and the loss is their cross-entropy with class weights."""
    weights = class_weights_of(world)
    if weights is None or world.shards.y.dtype != torch.int64 or world.shards.y.dim() != 1:
        return None
    layers = trace(world.net, world.layout, world.shards.x[:1], single_logit=bool(world.logit_shape))
    if layers is None or world.task.output_spec.log_probabilities and layers.layers[-1] != LOG_SOFTMAX:
        return None
    passes = Weighted(Traced(world.net, type(world.task), layers), weights)
    explicit = replace(world, weighted_passes=passes).by_plain_passes()
    return passes if Trial(world, learns=True).agrees_weighted(explicit, weights) else None


def _fast_paths(plain: World, custom: bool, learns: bool, layers: Chain | None) -> World | None:
    """The world with every optimisation that agrees with the plain path, or None if none is usable."""
    trial = Trial(plain, learns)
    padded = replace(plain, plain=False)   # one client at a time, with padded batches and channels-last
    if not trial.agrees(padded):
        return None
    stacked = replace(padded, stacks=True)
    if not trial.agrees(stacked):
        # vmap also rejects data-dependent control flow, for which a few trial batches prove nothing.
        if custom:
            return None
        stacked = padded
    if plain.mixed:
        return replace(stacked, why="16-bit matrix products are left to PyTorch")
    if not (layers or plain.task.by_cross_entropy):
        return replace(stacked, why=f"task {plain.task._title} has a custom loss")
    if layers is None:
        return replace(stacked, why="the model is not a chain of standard layers")
    if not trial.agrees(explicit := replace(stacked, chain=layers, why="")):
        return replace(stacked, why="the explicit pass does not reproduce the model")
    return explicit


class Trial:
    """Two clients with different weights, one with a short batch, and what plain PyTorch computes for them.

    Their samples are `indices` [2, B], of which the second client has the first `short`.
    """

    def __init__(self, plain: World, learns: bool, indices: Tensor | None = None, short: int = SHORT_BATCH):
        self.plain, self.learns, self.short = plain, learns, short
        self.tolerance = TOLERANCE[torch.bfloat16 if plain.mixed else plain.dtype]
        self.w = plain.layout.flatten(plain.net, plain.dtype, plain.device).repeat(2, 1)
        if learns:   # layers that are initialised to zero would hide the gradients of all others
            self.w += 0.01 * torch.randn(self.w.shape, dtype=plain.dtype).to(plain.device)
        if indices is None:   # from all over the data: a client may have one class, on which different losses agree
            indices = torch.linspace(0, len(plain.shards.y) - 1, 2 * BATCH, dtype=torch.float64).long().view(BATCH, 2).T
        self.x, self.y = plain.shards.gather(indices.to(plain.device))
        real = torch.arange(indices.shape[1]) < torch.tensor([[indices.shape[1]], [short]])
        self.share = (real / real.sum(1, keepdim=True, dtype=plain.dtype)).to(plain.device)
        self.expected: list[Tensor] = []

    def agrees(self, world: World) -> bool:
        """Whether a path gives the plain path's outputs, losses and gradients. A path that raises does not."""
        with suppress(Exception), warnings.catch_warnings():
            warnings.simplefilter("ignore")   # about operators that vmap runs in a loop
            self.expected = self.expected or self._results(self.plain)
            return all(self.is_close(a, b) for a, b in zip(self._results(world), self.expected, strict=True))
        return False

    def agrees_weighted(self, world: World, weights: ClassWeights) -> bool:
        """Whether a path gives the plain path's losses and gradients once the samples have these weights."""
        with suppress(Exception):
            found = self._gradient(world, weights.shares(self.share, self.y))
            return all(map(self.is_close, found, self._gradient(self.plain, self.share)))
        return False

    def is_close(self, found: Tensor, expected: Tensor) -> bool:
        """Whether two results are equal up to rounding."""
        return (found.shape == expected.shape and found.dtype == expected.dtype and (
            torch.equal(found, expected) or bool((found - expected).norm() <= self.tolerance * expected.norm())))

    def _results(self, world: World) -> list[Tensor]:
        with torch.no_grad():
            results = [world.forward(self.w, self.x.clone()), world.read(self.w[1], self.x[1, :self.short].clone())]
        if self.learns:
            results += self._gradient(world, self.share)
        return results

    def _gradient(self, world: World, share: Tensor) -> tuple[Tensor, Tensor]:
        x, chain = self.x.clone(), world.layers
        with seeded(0, world.device, shared=False):   # every path gets the same dropout masks
            if self.w.is_cpu or self.plain.why != RANDOM:
                return world.gradient(self.w, x, self.y, share)
            generator = torch.Generator().manual_seed(0)   # the masks of a GPU's fused dropout cannot be repeated
            if chain is None:
                with SeededDropout([generator]):
                    return world.gradient(self.w, x, self.y, share)
            masks = masks_of_steps(chain, [[x.shape[1], self.short]], x.shape[1], self.w, [generator] * 2)
            return world.gradient(self.w, x, self.y, share, masks=next(masks))
