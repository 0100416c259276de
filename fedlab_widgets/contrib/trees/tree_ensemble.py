"""The model of gradient boosting."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, ClassVar, Literal

import numpy as np
import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data, load_batch
from ...core.spec.part import OMIT_DEFAULT, part
from ...core.spec.problem import Problem
from ...core.stages import Point, Stage
from ...core.types import Cohort
from ...parts.net.fitted import FittedNet, features_where, is_cpu_inference, some_samples
from .leaf_steps import LeafSteps
from .quantile_bins import PASSES, PROBES, carried, quantiles, refined
from .tree_cache import ClientSamples, leaves


class Trees(nn.Module):
    """A sum of complete binary trees for each output. Two classes share one logit.

    `feature` and `split` [trees, outputs, inner nodes] list the nodes level by level. A sample goes right if its bin
    is at least `split`, so 0 means no split. `value` is [trees, outputs, leaves], and `edges` [features, bins - 1].
    If the edges are learnt, they move after each of the first `passes` levels, so `threshold` keeps each split's value.
    """

    feature: Tensor
    split: Tensor
    edges: Tensor
    threshold: Tensor
    leaf_steps = LeafSteps()

    def __init__(self, edges: Tensor, outputs: int, trees: int, depth: int, passes: int = 0, classes: bool = True):
        super().__init__()
        padding = int(classes and outputs == 2)
        self.depth, self.passes, self.link = depth, passes, nn.ZeroPad1d((padding, 0))
        self.value = nn.Parameter(torch.zeros(trees, outputs - padding, 2**depth))
        self.register_buffer("feature", torch.zeros_like(self.value[..., 1:], dtype=torch.int64))
        self.register_buffer("split", self.feature.clone())
        self.register_buffer("edges", edges)
        if passes:
            self.register_buffer("threshold", torch.zeros_like(self.value[..., 1:]))

    def server_buffers(self) -> tuple[Tensor, ...]:
        return tuple(self.buffers())

    def intervals(self, round: int) -> int:
        """The number of intervals in which clients count each feature's values in a round."""
        return round * PROBES + 1 if 0 < round <= self.passes else 0

    def probes(self, state: dict[str, Any]) -> Tensor:
        """The ends [features, intervals - 1] of the next intervals. `state` is that of `place_bins`."""
        features = len(self.edges)
        known = state.get("counted", (np.empty((features, 0)), np.ones((features, 1))))
        return torch.tensor(np.stack([*map(refined, *known)])).to(self.edges)

    def place_bins(self, counts: Tensor, state: dict[str, Any]) -> None:
        """Move the edges to the quantiles of the summed counts between `probes(state)`, and of all earlier ones."""
        probes = self.probes(state).cpu().numpy()
        found = counts[:, :probes.shape[1] + 1].cpu().double().numpy()
        noise = max(0.0, -1.5 * found.min())   # most intervals are empty, so the lowest count shows what noise reaches
        found = np.where(found > noise, found, 0)
        if "counted" in state:
            found += np.stack([*map(carried, *state.pop("counted"), probes, found + noise)])
        if probes.shape[1] < self.passes * PROBES:
            state["counted"] = probes, found
        bins = self.edges.shape[1] + 1
        for i in np.flatnonzero(((found > 0).sum(1) > 1) & (found.sum(1) > bins * noise)):
            self.edges[i] = torch.tensor(quantiles(probes[i], found[i], bins)).to(self.edges)

    def set_splits(self, tree: int, level: int, feature: Tensor, split: Tensor) -> None:
        """Store the features and bins [outputs, nodes] at which a level splits."""
        at = tree, slice(None), slice(2**level - 1, 2**(level + 1) - 1)
        self.feature[at], self.split[at] = feature, split
        if self.passes:
            self.threshold[at] = self.edges[feature, split - 1]

    def samples(self, loader: Any, tree: int) -> ClientSamples:
        """A client's samples, prepared for growing a tree."""
        return ClientSamples(self, loader, tree)

    def splits(self, trees: slice | Tensor) -> tuple[Tensor, Tensor]:
        """The features and thresholds [trees, outputs, inner nodes] of some trees."""
        feature, split = self.feature[trees], self.split[trees]
        threshold = self.threshold[trees] if self.passes else self.edges[feature, (split - 1).clamp(min=0)]
        return feature, threshold.where(split > 0, -torch.inf)

    def nodes(self, x: Tensor, trees: slice | Tensor, level: int) -> Tensor:
        """The node of this level that each sample of x [B, features] reaches: [trees, outputs, B]."""
        feature, threshold = self.splits(trees)
        node = feature.new_zeros(*feature.shape[:2], x.shape[0])
        for above in range(level):
            at = node + 2**above - 1
            values = x.T.gather(0, feature.gather(2, at).flatten(0, 1)).view_as(node)
            node = 2 * node + (values > threshold.gather(2, at))
        return node

    def margins(self, x: Tensor, trees: slice | Tensor = slice(None)) -> Tensor:
        """The sum [B, outputs] of some trees."""
        return self.value[trees].gather(2, self.nodes(x, trees, self.depth)).sum(0).T

    def forward(self, x: Tensor) -> Tensor:
        if torch.compiler.is_compiling():   # export needs all trees
            return self.link(self.margins(x.flatten(1)))
        grown = self.value.flatten(1).any(1).nonzero()[:, 0]
        if is_cpu_inference(x) and len(grown) > 2 and len(grown) * len(x) > 2000:
            return self.link(self.value[grown].gather(2, leaves(self, x.flatten(1), grown)).sum(0).T)
        return self.link(self.margins(x.flatten(1), grown))


