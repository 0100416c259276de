"""One forward and backward pass for many samples. Under vmap each is a batch of its own, so none can affect another."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor
from torch.overrides import TorchFunctionMode

from ..data.model_io import map_tensors, tensors_in
from .factored_gradients import Gradients, combined
from .sample_axes import mapped_over
from .sample_masks import SampleMasks
from .sample_operators import SampleOperators

SampleLoss = Callable[..., tuple[Tensor, Tensor]]  # of a batch of one: the value to minimise, and the loss to record


class SamplePass:
    """The forward pass of N samples. It raises an exception if vmap cannot compute what a loop would.

    Args:
        loss: The loss of one sample.
        weights: The trained tensors that it uses.
        arguments: Its arguments for all samples: each tensor is [N, ...], or [C, N / C, ...] with `stacked`.
        masks: As in `SampleOperators`.
        criteria: As in `SampleOperators`.
        stacked: The values [C, ...] that the weights have at each of C clients.

    Attributes:
        losses: The losses [N] to record.
        size: As in `SampleOperators`.
    """

    def __init__(
        self,
        loss: SampleLoss,
        weights: Sequence[Tensor],
        arguments: tuple[Any, ...],
        masks: Sequence[SampleMasks],
        criteria: TorchFunctionMode | None,
        stacked: Sequence[Tensor] = (),
    ):
        depth = 2 if stacked else 1
        sizes = next(tensors_in(arguments)).shape[:depth]
        # A copy, since a model may change its inputs in place.
        batches = map_tensors(lambda tensor: tensor.unsqueeze(depth).clone(), arguments)
        pairs = zip(weights, stacked or weights, strict=True)
        values = {id(weight): value.detach().requires_grad_() for weight, value in pairs}
        versions = [value._version for value in values.values()]
        with mapped_over(sizes) as axes:
            batch = map_tensors(axes.hidden, batches)
            with SampleOperators(axes, values, masks, criteria) as operators:
                results = loss(*batch)
            self.objectives, losses = map(axes.exposed, results)
        if operators.has_failed:
            raise NotImplementedError("the loss caught an exception that vmap may have caused")
        if versions != [value._version for value in values.values()]:
            raise NotImplementedError("the loss changed a weight")
        self.weights = weights
        self.losses = losses.detach().reshape(sizes.numel())
        self.size = operators.size
        self.uses = operators.uses

    def gradients(
        self, dtype: torch.dtype, scales: Tensor | None = None, padding: Tensor | None = None
    ) -> list[Gradients | None]:
        """The gradients of each weight, or None if it is unused.

        Args:
            dtype: Their type.
            scales: Factors [N] that apply only during the backward pass, which can then be repeated.
            padding: Marks the samples [N] whose gradients are set to zero.
        """

        def prepared(values: Tensor) -> Tensor:
            if values.dtype != dtype and values.is_floating_point():
                values = values.to(dtype)
            return values if padding is None else values.masked_fill(padding.view(-1, *[1] * (values.dim() - 1)), 0)

        count = len(self.weights)
        total = (self.objectives if scales is None else self.objectives.flatten() * scales).sum()
        sources: list[Any] = [*self.weights, *(use.outputs for use in self.uses)]
        found = torch.autograd.grad(total, sources, retain_graph=scales is not None, allow_unused=True)
        if any(gradient is not None for gradient in found[:count]):
            raise NotImplementedError("a weight was used out of sight of `SampleOperators`, as in TorchScript")
        terms: dict[int, list[Gradients]] = {id(weight): [] for weight in self.weights}
        for use, errors in zip(self.uses, found[count:], strict=True):
            if errors is None:
                continue
            errors = prepared(errors.reshape(self.losses.numel(), -1))
            if scales is not None:
                errors = errors / scales[:, None]
            for key, term in zip(use.weights, use.gradients(errors, *map(prepared, use.inputs)), strict=True):
                terms[key].append(term)
        return [combined(terms[id(weight)]) if terms[id(weight)] else None for weight in self.weights]
