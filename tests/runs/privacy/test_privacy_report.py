"""Every side message is checked against every privacy claim, and the report lists what leaves the clients."""

import re
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.engine.build_world import pick_device, world_of
from fedlab_widgets.engine.plan import prepare
from fedlab_widgets.parts.contributions import side_messages
from fedlab_widgets.runs.privacy.privacy_report import privacy_report

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

BASE = {"net": fl.MLP(hidden=(4,)), "local": fl.SGD(steps=1), "rounds": 2}
DP = fl.Mean(weights="uniform", denominator="expected")


class Chatty(fl.ServerSGD):
    name = "chatty"

    def messages(self, e):
        yield fl.Message("<b>", "up", "<script>the labels</script>")


CLAIMS = {"central": {"privatise": fl.CentralDP(noise_multiplier=1.0), "aggregate": DP},
          "local": {"privatise": fl.LocalDP(noise_multiplier=1.0)},
          "distributed": {"privatise": fl.DistributedDP(noise_multiplier=1.0), "encode": fl.SecureAggregation(),
                          "aggregate": DP},
          "dp-sgd": {"local": fl.PrivateSGD(steps=1, noise_multiplier=1.0)},
          "label": {"local": fl.BagSGD(bag=2, epsilon=1.0)}}
def sends(mitigation):
    return any(side_messages(fl.Experiment(fairness=mitigation)))


SENDERS = {name: {"fairness": cls()} for name, cls in fl.catalogue("fairness").items() if sends(cls())} | {
    "adaptive_sampling": {"schedule": fl.AdaptiveSampling(size=2)}, "election": {"schedule": fl.Election(size=2)},
    "chatty": {"server": Chatty()}}
SUMMED = {"reweigh", "fair_batch", "fair_thresholds", "parity_prices", "worst_group"}
NOISED = {"central": SUMMED, "distributed": SUMMED, "dp-sgd": SUMMED | {"afl", "qffl", "term", "steer", "fair_weights"}}


def plan_of(fields, stored=False):
    e = fl.Experiment(**BASE | fields)
    return prepare(e, world_of(e, pick_device("cpu")), stored)


@pytest.mark.slow
@pytest.mark.parametrize("claim", CLAIMS)
def test_no_epsilon_is_claimed_beside_an_unprotected_message(claim):
    plan_of(CLAIMS[claim])
    for name, sender in SENDERS.items():
        if name in NOISED.get(claim, ()):
            assert [release.part.name for release in plan_of(CLAIMS[claim] | sender).world.releases] == [name]
            continue
        with pytest.raises(fl.BadInput) as refusal:
            plan_of(CLAIMS[claim] | sender)
        assert sender.keys() & {path.partition(".")[0] for path in refusal.value.problems[0].paths}


def test_what_stays_on_the_client_is_no_message():
    for part in (fl.Reweigh(scope="local"), fl.FairThresholds(scope="local")):
        assert not side_messages(plan_of(CLAIMS["local"] | {"fairness": part}).experiment)


@pytest.mark.parametrize("name", [name for name in SENDERS if name not in SUMMED])
def test_secure_aggregation_is_refused_or_names_what_else_is_revealed(name):
    (part,) = (type(each).__name__ for each in SENDERS[name].values())
    try:
        plan = plan_of({"encode": fl.SecureAggregation()} | SENDERS[name])
    except fl.BadInput as refusal:
        assert part in str(refusal) and "SecureAggregation" in str(refusal)
        return
    note, = (note for note in plan.notes if "secure aggregation" in note or "only the sum" in note)
    assert "only the sum" not in note and all(m.content in note for m in side_messages(plan.experiment))
    assert part in note


def test_a_stored_run_with_a_false_claim_opens_with_a_warning():
    plan = plan_of(CLAIMS["dp-sgd"] | SENDERS["adaptive_sampling"], stored=True)
    assert any("does not hold: schedule = AdaptiveSampling makes clients send" in note for note in plan.notes)
    report = privacy_report(plan.experiment)
    assert report.warnings and report["update"].covered == report["client loss"].covered == "no"


