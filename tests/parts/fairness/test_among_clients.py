"""Remedies among clients: what each counts, by hand; that steps go down the slope of what is promised; and what they
do for the client that is served worst."""

import dataclasses
import math

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.types import PartState, never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.execution.executors import Stacked
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round

HALVES = torch.tensor([0.5, 0.5], dtype=torch.float64)
LR = 0.01


def rows(n=240, seed=0):
    """Rows of three clients, one of them as large as the others together, who disagree about the labels."""
    draw = np.random.default_rng(seed)
    client = draw.integers(0, 4, n).clip(1) - 1
    x = draw.normal(size=(n, 3))
    y = (x @ np.array([1, client[0], -1]) + client + draw.normal(size=n) > 1).astype(int)
    return fl.from_arrays(x, y, client=client, name=f"clients {n} {seed}")


def plan(*fairness, **fields):
    e = fl.Experiment(**{"task": rows(), "net": fl.Logistic(), "partition": fl.Natural(), "rounds": 3,
                         "local": fl.SGD(lr=LR, steps=1, batch=None), "precision": "float64", "fairness": fairness,
                         "evaluate": fl.Evaluation(readings=(fl.Accuracy(),)), **fields})
    return prepare(e, world_of(e, torch.device("cpu")))


def somewhere(p):
    """A first state whose model treats clients differently."""
    layout = p.world.layout
    w = layout.real.put(torch.linspace(-1, 2, layout.real.width, dtype=torch.float64))
    return dataclasses.replace(begin(p), model=w)


def one_round(p, state=None):
    return run_round(p, state or somewhere(p), Stacked(8).settled(p.world), never)[0]


def losses(world, w):
    """The mean loss [N] of one model on each client's training rows, with torch's own function."""
    found = []
    for a, n in zip(world.shards.offsets.tolist(), world.shards.train.tolist(), strict=True):
        outputs = world.forward(w[None], world.shards.x[None, a:a + n])[0]
        found.append(torch.nn.functional.cross_entropy(outputs, world.shards.y[a:a + n]))
    return torch.stack(found)


def counts(part, found, shares=HALVES, mine=None):
    """What clients with these losses count beside their shares, and what is remembered."""
    reply = part.reply(None, torch.tensor(found, dtype=torch.float64)[:, None], shares, mine or PartState())
    return reply.factor.tolist(), reply.memory


# --- what clients count ----------------------------------------------------------------------------------------------

def test_a_tilt_counts_clients_by_the_exponential_of_their_loss():
    # e^(ln 3) : e^0 = 3 : 1, so 3/4 and 1/4 in place of halves. Shares 1/4 and 3/4 make it 3/4 : 3/4.
    assert counts(fl.TERM(t=1), [math.log(3), 0])[0] == pytest.approx([1.5, 0.5])
    assert counts(fl.TERM(t=1), [math.log(3), 0], torch.tensor([0.25, 0.75]))[0] == pytest.approx([2, 2 / 3])
    assert counts(fl.TERM(t=100), [1000 + math.log(3) / 100, 1000])[0] == pytest.approx([1.5, 0.5])


def test_weights_climb_with_the_losses_and_stay_on_the_simplex():
    # (1/2, 1/2) + 0.2 (1, 0) = (0.7, 0.5), whose nearest point with sum 1 is (0.6, 0.4): factors 1.2 and 0.8. Once
    # more: (0.8, 0.4) gives (0.7, 0.3). With a loss of 9 the other counts nothing.
    part = fl.AFL(rate=0.2)
    fresh = PartState({"factor": torch.ones(2, 1, dtype=torch.float64)})
    first, mine = counts(part, [1, 0], mine=fresh)
    assert first == pytest.approx([1.2, 0.8])
    assert counts(part, [1, 0], mine=mine)[0] == pytest.approx([1.4, 0.6])
    assert counts(part, [9, 0], mine=mine)[0] == pytest.approx([2, 0])


def test_clients_that_are_away_keep_their_weight():
    """Two clients with factors 3/2 and 1/2 of a larger round are alone: they divide what they had, and no more."""
    mine = PartState({"factor": torch.tensor([[1.5], [0.5]], dtype=torch.float64)})
    factor, after = counts(fl.AFL(rate=0.5), [0, 0.5], mine=mine)   # (3/4, 1/4) + (0, 1/4) -> (5/8, 3/8)
    assert factor == pytest.approx([1.25, 0.75]) and after.own["factor"].flatten().tolist() == pytest.approx(factor)
    nothing = PartState({"factor": torch.zeros(2, 1, dtype=torch.float64)})
    assert counts(fl.AFL(), [1, 1], mine=nothing)[0] == [1, 1]


