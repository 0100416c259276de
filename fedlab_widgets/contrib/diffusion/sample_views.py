"""Drawn rows beside real ones: as pictures where they are pictures, else as points."""

from __future__ import annotations

import torch
from torch import Tensor

from ...core.types import View

POINTS = 400
ACROSS = 100   # pixels of a line of pictures, about


def picture(x: Tensor, client: Tensor, real: Tensor, features: tuple[str, ...], shows_real: bool = True) -> View:
    """Of drawn rows x [rows, *inputs], whose experts [rows] finished them, and real rows [R, *inputs]."""
    x = x.nan_to_num()
    if x.dim() > 2:
        low, high = float(real.min()), float(real.max())
        sheets = {"drawn": _sheet(x, 3, low, high)} | ({"real": _sheet(real, 1, low, high)} if shows_real else {})
        return View("sheets", "Generated samples", "always from the same noise: only the model differs",
                    tuple(sheets), tuple(sheets.values()))
    x, client, real = x[:POINTS], client[:POINTS], real[:POINTS if shows_real else 0]
    sets = {"real": real} | {f"expert {i}" if i >= 0 else "drawn": x[client == i] for i in client.unique().tolist()}
    about = "one colour per expert" if int(client[0]) >= 0 else "from the global model"
    if x.shape[1] > 2:
        about += f"; of {x.shape[1]} features, showing {' and '.join(features[:2]) or 'the first two'}"
    return View("points", "Generated samples", about, tuple(sets),
                tuple([[round(at[0], 2), round(at[-1], 2)] for at in rows[:, :2].tolist()] for rows in sets.values()))


def _sheet(x: Tensor, lines: int, low: float, high: float) -> list[list[int]]:
    """The first pictures of x [rows, ..., H, W] as one, in greys from 0 to 99."""
    across = min(max(ACROSS // x.shape[-1], 6), len(x))
    x = x[:min(lines, len(x) // across) * across]
    grey = (x.reshape(len(x), -1, *x.shape[-2:]).mean(1) - low) / ((high - low) or 1)
    framed = torch.nn.functional.pad(99 * grey.clamp(0, 1), (0, 1, 0, 1)).round().long()
    return framed.unflatten(0, (-1, across)).transpose(1, 2).flatten(2).flatten(0, 1).tolist()
