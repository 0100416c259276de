"""Who was predicted what: one table of counts with its names, and all that is read from it, worked out once.

A run (`Run.predictions()`), an audit and a canonical example each give such a value; readings, limits, figures and the
what-if panel take it. Nothing here knows of widgets, models or training.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Generator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING, Any, Self

import numpy as np
import torch

from ..core.data.client_data import Data
from ..core.errors import BadInput
from ..core.random import seeds
from ..core.threads import one_thread
from . import pid, private_tables
from .criteria import CRITERIA, comparable, criterion_key
from .intervals import Ranges, confidence_intervals
from .persons import GROUP, PersonTable
from .pid import Disparity, Strata, decompose, most_groups
from .private_tables import Private, Released

if TYPE_CHECKING:
    from .reading import Reading
    from .roc_hull import Hull

ATOMS = ("redundant", "unique", "masked")   # from the bottom of the stack to its top
KEPT = 64   # splits remembered: dragging back and forth is then free


@dataclass(frozen=True, eq=False)
class Predictions:
    """Counts of samples by client, group, true label and predicted label, with their names.

    Args:
        counts: Non-negative integers [client, group, label, prediction].
        groups: The names of 2 to 50 groups, or at most ten with more than two labels.
        labels: The names of the labels.
        favourable: The index of the favourable label.
        clients: The names of the clients; by default 0, 1, ….
        held_out: Whether these are validation samples of a run.
        private: How the run released its tables, if it added noise.
        band: The null ranges that the run recorded, {component: (low, high)} in bits.
        columns: The original column names by role (outcome, prediction, group, client), which reports use.
        criterion: What `decomposition` and `reading` measure: "parity", "opportunity" or "odds"; see `under`.
        caveat: What the counts have that rules out null ranges and findings, such as "privacy noise".
        persons: Which samples belong to one person, if some have several. All intervals then resample persons.

    Raises:
        BadInput: If the counts are invalid or do not match the names, `favourable` is not a label, or the criterion
            is not one of `criteria`.

    Example:
        >>> told = Predictions([[[[40, 10], [0, 0]], [[20, 30], [0, 0]]]], ("A", "B"), ("no", "yes"), favourable=1)
        >>> told.joint.tolist(), round(told.decomposition.unique, 3)
        ([[[40], [10]], [[20], [30]]], 0.125)
    """

    counts: np.ndarray = field(repr=False)
    groups: Sequence
    labels: Sequence
    favourable: int
    clients: Sequence | None = None
    held_out: bool = False
    private: Private | None = None
    band: Mapping[str, tuple[float, float]] | None = None
    columns: Mapping[str, str] = field(default_factory=dict)
    criterion: str = field(default="parity", kw_only=True)
    caveat: str = field(default="", kw_only=True)
    persons: PersonTable | None = field(default=None, kw_only=True, repr=False)

    def __post_init__(self) -> None:
        counts, groups, labels = np.asarray(self.counts), tuple(map(str, self.groups)), tuple(map(str, self.labels))
        if counts.dtype.kind not in "iu" or counts.shape[1:] != (len(groups), len(labels), len(labels)):
            raise BadInput(f"counts is {counts.dtype} {list(counts.shape)}; it must contain integers [clients, "
                           f"{len(groups)} groups, {len(labels)} labels, {len(labels)} predictions]")
        most = most_groups(len(labels))
        if not 2 <= len(groups) <= most:
            raise BadInput(f"groups has {len(groups)} names; from 2 to {most} groups can be compared")
        if self.favourable not in range(len(labels)):
            raise BadInput(f"favourable = {self.favourable!r} is not a valid label; choose an index from 0 to "
                           f"{len(labels) - 1}")
        if (counts < 0).any():
            raise BadInput(f"counts contains {counts.min()}; counts must be at least 0; correct that cell")
        clients = tuple(map(str, range(len(counts)) if self.clients is None else self.clients))
        if len(clients) != len(counts):
            raise BadInput(f"clients has {len(clients)} names and counts {len(counts)} clients; name each once")
        counts = _fixed(counts.astype(np.int64))
        for name, value in (("counts", counts), ("groups", groups), ("labels", labels), ("clients", clients)):
            object.__setattr__(self, name, value)
        object.__setattr__(self, "criterion", criterion_key(self.criterion))
        if self.criterion != "parity" and self.criterion not in self.criteria:
            raise BadInput(f"criterion = {self.criterion!r} needs true labels (outcome=), counts without privacy "
                           f"noise, and {' and '.join(CRITERIA[self.criterion].among)} in at least two groups")

    @cached_property
    def criteria(self) -> tuple[str, ...]:
        """The criteria that these counts support. Privately released tables do not contain the true labels."""
        if self.private or not self.truth_known:
            return ("parity",)
        return tuple(key for key, criterion in CRITERIA.items() if key == "parity"
                     or len(comparable(self.counts, self.favourable, key)) == len(criterion.among))

    def under(self, criterion: str) -> Self:
        """The same predictions, judged by another fairness criterion.

        Args:
            criterion: "parity" compares all samples, "opportunity" the actual positives, and "odds" the actual
                positives and the actual negatives, each weighted by its share of the samples.

        Returns:
            An object of the same class. Example: `run.predictions().under("opportunity").decomposition.masked`.

        Raises:
            BadInput: If the criterion is not one of `criteria`.
        """
        key = criterion_key(criterion)
        if key != self.criterion and key not in self._under:
            self._under[key] = replace(self, criterion=key, band=None)
        return self._under.get(key, self)

    @cached_property
    def _under(self) -> dict[str, Self]:
        return {}

    @property
    def truth_known(self) -> bool:
        """Whether true labels are available. If not, the labels are copies of the predictions."""
        return not self.columns or "outcome" in self.columns

    def predictions(self) -> Predictions:
        """This object, so that it can be used wherever a run's `predictions()` is."""
        return self

    def with_counts(self, counts: np.ndarray) -> Predictions:
        """A copy with other counts. Clients are renumbered if their number changes."""
        return replace(self, counts=counts, clients=self.clients if len(counts) == len(self.counts) else None,
                       band=None, persons=self.persons and PersonTable.of(counts, self.persons.samples_per_id))

    def _of_groups(self, is_kept: np.ndarray) -> Self:
        """A copy without the samples of the groups where this mask is False."""
        persons = self.persons and self.persons.only(GROUP, is_kept)
        return replace(self, counts=self.counts * is_kept[:, None, None], band=None, persons=persons)

    # --- the table from other sides -----------------------------------------------------------------------------------

    @cached_property
    def joint(self) -> np.ndarray:
        """Counts [group, prediction, client], summed over the true labels."""
        return _fixed(self.counts.sum(2).transpose(1, 2, 0))

    @cached_property
    def favoured(self) -> np.ndarray:
        """Binarised counts [group, label, prediction, client]: 1 is the favourable label and 0 all others."""
        told = self.counts.transpose(1, 2, 3, 0)
        for axis in (1, 2):
            good = np.take(told, [self.favourable], axis)
            told = np.concatenate([told.sum(axis, keepdims=True) - good, good], axis)
        return _fixed(told)

    # --- where the disparity comes from -------------------------------------------------------------------------------

    @cached_property
    def compared(self) -> np.ndarray | Strata:
        """The counts [group, prediction, client] that the criterion compares: `joint`, or one table per subset."""
        if self.criterion == "parity":
            return self.joint
        tables = comparable(self.counts, self.favourable, self.criterion)
        return Strata(tables[among].sum(2).transpose(1, 2, 0) for among in CRITERIA[self.criterion].among)

    @cached_property
    def released(self) -> Released | None:
        """The noisy tables that a private decomposition is computed from. Raises BadInput if noise emptied them."""
        return None if self.private is None else self.private.release(self.joint)

    @cached_property
    def decomposition(self) -> Disparity:
        """The decomposition of `compared`, or of its noisy release. Raises BadInput with fewer than two groups."""
        if (self.joint.sum((1, 2)) > 0).sum() < 2:
            raise BadInput("counts must have samples in at least two groups; there is nothing to compare")
        if self.released is not None:
            return decompose(self.released.probabilities)
        persons = self.persons and self.persons.among(self.favourable, CRITERIA[self.criterion].among)
        return replace(decompose(self.compared), persons=persons)

    @cached_property
    def global_disparity(self) -> float:
        """The global disparity in bits. It is computed from sums over clients, so it is identical for every partition.
        """
        if isinstance(self.compared, Strata):
            return decompose(Strata(table.sum(2, keepdims=True) for table in self.compared)).global_disparity
        seen = self.joint if self.released is None else self.released.probabilities
        return decompose(seen.sum(2, keepdims=True)).global_disparity

    @property
    def has_null_ranges(self) -> bool:
        """Whether there is anything to permute. Noisy tables do not tell which samples belong to one person."""
        return not (self.caveat or (self.private and self.persons))

    def chance(self, draws: int = 200) -> Mapping[str, tuple[float, float]]:
        """The null range {component: (low, high)} in bits, including the effect of any privacy noise.

        It is the recorded range if there is one, and otherwise computed once from `draws` permutations; NaN for 0.
        """
        return pid.last(self.chance_in_steps(draws))

    def chance_in_steps(self, draws: int = 200) -> Generator[float, None, Mapping[str, tuple[float, float]]]:
        """Compute `chance` step by step, yielding the progress from 0 to 1."""
        if self.band and self.has_null_ranges:
            return self.band
        if not (draws and self.has_null_ranges):
            return dict.fromkeys(ATOMS, (math.nan, math.nan))
        if self.private:
            return private_tables.chance(self.released, draws)
        tables = pid.drawn(draws, 0.95, "client", self.joint.shape)
        if tables not in self._chances:
            persons = self.persons and self.decomposition.persons
            self._chances[tables] = yield from pid.chance_in_steps(self.compared, tables, persons=persons)
        return self._chances[tables]

    def intervals(self, draws: int = 200) -> Ranges:
        """The 95% confidence interval {component: (low, high)} in bits; NaN for noisy tables and very small clients."""
        return confidence_intervals(self.decomposition, self.chance(draws), draws)

    @cached_property
    def _chances(self) -> dict[int, Mapping[str, tuple[float, float]]]:
        return {}

    @cached_property
    def hulls(self) -> dict[int, Hull]:
        """The ROC hull of each group against the rest, always from the true counts."""
        from .roc_hull import one_against_rest  # a run does not need it

        return one_against_rest(self.joint)

    @cached_property
    def reading(self) -> Reading:
        """The fairness report: selection rates, gaps, components and text."""
        from .reading import read  # it imports this module

        return read(self)

    # --- the same people, held by others ------------------------------------------------------------------------------

    def split(self, partition: Any, seed: int = 0) -> Predictions:
        """Repartition the same samples among clients. No prediction changes.

        If clients share a dataset, each dataset becomes one client, so that no sample is counted twice.

        Args:
            partition: A partition part. `Natural()` restores the original clients.
            seed: The partition is the one that a run with this seed would make of these samples.

        Returns:
            New `Predictions`.

        Raises:
            BadInput: If the partition does not apply to these samples, such as `Masked` with three groups.

        Example:
            >>> from fedlab_widgets import ByGroup
            >>> mixed = Predictions([[[[40, 10], [10, 40]], [[50, 0], [40, 10]]]], ("A", "B"), ("no", "yes"), 1)
            >>> apart = mixed.split(ByGroup(clients=2, skew=1.0))
            >>> apart.counts.sum((2, 3)).tolist(), apart.global_disparity == mixed.global_disparity
            ([[100, 0], [0, 100]], True)
        """
        key = partition, seed
        if key not in self._splits:
            self._splits[key] = self.with_counts(self._deal(partition, seed))
            if len(self._splits) > KEPT:
                self._splits.popitem(last=False)
        self._splits.move_to_end(key)
        return self._splits[key]

    @cached_property
    def _splits(self) -> OrderedDict[tuple, Predictions]:
        return OrderedDict()

    @cached_property
    def _people(self) -> tuple[Data, torch.Tensor]:
        """One row a person, and its place in a table without the client: a split is then a single count."""
        rows = np.repeat(np.indices(self.counts.shape).reshape(4, -1), self.counts.reshape(-1), axis=1)
        client, group, label, _ = torch.from_numpy(rows)
        x = torch.zeros(len(client), 1)
        data = Data(x, label, group, x[:0], label[:0], group[:0], labels=tuple(self.labels), groups=tuple(self.groups),
                    client=client, favourable=self.favourable)
        return data, torch.from_numpy(np.ravel_multi_index(rows[1:], self.counts.shape[1:]))

    def _deal(self, partition: Any, seed: int) -> np.ndarray:
        data, cell = self._people
        clients, shape = partition.holdings(data), self.counts.shape[1:]
        if clients > max(len(cell), 2):
            raise BadInput(f"{clients:,} clients cannot share {len(cell):,} samples; choose fewer clients")
        with one_thread():   # on a busy machine several threads wait for each other: 88 ms in place of 7
            owner = partition.assign(data, seeds.keys(seed, "partition", 0, 0))
        cells = math.prod(shape)
        return torch.bincount(owner * cells + cell, minlength=clients * cells).numpy().reshape(clients, *shape)


def _fixed(table: np.ndarray) -> np.ndarray:
    """Nobody writes into it, so that what was worked out from it stays true."""
    table.flags.writeable = False
    return table
