"""Sites that are absent or small, and what only the server or an installed file computes."""

import math
from pathlib import Path

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.engine.site_counts.count_noise import consistent_counts
from fedlab_widgets.readers.samples.own_hashes import id_hashes
from fedlab_widgets.runs.report.shortfalls import absences
from fedlab_widgets.sites import roster, tasks
from fedlab_widgets.sites.reporter import web_proxy
from fedlab_widgets.widgets.state.settings import setting_chips
from fedlab_widgets.widgets.state.settings.conflicts import Conflicts
from fedlab_widgets.widgets.state.settings.first_screen import choose
from fedlab_widgets.widgets.state.settings.settings import Settings

from .test_worker import ask, small

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
MODEL = """
from torch import nn

class Net(nn.Module):
    def __init__(self, features, outputs):
        super().__init__()
        self.layer = nn.Linear(features, outputs)

    def forward(self, x):
        return self.layer(x)
"""


def test_a_run_starts_without_an_absent_site(direct, files, tmp_path, monkeypatch, refused):
    def task():
        return tasks.described(sites, [*files], sites.study, "heart", sites.cause, folder=tmp_path)

    sites = direct()
    monkeypatch.setattr(tasks, "WAIT", 1.0)
    monkeypatch.setattr(roster, "GRACE", 0.0)
    sites.online.remove("va")
    unknown = task()
    assert (unknown.clients, unknown.left_out) == (("cleveland", "hungarian"), ("va",))
    refused(lambda: fl.run(fl.Experiment(task=unknown), executor=sites.executor()), "va", "minimum=2")
    sites.online.append("va")
    task()
    sites.online.remove("va")
    assert task() == sites.task
    for each in (unknown, sites.task):
        run = fl.run(fl.Experiment(task=each, rounds=1), executor=sites.executor(86_400, 2), progress=False)
        assert run.status == "finished" and run.history.sites_evaluated.tolist() == [2]
        (absence,) = absences(run)
        assert "va" in absence and absence in run._repr_html_() and absence in run.methods_text()


def test_noisy_counts_are_spent_on_the_last_round_and_have_a_margin(direct, declared):
    sites = direct(schema=fl.Schema(**dict(declared) | {"metrics": ["accuracy", "auc"]}))
    run = sites.run(local=fl.PrivateSGD(epochs=1, batch=None), rounds=3, **{"task.noisy_counts": True})
    assert run.history.accuracy.notna().tolist() == [False, False, True] and math.isnan(run.history.auc.iloc[-1])
    assert 0.01 < run.history.accuracy_noise_margin.iloc[-1] < 0.3
    assert [entry.steps for entry in sites.sites["va"].ledger.entries() if entry.samples == "held out"] == [1]


