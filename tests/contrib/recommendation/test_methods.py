"""The recommenders against independent computations, and what a finished run offers."""

import subprocess
import sys

import numpy as np
import pandas as pd
import pytest
import torch
from scipy.sparse import csr_array
from sklearn.metrics import ndcg_score
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.recommendation import click_log_gossip
from fedlab_widgets.contrib.recommendation.graph_hash import frequency_buckets, graph_buckets
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.parts.task.ranking_metrics import recall_and_ndcg, top_items

pytestmark = pytest.mark.slow

ROUNDS = {"federated-mf": 20, "graphhash": 20, "g-rank": 24}
USERS = torch.arange(40)


def recipe(name, task, **changes):
    return fl.recipe(name).changed(**{"task": task, "rounds": ROUNDS[name], "evaluate.every": 10} | changes)


@pytest.fixture(scope="module")
def runs(task, tmp_path_factory):
    return {name: fl.run(recipe(name, task), out=tmp_path_factory.mktemp(name) / "run", progress=False)
            for name in ROUNDS}


def items_of(task, split):
    """A mask [users, items] of one split."""
    return task.mask(toy.plan_of(recipe("federated-mf", task)).world, USERS, [split]).numpy()


def independent(scores, relevant, excluded, k):
    """Recall by sets, and NDCG by scikit-learn, of each user."""
    found = []
    for score, wanted, known in zip(scores, relevant, excluded, strict=True):
        best = sorted(np.flatnonzero(~known), key=lambda item: -score[item])[:k]
        found.append((len(set(best) & set(np.flatnonzero(wanted))) / wanted.sum(),
                      ndcg_score([wanted[~known]], [score[~known]], k=k)))
    return np.array(found)


@pytest.mark.parametrize("k", [1, 3, 12, 50])
def test_recall_and_ndcg_equal_an_independent_implementation(k):
    draw = np.random.default_rng(k)
    scores, role = draw.normal(size=(12, 15)), draw.integers(0, 3, (12, 15))
    role[:, :2] = 0, 1
    top = top_items(torch.tensor(scores), torch.tensor(role == 2), k)
    assert recall_and_ndcg(top, torch.tensor(role == 1)).numpy() == pytest.approx(
        independent(scores, role == 1, role == 2, k))


def test_the_history_holds_the_metrics_of_the_final_model_without_known_items(runs, task):
    run, (train, validation, test) = runs["federated-mf"], (items_of(task, s) for s in ("train", "validation", "test"))
    assert (train.astype(int) + validation + test).max() == 1 and (train.sum(), validation.sum()) == (280, 40)
    v, penalty = run.model().weight.detach().double().numpy(), 6 * (280 / 40 + 280 / 40) ** 0.5
    scores = np.stack([v @ np.linalg.solve(v.T * (1 + 5 * p) @ v + penalty * np.eye(16), v.T @ (6 * p)) for p in train])
    last = run.history.iloc[-1]
    assert [last.recall, last.ndcg] == pytest.approx(independent(scores, test, train | validation, 5).mean(0))
    assert run.clients.recall.to_numpy() == pytest.approx(independent(scores, validation, train, 5)[:, 0])
    counts = np.tile(train.sum(0) - 1e-3 * np.arange(40), (40, 1))   # ties go to the first item
    assert [last.popularity_recall, last.popularity_ndcg] == pytest.approx(
        independent(counts, test, train | validation, 5).mean(0))


@pytest.mark.parametrize("name", ROUNDS)
def test_recommendations_have_the_tables_ids_and_give_the_recorded_recall(runs, task, clicks, name):
    run, pairs = runs[name], task.pairs()
    test = pd.DataFrame({"user": np.array(pairs.users)[pairs.user], "item": np.array(pairs.items)[pairs.item]})
    hits = run.recommend(exclude="known").merge(test[pairs.test])
    assert len(hits) / 80 == pytest.approx(run.history.recall.iloc[-1])
    assert run.history.recall.iloc[-1] > 2 * run.history.popularity_recall.iloc[-1]
    new = run.recommend(["u07", "u02"], k=100)
    assert new.user.unique().tolist() == ["u07", "u02"] and new["rank"].tolist() == [*range(1, 31)] * 2
    assert new.merge(clicks, left_on=["user", "item"], right_on=["who", "what"]).empty


def test_a_new_user_gets_what_a_known_one_with_that_history_gets(runs, task):
    run, train, ids = runs["graphhash"], items_of(task, "train"), np.array(task.pairs().items)
    new, known = run.recommend(history=ids[train[3]], exclude="none"), run.recommend("u03", exclude="none")
    assert new.item.tolist() == known.item.tolist() and new.score.tolist() == pytest.approx(known.score.tolist())
    assert run.recommend(history=[], k=3).score.tolist() == sorted(train.sum(0), reverse=True)[:3]


