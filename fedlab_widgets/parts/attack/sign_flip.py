from typing import ClassVar

import torch
from pydantic import Field

from ...core.part import part
from ..aggregate.byzantine_tolerance import coming
from ..aggregate.mean import Mean
from .base import Attack


@part
class SignFlip(Attack):
    """Liars send the opposite of what they learned, `scale` times as strong.

    Access: own row. lie: rows [C, D], bad [C] -> rows with -scale * row where bad.
    Raises BadInput for fields out of range. Source: standard; e.g. Li et al., RSA, AAAI 2019.
    """

    access: ClassVar[str] = "own row"

    scale: float = Field(1.0, gt=0, le=1000, description="length of the lie in lengths of the honest row")

    def lie(self, rows, bad, keys, space=None):
        return torch.where(bad[:, None], -self.scale * rows, rows)

    def remarks(self, plan):
        yield from super().remarks(plan)
        rows, lying = coming(plan)
        adds_up = isinstance(plan.experiment.aggregate, Mean) and plan.experiment.privatise is None
        if self.scale == 1 and 0 < lying < rows / 2 and adds_up:   # where rows are clipped or vote, no scale helps
            yield (f"with attack.scale = 1 and {lying:g} of {rows:g} clients lying, the lies may only slow learning "
                   f"down; set attack.scale above {rows / lying - 1:.3g} to outweigh honest clients of the same size")

    def phrase(self):
        return ("sent the opposite of the trained update"
                + (f", {self.scale:g} times as strong" if self.scale != 1 else ""))
