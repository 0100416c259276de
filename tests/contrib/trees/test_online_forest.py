"""Aranyani: two rounds of two clients against a program that takes one row and one node at a time, sums over clients
against those over all rows, bad input, and accuracy against parity on Adult."""

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run
from fedlab_widgets.contrib.trees.online_forest import DELTA, pull
from fedlab_widgets.engine.metrics.evaluation import measure


def table(groups=2, labels=2):
    draw = np.random.default_rng(0)
    x, group = draw.normal(size=(60, 3)), draw.integers(0, groups, 60)
    y = (x[:, 0] + group > 0.5) + (draw.integers(0, 2, 60) if labels > 2 else 0)
    return fl.from_arrays(x, y.astype(int), group=group if groups > 1 else None, name="stream")


def experiment(**changes):
    return fl.Experiment(**{"task": table(), "net": fl.ObliqueForest(trees=2, depth=2), "partition": fl.IID(clients=2),
                            "local": fl.OnlineForest(weight=0.7, lr=0.02, batch=1, stretches=2), "precision": "float64",
                            "rounds": 2} | changes)


def test_the_pull_of_a_node_by_hand():
    """Two rows of group 0 and four of group 1 at two nodes in one column. Node 0: gates 1 and 3 in all, means 0.5 and
    0.75, far apart, so that the pull is the difference of mean slopes, 0.2 / 4 - 0.3 / 2 = -0.1. Node 1: means 0.5 and
    0.504, and the pull is 0.004 times 0.8 / 4 - 0.2 / 2 = 0.1."""
    nodes = torch.tensor([[[[0.3, 1], [0.2, 1]], [[0.2, 3], [0.8, 2.016]]]], dtype=torch.float64)
    answers = torch.tensor([[[2.0, 0, 0], [4, 0, 0]]], dtype=torch.float64)
    assert DELTA == 0.01
    assert pull(nodes, answers).flatten().tolist() == pytest.approx([-0.1, 0.0004], abs=1e-15)
    assert not pull(nodes, answers * torch.tensor([[[0.0], [1]]])).any()   # one group has not come yet


