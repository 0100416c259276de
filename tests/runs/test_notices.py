"""Every report of a reopened run repeats its warnings, and a model stays usable after its class is edited."""

import html

import pandas as pd
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.events import Started, Warned
from fedlab_widgets.core.spec.problem import Problem
from fedlab_widgets.core.version import REVISION
from fedlab_widgets.runs.notices import Notices
from fedlab_widgets.stored.earlier_notes import with_notes
from tests.runs.test_save_page import content

pytestmark = pytest.mark.slow

SETTING = fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), partition=fl.IID(clients=10), rounds=2)


@pytest.mark.parametrize(
    "changes, is_about_privacy",
    [
        ({"attack": fl.SignFlip(scale=1)}, False),
        ({"partition": fl.Drift()}, False),
        ({"privatise": fl.CentralDP(delta=0.2)}, True),
        ({"local": fl.SGD().private(delta=0.2)}, True),
    ],
)
def test_every_report_repeats_a_warning_once(tmp_path, changes, is_about_privacy):
    plain = fl.run(SETTING, tmp_path / "plain", progress=False)
    with pytest.warns(UserWarning) as caught:
        fl.run(SETTING.changed(**changes), tmp_path / "run", progress=False)
    run = fl.open_run(tmp_path / "run")
    assert plain.warnings == [] and run.warnings == [str(each.message) for each in caught]
    finding = run.warnings[0][:35]
    reports = [
        html.unescape(run._repr_html_()),
        run.methods_text(),
        " ".join(str(fl.difference(plain, run)).split()),
        " ".join(str(fl.difference(run, run)).split()),
        " ".join(content(run.save_page(tmp_path / "page.html"))["notes"]),
    ]
    assert [report.count(finding) for report in reports] == [1] * len(reports)
    assert not any("choose a delta" in report for report in reports[:4])
    assert (run.warnings[0] in run.privacy_report().warnings) == is_about_privacy


def test_warnings_repeat_each_other_by_their_fix_and_not_by_their_words():
    texts = [Problem(f"{n} clients are empty", "use fewer clients") for n in (2, 3)]
    texts += ["client 1 has no labels", "client 2 has no labels"]
    assert Notices(Warned(0, text) for text in texts).findings() == ["2 clients are empty", *texts[2:]]


@pytest.mark.parametrize("revision, is_note", [(9, True), (REVISION, False)])
def test_only_an_earlier_runs_notes_are_known_by_their_words(revision, is_note):
    start = Started(0, 1, 0.5, 1, 1, [], [], settings={"revision": revision})
    assert bool(Notices(with_notes([start, Warned(0, "epsilon applies to a client")])).privacy_notes) == is_note


def test_statistics_with_one_remedy_share_a_warning(tmp_path):
    frame = pd.DataFrame(torch.randn(200, 3, generator=torch.Generator().manual_seed(0)), columns=[*"abc"])
    e = SETTING.changed(task=fl.from_frame(frame, outcome="c"), net=fl.MLP(), local=fl.SGD().private(epsilon=3))
    with pytest.warns(UserWarning, match="feature statistics.*target statistics"):
        run = fl.run(e, tmp_path / "run", progress=False)
    assert len(run.warnings) == 1


class Net(nn.Module):
    def __init__(self, width=4):
        super().__init__()
        self.layers = nn.Sequential(nn.Linear(2, width), nn.ReLU(), nn.Linear(width, 2))

    def forward(self, x):
        return self.layers(x)


class Edited(Net):
    def size(self):
        return sum(weights.numel() for weights in self.parameters())


