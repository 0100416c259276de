"""What torch's functions do under vmap, so that one backward pass keeps the samples' gradients apart.

Wherever a trained weight is an argument, each sample gets its own view of it. Unlike `functional_call`, this also
reaches tensors that a closure holds. Linear layers, convolutions and embeddings keep the shared weight, which is
faster, and their gradients follow from their inputs and errors.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn
from torch.autograd.graph import GradientEdge, get_gradient_edge
from torch.nn import functional as F
from torch.overrides import TorchFunctionMode

from .factored_gradients import Explicit, Gradients, Lookups, Products
from .recurrent_steps import CELLS, unrolled
from .sample_axes import SampleAxes, unmapped
from .sample_masks import SampleDropout, SampleMasks

# Tensors under vmap claim to need no gradient, so code that asks would take another branch than in plain PyTorch.
AUTOGRAD_PROPERTIES = {getattr(Tensor, name).__get__ for name in ("requires_grad", "grad", "grad_fn", "is_leaf")}
METADATA = {Tensor.dim, Tensor.size, Tensor.numel, Tensor.__len__, Tensor.is_floating_point} | {
    getattr(Tensor, name).__get__ for name in ("shape", "ndim", "dtype", "device")
}


class Use(NamedTuple):
    """One use of trained weights."""

    weights: tuple[int, ...]  # their ids
    inputs: tuple[Tensor, ...]  # [N, ...]
    outputs: GradientEdge  # unlike the tensor, it is not affected if that is changed in place
    gradients: Callable[..., tuple[Gradients, ...]]  # of the weights, from the outputs' errors [N, -1] and the inputs


class SampleOperators(SampleDropout):
    """The context of one call of a loss for N samples under vmap.

    Args:
        axes: The axes of vmap.
        values: The value of each trained weight by its id, [C, ...] for stacked clients. They require gradients.
        masks: The dropout masks of each client.
        criteria: A mode that handles the criteria with class weights. Entering it would slow every function down.

    Attributes:
        uses: The uses of the weights.
        size: An estimate of the values that a sample's activations and gradients hold.
        has_failed: Whether a function raised an exception, which the loss may have caught.
    """

    def __init__(
        self,
        axes: SampleAxes,
        values: dict[int, Tensor],
        masks: Sequence[SampleMasks],
        criteria: TorchFunctionMode | None,
    ):
        super().__init__(masks)
        self.axes = axes
        self.values = values
        self.criteria = criteria
        self.is_stacked = len(axes.sizes) > 1
        self.count = axes.sizes.numel()
        self.uses: list[Use] = []
        self.size = 0
        self.has_failed = False
        self._views: dict[int, Tensor] = {}
        self._used: set[int] = set()
        self._explicit: set[int] = set()

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if func in METADATA and not kwargs:
            return func(*args)
        try:
            result = self._result(func, types, args, kwargs or {})
        except Exception:
            self.has_failed = True
            raise
        if isinstance(result, Tensor):
            self.size += result.numel()
        return result

    def _result(self, func: Any, types: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        if func is F.linear:
            return self._linear(*args, **kwargs)
        if func is F.conv2d:
            return self._convolution(*args, **kwargs)
        if func is F.embedding:
            return self._embedding(*args, **kwargs)
        if func in CELLS:
            return unrolled(CELLS[func], self._linear, *self._own(args[:2]), *args[2:])
        if func is F.multi_head_attention_forward and hasattr(torch.overrides, "redispatch_function"):
            return super().__torch_function__(func, types, args, kwargs)
        if func in AUTOGRAD_PROPERTIES and isinstance(args[0], nn.Parameter):
            return func(*args)
        if func in AUTOGRAD_PROPERTIES or getattr(func, "__name__", "") in ("__set__", "register_hook"):
            raise NotImplementedError("the loss inspects or changes how gradients are computed")
        args = self._own(args)
        kwargs = {name: self._own(value) for name, value in kwargs.items()}
        if func is F.cross_entropy or func is F.nll_loss:
            return self._criterion(func, *args, **kwargs)
        return super().__torch_function__(func, types, args, kwargs)

    def _own(self, value: Any) -> Any:
        """An argument with the sample's views in the place of trained weights."""
        if type(value) in (tuple, list):
            return type(value)(map(self._own, value))
        key = id(value)
        if key not in self.values:
            return value
        if key not in self._views:
            with unmapped(), torch.enable_grad():
                shared = self.values[key][:, None] if self.is_stacked else self.values[key]
                views = shared.expand(*self.axes.sizes, *value.shape)
                self._record((value,), (), views, _of_view, is_explicit=True)
            self._views[key] = self.axes.hidden(views)
        return self._views[key]

    def _record(
        self,
        weights: tuple[Tensor, ...],
        inputs: tuple[Tensor, ...],
        outputs: Tensor,
        gradients: Callable[..., tuple[Gradients, ...]],
        is_explicit: bool,
    ) -> None:
        """Record a use. `is_explicit` says whether it forms each sample's gradient of the first weight."""
        key = id(weights[0])
        if (is_explicit or key in self._used) and key not in self._explicit:
            self._explicit.add(key)
            self.size += weights[0].numel()
        self._used.add(key)
        if outputs.requires_grad:
            self.uses.append(Use(tuple(map(id, weights)), inputs, get_gradient_edge(outputs), gradients))

    def _linear(self, input: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
        self.size += 3 * input.shape[:-1].numel() * weight.shape[0]  # for the errors, and a recurrent layer's gates
        if id(weight) not in self.values or weight.dim() != 2:
            return F.linear(*self._own((input, weight, bias)))
        if bias is not None and (id(bias) not in self.values or bias.shape != weight.shape[:1]):
            outputs = self._linear(input, weight)
            return outputs + self._own(bias).to(outputs.dtype)
        weights = (weight,) if bias is None else (weight, bias)
        values = [self.values[id(each)] for each in weights]
        inputs = self.axes.exposed(self._own(input))
        with unmapped():
            rows = inputs.reshape(*self.axes.sizes[:-1], -1, inputs.shape[-1])
            outputs = _stacked_linear(rows, *values) if self.is_stacked else F.linear(rows, *values)
            rows = rows.detach().reshape(self.count, -1, rows.shape[-1]).to(outputs.dtype)
            gradients = partial(_of_linear, bias is not None)
            self._record(weights, (rows,), outputs, gradients, is_explicit=rows.shape[1] > 1)
            outputs = outputs.view(*inputs.shape[:-1], -1)
        return self.axes.hidden(outputs)

    def _convolution(
        self,
        input: Tensor,
        weight: Tensor,
        bias: Tensor | None = None,
        stride: Any = 1,
        padding: Any = 0,
        dilation: Any = 1,
        groups: int = 1,
    ) -> Tensor:
        options = stride, padding, dilation, groups
        weights = (weight,) if bias is None else (weight, bias)
        has_pairs = all(isinstance(option, tuple) and len(option) == 2 for option in options[:3])
        is_trained = all(id(each) in self.values for each in weights)
        if self.is_stacked or input.shape[:-3] != (1,) or not (has_pairs and is_trained):
            return F.conv2d(self._own(input), self._own(weight), self._own(bias), *options)
        inputs = self.axes.exposed(self._own(input))
        with unmapped():
            images = inputs.squeeze(1)
            outputs = F.conv2d(images, self.values[id(weight)], self.values.get(id(bias)), *options)
            self.size += outputs.shape[2:].numel() * weight.shape[1:].numel() * groups  # the patches
            gradients = partial(_of_convolution, bias is not None, weight.shape, options)
            self._record(weights, (images.detach().to(outputs.dtype),), outputs, gradients, is_explicit=True)
            outputs = outputs.unsqueeze(1)
        return self.axes.hidden(outputs)

    def _embedding(self, input: Tensor, weight: Tensor, padding_idx: int | None = None, **options: Any) -> Tensor:
        if options["max_norm"] is not None or options["scale_grad_by_freq"]:
            raise NotImplementedError("these options would see the tokens of all samples")
        vocabulary = weight.shape[0]
        # Under vmap, a token beyond the vocabulary would read another sample's table instead of raising an error.
        input = input.where((input >= 0) & (input < vocabulary), -vocabulary * self.count)
        outputs = self._looked_up(input, weight) if id(weight) in self.values else F.embedding(input, weight)
        if padding_idx is None:
            return outputs
        is_padding = input == padding_idx % vocabulary  # vmap's own rule would ignore only the first sample's
        return torch.where(is_padding[..., None], outputs.detach(), outputs)

    def _looked_up(self, input: Tensor, weight: Tensor) -> Tensor:
        vocabulary, width = weight.shape
        self.size += input.numel() ** 2
        tokens = self.axes.exposed(input)
        with unmapped():
            table = self.values[id(weight)].reshape(-1, width)
            offsets = torch.arange(0, len(table), vocabulary, device=table.device)  # of each client's rows
            rows = tokens.reshape(len(offsets), -1) + offsets[:, None]
            outputs = table.index_select(0, rows.flatten())
            gradients = partial(_of_embedding, vocabulary)
            self._record((weight,), (tokens.reshape(self.count, -1),), outputs, gradients, is_explicit=False)
            outputs = outputs.view(*tokens.shape, width)
        return self.axes.hidden(outputs)

    def _criterion(self, func: Any, input: Tensor, target: Tensor, **options: Any) -> Tensor:
        """Cross-entropy or the negative log-likelihood, which vmap would compute in a dozen steps in Python."""
        if options["weight"] is not None and self.criteria is not None:
            return self.criteria.__torch_function__(func, (), (input, target), options)
        is_ordinary = all(options[name] is None for name in ("weight", "size_average", "reduce"))
        if not is_ordinary or target.shape != (1,) or input.shape[:-1] != (1,):
            return func(input, target, **options)
        scores, labels = self.axes.exposed(input), self.axes.exposed(target)
        with unmapped():
            losses = func(scores.reshape(self.count, -1), labels.flatten(), **options | {"reduction": "none"})
            losses = losses.view(labels.shape if options["reduction"] == "none" else self.axes.sizes)
        return self.axes.hidden(losses)

    def dropout(self, axes: int, x: Tensor, p: float, training: bool = True, inplace: bool = False) -> Tensor:
        self.size += 3 * x.numel()  # attention passes its weights through here
        return super().dropout(axes, x, p, training, inplace)

    def mask(self, shape: tuple[int, ...], p: float, device: torch.device) -> Tensor:
        with unmapped():
            masks = self.next_masks((self.axes.sizes[-1], *shape), p, device).view(*self.axes.sizes, *shape)
        return self.axes.hidden(masks)


def _stacked_linear(rows: Tensor, weights: Tensor, biases: Tensor | None = None) -> Tensor:
    return torch.bmm(rows, weights.mT) if biases is None else torch.baddbmm(biases[:, None], rows, weights.mT)


def _of_view(errors: Tensor) -> tuple[Gradients, ...]:
    return (Explicit(errors),)


def _of_linear(has_bias: bool, errors: Tensor, inputs: Tensor) -> tuple[Gradients, ...]:
    count, positions, _ = inputs.shape
    products = Products(inputs, errors.view(count, positions, -1))
    if not has_bias:
        return (products,)
    return products, Explicit(errors if positions == 1 else products.errors.sum(1))


def _of_convolution(
    has_bias: bool, shape: torch.Size, options: tuple[Any, ...], errors: Tensor, images: Tensor
) -> tuple[Gradients, ...]:
    """A sample's gradient is the product of its errors [filters, positions] and its patches [positions, filter]."""
    strides, (top, left), dilations, groups = options
    count, filters = len(errors), shape[0]
    patches = F.pad(images, (left, left, top, top)) if top or left else images
    for axis, size, stride, dilation in zip((2, 3), shape[2:], strides, dilations, strict=True):
        patches = patches.unfold(axis, dilation * (size - 1) + 1, stride)[..., ::dilation]
    patches = patches.permute(0, 1, 4, 5, 2, 3).reshape(count * groups, shape[1:].numel(), -1)
    products = torch.bmm(errors.reshape(count * groups, filters // groups, -1), patches.mT)
    of_weight = Explicit(products.view(count, -1))
    return (of_weight, Explicit(errors.view(count, filters, -1).sum(2))) if has_bias else (of_weight,)


def _of_embedding(vocabulary: int, errors: Tensor, tokens: Tensor) -> tuple[Gradients, ...]:
    return (Lookups(tokens, errors.view(*tokens.shape, -1), vocabulary),)
