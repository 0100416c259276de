"""What a data set holds, as a little HTML: how many rows, of which labels, groups and clients, and the first of
them."""

from __future__ import annotations

from collections.abc import Sequence
from html import escape

import torch
from torch import Tensor

from ..core.data.client_data import Data, code_counts, load_batch
from ..core.data.scores import unscaled
from ..core.random.rng import seeded
from ..core.text import listed
from .html_table import Cell, Html, html_table
from .png import png

ROWS, COLUMNS, PICTURES, NAMED = 5, 8, 12, 10
LOOK = (".fl-rows{max-width:46rem;line-height:1.5}.fl-rows p{margin:4px 0}.fl-rows>div{overflow-x:auto}"
        ".fl-rows table{border-collapse:collapse;font-size:12px;font-variant-numeric:tabular-nums;margin:4px 0}"
        ".fl-rows :is(th,td){padding:2px 8px;text-align:right;white-space:nowrap;border-bottom:1px solid #8886;"
        "background:none}.fl-rows img{image-rendering:pixelated;height:48px;max-width:none}")


def data_html(title: str, data: Data) -> str:
    """title: what the data are called. The rows are shown as the model gets them."""
    shape = " × ".join(map(str, data.x.shape[1:]))
    training = len(data.training_rows)
    validation = f", {len(data.y) - training:,} validation samples" if training < len(data.y) else ""
    said = [f"{training:,} training samples{validation} and {len(data.test_y):,} test samples"
            + (f", each with {shape} features." if shape else "."),
            f"Labels: {_counted(data.labels, data.y.long())}." if data.kind == "classification" else
            "Task: language modelling." if data.kind == "language" else
            f"Task: {data.kind}. Model outputs: {data.outputs:,}."]
    if data.favourable is not None:
        said.append(f"Favourable label: {data.labels[data.favourable]}.")
    if len(data.groups) > 1:
        said.append(f"Groups: {_counted(data.groups, data.group)}.")
    if data.client is not None:
        clients = int(data.client.max()) + 1
        names = data.client_names or tuple(map(str, range(clients)))
        said.append(f"Clients: {_counted(names, data.client[data.client >= 0])}.")
    return (f"<style>{LOOK}</style><div class=fl-rows><p><b>{escape(title)}</b></p><p>{escape(' '.join(said))}</p>"
            f"<div>{_preview(data)}</div></div>")


def _preview(data: Data) -> str:
    """The first samples, if each is one tensor of a fixed shape."""
    if data.x.dim() < 2:
        return ""
    with seeded(0):
        x, y = load_batch(data.x, data.y, torch.arange(min(len(data.y), PICTURES)))
    if data.kind == "classification":
        targets = [data.labels[int(label)] for label in y]
    else:
        y = unscaled(y, data.target_mean, data.target_std) if data.target_std else y
        targets = [" × ".join(map(str, one.shape)) + " values" if one.numel() > COLUMNS else
                   ", ".join(f"{value:g}" for value in one.flatten().tolist()) for one in y]
    return _pictures(x, targets) if x.dim() == 4 else _table(data, x, targets)


def _counted(names: Sequence[str], of: Tensor) -> str:
    """ "no 600 (75 %), yes 200 (25 %)"; of many, the first ones."""
    counts = code_counts(of, len(names)).tolist()
    told = [f"{name} {n:,} ({100 * n / max(len(of), 1):.0f}%)" for name, n in zip(names, counts, strict=False)]
    return listed(told) if len(told) <= NAMED else f"{', '.join(told[:NAMED])} and {len(told) - NAMED:,} more"


def _table(data: Data, x: Tensor, targets: list[str]) -> str:
    """The first rows: label, group and client, then the first of their numbers."""
    x = x[:ROWS].flatten(1)
    names = data.features or tuple(map(str, range(x.shape[1])))
    beside = [("label" if data.kind == "classification" else "target", tuple(targets), torch.arange(len(x)))]
    if len(data.groups) > 1:
        beside.append(("group", (*data.groups, "–"), data.group))
    if data.client is not None:
        beside.append(("client", data.client_names, data.client))
    rows = [[*(called[int(of[i])] if called else int(of[i]) for _, called, of in beside), *(f"{v:.3g}" for v in row)]
            for i, row in enumerate(x[:, :COLUMNS].tolist())]
    more = f", first {COLUMNS} of {x.shape[1]:,} features" if x.shape[1] > COLUMNS else ""
    return html_table([*(b[0] for b in beside), *names[:COLUMNS]], rows, row_headers=False,
                      caption=f"The first samples, as the model receives them{more}")


def _pictures(x: Tensor, targets: list[str]) -> str:
    """The first pictures with their labels; of several channels their mean."""
    x = x.float().mean(1)
    low, high = float(x.min()), float(x.max())
    grey = ((x - low) / max(high - low, 1e-9) * 255).to(torch.uint8)
    cells = [Cell(Html(f'<img alt="" src="{png(one.tolist())}"><br>'), target)
             for one, target in zip(grey, targets, strict=False)]
    return html_table([], [cells], caption="The first images, with their labels", row_headers=False)
