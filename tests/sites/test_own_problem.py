"""Other metrics, regression and a user's model on sites, and the export that each site ends with."""

import hashlib
import json
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.runs.export.new_rows import predict
from fedlab_widgets.sites.messages import experiment_id, unpack

from .test_worker import ask, small, update, zeros

pytestmark = [pytest.mark.filterwarnings("ignore"), pytest.mark.slow]
SCHEMAS = {
    "counts": {"metrics": ["recall", "precision", "f1", "balanced_accuracy"], "positive": "no"},
    "auc": {"metrics": ["auc", "recall"]},
    "classes": {"outcome": "cp", "labels": [1, 2, 3, 4], "favourable": None, "categories": {},
                "metrics": ["f1_macro", "auc"]},
    "regression": {"outcome": "age", "labels": (), "favourable": None, "outcome_scale": (55, 10),
                   "numbers": ["thalach", "trestbps"]}}
RESIDUAL = """
from torch import nn

class Net(nn.Module):
    def __init__(self, features, outputs):
        super().__init__()
        self.block = nn.Sequential(nn.Linear(features, features), nn.{norm}(features), nn.GELU(), nn.Dropout(0.2))
        self.head = nn.Linear(features, outputs)

    def forward(self, x):
        return self.head(x + self.block(x))
"""
MODELS = {"batch norm": RESIDUAL.format(norm="BatchNorm1d"), "layer norm": RESIDUAL.format(norm="LayerNorm"),
          "sigmoid": "from torch import nn\ndef build(): return nn.Sequential(nn.Linear(10, 1), nn.Sigmoid())"}


def model_file(source):
    Path("net.py").write_text(source)
    return "net.py"


def assert_exports_predict_alike(sites, real, simulated, files):
    for name, site in sites.sites.items():
        rows = pd.read_csv(files[name], na_values="?").drop(columns=sites.task.table.outcome)
        found = predict(rows, site.folder / "exports" / experiment_id(real.experiment))
        expected = simulated.predict(rows, client=name)
        if sites.task.labels:
            assert found.tolist() == expected.tolist()
        else:
            np.testing.assert_allclose(found, expected, rtol=1e-5)


@pytest.mark.parametrize("case", [
    ("counts", "fedavg"), ("auc", "fedavg"), ("regression", "ditto"),
    pytest.param(("classes", "fedavg"), marks=pytest.mark.release),
    pytest.param(("regression", "fedavg"), marks=pytest.mark.release),
    pytest.param(("auc", "ditto"), marks=pytest.mark.release),
    pytest.param(("classes", "fedper"), marks=pytest.mark.release)], ids=str)
def test_metrics_and_exports_equal_the_simulations(case, direct, schema, files, equals_simulation):
    sites = direct(schema=fl.Schema(**dict(schema) | SCHEMAS[case[0]]), exports=True)
    real = sites.run(method=case[1])
    # Scores in one bin are ties. One such pair among 30 validation samples is 0.003; Ditto begins with several.
    ties = 0.02 if case[1] == "ditto" else 0.005
    simulated = equals_simulation(real, atol=ties if sites.task.table.ranks else 1e-5)
    assert {*simulated.history} <= {*real.history} and real.methods_text()
    assert_exports_predict_alike(sites, real, simulated, files)
    if case[1] == "fedavg":
        assert (real.predict(files["va"]) == simulated.predict(files["va"])).all()


def test_an_export_has_the_sites_own_head_and_thresholds(direct, files, equals_simulation):
    sites = direct(exports=True)
    real = sites.run(method="fedper", fairness=fl.FairThresholds(scope="both"))
    simulated = equals_simulation(real)
    assert_exports_predict_alike(sites, real, simulated, files)
    assert not np.array_equal(*(simulated.predict(files["va"], client="va", thresholds=on) for on in (True, False)))


def test_metrics_change_without_joining_again_and_an_early_end_is_exported(direct):
    sites = direct(exports=True)
    run = sites.run(rounds=5, **{"task.table.metrics": ["auc"], "evaluate.target": 0.6})
    (about,) = sites.sites["va"].folder.glob("exports/*/model.json")
    assert run.history.auc.item() > 0.6 and json.loads(about.read_bytes())["round"] == 1


@pytest.mark.parametrize(("model", "method", "buffers"), [
    ("batch norm", fl.FedAvg(), 20), ("batch norm", fl.FedBN(), 0),
    pytest.param("sigmoid", fl.SCAFFOLD(), 0, marks=pytest.mark.release)], ids=range(3))
def test_a_users_model_trains_and_no_code_travels(model, method, buffers, direct, files, equals_simulation):
    sites = direct(models=[model_file(MODELS[model])], approve_all=False, exports=True).approve()
    real = sites.run(net=fl.ModelFile.of("net.py"), method=method)
    assert_exports_predict_alike(sites, real, equals_simulation(real, atol=1e-6), files)
    assert hashlib.sha256(MODELS[model].encode()).hexdigest() in sites.screens["va"]
    assert all(item.content in sites.screens["va"] for item in real.privacy_report().disclosures if item.bytes)
    assert not any(b"Linear" in message for _, message, _ in sites.sent)
    assert max(unpack(reply)[1].get("train/buffers", torch.empty(0)).numel() for *_, reply in sites.sent) == buffers


def test_a_site_runs_only_the_file_that_its_operator_installed(direct, refused):
    sites = direct(models=[model_file(MODELS["sigmoid"] + "\nopen('ran', 'w').close()")], approve_all=False)
    (installed,) = sites.sites["va"].folder.glob("code/*")
    assert ask(sites, small(sites, net=fl.ModelFile(sha256=installed.stem))) == ({"refused": "pending"}, {})
    other = small(sites, net=fl.ModelFile.of(model_file(MODELS["sigmoid"])))
    assert ask(sites, other) == ({"refused": "model"}, {}) and not Path("ran").exists()
    assert ask(sites, other.to_json().replace(other.net.sha256, "../../net")) == ({"refused": "unsupported"}, {})
    Path("net.py").write_text(MODELS["sigmoid"], "utf-8-sig", newline="\r\n")
    assert fl.ModelFile.of("net.py") == other.net
    for source, word in (("x = 1", "build"), ("def (", "Python")):
        refused(lambda source=source: fl.ModelFile.of(model_file(source)), "net.py", word)


def test_under_dp_sgd_a_users_model_is_clipped_and_its_dropout_is_secret(direct):
    sites = direct(models=[model_file(MODELS["layer norm"])])
    e = small(sites, net=fl.ModelFile.of("net.py"),
              local=fl.PrivateSGD(steps=1, batch=1000, noise_multiplier=0, clip=0.01))
    first, second = (update(ask(sites, e, zeros(e) + 0.1, run=run)) for run in "ab")
    assert not first.equal(second) and 0 < first.norm() <= 0.1 * 0.01
    noisy = {"local": fl.PrivateSGD(epochs=1, batch=1000), "task.noisy_counts": True}
    assert sites.run(net=e.net, rounds=1, **noisy).status == "finished"
