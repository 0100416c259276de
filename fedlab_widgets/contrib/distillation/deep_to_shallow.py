from collections.abc import Iterator
from copy import deepcopy
from functools import partial
from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl

from ...core.notes import PrivacyNote
from .soft_labels import divergence


class DeepToShallow(fl.Method):
    """Distil between personalised models and the server's, in both directions, and drop deep layers first (FedD2S).

    A client uploads its samples' labels and their features [n, ...] after the first layer and at its current cut. The
    head, which is the server's model from that cut on, turns the latter into soft labels. A copy of the server's model
    learns these and then the labels from the first layer's features, and the copies are averaged. The client downloads
    the new head and predictions, trains its layers before the cut to give these predictions through the frozen head,
    and then trains its whole model on the labels. The cut starts at the outputs, and moves through `cuts`. At cut 1
    a client's target is its own prediction, so the default stops at 2.

    Raises BadInput without classes, if the model cannot be cut there, and with differential privacy.

    Source: Atapour et al. (2024). The two phases, head models, losses and layer dropping agree with its abstract and a
    published summary.
    """

    label = "Deep-to-shallow distillation (FedD2S)"
    when = "for personalised models without public data, if the server may see features and labels"
    needs_one_model = "passes each client's features through the layers of one model"
    needs_classes = sends_messages = reads_samples = True
    has_global_model = False

    earlier_defaults = {"cuts": (1,)}

    cuts: tuple[int, ...] | None = Field(None, max_length=100, title="successive cuts", description=(
        "numbers of layers with a weight matrix that remain after each drop, descending; by default, one layer is "
        "dropped at a time until two remain"))
    drop_every: int = Field(3, ge=1, le=100_000, title="rounds per cut",
                            description="rounds that a client takes part in before it moves to the next cut")
    temperature: float = Field(1.0, ge=0.01, le=100, title="temperature τ", description="softens all predictions")

    def transmitted(self, model: nn.Module, head: frozenset[str]) -> tuple[str, ...]:
        return ()

    def personal(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> nn.Module:
        model.load_state_dict(client.state.get("model", {}), strict=False)
        return model

    def _cuts(self, model: nn.Module) -> tuple[int, ...]:
        if self.cuts is not None:
            return self.cuts
        layers = sum(any(w.dim() > 1 for w in layer.parameters(False)) for layer in model.modules())
        return tuple(range(layers - 1, 1, -1))

    def _client_side(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Iterator[None]:
        client.state.update(client.received)
        cuts = self._cuts(model)
        drops = min(client.state.get("rounds", 0) // self.drop_every, len(cuts))
        cut, (inputs, labels) = (0, *cuts)[drops], zip(*loader.pairs(), strict=True)   # 0: the whole model
        own = deepcopy(self.personal(model, loader, client)).eval()
        with torch.no_grad():
            client.send(cut=cut, labels=[*labels], features=[*map(fl.ModelCut(own, 1).client, inputs)])
            if cut != 1:
                deep = fl.ModelCut(own, cut).client if cut else partial(client.predict, own)
                client.send(deep_features=[*map(deep, inputs)])
        yield
        head = client.received["head"]
        model.load_state_dict(head, strict=False)
        for name in head:   # a frozen head keeps its running statistics
            model.get_submodule(name.rpartition(".")[0]).training = False
        if shallow := [w for name, w in model.named_parameters() if name not in head and w.requires_grad]:
            self._distil(shallow, partial(client.predict, model), inputs, client.received["logits"])
        client.state["model"] = model.state_dict() | _head(own, cut)

    def _distil(self, weights: Any, predict: Any, inputs: Any, logits: list[Tensor]) -> None:
        self.sgd(weights, [*zip(inputs, logits, strict=True)],
                 lambda x, teacher: divergence(predict(x), teacher, self.temperature).mean())

    def before(self, server: fl.MethodServer) -> None:
        @torch.no_grad()
        def logits(cut: int, features: list[Tensor]) -> list[Tensor]:
            head: Any = partial(fl.ModelCut(teacher, cut).server, blank=server.blank)
            return [server.predict(head, z) for z in features]

        teacher, known = deepcopy(server.model), {*server.state.get("known", ())}
        # Otherwise a client that joins late would start from the server's trained layers, without a download.
        initial = server.state.setdefault("initial", {"model": deepcopy(teacher.state_dict())})
        server.state["known"] = sorted({*known, *server.clients})
        links = [server.connect(self._client_side, i, **({} if i in known else initial)) for i in server.clients]
        replies, mean = [next(link) for link in links], dict[str, Any]()
        for reply in replies:
            student = deepcopy(server.train_mode())
            student.load_state_dict(teacher.state_dict())
            forward: Any = partial(fl.ModelCut(student, 1).server, blank=server.blank)
            if reply.cut != 1:   # otherwise the model would be its own teacher
                self._distil(student, partial(server.predict, forward), reply.features,
                             logits(reply.cut, reply.deep_features) if reply.cut else reply.deep_features)
            self.sgd(student, [*zip(reply.features, reply.labels, strict=True)], partial(server.loss, forward))
            mean = {name: mean.get(name, 0) + tensor / len(replies)
                    for name, tensor in _head(student, 1).items() if tensor.is_floating_point()}
        teacher.load_state_dict(mean, strict=False)
        server.model = teacher
        for link, reply in zip(links, replies, strict=True):
            link.send(head=_head(teacher, reply.cut), logits=logits(1, reply.features))
            next(link, None)

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        loss = super().train(self.personal(model, loader, client), loader, client)
        client.state.update(model=model.state_dict(), rounds=client.state.get("rounds", 0) + 1)
        return loss

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        cuts = self._cuts(plan.world.net)
        if [*cuts] != sorted({*cuts}, reverse=True):
            yield fl.Problem(f"local.cuts = {cuts} must descend", "list the deepest first", "local.cuts")
        for cut in sorted({1, *cuts}):
            try:
                fl.ModelCut.check(plan.world.net, cut, plan.world.trial_batch()[0])
            except fl.BadInput as error:
                yield fl.Problem(f"local = {type(self).__name__} cannot cut the model after layer {cut}: {error}",
                                 "change local.cuts, or use net=fl.MLP()", "local.cuts net")

    def remarks(self, plan: fl.Plan) -> Iterator[str]:
        yield PrivacyNote(
            "the server sees the label and the first layer's features of every training sample: they are not private")
        if 1 in (self.cuts or ()):
            yield fl.Problem("at cut 1, clients learn nothing from the server but still upload their samples' features",
                             "end local.cuts at 2", "local.cuts")

    def example(self) -> dict[str, fl.Net]:
        return {"net": fl.MLP(hidden=(6,))}


def _head(model: nn.Module, cut: int) -> dict[str, Tensor]:
    """The tensors from a cut on; none for cut 0."""
    shallow = fl.ModelCut(model, cut).client_tensors if cut else [*model.state_dict()]
    return {name: tensor for name, tensor in model.state_dict().items() if name not in shallow}
