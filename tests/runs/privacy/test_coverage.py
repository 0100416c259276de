"""No private model can learn at a tiny epsilon. Whatever still scores well must show no unqualified epsilon."""

import base64
import gzip
import json
import math
import re

import numpy as np
import pytest
from sklearn.datasets import load_digits

import fedlab_widgets as fl
from fedlab_widgets.cli import tables
from fedlab_widgets.core.spec.guarantee import NOT_THE_MODEL, ONLY_SHARED, WITHOUT_NOISE
from fedlab_widgets.experiments.methods.recipes import is_method
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.runs.figures import over_rounds
from fedlab_widgets.widgets.runs.runs_table import _gap_and_epsilon

from .test_caveats import Recorder

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

TINY = {"epsilon": 0.01, "secret_noise": False}
CLIP = 1e-5  # so that the noise leaves the weights small, and personalisation can still learn
GOOD = 0.45  # of ten classes
SCORES = ("accuracy", "mean_client", "shared_accuracy", "unseen_client", "unseen_personalised")
X, Y = (values[:600] for values in load_digits(return_X_y=True))
X = (X / 8 - 1).astype("float32")


def dp_sgd(e, **options):
    return e.changed(local=e.local.private(clip=CLIP, **TINY, **options))


MECHANISMS = {
    "DP-SGD": dp_sgd,
    "shared noise": lambda e: dp_sgd(e.changed(local__epochs=1, local__batch=None, local__lr=0.5), shared_by=5),
    "central": lambda e: e.changed(privatise=fl.CentralDP(clip=CLIP, **TINY)),
    "adaptive": lambda e: e.changed(privatise=fl.AdaptiveClip(start=CLIP, **TINY)),
    "correlated": lambda e: e.changed(privatise=fl.CorrelatedNoise(clip=CLIP, **TINY)),
    "local": lambda e: e.changed(privatise=fl.LocalDP(clip=CLIP, **TINY)),
    "distributed": lambda e: e.changed(privatise=fl.DistributedDP(clip=0.001, **TINY), encode="secure_aggregation"),
}
OTHERS = {
    "ditto with a weak pull": {"method": fl.Ditto(mu=0.1)},
    "unseen clients": {"schedule.unseen": 0.25, "evaluate.adapt_steps": 60, "evaluate.adapt_lr": 0.2},
    "local first layer": {"distribute": fl.LocalLayers(layers=("1.*",))},
    "every layer by name": {"distribute": fl.LocalLayers(layers=("1.*", "3.*"))},
}
METHODS = [*(name for name in BOOK if is_method(name)), *OTHERS]
SCORE_WELL = [
    *((method, "DP-SGD") for method in ("local-only", "apfl", "ditto with a weak pull")),
    *((method, "central") for method in ("apfl", "fedper", *OTHERS)),
]
EVERY_COMMIT = [*SCORE_WELL, ("fedavg", "central"), ("centralised", "DP-SGD"), ("gossip", "DP-SGD")]


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module")
def setting():
    local = fl.SGD(lr=0.2, epochs=5, batch=32)
    task = fl.from_arrays(X, Y)
    return fl.Experiment(task=task, net=fl.MLP(hidden=(32,)), partition=fl.IID(clients=5), local=local, rounds=6)


def displays(run, tracker):
    """Everything that can show the run's epsilon."""
    page = run.save_page("page.html").read_text("utf-8")
    sweep = fl.sweep(
        run.experiment, {"rounds": [run.experiment.rounds]}, seeds=1, out="sweep", workers=1, progress=False
    )
    shown = {
        "guarantee": fl.privacy_guarantees(run)[0],
        "plan": fl.privacy_guarantees(run.experiment)[0],
        "forecast": run.experiment.forecast(),
        "report": run.privacy_report(),
        "cell": run._repr_html_(),
        "methods": run.methods_text(),
        "tracker": tracker.metrics,
        "history": run.history.attrs,
        "command line": tables.words(run, run.history),
        "runs table": _gap_and_epsilon(run.path.resolve(), 0),
        "page and lab": gzip.decompress(base64.b64decode(re.search(r"H4sI[\w+/]+=*", page)[0])),
        "difference": fl.difference(run, run),
        "sweep": sweep.table("epsilon").to_csv(),
        "latex": sweep.to_latex(),
    }
    if math.isfinite(fl.privacy_guarantees(run)[0].epsilon):
        shown["chart"] = over_rounds.epsilon(run)[0].note
        shown["compare"] = fl.compare([run], "epsilon").data.to_csv()
    return {name: " ".join(str(value).split()) for name, value in shown.items()}


