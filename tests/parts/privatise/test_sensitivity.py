"""Every mechanism in every combination is refused, or stays within the sensitivity that its accountant was given.

A combination runs on two neighbouring datasets. The noise step is replaced by one that records its input and returns
values that ignore the data, as if both runs had drawn the same release. Then the recorded inputs may differ by the
sensitivity at most, and the global models must be equal: a difference reached them around the mechanism.
`test_sample_influence.py` extends this to the readers, partitions and text tasks, for DP-SGD.
"""

import math
import random
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from functools import cache
from itertools import product
from unittest.mock import patch

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.contrib.bandits import lin_ucb
from fedlab_widgets.contrib.label_privacy import bag_sgd
from fedlab_widgets.core.random import secret
from fedlab_widgets.core.spec.guarantee import WITHOUT_NOISE
from fedlab_widgets.core.spec.secrecy import with_seeded_noise
from fedlab_widgets.core.world import World
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import prepare
from fedlab_widgets.parts import private_release
from fedlab_widgets.parts.contributions import side_messages
from fedlab_widgets.parts.local import private_loop
from fedlab_widgets.parts.privatise.discrete_gaussian import displaces
from tests.marks import slow_except

CLIENTS, TARGET, CLIP, ROUNDS = 8, 0, 0.01, 3
SLACK = 1 + 1e-5


@cache
def task():
    """Client 0 is the largest and has the opposite label, so that its update points against the others'."""
    draw = np.random.default_rng(0)
    client = np.repeat(np.arange(CLIENTS), [60, *range(20, 19 + CLIENTS)])
    label = (client == TARGET) ^ (draw.random(len(client)) < 0.1)
    return fl.from_arrays(1 + 0.3 * draw.normal(size=(len(client), 6)), label.astype(int), client=client,
                          group=draw.integers(0, 2, len(client)))


def base(**changes):
    return fl.Experiment(task=task(), net=fl.MLP(hidden=(4,)), local=fl.SGD(lr=0.5, steps=2, batch=8), rounds=ROUNDS,
                         aggregate=fl.Mean(weights="uniform", denominator="expected")).changed(**changes)


# Neighbours: each returns the plan and a context for the second run.

def client_removed(plan):
    """The target is never sampled. Where it had one of a bounded number of places, another client takes it."""
    sampler = getattr(plan.experiment.schedule, "sampler", None)
    draw, places = type(sampler).draw, getattr(sampler, "m", None) or getattr(sampler, "cap", None)

    def without(self, eligible, round, key):
        ids = draw(self, eligible, round, key).tolist()
        waiting = [i for i in range(eligible) if i not in ids][:TARGET in ids and len(ids) == places]
        return torch.tensor(sorted({*ids, *waiting} - {TARGET}), dtype=torch.int64)

    # Before and after the rounds all clients report statistics, and an empty one adds nothing to them.
    return emptied(plan) if plan.world.releases else plan, patch.object(type(sampler), "draw", without)


def emptied(plan):
    shards = replace(plan.world.shards, train=plan.world.shards.train.index_fill(0, torch.tensor(TARGET), 0))
    return replace(plan, world=replace(plan.world, shards=shards))


def client_emptied(plan):
    """Where the server sees who participates, the target stays and has no samples, unless another takes its place."""
    if displaces(plan.experiment.schedule.participation(CLIENTS).sampling):
        return client_removed(plan)
    return emptied(plan), nullcontext()


def changed_samples(plan, count, features=True):
    shards = plan.world.shards
    first, x, y = int(shards.offsets[TARGET]), shards.x.clone(), shards.y.clone()
    some = slice(first, first + count)
    y[some] = (y[some] + 1) % len(plan.world.data.labels)
    if features:
        x[some] = 1 - x[some] if bool(((x == 0) | (x == 1)).all()) else -3 * x[some]
        if plan.world.fairness:
            shards = replace(shards, group=shards.group.clone())
            shards.group[some] = 1 - shards.group[some]
    world = replace(plan.world, shards=replace(shards, x=x, y=y), data=replace(plan.world.data, x=x, y=y))
    return replace(plan, world=world), nullcontext()


def client_replaced(plan):
    """All of the target's samples change. If other clients share them, they keep the originals."""
    shards, count = plan.world.shards, int(plan.world.shards.rows[TARGET])
    own = slice(int(shards.offsets[TARGET]), int(shards.offsets[TARGET]) + count)
    copies = {name: torch.cat([getattr(shards, name), getattr(shards, name)[own]]) for name in ("x", "y", "group")}
    shards = replace(shards, offsets=shards.offsets.index_fill(0, torch.tensor(TARGET), len(shards.y)), **copies)
    return changed_samples(replace(plan, world=replace(plan.world, shards=shards)), count)


