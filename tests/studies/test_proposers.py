"""Proposers: what they are told, and what may run."""

import json

import pytest
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.studies import proposers, tune

from ..tiny_language import tiny_model

START = fl.Experiment(task=fl.Points(rows=100), partition=fl.IID(clients=2), rounds=2)
SPACE, URL = {"local.batch": range(1, 1001)}, "http://127.0.0.1/mock"


@pytest.fixture
def log(monkeypatch):
    """The settings that ran. Validation is best at a batch size of 700, where the test score is worst."""
    ran = []

    def trial(e, settings, rounds, *_):
        ran.append(settings)
        distance = abs(settings.get("local.batch", 0) - 700)
        return tune.Trial(settings, rounds, -distance, score=distance)

    monkeypatch.setattr(tune, "_trial", trial)
    return ran


@pytest.fixture
def says(monkeypatch):
    def script(*answers):
        def complete(address, messages, timeout):
            prompts.append(messages[-1]["content"])
            if len(prompts) > len(answers):
                raise fl.BadInput("unreachable")
            return answers[len(prompts) - 1]

        prompts = []
        monkeypatch.setattr(proposers, "complete", complete)
        return prompts

    return script


def test_a_model_reads_validation_scores_and_its_proposal_is_shown_before_it_runs(log, says):
    prompts = says('Try ```{"local.batch": 699}```', '{"local.batch": 700.0}')
    found = fl.tune(START, 600, proposer=URL, space=SPACE, trials=5, show=log.append)
    assert found.experiment == START.changed(**{"local.batch": 700}) and found.rejected == ()
    assert [json.loads(line[line.index("{"):]) for line in log[1::2]] == log[2::2]
    told = [line.split(" score ") for line in prompts[1].splitlines() if line.startswith("{")]
    assert [(json.loads(settings), float(score)) for settings, score in told] == [
        (t.settings, t.held_out) for t in sorted(found.trials[:-1], key=lambda t: t.held_out)]


def test_a_model_without_a_usable_answer_is_random_search(log, says):
    says("print(1)", '{"local.batch": 1001}', '{"local.batch": "2 + 2"}', '{"local.batch": 5, "rounds": 9}', "{}",
         '{"local.batch": 32}')
    found, chance = (fl.tune(START, 600, proposer=name, space=SPACE, trials=10) for name in (URL, "random"))
    assert [why for why, _ in found.rejected] == ["invalid"] * 5 + ["repeated", "no answer"]
    assert repr(found.trials) == repr(chance.trials) and len(found.trials) == 11 and found.summary()
    with pytest.raises(fl.BadInput):   # it never answered
        fl.tune(START, 600, proposer=URL, space=SPACE)


@pytest.mark.slow
def test_a_local_model_proposes_only_untried_settings(log, tmp_path):
    pytest.importorskip("transformers")
    tiny_model(tmp_path / "model", positions=1024)   # untrained, so on its own it would never write JSON
    space = {"local.batch": [1, 10, 100], "local.lr": [0.1, 0.15]}
    found = fl.tune(START, 600, proposer=str(tmp_path / "model"), space=space)
    assert found.rejected == () and len({tuple(settings.values()) for settings in log[1:]}) == 6


@pytest.mark.slow
@pytest.mark.parametrize("sign", [1, -1])
def test_tpe_moves_towards_better_scores(log, sign, monkeypatch):
    pytest.importorskip("optuna")
    monkeypatch.setattr(tune.PrimaryMetric, "sign", sign)
    found = fl.tune(START, 600, proposer="tpe", space=SPACE, trials=30)
    distance = sorted(trial.score for trial in found.trials[-15:])[7]   # the median of uniform draws is 250
    assert distance < 175 if sign == 1 else distance > 500
    assert len({settings["local.batch"] for settings in log}) == 31


def test_the_default_space_has_depths_and_is_exhausted_once(log):
    fl.tune(START, 600, proposer="random", fixed=("local",))
    assert sorted(s["net.hidden"] for s in log) == [(32,), (32, 32), (64,), (64, 64), (128,), (128, 128)]


@pytest.mark.slow
def test_a_users_architecture_scores_as_in_a_run_and_a_broken_one_fails_alone(tmp_path):
    nets = {"own": nn.Sequential(nn.Linear(2, 8), nn.BatchNorm1d(8), nn.Linear(8, 2)), "broken": nn.Linear(5, 2)}
    found = fl.tune(START, 600, proposer="random", space={"net": nets}, tune_seeds=1)
    own, broken = (next(t for t in found.trials if t.settings["net"] is net) for net in nets.values())
    run = fl.run(START.changed(net=nets["own"], seed=1000), tmp_path / "run", progress=False)
    assert own.held_out == run.history.mean_client.iloc[-1] and broken.problem
    assert len(repr(found).splitlines()) == 5 and found.html()


@pytest.mark.parametrize("bad", [
    {"proposer": "tep"}, {"proposer": None, "trials": 3}, {"trials": 0}, {"space": {}}, {"space": {"colour": [1]}},
    {"space": {"rounds": [1]}}, {"space": {"local.lr": 0.1}}, {"space": {"net": [fl.MLP()]}},
    {"space": SPACE, "fixed": ("net",)}])
def test_bad_arguments_run_nothing(log, bad):
    with pytest.raises(fl.BadInput):
        fl.tune(START, **{"proposer": "random"} | bad)
    assert log == []
