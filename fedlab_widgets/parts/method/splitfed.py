from __future__ import annotations

from collections.abc import Iterable, Iterator
from copy import deepcopy
from functools import partial
from typing import Any

import torch
from pydantic import Field
from torch import nn

import fedlab_widgets as fl


class SplitFed(fl.Method):
    """Split learning: clients train the first layers, which are averaged, and the server trains the rest (SplitFed).

    At every step a client sends its activations and labels, and receives their gradients; `cut_mb` in the history is
    their size per round. One server-side model serves the clients in turn, in random order (variant V2). Each side
    has its own copy of the setting's optimiser, and clips its own gradient. The server's copy lasts for the round.
    Raises BadInput if the model cannot be cut there, and with DP or personalised models. Source: Thapa et al. (2022),
    following their code.
    """

    catalogue_name = "splitfed"
    needs_one_model = "trains one server-side model for all clients"
    when = "when clients cannot hold or train the whole model"
    sends_messages = reads_samples = True

    cut: int | str = Field(1, title="cut layer", description="number of layers with a weight matrix that clients "
                                                             "run, or the name of the server's first layer")

    def transmitted(self, model: nn.Module, head: frozenset[str]) -> Iterable[str]:
        try:
            return fl.ModelCut(model, self.cut).client_tensors
        except fl.BadInput:
            return ()   # `problems_with_data` reports it, with a cut that works

    def client_side(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Iterator[None]:
        halves = fl.ModelCut(model, self.cut)
        stepper = fl.Stepper(self, model.parameters(), client)
        for x, y in stepper.batches(loader):
            z = halves.client(x)
            client.send(activations=z, labels=y)
            yield
            if z.requires_grad:   # the gradient of (z * g).sum() is that of z.backward(g)
                stepper.step(lambda z, g: (z * g).sum(), z, client.received["gradients"])
        weights = model.state_dict()
        client.state["trained"] = {name: weights[name] for name in halves.client_tensors}

    def before(self, server: fl.MethodServer) -> None:
        halves = fl.ModelCut(server.train_mode(), self.cut)
        loss = partial(server.loss, partial(halves.server, blank=server.blank))
        stepper = fl.Stepper(self, server.model.parameters(), server)
        losses, size = [], 0
        for at in torch.randperm(len(server.clients)).tolist():
            for reply in (link := server.connect(self.client_side, server.clients[at])):
                z = reply.activations.requires_grad_()
                losses.append(stepper.step(loss, z, reply.labels))
                link.send(gradients=z.grad)
                size += 2 * z.nbytes + reply.labels.nbytes
        server.log(train_loss=torch.stack(losses).mean(), cut_mb=size / 1e6)

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> None:
        """Upload the layers that the client has just trained, through the attack, the codec and the aggregator."""
        model.load_state_dict(client.state.pop("trained", {}), strict=False)

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        def size(run: fl.RunInfo, labels: bool = False) -> float:
            world = run.plan.world
            x, y = world.trial_batch()
            sent = y if labels else fl.ModelCut(deepcopy(world.net), self.cut).client(x)
            return run.participants * self.samples_per_round(world) * sent.nbytes / len(y)

        yield fl.Message("client message: activations", "up", "each sample's activations", expected=size, exact=False)
        yield fl.Message("client message: labels", "up", "each sample's label", expected=partial(size, labels=True))
        yield fl.Message("server message: gradients", "down", expected=size)

    def samples_per_round(self, world: fl.World) -> float:
        """The mean over clients. A straggler does half of the work on average."""
        sizes, batch = world.shards.train, self.batch or world.shards.largest
        steps, per_epoch = self.steps_of(sizes, world.shards.largest), ((sizes + batch - 1) // batch).clamp(min=1)
        samples = steps // per_epoch * sizes + steps % per_epoch * batch
        return float(samples.double().mean()) * (1 - dict(self.optimiser_in_force).get("stragglers", 0) / 2)

    def misfits(self, e: fl.Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        yield from fl.Stepper.problems(self)
        if e.own_models:
            yield fl.Problem(f"clients of local = {type(self).__name__} hold only the first layers, so they cannot "
                             "have their own models", "leave distribute and personalise at their defaults",
                             "distribute personalise", [{"distribute": fl.Broadcast(), "personalise": None}])

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        task, data, (x, y) = plan.world.task, plan.world.data, plan.world.trial_batch()

        def used(outputs: Any) -> torch.Tensor:   # the loss may read further outputs, such as an auxiliary head's
            return torch.cat([task.prediction(outputs, data).flatten(), task.batch_loss(outputs, y, data).flatten()])

        def fault(cut: int | str) -> str:
            try:
                fl.ModelCut.check(plan.world.net, cut, x, used)
            except fl.BadInput as error:
                return str(error)
            return ""

        if why := fault(self.cut):
            other = next((cut for cut in range(1, 9) if not fault(cut)), None)
            yield fl.Problem(f"the model cannot be cut at local.cut = {self.cut!r}: {why}",
                             f"set local.cut to {other}" if other else "cut between two blocks, or use net=fl.MLP()",
                             "local.cut net", [{".cut": other}] if other else [])

    def remarks(self, plan: fl.Plan) -> Iterator[str]:
        if plan.experiment.attack is not None:
            yield "the aggregator sees only the client-side layers: poisoned data reach the server's layers unfiltered"

    def headline(self) -> fl.Headline:
        return fl.Headline("", "", note=fl.Headline("cut_mb", "traffic at the cut (MB per round)"))

    def example(self) -> dict[str, fl.Net]:
        return {"net": fl.MLP()}

    def phrase(self) -> str:
        return (f"SplitFed V2 (Thapa et al., 2022; cut = {self.cut}) with {self.optimiser_in_force.phrase()}, sending "
                "activations and labels to the server at every step")
