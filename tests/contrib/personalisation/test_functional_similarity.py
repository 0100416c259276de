"""FED-PUB's aggregation: shares by hand and against models that answer one by one; two kinds of clients part."""

from itertools import product
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.personalisation.functional_similarity import questions, shares
from fedlab_widgets.core import events
from fedlab_widgets.core.threads import one_thread
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.parts.net.gcn import random_graph

pytestmark = pytest.mark.slow

RULE = fl.FunctionalSimilarity(tau=3)


def opposed(clients=6, rows=60):
    """Rows of which odd clients call 1 what even ones call 0."""
    draw = np.random.default_rng(0)
    x, client = draw.normal(size=(clients * rows, 4)), np.arange(clients * rows) % clients
    return fl.from_arrays(x, (x[:, 0] > 0) ^ (client % 2 == 1), client=client, name="opposed")


def experiment(**fields):
    return fl.Experiment(**{
        "task": opposed(), "partition": fl.Natural(), "net": fl.MLP(hidden=(8,)), "rounds": 10,
        "local": fl.SGD(lr=0.2, epochs=2, batch=16), "distribute": fl.OwnModels(), "aggregate": RULE, **fields})


def planned(**fields):
    e = experiment(**fields)
    return prepare(e, world_of(e, torch.device("cpu")))


def after(plan, rounds):
    state, said = begin(plan), []
    with one_thread():
        for _ in range(rounds):
            state, events = run_round(plan, state, fl.Stacked().settled(plan.world), never)
            said += events
    return state, said


def test_shares_by_hand():
    """cos = 1, 0 and -1: with tau = ln 2 they count 2, 1 and 1/2. A model that answers 0 is like nobody, itself too."""
    answers = torch.tensor([[1.0, 0], [3, 0], [0, 2], [-1, 0]])
    found = shares(answers, float(np.log(2)), torch.ones(4))
    assert found[0].numpy() == pytest.approx(np.array([2, 2, 1, 0.5]) / 5.5)
    assert found[2].numpy() == pytest.approx(np.array([1, 1, 2, 1]) / 5)
    assert shares(answers, 0.0, torch.tensor([1, 1, 2, 0]))[1].tolist() == [0.25, 0.25, 0.5, 0]
    assert shares(torch.zeros(2, 3), 5.0, torch.ones(2)).tolist() == [[0.5, 0.5]] * 2


def test_a_round_against_models_that_answer_one_by_one():
    """The nets as torch's own modules, the formula in NumPy."""
    plan = planned(precision="float64", aggregate=fl.FunctionalSimilarity(tau=4, questions=20))
    alone = planned(precision="float64", aggregate=fl.Mean(), distribute=fl.LocalLayers(layers=("*",)))
    world = plan.world
    trained = world.layout.real.put(after(alone, 1)[0].own.gather(torch.arange(6)))
    answers = []
    for tensors in map(world.layout.views, trained):
        net = nn.Sequential(nn.Flatten(), nn.Linear(4, 8), nn.ReLU(), nn.Linear(8, 2)).double()
        net.load_state_dict(dict(zip(net.state_dict(), tensors.values(), strict=True)))
        answers.append(net(questions(world, 20)).detach().numpy().ravel())
    e = np.array(answers) / np.linalg.norm(answers, axis=1)[:, None]
    share = np.exp(4 * e @ e.T)
    expected = share / share.sum(1)[:, None] @ trained.numpy()
    state, said = after(plan, 1)
    assert state.own.gather(torch.arange(6)).numpy() == pytest.approx(expected, abs=1e-12)
    assert state.model.numpy() == pytest.approx(trained.mean(0).numpy(), abs=1e-12)
    assert said[-1].bytes_up == said[-1].bytes_down == 6 * 58 * 8, "models alone travel"


def test_those_who_answer_alike_learn_from_each_other():
    """Odd and even clients contradict each other; nobody says who is which."""
    said = after(planned(), 10)[1]
    share = torch.tensor([e.views["similarity"]["values"] for e in said if isinstance(e, events.Shown)][-1])
    same = torch.arange(6)[:, None] % 2 == torch.arange(6) % 2
    assert share.sum(1).tolist() == pytest.approx([1] * 6, abs=1e-5) and share[same].mean() > 5 * share[~same].mean()


