"""What a site accepts, and what leaves it."""

import json
import math
import pickle

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.cli import _status
from fedlab_widgets.core.random import secret
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.engine.site_counts.named_tensors import under
from fedlab_widgets.sites.client import SiteClient
from fedlab_widgets.sites.messages import Request, pack, unpack
from fedlab_widgets.sites.site import REPEATS

pytestmark = pytest.mark.filterwarnings("ignore")


def zeros(e):
    return torch.zeros(cpu_world(e).layout.total)


def ask(sites, e, model=None, steps=("train",), run="", **fields):
    """`run` makes the request a new one, and changes nothing else."""
    request = Request(steps=steps, experiment=e if isinstance(e, str) else e.to_json(), **fields)
    model = zeros(small(sites)) if model is None else model
    return unpack(sites.workers["va"](pack(request.model_dump(), {"model": model, run: model[:0]})))


def small(sites, **changes):
    return fl.Experiment(task=sites.task, net=fl.Logistic(), rounds=2).changed(**changes)


def update(reply):
    (values,) = under("train/payload", reply[1]).values()
    return values[0]


@pytest.mark.slow
def test_only_listed_parts_in_json_and_safetensors_are_accepted(direct):
    sites = direct()
    e, unsupported = small(sites), ({"refused": "unsupported"}, {})
    for message in (b"", pickle.dumps({"steps": ["describe"]}), b"{}", pack({}), pack({"release": 1})[:-2]):
        assert unpack(sites.workers["va"](message)) == unsupported
    for change in ({"net": {"part": "hugging_face", "path": "."}}, {"net": "cnn"}, {"method": "fedavg"},
                   {"task": {"part": "text_files", "path": "."}}, {"task": "adult"}, {"net": {"part": "mean"}},
                   {"privatise": "central_dp"}, {"probe": ["gradient_inversion"]}, {"local": {"part": "sgd"}}):
        assert ask(sites, json.dumps(json.loads(e.to_json()) | change, indent=2)) == unsupported
    assert ask(sites, e, torch.zeros(3)) == ask(sites, e, round=2) == ask(sites, e, steps=("evaluate",)) == unsupported
    assert ask(sites, e, release="0.1") == ({"refused": "release"}, {})
    for change in ({"task.table.outcome": "thal"}, {"task.table.test": 0.5}, {"task.sha256": "other"},
                   {"task.clients": ("va", "hungarian", "va")}):
        assert ask(sites, e.changed(**change)) == ({"refused": "data"}, {})
    assert len(update(ask(sites, e))) == 22


@pytest.mark.slow
def test_nothing_leaves_without_approval_and_an_approval_runs_out(direct, monkeypatch, capsys):
    def decide(answer, *words):
        monkeypatch.setattr("typer.confirm", lambda text, _: print(text) or answer)
        assert _status(["site", "approve", "--folder", "va", *words]) == 0

    sites = direct(approve_all=False)
    e, pending = small(sites), ({"refused": "pending"}, {})
    assert ask(sites, e) == pending
    decide(False)
    shown = capsys.readouterr().out
    assert all(item.content in shown for item in fl.privacy_report(e).disclosures if item.section == "message")
    assert ask(sites, e) == ({"refused": "declined"}, {})
    decide(True, "--again")
    assert ask(sites, e.changed(seed=1)) == ask(sites, e.changed(rounds=3)) == pending
    for run in range(REPEATS):
        sites.restart()
        assert ask(sites, e, run=str(run))[1] and ask(sites, e, run="0")[1]
    assert ask(sites, e, run="one more") == pending


@pytest.mark.slow
@pytest.mark.parametrize("method", [
    "fedproto", "fairfed", "qfedavg", "ditto",
    *(pytest.param(method, marks=pytest.mark.release) for method in ("fedavg", "fedfb", "ifca", "heterofl"))])
def test_the_operator_saw_every_message_of_a_run(method, direct):
    sites = direct(approve_all=False).approve()
    report = sites.run(method={n.lower(): getattr(fl, n) for n in fl._METHODS}[method](), rounds=1).privacy_report()
    assert all(item.content in sites.screens["va"] for item in report.disclosures if item.bytes)
    assert {"evaluation", "training loss", "sample counts", "feature statistics"} < {d.kind for d in report.disclosures}


