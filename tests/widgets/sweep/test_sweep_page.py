"""The lab's sweep page: every setting is an axis, and typed values become the right experiments."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.studies.sweep_methods import changed
from fedlab_widgets.widgets.sweep.sweep_page import SweepPage
from fedlab_widgets.widgets.sweep.sweep_settings import SUGGESTED, prepared, settings_of

BASE = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=4), rounds=1)


def cells(e, path, text=None):
    setting = settings_of(e)[path]
    values = setting.values(setting.suggestion if text is None else text)
    return {name: changed(prepared(e, [path]), {path: value}) for name, value in values.items()}


@pytest.mark.slow
@pytest.mark.parametrize("path", SUGGESTED)
def test_the_suggested_values_are_different_experiments(path):
    e = fl.Experiment(local=fl.PrivateSGD()) if path == "local.epsilon" else fl.Experiment()
    assert len(set(cells(e, path).values())) == 3


@pytest.mark.slow
@pytest.mark.parametrize("name", ["scaffold", "dp-fedavg", "backdoor", "fairfed", "gossip", "lora"])
def test_every_setting_of_a_recipe_is_an_axis_that_begins_with_its_value(name):
    e = fl.recipe(name)
    for path, setting in settings_of(e).items():
        if path not in SUGGESTED and setting.suggestion:
            value = next(iter(setting.values(setting.suggestion).values()))
            assert dict(changed(e, {path: value})) == dict(e), path


def test_one_malicious_client_is_not_read_as_a_fraction():
    setting = settings_of(fl.Experiment(attack=fl.SignFlip(liars=(1,))))["attack.liars"]
    assert [*setting.values("1, 5, 0.5").values()] == [(1,), (5,), 0.5]


def test_every_choice_is_found_by_its_label():
    for setting in settings_of(fl.Experiment()).values():
        assert list(setting.values(", ".join(setting.choices)) if setting.choices else ()) == list(setting.choices)


@pytest.mark.slow
def test_own_methods_are_offered_beside_the_recipes():
    class Fedprox(fl.Method):
        mu: float = 0.1

    for e, own in [(BASE, Fedprox), (BASE.changed(local=Fedprox(mu=2)), Fedprox(mu=2))]:
        assert settings_of(e)["method"].values("FedProx, Fedprox") == {"FedProx": "fedprox", "Fedprox": own}


def test_typed_values():
    assert [e.net.hidden for e in cells(fl.Experiment(), "net.hidden", "64; 64 32").values()] == [(64,), (64, 32)]
    assert [e.local.batch for e in cells(BASE, "local.batch", "8, none,").values()] == [8, None]
    assert [e.local.correct[0].mu for e in cells(fl.recipe("fedprox"), "local.correct.0.mu", "1e-3, 1").values()] == [
        0.001, 1]
    assert {e.partition.clients for e in cells(BASE, "partition", "iid, Dirichlet, SHARDS").values()} == {4}
    assert cells(BASE, "partition.alpha", "0.3")["0.3"].partition == fl.Dirichlet(clients=4, alpha=0.3)
    assert cells(BASE, "privatise.epsilon", "2")["2"].privatise.epsilon == 2


@pytest.mark.slow
@pytest.mark.parametrize("path, text, said", [
    ("rounds", "1, two", "&#x27;two&#x27; is not a number"), ("rounds", " , ", "Rounds has no values"),
    ("rounds", "1.5", "rounds = 1.5"), ("aggregate", "medain", "did you mean Median?"),
    ("method", "<b>", "&lt;b&gt;"), ("partition.alpha", "1", "two different settings")])
def test_mistakes_are_said_and_start_nothing(tmp_path, path, text, said):
    page = SweepPage(lambda: BASE, tmp_path)
    page.menus[0].value, page.boxes[0].value = path, text
    page.button.click()
    assert said in page.said.value and page.panel is None and not list(tmp_path.iterdir())


def test_the_menus_follow_the_lab_and_keep_what_was_typed(tmp_path, unexplained):
    lab = [BASE]
    page = SweepPage(lambda: lab[0], tmp_path)
    page.axes[0].add.value = "FedNova"
    lab[0] = changed(BASE, {"method": "fedprox"})
    page.menus[1]._handle_custom_msg("focus", [])
    assert "local.correct.0.mu" in dict(page.menus[1].options).values() and unexplained(page) == []
    assert [box.value for box in page.boxes] == ["FedAvg, FedProx, SCAFFOLD, FedNova", "0.1, 1, 10"]


@pytest.mark.slow
def test_a_wider_sweep_reuses_its_runs(tmp_path):
    page = SweepPage(lambda: BASE, tmp_path, lambda: "cpu")
    page.boxes[1].value, page.boxes[0].value, page.seeds.value = "1", "FedAvg", 1
    page.button.click()
    first = page.panel.wait(120)
    page.boxes[0].value = "FedAvg, FedProx"
    page.button.click()
    assert page.panel.wait(120).path == first.path and page.panel.runner.trained == 1
    assert page.panel.grid.device == "cpu" and page.panel.sweep.axes["method"] == ("FedAvg", "FedProx")


@pytest.mark.slow
def test_the_page_keeps_the_language_it_was_made_in(tmp_path, monkeypatch):
    monkeypatch.setenv("FEDLAB_LANGUAGE", "de")
    page = SweepPage(lambda: BASE, tmp_path)
    monkeypatch.delenv("FEDLAB_LANGUAGE")
    assert page.make() and page.button.description == "Sweep starten"
    assert ("Lernrate", "local.lr") in page.menus[0].options
    assert "Drücke Start: 27 Läufe" in page.panel.status.value