def test_who_did_not_come_has_no_share():
    plan = planned(schedule=fl.Synchronous(sampler=fl.UniformSampler(m=3)))
    state, said = after(plan, 1)
    came = torch.zeros(6, dtype=torch.bool)
    came[said[-1].cohort] = True
    share = state.memory["aggregate"].own["share"].gather(torch.arange(6))
    assert torch.equal(share > 0, came[:, None] & came)


def test_nets_that_read_tokens_are_asked_tokens():
    task = fl.from_arrays(np.random.default_rng(0).integers(0, 7, (60, 6)), np.arange(60) % 7, client=np.arange(60) % 3)
    plan = planned(task=task, net=fl.CharTransformer(width=4, layers=1, heads=1))
    asked = questions(plan.world, 50)
    assert asked.shape == (50, 6) and set(asked.flatten().tolist()) == set(range(7))
    assert after(plan, 1)[0].model.isfinite().all()


@pytest.mark.parametrize("changes, says", [
    ({"distribute": fl.Broadcast()}, "set distribute to 'own_models'"),
    ({"server": fl.ServerSGD(lr=0.5)}, "set server to 'ServerSGD'"),
])
def test_neighbours_that_do_not_fit_are_refused_with_the_way_out(changes, says):
    with pytest.raises(fl.BadInput, match=says):
        experiment(**changes)


def test_values_out_of_range(refused):
    refused(lambda: fl.FunctionalSimilarity(tau=-1), "tau", "-1")
    refused(lambda: fl.FunctionalSimilarity(questions=0), "questions", "0")


def test_tau_of_zero_says_that_all_get_the_mean():
    assert any("tau = 0" in note for note in planned(aggregate=fl.FunctionalSimilarity(tau=0)).notes)


# --- on graphs --------------------------------------------------------------------------------------------------------

def test_the_counties_are_the_graph_in_their_file():
    table = pd.read_csv(Path(__file__).parents[3] / "data/counties/counties.csv.gz", dtype={"fips": str})
    x = table[["college", "homeownership", "income"]]
    table[x.columns] = (x - x.mean()) / x.std()
    table = table.groupby(table.fips.str[:2]).filter(lambda state: len(state) >= 110)
    index = {code: i for i, code in enumerate(table.fips)}
    edges = [(index[a], index[b]) for a, others in zip(table.fips, table.neighbours.fillna(""), strict=True)
             for b in others.split() if b in index]
    theirs = fl.from_graph(edges, table[x.columns], np.digitize(table.turnout, [0.52, 0.62], right=True),
                           table.fips.str[:2], neighbours=14).load()
    ours = fl.Counties(min_counties=110).load()

    def nodes(data):
        """The order of a node's neighbours is random, so they are summed."""
        x, y = torch.cat([data.x, data.test_x]), torch.cat([data.y, data.test_y])
        summed = torch.cat([x.sum(1), y[:, None]], 1)
        return summed[np.lexsort((y, *x[:, 0].T.round(decimals=3)))]   # counties may tie in a feature

    torch.testing.assert_close(nodes(ours), nodes(theirs))
    assert ours.client_names == tuple(f"state {code}" for code in sorted(set(table.fips.str[:2])))


@pytest.mark.parametrize("task", [fl.Counties(), fl.OpposedCommunities()], ids=repr)
def test_dp_sgd_on_a_built_in_graph_names_its_unit(task):
    e = fl.Experiment(task=task, partition=fl.Natural(), local=fl.PrivateSGD(noise_multiplier=1), rounds=1)
    assert [guarantee.unit for guarantee in fl.privacy_guarantees(e)] == ["node after propagation"]


def test_graph_networks_are_compared_by_their_mean_embedding_of_a_random_graph():
    fields = {"task": fl.Counties(min_counties=110), "net": fl.GCN(hidden=4), "precision": "float64"}
    plan = planned(aggregate=fl.FunctionalSimilarity(tau=4, questions=20), **fields)
    alone = planned(aggregate=fl.Mean(), distribute=fl.LocalLayers(layers=("*",)), **fields)
    world, ids = plan.world, torch.arange(plan.world.clients)
    trained, x = world.layout.real.put(after(alone, 1)[0].own.gather(ids)), random_graph(world, 20)
    assert len(x) == 100 and 1.4 < (x[:, 1:, 0] > 0).sum() / 100 < 2.4, "five blocks, with 1.9 neighbours expected"
    e = torch.stack([(x[..., :1] * (x[..., 1:] @ w["conv1.weight"].T + w["conv1.bias"]).relu()).sum(1).mean(0)
                     @ w["conv2.weight"].T + w["conv2.bias"] for w in map(world.layout.views, trained)])
    share = (4 * torch.cosine_similarity(e[:, None], e[None], dim=2)).softmax(1)
    torch.testing.assert_close(after(plan, 1)[0].own.gather(ids), share @ trained)


