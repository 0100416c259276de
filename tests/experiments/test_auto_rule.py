"""The values that "auto" gives an optimiser. `tests/panel` measures how well they train."""

from functools import cache

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn.datasets import load_breast_cancer

import fedlab_widgets as fl
from fedlab_widgets.core.data.public_sizes import Sizes
from fedlab_widgets.core.spec.part import built_in_name
from fedlab_widgets.widgets.state.run_changes import relation
from fedlab_widgets.widgets.state.settings.setting_chips import without
from tests.runs.test_run_list import run_names


def samples(count, *shape, seed=0):
    return np.random.default_rng(seed).normal(size=(count, *shape)).astype("float32")


@cache
def table(rows, features, seed=0, **options):
    frame = pd.DataFrame(samples(rows, features, seed=seed)).add_prefix("x")
    return fl.from_frame(frame.assign(y=frame.index % 2), "y", **options)


def numbers(e):
    optimiser = e.local.optimiser_in_force
    return optimiser.epochs, optimiser.lr, optimiser.weight_decay


def private(e, epsilon=1, **privacy):
    return e.changed(local=e.local.private(epsilon, **privacy))


def test_the_values_follow_the_sizes_and_what_is_trained():
    images = fl.from_arrays(samples(100, 1, 50, 50), np.arange(100) % 10)
    expected = [
        ({}, (1, 0.1, 0)),
        ({"task": fl.MNIST()}, (1, 0.1, 0)),
        ({"task": fl.Parkinsons()}, (1, 0.1, 0)),
        ({"task": table(2000, 4)}, (5, 0.1, 0)),
        ({"task": table(500, 24)}, (20, 0.1, 0.025)),
        ({"task": table(500, 24), "local": fl.SGD(lr=0.1)}, (20, 0.1, 0)),
        ({"task": table(100, 40)}, (20, 0.1, 0.05)),
        ({"task": fl.from_arrays(samples(100, 40), np.arange(100) % 2)}, (20, 0.1, 0)),
        ({"task": fl.from_arrays(samples(100, 30), samples(100))}, (20, 0.1, 0)),
        ({"task": fl.from_arrays(samples(100, 30), samples(100), scale_targets=False)}, (20, 0.02, 0)),
        ({"task": images}, (4, 0.04, 0)),
        ({"task": images, "net": fl.CNN()}, (1, 0.1, 0)),
        ({"task": images, "net": fl.Pretrained(torch.nn.Flatten())}, (20, 0.5, 0)),
    ]
    assert [numbers(fl.Experiment(**fields)) for fields, _ in expected] == [values for _, values in expected]


def stations():
    """Ten days' temperatures and the next, at stations with different climates. Unclipped SGD diverges on them."""
    station = np.arange(200) // 20
    days = 8 * samples(10, 1)[station] + samples(200, 11, seed=1).cumsum(1)
    return fl.from_arrays(days[:, :10] / days.std(), days[:, 10], client=station)


def test_a_regression_is_clipped_unless_a_choice_says_otherwise():
    e = fl.Experiment(task=stations())
    expected = [
        ({}, 1),
        ({"method": fl.SCAFFOLD()}, 1),
        ({"method": fl.FedRep()}, 1),
        ({"local": fl.OrderedDropout()}, 1),
        ({"local": e.local.private()}, 5),
        ({"local.clip": 3}, 3),
        ({"local.clip": None}, None),
        ({"local.clip": None, "method": fl.FedRep()}, None),
        ({"lr": 0.1}, None),
        ({"local": fl.Adam()}, None),
        ({"task": fl.Digits()}, None),
    ]
    for changes, clip in expected:
        changed = e.changed(**changes)
        saved = fl.Experiment.from_json(changed.to_json())
        assert saved == changed and repr(saved.local) == repr(changed.local)
        assert saved.changed(task=changed.task).local.optimiser_in_force.clip == clip, changes


