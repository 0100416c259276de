"""Curious servers find what is there, lose it behind a defence, and refuse what they cannot read."""

from dataclasses import replace
from functools import cache
from statistics import mean

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import contracts_of, toy
from fedlab_widgets.core.types import Cohort, Seen
from fedlab_widgets.parts.probe.truth import own_rows

pytestmark = pytest.mark.slow
ALL = 1_000_000   # rows in a batch: whatever a client has
NEW = (fl.Imprint(), fl.LabelInference(), fl.PropertyInference(of="label"), fl.MembershipInference())
FEW_LABELS = fl.Experiment(task=fl.Digits(), partition=fl.Shards(clients=40, shards=3), rounds=3, probe=NEW,
                           local=fl.SGD(steps=1, batch=ALL), evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))
NOISE = fl.PrivateSGD(steps=1, batch=ALL, noise_multiplier=1.0)


@cache
def scores(e):
    """The mean of every figure over rounds; the run has to end well."""
    found = {}
    *events, end = fl.stream(e)
    assert getattr(end, "reason", end) == "finished"
    for event in events:
        for name, value in getattr(event, "metrics", {}).items():
            found.setdefault(name, []).append(value)
    return {name: mean(values) for name, values in found.items()}


@pytest.fixture(scope="module")
def open_run():
    return scores(FEW_LABELS.changed(probe=(fl.GradientInversion(), *NEW)))


@pytest.fixture(scope="module", params=[{"encode": "secure_aggregation"}, {"local": NOISE}],
                ids=["secure sum", "noise"])
def defended(request):
    return scores(FEW_LABELS.changed(**request.param))


def seen(plan, way, client=0):
    """What a server sees of one client that sent `way`."""
    ids = torch.tensor([client])
    cohort = Cohort(1, ids, plan.world.shards.train[ids], torch.ones(1), ids * 0, 1, 1.0)
    start = plan.world.layout.flatten(plan.world.net, plan.world.dtype, plan.world.device)
    return Seen(cohort, start[None], way[None], lambda model: way[None])


# --- a made-up model reads rows from large batches ------------------------------------------------------------------

def test_imprint_gets_rows_where_gradient_inversion_gets_a_mixture(open_run):
    exact = scores(FEW_LABELS.changed(probe="imprint", precision="float64", rounds=1))   # rounding hides some rows
    assert exact["imprint_rows"] > 10 and open_run["imprint_rows"] > 5 and open_run["rebuilt_psnr"] < 20


def test_gradient_inversion_gets_the_sample_of_a_batch_of_one():
    e = FEW_LABELS.changed(probe="gradient_inversion", rounds=1, **{"local.batch": 1})
    assert scores(e)["rebuilt_psnr"] > 40


def test_imprint_gets_the_rows_that_are_alone_between_two_bars():
    e = FEW_LABELS.changed(probe="imprint", partition=fl.IID(clients=10), rounds=1)
    world = toy.plan_of(e).world
    bright = world.data.test_x.flatten(1).mean(1)
    bars = bright.quantile(torch.arange(64) / 64)
    place = torch.searchsorted(bars, world.shards.x[own_rows(world, 0)].flatten(1).mean(1))
    alone = int((torch.bincount(place, minlength=65)[1:] == 1).sum())   # below the first bar no unit answers
    assert scores(e)["imprint_rows"] == pytest.approx(alone, abs=2)


def test_no_row_comes_back_behind_a_defence(defended):
    assert defended["imprint_rows"] == 0


def test_a_codec_that_cannot_hold_what_imprint_asks_for_ends_no_run():
    def overflows(model):
        raise FloatingPointError

    plan = toy.plan_of(FEW_LABELS)
    asked = replace(seen(plan, torch.zeros(plan.world.layout.total)), ask=overflows)
    assert not fl.Imprint().learn(plan, asked).shared


def test_imprint_keeps_the_contracts_in_a_world_with_a_hidden_layer(monkeypatch):
    rest = toy._rest
    monkeypatch.setattr(toy, "_rest", lambda: rest() | {"net": fl.MLP(hidden=(6,))})
    report = fl.check_part(fl.Imprint)
    assert set(report.kept) | set(report.skipped) == set(contracts_of("probe")) and not report.advice


# --- labels and groups of a client ----------------------------------------------------------------------------------

