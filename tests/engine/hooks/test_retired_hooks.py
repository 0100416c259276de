"""A part of release 0.5 that overrides a retired hook gives the results of an equivalent built-in configuration.

The classes in `CASES` use only the interface of 0.5.
"""

import pytest
import torch
from pydantic import create_model

import fedlab_widgets as fl
from fedlab_widgets.engine.forecast import expected_bytes
from fedlab_widgets.engine.plan import begin

from .test_legacy_hooks import DP, UNIFORM, outcome

pytestmark = pytest.mark.slow

EXPECTED = fl.Mean(denominator="expected")
PRIVATE = {"privatise": fl.Gaussian(noise_multiplier=1.0), "aggregate": DP}


class EarlierPoisson(fl.Sampler):
    certain = False

    def draw(self, eligible, round, key):
        return fl.Poisson(q=0.5).draw(eligible, round, key)

    def rate(self, eligible):
        return fl.Poisson(q=0.5).rate(eligible)

    def sampling(self, eligible):
        return fl.Poisson(q=0.5).sampling(eligible)


class HalfOfFixed(fl.Fixed):
    def draw(self, eligible, round, key):
        return fl.Fixed(m=self.m // 2).draw(eligible, round, key)

    def rate(self, eligible):
        return super().rate(eligible) / 2

    def sampling(self, eligible):
        return fl.Fixed(m=self.m // 2).sampling(eligible)


class FirstFour(fl.Lockstep):
    def eligible(self, clients):
        return 0, 1, 2, 3


class Wrapped(fl.Schedule):
    in_step = heeds_network = True

    inner: fl.Lockstep

    def next(self, world, state):
        return self.inner.next(world, state)

    def eligible(self, clients):
        return self.inner.eligible(clients)

    def rate(self, clients):
        return self.inner.rate(clients)

    def asked(self, clients):
        return self.inner.asked(clients)

    def sampling(self, clients):
        return self.inner.sampling(clients)

    @property
    def certain(self):
        return self.inner.certain


class Doubled(fl.Lockstep):
    def expected(self, world, aggregate):
        return 2 * super().expected(world, aggregate)


class SameTicks(fl.FixedTick):
    def reports(self, world):
        return super().reports(world)

    def expected(self, world, aggregate):
        return super().expected(world, aggregate)


class TwiceTheBytes(fl.AccessLines):
    def through(self, keys, begun, bytes, up, direct=False):
        return super().through(keys, begun, 2 * bytes, up, direct)

    def visits(self, keys, work, down, up):
        return super().visits(keys, work, 2 * down, 2 * up)


class HalfTheBandwidth(fl.AccessLines):
    def lines(self, keys, up):
        latency, rate = super().lines(keys, up)
        return latency, rate / 2

    def server_rate(self, up):
        return super().server_rate(up) / 2


class HalfPrice(fl.Update):
    def price(self, space, dtype):
        return super().price(space, dtype) // 2


class HalfWire(fl.Update):
    def wire(self, space, dtype):
        return {name: (length, torch.float16) for name, (length, _) in super().wire(space, dtype).items()}


class EarlierL1(fl.Correct):
    linear, sees_rows = False, True

    def batch(self, world, w, x, y, share, start, mine):
        return fl.L1Penalty(strength=0.5).batch(world, w, x, y, share, start, mine)


class HalfL1(fl.L1Penalty):
    def batch(self, world, w, x, y, share, start, mine):
        return super().batch(world, w, x, y, share, start, mine) / 2


class SwitchedOff(fl.LabelFlip):
    @property
    def poisons(self):
        return False


def corrected(*corrections):
    return {"local": fl.SGD(steps=2, correct=corrections)}


class HalvedStep(fl.SGD):
    def settle(self, world, value, memory, share):
        value = super().settle(world, value, memory, share)
        return value | {"update": value["update"] / 2}


class WithoutStages(fl.SGD):
    def stages(self, e):
        return ()


class EarlierDyn(fl.Correct):
    equal_weights = True

    def init(self, world):
        return fl.DynamicRegulariser().init(world)

    def affine(self, *args):
        return fl.DynamicRegulariser().affine(*args)

    def finish(self, *args):
        return fl.DynamicRegulariser().finish(*args)

    def settle(self, *args):
        return fl.DynamicRegulariser().settle(*args)

    def fold(self, *args):
        return fl.DynamicRegulariser().fold(*args)


class Forwarding(fl.Local):
    inner: fl.SGD

    def gives(self, world):
        return self.inner.gives(world)

    def init(self, world):
        return self.inner.init(world)

    def steps_of(self, *args):
        return self.inner.steps_of(*args)

    def train(self, *args):
        return self.inner.train(*args)

    def stages(self, e):
        return self.inner.stages(e)

    def fold(self, *args):
        return self.inner.fold(*args)


SCAFFOLD = corrected(fl.ControlVariate())
class Free(fl.Broadcast):
    def price(self, world):
        return 0


class DeclaredFree(fl.Broadcast):
    def stages(self, e):
        yield fl.Stage(fl.Point.COHORT, lambda cohort, ctx: ctx.transfers.record("model", 0) or cohort)

    def messages(self, e):
        yield fl.Message("model", "down", expected=lambda run: 0)


class FullPrice(fl.OwnModels):
    def price(self, world):
        return super().price(world) + 8


class PerRound(fl.OwnModels):
    def downloads(self, plan, state, cohort):
        return super().downloads(plan, state, cohort) + 48

    def messages(self, e):
        yield fl.Message("model", "down", expected=lambda run: 48)


class EarlierDitto(fl.Personalise):
    name = "earlier_ditto"

    def init(self, world):
        return fl.OwnModel().init(world)

    def learn(self, *args):
        return fl.OwnModel().learn(*args)

    def models(self, *args):
        return fl.OwnModel().models(*args)


class NeverSeen(fl.OwnModel):
    """What a stage writes counts, and not what `learn` returns."""

    def stages(self, e):
        def forget(updates, ctx):
            ctx.state["seen"] = 0 * ctx.state["seen"]
            return updates

        yield fl.Stage(fl.Point.UPDATE, forget)


class Forgetting(fl.OwnModel):
    def learn(self, world, local, start, end, cohort, mine, keys, stop):
        return super().learn(world, local, start, end, cohort, mine, keys, stop) | {"seen": mine.own["seen"]}


class EarlierLocalNoise(fl.Privatise):
    name, central = "earlier_local_noise", False

    def ledger(self, *args):
        return fl.LocalNoise(noise_multiplier=1.0).ledger(*args)

    def client(self, *args):
        return fl.LocalNoise(noise_multiplier=1.0).client(*args)


class HalvedNoise(fl.LocalNoise):
    def stages(self, e):
        return ()

    def client(self, rows, keys, ledger):
        return super().client(rows, keys, ledger) / 2


DROPPING = fl.Lockstep(sampler=fl.Poisson(q=0.7), dropout=0.2, clients=(0, 2, 3, 5))
# name: (the fields with the older part, those that replace it, the other fields)
CASES = {
    "Sampler": ({"schedule": fl.Lockstep(sampler=EarlierPoisson())},
                {"schedule": fl.Lockstep(sampler=fl.Poisson(q=0.5))}, PRIVATE),
    "Fixed.rate": ({"schedule": fl.Lockstep(sampler=HalfOfFixed(m=6))},
                   {"schedule": fl.Lockstep(sampler=fl.Fixed(m=3))}, PRIVATE),
    "Lockstep.eligible": ({"schedule": FirstFour()}, {"schedule": fl.Lockstep(clients=(0, 1, 2, 3))},
                          {"aggregate": EXPECTED}),
    "Schedule": ({"schedule": Wrapped(inner=DROPPING)}, {"schedule": DROPPING}, PRIVATE),
    "Lockstep.expected": ({"schedule": Doubled()}, {"server": fl.Apply(lr=0.5)}, {"aggregate": EXPECTED}),
    "FixedTick.reports": ({"schedule": SameTicks()}, {"schedule": fl.FixedTick()},
                          {"aggregate": EXPECTED, "distribute": fl.LastSent(), "rounds": 6}),
    "Network.through": ({"network": TwiceTheBytes()}, {"network": HalfTheBandwidth()}, {}),
    "Network.visits": ({"network": TwiceTheBytes()}, {"network": HalfTheBandwidth()},
                       {"schedule": fl.Buffer(size=2), "distribute": fl.LastSent()}),
    "Encode.price": ({"encode": HalfPrice()}, {"encode": HalfWire()}, {}),
    "Correct.batch": (corrected(EarlierL1()), corrected(fl.L1Penalty(strength=0.5)), {}),
    "L1Penalty.batch": (corrected(HalfL1(strength=1.0)), corrected(fl.L1Penalty(strength=0.5)), {}),
    "Attack.poisons": ({"attack": SwitchedOff(liars=0.5)}, {}, {}),
    "SGD.settle": ({"local": HalvedStep(steps=2, correct=fl.NormaliseSteps())},
                   corrected(fl.NormaliseSteps()) | {"server": fl.Apply(lr=0.5)}, {}),
    "SGD.fold": ({"local": WithoutStages(steps=2, correct=fl.ControlVariate())}, SCAFFOLD, {"aggregate": UNIFORM}),
    "Local.fold": ({"local": Forwarding(inner=SCAFFOLD["local"])}, SCAFFOLD, {"aggregate": UNIFORM}),
    "Correct.settle and fold": (corrected(EarlierDyn()), corrected(fl.DynamicRegulariser()), {"aggregate": UNIFORM}),
    "Distribute.price": ({"distribute": Free()}, {"distribute": DeclaredFree()}, {}),
    "OwnModels.price and downloads": ({"distribute": FullPrice()}, {"distribute": PerRound()},
                                      {"aggregate": fl.Gossip(topology=fl.Ring())}),
    "Personalise.learn": ({"personalise": EarlierDitto()}, {"personalise": fl.OwnModel()}, PRIVATE),
    "OwnModel.learn": ({"personalise": Forgetting()}, {"personalise": NeverSeen()}, {}),
    "Privatise.client": ({"privatise": EarlierLocalNoise()}, {"privatise": fl.LocalNoise(noise_multiplier=1.0)},
                         {"aggregate": UNIFORM}),
    "LocalNoise.client": ({"privatise": HalvedNoise()},
                          {"privatise": fl.LocalNoise(noise_multiplier=1.0), "server": fl.Apply(lr=0.5)},
                          {"aggregate": UNIFORM}),
}


def results(fields):
    model, rounds, plan, state = outcome(fields)
    sizes, exact = expected_bytes(plan, begin(plan))
    used = plan.models(state, torch.arange(6)).tolist()
    return model, used, rounds, sum(sizes.values()), exact, plan.ledger and plan.ledger.epsilon(3)


@pytest.mark.parametrize("older, ours, fields", CASES.values(), ids=CASES)
def test_an_override_of_a_retired_hook_gives_the_same_bits(older, ours, fields):
    assert results(fields | older) == results(fields | ours)


def test_built_in_schedules_still_answer_the_retired_hooks():
    world = outcome({})[2].world
    schedule = fl.Lockstep(sampler=fl.Fixed(m=2), dropout=0.5, clients=(0, 1, 2, 3))
    assert (schedule.eligible(6), schedule.rate(6), schedule.asked(6)) == ((0, 1, 2, 3), 0.25, 2)
    assert schedule.reports(world) == schedule.expected(world, DP) == 1 and schedule.sampling(6) is not None
    assert fl.Buffer().certain and fl.Election().certain and fl.BySize().certain
    assert not (schedule.certain or fl.FixedTick().certain or fl.Modest().certain or fl.ComeAndGo().certain)
    assert fl.Buffer(size=3).asked(6) == fl.Election(size=3).asked(6) == fl.Modest(sample=3).asked(6) == 3


@pytest.mark.filterwarnings("ignore:Field name")
def test_an_older_sampler_may_have_a_field_named_participation():
    class Share(EarlierPoisson):
        participation: float = 0.5

    assert results({"schedule": fl.Lockstep(sampler=Share())}) == results(CASES["Sampler"][1])


def test_a_declared_participation_reaches_the_denominator_and_the_forecast():
    class Even(fl.Sampler):
        def draw(self, eligible, round, key):
            return torch.arange(0, eligible, 2)

        def participation(self, clients):
            return fl.Participation(range(clients), 0.5, exact=True)

    ours = {"schedule": fl.Lockstep(clients=(0, 2, 4)), "aggregate": DP}
    assert results(ours | {"schedule": fl.Lockstep(sampler=Even())}) == results(ours)
    assert Even().rate(6) == 0.5 and Even().certain


def test_built_in_parts_still_have_the_flags_that_their_hooks_imply():
    assert fl.Reweigh.sends and fl.Reweigh.weighs_rows and fl.ParityPenalty.penalises and fl.Backdoor.poisons
    assert fl.Proximal.linear and fl.Contrastive.sees_rows and not fl.Contrastive.linear
    assert not (fl.ParityPenalty.sends or fl.QFFL.weighs_rows or fl.SignFlip.poisons or fl.SharpnessAware.sees_rows)


@pytest.mark.filterwarnings("error:Field name")
@pytest.mark.parametrize("name, value", [("correct", True), ("correct", ("a", "b")), ("batch", "all"),
                                         ("batch_size", 4)])
def test_a_local_training_may_use_these_field_names(name, value):
    class Delegating(fl.Local):
        def gives(self, world):
            return fl.SGD(steps=2).gives(world)

        def steps_of(self, sizes, largest):
            return fl.SGD(steps=2).steps_of(sizes, largest)

        def train(self, *args):
            return fl.SGD(steps=2).train(*args)

    local = create_model("Named", __base__=Delegating, **{name: (type(value), value)})()
    assert local.corrections == () and results({"local": local}) == results({})
