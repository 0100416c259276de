from collections.abc import Iterator

from torch import Tensor, nn

import fedlab_widgets as fl


class LGFedAvg(fl.Method):
    """Keep the representation local, and transmit and average only the last layer (LG-FedAvg).

    To share more layers, override `transmitted`. The server's other layers keep their initial weights, so the global
    model is of no use by itself. For a model of one layer, this is FedAvg.
    Raises BadInput for a model whose global layers are frozen.
    Source: Liang et al. (2020), and their code.
    """

    catalogue_name = "lg_fedavg"
    label = "LG-FedAvg"
    when = "when clients have enough data to learn their own features, and communication is scarce"
    sends_messages = False
    has_global_model = False

    def transmitted(self, model: nn.Module, head: frozenset[str]) -> frozenset[str]:
        return head

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        loss = super().train(self.personal(model, loader, client), loader, client)
        shared = {*self.transmitted(model, client.head)}
        changing = {name: w for name, w in model.named_parameters() if w.requires_grad} | dict(model.named_buffers())
        client.state["layers"] = {name: tensor for name, tensor in changing.items() if name not in shared}
        return loss

    def personal(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> nn.Module:
        model.load_state_dict(client.state.get("layers", {}), strict=False)
        return model

    def example(self) -> dict:
        return {"net": fl.MLP(hidden=(6,))}

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        if not plan.world.sent.width:
            yield fl.Problem(f"local = {type(self).__name__} needs a trainable last layer", "unfreeze it in net",
                             "net local")
