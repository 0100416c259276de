from collections.abc import Callable

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.lazy_inputs import LazyInputs
from ...core.data.model_io import main_output
from ...core.notes import PrivacyNote
from ...core.random.rng import seeded
from ...core.spec.part import part, slot
from .base import Net
from .mlp import MLP


def descend(weights: list[nn.Parameter], loss: Callable[[Tensor], Tensor], rows: int, steps: int, batch: int, lr: float,
            momentum: float) -> None:
    """SGD before the first round, in place; `loss` is that of some of the rows, given by their numbers [B]."""
    # By hand, since the first optimiser of torch in a process imports its compiler: two seconds.
    speeds = [torch.zeros_like(p) for p in weights]
    for _ in range(steps):
        with torch.enable_grad():
            found = loss(torch.randint(rows, (min(batch, rows),)))
        slopes = torch.autograd.grad(found, weights, materialize_grads=True)
        with torch.no_grad():
            for p, speed, slope in zip(weights, speeds, slopes, strict=True):
                p.add_(speed.mul_(momentum).add_(slope), alpha=-lr)


@part
class WarmStart(Net):
    """Pretrain another model briefly on a few public samples before the first round.

    Builds the model `of`, from inputs [B, *inputs] to outputs [B, K]. Some training samples, selected by the run's
    seed, are set aside as public data. The model takes `steps` SGD steps on them with cross-entropy and becomes the
    initial global model. Zeroth-order methods need such a start; their papers use pretrained language models. The
    public samples are not used to evaluate any client and are not covered by epsilon.

    Raises whatever `of` raises, and BadInput for fields out of range. Source: common practice in federated fine-tuning.
    """

    needs_classes = True
    pretrained = True
    takes_adapters = True

    of: slot(Net) = Field(MLP(), description="the model to pretrain")
    rows: int = Field(150, ge=1, le=1_000_000,
                      description="number of public samples, which belong to no client; at most half of the training "
                                  "set")
    steps: int = Field(60, ge=1, le=100_000, description="number of SGD steps")
    batch: int = Field(32, ge=1, le=100_000, description="batch size")
    lr: float = Field(0.1, gt=0, le=100, description="learning rate")
    momentum: float = Field(0.0, ge=0, lt=1, description="SGD momentum")

    def build(self, inputs, outputs):
        return self.of.build(inputs, outputs)

    @property
    def public_rows(self):
        return self.rows + self.of.public_rows

    def warm(self, module, data):
        self.of.warm(module, data)
        x, y = (t.to("cpu") for t in (data.x, data.y))
        if isinstance(x, LazyInputs):
            with seeded(0):   # a frozen model is pretrained again on resume, so its augmentation must repeat
                loaded = x.load()[0]
            if isinstance(loaded, Tensor):
                x = loaded
        like = next(module.parameters(), None)
        free = [p for p in module.parameters() if p.requires_grad]
        if not free:
            return
        descend(free, lambda some: nn.functional.cross_entropy(main_output(module(x[some].to(like.dtype))), y[some]),
                len(y), self.steps, self.batch, self.lr, self.momentum)

    def remarks(self, plan):
        if plan.ledger is not None or plan.experiment.local.protected_unit:
            yield PrivacyNote(
                f"net = WarmStart pretrains on {len(plan.world.public.y):,} public samples, which belong to no "
                "client and are not covered by epsilon")

    def phrase(self):
        return (f"{self.of.phrase()}, pretrained for {self.steps:,} steps of SGD (learning rate {self.lr:g}, batch "
                f"size {self.batch:,}) on {self.rows:,} public samples that belong to no client (at most half of the "
                "training set)")
