"""Every allowed pair of correct x schedule x aggregate with a closed form, against one plain loop: 1e-10 a round."""

import itertools
import warnings

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.core.threads import one_thread
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.execution.executors import Stacked
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round

from .plain_loop import DECAY, LR, STEPS, STRENGTH, play

ROUNDS = 8
SIZES = (75, 25, 50, 31, 19)
draw = torch.Generator().manual_seed(0)
X = torch.randn(200, 6, generator=draw, dtype=torch.float64)
Y = (X @ torch.randn(6, 3, generator=draw, dtype=torch.float64)
     + 0.5 * torch.randn(200, 3, generator=draw, dtype=torch.float64)).argmax(1)
TASK = fl.from_arrays(X.numpy(), Y.numpy(), client=sum(([k] * n for k, n in enumerate(SIZES)), []), name="five clients")

CORRECT = {"nothing": (), "proximal": (fl.Proximal(mu=STRENGTH),), "scaffold": (fl.ControlVariate(),),
           "feddyn": (fl.DynamicRegulariser(alpha=STRENGTH),), "fednova": (fl.NormaliseSteps(),)}

LATE = {"distribute": fl.LastSent()}
SCHEDULE = {   # how often a client comes for sure or on average, and whether it counts by that; power of the discount
    "all": ({"schedule": fl.Synchronous()}, None),
    "three of five": ({"schedule": fl.Synchronous(sampler=fl.UniformSampler(m=3))}, None),
    "drop-out": ({"schedule": fl.Synchronous(dropout=0.4)}, None),
    "ticks": ({"schedule": fl.FixedTick(every=0.25, spread=0.8)} | LATE, (True, 0)),
    "ticks, discounted": ({"schedule": fl.FixedTick(every=0.25, spread=0.8, staleness=1.5, weights="identical")} | LATE,
                          (False, 1.5)),
    "buffer": ({"schedule": fl.BufferedAsync(size=3)} | LATE, (True, 0)),
    "buffer, discounted": ({"schedule": fl.BufferedAsync(size=3, staleness=0.5)} | LATE, (True, 0.5)),
    "buffer of all": ({"schedule": fl.BufferedAsync(size=5, spread=0.0, weights="identical")} | LATE, (False, 0)),
}


def mean(rows, weights, expected):
    return weights @ rows / weights.sum()


def mean_of_expected(rows, weights, expected):
    return weights @ rows / expected


def clipped(rows, bound):
    return rows * (bound / rows.norm(dim=1, keepdim=True)).clamp(max=1)


def median(rows, *_):
    return rows.quantile(0.5, dim=0)