@pytest.mark.parametrize("name, arguments, message", [
    ("federated-mf", {"users": "eve"}, r"user 'eve' has no interactions.*history=\[\]"),
    ("federated-mf", {"users": []}, "users is empty"),
    ("federated-mf", {"history": [100, 7]}, "the item 7, which is not in the training table"),
    ("federated-mf", {"k": 0}, "k = 0"),
    ("federated-mf", {"exclude": True}, "exclude = True must be one of"),
    ("federated-mf", {"best": True}, "keep_best"),
    ("g-rank", {"history": [100]}, "only for users of the training table")])
def test_bad_requests_name_the_alternative(runs, name, arguments, message):
    with pytest.raises(fl.BadInput, match=message):
        runs[name].recommend(**arguments)


def test_predict_points_to_recommend(runs):
    with pytest.raises(fl.BadInput, match="run.recommend"):
        runs["federated-mf"].predict(np.zeros((1, 1)))


@pytest.mark.parametrize("hashing", ["none", "graph"])
def test_a_round_is_a_gradient_step_on_the_centralised_loss(task, hashing):
    plan = toy.plan_of(recipe("federated-mf", task, server=fl.ServerSGD(), precision="float64",
                              local=fl.ImplicitMF(lr=0.1, confidence=3, regularisation=2), **{"net.hashing": hashing}))
    state, liked = begin(plan), torch.tensor(items_of(task, "train")).double()
    table = plan.world.net.weight.detach().clone().requires_grad_()
    v, weight = table[state.memory["local"].shared.get("buckets", torch.arange(40)).long()], 1 + 3 * liked
    u = torch.stack([torch.linalg.solve(v.T * c @ v + 2 * torch.eye(16), v.T @ (c * p))
                     for c, p in zip(weight, liked, strict=True)])
    loss = (weight * (liked - u @ v.T) ** 2).sum() + 2 * u.square().sum() + 2 * table.square().sum()
    expected = table - 0.1 * torch.autograd.grad(loss / 40, table)[0]
    assert torch.allclose(toy.run(plan, 1)[0].model.view_as(table), expected, rtol=0, atol=1e-12)


def test_only_the_item_table_is_sent_or_stored(runs):
    full, hashed = runs["federated-mf"], runs["graphhash"]
    assert set(full.history.bytes_up) == set(full.history.bytes_down) == {40 * 40 * 16 * 4}
    assert hashed.history.bytes_up[1] == full.history.bytes_up[1] / 4
    assert not [name for name in full.tensors().index if name.endswith("/rows") or "local" in name]


def test_an_update_reveals_the_users_items_as_the_privacy_report_says(runs, task):
    plan = toy.plan_of(recipe("federated-mf", task, server=fl.ServerSGD(), schedule=fl.Synchronous(clients=(3,)),
                              precision="float64"))
    before, after = (state.model.view(40, 16) for state in (begin(plan), toy.run(plan, 1)[0]))
    step = after - before * (1 - plan.experiment.local.penalty(plan.world))   # all known to the server
    largest = torch.linalg.svd(step).U[:, 0].abs().topk(7).indices
    assert sorted(largest.tolist()) == np.flatnonzero(items_of(task, "train")[3]).tolist()
    assert "reveals" in runs["federated-mf"].privacy_report()["update"].content


def test_the_graph_is_reported_counted_once_and_refused_with_differential_privacy(runs, task):
    entry = runs["graphhash"].privacy_report()["interaction graph"]
    assert (entry.seen_by, entry.covered, entry.bytes) == ("the server", "no", 4 * 280)
    assert fl.privacy_report(recipe("graphhash", task))["interaction graph"].bytes == 4 * 280
    private = {"privatise": fl.CentralDP(noise_multiplier=1.0), "aggregate.denominator": "expected"}
    with pytest.raises(fl.BadInput, match="interaction graph|all training interactions"):
        toy.plan_of(recipe("graphhash", task, **private))
    random = fl.privacy_report(recipe("graphhash", task, **private, **{"net.hashing": "random"}))
    assert random["update"].covered == "partly" and "interaction graph" not in set(random.to_frame().kind)


def test_frequent_items_get_rows_of_their_own_and_their_counts_are_not_free(task, tmp_path):
    graph = csr_array((np.arange(9)[:, None] < np.array([1, 9, 0, 5, 5, 2, 3])).astype(float))
    assert frequency_buckets(graph, 4).tolist() == [3, 0, 2, 1, 2, 2, 3]
    assert [len(set(frequency_buckets(graph, rows))) for rows in (1, 2, 3, 7)] == [1, 2, 3, 7]
    e = recipe("graphhash", task, rounds=2, **{"net.hashing": "frequency"})
    run = fl.run(e, out=tmp_path / "run", progress=False)
    from_training_alone = frequency_buckets(csr_array(items_of(task, "train").astype(float)), 10)
    assert run.tensor("memory/local/shared/buckets").tolist() == from_training_alone.tolist()
    assert run.privacy_report()["interaction graph"].bytes == 4 * 280
    with pytest.raises(fl.BadInput, match="all training interactions"):
        toy.plan_of(e.changed(privatise=fl.CentralDP(noise_multiplier=1.0), **{"aggregate.denominator": "expected"}))


