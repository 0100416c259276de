"""How decision thresholds change class scores, in evaluation, in `Run.predict` and in exported models."""

from __future__ import annotations

import torch
from torch import Tensor

RANDOMISED = 5  # values of a randomised threshold: two offsets, two others, and the probability of the others
# Draws repeat so often per unit of the score. That is fine enough to be unrelated to the label, and coarse enough that
# rounding seldom changes one. It is not a round number, since scores in half precision are.
PERIODS = 161.803


def with_thresholds(scores: Tensor, offsets: Tensor | None) -> Tensor:
    """Add offsets [..., classes] to class scores [..., classes]; for two classes, they may be [..., RANDOMISED].

    The draw between two thresholds comes from the score's later digits. A sample thus gets the same decision in every
    batch and on every call, and an export needs no random generator.

    >>> scores = torch.stack([torch.zeros(1000), torch.linspace(-1, 1, 1000)], 1)
    >>> never_or_always = torch.tensor([0, -9, 0, 9, 0.3])
    >>> round(with_thresholds(scores, never_or_always).argmax(1).float().mean().item(), 2)
    0.3
    """
    if offsets is None:
        return scores
    if offsets.device != scores.device:  # an exported graph must not name a device
        offsets = offsets.to(scores)
    if scores.shape[-1] == 2 and offsets.shape[-1] == RANDOMISED:
        margin = scores[..., 1:].float() - scores[..., :1].float()
        draw = torch.remainder(margin * PERIODS, 1.0)
        offsets = torch.where(draw < offsets[..., 4:], offsets[..., 2:4], offsets[..., :2])
    return scores + offsets.to(scores.dtype)
