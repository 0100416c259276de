"""The lab and requests with attackers that are given as a count."""

import fedlab_widgets as fl
from fedlab_widgets.widgets.state.settings import client_roles
from fedlab_widgets.widgets.state.settings.main_controls import controls
from fedlab_widgets.widgets.state.settings.setting_chips import chips
from tests.runs.test_run_list import run_names

COUNTED = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=10), attack=fl.SignFlip(malicious_count=3))


def test_lab_shows_the_count(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    lab = fl.Lab(COUNTED)
    assert lab.form.settings.experiment == COUNTED
    lab.close()
    assert controls(COUNTED, 10)["malicious"].value == 30
    assert [chip.text for chip in chips(COUNTED)][0].endswith(", 3 malicious clients")
    assert run_names([COUNTED, COUNTED.changed(**{"attack.malicious": 0.1})]) == [
        "3 malicious clients",
        "10% malicious",
    ]


def test_ticking_a_client_replaces_the_count_by_ids():
    first, *others = client_roles.ids(client_roles.malicious(COUNTED, 10))
    attackers = client_roles.with_malice(COUNTED, 10, first, False)["attackers"]
    assert client_roles.corruption(COUNTED, attackers) == {"attack": fl.SignFlip(malicious=others)}
    assert len(others) == 2


def test_requests_keep_and_scale_the_count():
    assert fl.wish("label flip with krum", COUNTED).experiment.attack == fl.LabelFlip(malicious_count=3)
    assert fl.wish("twice as many attackers", COUNTED).experiment.attack.malicious_count == 6
