"""Penalties under DP-SGD.

A penalty on a batch's mean prediction lets one sample change the gradients of all others. Its tangent at the released
statistics does not: it charges each sample a price for its own prediction, which depends only on its group.
"""

from __future__ import annotations

import torch
from torch import Tensor


def linear_penalty(outputs: Tensor, group: Tensor, share: Tensor, prices: Tensor) -> Tensor:
    """The penalties [C] of outputs [C, B, K], at the prices [C, G K] of each group's predicted probabilities."""
    prices = prices.reshape(len(prices), -1, outputs.shape[-1]).gather(1, group[..., None].expand_as(outputs))
    return ((prices * outputs.softmax(-1)).sum(-1) * share).sum(1)


def parity_prices(table: Tensor) -> Tensor:
    """The prices [G K] that follow the gradient of the squared parity gap, from summed predictions [G, K].

    The gap is half the squared distance of two groups' mean predictions, averaged over the pairs of non-empty groups.
    """
    sizes, prices = table.sum(1, keepdim=True), torch.zeros_like(table)
    present = sizes[:, 0] > 0
    if (groups := int(present.sum())) > 1:
        means = table[present] / sizes[present]
        prices[present] = 2 * (means - means.mean(0)) / (groups - 1) * sizes.sum() / sizes[present]
    return prices.flatten()
