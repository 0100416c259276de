import copy
from collections.abc import Iterator
from itertools import cycle
from typing import Any

from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl


class PseudoLabel(fl.Method):
    """Also train on unlabelled samples, with the global model's confident predictions as their labels.

    Each step adds the cross-entropy of one unlabelled batch, in which samples below the threshold count as zero. As
    its augmentation, it drops out floating-point inputs. Raises BadInput for a task without class labels.
    Source: Lee (2013), with the threshold of Sohn et al. (2020).
    """

    label = "Pseudo-labelling"
    when = "when most training samples have no label"
    reads_samples, sends_messages = True, False
    needs_classes = uses_unlabelled = True

    threshold: float = Field(0.7, ge=0, le=1, title="confidence threshold",
                             description="lowest probability at which a prediction becomes a label")
    input_dropout: float = Field(0.1, ge=0, lt=1, title="input dropout",
                                 description="fraction of an unlabelled input that is set to zero")

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        teacher, batches = copy.deepcopy(model).eval().requires_grad_(False), cycle(loader.unlabelled())

        def loss(x: Any, y: Tensor) -> Tensor:
            supervised = client.loss(model, x, y)
            if (x := next(batches, None)) is None:
                return supervised
            confidence, guess = client.predict(teacher, x).softmax(1).max(1)
            if isinstance(x, Tensor) and x.is_floating_point():
                x = nn.functional.dropout(x, self.input_dropout)
            losses = nn.functional.cross_entropy(client.predict(model, x), guess, reduction="none")
            return supervised + (losses * (confidence >= self.threshold)).mean()

        return self.sgd(model, loader, loss)

    def remarks(self, plan: fl.Plan) -> Iterator[str]:
        if plan.world.shards.unlabelled is None and plan.world.shards.never_labelled is None:
            yield fl.Problem("pseudo_label has no effect without unlabelled samples",
                             "mark yours with unlabelled=, or set partition to 'hidden_labels'")
