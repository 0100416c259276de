"""Callbacks, stepping, early stopping, the best model, extending a run, and edits between runs."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, Started
from fedlab_widgets.engine.metrics.early_stopping import Monitor

from ..engine.architectures import FUNCTIONS, experiment, mlp


@pytest.mark.slow
def test_on_round_sees_metrics_model_and_updates_and_changes_nothing(tmp_path, same_bits):
    e, seen = experiment("batch norm and dropout"), []

    def look(result):
        seen.append((result, {name: p.clone() for name, p in result.model.named_parameters()}))
        result.model[0].weight.data.zero_()
        return "not a request to stop"

    with pytest.warns(UserWarning, match="0.weight of result.model was changed"):
        run = fl.run(e, tmp_path / "watched", on_round=look)
    (_, before), (second, after) = seen
    assert (second.round, second.clients) == (2, [0, 1, 2]) and second.updates.keys() == after.keys()
    for name, updates in second.updates.items():
        torch.testing.assert_close(before[name] + torch.tensordot(second.weights, updates, 1), after[name])
    assert all(second.metrics[name] == run.rows[1][name] for name in ("accuracy", "loss", "bytes_up", "train_loss"))
    assert same_bits(run.path, fl.run(e, tmp_path / "alone").path)
    *_, stepped = fl.steps(e, tmp_path / "stepped")
    torch.testing.assert_close(stepped.updates, second.updates, atol=0, rtol=0)


@pytest.mark.slow
@pytest.mark.parametrize("way", ["return", "tensor", "stop", "raise", "break"])
def test_a_stopped_run_has_a_checkpoint_and_resumes(way, six_rounds, whole, tmp_path, same_bits, facts):
    out, callbacks = tmp_path / "run", {"return": lambda r: r.round == 2, "stop": lambda r: r.round == 2 and r.stop(),
                                        "tensor": lambda r: torch.tensor(r.round) > 1}
    if way == "break":
        for result in fl.steps(six_rounds, out):
            if result.round == 2:
                break
    elif way == "raise":
        with pytest.raises(ZeroDivisionError, match="in on_round in round 2"):
            fl.run(six_rounds, out, on_round=lambda r: 1 / (2 - r.round))
    else:
        fl.run(six_rounds, out, on_round=callbacks[way])
    run, rounds = fl.open_run(out), []
    assert run.status == "stopped"
    run.resume(on_round=lambda r: rounds.append(r.round))
    assert rounds == [3, 4, 5, 6] and same_bits(out, whole.path) and facts(out) == facts(whole.path)


def test_secure_aggregation_hides_updates_from_callbacks(some, tmp_path, refused):
    e = some(encode=fl.SecureAggregation(), aggregate=fl.Mean(weights="uniform"))
    refused(lambda: next(fl.steps(e, tmp_path / "run")).updates, "secure aggregation")


@pytest.mark.parametrize("settings, higher, values, stop, best", [
    ({"patience": 2}, True, [1, 3, 2, 3, 9], 4, 2), ({"patience": 2}, False, [3, 4, 2, 2, 5, 1], 5, 3),
    ({"patience": 2, "min_delta": 1}, True, [1, 1.5, 2, 9], 3, 3), ({"target": 2}, False, [3, None, 2, 1], 3, 3),
    ({"target": 2, "mode": "max"}, False, [1, 3], 2, 2)])
def test_stopping_rules(settings, higher, values, stop, best):
    monitor = Monitor(fl.Evaluation(**settings), [Started(0, 9, 0, 0, 0, [], [], metric="m", higher_is_better=higher)])
    for round, value in enumerate(values[:stop], 1):
        assert monitor.verdict is None
        monitor.observe(Evaluated(round, {"m": value}))
    assert monitor.verdict and monitor.best_round == best


def test_early_stopping_keeps_the_best_model_and_survives_a_resume(tmp_path, facts):
    e, models = experiment("batch norm 1d").changed(rounds=40, evaluate=fl.Evaluation(monitor="loss", patience=3)), {}
    run = fl.run(e, tmp_path / "run", on_round=lambda r: models.update({r.round: r.model.state_dict()}))
    best = run.history.loss.idxmin() + 1
    assert (run.status, run.best_round, len(run.rows)) == ("finished", best, best + 3) and "early" in run.reason
    paused = fl.run(e, tmp_path / "paused", on_round=lambda r: r.round == best + 1).resume().resume()
    assert facts(paused.path) == facts(run.path)
    for each in (run, paused):
        torch.testing.assert_close(each.model(best=True).state_dict(), models[best], atol=0, rtol=0)
    assert len(run.resume(rounds=40).rows) >= best + 6


@pytest.mark.slow
def test_target_metric(six_rounds, whole, tmp_path, refused):
    run = fl.run(six_rounds.changed(**{"evaluate.target": whole.rows[2]["accuracy"]}), tmp_path / "run")
    assert len(run.rows) == 3 and "target" in run.reason and len(run.resume(rounds=6).rows) == 6
    for mode in ("auto", "max"):
        e = six_rounds.changed(evaluate=fl.Evaluation(monitor="acuracy", mode=mode, patience=1))
        refused(lambda e=e: list(fl.stream(e)), "evaluate.monitor = 'acuracy'")
    e = experiment("mlp").changed(evaluate=fl.Evaluation(monitor="mean_client", patience=1))
    refused(lambda: list(fl.stream(e)), "mean_client", "validation")


@pytest.mark.slow
@pytest.mark.parametrize("changes", [FUNCTIONS, {"local.schedule": "exponential", "server": fl.ServerMomentum()}])
def test_an_extended_run_equals_one_that_was_planned_longer(changes, tmp_path, same_bits):
    e = experiment("batch norm and dropout").changed(**changes)
    run = fl.run(e, tmp_path / "short")
    assert len(run.history) == 2
    run.resume(rounds=5, on_round=lambda r: r.round == 3)
    assert (run.status, len(run.history), fl.open_run(run.path).experiment.rounds) == ("stopped", 3, 5)
    assert same_bits(run.resume().path, fl.run(e.changed(rounds=5), tmp_path / "long").path)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_epsilon_keeps_accumulating_at_the_same_noise(some, tmp_path, same_bits):
    e = some(privatise=fl.CentralDP(noise_multiplier=2, secret_noise=False), schedule=fl.Synchronous(),
             aggregate=fl.Mean(weights="uniform", denominator="expected"))
    run = fl.run(e, tmp_path / "short").resume(rounds=4)
    direct = fl.run(run.experiment, tmp_path / "long")
    assert run.history.epsilon[3] > run.history.epsilon[1] > 0
    assert run.history.epsilon.tolist() == direct.history.epsilon.tolist() and same_bits(run.path, direct.path)


def test_a_refused_extension_changes_nothing(some, tmp_path, refused):
    run = fl.run(some(local=fl.SGD(schedule="cosine")), tmp_path / "run")
    before = {file: file.read_bytes() for file in run.path.iterdir()}
    refused(lambda: run.resume(rounds=5), "cosine")
    refused(lambda: run.resume(rounds=1), "new total")
    refused(lambda: run.resume(round=5), "round is not a valid argument")
    run.resume(rounds=2)
    assert before == {file: file.read_bytes() for file in run.path.iterdir()}


@pytest.mark.slow
def test_a_module_edited_in_place_is_trained_and_earlier_runs_keep_theirs(tmp_path):
    model = mlp()
    e = experiment("mlp").changed(net=model)
    first = fl.run(e, tmp_path / "first")
    model[1] = nn.ELU()
    second = fl.run(e.changed(**{"local.lr": 0.2}), tmp_path / "second")
    assert [type(run.model()[1]) for run in (first, second)] == [nn.Tanh, nn.ELU]


@pytest.mark.slow
def test_a_changed_variable_reaches_new_runs_and_is_noticed_by_old_ones(tmp_path, refused):
    width = 2
    e = experiment("mlp").changed(net=lambda: nn.Sequential(nn.Linear(6, width), nn.Linear(width, 3)))
    first = fl.run(e, tmp_path / "first")
    width = 5
    assert fl.run(e, tmp_path / "second").model()[0].out_features == 5
    refused(lambda: first.resume(rounds=3), "does not match")


@pytest.mark.slow
def test_a_run_finds_its_objects_as_long_as_the_experiment_lives(tmp_path):
    e = experiment("mlp")
    expected = fl.run(e, tmp_path / "run").tensor("model/0.bias")
    for _ in range(9):
        e.changed(net=mlp())
    assert torch.equal(fl.open_run(tmp_path / "run").model()[0].bias, expected)


def test_an_experiment_with_a_redefined_function_is_refused():
    cell, source = {"__name__": "__main__"}, "def rule(updates, weights): return updates[{}]"
    exec(source.format(0), cell)
    e = experiment("mlp").changed(aggregate=cell["rule"])
    exec(source.format(1), cell)
    with pytest.raises(fl.BadInput, match="rule was redefined"):
        fl.stream(e)
