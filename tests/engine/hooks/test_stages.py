"""Stages, their private state, and the transfer log, as the author of a method uses them."""

import gc
import re
import weakref
from collections import Counter
from pathlib import Path

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded, from_json
from fedlab_widgets.core.types import never
from fedlab_widgets.engine import round as engine
from fedlab_widgets.engine.forecast import expected_bytes
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.runs.preparation import ready
from fedlab_widgets.runs.store.run_folder import flatten, unflatten

BASE = {"task": fl.Digits(), "partition": fl.IID(clients=5), "net": fl.Logistic(), "local": fl.SGD(steps=2),
        "rounds": 2}
DP = {"privatise": fl.CentralDP(noise_multiplier=1.0), "aggregate": fl.Mean(weights="uniform", denominator="expected")}
P = fl.Point


def play(executor=None, state=None, rounds=None, **fields):
    plan, executor = ready(fl.Experiment(**BASE | fields), executor, "cpu", workers=1)
    state, ended = state or begin(plan), []
    for _ in range(rounds or plan.experiment.rounds):
        state, events = engine.run_round(plan, state, executor, never)
        ended.append(events[-1])
    return plan, state, ended


def server(*stages, messages=(), state=None):
    """A server that applies the update, with these stages."""
    class Staged(fl.ServerSGD):
        name = "staged"

        def init(self, world):
            return state(world) if state else fl.PartState()

        def stages(self, e):
            return stages

        def messages(self, e):
            return messages

    return Staged()


# --- private state --------------------------------------------------------------------------------------------------

@pytest.mark.slow
@pytest.mark.parametrize("key", ["public", "excluded", "reply", "clip", "server answers", "local"])
def test_the_name_of_a_state_changes_nothing(key):
    class Remembering(fl.Mean):
        name = "remembering"
        folds, fold = False, fl.Aggregate.fold

        def init(self, world, space):
            return fl.PartState({key: fl.ClientTable(world.clients, torch.zeros(space.width))})

        def combine(self, world, total, weights, expected, cohort, mine):
            updates = torch.cat(total)
            return weights.to(updates) @ updates / weights.sum(), fl.PartState({key: updates.abs() + 1})

    _, state, ended = play(aggregate=Remembering(), rounds=3)
    assert torch.allclose(state.model, play(rounds=3)[1].model, atol=1e-6) and ended[-1].trips == 15


def test_the_engine_names_no_method_and_no_state_of_a_part():
    source = "\n".join(path.read_text("utf-8") for path in Path(engine.__file__).parent.rglob("*.py"))
    # "local" and "layers" are the engine's own: a client's buffers and the weights that it keeps.
    assert not re.findall(r"""\.(?:own|shared)(?:\[|\.get\()f?["'](?!local"|layers")""", source)
    methods = {cls.__name__ for slot in ("aggregate", "fairness", "privatise", "server", "distribute", "attack")
               for cls in fl.catalogue(slot).values()} | {"SecureAggregation", "Streaming", "AnchorSampling"}
    assert not methods & set(re.findall(r"\w+", " ".join(re.findall(r"from \.+parts\S* import (.*)", source, re.M))))
    assert not re.findall(r"\.(damping|excludes|listening|replies|decides|summand|sends_back|in_turn)\b", source)


def counting(world):
    return fl.PartState({"visits": fl.ClientTable(world.clients, torch.zeros(())),
                         "norm": fl.ClientTable(world.clients, torch.zeros(()))}, {"rounds": torch.tensor(0)})


def visit(updates, ctx):
    ctx.state["visits"] = ctx.state["visits"] + 1
    return updates


def measure(updates, ctx):
    ctx.state["norm"] = updates.norm(dim=1)
    return updates


def count(value, ctx):
    ctx.state["rounds"] = ctx.state["rounds"] + 1
    return value


