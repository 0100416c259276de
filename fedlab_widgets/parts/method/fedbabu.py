from collections.abc import Iterator
from functools import partial

from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl


class FedBABU(fl.Method):
    """Train only the body, under a head that keeps its initial weights, and fine-tune both for each client (FedBABU).

    The head is the model's last layer. It is not transmitted, because it never changes.
    Raises BadInput for a setting out of range, and for a model without trainable layers before its head.
    Source: Oh et al. (2022), and PFLlib's code.
    """

    catalogue_name = "fedbabu"
    label = "FedBABU"
    when = "under label skew, when clients fine-tune the model before they use it"
    sends_messages = False
    phase_epochs = ("tune_epochs",)

    tune_epochs: int = Field(5, ge=1, le=100, title="fine-tuning epochs", description="epochs before each evaluation")

    def transmitted(self, model: nn.Module, head: frozenset[str]) -> set[str]:
        return (dict(model.named_parameters()).keys() - head) | dict(model.named_buffers()).keys()

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        body = [weight for name, weight in model.named_parameters() if name not in client.head]
        return self.sgd(body, loader, partial(client.loss, model))

    def personal(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> nn.Module:
        self.sgd(model, loader, partial(client.loss, model), epochs=self.tune_epochs)
        return model

    def example(self) -> dict:
        return {"net": fl.MLP(hidden=(6,))}

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        if plan.world.head.issuperset(plan.world.layout.names):
            yield fl.Problem(f"local = {type(self).__name__} trains the layers before the last one, but none is "
                             "trainable",
                             "set net to 'mlp', or unfreeze an earlier layer", "net local")
