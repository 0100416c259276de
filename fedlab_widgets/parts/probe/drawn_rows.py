"""Rows as a person can look at them: pictures, and answers to questions."""

from __future__ import annotations

import math

from torch import Tensor

SHADES = 99
WITHHELD = (("", "Not shown, because the run folder would hold your samples. Read the data with keep_rows=True."),)


def picture(x: Tensor) -> tuple[tuple[int, ...], ...]:
    """Shades of grey of x [c, H, W], from 0 to 1, as a view of images has them."""
    return tuple(tuple(row) for row in (x.mean(0).clamp(0, 1) * SHADES).round().long().tolist())


def person(x: Tensor, features: tuple[str, ...]) -> str:
    """The answer that stands out most of each question; numbers are left out, since the net sees them scaled.

    >>> import torch
    >>> person(torch.tensor([0.3, 0.0, 0.9]), ("age", "sex=Male", "sex=Female"))
    'sex: Female'
    """
    best: dict[str, tuple[float, str]] = {}
    for name, value in zip(features, x.flatten().tolist(), strict=False):
        question, told, answer = name.partition("=")
        if told:
            best[question] = max(best.get(question, (-math.inf, "")), (value, answer))
    return "\n".join(f"{question}: {answer}" for question, (_, answer) in best.items()) or "numbers only"
