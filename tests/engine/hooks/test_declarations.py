"""What a part declares or returns takes effect or is refused, and a forecast is marked unless the run equals it."""

import pytest
import torch
from pydantic import Field
from torch.nn.utils import parameters_to_vector

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded

BASE = {"task": fl.Digits(), "partition": fl.IID(clients=4), "net": fl.Logistic(), "local": fl.SGD(steps=1),
        "rounds": 2, "evaluate": fl.Evaluation(readings=(fl.Accuracy(),))}
P = fl.Point


def experiment(**fields):
    return fl.Experiment(**BASE | fields)


def ended(e):
    return [event for event in fl.stream(e) if isinstance(event, RoundEnded)]


def subclass(base, **hooks):
    return type("Mine", (base,), {"__module__": __name__, "name": "mine", **hooks})


def counting(base):
    """A subclass whose stages send a message from the clients and count its values in their own state."""
    def send(updates, ctx):
        ctx.send("one", updates.new_ones(len(updates)))
        return updates

    def count(_, ctx):
        ctx.state["count"] = ctx.state["count"] + ctx.received("one").sum()
        ctx.log(counted=ctx.state["count"])

    def stages(self, e):
        yield fl.Stage(P.UPDATE, send)
        yield fl.Stage(P.END, count, init=lambda plan: fl.PartState(shared={"count": torch.tensor(0.0)}))

    return subclass(base, stages=stages, messages=lambda self, e: [fl.Message("one", public=True)])


GOSSIP = {"distribute": fl.OwnModels()}
PLACES = {   # a built-in class, and the fields of an experiment that holds a subclass of it
    "task": (fl.Digits, lambda cls: {"task": cls()}),
    "net": (fl.Logistic, lambda cls: {"net": cls()}),
    "net.of": (fl.Logistic, lambda cls: {"net": fl.Xavier(of=cls())}),
    "partition": (fl.IID, lambda cls: {"partition": cls(clients=4)}),
    "partition.of.of": (fl.IID, lambda cls: {"partition": fl.Noisy(of=fl.Rotated(of=cls(clients=4)))}),
    "schedule": (fl.Synchronous, lambda cls: {"schedule": cls()}),
    "sampler": (fl.AllClients, lambda cls: {"schedule": fl.Synchronous(sampler=cls())}),
    "distribute": (fl.Broadcast, lambda cls: {"distribute": cls()}),
    "fairness": (fl.PropFair, lambda cls: {"fairness": cls()}),
    "local": (fl.SGD, lambda cls: {"local": cls(steps=1)}),
    "correct": (fl.Proximal, lambda cls: {"local": fl.SGD(steps=1, correct=cls())}),
    "personalise": (fl.FineTune, lambda cls: {"personalise": cls()}),
    "encode": (fl.Uncompressed, lambda cls: {"encode": cls()}),
    "network": (fl.Instant, lambda cls: {"network": cls()}),
    "attack": (fl.SignFlip, lambda cls: {"attack": cls()}),
    "privatise": (fl.LocalDP, lambda cls: {"privatise": cls()}),
    "aggregate": (fl.Mean, lambda cls: {"aggregate": cls()}),
    "aggregate.then": (fl.Mean, lambda cls: {"aggregate": fl.NormClipping(then=fl.Bucketing(then=cls()))}),
    "reputation.then": (fl.Mean, lambda cls: {"aggregate": fl.Reputation(then=cls())}),
    "topology": (fl.Ring, lambda cls: GOSSIP | {"aggregate": fl.Gossip(topology=cls())}),
    "server": (fl.ServerSGD, lambda cls: {"server": cls()}),
    "probe": (fl.LabelInference, lambda cls: {"probe": cls()}),
    "evaluate": (fl.Accuracy, lambda cls: {"evaluate": fl.Evaluation(readings=(cls(),))}),
}


@pytest.mark.slow
@pytest.mark.parametrize("place", PLACES)
def test_stages_run_once_with_their_state_and_messages_in_every_slot(place):
    base, fields = PLACES[place]
    rounds = ended(experiment(**fields(counting(base))))
    assert [(r.columns()["counted"], r.bytes_by_kind["up"]["one"]) for r in rounds] == [(4, 16), (8, 16)]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:the outer variable calls")
def test_stages_of_an_oracle_run():
    calls = []
    oracle = subclass(fl.GRR, stages=lambda self, e: [fl.Stage(P.END, lambda _, ctx: calls.append(ctx.round))])
    ended(fl.recipe("fedpem").changed(rounds=2, **{"local.oracle": oracle(), "local.step": 8}))
    assert calls == [1, 2] and {base.slot for base, _ in PLACES.values()} | {"oracle"} == set(fl.catalogue())


def test_the_state_of_a_nested_stage_survives_a_resume(tmp_path):
    sampler = fl.part(counting(fl.AllClients))
    fl.run(experiment(schedule=fl.Synchronous(sampler=sampler())), tmp_path / "run", progress=False)
    assert fl.open_run(tmp_path / "run").resume(rounds=3, progress=False).history.counted.tolist() == [4, 8, 12]


@pytest.mark.slow
def test_an_outer_part_with_stages_of_its_own_cannot_hide_those_of_an_inner_one(refused):
    class Outer(fl.Mean):
        name = "outer"
        inner: fl.Aggregate

        def stages(self, e):
            yield fl.Stage(P.END, lambda _, ctx: None)

    for inner in (counting(fl.Mean)(), fl.Reputation()):
        refused(lambda inner=inner: ended(experiment(aggregate=Outer(inner=inner))), type(inner).__name__, "nested")


