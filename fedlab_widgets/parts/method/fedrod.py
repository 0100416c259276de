from collections.abc import Iterator

import torch
from torch import Tensor, nn

import fedlab_widgets as fl


class FedRoD(fl.Method):
    """Train a generic model with a class-balanced loss, and a personalised head that adds to its logits (FedRoD).

    Two linear heads whose logits are added equal one with the sum of their weights, so a client stores an offset to
    the last layer. It is trained on the task's loss, and the generic model on the balanced softmax loss. The history
    has the generic model's accuracy as `shared_accuracy`. Both take the steps of the setting's optimiser, and are
    clipped separately.
    Raises BadInput for a task without classes, and for a model whose last layer is frozen.
    Source: Chen and Chao (2022), and PFLlib's code.
    """

    catalogue_name = "fedrod"
    label = "FedRoD"
    when = "under label skew, when both a global and personalised models are needed"
    reads_samples, sends_messages = True, False
    needs_classes = True

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        head = {name: w for name, w in model.named_parameters() if name in client.head and w.requires_grad}
        offsets = client.state.setdefault("offsets", {name: torch.zeros_like(w) for name, w in head.items()})
        counts = torch.cat([y for _, y in loader.pairs()]).bincount()
        trained = [offsets[name].detach().requires_grad_() for name in head]   # they share the offsets' memory
        stepper = fl.Stepper(self, trained, client)

        def loss(x: Tensor, y: Tensor) -> Tensor:
            """Take a step on the offsets, and return the generic model's loss."""
            generic = {name: tensor.detach().clone() for name, tensor in [*head.items(), *model.named_buffers()]}
            gradients = torch.autograd.grad(client.loss(self.personal(model, loader, client), x, y), [*head.values()])
            stepper.apply(gradients)
            model.load_state_dict(generic, strict=False)
            logits = client.predict(model, x)
            prior = nn.functional.pad(counts.to(logits), (0, logits.shape[1] - len(counts)))
            return nn.functional.cross_entropy(logits + prior.clamp(min=1e-30).log(), y)

        return self.sgd(model, loader, loss)

    @torch.no_grad()
    def personal(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> nn.Module:
        for name, offset in client.state.get("offsets", {}).items():
            model.get_parameter(name).add_(offset)
        return model

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        if plan.world.head.isdisjoint(plan.world.layout.names):
            yield fl.Problem(f"local = {type(self).__name__} needs a trainable last layer", "unfreeze it in net",
                             "net local")
