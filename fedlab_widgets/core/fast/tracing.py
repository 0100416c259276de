"""Recognise a module that is a chain of standard layers, however its `forward` is written.

`forward` is called with a stand-in for the batch that has a shape per sample but no values and no batch size. Every
torch call is intercepted, so anything that could depend on data, weights or the batch size ends the trace instead of
being frozen into it. `torch.fx` is not used because it patches `nn.Module` for all threads while it traces, and does
not see operations on the weights alone.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, NoReturn

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from ..layout import Layout, shallow_copy
from .chain import Chain
from .layers import FLATTEN, LOG_SOFTMAX, Convolution, Dropout, Function, Layer, Linear, MaxPool, Pointwise, Reshape

# Functions of torch.nn.functional that have no weights, draw no random numbers and treat each sample separately.
ACTIVATIONS = ("celu", "elu", "gelu", "hardsigmoid", "hardswish", "hardtanh", "leaky_relu", "mish", "relu6", "selu",
               "silu", "softplus")
POOLS = ("adaptive_avg_pool2d", "adaptive_max_pool2d", "avg_pool2d")
SQUEEZE = Reshape(())


class Untraceable(Exception):
    """The module is not a chain of supported layers."""


@dataclass(frozen=True)
class Traced:
    """The layers of a model that otherwise runs in plain PyTorch. They get the same dropout masks as the module."""

    net: nn.Module        # what was traced ...
    task: type            # ... and for which kind of loss
    layers: Chain
    stacks: bool = False   # whether the run's local training takes several clients at once


def trace(net: nn.Module, layout: Layout, sample: Tensor, single_logit: bool = False) -> Chain | None:
    """The layers of a module without hooks.

    Args:
        net: The module, in its training mode. It is not modified.
        layout: Its trainable parameters, each of which must be used exactly once.
        sample: A batch [1, ...] with the shape, dtype and device of the inputs.
        single_logit: Whether the module may end by reshaping its outputs [B, 1] to [B]. The layers leave that out.

    Returns:
        The layers, or None if the module does anything else, or if eval mode changes more than dropout.

    Example:
        >>> net = nn.Sequential(nn.Linear(4, 8), nn.Dropout(), nn.Linear(8, 2))
        >>> [type(layer).__name__ for layer in trace(net, Layout.of(net), torch.zeros(1, 4)).layers]
        ['Linear', 'Dropout', 'Linear']
    """
    if not sample.is_floating_point() or not all(weight.requires_grad for weight in net.parameters()):
        return None
    copy = shallow_copy(net)   # `forward` may store the stand-in in an attribute
    try:
        training, products = _layers(copy, layout, sample, single_logit)
        evaluation, _ = _layers(copy.eval(), layout, sample, single_logit)
    except Exception:   # a user's code can fail on the stand-in in any way
        return None
    same = [layer for layer in training if not isinstance(layer, Dropout)] == evaluation
    return Chain.of(training, products) if same else None


def _layers(net: nn.Module, layout: Layout, sample: Tensor, single_logit: bool) -> tuple[list[Layer], int]:
    recorder = _Recorder(dict(net.named_parameters()), torch.zeros_like(sample))
    with torch.enable_grad(), recorder:
        outputs = net(recorder.latest)
    squeezed = single_logit and recorder.layers[-1] == SQUEEZE
    if (recorder.failed or outputs is not recorder.latest or recorder.value.dim() != (1 if squeezed else 2)
            or sorted(recorder.used) != sorted(layout.names)):
        raise Untraceable
    if not single_logit and recorder.squeezes:
        raise Untraceable
    return recorder.layers[:-1] if squeezed else recorder.layers, recorder.products


class _Opaque:
    """An object on which no branch can depend. The batch size is one."""

    def _refuse(self, *_: Any) -> NoReturn:
        raise Untraceable

    __bool__ = __eq__ = __ne__ = __hash__ = _refuse


BATCH = _Opaque()


class _Activation(_Opaque):
    """Stands in for a batch of inputs or of a layer's outputs."""

    def __init__(self, recorder: _Recorder, like: Tensor):
        self._recorder = recorder
        self.shape, self.ndim, self.dtype, self.device = (BATCH, *like.shape[1:]), like.dim(), like.dtype, like.device

    def size(self, dim: int | None = None) -> Any:
        return self.shape if dim is None else self.shape[dim]

    def dim(self) -> int:
        return self.ndim

    def __getattr__(self, name: str) -> Callable[..., Any]:
        if not callable(method := getattr(Tensor, name)):
            self._recorder.failed = True
            raise Untraceable
        return partial(self._recorder.call, method, self)

    @classmethod
    def __torch_function__(cls, *_: Any, **__: Any) -> NoReturn:   # makes torch's functions accept it
        raise Untraceable


