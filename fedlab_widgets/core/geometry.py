"""What a run records of the updates of one round, for the round picture and the path of the model."""

from __future__ import annotations

import base64
from dataclasses import dataclass

import numpy as np

EVERY_ROUND = 200   # rounds that are all recorded; after that, half as many for each doubling of the run's length
SKETCH = 64         # numbers that stand for a model or an update across rounds
EXACT = 8192        # coordinates of an update, beyond which angles are estimated


def is_recorded(round: int) -> bool:
    """Whether the updates of a round are recorded, so that the record grows with the logarithm of the rounds.

    >>> [sum(map(is_recorded, range(1, rounds + 1))) for rounds in (200, 400, 100_000)]
    [200, 300, 1095]
    """
    return round % (1 << ((round - 1) // EVERY_ROUND).bit_length()) == 0


@dataclass(frozen=True)
class Geometry:
    """The updates of a round in the plane that shows most of them. `RoundEnded.geometry` holds its fields.

    A vector is [x, y, norm, cosine]: its projection on the plane, its Euclidean norm and its cosine with the honest
    mean. The last two are of the whole vector, and None where they are undefined.

    Attributes:
        participants: The number of clients in the round.
        ids: The clients whose updates are recorded: all, or a sample.
        updates: Their vectors, as the server decoded them and, under central DP, clipped them.
        malicious: The IDs of the attackers among them.
        weights: Their weights in the aggregate; None if these cannot be told from the result.
        reduced: The IDs of those with less than half of the share that their sample count would give them.
        mean: The vector of the weighted mean of all honest updates.
        aggregate: The vector of the aggregator's result.
        variance: The share of the updates' squared norms that lies in the plane.
        coordinates: How many coordinates were read, and how many an update has. Earlier versions read a sample.
        start: A sketch of the global model before the round.
        steps: Sketches of its change in the round, and of the first updates.
        step_scale: The unit of `steps`.
        clip: The clipping norm of the privacy mechanism.
        unclipped: The norms of the updates before the server clipped them.
        noise: The vector of the noise in the aggregate.
        masked: Whether the server received only the sum of the updates.
    """

    participants: int
    ids: list[int]
    updates: list[list]
    malicious: list[int]
    weights: list[float] | None
    reduced: list[int]
    mean: list
    aggregate: list
    variance: float
    coordinates: list[int]
    start: str
    steps: str
    step_scale: float
    clip: float | None = None
    unclipped: list[float | None] | None = None
    noise: list | None = None
    masked: bool = False

    def sketches(self) -> tuple[np.ndarray, np.ndarray]:
        """The model before the round [SKETCH], and its step followed by the first updates [n, SKETCH]."""
        steps = np.frombuffer(base64.b64decode(self.steps), "<f2").reshape(-1, SKETCH)
        return np.frombuffer(base64.b64decode(self.start), "<f4").astype(float), self.step_scale * steps.astype(float)


def packed(values: np.ndarray, dtype: str) -> str:
    """An array as text, for `Geometry.start` and `Geometry.steps`."""
    return base64.b64encode(values.astype(dtype).tobytes()).decode()