@pytest.mark.parametrize("fields, seen_by, covered", [
    ({}, "the server", "no"), (CLAIMS["central"], "the server", "partly"), (CLAIMS["local"], "the server", "yes"),
    (CLAIMS["distributed"], "the server, only as a sum over clients", "yes"), (CLAIMS["dp-sgd"], "the server", "yes"),
    (CLAIMS["central"] | {"encode": fl.SecureAggregation()}, "the server, only as a sum over clients", "partly"),
    ({"encode": fl.SecureAggregation()}, "the server, only as a sum over clients", "no"),
    ({"local": fl.PrivateSGD(steps=1, noise_multiplier=0)}, "the server", "no"),
    ({"distribute": fl.OwnModels(), "aggregate": fl.Gossip(topology=fl.Complete())}, "other clients", "no"),
], ids=range(9))
def test_who_sees_the_update_and_whether_epsilon_covers_it(fields, seen_by, covered):
    update = privacy_report(fl.Experiment(**BASE | fields))["update"]
    assert (update.seen_by, update.covered) == (seen_by, covered)


@pytest.mark.slow
def test_the_report_of_a_run_accounts_for_every_byte_that_clients_sent(tmp_path):
    e = fl.Experiment(**BASE, encode=fl.SecureAggregation(), fairness=(fl.FairBatch(), fl.FairThresholds(epsilon=1)))
    run = fl.run(e, out=tmp_path / "run", progress=False)
    report = privacy_report(run)
    assert report.to_frame()["bytes"].sum() == run.history.bytes_up.sum()
    assert report.disclosures == privacy_report(e).disclosures == run.privacy_report().disclosures
    assert "separate ε" in report["fair_thresholds statistics"].detail
    assert report["fair_batch statistics"].seen_by == "the server, only as a sum over clients"
    start = replace(run.events[0], settings=run.events[0].settings | {"revision": 6})
    assert privacy_report(e, [start, *run.events[1:]])["fair_batch statistics"].seen_by == "the server"
    older = [replace(event, bytes_by_kind=None) if isinstance(event, RoundEnded) else event for event in run.events]
    assert privacy_report(e, older).disclosures == tuple(replace(entry, bytes=None) for entry in report.disclosures)


def test_running_statistics_and_preprocessing_are_listed():
    draw = np.random.default_rng(0)
    frame = pd.DataFrame({"age": draw.normal(40, 9, 200), "hours": draw.normal(size=200), "pay": draw.normal(size=200)})
    task = fl.from_frame(frame, outcome="pay", kind="regression", scale_targets=True)
    model = nn.Sequential(nn.Linear(2, 4), nn.BatchNorm1d(4), nn.Linear(4, 1))
    report = privacy_report(fl.Experiment(task=task, net=model, partition=fl.IID(clients=2), rounds=1))
    assert report["buffers"].bytes > 0 and "mean" in report["feature statistics"].content
    assert {report[kind].covered for kind in ("buffers", "feature statistics", "target statistics")} == {"no"}
    assert "pretraining samples" in privacy_report(fl.Experiment(net=fl.WarmStart(steps=1))).to_frame()["kind"].tolist()


def test_text_of_a_part_stays_text():
    report = privacy_report(fl.Experiment(**BASE, server=Chatty()))
    assert "<script>the labels" in repr(report) and not re.search("<script|<b><", report._repr_html_())
    assert "&lt;script&gt;the labels" in report._repr_html_()


def other_uses(source):
    return {entry.kind: entry.covered for entry in privacy_report(source).disclosures if entry.section == "training"}


def train(model, loader, client):
    return {"samples": len(loader.dataset)}


@pytest.mark.parametrize("changes, listed", [
    ({}, None), ({"evaluate.monitor": "mean_client"}, None), ({"local": train}, "returned values"),
    *((how | {"evaluate.monitor": metric}, "model selection") for metric in ("mean_client", "train_loss", None)
      for how in ({"evaluate.keep_best": True}, {"evaluate.patience": 2}, {"evaluate.target": 0.5}))])
def test_uses_of_the_data_outside_messages(changes, listed):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), privatise=fl.LocalDP(noise_multiplier=1.0),
                      **BASE)
    assert other_uses(e.changed(**changes)) == ({listed: "no"} if listed else {})


@pytest.mark.slow
@pytest.mark.parametrize("norm", [nn.BatchNorm1d, nn.Identity])
def test_pooled_samples_are_listed_where_batch_norm_is_recomputed(norm, tmp_path):
    net = nn.Sequential(nn.Flatten(), nn.Linear(64, 8), norm(8), nn.ReLU(), nn.Linear(8, 10))
    e = fl.recipe("heterofl").changed(task=fl.Digits(), net=net, partition=fl.IID(clients=4), schedule="synchronous",
                                      rounds=1)
    expected = {"pooled samples": "no"} if norm is nn.BatchNorm1d else {}
    assert other_uses(e) == other_uses(fl.run(e, tmp_path / "run", progress=False)) == expected
