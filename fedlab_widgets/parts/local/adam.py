"""Adam with the defaults of `torch.optim.Adam`."""

from __future__ import annotations

from pydantic import Field

from ...core.spec.part import part
from .adamw import AdamW


@part
class Adam(AdamW):
    """Train each client with Adam for some epochs, with a new optimiser in every round.

    train: start [C, P] -> end [C, P]. Equals `torch.optim.Adam`: unlike in AdamW, weight decay is added to the
    gradient. Raises BadInput for fields out of range. Source: Kingma and Ba (2015).
    """

    in_setting = True
    _private_fields = {"rule": "adam"}
    when = "where a model trains poorly with SGD, as recurrent and attention models often do"
    decoupled = False

    weight_decay: float = Field(0.0, ge=0, le=10, description="L2 penalty on the weights")

    def phrase(self) -> str:
        return f"{self.phrase_of_steps()}, with moments {'kept between rounds' if self.keep else 'reset every round'}"
