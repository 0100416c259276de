"""A run that would not follow its settings is refused, unless it is stored or another row of its sweep follows them."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.experiments.no_effect import ineffective
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.runs.store.run_folder import RunFolder

BASE = fl.Experiment(
    task=fl.TwoGaussians(rows=200),
    partition=fl.IID(clients=4),
    net=fl.Logistic(),
    local=fl.SGD(lr=0.1, epochs=1),
    rounds=2,
    evaluate=fl.Evaluation(readings="accuracy"),
)
DECAYING = BASE.changed(local__lr_decay=0.5)
IDLE = {"attack": fl.SignFlip(malicious=(1, 3)), "schedule.clients": (0, 1, 2)}
REFUSED = [
    ("local.lr_decay", {"local.lr_decay": 0.5}),
    ("local.lr_decay", {"local.lr_decay": 0.5, "method": fl.FedNTD()}),
    ("local.keep_momentum", {"local.keep_momentum": True}),
    ("aggregate.cap", {"aggregate.cap": 7}),
    ("evaluate.min_delta", {"evaluate.min_delta": 0.1}),
    ("evaluate.adapt_lr", {"evaluate.adapt_lr": 0.2}),
    ("attack.malicious", {"attack": fl.SignFlip(malicious=0.1)}),
    ("attack.malicious", IDLE),
    ("schedule.sampler.m", {"clients_per_round": 5}),
    ("schedule.sampler.m", {"clients_per_round": 4, "schedule.clients": (0, 1)}),
    ("schedule.sampler.m", {"schedule.sampler": fl.BySize(m=5)}),
]


def refused_paths(train):
    with pytest.raises(fl.BadInput) as caught:
        train()
    return [problem.paths[0] for problem in caught.value.problems]


@pytest.mark.parametrize(("path", "changes"), REFUSED)
def test_it_is_refused_before_training_and_its_fix_runs(path, changes, tmp_path):
    e = BASE.changed(**changes)
    assert fl.Experiment.from_json(e.to_json()) == e
    for train in (lambda: fl.run(e, tmp_path / "run"), lambda: fl.steps(e, tmp_path / "run"), lambda: fl.stream(e)):
        assert refused_paths(train) == [path]
    with pytest.raises(fl.BadInput, match=path):
        fl.sweep(e, {"local.lr": [0.1, 0.2]}, out=tmp_path / "sweep")
    assert not [*tmp_path.iterdir()]
    [problem] = e.problems()
    assert e.changed(**problem.changes[0]).problems() == []


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize(
    "changes",
    [
        {"attack": fl.SignFlip(malicious=0)},
        {"attack": fl.SignFlip(malicious_count=0)},
        {"method": fl.FedProx(mu=0), "local.batch": 8},
        {"server": fl.ServerMomentum(beta=0)},
        {"clients_per_round": 4},
    ],
)
def test_a_typed_zero_is_valid_and_equals_fedavg(changes, tmp_path):
    runs = [fl.run(BASE.changed(local__batch=8).changed(**each), progress=False, out=tmp_path / name)
            for name, each in (("plain", {}), ("zero", changes))]  # fmt: skip
    assert runs[1].history.loss.tolist() == pytest.approx(runs[0].history.loss.tolist(), rel=1e-5)


def test_no_recipe_has_an_ineffective_setting():
    found = {name: [*ineffective(entry.experiment, entry.experiment.stated_clients)] for name, entry in BOOK.items()}
    assert {name: problems for name, problems in found.items() if problems} == {}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("e", "axes", "tune"),
    [
        (DECAYING, {"local.schedule": ["constant", "exponential"]}, None),
        (BASE, {"local.schedule": ["constant", "exponential"], "local.lr_decay": [0.5, 0.9]}, None),
        (BASE, {"local.schedule": ["constant", "exponential"]}, {"local.lr_decay": [0.5, 0.9]}),
        (DECAYING, {"local.lr": [0.1]}, {"local.schedule": ["constant", "exponential"]}),
        (BASE.changed(schedule__slow_factor=9), {"schedule.slow": [0, 0.5]}, None),
        (BASE.changed(**IDLE), {"schedule.clients": {"all": None, "honest": (0, 2)}}, None),
        (
            BASE.changed(attack=fl.SignFlip(), clients_per_round=3),
            {"method": [fl.FedAvg(), fl.Centralised(), fl.LocalOnly()], "attack.malicious": [0, 0.25]},
            None,
        ),
    ],
)
def test_the_rows_of_a_sweep_share_what_one_of_them_uses(e, axes, tune, tmp_path):
    found = fl.sweep(e, axes, seeds=1, out=tmp_path / "sweep", tune=tune, progress=False)
    assert {*found.data.status} == {"finished"}


@pytest.mark.parametrize(
    ("e", "axes", "tune"),
    [
        (BASE, {"local.lr_decay": [0.5, 0.9]}, None),
        (BASE, {"local.lr": [0.1]}, {"local.lr_decay": [0.5, 0.9]}),
        (BASE, {"clients_per_round": [2, 8]}, None),
        (BASE.changed(attack=fl.SignFlip(malicious=0.2)), {"partition.clients": [2, 5]}, None),
    ],
)
def test_a_row_that_is_not_what_its_name_says_is_refused(e, axes, tune, tmp_path):
    with pytest.raises(fl.BadInput, match="lr_decay|clients_per_round|malicious"):
        fl.sweep(e, axes, seeds=1, out=tmp_path / "sweep", tune=tune, progress=False)


def test_a_search_needs_the_switch_of_what_it_varies():
    space = {"local.lr_decay": [0.5, 0.9]}
    assert refused_paths(lambda: fl.tune(BASE, proposer="random", space=space)) == ["local.lr_decay"]
    space["local.schedule"] = ["constant", "exponential"]
    assert not any(trial.problem for trial in fl.tune(DECAYING, proposer="random", space=space, trials=2).trials)


def test_a_stored_run_resumes_and_a_branch_answers_only_for_its_changes(tmp_path):
    folder = RunFolder.create(tmp_path / "run", DECAYING.changed(clients_per_round=9))
    run = fl.open_run(folder.path).resume(progress=False)
    assert len(run.resume(rounds=3, progress=False).rows) == 3 and run.model() is not None
    assert run.branch(1, out=tmp_path / "branch", local__lr=0.2, progress=False).status == "finished"
    assert refused_paths(lambda: run.branch(1, out=tmp_path / "other", local__lr_decay=0.7)) == ["local.lr_decay"]


def test_a_loss_with_parameters_and_a_metric_without_direction_are_refused(refused):
    class Scaled(nn.Module):
        def __init__(self):
            super().__init__()
            self.scale = nn.Parameter(torch.ones(()))

        def forward(self, outputs, targets):
            return nn.functional.cross_entropy(self.scale * outputs, targets)

    def mine(y_true, y_pred):
        return 0.0

    x, y = torch.arange(80.0).view(40, 2) / 80, torch.arange(40) % 2
    refused(lambda: fl.from_arrays(x, y, loss=Scaled()), "requires_grad_")
    refused(lambda: fl.from_arrays(x, y, metrics=[mine]), "higher_is_better")
    task = fl.from_arrays(x, y, loss=Scaled().requires_grad_(False), metrics=[mine], higher_is_better=False)
    assert task.higher_is_better is False


def test_there_is_no_best_model_without_a_defined_metric(tmp_path, refused):
    x, y = torch.arange(80.0).view(40, 2) / 80, torch.arange(40) % 2
    task = fl.from_arrays(x, y, metrics={"mine": lambda y_true, y_pred: float("nan")}, higher_is_better=True)
    run = fl.run(BASE.changed(task=task, evaluate__keep_best=True), tmp_path / "run", progress=False)
    refused(lambda: run.model(best=True), "best = True")
    assert len(run.predict(x)) == len(x)


@pytest.mark.parametrize("persistent", [True, False])
def test_a_buffer_is_not_reset_silently(persistent, tmp_path, refused):
    net = nn.Linear(2, 2)
    net.register_buffer("seen", torch.zeros(()), persistent=persistent)

    def train(model, loader, client):
        model.seen += 1
        for x, y in loader:
            nn.functional.cross_entropy(model(x), y).backward()
            torch.optim.SGD(model.parameters(), lr=0.1).step()

    task = fl.from_arrays(torch.arange(80.0).view(40, 2) / 80, torch.arange(40) % 2)
    e = BASE.changed(task=task, net=net, local=train)
    if persistent:
        refused(lambda: fl.run(e, tmp_path / "run", progress=False), "seen")
    else:
        assert fl.run(e, tmp_path / "run", progress=False).status == "finished"
