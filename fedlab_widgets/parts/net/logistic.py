from typing import ClassVar

from pydantic import Field
from torch import nn

from ...core.errors import BadInput
from ...core.spec.part import part
from .base import Net


@part
class Logistic(Net):
    """Multinomial logistic regression: one linear layer with a convex loss.

    Flattens inputs of any shape to F features and returns logits [B, K]. It has F * K + K parameters. With
    `single_logit`, two classes get one logit [B, 1] and binary cross-entropy.

    Raises BadInput for `single_logit` unless there are two classes. Source: textbook.
    """

    label = "Logistic regression"
    _is_dense: ClassVar[bool] = True

    single_logit: bool = Field(False, description="for two classes: one output instead of two")

    def build(self, inputs, outputs):
        if self.single_logit and outputs > 2:
            raise BadInput(f"net.single_logit = True needs two classes, but the task has {outputs}; set it to False")
        return nn.Sequential(nn.Flatten(), nn.Linear(inputs.numel(), 1 if self.single_logit else outputs))

    def phrase(self):
        return "binary logistic regression" if self.single_logit else "multinomial logistic regression"