@pytest.mark.slow
@pytest.mark.parametrize("point", [P.COHORT, P.SUM, P.AGGREGATE, P.MODEL, P.END])
def test_state_is_written_on_clients_and_server_and_survives_a_checkpoint(point):
    part = server(fl.Stage(P.UPDATE, visit), fl.Stage(P.CONTRIBUTION, measure), fl.Stage(point, count), state=counting)
    fields = {"server": part, "partition": fl.IID(clients=40), "executor": fl.Stacked(7)}
    plan, first, _ = play(rounds=1, **fields)
    restored = unflatten(flatten(first), {"round": "1", "time": "1.0", "trips": "40"}, begin(plan))
    resumed, whole = play(state=restored, rounds=1, **fields)[1], play(**fields)[1]
    state, ids = whole.memory["server"], torch.arange(40)
    assert state.own["visits"].gather(ids).tolist() == [2] * 40 and state.own["norm"].gather(ids).min() > 0
    assert int(state.shared["rounds"]) == 2
    assert all(torch.equal(value, flatten(resumed)[name]) for name, value in flatten(whole).items())


def test_a_stage_of_an_aggregator_wins_over_the_rows_that_its_hook_hands_back():
    class Measuring(fl.Mean):
        name = "measuring"

        def init(self, world, space):
            return counting(world)

        def stages(self, e):
            yield fl.Stage(P.CONTRIBUTION, measure)

    for aggregate in (Measuring(), fl.NormClipping(then=Measuring())):
        assert play(aggregate=aggregate)[1].memory["aggregate"].own["norm"].gather(torch.arange(5)).min() > 0


def test_a_round_that_fails_leaves_the_state_as_it_was():
    part = server(fl.Stage(P.UPDATE, visit), fl.Stage(P.COHORT, count),
                  fl.Stage(P.MODEL, lambda new, ctx: new._replace(weights=new.weights / 0)), state=counting)
    plan, executor = ready(fl.Experiment(**BASE, server=part), None, "cpu")
    state = begin(plan)
    with pytest.raises(FloatingPointError):
        engine.run_round(plan, state, executor, never)
    assert not len(state.memory["server"].own["visits"].ids) and int(state.memory["server"].shared["rounds"]) == 0


def test_a_part_without_an_init_hook_gets_state_from_its_stage():
    class Counting(fl.SignFlip):
        name = "counting"

        def stages(self, e):
            yield fl.Stage(P.END, count, init=lambda plan: counting(plan.world))

    assert int(play(attack=Counting())[1].memory["attack"].shared["rounds"]) == 2


# --- order and streaming --------------------------------------------------------------------------------------------

def test_points_run_in_order_and_ties_by_their_order():
    seen = []

    def note(label):
        return lambda value, ctx: seen.append(label) or value

    stages = [fl.Stage(point, note(point.name)) for point in reversed(P) if point is not P.PREDICT]
    play(server=server(*stages, fl.Stage(P.SUM, note("first"), fl.StageOrder.FIRST)), rounds=1)
    assert seen == ["COHORT", "RECEIVE", "START", "UPDATE", "SEND", "CONTRIBUTION", "first", "SUM", "AGGREGATE",
                    "STEP", "MODEL", "END"]   # RECEIVE wraps the stream before the first client is drawn from it


def test_a_mean_holds_only_a_few_chunks_at_a_time():
    uploads, alive = [], []

    def watch(stream, ctx):
        for upload in stream:
            uploads.append(weakref.ref(upload.updates))
            alive.append(sum(ref() is not None for ref in uploads))
            yield upload

    gc.disable()
    try:
        play(fl.Stacked(16), server=server(fl.Stage(P.RECEIVE, watch)), partition=fl.IID(clients=160), rounds=1)
    finally:
        gc.enable()
    assert len(alive) == 10 and max(alive) <= 2


def test_random_draws_of_a_stage_are_seeded():
    part = server(fl.Stage(P.AGGREGATE, lambda blocks, ctx: {"update": torch.randn_like(blocks["update"])}))
    assert torch.equal(play(server=part)[1].model, play(server=part)[1].model)


# --- messages -------------------------------------------------------------------------------------------------------

def send_loss(updates, ctx):
    ctx.send("loss", ctx.trained.loss)
    return updates


def log_loss(blocks, ctx):
    ctx.log(worst_loss=ctx.received("loss").max(), mean_loss=ctx.received("loss").mean())
    return blocks


