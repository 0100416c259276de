"""Whatever qualifies a guarantee is recorded, and is shown wherever epsilon is."""

import base64
import gzip
import json
import re
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.cli import tables
from fedlab_widgets.core.events import Started, Warned
from fedlab_widgets.core.spec.guarantee import FITTED, GIVEN, SHARED_NOISE, SIDE_CHANNEL
from fedlab_widgets.runs import preparation
from fedlab_widgets.runs.figures import over_rounds
from fedlab_widgets.runs.trackers import Tracker
from fedlab_widgets.widgets.runs.runs_table import _gap_and_epsilon

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
X = np.random.default_rng(0).normal(size=(120, 3)).astype("float32")
Y, TARGET = (X[:, 0] > 0).astype(int), 500 + 100 * X[:, 0]
FRAME = pd.DataFrame({"a": X[:, 1], "town": ["Oslo", "Rome"] * 60, "y": Y})
BASE = fl.Experiment(task=fl.from_arrays(X, Y), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=2,
                     local=fl.SGD(epochs=1), privatise=fl.LocalDP(secret_noise=False))
DP_SGD = {"privatise": None, "local": fl.PrivateSGD(lr=1, steps=1, batch=100, noise_multiplier=1, secret_noise=False)}


def kinds(source):
    return fl.privacy_guarantees(source)[0].caveat_kinds


def leaky(kind, first=1):
    """Changes for user code that keeps something outside the run."""
    seen = {}

    class Leaky(fl.Method):
        def train(self, model, loader, client):
            if client.round == first:
                seen[client.id] = len(loader.dataset)
            return super().train(model, loader, client)

    def train(model, loader, client):
        seen[client.id] = len(loader.dataset)

    def rule(updates, weights):
        seen[len(seen)] = 1
        return updates.mean(0)

    def loss(outputs, y):
        seen[len(seen)] = 1
        return nn.functional.cross_entropy(outputs, y)

    class Net(nn.Linear):
        def forward(self, x):
            seen[len(seen)] = x.sum().item()
            return super().forward(x)

    return {"method": lambda: {"local": Leaky()}, "function": lambda: {"local": train},
            "aggregator": lambda: {"aggregate": rule}, "model": lambda: {"net": Net(3, 2)},
            "loss": lambda: {"task": fl.from_arrays(X, Y, loss=loss)}}[kind]()


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["method", "function", "aggregator", "model", "loss"])
def test_a_side_channel_qualifies_the_guarantee_of_every_run(kind, tmp_path):
    e = BASE.changed(**leaky(kind))
    for name in ("first", "second"):   # the second may write what is already there
        guarantee, = fl.privacy_guarantees(fl.open_run(fl.run(e, tmp_path / name).path))
        assert guarantee.caveat_kinds == (SIDE_CHANNEL,) and guarantee.warning


def test_a_model_without_outside_state_has_no_caveat(tmp_path):
    class Net(nn.Sequential):
        def forward(self, x):
            self.last = x.shape
            return super().forward(x)

    assert not kinds(fl.run(BASE.changed(net=Net(nn.Linear(3, 2), nn.Dropout())), tmp_path / "run"))


@pytest.mark.slow
def test_a_side_channel_survives_resuming_and_branching_from_its_round(tmp_path):
    run = fl.run(BASE.changed(rounds=4, privatise__noise_multiplier=1, **leaky("method", first=3)), tmp_path / "run")
    assert SIDE_CHANNEL not in kinds(run.branch(2, out=tmp_path / "before", method=fl.FedAvg()))
    assert kinds(run.branch(3, out=tmp_path / "after", method=fl.FedAvg())) == (SIDE_CHANNEL, SHARED_NOISE)
    assert kinds(run.resume(rounds=5)) == (SIDE_CHANNEL,)
    untyped = [replace(event, caveat="") if isinstance(event, Warned) else event for event in run.events]
    assert fl.privacy_guarantees(run.experiment, untyped)[0].caveat_kinds == (SIDE_CHANNEL,)
    assert kinds(fl.Run(fl.run(BASE, tmp_path / "clean").path, [run])) == (SIDE_CHANNEL,)


