from collections.abc import Iterator
from itertools import islice
from math import ceil

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl


class FedALA(fl.Method):
    """Start each client from a learned, element-wise mixture of the global head and its previous one (FedALA).

    The head is the model's last layer. The global head's shares start at 1, and are learned by projected gradient
    descent: the first time until the loss settles, and later in one pass. A client is evaluated with that mixture.
    Raises BadInput for a setting out of range, and for a model whose last layer is frozen.
    Source: Zhang et al. (2023b), and the authors' code in PFLlib.
    """

    catalogue_name = "fedala"
    label = "FedALA"
    when = "under label skew, when clients take part repeatedly"
    reads_samples, sends_messages = True, False

    eta: float = Field(1.0, gt=0, le=1e4, title="mixing learning rate", description="learning rate of the shares")
    fraction: float = Field(0.8, gt=0, le=1, title="mixing data fraction", description="part of an epoch in each pass")

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        loss = super().train(self.personal(model, loader, client), loader, client)
        client.state["head"] = {n: w for n, w in model.named_parameters() if n in client.head and w.requires_grad}
        return loss

    def personal(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> nn.Module:
        if not (own := client.state.get("head")):
            return model
        head, buffers = [*map(model.get_parameter, own)], {name: b.clone() for name, b in model.named_buffers()}
        gaps = {name: model.get_parameter(name).detach() - own[name] for name in own}
        passes, history = 1 if "shares" in client.state else 100, []
        shares = client.state.setdefault("shares", {name: torch.ones_like(gap) for name, gap in gaps.items()})
        for _ in range(passes if len(loader) else 0):
            losses = []
            for x, y in islice(loader.pairs(), ceil(self.fraction * len(loader))):
                model.load_state_dict({name: own[name] + shares[name] * gaps[name] for name in own}, strict=False)
                loss = client.loss(model, x, y)
                for name, gradient in zip(own, torch.autograd.grad(loss, head), strict=True):
                    shares[name] = (shares[name] - self.eta * gradient * gaps[name]).clamp(0, 1)
                losses.append(loss.detach())
            history.append(torch.stack(losses).mean())
            if len(history) > 10 and torch.stack(history[-10:]).std(correction=0) < 0.1:
                break
        model.load_state_dict(buffers | {name: own[name] + shares[name] * gaps[name] for name in own}, strict=False)
        return model

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        if plan.world.head.isdisjoint(plan.world.layout.names):
            yield fl.Problem(f"local = {type(self).__name__} needs a trainable last layer", "unfreeze it in net",
                             "net local")
