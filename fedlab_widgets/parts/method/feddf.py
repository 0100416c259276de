from collections.abc import Iterator, Sequence

import torch
from pydantic import Field
from torch import nn

import fedlab_widgets as fl


class FedDF(fl.Method):
    """Distil the ensemble of the clients' models into their average, on unlabelled samples at the server (FedDF).

    The server minimises KL(softmax of the clients' mean logits || its model) with Adam and a cosine schedule. Raises
    BadInput without class labels, and with central DP or secure aggregation, which hide the clients' models.
    With different architectures, all clients teach the average of each architecture that took part in the round.
    Source: Lin et al. (2020), as in the authors' code (github.com/epfml/federated-learning-public-code). Differs: no
    early stopping, and the server's samples are copies of the clients' training inputs.
    """

    catalogue_name = "feddf"
    when = "when the server has unlabelled data and the clients' models drift apart"
    sends_messages = False
    needs_classes = reads_replies = True

    public_samples: int = Field(300, ge=2, title="unlabelled samples", description="copied from the training data")
    server_steps: int = Field(100, ge=0, title="distillation steps", description="0 is FedAvg")
    server_lr: float = Field(1e-3, gt=0, le=100, title="distillation learning rate", description="of the server's Adam")
    server_batch: int = Field(128, ge=2, title="distillation batch size", description="unlabelled samples per step")

    def after(self, server: fl.MethodServer, replies: Sequence[fl.ClientReply]) -> None:
        (x, _), student, replies = server.public, server.train_mode(), server.all_replies
        with torch.no_grad():
            batches = torch.arange(len(x)).split(self.server_batch)
            logits = sum(torch.cat([server.predict(reply.model, x[batch]) for batch in batches]) for reply in replies)
            targets = torch.softmax(torch.div(logits, len(replies)), dim=1)
        optimiser = torch.optim.Adam(student.parameters(), self.server_lr)
        schedule = torch.optim.lr_scheduler.CosineAnnealingLR(optimiser, self.server_steps)
        for _ in fl.track(range(self.server_steps), "aggregating"):
            batch = torch.randperm(len(x))[:self.server_batch]
            optimiser.zero_grad()
            nn.functional.cross_entropy(server.predict(student, x[batch]), targets[batch]).backward()   # KL + constant
            nn.utils.clip_grad_norm_(student.parameters(), 5)
            optimiser.step()
            schedule.step()

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        yield from super().problems_with_data(plan)
        if not plan.world.sent.width:
            yield fl.Problem(f"local = {type(self).__name__} distils into the global model, which no client receives "
                             "here",
                             "set distribute to 'broadcast', or use the method fedmd", "distribute net")

    def example(self) -> dict[str, object]:
        return {"net": fl.MLP(hidden=(8,))}   # the mean logits of linear models are those of their average