def test_graph_buckets_are_the_communities_and_fit_any_table(runs, task):
    blocks = csr_array(np.pad(np.kron(np.eye(4), np.ones((5, 3))), ((0, 0), (0, 2))))   # and two unseen items
    assert pd.factorize(graph_buckets(blocks, 5))[0].tolist() == [0, 0, 0, 1, 1, 1, 2, 2, 2, 3, 3, 3, 4, 4]
    assert all(graph_buckets(blocks, rows).max() < rows for rows in (1, 2, 14))
    from_training_alone = graph_buckets(csr_array(items_of(task, "train").astype(float)), 10)
    assert runs["graphhash"].tensor("memory/local/shared/buckets").tolist() == from_training_alone.tolist()


@pytest.mark.parametrize("isolation", [0.0, 1.0])
def test_g_rank_scores_only_the_logs_that_arrived_and_counts_their_bytes(task, isolation):
    plan = toy.plan_of(recipe("g-rank", task, precision="float64", local=fl.ClickLogGossip(isolation=isolation)))
    state, events = toy.run(plan, 4)
    held = state.memory["local"].own["logs"].gather(USERS)
    logs = [set(np.flatnonzero(row)) for row in items_of(task, "train")]
    assert held.sum(1).min() > 0 and held.sum(1).max() < 2**4
    assert sum(event.get("bytes_up", 0) for event in events) == 8 * 7 * held.sum()
    for user, scores in enumerate(task.scores(plan, state, USERS)):
        peers = [logs[j] for j in held[user].nonzero()[:, 0]]
        similar = [len(logs[user] & log) ** 2 / len(logs[user] | log) for log in peers]
        assert scores.tolist() == pytest.approx([sum(s / (max(similar) or 1) + isolation for s, log in zip(
            similar, peers, strict=True) if item in log) for item in range(40)])


def test_g_rank_ends_at_the_central_log_and_reports_that_peers_see_all_clicks(runs):
    run = runs["g-rank"]
    last, report = run.history.iloc[-1], run.privacy_report()
    assert last.log_coverage == 1 and (last.ndcg, last.recall) == (last.central_ndcg, last.central_recall)
    assert (report["click logs"].seen_by, report["click logs"].bytes) == ("other clients", 39 * 280 * 12)
    assert "server" not in run.methods_text()


@pytest.mark.release
def test_another_process_needs_the_table_or_its_copy(runs, clicks, tmp_path):
    kept = fl.from_interactions(clicks, "who", "what", name="kept", keep_rows=True)
    run = fl.run(recipe("graphhash", kept, rounds=2), out=tmp_path / "run", progress=False)
    code = ("import sys, fedlab_widgets as fl; print(fl.open_run(sys.argv[1]).recommend('u01').item.tolist()); "
            "fl.open_run(sys.argv[2]).recommend()")
    done = subprocess.run([sys.executable, "-c", code, run.path, runs["g-rank"].path], capture_output=True, text=True)
    assert done.stdout.strip() == str(run.recommend("u01").item.tolist())
    assert "call fl.from_interactions(frame, user='who', item='what') first" in done.stderr


def test_a_users_own_module_is_ranked_with_its_local_layers(task, tmp_path):
    net = nn.Sequential(nn.Embedding(40, 4), nn.Flatten(), nn.Linear(4, 40))
    run = fl.run(fl.Experiment(task=task, net=net, distribute=fl.LocalLayers(layers=("0.*",)), rounds=1),
                 out=tmp_path / "run", progress=False)
    best = run.model(client="u05")(torch.tensor([[5]]))[0].topk(5).indices
    assert run.recommend("u05", exclude="none").item.tolist() == [task.pairs().items[i] for i in best]


@pytest.mark.parametrize("name, changes, message", [
    ("federated-mf", {"task": fl.Digits()}, "needs interactions between users and items"),
    ("federated-mf", {"net": fl.MLP()}, "ItemEmbeddings"),
    ("federated-mf", {"local": fl.SGD()}, "ImplicitMF"),
    ("federated-mf", {"partition": fl.IID(clients=4)}, "set partition to 'natural'"),
    ("federated-mf", {"personalise": "fine_tune"}, "remove personalise"),
    ("g-rank", {"distribute": fl.Broadcast()}, "set distribute to 'LocalLayers'"),
    ("g-rank", {"privatise": fl.LocalDP()}, "click logs|every training interaction"),
    ("g-rank", {}, "at most 39 peers.*federated-mf")])
def test_combinations_that_cannot_work_are_refused(task, name, changes, message, monkeypatch):
    monkeypatch.setattr(click_log_gossip, "MOST_PEERS", 40 if changes else 39)
    with pytest.raises(fl.BadInput, match=message):
        toy.plan_of(recipe(name, task).changed(**changes))
