"""Checks of lesson 7, *Gradient leakage and secure aggregation*."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import torch

from ...core.types import Block, PartState, UpdateLayout
from ...parts.encode.secure_sum import SecureAggregation
from ..expect import as_array, close, expect, in_short

UPDATES, MASKS = (4, 3, 2), (100, 2000, 30000)
KNOWS = {"A": ("mask_ab", "mask_ac"), "B": ("mask_ab", "mask_bc"), "C": ("mask_ac", "mask_bc")}


def rebuild(answer: Callable) -> str | None:
    """`rebuild(w_changes, b_changes)`, also where some units are inactive."""
    for picture, b_changes in (([1, 3, 0], [-0.2]), ([1, 3, 0], [0.5, -0.25]), ([0, 2, 4, 1], [0, 0, -0.1, 0])):
        if wrong := expect(answer, (np.outer(b_changes, picture), np.array(b_changes)), picture, "the input was"):
            return wrong
    return None


def hide(answer: Callable) -> str | None:
    """`hide(a, b, c, mask_ab, mask_ac, mask_bc)`: who uses which mask is seen from what a larger mask changes."""
    if wrong := expect(answer, (*UPDATES, 0, 0, 0), UPDATES, "with masks of 0 it should be"):
        return wrong
    sent = as_array(answer(*UPDATES, *MASKS))
    for i, name in enumerate(("mask_ab", "mask_ac", "mask_bc")):
        larger = [mask + (i == j) for j, mask in enumerate(MASKS)]
        for client, change in zip(KNOWS, as_array(answer(*UPDATES, *larger)) - sent, strict=True):
            if change and name not in KNOWS[client]:
                return f"{client} uses {name}, which it does not know"
            if not change and name in KNOWS[client]:
                return f"{client} does not use {name}; it needs both masks that it knows"
    if sent.sum() != sum(UPDATES):
        return (f"with masks {in_short(MASKS)} the three numbers add up to {sent.sum():g}, and the updates to "
                f"{sum(UPDATES)}; of two clients that share a mask, one adds it and the other subtracts it")
    return None


def secure_aggregation(answer: Callable) -> str | None:
    """The class `MaskedSum` against the built-in codec's fixed-point sum, without and with dropouts."""
    generator, clients, modulus = torch.Generator().manual_seed(0), range(5), 2**32
    updates = torch.randn(len(clients), 6, generator=generator, dtype=torch.float64)
    masks = {(k, j): torch.randint(modulus, (6,), generator=generator) for k in clients for j in clients if k < j}
    masks |= {(j, k): mask for (k, j), mask in masks.items()}
    protocol, codec, space = answer(), SecureAggregation(), UpdateLayout((Block("update", 6),))
    arrays, _ = codec.encode(updates.clone(), space, torch.zeros(len(clients), dtype=torch.int64), PartState())
    messages = {}
    for k in clients:
        shared = {j: masks[k, j].clone() for j in clients if j != k}
        right = (arrays["sum"][k].long() + sum(mask if k < j else -mask for j, mask in shared.items())) % modulus
        messages[k] = torch.from_numpy(as_array(protocol.mask(k, updates[k].clone(), shared)))
        if messages[k].tolist() != right.tolist():
            return (f"client {k} should send {in_short(right[:2])} in its first two coordinates, but sends "
                    f"{in_short(messages[k].flatten()[:2])}. Round to int64 first, then apply the masks modulo 2**32")
    for dropped in ((), (2,), (0, 3)):
        survivors = [k for k in clients if k not in dropped]
        found = protocol.unmask({k: messages[k].long() for k in survivors},
                                {(k, j): masks[k, j].clone() for k in survivors for j in dropped})
        right = codec.decode(arrays, space)[survivors].sum(0)
        if not close(found, right, atol=1e-5):
            advice = ("Remove each recovered mask with the sign that the surviving client gave it" if dropped else
                      "After the modulo, values of 2**31 and above stand for negative numbers")
            return (f"with dropped clients {in_short(dropped)} it returns {in_short(found)}, but the built-in sum is "
                    f"{in_short(right)}. {advice}")
    return None
