"""Models of their own of which a part never travels: what is kept, what is given back, and its price."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.threads import one_thread
from fedlab_widgets.core.types import AggregationResult, never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.parts.aggregate.row_math import gathered


class Sevens(fl.Aggregate):
    """Everybody gets 7 for every weight."""

    name, of_models, returns_rows = "sevens", True, True

    def combine(self, world, total, weights, expected, cohort, mine):
        rows = gathered(total)
        return AggregationResult(rows.mean(0), torch.full_like(rows, 7.0)), mine


def test_kept_layers_are_those_that_were_trained_and_the_others_come_back():
    e = fl.recipe("fed-pub").changed(aggregate=Sevens(), schedule=fl.Synchronous(sampler=fl.UniformSampler(m=5)))
    plan = prepare(e, world_of(e, torch.device("cpu")))
    state, ids, columns = begin(plan), torch.arange(16), plan.world.layout.columns
    first = e.distribute.start(plan.world, state, ids)
    with one_thread():
        state, events = run_round(plan, state, fl.Stacked().settled(plan.world), never)
    rows, came = e.distribute.start(plan.world, state, ids), torch.zeros(16, dtype=torch.bool)
    came[events[-1].cohort] = True
    assert torch.equal(rows[~came], first[~came]) and int(came.sum()) == 5
    assert (columns(("net.*",)).take(rows[came]) == 7).all()
    masks = columns(("mask.*",)).take(rows[came])
    assert (masks != 1).any(1).all() and (masks - 1).abs().max() < 0.5, "trained from 1, each its own"
    assert len(masks.unique(dim=0)) == 5
    assert events[-1].bytes_up == events[-1].bytes_down == 5 * 4 * (32 * 32 + 32 + 32 * 4 + 4), "and masks never travel"


@pytest.mark.parametrize("changes, says", [
    ({"aggregate": fl.Mean()}, "aggregate = Mean produces one update for all; set distribute to 'LocalLayers'"),
    ({"aggregate": fl.Gossip()}, "aggregate = Gossip mixes whole models.*set distribute to 'own_models'"),
])
def test_neighbours_that_do_not_fit_are_refused_with_the_way_out(changes, says):
    with pytest.raises(fl.BadInput, match=says):
        fl.recipe("fed-pub").changed(**changes)
