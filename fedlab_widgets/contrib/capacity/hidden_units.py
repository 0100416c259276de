"""Finds which axes of a model's tensors index the same hidden units, by following a batch through the model."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

CONVOLUTIONS = {f"conv{kind}{n}d" for kind in ("", "_transpose") for n in (1, 2, 3)}
LAYERS = {"linear", "embedding", *CONVOLUTIONS}
PER_CHANNEL = {"batch_norm", "instance_norm", "group_norm", "prelu"}
PER_FEATURE = {"layer_norm", "rms_norm"}
RESHAPES = {"view", "reshape", "flatten", "view_as", "reshape_as"}
CONCATENATIONS = {"cat", "concat", "concatenate"}
REORDERINGS = {"flip", "roll", "sort", "channel_shuffle"}


@dataclass(eq=False)
class Units:
    """The neurons or channels of one layer, or of several whose outputs are added.

    Attributes:
        layer: The name of the first of these layers.
        size: The number of units.
        fixed: Why they cannot be narrowed, or None. It is "" for the model's inputs and outputs.
    """

    layer: str
    size: int
    fixed: str | None = None
    merged_into: Units | None = None

    @property
    def root(self) -> Units:
        return self if self.merged_into is None else self.merged_into.root


# Along an axis: runs of units, each unit taking so many consecutive positions (more than one after a flatten).
Axis = tuple[tuple[Units, int], ...]


class _Flow(NamedTuple):
    tensor: Tensor   # keeps its id from being reused
    dim: int
    axis: Axis


class Tracer(TorchFunctionMode):
    """Records the hidden units of a model while it runs. Units that meet an unknown operation are fixed.

    Attributes:
        axes: For each parameter or buffer by name, the units along each of its dimensions that has any.
        producers: The weights and biases whose outputs are units, by name.
    """

    def __init__(self, model: nn.Module):
        super().__init__()
        self.axes: dict[str, dict[int, Axis]] = {}
        self.producers: dict[str, Units] = {}
        self._names = {id(tensor): name for name, tensor in (*model.named_parameters(), *model.named_buffers())}
        self._flows: dict[int, _Flow] = {}
        self._opaque: dict[str, str] = {}   # parameters that an unknown operation used, and why that fixes them

    def follow(self, forward: Callable[[], Tensor]) -> Tensor:
        """Trace one forward pass, and return its result: the model's predictions."""
        with torch.no_grad(), self:
            outputs = forward()
        for flow in self._flows_in(outputs):
            _fix(flow.axis, "")
        for name, why in self._opaque.items():
            for axis in self.axes.get(name, {}).values():
                _fix(axis, why)
        self._flows.clear()
        return outputs

    def __torch_function__(self, func: Any, types: Any, args: tuple = (), kwargs: dict | None = None) -> Any:
        kwargs = kwargs or {}
        result, op = func(*args, **kwargs), getattr(func, "__name__", "")
        if not _tensors(result) and op != "__setitem__":
            return result
        flows, why = list(self._flows_in((args, kwargs))), f"its outputs pass through {op.strip('_')}"
        held = [tensor for tensor in _tensors((args, kwargs)) if id(tensor) in self._names]
        if held and self._layer(op, args, kwargs, held, result):
            return result
        if op in LAYERS:
            why = "the next layer is grouped, or has computed weights as with weight_norm"
        self._opaque |= {self._names[id(tensor)]: f"its parameters are used by {op.strip('_')}" for tensor in held}
        if flows and (op in REORDERINGS or not (
                self._reshape(flows[0], result) if op in RESHAPES else
                op in CONCATENATIONS and self._concatenate(args, kwargs, result)
                or self._unitwise(func, args, kwargs, flows, result))):
            for flow in flows:
                _fix(flow.axis, why)
        return result

    def _layer(self, op: str, args: tuple, kwargs: dict, held: list[Tensor], result: Tensor) -> bool:
        """Record a layer with parameters of its own. False if it is of no known kind."""
        if not args or not isinstance(x := args[0], Tensor):
            return False
        weight = args[1] if len(args) > 1 else kwargs.get("weight")
        if op in PER_CHANNEL or op in PER_FEATURE and all(tensor.dim() == 1 for tensor in held):
            return self._pass_through(x, 1 if op in PER_CHANNEL else x.dim() - 1, held, result)
        if op not in LAYERS or weight is not held[0] or weight.dim() < 2:
            return False
        spatial, by_column = weight.dim() - 2, op == "embedding" or "transpose" in op
        dim, out = x.dim() - 1 - spatial, result.dim() - 1 - spatial
        if op in CONVOLUTIONS and (groups := args[6] if len(args) > 6 else kwargs.get("groups", 1)) > 1:
            return groups == x.shape[dim] == result.shape[out] and self._pass_through(x, dim, held, result)
        name = self._names[id(weight)]
        if op != "embedding":
            self._link(weight, int(not by_column), self._axis(x, dim))
        units = Units(name.rpartition(".")[0] or name, result.shape[out], "" if result.shape[out] == 1 else None)
        for tensor in held:
            self._link(tensor, int(by_column and tensor is weight), ((units, 1),))
            self.producers.setdefault(self._names[id(tensor)], units)
        if units.size > 1:   # a single unit may be broadcast or squeezed away
            self._flows[id(result)] = _Flow(result, out, ((units, 1),))
        return True

    def _pass_through(self, x: Tensor, dim: int, held: list[Tensor], result: Tensor) -> bool:
        """A layer that has one set of parameters for each unit of its input."""
        axis = self._axis(x, dim)
        for tensor in held:
            if tensor.shape[:1] == (x.shape[dim],):
                self._link(tensor, 0, axis)
        if x.shape[dim] > 1:
            self._flows[id(result)] = _Flow(result, dim, axis)
        return True

    def _axis(self, x: Tensor, dim: int) -> Axis:
        """The units along a dimension that a layer reads."""
        flow = self._flows.get(id(x))
        if flow is not None and flow.dim == dim:
            return flow.axis
        if flow is not None:
            _fix(flow.axis, "the next layer reads another dimension")
        return ((Units("", x.shape[dim], ""), 1),)

    def _link(self, tensor: Tensor, dim: int, axis: Axis) -> None:
        _merge(self.axes.setdefault(self._names[id(tensor)], {}).setdefault(dim, axis), axis)

    def _reshape(self, flow: _Flow, result: Tensor) -> bool:
        shape = flow.tensor.shape
        before, after = math.prod(shape[:flow.dim]), math.prod(shape[flow.dim + 1:])
        for dim, size in enumerate(result.shape):
            (outer, left), (inner, right) = (divmod(before, math.prod(result.shape[:dim])),
                                             divmod(after, math.prod(result.shape[dim + 1:])))
            if not left and not right and size == outer * shape[flow.dim] * inner:
                self._flows[id(result)] = _Flow(result, dim, tuple((u, n * inner) for u, n in flow.axis) * outer)
                return True
        return False

    def _concatenate(self, args: tuple, kwargs: dict, result: Tensor) -> bool:
        pieces = args[0] if args else kwargs["tensors"]
        dim = (args[1] if len(args) > 1 else kwargs.get("dim", kwargs.get("axis", 0))) % result.dim()
        if any(flow.dim != dim for flow in self._flows_in(pieces)):
            return False
        self._flows[id(result)] = _Flow(result, dim, sum((self._axis(piece, dim) for piece in pieces), ()))
        return True

    def _unitwise(self, func: Any, args: tuple, kwargs: dict, flows: list[_Flow], result: Any) -> bool:
        """Whether an operation carries the units over, as shown by running it again with one unit less."""
        def shorter(value: Any) -> Any:
            if not isinstance(value, Tensor):
                return [*map(shorter, value)] if any(self._flows_in(value)) else value
            flow = self._flows.get(id(value))
            return (value if flow is None else value.narrow(flow.dim, 0, value.shape[flow.dim] - 1)).clone()

        try:
            trial = func(*map(shorter, args), **{key: shorter(value) for key, value in kwargs.items()})
        except (RuntimeError, ValueError, IndexError, AssertionError):
            return False
        size, found = flows[0].tensor.shape[flows[0].dim], []
        for full, short in zip(_tensors(result), _tensors(trial), strict=False):
            changed = [dim for dim, (a, b) in enumerate(zip(full.shape, short.shape, strict=False)) if a != b]
            if len(changed) != 1 or (full.shape[changed[0]], short.shape[changed[0]]) != (size, size - 1):
                return False
            found.append(_Flow(full, changed[0], flows[0].axis))
        for flow in flows[1:]:
            _merge(flows[0].axis, flow.axis)
        self._flows |= {id(flow.tensor): flow for flow in found}
        return bool(found)

    def _flows_in(self, value: Any) -> Iterator[_Flow]:
        return (self._flows[id(tensor)] for tensor in _tensors(value) if id(tensor) in self._flows)


def _tensors(value: Any) -> list[Tensor]:
    if isinstance(value, Tensor):
        return [value]
    items = value.values() if isinstance(value, Mapping) else value if isinstance(value, (tuple, list)) else ()
    return [tensor for item in items for tensor in _tensors(item)]


def _fix(axis: Axis, why: str) -> None:
    for units, _ in axis:
        if units.root.fixed is None or not why:
            units.root.fixed = why


def _merge(first: Axis, second: Axis) -> None:
    """Make two axes keep the same positions at every width."""
    if [(units.size, n) for units, n in first] != [(units.size, n) for units, n in second]:
        _fix(first + second, "its outputs are combined with those of layers of other sizes")
        return
    for (kept, _), (other, _) in zip(first, second, strict=True):
        if kept.root is not other.root:
            if other.root.fixed is not None:
                _fix(((kept, 1),), other.root.fixed)
            other.root.merged_into = kept.root