def trimmed(rows, *_):
    cut = min(1, (len(rows) - 1) // 2)
    return rows.sort(0).values[cut:len(rows) - cut].mean(0)


def around_median(rows, *_):
    away = (rows - median(rows)).abs().argsort(dim=0, stable=True)
    return rows.gather(0, away[:len(rows) - min(1, (len(rows) - 1) // 2)]).mean(0)


def krum(rows, *_):
    f = min(1, max(0, (len(rows) - 3) // 2))
    if len(rows) < 3:
        return rows.mean(0)
    near = torch.cdist(rows, rows).square().sort(1).values[:, 1:len(rows) - f - 1]
    return rows[near.sum(1).argmin()]


def signs(rows, weights, expected):
    return 0.01 * (weights @ rows.sign()).sign()


def own_length(rows, weights, expected):
    return mean(clipped(rows, median(rows.norm(dim=1)[:, None])), weights, expected)


AGGREGATE = {   # the part, and the same as a function of rows, weights and the weight expected of a round
    "mean": (fl.Mean(weights="uniform"), mean),
    "mean by rows": (fl.Mean(), mean),
    "mean by rows up to 30": (fl.Mean(weights="capped", cap=30), mean),
    "mean of expected": (fl.Mean(weights="uniform", denominator="expected"), mean_of_expected),
    "mean by rows of expected": (fl.Mean(denominator="expected"), mean_of_expected),
    "median": (fl.Median(), median),
    "trimmed mean": (fl.TrimmedMean(f=1), trimmed),
    "mean around median": (fl.MeanAroundMedian(f=1), around_median),
    "krum": (fl.Krum(f=1), krum),
    "majority of signs": (fl.MajoritySign(step=0.01), signs),
    "clipped": (fl.NormClipping(bound=0.3), lambda rows, *how: mean(clipped(rows, 0.3), *how)),
    "clipped at the median length": (fl.NormClipping(), own_length),
}


def experiment(correct, schedule, aggregate, **more):
    return fl.Experiment(
        task=TASK, partition=fl.Natural(), net=fl.Logistic(), precision="float64", rounds=ROUNDS,
        local=fl.SGD(lr=LR, steps=STEPS, batch=None, weight_decay=DECAY, correct=CORRECT[correct]),
        aggregate=AGGREGATE[aggregate][0], evaluate=fl.Evaluation(readings=(fl.Accuracy(),)),
        **SCHEDULE[schedule][0], **more)


def matrix(world, row):
    weight, bias = world.layout.views(row).values()
    return torch.cat([weight, bias[:, None]], dim=1)


def engine(e):
    """The world, the models after rounds 0 … n, and who came in rounds 1 … n."""
    with warnings.catch_warnings(), one_thread():
        warnings.simplefilter("ignore")
        plan = prepare(e, world_of(e, torch.device("cpu")))
        state = begin(plan)
        models, cohorts = [matrix(plan.world, state.model)], []
        for _ in range(e.rounds):
            state, events = run_round(plan, state, Stacked(3).settled(plan.world), never)
            models.append(matrix(plan.world, state.model))
            cohorts.append(next(event.cohort for event in events if isinstance(event, RoundEnded)))
    return plan.world, models, cohorts


def what_clients_count(cohorts, rows, late):
    """counts[t][k] of who comes, from who came when, and the sum that a round is expected to bring."""
    N, T = len(rows), len(cohorts)
    if late is None:
        return [rows] * T
    by_frequency, power = late
    first = [next((t for t, cohort in enumerate(cohorts, 1) if k in cohort), T) for k in range(N)]
    came = [sum(k in cohort for cohort in cohorts) for k in range(N)]
    ticking = all(k in cohort for k in range(N) for t, cohort in enumerate(cohorts, 1) if t % first[k] == 0)
    often = [1 / first[k] if ticking else came[k] / T for k in range(N)]
    known, counts = [0] * N, []
    for t, cohort in enumerate(cohorts, 1):
        counts.append([rows[k] * (t - known[k]) ** -power / (often[k] if by_frequency else 1) if k in cohort else 0
                       for k in range(N)])
        known = [t if k in cohort else known[k] for k in range(N)]
    return counts


def compare(correct, schedule, aggregate):
    """The largest difference of all rounds, each divided by its number."""
    e = experiment(correct, schedule, aggregate)
    world, models, cohorts = engine(e)
    shards, rule = world.shards, AGGREGATE[aggregate][1]
    data = [(shards.x[a:a + n], shards.y[a:a + n]) for a, n in zip(shards.offsets.tolist(), shards.train.tolist(),
                                                                   strict=True)]
    rows = e.aggregate.weigh(shards.train).tolist()
    counts = what_clients_count(cohorts, rows, SCHEDULE[schedule][1])
    expected = {"three of five": 0.6, "drop-out": 0.6}.get(schedule, 1.0) * sum(rows)
    if SCHEDULE[schedule][1]:   # a whole period of ticks, or the rounds of the run
        whole = engine(e.changed(rounds=12))[2] if "ticks" in schedule else cohorts
        expected = sum(map(sum, what_clients_count(whole, rows, SCHEDULE[schedule][1]))) / len(whole)
    over = (lambda cohort: expected) if rule is mean_of_expected else len
    loop = play(models[0], data, cohorts, correct, counts, lambda rows, weights: rule(rows, weights, expected), over,
                SCHEDULE[schedule][1] is None, own=None if e.aggregate.equal_weights else rows)
    return max(float((ours - plain).abs().max()) / t
               for t, (ours, plain) in enumerate(zip(models[1:], loop, strict=True), 1))


def compared(names):
    """What each of these combinations is off by; those that are refused are left out."""
    found = {}
    for some in names:
        try:
            found[some] = compare(*some)
        except fl.BadInput:
            continue
    return found


def off(found):
    return {names: most for names, most in found.items() if not most <= 1e-10}


ALL = list(itertools.product(CORRECT, SCHEDULE, AGGREGATE))


@pytest.mark.slow
@pytest.mark.parametrize("correct, schedule, aggregate", [
    ("scaffold", "three of five", "mean by rows"), ("scaffold", "buffer", "mean"),
    ("feddyn", "drop-out", "mean of expected"), ("fednova", "all", "mean by rows up to 30"),
    ("proximal", "ticks", "mean by rows of expected"), ("nothing", "ticks, discounted", "clipped"),
    ("nothing", "buffer, discounted", "majority of signs"), ("proximal", "buffer of all", "median"),
    ("nothing", "drop-out", "trimmed mean"), ("proximal", "all", "krum"),
    ("nothing", "all", "mean around median"), ("nothing", "three of five", "clipped at the median length")])
def test_compositions(correct, schedule, aggregate):
    assert compare(correct, schedule, aggregate) <= 1e-10


@pytest.mark.release
def test_all_compositions():
    found = compared(ALL)
    assert len(found) > 300 and not off(found)