def sample_replaced(plan):
    return changed_samples(plan, 1)


def label_replaced(plan):
    return changed_samples(plan, 1, features=False)


# Noise steps: each appends its input to `seen`, in units of the sensitivity that the accountant assumes.

def clips(ledger):
    ledger = getattr(ledger, "training", ledger)
    return 2 if displaces(getattr(ledger, "sampling", None)) else getattr(ledger, "clips", 1)


def central(plan, seen):
    part, cls = plan.experiment.privatise, type(plan.experiment.privatise)
    noise, learn = cls.noise, getattr(cls, "_with_next_clip", None)

    def noised(self, total, ledger, sensitivity, key, mine):
        if cls is fl.RowNoise:
            bound = math.sqrt(2 * plan.world.net.marginals.count)
        else:
            bound = float(mine.shared.get("clip", getattr(part, "clip", 1.0))) * clips(ledger)
        seen.append(total.double() / (bound * sensitivity))
        return noise(self, torch.zeros_like(total), ledger, sensitivity, key, mine)

    def counted(self, count, ledger, key, mine):
        seen.append(count.double() / (0.5 * clips(ledger)))
        return learn(self, torch.zeros_like(count), ledger, key, mine)

    return patch.multiple(cls, noise=noised, **({"_with_next_clip": counted} if cls is fl.AdaptiveClip else {}))


def distributed(plan, seen):
    def summand(self, numbers, keys, ledger, step, clients):
        seen.append(numbers.double().sum(0) / (self.integer_norm(step, numbers.shape[1]) * clips(ledger)))
        return torch.zeros_like(numbers).index_fill(0, torch.tensor(0), 50)

    return patch.object(fl.DistributedDP, "_with_noise", summand)


def local(plan, seen):
    client = fl.LocalDP._with_noise

    def noised(self, rows, keys, ledger):
        seen.append(client(self, rows, keys, replace(ledger, noise_multiplier=0)).double() / (2 * self.clip))
        return client(self, torch.zeros_like(rows), keys, ledger)

    return patch.object(fl.LocalDP, "_with_noise", noised)


@contextmanager
def dp_sgd(plan, seen):
    """The sums of both the explicit pass and autograd. The step then gets only its noise."""
    add_clipped = private_loop.PrivateRound._add_clipped

    def recorded(self, w, g, *step):
        total = self.__dict__.setdefault("recorded_sum", torch.empty_like(self.w))[:len(w)].zero_()
        losses = add_clipped(self, w, total, *step)
        multipliers = self.optimiser.account_in(self.world).multipliers
        accounted = self.noise / torch.tensor([[multipliers[size]] for size in self.cohort.sizes.tolist()])
        seen.append(total.double() / (2 * accounted[:len(total)]))   # a replacement is a removal and an addition
        return losses

    with patch.object(private_loop.PrivateRound, "_add_clipped", recorded):
        yield


def statistics(seen, kinds):
    """The statistics of fairness parts. Both runs get the same uneven table, so that the mitigation acts."""
    def recording(noised, sensitivity):
        def step(release, plan, cohort, values):
            sums, noise = (noised(release, plan, cohort, each) for each in (values, torch.zeros_like(values)))
            seen.append((sums.values - noise.values) / (release.statistic.bound * sensitivity(plan)))
            kinds.add(release.demand.name)
            uneven = 1 + torch.arange(sums.values.numel()).view_as(sums.values).double() * 5 % 7
            return sums._replace(values=3 * sums.deviation * uneven)

        return step

    return patch.multiple(private_release, _for_samples=recording(private_release._for_samples, lambda plan: 2),
                          _for_clients=recording(private_release._for_clients, lambda plan: clips(plan.ledger)))


def bags(plan, seen):
    """A bag has the same noise whenever it is used, so the whole run is one release of all bags."""
    told = bag_sgd.told
    seen.append(released := torch.zeros(len(plan.world.shards.y), dtype=torch.float64))

    def noised(world, first, y, epsilon, secret_key=None):
        real = first > 0   # padding points at position 0, as the first bag does
        real |= (y == world.shards.y[:y.shape[-1]]).all(-1)
        released[first[real]] = told(world, first, y, None)[..., 0][real].double() * y.shape[-1]
        return told(world, first, torch.zeros_like(y), epsilon, secret_key)

    return patch.object(bag_sgd, "told", noised)


