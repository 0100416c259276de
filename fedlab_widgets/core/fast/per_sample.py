"""The sum of clipped per-sample gradients of a chain of layers, from one forward and one backward pass over a batch."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn

from ..layout import Layout
from ..threads import map_on_idle_cores
from .conv_net import ConvBlock, ConvNet, Convolution, Dropout, Layer, Linear, Weights, channels_last, cross_entropy
from .sample_masks import SampleMasks, drawn

BLOCK = 80      # samples that go through the model at once, so that their activations stay in the cache ...
HELD = 2**24    # ... and the values of per-sample gradients that a block may hold
SMALL = 2**14   # weights of fused convolutions, up to which blocks are doubled: Python costs more than the cache saves


class _Gradients(NamedTuple):
    """The per-sample gradients of one parameter: their squared norms [B], and their sum for given factors [B]."""

    squares: Tensor
    weighted: Callable[[Tensor], Tensor]


def clipped_gradient(net: ConvNet, layout: Layout, w: Tensor, x: Tensor, y: Tensor, clip: float,
                     dropout: SampleMasks | None = None, factors: Tensor | None = None) -> tuple[Tensor, Tensor]:
    """Clip the gradient of each sample's cross-entropy to norm `clip`, and sum the results.

    The blocks depend on the model and the number of samples alone and are added in order, so the number of threads
    does not change the result.

    Args:
        net: The layers.
        layout: Where their parameters are in `w`.
        w: The flat model [P].
        x: Inputs [B, ...].
        y: Class labels [B].
        clip: The maximum norm.
        dropout: The source of dropout masks, in place of torch's generator.
        factors: Multiply the clipped gradients, [B].

    Returns:
        The summed gradient [P] and the summed loss.
    """
    total, loss, weights, layers = torch.zeros_like(w), w.new_zeros(()), layout.views(w), net.unfused
    if not len(x):
        return total, loss
    masks = _masks(net, x, dropout) if net.is_random else {}
    held = sum(weights[layer.weight].numel() for layer in layers if isinstance(layer, Convolution))
    count = -(-len(x) // max(1, min(BLOCK, HELD // max(held, 1))))
    layers = ConvNet.of_layers(layers, per_sample=True).layers
    if count > 2 and held <= SMALL and not any(isinstance(layer, Convolution) for layer in layers):
        count = -(-count // 2)
    count = min(count + count % 2 if count > 1 else 1, len(x))   # an even number keeps two cores equally busy

    def block(i: int) -> tuple[Weights, Tensor]:
        some = slice(i * len(x) // count, (i + 1) * len(x) // count)
        masked = weights | {key: mask[some] for key, mask in masks.items()}
        return _block(layers, masked, x[some], y[some], clip, 1.0 if factors is None else factors[some])

    into = layout.views(total)
    for sums, summed in map_on_idle_cores(block, range(count)):
        loss += summed
        for name, value in sums.items():
            into[name].add_(value)
    return total, loss


def _masks(net: ConvNet, x: Tensor, source: SampleMasks | None) -> Weights:
    if source is None:
        each = [net.masks(1, x) for _ in x]   # in the order of a loop over the samples
        return {key: torch.cat([masks[key] for masks in each]) for key in each[0]}
    masks = {}
    for call, layer in enumerate(layer for layer in net.layers if isinstance(layer, Dropout)):
        kept = drawn([source], call, (len(x), *layer.shape), 1 - layer.rate, x.device)[0]
        masks[layer.key] = kept.to(x.dtype).div_(1 - layer.rate)
    return masks


@torch.no_grad()
def _block(layers: tuple[Layer, ...], w: Weights, x: Tensor, y: Tensor, clip: float,
           scale: Tensor | float) -> tuple[Weights, Tensor]:
    seen: list[Any] = []
    for layer in layers:
        x, kept = layer.forward(w, x)
        if isinstance(layer, ConvBlock) and kept[1] is None:   # it has no kernel
            seen += zip(layer.parts, kept[0], strict=True)
        else:
            seen.append((layer, kept))
    d, loss = cross_entropy(x, y, x.new_ones(len(x)))
    found: dict[str, _Gradients] = {}
    first = next(i for i, (layer, _) in enumerate(seen) if isinstance(layer, (Convolution, ConvBlock, Linear)))
    for i in reversed(range(first, len(seen))):
        layer, kept = seen.pop()
        if isinstance(layer, Linear):
            found |= _of_linear(layer, kept[0], d)
            d = d @ w[layer.weight] if i > first else d
        elif isinstance(layer, Convolution):
            d = channels_last(d)
            found |= _of_convolution(layer, kept[0], kept[1], d)
            d = layer.gradients(kept, d, [True, False, False])[0] if i > first else d
        elif isinstance(layer, ConvBlock):
            (inputs, weight, *pooled), compiled = kept
            each, shift = d.new_empty(*d.shape[:2], *weight.shape[2:], weight.shape[1]), d.new_empty(d.shape[:2])
            below = torch.empty_like(inputs) if i > first else None
            compiled("backward", len(d), inputs, weight, *pooled, channels_last(d), 1.0, each, shift, below, True)
            found |= _of_filters(layer.conv, each, shift)
            d = d if below is None else below
        else:
            d = layer.back(w, {}, 0.0, kept, d, True)
    norms = torch.stack([each.squares for each in found.values()]).sum(0).sqrt()
    factors = (clip / norms.clamp(min=1e-30)).clamp(max=1) * scale
    return {name: each.weighted(factors) for name, each in found.items()}, loss


def _of_linear(layer: Linear, x: Tensor, d: Tensor) -> dict[str, _Gradients]:
    """A sample's gradient is the outer product of d and x, so its norm is |d| |x| and it need not be formed."""
    found = {layer.weight: _Gradients(_squares(d) * _squares(x), lambda factors: (d * factors[:, None]).T @ x)}
    return found if layer.bias is None else found | {layer.bias: _explicit(d)}


