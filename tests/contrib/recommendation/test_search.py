"""G-Rank with queries and growing logs, against loops over sets."""

import math

import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.recommendation.click_log_search import _queries, reciprocal_rank

TITLES = [f"{colour} {thing}" for colour in ("Red", "green", "blue") for thing in ("car", "hat", "cup", "pen", "box")]
USERS = torch.arange(12)


def planned(titles=TITLES, **fields):
    clicks = pd.DataFrame([(user, titles[(user + step * (1 + user % 2)) % 15]) for user in range(12)
                           for step in range(6 + user % 5)], columns=["who", "what"])
    return toy.plan_of(fl.recipe("g-rank").changed(task=fl.from_interactions(clicks, "who", "what"),
                                                   local=fl.ClickLogSearch(**fields), precision="float64"))


def log(world, user, share):
    """The (query, item) pairs in the first `share` of a user's log."""
    first, count = int(world.shards.offsets[user]), math.ceil(int(world.shards.train[user]) * share)
    items = world.shards.y[first:first + count]
    return list(zip(_queries(world, torch.full_like(items, user), items)[0].tolist(), items.tolist(), strict=True))


@pytest.mark.slow
@pytest.mark.parametrize("growth, rounds, isolation", [(1, 3, 0), (4, 3, 0), (4, 6, 0.5), (8, 1, 1)])
def test_peers_rank_by_the_entries_that_have_reached_them(growth, rounds, isolation):
    plan = planned(growth=growth, isolation=isolation)
    world, (state, events) = plan.world, toy.run(plan, rounds)
    held, entries = state.memory["local"].own["logs"].gather(USERS).tolist(), 0
    assert max(map(max, held)) == min(rounds, growth)
    for user, scores in enumerate(plan.experiment.task.scores(plan, state, USERS)):
        queries, items = map(set, zip(*log(world, user, min(rounds / growth, 1)), strict=True))
        logs = [log(world, peer, shares / growth) for peer, shares in enumerate(held[user]) if shares]
        peers = [tuple(map(set, zip(*each, strict=True))) for each in logs]
        similar = [(len(queries & q) + len(items & i) ** 2) / len(items | i) for q, i in peers]
        assert scores.tolist() == pytest.approx([sum(s / (max(similar) or 1) + isolation for s, (_, i) in zip(
            similar, peers, strict=True) if item in i) for item in range(15)])
        entries += sum(map(len, logs))
    assert sum(event.get("bytes_up", 0) for event in events) == 12 * entries


def test_a_query_is_a_word_of_the_clicked_item_and_finds_all_items_with_that_word():
    world = planned().world
    queries, matches = _queries(world, torch.arange(40), torch.full((40,), world.data.labels.index("Red hat")))
    assert {frozenset(world.data.labels[i] for i in matches[query]) for query in queries} == {
        frozenset(title for title in TITLES if word in title) for word in ("Red", "hat")}


def test_reciprocal_rank_of_the_best_ranking_and_of_ties():
    clicks = pd.DataFrame({"who": [0, 1, 1, 1, 1], "what": ["a", "a a", "a a a", "a a a a", "b"]})
    task = fl.from_interactions(clicks, "who", "what", test=pd.DataFrame({"who": [0], "what": ["a a"]}), validation=0)
    world = toy.plan_of(fl.recipe("g-rank").changed(task=task)).world
    clicked = torch.tensor([[float(label == "a a") for label in world.data.labels]] * 2)
    found = [reciprocal_rank(world, (sign * clicked).__getitem__) for sign in (1, -1, 0)]
    assert found == pytest.approx([1, 1 / 3, (1 + 1 / 2 + 1 / 3) / 3])


def test_numeric_ids_leave_nothing_to_search():
    plan = planned(titles=range(15))
    assert math.isnan(plan.experiment.local.figures(plan, toy.run(plan, 1)[0])["search_mrr"])
