"""The figures of the results page. Settings were chosen on the validation items of seed 0 and data seed 0."""

import pandas as pd
import pytest

import fedlab_widgets as fl

pytestmark = pytest.mark.release


def histories(folder, name, **changes):
    """The history of seeds 1 to 3, each with a test split of its own."""
    runs = {seed: fl.run(fl.recipe(name).changed(seed=seed, **{"task.draw": seed} | changes), out=folder / str(seed),
                         progress=False) for seed in (1, 2, 3)}
    table = pd.concat({seed: run.history.set_index("round").assign(mb=lambda h: h.bytes_up.cumsum() / 1e6)
                       for seed, run in runs.items()}, names=["seed"])
    table = table.filter(regex="recall|ndcg|mrr|coverage|^mb$").dropna()
    print(name, changes, table.groupby("round").agg(["mean", "std"]).round(3).to_string(), sep="\n")
    return table


def test_factorisation_beats_popularity_and_graphhash_beats_random_hashing(tmp_path):
    full, graph, random, narrow = (
        histories(tmp_path / str(i), "federated-mf", **{"evaluate.every": 60} | changes) for i, changes in enumerate(
            ({}, {"net.hashing": "graph"}, {"net.hashing": "random"}, {"net.dim": 4})))
    assert (full.recall > full.popularity_recall + 0.03).all() and (full.ndcg > full.popularity_ndcg + 0.03).all()
    assert (graph.recall > 1.5 * random.recall).all()
    assert (narrow.recall > graph.recall).all()


def test_graphhash_also_beats_random_hashing_at_the_regularisation_that_suits_it_best(tmp_path):
    graph, random = (histories(tmp_path / hashing, "graphhash", **{
        "evaluate.every": 60, "net.hashing": hashing, "local.regularisation": 100}) for hashing in ("graph", "random"))
    assert (graph.recall > 1.3 * random.recall).all()


def test_frequency_hashing_beats_graphhash_and_popularity(tmp_path):
    graph, frequency = (histories(tmp_path / hashing, "graphhash", **{"evaluate.every": 60, "net.hashing": hashing})
                        for hashing in ("graph", "frequency"))
    assert (frequency.recall > graph.recall + 0.05).all() and (frequency.recall > frequency.popularity_recall).all()


def test_g_rank_approaches_the_central_log(tmp_path):
    table = histories(tmp_path, "g-rank", **{"evaluate.every": 5})
    ratio = (table.ndcg / table.central_ndcg).unstack("round")
    assert (ratio[15] > 0.95).all() and (ratio[20] > 0.97).all()
    last = table.xs(20, level="round")
    assert (last.central_ndcg > last.popularity_ndcg).all() and (last.search_mrr - last.popularity_mrr).mean() > 0