def test_a_power_counts_clients_by_their_loss():
    # 2^2 : 1^2 = 4/5 and 1/5. The step is shorter by 2 |u|^2 / (lr F): 1 and 2 a unit.
    reply = fl.QFFL(q=2).reply(None, torch.tensor([[2.0], [1.0]]), HALVES, PartState())
    assert reply.factor.tolist() == pytest.approx([1.6, 0.4])
    assert fl.QFFL(q=2).damping(torch.tensor([2.0, 1.0])).tolist() == [1, 2]


def test_a_client_without_rows_counts_nothing():
    for part in (fl.TERM(), fl.QFFL(), fl.AFL()):
        mine = PartState({"factor": torch.ones(2, 1, dtype=torch.float64)})
        assert counts(part, [1, 0], torch.tensor([1.0, 0]), mine)[0] == [1, 0]
        assert counts(part, [0, 0], torch.tensor([0.0, 0]), mine)[0] == [1, 1]


def test_clients_answer_with_their_mean_loss():
    p = plan(fl.TERM())
    w = somewhere(p).model
    found = fl.TERM().answer(p.world, w.expand(3, -1), torch.tensor([2, 0, 1]))
    assert torch.allclose(found[:, 0], losses(p.world, w)[[2, 0, 1]], atol=1e-12)


# --- against what they promise ---------------------------------------------------------------------------------------

def tilted(f, p):
    return torch.logsumexp(3 * f + p.log(), 0) / 3


def proportional(f, p):
    return -2 * (p * (1 - f / 2).log()).sum()


@pytest.mark.parametrize("part, goal", [(fl.TERM(t=3), tilted), (fl.PropFair(baseline=2), proportional)])
def test_a_full_step_goes_down_the_slope_of_the_goal(part, goal):
    """By central differences of the goal, written here from its formula, in two directions."""
    p = plan(part)
    start, shares = somewhere(p).model, p.world.shards.train / p.world.shards.train.sum()
    slope = (one_round(p).model - start) / -LR
    for seed in (1, 2):
        way = p.world.layout.real.put(torch.randn(p.world.layout.real.width, dtype=torch.float64,
                                                  generator=torch.Generator().manual_seed(seed)))
        ahead, behind = (goal(losses(p.world, start + side * 1e-5 * way), shares) for side in (1, -1))
        assert float(slope @ way) == pytest.approx(float(ahead - behind) / 2e-5, rel=1e-6)


def test_a_round_of_q_fedavg_is_that_of_the_paper():
    """Algorithm 2 with L = 1 / lr, from what each client learns when it is alone; clients count alike."""
    many = {"local": fl.SGD(lr=0.2, steps=5, batch=8), "aggregate": fl.Mean(weights="uniform")}
    p, L, q = plan(fl.QFFL(q=2), **many), 1 / 0.2, 2
    start = somewhere(p).model
    total, h = 0, 0
    for i, loss in enumerate(losses(p.world, start)):
        alone = one_round(plan(schedule=fl.Synchronous(clients=(i,)), **many)).model
        change = L * (start - alone)
        total = total + loss**q * change
        h = h + q * loss**(q - 1) * change.square().sum() + L * loss**q
    assert torch.allclose(one_round(p).model, start - total / h, atol=1e-12)


@pytest.mark.parametrize("part", [fl.TERM(t=0), fl.QFFL(q=0), fl.AFL(rate=0)])
def test_without_strength_it_is_fedavg(part):
    local = fl.SGD(lr=0.2, epochs=2, batch=16)
    assert torch.allclose(one_round(plan(part, local=local)).model, one_round(plan(local=local)).model, atol=1e-12)


def test_a_high_baseline_is_fedavg():
    # -1000 log(1 - F / 1000) = F + F^2 / 2000 + …: steps are longer by F / 1000.
    found, plain = (one_round(p).model for p in (plan(fl.PropFair(baseline=1000)), plan()))
    assert torch.allclose(found, plain, atol=1e-4) and not torch.equal(found, plain)