def test_labels_that_sink_deep_are_missing():
    plan = toy.plan_of(FEW_LABELS)
    way = torch.zeros(plan.world.layout.total)
    plan.world.layout.views(way)["3.bias"][:] = torch.tensor([9., -4, -1, -4, -3, 5, 2, -4, 1, -1])
    known = fl.LabelInference().learn(plan, seen(plan, way))
    assert known.shared["guessed"].tolist() == [1, 0, 1, 0, 0, 1, 1, 0, 1, 1]


def test_labels_are_found_and_hidden_by_a_secure_sum(open_run):
    hidden = scores(FEW_LABELS.changed(encode="secure_aggregation"))
    assert open_run["labels_right"] > 0.85 > 0.7 > hidden["labels_right"]
    assert open_run["labels_right_if_all"] < 0.5


def test_shares_are_those_of_the_mix_that_was_sent():
    plan = toy.plan_of(fl.Experiment(partition=fl.IID(clients=10)))
    data, probe = plan.world.data, fl.PropertyInference()
    kinds = [((data.test_group == g) & (data.test_y == y)).nonzero()[:200, 0] for g in (0, 1) for y in (0, 1)]
    start = seen(plan, torch.zeros(plan.world.layout.total)).start
    sent = torch.cat([plan.world.gradient(start, data.test_x[r][None], data.test_y[r][None],
                                          torch.full((1, len(r)), 1 / len(r)))[0] for r in kinds])
    known = probe.learn(plan, seen(plan, -0.1 * torch.tensor([0.4, 0.3, 0.2, 0.1]) @ sent))
    assert known.shared["guessed"][0].tolist() == pytest.approx([0.7, 0.3], abs=1e-3)
    group = plan.world.shards.group[own_rows(plan.world, 0)]
    assert known.shared["true"][0, 1] == pytest.approx(float(group.double().mean()))


def test_shares_are_found_and_hidden_by_a_secure_sum(open_run):
    masked = scores(FEW_LABELS.changed(encode="secure_aggregation"))
    assert open_run["property_error"] < 2 < 10 < masked["property_error"]


# --- who was in the training data -----------------------------------------------------------------------------------

def test_models_that_learn_by_heart_tell_their_rows():
    e = FEW_LABELS.changed(probe="membership_inference", partition=fl.IID(clients=40), local=fl.SGD(epochs=20, batch=8))
    plain, noised, hidden = (scores(some)["membership_auc"] for some in (
        e, e.changed(local=fl.PrivateSGD(epochs=20, batch=8, noise_multiplier=4)),
        e.changed(encode="secure_aggregation")))
    assert plain > 0.7 > 0.65 > noised and hidden == pytest.approx(0.5, abs=0.1)


def test_found_rows_are_told_only_where_a_hundred_are_held_out(open_run):
    assert "membership_tpr" not in open_run   # 5 clients of 7 held-out rows
    large = scores(FEW_LABELS.changed(probe="membership_inference", **{"partition.clients": 10}, rounds=1))
    assert 0 <= large["membership_tpr"] < 0.2


# --- words ----------------------------------------------------------------------------------------------------------

@pytest.mark.parametrize(("probe", "change", "words"), [
    ("imprint", {"net": "logistic"}, ("probe = Imprint", "net = Logistic", "choose net=mlp")),
    ("property_inference", {}, ("probe.of = 'group'", "task = Digits", "set it to 'label'")),
    ("membership_inference", {"partition": fl.IID(clients=700)}, ("partition = IID", "hold one out", "fewer clients")),
], ids=lambda value: value if isinstance(value, str) else "")
def test_what_a_probe_cannot_read_is_refused(refused, probe, change, words):
    refused(lambda: toy.plan_of(FEW_LABELS.changed(probe=probe, **change)), *words)


def test_only_updates_are_read(refused):
    for local in ("seeded_steps", "forward_gradients"):
        refused(lambda local=local: FEW_LABELS.changed(local=local), "probe = Imprint",
                f"local = {fl.catalogue('local')[local].__name__}", "'sgd'")


@pytest.mark.parametrize("e", [FEW_LABELS, fl.Experiment(rounds=1, probe=(*NEW[:2], fl.PropertyInference(), NEW[3]))],
                         ids=["pictures", "people"])
def test_each_probe_draws_what_it_learned(e):
    plan = toy.plan_of(e)
    state, _ = toy.run(plan, 1)
    cohort = replace(seen(plan, state.model).cohort, round=1)
    views = {name: view for p in e.probe for name, view in p.views(plan, state, cohort).items()}
    assert list(views) == [p.name for p in e.probe]
    kinds = ["images" if e is FEW_LABELS else "text", "text", "text", "lines"]
    assert [view.kind for view in views.values()] == kinds and all(view.values for view in views.values())
