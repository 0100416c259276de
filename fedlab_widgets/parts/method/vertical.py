from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import partial
from typing import Any, ClassVar

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl


class Vertical(fl.Method):
    """Vertical FL: clients send embeddings of their columns, and the server, which has the labels, returns gradients.

    Without noise or clipping, this is SGD on the joined model. An absent client's embeddings count as zero. With two
    classes, the history has `norm_leak_auc` and `direction_leak_auc`: how well the best-placed client can tell the
    labels from the gradients that it received in a round, from 0.5 (not at all) to 1. The noise gives no differential
    privacy. Raises BadInput without `fl.ByColumns` and `fl.Joined`. Source: Li et al. (2022b); the attacks and the
    noise follow their code.
    """

    label = "Vertical FL"
    when = "when clients hold different columns of the same samples"
    needs_columns = sends_messages = has_own_steps = True
    _takes_clipping: ClassVar[bool] = True   # each party clips the gradient of its own model

    noise: float = Field(0.0, ge=0, le=1000, title="gradient noise", description="norm of the Gaussian noise on each "
                         "returned gradient, relative to the largest gradient in its batch")

    def client_side(self, bottom: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Iterator[None]:
        for _ in range(self.epochs):
            for x, _ in loader.pairs():
                z = bottom(x)
                client.send(embeddings=z)
                yield
                if z.requires_grad:   # the gradient of (z * g).sum() is that of z.backward(g)
                    self.sgd(bottom, [(z, client.received["gradients"])], lambda z, g: (z * g).sum(), epochs=1)

    def before(self, server: fl.MethodServer) -> None:
        model: Any = server.train_mode()
        trained = server.state.setdefault("trained", torch.zeros_like(model.trained))
        trained[server.clients] = 1
        model.trained.copy_(trained)
        links = {i: server.connect(self.client_side, i, holds=model.bottoms[i]) for i in server.clients}
        losses, labels, scores = [], [], {i: list[Tensor]() for i in links}
        for y in (y for _ in range(self.epochs) for y in server.labels):
            z = {i: next(link).embeddings.requires_grad_() for i, link in links.items()}
            losses.append(self.sgd(model, [(model.join(z), y)], partial(server.loss, model.top), epochs=1))
            labels.append(y[1:])
            for i, link in links.items():
                gradients = self.noised(z[i].grad)
                link.send(gradients=gradients)
                scores[i].append(attack_scores(gradients, z[i].grad[0], y.flatten()[0])[1:])
        for link in links.values():
            next(link, None)   # its last step
        server.log(train_loss=torch.stack(losses).mean(),
                   **leak_aucs([torch.cat(each) for each in scores.values()], torch.cat(labels)))

    def noised(self, gradients: Tensor) -> Tensor:
        if not self.noise:
            return gradients
        std = self.noise * gradients.flatten(1).norm(dim=1).max() / gradients[0].numel() ** 0.5
        return gradients + std * torch.randn_like(gradients)

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        def size(run: fl.RunInfo) -> float:
            world: Any = run.plan.world
            values = run.participants * sum(world.net.widths) / world.clients
            return self.epochs * world.shards.largest * values * world.dtype.itemsize

        yield fl.Message("client message: embeddings", "up", "an embedding of each sample", expected=size, exact=False)
        yield fl.Message("server message: gradients", "down", expected=size, exact=False)

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        if not hasattr(e.net, "bottom"):
            yield fl.Problem(f"local = {type(self).__name__} needs a model for each client, and net = "
                             f"{type(e.net).__name__} is one model",
                             "use net=fl.Joined(bottom=..., top=...)", "net", [{"net": fl.Joined()}])

    def disclosures(self, sent: Collection[str]) -> Iterator[tuple[str, ...]]:
        yield "returned gradients", "the gradient for each sample, which can reveal its label", "the clients"

    def headline(self) -> fl.Headline:
        return fl.Headline("", "", note=fl.Headline("direction_leak_auc", "label leak AUC"))

    def example(self) -> dict[str, Any]:
        return {"partition": fl.ByColumns(), "net": fl.Joined()}

    def phrase(self) -> str:
        noise = f", with Gaussian noise of {self.noise:g} times the largest gradient's norm" if self.noise else ""
        clip = f", clip = {norm:g}" if (norm := self.optimiser_in_force.clip) else ""
        return (f"SGD on their bottom models (lr = {self.lr:g}, epochs = {self.epochs}, batch = {self.batch}{clip}), "
                f"exchanging embeddings and gradients with the server at every step{noise}")


def attack_scores(gradients: Tensor, known: Tensor, label: Tensor) -> Tensor:
    """Each gradient's norm, and its cosine with the noise-free gradient of one sample whose label is known: [B, 2]."""
    flat = gradients.flatten(1)
    cosine = torch.cosine_similarity(flat, known.flatten()[None], eps=1e-30)
    return torch.stack([len(flat) * flat.norm(dim=1), torch.where(label > 0, cosine, -cosine)], dim=1)


def leak_aucs(scores: list[Tensor], labels: Tensor) -> dict[str, float]:
    """The AUC of each attack at the client where it is highest. Empty unless the labels are 0 and 1."""
    from sklearn.metrics import roc_auc_score  # slow to import

    y = labels.cpu().flatten()
    if len(y) != len(labels) or y.unique().tolist() != [0, 1]:
        return {}
    each = torch.stack(scores).cpu().double().nan_to_num()   # [clients, samples, attacks]
    aucs = torch.tensor([[roc_auc_score(y, attack) for attack in client.T] for client in each], dtype=torch.float64)
    best = torch.maximum(aucs, 1 - aucs).amax(0)   # an attacker can reverse a score
    return dict(zip(("norm_leak_auc", "direction_leak_auc"), best.tolist(), strict=True))
