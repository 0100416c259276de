"""Rows as whole numbers, one a column, and marginals: how often the values of a few columns meet.

A row lies in one cell of every marginal, so that replacing it moves two counts of each by 1: sqrt(2 K) in all, where K
marginals are counted. Which columns and values there are is taken as public. A half-space is a marginal as well: of the
outcome among rows on one side of a plane through the numbers, with one cell more for those on the other.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import chain, combinations, islice
from math import comb, prod

import torch
from torch import Tensor

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.float64 import NO_FLOAT64
from .schema import Bounds, Column, bounded_columns, inferred_columns

MOST_VALUES, MOST_MARGINALS, MOST_CELLS = 64, 5000, 2_000_000


@dataclass(frozen=True, eq=False)
class Marginals:
    """J columns, of which the last are the outcome and, where there are several, the group; and K marginals of them.

    A row lies in cell first[k] + codes . strides[:, k] of marginal k, of `cells` in all; beyond the plane codes .
    planes[0][:, k] = planes[1][k], where there are any, it is first[k] + outside.
    """

    columns: tuple[Column, ...]
    strides: Tensor   # [J, K] float64, so that products are exact
    first: Tensor     # [K]
    cells: int
    reach: float
    planes: tuple[Tensor, Tensor] | None = None   # [J, K] and [K]
    outside: int = 0

    @classmethod
    def of(cls, data: Data, bins: int, reach: float, together: int, most: int | None,
           half_spaces: int = 0, bounds: Bounds | None = None) -> Marginals:
        """Those of `together` columns each, the outcome's first, `most` of them; or so many half-spaces, by torch's own
        random numbers. Without `bounds` all numbers are binned as features. Raises BadInput for too many."""
        inputs = inferred_columns(data, bins) if bounds is None else bounded_columns(data, bins, bounds)
        columns = [*inputs, Column("outcome", 0, 0, len(data.labels))]
        outcome = len(columns) - 1
        if len(data.groups) > 1:
            columns.append(Column("group", 0, 0, len(data.groups)))
        for column in columns:
            if column.values > MOST_VALUES and not column.number:
                raise BadInput(f"net = SyntheticTable: column {column.name!r} has {column.values:,} distinct values, "
                               f"but at most {MOST_VALUES} can be counted; merge the rare ones, or leave it out")
        if half_spaces:
            return cls._on_one_side(tuple(columns), outcome, half_spaces, reach, data.x.device)
        together, others = min(together, len(columns)), [j for j in range(len(columns)) if j != outcome]
        if (found := comb(len(columns), together)) > MOST_MARGINALS and most is None:
            raise BadInput(f"net.marginals: {len(columns)} columns give {found:,} marginals of {together} columns, but "
                           f"at most {MOST_MARGINALS:,} can be counted; set net.marginals to a smaller number")
        of = [*islice(chain(((*c, outcome) for c in combinations(others, together - 1)),
                            combinations(others, together)), most)]
        sizes = [prod(columns[j].values for j in c) for c in of]
        if sum(sizes) > MOST_CELLS:
            raise BadInput(f"net.together = {together}: the marginals have {sum(sizes):,} cells, but at most "
                           f"{MOST_CELLS:,} can be counted; lower net.together, net.bins or net.marginals")
        strides = torch.zeros(len(columns), len(of), dtype=torch.float64)
        for k, c in enumerate(of):
            for i, j in enumerate(c):
                strides[j, k] = prod(columns[other].values for other in c[i + 1:])
        first = torch.tensor([0, *sizes[:-1]]).cumsum(0)
        return cls(tuple(columns), strides, first, sum(sizes), reach).to(data.x.device)

    @classmethod
    def _on_one_side(cls, columns: tuple[Column, ...], outcome: int, count: int, reach: float,
                     device: torch.device) -> Marginals:
        """Of the outcome on one side of planes in random directions through random points."""
        numbers = torch.tensor([[c.number] for c in columns], dtype=torch.float64)
        if not numbers.any():
            raise BadInput("net.half_spaces needs a numeric column, but there is none; set it to 0 to use marginals")
        planes = numbers * torch.randn(len(columns), count, dtype=torch.float64)
        through = torch.rand(len(columns), count, dtype=torch.float64) * max(c.values for c in columns if c.number)
        strides, size = torch.zeros_like(planes), columns[outcome].values + 1
        strides[outcome] = 1
        drawn = planes, (planes * through).sum(0)
        return cls(columns, strides, torch.arange(count) * size, count * size, reach, drawn, size - 1).to(device)

    def to(self, device: torch.device) -> Marginals:
        if device.type == "mps":
            raise BadInput(NO_FLOAT64)
        planes = None if self.planes is None else (self.planes[0].to(device), self.planes[1].to(device))
        return replace(self, strides=self.strides.to(device), first=self.first.to(device), planes=planes)

    @property
    def count(self) -> int:
        return len(self.first)

    def only(self, kept: Tensor) -> Marginals:
        """The marginals where kept [K] is true; their cells keep their positions."""
        planes = None if self.planes is None else (self.planes[0][:, kept], self.planes[1][kept])
        return replace(self, strides=self.strides[:, kept], first=self.first[kept], planes=planes)

    def marginal_of_cells(self) -> Tensor:
        """The marginal [cells] that each cell belongs to."""
        return torch.bucketize(torch.arange(self.cells, device=self.first.device), self.first, right=True) - 1

    def codes(self, x: Tensor, y: Tensor, group: Tensor) -> Tensor:
        """Rows x [..., features], y and group [...] -> [..., J] int64, the number of each column's value."""
        found = []
        for c in (c for c in self.columns if c.width):
            some = x[..., c.at:c.at + c.width].double()
            if c.centres:
                code = torch.bucketize(some[..., 0].contiguous(), some.new_tensor(c.cuts), right=True)
                found.append(code if c.width == 1 else torch.where(some[..., 1] > 0.5, c.values - 1, code))
                continue
            each = (some[..., 0] + self.reach) * (c.values / (2 * self.reach)) if c.number else some[..., 0] > 0.5
            found.append(some.argmax(-1) if c.width > 1 else each.long().clamp(0, c.values - 1))
        return torch.stack([*found, y.long(), group.long()][:len(self.columns)], dim=-1)

    def rows(self, codes: Tensor) -> tuple[Tensor, Tensor, Tensor]:
        """The inverse: x, y and group, with a number in the middle of its range."""
        pieces = []
        for j, c in enumerate(self.columns):
            if c.centres:
                features = [*([centre, 0.0] for centre in c.centres), [0.0, 1.0]]   # the last: a missing value
                pieces.append(torch.tensor(features, dtype=torch.float64, device=codes.device)[codes[..., j], :c.width])
            elif c.width > 1:
                pieces.append(torch.nn.functional.one_hot(codes[..., j], c.values).double())
            elif c.width:
                value = codes[..., j:j + 1].double()
                pieces.append((value + 0.5) * (2 * self.reach / c.values) - self.reach if c.number else value)
        y, *more = codes[..., len(pieces):].unbind(-1)
        return torch.cat(pieces, dim=-1), y, more[0] if more else torch.zeros_like(y)

    def places(self, codes: Tensor) -> Tensor:
        """In which cell of each marginal rows lie: [..., J] -> [..., K] int64."""
        codes = codes.double()
        cell = codes @ self.strides
        if self.planes is not None:
            cell = torch.where(codes @ self.planes[0] <= self.planes[1], cell, self.outside)
        return cell.long() + self.first

    def counts(self, codes: Tensor, there: Tensor | None = None) -> Tensor:
        """How many rows [C, B, J] lie in each cell [C, cells] float64; `there` [C, B]: which of them are real."""
        places = self.places(codes)
        each = torch.ones_like(places, dtype=torch.float64)
        each = each if there is None else each * there[..., None]
        return each.new_zeros(len(codes), self.cells).scatter_add_(1, places.flatten(1), each.flatten(1))
