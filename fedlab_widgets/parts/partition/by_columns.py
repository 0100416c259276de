"""The partition of vertical federated learning."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any, ClassVar

import torch
from pydantic import Field, StrictStr
from torch import Tensor

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.spec.part import part
from ...core.spec.problem import Problem
from .base import Partition

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

# These slots act on model updates, or need a client's labels or its own whole model.
HORIZONTAL = ("distribute", "fairness", "personalise", "encode", "attack", "aggregate", "server", "probe")


@part
class ByColumns(Partition):
    """Vertical FL: all clients hold the same samples but different columns, and the server holds the labels.

    `clients` splits the columns in order into equal groups, and keeps the one-hot features of a column together. Images
    are cut into vertical strips. `columns` lists each client's columns instead, by name or by position on the inputs'
    last axis; the rest are not used. For joined tables, the default is one client for each party, with its columns. A
    client's loader yields its columns, and None for the labels.

    Raises BadInput for unknown or repeated columns, and with a horizontal method. Source: Yang et al. (2019).
    """

    label = "By columns (vertical)"
    needs_raw_inputs = True
    tag = "other features"
    splits_columns = True
    needs_rows: ClassVar[bool] = True   # the trained model cannot be rebuilt without the data's column names
    alternatives = (("clients", "columns"),)

    clients: int | None = Field(2, ge=1, le=1000, description="number of clients")
    columns: tuple[tuple[int | StrictStr, ...], ...] | None = Field(
        None, min_length=1, title="columns by client",
        description="the names or positions of each client's columns; in the lab, as in age, race; occupation")

    def count(self, data: Data) -> int:
        return len(self.column_names(data))

    def holdings(self, data: Data) -> int:
        return 1

    def assign(self, data: Data, key: Tensor) -> Tensor:
        return torch.zeros(len(data.y), dtype=torch.int64)

    def column_names(self, data: Data) -> tuple[tuple[int | str, ...], ...]:
        """Return the names, or else the positions, of each client's columns."""
        if not isinstance(data.x, Tensor) or data.x.dim() < 2:
            raise BadInput("partition = ByColumns needs the inputs as one tensor; use a table or fl.from_arrays")
        names = [*_positions(data)]
        if self.columns is not None:
            return self._checked(self.columns, data)
        parties: dict[str | None, list[str]] = {}
        for column in data.columns:
            parties.setdefault(column.get("party"), []).append(column["name"])
        if parties and None not in parties and self.clients in (None, ByColumns().clients, len(parties)):
            return tuple(map(tuple, parties.values()))
        if (clients := self.clients or 1) > len(names):
            raise BadInput(Problem(f"partition.clients = {clients} exceeds the {len(names)} columns", "use fewer",
                                   "partition.clients", [{"partition.clients": len(names)}]))
        return tuple(tuple(names[i] for i in some) for some in torch.arange(len(names)).tensor_split(clients))

    def _checked(self, columns: tuple[tuple[int | str, ...], ...], data: Data) -> tuple[tuple[int | str, ...], ...]:
        known, width, taken = _positions(data), data.x.shape[-1], set[int]()
        if not all(columns):
            raise BadInput(f"partition.columns has no column for client {columns.index(())}; give it one, or remove it")
        for name in (name for names in columns for name in names):
            if name not in known and name not in range(width):
                names = "".join(f", {other!r}" for other in known if isinstance(other, str))
                raise BadInput(f"partition.columns has the unknown column {name!r}; use 0 to {width - 1}{names:.500}")
            if taken & (features := {*known.get(name, [name])}):   # type: ignore[list-item]
                raise BadInput(f"partition.columns has the column {name!r} twice; give it to one client")
            taken |= features
        return columns

    def seen(self, data: Data, owner: Tensor, key: Tensor) -> Data:
        known: dict[Any, Any] = _positions(data)
        return replace(data, client_columns=tuple(tuple(i for name in names for i in known.get(name, [name]))
                                                  for names in self.column_names(data)))

    def misfits(self, e: Experiment) -> Iterator[str]:
        if e.partition != self:
            yield Problem(f"partition = {e.partition._title} cannot contain by_columns", "use by_columns alone",
                          "partition", [{"partition": self}])
        elif not e.local.needs_columns:
            yield Problem(f"local = {e.local._title} needs whole samples with labels, but partition = ByColumns gives "
                          "each client only some columns", "set local to 'vertical' and net to 'joined'", "local",
                          [self.example() | {"name": "vertical", "local.batch": 128}])
        for slot in HORIZONTAL if e.local.needs_columns else ():
            value, default = getattr(e, slot), type(e).model_fields[slot].default
            if getattr(value, "name", value) != getattr(default, "name", default):
                yield Problem(f"{slot} has nothing to act on with partition = ByColumns, whose clients have no labels "
                              "and send no model updates", f"leave {slot} at its default", slot, [{slot: default}])

    def example(self) -> dict[str, Any]:
        return {"local": "fl.vertical", "net": "fl.joined"}

    def phrase(self) -> str:
        return "by columns: all clients held the same samples, and only the server held their labels"


def _positions(data: Data) -> dict[int | str, list[int]]:
    """The positions on the inputs' last axis that each column has become. Features "column=value" are one-hot."""
    names = ([column["name"] for column in data.columns for _ in column["features"]]
             or [feature.partition("=")[0] for feature in data.features])
    found: dict[int | str, list[int]] = {}
    for i in range(width := data.x.shape[-1]):
        found.setdefault(names[i] if len(names) == width else i, []).append(i)
    return found
