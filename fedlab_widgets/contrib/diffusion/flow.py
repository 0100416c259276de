"""The straight way from a row to noise, and a net that knows its direction."""

from __future__ import annotations

import math
from typing import Any

import torch
from torch import Tensor, nn

WAVES = 4   # cosines by which a net is told the time


def noised(x: Tensor, noise: Tensor, t: Tensor) -> Tensor:
    """Rows x [..., F] at times t [..., 1] of their straight way to noise: 0 is the row, 1 the noise."""
    return (1 - t) * x + t * noise


def with_time(x: Tensor, t: Tensor) -> Tensor:
    """What a net reads of rows x [..., F] at times t [..., 1]: [..., F + WAVES]."""
    return torch.cat([x, (math.pi * t * torch.arange(1, WAVES + 1, dtype=x.dtype, device=x.device)).cos()], -1)


class Flow(nn.Module):
    """Rows [B, *inputs] -> outputs for their labels [B, K]; with times t [B, 1] -> (velocity [B, F], these outputs)."""

    def __init__(self, body: nn.Module, velocity: nn.Module, label: nn.Module):
        super().__init__()
        self.body, self.velocity, self.label = body, velocity, label

    def forward(self, x: Tensor, t: Tensor | None = None) -> Any:
        x = x.flatten(1)
        return self.at(x, torch.zeros_like(x[:, :1]))[1] if t is None else self.at(x, t)

    def at(self, x: Tensor, t: Tensor) -> tuple[Tensor, Tensor]:
        hidden = self.body(with_time(x, t))
        said = self.velocity(hidden)
        # Noise has all F dimensions, and would not pass through fewer hidden units: a multiple of x goes round them.
        return said[:, 1:] + said[:, :1] * x, self.label(hidden.detach())
