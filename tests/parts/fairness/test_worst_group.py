"""FedMinMax: shares of groups, by hand."""

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.parts.fairness.group_losses import group_losses
from fedlab_widgets.parts.fairness.simplex import onto_simplex

from .worlds import people, plan


def told(rows, memory=None, step=0.5):
    part = fl.WorstGroup(step=step)
    world = plan(part).world
    answers = torch.tensor([rows], dtype=torch.float64).flatten(1)
    return part.reply(world, answers, torch.ones(1, dtype=torch.float64), memory or part.init(world))


def test_the_group_with_the_higher_loss_counts_more():
    """Rows 8 and 2 with mean losses 1/4 and 3/4: (0.8, 0.2) + 0.5 (0.25, 0.75) = (0.925, 0.575) adds up to 1.5, a
    quarter too much each: (0.675, 0.325), or 0.84375 and 1.625 a row. And once more from there."""
    first = told([[8.0, 2.0], [2.0, 1.5]])
    assert first.told.tolist() == [pytest.approx([0.84375, 1.625])]
    assert told([[8.0, 2.0], [2.0, 1.5]], first.memory).told.tolist() == [pytest.approx([0.55 / 0.8, 0.45 / 0.2])]


def test_who_does_not_come_keeps_what_its_rows_count():
    first = told([[8.0, 2.0], [2.0, 1.5]])
    later = told([[8.0, 2.0], [0.0, 0.0]], first.memory)
    assert later.told.tolist() == [pytest.approx([1, 1.625])]


def test_projection_is_the_nearest_point():
    draw = torch.Generator().manual_seed(0)
    for _ in range(20):
        point = torch.randn(4, dtype=torch.float64, generator=draw)
        found = onto_simplex(point)
        assert float(found.sum()) == pytest.approx(1) and bool((found >= 0).all())
        others = torch.rand(500, 4, dtype=torch.float64, generator=draw)
        others = others / others.sum(1, keepdim=True)
        assert bool(((others - point).norm(dim=1) >= (found - point).norm() - 1e-12).all())


def test_more_labels_will_do_and_one_group_will_not():
    plan(fl.WorstGroup(), task=people(labels=3))
    with pytest.raises(fl.BadInput, match="fairness = WorstGroup compares groups, but task = .* has one"):
        plan(fl.WorstGroup(), task=people(groups=1))


def losses(p, rounds):
    """The mean loss of each group over the rows to learn from, after training."""
    found = group_losses(p.world, run(p, rounds)[0].model.expand(p.world.clients, -1), torch.arange(p.world.clients))
    rows, loss = found.sum(0).unbind(-1)
    return loss / rows


@pytest.mark.slow
def test_no_group_pays_for_the_others_where_one_model_cannot_serve_both():
    """A tenth of the people have the label that others with the same features have not."""
    draw = np.random.default_rng(0)
    group, x = (draw.random(1000) < 0.1).astype(int), draw.normal(size=(1000, 2))
    task = fl.from_arrays(x, ((x[:, 0] > 0) ^ group).astype(int), group=group, client=draw.integers(0, 2, 1000),
                          name="a tenth is the other way round")
    plain, fair = (losses(plan(*parts, task=task, rounds=15), 15) for parts in ((), (fl.WorstGroup(step=0.5),)))
    assert plain.max() > 1.2 and plain.min() < 0.4
    assert fair.max() < 0.8 and fair.max() - fair.min() < 0.2
