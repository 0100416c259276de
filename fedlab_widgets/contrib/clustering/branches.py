from collections.abc import Iterator

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.model_io import call, main_output
from ...core.errors import BadInput
from ...core.spec.part import part, slot
from ...core.spec.problem import Problem
from ...parts.net.base import Net
from ...parts.net.mlp import MLP


class Fork(nn.Module):
    """Nets of one shape side by side; the answer is that of the one at the largest entry of `choice` [k]."""

    def __init__(self, nets: list[nn.Module]):
        super().__init__()
        self.choice = nn.Parameter(torch.zeros(len(nets)))
        self.branches = nn.ModuleList(nets)

    def forward(self, x: Tensor) -> Tensor:
        # All of them: under vmap clients differ in theirs.
        outputs = torch.stack([main_output(call(net, x)) for net in self.branches])
        mine = torch.arange(len(outputs), device=outputs.device) == self.choice.argmax()
        return torch.where(mine.view(-1, *[1] * (outputs.dim() - 1)), outputs, 0).sum(0)


@part
class Branches(Net):
    """Several independently initialised copies (branches) of a model; each client uses the one that fits it best.

    Maps inputs [B, ...] to the logits [B, K] of the branch with the largest entry in `choice` [k], initially branch 0.
    It has kP + k parameters, of which `choice` must stay local. Use it with `LocalLayers(layers=("choice",))` and
    `LeastLoss`; `run.model(client).choice.argmax()` is then a client's cluster. Evaluation, and training other than
    `LeastLoss`, run all k branches.

    Raises BadInput if `of` has frozen weights, which would differ between branches.

    Source: the k cluster models of Ghosh et al. (2020).
    """

    from_setting, holds_setting = (), "of"
    label = "Cluster models (IFCA)"

    of: slot(Net) = Field(MLP(), description="model of each branch")
    k: int = Field(3, ge=2, le=16, description="number of branches, one per cluster of clients")

    def build(self, inputs, outputs):
        nets = [self.of.build(inputs, outputs) for _ in range(self.k)]
        if not all(p.requires_grad for p in nets[0].parameters()):
            raise BadInput(f"net = Branches cannot copy {self.of._title}, which has frozen weights; make all of them "
                           "trainable")
        return Fork(nets)

    def remarks(self, plan):
        """Warn if the local training never chooses a branch."""
        if not getattr(plan.experiment.local, "chooses", False):
            yield Problem(f"net = Branches has {self.k} branches, and local = {plan.experiment.local._title} never "
                          "chooses one: all clients train the first", "set local to 'least_loss'")

    def phrase(self):
        return f"{self.k} branches, each {self.of.phrase()}, of which a client uses one"


def count(world) -> int:
    """How many branches the net of a world has; 1 where it is no fork."""
    return len(world.net.branches) if isinstance(world.net, Fork) else 1


def unfit(part, plan) -> Iterator[str]:
    """Why the columns that travel are not just one branch after another, as parts that cut rows into them need."""
    k, shapes = count(plan.world), plan.world.layout.shapes_in(plan.world.sent)
    if k == 1:
        return
    each = shapes[:len(shapes) // k]
    if not each or shapes != each * k:
        yield Problem(f"{part.slot} = {part._title} needs each client's choice of branch to stay local, and the same "
                      "layers of every branch to be transmitted", "set distribute to LocalLayers(layers=(\"choice\",))",
                      "distribute")
    if len(plan.space.blocks) > 1:
        more = ", ".join(b.name for b in plan.space.blocks[1:])
        yield Problem(f"{part.slot} = {part._title} splits updates into branches, but local also sends {more}",
                      "remove the correction from local.correct")


def most_moved(pieces: Tensor) -> tuple[Tensor, Tensor]:
    """pieces [C, k, W] of rows -> which of the k is longest [C], and whether it is no zero [C]."""
    longest, which = pieces.square().sum(2).max(1)
    return which, longest != 0   # what is no number moves, so that a run that explodes ends