def test_beyond_the_bend_steps_grow_no_longer():
    """To the slope of the loss F of one row the penalty adds 1 / (1 - F / M) - 1 times as much: 1 for F = M / 2, and 4
    from 0.8 M on."""
    world = plan().world
    for wrong, extra in ((1.0, 1), (1.6, 4), (50.0, 4)):
        odds = math.log(math.expm1(wrong))   # log(1 + e^odds) = wrong
        outputs = torch.tensor([[[odds, 0.0]]], dtype=torch.float64, requires_grad=True)
        y = torch.ones(1, 1, dtype=torch.int64)
        loss = world.task.loss(outputs, y)
        added = fl.PropFair(baseline=2).penalty(world, outputs, y, y, torch.ones(1, 1, dtype=torch.float64), None)
        slopes = [torch.autograd.grad(t.sum(), outputs, retain_graph=True)[0] for t in (added, loss)]
        assert torch.allclose(slopes[0], extra * slopes[1], atol=1e-9)


# --- beside other parts ----------------------------------------------------------------------------------------------

ALL = {"q-fedavg": {"fairness": fl.QFFL()}, "afl": {"fairness": fl.AFL()}, "term": {"fairness": fl.TERM()},
       "propfair": {"fairness": fl.PropFair()}, "fedmgda": {"aggregate": fl.FedMGDA()}}


@pytest.mark.slow
@pytest.mark.parametrize("name", ALL)
def test_it_goes_with_top_k_fedprox_and_clients_that_drop_out(name):
    others = {"encode": fl.TopK(fraction=0.5), "schedule": fl.Synchronous(dropout=0.3),
              "local": fl.SGD(lr=0.1, steps=3, batch=8, correct=(fl.Proximal(mu=0.1),))}
    with_, without = (plan(**others, **fields) for fields in (ALL[name], {}))
    state, plain = somewhere(with_), somewhere(without)
    for _ in range(3):
        state, plain = one_round(with_, state), one_round(without, plain)
    assert state.model.isfinite().all() and not torch.allclose(state.model, plain.model, atol=1e-6)


def test_figures_travel_only_where_the_server_weighs():
    """One number of 8 bytes (float64) from each of three clients; with propfair none."""
    def up(**fields):
        p = plan(**fields)
        events = run_round(p, begin(p), Stacked(8).settled(p.world), never)[1]
        return next(e.bytes_up for e in events if hasattr(e, "bytes_up"))

    assert [up(**fields) - up() for fields in ALL.values()] == [24, 24, 24, 0, 0]


def test_propfair_goes_with_secure_sums_and_central_privacy():
    p = plan(fl.PropFair(), encode=fl.SecureAggregation())
    assert torch.allclose(one_round(p).model, one_round(plan(fl.PropFair())).model, atol=1e-5)
    assert plan(fl.PropFair(), privatise=fl.CentralDP(noise_multiplier=1.0),
                aggregate=fl.Mean(weights="uniform", denominator="expected")).ledger is not None


REFUSED = {
    "ignores weights": lambda: plan(fl.TERM(), aggregate=fl.Median()),
    "hides individual clients": lambda: plan(fl.AFL(), encode=fl.SecureAggregation()),
    "needs individual updates": lambda: plan(aggregate=fl.FedMGDA(), encode=fl.SecureAggregation()),
    "epsilon would not hold": lambda: plan(fl.QFFL(), privatise=fl.CentralDP(noise_multiplier=1.0),
                                           aggregate=fl.Mean(weights="uniform", denominator="expected")),
    "set local to 'sgd'": lambda: plan(fl.QFFL(), local=fl.AdamW()),
    "without normalise_steps": lambda: plan(fl.QFFL(), local=fl.SGD(correct=(fl.NormaliseSteps(),))),
    "returns a model per client": lambda: plan(fl.QFFL(), aggregate=fl.Collaborators(), distribute=fl.OwnModels(),
                                        local=fl.SGD(correct=(fl.Critical(),))),
    "loss of 0.69 nats": lambda: plan(fl.PropFair(baseline=0.5)),
    "fairness.0.t = -1": lambda: plan({"part": "term", "t": -1}),
    "fairness.0.q = 'much'": lambda: plan({"part": "qffl", "q": "much"}),
    "aggregate.epsilon = 2": lambda: plan(aggregate={"part": "fed_mgda", "epsilon": 2}),
}


@pytest.mark.parametrize("words", REFUSED)
def test_what_cannot_work_is_refused_before_the_run(words, refused):
    refused(REFUSED[words], words)


def test_a_loss_that_is_not_finite_is_said_with_the_way_out():
    with pytest.raises(FloatingPointError, match="non-finite loss from 2 of 3 clients: .*lower local.lr"):
        counts(fl.TERM(), [1, math.nan, math.inf], torch.ones(3) / 3)
