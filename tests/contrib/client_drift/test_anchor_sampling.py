"""FedAMD: rounds of two clients by hand, clients that drop out, bytes, neighbours, and how near it comes to the best
model where clients differ much."""

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.events import Evaluated, RoundEnded
from fedlab_widgets.core.threads import one_thread
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.parts.local import AnchorSampling
from fedlab_widgets.parts.net.base import Net
from fedlab_widgets.parts.task.base import Task

TWO_STEPS = AnchorSampling(lr=0.1, steps=2, batch=None)


def states(plan, rounds):
    """The state after each round, and the last event of each."""
    state, executor = begin(plan), fl.Stacked(8).settled(plan.world)
    with one_thread():
        for _ in range(rounds):
            state, events = run_round(plan, state, executor, never)
            yield state, events


def test_three_rounds_by_hand(line):
    """Gradients are (5 w - 1) / 2 and w - 2. Round 1, anchors at 0: slopes -1/2 and -2, mean -5/4; the model stays.

    Round 2, miners: both go to 0.125. There the gradients are 2.5 * 0.125 = 0.3125 and 0.125 larger than at 0, so that
    they go on along -0.9375 and -1.125, to 0.21875 and 0.2375; the mean is 0.228125. Round 3, anchors there: slopes
    0.0703125 and -1.771875.
    """
    own = [(-0.5, -2), (-0.5, -2), (0.0703125, -1.771875)]
    for (state, events), w, slopes in zip(states(line(local=TWO_STEPS), 3), (0, 0.228125, 0.228125), own, strict=True):
        memory = state.memory["local"]
        assert float(state.model[0]) == pytest.approx(w, abs=1e-15)
        assert memory.own["slope"].gather(torch.arange(2))[:, 0].tolist() == pytest.approx(slopes, abs=1e-15)
        assert float(memory.shared["slope"][0]) == pytest.approx(sum(slopes) / 2, abs=1e-15)
        # One weight of 8 bytes each way, and one more down for miners, who are told the mean slope.
        assert (events[-1].bytes_up, events[-1].bytes_down) == (16, 16 if state.round != 2 else 32)


@pytest.mark.slow
def test_an_anchor_and_a_miner_in_one_round(line):
    local = AnchorSampling(lr=0.1, steps=2, batch=None, anchors=0.5)
    plan = next(plan for plan in (line(seed=seed, local=local) for seed in range(99))
                if local.are_anchors(plan.world, 2, torch.arange(2)).tolist() == [True, False])
    _, (state, events) = states(plan, 2)
    # The miner alone moves the model, as far as above; the anchor finds the slope that it had, and is told no mean.
    assert float(state.model[0]) == pytest.approx(0.2375, abs=1e-15)
    assert float(state.memory["local"].shared["slope"][0]) == pytest.approx(-1.25, abs=1e-15)
    assert events[-1].bytes_down == 24
    said = next(e for e in events if type(e).__name__ == "Shown").views["anchors and miners"]
    assert dict(said["values"]) == {"anchors": "0", "miners": "1"}


@pytest.mark.slow
def test_the_forecast_knows_who_downloads_the_mean_slope(played):
    e = fl.recipe("fedamd-sequential").changed(rounds=5)   # three rounds of anchors, two of miners
    ended = [event for event, _ in played(e, fl.Stacked())[1] if isinstance(event, RoundEnded)]
    model = 4 * 4810
    assert [event.bytes_down for event in ended] == [10 * model * (1 + i % 2) for i in range(5)]
    assert e.forecast().bytes_down == 70 * model and e.forecast().bytes_up == 50 * model


@pytest.mark.release
@pytest.mark.parametrize("local", [TWO_STEPS, AnchorSampling(lr=0.1, steps=2, batch=None, anchors=0.5)])
def test_with_clients_that_drop_out_it_comes_to_the_common_minimum(line, local):
    """The mean loss is least at 5/7 (see test_drift). Half of the reports are lost; without a miner nothing moves."""
    plan, before = line(local=local, schedule=fl.Synchronous(dropout=0.5), rounds=400), 0.0
    for state, events in states(plan, 400):
        came = torch.tensor(events[-1].cohort, dtype=torch.int64)
        if bool(local.are_anchors(plan.world, state.round, came).all()):
            assert float(state.model[0]) == before
        before = float(state.model[0])
    assert before == pytest.approx(5 / 7, abs=1e-6)


@pytest.mark.slow
def test_neighbours(some, played, refused):
    def e(local=None, **fields):
        return some(**{"local": local or AnchorSampling(), "aggregate": fl.Mean(weights="uniform")} | fields)

    mixed = AnchorSampling(anchors=0.5)
    refused(lambda: e(aggregate=fl.Mean()), "uniform")
    refused(lambda: e(mixed, aggregate=fl.Median()), "Median", "local.every")
    refused(lambda: e(server=fl.ServerMomentum()), "ServerMomentum", "ServerSGD")
    refused(lambda: e(privatise=fl.LocalDP()), "LocalDP")
    refused(lambda: e(schedule=fl.FixedTick(), distribute=fl.LastSent()), "FixedTick", "Synchronous")
    refused(lambda: e(distribute=fl.LocalLayers(layers=("3.*",))), "LocalLayers", "sgd")
    refused(lambda: e(personalise=fl.FineTune()), "FineTune")
    refused(lambda: AnchorSampling(every=2, anchors=0.5), "every", "anchors")
    refused(lambda: played(e(encode=fl.TopK()), fl.Stacked()), "TopK", "encode.feedback")
    refused(lambda: played(e(schedule=fl.Synchronous(sampler=fl.RoundRobin(size=5))), fl.Stacked()),
            "RoundRobin", "UniformSampler")
    for fields in ({"aggregate": fl.Median()}, {"encode": fl.TopK(feedback=False)}, {"attack": fl.SignFlip()},
                   {"encode": fl.Quantise(), "local": mixed}):   # these have a meaning
        assert type(played(e(**fields), fl.Stacked())[1][-1][0]).__name__ == "Stopped"


