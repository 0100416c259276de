"""On the server: the metrics of an evaluation, from the `totals` that the sites report."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.metrics import Metric
from ...core.data.scores import Scores
from ...core.types import RunState, Tables
from ...core.world import World
from ...disparity.gap_sources import GapSource
from ...disparity.private_tables import reading_of
from ..metrics.client_tests import result_columns
from ..metrics.evaluation import correct, score_fields
from ..metrics.scoring import Scored, recorded_metrics, spread
from ..plan import Plan
from ..samples.gap_samples import gap_samples
from .count_plan import CountPlan
from .named_tensors import Tensors, under
from .totals import GLOBAL, SPLITS, needs_only_accuracy, reply_shapes, shapes


def tables(plan: Plan, state: RunState, replies: Mapping[int, Tensors], figures: dict[str, float]) -> Tables:
    """As `evaluation.measure`, with further `figures`. A site without a reply counts as one without samples."""
    world, data, like = plan.world, plan.world.data, next(iter(replies.values()))
    total = {name: torch.stack([replies[i][name] if i in replies else torch.zeros_like(like[name])
                                for i in range(world.clients)]) for name in reply_shapes(plan)}
    counting = CountPlan.of(plan.experiment)
    held_out, tested = counting.validation, int(counting.test[[*replies]].sum())
    by_site = _client_tests(plan, total, replies) if tested else None
    own, test = _scored(plan, total)
    source = gap_samples(plan, plan.logit_offsets(state)).source
    on_test_set = source == GapSource.TEST
    found: dict[str, Any] = {}
    if not needs_only_accuracy(world):
        shared = _scored(plan, under(GLOBAL, total)) if under(GLOBAL, total) else []
        found = score_fields(plan, own, test, shared, test if on_test_set or not held_out.any() else own)
        if shared and data.kind == "classification":
            total |= {"shared": correct(shared[0].counts), "shared_test": correct(shared[1].counts)}
    if "shared" in total:
        found |= {"shared": total["shared"], "shared_test": int(total["shared_test"].sum()) / (tested or math.nan)}
    return Tables(plan.panel, own.counts, own.losses, test.counts[0], float(test.losses), data.groups, data.favourable,
                  world.seed, state.round, reading_of(state.round, plan.experiment.evaluate.every), **found,
                  gap_source=source.value, group_counts=test.counts[0] if on_test_set else None,
                  own=plan.figures(state) | {"sites_evaluated": len(replies), "samples_tested": tested} | figures,
                  client_tests=by_site, malicious=plan.malicious_clients)


def _client_tests(plan: Plan, total: Tensors, replies: Mapping[int, Tensors]) -> dict[str, list[Any]]:
    """As `engine.metrics.client_tests`, from the totals of which the global test metrics are the sum."""
    e, world = plan.experiment, plan.world
    sizes = [size if i in replies else 0 for i, size in enumerate(CountPlan.of(e).test.tolist())]
    test = {name: total[f"test_{name}"] for name in shapes(plan)}
    scored = _by_owner(world, test, [slice(i, i + 1) for i in range(world.clients)])
    return result_columns(world, sizes, scored.values[recorded_metrics(world)[0].name].tolist())


def _scored(plan: Plan, total: Tensors) -> list[Scored]:
    """The results of each site's validation samples, and of all test samples together."""
    own, test = ({name: total[split + name] for name in shapes(plan)} for split in SPLITS)
    return [_by_owner(plan.world, own, [slice(i, i + 1) for i in range(plan.world.clients)]),
            _by_owner(plan.world, test, [slice(None)])]


def _by_owner(world: World, total: Tensors, owners: Sequence[slice]) -> Scored:
    metrics, groups, losses = recorded_metrics(world), world.data.groups, total.pop("loss")

    def values(sites: slice, group: slice) -> dict[str, float]:
        rows = {name: each[sites, group].flatten(0, 1) for name, each in total.items()}
        return _values(world, metrics, rows, float(losses[sites].sum()))

    each = [values(sites, slice(None)) for sites in owners]
    counts = total.get("counts", torch.zeros(world.clients, len(groups), 0, 0, dtype=torch.int64))
    by_group = {name: values(slice(None), slice(g, g + 1))[metrics[0].name] for g, name in enumerate(groups)}
    sizes = total["errors"][..., 0].sum(0) if "errors" in total else counts.sum((0, 2, 3))
    return Scored(torch.stack([counts[sites].sum(0) for sites in owners]),
                  torch.stack([losses[sites].sum() for sites in owners]),
                  {metric.name: np.array([one[metric.name] for one in each]) for metric in metrics},
                  by_group if len(groups) > 1 else {}, Counter(dict(zip(groups, sizes.long().tolist(), strict=True))))


def _values(world: World, metrics: Sequence[Metric], rows: Tensors, loss: float) -> dict[str, float]:
    """The metrics of the union of some sets of samples, each with its row of totals."""
    scores = Scores([metric for metric in metrics if metric.streams], world.data)
    scores.loss = loss
    if "counts" in rows:
        matrix = rows["counts"].sum(0)
        by_class = torch.stack([matrix.diagonal(), matrix.sum(0), matrix.sum(1)])
        scores.add_summary({"samples": matrix.sum(), "counts": (by_class[None], None)}, 0.0)
    for row in rows.get("errors", ()):
        if row[0] > 0:
            scores.add_summary({"samples": row[0], "errors": (row[1:, None], int(row[0]))}, 0.0)
    area = auc(rows["scores"].sum(0)) if "scores" in rows else math.nan
    return scores.values() | {metric.name: metric.sign * area for metric in metrics if not metric.streams}


def auc(histograms: Tensor) -> float:
    """The mean AUC of classes, from the histograms [classes, 2, bins] of the other samples' scores and of their own.

    Scores in one bin count as ties. Noisy counts may be negative, since cutting them off would pull the result to 0.5.

    >>> auc(torch.tensor([[[3, 1], [0, 2]]]))
    0.875
    """
    others, own = histograms.double().unbind(1)
    ordered = (own * (others.cumsum(1) - others / 2)).sum(1) / (own.sum(1) * others.sum(1))
    return spread(ordered[(own.sum(1) > 0) & (others.sum(1) > 0)].clamp(0, 1).tolist())[0]