def test_the_default_regression_equals_clipped_pytorch_and_learns(tmp_path):
    x, y = torch.tensor(samples(20, 1).repeat(30, 1)), torch.tensor(samples(20))
    model = torch.nn.Linear(30, 1)
    e = fl.Experiment(task=fl.from_arrays(x, y, test=(x + 1, y), validation=0), net=model, rounds=1)
    run = fl.run(e.changed(partition=fl.IID(clients=1), epochs=3), tmp_path / "one")
    optimiser = torch.optim.SGD(model.parameters(), lr=0.1)
    for _ in range(3):
        optimiser.zero_grad()
        torch.nn.functional.mse_loss(model(x)[:, 0], (y - y.mean()) / y.std(correction=0)).backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1)
        optimiser.step()
    torch.testing.assert_close(run._model_as_trained().weight, model.weight)
    assert fl.run(fl.Experiment(task=stations(), net=fl.Logistic(), rounds=5), tmp_path / "all").reported["r2"] > 0.85


def test_the_private_rate_falls_as_the_noise_rises():
    e = private(fl.Experiment(task=table(2000, 4)))
    weighted = table(2000, 4, loss=torch.nn.CrossEntropyLoss(weight=torch.tensor([1.0, 3.0])))
    halving = [{"local.clip": 10}, {"rounds": 60}, {"task": weighted}, {"local.epochs": 2}, {"local.epsilon": 0.47}]
    assert e.local.epochs == 1
    for changes in halving:
        assert e.changed(**changes).local.lr == pytest.approx(e.local.lr / 2, rel=0.06), changes
    for changes in ({"local.noise_multiplier": 0}, {"method": fl.LocalOnly()}):
        assert numbers(e.changed(**changes)) == (5, 0.1, 0)
    assert numbers(e.changed(task=table(2000, 4, seed=1))) == numbers(e)
    assert numbers(e.changed(**{"local.lr": 1e-4})) == (1, 1e-4, 0)


