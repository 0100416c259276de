"""How the leaves of boosted trees minimise a loss: by Newton steps where they are safe, and otherwise by gradients."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

import torch
from torch import Tensor

Loss = Callable[[Tensor, Tensor], Tensor]   # of margins [B, outputs] and targets, summed over the samples
JUMPS = (32, 16, 8, 4, 2, 1, 0.5, 0.25)     # of a bisection on the binary logarithm of a distance
PRIOR = 20   # a leaf with fewer samples takes mostly the whole tree's distance, so that it does not chase outliers


@dataclass(frozen=True)
class LeafSteps:
    """The rule for one loss. `flaw` says why trees cannot minimise it, if they cannot."""

    rule: Literal["newton", "quadratic", "gradient"] = "newton"
    flaw: str = ""

    @classmethod
    @torch.enable_grad()
    def of(cls, loss: Loss, zeros: Tensor, y: Tensor, classes: bool) -> LeafSteps:
        """Try a loss on some targets y. `zeros` are margins for them."""
        margins, cut = torch.arange(zeros.numel()).sin().view_as(zeros).to(zeros), max(1, len(y) // 3)
        try:
            g = _gradients(loss, margins, y)
            if not (g.isfinite().all() and g.any()):
                return cls(flaw="has no finite, nonzero gradient on the trees' raw outputs, which can be negative")
            apart = torch.cat([_gradients(loss, margins[some], y[some]) for some in (slice(cut), slice(cut, None))])
            if (g - apart).abs().max() > 1e-4 * g.abs().max():
                return cls(flaw="is not a plain mean over samples, so the trees would depend on the partition")
            if (_log_distances(loss, margins, y, g) > 63).any():
                return cls(flaw="falls without limit on the trees' raw outputs")
        except Exception as error:
            return cls(flaw=f"fails on the trees' raw outputs ({error!s:.120})")
        try:
            tried = (-5, 0, 5) if classes else (-1e12, 0, 1e12)
            g, h = torch.stack([cls().statistics(loss, zeros + at, y) for at in tried], 1)
        except RuntimeError:   # it has no second derivative
            return cls("gradient")
        faint = h[1].sum(1).mean() < 0.025   # as with weights of 1 / count: the L2 penalty would outweigh the samples
        if faint or not (((h > 0) | (g == 0)) & h.isfinite()).all():
            return cls("gradient")
        if classes:
            return cls("newton")
        return cls("quadratic" if torch.allclose(h[0], h, rtol=1e-3, atol=0) else "gradient")

    @property
    def channels(self) -> int:
        return 4 if self.rule == "gradient" else 2

    def statistics(self, loss: Loss, margins: Tensor, y: Tensor) -> Tensor:
        """What each sample adds to a histogram, [channels, B, outputs]: first its gradient and its hessian or 1."""
        if self.rule == "gradient":
            g = _gradients(loss, margins, y)
            return torch.stack([g, torch.ones_like(g), g.abs(), _log_distances(loss, margins, y, g)])
        [g] = torch.autograd.grad(loss(margins.requires_grad_(), y), margins, create_graph=True)
        h = torch.zeros_like(g)
        for k in range(g.shape[1] if g.requires_grad else 0):
            h[:, k] = torch.autograd.grad(g[:, k].sum(), margins, retain_graph=True, materialize_grads=True)[0][:, k]
        return torch.stack([g.detach(), h])

    def steps(self, sums: Tensor, root: Tensor, l2: float) -> Tensor:
        """The values of leaves whose samples' statistics sum to [..., channels], in a tree whose sum to `root`."""
        g, h = sums[..., 0], sums[..., 1].clamp(min=0)   # noise can make a sum of hessians negative
        if self.rule != "gradient":
            return -g / (h + l2)
        # The samples' typical distance, times the extent to which they pull one way: near the Newton step if there is
        # one, on any scale, and outliers do not inflate it.
        agreement = g / sums[..., 2].maximum(g.abs()).clamp(min=1e-30)
        power = (sums[..., 3] + PRIOR * root[..., 3] / root[..., 1].clamp(min=1)) / (h + PRIOR)
        return -1.5 * power.clamp(max=64).exp2() * agreement * h / (h + l2)


def _gradients(loss: Loss, margins: Tensor, y: Tensor) -> Tensor:
    margins = margins.detach().requires_grad_()
    return torch.autograd.grad(loss(margins, y), margins)[0]


def _log_distances(loss: Loss, margins: Tensor, y: Tensor, g: Tensor) -> Tensor:
    """The binary logarithm of how far each margin can descend before its gradient g has fallen to a quarter."""
    power = torch.zeros_like(g)
    for jump in JUMPS:
        steep = _gradients(loss, margins - g.sign() * power.exp2(), y) / g > 0.25
        power += torch.where(steep, jump, -jump)
    return power.where(g != 0, 0)