class Recorder(Tracker):
    def _open(self, result): ...

    def _log(self, round, metrics):
        self.metrics = metrics

    def _close(self, status): ...


@pytest.mark.slow
def test_every_output_with_epsilon_has_the_caveat(tmp_path):
    e, tracker = BASE.changed(**leaky("method")), Recorder("json")
    run = fl.run(e, tmp_path / "run", on_round=tracker)
    sweep = fl.sweep(e, {"local.lr": [0.1, 0.2]}, seeds=1, out=tmp_path / "sweep", workers=1)
    page = run.save_page(tmp_path / "page.html").read_text("utf-8")
    chart, columns = over_rounds.epsilon(run)
    compared = fl.compare([run], "epsilon")
    outputs = {
        "guarantee": fl.privacy_guarantees(run)[0], "report": run.privacy_report(), "cell": run._repr_html_(),
        "methods": run.methods_text(), "chart": chart.note, "chart data": [*columns], "tracker": tracker.metrics,
        "history": run.history.attrs, "clients": fl.client_epsilons(run).to_csv(),
        "command line": tables.words(run, run.history), "runs table": _gap_and_epsilon(run.path, 0),
        "page": gzip.decompress(base64.b64decode(re.search(r"H4sI[\w+/]+=*", page)[0])),
        "compare": compared.caption, "compare data": compared.data.to_csv(), "csv": sweep.to_csv(),
        "latex": sweep.to_latex(), "table": sweep.table("epsilon").to_csv(), "sweep text": sweep.methods_text()}
    assert [name for name, output in outputs.items() if SIDE_CHANNEL not in str(output).replace("<br>", " ")] == []
    assert run.privacy_report()["update"].covered == "no"
    protected = fl.run(e.changed(secret_noise=True), tmp_path / "protected")
    assert "ε = " not in (protected.save_model(tmp_path / "model") / "model.json").read_text("utf-8")


@pytest.mark.slow
@pytest.mark.parametrize("private", [{}, DP_SGD], ids=["local DP", "DP-SGD"])
def test_shared_noise_follows_from_the_whole_lineage(private, tmp_path):
    root = fl.run(BASE.changed(rounds=4, **private), tmp_path / "root")
    parent = root.branch(2, out=tmp_path / "parent", **{"local.lr": 0.5})
    undone = parent.branch(2, out=tmp_path / "undone", **{"local.lr": root.experiment.local.lr})
    branches = [parent, undone, parent.branch(1, out=tmp_path / "earlier"), parent.branch(3, out=tmp_path / "later"),
                undone.branch(1, out=tmp_path / "grandchild")]
    assert [kinds(fl.open_run(each.path)) for each in branches] == [(SHARED_NOISE,)] * 5
    assert kinds(root) == kinds(root.branch(2, out=tmp_path / "copy")) == ()


@pytest.mark.slow
@pytest.mark.parametrize("changes, expected", [
    (lambda: {"task": fl.from_frame(FRAME, "y")}, (FITTED,)),
    (lambda: {"task": fl.from_frame(FRAME, "y"), **DP_SGD}, (FITTED,)),
    (lambda: {"task": fl.from_arrays(X, TARGET)}, (FITTED,)),
    (lambda: {"net": fl.WarmStart(steps=1)}, (FITTED,)),
    (lambda: {"task": fl.from_arrays(X, Y, loss=nn.CrossEntropyLoss(torch.tensor([1.0, 9.0]))), **DP_SGD}, (GIVEN,)),
    (lambda: {"local": fl.KMeans(), "net": fl.Centres(clusters=2, init=X[:2])}, (GIVEN,)),
    (lambda: {"local": fl.KMeans(), "net": fl.Centres(clusters=2)}, ()),
    (lambda: {"task": fl.from_arrays(X, TARGET, scale_targets=False)}, ()),
    (lambda: {"task": fl.from_frame(FRAME, "y"), "privatise": None, "local": fl.BagSGD(bag=2, epsilon=1)}, (FITTED,)),
    (lambda: {"task": fl.Digits()}, ())])
