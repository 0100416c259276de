"""FedFB: what the server makes of sums of losses, by hand, and what then counts."""

import json
from dataclasses import replace

import pytest
import torch

import fedlab_widgets as fl

from .worlds import people, plan

ROWS = [[[6.0, 3.0], [2.0, 1.0]], [[1.0, 0.5], [1.0, 0.0]]]   # one client: by group and label (rows, sum of losses)


def asked(part, tables, mine=None):
    world = plan(part).world
    answers = torch.tensor(tables, dtype=torch.float64).flatten(1)
    shares = torch.full((len(answers),), 1 / len(answers), dtype=torch.float64)
    return part.reply(world, answers, shares, mine or part.init(world))


def test_weights_follow_the_gap_that_losses_tell_of():
    """Group 0: (loss of no 3 - loss of yes 1 + rows of yes 2) / 8 = 1/2; group 1: (0.5 - 0 + 1) / 2 = 3/4. So
    F_1 = 1/4 and F_0 = -1/4; shares are 8/10 and 2/10. With step 0.4, c_0 = 1 - 0.4 / 4 / 0.8 = 0.875 and
    c_1 = 1 + 0.4 / 4 / 0.2 = 1.5. The second round divides the step by sqrt 2."""
    part = fl.FairBatch(step=0.4)
    first = asked(part, [ROWS])
    assert first.told.tolist() == [pytest.approx([0.875, 1.5])]
    second = asked(part, [ROWS], first.memory)
    assert second.told[0].tolist() == pytest.approx([0.875 - 0.125 / 2**0.5, 1.5 + 0.5 / 2**0.5])
    assert asked(fl.FairBatch(step=100), [ROWS]).told.tolist() == [[0, 2]]


def test_only_sums_over_clients_count():
    halves = [[[[r / 2, loss / 2] for r, loss in labels] for labels in ROWS]] * 2
    assert asked(fl.FairBatch(), halves).told.tolist() == [asked(fl.FairBatch(), [ROWS]).told[0].tolist()] * 2


def test_a_round_without_a_group_moves_nothing():
    assert asked(fl.FairBatch(), [[ROWS[0], [[0.0, 0.0], [0.0, 0.0]]]]).told.tolist() == [[1, 1]]


def test_a_row_counts_by_its_group_and_label():
    y, group = torch.tensor([[0, 1, 0, 1]]), torch.tensor([[0, 0, 1, 1]])
    assert fl.FairBatch().rows(plan().world, y, group, torch.tensor([[0.75, 1.5]])).tolist() == [[0.75, 1.25, 1.5, 0.5]]


def test_answers_are_losses_of_the_rows_to_learn_from():
    world = plan().world
    w = torch.linspace(-1, 1, world.layout.total, dtype=torch.float64).expand(2, -1)
    found = fl.FairBatch(signal="loss").answer(world, w, torch.tensor([1, 0]))[0].view(2, 2, 2)
    a, n = int(world.shards.offsets[1]), int(world.shards.train[1])
    x, y, z = (t[a:a + n] for t in (world.shards.x, world.shards.y, world.shards.group))
    loss, cell = world.task.loss(world.forward(w[:1], x[None])[0], y), (z == 1) & (y == 0)
    assert found[1, 0].tolist() == pytest.approx([int(cell.sum()), float(loss[cell].sum())])


def test_the_default_follows_rates_but_the_paper_and_stored_specs_follow_losses():
    e = fl.Experiment(fairness=fl.FairBatch())
    stored = json.loads(e.to_json()) | {"fairness": [{"part": "fair_batch", "step": 0.3}]}
    assert fl.Experiment.from_json(e.to_json()).fairness[0].signal == "rate"
    for paper in fl.Experiment.from_json(json.dumps(stored)), fl.recipe("fedfb"), fl.Experiment(method=fl.FedFB()):
        assert paper.fairness[0].signal == fl.Experiment.from_json(paper.to_json()).fairness[0].signal == "loss"


REFUSED = {
    "needs two classes, but task = .* has 3": {"labels": 3},
    "compares groups, but task = .* has one": {"groups": 1},
}


@pytest.mark.parametrize("part", [fl.FairBatch(), fl.FairThresholds()])
@pytest.mark.parametrize("words", REFUSED)
def test_what_cannot_be_compared_is_refused_before_the_run(words, part):
    with pytest.raises(fl.BadInput, match=f"fairness = {type(part).__name__} {words}"):
        plan(part, task=people(**REFUSED[words]))


@pytest.mark.parametrize("part", [fl.FairBatch(), fl.FairThresholds()])
def test_no_label_that_is_good_to_get_and_a_group_of_nobody(part):
    p = plan()

    def lacks(**changes):
        return [*part.problems_with_data(replace(p, world=replace(p.world, data=replace(p.world.data, **changes))))]

    assert lacks() == []
    assert "needs a favourable label" in lacks(favourable=None)[0]
    alone = replace(p, world=replace(p.world, shards=replace(p.world.shards, group=0 * p.world.shards.group)))
    assert "the training set has no samples of group '1'" in next(iter(part.problems_with_data(alone)))
