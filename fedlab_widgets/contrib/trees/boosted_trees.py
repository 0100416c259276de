"""Gradient-boosted trees from summed histograms."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, ClassVar

import torch
from pydantic import Field

import fedlab_widgets as fl

UNIT = 1024   # sums are sent in this unit, so that they fit the fixed-point numbers of secure aggregation


class BoostedTrees(fl.Method):
    """Grow gradient-boosted trees from summed histograms, one level per round.

    For each node, feature and bin, a client sends the sums of the first and second derivatives of the task's loss.
    A loss on which Newton steps are unsafe, such as Huber's, gets bounded gradient steps. In the first rounds, clients
    also send the counts that place the bins. With all clients and no noise, the trees are those of the pooled data.
    A client downloads the bins, splits and leaves that are new since it was last sampled.

    Two classes share one tree; otherwise each class or target has its own. A squared error starts from the mean target,
    and other losses from zero. A bounded step is `-1.5 d sum(g) / sum(|g|)` over a leaf's gradients g, where d is the
    geometric mean of the distances over which they fall to a quarter, so it follows the targets' scale and resists
    outliers. Histograms are then twice as large, and `l2` and `min_hessian` count samples. For sample weights, add a
    second column to the targets with `kind="other"`, and return each sample's weighted loss.

    A side with a negative noisy sum of hessians is never split off. A client keeps its bins and margins, but evaluates
    all earlier trees again if its features change, as under drift or random augmentation.

    Raises BadInput unless net is a `TreeEnsemble` with room for the rounds. Source: Chen and Guestrin (2016).
    """

    from_setting, holds_setting = (), ""
    method_parts = {"net": "fl.tree_ensemble", "aggregate": {"part": "fl.mean", "weights": "uniform"}}
    label = "Gradient-boosted trees"
    when = "with tree_ensemble, for tabular data"
    sends_messages = False
    sends_answers = True   # the server optimiser has nothing to apply
    epochs: ClassVar[int] = 1   # type: ignore[misc]  # these two are not settings here
    batch: ClassVar[None] = None   # type: ignore[misc]

    lr: float = Field(0.3, gt=0, le=100, description="learning rate: the factor on each leaf's step")
    l2: float = Field(1.0, gt=0, le=1e9, title="L2 penalty", description="L2 penalty on leaf values")
    min_hessian: float = Field(1.0, gt=0, le=1e9, title="minimum hessian",
                               description="smallest sum of second derivatives on each side of a split")

    @property
    def fits(self) -> type:
        return fl.TreeEnsemble

    def transmitted(self, model: Any, head: frozenset[str]) -> list[str]:
        return []   # `catch_up` counts the downloads

    def summed(self, model: Any) -> dict[str, tuple[int, ...]]:
        features, edges = model.edges.shape
        histograms = 2**(model.depth - 1), model.value.shape[1], features, edges + 1, model.leaf_steps.channels
        if not model.passes:
            return {"histograms": histograms}
        return {"histograms": histograms, "counts": (model.intervals(model.passes), features)}

    def travels(self, world: Any, state: fl.RunState) -> fl.Coordinates:
        """Only the histograms of this round's level are uploaded, and the counts of its intervals."""
        model = world.net
        sizes = [torch.Size(shape).numel() for shape in self.summed(model).values()]
        ranges = [(0, sizes[0] // 2**(model.depth - 1 - state.round % model.depth))]
        if intervals := model.intervals(state.round + 1):
            ranges.append((sizes[0], sizes[0] + intervals * len(model.edges)))
        return fl.Coordinates(tuple(ranges), sum(sizes))

    def before(self, server: Any) -> None:
        if server.round <= server.model.passes:
            server.send(probes=server.model.probes(server.state))

    def train(self, model: Any, loader: Any, client: fl.Client) -> torch.Tensor:
        def total(margins: torch.Tensor, y: torch.Tensor) -> torch.Tensor:
            return client.loss(model.link, margins, y, summed=True)

        tree, level = divmod(client.round - 1, model.depth)
        samples = model.samples(loader, tree)
        x, y, margins = samples.x, samples.y, samples.margins
        loss, statistics = samples.per_tree(lambda: (client.loss(model.link, margins, y),
                                                     model.leaf_steps.statistics(total, margins, y)), fresh=level == 0)
        nodes, outputs, features, width, channels = self.summed(model)["histograms"]
        sums = x.new_zeros(outputs, channels, features, nodes * width)
        for k, node in enumerate(model.nodes(x, slice(tree, tree + 1), level)[0]):
            each = statistics[:, None, :, k].expand(-1, features, -1)
            sums[k].scatter_add_(2, samples.bins.long().add_(node * width).expand_as(each), each)
        client.send(histograms=sums.unflatten(3, (nodes, width)).permute(3, 0, 2, 4, 1) / UNIT)
        if "probes" in client.received:
            counts, found = x.new_zeros(self.summed(model)["counts"]), samples.counts(client.received["probes"])
            counts[:len(found)] = found
            client.send(counts=counts / UNIT)
        return loss

    @torch.no_grad()
    def after(self, server: Any, replies: Any) -> None:
        tree, level = divmod(server.round - 1, server.model.depth)
        self.grow(server.model, tree, level, UNIT * server.sums["histograms"])
        if server.round <= server.model.passes:
            server.model.place_bins(UNIT * server.sums["counts"].T, server.state)

    def grow(self, model: Any, tree: int, level: int, histograms: torch.Tensor) -> None:
        """Split the nodes of a level, from their summed histograms [nodes, outputs, features, bins, channels]."""
        histograms = histograms[:2**level].transpose(0, 1)
        left = torch.nn.functional.pad(histograms.cpu().cumsum(3), (0, 0, 1, 0)).to(histograms)   # a GPU's would vary
        left, total = left[..., :-1, :], left[..., -1:, :]
        sides = torch.stack([left, total - left, total.expand_as(left)]).flatten(3, 4)
        g, h, start = sides[..., 0], sides[..., 1], sides.new_zeros(len(left), 1, 1)
        root = total.mean(2).sum(1, keepdim=True)
        if tree == 0 and model.leaf_steps.rule == "quadratic":   # begin at the best constant: targets may be far from 0
            start = model.leaf_steps.steps(root, root, self.l2)
            g += start * h
        score = g * (g / (h.clamp(min=0) + self.l2))
        gain = (score[0] + score[1] - score[2]).where((h[:2] >= self.min_hessian).all(0), 0)
        gain, best = gain.max(-1)
        best, step = best.where(gain > 0, 0), model.leaf_steps.steps(sides, root, self.l2)
        model.set_splits(tree, level, best // left.shape[3], best % left.shape[3])
        if level == 0:
            model.value[tree] = start[:, 0] + self.lr * step[2].mean(-1)
        children = (start + self.lr * step[:2].take_along_dim(best[None, ..., None], 3)).permute(1, 2, 0, 3)
        leaves = model.value[tree].view(*best.shape, 2, -1)   # those below each child of this level
        leaves.copy_(children.where(gain[..., None, None] > 0, leaves))

    def stages(self, e: fl.Experiment) -> Iterator[fl.Stage]:
        yield from super().stages(e)
        yield fl.Stage(fl.Point.COHORT, self.catch_up, fl.StageOrder.LAST, dp_safe=True, init=lambda plan: (
            fl.PartState(shared={"server sent": torch.zeros(plan.world.clients, dtype=torch.int64)})))

    def catch_up(self, cohort: fl.Cohort, ctx: Any) -> fl.Cohort:
        """Count the bytes that the sampled clients lack, dropouts included."""
        sampled, sent = cohort.sampled, ctx.state["server sent"].cpu().clone()
        model = ctx.world.net
        now, moved = (model_bytes(model, levels) for levels in (ctx.round - 1, min(ctx.round - 1, model.passes)))
        ctx.transfers.record("model", now - sent[sampled] + (sent[sampled] < moved) * model.edges.nbytes, sampled)
        ctx.state["server sent"] = sent.index_fill(0, sampled, now)
        return cohort

    def messages(self, e: fl.Experiment) -> Iterator[fl.Message]:
        def model_down(run: Any) -> float:
            model = run.plan.world.net
            edges = run.invited * min(e.rounds - 1, model.passes) * model.edges.nbytes
            return (run.plan.world.clients * model_bytes(model, e.rounds - 1) + edges) / e.rounds

        def probes_down(run: Any) -> float:
            model = run.plan.world.net
            probes = sum(model.intervals(r + 1) - 1 for r in range(min(e.rounds, model.passes)))
            return run.invited * probes * model.edges[:, 0].nbytes / e.rounds

        yield fl.Message("update", "up", "histograms of gradients and hessians, and any counts that place the bins")
        yield fl.Message("model", "down", "new splits and leaves", exact=False, expected=model_down)
        if getattr(e.net, "passes", 0):
            yield fl.Message("server message: probes", "down", "where to count the values", expected=probes_down)

    def figures(self, plan: fl.Plan, state: fl.RunState) -> dict[str, float]:
        model: Any = plan.world.net
        return {"trees": float(-(-state.round // model.depth) * model.value.shape[1])}

    def headline(self) -> fl.Headline:
        return fl.Headline("", "", note=fl.Headline("trees", "Trees"))

    def misfits(self, e: Any) -> Iterator[str]:
        yield from super().misfits(e)
        if not isinstance(e.net, fl.TreeEnsemble):
            yield fl.Problem(f"local = {type(self).__name__} grows trees, which net = {type(e.net).__name__} does not "
                             "have",
                             "set net to 'tree_ensemble'", "net local")

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        e = plan.experiment
        if (needed := -(-e.rounds // e.net.depth)) > e.net.max_trees:
            yield fl.Problem(f"rounds = {e.rounds} grows {needed} trees, but net.max_trees = {e.net.max_trees}",
                             f"use at most {e.net.max_trees * e.net.depth} rounds, or a new run with more trees",
                             "rounds net.max_trees", [{"net.max_trees": needed}])

    def example(self) -> dict[str, Any]:
        return {"net": {"part": "tree_ensemble", "depth": 2, "bins": 4}}

    def phrase(self) -> str:
        return (f"one tree level of gradient boosting (learning rate {self.lr:g}, L2 penalty {self.l2:g}, minimum "
                f"hessian {self.min_hessian:g}); an update held histograms of gradients and hessians")


def model_bytes(model: Any, levels: int) -> int:
    """The size of so many levels: a feature and a bin for each inner node, and the leaves of complete trees."""
    (trees, level), (outputs, leaves) = divmod(levels, model.depth), model.value.shape[1:]
    return outputs * (trees * (3 * leaves - 2) + 2 * (2**level - 1)) * model.value.itemsize