def reports(plan, seen):
    """All reports of the run together: one user may change one of them."""
    oracle = type(plan.experiment.local.oracle)
    ask, answers = oracle.ask, []
    seen.append(answers)

    def asked(self, values, there, d, epsilon, keys, width):
        answers.extend(torch.nn.functional.one_hot(values[there], 200).flatten().tolist())
        return ask(self, torch.zeros_like(values), there, d, epsilon, keys, width)

    return patch.object(oracle, "ask", asked)


def bandit(plan, seen):
    """All users' statistics together: the tree adds noise to sums of them. Replacing is removing and adding."""
    statistics, all_users = lin_ucb.statistics, []
    seen.append(all_users)

    def recorded(chosen, rewards):
        each = statistics(chosen, rewards)
        all_users.extend((each / (2 * math.hypot(1, plan.experiment.local.bound))).flatten().tolist())
        return torch.zeros_like(each)

    return patch.object(lin_ucb, "statistics", recorded)


def unfused():
    return torch.nn.Sequential(torch.nn.Linear(6, 4), torch.nn.GELU(), torch.nn.Dropout(0.2), torch.nn.Linear(4, 2))


def synthetic(name):
    return fl.recipe(name).changed(task=task(), partition=fl.Natural(), rounds=ROUNDS, net=fl.SyntheticTable(rows=10),
                                   **{"server.generations": 2, "privatise.noise_multiplier": 0.5})


SECURE = fl.SecureAggregation(bits=16, fraction=12)   # steps so coarse that rounding matters
UNIT = {"noise_multiplier": 1.0}   # a target would have to be calibrated
MECHANISMS = {   # name: experiment, noise step, neighbour, order of the norm
    "gaussian": (lambda: base(privatise=fl.CentralDP(clip=CLIP, **UNIT)), central, client_removed, 2),
    "gaussian, secure": (lambda: base(privatise=fl.CentralDP(clip=CLIP, **UNIT), encode=SECURE), central,
                         client_removed, 2),
    "adaptive clip": (lambda: base(privatise=fl.AdaptiveClip(start=CLIP, **UNIT)), central, client_removed, 2),
    "correlated": (lambda: base(privatise=fl.CorrelatedNoise(clip=CLIP, **UNIT)), central, client_removed, 2),
    "distributed": (lambda: base(privatise=fl.DistributedDP(clip=CLIP, noise_multiplier=3), encode=SECURE),
                    distributed, client_emptied, 2),
    "distributed, nearest": (lambda: base(encode=SECURE, privatise=fl.DistributedDP(
        clip=CLIP, noise_multiplier=3, rotate=False, rounding="nearest")), distributed, client_emptied, 2),
    "local gaussian": (lambda: base(privatise=fl.LocalDP(clip=CLIP, **UNIT)), local, client_replaced, 2),
    "local laplace": (lambda: base(privatise=fl.LocalDP(clip=CLIP, mechanism="laplace", **UNIT)), local,
                      client_replaced, 1),
    "dp-sgd": (lambda: base(local=fl.PrivateSGD(clip=CLIP, steps=2, batch=64, noise_multiplier=1.0)), dp_sgd,
               sample_replaced, 2),
    "dp-sgd, any model": (lambda: base(net=unfused, local=fl.PrivateSGD(clip=CLIP, steps=2, batch=64, **UNIT)), dp_sgd,
                          sample_replaced, 2),
    "dp-adam": (lambda: base(local=fl.AdamW(steps=2, batch=64).private(clip=CLIP, **UNIT)), dp_sgd, sample_replaced, 2),
    "label": (lambda: base(local=fl.BagSGD(bag=2, epsilon=1.0)), bags, label_replaced, 1),
    "synthetic": (lambda: synthetic("private-gsd"), central, sample_replaced, 2),
    "synthetic, adaptive": (lambda: synthetic("private-gsd-adaptive"), central, sample_replaced, 2),
    "votes": (lambda: fl.recipe("dp-opt").changed(rounds=2, schedule=fl.Synchronous(),
                                                  partition=fl.IID(clients=CLIENTS)),
              central, client_removed, 1),
    "heavy hitters": (lambda: fl.recipe("heavy-hitters").changed(
        task=fl.from_arrays(np.random.default_rng(0).integers(0, 2, (120, 4)).astype(float), np.arange(120) % 2,
                            client=np.arange(120) % CLIENTS), rounds=2, **{"local.k": 4, "net.width": 4}),
        reports, sample_replaced, 1),
    "bandits": (lambda: fl.recipe("private-bandits").changed(
        task=fl.LinearBandit(silos=CLIENTS, users=20, arms=3, dimension=2), rounds=ROUNDS,
        **{"local.batch": 4, "local.fresh": False, "local.privacy": "shuffle"}), bandit, sample_replaced, 2),
}
SAMPLERS = {"full": {}, "fixed": {"sampler": fl.UniformSampler(m=6)}, "poisson": {"sampler": fl.PoissonSampler(q=0.9)},
            "sparse": {"sampler": fl.PoissonSampler(q=0.3)}, "capped": {"sampler": fl.PoissonSampler(q=0.99, cap=6)},
            "in turn": {"sampler": fl.RoundRobin(size=4)},
            "dropout": {"sampler": fl.PoissonSampler(q=0.9), "dropout": 0.3}}
