"""Parts written against the hooks of earlier releases give the results of the built-in parts that use stages."""

from dataclasses import replace

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.types import Memory, Table, never
from fedlab_widgets.engine.forecast import expected_bytes
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.runs.preparation import ready

pytestmark = pytest.mark.slow

BASE = {"task": fl.Digits(), "partition": fl.IID(clients=6), "net": fl.MLP(hidden=(4,)), "local": fl.SGD(steps=2),
        "network": fl.AccessLines(), "rounds": 3}
UNIFORM, DP = fl.Mean(weights="uniform"), fl.Mean(weights="uniform", denominator="expected")
LEFT_OUT = ("__", "_abc", "model_", "stages", "messages", "alternatives", "former_default")


def older(part, base):
    """The part's code on a direct subclass of its slot's base, as a user had to write it before there were stages."""
    members = {name: value for cls in reversed(type(part).__mro__) if cls not in base.__mro__
               for name, value in vars(cls).items() if not name.startswith(LEFT_OUT)}
    cls = type(f"Older{type(part).__name__}", (base,), {"__module__": __name__})
    for name, value in (members | dict(part) | {"misfits": base.misfits}).items():
        setattr(cls, name, value)
    cls.__abstractmethods__ = frozenset()
    return cls()


def outcome(fields):
    e = fl.Experiment(**BASE | fields)
    plan, executor = ready(e, None, "cpu", workers=1)
    state, rounds = begin(plan), []
    for _ in range(e.rounds):
        state, events = run_round(plan, state, executor, never)
        ended = events[-1]
        rounds.append((ended.bytes_up, ended.bytes_down, ended.time, ended.trips, ended.train_loss, ended.clip))
    return state.model.tolist(), rounds, plan, state


class Damped(fl.QFFL):
    def stages(self, e):
        return ()

    def reply(self, world, answers, shares, mine):
        return replace(super().reply(world, answers, shares, mine), damping=self.damping(answers[:, 0]))


class Remembered(fl.LastSent):
    def stages(self, e):
        return ()

    def heard(self, state, ids, mine):   # the oldest name of `local_memory`
        return replace(mine, shared=state.memory["distribute"].of(ids).own)


CASES = {
    "exclusion": ("aggregate", fl.Reputation(patience=0, beta=0.9), {"attack": fl.SignFlip()}),
    "gossip": ("aggregate", fl.Gossip(topology=fl.Ring()), {"distribute": fl.OwnModels(), "encode": fl.TopK()}),
    "anchors": ("local", fl.AnchorSampling(steps=2, anchors=0.5), {"aggregate": UNIFORM}),
    "replies": ("local", fl.FeatureDistillation(rows=4), {"distribute": fl.KeepLayers()}),
    "thresholds": ("fairness", fl.FairThresholds(), {"task": fl.TwoGaussians(rows=600)}),
    "adaptive clip": ("privatise", fl.AdaptiveClip(noise_multiplier=1.0), {"aggregate": DP}),
    "secure sum": ("encode", fl.SecureSum(), {"schedule": fl.Lockstep(dropout=0.2)}),
    "relayed": ("distribute", fl.Relayed(), {"aggregate": UNIFORM, "encode": fl.TopK()}),
    "election": ("schedule", fl.Election(size=3), {}),
}


@pytest.mark.parametrize("slot, part, fields", CASES.values(), ids=CASES)
def test_older_hooks_give_the_results_of_the_stages(slot, part, fields):
    old = older(part, getattr(fl, slot.capitalize()))
    (*ours, plan, _), (*theirs, old_plan, _) = outcome(fields | {slot: part}), outcome(fields | {slot: old})
    assert ours == theirs
    forecasts = [expected_bytes(each, begin(each)) for each in (plan, old_plan)]
    assert len({(sum(sizes.values()), exact) for sizes, exact in forecasts}) == 1


def test_damping_in_a_reply_still_shortens_the_step():
    assert outcome({"fairness": Damped()})[:2] == outcome({"fairness": fl.QFFL()})[:2]


def test_local_memory_still_reaches_the_training():
    fields = {"schedule": fl.Buffer(size=2), "aggregate": UNIFORM, "rounds": 6,
              "local": fl.SGD(steps=2, correct=fl.ControlVariate())}
    assert outcome(fields | {"distribute": Remembered()})[:2] == outcome(fields | {"distribute": fl.LastSent()})[:2]


def test_a_summand_still_goes_under_the_masks():
    class Shifted(fl.Gaussian):
        def summand(self, numbers, keys, ledger, step, clients):
            return numbers + round(0.25 / step)

    fields = {"aggregate": DP, "encode": fl.SecureSum(), "rounds": 1}
    shifted, plain = (outcome(fields | {"privatise": cls(noise_multiplier=1)})[0] for cls in (Shifted, fl.Gaussian))
    assert shifted[0] - plain[0] == pytest.approx(0.25, abs=1e-5)


def test_an_older_training_that_sends_in_turn_moves_only_what_it_sent():
    class Halves(fl.SGD):
        in_turn = True

        def travels(self, world, state):
            return fl.Coordinates(((0, 10),) if state.round == 0 else ((10, 20),), world.sent.width)

    fields = {"local": Halves(steps=1), "server": fl.Momentum()}
    once, thrice = (outcome(fields | {"rounds": rounds})[0] for rounds in (1, 3))
    assert once[:10] == thrice[:10] and once[10:20] != thrice[10:20]   # momentum would have moved the first ten on


def test_an_override_in_a_subclass_of_a_built_in_part_counts_once():
    class Twice(fl.Gossip):
        def links(self, world, round, ids):
            return 2 * super().links(world, round, ids)

    sent = [outcome({"aggregate": cls(topology=fl.Ring()), "distribute": fl.OwnModels()})[1][0][0]
            for cls in (fl.Gossip, Twice)]
    assert sent[1] == 2 * sent[0]


def test_exclusion_needs_its_flag_and_passes_through_a_pre_aggregator():
    class Strict(fl.Mean):
        excludes = True

        def init(self, world, space):
            table = Table(world.clients, torch.zeros(1))
            table.scatter(torch.tensor([0]), torch.ones(1, 1))
            return Memory({"excluded": table})

    for aggregate in (Strict(), fl.NormClipping(then=Strict())):
        assert outcome({"aggregate": aggregate})[3].trips == 15


@pytest.mark.filterwarnings("ignore:Field name")
def test_an_older_part_may_have_fields_named_like_the_new_hooks():
    class Counted(fl.Apply):
        stages: int = 3
        messages: int = 2

    assert outcome({"server": Counted()})[:2] == outcome({})[:2]