def test_an_edited_class_predicts_and_exports_with_a_warning_but_does_not_resume(tmp_path):
    x = torch.rand(20, 2)
    expected = fl.run(SETTING.changed(net=Net()), tmp_path / "run", progress=False).predict(x)
    run = fl.open_run(tmp_path / "run")
    with pytest.warns(UserWarning, match="Edited"):
        assert (run.predict(x, net=Edited()) == expected).all()
    assert isinstance(run.model(), Edited)
    with pytest.warns(UserWarning, match="Edited"):
        fl.open_run(run.path).save_model(tmp_path / "model", net=Edited())
    for refused in (
        lambda: run.resume(rounds=3),
        lambda: run.branch(round=1),
        lambda: fl.open_run(run.path).resume(rounds=3, net=Edited()),
        lambda: fl.open_run(run.path).model(net=Edited(), strict=True),
        lambda: fl.open_run(run.path).predict(x, net=Edited(width=5)),
    ):
        with pytest.raises(fl.BadInput, match="^net "):
            refused()
    continued = run.resume(rounds=3, net=Net(), progress=False)
    assert len(continued.resume(rounds=4, progress=False).rows) == 4


def test_a_hook_cannot_assign_a_weight_that_would_have_no_effect(tmp_path):
    class Reweighting(fl.FedAvg):
        def after(self, server, replies):
            replies[0].weight = 0.0

    with pytest.raises(fl.BadInput, match="reply.weight"):
        fl.run(SETTING.changed(method=Reweighting()), tmp_path / "run", progress=False, workers=1)


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_sweeps_text_gives_warnings_and_facts_only_for_the_runs_that_have_them(tmp_path):
    e = SETTING.changed(partition=fl.Dirichlet(), local=fl.SGD().private(delta=0.2))
    found = fl.sweep(e, {"attack": [None, fl.SignFlip(scale=1)]}, seeds=2, out=tmp_path, progress=False, workers=1)
    paragraph, table, *_ = found.methods_text().split("\n\n")
    of_all, of_attack = (fl.open_run(found.path / found.data.folder.iloc[i]).warnings for i in (0, 2))
    (own,) = {*of_attack} - {*of_all}
    assert of_all[0][:35] in paragraph and own[:35] in table and own[:35] not in paragraph
    assert "seed 0, each client had" in paragraph


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_sweeps_text_names_the_seed_of_an_epsilon_that_depends_on_it(tmp_path):
    e = SETTING.changed(partition=fl.Dirichlet(), local=fl.PrivateSGD(noise_multiplier=2.0, batch=16))
    found = fl.sweep(e, {"method": [fl.FedAvg(), fl.FedProx()]}, seeds=2, out=tmp_path, progress=False, workers=1)
    paragraph, table, *_ = found.methods_text().split("\n\n")
    first, second = (fl.open_run(found.path / folder).history.epsilon.max() for folder in found.data.folder[:2])
    (sentence,) = [each for each in paragraph.split(". ") if f"= {first:.3g}" in each]
    assert first != second and "seed 0" in sentence
    assert e.local.phrase() in paragraph and fl.Proximal().phrase() in table and "learning rate" not in table


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_reports_of_a_nearly_constant_model_name_its_samples_and_the_real_cause(tmp_path):
    generator = torch.Generator().manual_seed(0)
    x, y = torch.randn(3000, 3, generator=generator), (torch.rand(3000, generator=generator) < 0.2).long()

    def trained(name, weight=None, **changes):
        loss = {"loss": nn.CrossEntropyLoss(torch.tensor([1.0, weight]))} if weight else {}
        task = fl.from_arrays(x, y, group=torch.arange(3000) % 2, favourable=1, **loss)
        e = fl.Experiment(task=task, partition=fl.IID(clients=3), net=fl.Logistic(), rounds=4, **changes)
        return fl.run(e, tmp_path / name, progress=False)

    plain = trained("plain")
    assert f"{plain.groups.samples.sum():,} validation samples" in plain._repr_html_()
    assert "constant" in trained("backdoor", attack=fl.Backdoor(malicious=0))._repr_html_()
    private = trained("private", fairness=fl.FairThresholds(), local=fl.SGD().private(epsilon=50))
    assert any("one class" in warning for warning in private.warnings)
    light, heavy = trained("light", 2.0), trained("heavy", 3.0)
    assert fl.difference(plain, light).changes == {
        "task.loss": ("default", light.experiment.task.objective.value.loss_name)
    }
    assert [*fl.difference(light, heavy).changes] == ["task.loss or metrics"]
