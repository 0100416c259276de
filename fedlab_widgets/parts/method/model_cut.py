"""Running the two halves of any model separately, for split learning."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from copy import deepcopy
from functools import partial
from itertools import takewhile
from typing import Any

import torch
from torch import Tensor, nn

from ...core.data.model_io import call, main_output, map_tensors, tensors_in
from ...core.errors import BadInput
from ...core.random.rng import seeded
from ...core.user_code.module_copy import copy_module


class _Reached(Exception):
    """Ends the client's forward pass at the cut."""


class ModelCut:
    """A model that is cut before one of its layers. Hooks stop and resume its `forward`, which may be any code.

    Args:
        model: The module, whose layers are defined in the order in which they run.
        cut: The name of the server's first layer, or the number of layers with a weight matrix before it.

    Attributes:
        client_tensors: The names in `model.state_dict()` before the cut.

    Example:
        >>> ModelCut(nn.Sequential(nn.Linear(4, 8), nn.ReLU(), nn.Linear(8, 2)), 1).client_tensors
        ['0.weight', '0.bias']
    """

    def __init__(self, model: nn.Module, cut: int | str):
        layers = dict(model.named_modules())
        name = cut if isinstance(cut, str) else _layer_after(layers, cut)
        if not name or name not in layers:
            raise BadInput(f"cut = {cut!r} is not a layer; use one of {', '.join(map(repr, [*layers][1:])):.300}")
        self.model, self.layer = model, layers[name]
        self.before = {other: layers[other] for other in takewhile(name.__ne__, layers)}
        self.client_tensors = [key for key in model.state_dict() if key.rpartition(".")[0] in self.before]

    def client(self, x: Any) -> Tensor:
        """Compute the activations that the server's first layer would get for the inputs x."""
        found: list[Any] = []

        def stop(_: nn.Module, args: tuple[Any, ...]) -> None:
            found.extend(args[:1])
            raise _Reached

        with self.layer.register_forward_pre_hook(stop), suppress(_Reached):
            call(self.model, x)
        if not found or not isinstance(found[0], Tensor) or not found[0].is_floating_point():
            raise BadInput("the layer after the cut is not called with a floating-point tensor")
        return found[0]

    def server(self, activations: Tensor, blank: Any) -> Any:
        """Compute the outputs from the activations. The layers before the cut run on `blank`, one sample of zeros."""
        calls: list[None] = []

        def resume(_: nn.Module, args: tuple[Any, ...]) -> tuple[Any, ...]:
            calls.append(None)
            return activations.clone(), *args[1:]

        with ExitStack() as stack, self.layer.register_forward_pre_hook(resume):
            for layer in self.before.values():
                if [*layer.buffers(False)] and not [*layer.children()] or hasattr(layer, "running_mean"):
                    stack.callback(layer.train, layer.training)
                    layer.eval()   # or the zeros would enter its statistics
            outputs = call(self.model, map_tensors(lambda t: t.expand(len(activations), *t.shape[1:]).clone(), blank))
        if len(calls) != 1:
            raise BadInput(f"the layer after the cut must run once in every forward pass, and ran {len(calls)} times")
        return outputs

    @staticmethod
    @torch.enable_grad()
    def check(model: nn.Module, cut: int | str, x: Any, used: Callable[[Any], Tensor] = main_output) -> None:
        """Raise BadInput unless the halves have separate weights, and only the activations carry x across the cut.

        Args:
            model: The module. A copy is tried in training and evaluation mode.
            cut: As in the constructor.
            x: A batch of inputs.
            used: Maps the model's outputs to the values that matter.
        """
        halves = ModelCut(model := copy_module(model).requires_grad_(), cut)
        with seeded(0):
            _perturb(model.parameters())   # a path whose weights start at zero must show
        for training, fill in ((True, 0), (False, 1)):   # a rare feature may be zero in all of x
            if model.training != training:
                model.train(training)
            halves._compare(x, map_tensors(partial(_filled, fill), x), used)

    def _compare(self, x: Any, blank: Any, used: Callable[[Any], Tensor]) -> None:
        model, start = self.model, deepcopy(dict(self.model.named_buffers()))
        device, saved = next(tensors_in(x)).device, model.state_dict().keys()

        def run(function: Callable[[], Any], seed: int) -> Any:
            """From the same buffers. The server draws the same random numbers each time, but not the client's."""
            for name, buffer in model.named_buffers():
                buffer.data = start.get(name, buffer).clone()
            with seeded(seed, device), ExitStack() as stack, self.layer.register_forward_pre_hook(
                    lambda *_: stack.enter_context(seeded(2, device)) and None):
                return function()

        def require_side(result: Tensor, on_client: bool) -> None:
            model.zero_grad()
            if result.requires_grad:
                result.sum().backward()
            changed = [name for name, b in model.named_buffers() if name in saved and not torch.equal(b, start[name])]
            for name in [name for name, weight in model.named_parameters() if weight.grad is not None] + changed:
                if (name in self.client_tensors) != on_client:
                    raise BadInput(f"{name} is used on both sides of the cut, or defined out of order")

        whole = run(lambda: used(call(model, map_tensors(torch.clone, x))), 0).detach()
        if not (z := run(lambda: self.client(map_tensors(torch.clone, x)), 0)).requires_grad:
            raise BadInput("no layer with weights runs before the cut")
        require_side(z, True)
        with seeded(3):   # the server does not learn of the client's steps
            _perturb(weight for name, weight in model.named_parameters() if name in self.client_tensors)
        try:
            outputs = run(lambda: used(self.server(z.detach(), blank)), 1)
        except (RuntimeError, IndexError) as error:
            raise BadInput(f"the layers after the cut fail without the client's inputs ({error})") from error
        if outputs.shape != whole.shape or not torch.allclose(outputs, whole, atol=1e-6, equal_nan=True):
            raise BadInput("a skip connection, a second input or a shared layer bypasses the cut")
        require_side(outputs, False)
        if any(tensor.grad is not None for tensor in tensors_in(blank)):
            raise BadInput("the inputs bypass the cut")


@torch.no_grad()
def _perturb(weights: Iterable[Tensor]) -> None:
    for weight in weights:
        weight += (0.1 / max(weight.shape[1:].numel(), 1) ** 0.5 * torch.randn(weight.shape)).to(weight)


def _filled(value: int, batch: Tensor) -> Tensor:
    return torch.full_like(batch[:1], value).requires_grad_(batch.is_floating_point())


def _layer_after(layers: dict[str, nn.Module], count: int) -> str:
    """The name of the outermost block that begins after `count` layers with a weight matrix."""
    names = [name for name, layer in layers.items() if name and any(w.dim() > 1 for w in layer.parameters(False))]
    if not 0 < count < len(names):
        raise BadInput(f"both sides need a layer with a weight matrix, and the model has {len(names)}")
    last, first = f"{names[count - 1]}.", f"{names[count]}."
    return next(name for name, layer in layers.items() if first.startswith(f"{name}.")
                and not last.startswith(f"{name}.") and not isinstance(layer, (nn.ModuleList, nn.ModuleDict)))
