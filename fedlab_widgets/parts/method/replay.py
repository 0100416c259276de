from collections.abc import Iterator
from typing import ClassVar

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl


class Replay(fl.Method):
    """Keep a few samples of each task on the client, and mix them into the batches of later tasks (experience replay).

    Each batch is joined by as many stored samples, drawn with replacement. They never leave the client. Raises BadInput
    unless the inputs are tensors of one shape. Checkpoints hold these samples, so your own data need `keep_rows=True`.
    Source: Chaudhry et al. (2019).
    """

    when = "when classes arrive one task after another"
    reads_samples, sends_messages = True, False
    _state_holds_samples: ClassVar[bool] = True

    exemplars: int = Field(10, ge=1, le=100_000, title="stored samples per task",
                           description="samples that a client keeps of each task in which it trains")

    def train(self, model: nn.Module, loader: fl.ClientLoader, client: fl.Client) -> Tensor:
        earlier = [samples for phase, samples in client.state.items() if phase != client.phase]
        memory = [torch.cat(values) for values in zip(*earlier, strict=True)]

        def loss(x: Tensor, y: Tensor) -> Tensor:
            if memory:
                drawn = torch.randint(len(memory[1]), (len(y),)).to(client.device)
                x, y = torch.cat([x, memory[0][drawn]]), torch.cat([y, memory[1][drawn]])
            return client.loss(model, x, y)

        mean = self.sgd(model, loader, loss)
        if client.phase not in client.state:   # the loader shuffles, so its first samples are a random choice
            batches = [pair for _, pair in zip(range(0, self.exemplars, loader.batch_size or 1), loader.pairs(),
                                               strict=False)]
            client.state[client.phase] = [torch.cat(values)[:self.exemplars] for values in zip(*batches, strict=True)]
        return mean

    def problems_with_data(self, plan: fl.Plan) -> Iterator[str]:
        if plan.world.shards.x.dim() < 2:
            yield fl.Problem("local = Replay joins batches, but the task's inputs are not tensors of one shape",
                             "pad them to one length, or choose another method", "local task")

    def remarks(self, plan: fl.Plan) -> Iterator[str]:
        if not plan.experiment.partition.changes_over_rounds:
            yield fl.Problem("replay has no effect unless the data change", "set partition to 'class_incremental'")