class _Recorder(TorchFunctionMode):
    """Turns the torch calls of this thread into layers, and runs those on one sample to learn the shapes."""

    def __init__(self, weights: dict[str, Any], sample: Tensor):
        super().__init__()
        self.weights = {name: weight.detach() for name, weight in weights.items()}
        self.names = {id(weight): name for name, weight in weights.items()}
        self.layers: list[Layer] = []
        self.used: list[str] = []
        self.squeezes, self.products = False, 0
        self.value, self.latest = sample, _Activation(self, sample)
        self.failed = self.busy = False   # `failed` outlasts a try block in the user's code

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        return (func if self.busy else partial(self.call, func))(*args, **kwargs or {})

    def call(self, func: Any, /, *args: Any, **kwargs: Any) -> _Activation:
        self.busy = True
        try:
            x, *rest = args or [kwargs.pop("input")]
            if x is not self.latest or not torch.is_grad_enabled() or torch.is_autocast_enabled(x.device.type):
                raise Untraceable
            if (layer := self._layer(func.__name__, rest, kwargs)) is not None:
                self._run(layer)
                self.layers.append(layer)
                self.latest = _Activation(self, self.value)
            return self.latest
        except Exception:
            self.failed = True
            raise
        finally:
            self.busy = False

    def _run(self, layer: Layer) -> None:
        if isinstance(layer, Linear):
            self.value = self.value.new_zeros(1, len(self.weights[layer.weight]))
        else:
            self.value = Chain((layer,)).forward(self.weights, self.value)
        if isinstance(layer, (Linear, Convolution)):
            self.products += self.weights[layer.weight].numel() * self.value.shape[2:].numel()

    def _layer(self, name: str, args: list[Any], kwargs: dict[str, Any]) -> Layer | None:
        """The layer for a call on the latest activation, or None if the call changes nothing."""
        x = self.value
        kwargs.pop("inplace", None)   # only the latest activation is ever used again
        if name.removesuffix("_") in Pointwise.NAMES and not args and not kwargs:
            return Pointwise(name.removesuffix("_"))
        if name in ("linear", "conv2d", "max_pool2d", "dropout", "dropout2d", "log_softmax"):
            return getattr(self, f"_{name}")(*args, **kwargs)
        if name in ("view", "reshape", "flatten"):
            return self._reshape(name, *args, **kwargs)
        if name == "squeeze" and x.shape == (1, 1) and [*args, *kwargs.values()] in ([], [1], [-1]):
            self.squeezes = True
            return SQUEEZE
        if name in ACTIVATIONS or name in POOLS and x.dim() == 4:
            return _function(name, *args, **kwargs)
        if name == "contiguous" or name in ("float", "to") and getattr(x, name)(*args, **kwargs) is x:
            return None
        raise Untraceable

    def _name(self, weight: Any) -> Any:
        if weight is None:
            return None
        self.used.append(self.names[id(weight)])
        return self.used[-1]

    def _linear(self, weight: Tensor, bias: Tensor | None = None) -> Layer:
        _require(self.value.dim() == weight.dim() == 2 and (bias is None or bias.shape == weight.shape[:1]))
        return Linear(self._name(weight), self._name(bias))

    def _conv2d(self, weight: Tensor, bias: Tensor | None = None, stride: Any = 1, padding: Any = 0, dilation: Any = 1,
                groups: int = 1) -> Layer:
        if isinstance(padding, str):
            spans = [(padding == "same") * d * (k - 1) for d, k in zip(_pair(dilation), weight.shape[2:], strict=True)]
            _require(not any(span % 2 for span in spans))
            padding = [span // 2 for span in spans]
        _require(self.value.dim() == 4)
        return Convolution(self._name(weight), self._name(bias), _pair(stride), _pair(padding), _pair(dilation), groups)

    def _max_pool2d(self, kernel_size: Any, stride: Any = None, padding: Any = 0, dilation: Any = 1,
                    ceil_mode: bool = False, return_indices: bool = False) -> Layer:
        _require(self.value.dim() == 4 and not return_indices)
        if (_pair(padding), _pair(dilation), ceil_mode) == ((0, 0), (1, 1), False):
            return MaxPool(_pair(kernel_size), _pair(stride or kernel_size))
        return _function("max_pool2d", kernel_size, stride, padding, dilation, ceil_mode)

    def _dropout(self, p: float = 0.5, training: bool = True, shape: tuple[int, ...] = ()) -> Layer | None:
        if not (training and p):
            return None
        _require(isinstance(p, float) and p < 1)
        return Dropout(p, shape or tuple(self.value.shape[1:]))

    def _dropout2d(self, p: float = 0.5, training: bool = True) -> Layer | None:
        _require(self.value.dim() == 4)
        return self._dropout(p, training, (self.value.shape[1], 1, 1))

    def _log_softmax(self, dim: int | None = None, _stacklevel: int = 3, dtype: Any = None) -> Layer:
        _require(self.value.dim() == 2 and dim in (1, -1, None) and dtype is None)
        return LOG_SOFTMAX

    def _reshape(self, name: str, *args: Any, **kwargs: Any) -> Layer | None:
        x = self.value
        if name == "flatten":
            _require((args[0] if args else kwargs["start_dim"]) % x.dim() > 0)
            out = x.flatten(*args, **kwargs)
        else:
            first, *others = args[0] if isinstance(args[0], (tuple, list)) else args
            _require(not kwargs and (first is BATCH or first == -1))
            out = x.reshape(1, *others)
        return None if out.shape == x.shape else FLATTEN if out.dim() == 2 else Reshape(tuple(out.shape[1:]))


def _function(name: str, *args: Any, **kwargs: Any) -> Layer:
    _require(not any(isinstance(value, (Tensor, _Opaque)) for value in (*args, *kwargs.values())))
    return Function(name, args, kwargs)


def _pair(value: Any) -> tuple[int, ...]:
    values = tuple(value) if isinstance(value, (tuple, list)) else (value,)
    return values * 2 if len(values) == 1 else values


def _require(condition: bool) -> None:
    if not condition:
        raise Untraceable
