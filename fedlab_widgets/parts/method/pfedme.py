from __future__ import annotations

from collections.abc import Iterator

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl

BASE = "local.base_optimiser"


class PFedMe(fl.Method):
    """Train a personalised model near the global one, and move the global one towards it (pFedMe).

    On each batch, the personalised weights v take `inner_steps` steps on loss(v) + mu / 2 * |v - w|^2. Then the
    client's copy w of the global weights moves by lr * mu * (v - w). It uploads w, and is evaluated with the v of one
    such round from the current global model. The paper's lambda is `mu`, and its beta is the experiment's `server.lr`.
    The setting's schedule applies to lr, and its weight decay and clipping to the inner steps.
    Raises BadInput for a setting out of range, and with momentum or Adam.
    Source: Dinh et al. (2020), and the authors' code.
    """

    catalogue_name = "pfedme"
    label = "pFedMe"
    when = "when each client's model should stay close to the global one"
    reads_samples, sends_messages = True, False

    mu: float = Field(2.0, gt=0, le=1e4, title="proximal weight", description="pull between the two models")
    inner_steps: int = Field(5, ge=1, le=1000, title="inner steps", description="personalised steps on each batch")
    inner_lr: float = Field(0.1, gt=0, le=100, title="inner learning rate", description="size of those steps")

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        local, loss = self.train_both(model, loader, client)
        model.load_state_dict(local, strict=False)
        return loss

    def personal(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> nn.Module:
        self.with_settings(stragglers=0.0).train_both(model, loader, client)
        return model

    def train_both(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> tuple[dict, Tensor]:
        """Train `model` as the personalised model. Returns the client's copy of the global weights, and the loss."""
        weights = {name: weight for name, weight in model.named_parameters() if weight.requires_grad}
        local, losses = {name: weight.detach().clone() for name, weight in weights.items()}, []

        def objective(x: Tensor, y: Tensor) -> Tensor:
            distance = sum((weight - local[name]).square().sum() for name, weight in weights.items())
            return client.loss(model, x, y) + self.mu / 2 * distance

        inner = fl.Stepper(self, weights.values(), client, self.inner_lr)
        for x, y in inner.batches(loader):
            losses.append(torch.stack([inner.step(objective, x, y) for _ in range(self.inner_steps)]).mean())
            for name, weight in weights.items():
                local[name].lerp_(weight.detach(), self.lr * self.mu)
        return local, torch.stack(losses).mean()

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        yield from fl.Stepper.problems(self)
        settings = dict(self.optimiser_in_force)
        if settings.get("momentum") or "beta1" in settings:
            yield fl.Problem(f"local = {type(self).__name__} moves the global weights by interpolation, which has no "
                             "momentum or adaptive rate", "use SGD without momentum", BASE, [{BASE: None}])
