import math
from collections.abc import Iterator, Sequence
from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn
from torch.nn.utils import parameters_to_vector, vector_to_parameters

import fedlab_widgets as fl

from .voted_labels import target_samples, unfit_target


class DomainAdversarial(fl.Method):
    """Learn features from which a domain classifier cannot tell a client's samples from the server's (f-DANN, FedKA).

    The classifier reads the inputs [B, F] of the model's last linear layer. Each step adds its cross-entropy on the
    batch and on as many unlabelled target samples. The model gets that gradient reversed, times
    `mu (2 / (1 + exp(-5 t / T)) - 1)` in round t of T. The classifier's change is part of the update, and is averaged.
    With `fl.MatchFeatures` and `fl.VotedLabels`, this is FedKA.

    Raises BadInput if the target client trains, if the model has no such features, and with DP-SGD or central DP.

    Source: Sun et al. (2022), following their released code. Differs: there the classifier has BatchNorm and reads the
    last convolutional block, and the factor rises with every step.
    """

    in_menu = "no"
    label = "Domain classifier (FedKA)"
    when = "when the server has unlabelled samples of a target domain, and clients may see them"
    needs_one_model = "trains one domain classifier on the features of all clients"
    sends_messages, reads_samples = False, True

    mu: float = Field(1.0, ge=0, le=100, title="adversarial weight μ", description="weight of the reversed gradient")
    target: int = Field(0, ge=0, title="target client",
                        description="ID of the client whose samples the server holds, without labels")
    samples: int = Field(128, ge=2, le=100_000, title="target samples",
                         description="number of the server's samples that are drawn and sent to clients in each round")
    hidden: int = Field(100, ge=1, le=8192, title="hidden units", description="width of the domain classifier")

    def summed(self, model: nn.Module) -> dict[str, tuple[int]]:
        return {"classifier": ((_last_linear(model).in_features + 3) * self.hidden + 2,)}

    def _classifier(self, model: nn.Module) -> nn.Module:
        last = _last_linear(model)
        layers = nn.Linear(last.in_features, self.hidden), nn.ReLU(), nn.Linear(self.hidden, 2)
        return nn.Sequential(*layers).to(last.weight)

    def before(self, server: fl.MethodServer) -> None:
        if "classifier" not in server.state:
            server.state["classifier"] = parameters_to_vector(self._classifier(server.model).parameters()).detach()
        shards = server._world.shards
        drawn = shards.offsets[self.target] + torch.randperm(int(shards.train[self.target]))[:self.samples]
        server.send(classifier=server.state["classifier"], target_samples=shards.batch(drawn.to(server.device))[0],
                    reversal=self.mu * (2 / (1 + math.exp(-5 * server.round / server.rounds)) - 1))

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        start, target, reversal = (client.received[name] for name in ("classifier", "target_samples", "reversal"))
        classifier, features = self._classifier(model), list[Tensor]()
        vector_to_parameters(start.clone(), classifier.parameters())

        def domain_loss(domain: int) -> Tensor:
            z = features[-1]
            features.clear()
            reversed_z = z.detach() - reversal * (z - z.detach())
            return -classifier(reversed_z).log_softmax(-1)[..., domain].mean()

        def loss(x: Any, y: Tensor) -> Tensor:
            source = client.loss(model, x, y) + domain_loss(0)
            client.predict(model, target[torch.randperm(len(target))[:len(y)]])
            return source + domain_loss(1)

        with _last_linear(model).register_forward_pre_hook(lambda _, inputs: features.append(inputs[0])):
            mean = self.sgd([*model.parameters(), *classifier.parameters()], loader, loss)
        client.send(classifier=parameters_to_vector(classifier.parameters()) - start)
        return mean

    def after(self, server: fl.MethodServer, replies: Sequence[fl.ClientReply]) -> None:
        server.state["classifier"] += server.sums["classifier"] / len(replies)

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        yield from super().messages(e)
        yield target_samples(self.target)

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        if e.privatise is not None and e.privatise.central:
            yield fl.Problem(f"local = {type(self).__name__} divides by the number of participants, which privatise = "
                             f"{type(e.privatise).__name__} does not release", "remove one of them", "privatise local")

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        yield from unfit_target("local.target", self.target, plan)
        world, learned = plan.world, list[bool]()
        model, x = world.module(world.flattened(world.net)), world.trial_batch()[0]
        _last_linear(model).register_forward_pre_hook(lambda _, inputs: learned.append(inputs[0].requires_grad))
        with torch.enable_grad(), world.seeded("trial", 0, 0):
            fl.call_model(model, x)
        if not (any(learned) and torch.is_tensor(x)):
            yield fl.Problem(f"local = {type(self).__name__} needs a model with one input tensor, and a trained layer "
                             "before its last nn.Linear", "choose net = MLP or cnn", "net")

    def depends_on_rounds(self) -> str:
        return "its reversed gradient grows with the fraction of rounds completed"

    def example(self) -> dict[str, Any]:
        return fl.MatchFeatures().example()


def _last_linear(model: nn.Module) -> nn.Linear:
    for layer in reversed([*model.modules()]):
        if isinstance(layer, nn.Linear):
            return layer
    raise fl.BadInput("local = DomainAdversarial needs a model that ends in nn.Linear; choose net = MLP or cnn")