@pytest.mark.release
def test_the_margins_of_a_preview_match_its_errors(files, declared, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    evaluate = fl.Evaluation(start=2, readings="accuracy")
    local = fl.PrivateSGD(epochs=1, batch=None, epsilon=30)
    e = fl.Experiment(task=fl.Sites.simulated(files, declared), local=local, evaluate=evaluate, rounds=16)
    exact, noisy = (fl.run(e.changed(**{"task.noisy_counts": on}), progress=False).history[1:] for on in (False, True))
    errors = (noisy.accuracy - exact.accuracy) / (noisy.accuracy_noise_margin / 2)
    assert 0.5 < np.sqrt((errors**2).mean()) < 1.5


def test_a_preview_has_noisy_counts_only_with_the_partition_by_site(files, declared, tmp_path, monkeypatch, refused):
    monkeypatch.chdir(tmp_path)
    local = fl.PrivateSGD(epochs=1, batch=None, epsilon=30)
    e = fl.Experiment(task=fl.Sites.simulated(files, declared), local=local, rounds=1)
    e = e.changed(**{"task.noisy_counts": True})
    assert fl.run(e, progress=False).history.accuracy_noise_margin.iloc[-1] > 0
    refused(lambda: fl.run(e.changed(partition=fl.IID())), "noisy_counts", "partition")


def test_noisy_counts_get_no_null_range_and_are_visible_in_the_lab(files, declared, tmp_path):
    exact = fl.Experiment(task=fl.Sites.simulated(files, declared), local=fl.PrivateSGD(epochs=1), rounds=1)
    noisy = exact.changed(**{"task.noisy_counts": True})
    run = fl.run(noisy, tmp_path / "run", progress=False)
    assert not any(atom.known for atom in run.predictions().reading.atoms)
    assert run.history.filter(like="unique_hi").isna().all(axis=None)
    assert setting_chips.without(noisy, "task.noisy_counts") == exact
    choose(settings := Settings(noisy), "privatise", "")
    ways = [way for _, way in Conflicts(settings).find().ways_out]
    assert any(not way.is_private and way.task == exact.task for way in ways)


def test_a_users_server_parts_need_nothing_at_the_sites(direct, equals_simulation):
    def middle(updates, weights):
        return updates.median(0).values

    class OwnMomentum(fl.ServerMomentum):
        pass

    class OwnSampler(fl.UniformSampler):
        pass

    Path("net.py").write_text(MODEL)
    sites = direct(approve_all=False, models=["net.py"]).approve()
    parts = {"aggregate": middle, "server": OwnMomentum(), "schedule.sampler": OwnSampler(m=2)}
    equals_simulation(sites.run(net=fl.ModelFile.of("net.py"), **parts))
    assert "middle" in sites.screens["va"]


# Full batches have a formula for epsilon; with sampling, each calibration takes seconds.
@pytest.mark.parametrize("batch", [None, pytest.param(fl.PrivateSGD().batch, marks=pytest.mark.release)])
def test_a_refusal_names_an_epsilon_that_fits(batch, direct, declared):
    sites = direct(schema=declared, epsilon=4)
    sites.run(local=fl.PrivateSGD(epochs=1, batch=batch))
    header, _ = ask(sites, small(sites, local=fl.PrivateSGD(epochs=2, batch=batch)), steps=("consent",))
    assert header["refused"] == "budget"
    fitting = fl.PrivateSGD(epochs=2, batch=batch, epsilon=header["remaining"])
    assert 3.7 < sites.run(local=fitting).history.site_epsilon.max() <= 4


@pytest.mark.parametrize(
    ("parameters", "layer", "shape"),
    [
        ("features, hidden=64", "features, hidden", (64, 5)),
        ("n", "n, 7", (7, 5)),
        ("a, b", "a, b", (3, 5)),
        ("outputs, features", "features, outputs", (3, 5)),
        ("n, dropout=9, num_classes=2", "n + dropout, num_classes", (3, 14)),
    ],
)
def test_a_model_file_keeps_its_defaults(parameters, layer, shape, tmp_path):
    (tmp_path / "net.py").write_text(f"import torch\ndef build({parameters}): return torch.nn.Linear({layer})")
    net = fl.ModelFile.of(tmp_path / "net.py")
    assert net.build(torch.Size([5]), 3).weight.shape == shape
    if "hidden" in parameters:  # as an earlier version's spec has it
        assert net.model_copy(update={"keeps_defaults": False}).build(torch.Size([5]), 3).weight.shape == (3, 5)


def test_an_edited_copy_of_a_model_is_not_run(direct):
    Path("net.py").write_text("import torch\ndef build(a, b): return torch.nn.Linear(a, b)\n")
    sites, net = direct(models=["net.py"]), fl.ModelFile.of("net.py")
    sites.sites["va"].model_file(net.sha256).write_text("open('edited', 'w')")
    assert ask(sites, small(sites, net=net)) == ({"refused": "model"}, {}) and not Path("edited").exists()


def test_a_proxy_that_a_site_cannot_use_is_refused(monkeypatch, refused):
    monkeypatch.setattr("urllib.request.getproxies", lambda: {"all": "socks5://127.0.0.1:1"})
    monkeypatch.setattr("urllib.request.proxy_bypass", lambda address: False)
    refused(lambda: web_proxy("127.0.0.1:2"), "socks5", "http://")


def test_the_counts_of_many_small_sites_keep_their_sum():
    random, exact = torch.Generator().manual_seed(0), torch.tensor([5, 1, 0, 2]).expand(30, -1)
    noise = (3 * torch.randn(50, 30, 4, generator=random)).round().long()
    counts = torch.stack([consistent_counts(exact + each, exact.sum(1)) for each in noise])
    assert counts.min() == 0 and (counts.sum(2) == 8).all()
    assert counts.double().mean((0, 1)).tolist() == pytest.approx(exact[0].tolist(), abs=0.3)


def test_spellings_of_an_id_are_one_person():
    for same in (["P-001", "p1", "P 01"], ["7", "007", "7.0"]):
        assert len({*id_hashes(same)}) == 1
    assert len({*id_hashes(["1-23", "12-3", "123", "1230", "a123"])}) == 5


def test_a_waiting_request_does_not_outlive_its_total(direct):
    sites = direct(approve_all=False)
    first, second = (small(sites, local=fl.PrivateSGD(batch=None), seed=seed) for seed in (1, 2))
    ask(sites, first)
    sites.sites["va"].decide(*sites.sites["va"].requests(), True)
    assert ask(sites, second)[0] == {"refused": "pending"} and sites.sites["va"].requests()
    assert ask(sites, first)[1] and not sites.sites["va"].requests()