def ask_sizes(cohort, ctx):
    sizes = ctx.query("size", lambda world, weights, ids: world.shards.train[ids])
    assert torch.equal(sizes, cohort.sizes)
    return cohort


LOSS = fl.Message("loss", "up", "the training loss", lambda run: 4 * run.participants)


def test_side_messages_arrive_and_are_counted_forecast_and_timed():
    size = fl.Message("size", "up", "the sample count", lambda run: 8 * run.participants)
    part = server(fl.Stage(P.UPDATE, send_loss), fl.Stage(P.AGGREGATE, log_loss), fl.Stage(P.COHORT, ask_sizes),
                  messages=(LOSS, size))
    plan, _, (first, _) = play(fl.Stacked(2), server=part, network=fl.AccessLines(up=0.01, spread=0))
    assert first.bytes_by_kind == {"up": {"size": 40, "loss": 20, "update": 13_000}, "down": {"model": 13_000}}
    assert first.bytes_up == 13_060 and first.columns()["mean_loss"] == pytest.approx(first.train_loss)
    sizes, exact = expected_bytes(plan, begin(plan))
    assert exact and (sizes["loss"], sizes["size"]) == (40, 80)
    plain = play(network=fl.AccessLines(up=0.01, spread=0))[2][0]
    assert first.simulated - plain.simulated == pytest.approx(12 / 1250)   # 12 bytes at 0.01 Mbit/s


ADULT = {"task": fl.Adult(), "partition": fl.ByGroup()}
PEERS = {"distribute": fl.OwnModels(), "aggregate": fl.Gossip(topology=fl.Ring())}


@pytest.mark.slow
@pytest.mark.parametrize("fields, kinds", [
    ({"encode": fl.SecureAggregation()}, {"keys and shares", "neighbours' keys and shares", "model"}),
    ({"local": fl.SGD(steps=1, correct=fl.ControlVariate()), "aggregate": fl.Mean(weights="uniform")},
     {"model", "shared state"}),
    (ADULT | {"fairness": (fl.Reweigh(), fl.FairThresholds())},
     {"model", "reweigh statistics", "reweigh reply", "fair_thresholds statistics", "fair_thresholds reply"}),
    (ADULT | {"schedule": fl.Election(size=3)}, {"model", "client selection"}),
    (PEERS, set()),
    ({"net": fl.MLP(hidden=(4,)), "local": fl.FeatureDistillation(rows=4), "distribute": fl.LocalLayers()},
     {"server reply"}),
], ids=["secure", "scaffold", "fairness", "election", "gossip", "distillation"])
def test_totals_and_forecasts_are_those_of_the_log(fields, kinds):
    plan, _, ended = play(**fields)
    logged = Counter()
    for event in ended:
        assert (event.bytes_up, event.bytes_down) == tuple(sum(s.values()) for s in event.bytes_by_kind.values())
        logged.update(event.bytes_by_kind["up"] | event.bytes_by_kind["down"])
    sizes, exact = expected_bytes(plan, begin(plan))
    assert exact and {kind: size for kind, size in sizes.items() if size} == logged
    assert logged.keys() == kinds | {"update"}


def test_an_event_recorded_without_kinds_still_verifies():
    event = play(rounds=1)[2][0]
    old = from_json(re.sub(r',"bytes_by_kind":.*', "}", event.to_json()))
    assert isinstance(old, RoundEnded) and old.bytes_by_kind is None and "bytes_by_kind" not in event.columns()
    assert old.fixed().items() < event.fixed().items()


# --- mistakes -------------------------------------------------------------------------------------------------------

def write(name, value):
    return lambda passed, ctx: ctx.state.__setitem__(name, value) or passed