# --- least squares: every client has a line of its own ----------------------------------------------------------------

class Lines(Task):
    """Twenty clients with 75 points (x, y) each, y = w_i x + noise in 20 dimensions; y is the last column of x."""

    name = "lines"
    draw: int = 0

    def load(self):
        rng = np.random.default_rng(self.draw)
        x, own = rng.normal(size=(20, 75, 20)), rng.normal(0, 3, (20, 1, 20))
        y = (x * own).sum(2, keepdims=True) + rng.normal(0, 0.5, (20, 75, 1))
        rows = torch.tensor(np.concatenate([x, y], 2)).flatten(0, 1)
        zero = torch.zeros(len(rows), dtype=torch.int64)
        return Data(rows, zero, zero, rows[:5], zero[:5], zero[:5], labels=("0", "1"), groups=("all",),
                    client=torch.arange(20).repeat_interleave(75))

    def loss(self, outputs, y):
        return outputs[..., 0] ** 2 / 2


class Off(Net):
    """How far a line through the origin, flat at the start, is off: w x - y."""

    name = "off"

    def build(self, inputs, outputs):
        class Line(nn.Module):
            def __init__(self):
                super().__init__()
                self.w = nn.Parameter(torch.zeros(20))

            def forward(self, rows):
                return (rows[..., :20] @ self.w - rows[..., 20])[..., None]

        return Line()


def excess(local, seed, rounds=200):
    """By how much the mean loss of all clients is above the least one, after each round with 4 of 20 clients."""
    e = fl.Experiment(task=Lines(draw=seed), net=Off(), partition=fl.Natural(), aggregate=fl.Mean(weights="uniform"),
                      schedule=fl.Synchronous(sampler=fl.UniformSampler(m=4)), local=local, precision="float64",
                      seed=seed,
                      rounds=1000, evaluate=fl.Evaluation(every=1000, readings=(fl.Accuracy(),)))
    plan = prepare(e, world_of(e, torch.device("cpu")))
    shards = plan.world.shards
    learnt = torch.cat([shards.offsets[i] + torch.arange(int(shards.train[i])) for i in range(20)])
    rows = shards.gather(learnt)[0]
    best = torch.linalg.lstsq(rows[:, :20], rows[:, 20:]).solution[:, 0]

    def loss(w):
        return float((rows[:, :20] @ w - rows[:, 20]).square().mean() / 2)

    return np.array([loss(state.model[:20]) - loss(best) for state, _ in states(plan, rounds)])


@pytest.mark.release
def test_on_least_squares_the_excess_falls_by_the_same_factor_each_round():
    """In turn, that is; the figures are on the page of the recipes."""
    for seed in range(3):
        average, in_turn, at_once = (excess(local, seed) for local in (
            fl.SGD(steps=10, lr=0.02, batch=16), AnchorSampling(steps=10, lr=0.02, batch=16),
            AnchorSampling(steps=10, lr=0.02, batch=16, anchors=0.5)))
        straight = np.corrcoef(np.arange(200), np.log(in_turn))[0, 1] ** 2
        print(f"seed {seed}: FedAvg {average[-1]:.2g}, FedAMD in turn {in_turn[-1]:.2g} (R^2 of its logarithm "
              f"{straight:.3f}), with half of the clients as anchors {at_once[-1]:.2g}")
        assert in_turn[-1] <= 1e-4 * average[-1] and straight > 0.95 and at_once[-1] <= 1e-2 * average[-1]


@pytest.mark.release
def test_on_digits_it_ends_where_fedavg_does(played):
    """Accuracy after 80 rounds, each client with about two kinds of digits: no more is promised than as much."""
    def accuracy(e):
        return sum([event.metrics["accuracy"] for event, _ in played(e.changed(seed=seed), fl.Stacked())[1]
                    if isinstance(event, Evaluated) and "accuracy" in event.metrics][-1] for seed in range(3)) / 3

    fedavg = fl.recipe("fedamd").changed(method=fl.FedAvg(), local=fl.SGD(steps=10, lr=0.4))
    best = accuracy(fedavg)   # 0.4 is the best rate of 0.1, 0.2 and 0.4
    for name in ("fedamd", "fedamd-sequential"):
        e = fl.recipe(name)
        ours, alike = accuracy(e), accuracy(e.changed(method=fl.FedAvg(), local=fl.SGD(steps=10, lr=e.local.lr)))
        print(f"{name}: {ours:.3f}, FedAvg with its step size {alike:.3f}, with one of 0.4 {best:.3f}")
        assert ours >= alike - 0.01 and abs(ours - best) < 0.02
