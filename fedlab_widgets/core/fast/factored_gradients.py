"""The gradients of one weight for N samples, in forms that are smaller than N copies of it.

Each form has `norms()`, of shape [N], and `sums(factors)`. For factors [G, k] with G * k = N, that returns
the weighted sums [G, size of the weight] of each k consecutive samples.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import torch
from torch import Tensor


class Explicit(NamedTuple):
    """Any gradients."""

    values: Tensor  # [N, size of the weight]

    def norms(self) -> Tensor:
        return _norms(self.values)

    def sums(self, factors: Tensor) -> Tensor:
        if factors.shape[0] == 1:
            return factors @ self.values
        return torch.bmm(factors[:, None], self.values.unflatten(0, factors.shape))[:, 0]


class Products(NamedTuple):
    """Those of a linear layer: outer products of errors and inputs, summed over T positions."""

    inputs: Tensor  # [N, T, in]
    errors: Tensor  # [N, T, out]

    def norms(self) -> Tensor:
        assert self.inputs.shape[1] == 1, "`combined` forms the gradients of several positions"
        return _norms(self.inputs) * _norms(self.errors)

    def sums(self, factors: Tensor) -> Tensor:
        errors = self.errors * factors.reshape(-1, 1, 1)
        errors = errors.reshape(factors.shape[0], -1, errors.shape[-1])
        inputs = self.inputs.reshape(factors.shape[0], -1, self.inputs.shape[-1])
        return torch.bmm(errors.mT, inputs).flatten(1)


class Lookups(NamedTuple):
    """Those of an embedding: each position's error belongs to the row of its token."""

    tokens: Tensor  # [N, T]
    errors: Tensor  # [N, T, width]
    vocabulary: int

    def norms(self) -> Tensor:
        same = (self.tokens[:, :, None] == self.tokens[:, None]).to(self.errors.dtype)
        rows = torch.bmm(same, self.errors)  # a token's row appears once for each of its positions
        return (rows.square().sum(2) / same.sum(2)).sum(1).sqrt()

    def sums(self, factors: Tensor) -> Tensor:
        groups = factors.shape[0]
        errors = self.errors * factors.reshape(-1, 1, 1)
        offsets = self.vocabulary * torch.arange(groups, device=errors.device)
        rows = self.tokens.reshape(groups, -1) + offsets[:, None]
        total = errors.new_zeros(groups * self.vocabulary, errors.shape[-1])
        return total.index_add_(0, rows.flatten(), errors.flatten(0, 1)).view(groups, -1)


Gradients = Explicit | Products | Lookups


def explicit(gradients: Gradients) -> Tensor:
    """The gradients as a matrix [N, size of the weight]."""
    if isinstance(gradients, Explicit):
        return gradients.values
    return gradients.sums(gradients.errors.new_ones(len(gradients.errors), 1))


def combined(uses: Sequence[Gradients]) -> Gradients:
    """The sum of the gradients from all uses of a weight, as in tied layers or the steps of a recurrent one."""
    terms: list[Gradients] = [use for use in uses if not isinstance(use, Products)]
    products = [use for use in uses if isinstance(use, Products)]
    if len(products) > 1:
        inputs = torch.cat([use.inputs for use in products], 1)
        errors = torch.cat([use.errors for use in products], 1)
        products = [Products(inputs, errors)]
    for use in products:
        terms.append(use if use.inputs.shape[1] == 1 else Explicit(explicit(use)))
    first, *others = terms
    return Explicit(sum(map(explicit, others), explicit(first))) if others else first


def _norms(values: Tensor) -> Tensor:
    return torch.linalg.vector_norm(values, dim=tuple(range(1, values.dim())))