@pytest.mark.slow
@pytest.mark.parametrize("stage, message", [
    (fl.Stage(P.UPDATE, lambda updates, ctx: None), "Staged at Point.UPDATE returned None for a tensor"),
    (fl.Stage(P.CONTRIBUTION, lambda updates, ctx: updates[0]), r"returned a tensor \[650\] for a tensor \[5, 650\]"),
    (fl.Stage(P.AGGREGATE, lambda blocks, ctx: blocks["update"]), "returned a tensor .* for a dict"),
    (fl.Stage(P.UPDATE, lambda updates, ctx: ctx.send("secret", updates)), "'secret' is not declared"),
    (fl.Stage(P.UPDATE, lambda updates, ctx: ctx.send("update", updates)), "not one of its uploads"),
    (fl.Stage(P.UPDATE, lambda updates, ctx: ctx.send("loss", updates[0])), "one row for each of the 5 clients"),
    (fl.Stage(P.CONTRIBUTION, lambda updates, ctx: ctx.received("loss")), "only available from Point.SUM on"),
    (fl.Stage(P.UPDATE, lambda updates, ctx: ctx.log(a=1)), "only available on the server"),
    (fl.Stage(P.END, lambda _, ctx: ctx.log(epsilon=0)), "'epsilon', which is a standard column"),
    (fl.Stage(P.RECEIVE, lambda stream, ctx: (fl.Upload.of(u.updates[1:]) for u in stream)), "4 updates for 5 clients"),
    (fl.Stage(P.UPDATE, count), "writes the shared state 'rounds' on a client"),
    (fl.Stage(P.END, write("round", 1)), "has no state 'round'; create it in init. Available here: visits, norm"),
    (fl.Stage(P.END, write("visits", torch.zeros(2))), r"shape \[2\] to the state 'visits', which needs \[5\]"),
], ids=range(13))
def test_mistakes_are_named(stage, message):
    with pytest.raises(fl.BadInput, match=message):
        play(server=server(stage, messages=(LOSS,), state=counting))


def test_declarations_are_checked():
    with pytest.raises(fl.BadInput, match="point = 'update' must be one of fl.Point.COHORT"):
        fl.Stage("update", visit)
    with pytest.raises(fl.BadInput, match="direction = 'out' must be 'up' or 'down'"):
        fl.Message("loss", "out")
    with pytest.raises(fl.BadInput, match="Staged.stages yields <function visit"):
        play(server=server(visit))


def test_stages_of_a_nested_part_are_never_dropped_silently():
    class Inner(fl.Mean):
        name = "inner"

        def stages(self, e):
            yield fl.Stage(P.END, lambda _, ctx: None)

    with pytest.raises(fl.BadInput, match="Inner has stages, and is nested in a part that does not run them"):
        play(aggregate=fl.ByBranch(then=Inner()))

    class Outer(fl.Mean):
        inner: fl.Aggregate = Inner()

        def stages(self, e):
            return self.inner.stages(e)

    assert play(aggregate=Outer())[1].round == 2


def same(value, ctx):
    return value


@pytest.mark.slow
@pytest.mark.parametrize("point, order, central, local", [
    (P.COHORT, "DEFAULT", False, True), (P.START, "DEFAULT", True, True), (P.UPDATE, "DEFAULT", True, True),
    (P.UPDATE, "LAST", False, False), (P.SEND, "DEFAULT", False, False), (P.RECEIVE, "DEFAULT", False, True),
    (P.CONTRIBUTION, "LAST", False, True), (P.SUM, "FIRST", False, True), (P.AGGREGATE, "FIRST", True, True),
    (P.MODEL, "DEFAULT", True, True)])
def test_a_stage_that_could_bypass_clipping_or_noise_is_refused(point, order, central, local):
    for fields, accepted in ((DP, central), ({"privatise": fl.LocalDP(noise_multiplier=1.0)}, local)):
        stage = fl.Stage(point, same, fl.StageOrder[order])
        if not accepted:
            with pytest.raises(fl.BadInput, match=f"Staged has a stage at Point.{point.name}, where it can bypass"):
                ready(fl.Experiment(**BASE | fields, server=server(stage)), None, "cpu")
            stage = fl.Stage(point, same, fl.StageOrder[order], dp_safe=True)
        ready(fl.Experiment(**BASE | fields, server=server(stage)), None, "cpu")


def test_a_stage_that_needs_individual_updates_is_refused_with_secure_aggregation():
    with pytest.raises(fl.BadInput, match="Staged reads individual updates, and with encode = SecureAggregation"):
        play(server=server(fl.Stage(P.CONTRIBUTION, same)), encode=fl.SecureAggregation())