@part
class TreeEnsemble(FittedNet):
    """Decision trees on binned features, which `BoostedTrees` grows.

    The bins begin as a grid for standardised features, from -8 to 8 and finest near 0. In the first four rounds they
    move to the quantiles of counts that clients add to their updates. With `public_samples`, they are instead quantiles
    of each feature's distinct values in samples that no client holds.

    Each of those rounds adds 384 probe values per feature where the counts are, which separates float32 values at any
    scale and costs 15 kB per feature, client and direction in all. Splits keep their thresholds when the bins move.
    Counts within the reach of privacy noise are ignored, so under heavy noise the bins stay on the grid. A warning
    names each column in which one bin holds over a third of the varying values.

    Raises BadInput with another method, and for a loss that trees cannot minimise. Source: textbook.
    """

    label = "Decision trees"
    fitted_by = "boosted_trees"

    max_trees: int = Field(100, ge=1, le=5000, title="maximum number of trees",
                           description="room for this many trees per output; the rounds decide how many are grown")
    depth: int = Field(4, ge=1, le=8, title="depth", description="levels of splits in a tree; each takes one round")
    bins: int = Field(32, ge=2, le=256, title="bins", description="number of bins per feature")
    public_samples: int = Field(0, ge=0, le=100_000, title="public samples", description=(
        "training samples, at most half, that are made public to place the bins; 0 to use `binning`"))
    binning: Literal["quantiles", "grid"] | None = Field(
        "quantiles", title="binning", json_schema_extra=OMIT_DEFAULT,
        description="quantiles of summed counts, or a fixed grid; empty only in the stored runs of version 0.6")
    earlier_defaults: ClassVar[dict[str, Any]] = {"binning": None}

    @property
    def public_rows(self) -> int:
        return self.public_samples

    @property
    def passes(self) -> int:
        """The number of rounds in which the bins are learnt."""
        return PASSES if self.binning == "quantiles" and not self.public_samples else 0

    def build(self, inputs: torch.Size, outputs: int, classes: bool = True) -> Trees:
        grid = (torch.linspace(-1, 1, self.bins + 1)[1:-1] * torch.tensor(8.0).asinh()).sinh()
        return Trees(grid.repeat(inputs.numel(), 1), outputs, self.max_trees, self.depth, self.passes, classes)

    def build_for(self, data: Data) -> Trees:
        if data.outputs == 2 and data.kind != "classification":
            return self.build(data.x.shape[1:], 2, classes=False)
        return self.build(data.x.shape[1:], data.outputs)

    def adapt_to_loss(self, module: Any, task: Any, data: Data) -> None:
        if self.binning is None:   # a stored run, whose outputs have the default link
            return
        order = data.y.cpu().reshape(len(data.y), -1).sum(1).argsort()   # so that the first and last class are tried
        y = load_batch(data.x, data.y, order[torch.arange(32) * (len(order) - 1) // 31])[1]

        def tried(link: nn.Module) -> LeafSteps:
            return LeafSteps.of(lambda margins, y: task.additive_loss(link(margins), y, data),
                                module.value.new_zeros(len(y), module.value.shape[1]), y,
                                data.kind in ("classification", "multilabel"))

        found = tried(module.link)
        for link in (nn.Identity(), nn.Flatten(0)):   # a loss may take a single logit or value, as [B, 1] or [B]
            if found.flaw and not (other := tried(link)).flaw:
                module.link, found = link, other
        module.leaf_steps = found

    def warm(self, module: Any, data: Data) -> None:
        if not self.public_samples:   # then `data` are the clients' own
            return
        x = load_batch(data.x, data.y, torch.arange(len(data.y)))[0].flatten(1).cpu()
        for edges, values in zip(module.edges, map(torch.unique, x.T), strict=True):
            below = (torch.arange(1, self.bins) * (len(values) - 1)) // self.bins
            edges.copy_((values[below] + values[(below + 1).clamp(max=len(values) - 1)]) / 2)

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        if self.binning is None:
            yield Problem("net.binning is missing, as in version 0.6, which trained differently",
                          "set it to 'quantiles' or 'grid'", "net.binning", [{".binning": "quantiles"}])
        if flaw := plan.world.net.leaf_steps.flaw:
            yield Problem(f"net = {self._title} cannot minimise the task's loss, which {flaw}", "use a criterion such "
                          "as nn.CrossEntropyLoss(weight=...), or a function that returns each sample's loss",
                          "net task")

    def stages(self, e: Any) -> Iterator[Stage]:
        """Checks by the simulation, which change nothing."""
        yield Stage(Point.COHORT, self._check_bins, dp_safe=True)
        yield Stage(Point.END, self._check_loss, dp_safe=True)

    def _check_bins(self, cohort: Cohort, ctx: Any) -> Cohort:
        def crowded(feature: int, values: Tensor) -> bool:
            distinct, counts = values.unique(return_counts=True)
            bins = torch.bucketize(distinct, edges[feature])
            inside = counts[bins == bins.bincount(counts).argmax()]
            varying, unresolved = (int(each.sum() - each.max()) for each in (counts, inside))
            return unresolved > max(10, (0.3 + 1 / self.bins) * varying)   # a tiny range may straddle an edge

        if ctx.round == min(self.passes + 1, ctx.world.rounds):
            edges = ctx.world.module(ctx.run_state.model).edges.cpu()
            if names := features_where(ctx.world.data, crowded):
                fix = f"use more than {PASSES} rounds, more clients per round or less noise"
                ctx.warn(Problem(f"many values of {names} fall into one bin, where the trees cannot separate them",
                                 fix if self.passes else "use the default net.binning and net.public_samples"),
                         "has features that its bins do not resolve")
        return cohort

    @torch.no_grad()
    def _check_loss(self, _: None, ctx: Any) -> None:
        """Only at rounds that double, so that the checks of a run take linear time."""
        world, trees = ctx.world, -(-ctx.round // self.depth)
        if ctx.round == world.rounds or ctx.round % self.depth == 0 and trees.bit_count() == 1:
            model, (x, y) = world.module(ctx.run_state.model), some_samples(world.data)
            first, half, now = (float(world.task.additive_loss(model.link(model.margins(x, slice(n))), y, world.data))
                                / len(y) for n in (0, trees // 2, trees))
            if trees > 1 and not now <= (best := min(first, half)) + 0.05 * max(first - best, abs(first)):
                ctx.warn(Problem(f"the training loss has grown from {best:.3g} to {now:.3g}",
                                 "lower local.lr, or raise local.l2 and local.min_hessian"),
                         "has a growing training loss")

    def phrase(self) -> str:
        bins = "at quantiles of summed counts" if self.binning == "quantiles" else "on a fixed grid"
        if self.public_samples:
            bins = f"placed on up to {self.public_samples:,} public samples"
        return f"a sum of at most {self.max_trees} trees of depth {self.depth}, with {self.bins} bins {bins}"