@pytest.mark.slow
def test_a_stage_that_the_outer_part_passes_on_runs_once():
    outer = subclass(fl.Synchronous, stages=lambda self, e: self.sampler.stages(e))
    assert ended(experiment(schedule=outer(sampler=counting(fl.AllClients)())))[-1].columns()["counted"] == 8


@pytest.mark.slow
def test_a_model_may_mean_something_else_by_stages():
    class Deep(fl.Logistic):
        name = "deep"
        stages: int = Field(3)

        def messages(self):
            raise AssertionError

    assert len(ended(experiment(net=Deep()))) == 2


def test_the_stage_of_a_sampler_is_checked_against_the_privacy_guarantee(refused):
    sampler = subclass(fl.AllClients, stages=lambda self, e: [fl.Stage(P.COHORT, lambda cohort, ctx: cohort[:1])])
    refused(lambda: ended(fl.recipe("dp-fedavg").changed(**BASE, schedule=fl.Synchronous(sampler=sampler()))), "COHORT")


def returning(result):
    """An aggregator whose `combine` returns result(updates)."""
    return subclass(fl.Aggregate, combine=lambda self, world, total, weights, expected, cohort, mine: (
        result(torch.cat(total)), mine))


def halfway(updates, **more):
    return fl.AggregationResult(updates.mean(0), rows=(updates + updates.mean(0)) / 2, **more)


@pytest.mark.slow
@pytest.mark.parametrize("wrap", [lambda rule: rule, lambda rule: fl.NormClipping(bound=1e6, then=rule)])
def test_each_client_gets_its_own_result_and_pays_for_it(wrap, tmp_path):
    def weights(name, **fields):
        run = fl.run(experiment(rounds=1, **fields), tmp_path / name, progress=False)
        return torch.stack([parameters_to_vector(run.model(client=i).parameters()) for i in range(4)]), run.history

    alone, _ = weights("alone", distribute=fl.LocalLayers())
    found, history = weights("halfway", aggregate=wrap(fl.part(returning(halfway))()), **GOSSIP)
    torch.testing.assert_close(found, (alone + alone.mean(0)) / 2)
    assert history.bytes_down[0] == 4 * found.numel()
    found, _ = weights("mean", aggregate=wrap(fl.part(returning(lambda updates: updates.mean(0)))()), **GOSSIP)
    torch.testing.assert_close(found, alone.mean(0).expand(4, -1))


@pytest.mark.slow
def test_results_that_cannot_be_delivered_are_refused(refused):
    refused(lambda: ended(experiment(aggregate=returning(halfway)())), "OwnModels")
    refused(lambda: ended(experiment(aggregate=fl.Bucketing(then=returning(halfway)()), **GOSSIP)), "[4, 650]")


def staged(point, function, *messages):
    return {"server": subclass(fl.ServerSGD, stages=lambda self, e: [fl.Stage(point, function)],
                               messages=lambda self, e: messages)()}


def sends(width):
    return lambda updates, ctx: ctx.send("more", updates[:, :width(ctx)]) or updates


def more(**declared):
    return fl.Message("more", expected=lambda run: 4 * run.participants, **declared)


EXACT = {
    "default": {}, "top-k": {"encode": fl.TopK()}, "head": {"distribute": fl.LocalLayers(layers=("*.bias",))},
    "best model": {"evaluate": fl.Evaluation(keep_best=True)}, "function": {"aggregate": lambda x, w: w @ x},
    "stage on clients": staged(P.UPDATE, lambda updates, ctx: -updates),
    "exact message": staged(P.UPDATE, sends(lambda ctx: 1), more(exact=True)),
    "patient reputation": {"aggregate": fl.Reputation()}}
OFF = {
    "selection": staged(P.COHORT, lambda cohort, ctx: cohort[:1]),
    "growing message": staged(P.UPDATE, sends(lambda ctx: ctx.round), more()),
    "logged transfer": staged(P.END, lambda _, ctx: ctx.transfers.record("model", 7)),
    "target": {"evaluate": fl.Evaluation(target=0)},
    "patience": {"evaluate": fl.Evaluation(patience=1, min_delta=1), "rounds": 4},
    "sampler": {"schedule": fl.Synchronous(sampler=subclass(fl.AllClients, draw=lambda self, n, r,
                                                            key: torch.arange(r))())},
    "codec": {"encode": subclass(fl.Uncompressed, payload=lambda self, arrays, space, dtype: fl.Payload(
        arrays, (next(iter(arrays.values())) > 0).sum(1)))()},
    "downloads": {"distribute": subclass(fl.Broadcast, downloads=lambda self, plan, state, cohort: 1)()},
    "returned sizes": GOSSIP | {"aggregate": returning(lambda updates: halfway(updates, down=torch.arange(4)))()},
    "exclusion": {"aggregate": fl.Reputation(patience=0, beta=0.9), "attack": fl.SignFlip(malicious=(0,)), "rounds": 3}}


@pytest.mark.slow
@pytest.mark.parametrize("case", [*EXACT, *OFF])
def test_a_forecast_is_marked_unless_the_run_equals_it(case):
    e = experiment(**(EXACT | OFF)[case])
    forecast, rounds = e.forecast(), ended(e)
    real = sum(r.bytes_up for r in rounds), sum(r.bytes_down for r in rounds)
    assert forecast.exact == (real == (forecast.bytes_up, forecast.bytes_down)) == (case in EXACT)