def _of_convolution(layer: Convolution, x: Tensor, weight: Tensor, d: Tensor) -> dict[str, _Gradients]:
    """A sample's gradient is the product of its errors [filters, positions] and its patches [positions, filter]."""
    (top_pad, left_pad), groups, batch = layer.padding, layer.groups, len(x)
    patches = x.permute(0, 2, 3, 1)
    if top_pad or left_pad:
        patches = nn.functional.pad(patches, (0, 0, left_pad, left_pad, top_pad, top_pad))
    for axis, size, stride, dilation in zip((1, 2), weight.shape[2:], layer.stride, layer.dilation, strict=True):
        patches = patches.unfold(axis, dilation * (size - 1) + 1, stride)[..., ::dilation]
    positions = d.shape[2:].numel()
    patches = patches.unflatten(3, (groups, -1)).permute(0, 3, 1, 2, 5, 6, 4).reshape(batch * groups, positions, -1)
    each = torch.bmm(d.reshape(batch * groups, -1, positions), patches)
    return _of_filters(layer, each.view(batch, len(weight), *weight.shape[2:], -1), d.sum((2, 3)))


def _of_filters(layer: Convolution, each: Tensor, shift: Tensor) -> dict[str, _Gradients]:
    """From the gradients of the weight [B, filters, height, width, channels] and of the bias [B, filters]."""
    flat = _explicit(each)
    found = {layer.weight: flat._replace(weighted=lambda factors: flat.weighted(factors).permute(0, 3, 1, 2))}
    return found if layer.bias is None else found | {layer.bias: _explicit(shift)}


def _explicit(each: Tensor) -> _Gradients:
    return _Gradients(_squares(each), partial(torch.tensordot, b=each, dims=1))


def _squares(each: Tensor) -> Tensor:
    return torch.linalg.vector_norm(each.flatten(1), dim=1).square()
