"""Which training samples belong to one person, for person-level differential privacy."""

from __future__ import annotations

from dataclasses import dataclass

import torch
from torch import Tensor

NO_IDS = (
    "local.unit = 'person' needs the ID of each sample's person, and the data have none (split_by_id=True marks "
    "only equal samples)",
    "name the ID column in split_by_id= or in a study's fl.Schema(id=...), or use unit='sample'",
)


@dataclass(frozen=True)
class Persons:
    """The persons of all clients, in the clients' order. An ID at two clients counts as a person at each.

    Attributes:
        counts: The number of persons at each client, [N].
        first: The position of each client's first person, [N].
        ids: The ID of each person.
        starts: Where each person's samples begin in `samples`, followed by the end of the last.
        samples: The indices of all training samples, person by person.
        sizes: For every sample, how many training samples its person has at that client; 1 if it is held out.
    """

    counts: Tensor
    first: Tensor
    ids: Tensor
    starts: Tensor
    samples: Tensor
    sizes: Tensor

    @classmethod
    def of(cls, ids: Tensor, offsets: Tensor, train: Tensor) -> Persons:
        """Group the `train` [N] samples from `offsets` [N] on by their `ids`. All are on the CPU."""
        client, within = range_positions(train)
        samples = offsets[client] + within
        stride = int(ids.max()) + 1
        keys, order = (client * stride + ids[samples]).sort(stable=True)
        keys, lengths = keys.unique_consecutive(return_counts=True)
        sizes = torch.ones_like(ids)
        sizes[samples[order]] = lengths.repeat_interleave(lengths)
        starts = torch.nn.functional.pad(lengths.cumsum(0), (1, 0))
        counts = (keys // stride).bincount(minlength=len(train))
        return cls(counts, counts.cumsum(0) - counts, keys % stride, starts, samples[order], sizes)

    @property
    def most_clients(self) -> int:
        """The largest number of clients at which one ID has training samples."""
        return int(self.ids.bincount().max())

    def batches(self, clients: Tensor, positions: Tensor) -> tuple[Tensor, Tensor]:
        """All samples of the persons at `positions` [S, B] of `clients` [S]. Positions beyond a client's are padding.

        Returns:
            The samples' indices, batch by batch and person by person, and their number in each batch, [S].
        """
        batch, column = (positions < self.counts[clients, None]).nonzero(as_tuple=True)
        persons = self.first[clients[batch]] + positions[batch, column]
        drawn, within = range_positions(self.starts[persons + 1] - self.starts[persons])
        return self.samples[self.starts[persons[drawn]] + within], batch[drawn].bincount(minlength=len(clients))


def person_shares(ids: Tensor) -> Tensor:
    """Weights for samples with these IDs that sum to 1 for each person.

    >>> person_shares(torch.tensor([7, 3, 7])).tolist()
    [0.5, 1.0, 0.5]
    """
    _, person, sizes = ids.unique(return_inverse=True, return_counts=True)
    return 1 / sizes[person].double()


def samples_per_id(ids: Tensor) -> float:
    """The size of the average sample's ID. At worst, a mean of these samples has so many times the usual variance.

    >>> samples_per_id(torch.tensor([7, 7, 7, 3]))
    2.5
    """
    return float(ids.unique(return_counts=True)[1].square().sum()) / max(len(ids), 1)


def range_positions(lengths: Tensor) -> tuple[Tensor, Tensor]:
    """For each item of consecutive ranges with these lengths: its range, and its position within that."""
    owner = torch.repeat_interleave(lengths)
    return owner, torch.arange(len(owner)) - (lengths.cumsum(0) - lengths)[owner]
