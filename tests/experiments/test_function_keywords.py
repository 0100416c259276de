"""The keyword arguments of training and aggregation functions are settings with dotted paths."""

import asyncio
import gc
import json
import math
import pickle
from functools import partial
from typing import Annotated, Literal

import numpy as np
import pytest
import torch
from pydantic import Field
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.user_code import user_objects
from fedlab_widgets.experiments.paths import differences, value_at
from fedlab_widgets.runs.report.differences import differing, settings
from fedlab_widgets.studies.tune import candidates
from fedlab_widgets.widgets.state import run_changes
from fedlab_widgets.widgets.state.settings.numbers import is_whole, numbers_of

pytestmark = pytest.mark.slow

BASE = fl.Experiment(task="digits", partition=fl.IID(clients=2), net="logistic", rounds=1)


def train(model, loader, client, lr=0.1, epochs=1, *, smoothing=0.0):
    optimizer = torch.optim.SGD(model.parameters(), lr=lr)
    for _ in range(epochs):
        for x, y in loader:
            optimizer.zero_grad()
            nn.functional.cross_entropy(model(x), y, label_smoothing=smoothing).backward()
            optimizer.step()


def scaled(updates, weights, scale=1.0):
    return scale * weights @ updates


class Scaled:
    def __call__(self, updates, weights, scale=1.0):
        return scale * weights @ updates


def typed(model, loader, client=None, steps=2, mu: float = 0, flag=False, mode: Literal["a", "b"] = "a", clip=None,
          betas=(0.9, 0.99), share: Annotated[float, Field(le=1)] = 0.5, top: "int | None" = None, limit=math.inf,
          rate=0.1, batch=8, title="", loss=nn.functional.cross_entropy):
    return {"rate": rate, "batch": batch}


def weights_of(run):
    return nn.utils.parameters_to_vector(run.model().parameters())


def forget_functions():
    user_objects._RECENT.clear()
    user_objects._LISTED.clear()
    gc.collect()


@pytest.mark.parametrize("rule", [scaled, Scaled(), Scaled().__call__, partial(scaled, scale=np.float64(3)),
                                  lambda updates, weights, *, scale=1.0: scale * weights @ updates])
def test_a_keyword_reaches_any_callable(rule, tmp_path):
    swept = fl.run(BASE.changed(**{"aggregate": rule, "aggregate.scale": 0.5}), tmp_path / "a")
    fixed = fl.run(BASE.changed(aggregate=lambda updates, weights: 0.5 * weights @ updates), tmp_path / "b")
    assert torch.equal(weights_of(swept), weights_of(fixed))


@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.release)])
def test_sweep_equals_partial(workers, tmp_path):
    found = fl.sweep(BASE.changed(local=train), {"local.smoothing": [0.0, 0.5]}, seeds=1, out=tmp_path / "sweep",
                     workers=workers)
    alone = fl.run(BASE.changed(local=partial(train, smoothing=0.5)), tmp_path / "alone")
    assert found.data.loss[1] == alone.history.loss.iloc[-1] != found.data.loss[0]
    assert "smoothing = 0.5" in found.methods_text()


@pytest.mark.parametrize(("name", "given", "stored"), [
    ("steps", np.int64(3), 3), ("mu", 1, 1.0), ("flag", True, True), ("mode", "b", "b"), ("clip", 0.5, 0.5),
    ("clip", "max", "max"), ("clip", 2, 2), ("clip", [1, 2], (1, 2)), ("betas", [0.5, 0.6], (0.5, 0.6)),
    ("top", 3, 3), ("top", None, None), ("limit", 2, 2.0), ("rate", 0.3, 0.3)])
def test_values_survive_json_and_pickle(name, given, stored):
    e = BASE.changed(local=typed).changed(**{f"local.{name}": given}).changed(**{"local.batch": 4})
    for again in (e, fl.Experiment.from_json(e.to_json()), pickle.loads(pickle.dumps(e))):
        assert again == e and repr(value_at(again, f"local.{name}")) == repr(stored)


@pytest.mark.parametrize(("name", "value"), [
    ("steps", 1.5), ("mu", "much"), ("flag", 0.5), ("mode", "c"), ("clip", print), ("betas", 0.9),
    ("share", 2), ("top", "x"), ("mu", math.nan), ("loss", 1), ("client", 1), ("stepz", 1)])
def test_invalid_values_name_their_path(name, value):
    with pytest.raises(fl.BadInput, match=f"local.{name}") as error:
        BASE.changed(local=typed).changed(**{f"local.{name}": value})
    assert name != "stepz" or "steps, mu, flag" in str(error.value)
    with pytest.raises(fl.BadInput, match=name):
        fl.TrainingFunction.of(typed, **{name: value})