def test_persons_count_in_the_place_of_samples():
    x, y = samples(1200, 4), np.arange(1200) % 2
    visits = fl.Experiment(task=fl.from_arrays(x, y, split_by_id=np.arange(1200) // 12))
    single = fl.Experiment(task=fl.from_arrays(x[:100], y[:100]))
    assert numbers(private(visits)) == numbers(private(single)) != numbers(private(visits, unit="sample"))


@pytest.mark.slow
@pytest.mark.parametrize("method", [fl.FedProx(), fl.FedLC(), fl.FedRep(), fl.IFCA()], ids=repr)
def test_a_method_trains_with_the_values_of_its_setting(method):
    for local in (fl.SGD(), fl.SGD(weight_decay=0), fl.SGD(lr=0.3), fl.AdamW()):
        setting = fl.Experiment(task=table(100, 40), local=local)
        e = fl.Experiment(local=local, method=method).changed(task=setting.task)
        assert numbers(e) == numbers(setting)
        assert e == setting.changed(method=method) == fl.Experiment.from_json(e.to_json())
        assert numbers(e.changed(task=fl.Adult())) == numbers(fl.Experiment(local=local))


def test_a_chosen_weight_decay_of_zero_survives_saving():
    e = fl.Experiment(task=table(100, 40), local=fl.PrivateSGD(weight_decay=0))
    assert fl.Experiment.from_json(e.to_json()).changed(**{"local.epsilon": 1}).local.weight_decay == 0


def test_adam_and_adamw_differ_only_in_their_weight_decay():
    texts = fl.Austen()
    for task, work in ((table(2000, 4), (5, None)), (texts, (None, 30))):
        for local in (fl.Adam(), fl.AdamW(), fl.AdamW().private(), fl.PrivateSGD(rule="adam")):
            found = fl.Experiment(task=texts, local=local).changed(task=task).local
            assert (found.epochs, found.steps, found.keep) == (*work, False)
    assert dict(fl.AdamW(weight_decay=0)) == dict(fl.Adam())


@pytest.mark.parametrize("adam", [fl.Adam, fl.AdamW])
def test_the_rate_of_adam_rises_only_where_noise_shortens_its_steps(adam):
    plain = fl.Experiment(task=table(2000, 4), local=adam())
    e = private(plain)
    assert e.local.lr == 0.024  # 0.2 / sqrt(675 steps / 10 clients)
    assert e.changed(**{"local.noise_multiplier": 0.64}).local.lr == 0.01  # SGD's 0.1, times 0.64 * 5 / 32
    assert e.changed(method=fl.FedProx()).local.lr == e.local.lr
    unchanged = [
        plain,
        private(plain.changed(local=adam(lr=1e-3))),
        e.changed(**{"local.noise_multiplier": 0}),
        e.changed(task=fl.Austen(), net=fl.AustenTransformer()),
        e.changed(task=fl.Austen(), net=fl.LoRA(of=fl.AustenTransformer())),
    ]
    assert {each.local.lr for each in unchanged} == {1e-3}
    untrained = [e.changed(task=fl.Austen()), e.changed(task=fl.MNIST(), net=fl.CNN())]
    assert min(each.local.lr for each in untrained) > 4e-3


def test_a_head_with_few_classes_tolerates_less_noise():
    tasks = [fl.from_arrays(samples(100, 1, 4, 4), np.arange(100) % classes) for classes in (2, 4, 8)]
    head = fl.Pretrained(torch.nn.Flatten())
    two, four, eight = (private(fl.Experiment(task=task, net=head)).local.lr for task in tasks)
    assert four == eight == pytest.approx(2 * two, rel=0.06)


def test_a_saved_automatic_rate_stays_until_the_noise_changes():
    e = private(fl.Experiment(task=fl.Digits()), 3)
    saved = fl.Experiment.from_json(e.to_json().replace(str(e.local.lr), "0.077"))
    assert saved.changed(seed=1).local.lr == 0.077
    assert saved.changed(**{"local.epsilon": 1}) == private(e, 1)


def test_a_number_that_follows_a_choice_is_shown_but_is_no_choice():
    loose, strict = (private(fl.Experiment(task=fl.Digits()), epsilon) for epsilon in (3, 1))
    found = relation(loose, strict)
    assert found.distance == relation(fl.Experiment(task=fl.Digits()), strict).distance == 1
    assert str(strict.local.lr) in found.cause
    assert run_names([loose, strict]) == run_names([e.changed(**{"local.lr": 0.1}) for e in (loose, strict)])


def test_the_lab_can_reset_a_chosen_rate_that_equals_the_usual_one():
    e = private(fl.Experiment(task=fl.Digits()))
    assert without(e.changed(**{"local.lr": 0.1}), "local.lr") == e


@pytest.mark.slow
@pytest.mark.parametrize("noise", [{"epsilon": 0.1}, {"noise_multiplier": 50}], ids=str)
@pytest.mark.filterwarnings("ignore:ε treats as public")
@pytest.mark.filterwarnings("ignore:ε covers this branch")
@pytest.mark.filterwarnings("ignore:local.epsilon = 0.1 is the budget for 2 rounds")
def test_a_run_that_continues_keeps_its_numbers(noise, tmp_path):
    e = fl.Experiment(task=table(100, 40), local=fl.PrivateSGD(**noise), partition=fl.IID(clients=2), rounds=2)
    e = e.changed(secret_noise=False)
    run = fl.run(e, tmp_path / "run")
    assert numbers(e.changed(rounds=4)) != numbers(e)
    assert numbers(run.branch(round=1, out=tmp_path / "branch", **{"local.clip": 1}).experiment) == numbers(e)
    if "noise_multiplier" in noise:  # a target allows no further rounds
        assert numbers(run.resume(rounds=4).experiment) == numbers(e)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:ε treats as public")
def test_the_private_default_learns_a_small_table(tmp_path):
    e = fl.Experiment(task=fl.from_frame(load_breast_cancer(as_frame=True).frame, "target"))
    before, after = fl.run(e, tmp_path / "plain"), fl.run(private(e, 3), tmp_path / "private")
    assert after.reported["loss"] < np.log(2) / 2
    assert {"local.lr", "local.epochs"} < fl.difference(before, after).changes.keys()


@pytest.mark.slow
def test_named_datasets_state_their_sizes():
    tasks = [cls() for cls in fl.catalogue("task").values() if built_in_name(cls) and not hasattr(cls, "download")]
    stating = [task for task in tasks if task._sizes() != Sizes()]
    assert len(stating) > 10
    for task in stating:
        sizes, data = task._sizes(), task.load()
        assert sizes.samples == pytest.approx(len(data.y) * (1 - data.validation), rel=0.15), task
        assert (sizes.shape, sizes.classes) == (data.x.shape[1:], max(data.outputs, 2)), task
        assert sizes.clients == (0 if data.client is None else len(data.client.unique())), task
