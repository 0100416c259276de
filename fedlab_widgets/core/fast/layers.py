"""The layers of a `Chain`, for C clients at once and without autograd. Activations have the shape [C, B, ...].

In a convolution the clients become groups of channels. On a CPU, images are stored channels-last, which is fastest.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional as F

Views = dict[str, Tensor]  # of flat models, by the parameter's name
AddWeighted = Callable[[Any, Tensor], None]  # adds per-sample gradients to a layer's tensors, with factors [C, B, 1]
NARROW = 16  # outputs below which a product in place takes up to five times as long as a separate one
_OPS = torch.ops.aten


def channels_last(t: Tensor) -> Tensor:
    """Images or filters in the memory format that is fastest on a CPU. Other tensors are returned as they are."""
    if t.dim() != 4 or t.device.type != "cpu":
        return t
    n, c, h, w = t.shape
    if t.stride() == (strides := (c * h * w, 1, c * w, c)):
        return t
    # With one channel, `contiguous` leaves the strides alone, and PyTorch then takes its slower path.
    return t.contiguous(memory_format=torch.channels_last).as_strided((n, c, h, w), strides)


def needs_channels_first(weight: Tensor, stride: tuple[int, ...] | None = None) -> bool:
    """Whether the gradient of this weight must not be computed channels-last. An unknown stride counts as a large one.

    For a strided 1 x 1 convolution with fewer input channels than a vector register holds, oneDNN writes past its
    buffer (uxlfoundation/oneDNN#6035). The process then crashes or hangs, or the gradient is wrong.
    """
    return weight.shape[2:] == (1, 1) and weight.shape[1] < 16 and stride != (1, 1)


def _merged(images: Tensor) -> Tensor:
    """[C, B, channels, H, W] -> [B, C * channels, H, W]. Between two layers on images, this copies nothing."""
    return channels_last(images.transpose(0, 1).flatten(1, 2))


def _separated(images: Tensor, clients: int) -> Tensor:
    return images.unflatten(1, (clients, -1)).transpose(0, 1)


def _squares(values: Tensor) -> Tensor:
    return torch.linalg.vector_norm(values, dim=2).square_()


class Layer:
    """A step of a chain. It has no state, so threads can share it."""

    def tensors(self, views: Views) -> Any:
        """Its own parameters among those of C models, in the form that the other methods take as `own` or `into`."""

    def forward(self, own: Any, x: Tensor) -> tuple[Tensor, Any]:
        """The outputs, and what the other methods take as `saved`."""
        raise NotImplementedError

    def backward(self, own: Any, saved: Any, d: Tensor) -> Tensor:
        """The gradient of the inputs, from that of the outputs."""
        raise NotImplementedError


@dataclass(frozen=True)
class Trained(Layer):
    """A layer with parameters, given by their names."""

    weight: str
    bias: str | None

    def add(self, into: Any, saved: Any, d: Tensor, alpha: float) -> None:
        """into += alpha * the gradient of the parameters."""
        raise NotImplementedError

    def per_sample(self, saved: Any, d: Tensor) -> tuple[Tensor, AddWeighted]:
        """The squared norms [C, B] of the samples' gradients, and the function that adds up those gradients."""
        raise NotImplementedError


class Linear(Trained):
    def tensors(self, views: Views) -> Any:
        weight = views[self.weight]
        return weight, weight.mT, None if self.bias is None else views[self.bias].unsqueeze(1)

    def forward(self, own: Any, x: Tensor) -> tuple[Tensor, Any]:
        _, transposed, bias = own
        return torch.bmm(x, transposed) if bias is None else torch.baddbmm(bias, x, transposed), x

    def backward(self, own: Any, saved: Any, d: Tensor) -> Tensor:
        return torch.bmm(d, own[0])

    def add(self, into: Any, saved: Any, d: Tensor, alpha: float) -> None:
        weight, _, bias = into
        if d.shape[2] < NARROW:
            weight.add_(torch.bmm(d.mT, saved), alpha=alpha)
        else:
            weight.baddbmm_(d.mT, saved, alpha=alpha)
        if bias is not None:
            bias.add_(d.sum(1, keepdim=True), alpha=alpha)

    def per_sample(self, saved: Any, d: Tensor) -> tuple[Tensor, AddWeighted]:
        """A gradient is the outer product of d and x, so its norm is |d| |x|.

        Source: Goodfellow (2015); "ghost clipping" in Li et al. (2022c).
        """
        # Across a transposed axis, `vector_norm` is several times slower.
        of_bias = _squares(d) if d.is_contiguous() else d.square().sum(2)
        of_inputs = _squares(saved)
        squares = of_bias * of_inputs if self.bias is None else torch.addcmul(of_bias, of_bias, of_inputs)
        return squares, lambda into, factors: self.add(into, saved, d * factors, 1.0)


@dataclass(frozen=True)
class Convolution(Trained):
    stride: tuple[int, ...]
    padding: tuple[int, ...]
    dilation: tuple[int, ...]
    groups: int

    def tensors(self, views: Views) -> Any:
        return views[self.weight], None if self.bias is None else views[self.bias]

    def forward(self, own: Any, x: Tensor) -> tuple[Tensor, Any]:
        clients, images, filters = x.shape[0], _merged(x), channels_last(own[0].flatten(0, 1))
        bias = None if self.bias is None else own[1].flatten()
        out = F.conv2d(images, filters, bias, self.stride, self.padding, self.dilation, clients * self.groups)
        return _separated(out, clients), (images, filters)

    def backward(self, own: Any, saved: Any, d: Tensor) -> Tensor:
        return _separated(self._gradients(saved, d, [True, False, False])[0], d.shape[0])

    def add(self, into: Any, saved: Any, d: Tensor, alpha: float) -> None:
        _, *found = self._gradients(saved, d, [False, True, self.bias is not None])
        for tensor, gradient in zip(into, found, strict=True):
            if tensor is not None:
                tensor.add_(gradient.unflatten(0, (d.shape[0], -1)), alpha=alpha)

    def _gradients(self, saved: Any, d: Tensor, wanted: list[bool]) -> tuple[Tensor, Tensor, Tensor]:
        """Those of the images, the filters and the bias, as far as they are wanted."""
        tensors, filters = [_merged(d), *saved], saved[1]
        if wanted[1] and needs_channels_first(filters, self.stride):  # `contiguous` would keep ambiguous strides
            tensors = [tensor.clone(memory_format=torch.contiguous_format) for tensor in tensors]
        geometry = self.stride, self.padding, self.dilation, False, [0, 0], d.shape[0] * self.groups
        return _OPS.convolution_backward(*tensors, [len(filters)], *geometry, wanted)

    def per_sample(self, saved: Any, d: Tensor) -> tuple[Tensor, AddWeighted]:
        """A gradient is the product of the errors [filters, positions] and the patches [positions, filter]."""
        (images, filters), (clients, batch) = saved, d.shape[:2]
        patches = self._patches(images, filters.shape[2:], clients)
        errors = d.reshape(len(patches), -1, patches.shape[1])
        each = torch.bmm(errors, patches).view(clients, batch, -1)
        of_bias = None if self.bias is None else d.sum((3, 4))

        def add(into: Any, factors: Tensor) -> None:
            weight = into[0].permute(0, 1, 3, 4, 2)
            weight.add_(torch.bmm(factors.mT, each).view(weight.shape))
            if of_bias is not None:
                into[1].add_((of_bias * factors).sum(1))

        return _squares(each) if of_bias is None else _squares(each) + _squares(of_bias), add

    def _patches(self, images: Tensor, size: torch.Size, clients: int) -> Tensor:
        """[C * B * groups, positions, height * width * channels of a filter]."""
        top, left = self.padding
        pixels = images.permute(0, 2, 3, 1)
        if top or left:
            pixels = F.pad(pixels, (0, 0, left, left, top, top))
        patches = pixels.unflatten(3, (clients, self.groups, -1)).permute(3, 0, 4, 1, 2, 5).flatten(0, 2)
        for axis, length, stride, dilation in zip((1, 2), size, self.stride, self.dilation, strict=True):
            patches = patches.unfold(axis, dilation * (length - 1) + 1, stride)[..., ::dilation]
        return patches.permute(0, 1, 2, 4, 5, 3).reshape(len(patches), patches.shape[1:3].numel(), -1)


@dataclass(frozen=True)
class MaxPool(Layer):
    size: tuple[int, ...]
    stride: tuple[int, ...]

    def forward(self, own: Any, x: Tensor) -> tuple[Tensor, Any]:
        images = _merged(x)
        out, places = _OPS.max_pool2d_with_indices(images, self.size, self.stride)
        return _separated(out, x.shape[0]), (images, places)

    def backward(self, own: Any, saved: Any, d: Tensor) -> Tensor:
        images, places = saved
        geometry = self.size, self.stride, [0, 0], [1, 1], False
        return _separated(_OPS.max_pool2d_with_indices_backward(_merged(d), images, *geometry, places), d.shape[0])


@dataclass(frozen=True)
class Pointwise(Layer):
    """An increasing activation whose slope follows from its output."""

    name: str
    NAMES = ("relu", "tanh", "sigmoid")

    def forward(self, own: Any, x: Tensor) -> tuple[Tensor, Any]:
        out = getattr(x, self.name)()
        return out, out

    def backward(self, own: Any, saved: Any, d: Tensor) -> Tensor:
        if self.name == "relu":
            return _OPS.threshold_backward.default(d, saved, 0)
        return d * (1 - saved * saved if self.name == "tanh" else saved * (1 - saved))


@dataclass(frozen=True)
class Reshape(Layer):
    shape: tuple[int, ...]  # of a sample

    def forward(self, own: Any, x: Tensor) -> tuple[Tensor, Any]:
        return x.reshape(*x.shape[:2], *self.shape), x.shape

    def backward(self, own: Any, saved: Any, d: Tensor) -> Tensor:
        return d.reshape(saved)


@dataclass(frozen=True)
class Dropout(Layer):
    """Takes its mask as `own`. Without one, as in evaluation, it does nothing."""

    rate: float
    shape: tuple[int, ...]  # of a sample's mask: [channels, 1, 1] drops whole channels

    def forward(self, own: Any, x: Tensor) -> tuple[Tensor, Any]:
        return x if own is None else x * own, None

    def backward(self, own: Any, saved: Any, d: Tensor) -> Tensor:
        return self.forward(own, d)[0]


@dataclass(frozen=True)
class Function(Layer):
    """Any other function of `torch.nn.functional` that has no weights. Autograd differentiates it."""

    name: str
    args: tuple[Any, ...]
    kwargs: dict[str, Any]

    def forward(self, own: Any, x: Tensor) -> tuple[Tensor, Any]:
        function = getattr(F, self.name)
        if x.dim() == 5:  # on images, all of them treat each channel separately
            return _separated(function(_merged(x), *self.args, **self.kwargs), x.shape[0]), x
        return function(x.flatten(0, 1), *self.args, **self.kwargs).unflatten(0, x.shape[:2]), x

    def backward(self, own: Any, saved: Any, d: Tensor) -> Tensor:
        x = saved.detach().requires_grad_()
        with torch.enable_grad():
            return torch.autograd.grad((self.forward(own, x)[0] * d).sum(), x)[0]


RELU = Pointwise("relu")
FLATTEN = Reshape((-1,))
LOG_SOFTMAX = Function("log_softmax", (1,), {})