def check_exports(run):
    for client in (None, 0):
        try:
            facts = json.loads((run.save_model(f"model-{client}", client=client) / "model.json").read_bytes())
        except fl.BadInput:
            continue
        accuracy = (np.asarray(run.predict(X, client=client)) == Y).mean()
        assert accuracy < GOOD or "ε = " not in str(facts["privacy"]), client


def cases():
    for method in METHODS:
        for mechanism in MECHANISMS:
            mark = pytest.mark.slow if (method, mechanism) in EVERY_COMMIT else pytest.mark.release
            yield pytest.param(method, mechanism, marks=mark)


@pytest.mark.parametrize(("method", "mechanism"), [*cases()])
def test_a_good_score_stands_beside_no_unqualified_epsilon(method, mechanism, setting, monkeypatch):
    tracker = Recorder("json")
    try:
        e = MECHANISMS[mechanism](setting.changed(**OTHERS.get(method) or {"method": method}))
        run = fl.run(e, on_round=tracker, progress=False)
    except fl.BadInput:
        assert (method, mechanism) not in EVERY_COMMIT
        return
    if not any(run.reported.get(name, 0) > GOOD for name in SCORES):
        assert (method, mechanism) not in SCORE_WELL
        return
    (kind,) = {ONLY_SHARED, WITHOUT_NOISE} & {*fl.privacy_guarantees(run)[0].caveat_kinds}
    assert [name for name, text in displays(run, tracker).items() if kind not in text] == []
    if kind == WITHOUT_NOISE:
        values = [*run.history.epsilon, run.reported["epsilon"], tracker.metrics.get("epsilon", math.inf)]
        assert values == [math.inf] * len(values)
    monkeypatch.setattr(fl.Arrays, "_holds_user_data", False)  # or no export of a simulation would state epsilon
    check_exports(run)


def test_a_baseline_without_noise_has_no_finite_epsilon(setting):
    private = setting.changed(privatise=fl.CentralDP(noise_multiplier=1), rounds=1)
    assert math.isfinite(fl.run(private, progress=False).reported["epsilon"])
    for method in (fl.LocalOnly(), fl.Centralised()):
        e = private.changed(method=method)
        assert not fl.privacy_guarantees(e)
        assert fl.run(e, progress=False).reported["epsilon"] is None
        with pytest.raises(fl.BadInput, match="privatise"):
            fl.run(e.changed(privatise=private.privatise), progress=False)


def test_a_personalised_epsilon_is_not_compared_with_a_whole_one(setting):
    private = setting.changed(privatise=fl.CentralDP(noise_multiplier=1), rounds=1)
    whole, again, ditto = (fl.run(private.changed(method=m), progress=False) for m in ("fedavg", "fedprox", "ditto"))
    assert fl.difference(whole, again).effects["epsilon"].verdict == "equal"
    assert "epsilon" in fl.difference(whole, ditto).withheld


@pytest.mark.slow
@pytest.mark.parametrize(
    ("changes", "options", "states_epsilon"),
    [
        ({"method": "ditto"}, {}, True),
        ({"method": "ditto"}, {"client": 0}, False),
        ({"method": "fedper"}, {"client": 0}, False),
        ({"fairness": fl.FairThresholds(scope="local")}, {"client": 0}, False),
        ({"fairness": fl.FairThresholds(scope="local")}, {"thresholds": False}, True),
        ({"fairness": fl.FairThresholds(epsilon=0.01), "privatise": None}, {}, False),
    ],
)
def test_an_export_states_epsilon_for_what_it_holds(changes, options, states_epsilon):
    e = fl.Experiment(task="two_gaussians", partition=fl.IID(clients=2), local=fl.SGD().private(), rounds=2)
    run = fl.run(e.changed(**changes), progress=False)
    assert {ONLY_SHARED, NOT_THE_MODEL} & {*fl.privacy_guarantees(run)[0].caveat_kinds}
    facts = json.loads((run.save_model("model", **options) / "model.json").read_bytes())["privacy"]
    assert ("ε = " in str(facts)) == states_epsilon and not facts.get("caveats")
