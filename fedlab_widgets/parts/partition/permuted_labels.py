from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import LazyInputs
from ...core.notes import Note
from ...core.spec.auto import auto_field
from ...core.spec.part import part
from .base import Inner, OtherFeatures
from .iid import IID
from .strata import require_classes

if TYPE_CHECKING:
    from ...engine.plan import Plan


@part
class PermutedLabels(OtherFeatures):
    """Concept shift: hidden groups of clients use different labels for the same classes.

    The inner partition assigns the samples, and consecutive clients form groups 0, 1, … of nearly equal size. With L
    classes, group g replaces the labels y [n] by (y + g) mod L, so no single model can fit two groups. The test set
    keeps its labels, so test accuracy reflects group 0 only; other clients are evaluated on their own validation
    samples.

    Raises BadInput if `groups` is out of range. Source: label permutation as in Sattler et al. (2019), where the
    permutations are random.
    """

    relabels = True
    tag = "other labels"
    skews = "labels"

    groups: int = Field(2, ge=2, le=100,
                        description="number of client groups; with more groups than classes, some coincide")
    of: Inner = auto_field(IID(clients=10))

    def seen(self, data: Data, owner: Tensor, key: Tensor) -> Data:
        data = self.of.seen(data, owner, key)
        group = owner * self.groups // self.holdings(data)
        require_classes(data, self.name)
        classes = len(data.labels)
        x: Any = data.x
        if isinstance(x, LazyInputs):
            x = x.transformed(lambda y, rows: (y + group[rows]) % classes, targets=True)
        return replace(data, x=x, y=(data.y + group) % classes)

    def remarks(self, plan: Plan) -> Iterator[str]:
        yield Note(
            "the test set uses the labels of the first client group, so test accuracy is low for all others; use "
            "the mean client accuracy instead, which is measured on each client's own validation samples")

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, and each of {self.groups} groups of clients used a different permutation of the "
                "labels (following Sattler et al., 2019)")