def majority_class(e):
    """The mean client accuracy if each client always predicts the most frequent class of its training samples."""
    shards = world_of(e, torch.device("cpu")).shards
    guess = torch.stack([shards.y[a:a + n].bincount().argmax()
                         for a, n in zip(shards.offsets, shards.train, strict=True)])
    rows, client = shards.held_out(torch.arange(len(guess)))
    return float((client.bincount((shards.y[rows] == guess[client]).double()) / client.bincount()).nanmean())


@pytest.mark.release
def test_a_real_graph():
    """The learning rate and tau were chosen for each method on the seeds 100 and 101."""
    plain = {"net": fl.GCN(), "local.correct": (), "aggregate": fl.Mean()}
    ways = {"FED-PUB": {}, "alone": plain | {"distribute": fl.LocalLayers()},
            "FedAvg": plain | {"distribute": fl.Broadcast(), "local.lr": 0.3},
            "fine-tuned": plain | {"distribute": fl.Broadcast(), "local.lr": 0.03,
                                   "personalise": fl.FineTune(epochs=3)}}
    found = {way: [] for way in ways}
    for seed, (way, changes) in product(range(11, 16), ways.items()):
        plan = toy.plan_of(fl.recipe("fed-pub-gcn").changed(task=fl.Counties(seed=seed), seed=seed, **changes))
        state = toy.run(plan, 20, executor=fl.Stacked(64))[0]
        found[way].append(fl.Accuracy().read(measure(plan, state))["mean_client"])
    found["majority class"] = [
        majority_class(fl.recipe("fed-pub-gcn").changed(task=fl.Counties(seed=seed), seed=seed))
        for seed in range(11, 16)]
    table = pd.DataFrame(found).assign(gain=lambda table: table["FED-PUB"] - table["majority class"])
    print(plan.world.clients, len(plan.world.data.y) + len(plan.world.data.test_y), table, table.agg(["mean", "std"]))
    assert table["FED-PUB"].mean() > table["FedAvg"].mean() + 0.03
    assert table["FedAvg"].mean() < table["majority class"].mean() < table["FED-PUB"].mean()


def on_graphs(tmp_path, seed, **changes):
    """The mean client's accuracy on held-out nodes, how much more models of its own kind count for it than others, and
    the share of weights in use."""
    e = fl.recipe("fed-pub").changed(**{"task.seed": seed, "seed": seed, **changes})
    run = fl.run(e, out=tmp_path / f"{seed} {len([*tmp_path.iterdir()])}", progress=False)
    views = [{}, *(event.views for event in run.events if isinstance(event, events.Shown))][-1]
    share = torch.tensor(views["similarity"]["values"]) if "similarity" in views else torch.ones(16, 16)
    used = views["mask"]["values"][0] if "mask" in views else 1.0
    same = torch.arange(16)[:, None] % 2 == torch.arange(16) % 2
    return run.history.mean_client.iloc[-1], float(share[same].mean() / share[~same].mean()), used


