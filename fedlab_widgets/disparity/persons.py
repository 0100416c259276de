"""Permutations, resamples and effective sample sizes of counts in which a person has several samples.

Without a `PersonTable`, each sample is its own person, and the counts alone determine all three.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

import numpy as np

from .criteria import subset

CLIENT, GROUP, LABEL, PREDICTION = range(4)


@dataclass(frozen=True, eq=False)
class PersonTable:
    """The samples behind counts [client, group, label, prediction], each with the number of its person.

    Attributes:
        cells: Each sample's place in the counts, [4, R].
        person: Ascending, [R].
        samples_per_id: As in `Started`.
        strata: For each subset that a criterion compares, a mask of its labels.
    """

    cells: np.ndarray
    person: np.ndarray
    shape: tuple[int, ...]
    samples_per_id: float
    strata: Sequence[np.ndarray]

    @classmethod
    def of(
        cls, counts: np.ndarray, samples_per_id: float, recorded: Iterable[Mapping[str, np.ndarray]] = ()
    ) -> PersonTable | None:
        """The persons of those `recorded` samples that add up to the counts; None if no person has several.

        If there are none, the worst case stands in: every person has `samples_per_id` equal samples.
        """
        if samples_per_id <= 1:
            return None
        flat = np.repeat(np.arange(counts.size), counts.ravel())
        cells = np.array(np.unravel_index(flat, counts.shape))
        person = (np.arange(len(flat)) / samples_per_id).astype(int)
        for columns in recorded:
            if "prediction" not in columns or len(columns.get("person", ())) != len(flat):
                continue
            found = np.array([cells[CLIENT], columns["group"], columns["target"], columns["prediction"]])
            if np.array_equal(np.sort(np.ravel_multi_index(tuple(found), counts.shape, mode="clip")), flat):
                order = columns["person"].argsort(kind="stable")
                cells, person = found[:, order], np.unique(columns["person"][order], return_inverse=True)[1]
                break
        return cls(cells, person, counts.shape, samples_per_id, [np.ones(counts.shape[LABEL], bool)])

    @classmethod
    def of_ids(cls, cells: np.ndarray, ids: np.ndarray, shape: tuple[int, ...]) -> PersonTable | None:
        """The persons of samples with these `cells` and IDs; None if no ID repeats."""
        order = ids.argsort(kind="stable")
        _, person, sizes = np.unique(ids[order], return_inverse=True, return_counts=True)
        if len(sizes) == len(ids):
            return None
        return cls(cells[:, order], person, shape, float(sizes @ sizes / len(ids)), [np.ones(shape[LABEL], bool)])

    def as_labelled(self) -> PersonTable:
        """The same persons, with their labels in place of the predictions."""
        return replace(self, cells=self.cells[[CLIENT, GROUP, LABEL, LABEL]])

    def among(self, favourable: int, subsets: Sequence[str]) -> PersonTable:
        """Only the samples of these subsets of a criterion."""
        strata = [subset(np.ones((1, 1, self.shape[LABEL], 1), bool), favourable, name).ravel() for name in subsets]
        return replace(self.only(LABEL, np.any(strata, 0)), strata=strata)

    def only(self, axis: int, is_kept: np.ndarray) -> PersonTable:
        """The samples at those places along an axis of the counts where the mask is True."""
        kept = is_kept[self.cells[axis]]
        person = np.unique(self.person[kept], return_inverse=True)[1]
        return replace(self, cells=self.cells[:, kept], person=person)

    def sizes(self, pooled: int) -> np.ndarray:
        """The number of persons [place, group], where a place is so many neighbouring clients."""
        cells = np.unique([self.cells[CLIENT] // pooled, self.cells[GROUP], self.person], axis=1)
        found = np.zeros((math.ceil(self.shape[CLIENT] / pooled), self.shape[GROUP]), int)
        np.add.at(found, tuple(cells[:2]), 1)
        return found

    def samples_of_at_least(self, persons: int) -> int:
        """A multiple of `persons`, such that any so many samples are of at least that many persons."""
        most_of_fewer = np.sort(np.bincount(self.person))[1 - persons :].sum()
        return int(most_of_fewer // persons + 1) * persons

    def effective_shares(self, favourable: int | None, by: Sequence[int], among: str = "") -> np.ndarray:
        """The effective sample size of each rate, as a share of its samples.

        That is the binomial variance divided by the variance under resampling of persons. Both get four more persons
        with equal samples, because a few persons, or a rate of 0, cannot show that samples are independent.

        Args:
            favourable: The label whose rate is meant; None for accuracy.
            by: The axes of the result, which has one rate for each of their cells.
            among: The subset of a criterion.
        """
        if among:
            return self.among(favourable or 0, [among]).effective_shares(favourable, by)
        hits = self.cells[PREDICTION] == (self.cells[LABEL] if favourable is None else favourable)
        shape = [self.shape[axis] for axis in by]
        count = math.prod(shape)
        cell = np.ravel_multi_index(tuple(self.cells[list(by)]), shape)
        samples = np.bincount(cell, minlength=count).clip(min=1)
        rate = np.bincount(cell, hits, count) / samples
        keys, unit, sizes = np.unique(self.person * count + cell, return_inverse=True, return_counts=True)
        resampled = np.bincount(keys % count, np.bincount(unit, hits - rate[cell]) ** 2, count)
        size = (np.bincount(keys % count, sizes**2, count) / samples).clip(min=1)
        return np.clip((samples * rate * (1 - rate) + size) / (resampled + size**2), 1 / size, 1).reshape(shape)

    def permuted(self, shuffle: str, draws: int, rng: np.random.Generator) -> list[np.ndarray]:
        """As `pid.dealt` for each stratum, but each person takes the groups, or the clients, of another person.

        Only persons of a similar size swap, since a group with more samples per person varies more. A person at
        several clients belongs to that of the middle sample.
        """
        sizes = np.bincount(self.person)
        first = sizes.cumsum() - sizes
        kinds = [np.frexp(np.bincount(self.person, labels[self.cells[LABEL]]))[1] for labels in self.strata]
        if shuffle == "client":
            kinds.append(self.cells[CLIENT, first + sizes // 2])
        kind = np.unique(kinds, axis=1, return_inverse=True)[1].ravel()
        place = kind.argsort(kind="stable").argsort()
        within = np.arange(len(self.person)) - first[self.person]
        share = (within + rng.random(len(sizes))[self.person]) / sizes[self.person]
        axis = CLIENT if shuffle == "people" else GROUP

        def tables() -> Iterator[list[np.ndarray]]:
            cells = self.cells.copy()
            for _ in range(draws):
                other = (kind + rng.random(len(kind))).argsort()[place][self.person]
                cells[axis] = self.cells[axis, first[other] + (share * sizes[other]).astype(int)]
                yield self._tables(cells)

        return list(map(np.stack, zip(*tables(), strict=True)))

    def resampled(self, draws: int, rng: np.random.Generator) -> list[np.ndarray]:
        """Tables [draws, group, prediction, client] of each stratum, from the Bayesian bootstrap over persons."""
        weights = (rng.exponential(size=self.person[-1] + 1)[self.person] for _ in range(draws))
        return list(map(np.stack, zip(*(self._tables(self.cells, each) for each in weights), strict=True)))

    def _tables(self, cells: np.ndarray, weights: np.ndarray | None = None) -> list[np.ndarray]:
        counts = np.bincount(np.ravel_multi_index(tuple(cells), self.shape), weights, math.prod(self.shape))
        return [counts.reshape(self.shape)[:, :, labels].sum(LABEL).transpose(1, 2, 0) for labels in self.strata]
