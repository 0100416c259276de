import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.model_io import arguments
from ...core.errors import BadInput
from ...core.ranking import kept
from ...core.spec.part import part, slot
from ...parts.net.base import Net
from ...parts.net.mlp import MLP

BARE = nn.Linear, nn.modules.conv._ConvNd, nn.GroupNorm, nn.LayerNorm   # these do without their vectors


class Masked(nn.Module):
    """A net with fixed weights, of which those with the highest scores are used: its parameters are the scores."""

    def __init__(self, net: nn.Module, keep: float):
        super().__init__()
        self.net, self.keep = net, keep
        for i, scores in enumerate(net.parameters()):
            inputs = scores[0].numel()
            signs = torch.randint(2, scores.shape).to(scores) * 2 - 1
            self.register_buffer(f"weight{i}", signs * (2 / inputs) ** 0.5)
            nn.init.uniform_(scores, 0, inputs ** -0.5)

    def forward(self, x: Tensor) -> Tensor:
        weights = {name: getattr(self, f"weight{i}") * mask(scores, self.keep)
                   for i, (name, scores) in enumerate(self.net.named_parameters())}
        return torch.func.functional_call(self.net, weights, *arguments(self.net, x))


def mask(scores: Tensor, keep: float) -> Tensor:
    """1 for the highest ceil(keep n) of n scores and for all that equal the last of them, else 0; for gradients it is
    the scores themselves (straight through)."""
    least = scores.detach().flatten().topk(kept(keep, scores.numel()), sorted=False).values.min()
    return (scores >= least).to(scores) + (scores - scores.detach())   # which is zero, to the last bit


@part
class SuperMask(Net):
    """Fixed random weights with learned scores; only the weights with the highest scores are used (edge-popup).

    Maps inputs [B, ...] to logits [B, K] with the architecture `of`. Its weights are ±sqrt(2 / fan_in), with signs
    fixed by the seed. In each tensor of n weights, the `ceil(keep n)` with the highest scores are used and the rest are
    0. The scores are the trainable parameters: they start uniform in [0, 1 / sqrt(fan_in)] and get straight-through
    gradients. Biases and normalisation scales are removed. The model needs twice the memory of `of`.

    Raises BadInput if `of` has other vector parameters or frozen weights.

    Source: edge-popup (Ramanujan et al., 2020) as in FRL's released code (github.com/SPIN-UMass/FRL: signed constants,
    no biases). Differs: there the mask keeps the largest absolute scores while clients rank signed ones; here both use
    the signed scores, which start positive.
    """

    from_setting, holds_setting = (), "of"
    label = "Supermask"

    of: slot(Net) = Field(MLP(), description="model whose weights are masked")
    keep: float = Field(0.5, gt=0, lt=1, description="fraction of each layer's weights that is used")

    def build(self, inputs, outputs):
        net = self.of.build(inputs, outputs)
        for module in net.modules():
            for name, tensor in list(module.named_parameters(recurse=False)):
                if not tensor.requires_grad:
                    raise BadInput(f"net = SuperMask cannot mask {self.of._title}, which has frozen weights; make all "
                                   "of them trainable, or choose another net.of")
                if tensor.dim() < 2 and not isinstance(module, BARE):
                    raise BadInput(f"net = SuperMask masks matrices, but {self.of._title} has a vector {name!r} of "
                                   f"{tensor.numel()} values; set net.of to mlp, cnn or logistic")
                if tensor.dim() < 2:
                    setattr(module, name, None)
        return Masked(net, self.keep)

    def phrase(self):
        return (f"{self.of.phrase()}, without biases, with fixed random weights of which the {100 * self.keep:g}% with "
                "the highest scores in each layer were used (edge-popup, Ramanujan et al., 2020)")
