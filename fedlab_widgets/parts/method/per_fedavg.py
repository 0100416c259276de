from itertools import count

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl


class PerFedAvg(fl.Method):
    """Learn a global model that one gradient step adapts to each client (Per-FedAvg, first order).

    The setting's optimiser steps the weights w along g'(w - alpha * g(w)), where g and g' are gradients on independent
    batches. A client's personalised model is the global one after one plain step of size `alpha` on one batch.
    Raises BadInput for a setting out of range.
    Source: Fallah et al. (2020), and PFLlib's code.
    """

    catalogue_name = "per_fedavg"
    label = "Per-FedAvg"
    when = "when new clients must adapt the model in one step"
    reads_samples, sends_messages = True, False

    alpha: float = Field(0.1, gt=0, le=100, title="adaptation learning rate", description="size of the adaptation step")

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        weights = {name: weight for name, weight in model.named_parameters() if weight.requires_grad}
        others = (pair for _ in count() for pair in loader.pairs())   # each epoch has its own order

        def adapted_loss(x: Tensor, y: Tensor) -> Tensor:
            """The adapted model's loss on another batch, with its gradient attached to the original weights."""
            second, start = next(others), {name: weight.detach().clone() for name, weight in weights.items()}
            self.adapt(model, client.loss(model, x, y))
            loss = client.loss(model, *second)
            loader.backward(loss, [*weights.values()])
            gradients = {weight: weight.grad for weight in weights.values() if weight.grad is not None}
            model.zero_grad()
            model.load_state_dict(start, strict=False)
            linear = torch.stack([(weight * gradient).sum() for weight, gradient in gradients.items()]).sum()
            return loss.detach() + (linear - linear.detach())

        return self.sgd(model, loader, adapted_loss)

    def personal(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> nn.Module:
        self.adapt(model, client.loss(model, *next(loader.pairs())))
        return model

    def adapt(self, model: nn.Module, loss: Tensor) -> None:
        """Take one plain gradient step, whatever the setting's optimiser."""
        loss.backward()
        for weight in model.parameters():
            if weight.grad is not None:
                weight.detach().add_(weight.grad, alpha=-self.alpha)
        model.zero_grad()
