import torch
from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.spec.part import part
from .base import Partition, Wrapper
from .indices import Indices


@part
class Natural(Partition):
    """Use the clients that the data define: one per value of the client column, or of another column.

    `column` selects a categorical column, such as workclass, occupation or native-country in Adult. Values that do not
    occur in the training set do not become clients. `assign` returns client indices [n].

    Raises BadInput if the data define no clients, or if the column is numeric or does not exist. Source: textbook; e.g.
    the natural splits of Caldas et al. (2018).
    """

    in_menu = "first"
    tag = "as the data name them"

    column: str | None = Field(None,
                               description="a categorical column whose values are the clients; empty means the "
                                           "dataset's own clients")

    def count(self, data):
        if self.column:
            return len(_values(data, self.column)[0])
        if data.client is None:
            raise BadInput("partition = Natural needs data that define their clients, and these do not; choose another "
                           "partition (iid, by group, dirichlet), or name the client column: partition.column for a "
                           "categorical column, the client column under Your file…, or client= in from_arrays and "
                           "from_file")
        return int(data.client.max()) + 1

    def assign(self, data, key):
        return _values(data, self.column)[1] if self.column else data.client

    def _assigns_alone(self, task, protects_persons):
        return True

    def assign_unlabelled(self, data, unlabelled):
        return None if self.column else unlabelled.client

    def assign_test(self, data: Data) -> Tensor | None:
        if not self.column:
            return data.test_client
        features = [data.features.index(f"{self.column}={value}") for value in _values(data, self.column)[0]]
        marks = data.test_x[:, features].cpu()
        return torch.where(marks.any(1), marks.argmax(1), -1)

    def phrase(self):
        return f"by {self.column}" if self.column else "by the dataset's natural partition"


def _values(data: Data, column: str) -> tuple[tuple[str, ...], Tensor]:
    """The values of a one-hot column that some row has, and which of them each row has [rows]."""
    at = [i for i, name in enumerate(data.features) if name.startswith(f"{column}=")]
    if not at:
        words = sorted({name.split("=")[0] for name in data.features if "=" in name})
        raise BadInput(f"partition.column = {column!r} is not a categorical column of this dataset; "
                       + (f"choose from {', '.join(words)}" if words else "it has none, so leave the field empty"))
    marks = data.x[:, at].cpu()
    there = marks.sum(0).nonzero().flatten()
    names = tuple(data.features[at[i]].partition("=")[2] for i in there.tolist())
    return names, torch.searchsorted(there, marks.argmax(1)).to(torch.int64)


def client_names(partition: Partition, data: Data) -> tuple[str, ...]:
    """The names that the data give the clients of this partition; () where its clients are its own, or have none."""
    if isinstance(partition, Wrapper):
        return client_names(partition.of, data)
    if isinstance(partition, Indices):
        return partition.names
    if not isinstance(partition, Natural):
        return ()
    return _values(data, partition.column)[0] if partition.column else data.client_names