WEIGHTINGS = {"uniform": {}, "capped": {"aggregate.weights": "capped"}, "samples": {"aggregate.weights": "samples"},
              "cohort": {"aggregate.denominator": "cohort"}}
PARTITIONS = {"default": {}, "quantity": {"partition": fl.Quantity(clients=CLIENTS, min_rows=8)},
              "reuse": {"partition": fl.Reuse(clients=CLIENTS, of=fl.IID(clients=CLIENTS // 2))}}


def parts(slot):
    return [name for name, cls in fl.catalogue(slot).items()
            if cls.__module__.startswith("fedlab_widgets.") and "code_sha256" not in cls.model_fields]


SIDE_MESSAGES = [{slot: name} for slot in ("fairness", "schedule", "attack") for name in parts(slot)]
OTHER_PARTS = [{slot: name} for slot in ("local", "distribute", "personalise", "encode", "network", "aggregate",
                                         "server") for name in parts(slot)]
OTHER_PARTS += [{"local.correct": name} for name in parts("correct")]


@contextmanager
def same_secrets():
    """Both runs draw the same secrets. A client's key must not depend on its place in the cohort, which shifts."""
    with patch.object(secret, "urandom", random.Random(0).randbytes), patch.object(World, "private_keys", World.keys):
        yield


def moved(mechanism, changes, stored=False, is_secret=False):
    """The largest change of a noise step's input, in sensitivities; None if it is refused or claims no noise."""
    make, step, neighbour, order = MECHANISMS[mechanism]
    try:
        e = make().changed(**changes)
        e = e if is_secret else with_seeded_noise(e)
        if e.attack is not None:
            e = e.changed(**{"attack.malicious": (5, 6, 7)})
        plan = prepare(e, world_of(e, torch.device("cpu")), stored=stored)
    except fl.BadInput:
        return None
    if any(WITHOUT_NOISE in each.caveat_kinds for each in fl.privacy_guarantees(e)):
        return None
    inputs, models, noised = [], [], set()
    for each, context in ((plan, nullcontext()), neighbour(plan)):
        inputs.append([])
        with context, same_secrets(), step(each, inputs[-1]), statistics(inputs[-1], noised):
            state = run(each, e.rounds, executor=fl.Stacked(chunk=16, workers=1))[0]
        decided = state.memory["fairness"].shared.values() if plan.world.releases else ()   # such as thresholds
        models.append(torch.cat([state.model, *(values.flatten() for values in decided)]))
    assert {m.kind for m in side_messages(e) if m.declared_by.startswith("fairness")} <= noised, "it is sent exactly"
    assert torch.equal(*models), "the model depends on the data beside the mechanism"
    differences = [(torch.as_tensor(a) - torch.as_tensor(b)).double().flatten().norm(order)
                   for a, b in zip(*inputs, strict=True)]
    return float(max(differences, default=0)) / (2 if step is reports else 1)


def violations(mechanism, combinations):
    found = {}
    for changes in combinations:
        try:
            found[str(changes)] = moved(mechanism, changes)
        except AssertionError as error:
            found[str(changes)] = str(error)
        except FloatingPointError:   # an attacker overflowed the secure sum: the run stops, and releases nothing
            assert "attack" in changes
    return {changes: size for changes, size in found.items() if isinstance(size, str) or (size or 0) > SLACK}


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_the_neighbours_reach_the_mechanism(mechanism):
    assert 0.2 < moved(mechanism, {}) <= SLACK


@pytest.mark.parametrize("mechanism", slow_except(
    [name for name in MECHANISMS if name not in ("votes", "bandits")], "gaussian", "dp-sgd"))   # built-in data
def test_secret_noise_keeps_the_sensitivity(mechanism):
    assert MECHANISMS[mechanism][0]()._has_secret_noise
    assert 0.2 < moved(mechanism, {}, is_secret=True) <= SLACK


def crossed(rows):
    """Settings from the names of a sampler, a weighting and a partition."""
    return [{"schedule": fl.Synchronous(**SAMPLERS[sampler])} | WEIGHTINGS[weighting] | PARTITIONS[partition]
            for sampler, weighting, partition in rows]


@pytest.mark.parametrize("mechanism", slow_except(
    ["gaussian", "gaussian, secure", "distributed", "local gaussian", "dp-sgd"], "gaussian", "distributed"))
def test_each_sampler_weighting_and_partition(mechanism):
    """Each value runs beside the defaults, since a refused value hides those that it is combined with."""
    alone = {*product(SAMPLERS, ["uniform"], ["default"]), *product(["full"], WEIGHTINGS, ["default"]),
             *product(["full"], ["uniform"], PARTITIONS)}
    combined = [("fixed", "capped", "quantity"), ("poisson", "capped", "reuse"), ("capped", "capped", "quantity"),
                ("fixed", "cohort", "default"), ("poisson", "samples", "default")]
    assert violations(mechanism, crossed([*sorted(alone), *combined])) == {}


@pytest.mark.release
@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_all_samplers_weightings_and_partitions(mechanism):
    assert violations(mechanism, crossed(product(SAMPLERS, WEIGHTINGS, PARTITIONS))) == {}


WITH_SIDE_MESSAGES = ["gaussian", "dp-sgd", "synthetic", "heavy hitters", "bandits"]


@pytest.mark.slow
@pytest.mark.parametrize("mechanism", WITH_SIDE_MESSAGES)
def test_side_messages(mechanism):
    assert violations(mechanism, SIDE_MESSAGES) == {}


@pytest.mark.release
@pytest.mark.parametrize("mechanism", [name for name in MECHANISMS if name not in WITH_SIDE_MESSAGES])
def test_side_messages_of_the_other_mechanisms(mechanism):
    assert violations(mechanism, SIDE_MESSAGES) == {}


FOR_CLIENTS = ("reweigh", "fair_thresholds", "fair_batch", "parity_penalty", "parity_prices", "worst_group",
               fl.FairBatch(signal="loss"), fl.FairThresholds(gap="odds"))
FOR_SAMPLES = (*FOR_CLIENTS, "steer", "afl", "qffl", "term", "fair_weights", fl.Reweigh(scope="local"),
               fl.FairThresholds(scope="both"), ("reweigh", "parity_penalty", "fair_thresholds"))
AT_EACH_STAGE = ("reweigh", "parity_prices", "fair_thresholds")   # statistics before, during and after the rounds


@pytest.mark.slow
@pytest.mark.parametrize("mechanism, mitigations", [
    ("dp-sgd", FOR_SAMPLES), ("gaussian", FOR_CLIENTS), ("gaussian, secure", AT_EACH_STAGE),
    pytest.param("adaptive clip", AT_EACH_STAGE, marks=pytest.mark.release),
    pytest.param("distributed", AT_EACH_STAGE, marks=pytest.mark.release)])
def test_mitigations_are_accepted_and_bounded_with_client_sampling(mechanism, mitigations):
    for fairness in mitigations:
        assert 0.1 < moved(mechanism,
                           {"fairness": fairness, "schedule.sampler": fl.UniformSampler(m=6)}) <= SLACK, fairness


@pytest.mark.release
@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_every_other_part(mechanism):
    own = MECHANISMS[mechanism][0]()
    kept = {"local"} if own.local.own_account else {"encode"} if own.encode.name == "secure_aggregation" else set()
    assert violations(mechanism, [changes for changes in OTHER_PARTS if not kept & changes.keys()]) == {}


@pytest.mark.parametrize("mechanism, changes", [
    ("gaussian", {"attack": "alie"}), pytest.param("synthetic", PARTITIONS["reuse"], marks=pytest.mark.release),
    pytest.param("gaussian, secure", {"schedule": fl.Synchronous(**SAMPLERS["dropout"])}, marks=pytest.mark.release)])
def test_what_is_refused_would_exceed_the_sensitivity(mechanism, changes):
    assert moved(mechanism, changes) is None
    assert max(moved(mechanism, changes | {"seed": seed}, stored=True) for seed in range(4)) > 1.2


def test_a_fixed_cohort_needs_its_two_clips():
    assert 0.6 < moved("distributed", {"schedule": fl.Synchronous(**SAMPLERS["fixed"])}) <= SLACK