@pytest.mark.slow
def test_local_statistics_and_error_details_stay(direct, monkeypatch):
    sites = direct()
    for scope, total in (("local", 0), ("global", 120)):
        _, reply = ask(sites, small(sites, fairness=fl.Reweigh(scope=scope)), steps=("answer",))
        assert reply["answer/answers"].sum() == total
    monkeypatch.setattr(SiteClient, "train", lambda *_: float("Mrs \x1b[2JMiller"))
    assert ask(sites, small(sites)) == ({"refused": "error"}, {})
    assert "Miller" in sites.said[-1] and "\x1b" not in sites.said[-1]


def test_secret_numbers_have_the_right_distribution():
    from scipy.stats import kstest

    assert kstest(secret.normals(torch.zeros(1), 200_000, torch.zeros(1))[0], "norm").pvalue > 1e-8
    assert kstest(secret.bits(torch.zeros(1), 200_000)[0] / 2**32, "uniform").pvalue > 1e-8


@pytest.mark.slow
def test_dp_sgd_has_noise_and_batches_that_the_seed_does_not_give(direct):
    sites = direct()
    private = fl.PrivateSGD(steps=1, batch=128, noise_multiplier=3, clip=2)
    noisy = small(sites, net=fl.MLP(hidden=(1000,)), local=private)
    first, again, second = (ask(sites, noisy, zeros(noisy), run=run) for run in "aab")
    assert float((update(first) - update(second)).std()) == pytest.approx(2**0.5 * 0.1 * 3 * 2 / 120, rel=0.05)
    assert torch.equal(update(first), update(again)) and first[0] == again[0] != second[0]   # nothing to average
    assert first[1]["train/loss"].isnan().all()
    sampled = small(sites, local=fl.PrivateSGD(steps=1, noise_multiplier=0))
    assert not torch.equal(*(update(ask(sites, sampled, run=run)) for run in "ab"))
    assert ask(sites, sampled)[0] == {"epsilon": math.inf}


@pytest.mark.slow
def test_dp_sgd_clips_as_in_the_simulation_also_for_weights_that_overflow(direct, files, schema):
    sites = direct()
    e = small(sites, local=fl.PrivateSGD(steps=1, batch=1000, noise_multiplier=0, clip=0.5))
    real = fl.run(e, executor=sites.executor(), progress=False)
    simulated = fl.run(e.changed(task=fl.Sites.simulated(files, schema)), progress=False)
    torch.testing.assert_close(real.tensor("model"), simulated.tensor("model"))
    assert update(ask(sites, e, zeros(e).index_fill(0, torch.tensor(0), 3e38))).norm() <= 0.1 * 0.5


@pytest.mark.slow
def test_the_ledger_adds_up_runs_and_enforces_the_budget(direct, declared, refused):
    def run(**changes):
        return fl.run(small(sites, **changes), executor=sites.executor(), progress=False)

    refused(lambda: direct(epsilon=3), "--epsilon", "chol")
    sites = direct(schema=declared, epsilon=3)
    assert run().status == run(local=fl.PrivateSGD(noise_multiplier=0)).status == "failed"
    first = run(local=fl.PrivateSGD(epsilon=2, epochs=1))
    assert first.history.site_epsilon.iloc[-1] == pytest.approx(first.history.epsilon.iloc[-1], rel=0.01)
    assert [site.ledger.epsilon() for site in sites.sites.values()] == pytest.approx([2] * 3, rel=0.01)   # own noise
    assert first.privacy_report()["update"].covered == "yes" != first.privacy_report()["evaluation"].covered
    assert "seed" not in repr(first.privacy_report())
    sites = direct(schema=declared)   # joining again resets neither the ledger nor the budget
    total = run(local=fl.PrivateSGD(epsilon=2, epochs=1), seed=1).history.site_epsilon.iloc[-1]
    assert 2.5 < total < 3
    assert run(local=fl.PrivateSGD(epsilon=2, epochs=1), seed=2).status == "failed"
    repeated = run(local=fl.PrivateSGD(epsilon=2, epochs=1))
    assert torch.equal(repeated.tensor("model"), first.tensor("model"))   # stored replies
    assert max(site.ledger.epsilon() for site in sites.sites.values()) == total


@pytest.mark.slow
@pytest.mark.parametrize("epsilon", [0.5, 3])
def test_a_run_may_use_the_whole_budget(epsilon, direct, declared):
    sites = direct(schema=declared, epsilon=epsilon)
    e = small(sites, rounds=30, local=fl.PrivateSGD(epsilon=epsilon, epochs=1))
    for changes in ({}, {"fairness": "parity_penalty", "task.noisy_counts": True}):
        assert "refused" not in ask(sites, e.changed(**changes), steps=("consent",))[0]
    assert "refused" not in ask(sites, e)[0]
