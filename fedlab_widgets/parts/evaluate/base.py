"""What a reading of the model must do."""

from __future__ import annotations

from abc import abstractmethod

from ...core.spec.part import Part
from ...core.types import Tables

TEST = "test"   # as `evaluate.monitor`, the primary metric on the test set. Saved specs mean it by an empty one.


class Evaluate(Part):
    """Base class of metrics, which are computed from the count tables of an evaluation."""

    slot = "evaluate"

    @abstractmethod
    def read(self, tables: Tables) -> dict[str, float]:
        """Return the metrics by name, with NaN for those that are undefined."""

    def later(self, tables: Tables, round: int) -> dict[str, float]:
        """Return metrics that are too slow for every round.

        They are computed every tenth round and at the end, outside the training thread.
        """
        return {}