def one_by_one(plan):
    """(model, right answers) after two rounds of two clients: the paper's program, with running means, one row at a
    time, each node's slope by autograd, and the means of all clients joined after a round."""
    shards, part = plan.world.shards, plan.experiment.local
    model = {k: v.detach().clone() for k, v in plan.world.net.named_parameters()}
    adam, right = [{k: (0, 0, 0) for k in model} for _ in (0, 1)], 0   # moments and age, by client
    means, counts = [[0.0] * 6, [0.0] * 6], [0, 0]   # by group: of (gate, slope) at each node
    slopes = [[torch.zeros(4, dtype=torch.float64)] * 6 for _ in (0, 1)]
    for round in (0, 1):
        ends, seen = [], []
        for client in (0, 1):
            w = {k: v.clone().requires_grad_() for k, v in model.items()}
            m, s, c = [list(a) for a in means], [list(a) for a in slopes], list(counts)
            size = int(shards.train[client])
            for i in range(round * size // 2, (round + 1) * size // 2):
                at = int(shards.offsets[client]) + i
                x, y, z = torch.cat([shards.x[at], torch.ones(1)]), int(shards.y[at]), int(shards.group[at])
                gates = [torch.sigmoid(w["node"][t, j] @ x) for t in (0, 1) for j in range(3)]
                answer = 0
                for t in (0, 1):
                    root, left, right_ = gates[3 * t:3 * t + 3]
                    ways = (root * left, root * (1 - left), (1 - root) * right_, (1 - root) * (1 - right_))
                    answer = answer + sum(p * w["leaf"][t, k].softmax(0) for k, p in enumerate(ways)) / 2
                right += int(answer.argmax()) == y
                c[z] += 1
                for j, gate in enumerate(gates):
                    slope = torch.autograd.grad(gate, w["node"], retain_graph=True)[0][j // 3, j % 3]
                    m[z][j] += (gate.item() - m[z][j]) / c[z]
                    s[z][j] = s[z][j] + (slope - s[z][j]) / c[z]
                g = dict(zip(w, torch.autograd.grad(-answer[y].log(), list(w.values())), strict=True))
                for j in range(6 if all(c) else 0):
                    gap = m[1][j] - m[0][j]
                    h = gap if abs(gap) < DELTA else np.sign(gap)
                    g["node"][j // 3, j % 3] += part.weight * h * (s[1][j] - s[0][j])
                for k, (first, second, t) in adam[client].items():
                    first, second, t = 0.9 * first + 0.1 * g[k], 0.999 * second + 0.001 * g[k]**2, t + 1
                    adam[client][k] = first, second, t
                    step = first / (1 - 0.9**t) / ((second / (1 - 0.999**t)).sqrt() + 1e-8)
                    w[k] = (w[k].detach() - part.lr * step).requires_grad_()
            ends.append({k: v.detach() for k, v in w.items()})
            seen.append((m, s, c))
        model = {k: (ends[0][k] + ends[1][k]) / 2 for k in model}
        new = [sum(c[z] for _, _, c in seen) - counts[z] for z in (0, 1)]
        for k, into in enumerate((means, slopes)):   # sum of both, less what both began with
            for z in (0, 1):
                into[z] = [(sum(its[k][z][j] * its[2][z] for its in seen) - counts[z] * into[z][j]) / new[z]
                           for j in range(6)]
        counts = new
    return model, right


@pytest.mark.slow
def test_it_is_the_program_that_takes_one_row_at_a_time():
    plan = plan_of(experiment())
    assert plan.world.shards.train[0] == plan.world.shards.train[1]
    model, right = one_by_one(plan)
    state, _ = run(plan, 2)
    for name, tensor in plan.world.layout.views(state.model).items():
        assert torch.allclose(tensor, model[name], rtol=0, atol=1e-10), name
    figures = plan.experiment.local.figures(plan, state)
    assert figures["running_accuracy"] == right / int(plan.world.shards.train.sum())


@pytest.mark.slow
@pytest.mark.parametrize("changes", [{}, {"aggregate": fl.Mean(weights="uniform", denominator="expected")},
                                     {"partition": fl.ByGroup(clients=7, skew=1.0)}])
def test_sums_over_clients_are_those_over_all_rows(changes):
    """With steps too short to move a weight, whoever holds the rows; clients are of different sizes."""
    still = fl.OnlineForest(lr=1e-300, batch=4, stretches=2)
    plan = plan_of(experiment(**{"partition": fl.Dirichlet(clients=7, alpha=0.5), "local": still} | changes))
    state, _ = run(plan, 2)
    net, shards, own = plan.world.net, plan.world.shards, state.memory["local"].shared
    rows = torch.cat([torch.arange(int(a), int(a + n)) for a, n in zip(shards.offsets, shards.train, strict=True)])
    x, y, group = torch.cat([shards.x, torch.ones(len(shards.x), 1)], 1)[rows], shards.y[rows], shards.group[rows]
    gate = torch.sigmoid(x @ net.node.detach().flatten(0, 1).T)
    said = net(shards.x[rows]).argmax(1)
    for z in (0, 1):
        mine = group == z
        slopes = torch.einsum("bj,bf->jf", (gate * (1 - gate))[mine], x[mine])
        due = torch.cat([slopes, gate[mine].sum(0)[:, None]], 1)
        assert float((own["nodes"][z] - due).abs().max() / due.abs().max()) < 1e-12
        counts = [int(mine.sum()), int((said == y)[mine].sum()), int(said[mine].sum())]
        assert own["answers"][z].tolist() == pytest.approx(counts, abs=1e-9)


def test_clients_out_of_step_go_by_the_sums_that_they_were_last_sent():
    late = fl.recipe("fedbuff")
    plan = plan_of(experiment(partition=fl.IID(clients=6), schedule=late.schedule, distribute=late.distribute,
                              aggregate=late.aggregate))
    state, _ = run(plan, 2)
    assert torch.isfinite(state.model).all() and state.memory["local"].shared["answers"][:, 0].min() > 0


@pytest.mark.slow
@pytest.mark.parametrize("changes, words", [
    ({"net": fl.MLP()}, "net = MLP has none; set net to 'oblique_forest'"),
    ({"distribute": fl.OwnModels(), "aggregate": fl.Gossip()}, "their own models; remove it"),
    ({"privatise": fl.CentralDP(), "aggregate": fl.Mean(weights="uniform", denominator="expected")},
     "privatise = CentralDP has one clipping norm for both"),
    ({"encode": "top_k"}, "encode = TopK would distort; set encode to 'Uncompressed'"),
    ({"task": table(groups=1)}, "needs two groups, and task = arrays has 1"),
    ({"task": table(groups=3)}, "needs two groups, and task = arrays has 3"),
    ({"task": table(labels=3)}, "has no favourable label; say which of '0', '1' and '2'"),
    ({"local": {"part": "online_forest", "weight": -1}}, "local.weight = -1"),
    ({"net": {"part": "oblique_forest", "depth": 9}}, "net.depth = 9"),
    ({"net": {"part": "oblique_forest", "depth": 0}}, "net.depth = 0"),
])
def test_bad_input_is_refused_in_a_sentence(changes, words):
    with pytest.raises(fl.BadInput, match=words.replace(".", r"\.")):
        plan_of(experiment(**changes))


def on_adult(**changes):
    """Means over seeds 0 to 4 after one pass: running accuracy and parity gap, the same on rows that nobody learnt
    from, and the running gap of each seed."""
    ends = []
    for seed in range(5):
        plan = plan_of(fl.recipe("aranyani").changed(seed=seed, **changes))
        state, _ = run(plan, plan.experiment.rounds)
        tables = measure(plan, state)
        own = tables.own or dict.fromkeys(("running_accuracy", "running_parity"), np.nan)
        ends.append([*own.values(), fl.Accuracy().read(tables)["accuracy"], fl.Gaps().read(tables)["parity_gap"]])
    return *np.mean(ends, 0), [end[1] for end in ends]


@pytest.mark.release
def test_on_adult_parity_costs_accuracy():
    """Running accuracy and parity over a sweep of the weight; the figures are on the page of the recipes."""
    world = plan_of(fl.recipe("aranyani")).world
    held = [world.shards.y[int(a):int(a + n)] for a, n in zip(world.shards.offsets, world.shards.train, strict=True)]
    majority = 1 - float(torch.cat(held).double().mean())
    print(f"\nmajority answer: {majority:.3f}, 0")
    apart = {"partition": fl.ByGroup(clients=10, skew=1.0)}
    sweep = [(weight, {}) for weight in (0, 0.1, 0.02, 0.05, 0.2, 0.5)] + [(weight, apart) for weight in (0, 0.1, 0.3)]
    found = {}
    for weight, changes in sweep:
        *means, gaps = found[weight, bool(changes)] = on_adult(**{"local.weight": weight}, **changes)
        print(f"weight {weight:4g}{', clients of one sex' * bool(changes)}: running {means[0]:.3f}, {means[1]:.3f} ("
              + " ".join(f"{gap:.3f}" for gap in gaps) + f"), on other rows {means[2]:.3f}, {means[3]:.3f}", flush=True)
    for weight in (2, 3, 4):
        *means, _ = on_adult(method=fl.FedAvg(), net=fl.MLP(), fairness=fl.ParityPenalty(weight=weight),
                             local=fl.SGD(lr=0.1, steps=7, batch=8))   # as many rows in a round
        print(f"MLP with parity_penalty {weight}: on other rows {means[2]:.3f}, {means[3]:.3f}", flush=True)
    free, fair = found[0, False], found[0.1, False]
    assert free[1] > 0.15 and fair[1] < 0.05 and free[0] - fair[0] < 0.03 and fair[0] > majority + 0.03
    assert found[0.3, True][1] < found[0, True][1] / 2   # where no client can see a gap by itself
