"""A sweep shows the automatic values that differ between its combinations."""

import json

import pytest

import fedlab_widgets as fl
from fedlab_widgets.studies.sweep_automatic import automatic_notes

PRIVATE = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), local=fl.SGD().private(clip=20), rounds=1)


@pytest.mark.slow
def test_tables_and_captions_have_the_rates_that_were_trained_with(tmp_path):
    axes = {"method": ["fedavg", "fedprox"], "local.epsilon": [0.5, 1]}
    found = fl.sweep(PRIVATE, axes, seeds=1, out=tmp_path, workers=1)
    low, high = (found.runs("FedAvg", epsilon)[0].experiment.local.lr for epsilon in (0.5, 1))
    assert low < high
    for sweep in (found, fl.open_sweep(tmp_path)):
        assert [*sweep.table()] == [*axes, "mean", "std", "n", "failed", "local.lr (auto)"]
        assert sweep.table()["local.lr (auto)"].tolist() == [low, high, low, high]
        assert sweep.table(formatted=True)["Learning rate (auto)"].tolist() == [f"{low}, {high}"] * 2
        assert f"{low} for 0.5; {high} for 1." in sweep.to_latex()
        assert "learning rate" not in sweep.shared

    earlier = json.loads((tmp_path / "sweep.json").read_text())
    earlier["combinations"] = [each[:4] for each in earlier["combinations"]]
    (tmp_path / "sweep.json").write_text(json.dumps(earlier))
    assert fl.open_sweep(tmp_path).table().equals(found.table().drop(columns="local.lr (auto)"))


@pytest.mark.slow
def test_a_typed_rate_adds_nothing(tmp_path):
    found = fl.sweep(PRIVATE, {"local.lr": [0.01, 0.02]}, seeds=1, out=tmp_path, workers=1)
    assert [*found.table()] == ["local.lr", "mean", "std", "n", "failed"]
    assert not found.notes


def test_a_caption_gives_the_range_of_many_values():
    rates = {(str(a), str(b)): a * b / 100 for a in (1, 2, 3) for b in (1, 2, 3)}
    notes = automatic_notes({"local.lr": rates}, ["A", "B"])
    assert [*notes] == ["Automatic learning rate, by A and B: from 0.01 to 0.09."]
