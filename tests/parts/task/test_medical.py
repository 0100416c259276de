"""The shipped heart disease and Parkinsons data, against counts from their sources."""

import numpy as np
import pytest
import torch

import fedlab_widgets as fl


@pytest.mark.slow
def test_heart_disease_has_flambys_740_records_in_four_hospitals(tmp_path):
    data = fl.HeartDisease().load()
    assert data.client_names == ("Cleveland", "Hungary", "Switzerland", "Long Beach VA")
    assert data.client.bincount().tolist() == [n - n // 5 for n in (303, 261, 46, 130)]
    assert len(data.y) + len(data.test_y) == 740 and data.x.shape[1] == 14 and "sex" not in data.features
    assert (data.x[data.client == 2, data.features.index("chol")] == 0).all(), "Switzerland recorded none"
    assert "sex" in fl.HeartDisease(withhold=False).load().features
    run = fl.run(fl.Experiment(task=fl.HeartDisease(), net="logistic", rounds=10), tmp_path / "run", progress=False)
    assert len(run.clients) == 4 and run.history.accuracy.iloc[-1] > 0.72


@pytest.mark.parametrize("score, first", [("total", 34.398), ("motor", 28.199)])
def test_parkinsons_is_a_regression_by_patient(score, first):
    data = fl.Parkinsons(score=score).load()
    assert len(data.y) + len(data.test_y) == 5875 and len(data.client_names) == 42 and data.x.shape[1] == 18
    assert not any("UPDRS" in name for name in data.features)
    assert data.y[0] * data.target_std[0] + data.target_mean[0] == pytest.approx(first)
    assert data.test_x[:, data.features.index("test_time")].mean() > 1, "the latest recordings"


@pytest.mark.slow
def test_parkinsons_is_predicted_in_updrs_points(tmp_path):
    task = fl.Parkinsons()
    data = task.load()
    run = fl.run(fl.Experiment(task=task, rounds=1), tmp_path / "run", progress=False)
    error = run.predict(data.test_x) - (data.test_y.numpy() * data.target_std[0] + data.target_mean[0])
    assert np.sqrt((error ** 2).mean()) == pytest.approx(run.history.rmse.iloc[-1], rel=1e-4)
    assert torch.equal(task.load().x, data.x)


def test_methods_for_classes_refuse_parkinsons(refused):
    refused(lambda: fl.Experiment(task="parkinsons", attack="label_flip"), "LabelFlip", "regression")
