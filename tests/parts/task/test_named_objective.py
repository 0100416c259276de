"""The named datasets take `loss=` and `metrics=`, which mean what they mean for the user's own data."""

import subprocess
import sys

import pytest
import torch
from sklearn.metrics import mean_absolute_error, recall_score, roc_auc_score
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.experiments.supplied import hidden_fields

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
WEIGHTED = nn.CrossEntropyLoss(weight=torch.tensor([1.0, 4.0]))


def focal(outputs, targets):
    losses = nn.functional.cross_entropy(outputs, targets, reduction="none")
    return ((1 - (-losses).exp()) ** 2 * losses).mean()


@pytest.mark.parametrize(
    ("dataset", "loss"), [(fl.HeartDisease, WEIGHTED), (fl.HeartDisease, focal), (fl.Parkinsons, nn.L1Loss())]
)
def test_a_step_follows_the_loss_as_in_plain_pytorch(dataset, loss):
    task = dataset(loss=loss)
    model = nn.Linear(task.load().x.shape[1], task.load().outputs)
    local = fl.SGD(lr=0.5, steps=1, batch=None)
    e = fl.Experiment(task=task, net=model, partition=fl.IID(clients=1), local=local, rounds=1)
    trained = fl.run(e, progress=False)._model_as_trained()
    x, y = e.client_data(0)
    loss(model(x).squeeze(1), y).backward()
    torch.testing.assert_close(trained.weight, model.weight - 0.5 * model.weight.grad)


def test_metrics_equal_those_of_scikit_learn_and_change_no_weight():
    tasks = fl.HeartDisease(metrics=["auc", "recall"]), fl.HeartDisease(), fl.Parkinsons(metrics="mae")
    scored, plain, regression = (fl.run(fl.Experiment(task=task, rounds=2), progress=False) for task in tasks)
    data = tasks[0].load()
    scores = scored.model()(data.test_x).detach().softmax(1)[:, 1]
    assert scored.reported["auc"] == pytest.approx(roc_auc_score(data.test_y, scores))
    assert scored.reported["recall"] == pytest.approx(recall_score(data.test_y, scores > 0.5))
    assert torch.equal(scored.model()(data.test_x), plain.model()(data.test_x))
    data = tasks[2].load()
    points = data.test_y * data.target_std[0] + data.target_mean[0]
    assert regression.reported["mae"] == pytest.approx(mean_absolute_error(points, regression.predict(data.test_x)))


def test_class_weights_under_dp_sgd_train_as_they_do_on_arrays():
    data = fl.HeartDisease().load()
    arrays = fl.from_arrays(data.x, data.y, client=data.client, test=(data.test_x, data.test_y), loss=WEIGHTED)
    local = fl.SGD(lr=0.1, epochs=1).private(epsilon=3, secret_noise=False)
    settings = {"local": local, "rounds": 2, "evaluate": fl.Evaluation(validation=0)}
    runs = [
        fl.run(fl.Experiment(task=task, **settings), progress=False)
        for task in (fl.HeartDisease(loss=WEIGHTED), arrays)
    ]
    torch.testing.assert_close(*(run.model().state_dict() for run in runs))


def test_code_and_json_give_the_same_experiment_and_forms_stay_as_they_are():
    task = fl.Adult(loss=focal, metrics=["f1", "auc"])
    e = fl.Experiment(task=task).changed(**{"task.sensitive": "race"})
    variables = {"task": task}
    exec(e.to_python(), variables)
    assert variables["experiment"] == e == fl.Experiment.from_json(e.to_json())
    assert fl.Adult().model_dump() == {"part": "adult", "sensitive": "sex", "withhold": True}
    assert fl.Adult.model_fields.keys() - {*hidden_fields(fl.Adult)} == {"sensitive", "withhold"}


def test_another_process_predicts_and_resumes(tmp_path):
    task = fl.HeartDisease(loss=WEIGHTED)
    fl.run(fl.Experiment(task=task, rounds=1), tmp_path / "run", progress=False)
    script = f"""
import torch, fedlab_widgets as fl
task = fl.HeartDisease(loss=torch.nn.CrossEntropyLoss(weight=torch.tensor([1.0, 4.0])))
run = fl.open_run({str(tmp_path / "run")!r})
run.resume(rounds=2, task=task, progress=False)
print(run.predict(task.load().test_x).sum())
"""
    printed = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout
    assert int(printed) == fl.run(fl.Experiment(task=task, rounds=2), progress=False).predict(task.load().test_x).sum()


def test_bad_arguments_are_refused(refused):
    refused(lambda: fl.Adult(metrics=["rmse"]), "rmse")
    refused(lambda: fl.Parkinsons(metrics="auc"), "auc")
    refused(lambda: fl.Digits(loss=nn.MSELoss), "loss")