def test_json_has_only_keywords_that_were_set():
    e = BASE.changed(local=train)
    assert [*json.loads(e.to_json())["local"]] == ["part", "title", "sha256", "code_sha256", "batch"]
    assert e.local.lr == 0.1 and not hasattr(e.local, "momentum")
    one, other = {"local.lr": 0.2}, {"local.epochs": 2}
    assert e.changed(**one).changed(**other).to_json() == e.changed(**other).changed(**one).to_json()
    assert e.changed(**one) != e and e.changed(**one).local.sha256 == e.local.sha256


def test_a_saved_name_cannot_become_code():
    saved = json.loads(BASE.changed(local=train).to_json())
    saved["local"] |= {"sha256": "unknown", "a=1); print(b": 1}
    with pytest.raises(fl.BadInput):
        fl.Experiment.from_json(json.dumps(saved))


def test_fields_of_the_part_take_precedence(tmp_path):
    with pytest.warns(UserWarning, match="local.batch"):
        run = fl.run(BASE.changed(local=typed).changed(**{"local.batch": 64, "local.rate": 0.25}), tmp_path / "run")
    assert (run.history.train_batch.iloc[-1], run.history.train_rate.iloc[-1]) == (8, 0.25)


def test_equal_functions_stay_apart():
    def make():
        factor = [1.0]
        return factor, lambda updates, weights, scale=1.0: factor[0] * scale * weights @ updates

    (_, first), (_, second) = make(), make()
    e, _ = BASE.changed(aggregate=first), BASE.changed(aggregate=second)
    assert e.changed(**{"aggregate.scale": 2}).aggregate.value is first


def test_resume_with_the_function_passed_again(tmp_path):
    def make():
        return lambda updates, weights, resumed=(1.0,): resumed[0] * weights @ updates

    fl.run(BASE.changed(aggregate=fl.AggregationFunction.of(make(), resumed=[0.5])), tmp_path / "run")
    forget_functions()
    run = fl.open_run(tmp_path / "run")
    assert not run.experiment.aggregate.available and run.experiment.aggregate.resumed == (0.5,)
    with pytest.raises(fl.BadInput, match="resumed"), pytest.warns(UserWarning):
        run.resume(rounds=2, aggregate=scaled, strict=False)
    run = run.resume(rounds=2, aggregate=make())
    whole = fl.run(BASE.changed(aggregate=partial(scaled, scale=0.5), rounds=2), tmp_path / "whole")
    assert torch.equal(weights_of(run), weights_of(whole))


def test_python_code_and_differences():
    e = BASE.changed(local=train, aggregate=scaled)
    other = e.changed(**{"local.smoothing": 0.5, "aggregate.scale": 0.0})
    exec(other.to_python(), names := {"train": train, "scaled": scaled})
    assert names["experiment"] == other
    assert dict(differences(other.local, e.local, "local")) == {"local.smoothing": 0.0}
    assert differing([settings(json.loads(each.to_json())) for each in (e, other)]) == [
        "local.smoothing", "aggregate.scale"]
    assert "0.5" in run_changes.relation(e, other).text
    assert {"local.lr", "aggregate.scale"} <= {*numbers_of(other)} and not is_whole(other, "local.lr")


def test_tuning_varies_lr_and_epochs():
    tried = candidates(BASE.changed(local=train))
    assert tried[0] == {"local.lr": 0.1, "local.epochs": 1}
    assert len({each["local.lr"] for each in tried}) > 2 < len({each["local.epochs"] for each in tried})
    assert not any(trial.problem for trial in fl.tune(BASE.changed(local=train), 60, fixed=("local.epochs",)).trials)


def test_fine_tuning_sets_lr_and_epochs(tmp_path):
    e = BASE.changed(local=train, personalise=fl.FineTune(scale=1e-9))
    idle, tuned = (fl.run(e.changed(**{"personalise.scale": scale}), tmp_path / str(scale)) for scale in (1e-9, 5))
    assert tuned.history.mean_client.iloc[-1] > idle.history.mean_client.iloc[-1]


def test_the_form_has_a_control_for_each_keyword(tmp_path):
    lab = fl.Lab(BASE.changed(local=typed), tmp_path, name=str(tmp_path))
    try:
        lab.bar.speed.value = 0.0
        lab.form.field("local.rate").control.value = 0.25
        lab.form.field("local.clip").control.value = "0.5"
        assert lab.experiment.local.keywords == {"clip": 0.5, "rate": 0.25}
        lab.start()
        assert asyncio.run(lab.wait(120)).history.train_rate.iloc[-1] == 0.25
    finally:
        lab.retire()