def test_values_from_the_data_are_caveats_before_and_after_the_run(changes, expected, tmp_path):
    e = BASE.changed(rounds=1, **changes())
    run = fl.open_run(fl.run(e, tmp_path / "run").path)
    recorded = tuple(event.caveat for event in run.events if isinstance(event, Warned) and event.caveat)
    assert kinds(e) == kinds(run) == recorded == expected
    assert all(text in repr(run.privacy_report()) for _, text in fl.privacy_guarantees(run)[0].caveats)


def test_the_forecast_has_the_caveat():
    assert FITTED in str(BASE.changed(task=fl.from_frame(FRAME, "y")).forecast())


def regression(reader, last=TARGET[99]):
    x, y = torch.tensor(X), torch.tensor(np.append(TARGET[:99], [last, *TARGET[100:]]), dtype=torch.float32)
    if reader == "datasets":
        train, test = (torch.utils.data.TensorDataset(x[rows], y[rows]) for rows in (slice(100), slice(100, None)))
        task = fl.from_datasets(train, test=test, validation=0, scale_targets=True)
    elif reader == "frame":
        frame = pd.DataFrame(X).assign(y=y.numpy())
        task = fl.from_frame(frame[:100], "y", test=frame[100:], validation=0)
    else:
        y = torch.stack([y, -y], 1) if reader == "two targets" else y
        task = fl.from_arrays(x[:100], y[:100], test=(x[100:], y[100:]), validation=0)
    return BASE.changed(task=task, partition=fl.IID(clients=1), rounds=1, **DP_SGD)


@pytest.mark.slow
@pytest.mark.parametrize("reader", ["arrays", "two targets", "frame", "datasets"])
def test_one_target_moves_the_sum_by_two_clipping_norms_at_most(reader, tmp_path):
    a, b = (fl.run(regression(reader, last), tmp_path / str(last)) for last in (0, 1e6))
    assert 0 < 100 * (a.tensor("model") - b.tensor("model")).norm() <= 2.001 * a.experiment.local.clip


@pytest.mark.slow
def test_predictions_use_the_scale_that_the_run_began_with(tmp_path):
    fl.run(regression("arrays"), tmp_path / "run")
    run = fl.open_run(tmp_path / "run").resume(rounds=2)
    scaled = run._model_as_trained()(torch.tensor(X[100:])).detach().numpy()[:, 0]
    assert run.predict(X[100:]) == pytest.approx(scaled * TARGET[100:].std() + TARGET[100:].mean(), rel=1e-5)
    assert run.model()(torch.tensor(X[100:])).detach()[:, 0] == pytest.approx(run.predict(X[100:]), rel=1e-5)
    assert len({json.dumps(e.settings["targets"]) for e in run.events if isinstance(e, Started)}) == 1
    assert kinds(run) == (FITTED,)


def test_a_given_scale_is_kept():
    e = regression("arrays").changed(**{"task.target_mean": (400,), "task.target_std": (50,)})
    assert preparation.ready(e, None, "cpu")[0].world.data.target_std == (50,)


def test_a_stored_caveat_keeps_its_fix_apart_from_its_finding(tmp_path):
    run = fl.run(BASE.changed(task=fl.from_frame(FRAME, "y"), **DP_SGD), tmp_path / "run", progress=False)
    (caveat,) = fl.privacy_guarantees(fl.open_run(run.path))[0].caveats
    assert caveat.text.text in run.methods_text() and caveat.text.fix not in run.methods_text()
    assert caveat.text.fix in str(run.privacy_report())
