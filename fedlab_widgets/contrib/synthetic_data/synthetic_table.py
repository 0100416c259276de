from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Literal, Self

import torch
from pydantic import Field, field_validator
from torch import Tensor, nn

from ...core.data.client_data import Data
from ...core.spec.part import part
from ...core.spec.problem import PrivacyProblem, Problem
from ...core.world import World
from ...parts.net.base import Net
from . import EXAMPLE
from .marginals import Marginals
from .schema import bounds_text, from_table, parsed_bounds

RIDGE = 1.0
SURE = 4.0   # how far apart the outputs for "surely" and "surely not" lie


class Table(nn.Module):
    """Made-up rows: x [W, *inputs], their outcome y [W] and group [W]; and `marginals`, what they are to match."""

    marginals: Marginals

    def __init__(self, rows: int, inputs: torch.Size, outputs: int):
        super().__init__()
        self.x = nn.Parameter(torch.zeros(rows, *inputs))
        self.y, self.group = nn.Parameter(torch.zeros(rows)), nn.Parameter(torch.zeros(rows))
        self.outputs = outputs

    def forward(self, x: Tensor) -> Tensor:
        """What a linear classifier says that was trained on these rows, by least squares."""
        mine, new = (torch.nn.functional.pad(rows.flatten(1), (0, 1), value=1.0) for rows in (self.x, x))
        is_label = (self.y[:, None] - torch.arange(self.outputs, device=x.device)).abs() < 0.5
        gram = mine.mT @ mine + RIDGE * torch.eye(mine.shape[1], dtype=x.dtype, device=x.device)
        return SURE * (new @ torch.linalg.solve_ex(gram, mine.mT @ is_label.to(x))[0])


def marginals_of(world: World) -> Marginals:
    """What the table of a world is to match."""
    assert isinstance(world.net, Table)   # `misfits` sees to it
    return world.net.marginals


@part
class SyntheticTable(Net):
    """A table of synthetic samples as the model, evaluated through a classifier that is trained on it.

    Maps inputs [B, *inputs] to the outputs [B, outputs] of a linear classifier fitted to the table by least squares.
    The weights are x [rows, *inputs], y [rows] and group [rows], initialised uniformly at random. The table is fitted
    to marginals over `together` columns, including the outcome and the group. With `half_spaces` it is fitted to counts
    of the outcome on one side of random hyperplanes instead. Neither is differentiable.

    A numeric column has `bins` bins within its public `bounds`, and values outside fall into the outermost bins. Plain
    features without bounds range from -reach to reach. With privacy, your own table needs `bounds` for every numeric
    column, and `public_schema`.

    Raises BadInput for columns with more than 64 values, and for too many marginals. Source: Liu et al. (2023), for the
    synthetic dataset; the classifier is an addition.
    """

    from_setting = ()
    needs_classes = True

    rows: int = Field(500, ge=10, le=20_000, description="number of synthetic samples")
    together: Literal[1, 2, 3] = Field(2, description="number of columns per marginal")
    marginals: int | None = Field(None, ge=1, le=5000,
                                  description="number of marginals, starting with those that include the outcome; "
                                              "empty means all")
    half_spaces: int = Field(0, ge=0, le=5000,
                             description="instead of marginals: the number of random half-spaces of the numeric "
                                         "features in which outcomes are counted")
    bins: int = Field(10, ge=2, le=1000, description="number of bins per numeric column")
    reach: float = Field(2.5, gt=0, le=1e6,
                         description="features without bounds are clipped to plus or minus this value")
    bounds: str = Field("", description='public bounds or bin edges of numeric columns, in their own units: {"age": '
                                        '[0, 120], "income": [0, 20000, 50000, 500000]}')
    public_schema: bool = Field(False, description="confirm as public: each column's categories, and which columns "
                                                   "hold integers or have missing values")
    standardised: bool = Field(False, description="bin standardised numbers within reach instead; the synthetic data "
                                                  "then reveal each column's exact mean and standard deviation")

    @property
    def undoes_feature_scaling(self) -> bool:
        return not self.standardised

    @field_validator("bounds", mode="before")
    @classmethod
    def _valid_bounds(cls, bounds: Any) -> Any:
        text = bounds_text(bounds) if isinstance(bounds, Mapping) else bounds
        if isinstance(text, str):
            parsed_bounds(text)
        return text

    @classmethod
    def model_validate(cls, obj: Any, **options: Any) -> Self:
        """A spec that was saved before `bounds` existed keeps its bins."""
        if isinstance(obj, dict) and obj.keys() == {"rows", "together", "marginals", "half_spaces", "bins", "reach"}:
            obj = obj | {"standardised": True}
        return super().model_validate(obj, **options)

    def build(self, inputs: torch.Size, outputs: int) -> Table:
        return Table(self.rows, inputs, outputs)

    def warm(self, module: nn.Module, data: Data) -> None:
        assert isinstance(module, Table)
        m = module.marginals = Marginals.of(data, self.bins, self.reach, self.together, self.marginals,
                                            self.half_spaces, None if self.standardised else parsed_bounds(self.bounds))
        codes = torch.stack([torch.randint(c.values, (self.rows,)) for c in m.columns], dim=1)
        x, y, group = m.rows(codes)
        with torch.no_grad():
            for tensor, drawn in ((module.x, x.view_as(module.x)), (module.y, y), (module.group, group)):
                tensor.copy_(drawn)

    def moot(self, e: Any) -> dict[str, Any]:
        return {"together": 2, "marginals": None} if self.half_spaces else {}

    def misfits(self, e: Any) -> Iterator[str]:
        from .genetic_search import GeneticSearch  # which imports this

        if not isinstance(e.server, GeneticSearch):
            yield Problem(f"net = SyntheticTable has no gradient, but server = {e.server._title} does not search for "
                          "synthetic data",
                          "set server to 'genetic_search' and local to 'marginal_counts', or net to 'mlp'", "server")

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        if (plan.world.shards.group < 0).any():
            yield Problem("net = SyntheticTable needs each sample's group", "fill it in, or drop those samples", "task")
        if plan.ledger is not None and plan.ledger.noise_multiplier:
            yield from self.unprotected(plan.world)

    def unprotected(self, world: World) -> Iterator[str]:
        """What the synthetic data would reveal outside any epsilon, each with its fix."""
        if not from_table(world.task):
            return
        if self.standardised:
            yield PrivacyProblem(
                "net.standardised = True bins numbers by their exact mean and standard deviation, which the "
                "synthetic data reveal", "set it to False and give net.bounds", "net.standardised")
        elif not world.data.columns:
            yield PrivacyProblem("the columns of this task are not known in this process",
                                 "make the task again from its table")
        elif (unbounded := [c.name for c in marginals_of(world).columns if c.observed]) or not self.public_schema:
            needs = ", ".join(f"{name!r}: (low, high)" for name in unbounded)
            yield PrivacyProblem(
                "synthetic data would reveal ranges and categories that are read from the private table",
                "give bounds that do not depend on the data, and confirm that the categories are public: "
                f"net=fl.SyntheticTable({f'bounds={{{needs}}}, ' * bool(needs)}public_schema=True)")

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self) -> str:
        return f"a table of {self.rows:,} synthetic samples"