@pytest.mark.release
def test_graphs_that_contradict_each_other(tmp_path):
    """FED-PUB beats FedAvg by 0.10 at least, training alone by -0.01, and kinds find each other by 1.5 times."""
    plain = {"net": fl.MLP(hidden=(32,)), "local.correct": ()}
    ours, average, alone, sparse = "fed-pub", "FedAvg", "alone", "half of the weights"
    ways = {ours: {}, **{f"tau = {tau}": {"aggregate.tau": tau} for tau in (1, 5, 20)},
            "without masks": plain | {"distribute": fl.OwnModels()},
            "the same, tau = 1": plain | {"distribute": fl.OwnModels(), "aggregate.tau": 1},
            average: plain | {"aggregate": fl.Mean(weights="samples"), "distribute": fl.Broadcast()},
            alone: plain | {"aggregate": fl.Mean(weights="samples"), "distribute": fl.LocalLayers(layers=("*",))},
            sparse: {"rounds": 80, "local.correct": fl.L1Penalty(strength=0.01, layers=("mask.*",)), "net.cut": 0.01}}
    found = {way: np.array([on_graphs(tmp_path, seed, **c) for seed in range(3)]) for way, c in ways.items()}
    for way, runs in found.items():
        print(f"{way:20} accuracy", *(f"{a:.3f}" for a in runs[:, 0]), " inside / across",
              *(f"{r:.2g}" for r in runs[:, 1]), " in use", *(f"{m:.2f}" for m in runs[:, 2]))
    assert (found[ours][:, 0] > found[average][:, 0] + 0.10).all() and (found[ours][:, 1] > 1.5).all()
    assert found[ours][:, 0].mean() > found[alone][:, 0].mean() - 0.01
    assert (found[sparse][:, 2] < 0.7).all() and (found[sparse][:, 0] > found[average][:, 0] + 0.10).all()


@pytest.mark.release
def test_graphs_against_the_simplest_baselines_on_fresh_seeds(tmp_path):
    seeds = 11, 12, 13
    plain = {"net": fl.MLP(hidden=(32,)), "local.correct": (), "aggregate": fl.Mean(weights="samples")}
    ways = {"fed-pub": {}, "FedAvg": plain | {"distribute": fl.Broadcast()},
            "alone": plain | {"distribute": fl.LocalLayers(layers=("*",))}}
    found = pd.DataFrame({way: [on_graphs(tmp_path, seed, **c)[0] for seed in seeds] for way, c in ways.items()})
    found["majority class"] = [majority_class(fl.recipe("fed-pub").changed(seed=seed, **{"task.seed": seed}))
                               for seed in seeds]
    print(found)
    assert (found["fed-pub"] > found[["FedAvg", "majority class"]].max(axis=1) + 0.1).all()


@pytest.mark.release
def test_digits_of_clients_in_pairs(tmp_path):
    """An ordinary net, and clients of which two each hold the same mix of digits, as in the recipe of FedCAC: nobody
    contradicts anybody, so that one model suits all, and to part them gains nothing over FedAvg."""
    local = fl.SGD(lr=0.1, momentum=0.9, epochs=5, batch=20)
    ways = {"FedCAC": {}, "functional similarity": {"aggregate": fl.FunctionalSimilarity(), "local": local},
            "FedAvg": {"aggregate": fl.Mean(), "distribute": fl.Broadcast(), "local": local},
            "alone": {"aggregate": fl.Mean(), "distribute": fl.LocalLayers(layers=("*",)), "local": local}}
    found = {way: [fl.run(fl.recipe("fedcac").changed(seed=seed, **changes), out=tmp_path / f"{way} {seed}",
                          progress=False).history.mean_client.iloc[-1] for seed in range(3)]
             for way, changes in ways.items()}
    for way, runs in found.items():
        print(f"{way:22} accuracy", *(f"{a:.3f}" for a in runs))
    assert np.mean(found["functional similarity"]) > np.mean(found["alone"])


@pytest.mark.release
@pytest.mark.filterwarnings("ignore:the test set uses the labels")
def test_digits_that_two_groups_name_differently(tmp_path):
    ways = {"functional-similarity": {}, "FedAvg": {"aggregate": fl.Mean(), "distribute": fl.Broadcast()},
            "alone": {"aggregate": fl.Mean(), "distribute": fl.LocalLayers(layers=("*",))}}
    found = {way: [fl.run(fl.recipe("functional-similarity").changed(seed=seed, **changes), tmp_path / f"{way} {seed}"
                          ).history.mean_client.iloc[-1] for seed in (3, 4, 5)] for way, changes in ways.items()}
    found["majority class"] = [majority_class(fl.recipe("functional-similarity").changed(seed=s)) for s in (3, 4, 5)]
    for way, runs in found.items():
        print(f"{way:22} accuracy", *(f"{a:.3f}" for a in runs))
    assert min(found["functional-similarity"]) > max(found["FedAvg"]) + 0.10
